//! Recovers a store from a surviving member after a lost quorum, and fences the members of the old epoch. Uses real
//! processes.
//!
//! A *fenced* member must not take part in Raft. An *epoch* is a generation of the store's history; a recovery after a
//! lost quorum and a restore start a new one.

use std::collections::BTreeSet;

use reckon_api::{Reason, v1};
use reckon_testkit::{NodeProcess, Store, append, envelope, eventually, read_all};
use tonic::{Code, Status};
use uuid::Uuid;

const NONCE: &str = "decision-1";

/// Appends an event. Returns its id after the acknowledgement.
async fn append_event(node: &NodeProcess, stream: &str) -> String {
    let event_id = Uuid::now_v7().to_string();
    node.streams().append(append(stream, &event_id, "{}")).await.expect("an acknowledgement");
    event_id
}

async fn event_ids(node: &NodeProcess) -> BTreeSet<String> {
    let events = read_all(node).await.expect("all events");
    events.into_iter().map(|event| event.event_id).collect()
}

/// Fences a member, and restarts it after its process has exited.
async fn fence_and_restart(node: &mut NodeProcess, nonce: &str) -> v1::StatusResponse {
    let volume_id = node.status().await.expect("a status").volume_id;
    let request = v1::FenceRequest {
        volume_id,
        nonce: nonce.to_owned(),
        reason: "the store lost its quorum".to_owned(),
        older_copy: false,
    };
    node.cluster().fence(request).await.expect("the member is fenced");
    assert!(
        !node.wait_for_exit().await,
        "a fenced member exits with an error, so that it is restarted"
    );
    node.start();
    wait_for_fence(node).await
}

/// Waits until a node is fenced. Returns its status.
async fn wait_for_fence(node: &NodeProcess) -> v1::StatusResponse {
    eventually("the member is fenced", || async {
        node.status().await.ok().filter(|status| status.fence.is_some())
    })
    .await
}

fn recovery_request(seen: &v1::StatusResponse, nonce: &str) -> v1::RecoverRequest {
    v1::RecoverRequest {
        volume_id: seen.volume_id.clone(),
        nonce: nonce.to_owned(),
        last_log_term: seen.last_log_term,
        last_log_index: seen.last_log_index,
    }
}

#[track_caller]
fn assert_refused<T: std::fmt::Debug>(answer: Result<T, Status>, reason: Reason) {
    let status = answer.expect_err("a refusal");
    assert_eq!(Reason::of(&status), Some(reason), "{status:?}");
}

/// Waits until all nodes are ready under one leader in this epoch, and are the only members and voters.
async fn wait_for_voters(store: &Store, voters: usize, epoch: u64) {
    eventually("all nodes are voters in the new epoch", || async {
        store.ready().await;
        for node in &store.nodes {
            let status = node.status().await.ok()?;
            let membership = status.membership?;
            let counted = membership.members.iter().filter(|member| member.voter).count();
            if status.epoch != epoch || counted != voters || membership.members.len() != voters {
                return None;
            }
        }
        Some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn store_recovers_from_one_of_three_volumes() {
    let mut store = Store::start(3);
    let leader = store.ready().await;
    let mut written = BTreeSet::new();
    for number in 0..20 {
        written.insert(append_event(&store.nodes[leader], &format!("s-{number}")).await);
    }
    // Wait until the survivor has applied all events.
    let survivor = (leader + 1) % 3;
    let next = store.nodes[leader].status().await.unwrap().next_position;
    eventually("the survivor has all events", || async {
        (store.nodes[survivor].status().await.ok()?.next_position == next).then_some(())
    })
    .await;
    for lost in (0..3).filter(|node| *node != survivor) {
        store.nodes[lost].kill();
        std::fs::remove_dir_all(&store.nodes[lost].data).unwrap();
    }
    let survivor_id = store.nodes[survivor].status().await.unwrap().node_id;

    let seen = fence_and_restart(&mut store.nodes[survivor], NONCE).await;
    let node = &store.nodes[survivor];
    assert_eq!((seen.node_id, seen.epoch, seen.ready), (survivor_id, 1, false));
    assert_eq!((seen.next_position, seen.events), (next, 20));
    let stated = seen.fence.clone().unwrap();
    assert_eq!(
        (stated.nonce.as_str(), stated.reason.as_str()),
        (NONCE, "the store lost its quorum")
    );
    assert!(seen.last_us > 0 && stated.last_group_index > 0, "{seen:?}");

    let refused = node.streams().append(append("s-0", &Uuid::now_v7().to_string(), "{}")).await;
    assert_refused(refused, Reason::Fenced);
    assert_refused(read_all(node).await, Reason::Fenced);
    let initialise = v1::InitialiseRequest {
        cluster_id: seen.cluster_id.clone(),
        volume_id: seen.volume_id.clone(),
        ..v1::InitialiseRequest::default()
    };
    assert_refused(node.cluster().initialise(initialise).await, Reason::Fenced);
    assert_refused(
        node.cluster().recover(recovery_request(&seen, "another")).await,
        Reason::NotFenced,
    );
    let outdated = v1::RecoverRequest {
        last_log_index: seen.last_log_index - 1,
        ..recovery_request(&seen, NONCE)
    };
    assert_refused(node.cluster().recover(outdated).await, Reason::MembershipChanged);
    let elsewhere = v1::RecoverRequest {
        volume_id: Uuid::now_v7().to_string(),
        ..recovery_request(&seen, NONCE)
    };
    assert_refused(node.cluster().recover(elsewhere).await, Reason::WrongVolume);
    assert!(node.status().await.unwrap().fence.is_some(), "a refusal changes nothing");

    for _again in 0..2 {
        let answer =
            node.cluster().recover(recovery_request(&seen, NONCE)).await.unwrap().into_inner();
        assert_eq!(answer.epoch, 2, "a repeated recovery changes nothing");
    }
    // The nodes with empty volumes discover the store and become members with new ids.
    for lost in (0..3).filter(|node| *node != survivor) {
        store.nodes[lost].start();
    }
    wait_for_voters(&store, 3, 2).await;
    let recovered = store.nodes[survivor].status().await.unwrap();
    let recovery_info = recovered.recovery.expect("the recovery that started the epoch");
    assert_eq!(
        (recovery_info.nonce.as_str(), recovery_info.from_epoch, recovery_info.next_position),
        (NONCE, 1, next)
    );
    let members = recovered.membership.unwrap().members;
    let new = members.iter().map(|member| member.node_id).filter(|id| *id != survivor_id);
    assert!(new.clone().all(|id| id > 3), "{members:?}");

    let leader = store.ready().await;
    written.insert(append_event(&store.nodes[leader], "after").await);
    for node in &store.nodes {
        assert_eq!(event_ids(node).await, written, "{}", node.name);
    }
    assert_refused(
        store.nodes[survivor]
            .cluster()
            .set_aside(v1::SetAsideRequest { volume_id: seen.volume_id, nonce: NONCE.to_owned() })
            .await,
        Reason::NotFenced,
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn members_of_an_old_epoch_fence_themselves() {
    let mut store = Store::start(3);
    let leader = store.ready().await;
    let mut written = BTreeSet::from([append_event(&store.nodes[leader], "s").await]);
    let survivor = (leader + 1) % 3;
    eventually("the survivor has the event", || async {
        (store.nodes[survivor].status().await.ok()?.next_position == 1).then_some(())
    })
    .await;
    let others: Vec<usize> = (0..3).filter(|node| *node != survivor).collect();
    for other in &others {
        store.nodes[*other].kill();
    }
    let seen = fence_and_restart(&mut store.nodes[survivor], NONCE).await;
    store.nodes[survivor].cluster().recover(recovery_request(&seen, NONCE)).await.unwrap();
    eventually("the survivor accepts appends", || async {
        let request = append("s", "0190163d-8694-739b-aea5-966c26f8ad91", "{}");
        store.nodes[survivor].streams().append(request).await.ok()
    })
    .await;
    written.insert("0190163d-8694-739b-aea5-966c26f8ad91".to_owned());

    // A single old member has no quorum in its epoch. An answer of the survivor reveals the new epoch.
    for other in others {
        let node = &mut store.nodes[other];
        node.start();
        assert!(!node.wait_for_exit().await);
        node.start();
        let status = wait_for_fence(node).await;
        let fence = status.fence.unwrap();
        assert_eq!((fence.nonce.as_str(), status.epoch), ("epoch-2", 1));
        let asked = v1::HoldsRequest {
            cluster_id: status.cluster_id,
            log_term: fence.last_group_term,
            log_index: fence.last_group_index,
            digest: fence.last_group_digest,
        };
        let held = store.nodes[survivor].cluster().holds(asked).await.unwrap().into_inner().holds;
        assert!(held, "the survivor has all entries of the old member");
        let request =
            v1::SetAsideRequest { volume_id: status.volume_id, nonce: "epoch-2".to_owned() };
        let node = &mut store.nodes[other];
        let folder = node.cluster().set_aside(request).await.unwrap().into_inner().folder;
        assert!(!node.wait_for_exit().await);
        node.start();
        let kept = node.data.join("aside").join(folder);
        eventually("the state is set aside", || async {
            kept.join("store.redb").exists().then_some(())
        })
        .await;
        assert!(kept.join("log").is_dir());
    }
    wait_for_voters(&store, 3, 2).await;
    for node in &store.nodes {
        assert_eq!(event_ids(node).await, written, "{}", node.name);
    }
    for node in store.nodes.iter().filter(|node| node.name != store.nodes[survivor].name) {
        delete_set_aside_folder(node).await;
        assert_eq!(event_ids(node).await, written, "{}: the active state is kept", node.name);
    }
}

/// Deletes the only folder that is set aside on a node. Requests with another volume or another name are refused.
async fn delete_set_aside_folder(node: &NodeProcess) {
    let list = || async {
        let listed = node.cluster().list_set_aside(v1::ListSetAsideRequest {}).await;
        listed.expect("a list").into_inner()
    };
    let listed = list().await;
    let [folder] = &listed.folders[..] else { panic!("{listed:?}") };
    assert!(folder.name.ends_with("-1-epoch-2") && folder.bytes > 0, "{folder:?}");
    let right = v1::DeleteSetAsideRequest {
        volume_id: listed.volume_id.clone(),
        name: folder.name.clone(),
    };
    let elsewhere =
        v1::DeleteSetAsideRequest { volume_id: Uuid::now_v7().to_string(), ..right.clone() };
    assert_refused(node.cluster().delete_set_aside(elsewhere).await, Reason::WrongVolume);
    for name in ["", "..", "../log", "none"] {
        let another = v1::DeleteSetAsideRequest { name: name.to_owned(), ..right.clone() };
        let refused = node.cluster().delete_set_aside(another).await;
        assert_refused(refused, Reason::SetAsideNotFound);
    }
    assert_eq!(list().await, listed, "a refusal changes nothing");
    let deleted =
        node.cluster().delete_set_aside(right).await.expect("the folder is deleted").into_inner();
    assert_eq!(deleted.bytes, folder.bytes);
    assert_eq!(list().await.folders, []);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn member_fences_instead_of_replacing_applied_entries() {
    // The store has three voters, since a sole voter refuses even without entries. With two of them down, there is no
    // leader.
    let mut store = Store::start(3);
    let leader = store.ready().await;
    let written = BTreeSet::from([append_event(&store.nodes[leader], "s").await]);
    // Each raise of the level adds an entry.
    store.nodes[leader].at_newest_level().await;
    let last = store.nodes[leader].status().await.unwrap().last_log_index;
    let follower = (leader + 1) % 3;
    eventually("the follower has applied all entries", || async {
        (store.nodes[follower].status().await.ok()?.applied_index == last).then_some(())
    })
    .await;
    store.nodes[(leader + 2) % 3].kill();
    store.nodes[leader].kill();
    store.nodes = vec![store.nodes.swap_remove(follower)];
    let seen = store.nodes[0].status().await.unwrap();

    // The request of a leader with another history: its entry at this index has another term.
    let node = &mut store.nodes[0];
    let mut peer = node.peers();
    let term = seen.term + 5;
    let request = |index| v1::ReplicateRequest {
        envelope: Some(envelope(seen.node_id + 1, &seen)),
        vote: Some(v1::Vote { term, node_id: seen.node_id + 1, committed: true }),
        prev_log_id: Some(v1::LogId { term, index }),
        ..v1::ReplicateRequest::default()
    };
    assert_refused(peer.heartbeat(request(seen.last_log_index)).await, Reason::Fenced);
    assert!(!node.wait_for_exit().await);
    node.start();
    let status = wait_for_fence(node).await;
    let nonce = format!("contradiction-{term}-{}", seen.last_log_index);
    assert_eq!(status.fence.unwrap().nonce, nonce);
    assert_eq!(status.last_log_index, seen.last_log_index, "no entry is replaced");

    // The acknowledged events are still there when an operator approves a recovery from this member.
    let approved = v1::FenceRequest {
        volume_id: seen.volume_id.clone(),
        nonce: NONCE.to_owned(),
        reason: "the store goes on with this member".to_owned(),
        older_copy: false,
    };
    node.cluster().fence(approved).await.unwrap();
    node.cluster().recover(recovery_request(&seen, NONCE)).await.unwrap();
    wait_for_voters(&store, 1, 2).await;
    assert_eq!(event_ids(&store.nodes[0]).await, written);
}

#[tokio::test]
async fn fence_requires_nonce_and_reason() {
    let mut store = Store::start(1);
    store.ready().await;
    let volume_id = store.nodes[0].status().await.unwrap().volume_id;
    let request = |nonce: &str, reason: &str| v1::FenceRequest {
        volume_id: volume_id.clone(),
        nonce: nonce.to_owned(),
        reason: reason.to_owned(),
        older_copy: false,
    };
    for (nonce, reason) in [("", "r"), ("a/b", "r"), (&*"x".repeat(65), "r"), ("n", "")] {
        let answer = store.nodes[0].cluster().fence(request(nonce, reason)).await;
        let status = answer.expect_err("a refusal");
        assert_eq!(status.code(), Code::InvalidArgument, "{nonce} {reason}");
    }
    store.ready().await;
    store.nodes[0].terminate();
}
