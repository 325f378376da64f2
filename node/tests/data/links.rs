//! Links on real nodes.

use futures::TryStreamExt as _;
use reckon_api::v1::link_definition::Source;
use reckon_api::{Client, Reason, v1};
use serde_json::Value;

use crate::processes::{NodeProcess, Store, eventually};
use crate::store::{append, event, one_node, reckon, reckon_fails, three_nodes};
use crate::support::{self, TestConsumer};

const STREAM: &str = "$link:paid";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn link_begins_at_first_start_and_resumes() {
    let (store, client) = one_node(&[]).await;
    let node = &store.nodes[0];
    reckon(node, &["link", "create", "paid", "--stream", "orders-1"]);
    append_numbers(&client, 0..1).await;
    reckon(node, &["link", "start", "paid"]);
    append_numbers(&client, 1..2).await;
    reckon(node, &["link", "wait", "paid"]);
    reckon(node, &["link", "stop", "paid"]);
    append_numbers(&client, 2..4).await;
    let stopped = client.link_info(v1::LinkInfoRequest { name: "paid".to_owned() }).await.unwrap();
    assert_eq!((stopped.lag_events, stopped.link_stream_version), (2, 0));
    assert!(reckon_fails(node, &["link", "wait", "paid"]).contains("is stopped"));
    reckon(node, &["link", "start", "paid"]);
    processed(&client, 3).await;
    assert_eq!(source_versions(&client).await, [1, 2, 3]);

    reckon(node, &["link", "delete", "paid"]);
    assert!(reckon_fails(node, &["link", "get", "paid"]).contains("does not exist"));
    assert_eq!(source_versions(&client).await, [1, 2, 3]);
    reckon(node, &["link", "delete", "paid", "--with-stream"]);
    client.create_link(request(|_| {})).await.unwrap();
    processed(&client, 4).await;
    assert_eq!(source_versions(&client).await, [0, 1, 2, 3]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn events_are_derived_once_across_crashes() {
    let (mut store, client) = three_nodes(&[]).await;
    append_numbers(&client, 0..2_500).await;
    let leader = store.ready().await;
    let mut follower = v1::links_client::LinksClient::new(store.nodes[(leader + 1) % 3].channel());
    follower.create(request(|_| {})).await.unwrap();
    store.nodes[leader].kill();
    store.ready().await;
    append_numbers(&client, 2_500..2_600).await;
    processed(&client, 2_600).await;

    store.nodes[leader].start();
    let leader = store.ready().await;
    reckon(&store.nodes[leader], &["checkpoint"]);
    append_numbers(&client, 2_600..2_700).await;
    store.nodes.iter_mut().for_each(NodeProcess::kill);
    store.nodes.iter_mut().for_each(NodeProcess::start);
    store.ready().await;
    append_numbers(&client, 2_700..2_701).await;
    assert_eq!(processed(&client, 2_701).await.failed, 0);
    assert_eq!(source_versions(&client).await, (0..2_701).collect::<Vec<u64>>());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn subscription_receives_only_events_that_pass() {
    let (_store, client) = one_node(&[]).await;
    let filtered = request(|link| link.filter = "event.data.n == 1".into());
    client.create_link(filtered).await.unwrap();
    let selector = support::selects(v1::selector::Kind::Stream(STREAM.to_owned()));
    let subscription = v1::SubscriptionDefinition { selector, ..support::all_events("billing") };
    support::create(&client, subscription).await.unwrap();
    let mut consumer = TestConsumer::connect(&client, "billing").await;
    append_numbers(&client, 0..2).await;
    assert_eq!(consumer.next().await.event.unwrap().data, r#"{"n":1}"#);
    append_numbers(&client, 2..4).await;
    assert_eq!(processed(&client, 4).await.skipped, 3);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn erasing_source_key_erases_derived_events() {
    let keys = tempfile::tempdir().unwrap();
    std::fs::write(keys.path().join("key-1"), "5a".repeat(32)).unwrap();
    let setting = format!("encryption.master_keys_dir={}", keys.path().display());
    let (store, client) = one_node(&[&setting]).await;
    let streams = Some(v1::encryption_rule::Streams::StreamId("orders-1".to_owned()));
    let rule = Some(v1::EncryptionRule { streams, key: "ada".to_owned() });
    client.encrypt(v1::EncryptRequest { rule }).await.unwrap();
    append_numbers(&client, 0..1).await;
    append(&client, "orders-2", vec![event("Placed", "{}")]).await;
    client.create_link(request(|_| {})).await.unwrap();
    processed(&client, 2).await;
    assert_eq!(derived(&client).await[0].data, r#"{"n":0}"#);

    reckon(&store.nodes[0], &["erase", "--key", "ada", "--yes"]);
    let events = derived(&client).await;
    assert!(events[0].erased && events[0].data.is_empty());
    assert_eq!(events[1].data, "{}");
    reckon(&store.nodes[0], &["link", "delete", "paid", "--with-stream"]);
    client.create_link(request(|_| {})).await.unwrap();
    assert_eq!(processed(&client, 2).await.skipped, 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn invalid_or_other_definition_is_refused() {
    use Reason::{InvalidArgument, InvalidExpression, InvalidPattern, LimitExceeded};
    let (_store, client) = one_node(&[]).await;
    let from = |source| request(|link| link.source = source);
    for (invalid, reason, field) in [
        (request(|link| link.name.clear()), InvalidArgument, "name"),
        (request(|link| link.name = "n".repeat(257)), LimitExceeded, "name"),
        (from(None), InvalidArgument, "source"),
        (from(Some(Source::All(false))), InvalidArgument, "all"),
        (from(Some(Source::StreamId(STREAM.into()))), InvalidArgument, "stream_id"),
        (from(Some(Source::Pattern("a\\".into()))), InvalidPattern, "pattern"),
        (request(|link| link.filter = "1 +".into()), InvalidExpression, "filter"),
        (request(|link| link.transform = "true".into()), InvalidExpression, "transform"),
        (request(|link| link.age_ms_max = 1), LimitExceeded, "age_ms_max"),
    ] {
        let error = client.create_link(invalid).await.unwrap_err();
        assert_eq!(error.reason(), Some(reason), "{error}");
        assert_eq!(error.value("field").unwrap(), format!("definition.{field}"));
    }
    client.create_link(request(|_| {})).await.unwrap();
    assert!(!client.create_link(request(|_| {})).await.unwrap().created);
    let other = client.create_link(request(|link| link.backfill = false)).await;
    assert_eq!(other.unwrap_err().reason(), Some(Reason::LinkExists));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn links_are_refused_below_their_level() {
    let mut store = Store::prepare(1, 1, &["updates.hold_feature_level=true"]);
    store.nodes[0].start();
    store.ready().await;
    let refused = support::client(&store.nodes).create_link(request(|_| {})).await;
    assert_eq!(refused.unwrap_err().reason(), Some(Reason::FeatureLevel));
}

/// Creates and starts the link `paid`, with backfill over the streams `orders-*`.
fn request(change: impl FnOnce(&mut v1::LinkDefinition)) -> v1::CreateLinkRequest {
    let mut definition = v1::LinkDefinition {
        name: "paid".to_owned(),
        source: Some(Source::Pattern("orders-*".to_owned())),
        backfill: true,
        ..v1::LinkDefinition::default()
    };
    change(&mut definition);
    v1::CreateLinkRequest { definition: Some(definition), start: true }
}

async fn append_numbers(client: &Client, numbers: std::ops::Range<u64>) {
    let events = numbers.map(|number| event("Placed", &format!(r#"{{"n":{number}}}"#)));
    append(client, "orders-1", events.collect()).await;
}

/// Waits until the link has processed this number of events.
async fn processed(client: &Client, events: u64) -> v1::Link {
    eventually("the link has processed its events", || async {
        let answer = client.link(v1::GetLinkRequest { name: "paid".to_owned() }).await.ok()?;
        answer.link.filter(|link| link.processed == events)
    })
    .await
}

async fn derived(client: &Client) -> Vec<v1::Event> {
    let read = v1::ReadRequest { stream_id: STREAM.to_owned(), ..v1::ReadRequest::default() };
    client.read(read).await.expect("a read").try_collect().await.expect("the events")
}

async fn source_versions(client: &Client) -> Vec<u64> {
    let version = |event: &v1::Event| {
        let metadata: Value = serde_json::from_slice(&event.metadata).expect("JSON");
        metadata["source_version"].as_u64().expect("a version")
    };
    derived(client).await.iter().map(version).collect()
}
