//! Members that cannot advance, as clients, probes and checks see them. The simulation covers partitions and disks.

use futures::{StreamExt as _, stream};
use reckon_api::Reason;
use reckon_api::v1::{self, StallCause};
use reckon_engine::storage::{Checkpoint, LogPosition};
use reckon_log::entry;
use reckon_log::types::{Entry, Payload};
use reckon_testkit::{DEADLINE, NodeProcess, Store, append, envelope, eventually, reckon};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tonic::{Status, Streaming};
use uuid::Uuid;

use crate::open_files::http_get;

const GRACEFUL_GOAWAY: &[u8] = b"\0\0\x08\x07\0\0\0\0\0\x7f\xff\xff\xff\0\0\0\0";

async fn follow(node: &NodeProcess, stale: bool) -> Result<Streaming<v1::FollowResponse>, Status> {
    let consistency =
        stale.then_some(v1::Consistency { kind: Some(v1::consistency::Kind::Stale(true)) });
    let request = v1::FollowRequest { consistency, ..Default::default() };
    Ok(node.subscriptions().follow(request).await?.into_inner())
}

async fn consume(node: &NodeProcess) -> Streaming<v1::ConsumeResponse> {
    reckon(node, &["subscription", "create", "all", "--stream", "s"]);
    let kind = Some(v1::subscription_ref::Kind::Name("all".to_owned()));
    let open =
        v1::OpenConsumer { subscription: Some(v1::SubscriptionRef { kind }), ..Default::default() };
    let first = v1::ConsumeRequest { message: Some(v1::consume_request::Message::Open(open)) };
    let requests = stream::iter([first]).chain(stream::pending());
    node.subscriptions().consume(requests).await.unwrap().into_inner()
}

async fn assert_ends<T>(answers: Streaming<T>, cause: &str) {
    let mut errors = answers.filter_map(|answer| std::future::ready(answer.err()));
    let end = tokio::time::timeout(DEADLINE, errors.next()).await.unwrap().unwrap();
    assert_eq!(Reason::of(&end), Some(Reason::NoQuorum), "{end}");
    assert!(end.message().contains(cause), "{end}");
}

async fn wait_for_readiness(node: &NodeProcess, answer: &str) {
    eventually(answer, || async { http_get(node, "/readyz").contains(answer).then_some(()) }).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn cut_off_leader_ends_streams_and_returns() {
    let mut store = Store::start(3);
    let leader = store.at_newest_level().await;
    store.nodes.swap(0, leader);
    let (node, others) = store.nodes.split_first_mut().unwrap();
    let consumer = consume(node).await;
    let (current, stale) = (follow(node, false).await.unwrap(), follow(node, true).await.unwrap());
    let watch = node.streams().watch(v1::WatchRequest::default()).await.unwrap().into_inner();

    others.iter().for_each(NodeProcess::pause);
    let cause = "no contact with a quorum";
    assert_ends(consumer, cause).await;
    assert_ends(current, cause).await;
    assert_ends(watch, cause).await;
    assert_ends(stale, cause).await;
    wait_for_readiness(node, cause).await;
    assert!(http_get(node, "/livez").starts_with("HTTP/1.1 200"));
    assert!(reckon(node, &["status"]).contains(cause));

    // Refused connections prove that no majority serves, unless the operator reports one.
    others.iter_mut().for_each(NodeProcess::kill);
    wait_for_readiness(node, "200 OK").await;
    let stale = follow(node, true).await.unwrap();
    node.cluster().report_majority(v1::ReportMajorityRequest { serves: true }).await.unwrap();
    assert_ends(stale, cause).await;

    others[0].start();
    wait_for_readiness(node, "200 OK").await;
    eventually("streams are accepted", || async { follow(node, false).await.ok() }).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn removed_member_ends_streams_and_is_unready() {
    let store = Store::start(3);
    let leader = store.at_newest_level().await;
    let node = &store.nodes[(leader + 1) % 3];
    let stream = follow(node, true).await.unwrap();
    let mut connection = TcpStream::connect(node.endpoint()).await.unwrap();
    connection.write_all(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0").await.unwrap();
    let request = v1::RemoveRequest { node_id: node.status().await.unwrap().node_id, seen: None };
    store.nodes[leader].cluster().remove(request).await.unwrap();

    assert_ends(stream, "removed from the store").await;
    wait_for_readiness(node, "removed from the store").await;
    let first = ["check", "--output=json", "--endpoint", &node.endpoint()];
    let report: serde_json::Value =
        serde_json::from_str(&reckon(&store.nodes[leader], &first)).unwrap();
    assert_eq!(report["result"], "healthy", "{report}");
    // Each call can meet a GOAWAY.
    let status = eventually("a status", || async { node.status().await.ok() }).await;
    assert_eq!(status.stall.unwrap().cause(), StallCause::Removed);
    let refusal = || async { Reason::of(&follow(node, true).await.unwrap_err()) };
    assert_eq!(eventually("a refusal", refusal).await, Reason::NoQuorum);
    let mut received = Vec::new();
    while memchr::memmem::find(&received, GRACEFUL_GOAWAY).is_none() {
        assert_ne!(connection.read_buf(&mut received).await.unwrap(), 0, "closed without GOAWAY");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn founder_takes_calls_once_it_is_ready() {
    let store = Store::start(3);
    let node = eventually("a node is ready", || async {
        for node in &store.nodes {
            if node.status().await.is_ok() && http_get(node, "/readyz").contains("200 OK") {
                return Some(node);
            }
        }
        None
    })
    .await;
    let status = node.status().await.unwrap();
    assert!(status.activated && status.feature_level == status.feature_level_max, "{status:?}");
    node.streams().append(append("s", &Uuid::new_v4().to_string(), "1")).await.unwrap();
}

/// A leader offers such a checkpoint after the acknowledgements of the follower were lost. The test acts as the leader.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn entries_behind_an_offered_checkpoint_are_applied() {
    let mut store = Store::start(3);
    let leader = store.at_newest_level().await;
    let leader_id = store.nodes[leader].status().await.unwrap().node_id;
    store.nodes.swap(0, (leader + 1) % 3);
    let (node, others) = store.nodes.split_first_mut().unwrap();
    node.write_checkpoint().await;
    others.iter_mut().for_each(NodeProcess::kill);
    let is_stalled = || async { node.status().await.ok().filter(|it| it.stall.is_some()) };
    let own = eventually("no entry is in flight", is_stalled).await;
    let (term, last, envelope) =
        (own.term + 1, own.last_log_index, Some(envelope(leader_id, &own)));
    let vote = Some(v1::Vote { term, node_id: leader_id, committed: true });

    let blank = |index| {
        entry::encode(&Entry { log_id: entry::log_id(term, index), payload: Payload::Blank })
    };
    let mut entries = v1::ReplicateRequest {
        history: Vec::new(),
        envelope: envelope.clone(),
        vote,
        prev_log_id: Some(v1::LogId { term: own.last_log_term, index: last }),
        leader_commit: None,
        entries: vec![blank(last + 1), blank(last + 2)],
    };
    node.peers().heartbeat(entries.clone()).await.unwrap();

    let request = v1::GetCheckpointRequest { envelope: envelope.clone() };
    let sealed = node.peers().get_checkpoint(request).await.unwrap().into_inner();
    let sealed = Checkpoint::decode(&sealed.checkpoint).unwrap();
    let applied = LogPosition { term, index: last + 1 };
    let checkpoint = Checkpoint { seal: sealed.seal + 1, applied, ..sealed }.encode();
    let sender_address = others[0].endpoint();
    let offer = v1::InstallSnapshotRequest {
        envelope,
        vote,
        checkpoint,
        sender_address,
        checkpoint_file: None,
        history: Vec::new(),
    };
    let mut progress = node.peers().install_snapshot(offer).await.unwrap().into_inner();
    while progress.message().await.unwrap().is_some() {}

    entries.leader_commit = Some(v1::LogId { term, index: last + 2 });
    node.peers().heartbeat(entries).await.unwrap();
    let has_applied =
        || async { node.status().await.ok().filter(|it| it.applied_index == last + 2) };
    eventually("both entries are applied", has_applied).await;
}
