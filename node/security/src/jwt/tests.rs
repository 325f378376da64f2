use ring::signature::{Ed25519KeyPair, KeyPair as _};
use serde_json::json;

use super::*;
use crate::capability::Key;

const SEED: [u8; 32] = [7; 32];
const ISSUER: &str = "https://login.test";
const STORE: &str = "reckon://shop/orders";

fn key_set(keys: &[&Value]) -> KeySet {
    KeySet::parse(&json!({"keys": keys}).to_string()).unwrap()
}

/// Signs a token with one changed field, and verifies it. Null removes the field.
fn check(field: &str, value: Value, now: u64) -> Result<Claims, TokenError> {
    let pair = Ed25519KeyPair::from_seed_unchecked(&SEED).unwrap();
    let public = jws::encode(pair.public_key().as_ref());
    let keys = key_set(&[&json!({"kty": "OKP", "crv": "Ed25519", "kid": "a", "x": public})]);
    let mut header = json!({"alg": "EdDSA", "kid": "a"});
    let mut payload = json!({"iss": ISSUER, "aud": STORE, "sub": "ann", "iat": 1000, "exp": 2000});
    let part = if ["alg", "kid", "crit"].contains(&field) { &mut header } else { &mut payload };
    part[field] = value;
    part.as_object_mut().unwrap().retain(|_, value| !value.is_null());
    verify(&Key::from_seed(&SEED).sign(&header, &payload), &keys, ISSUER, STORE, now)
}

#[test]
fn signatures_of_other_implementations_verify() {
    let vectors: Vec<Value> = serde_json::from_str(include_str!("vectors.json")).unwrap();
    let keys = key_set(&vectors.iter().map(|vector| &vector["key"]).collect::<Vec<_>>());
    for vector in &vectors {
        let (signed, signature) = vector["token"].as_str().unwrap().rsplit_once('.').unwrap();
        let signature = jws::decode(signature).unwrap();
        for algorithm in keys::ALGORITHMS.into_iter().chain(["ES512", "HS256", "none"]) {
            let verifies = keys.verifies(None, algorithm, signed.as_bytes(), &signature);
            let expected = vector["alg"] == algorithm.replace("Ed25519", "EdDSA");
            assert_eq!(verifies, expected, "{} as {algorithm}", vector["source"]);
            assert!(!keys.verifies(None, algorithm, b"other", &signature));
        }
    }
}

#[test]
fn unusable_keys_are_skipped() {
    for key in [
        json!({"kty": "oct", "k": "AQAB"}),
        json!({"kty": "RSA", "n": "AQAB"}),
        json!({"kty": "RSA", "n": "AQAB", "e": "AQAB", "use": "enc"}),
        json!({"kty": "RSA", "n": "AQAB", "e": "AQAB", "alg": "RSA-OAEP"}),
        json!({"kty": "EC", "crv": "P-521", "x": "AQAB", "y": "AQAB"}),
        json!(7),
    ] {
        assert!(key_set(&[&key]).is_empty(), "{key}");
    }
    assert_eq!(KeySet::parse("[]"), Err(KeySetError::Malformed));
}

#[test]
fn each_field_is_checked() {
    for (field, value, expected) in [
        ("alg", json!("none"), Some("INVALID_SIGNATURE")),
        ("kid", json!("b"), Some("INVALID_SIGNATURE")),
        ("kid", Value::Null, None),
        ("crit", json!(["b64"]), Some("PARSE_ERROR")),
        ("iss", json!("https://other.test"), Some("INVALID_SIGNATURE")),
        ("aud", json!(["other", STORE]), None),
        ("aud", json!("reckon://shop/orders-2"), Some("INVALID_DELEGATION")),
        ("aud", Value::Null, Some("INVALID_DELEGATION")),
        ("sub", Value::Null, Some("PARSE_ERROR")),
        ("iat", Value::Null, None),
        ("nbf", json!(1900), Some("NOT_YET_VALID")),
        ("exp", json!(2000.5), None),
        ("exp", json!(-1), Some("PARSE_ERROR")),
        ("exp", json!(u64::MAX), Some("PARSE_ERROR")),
        ("exp", Value::Null, Some("PARSE_ERROR")),
    ] {
        let error = check(field, value.clone(), 1500).err();
        assert_eq!(error.as_ref().map(TokenError::reason), expected, "{field}: {value}");
    }
}

#[test]
fn clocks_may_differ_by_the_leeway() {
    for (now, expected) in
        [(939, Some("NOT_YET_VALID")), (940, None), (2059, None), (2060, Some("EXPIRED"))]
    {
        let error = check("nbf", json!(0), now).err();
        assert_eq!(error.as_ref().map(TokenError::reason), expected, "at {now}");
    }
}

#[test]
fn claims_name_the_identity() {
    let account = check("sub", json!("system:serviceaccount:shop/a"), 1500).unwrap();
    assert!(account.service_account().is_err());
    let account = check("sub", json!("system:serviceaccount:shop:a"), 1500).unwrap();
    assert_eq!(account.service_account(), Ok(Identity::ServiceAccount("shop/a".to_owned())));

    let user = Identity::Oidc {
        issuer: ISSUER.to_owned(),
        subject: "ann".to_owned(),
        groups: vec!["staff".to_owned()],
    };
    for groups in [json!("staff"), json!(["staff", 7])] {
        assert_eq!(check("roles", groups, 1500).unwrap().oidc_user("roles"), user);
    }
}

#[test]
fn groups_are_found_in_nested_claims() {
    for (claim, value, path) in [
        ("realm_access", json!({"roles": ["staff"]}), "realm_access.roles"),
        ("access", json!({"shop.app": {"roles": "staff"}}), "access.shop.app.roles"),
        ("https://shop.test/groups", json!(["staff"]), "https://shop.test/groups"),
    ] {
        let user = check(claim, value, 1500).unwrap().oidc_user(path);
        assert!(matches!(user, Identity::Oidc { groups, .. } if groups == ["staff"]), "{path}");
    }
}

#[test]
fn token_may_have_200_long_group_names() {
    check("groups", json!(vec!["g".repeat(100); 200]), 1500).unwrap();
}

#[test]
fn refusal_names_an_unsupported_algorithm() {
    let payload = json!({"iss": ISSUER, "exp": 2000});
    let token = Key::from_seed(&SEED).sign(&json!({"alg": "ES512"}), &payload);
    let refused = peek(&token).unwrap().check_algorithm().unwrap_err();
    assert!(refused.to_string().contains("ES512"), "{refused}");
}

#[test]
fn key_verifies_only_its_declared_algorithm() {
    let vectors: Vec<Value> = serde_json::from_str(include_str!("vectors.json")).unwrap();
    let mut vector = vectors.into_iter().find(|vector| vector["alg"] == "PS256").unwrap();
    vector["key"]["alg"] = json!("RS256");
    let (signed, signature) = vector["token"].as_str().unwrap().rsplit_once('.').unwrap();
    let signature = jws::decode(signature).unwrap();
    assert!(!key_set(&[&vector["key"]]).verifies(None, "PS256", signed.as_bytes(), &signature));
}
