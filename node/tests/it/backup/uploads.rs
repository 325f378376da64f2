//! Starts stores with a continuous backup and their standbys, and waits for them.

use std::fs;
use std::path::PathBuf;

use reckon_api::v1;
use reckon_api::v1::restore_request::Point;
use reckon_testkit::{NodeProcess, S3Server, Store, eventually, reckon, sorted_entries};

use super::support::{
    BackupFolder, append, read_everything, restore, start_founder, wait_for_answer,
};

/// Lets a standby offer a loss early. Only for a source that does not run any more.
pub const QUIET_TIME_VARIABLE: &str = "TEST_PROMOTION_QUIET_MS";
pub const SHORT_QUIET_TIME_MS: &str = "4000";

/// Prepares nodes with a master key. `url`: the location of their continuous backup.
pub fn prepare(size: usize, url: &str) -> Store {
    let url = format!("backup.continuous_url={url}");
    let mut store = Store::prepare(size, size, &[&url, "backup.continuous_interval_ms=100"]);
    for node in &mut store.nodes {
        let keys = node.data.with_extension("master-keys");
        fs::create_dir_all(&keys).expect("a folder");
        fs::write(keys.join("key-1"), "1".repeat(64)).expect("a master key");
        node.set(&format!("encryption.master_keys_dir={}", keys.display()));
    }
    store
}

/// Starts a store, and returns its leader once the first backup exists.
pub async fn start(store: &mut Store) -> usize {
    store.nodes.iter_mut().for_each(NodeProcess::start);
    let leader = store.at_newest_level().await;
    uploaded(&store.nodes[leader]).await;
    leader
}

pub async fn wait_for_status(
    leader: &NodeProcess,
    is_wanted: impl Fn(&v1::ContinuousBackupStatus) -> bool,
) -> v1::ContinuousBackupStatus {
    eventually("the continuous backup has the expected status", || async {
        leader.status().await.ok()?.continuous_backup.filter(&is_wanted)
    })
    .await
}

/// Waits until the location has all events, and returns the position after them.
pub async fn uploaded(leader: &NodeProcess) -> u64 {
    let end = leader.status().await.expect("a status").next_position;
    wait_for_status(leader, |it| it.seal > 0 && it.position >= end && it.lag_ms == 0).await.position
}

pub async fn append_and_upload(leader: &NodeProcess, stream: &str) -> u64 {
    append(leader, stream).await;
    uploaded(leader).await
}

pub async fn start_empty(server: Option<&S3Server>) -> Store {
    let mut store = prepare(1, "");
    store.nodes[0].set("formation.mode=operator");
    if let Some(server) = server {
        server.configure(&mut store.nodes[0]);
    }
    start_founder(&mut store).await;
    store
}

/// Restores a point, which must have exactly the events below `end`.
pub async fn check_point(
    new: Store,
    url: &str,
    point: Option<Point>,
    (events, end): (&[v1::Event], u64),
) {
    let restored = restore(&new.nodes[0], url, "new", point).await.expect("a restore");
    assert_eq!(restored.position, end);
    new.ready().await;
    let expected: Vec<_> = events.iter().filter(|event| event.position < end).cloned().collect();
    assert!(read_everything(&new.nodes[0]).await.expect("a read") == expected);
}

pub fn increments(folder: &BackupFolder) -> Vec<PathBuf> {
    let groups = sorted_entries(&folder.store_folder().join("increments"));
    groups.iter().flat_map(|group| sorted_entries(group)).collect()
}

/// Starts empty nodes that follow a location, and will found the store `cluster_id`.
pub async fn start_standby(
    size: usize,
    location: (&str, Option<&S3Server>),
    cluster_id: &str,
) -> Store {
    start_following(prepare(size, ""), location, cluster_id).await
}

/// Like [`start_standby`], with prepared nodes.
pub async fn start_following(
    mut store: Store,
    (url, server): (&str, Option<&S3Server>),
    cluster_id: &str,
) -> Store {
    for node in &mut store.nodes {
        node.set("formation.mode=operator");
        node.set("storage.reclaim_after_ms=1000");
        server.inspect(|server| server.configure(node));
        node.start();
        wait_for_answer(node).await;
        reckon(node, &["restore", "--from", url, "--cluster-id", cluster_id, "--follow"]);
    }
    store
}

pub async fn wait_for_standby(
    node: &NodeProcess,
    is_wanted: impl Fn(&v1::StandbyStatus) -> bool,
) -> v1::StandbyStatus {
    eventually("the standby has the expected status", || async {
        node.status().await.ok()?.standby.filter(&is_wanted)
    })
    .await
}

/// Waits until a standby has exactly the events below `end`.
pub async fn followed(node: &NodeProcess, end: u64) {
    wait_for_standby(node, |it| {
        !it.point_id.is_empty() && it.position == end && it.error.is_empty()
    })
    .await;
}

/// The nonce in the refusal of `reckon standby promote`.
pub fn loss_nonce(refusal: &str) -> &str {
    let (_, rest) = refusal.split_once("the nonce ").unwrap_or_else(|| panic!("{refusal}"));
    rest.split(' ').next().expect("a nonce")
}
