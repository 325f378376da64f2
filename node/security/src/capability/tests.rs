use proptest::prelude::{any, prop_assert};
use proptest::sample::Index;
use proptest::test_runner::{Config, RngSeed, TestRunner};

use super::*;
use crate::limits::{CHAIN_LINKS_MAX, LEEWAY_SECONDS, LIFETIME_SECONDS_MAX, TOKEN_BYTES_MAX};
use crate::policy::{Grant, Subject};
use crate::right::{Action, Resource};

pub const STORE: &str = "reckon://shop/orders";
pub const NOW: u64 = 1_800_000_000;

pub fn seeded_key(number: u8) -> Key {
    Key::from_seed(&[number; 32])
}

pub fn runner(cases: u32) -> TestRunner {
    TestRunner::new(Config {
        cases,
        rng_seed: RngSeed::Fixed(1),
        failure_persistence: None,
        ..Config::default()
    })
}

/// Grants all rights to key 0.
fn policy() -> Policy {
    let to = Subject::Did(seeded_key(0).did().to_owned());
    let grant = Grant { to, can: vec![Actions::ALL], on: vec![Scope::All] };
    Policy { store: STORE.to_owned(), grants: vec![grant], ..Policy::default() }
}

fn draft(to: Option<u8>) -> Draft {
    let to = to.map(|number| seeded_key(number).did().to_owned());
    Draft { to, ..Draft::new(STORE, &[Actions::ALL], &[Scope::All], NOW) }
}

fn refusal(token: &str, now: u64) -> Option<&'static str> {
    verify(token, &policy(), now).err().as_ref().map(TokenError::reason)
}

#[test]
fn key_has_the_published_did() {
    // The first test vector of the specification of did:key.
    assert_eq!(seeded_key(0).did(), "did:key:z6MkiTBz1ymuepAQ4HEHYSF1H8quG5GLVVQR3djdX3mDooWp");
    let key = Key::generate();
    assert_eq!(Key::from_pem(&key.to_pem()).unwrap().did(), key.did());
    assert!(Key::from_pem(key.did()).is_err());
}

#[test]
fn chain_of_another_implementation_verifies() {
    let vector: Value = serde_json::from_str(include_str!("vector.json")).unwrap();
    let token = vector["token"].as_str().unwrap();
    let verified = verify(token, &policy(), NOW).unwrap();
    assert_eq!(verified.root().issuer, seeded_key(0).did());
    assert_eq!(verified.last().id, vector["id"].as_str().unwrap());
    assert!(verified.rights.allows(Action::StreamRead, Resource::Stream("a*")));
    assert!(!verified.rights.allows(Action::StreamRead, Resource::Stream("ab")));
    assert_eq!(from_binary(&to_binary(token).unwrap()).unwrap(), token);
}

#[test]
fn binary_form_is_stable() {
    assert_eq!(to_binary("YQ.YmM.ZA").unwrap(), b"\x01\x00\x01a\x00\x02bcd");
}

#[test]
fn root_without_a_grant_is_refused() {
    let token = create(&seeded_key(1), &draft(None)).unwrap();
    assert_eq!(refusal(&token, NOW), Some("INVALID_DELEGATION"));
}

#[test]
fn proof_serves_only_its_audience_and_store() {
    let proof = create(&seeded_key(0), &draft(Some(1))).unwrap();
    assert_eq!(refusal(&proof, NOW), Some("INVALID_DELEGATION"));
    assert!(delegate(&seeded_key(2), &proof, &draft(None)).is_err());
    let elsewhere = Draft { store: format!("{STORE}-2"), ..draft(None) };
    assert!(delegate(&seeded_key(1), &proof, &elsewhere).is_err());
}

#[test]
fn delegation_is_cut_to_its_proof() {
    let proof = create(&seeded_key(0), &Draft { expires_at: NOW + 10, ..draft(Some(1)) }).unwrap();
    let slow_clock = Draft { issued_at: NOW - 30, not_before: NOW - 30, ..draft(None) };
    let token = delegate(&seeded_key(1), &proof, &slow_clock).unwrap();
    assert_eq!(refusal(&token, NOW - LEEWAY_SECONDS - 1), Some("NOT_YET_VALID"));
    assert_eq!(refusal(&token, NOW - LEEWAY_SECONDS), None);
    assert_eq!(refusal(&token, NOW + 9 + LEEWAY_SECONDS), None);
    assert_eq!(refusal(&token, NOW + 10 + LEEWAY_SECONDS), Some("EXPIRED"));
}

#[test]
fn chain_length_is_limited() {
    let key = seeded_key(0);
    let mut proof = create(&key, &draft(Some(0))).unwrap();
    for _ in 1..CHAIN_LINKS_MAX {
        assert_eq!(refusal(&delegate(&key, &proof, &draft(None)).unwrap(), NOW), None);
        proof = delegate(&key, &proof, &draft(Some(0))).unwrap();
    }
    let token = key.sign(&header(), &draft(None).payload(key.did(), &[proof.as_str()]));
    assert_eq!(refusal(&token, NOW), Some("INVALID_DELEGATION"));
}

#[test]
fn invalid_field_is_refused_without_secrets() {
    let key = seeded_key(0);
    let (own, other) = (format!("{STORE}/*"), format!("{STORE}-2/*"));
    for (field, value, expected) in [
        ("alg", json!("none"), "PARSE_ERROR"),
        ("typ", json!("JWT"), "PARSE_ERROR"),
        ("iss", json!("planted"), "PARSE_ERROR"),
        ("iss", json!(seeded_key(1).did()), "INVALID_SIGNATURE"),
        ("aud", json!("planted"), "INVALID_DELEGATION"),
        ("iat", json!(NOW + 100), "NOT_YET_VALID"),
        ("exp", json!("planted"), "PARSE_ERROR"),
        ("exp", json!(NOW + LIFETIME_SECONDS_MAX + 1), "INVALID_DELEGATION"),
        ("prf", json!(["planted"]), "PARSE_ERROR"),
        ("prf", json!(["planted", "planted"]), "PARSE_ERROR"),
        ("nnc", json!("a".repeat(TOKEN_BYTES_MAX)), "PARSE_ERROR"),
        ("att", json!([]), "PARSE_ERROR"),
        ("att", json!([{"with": own, "can": "*", "nb": 1}]), "PARSE_ERROR"),
        ("att", json!([{"with": own, "can": "fly"}]), "INVALID_ACTION"),
        ("att", json!([{"with": other, "can": "*"}]), "INVALID_RESOURCE"),
        (
            "att",
            json!([{"with": own, "can": "*"}, {"with": other, "can": "*"}]),
            "INVALID_RESOURCE",
        ),
        ("att", json!([{"with": "reckon://shop/*", "can": "*"}]), "INVALID_RESOURCE"),
    ] {
        let (mut header, mut payload) = (header(), draft(None).payload(key.did(), &[]));
        payload["fct"] = json!({"note": "planted"});
        let part = if ["alg", "typ"].contains(&field) { &mut header } else { &mut payload };
        part[field] = value;
        let token = key.sign(&header, &payload);
        let error = verify(&token, &policy(), NOW).unwrap_err();
        assert_eq!(error.reason(), expected, "{field}: {error}");
        assert!(!format!("{error} {:?}", inspect(&token)).contains("planted"), "{field}");
    }
}

#[test]
fn damaged_token_is_always_refused() {
    let policy = policy();
    let token = create(&seeded_key(0), &draft(None)).unwrap();
    let binary = to_binary(&token).unwrap();
    let damages = (any::<Index>(), 0..8_u8, any::<bool>());
    let result = runner(400).run(&damages, |(index, bit, truncates)| {
        let apply = |original: &[u8]| {
            let mut bytes = original.to_vec();
            let position = index.index(bytes.len());
            bytes[position] ^= 1_u8 << bit;
            if truncates {
                bytes.truncate(position);
            }
            bytes
        };
        let text = String::from_utf8_lossy(&apply(token.as_bytes())).into_owned();
        prop_assert!(verify(&text, &policy, NOW).is_err());
        let converted = from_binary(&apply(binary.as_slice()));
        prop_assert!(converted.and_then(|text| verify(&text, &policy, NOW)).is_err());
        Ok(())
    });
    result.unwrap();
}
