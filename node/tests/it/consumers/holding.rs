//! The order of a key behind its parked event, and during an outage of a service.

use reckon_api::client::{ConsumerOptions, Options};
use reckon_api::{Client, Reason, v1};
use reckon_testkit::{eventually, one_node};

use super::parking::{discard, parked, replay, until_parked};
use crate::client_calls::{
    TestConsumer, all_events, append, append_events, create, events, get, health, reason_of, reset,
    stream_version, update,
};

/// Creates `mail`, parks the first event, and waits until `held` further ones are parked behind it.
async fn park_first(client: &Client, held: u64) -> TestConsumer {
    create(client, all_events("mail")).await.unwrap();
    let mut consumer = TestConsumer::connect(client, "mail").await;
    let first = consumer.next().await;
    consumer.park(&first, "broken");
    until_parked(client, held + 1).await;
    consumer
}

/// The versions that a consumer gets until it has caught up.
async fn catch_up(client: &Client) -> Vec<u64> {
    let versions = parking_lot::Mutex::new(Vec::new());
    let options = ConsumerOptions { until_caught_up: true, ..ConsumerOptions::default() };
    let record = |delivery: v1::Delivery| {
        versions.lock().push(stream_version(&delivery).1);
        std::future::ready(())
    };
    client.consumer("mail").options(options).run(record, std::future::pending()).await.unwrap();
    versions.into_inner()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn omitted_hold_key_keeps_the_stored_value() {
    let (_store, client) = one_node(&[]).await;
    for (name, given, expected) in [("new", None, true), ("passing", Some(false), false)] {
        let definition = v1::SubscriptionDefinition { hold_key: given, ..all_events(name) };
        create(&client, definition).await.unwrap();
        assert!(!create(&client, all_events(name)).await.unwrap().created);
        let larger = v1::SubscriptionDefinition { pool_size: 2, ..all_events(name) };
        update(&client, larger).await.unwrap();
        let stored = get(&client, name).await.unwrap().definition.unwrap();
        assert_eq!(stored.hold_key, Some(expected), "{name}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn replay_of_a_held_event_is_refused() {
    let (_store, client) = one_node(&[]).await;
    append_events(&client, "a", 3).await;
    let mut consumer = park_first(&client, 2).await;
    let request = v1::ReplayParkedRequest { subscription: Some("mail".into()), positions: vec![2] };
    let refused = client.replay_parked(request).await.unwrap_err();
    assert_eq!(reason_of(&refused), Some(Reason::InvalidArgument));
    assert!(health(&client).await[0].reason.contains("replay or discard"));
    assert_eq!(replay(&client, &[0]).await, 1);
    assert_eq!(consumer.take(3).await, events(&[("a", 0), ("a", 1), ("a", 2)]));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn discard_releases_the_held_events() {
    let (_store, client) = one_node(&[]).await;
    append_events(&client, "a", 3).await;
    park_first(&client, 2).await.close().await;
    assert_eq!(catch_up(&client).await, [0; 0], "the consumer ends at held events");
    assert_eq!(discard(&client, &[0], false).await, 1);
    assert_eq!(catch_up(&client).await, [1, 2]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn reset_delivers_parked_events_at_their_places() {
    let (_store, client) = one_node(&[]).await;
    append_events(&client, "a", 3).await;
    park_first(&client, 2).await.close().await;
    reset(&client, "mail", v1::start_from::Kind::Beginning(true)).await;
    assert_eq!(catch_up(&client).await, [0, 1, 2]);
    assert_eq!(parked(&client).await, []);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn long_key_keeps_its_order_after_crash() {
    const EVENTS: u64 = 12_000;
    let (mut store, _client) = one_node(&[]).await;
    // A build for tests needs seconds to park so many events.
    let endpoint = store.nodes[0].endpoint();
    let options =
        Options { keepalive_interval: reckon_testkit::DEADLINE, ..Options::new([endpoint]) };
    let client = Client::new(options).unwrap();
    for _ in 0..EVENTS / 100 {
        append_events(&client, "a", 100).await;
    }
    let mut consumer = park_first(&client, EVENTS - 1).await;
    // The second failure puts the first events of the key at the end of the journal.
    replay(&client, &[0]).await;
    let again = consumer.next().await;
    consumer.park(&again, "still broken");
    until_parked(&client, EVENTS).await;
    consumer.close().await;
    assert_eq!(replay(&client, &[]).await, EVENTS);
    append_events(&client, "a", 10).await;
    store.nodes[0].kill();
    store.nodes[0].start();
    store.ready().await;
    assert!(catch_up(&client).await.into_iter().eq(0..EVENTS + 10));
    until_parked(&client, 0).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn busy_key_is_released_after_a_replay() {
    let (_store, client) = one_node(&[]).await;
    append_events(&client, "a", 2).await;
    let mut consumer = park_first(&client, 1).await;
    let writing = async {
        loop {
            append(&client, &["a"]).await;
        }
    };
    let consuming = async {
        eventually("new events are held", || async {
            (get(&client, "mail").await.ok()?.parked > 10).then_some(())
        })
        .await;
        replay(&client, &[0]).await;
        for version in 0.. {
            let delivery = consumer.next().await;
            assert_eq!(stream_version(&delivery).1, version);
            consumer.ack(&delivery);
            if !delivery.replayed {
                break;
            }
        }
    };
    tokio::select! {
        () = writing => unreachable!("the loop has no end"),
        ended = tokio::time::timeout(reckon_testkit::DEADLINE, consuming) => ended.unwrap(),
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn outage_stalls_and_uses_no_retries() {
    let (_store, client) = one_node(&[]).await;
    append_events(&client, "a", 2).await;
    let definition = v1::SubscriptionDefinition {
        max_retries: Some(0),
        ack_timeout_ms: 3_000,
        retry_backoff_ms_max: 50,
        ..all_events("mail")
    };
    create(&client, definition).await.unwrap();
    let mut consumer = TestConsumer::connect(&client, "mail").await;
    let stalled = loop {
        let delivery = consumer.next().await;
        assert_eq!(stream_version(&delivery).1, 0);
        let retry = vec![v1::Retry {
            id: delivery.id,
            reason: "503 Service Unavailable: Ada is unknown".to_owned(),
            after_ms: None,
            outage: v1::Outage::Certain.into(),
        }];
        consumer.settle(v1::Settle { retry, ..v1::Settle::default() });
        if let Some(health) = health(&client).await.pop().filter(|it| it.stalled) {
            break health;
        }
    };
    assert_eq!(stalled.reason, "the service is unavailable: 503 Service Unavailable");
    assert_eq!(consumer.take(2).await, events(&[("a", 0), ("a", 1)]));
}
