//! Events that consumers cannot handle: retries, parked events, replays and discards.
//!
//! A *parked event* is not delivered again until a replay, because its deliveries failed too often or a consumer parked
//! it.

use futures::{StreamExt as _, TryStreamExt as _};
use reckon_api::client::Options;
use reckon_api::{Client, v1};
use reckon_node::limits::SUBSCRIPTION_LOSSES_MIN;
use reckon_testkit::{NodeProcess, eventually, one_node};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinHandle;
use tokio_stream::wrappers::TcpListenerStream;

use crate::client_calls::{
    TestConsumer, all_events, append, create, event, events, get, health, selects, stream_version,
};

pub(super) async fn parked(client: &Client) -> Vec<v1::ParkedEvent> {
    let subscription = Some("mail".into());
    let request = v1::ListParkedRequest { subscription, page_size: 2, ..Default::default() };
    client.list_parked(request).try_collect().await.expect("a list")
}

pub(super) async fn replay(client: &Client, positions: &[u64]) -> u64 {
    let (subscription, positions) = (Some("mail".into()), positions.to_vec());
    let request = v1::ReplayParkedRequest { subscription, positions };
    client.replay_parked(request).await.expect("an answer").replayed
}

pub(super) async fn discard(client: &Client, positions: &[u64], all: bool) -> u64 {
    let (subscription, positions) = (Some("mail".into()), positions.to_vec());
    let request = v1::DiscardParkedRequest { subscription, positions, all };
    client.discard_parked(request).await.expect("an answer").discarded
}

pub(super) async fn until_parked(client: &Client, number: u64) {
    eventually("events are parked", || async {
        let subscription = get(client, "mail").await.ok()?;
        (subscription.parked == number).then_some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn failing_event_is_parked_after_max_retries() {
    let (mut store, client) = one_node(&[]).await;
    append(&client, &["a", "a", "b"]).await;
    let definition = v1::SubscriptionDefinition {
        max_retries: Some(2),
        hold_key: Some(false),
        ..all_events("mail")
    };
    create(&client, definition).await.unwrap();
    let mut consumer = TestConsumer::connect(&client, "mail").await;
    let mut attempts = Vec::new();
    let mut others = Vec::new();
    while attempts.len() < 3 || others.len() < 2 {
        let delivery = consumer.next().await;
        if stream_version(&delivery) == ("a".into(), 0) {
            attempts.push(delivery.attempt);
            consumer.retry(&delivery, "no such customer", None);
        } else {
            consumer.ack(&delivery);
            others.push(stream_version(&delivery));
        }
    }
    assert_eq!(attempts, [1, 2, 3]);
    assert!(others.contains(&("a".to_owned(), 1)), "later events of the key are delivered");
    until_parked(&client, 1).await;
    let listed = parked(&client).await;
    assert_eq!((listed[0].stream_id.as_str(), listed[0].version), ("a", 0));
    assert_eq!((listed[0].reason.as_str(), listed[0].attempts), ("no such customer", 3));
    // Otherwise the kill could precede the last acknowledgements.
    consumer.close().await;

    store.nodes[0].kill();
    store.nodes[0].start();
    store.ready().await;
    assert_eq!(parked(&client).await, listed, "parked events survive a crash");
    let mut consumer = TestConsumer::connect(&client, "mail").await;
    consumer.wait_until(|it| it.caught_up.is_some()).await;
    consumer.expect_no_delivery().await;
    assert_eq!(replay(&client, &[]).await, 1);
    let again = consumer.next().await;
    assert_eq!((stream_version(&again), again.replayed), (("a".into(), 0), true));
    consumer.ack(&again);
    consumer.close().await;
    let subscription = get(&client, "mail").await.unwrap();
    assert_eq!(subscription.parked, 0);
    let mut consumer = TestConsumer::connect(&client, "mail").await;
    consumer.expect_no_delivery().await;
}

/// Returns a client whose connections to the node break when the task is aborted, as if its process was killed.
async fn breakable_client(node: &NodeProcess) -> (Client, JoinHandle<()>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let address = listener.local_addr().expect("an address").to_string();
    let port = node.client;
    let connections = TcpListenerStream::new(listener);
    let forwarding = connections.for_each_concurrent(None, move |accepted| async move {
        let mut client = accepted.expect("a connection");
        let mut node = TcpStream::connect(("127.0.0.1", port)).await.expect("the node listens");
        // An error ends only this connection.
        let _ = tokio::io::copy_bidirectional(&mut client, &mut node).await;
    });
    (Client::new(Options::new([address])).expect("an address"), tokio::spawn(forwarding))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn event_that_breaks_every_connection_is_parked() {
    let (store, client) = one_node(&[]).await;
    append(&client, &["a"]).await;
    let definition = v1::SubscriptionDefinition { max_retries: Some(0), ..all_events("mail") };
    create(&client, definition).await.unwrap();
    for _ in 0..=SUBSCRIPTION_LOSSES_MIN {
        let (breakable, connections) = breakable_client(&store.nodes[0]).await;
        let mut consumer = TestConsumer::connect(&breakable, "mail").await;
        assert_eq!(stream_version(&consumer.next().await), ("a".into(), 0));
        connections.abort();
        // The consumer exists until the connections are closed. Otherwise it would end its call properly.
        assert!(connections.await.unwrap_err().is_cancelled());
        drop(consumer);
    }
    until_parked(&client, 1).await;
    let parked = parked(&client).await;
    let losses = SUBSCRIPTION_LOSSES_MIN + 1;
    assert!(parked[0].reason.starts_with(&format!("{losses} consumers were lost")), "{parked:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn held_key_replays_parked_events_in_order() {
    let (_store, client) = one_node(&[]).await;
    append(&client, &["a", "a", "b"]).await;
    create(&client, all_events("mail")).await.unwrap();
    let mut consumer = TestConsumer::connect(&client, "mail").await;
    let first = consumer.next().await;
    consumer.park(&first, "broken");
    assert_eq!(consumer.take(1).await, events(&[("b", 0)]));
    append(&client, &["a", "b"]).await;
    assert_eq!(consumer.take(1).await, events(&[("b", 1)]));
    until_parked(&client, 3).await;
    assert_eq!(replay(&client, &[]).await, 3);
    assert_eq!(consumer.take(3).await, events(&[("a", 0), ("a", 1), ("a", 2)]));
    until_parked(&client, 0).await;
    append(&client, &["a"]).await;
    assert_eq!(consumer.take(1).await, events(&[("a", 3)]), "the key is no longer held");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn discarded_parked_events_are_removed() {
    let (_store, client) = one_node(&[]).await;
    append(&client, &["a", "b", "c"]).await;
    create(&client, all_events("mail")).await.unwrap();
    let mut consumer = TestConsumer::connect(&client, "mail").await;
    for _ in 0..3 {
        let delivery = consumer.next().await;
        consumer.park(&delivery, "broken");
    }
    until_parked(&client, 3).await;
    assert_eq!(discard(&client, &[1, 77], false).await, 1);
    let left: Vec<u64> = parked(&client).await.iter().map(|it| it.position).collect();
    assert_eq!(left, [0, 2]);
    assert_eq!(replay(&client, &[2]).await, 1);
    assert_eq!(consumer.take(1).await, events(&[("c", 0)]));
    assert_eq!(discard(&client, &[], true).await, 1);
    assert_eq!(parked(&client).await, []);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn event_is_parked_when_selector_evaluation_fails() {
    let (_store, client) = one_node(&[]).await;
    let loops = "event.data.l.map(a, event.data.l.map(b, event.data.l.map(c, a + b + c)))";
    let payload =
        v1::EventPayload { conditions: Vec::new(), expression: format!("{loops}.size() >= 0") };
    let definition = v1::SubscriptionDefinition {
        selector: selects(v1::selector::Kind::EventPayload(payload)),
        hold_key: Some(false),
        ..all_events("mail")
    };
    create(&client, definition).await.unwrap();
    let numbers: Vec<String> = (0..200).map(|number| number.to_string()).collect();
    let heavy = event("Tested", &format!("{{\"l\": [{}]}}", numbers.join(",")));
    let light = event("Tested", "{\"l\": [1]}");
    let events = vec![light.clone(), heavy, light];
    client.append_to("a", reckon_api::client::Expect::Any, events).await.unwrap();
    let open = v1::OpenConsumer { key_window: 10, ..crate::client_calls::open_request("mail") };
    let mut consumer = TestConsumer::open(&client, open).await;
    let taken: Vec<u64> = consumer.take(2).await.into_iter().map(|(_, version)| version).collect();
    assert_eq!(taken, [0, 2]);
    until_parked(&client, 1).await;
    let parked = parked(&client).await;
    assert_eq!(parked[0].version, 1);
    assert!(parked[0].reason.contains("steps"), "{}", parked[0].reason);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn replayed_event_can_be_parked_again() {
    let (_store, client) = one_node(&[]).await;
    append(&client, &["a"]).await;
    create(&client, all_events("mail")).await.unwrap();
    let mut consumer = TestConsumer::connect(&client, "mail").await;
    let first = consumer.next().await;
    consumer.park(&first, "failed");
    for _ in 0..3 {
        until_parked(&client, 1).await;
        assert_eq!(replay(&client, &[]).await, 1);
        let again = consumer.next().await;
        assert!(again.replayed);
        consumer.park(&again, "failed again");
    }
    until_parked(&client, 1).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn subscription_stalls_at_the_held_key_limit() {
    const HELD_MAX: u64 = 10_000;
    // The held keys, the events that are read ahead, and a remainder.
    const STREAMS: u64 = HELD_MAX + 4_000;
    let (store, client) = one_node(&[]).await;
    for hundred in 0..STREAMS / 100 {
        let appends = (0..100).map(|number| v1::StreamAppend {
            stream_id: format!("customer-{hundred}-{number}"),
            expectation: None,
            events: vec![event("Tested", "1")],
        });
        let request =
            v1::AppendRequest { appends: appends.collect(), condition: None, history: None };
        store.nodes[0].streams().append(request).await.expect("an append");
    }
    create(&client, all_events("mail")).await.unwrap();
    let mut consumer = TestConsumer::connect(&client, "mail").await;
    let parking = async {
        loop {
            let delivery = consumer.next().await;
            consumer.park(&delivery, "broken");
        }
    };
    let waits = eventually("the subscription stalls", || async {
        let health = health(&client).await.pop()?;
        let all_parked = health.buffered == 0 && health.parked == health.delivered;
        (health.held_keys >= HELD_MAX && all_parked).then_some(health)
    });
    let waiting = tokio::select! {
        health = waits => health,
        () = parking => unreachable!("the loop has no end"),
    };
    assert!(waiting.stalled && waiting.reason.contains("replay or discard"), "{waiting:?}");
    let held = waiting.held_keys;
    assert!(held == waiting.parked && held < STREAMS, "{waiting:?}");
    consumer.expect_no_delivery().await;

    let all = v1::ReplayParkedRequest { subscription: Some("mail".into()), positions: Vec::new() };
    let first = client.replay_parked(all).await;
    assert_eq!(first.is_err(), held > HELD_MAX, "events that stay parked are an error: {first:?}");
    let mut taken = consumer.take((STREAMS - held + HELD_MAX) as usize).await;
    assert_eq!(replay(&client, &[]).await, held - HELD_MAX);
    taken.extend(consumer.take((held - HELD_MAX) as usize).await);
    taken.sort_unstable();
    taken.dedup();
    assert_eq!(taken.len() as u64, STREAMS, "every event is delivered");
}
