//! Erasures reach backups and archives.

use std::fs;
use std::path::{Path, PathBuf};

use reckon_api::{Reason, v1};
use reckon_node::engine::keys::KeyTable;
use reckon_testkit::{NodeProcess, Store, eventually, read_all, reckon, reckon_fails};
use tempfile::TempDir;
use tonic::Status;

use super::{
    SECRET, add_master_key, any_file_contains, append, assert_only_first_user_erased, files_in,
    key_status, prepare, refusal, start_with_users,
};
use crate::client_calls::event;

/// Makes a backup in a new folder, and returns the folder and its URL.
pub fn back_up(node: &NodeProcess) -> (TempDir, String) {
    let folder = TempDir::new().expect("a folder");
    let url = format!("file://{}", folder.path().display());
    reckon(node, &["backup", "create", "--to", &url]);
    (folder, url)
}

/// Starts a node that forms no store.
pub async fn start_empty(master_key: u8) -> Store {
    let mut store = prepare(1, 1, master_key, &["formation.mode=operator", "formation.expect=0"]);
    store.nodes[0].start();
    eventually("the node answers", || async { store.nodes[0].status().await.ok() }).await;
    store
}

pub async fn restore(store: &Store, url: &str) -> Result<(), Status> {
    let node = &store.nodes[0];
    let request = v1::RestoreRequest {
        url: url.to_owned(),
        cluster_id: "restored".to_owned(),
        volume_id: node.status().await?.volume_id,
        activate: true,
        ..Default::default()
    };
    let mut messages = node.backups().restore(request).await?.into_inner();
    while messages.message().await?.is_some() {}
    store.ready().await;
    Ok(())
}

fn only_table(folder: &Path) -> PathBuf {
    let mut tables = files_in(folder);
    tables.retain(|path| path.parent().is_some_and(|parent| parent.ends_with("000000")));
    assert_eq!(tables.len(), 1, "{tables:?}");
    tables.remove(0)
}

/// Waits until the store has finished its own check of a new location.
async fn wait_until_updated(node: &NodeProcess) {
    eventually("the location is up to date", || async {
        key_status(node).await?.locations.first()?.problem.is_empty().then_some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn older_backup_does_not_restore_erased_data() {
    let (store, client) = start_with_users(3, &[]).await;
    let (folder, url) = back_up(&store.nodes[(store.ready().await + 1) % 3]);
    assert_eq!(client.erase_stream("user-1").await.unwrap().backup_locations, 1);
    drop(store);
    let table = only_table(folder.path());

    let restored = start_empty(1).await;
    restore(&restored, &url).await.unwrap();
    let client = restored.nodes[0].connect();
    assert_only_first_user_erased(&client).await;
    let refused = client.erase_stream("user-2").await.unwrap_err();
    assert_eq!(refused.reason(), Some(Reason::DataUncovered), "{refused}");
    assert_eq!(only_table(folder.path()), table);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn erasure_examines_each_location_of_the_origin() {
    let (origin, origin_client) = start_with_users(1, &[]).await;
    let (_other_folder, other_url) = back_up(&origin.nodes[0]);
    let (folder, url) = back_up(&origin.nodes[0]);
    let origin_folder = fs::read_dir(folder.path()).unwrap().next().unwrap().unwrap().path();
    let restored = start_empty(1).await;
    restore(&restored, &url).await.unwrap();
    let (node, client) = (&restored.nodes[0], restored.nodes[0].connect());
    for client in [&origin_client, &client] {
        append(client, "user-late", vec![event("Registered", SECRET)]).await;
    }
    for node in [&origin.nodes[0], node] {
        reckon(node, &["backup", "create", "--to", &url]);
    }
    drop(origin);
    let refused = async |name: &str| {
        let target = Some(v1::erase_request::Target::Key(name.to_owned()));
        refusal(node.streams().erase(v1::EraseRequest { target, accept_uncovered: false }).await)
    };
    let forget = async |url| client.forget_key_location(v1::ForgetLocationRequest { url }).await;
    assert_eq!(refused("user-late").await, Some(Reason::DataUncovered));
    fs::remove_dir_all(origin_folder).unwrap();
    assert_eq!(refused("user-late").await, Some(Reason::ErasureIncomplete));
    forget(url).await.unwrap();
    assert_eq!(client.erase_stream("user-late").await.unwrap().backup_locations, 1);
    assert_eq!(refused("user-1").await, Some(Reason::DataUncovered));
    forget(other_url).await.unwrap();
    assert!(client.erase_stream("user-1").await.unwrap().restored);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn lost_master_key_leaves_plain_streams_restorable() {
    let (origin, client) = start_with_users(1, &[]).await;
    append(&client, "invoice-1", vec![event("Placed", "1")]).await;
    let (_folder, url) = back_up(&origin.nodes[0]);
    drop(origin);
    let restored = start_empty(2).await;
    let node = &restored.nodes[0];
    let command = ["restore", "--from", &url, "--cluster-id", "restored", "--activate"];
    assert!(reckon_fails(node, &command).contains("plain streams"));
    reckon(node, &[&command[..], &["--accept-incomplete"]].concat());
    restored.ready().await;
    assert!(reckon(node, &["read", "invoice-1"]).contains("Placed"));
    assert!(reckon_fails(node, &["read", "user-1"]).contains("master key"));

    add_master_key(node, 1);
    eventually("the master key is loaded", || async { read_all(node).await.ok() }).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn erasure_fails_while_origin_has_the_key() {
    let (origin, origin_client) = start_with_users(1, &[]).await;
    let (_folder, url) = back_up(&origin.nodes[0]);
    let restored = start_empty(1).await;
    restore(&restored, &url).await.unwrap();
    reckon(&restored.nodes[0], &["backup", "create", "--to", &url]);
    let client = restored.nodes[0].connect();
    let refused = client.erase_stream("user-1").await.unwrap_err();
    assert_eq!(refused.reason(), Some(Reason::DataUncovered), "{refused}");

    origin_client.erase_stream("user-1").await.unwrap();
    client.erase_stream("user-1").await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn restore_needs_master_key_and_key_table() {
    let (store, _client) = start_with_users(1, &[]).await;
    let (folder, url) = back_up(&store.nodes[0]);
    reckon(&store.nodes[0], &["backup", "prune", "--to", &url, "--keep-last", "1"]);
    wait_until_updated(&store.nodes[0]).await;
    drop(store);
    let empty = start_empty(2).await;
    let node = &empty.nodes[0];
    let refused = reckon_fails(node, &["backup", "verify", "--to", &url, "--output", "json"]);
    assert!(refused.contains("master key") && refused.contains(r#""exit_code":1"#), "{refused}");
    assert_eq!(refusal(restore(&empty, &url).await), Some(Reason::KeyUnavailable));

    add_master_key(node, 1);
    let (table, moved) = (only_table(folder.path()), folder.path().join("moved"));
    fs::rename(&table, &moved).unwrap();
    assert_eq!(refusal(restore(&empty, &url).await), Some(Reason::BackupDamaged));
    assert!(reckon_fails(node, &["backup", "verify", "--to", &url]).contains("key table"));
    fs::rename(&moved, &table).unwrap();
    eventually("the restore succeeds", || async { restore(&empty, &url).await.ok() }).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn erasure_is_completed_when_location_returns() {
    let (store, client) = start_with_users(1, &[]).await;
    let node = &store.nodes[0];
    let (folder, url) = back_up(node);
    wait_until_updated(node).await;
    let (table, moved) = (only_table(folder.path()), node.data.with_extension("moved"));
    fs::rename(folder.path(), &moved).unwrap();
    let target = Some(v1::erase_request::Target::Key("user-1".to_owned()));
    let answer = node.streams().erase(v1::EraseRequest { target, accept_uncovered: false }).await;
    assert_eq!(refusal(answer), Some(Reason::ErasureIncomplete));
    assert_only_first_user_erased(&client).await;

    fs::rename(&moved, folder.path()).unwrap();
    wait_until_updated(node).await;
    assert_ne!(only_table(folder.path()), table);
    assert!(client.forget_key_location(v1::ForgetLocationRequest { url }).await.unwrap().changed);
    assert_eq!(client.erase_key("user-2").await.unwrap().backup_locations, 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn mistyped_location_does_not_block_erasures() {
    let (store, client) = start_with_users(1, &[]).await;
    let file = tempfile::NamedTempFile::new().unwrap();
    let url = format!("file://{}/backups", file.path().display());
    let request = v1::CreateBackupRequest { url, ..Default::default() };
    let backing_up = async {
        let mut messages = store.nodes[0].backups().create(request).await?.into_inner();
        while messages.message().await?.is_some() {}
        Ok::<(), Status>(())
    };
    assert!(backing_up.await.is_err());
    assert_eq!(client.erase_stream("user-1").await.unwrap().backup_locations, 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn files_contain_neither_plain_data_nor_keys() {
    let archive = TempDir::new().unwrap();
    let setting = format!("archive.url=file://{}", archive.path().display());
    let (mut store, _client) = start_with_users(1, &[&setting]).await;
    let node = &mut store.nodes[0];
    let (backups, _url) = back_up(node);
    wait_until_updated(node).await;
    reckon(node, &["scavenge", "user-1", "--before", "1", "--without-snapshot", "--archive"]);
    node.kill();
    assert!(any_file_contains(backups.path(), b"Registered"), "plain text would be found");
    let table = only_table(backups.path());
    let keys = KeyTable::decode(&fs::read(&table).unwrap()).unwrap();
    fs::remove_file(table).unwrap();
    assert_eq!(keys.keys.len(), 2);
    for key in &keys.keys {
        assert!(!any_file_contains(backups.path(), &key.wrapped.as_ref().unwrap().bytes));
    }
    for folder in [node.data.as_path(), backups.path(), archive.path()] {
        assert!(!files_in(folder).is_empty(), "{}", folder.display());
        assert!(!any_file_contains(folder, SECRET.as_bytes()), "{}", folder.display());
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn erasure_covers_archived_and_restored_events() {
    let archive = TempDir::new().unwrap();
    let setting = format!("archive.url=file://{}", archive.path().display());
    let (store, client) = start_with_users(1, &[&setting]).await;
    let run = |line: &str| reckon(&store.nodes[0], &line.split(' ').collect::<Vec<_>>());
    run("scavenge user-1 --before 1 --without-snapshot --archive");
    run("archive restore user-1 --into copy");
    let shown = || ["archive read user-1", "read copy"].map(|line| run(line).contains(SECRET));
    assert_eq!(shown(), [true, true]);
    client.erase_stream("user-1").await.unwrap();
    assert_eq!(shown(), [false, false]);
}
