//! Members that start on a stale volume: they must fence themselves, and the other members must ignore them.
//!
//! A *fenced* member must not take part in Raft. A *stale volume* was restored from, or rolled back to, an older state.

use reckon_api::{Reason, v1};
use reckon_testkit::{NodeProcess, Store, append, copy_folder, envelope, eventually, read_all};
use tempfile::TempDir;
use uuid::Uuid;

/// Appends an event and waits for the acknowledgement.
pub async fn append_event(node: &NodeProcess) {
    let request = append("s", &Uuid::now_v7().to_string(), "{}");
    node.streams().append(request).await.expect("an acknowledgement");
}

/// Kills a node, and returns a copy of its volume.
fn kill_and_copy(node: &mut NodeProcess) -> TempDir {
    node.kill();
    let folder = TempDir::new().expect("a folder");
    copy_folder(&node.data, folder.path());
    folder
}

/// Rolls the volume of a killed node back, so that the node cannot notice it by itself.
pub fn roll_back(node: &NodeProcess, older: &TempDir) {
    std::fs::remove_dir_all(&node.data).expect("the volume is removed");
    copy_folder(older.path(), &node.data);
    std::fs::remove_file(node.data.join("place.json")).expect("each start records the place");
}

/// Waits until a running node fences itself, which ends its process, and restarts it.
async fn wait_for_fence(node: &mut NodeProcess) -> v1::StatusResponse {
    assert!(
        !node.wait_for_exit().await,
        "a fenced member exits with an error, so that it is restarted"
    );
    node.start();
    let status = eventually("the member is fenced", || async {
        node.status().await.ok().filter(|status| status.fence.is_some())
    })
    .await;
    assert!(status.fence.as_ref().is_some_and(|fence| fence.older_copy), "{status:?}");
    status
}

/// Waits until a member has all entries of the leader, and until every other member has checked it after that.
async fn wait_for_checks(store: &Store, leader: usize, index: usize) {
    let last = store.nodes[leader].status().await.expect("a status").last_log_index;
    let node = &store.nodes[index];
    eventually("the member has all acknowledged entries", || async {
        (node.status().await.ok()?.held_index >= last).then_some(())
    })
    .await;
    for other in store.nodes.iter().filter(|other| other.name != node.name) {
        other.health().check_now(v1::CheckNowRequest::default()).await.expect("a check");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn follower_on_stale_volume_fences_itself() {
    let mut store = Store::start(3);
    let leader = store.ready().await;
    append_event(&store.nodes[leader]).await;
    let follower = (leader + 1) % 3;
    let older = kill_and_copy(&mut store.nodes[follower]);
    store.nodes[follower].start();
    let leader = store.ready().await;
    for _ in 0..5 {
        append_event(&store.nodes[leader]).await;
    }
    wait_for_checks(&store, leader, follower).await;

    store.nodes[follower].kill();
    roll_back(&store.nodes[follower], &older);
    store.nodes[follower].start();
    wait_for_fence(&mut store.nodes[follower]).await;
    assert_eq!(read_all(&store.nodes[leader]).await.unwrap().len(), 6);
}

/// Only the health checks of other members record the log index that a leader holds.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leader_on_stale_volume_fences_after_full_restart() {
    let mut store = Store::start(3);
    let first = store.ready().await;
    append_event(&store.nodes[first]).await;
    let older: Vec<TempDir> = store.nodes.iter_mut().map(kill_and_copy).collect();
    store.nodes.iter_mut().for_each(NodeProcess::start);
    let leader = store.ready().await;
    for _ in 0..5 {
        append_event(&store.nodes[leader]).await;
    }
    wait_for_checks(&store, leader, leader).await;
    // The next checkpoint stores the results of the health checks.
    let request = v1::CheckpointRequest { wait: true };
    let seal = store.nodes[leader].cluster().checkpoint(request).await.unwrap().into_inner().seal;
    for node in &store.nodes {
        eventually("every member has the checkpoint", || async {
            (node.status().await.ok()?.seal >= seal).then_some(())
        })
        .await;
    }

    store.nodes.iter_mut().for_each(NodeProcess::kill);
    roll_back(&store.nodes[leader], &older[leader]);
    store.nodes.iter_mut().for_each(NodeProcess::start);
    wait_for_fence(&mut store.nodes[leader]).await;
    let other = (leader + 1) % 3;
    let read = eventually("the other members serve", || async {
        read_all(&store.nodes[other]).await.ok()
    });
    assert_eq!(read.await.len(), 6);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn sole_voter_on_stale_volume_does_not_lead() {
    let mut store = Store::prepare(2, 1, &[]);
    store.nodes[0].start();
    store.ready().await;
    let older = kill_and_copy(&mut store.nodes[0]);
    store.nodes[0].start();
    store.nodes[1].start();
    // The second node is a learner with a copy of all events.
    let events = eventually("the second node has an event", || async {
        let request = append("s", &Uuid::now_v7().to_string(), "{}");
        store.nodes[0].streams().append(request).await.ok()?;
        let status = store.nodes[1].status().await.ok()?;
        (status.next_position > 0).then_some(status.next_position)
    })
    .await;
    assert!(events > 0);

    store.nodes[0].kill();
    roll_back(&store.nodes[0], &older);
    let peers = [store.nodes[0].peer, store.nodes[1].peer];
    let peers = peers.map(|port| format!("\"127.0.0.1:{port}\"")).join(",");
    store.nodes[0].set(&format!("discovery.static=[{peers}]"));
    store.nodes[0].start();
    wait_for_fence(&mut store.nodes[0]).await;
}

/// Another candidate proves that the membership has changed, so a sole voter must refuse the vote.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn sole_voter_refuses_every_vote_request() {
    let store = Store::start(1);
    store.ready().await;
    let own = store.nodes[0].status().await.expect("a status");
    let last = v1::LogId { term: own.term + 4, index: own.last_log_index + 5 };
    let refusal = request_vote(&store.nodes[0], own.node_id + 1, last).await;
    assert_eq!(refusal, Some(Reason::MembershipChanged));
}

/// Raft compares the terms of the last entries first. So it would elect a member on a stale volume that has appended an
/// entry in a newer term.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn candidate_on_stale_volume_gets_no_vote() {
    let store = Store::start(3);
    let leader = store.ready().await;
    append_event(&store.nodes[leader]).await;
    let (candidate, voter) = ((leader + 1) % 3, (leader + 2) % 3);
    wait_for_checks(&store, leader, candidate).await;
    let candidate = store.nodes[candidate].status().await.expect("a status");
    let last = v1::LogId { term: candidate.term + 4, index: 1 };
    let refusal = request_vote(&store.nodes[voter], candidate.node_id, last).await;
    assert_eq!(refusal, Some(Reason::Fenced));
}

/// Requests a vote for a candidate whose log ends at `last`, and returns the reason of the refusal.
async fn request_vote(node: &NodeProcess, candidate: u64, last: v1::LogId) -> Option<Reason> {
    let before = node.status().await.expect("a status");
    let term = last.term + 1;
    let request = v1::VoteRequest {
        envelope: Some(envelope(candidate, &before)),
        vote: Some(v1::Vote { term, node_id: candidate, committed: false }),
        last_log_id: Some(last),
        // With this flag, a voter does not wait for the lease of the current leader.
        leadership_transfer: true,
        ..v1::VoteRequest::default()
    };
    let refusal = node.peers().vote(request).await.expect_err("a refusal");
    let now = node.status().await.expect("a status");
    assert!(now.term < term, "the voter adopted the candidate's term: {now:?}");
    Reason::of(&refusal)
}

/// A snapshot installation would replace acknowledged events, like log entries of another leader would.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn sole_voter_refuses_snapshot_installation() {
    let mut store = Store::start(1);
    store.ready().await;
    append_event(&store.nodes[0]).await;
    let own = store.nodes[0].status().await.expect("a status");
    let leader = own.node_id + 1;
    let request = v1::InstallSnapshotRequest {
        envelope: Some(envelope(leader, &own)),
        vote: Some(v1::Vote { term: own.term + 5, node_id: leader, committed: true }),
        ..v1::InstallSnapshotRequest::default()
    };
    let answer = store.nodes[0].peers().install_snapshot(request).await;
    assert_eq!(Reason::of(&answer.expect_err("a refusal")), Some(Reason::Fenced));
    assert_eq!(wait_for_fence(&mut store.nodes[0]).await.events, own.events);
}

/// The stale member starts while all others are down, so it leads as sole voter, in a term in which it led before. When
/// the others restart, it must not append their entries to its own history: an operator must be able to decide about
/// the events that only this member has acknowledged.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn diverged_sole_voter_fences_and_keeps_its_events() {
    let mut store = Store::prepare(3, 1, &[]);
    store.nodes[0].start();
    store.ready().await;
    let older = kill_and_copy(&mut store.nodes[0]);
    store.nodes.iter_mut().for_each(NodeProcess::start);
    for node in 1..3 {
        make_voter(&store, node).await;
    }
    for _ in 0..20 {
        append_event(&store.nodes[0]).await;
    }

    store.nodes.iter_mut().for_each(NodeProcess::kill);
    roll_back(&store.nodes[0], &older);
    store.nodes[0].start();
    let stray = Uuid::now_v7().to_string();
    eventually("the stale member leads as sole voter", || async {
        store.nodes[0].streams().append(append("s", &stray, "{}")).await.ok()
    })
    .await;
    let as_sole_voter = store.nodes[0].status().await.expect("a status");
    store.nodes[1].start();
    store.nodes[2].start();
    let status = wait_for_fence(&mut store.nodes[0]).await;
    assert_eq!(status.events, as_sole_voter.events, "its history is unchanged: {status:?}");

    let others =
        eventually("the other members serve", || async { read_all(&store.nodes[1]).await.ok() })
            .await;
    assert_eq!(others.len(), 20);
    assert!(others.iter().all(|event| event.event_id != stray), "the two histories are not mixed");
}

/// Waits until another node is a learner of the first one's store, and promotes it to a voter.
async fn make_voter(store: &Store, index: usize) {
    eventually("the other node is a voter", || async {
        let node_id = store.nodes[index].status().await.ok().filter(|it| it.node_id != 0)?.node_id;
        let mut cluster = store.nodes[0].cluster();
        let members = cluster.members(v1::MembersRequest {}).await.ok()?.into_inner().membership?;
        let member = members.members.iter().find(|member| member.node_id == node_id)?;
        if member.voter {
            return Some(());
        }
        let seen = v1::MembershipToken { log_term: members.log_term, log_index: members.log_index };
        // The promotion is refused until the learner has caught up.
        let _ = cluster.promote(v1::PromoteRequest { node_id, seen: Some(seen) }).await;
        None
    })
    .await;
}
