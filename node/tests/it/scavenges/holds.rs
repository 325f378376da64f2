//! Subscriptions, links and connected followers get the events that a deletion or truncation has hidden from reads.

use futures::StreamExt as _;
use reckon_api::client::Client;
use reckon_api::{Reason, v1};
use reckon_testkit::{NodeProcess, eventually, one_node, reckon, three_nodes};
use serde_json::{Value, json};

use super::{below, scavenge};
use crate::client_calls::{
    TestConsumer, ack_upto, all_events, append_events, create, events, get, selects,
};

async fn delete(client: &Client, stream: &str) {
    client
        .delete(v1::DeleteRequest { stream_id: stream.to_owned(), expectation: None })
        .await
        .unwrap();
}

fn run(node: &NodeProcess, command: &str) -> Value {
    let words: Vec<_> = command.split(' ').chain(["--yes", "--output=json"]).collect();
    serde_json::from_str(&reckon(node, &words)).unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn removed_events_are_delivered_after_a_failover() {
    let (mut store, client) = three_nodes(&[]).await;
    let leader = store.at_newest_level().await;
    let selector = selects(v1::selector::Kind::Stream("a".to_owned()));
    create(&client, v1::SubscriptionDefinition { selector, ..all_events("one") }).await.unwrap();
    create(&client, all_events("all")).await.unwrap();
    append_events(&client, "a", 3).await;
    let follower = &store.nodes[(leader + 1) % 3];
    assert_eq!(
        run(follower, "stream truncate a --before 1")["held_for"],
        json!({"all": 1, "one": 1})
    );
    assert_eq!(run(follower, "stream delete a")["held_for"], json!({"all": 3, "one": 3}));
    create(&client, all_events("late")).await.unwrap();
    let first = v1::StreamVersion { stream_id: "a".to_owned(), version: 0 };
    ack_upto(&client, "one", v1::ack_request::Upto::StreamVersion(first)).await;
    append_events(&client, "a", 1).await;
    store.nodes[leader].write_checkpoint().await;
    store.nodes[leader].kill();

    for (name, first) in [("all", 0), ("one", 1), ("late", 3)] {
        let expected: Vec<_> = (first..4).map(|version| ("a", version)).collect();
        let mut consumer = TestConsumer::connect(&client, name).await;
        assert_eq!(consumer.take(expected.len()).await, events(&expected), "{name}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn parked_event_stays_and_space_returns_afterwards() {
    let (store, client) =
        one_node(&["storage.reclaim_after_ms=1000", "storage.retention_interval_ms=1000"]).await;
    let node = &store.nodes[store.at_newest_level().await];
    let definition = v1::SubscriptionDefinition { hold_key: Some(false), ..all_events("mail") };
    create(&client, definition).await.unwrap();
    append_events(&client, "a", 200).await;
    let mut consumer = TestConsumer::connect(&client, "mail").await;
    let delivery = consumer.next().await;
    consumer.park(&delivery, "broken");
    consumer.take(199).await;
    consumer.close().await;
    assert_eq!(run(node, "stream tombstone a")["held_for"], json!({"mail": 1}));
    node.write_checkpoint().await;
    let bytes = node.records_bytes();
    eventually("the holder is reported", || async {
        let status = client.retention(v1::GetRetentionRequest {}).await.ok()?.status?;
        (status.holding_subscription == "mail" && status.streams_held == 1).then_some(())
    })
    .await;

    let replay =
        v1::ReplayParkedRequest { subscription: Some("mail".into()), positions: Vec::new() };
    assert_eq!(client.replay_parked(replay).await.unwrap().replayed, 1);
    let mut consumer = TestConsumer::connect(&client, "mail").await;
    assert_eq!(consumer.take(1).await, events(&[("a", 0)]));
    eventually("the space is free", || async {
        node.write_checkpoint().await;
        (node.records_bytes() < bytes).then_some(())
    })
    .await;
    assert_eq!(get(&client, "mail").await.unwrap().dropped, 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn requested_skips_are_counted_for_each_holder() {
    let (store, client) = one_node(&[]).await;
    let node = &store.nodes[store.at_newest_level().await];
    let selector = selects(v1::selector::Kind::EventType("Unused".to_owned()));
    create(&client, v1::SubscriptionDefinition { selector, ..all_events("other") }).await.unwrap();
    create(&client, all_events("mail")).await.unwrap();
    run(node, "link create copy --all --start");
    run(node, "link stop copy");
    for stream in ["a", "b", "c"] {
        append_events(&client, stream, 2).await;
    }
    for skipped in [json!({"mail": 2, "$link:copy": 2}), Value::Null] {
        assert_eq!(run(node, "stream delete a --ignore-subscriptions")["skipped_by"], skipped);
    }
    scavenge(&client, v1::ScavengeRequest { ignore_subscriptions: true, ..below("b", 2) }).await;
    run(node, "stream truncate c --before 1");
    reckon_testkit::reckon(
        node,
        &["scavenge", "c", "--before-time", "-30d", "--ignore-subscriptions"],
    );
    delete(&client, "c").await;
    assert!(
        reckon_testkit::reckon_notices(node, &["subscription", "peek", "mail"])
            .contains("2 further events")
    );
    assert_eq!(get(&client, "mail").await.unwrap().dropped, 4);
    assert_eq!(get(&client, "other").await.unwrap().dropped, 0);
    assert_eq!(TestConsumer::connect(&client, "mail").await.take(1).await, events(&[("c", 0)]));
    assert_eq!(run(node, "link start copy")["failed"], 4);
    eventually("the link has the deleted stream", || async {
        (run(node, "link info copy")["processed"] == 2).then_some(())
    })
    .await;

    let misspelt = client.release(v1::ReleaseRequest { stream_id: "d".to_owned() }).await;
    assert_eq!(misspelt.unwrap_err().reason(), Some(Reason::StreamNotFound));
}

/// The first events fill the window of the call, so the node reads the others only after their deletion.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn caught_up_follower_gets_deleted_events() {
    use v1::follow_response::Message;
    let (store, client) = one_node(&[]).await;
    for selector in [None, selects(v1::selector::Kind::Stream("a".to_owned()))] {
        let request = v1::FollowRequest { selector, ..Default::default() };
        let answers = store.nodes[0].subscriptions().follow(request).await.unwrap().into_inner();
        let mut messages = answers.map(|answer| answer.unwrap().message.unwrap());
        while !matches!(messages.next().await.unwrap(), Message::CaughtUp(_)) {}
        let data = format!("\"{}\"", "x".repeat(900_000));
        let mut expected = std::collections::VecDeque::new();
        for _ in 0..8 {
            let append = reckon_testkit::append("a", &uuid::Uuid::new_v4().to_string(), &data);
            expected.push_back(client.append(append).await.unwrap().last_position);
            delete(&client, "a").await;
        }
        store.nodes[0].write_checkpoint().await;
        while !expected.is_empty() {
            let Message::Events(batch) = messages.next().await.unwrap() else { continue };
            assert!(!batch.overtaken);
            for event in batch.events {
                assert_eq!(Some(event.position), expected.pop_front());
            }
        }
    }
}
