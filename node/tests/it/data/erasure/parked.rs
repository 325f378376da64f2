//! The reasons and computed keys of parked events are protected like their events.

use futures::TryStreamExt as _;
use reckon_api::client::Client;
use reckon_api::v1;
use reckon_testkit::{eventually, reckon, reckon_fails};

use super::{SECRET, add_master_key, master_folder, start_with_users};
use crate::client_calls::{
    TestConsumer, all_events, create, event, events, get, health, stream_version,
};
use crate::data::append;

/// Waits for this number of parked events, and returns the key and the reason of each.
async fn parked_texts(client: &Client, number: u64) -> Vec<[String; 2]> {
    let is_parked = || async { get(client, "mail").await.ok().filter(|it| it.parked == number) };
    eventually("the events are parked", is_parked).await;
    let request = v1::ListParkedRequest { subscription: Some("mail".into()), ..Default::default() };
    let parked = client.list_parked(request).map_ok(|it| [it.key, it.reason]);
    parked.try_collect().await.expect("a list")
}

async fn consume_by_data(client: &Client) -> TestConsumer {
    let key_expression = "event.data".to_owned();
    let definition = v1::SubscriptionDefinition { key_expression, ..all_events("mail") };
    create(client, definition).await.expect("a subscription");
    TestConsumer::connect(client, "mail").await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn encrypted_key_holds_events_of_other_data_keys() {
    let (mut store, client) = start_with_users(1, &[]).await;
    let mut consumer = consume_by_data(&client).await;
    let first = consumer.next().await;
    consumer.park(&first, "broken");
    parked_texts(&client, 2).await;
    consumer.close().await;
    store.nodes[0].kill();
    store.nodes[0].start();
    store.ready().await;

    let mut consumer = TestConsumer::connect(&client, "mail").await;
    append(&client, "plain", vec![event("Registered", SECRET)]).await;
    let texts = parked_texts(&client, 3).await;
    assert!(texts.iter().all(|[key, _]| key == SECRET.trim_matches('"')), "{texts:?}");
    assert_eq!(texts[0][1], "broken");
    let position = first.event.unwrap().position.to_string();
    reckon(&store.nodes[0], &["subscription", "replay", "mail", "--position", &position]);
    assert_eq!(consumer.take(3).await, events(&[("user-1", 0), ("user-2", 0), ("plain", 0)]));
    parked_texts(&client, 0).await;
    eventually("no key is held", || async {
        (health(&client).await[0].held_keys == 0).then_some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn erased_events_replay_in_order_and_keep_reasons() {
    let (store, client) = start_with_users(1, &[]).await;
    append(&client, "user-1", vec![event("Renamed", SECRET)]).await;
    let mut consumer = consume_by_data(&client).await;
    let first = consumer.next().await;
    consumer.park(&first, SECRET);
    parked_texts(&client, 3).await;
    client.erase_stream("user-1").await.unwrap();
    let texts = parked_texts(&client, 3).await;
    assert_eq!(texts[0], ["(erased)"; 2]);
    assert_eq!(texts[1][0], SECRET.trim_matches('"'), "another person keeps the key");

    reckon(&store.nodes[0], &["subscription", "replay", "mail", "--all"]);
    for _ in 0..2 {
        let delivery = consumer.next().await;
        match stream_version(&delivery) {
            (stream, 0) if stream == "user-1" => consumer.park(&delivery, "no data"),
            (stream, 0) if stream == "user-2" => consumer.ack(&delivery),
            overtaking => panic!("{overtaking:?}"),
        }
    }
    assert_eq!(parked_texts(&client, 2).await[0], ["user-1", "no data"]);
    client.erase_stream("user-1").await.expect("that reason quotes no data");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn plain_reason_fails_the_erasure() {
    const LOOKS_PROTECTED: &str = "$protected:0000000000000001:AAAA";
    let (store, client) = start_with_users(1, &[]).await;
    let run = |line: &str| reckon(&store.nodes[0], &line.split(' ').collect::<Vec<_>>());
    run("subscription create mail --stream-pattern guest-*");
    let mut consumer = TestConsumer::connect(&client, "mail").await;
    for (stream, reason) in [("guest-1", SECRET), ("guest-2", LOOKS_PROTECTED)] {
        append(&client, stream, vec![event("Registered", SECRET)]).await;
        let delivery = consumer.next().await;
        consumer.park(&delivery, reason);
    }
    assert_eq!(parked_texts(&client, 2).await[1][1], LOOKS_PROTECTED);
    run("subscription discard mail --all --yes");
    run("key encrypt --prefix guest-");
    run("stream truncate guest-1 --before 1 --ignore-subscriptions --yes");

    let erase = ["erase", "--stream", "guest-1", "--yes"];
    let refusal = reckon_fails(&store.nodes[0], &erase);
    assert!(refusal.contains("copies in $subscription:mail"), "{refusal}");
    run("erase --stream user-1 --yes");
    run("subscription delete mail --yes");
    reckon(&store.nodes[0], &erase);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn missing_master_key_is_named_and_permits_discards() {
    let (mut store, client) = start_with_users(1, &[]).await;
    let mut consumer = consume_by_data(&client).await;
    let first = consumer.next().await;
    consumer.park(&first, "broken");
    parked_texts(&client, 2).await;
    consumer.close().await;
    store.nodes[0].kill();
    std::fs::remove_file(master_folder(&store.nodes[0]).join("key-1")).unwrap();
    store.nodes[0].start();
    store.ready().await;

    assert!(parked_texts(&client, 2).await[0][1].contains("master key"));
    assert!(health(&client).await[0].reason.contains("master key"));
    let position = first.event.unwrap().position.to_string();
    reckon(&store.nodes[0], &["subscription", "discard", "mail", "--position", &position, "--yes"]);
    parked_texts(&client, 1).await;
    let waiting = health(&client).await.remove(0);
    assert!(waiting.stalled && waiting.reason.contains("master key"), "{waiting:?}");

    store.nodes[0].kill();
    add_master_key(&store.nodes[0], 1);
    store.nodes[0].start();
    store.ready().await;
    let mut consumer = TestConsumer::connect(&client, "mail").await;
    assert_eq!(consumer.take(1).await, events(&[("user-2", 0)]), "the held event follows");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn replay_without_master_key_stalls_the_subscription() {
    let (mut store, client) = start_with_users(1, &[]).await;
    create(&client, all_events("mail")).await.expect("a subscription");
    let mut consumer = TestConsumer::connect(&client, "mail").await;
    for _ in 0..2 {
        let delivery = consumer.next().await;
        consumer.park(&delivery, "broken");
    }
    parked_texts(&client, 2).await;
    consumer.close().await;
    store.nodes[0].kill();
    std::fs::remove_file(master_folder(&store.nodes[0]).join("key-1")).unwrap();
    store.nodes[0].start();
    store.ready().await;

    reckon(&store.nodes[0], &["subscription", "replay", "mail", "--all"]);
    let waiting = health(&client).await.remove(0);
    assert!(waiting.stalled && waiting.reason.contains("master key"), "{waiting:?}");
}
