use std::borrow::Cow;
use std::sync::Arc;

use reckon_api::Reason;
use reckon_base::limits;
use reckon_base::metrics::Metrics;
use reckon_base::offload::Offload;
use reckon_net::security::Peer;
use reckon_security::capability::{self, Draft, Key};
use reckon_security::limits::{LEEWAY_SECONDS, LIFETIME_SECONDS_DEFAULT};
use reckon_security::policy::{Grant, Policy, Subject};
use reckon_security::revocation::{Change, Revocation, Target};
use reckon_security::right::{Actions, Scope};
use tonic::metadata::MetadataMap;

use super::credential::Credential;
use super::verifier::{Origin, Verifier};
use super::{Caller, Refusal};
use crate::revocations::Known;

const STORE: &str = "reckon://shop/orders";
const NOW: u64 = 1_800_000_000;

/// A verifier, and a token of two links that it accepts.
fn verifier_and_token() -> (Arc<Verifier>, String) {
    let (root, holder) = (Key::generate(), Key::generate());
    let to = Subject::Did(root.did().to_owned());
    let grants = vec![Grant { to, can: vec![Actions::ALL], on: vec![Scope::All] }];
    let policy = Policy { store: STORE.to_owned(), grants, ..Policy::default() };
    let draft = Draft::new(STORE, &[Actions::ALL], &[Scope::All], NOW);
    let for_holder = Draft { to: Some(holder.did().to_owned()), ..draft.clone() };
    let proof = capability::create(&root, &for_holder).unwrap();
    let token = capability::delegate(&holder, &proof, &draft).unwrap();
    (Arc::new(Verifier::new(policy, None, &Metrics::new("orders"))), token)
}

async fn check(verifier: &Arc<Verifier>, token: &str, now: u64) -> Result<Arc<Caller>, Refusal> {
    verifier.verify(token.as_bytes(), now, Origin::NewCall, &Offload::inline()).await
}

fn authorization(value: &str) -> MetadataMap {
    let mut metadata = MetadataMap::new();
    metadata.insert("authorization", value.parse().unwrap());
    metadata
}

#[test]
fn any_header_takes_precedence_over_certificate() {
    let peer = Peer::Member;
    for (header, expected) in
        [("Bearer a", "a"), ("bearer  a", "a"), ("Other a", "Other a"), ("", "")]
    {
        let metadata = authorization(header);
        let found = Credential::of(&metadata, Some(&peer));
        assert!(
            matches!(found, Credential::Token(Cow::Borrowed(token)) if token == expected.as_bytes())
        );
    }
    let basic = authorization("Basic a");
    assert!(matches!(Credential::of(&basic, Some(&peer)), Credential::Password { hash: None, .. }));
    assert!(matches!(Credential::of(&MetadataMap::new(), Some(&peer)), Credential::Member));
}

#[tokio::test]
async fn cached_token_still_expires() {
    let (verifier, token) = verifier_and_token();
    check(&verifier, &token, NOW).await.unwrap();
    let end = NOW + LIFETIME_SECONDS_DEFAULT + LEEWAY_SECONDS;
    let caller = verifier.cache.get(token.as_bytes(), end).unwrap().unwrap();
    assert_eq!(caller.check_token(&Known::default(), end - 1), Ok(()));
    assert_eq!(caller.check_token(&Known::default(), end).unwrap_err().reason, Reason::Expired);
}

#[tokio::test]
async fn cached_token_is_revoked_with_its_root() {
    let (verifier, token) = verifier_and_token();
    let caller = check(&verifier, &token, NOW).await.unwrap();
    let mut known = Known { generation: 1, ..Known::default() };
    assert_eq!(caller.check_token(&known, NOW), Ok(()));
    known.generation += 1;
    known.set.apply(Change::Revoke(Revocation {
        target: Target::Issuer(caller.issuers()[0].clone()),
        reason: String::new(),
        revoked_by: String::new(),
        revoked_at: NOW,
        expires_at: None,
    }));
    for _ in 0..2 {
        assert_eq!(caller.check_token(&known, NOW).unwrap_err().reason, Reason::Revoked);
    }
}

#[tokio::test]
async fn refusal_is_cached_only_briefly() {
    let (verifier, token) = verifier_and_token();
    let early = NOW - LEEWAY_SECONDS - 1;
    assert_eq!(check(&verifier, &token, early).await.unwrap_err().reason, Reason::NotYetValid);
    assert!(verifier.cache.get(token.as_bytes(), early).unwrap().is_err());
    check(&verifier, &token, early + limits::TOKEN_REFUSAL_LIFETIME.as_secs()).await.unwrap();
}

#[tokio::test]
async fn debug_output_omits_the_token() {
    let (verifier, token) = verifier_and_token();
    let caller = check(&verifier, &token, NOW).await.unwrap();
    let printed = format!("{caller:?} {verifier:?}");
    assert!(!printed.contains(&token) && !printed.contains(&format!("{:?}", token.as_bytes())));
}

#[tokio::test]
async fn job_survives_expiry_and_restore_until_revoked() {
    let (verifier, token) = verifier_and_token();
    let (job, later) = (Origin::Job { started: NOW }, NOW + 10 * LIFETIME_SECONDS_DEFAULT);
    assert_eq!(check(&verifier, &token, later).await.unwrap_err().reason, Reason::Expired);
    let caller = verifier.verify(token.as_bytes(), NOW, job, &Offload::inline()).await.unwrap();
    let mut known = Known { generation: 1, restored_at: later, ..Known::default() };
    assert_eq!(caller.check_for(job, &known, later), Ok(()));

    let link = caller.token().unwrap();
    known.set.apply(Change::Revoke(Revocation {
        target: Target::Token(link.id.clone()),
        reason: String::new(),
        revoked_by: String::new(),
        revoked_at: later,
        expires_at: Some(link.refused_from()),
    }));
    known.set.remove_expired(later);
    assert_eq!(caller.check_for(job, &known, later).unwrap_err().reason, Reason::Revoked);
}
