//! A copy of a store, or another store with its cluster id, does not harm its backups and archives.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use reckon_api::{Reason, v1};
use reckon_testkit::{NodeProcess, Store, reckon, reckon_fails};
use tempfile::TempDir;

use super::backups::{back_up, restore, start_empty};
use super::{SECRET, assert_only_first_user_erased, files_in, refusal, start_with_users};
use crate::client_calls::read_stream;

/// Restarts a node on a copy of its data folder.
fn restart_on_copy(node: &mut NodeProcess) {
    node.kill();
    let original = node.data.with_extension("original");
    fs::rename(&node.data, &original).expect("a new name");
    assert!(
        Command::new("cp").arg("-a").args([&original, &node.data]).status().expect("cp").success()
    );
    node.start();
}

async fn restore_new(url: &str) -> Store {
    let restored = start_empty(1).await;
    restore(&restored, url).await.expect("a restore");
    restored
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn copy_changes_nothing_until_it_takes_over() {
    let archive = TempDir::new().unwrap();
    let setting = format!("archive.url=file://{}", archive.path().display());
    let (mut store, _client) = start_with_users(1, &[&setting]).await;
    reckon(&store.nodes[0], &["append", "plain", "--type", "T"]);
    reckon(
        &store.nodes[0],
        &["scavenge", "plain", "--before", "1", "--without-snapshot", "--archive"],
    );
    let (folder, url) = back_up(&store.nodes[0]);
    restart_on_copy(&mut store.nodes[0]);
    store.ready().await;
    let (copy, files) = (&store.nodes[0], files_in(folder.path()));
    let target = Some(v1::erase_request::Target::Key("user-1".to_owned()));
    assert_eq!(
        refusal(copy.streams().erase(v1::EraseRequest { target, accept_uncovered: false }).await),
        Some(Reason::ErasureIncomplete)
    );
    for refused in [
        &["backup", "create", "--to", &url][..],
        &["backup", "prune", "--to", &url, "--keep-last", "1"],
        &["archive", "delete", "plain", "--all"],
    ] {
        assert!(reckon_fails(copy, refused).contains("take-over"), "{refused:?}");
    }
    assert_eq!(files_in(folder.path()), files);
    assert_eq!(read_stream(&restore_new(&url).await.connect(), "user-1").await[0].data, SECRET);

    reckon(copy, &["backup", "take-over", "--to", &url]);
    reckon(copy, &["erase", "--stream", "user-1", "--yes"]);
    reckon(copy, &["archive", "delete", "plain", "--all"]);
    assert_only_first_user_erased(&restore_new(&url).await.connect()).await;
    reckon(copy, &["append", "later", "--type", "T"]);
    reckon(copy, &["backup", "create", "--to", &url]);
    reckon(copy, &["backup", "prune", "--to", &url, "--keep-last", "1"]);
    let pages = files_in(folder.path())
        .into_iter()
        .filter(|path| path.to_string_lossy().contains("key-pages"));
    assert_eq!(pages.count(), 1);
    let restored = restore_new(&url).await;
    assert_eq!(read_stream(&restored.connect(), "later").await.len(), 1);
    assert_only_first_user_erased(&restored.connect()).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn take_over_needs_the_later_erasures() {
    let (mut store, _client) = start_with_users(1, &[]).await;
    let (_folder, url) = back_up(&store.nodes[0]);
    let (data, copy) = (store.nodes[0].data.clone(), store.nodes[0].data.with_extension("copy"));
    store.nodes[0].kill();
    assert!(Command::new("cp").arg("-a").args([&data, &copy]).status().unwrap().success());
    store.nodes[0].start();
    store.ready().await;
    let erase = ["erase", "--key", "user-1", "--yes"];
    reckon(&store.nodes[0], &erase);
    store.nodes[0].kill();
    fs::remove_dir_all(&data).unwrap();
    fs::rename(&copy, &data).unwrap();
    store.nodes[0].start();
    store.ready().await;

    let (node, take_over) = (&store.nodes[0], ["backup", "take-over", "--to", &url]);
    let refused = reckon_fails(node, &take_over);
    assert!(refused.contains(r#"(1 in all): ["user-1"]"#), "{refused}");
    let target = Some(v1::erase_request::Target::Key("user-1".to_owned()));
    let erased = node.streams().erase(v1::EraseRequest { target, accept_uncovered: false }).await;
    assert_eq!(refusal(erased), Some(Reason::ErasureIncomplete));
    reckon(node, &take_over);
    reckon(node, &["backup", "create", "--to", &url]);
    assert_only_first_user_erased(&restore_new(&url).await.connect()).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn moved_follower_stays_part_of_the_original() {
    let (mut store, _client) = start_with_users(3, &[]).await;
    let follower = (store.ready().await + 1) % 3;
    let (_folder, url) = back_up(&store.nodes[follower]);
    restart_on_copy(&mut store.nodes[follower]);
    store.ready().await;
    reckon(&store.nodes[follower], &["backup", "create", "--to", &url]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn reused_cluster_id_is_refused() {
    let (store, _client) = start_with_users(1, &[]).await;
    let (_folder, url) = back_up(&store.nodes[0]);
    let (drill, real) = (restore_new(&url).await, restore_new(&url).await);
    reckon(&drill.nodes[0], &["backup", "create", "--to", &url]);
    assert!(
        reckon_fails(&real.nodes[0], &["backup", "create", "--to", &url])
            .contains("same cluster id")
    );
    let from = store.nodes[0].status().await.unwrap().cluster_id;
    let again = ["restore", "--from", &url, "--from-cluster-id", &from, "--cluster-id", "restored"];
    assert!(reckon_fails(&start_empty(1).await.nodes[0], &again).contains("needs another id"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn replaced_original_deletes_no_archives() {
    let archive = TempDir::new().unwrap();
    let setting = format!("archive.url=file://{}", archive.path().display());
    let (mut store, _client) = start_with_users(1, &[&setting]).await;
    let scavenge = ["scavenge", "user-1", "--before", "1", "--without-snapshot", "--archive"];
    reckon(&store.nodes[0], &scavenge);
    restart_on_copy(&mut store.nodes[0]);
    store.ready().await;
    reckon(&store.nodes[0], &["backup", "take-over"]);
    let node = &mut store.nodes[0];
    node.kill();
    fs::remove_dir_all(&node.data).unwrap();
    fs::rename(node.data.with_extension("original"), &node.data).unwrap();
    node.start();
    store.ready().await;
    let refused = reckon_fails(&store.nodes[0], &["archive", "delete", "user-1", "--all"]);
    assert!(refused.contains("owns the archives"), "{refused}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn store_behind_its_backup_stays_refused() {
    let (mut store, _client) = start_with_users(1, &[]).await;
    let (_folder, url) = back_up(&store.nodes[0]);
    let seal = |node: &NodeProcess| {
        reckon(node, &["append", "plain", "--type", "T"]);
        reckon(node, &["checkpoint"]);
    };
    store.nodes[0].kill();
    let (data, backup) = (store.nodes[0].data.clone(), ["backup", "create", "--to", &url]);
    let earlier = data.with_extension("earlier");
    assert!(Command::new("cp").arg("-a").args([&data, &earlier]).status().unwrap().success());
    // Like a volume that is rolled back, the folder then shows no sign of a copy.
    fs::remove_file(earlier.join("place.json")).unwrap();
    store.nodes[0].start();
    store.ready().await;
    (0..3).for_each(|_| seal(&store.nodes[0]));
    reckon(&store.nodes[0], &backup);
    store.nodes[0].kill();
    fs::remove_dir_all(&data).unwrap();
    fs::rename(&earlier, &data).unwrap();
    store.nodes[0].start();
    store.ready().await;
    assert!(reckon_fails(&store.nodes[0], &backup).contains("newer than the store"));
    (0..6).for_each(|_| seal(&store.nodes[0]));
    assert!(reckon_fails(&store.nodes[0], &backup).contains("take-over"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn take_over_needs_the_archive_url() {
    let archive = TempDir::new().unwrap();
    let setting = format!("archive.url=file://{}", archive.path().display());
    let (mut store, _client) = start_with_users(1, &[&setting]).await;
    let scavenge = ["scavenge", "user-1", "--before", "1", "--without-snapshot", "--archive"];
    reckon(&store.nodes[0], &scavenge);
    store.nodes[0].set("archive.url=");
    restart_on_copy(&mut store.nodes[0]);
    store.ready().await;
    assert!(reckon_fails(&store.nodes[0], &["backup", "take-over"]).contains("archive.url"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn prune_needs_keys_of_the_newest_backup() {
    let (store, _client) = start_with_users(1, &[]).await;
    let (node, (folder, url)) = (&store.nodes[0], back_up(&store.nodes[0]));
    reckon(node, &["backup", "create", "--to", &url]);
    let is_page = |path: &PathBuf| path.to_string_lossy().contains("key-pages");
    fs::remove_file(files_in(folder.path()).into_iter().find(is_page).unwrap()).unwrap();
    let error = reckon_fails(node, &["backup", "prune", "--to", &url, "--keep-last", "1"]);
    assert!(error.contains("key table"), "{error}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn repeated_erasure_reaches_a_remounted_location() {
    let (store, client) = start_with_users(1, &[]).await;
    let (node, (folder, url)) = (&store.nodes[0], back_up(&store.nodes[0]));
    let away = TempDir::new().unwrap();
    fs::rename(folder.path(), away.path()).unwrap();
    for spelling in [url.clone(), format!("{url}/"), url.replace("file://", "file://localhost/.")] {
        let refused = reckon_fails(node, &["backup", "create", "--to", &spelling]);
        assert!(refused.contains("whether its volume is mounted"), "{spelling}: {refused}");
    }
    reckon(node, &["key", "forget-location", &url]);
    reckon(node, &["backup", "create", "--to", &url]);
    client.erase_stream("user-1").await.unwrap();
    fs::remove_dir_all(folder.path()).unwrap();
    fs::rename(away.path(), folder.path()).unwrap();
    client.erase_stream("user-1").await.unwrap();
    assert_only_first_user_erased(&restore_new(&url).await.connect()).await;
}
