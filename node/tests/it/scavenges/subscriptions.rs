//! Events that subscriptions have still to deliver remain.

use reckon_api::client::Client;
use reckon_api::v1;
use reckon_api::v1::KeptReason::Subscription;
use reckon_node::engine::NOTICES_STREAM;
use reckon_testkit::{eventually, one_node};

use super::{below, kept, matching, removed, scavenge, versions};
use crate::client_calls::{
    TestConsumer, ack_upto, all_events, append_events, create, events, get, read_stream, reset,
    selects,
};

/// A stream of which no event was removed, because the subscription needs this version.
fn held(stream: &str, version: u64) -> v1::ScavengedStream {
    let (stream_id, kept) = (stream.to_owned(), Some(kept(Subscription, version)));
    v1::ScavengedStream { stream_id, kept, ..v1::ScavengedStream::default() }
}

async fn ack_before(client: &Client, position: u64) {
    ack_upto(client, "mail", v1::ack_request::Upto::Position(position - 1)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn undelivered_events_remain_until_acknowledged() {
    let (_store, client) = one_node(&[]).await;
    let appended = append_events(&client, "a", 5).await;
    create(&client, all_events("mail")).await.expect("a subscription");
    assert_eq!(scavenge(&client, below("a", 4)).await, [held("a", 0)]);
    ack_before(&client, appended.first_position + 3).await;
    let partly = v1::ScavengedStream { kept: Some(kept(Subscription, 3)), ..removed("a", 0..=2) };
    assert_eq!(scavenge(&client, below("a", 4)).await, [partly]);
    let request = v1::ScavengeRequest { ignore_subscriptions: true, ..below("a", 4) };
    assert_eq!(scavenge(&client, request).await, [removed("a", 3..=3)]);
    let mut consumer = TestConsumer::connect(&client, "mail").await;
    assert_eq!(consumer.take(1).await, events(&[("a", 4)]));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_selected_events_are_held_back() {
    let (_store, client) = one_node(&[]).await;
    let event = |event_type: &str| v1::NewEvent {
        event_type: event_type.to_owned(),
        ..v1::NewEvent::default()
    };
    for stream in ["a", "b"] {
        let wanted = if stream == "a" { "Wanted" } else { "Other" };
        let events = vec![event("Other"), event("Other"), event(wanted), event("Other")];
        let expected = reckon_api::client::Expect::Any;
        client.append_to(stream, expected, events).await.expect("an append");
    }
    let by_type = v1::selector::Kind::EventType("Wanted".to_owned());
    let definition =
        v1::SubscriptionDefinition { selector: selects(by_type), ..all_events("mail") };
    create(&client, definition).await.expect("a subscription");
    let partly = v1::ScavengedStream { kept: Some(kept(Subscription, 2)), ..removed("a", 0..=1) };
    assert_eq!(scavenge(&client, matching("*", 4)).await, [partly, removed("b", 0..=3)]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn parked_and_replayed_events_remain() {
    let (_store, client) = one_node(&[]).await;
    append_events(&client, "a", 3).await;
    let definition = v1::SubscriptionDefinition { hold_key: Some(false), ..all_events("mail") };
    create(&client, definition).await.expect("a subscription");
    let mut consumer = TestConsumer::connect(&client, "mail").await;
    consumer.take(1).await;
    let delivery = consumer.next().await;
    consumer.park(&delivery, "broken");
    consumer.take(1).await;
    consumer.close().await;
    eventually("the event is parked", || async {
        (get(&client, "mail").await.ok()?.parked == 1).then_some(())
    })
    .await;
    let partly = v1::ScavengedStream { kept: Some(kept(Subscription, 1)), ..removed("a", 0..=0) };
    assert_eq!(scavenge(&client, below("a", 3)).await, [partly]);
    let (subscription, positions) = (Some("mail".into()), Vec::new());
    let replay = v1::ReplayParkedRequest { subscription, positions };
    assert_eq!(client.replay_parked(replay).await.expect("a replay").replayed, 1);
    assert_eq!(scavenge(&client, below("a", 3)).await, [held("a", 1)]);
    let mut consumer = TestConsumer::connect(&client, "mail").await;
    assert_eq!(consumer.take(1).await, events(&[("a", 1)]));
    consumer.close().await;
    assert_eq!(scavenge(&client, below("a", 3)).await, [removed("a", 1..=2)]);
}

/// The reset and the scavenge race. Either the reset is first, and its events remain. Or they were removed before it,
/// and the subscription continues with the first event that remains. It never misses one of the remaining events.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn reset_during_a_scavenge_loses_no_event() {
    let (_store, client) = one_node(&[]).await;
    let names: Vec<_> = (0..200).map(|number| format!("s-{number:03}")).collect();
    // Creates the stream of notices, in case the first reset precedes its scavenge.
    append_events(&client, "other", 1).await;
    assert_eq!(scavenge(&client, below("other", 1)).await, [removed("other", 0..=0)]);
    create(&client, all_events("mail")).await.expect("a subscription");
    for round in 0..5_u64 {
        let mut last = 0;
        for name in &names {
            last = append_events(&client, name, 2).await.last_position;
        }
        ack_before(&client, last + 1).await;
        let scavenging = scavenge(&client, matching("s-*", round * 2 + 1));
        let resetting = reset(&client, "mail", v1::start_from::Kind::Beginning(true));
        let (scavenged, ()) = tokio::join!(scavenging, resetting);
        // Both times are those of log entries, which never decrease.
        let checkpoint = get(&client, "mail").await.expect("a subscription").checkpoint;
        let reset_at_us = checkpoint.expect("a checkpoint").at_us;
        let notice = read_stream(&client, NOTICES_STREAM).await.pop().expect("a notice");
        assert!(notice.epoch_us <= reset_at_us, "removed after the reset: {scavenged:?}");
        // The newest events were acknowledged, so only the reset protects them.
        let repeated = scavenge(&client, matching("s-*", round * 2 + 2)).await;
        assert_eq!(repeated.len(), names.len());
        assert!(repeated.iter().all(|stream| stream.events == 0), "{repeated:?}");
        let mut expected = Vec::new();
        for name in &names {
            expected.extend(versions(&client, name).await.into_iter().map(|it| (name.clone(), it)));
        }
        assert!(expected.len() >= names.len(), "{scavenged:?}");
        let mut consumer = TestConsumer::connect(&client, "mail").await;
        let mut delivered = consumer.take(expected.len()).await;
        delivered.sort_unstable();
        assert_eq!(delivered, expected);
        consumer.close().await;
    }
}
