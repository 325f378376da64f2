//! The continuous backup: increments, the points that they restore, and faults of their location.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use http::StatusCode;
use reckon_api::v1::restore_request::Point;
use reckon_api::{Reason, v1};
use reckon_testkit::{
    NodeProcess, RequestFault, S3Server, Store, eventually, reckon, sorted_entries,
};

use super::support::{
    BackupFolder, append, append_large_file, back_up, list, read_everything, restore,
    start_founder, verify,
};

/// Prepares nodes with a master key. `url`: the location of their continuous backup.
fn prepare(size: usize, url: &str) -> Store {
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
async fn start(store: &mut Store) -> usize {
    store.nodes.iter_mut().for_each(NodeProcess::start);
    let leader = store.at_newest_level().await;
    uploaded(&store.nodes[leader]).await;
    leader
}

async fn wait_for_status(
    leader: &NodeProcess,
    is_wanted: impl Fn(&v1::ContinuousBackupStatus) -> bool,
) -> v1::ContinuousBackupStatus {
    eventually("the continuous backup has the expected status", || async {
        leader.status().await.ok()?.continuous_backup.filter(&is_wanted)
    })
    .await
}

/// Waits until the location has all events, and returns the position after them.
async fn uploaded(leader: &NodeProcess) -> u64 {
    let end = leader.status().await.expect("a status").next_position;
    wait_for_status(leader, |it| it.seal > 0 && it.position >= end && it.lag_ms == 0).await.position
}

async fn append_and_upload(leader: &NodeProcess, stream: &str) -> u64 {
    append(leader, stream).await;
    uploaded(leader).await
}

async fn start_empty(server: Option<&S3Server>) -> Store {
    let mut store = prepare(1, "");
    store.nodes[0].set("formation.mode=operator");
    if let Some(server) = server {
        server.configure(&mut store.nodes[0]);
    }
    start_founder(&mut store).await;
    store
}

/// Restores a point, which must have exactly the events below `end`.
async fn check_point(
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

fn increments(folder: &BackupFolder) -> Vec<PathBuf> {
    let groups = sorted_entries(&folder.store_folder().join("increments"));
    groups.iter().flat_map(|group| sorted_entries(group)).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn points_are_exact_across_merges_and_failover() {
    let folder = BackupFolder::new();
    let (url, mut store) = (folder.url(), prepare(3, &folder.url()));
    let first = start(&mut store).await;
    let before = append_and_upload(&store.nodes[first], "first").await;
    append(&store.nodes[first], "unsent").await;
    store.nodes[first].kill();
    store.nodes[first].start();
    let leader = &store.nodes[store.ready().await];
    for round in 0..64 {
        append(leader, &format!("stream-{}", round % 5)).await;
        leader.write_checkpoint().await;
    }
    reckon(leader, &["stream", "delete", "stream-1", "--yes"]);
    let (end, events) = (uploaded(leader).await, read_everything(leader).await.expect("a read"));
    let listed = list(leader, &url).await.expect("a list").backups.pop().expect("a backup");
    assert_eq!(listed.increments.map(|it| (it.position, it.is_broken)), Some((end, false)));
    assert_eq!(verify(leader, &url, "").await.expect("a verification").position, end);
    drop(store);

    let time_us = events.iter().rfind(|event| event.position < before).expect("an event").epoch_us;
    for (point, end) in [
        (None, end),
        (Some(Point::Position(before + 1)), before),
        (Some(Point::TimeUs(time_us)), before),
    ] {
        check_point(start_empty(None).await, &url, point, (&events, end)).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn increments_continue_after_outage_of_bucket() {
    let Some(server) = S3Server::start().await else { return };
    let mut store = prepare(1, &S3Server::url());
    server.configure(&mut store.nodes[0]);
    start(&mut store).await;
    let node = &store.nodes[0];
    server.inject(|_| Some(RequestFault::Answer(StatusCode::FORBIDDEN)));
    append_large_file(node).await;
    for _ in 0..9 {
        append(node, "during").await;
        node.write_checkpoint().await;
    }
    wait_for_status(node, |status| status.error.contains("403") && status.lag_ms > 0).await;
    server.release();
    let (end, events) = (uploaded(node).await, read_everything(node).await.expect("a read"));
    assert_eq!(server.manifests().len(), 1);
    check_point(start_empty(Some(&server)).await, &S3Server::url(), None, (&events, end)).await;

    append(node, "last").await;
    back_up(node, &S3Server::url()).await.expect("a backup");
    reckon(node, &["backup", "prune", "--to", &S3Server::url(), "--window", "1ms"]);
    let listed = list(node, &S3Server::url()).await.expect("a list").backups;
    assert!(listed.len() == 1 && listed[0].position > end, "{listed:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn lost_increment_is_named_and_replaced() {
    let folder = BackupFolder::new();
    let (url, mut store) = (folder.url(), prepare(1, &folder.url()));
    start(&mut store).await;
    let good = append_and_upload(&store.nodes[0], "a").await;
    append_and_upload(&store.nodes[0], "b").await;
    let lost = increments(&folder).pop().expect("an increment");
    let end = append_and_upload(&store.nodes[0], "c").await;
    let events = read_everything(&store.nodes[0]).await.expect("a read");
    assert!(store.nodes[0].terminate());

    let (empty, whole) = (start_empty(None).await, fs::read(&lost).expect("the increment"));
    let flipped = |at: usize| Some([&whole[..at], &[!whole[at]], &whole[at + 1..]].concat());
    let cut = Some(whole[..whole.len() - 1].to_vec());
    let too_early = restore(&empty.nodes[0], &url, "new", Some(Point::TimeUs(1))).await;
    assert_eq!(Reason::of(&too_early.expect_err("no point")), Some(Reason::BackupNotFound));
    let mut message = String::new();
    for damaged in [flipped(3), flipped(30), flipped(whole.len() - 9), cut, Some(Vec::new()), None]
    {
        damaged.map_or_else(|| fs::remove_file(&lost), |it| fs::write(&lost, it)).expect("a file");
        let restoring = restore(&empty.nodes[0], &url, "new", None).await.map(drop);
        for refused in [restoring, verify(&empty.nodes[0], &url, "").await.map(drop)] {
            let refused = refused.expect_err("the chain is damaged");
            assert_eq!(Reason::of(&refused), Some(Reason::BackupDamaged), "{refused}");
            assert!(refused.message().ends_with(&format!("below position {good}")), "{refused}");
            refused.message().clone_into(&mut message);
        }
    }
    let id = message.split_once("id:").and_then(|it| it.1.split(',').next()).expect("an id");
    check_point(empty, &url, Some(Point::BackupId(id.to_owned())), (&events, good)).await;

    start(&mut store).await;
    assert_eq!(folder.manifests().len(), 2);
    check_point(start_empty(None).await, &url, None, (&events, end)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn erasure_holds_at_an_earlier_point() {
    let folder = BackupFolder::new();
    let mut store = prepare(1, &folder.url());
    start(&mut store).await;
    let node = &store.nodes[0];
    reckon(node, &["key", "encrypt", "--prefix", "user-"]);
    append(node, "user-1").await;
    let before = append_and_upload(node, "user-2").await;
    assert_eq!(
        store.connect().erase_stream("user-1").await.expect("an erasure").backup_locations,
        1
    );
    uploaded(node).await;
    let events = read_everything(node).await.expect("a read");
    assert_eq!(reckon(node, &["read", "user-1"]).matches("(erased)").count(), 20);
    drop(store);
    let point = Some(Point::Position(before));
    check_point(start_empty(None).await, &folder.url(), point, (&events, before)).await;

    fs::remove_dir_all(folder.store_folder().join("key-pages")).expect("the keys are removed");
    let refused = restore(&start_empty(None).await.nodes[0], &folder.url(), "new", None).await;
    assert!(refused.expect_err("increments have no keys").message().contains("key table"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn prune_keeps_increments_of_the_window() {
    let folder = BackupFolder::new();
    let (url, mut store) = (folder.url(), prepare(1, &folder.url()));
    start(&mut store).await;
    let node = &store.nodes[0];
    append_and_upload(node, "before").await;
    let earlier = increments(&folder);
    back_up(node, &url).await.expect("a backup");
    let end = append_and_upload(node, "after").await;
    for (window, is_kept) in [("1h", true), ("1ms", false)] {
        reckon(node, &["backup", "prune", "--to", &url, "--keep-last", "2", "--window", window]);
        assert!(earlier.iter().all(|increment| increment.exists() == is_kept), "{window}");
        assert_eq!(folder.manifests().len(), 2);
        assert_eq!(verify(node, &url, "").await.expect("a verification").position, end);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn deleted_backup_and_last_increment_are_replaced() {
    let folder = BackupFolder::new();
    let (url, mut store) = (folder.url(), prepare(1, &folder.url()));
    start(&mut store).await;
    let node = &store.nodes[0];
    append_and_upload(node, "a").await;
    fs::remove_file(increments(&folder).pop().expect("an increment")).expect("it is removed");
    let end = append_and_upload(node, "b").await;
    assert_eq!(verify(node, &url, "").await.expect("a verification").position, end);

    fs::remove_file(folder.manifests().pop().expect("a backup")).expect("it is removed");
    let end = append_and_upload(node, "c").await;
    assert_eq!(verify(node, &url, "").await.expect("a verification").position, end);

    fs::write(folder.store_folder().join("manifests/index.json"), "{}").expect("a stray file");
    fs::remove_file(folder.manifests().remove(0)).expect("the backup is removed");
    append(node, "d").await;
    let status = wait_for_status(node, |it| it.error.contains("cannot be continued")).await;
    assert_eq!((status.seal, folder.manifests().len()), (0, 2));
}

/// Overwrites files in place, so that the node does not take the folder for a copy.
fn copy_contents(from: &Path, to: &Path) {
    let copied = Command::new("cp").arg("-R").args([&from.join("."), to]).status();
    assert!(copied.expect("cp starts").success());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rolled_back_volume_adds_no_increment() {
    let folder = BackupFolder::new();
    let (url, mut store) = (folder.url(), prepare(1, &folder.url()));
    start(&mut store).await;
    let (data, saved) = (store.nodes[0].data.clone(), store.nodes[0].data.with_extension("saved"));
    assert!(store.nodes[0].terminate());
    copy_contents(&data, &saved);
    start(&mut store).await;
    let end = append_and_upload(&store.nodes[0], "original").await;
    let events = read_everything(&store.nodes[0]).await.expect("a read");
    assert!(store.nodes[0].terminate());
    let written = increments(&folder);

    fs::remove_dir_all(data.join("log")).expect("the log is removed");
    copy_contents(&saved, &data);
    store.nodes[0].start();
    let node = &store.nodes[store.ready().await];
    for _ in 0..3 {
        append(node, "other").await;
        node.write_checkpoint().await;
    }
    wait_for_status(node, |status| status.error.contains("take-over")).await;
    assert_eq!(increments(&folder), written);
    check_point(start_empty(None).await, &url, None, (&events, end)).await;

    reckon(node, &["backup", "take-over", "--to", &url]);
    uploaded(node).await;
    let (end, events) = (append_and_upload(node, "other").await, read_everything(node).await);
    check_point(start_empty(None).await, &url, None, (&events.expect("a read"), end)).await;
}
