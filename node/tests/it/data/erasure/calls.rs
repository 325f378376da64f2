//! Appends and reads before and after an erasure, and refused requests.

use futures::TryStreamExt as _;
use reckon_api::v1::keys_client::KeysClient;
use reckon_api::{Reason, v1};
use reckon_testkit::{Store, one_node};
use uuid::Uuid;

use super::{SECRET, assert_only_first_user_erased, prefix_rule, refusal, start_with_users};
use crate::client_calls::{event, read_stream};
use crate::data::append;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn erasure_through_follower_reaches_every_member() {
    let (store, client) = start_with_users(3, &[]).await;
    let follower = &store.nodes[(store.ready().await + 1) % 3];
    let answer = follower.connect().erase_stream("user-1").await.unwrap();
    assert_eq!(answer.readable_events, Some(false));
    assert!(!client.erase_key("user-1").await.unwrap().changed);
    for node in &store.nodes {
        let events = reckon_testkit::eventually("a read", || async {
            reckon_testkit::read_all(node).await.ok()
        })
        .await;
        assert!(events[0].erased);
        assert_eq!((events[0].data.len(), &events[1].data[..]), (0, SECRET.as_bytes()));
    }
    let keys = client.list_keys(v1::ListKeysRequest::default()).map_ok(|key| key.erased);
    assert_eq!(keys.try_collect::<Vec<_>>().await.unwrap(), [true, false]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn retry_is_recognised_after_erasure_and_renewal() {
    let (store, client) = start_with_users(1, &[]).await;
    let mut streams = store.nodes[0].streams();
    let request = |id| reckon_testkit::append("user-1", &Uuid::from_u128(id).to_string(), SECRET);
    streams.append(request(1)).await.unwrap();
    streams.append(request(1)).await.unwrap();
    client.erase_stream("user-1").await.unwrap();
    streams.append(request(1)).await.unwrap();
    assert_eq!(refusal(streams.append(request(2)).await), Some(Reason::KeyErased));

    for changed in [true, false] {
        let renewal = v1::RenewKeyRequest { key: "user-1".to_owned() };
        assert_eq!(client.renew_key(renewal).await.unwrap().changed, changed);
    }
    streams.append(request(1)).await.unwrap();
    streams.append(request(2)).await.unwrap();
    let events = read_stream(&client, "user-1").await;
    assert_eq!(events.iter().map(|event| event.erased).collect::<Vec<_>>(), [true, true, false]);
    assert_only_first_user_erased(&client).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn answers_report_events_from_before_the_rule() {
    let (_store, client) = start_with_users(1, &[]).await;
    let repeated = client.encrypt(prefix_rule("user-", "")).await.unwrap();
    assert!(!repeated.changed && !repeated.plain_events);
    append(&client, "guest-1", vec![event("Registered", SECRET)]).await;
    assert!(client.encrypt(prefix_rule("guest-", "")).await.unwrap().plain_events);
    let refusal = client.erase_stream("guest-1").await.unwrap_err();
    assert_eq!(refusal.reason(), Some(Reason::DataUncovered));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn invalid_rules_and_erasures_are_refused() {
    let (_store, client) = start_with_users(1, &[]).await;
    client.encrypt(prefix_rule("order-", "shop")).await.unwrap();
    for (refused, reason) in [
        (client.erase_stream("order-1").await.err(), Reason::InvalidArgument),
        (client.erase_stream("plain").await.err(), Reason::KeyNotFound),
        (client.erase_key("").await.err(), Reason::InvalidArgument),
        (client.encrypt(prefix_rule("$link:", "")).await.err(), Reason::InvalidArgument),
        (client.encrypt(prefix_rule("a", &"k".repeat(5_000))).await.err(), Reason::LimitExceeded),
    ] {
        assert_eq!(refused.unwrap().reason(), Some(reason));
    }
    let removal = v1::RemoveEncryptionRuleRequest { rule: prefix_rule("order-", "").rule };
    assert!(client.remove_encryption_rule(removal).await.unwrap().changed);
    let rules: Vec<_> = client.list_encryption_rules().try_collect().await.unwrap();
    assert_eq!(rules, prefix_rule("user-", "").rule.as_slice());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rule_needs_master_key_and_feature_level() {
    let (keyless, _client) = one_node(&[]).await;
    let mut held = Store::prepare(1, 1, &["updates.hold_feature_level=true"]);
    held.nodes[0].start();
    held.ready().await;
    for (store, reason) in [(keyless, Reason::KeyUnavailable), (held, Reason::FeatureLevel)] {
        let mut keys = KeysClient::new(store.nodes[0].channel());
        assert_eq!(refusal(keys.encrypt(prefix_rule("user-", "")).await), Some(reason));
    }
}
