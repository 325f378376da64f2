//! A backup of a store from which events are being removed.

use reckon_api::v1;
use reckon_api::v1::scavenge_client::ScavengeClient;
use reckon_api::v1::scavenge_request::Streams;
use reckon_testkit::{NodeProcess, Store};
use uuid::Uuid;

use super::support::{
    BackupFolder, EVENTS_PER_APPEND, FREQUENT_SEALS, append, back_up, empty_nodes, read_everything,
    restore, start_founder,
};

const STREAMS: usize = 100;

/// The first version that the scavenge keeps.
const KEPT_FROM: u64 = 15;

fn request(stream_id: &str) -> v1::ScavengeRequest {
    v1::ScavengeRequest {
        streams: Some(Streams::StreamId(stream_id.to_owned())),
        before_version: Some(KEPT_FROM),
        require_snapshot: Some(false),
        ..v1::ScavengeRequest::default()
    }
}

async fn scavenge(node: &NodeProcess, stream_id: &str) -> u64 {
    let mut calls = ScavengeClient::new(node.channel());
    let answer = calls.run(request(stream_id)).await.expect("a scavenge").into_inner();
    answer.streams.iter().map(|stream| stream.events).sum()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn backup_made_during_a_scavenge_is_complete() {
    let store = Store::start_with(1, &FREQUENT_SEALS);
    store.ready().await;
    let node = &store.nodes[0];
    node.at_newest_level().await;
    let names: Vec<_> = (0..STREAMS).map(|number| format!("s-{number:03}")).collect();
    for name in &names {
        append(node, name).await;
    }
    node.write_checkpoint().await;
    let backups = BackupFolder::new();
    let scavenging = async {
        for name in &names {
            assert_eq!(scavenge(node, name).await, KEPT_FROM);
            // Some removals are in a checkpoint before the backup, and some after it.
            if name.ends_with('0') {
                node.write_checkpoint().await;
            }
        }
    };
    let url = backups.url();
    let (created, ()) = tokio::join!(back_up(node, &url), scavenging);
    created.expect("a backup");

    let mut restored = empty_nodes(&[]);
    start_founder(&mut restored).await;
    let founder = &restored.nodes[0];
    restore(founder, &url, &Uuid::new_v4().to_string(), None).await.expect("a restore");
    restored.ready().await;
    let founder = &restored.nodes[0];
    let events = read_everything(founder).await.expect("events");
    for name in &names {
        let versions: Vec<_> =
            events.iter().filter(|it| it.stream_id == *name).map(|event| event.version).collect();
        let begins_at = if versions.len() as u64 == EVENTS_PER_APPEND { 0 } else { KEPT_FROM };
        assert!(versions.into_iter().eq(begins_at..EVENTS_PER_APPEND), "{name}");
        let left = scavenge(founder, name).await;
        assert_eq!(left, KEPT_FROM - begins_at, "the rest of the scavenge can follow");
    }
}
