//! Tests every call of `reckon.v1.Aggregates` through gRPC on real nodes, with its refusals.

use std::collections::BTreeMap;

use futures::stream::{FuturesUnordered, StreamExt as _};
use reckon_api::v1::aggregates_client::AggregatesClient;
use reckon_api::v1::event_selection::Source;
use reckon_api::v1::snapshots_client::SnapshotsClient;
use reckon_api::{Reason, v1};
use reckon_node::limits;
use reckon_testkit::{NodeProcess, Store, one_node};
use tonic::Status;
use tonic::transport::Channel;
use tonic_types::StatusExt as _;

fn client(node: &NodeProcess) -> AggregatesClient<Channel> {
    AggregatesClient::new(node.channel())
        .max_decoding_message_size(limits::CLIENT_MESSAGE_BYTES_MAX)
}

async fn append(node: &NodeProcess, stream_id: &str, data: &[&str]) -> v1::AppendResponse {
    let event = |data: &&str| v1::NewEvent {
        event_type: "Changed".to_owned(),
        data: (*data).to_owned().into(),
        ..v1::NewEvent::default()
    };
    let appended = v1::StreamAppend {
        stream_id: stream_id.to_owned(),
        events: data.iter().map(event).collect(),
        expectation: None,
    };
    let request = v1::AppendRequest { appends: vec![appended], condition: None, history: None };
    node.streams().append(request).await.unwrap().into_inner()
}

fn of_stream(stream_id: &str, from: Option<u64>, to: Option<u64>) -> v1::EventSelection {
    let stream =
        v1::StreamSelection { stream_id: stream_id.to_owned(), from_version: from, to_version: to };
    v1::EventSelection { source: Some(Source::Stream(stream)), ..Default::default() }
}

fn of_prefix(prefix: &str) -> v1::EventSelection {
    let kind = Some(v1::filter_term::Kind::StreamPrefix(prefix.to_owned()));
    let filter = Some(v1::Filter { terms: vec![v1::FilterTerm { negate: false, kind }] });
    let all = v1::StoreSelection { filter, ..Default::default() };
    v1::EventSelection { source: Some(Source::All(all)), ..Default::default() }
}

fn fold(events: v1::EventSelection) -> v1::AggregateRequest {
    v1::AggregateRequest { events: Some(events), ..Default::default() }
}

fn from_snapshot(events: v1::EventSelection) -> v1::AggregateRequest {
    v1::AggregateRequest { from_snapshot: true, ..fold(events) }
}

/// Saves a snapshot of the stream `a`.
async fn save_snapshot(node: &NodeProcess, version: u64, data: &'static str) {
    let stream_id = "a".to_owned();
    let request =
        v1::SaveSnapshotRequest { stream_id, version, data: data.into(), ..Default::default() };
    SnapshotsClient::new(node.channel()).save(request).await.unwrap();
}

fn sum(events: v1::EventSelection, field: &str) -> v1::SumRequest {
    v1::SumRequest { events: Some(events), field: field.to_owned() }
}

/// The state, and the number of events.
async fn state(node: &NodeProcess, request: v1::AggregateRequest) -> (String, u64) {
    let answer = client(node).aggregate(request).await.unwrap().into_inner();
    (String::from_utf8(answer.state.to_vec()).unwrap(), answer.covered.unwrap().events)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_node_aggregates_acknowledged_events() {
    let store = Store::start(3);
    store.ready().await;
    let data =
        [r#"{"name":"ada","n":1}"#, r#"{"n":{"$sum":2}}"#, r#"{"n":{"$sum":0.5},"name":"bob"}"#];
    let appended = append(&store.nodes[0], "account-1", &data).await;
    append(&store.nodes[0], "account-2", &[r#"{"n":7}"#]).await;
    for node in &store.nodes {
        let whole = fold(of_stream("account-1", None, None));
        assert_eq!(state(node, whole.clone()).await, (r#"{"n":3.5,"name":"bob"}"#.to_owned(), 3));
        let bounded = fold(of_stream("account-1", Some(1), Some(1)));
        assert_eq!(state(node, bounded.clone()).await, (r#"{"n":2}"#.to_owned(), 1));
        let tagged = v1::AggregateRequest { tagged: true, ..bounded.clone() };
        assert_eq!(state(node, tagged).await.0, r#"{"n":{"$sum":2}}"#);
        let continued = v1::AggregateRequest { initial_state: r#"{"n":10}"#.into(), ..bounded };
        assert_eq!(state(node, continued).await.0, r#"{"n":12}"#);
        let right = v1::AggregateRequest { direction: v1::Direction::Backward.into(), ..whole };
        let answer = client(node).aggregate(right).await.unwrap().into_inner();
        assert_eq!(answer.state, r#"{"n":1,"name":"ada"}"#);
        let covered = answer.covered.unwrap();
        let versions = (covered.first.unwrap().version, covered.last.unwrap().version);
        assert_eq!((covered.events, versions), (3, (0, 2)));
        assert!(covered.next_position > appended.last_position);

        let added = client(node).sum(sum(of_prefix("account-"), "n")).await.unwrap().into_inner();
        assert_eq!((added.sum.as_str(), added.numbers), ("10.5", 4));
        let request = v1::StatisticsRequest { events: Some(of_prefix("account-")) };
        let counted = client(node).statistics(request).await.unwrap().into_inner();
        assert_eq!(counted.types, BTreeMap::from([("Changed".to_owned(), 4)]));
        let fields = [("n".to_owned(), 4), ("name".to_owned(), 2)];
        assert_eq!(counted.fields, BTreeMap::from(fields));
    }
}

/// Asserts that the answer is a refusal with this reason, and returns a value in it.
#[track_caller]
fn refused<T: std::fmt::Debug>(answer: Result<T, Status>, reason: Reason, value: &str) -> String {
    let status = answer.unwrap_err();
    assert_eq!(Reason::of(&status), Some(reason), "{status:?}");
    let info = status.get_details_error_info().unwrap();
    info.metadata.get(value).unwrap_or_else(|| panic!("no {value}: {status:?}")).clone()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn invalid_aggregation_is_refused_with_field() {
    let store = Store::start(1);
    store.ready().await;
    let node = &store.nodes[0];
    let mut calls = client(node);
    for (request, field) in [
        (v1::AggregateRequest::default(), "events"),
        (fold(v1::EventSelection::default()), "events"),
        (fold(of_stream("", None, None)), "stream_id"),
        (fold(of_stream("a", Some(2), Some(1))), "from_version"),
        (from_snapshot(of_stream("a", Some(1), None)), "from_snapshot"),
        (from_snapshot(of_prefix("a")), "from_snapshot"),
        (
            v1::AggregateRequest {
                direction: v1::Direction::Backward.into(),
                ..from_snapshot(of_stream("a", None, None))
            },
            "from_snapshot",
        ),
        (v1::AggregateRequest { direction: 7, ..fold(of_stream("a", None, None)) }, "direction"),
        (
            v1::AggregateRequest { initial_state: "[]".into(), ..fold(of_stream("a", None, None)) },
            "initial_state",
        ),
    ] {
        assert_eq!(
            refused(calls.aggregate(request).await, Reason::InvalidArgument, "field"),
            field
        );
    }
    let without_field = calls.sum(sum(of_stream("a", None, None), "")).await;
    assert_eq!(refused(without_field, Reason::InvalidArgument, "field"), "field");
    let large = format!("{{\"a\":\"{}\"}}", "x".repeat(limits::AGGREGATE_STATE_BYTES_MAX));
    let request =
        v1::AggregateRequest { initial_state: large.into(), ..fold(of_stream("a", None, None)) };
    let limit = refused(calls.aggregate(request).await, Reason::LimitExceeded, "limit");
    assert_eq!(limit, "aggregate_state_bytes_max");

    let unknown = calls.aggregate(fold(of_stream("unknown", None, None))).await;
    assert_eq!(refused(unknown, Reason::StreamNotFound, "stream"), "unknown");
    append(node, "texts", &[r#"{"n":1}"#, r#"{"n":"one"}"#, "no JSON"]).await;
    let text = calls.sum(sum(of_stream("texts", None, None), "n")).await.map(drop);
    assert_eq!(refused(text.clone(), Reason::NotAggregatable, "version"), "1");
    assert_eq!(refused(text, Reason::NotAggregatable, "field"), "n");
    let invalid = calls.aggregate(fold(of_stream("texts", None, None))).await;
    assert_eq!(refused(invalid, Reason::NotAggregatable, "version"), "2");
    let bounded = calls.aggregate(fold(of_stream("texts", None, Some(1)))).await;
    assert_eq!(bounded.unwrap().into_inner().state, r#"{"n":"one"}"#);
    let request = v1::StatisticsRequest { events: Some(of_stream("texts", None, None)) };
    let counted = calls.statistics(request).await.unwrap().into_inner();
    assert_eq!((counted.fields["n"], counted.events_without_object), (2, 1));

    let expectation = None;
    let deletion = v1::DeleteRequest { stream_id: "texts".to_owned(), expectation };
    node.streams().delete(deletion).await.unwrap();
    let deleted = calls.aggregate(fold(of_stream("texts", None, None))).await;
    refused(deleted, Reason::StreamDeleted, "stream");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn aggregation_without_room_waits_for_its_turn() {
    let store = Store::start_with(1, &["limits.budget_bytes=2400000"]);
    store.ready().await;
    let node = &store.nodes[0];
    append(node, "a", &vec!["{}"; limits::READ_PAGE_EVENTS_MAX + 1]).await;
    // Each keeps its set of streams while critical memory delays its pages.
    node.use_memory(88);
    node.cluster().check_memory(v1::CheckMemoryRequest {}).await.unwrap();
    let running: FuturesUnordered<_> = (0..3).map(|_| state(node, fold(of_prefix("a")))).collect();
    let events: Vec<_> = running.map(|(_state, events)| events).collect().await;
    assert_eq!(events, [limits::READ_PAGE_EVENTS_MAX as u64 + 1; 3]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn critical_memory_slows_long_aggregations() {
    let store = Store::start(1);
    store.ready().await;
    let node = &store.nodes[0];
    append(node, "a", &vec!["{}"; limits::READ_PAGE_EVENTS_MAX + 1]).await;
    let whole = fold(of_stream("a", None, None));
    node.use_memory(88);
    node.cluster().check_memory(v1::CheckMemoryRequest {}).await.unwrap();
    assert_eq!(state(node, fold(of_stream("a", None, Some(1)))).await.1, 2);
    let mut request = tonic::Request::new(whole.clone());
    request.set_timeout(limits::MEMORY_READ_PAUSE_MAX / 2);
    let code = client(node).aggregate(request).await.unwrap_err().code();
    // The transport has the same timeout, and may end the call first.
    assert!(matches!(code, tonic::Code::DeadlineExceeded | tonic::Code::Cancelled), "{code:?}");
    node.use_memory(75);
    node.cluster().check_memory(v1::CheckMemoryRequest {}).await.unwrap();
    assert_eq!(state(node, whole).await.1, limits::READ_PAGE_EVENTS_MAX as u64 + 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn truncation_never_gives_a_wrong_sum() {
    const EVENTS: u64 = 20_000;
    let store = Store::start(1);
    store.ready().await;
    let node = &store.nodes[0];
    for first in (0..EVENTS).step_by(1_000) {
        let data: Vec<String> =
            (first..first + 1_000).map(|version| format!("{{\"n\":{version}}}")).collect();
        append(node, "numbers", &data.iter().map(String::as_str).collect::<Vec<_>>()).await;
    }
    let mut streams = node.streams();
    let truncating = tokio::spawn(async move {
        for before_version in (0..=EVENTS).step_by(100) {
            let stream_id = "numbers".to_owned();
            let request = v1::TruncateRequest { stream_id, before_version, expectation: None };
            streams.truncate(request).await.unwrap();
        }
    });
    let mut calls = client(node);
    let mut is_last = false;
    while !is_last {
        is_last = truncating.is_finished();
        for events in [of_stream("numbers", None, None), of_prefix("numbers")] {
            let events = v1::EventSelection { accept_incomplete: true, ..events };
            let answer = match calls.sum(sum(events, "n")).await {
                Ok(answer) => answer.into_inner(),
                Err(status) => {
                    refused(Err::<(), _>(status), Reason::EventsRemoved, "attempts");
                    continue;
                }
            };
            let covered = answer.covered.unwrap();
            let expected: u64 = match (covered.first, covered.last) {
                (Some(first), Some(last)) => (first.version..=last.version).sum(),
                _ => 0,
            };
            assert_eq!(answer.sum, expected.to_string());
            assert!(!is_last || covered.events == 0);
        }
    }
    truncating.await.unwrap();
}

const ADD_ONE: &str = r#"{"n":{"$sum":1}}"#;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn fold_begins_with_latest_snapshot_within_bounds() {
    let (store, _) = one_node(&[]).await;
    let node = &store.nodes[0];
    let appended = append(node, "a", &[ADD_ONE; 5]).await;
    save_snapshot(node, 1, r#"{"n":20}"#).await;
    save_snapshot(node, 3, r#"{"n":40}"#).await;
    let up_to = |to| from_snapshot(of_stream("a", None, to));
    let until =
        |until_us| from_snapshot(v1::EventSelection { until_us, ..of_stream("a", None, None) });
    let other_schema = v1::AggregateRequest { snapshot_schema_version: Some(2), ..up_to(None) };
    for (request, expected, snapshot_version) in [
        (up_to(None), r#"{"n":41}"#, Some(3)),
        (up_to(Some(3)), r#"{"n":40}"#, Some(3)),
        (up_to(Some(2)), r#"{"n":21}"#, Some(1)),
        (up_to(Some(0)), r#"{"n":1}"#, None),
        (until(Some(appended.epoch_us)), r#"{"n":41}"#, Some(3)),
        (until(Some(appended.epoch_us - 1)), "{}", None),
        (other_schema, r#"{"n":5}"#, None),
    ] {
        let answer = client(node).aggregate(request).await.unwrap().into_inner();
        assert_eq!(answer.state, expected);
        assert_eq!(answer.covered.unwrap().snapshot_version, snapshot_version);
    }
    save_snapshot(node, 4, "[]").await;
    let invalid = client(node).aggregate(up_to(None)).await;
    assert_eq!(refused(invalid, Reason::NotAggregatable, "snapshot_version"), "4");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn snapshot_of_another_schema_version_needs_its_name() {
    let (store, _) = one_node(&[]).await;
    let node = &store.nodes[0];
    let run = |line: &str| reckon_testkit::reckon(node, &line.split(' ').collect::<Vec<_>>());
    append(node, "a", &[ADD_ONE; 3]).await;
    save_snapshot(node, 0, r#"{"n":7}"#).await;
    run(r#"snapshot create a --version 1 --schema-version 2 --data {"n":200}"#);
    let unnamed = from_snapshot(of_stream("a", None, None));
    assert_eq!(state(node, unnamed.clone()).await, (r#"{"n":3}"#.to_owned(), 3));

    run("scavenge a --before 1");
    let answer = client(node).aggregate(unnamed.clone()).await;
    assert_eq!(refused(answer, Reason::SnapshotNotFound, "first_version"), "1");
    let named = v1::AggregateRequest { snapshot_schema_version: Some(2), ..unnamed };
    assert_eq!(state(node, named).await, (r#"{"n":201}"#.to_owned(), 1));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn fold_from_snapshot_never_skips_removed_events() {
    let (store, _) = one_node(&[]).await;
    let node = &store.nodes[0];
    let up_to = |to| from_snapshot(of_stream("a", None, to));
    append(node, "a", &[ADD_ONE; 5]).await;
    save_snapshot(node, 1, r#"{"n":2}"#).await;
    let truncation =
        v1::TruncateRequest { stream_id: "a".to_owned(), before_version: 3, expectation: None };
    node.streams().truncate(truncation).await.unwrap();
    for to in [None, Some(0), Some(2)] {
        let answer = client(node).aggregate(up_to(to)).await;
        assert_eq!(refused(answer, Reason::SnapshotNotFound, "first_version"), "3");
    }
    assert_eq!(state(node, up_to(Some(1))).await, (r#"{"n":2}"#.to_owned(), 0));
    save_snapshot(node, 2, r#"{"n":3}"#).await;
    assert_eq!(state(node, up_to(None)).await, (r#"{"n":5}"#.to_owned(), 2));

    // After a deletion, the stream begins with an empty state.
    let deletion = v1::DeleteRequest { stream_id: "a".to_owned(), expectation: None };
    node.streams().delete(deletion).await.unwrap();
    append(node, "a", &[ADD_ONE]).await;
    assert_eq!(state(node, up_to(None)).await, (r#"{"n":1}"#.to_owned(), 1));
}
