//! Read replicas without an operator.

use reckon_api::{Reason, v1};
use reckon_testkit::{
    NodeProcess, Ports, Store, append, eventually, read_all, reckon, reckon_fails,
};
use uuid::Uuid;

/// Starts one voter, and read replicas that may lag by two seconds.
async fn start(replicas: usize) -> Store {
    let mut store = Store::prepare(1 + replicas, 1, &[]);
    for node in &mut store.nodes[1..] {
        node.set("formation.mode=replica");
        node.set("replica.lag_ms_max=2000");
    }
    store.nodes.iter_mut().for_each(NodeProcess::start);
    store.at_newest_level().await;
    store
}

async fn append_to(node: &NodeProcess) {
    node.connect().append(append("orders", &Uuid::now_v7().to_string(), "{}")).await.unwrap();
}

async fn wait_for_events(node: &NodeProcess, number: usize) {
    eventually("the node serves all events", || async {
        (read_all(node).await.ok()?.len() == number).then_some(())
    })
    .await;
}

async fn replica_ids(leader: &NodeProcess) -> Vec<u64> {
    let members = leader.connect().members().await.unwrap().membership.unwrap().members;
    members.iter().filter(|it| it.read_replica && !it.voter).map(|it| it.node_id).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stopped_replicas_affect_no_append_or_check() {
    let mut store = start(2).await;
    append_to(&store.nodes[1]).await;
    wait_for_events(&store.nodes[2], 1).await;
    assert_eq!(reckon(&store.nodes[0], &["members"]).matches("replica").count(), 2);
    let refused = reckon_fails(&store.nodes[0], &["members", "promote", "node-1"]);
    assert!(refused.contains("is a read replica"), "{refused}");

    store.nodes[1].kill();
    store.nodes[2].pause();
    append_to(&store.nodes[0]).await;
    reckon(&store.nodes[0], &["check"]);
    store.nodes[2].resume();
    store.nodes[0].write_checkpoint().await;
    assert!(store.nodes[0].terminate());
    store.nodes[..2].iter_mut().for_each(NodeProcess::start);
    for node in &store.nodes {
        wait_for_events(node, 2).await;
    }
    assert_eq!(replica_ids(&store.nodes[0]).await.len(), 2);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn lagging_replica_refuses_reads_and_ends_followers() {
    let store = start(1).await;
    let (leader, replica) = (&store.nodes[0], &store.nodes[1]);
    let stale = Some(v1::Consistency { kind: Some(v1::consistency::Kind::Stale(true)) });
    let read = async || {
        let request = v1::ReadAllRequest { consistency: stale, ..Default::default() };
        replica.streams().read_all(request).await
    };
    let mut following = eventually("the replica serves", || async {
        replica.subscriptions().follow(v1::FollowRequest::default()).await.ok()
    })
    .await
    .into_inner();

    leader.pause();
    let ended = loop {
        match following.message().await {
            Ok(message) => assert!(message.is_some()),
            Err(status) => break status,
        }
    };
    for status in [ended, read().await.unwrap_err()] {
        assert_eq!(Reason::of(&status), Some(Reason::NotReady));
        assert!(status.message().contains("replica.lag_ms_max is 2000"), "{status}");
    }
    assert!(!replica.status().await.unwrap().ready);
    leader.resume();
    eventually("the replica serves again", || async { read().await.ok() }).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn removed_and_emptied_replicas_join_again() {
    let mut store = start(1).await;
    store.nodes[1].kill();
    reckon(&store.nodes[0], &["members", "remove", "node-1"]);
    append_to(&store.nodes[0]).await;
    store.nodes[1].start();
    wait_for_events(&store.nodes[1], 1).await;
    assert_eq!(replica_ids(&store.nodes[0]).await, [2]);

    store.nodes[1].kill();
    store.nodes[1].set("formation.mode=operator");
    store.nodes[1].start();
    assert!(!store.nodes[1].wait_for_exit().await, "a replica must not run without its mode");
    store.nodes[1].set("formation.mode=replica");
    std::fs::remove_dir_all(&store.nodes[1].data).unwrap();
    store.nodes[1].start();
    wait_for_events(&store.nodes[1], 1).await;
    assert_eq!(replica_ids(&store.nodes[0]).await, [3]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn replica_of_an_old_epoch_fences_itself() {
    let mut store = start(1).await;
    let (volume_id, nonce) = (store.nodes[0].status().await.unwrap().volume_id, "n".to_owned());
    let fence = v1::FenceRequest {
        volume_id: volume_id.clone(),
        nonce: nonce.clone(),
        reason: "test".to_owned(),
        older_copy: false,
    };
    store.nodes[0].cluster().fence(fence).await.unwrap();
    store.nodes[0].wait_for_exit().await;
    store.nodes[0].start();
    let v1::StatusResponse { last_log_term, last_log_index, .. } =
        eventually("the node answers", || async { store.nodes[0].status().await.ok() }).await;
    let recover = v1::RecoverRequest { volume_id, nonce, last_log_term, last_log_index };
    store.nodes[0].cluster().recover(recover).await.unwrap();

    store.nodes[1].wait_for_exit().await;
    store.nodes[1].start();
    let fence = eventually("a fence", || async { store.nodes[1].status().await.ok()?.fence }).await;
    assert!(fence.reason.contains("continued in epoch 2"), "{fence:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn moved_replica_joins_again_with_its_id() {
    let ports = Ports::reserve();
    let mut store = start(1).await;
    let replica = &mut store.nodes[1];
    replica.kill();
    [replica.client, replica.peer, replica.http] = ports.numbers;
    replica.start();
    append_to(&store.nodes[0]).await;
    wait_for_events(&store.nodes[1], 1).await;
    assert_eq!(replica_ids(&store.nodes[0]).await, [2]);
}
