//! A chain of increments that passes a later backup.

use std::fs;
use std::path::PathBuf;

use reckon_api::v1::restore_request::Point;
use reckon_api::{Reason, v1};
use reckon_testkit::{NodeProcess, Store};
use serde_json::Value;
use tonic::Status;

use super::support::{BackupFolder, back_up, read_everything, restore, verify};
use super::uploads::{
    append_and_upload, check_point, followed, increments, prepare, start, start_empty,
    start_standby,
};

/// A store with increments before and after its second backup.
async fn store_with_two_backups(folder: &BackupFolder) -> Store {
    let mut store = prepare(1, &folder.url());
    start(&mut store).await;
    let node = &store.nodes[0];
    append_and_upload(node, "before").await;
    back_up(node, &folder.url()).await.expect("a backup");
    append_and_upload(node, "after").await;
    store
}

/// The earlier backup does not share this file.
fn checkpoint_of_newest_backup(folder: &BackupFolder) -> PathBuf {
    let manifest = fs::read(folder.manifests().pop().expect("a backup")).expect("a file");
    let manifest: Value = serde_json::from_slice(&manifest).expect("a manifest");
    let digest = manifest["checkpoint"]["digest"].as_str().expect("a digest");
    folder.store_folder().join("files").join(digest)
}

/// Removes the increments before the newest backup.
async fn prune(
    node: &NodeProcess,
    folder: &BackupFolder,
    keep_last: u64,
    dry_run: bool,
) -> Result<v1::PruneBackupsResponse, Status> {
    let request = v1::PruneBackupsRequest {
        url: folder.url(),
        keep_last,
        keep_within_ms: 0,
        window_ms: 1,
        dry_run,
        accept_replaced: false,
    };
    Ok(node.backups().prune(request).await?.into_inner())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn restore_passes_a_damaged_backup() {
    let folder = BackupFolder::new();
    let url = folder.url();
    let store = store_with_two_backups(&folder).await;
    let middle = append_and_upload(&store.nodes[0], "middle").await;
    let end = append_and_upload(&store.nodes[0], "last").await;
    let events = read_everything(&store.nodes[0]).await.expect("a read");
    drop(store);

    let file = checkpoint_of_newest_backup(&folder);
    let mut contents = fs::read(&file).expect("a file");
    contents[0] ^= 1;
    fs::write(&file, contents).expect("a file");
    check_point(start_empty(None).await, &url, Some(Point::Position(middle)), (&events, middle))
        .await;
    fs::remove_file(&file).expect("a file");
    check_point(start_empty(None).await, &url, None, (&events, end)).await;

    let empty = start_empty(None).await;
    verify(&empty.nodes[0], &url, "").await.expect_err("the backup is damaged");
    fs::remove_file(&increments(&folder)[0]).expect("a file");
    let refused = restore(&empty.nodes[0], &url, "new", None).await.expect_err("no chain is whole");
    assert_eq!(Reason::of(&refused), Some(Reason::BackupDamaged), "{refused}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn standby_and_restore_pass_a_damaged_manifest() {
    let folder = BackupFolder::new();
    let url = folder.url();
    let store = store_with_two_backups(&folder).await;
    let end = append_and_upload(&store.nodes[0], "last").await;
    let events = read_everything(&store.nodes[0]).await.expect("a read");
    drop(store);

    for damaged in
        [checkpoint_of_newest_backup(&folder), folder.manifests().pop().expect("a backup")]
    {
        fs::write(damaged, "damage").expect("a file");
        followed(&start_standby(1, (&url, None), "successor").await.nodes[0], end).await;
    }
    let empty = start_empty(None).await;
    verify(&empty.nodes[0], &url, "").await.expect_err("the backup is damaged");
    check_point(empty, &url, None, (&events, end)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn dry_run_equals_the_prune() {
    let folder = BackupFolder::new();
    let store = store_with_two_backups(&folder).await;
    // The first prune removes only increments, and the second only a backup with its files.
    for keep_last in [2, 1] {
        let objects = [increments(&folder), folder.files()].concat();
        let count_removed = || objects.iter().filter(|path| !path.exists()).count() as u64;
        let planned = prune(&store.nodes[0], &folder, keep_last, true).await.expect("a dry run");
        assert!(planned.removed_files > 0 && count_removed() == 0, "{planned:?}");
        let pruned = prune(&store.nodes[0], &folder, keep_last, false).await.expect("a prune");
        assert_eq!(pruned, planned);
        assert_eq!(count_removed(), planned.removed_files);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn increments_before_a_damaged_backup_stay() {
    let folder = BackupFolder::new();
    let store = store_with_two_backups(&folder).await;
    fs::remove_file(checkpoint_of_newest_backup(&folder)).expect("a file");
    let first = increments(&folder).remove(0);
    for dry_run in [true, false] {
        let refused =
            prune(&store.nodes[0], &folder, 2, dry_run).await.expect_err("a restore needs them");
        assert_eq!(Reason::of(&refused), Some(Reason::BackupDamaged), "{refused}");
    }
    assert!(first.exists());
}
