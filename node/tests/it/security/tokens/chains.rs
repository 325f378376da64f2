//! Chains of capability tokens on a running store.

use reckon_api::v1::security_client::SecurityClient;
use reckon_api::{Reason, v1};
use reckon_security::capability::{self, Draft, Key};
use serde_json::json;
use tonic::Request;
use tonic::metadata::BinaryMetadataValue;

use super::{append, by_id, outcome, policy, revoke, token_of};
use crate::security::store::{STORE, SecureStore, now};

#[tokio::test]
async fn chain_needs_granted_root_and_only_narrows() {
    let (root, holder, time) = (Key::generate(), Key::generate(), now());
    let store = SecureStore::start(1, &policy(&root)).await;
    let draft = |on: &str| {
        Draft::new(STORE, &["stream/append".parse().unwrap()], &[on.parse().unwrap()], time)
    };
    let for_holder = Draft { to: Some(holder.did().to_owned()), ..draft("stream/orders-*") };
    let proof = capability::create(&root, &for_holder).unwrap();
    let narrow = capability::delegate(&holder, &proof, &draft("stream/orders-1")).unwrap();
    // `delegate` refuses to widen a proof.
    let signed_by_hand = |on: &str| {
        let claims = json!({
            "iss": holder.did(), "aud": STORE, "iat": time, "exp": time + 600, "prf": [proof],
            "att": [{"with": format!("{STORE}/{on}"), "can": "stream/append"}],
        });
        holder.sign(&json!({"alg": "EdDSA", "typ": "UCAN"}), &claims)
    };
    for (case, token, stream, expected) in [
        ("narrow", narrow.clone(), "orders-1", Ok(())),
        ("other stream", narrow.clone(), "orders-2", Err(Reason::InsufficientPermissions)),
        ("equal", signed_by_hand("stream/orders-*"), "orders-2", Ok(())),
        ("wider", signed_by_hand("stream/*"), "orders-1", Err(Reason::InvalidDelegation)),
        ("proof alone", proof.clone(), "orders-1", Err(Reason::InvalidDelegation)),
        ("own root", token_of(&holder), "orders-1", Err(Reason::InvalidDelegation)),
    ] {
        assert_eq!(append(&store, stream, &token).await, expected, "{case}");
    }
    revoke(&store, 0, by_id(&proof)).await;
    assert_eq!(append(&store, "orders-1", &narrow).await, Err(Reason::Revoked));
}

#[tokio::test]
async fn binary_token_works_until_grant_is_removed() {
    let root = Key::generate();
    let mut store = SecureStore::start(1, &policy(&root)).await;
    let text = token_of(&root);
    let binary = capability::to_binary(&text).unwrap();
    let request = || {
        let mut request = Request::new(v1::VerifyTokenRequest { token: binary.clone().into() });
        request
            .metadata_mut()
            .insert_bin("reckon-token-bin", BinaryMetadataValue::from_bytes(&binary));
        request
    };
    let mut client = SecurityClient::new(store.channel(0));
    let verified = client.verify(request()).await.unwrap().into_inner().token.unwrap();
    assert_eq!(verified.id, capability::id(&text).unwrap());
    assert_eq!(verified.issuers, [root.did()]);

    store.set_policy("").await;
    assert_eq!(outcome(client.verify(request()).await), Err(Reason::InvalidDelegation));
}
