//! Checks the definitions of subscriptions, fills in their defaults, and converts subscriptions to protocol messages.

use bytes::Bytes;
use prost::Message as _;
use reckon_api::definition::{Field, Setting};
use reckon_api::{Reason, v1};
use reckon_base::limits;
use reckon_delivery::definition::DefinitionError;
use reckon_engine::engine::SubscriptionState;
use reckon_engine::filter::selector::{SelectorError, SelectorKind};
use reckon_security::secrets::HIDDEN;
use tonic::Status;

use super::refusal::{Limit, check_name, check_text, invalid_field, limit_exceeded};
use super::selector::{key_refused, selector_refused};

const NAME: Limit =
    Limit { name: "subscription_name_bytes_max", maximum: limits::SUBSCRIPTION_NAME_BYTES_MAX };
const DEFINITION: Limit = Limit {
    name: "subscription_definition_bytes_max",
    maximum: limits::SUBSCRIPTION_DEFINITION_BYTES_MAX,
};
const URL: Limit = Limit { name: "sink_url_bytes_max", maximum: limits::SINK_URL_BYTES_MAX };
const HEADERS: Limit = Limit { name: "sink_headers_max", maximum: limits::SINK_HEADERS_MAX };
const HEADER: Limit =
    Limit { name: "sink_header_bytes_max", maximum: limits::SINK_HEADER_BYTES_MAX };

/// Returns the canonical name of a requested type. Empty: any type.
pub fn subscription_type(name: &str) -> Result<Option<&'static str>, Status> {
    let declared = SelectorKind::declared(name);
    let kind = declared.map_err(|error| selector_refused(SelectorError::Selector(error)))?;
    Ok(kind.map(SelectorKind::as_str))
}

/// Checks the `open` message of a consumer.
pub fn check_consumer(open: &v1::OpenConsumer) -> Result<(), Status> {
    check_text(|| "consumer".to_owned(), &open.consumer, NAME)?;
    check_text(|| "user".to_owned(), &open.user, NAME)
}

/// Converts the error of a definition to a status.
pub fn definition_status(error: DefinitionError) -> Status {
    match error {
        DefinitionError::Decode(error) => Reason::Internal.plain(error.to_string()),
        DefinitionError::Selector(error) => selector_refused(error),
        DefinitionError::Key(error) => key_refused(error),
    }
}

/// Returns the key of a subscription: the UUIDv5 of its name.
pub fn subscription_key(name: &str) -> String {
    reckon_engine::engine::subscription_key(name).to_string()
}

/// Checks a definition and fills in all defaults, so that equal definitions have equal bytes. The selector is checked
/// later, when the definition is compiled.
pub fn definition(
    definition: Option<v1::SubscriptionDefinition>,
) -> Result<v1::SubscriptionDefinition, Status> {
    let Some(mut definition) = definition else {
        return Err(invalid_field("definition", "", "is missing"));
    };
    check_name(|| field("name"), &definition.name, NAME)?;
    let Some(selector) = &definition.selector else {
        return Err(Reason::InvalidSelector.status(
            "definition.selector is missing: it must select the events",
            [("field", "definition.selector")],
        ));
    };
    definition.selector = Some(selector.canonical());
    definition.start_from = Some(start_from(
        definition.start_from.take(),
        definition.selector.as_ref(),
        &field("start_from"),
    )?);
    definition.fill_defaults();
    definition.settings().iter().try_for_each(check_setting)?;
    if definition.retry_backoff_ms_min > definition.retry_backoff_ms_max {
        let value = definition.retry_backoff_ms_min.to_string();
        let what =
            format!("must be at most retry_backoff_ms_max, {}", definition.retry_backoff_ms_max);
        return Err(invalid_field(&field("retry_backoff_ms_min"), &value, &what));
    }
    if v1::BufferStrategy::try_from(definition.strategy).is_err() {
        let what =
            "is not a known strategy: 1 is block, 2 is drop oldest, 3 is drop newest, 4 is error";
        return Err(invalid_field(&field("strategy"), &definition.strategy.to_string(), what));
    }
    if let Some(sink) = &definition.sink {
        check_sink(sink)?;
    }
    if definition.encoded_len() > DEFINITION.maximum {
        let bytes = definition.encoded_len();
        return Err(limit_exceeded("definition", DEFINITION, bytes, "bytes", ""));
    }
    Ok(definition)
}

fn field(name: &str) -> String {
    format!("definition.{name}")
}

/// Checks a setting against its limits.
fn check_setting(setting: &Setting<'_>) -> Result<(), Status> {
    let name = setting.name;
    match &setting.field {
        Field::Number { value, within, .. } => {
            let value = value.get().unwrap_or_default();
            if within.contains(&value) {
                return Ok(());
            }
            let (minimum, maximum) = (within.start(), within.end());
            Err(Reason::LimitExceeded.status(
                format!("definition.{name} is {value}, must be {minimum} to {maximum}"),
                [
                    ("field", field(name)),
                    ("limit", name.to_owned()),
                    ("value", value.to_string()),
                    ("minimum", minimum.to_string()),
                    ("maximum", maximum.to_string()),
                ],
            ))
        }
        Field::Text { value, bytes_max } if value.len() > *bytes_max => {
            let limit = Limit { name, maximum: *bytes_max };
            Err(limit_exceeded(&field(name), limit, value.len(), "bytes", ""))
        }
        Field::Text { .. } | Field::Flag { .. } => Ok(()),
    }
}

/// Checks where a subscription begins or continues. Absent: the beginning of the store.
pub fn start_from(
    start: Option<v1::StartFrom>,
    selector: Option<&v1::Selector>,
    field: &str,
) -> Result<v1::StartFrom, Status> {
    use v1::start_from::Kind;
    let kind = start.and_then(|start| start.kind).unwrap_or(Kind::Beginning(true));
    match kind {
        Kind::Beginning(false) => Err(super::ambiguous(&format!("{field}.beginning"))),
        Kind::End(false) => Err(super::ambiguous(&format!("{field}.end"))),
        Kind::Version(version) if !is_stream(selector) => Err(invalid_field(
            &format!("{field}.version"),
            &version.to_string(),
            "is only valid for subscriptions to one stream; use a position",
        )),
        kind => Ok(v1::StartFrom { kind: Some(kind) }),
    }
}

fn is_stream(selector: Option<&v1::Selector>) -> bool {
    matches!(
        selector.and_then(|selector| selector.kind.as_ref()),
        Some(v1::selector::Kind::Stream(_))
    )
}

fn check_sink(sink: &v1::Sink) -> Result<(), Status> {
    // A refusal shortens its value, after which a client cannot recognise a password in it.
    let shown_url = if sink.url.contains(['@', '?']) { HIDDEN } else { &sink.url };
    // These checks would quote a text with a control character. The later ones refuse it.
    let plain = |text: &str| text.replace(char::is_control, " ");
    check_name(|| field("sink.url"), &plain(&sink.url), URL)?;
    if sink.url.contains(HIDDEN) || sink.headers.values().any(|value| value == HIDDEN) {
        let what =
            "has a hidden secret, but is not the stored sink; set its URL and headers in full";
        return Err(invalid_field(&field("sink"), HIDDEN, what));
    }
    let uri = sink.url.parse::<http::Uri>().ok();
    let is_http = uri.as_ref().is_some_and(|uri| {
        matches!(uri.scheme_str(), Some("http" | "https")) && uri.host().is_some()
    });
    if !is_http {
        let what = "is not an http or https URL with a host";
        return Err(invalid_field(&field("sink.url"), shown_url, what));
    }
    if v1::SinkMode::try_from(sink.mode).is_err() {
        let what = "is not a known mode: 1 is binary, 2 is structured";
        return Err(invalid_field(&field("sink.mode"), &sink.mode.to_string(), what));
    }
    if sink.headers.len() > HEADERS.maximum {
        return Err(limit_exceeded(
            &field("sink.headers"),
            HEADERS,
            sink.headers.len(),
            "headers",
            "",
        ));
    }
    for (name, value) in &sink.headers {
        let path = || field(&format!("sink.headers[{name:?}]"));
        check_name(path, name, HEADER)?;
        check_text(path, &plain(value), HEADER)?;
        let is_header =
            name.parse::<http::HeaderName>().is_ok() && !value.contains(char::is_control);
        if !is_header {
            return Err(invalid_field(
                &path(),
                HIDDEN,
                "is not a valid HTTP header: its name is invalid, or its value has a control character",
            ));
        }
    }
    Ok(())
}

/// Returns the first field that differs between two definitions and cannot be changed. `None`: there is none.
pub fn unchangeable_difference(
    before: &v1::SubscriptionDefinition,
    after: &v1::SubscriptionDefinition,
) -> Option<&'static str> {
    let mut differences = before.differences(after);
    // The consumer strategy of KurrentDB can change. Without held keys, no stored state depends on the key.
    if [before, after].iter().all(|it| it.is_of_kurrentdb() && !it.hold_key()) {
        differences.remove("key_expression");
    }
    v1::SubscriptionDefinition::FIXED_FIELDS.into_iter().find(|field| differences.contains(*field))
}

/// Decodes a definition from the log.
pub fn decode_definition(bytes: &[u8]) -> Result<v1::SubscriptionDefinition, Status> {
    let mut definition = v1::SubscriptionDefinition::decode(bytes)
        .map_err(|error| Reason::Internal.plain(format!("a definition cannot be read: {error}")))?;
    definition.hold_key = Some(definition.hold_key());
    Ok(definition)
}

/// Encodes a definition for the log. Apply compares definitions by their bytes, in which `hold_key` is true or absent.
pub fn encode_definition(definition: &v1::SubscriptionDefinition) -> Bytes {
    let hold_key = definition.hold_key.filter(|holds| *holds);
    v1::SubscriptionDefinition { hold_key, ..definition.clone() }.encode_to_vec().into()
}

/// Converts a subscription to its protocol message.
pub fn subscription(
    state: &SubscriptionState,
    consumers: Vec<String>,
) -> Result<v1::Subscription, Status> {
    let definition = decode_definition(&state.definition)?;
    Ok(v1::Subscription {
        key: subscription_key(&definition.name),
        created_at_us: state.created_at_us,
        updated_at_us: state.updated_at_us,
        checkpoint: Some(subscription_checkpoint(state)),
        parked: state.parked.len(),
        dropped: state.dropped,
        consumers,
        consumer_statuses: Vec::new(),
        revision: state.revision,
        definition: Some(definition),
    })
}

/// Converts the checkpoint of a subscription to its protocol message.
pub fn subscription_checkpoint(state: &SubscriptionState) -> v1::SubscriptionCheckpoint {
    let Some(progress) = &state.progress else { return v1::SubscriptionCheckpoint::default() };
    v1::SubscriptionCheckpoint {
        next_position: progress.next_position,
        pending: progress.pending.iter().map(|pending| pending.position).collect(),
        at_us: progress.at_us,
    }
}
