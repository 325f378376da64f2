//! Memory pressure on real processes, whose memory usage comes from files that the tests write.

use std::fs;

use reckon_api::Reason;
use reckon_api::client::{Client, Options};
use reckon_api::v1::watch_health_response::Message;
use reckon_api::v1::{self, MemoryLevel};
use reckon_testkit::{DEADLINE, NodeProcess, Store, append, eventually, read_all};
use tonic::{Code, Status, Streaming};
use tonic_types::StatusExt as _;
use uuid::Uuid;

/// The shortest interval that is allowed, so that tests do not wait for checks.
const SHORT_INTERVAL: [&str; 1] = ["health.memory_interval_ms=100"];

async fn start_store(size: usize) -> (Store, usize) {
    let store = Store::start_with(size, &SHORT_INTERVAL);
    let leader = store.ready().await;
    (store, leader)
}

async fn check_memory(node: &NodeProcess) -> v1::MemoryStats {
    let checked = node.cluster().check_memory(v1::CheckMemoryRequest {}).await.expect("a check");
    checked.into_inner().stats.expect("stats")
}

async fn append_one(node: &NodeProcess) -> Result<v1::AppendResponse, Status> {
    let request = append("orders-1", &Uuid::now_v7().to_string(), "{}");
    Ok(node.streams().append(request).await?.into_inner())
}

/// Waits until appends through this node are refused because of memory, and returns the refusal.
async fn wait_for_refusal(node: &NodeProcess) -> Status {
    eventually("appends are refused", || async { append_one(node).await.err() }).await
}

async fn watch_health(node: &NodeProcess) -> Streaming<v1::WatchHealthResponse> {
    let request = v1::WatchHealthRequest::default();
    node.health().watch_health(request).await.expect("a watch").into_inner()
}

/// The next notice about the memory level.
async fn next_notice(watching: &mut Streaming<v1::WatchHealthResponse>) -> v1::MemoryNotice {
    let until = async {
        loop {
            let message = watching.message().await.expect("a watch").expect("it does not end");
            if let Some(Message::Memory(notice)) = message.message {
                return notice;
            }
        }
    };
    tokio::time::timeout(DEADLINE, until).await.expect("a notice")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn appends_resume_when_memory_is_free() {
    let (store, _) = start_store(1).await;
    let node = &store.nodes[0];
    append_one(node).await.expect("memory is free");
    let mut watching = watch_health(node).await;

    node.use_memory(95);
    let stats = check_memory(node).await;
    assert_eq!((stats.level(), stats.refuses_appends), (MemoryLevel::Critical, true), "{stats:?}");
    assert_eq!((stats.elevated_percent, stats.critical_percent), (70, 85));
    assert_eq!(stats.used_bytes, stats.total_bytes / 100 * 95);
    assert!(stats.parts.contains_key("overlay"), "{stats:?}");
    let refused = append_one(node).await.expect_err("memory is full");
    assert_eq!(refused.code(), Code::ResourceExhausted);
    assert_eq!(Reason::of(&refused), Some(Reason::MemoryPressure));
    assert!(refused.get_details_retry_info().is_some(), "{refused:?}");
    let notice = next_notice(&mut watching).await;
    assert_eq!(
        (notice.level_before(), notice.level()),
        (MemoryLevel::Normal, MemoryLevel::Critical)
    );
    let mut late = watch_health(node).await;
    assert_eq!(next_notice(&mut late).await, notice, "a new watch begins with the current level");

    assert_eq!(read_all(node).await.expect("reads continue").len(), 1);
    let delete = v1::DeleteRequest { stream_id: "orders-1".to_owned(), expectation: None };
    node.streams().delete(delete).await.expect("removals continue");

    node.use_memory(10);
    eventually("appends are accepted again", || async { append_one(node).await.ok() }).await;
    assert_eq!(next_notice(&mut watching).await.level(), MemoryLevel::Normal);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn critical_followers_slow_or_stop_the_leader() {
    let (store, leader) = start_store(3).await;
    let followers: Vec<&NodeProcess> =
        (1..3).map(|next| &store.nodes[(leader + next) % 3]).collect();
    followers[0].use_memory(95);
    check_memory(followers[0]).await;
    append_one(&store.nodes[leader]).await.expect("a majority has free memory");

    followers[1].use_memory(95);
    check_memory(followers[1]).await;
    for node in [&store.nodes[leader], followers[0]] {
        let refused = wait_for_refusal(node).await;
        assert_eq!(Reason::of(&refused), Some(Reason::MemoryPressure), "{refused:?}");
    }
    followers[0].use_memory(10);
    eventually("appends are accepted again", || async { append_one(followers[0]).await.ok() })
        .await;
    assert_eq!(store.ready().await, leader, "the leader has not changed");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn catch_up_reads_continue_after_memory_pressure() {
    let (store, _) = start_store(1).await;
    let node = &store.nodes[0];
    append_one(node).await.expect("memory is free");
    node.cluster().checkpoint(v1::CheckpointRequest { wait: true }).await.expect("a seal");
    node.use_memory(95);
    check_memory(node).await;
    let following = node.subscriptions().follow(v1::FollowRequest::default()).await;
    let mut following = following.expect("a follower stream").into_inner();
    node.use_memory(10);
    let until = async {
        loop {
            let message = following.message().await.expect("a stream").expect("it does not end");
            if let Some(v1::follow_response::Message::Events(batch)) = message.message {
                return batch.events.len();
            }
        }
    };
    assert_eq!(tokio::time::timeout(DEADLINE, until).await.expect("the event"), 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn failed_reading_keeps_the_level() {
    let (store, _) = start_store(1).await;
    let node = &store.nodes[0];
    node.use_memory(88);
    assert_eq!(check_memory(node).await.level(), MemoryLevel::Critical);
    fs::remove_file(node.cgroup_dir().join("memory.stat")).expect("a file of the test");
    let stats = check_memory(node).await;
    assert_eq!((stats.level(), stats.refuses_appends), (MemoryLevel::Critical, false));
    assert!(stats.error.contains("memory.stat"), "{stats:?}");
    check_memory(node).await;
    let log = fs::read_to_string(node.data.with_extension("log")).expect("the log");
    assert_eq!(log.matches("the memory usage cannot be read").count(), 1, "{log}");
    append_one(node).await.expect("appends are only slowed down");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn thresholds_change_at_run_time() {
    let (store, _) = start_store(1).await;
    let node = &store.nodes[0];
    let endpoint = node.endpoint();
    let client = Client::new(Options::new([&endpoint])).expect("valid options");
    assert_eq!(client.memory_stats(&endpoint).await.expect("stats").level(), MemoryLevel::Normal);
    node.use_memory(50);
    let change =
        v1::ConfigureHealthRequest { memory_elevated_percent: Some(40), ..Default::default() };
    client.configure_health(&endpoint, change).await.expect("a valid threshold");
    let stats = client.check_memory(&endpoint).await.expect("stats");
    assert_eq!((stats.level(), stats.elevated_percent), (MemoryLevel::Elevated, 40));
    let bad =
        v1::ConfigureHealthRequest { memory_critical_percent: Some(40), ..Default::default() };
    let refused = client.configure_health(&endpoint, bad).await.expect_err("a bad threshold");
    assert_eq!(refused.reason(), Some(Reason::LimitExceeded));
    assert_eq!(refused.value("minimum"), Some("41"));
}

#[tokio::test]
async fn new_member_is_checked_before_the_next_interval() {
    const INTERVAL_US: u64 = 60_000_000;
    let mut store = Store::prepare(3, 3, &["health.memory_interval_ms=60000"]);
    let last_check = async |node: &NodeProcess, is_awaited: fn(&v1::MemoryStats) -> bool| {
        eventually("the usage is read", || async {
            let answer = node.cluster().memory_stats(v1::MemoryStatsRequest {}).await.ok()?;
            answer.into_inner().stats.filter(is_awaited)
        })
        .await
    };
    store.nodes[0].start();
    let alone = last_check(&store.nodes[0], |stats| stats.checked_at_us > 0).await;
    store.nodes[0].use_memory(75);
    store.nodes[1..].iter_mut().for_each(NodeProcess::start);
    let as_member = last_check(&store.nodes[0], |it| it.level() == MemoryLevel::Elevated).await;
    assert!(as_member.checked_at_us - alone.checked_at_us < INTERVAL_US * 9 / 10);
}
