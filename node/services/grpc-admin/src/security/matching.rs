//! Compares the target of a revocation with the policy. Pure.
//!
//! Members compare issuers exactly, so a revocation is stored with the spelling that the tokens have.

use reckon_api::Reason;
use reckon_security::capability::is_did;
use reckon_security::policy::{Mode, Policy};
use reckon_security::revocation::{Revocation, Target};
use tonic::Status;

/// Replaces another spelling of an issuer by that in its tokens. Other targets stay as they are.
pub(super) fn respell(target: Target, policy: Option<&Policy>) -> Target {
    let Target::Issuer(given) = &target else { return target };
    let issuers = || policy.into_iter().flat_map(Policy::issuers);
    if issuers().any(|issuer| issuer == given) {
        return target;
    }
    // A fragment of a DID names its only key.
    let key = given.trim().trim_start_matches("did:key:").split('#').next().unwrap_or_default();
    let did = format!("did:key:{key}");
    if is_did(&did) {
        return Target::Issuer(did);
    }
    let mut similar = issuers().filter(|issuer| simplify(issuer) == simplify(given));
    match similar.next() {
        Some(first) if similar.all(|other| other == first) => Target::Issuer(first.to_owned()),
        _ => target,
    }
}

/// Refuses the URL of an issuer that the policy does not name: the tokens that were meant would stay valid.
pub(super) fn require_known_issuer(target: &Target, policy: Option<&Policy>) -> Result<(), Status> {
    let (Target::Issuer(issuer), Some(policy)) = (target, policy) else { return Ok(()) };
    if is_did(issuer) || policy.issuers().any(|known| known == issuer) {
        return Ok(());
    }
    let message = format!(
        "the policy has no issuer {issuer:?}, so the revocation would lock out no caller; correct it, or set \
         accept_unmatched"
    );
    Err(Reason::InvalidArgument.status(message, [("field", "target.issuer"), ("value", issuer)]))
}

/// Why a revocation may lock out no caller; empty: there is no such doubt. `now` is in seconds since 1970 UTC.
pub(super) fn notice(revocation: &Revocation, policy: Option<&Policy>, now: u64) -> String {
    let Some(policy) = policy.filter(|policy| policy.mode != Mode::Disabled) else {
        return "the store checks no tokens, so the revocation locks out no caller".to_owned();
    };
    let doubt = match &revocation.target {
        Target::Issuer(issuer) if policy.issuers().any(|known| known == issuer) => None,
        Target::Issuer(issuer) if is_did(issuer) => Some(format!(
            "the key {issuer} has no grant, so the revocation matches only tokens that it signs with a proof"
        )),
        Target::Issuer(issuer) => Some(format!(
            "the revocation matches no token that the store accepts: the policy has no issuer {issuer:?}"
        )),
        Target::Token(_) if revocation.is_expired(now) => {
            Some("the token has expired already".to_owned())
        }
        Target::Token(_) if revocation.expires_at.is_none() => Some(
            "the store has no list of tokens, so it cannot check that one has this id".to_owned(),
        ),
        Target::Token(_) | Target::IssuedBefore(_) => None,
    };
    let open = (policy.mode == Mode::Optional)
        .then(|| "the mode is Optional, so callers without a token have all rights".to_owned());
    doubt.into_iter().chain(open).collect::<Vec<_>>().join("; ")
}

/// Drops the parts of a URL in which the spellings of one issuer differ.
fn simplify(issuer: &str) -> String {
    let url = issuer.trim().to_ascii_lowercase();
    let url = url.trim_start_matches("https://").trim_start_matches("http://");
    let url = url.trim_end_matches('/').trim_end_matches("/.well-known/openid-configuration");
    let (host, path) = url.split_once('/').unwrap_or((url, ""));
    format!(
        "{}/{}",
        host.trim_end_matches(":443").trim_end_matches('.'),
        path.trim_end_matches('/')
    )
}

#[cfg(test)]
mod tests {
    use reckon_security::capability::Key;
    use reckon_security::policy::Oidc;

    use super::*;

    const ISSUER: &str = "https://login.test/shop/";

    fn policy() -> Policy {
        Policy { oidc: vec![Oidc::new(ISSUER)], ..Policy::default() }
    }

    fn issuer(text: &str) -> Target {
        Target::Issuer(text.to_owned())
    }

    #[test]
    fn other_spellings_name_the_same_issuer() {
        let key = Key::generate();
        for (given, expected) in [
            ("https://login.test/shop", ISSUER),
            ("HTTPS://Login.test:443/shop/\n", ISSUER),
            ("login.test/shop/.well-known/openid-configuration", ISSUER),
            ("https://login.test", "https://login.test"),
            ("https://login.test/shop/#ada", "https://login.test/shop/#ada"),
            (&format!(" {}#key", key.did()), key.did()),
        ] {
            assert_eq!(respell(issuer(given), Some(&policy())), issuer(expected));
        }
    }

    #[test]
    fn only_unknown_issuer_url_is_refused() {
        for (given, is_refused) in
            [(ISSUER, false), (Key::generate().did(), false), ("https://other.test", true)]
        {
            let checked = require_known_issuer(&issuer(given), Some(&policy()));
            assert_eq!(checked.is_err(), is_refused, "{given}");
        }
    }

    #[test]
    fn revocation_without_a_match_has_a_notice() {
        for (target, expires_at, mode, expected) in [
            (issuer(ISSUER), None, Mode::Required, ""),
            (issuer("https://other.test"), None, Mode::Required, "has no issuer"),
            (issuer(Key::generate().did()), None, Mode::Required, "has no grant"),
            (issuer(ISSUER), None, Mode::Optional, "without a token"),
            (issuer(ISSUER), None, Mode::Disabled, "checks no tokens"),
            (Target::Token("a".to_owned()), Some(11), Mode::Required, ""),
            (Target::Token("a".to_owned()), Some(10), Mode::Required, "has expired"),
        ] {
            let (reason, revoked_by) = Default::default();
            let revocation = Revocation { target, reason, revoked_by, revoked_at: 10, expires_at };
            let found = notice(&revocation, Some(&Policy { mode, ..policy() }), 10);
            assert!(found.contains(expected) && found.is_empty() == expected.is_empty(), "{found}");
        }
    }
}
