//! Snapshots on several members, after restarts, and on the disk.

use reckon_api::v1::snapshots_client::SnapshotsClient;
use reckon_api::{Reason, v1};
use reckon_node::limits;
use reckon_testkit::{NodeProcess, Store, eventually, one_node};

use super::{latest, save};
use crate::client_calls::{append_events, random};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn largest_snapshot_reaches_all_members() {
    let mut store = Store::start(3);
    let leader = store.at_newest_level().await;
    let follower = store.nodes[(leader + 1) % 3].connect();
    append_events(&follower, "s", 1).await;
    let data = random(limits::SNAPSHOT_BYTES_MAX);
    follower.save_snapshot(save("s", 0, data.clone())).await.expect("the follower forwards it");
    for restart in [false, true] {
        if restart {
            let checkpoint = v1::CheckpointRequest { wait: true };
            store.nodes[leader].cluster().checkpoint(checkpoint).await.expect("a checkpoint");
            store.nodes.iter_mut().for_each(NodeProcess::kill);
            store.nodes.iter_mut().for_each(NodeProcess::start);
            store.ready().await;
        }
        for node in &store.nodes {
            let loaded = node.connect().load_snapshot(latest("s")).await.expect("a snapshot");
            assert!(loaded.data == data, "{} returns other data", node.name);
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stale_load_works_without_a_quorum() {
    let mut store = Store::start(3);
    let leader = store.at_newest_level().await;
    let rest = store.nodes[leader].connect();
    append_events(&rest, "s", 1).await;
    rest.save_snapshot(save("s", 0, "state")).await.expect("a snapshot");
    for index in (0..3).filter(|index| *index != leader) {
        store.nodes[index].kill();
    }
    let mut calls = SnapshotsClient::new(store.nodes[leader].channel());
    eventually("a change is refused without a quorum", || {
        let mut calls = calls.clone();
        async move {
            let refused = calls.save(save("s", 0, "new")).await.err()?;
            (Reason::of(&refused) == Some(Reason::NoQuorum)).then_some(())
        }
    })
    .await;
    let stale = v1::Consistency { kind: Some(v1::consistency::Kind::Stale(true)) };
    let request = v1::LoadSnapshotRequest { consistency: Some(stale), ..latest("s") };
    let loaded = calls.load(request).await.expect("a snapshot").into_inner();
    assert_eq!(loaded.snapshot.unwrap_or_default().data, "state");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn replaced_snapshots_leave_the_disk() {
    const BYTES: usize = 1_000_000;
    let (store, client) = one_node(&["storage.reclaim_after_ms=1000"]).await;
    let node = &store.nodes[0];
    append_events(&client, "s", 1).await;
    let mut last = Vec::new();
    for _ in 0..8 {
        last = random(BYTES);
        client.save_snapshot(save("s", 0, last.clone())).await.expect("a snapshot");
    }
    client.checkpoint(true).await.expect("a checkpoint");
    eventually("the disk has only the last snapshot", || async {
        (node.records_bytes() < 2 * BYTES as u64).then_some(())
    })
    .await;
    let loaded = client.load_snapshot(latest("s")).await.expect("a snapshot");
    assert!(loaded.data == last);
}
