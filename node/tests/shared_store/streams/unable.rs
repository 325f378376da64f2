//! Refusals of nodes that cannot serve: not initialised, no quorum, overloaded or damaged. Each test has its own store.

use std::fs::{self, OpenOptions};
use std::os::unix::fs::FileExt as _;
use std::path::Path;
use std::time::Duration;

use prost_reflect::{DynamicMessage, Value};
use reckon_api::{Reason, v1};
use reckon_testkit::{NodeProcess, Store, eventually};
use tonic::Status;
use uuid::Uuid;

use super::calls::{Calls, METHODS, ended_by_transport, is_read};
use super::condition::proposed_starts;
use super::erase::erasure_of;
use crate::messages::{
    append, at_least, event, events_to, expect_refusal, filter, in_batch, item, of_prefix, query,
    stale, stream, tagged, unique, value,
};

/// Longer than any refusal takes, so that the deadline never answers instead.
const LONG_TIMEOUT: Duration = Duration::from_secs(30);

/// A short deadline that still leaves a busy machine the time to answer.
pub const SHORT_TIMEOUT: Duration = Duration::from_millis(400);

/// Each call's name with its answer.
type Answers = Vec<(&'static str, Result<(), Status>)>;

/// Sends one request of every call that changes a stream.
async fn send_changes(calls: &Calls) -> Answers {
    let name = unique("s");
    let stream_id = || name.clone();
    let batch = async {
        let answers = calls.append_batch(vec![in_batch(events_to(&name, 1))]).await;
        answers.into_iter().next().expect("an append is answered").map(drop)
    };
    let delete = v1::DeleteRequest { stream_id: stream_id(), expectation: None };
    let tombstone = v1::TombstoneRequest { stream_id: stream_id(), expectation: None };
    let truncate =
        v1::TruncateRequest { stream_id: stream_id(), before_version: 0, expectation: None };
    let (append, batch, delete, tombstone, truncate) = tokio::join!(
        calls.append(events_to(&name, 1)),
        batch,
        calls.delete(delete),
        calls.tombstone(tombstone),
        calls.truncate(truncate),
    );
    vec![
        ("Append", append.map(drop)),
        ("AppendBatch", batch),
        ("Delete", delete.map(drop)),
        ("Tombstone", tombstone.map(drop)),
        ("Truncate", truncate.map(drop)),
    ]
}

/// Sends one request of every call that reads. The calls come from the protocol, so a new one is tested too.
async fn send_reads(
    calls: &Calls,
    stream_id: &str,
    event_id: &str,
    consistency: Option<v1::Consistency>,
) -> Answers {
    let mut answers = Vec::new();
    for method in METHODS.iter().filter(|method| is_read(method)) {
        let mut request = DynamicMessage::new(method.input());
        if method.name() == "Count" {
            // With a filter, `Count` reads files. The total alone is in memory.
            let filter = filter(vec![of_prefix(stream_id)]);
            request.transcode_from(&v1::CountRequest { filter, ..Default::default() }).unwrap();
        }
        for (name, value) in [
            ("stream_id", Value::String(stream_id.to_owned())),
            ("event_id", Value::String(event_id.to_owned())),
            ("time_us", Value::U64(u64::MAX)),
            ("from_position", Value::U64(0)),
        ] {
            if method.input().get_field_by_name(name).is_some() {
                request.set_field_by_name(name, value);
            }
        }
        if let Some(consistency) = &consistency {
            let field = request.get_field_by_name_mut("consistency").unwrap();
            field.as_message_mut().unwrap().transcode_from(consistency).unwrap();
        }
        answers.push((method.name(), calls.call(method, request).await));
    }
    answers
}

async fn has_events(calls: &Calls, consistency: Option<v1::Consistency>) -> Result<bool, Status> {
    let request = v1::HasEventsRequest { consistency, include_system: false };
    calls.has_events(request).await.map(|answer| answer.has_events)
}

/// Asserts that every call that needs a store is refused with this reason code.
async fn expect_all_refused(calls: &Calls, consistency: Option<v1::Consistency>, reason: Reason) {
    expect_changes_refused(calls, reason).await;
    expect_refusal(calls.erase(erasure_of("s")).await, reason);
    expect_reads_refused(calls, consistency, reason).await;
}

async fn expect_changes_refused(calls: &Calls, reason: Reason) {
    for (call, answer) in send_changes(calls).await {
        expect_refusal(answer.map(|()| call), reason);
    }
}

async fn expect_reads_refused(calls: &Calls, consistency: Option<v1::Consistency>, reason: Reason) {
    for (call, answer) in send_reads_of_missing(calls, consistency).await {
        expect_refusal(answer.map(|()| call), reason);
    }
}

/// Sends one request of every call that reads, for a stream and an event that do not exist.
async fn send_reads_of_missing(calls: &Calls, consistency: Option<v1::Consistency>) -> Answers {
    send_reads(calls, "s", &Uuid::now_v7().to_string(), consistency).await
}

/// Asserts that every read is refused with `DEADLINE_EXCEEDED` when the caller's deadline ends.
pub async fn expect_reads_time_out(calls: &Calls, consistency: Option<v1::Consistency>) {
    expect_timeouts(async || send_reads_of_missing(calls, consistency).await).await;
}

/// Asserts that the store refuses all of these calls with `DEADLINE_EXCEEDED`. On a busy machine the transport may end
/// a call before the store answers; then all calls are repeated.
async fn expect_timeouts(ask: impl AsyncFn() -> Answers) {
    let answers = eventually("the store answers before the transport", || async {
        let answers = ask().await;
        let late =
            |(_, answer): &(_, Result<(), _>)| answer.as_ref().is_err_and(ended_by_transport);
        (!answers.iter().any(late)).then_some(answers)
    });
    for (call, answer) in answers.await {
        expect_refusal(answer.map(|()| call), Reason::DeadlineExceeded);
    }
}

/// Starts a node that waits for `Initialise`, and returns its status.
async fn start_uninitialised_node() -> (Store, v1::StatusResponse) {
    let store = Store::start_with(1, &["formation.mode=operator"]);
    let status = eventually("the node answers", || async { store.nodes[0].status().await.ok() });
    let status = status.await;
    (store, status)
}

pub async fn uninitialised_node_refuses_all_requests() {
    let (store, _) = start_uninitialised_node().await;
    expect_all_refused(&Calls::from(&store.nodes[0]), stale(), Reason::NotInitialised).await;
}

pub async fn store_refuses_all_requests_before_activation() {
    let (store, status) = start_uninitialised_node().await;
    let request = v1::InitialiseRequest {
        cluster_id: Uuid::new_v4().to_string(),
        volume_id: status.volume_id,
        ..v1::InitialiseRequest::default()
    };
    store.nodes[0].cluster().initialise(request).await.unwrap();
    eventually("the node leads", || async {
        let status = store.nodes[0].status().await.ok()?;
        (status.ready && status.leader_id != 0).then_some(())
    })
    .await;
    expect_all_refused(&Calls::from(&store.nodes[0]), stale(), Reason::NotActivated).await;
}

pub async fn restarted_node_without_quorum_is_not_ready() {
    let mut store = Store::start(3);
    let leader = store.ready().await;
    Calls::from(&store.nodes[leader]).append(events_to("some", 1)).await.unwrap();
    store.nodes.iter_mut().for_each(NodeProcess::kill);
    // Without a quorum the node cannot learn its commit index.
    store.nodes[leader].start();
    eventually("the node answers", || async { store.nodes[leader].status().await.ok() }).await;
    expect_all_refused(&Calls::from(&store.nodes[leader]), stale(), Reason::NotReady).await;
}

pub async fn has_events_counts_system_events_only_on_request() {
    let store = Store::start(1);
    store.ready().await;
    let calls = Calls::from(&store.nodes[0]);
    assert!(!has_events(&calls, None).await.unwrap());
    calls.append(events_to("s", 1)).await.unwrap();
    assert!(has_events(&calls, None).await.unwrap());
    let delete = v1::DeleteRequest { stream_id: "s".to_owned(), expectation: None };
    calls.delete(delete).await.unwrap();
    assert!(
        !has_events(&calls, None).await.unwrap(),
        "the notice of the deletion is a system event"
    );
    let request = v1::HasEventsRequest { consistency: None, include_system: true };
    assert!(calls.has_events(request).await.unwrap().has_events);
}

pub async fn without_a_quorum_only_stale_reads_are_served() {
    let mut store = Store::start(3);
    let leader = store.ready().await;
    let known = event("A");
    let id = known.event_id().to_owned();
    let calls = Calls::from(&store.nodes[leader]);
    calls.append(append(vec![stream("s", vec![known])])).await.unwrap();
    // Read through every node, so that every node has applied it.
    for node in &store.nodes {
        assert!(has_events(&Calls::from(node), None).await.unwrap());
    }
    let left = (leader + 1) % 3;
    store.nodes[leader].kill();
    store.nodes[(leader + 2) % 3].kill();
    let calls = Calls::from(&store.nodes[left]).with_timeout(LONG_TIMEOUT);
    // Requests that were in flight to the killed leader end with `OUTCOME_UNKNOWN`; later ones do not.
    eventually("the remaining node refuses with NO_QUORUM", || async {
        let answer = calls.append(events_to(&unique("s"), 1)).await;
        (answer.err().as_ref().and_then(Reason::of) == Some(Reason::NoQuorum)).then_some(())
    })
    .await;
    expect_changes_refused(&calls, Reason::NoQuorum).await;
    expect_reads_refused(&calls, None, Reason::NoQuorum).await;
    for (call, answer) in send_reads(&calls, "s", &id, stale()).await {
        answer.unwrap_or_else(|status| panic!("a stale {call} needs no quorum: {status:?}"));
    }
    assert!(has_events(&calls, stale()).await.unwrap());
}

pub async fn forwarded_request_is_not_forwarded_again() {
    let store = Store::start(3);
    let leader = store.ready().await;
    let follower = Calls::from(&store.nodes[(leader + 1) % 3]).forwarded();
    expect_changes_refused(&follower, Reason::NotLeader).await;
}

pub async fn unresponsive_leader_leaves_the_outcome_unknown() {
    let store = Store::start(3);
    let leader = store.ready().await;
    let follower = Calls::from(&store.nodes[(leader + 1) % 3]).with_timeout(LONG_TIMEOUT);
    // The follower connects to the leader before the leader is paused.
    follower.append(events_to("before", 1)).await.unwrap();
    store.nodes[leader].pause();
    expect_changes_refused(&follower, Reason::OutcomeUnknown).await;
    store.nodes[leader].resume();
}

pub async fn uncommitted_change_ends_with_deadline_exceeded() {
    let store = Store::start(3);
    let leader = store.ready().await;
    for other in [(leader + 1) % 3, (leader + 2) % 3] {
        store.nodes[other].pause();
    }
    let calls = Calls::from(&store.nodes[leader]);
    let brief = calls.with_timeout(SHORT_TIMEOUT);
    // In an `AppendBatch` stream, every append has its own timeout.
    let append = v1::AppendBatchRequest {
        append: Some(events_to("late", 1)),
        timeout_ms: 400,
        ..Default::default()
    };
    let answer = calls.append_batch(vec![append]).await.remove(0);
    expect_refusal(answer, Reason::DeadlineExceeded);
    expect_timeouts(async || {
        let mut answers = send_changes(&brief).await;
        answers.retain(|(call, _)| *call != "AppendBatch");
        answers
    })
    .await;
    store.nodes.iter().for_each(NodeProcess::resume);
}

pub async fn too_many_appends_at_once_are_refused() {
    let store = Store::start_with(3, &["limits.appends_in_flight_max=1"]);
    let leader = store.ready().await;
    for other in [(leader + 1) % 3, (leader + 2) % 3] {
        store.nodes[other].pause();
    }
    let calls = Calls::from(&store.nodes[leader]).with_timeout(LONG_TIMEOUT);
    let logged = async || Some(store.nodes[leader].status().await.ok()?.last_log_index);
    let before = logged().await.unwrap();
    // This append waits for the followers and occupies the only slot.
    let held = {
        let calls = calls.clone();
        tokio::spawn(async move { calls.append(events_to("held", 1)).await })
    };
    eventually("the slot is taken", || async { logged().await.filter(|last| *last > before) })
        .await;
    expect_changes_refused(&calls, Reason::TooManyRequests).await;
    store.nodes.iter().for_each(NodeProcess::resume);
    held.abort();
}

pub async fn request_without_deadline_uses_the_configured_timeout() {
    let store = Store::start_with(1, &["limits.request_timeout_ms=300"]);
    store.ready().await;
    let consistency = at_least(u64::MAX - 1);
    let request = v1::GetStreamRequest { stream_id: "s".to_owned(), consistency };
    let calls = Calls::from(&store.nodes[0]);
    let answer = tokio::time::timeout(LONG_TIMEOUT, calls.get_stream(request)).await;
    expect_refusal(answer.expect("the store ends the request"), Reason::DeadlineExceeded);
}

pub async fn too_many_reads_at_once_are_refused() {
    let store = Store::start_with(1, &["limits.budget_bytes=1"]);
    store.ready().await;
    let calls = Calls::from(&store.nodes[0]).with_timeout(LONG_TIMEOUT);
    let held = {
        let calls = calls.clone();
        let consistency = at_least(u64::MAX - 1);
        let request = v1::GetStreamRequest { stream_id: "held".to_owned(), consistency };
        // One of the reads below may occupy the slot first, so this read is retried.
        tokio::spawn(async move {
            while let Err(status) = calls.get_stream(request.clone()).await {
                assert_eq!(Reason::of(&status), Some(Reason::TooManyRequests), "{status}");
            }
        })
    };
    eventually("the slot is taken", || async {
        let answer = has_events(&calls, stale()).await;
        (answer.err().as_ref().and_then(Reason::of) == Some(Reason::TooManyRequests)).then_some(())
    })
    .await;
    for (call, answer) in send_reads_of_missing(&calls, stale()).await {
        // A watch takes the share of a follower stream.
        if call != "Watch" {
            expect_refusal(answer.map(|()| call), Reason::TooManyRequests);
        }
    }
    held.abort();
}

pub async fn too_many_watches_at_once_are_refused() {
    let store = Store::start_with(1, &["limits.budget_bytes=1"]);
    store.ready().await;
    let calls = Calls::from(&store.nodes[0]);
    let _open = calls.watch(v1::WatchRequest::default()).await.unwrap();
    expect_refusal(
        calls.watch(v1::WatchRequest::default()).await.map(drop),
        Reason::TooManyRequests,
    );
}

pub async fn appends_are_refused_under_memory_pressure() {
    let store = Store::start_with(3, &["limits.unsealed_bytes_max=16777216"]);
    let leader = store.ready().await;
    let calls = Calls::from(&store.nodes[leader]);
    // Without followers no append is committed, and waiting appends occupy memory.
    let followers = || (0..3).filter(|index| *index != leader);
    followers().for_each(|follower| store.nodes[follower].pause());
    let large = || v1::NewEvent { data: vec![b'x'; 1_000_000].into(), ..event("A") };
    let many = || append(vec![stream("s", (0..7).map(|_| large()).collect())]);
    let why = eventually("memory is full", || async {
        let why = calls.with_timeout(SHORT_TIMEOUT).append(many()).await.err()?;
        (Reason::of(&why) == Some(Reason::MemoryPressure)).then_some(why)
    })
    .await;
    expect_refusal(Err::<(), _>(why), Reason::MemoryPressure);
    let answers = calls.append_batch(vec![in_batch(many())]).await;
    expect_refusal(answers.into_iter().next().unwrap(), Reason::MemoryPressure);
    followers().for_each(|follower| store.nodes[follower].resume());
    eventually("appends succeed again", || async { calls.append(many()).await.ok() }).await;
}

pub async fn reads_of_damaged_files_are_refused() {
    let mut store = Store::start(1);
    store.ready().await;
    let calls = Calls::from(&store.nodes[0]);
    let known = event("A");
    let id = known.event_id().to_owned();
    calls.append(append(vec![stream("s", vec![known])])).await.unwrap();
    let checkpoint = v1::CheckpointRequest { wait: true };
    store.nodes[0].cluster().checkpoint(checkpoint).await.unwrap();
    // After a restart, the node must read the damaged files.
    store.nodes[0].kill();
    for folder in ["records", "runs"] {
        damage_all(&store.nodes[0].data.join(folder));
    }
    store.nodes[0].start();
    store.ready().await;
    let calls = Calls::from(&store.nodes[0]);
    for (call, answer) in send_reads(&calls, "s", &id, None).await {
        // Its answer is in memory.
        if call != "HasEvents" {
            expect_refusal(answer.map(|()| call), Reason::Damaged);
        }
    }
}

/// Overwrites every file of a folder except its last 64 bytes, which identify the file.
fn damage_all(folder: &Path) {
    let files: Vec<_> = fs::read_dir(folder).unwrap().map(|file| file.unwrap().path()).collect();
    assert!(!files.is_empty(), "no files to damage in {}", folder.display());
    for path in files {
        let file = OpenOptions::new().write(true).open(&path).unwrap();
        let bytes = usize::try_from(file.metadata().unwrap().len()).unwrap();
        file.write_all_at(&vec![0xa5; bytes.saturating_sub(64)], 0).unwrap();
    }
}

/// Starts a store in which the condition of [`expensive_append`] exceeds `limits.condition_work_max`.
async fn start_with_many_tagged_events() -> (Store, Calls) {
    let store = Store::start_with(1, &["limits.condition_work_max=1000"]);
    store.ready().await;
    let calls = Calls::from(&store.nodes[0]).with_timeout(LONG_TIMEOUT);
    // The check reads index entries for each record, and an append makes one record for each stream.
    for _ in 0..100 {
        let events = (0..100).map(|n| tagged("T", &[if n % 2 == 0 { "a" } else { "b" }]));
        let streams =
            events.enumerate().map(|(n, event)| stream(&format!("many-{n}"), vec![event]));
        calls.append(append(streams.collect())).await.unwrap();
    }
    (store, calls)
}

fn expensive_append() -> v1::AppendRequest {
    let query = Some(query(vec![item(&["T"], &["a", "b"])]));
    let condition = Some(v1::AppendCondition { query, ..Default::default() });
    v1::AppendRequest { condition, ..events_to("one", 1) }
}

/// The leader checks a condition before it proposes the append, within `limits.condition_work_max`. A retry continues the
/// check, and the proposed command carries how far it came.
pub async fn expensive_condition_is_refused_and_continued() {
    let (mut store, calls) = start_with_many_tagged_events().await;
    let mut checked = Vec::new();
    let appended = loop {
        let answer = calls.append(expensive_append()).await;
        let Err(status) = answer else { break answer.unwrap() };
        let status = expect_refusal(Err::<(), _>(status), Reason::LimitExceeded);
        assert_eq!(value(&status, "limit"), "condition_work_max");
        assert_eq!(value(&status, "maximum"), "1000");
        checked.push(value(&status, "position").parse::<u64>().unwrap());
    };
    assert!(checked.len() > 1 && checked.is_sorted_by(|one, next| one < next), "{checked:?}");
    assert_eq!(appended.streams[0].last_version, 0);
    store.nodes[0].kill();
    let starts = proposed_starts(&store.nodes[0].data).await;
    assert!(starts.len() == 1 && starts[0] > checked.last().copied(), "{starts:?}, {checked:?}");
}

pub async fn expensive_condition_in_batch_is_refused_alone() {
    let (_store, calls) = start_with_many_tagged_events().await;
    let appends = [events_to("before", 1), expensive_append(), events_to("after", 1)];
    let mut answers = calls.append_batch(Vec::from(appends.map(in_batch))).await.into_iter();
    let mut next = || answers.next().expect("every append is answered");
    assert_eq!(next().unwrap().streams[0].stream_id, "before");
    let status = expect_refusal(next(), Reason::LimitExceeded);
    assert_eq!(value(&status, "limit"), "condition_work_max");
    assert_eq!(next().unwrap().streams[0].stream_id, "after");
}
