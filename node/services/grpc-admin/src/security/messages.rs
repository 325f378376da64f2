//! Checks the requests of the service `Security`, and creates its answers. `now` is in seconds since 1970 UTC.

use reckon_api::v1::revocation_target::Kind;
use reckon_api::{Reason, v1};
use reckon_base::limits::{REVOCATION_TEXT_BYTES_MAX, REVOCATIONS_PAGE_MAX};
use reckon_requests::callers::Caller;
use reckon_requests::revocations::MICROS_PER_SECOND;
use reckon_security::limits::LEEWAY_SECONDS;
use reckon_security::revocation::{Revocation, Revocations, Target};
use reckon_security::right::{Action, Rights, Scope};
use reckon_security::{jwt, secrets};
use tonic::Status;

/// The length of a SHA-256 in base64url.
const TOKEN_ID_BYTES: usize = 43;

pub(super) fn verified_token(caller: &Caller, verified_us: u64) -> Option<v1::VerifiedToken> {
    caller.token().map(|link| v1::VerifiedToken {
        id: link.id.clone(),
        caller: caller.name().to_owned(),
        issuers: caller.issuers().to_vec(),
        expiry_us: micros(link.expires_at),
        verified_us,
    })
}

/// Checks that the rights permit the requested action on the requested resource.
pub(super) fn check_right(
    request: &v1::AuthorizeRequest,
    store: &str,
    rights: &Rights,
) -> Result<(), Status> {
    let action = request.action.parse::<Action>();
    let action = action.map_err(|error| Reason::InvalidAction.plain(error.to_string()))?;
    let relative = request.resource.strip_prefix(store).and_then(|rest| rest.strip_prefix('/'));
    let scope = relative.unwrap_or(&request.resource).parse::<Scope>();
    let scope = scope.map_err(|error| Reason::InvalidResource.plain(error.to_string()))?;
    let resource: String = scope.to_string().chars().take(REVOCATION_TEXT_BYTES_MAX).collect();
    if !scope.fits(action) {
        return Err(Reason::InvalidResource.plain(format!("{action} does not apply to {resource}")));
    }
    if rights.allows_scope(action, &scope) {
        return Ok(());
    }
    let message = format!("the token lacks the right {action} on {resource}");
    let values = [("action", action.to_string()), ("resource", resource)];
    Err(Reason::InsufficientPermissions.status(message, values))
}

/// Refusals do not repeat the value: it may be a whole token that was sent by mistake.
pub(super) fn target(requested: Option<v1::RevocationTarget>) -> Result<Target, Status> {
    match requested.and_then(|requested| requested.kind) {
        None => Err(invalid("target", "needs `token_id`, `issuer` or `issued_before_us`")),
        Some(Kind::TokenId(id)) => {
            let is_base64url =
                id.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte));
            if id.len() != TOKEN_ID_BYTES || !is_base64url {
                let problem = format!(
                    "must be {TOKEN_ID_BYTES} characters of base64url, and has {} bytes",
                    id.len()
                );
                return Err(invalid("target.token_id", &problem));
            }
            Ok(Target::Token(id))
        }
        Some(Kind::Issuer(issuer)) => {
            check_text("target.issuer", &issuer)?;
            if issuer.is_empty() || jwt::peek(&issuer).is_ok() || secrets::hide(&issuer) != issuer {
                return Err(invalid("target.issuer", "must be the claim `iss` of the tokens"));
            }
            Ok(Target::Issuer(issuer))
        }
        Some(Kind::IssuedBeforeUs(time_us)) => {
            // `iat` has whole seconds, so a token from earlier in the same second needs the next one.
            Ok(Target::IssuedBefore(time_us.div_ceil(MICROS_PER_SECOND)))
        }
    }
}

pub(super) fn requested_revocation(
    request: v1::RevokeRequest,
    revoked_by: &str,
    now: u64,
) -> Result<Revocation, Status> {
    let target = target(request.target)?;
    check_text("reason", &request.reason)?;
    // A later time would also refuse the token that is needed to undo the revocation.
    let latest = now + LEEWAY_SECONDS;
    if let Target::IssuedBefore(time) = target
        && time > latest
    {
        let problem =
            format!("{} is in the future; the maximum is {}", micros(time), micros(latest));
        return Err(invalid("target.issued_before_us", &problem));
    }
    if request.expiry_us.is_some() && !matches!(target, Target::Token(_)) {
        return Err(invalid("expiry_us", "is allowed only with `target.token_id`"));
    }
    Ok(Revocation {
        target,
        reason: secrets::hide(&request.reason),
        revoked_by: revoked_by.to_owned(),
        revoked_at: now,
        expires_at: request.expiry_us.map(|us| us.div_ceil(MICROS_PER_SECOND) + LEEWAY_SECONDS),
    })
}

pub(super) fn revocation(entry: &Revocation) -> v1::Revocation {
    let kind = match entry.target.clone() {
        Target::Token(id) => Kind::TokenId(id),
        Target::Issuer(issuer) => Kind::Issuer(issuer),
        Target::IssuedBefore(time) => Kind::IssuedBeforeUs(micros(time)),
    };
    v1::Revocation {
        target: Some(v1::RevocationTarget { kind: Some(kind) }),
        reason: entry.reason.clone(),
        revoked_by: entry.revoked_by.clone(),
        revoked_us: micros(entry.revoked_at),
        expiry_us: entry.expires_at.map(|time| micros(time.saturating_sub(LEEWAY_SECONDS))),
    }
}

pub(super) fn page(
    set: &Revocations,
    request: &v1::ListRevocationsRequest,
    now: u64,
) -> Result<v1::ListRevocationsResponse, Status> {
    let size =
        if request.page_size == 0 { REVOCATIONS_PAGE_MAX } else { request.page_size as usize };
    check_limit("page_size", size, "revocations_page_max", REVOCATIONS_PAGE_MAX)?;
    let after = (!request.page_token.is_empty())
        .then(|| serde_json::from_str::<Target>(&request.page_token))
        .transpose()
        .map_err(|_malformed| invalid("page_token", "is not the `next_page_token` of an answer"))?;
    let mut entries = set.list(after).filter(|entry| !entry.is_expired(now));
    let listed: Vec<&Revocation> = entries.by_ref().take(size).collect();
    let next_page_token = match (listed.last(), entries.next()) {
        (Some(last), Some(_)) => {
            serde_json::to_string(&last.target).expect("a target is always JSON")
        }
        _ => String::new(),
    };
    let revocations = listed.into_iter().map(revocation).collect();
    Ok(v1::ListRevocationsResponse { revocations, next_page_token })
}

pub(super) fn check_limit(
    field: &str,
    value: usize,
    limit: &str,
    maximum: usize,
) -> Result<(), Status> {
    if value <= maximum {
        return Ok(());
    }
    Err(Reason::LimitExceeded.status(
        format!("{field}: {value} exceeds the limit {limit}, which is {maximum}"),
        [
            ("field", field.to_owned()),
            ("limit", limit.to_owned()),
            ("value", value.to_string()),
            ("maximum", maximum.to_string()),
        ],
    ))
}

fn check_text(field: &str, text: &str) -> Result<(), Status> {
    check_limit(field, text.len(), "revocation_text_bytes_max", REVOCATION_TEXT_BYTES_MAX)
}

fn invalid(field: &str, problem: &str) -> Status {
    Reason::InvalidArgument.status(format!("{field} {problem}"), [("field", field)])
}

fn micros(seconds: u64) -> u64 {
    seconds.saturating_mul(MICROS_PER_SECOND)
}

#[cfg(test)]
mod tests {
    use reckon_security::revocation::Change;

    use super::*;

    const NOW: u64 = 1000;

    fn requested(kind: Kind, expiry: Option<u64>) -> Result<Revocation, Status> {
        let request = v1::RevokeRequest {
            target: Some(v1::RevocationTarget { kind: Some(kind) }),
            reason: String::new(),
            expiry_us: expiry.map(micros),
            accept_unmatched: false,
        };
        requested_revocation(request, "admin", NOW)
    }

    #[test]
    fn invalid_revocations_are_refused() {
        for (kind, expiry, reason) in [
            (Kind::TokenId("planted.secret".to_owned()), None, Reason::InvalidArgument),
            (Kind::Issuer(String::new()), None, Reason::InvalidArgument),
            (Kind::Issuer("planted".repeat(100)), None, Reason::LimitExceeded),
            (Kind::Issuer("issuer".to_owned()), Some(NOW), Reason::InvalidArgument),
            (Kind::IssuedBeforeUs(micros(NOW + LEEWAY_SECONDS + 1)), None, Reason::InvalidArgument),
        ] {
            let refused = requested(kind, expiry).unwrap_err();
            assert_eq!(Reason::of(&refused), Some(reason), "{refused}");
            assert!(!refused.message().contains("planted"));
        }
    }

    #[test]
    fn time_covers_tokens_of_the_same_second() {
        for (time_us, expected) in [(micros(NOW), NOW), (micros(NOW) + 1, NOW + 1)] {
            let revocation = requested(Kind::IssuedBeforeUs(time_us), None).unwrap();
            assert_eq!(revocation.target, Target::IssuedBefore(expected));
        }
    }

    #[test]
    fn pages_list_each_entry_until_it_expires() {
        let mut set = Revocations::default();
        for (letter, expiry) in [("a", NOW + 1), ("b", NOW), ("c", NOW + 2)] {
            let kind = Kind::TokenId(letter.repeat(TOKEN_ID_BYTES));
            set.apply(Change::Revoke(requested(kind, Some(expiry)).unwrap()));
        }
        let mut request = v1::ListRevocationsRequest { page_size: 1, page_token: String::new() };
        for expiry in [NOW + 1, NOW + 2] {
            let answer = page(&set, &request, NOW + LEEWAY_SECONDS).unwrap();
            assert_eq!(answer.revocations[0].expiry_us, Some(micros(expiry)));
            request.page_token = answer.next_page_token;
        }
        assert_eq!(request.page_token, "");
    }

    #[test]
    fn authorisation_names_the_reason() {
        let rights =
            Rights::new(&["stream/read".parse().unwrap()], &["stream/a*".parse().unwrap()]);
        for (action, resource, expected) in [
            ("stream/read", "stream/ab", None),
            ("stream/read", "reckon://shop/orders/stream/ab*", None),
            ("stream/read", "reckon://shop/orders2/stream/ab", Some(Reason::InvalidResource)),
            ("stream/read", "store", Some(Reason::InvalidResource)),
            ("stream/read", "*", Some(Reason::InsufficientPermissions)),
            ("stream/append", "stream/ab", Some(Reason::InsufficientPermissions)),
            ("stream/burn", "stream/ab", Some(Reason::InvalidAction)),
        ] {
            let request = v1::AuthorizeRequest {
                action: action.to_owned(),
                resource: resource.to_owned(),
                ..Default::default()
            };
            let refused = check_right(&request, "reckon://shop/orders", &rights).err();
            assert_eq!(refused.as_ref().and_then(Reason::of), expected, "{action} {resource}");
        }
    }
}
