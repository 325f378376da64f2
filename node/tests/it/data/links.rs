//! Links on real nodes.

use std::sync::Arc;

use futures::TryStreamExt as _;
use openraft::storage::{IOFlushed, RaftLogReader as _, RaftLogStorage as _};
use prost::Message as _;
use reckon_api::v1::link_definition::Source;
use reckon_api::{Client, Reason, v1};
use reckon_node::engine::links::LinkCommand;
use reckon_node::engine::{Command, encode_group};
use reckon_node::log::files::Directory;
use reckon_node::log::types::{Entry, Group, Payload};
use reckon_node::log::{LogStore, Options, entry};
use reckon_testkit::{NodeProcess, Store, eventually, one_node, reckon, reckon_fails, three_nodes};
use serde_json::Value;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use uuid::Uuid;

use super::append;
use crate::client_calls::{self, TestConsumer, event};

const STREAM: &str = "$link:paid";
const COPY_NUMBER: &str = "{'data': event.data.n}";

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
    for backfill in [true, false] {
        let again = client.create_link(request(|link| link.backfill = backfill)).await.unwrap_err();
        assert_eq!(again.reason(), Some(Reason::LinkStreamExists), "{again}");
    }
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
async fn failed_link_stays_failed_under_new_leader() {
    let (mut store, client) = three_nodes(&[]).await;
    append_with_failures(&client).await;
    client.create_link(request(|link| link.transform = COPY_NUMBER.into())).await.unwrap();
    client.create_link(request(|link| link.name = "other".into())).await.unwrap();
    let leader = store.ready().await;
    let error = reckon_fails(&store.nodes[leader], &["link", "wait", "paid"]);
    for part in ["position 1", "the field n is missing", "link skip paid --position 1"] {
        assert!(error.contains(part), "{error}");
    }
    wait_for_metric(&store.nodes[leader], "reckon_links{status=\"error\"", |links| links == 1)
        .await;

    store.nodes[leader].kill();
    let leader = store.ready().await;
    let link = client.link(v1::GetLinkRequest { name: "paid".into() }).await.unwrap().link.unwrap();
    assert_eq!(link.status(), v1::LinkStatus::Error);
    assert_eq!(link.failed_position, Some(1));
    assert_eq!(source_versions(&client).await, [0]);
    reckon(&store.nodes[leader], &["link", "wait", "other"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn skip_passes_only_the_named_event() {
    let (store, client) = one_node(&[]).await;
    let node = &store.nodes[0];
    append_with_failures(&client).await;
    client.create_link(request(|link| link.transform = COPY_NUMBER.into())).await.unwrap();
    reckon_fails(node, &["link", "wait", "paid"]);
    let skip = |position| {
        client.skip_link_event(v1::SkipLinkEventRequest { name: "paid".into(), position })
    };
    for wrong in [None, Some(0), Some(2), Some(u64::MAX)] {
        assert_eq!(skip(wrong).await.unwrap_err().value("field"), Some("position"));
    }
    for expected in [true, false] {
        let answer = skip(Some(1)).await.unwrap();
        assert_eq!(answer.skipped, expected);
        assert_eq!(answer.link.unwrap().failed_position, Some(2));
    }
    reckon(node, &["link", "skip", "paid", "--position", "2"]);
    assert_eq!(processed(&client, 4).await.failed, 2);
    assert_eq!(source_versions(&client).await, [0, 3]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn updated_link_continues_at_the_failed_event() {
    let corrected = ["--transform", "{'data': default(event.data.n, 0)}"];
    for (change, versions) in [(&corrected[..], &[0, 1, 2, 3][..]), (&["--skip-failed"], &[0, 3])] {
        let (store, client) = one_node(&[]).await;
        let node = &store.nodes[store.at_newest_level().await];
        append_with_failures(&client).await;
        client.create_link(request(|link| link.transform = COPY_NUMBER.into())).await.unwrap();
        reckon_fails(node, &["link", "wait", "paid"]);
        reckon(node, &[&["link", "update", "paid"], change].concat());
        reckon(node, &["link", "wait", "paid"]);
        assert_eq!(source_versions(&client).await, versions);
        assert_eq!(processed(&client, 4).await.failed, 4 - versions.len() as u64);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn update_refuses_other_source_and_invalid_expression() {
    let (store, client) = one_node(&[]).await;
    store.at_newest_level().await;
    client.create_link(request(|_| {})).await.unwrap();
    for (invalid, field) in [
        (request(|link| link.source = Some(Source::All(true))), "definition.all"),
        (request(|link| link.backfill = false), "definition.backfill"),
        (request(|link| link.filter = "1 +".into()), "definition.filter"),
    ] {
        let update = v1::UpdateLinkRequest { definition: invalid.definition };
        assert_eq!(client.update_link(update).await.unwrap_err().value("field"), Some(field));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn link_continues_after_failed_event_is_released() {
    let (store, client) = one_node(&[]).await;
    let node = &store.nodes[store.at_newest_level().await];
    append_with_failures(&client).await;
    client.create_link(request(|link| link.transform = COPY_NUMBER.into())).await.unwrap();
    reckon_fails(node, &["link", "wait", "paid"]);
    reckon(node, &["stream", "truncate", "orders-1", "--before", "3", "--ignore-subscriptions"]);
    assert_eq!(processed(&client, 2).await.status(), v1::LinkStatus::Running);
    assert_eq!(source_versions(&client).await, [0, 3]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn subscription_receives_only_events_that_pass() {
    let (_store, client) = one_node(&[]).await;
    let filtered = request(|link| link.filter = "event.data.n == 1".into());
    client.create_link(filtered).await.unwrap();
    let selector = client_calls::selects(v1::selector::Kind::Stream(STREAM.to_owned()));
    let subscription =
        v1::SubscriptionDefinition { selector, ..client_calls::all_events("billing") };
    client_calls::create(&client, subscription).await.unwrap();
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
    let store = Store::start_with(1, &["updates.hold_feature_level=true"]);
    store.ready().await;
    let refused = store.connect().create_link(request(|_| {})).await;
    assert_eq!(refused.unwrap_err().reason(), Some(Reason::FeatureLevel));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn link_of_another_version_stops_nothing_else() {
    let (mut store, client) = one_node(&[]).await;
    client.create_link(request(|_| {})).await.unwrap();
    store.nodes[0].kill();
    let unknown = request(|link| link.filter = "newer(event.data)".into());
    let create = LinkCommand::Create {
        name: "other".to_owned(),
        definition: unknown.definition.unwrap().encode_to_vec().into(),
        creation: Uuid::from_u128(1),
        backfill: true,
        start: true,
    };
    append_to_log(&store.nodes[0], &Command::Link(create)).await;
    store.nodes[0].start();
    store.ready().await;
    append_numbers(&client, 0..2).await;
    processed(&client, 2).await;

    let node = &store.nodes[0];
    let error = reckon_fails(node, &["link", "wait", "other"]);
    assert!(error.contains("this version cannot run the link"), "{error}");
    let info = client.link_info(v1::LinkInfoRequest { name: "other".to_owned() }).await.unwrap();
    assert_eq!((info.lag_events, info.link.unwrap().next_position), (2, Some(0)));
    wait_for_metric(node, "reckon_links{status=\"error\"", |links| links == 1).await;
    wait_for_metric(node, "reckon_link_lag_seconds", |seconds| seconds > 0).await;
    reckon(node, &["link", "delete", "other"]);
    wait_for_metric(node, "reckon_link_lag_seconds", |seconds| seconds == 0).await;
}

/// Writes a command to the log of a stopped node, as if another version had accepted it.
async fn append_to_log(node: &NodeProcess, command: &Command) {
    let disk = Directory::open(&node.data.join("log")).expect("the folder");
    let mut log = LogStore::open(Arc::new(disk), Options::default()).expect("the log");
    let vote = log.get_log_reader().await.read_vote().await.expect("a read").expect("a vote");
    let index = log.last_log_id().expect("an entry").index + 1;
    let entry = Entry {
        log_id: entry::log_id(vote.leader_id.term, index),
        payload: Payload::Normal(Group(encode_group(1, &[command.encode()]))),
    };
    log.append([entry], IOFlushed::noop()).await.expect("an append");
    // Returns when the append before it is durable too.
    log.save_vote(&vote).await.expect("a sync");
}

/// Waits until the metric whose line begins with `prefix` has an expected value.
pub async fn wait_for_metric(node: &NodeProcess, prefix: &str, is_expected: fn(u64) -> bool) {
    eventually(prefix, || async {
        let mut stream = TcpStream::connect(("127.0.0.1", node.http)).await.ok()?;
        stream.write_all(b"GET /metrics HTTP/1.0\r\n\r\n").await.ok()?;
        let mut text = String::new();
        stream.read_to_string(&mut text).await.ok()?;
        let (_, value) = text.lines().find(|line| line.starts_with(prefix))?.rsplit_once(' ')?;
        is_expected(value.parse().ok()?).then_some(())
    })
    .await;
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
    v1::CreateLinkRequest { definition: Some(definition), start: true, accept_incomplete: false }
}

async fn append_numbers(client: &Client, numbers: std::ops::Range<u64>) {
    let events = numbers.map(|number| event("Placed", &format!(r#"{{"n":{number}}}"#)));
    append(client, "orders-1", events.collect()).await;
}

/// Appends four events. [`COPY_NUMBER`] fails for those at the positions 1 and 2.
async fn append_with_failures(client: &Client) {
    let data = [r#"{"n":0}"#, r#"{"card":1}"#, r#"{"card":2}"#, r#"{"n":3}"#];
    append(client, "orders-1", data.map(|data| event("Placed", data)).into()).await;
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
