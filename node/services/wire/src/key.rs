//! Checks requests about encryption keys, and creates answers and refusals.

use reckon_api::{Reason, v1};
use reckon_base::limits::KEYS_PAGE_MAX;
use reckon_engine::engine::keys::{
    KEY_LOCATION_BYTES_MAX, KEY_NAME_BYTES_MAX, Key, KeyRefusal, KeyRule, Keys, RuleTarget,
};
use tonic::Status;
use v1::encryption_rule::Streams;

use super::refusal::{Limit, check_name, check_text, empty_field, invalid_field, shortened};
use super::{STREAM_ID, check_stream_id};

const NAME: Limit = Limit { name: "key_name_bytes_max", maximum: KEY_NAME_BYTES_MAX };
const LOCATION: Limit = Limit { name: "key_location_bytes_max", maximum: KEY_LOCATION_BYTES_MAX };

pub fn check_key_name(name: &str) -> Result<(), Status> {
    check_name(|| "key".to_owned(), name, NAME)
}

pub fn check_key_location(url: &str) -> Result<(), Status> {
    check_name(|| "url".to_owned(), url, LOCATION)
}

/// Checks and converts a rule.
pub fn key_rule(rule: Option<v1::EncryptionRule>) -> Result<KeyRule, Status> {
    let v1::EncryptionRule { streams, key } = rule.unwrap_or_default();
    check_text(|| "rule.key".to_owned(), &key, NAME)?;
    let target = match streams {
        None => return Err(empty_field("rule", "set stream_id or prefix")),
        Some(Streams::StreamId(stream_id)) => {
            check_name(|| "rule.stream_id".to_owned(), &stream_id, STREAM_ID)?;
            RuleTarget::Stream(stream_id)
        }
        Some(Streams::Prefix(prefix)) => {
            check_text(|| "rule.prefix".to_owned(), &prefix, STREAM_ID)?;
            RuleTarget::Prefix(prefix)
        }
    };
    Ok(KeyRule { target, key: (!key.is_empty()).then_some(key) })
}

/// Refuses a new rule that was meant as a pattern: its streams would stay plain.
pub fn check_new_key_rule(target: &RuleTarget, keys: &Keys) -> Result<(), Status> {
    let is_pattern = target.text().contains('*') || target.text().ends_with('?');
    if !is_pattern || keys.rules().any(|rule| rule.target == *target) {
        return Ok(());
    }
    let field = if target.is_prefix() { "rule.prefix" } else { "rule.stream_id" };
    Err(invalid_field(field, target.text(), "is not a pattern; give a prefix without wildcards"))
}

/// The name of the key that a request erases.
pub fn key_to_erase(request: &v1::EraseRequest, keys: &Keys) -> Result<String, Status> {
    use v1::erase_request::Target;
    match &request.target {
        None => Err(no_target()),
        Some(Target::Key(name)) => check_key_name(name).map(|()| name.clone()),
        Some(Target::StreamId(stream_id)) => {
            check_stream_id(stream_id)?;
            if let Some(name) =
                keys.key_name_of(stream_id).filter(|name| *name != stream_id.as_str())
            {
                let what = format!(
                    "has the key {:?}, which other streams may share; erase that key, or an earlier one of the \
                     stream, by its name",
                    shortened(name)
                );
                return Err(invalid_field("stream_id", stream_id, &what));
            }
            Ok(stream_id.clone())
        }
    }
}

/// The name of the key that a request describes.
pub fn requested_key(request: &v1::GetKeyRequest, keys: &Keys) -> Result<String, Status> {
    use v1::get_key_request::Target;
    let name = match &request.target {
        None => return Err(no_target()),
        Some(Target::Key(name)) => check_key_name(name).map(|()| name.as_str())?,
        Some(Target::StreamId(stream_id)) => {
            check_stream_id(stream_id)?;
            keys.key_name_of(stream_id).unwrap_or(stream_id)
        }
    };
    Ok(name.to_owned())
}

pub fn check_keys_page(request: &v1::ListKeysRequest) -> Result<(), Status> {
    check_text(|| "prefix".to_owned(), &request.prefix, NAME)?;
    check_text(|| "page_token".to_owned(), &request.page_token, NAME)
}

pub fn key_rules_page(
    request: &v1::ListEncryptionRulesRequest,
    keys: &Keys,
) -> Result<v1::ListEncryptionRulesResponse, Status> {
    // Tokens sort like the rules: streams before prefixes.
    let token =
        |rule: &KeyRule| format!("{}{}", u8::from(rule.target.is_prefix()), rule.target.text());
    let after = request.page_token.as_str();
    if !after.is_empty() && !after.starts_with(['0', '1']) {
        return Err(invalid_field(
            "page_token",
            after,
            "is not a next_page_token of a list of rules",
        ));
    }
    let page: Vec<_> =
        keys.rules().skip_while(|rule| token(rule).as_str() <= after).take(KEYS_PAGE_MAX).collect();
    let next_page_token = page.get(KEYS_PAGE_MAX - 1).copied().map_or_default(token);
    let rules = page.into_iter().map(|rule| {
        let streams = match rule.target.clone() {
            RuleTarget::Stream(stream_id) => Streams::StreamId(stream_id),
            RuleTarget::Prefix(prefix) => Streams::Prefix(prefix),
        };
        v1::EncryptionRule { streams: Some(streams), key: rule.key.clone().unwrap_or_default() }
    });
    Ok(v1::ListEncryptionRulesResponse { rules: rules.collect(), next_page_token })
}

pub fn encryption_key(key: &Key) -> v1::EncryptionKey {
    v1::EncryptionKey {
        name: key.name.clone(),
        erased: key.is_erased(),
        created_at_us: key.created_us,
        erased_at_us: key.erased_us.unwrap_or_default(),
        master_key_id: key.wrapped.as_ref().map_or_default(|it| it.master.to_string()),
    }
}

/// The refusal of new data under an erased key.
pub fn key_erased(name: &str) -> Status {
    let message = format!("the key {:?} is erased; renew it to store new data", shortened(name));
    Reason::KeyErased.status(message, [("key", name)])
}

/// Converts a refusal of the engine to a status.
pub fn key_refusal(refusal: &KeyRefusal) -> Status {
    match refusal {
        KeyRefusal::NotFound { name } => key_not_found(name),
        KeyRefusal::Invalid { field, value, maximum } => invalid_field(
            field,
            value,
            &format!("must have 1 to {maximum} bytes and no control character"),
        ),
        KeyRefusal::SystemStream { name } => {
            invalid_field("rule", name, "starts with `$`; system streams cannot have a rule")
        }
        KeyRefusal::TooMany { limit, maximum } => Reason::LimitExceeded.status(
            refusal.to_string(),
            [("limit", (*limit).to_owned()), ("maximum", maximum.to_string())],
        ),
    }
}

pub fn key_not_found(name: &str) -> Status {
    let message = format!(
        "there is no key {:?}; only events that were appended under a rule have a key. To erase one that only \
         earlier backups have, first append an event to its stream",
        shortened(name)
    );
    Reason::KeyNotFound.status(message, [("key", name)])
}

fn no_target() -> Status {
    empty_field("key", "set key or stream_id")
}
