//! Retention rules: how they are set, what they remove in the background, and what they report.

use std::collections::BTreeSet;

use reckon_api::client::Client;
use reckon_api::v1;
use reckon_testkit::{Store, eventually, one_node};

use super::{save_snapshot, versions};
use crate::client_calls::{all_events, append_events, create, get};

/// Passes follow each other every second.
const OFTEN: &str = "storage.retention_interval_ms=1000";

/// Keeps this number of events in each stream that matches.
fn newest(pattern: &str, events_max: u64, require_snapshot: bool) -> v1::RetentionRule {
    v1::RetentionRule {
        pattern: pattern.to_owned(),
        events_max,
        require_snapshot: Some(require_snapshot),
        ..v1::RetentionRule::default()
    }
}

async fn set(client: &Client, rules: Vec<v1::RetentionRule>) -> bool {
    let retention = Some(v1::Retention { rules, ..v1::Retention::default() });
    let request = v1::SetRetentionRequest { retention };
    client.set_retention(request).await.expect("rules").changed
}

async fn until_stream_has(client: &Client, stream: &str, expected: &[u64]) {
    eventually("the rules are applied", || async {
        (versions(client, stream).await == expected).then_some(())
    })
    .await;
}

/// The status after a pass for which the condition holds.
async fn status_when(
    client: &Client,
    holds: impl Fn(&v1::RetentionStatus) -> bool,
) -> v1::RetentionStatus {
    eventually("a pass has the expected result", || async {
        let answer = client.retention(v1::GetRetentionRequest {}).await.ok()?;
        answer.status.filter(&holds)
    })
    .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rules_remove_old_events_in_the_background() {
    let (_store, client) = one_node(&[OFTEN]).await;
    for stream in ["orders-1", "orders-2", "carts-1", "keep"] {
        append_events(&client, stream, 5).await;
    }
    save_snapshot(&client, "orders-2", 1).await;
    let rules =
        vec![newest("orders-1", 2, false), newest("orders-*", 1, true), newest("keep", 0, true)];
    assert!(set(&client, rules.clone()).await);
    assert!(!set(&client, rules.clone()).await, "the same rules");
    until_stream_has(&client, "orders-1", &[3, 4]).await;
    until_stream_has(&client, "orders-2", &[2, 3, 4]).await;
    let status = status_when(&client, |status| status.streams_without_snapshot == 1).await;
    assert!(status.finished_at_us > 0 && status.error.is_empty(), "{status:?}");
    append_events(&client, "orders-1", 1).await;
    until_stream_has(&client, "orders-1", &[4, 5]).await;
    for stream in ["carts-1", "keep"] {
        assert_eq!(versions(&client, stream).await.len(), 5, "{stream}");
    }
    let answer = client.retention(v1::GetRetentionRequest {}).await.expect("the rules");
    assert_eq!(answer.retention.unwrap_or_default().rules, rules);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn holding_subscription_is_reported() {
    let (_store, client) = one_node(&[OFTEN]).await;
    let appended = append_events(&client, "a", 5).await;
    create(&client, all_events("mail")).await.expect("a subscription");
    set(&client, vec![newest("*", 1, false)]).await;
    let status = status_when(&client, |status| status.streams_held == 1).await;
    assert_eq!(status.holding_subscription, "mail");
    assert_eq!(status.held_since_us, appended.epoch_us);
    let created_at_us = get(&client, "mail").await.expect("the subscription").created_at_us;
    assert_eq!(status.progress_at_us, created_at_us);
    assert_eq!(versions(&client, "a").await.len(), 5);
    let request = v1::DeleteSubscriptionRequest {
        subscription: Some("mail".into()),
        ..v1::DeleteSubscriptionRequest::default()
    };
    client.delete_subscription(request).await.expect("a deletion");
    until_stream_has(&client, "a", &[4]).await;
    status_when(&client, |status| status.holding_subscription.is_empty()).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn new_leader_applies_the_rules() {
    let mut store = Store::start_with(3, &[OFTEN]);
    let leader = store.at_newest_level().await;
    let follower = store.nodes[(leader + 1) % 3].connect();
    append_events(&follower, "a", 3).await;
    assert!(set(&follower, vec![newest("*", 2, false)]).await, "the follower forwards the rules");
    until_stream_has(&follower, "a", &[1, 2]).await;
    store.nodes[leader].kill();
    let rest = store.nodes[(leader + 1) % 3].connect();
    append_events(&rest, "a", 1).await;
    until_stream_has(&rest, "a", &[2, 3]).await;

    store.nodes[leader].start();
    store.at_newest_level().await;
    rest.checkpoint(true).await.expect("a checkpoint");
    eventually("all members have the same digest", || async {
        let mut digests = BTreeSet::new();
        for node in &store.nodes {
            digests.insert(node.status().await.ok()?.digest);
        }
        (digests.len() == 1).then_some(())
    })
    .await;
}
