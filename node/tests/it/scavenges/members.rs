//! Scavenges on several members.

use std::collections::BTreeSet;

use reckon_api::v1;
use reckon_testkit::{Store, eventually, one_node};

use super::{below, matching, removed, scavenge, versions};
use crate::client_calls::{append_events, random};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn follower_forwards_scavenges_to_the_leader() {
    let store = Store::start(3);
    let leader = store.at_newest_level().await;
    let follower = store.nodes[(leader + 1) % 3].connect();
    for stream in ["a", "b"] {
        append_events(&follower, stream, 4).await;
    }
    let scavenged = scavenge(&follower, matching("*", 2)).await;
    assert_eq!(scavenged, [removed("a", 0..=1), removed("b", 0..=1)]);
    for node in &store.nodes {
        assert_eq!(versions(&node.connect(), "a").await, [2, 3], "{}", node.name);
    }
    follower.checkpoint(true).await.expect("a checkpoint");
    eventually("all members have the same digest", || async {
        let mut digests = BTreeSet::new();
        for node in &store.nodes {
            digests.insert(node.status().await.ok()?.digest);
        }
        (digests.len() == 1).then_some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn scavenged_events_leave_the_disk() {
    let (store, client) = one_node(&["storage.reclaim_after_ms=1000"]).await;
    let event = |number: usize| v1::NewEvent {
        event_type: "Tested".to_owned(),
        data: random(100_000 + number).into(),
        ..v1::NewEvent::default()
    };
    for _ in 0..10 {
        let events = (0..5).map(event).collect();
        let expected = reckon_api::client::Expect::Any;
        client.append_to("s", expected, events).await.expect("an append");
    }
    client.checkpoint(true).await.expect("a checkpoint");
    let before = store.nodes[0].records_bytes();
    assert_eq!(scavenge(&client, below("s", 45)).await, [removed("s", 0..=44)]);
    eventually("the disk space is free", || async {
        // A seal after the interval begins the next pass of the compaction.
        append_events(&client, "other", 1).await;
        client.checkpoint(true).await.ok()?;
        (store.nodes[0].records_bytes() < before / 4).then_some(())
    })
    .await;
    assert_eq!(versions(&client, "s").await, [45, 46, 47, 48, 49]);
}
