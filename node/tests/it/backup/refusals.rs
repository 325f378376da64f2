//! Refused backups and restores, which change neither files nor nodes.

use std::fs;

use bytes::Bytes;
use reckon_api::Reason;
use reckon_api::v1::{self, restore_request};
use reckon_node::backup::{Manifest, digest};
use reckon_node::engine::FeatureLevel;
use reckon_node::storage::Checkpoint;
use reckon_testkit::{NodeProcess, Store, reckon, reckon_fails, sorted_entries};
use tonic_types::StatusExt as _;

use super::support::{
    BackupFolder, FREQUENT_SEALS, append, back_up, empty_nodes, flip_last_bit, list,
    read_everything, restore, start_founder, verify,
};

async fn store_with_event() -> Store {
    let store = Store::start_with(1, &FREQUENT_SEALS);
    store.ready().await;
    append(&store.nodes[0], "s").await;
    store
}

/// Whether the volume has no store and no sealed files.
async fn is_empty(node: &NodeProcess) -> bool {
    let status = node.status().await.expect("a status");
    status.cluster_id.is_empty()
        && sorted_entries(&node.data.join("records")).is_empty()
        && sorted_entries(&node.data.join("runs")).is_empty()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn damaged_backup_is_refused_and_not_installed() {
    let target = BackupFolder::new();
    let store = store_with_event().await;
    let id =
        back_up(&store.nodes[0], &target.url()).await.expect("a backup").backup.expect("one").id;
    let expected = read_everything(&store.nodes[0]).await.expect("a read");

    let mut new = empty_nodes(&FREQUENT_SEALS);
    for path in target.files() {
        // A node does not fetch a complete file again, even after a restart. So each round starts with an empty volume.
        start_founder(&mut new).await;
        let whole = fs::read(&path).expect("a file");
        let mut damaged = whole.clone();
        let middle = damaged.len() / 2;
        damaged[middle] ^= 1;
        fs::write(&path, &damaged).expect("damage");
        let refused = verify(&store.nodes[0], &target.url(), &id).await.expect_err("damaged");
        assert_eq!(Reason::of(&refused), Some(Reason::BackupDamaged), "{refused}");
        let digest = path.file_name().expect("a name").to_string_lossy().into_owned();
        assert!(
            refused.message().contains(&digest),
            "the message names the damaged file: {refused}"
        );
        let refused =
            restore(&new.nodes[0], &target.url(), "new", None).await.expect_err("damaged");
        assert_eq!(Reason::of(&refused), Some(Reason::BackupDamaged), "{refused}");
        assert!(is_empty(&new.nodes[0]).await);
        fs::remove_file(&path).expect("the file is removed");
        let refused =
            restore(&new.nodes[0], &target.url(), "new", None).await.expect_err("missing");
        assert_eq!(Reason::of(&refused), Some(Reason::BackupDamaged), "{refused}");
        fs::write(&path, &whole).expect("the file is repaired");
        new.nodes[0].kill();
        fs::remove_dir_all(&new.nodes[0].data).expect("the volume is removed");
    }
    start_founder(&mut new).await;
    for path in target.manifests() {
        let whole = fs::read(&path).expect("a manifest");
        fs::write(&path, [b" ", &*whole].concat()).expect("damage");
        let refused =
            restore(&new.nodes[0], &target.url(), "new", None).await.expect_err("damaged");
        assert_eq!(Reason::of(&refused), Some(Reason::BackupDamaged), "{refused}");
        let listed = list(&store.nodes[0], &target.url()).await.expect("a list");
        assert_eq!((listed.backups.len(), listed.unreadable.len()), (0, 1));
        assert!(is_empty(&new.nodes[0]).await);
        fs::write(&path, &whole).expect("the file is repaired");
    }
    // The same node restores the repaired backup.
    restore(&new.nodes[0], &target.url(), "new", None).await.expect("the backup is complete");
    reckon_testkit::eventually("the restored store shows every event", || async {
        (read_everything(&new.nodes[0]).await.ok()? == expected).then_some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn backup_repairs_what_a_verification_found() {
    let (target, store) = (BackupFolder::new(), store_with_event().await);
    let (node, url) = (&store.nodes[0], target.url());
    let first = back_up(node, &url).await.expect("a backup").backup.expect("one").id;
    back_up(node, &url).await.expect("a backup");
    target.files().iter().for_each(|path| flip_last_bit(path));
    verify(node, &url, "").await.expect_err("damaged");
    let prune = ["backup", "prune", "--to", &url, "--keep-last", "1"];
    for command in [prune.to_vec(), [&prune[..], &["--dry-run"]].concat()] {
        assert!(reckon_fails(node, &command).contains("missing or damaged"));
    }
    back_up(node, &url).await.expect("a backup");
    verify(node, &url, "").await.expect("the files are written again");
    assert!(reckon(node, &prune).contains(&first));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn backup_repairs_the_files_that_it_reuses() {
    let (target, store) = (BackupFolder::new(), store_with_event().await);
    let (node, url) = (&store.nodes[0], target.url());
    back_up(node, &url).await.expect("a backup");
    target.files().iter().for_each(|path| flip_last_bit(path));
    back_up(node, &url).await.expect("a backup");
    verify(node, &url, "").await.expect("the files are written again");
}

/// Changes the only manifest, and gives it the name that fits its new content.
fn replace_manifest(target: &BackupFolder, change: impl FnOnce(&mut Manifest)) {
    let path = target.manifests().remove(0);
    let id = path.file_stem().expect("an id").to_string_lossy().into_owned();
    let written = fs::read(&path).expect("a manifest");
    let mut manifest = Manifest::decode(&id, &written).expect("a manifest");
    change(&mut manifest);
    let (id, object) = manifest.encode();
    fs::write(path.with_file_name(format!("{id}.json")), object).expect("the changed manifest");
    fs::remove_file(&path).expect("the manifest is removed");
}

/// Replaces the checkpoint of a manifest by one with this feature level.
fn set_feature_level(target: &BackupFolder, manifest: &mut Manifest, level: FeatureLevel) {
    let files = target.store_folder().join("files");
    let written = fs::read(files.join(&manifest.checkpoint.digest)).expect("a checkpoint");
    let checkpoint = Checkpoint::decode(&Bytes::from(written)).expect("a checkpoint");
    // The format version of states with a level, and the level. A node cannot read more of an unknown level.
    let state = vec![3, u8::try_from(level.number()).expect("a low level")];
    let newer = Checkpoint { state: state.into(), ..checkpoint }.encode();
    manifest.checkpoint.digest = digest::hex(&digest::of(&newer));
    manifest.checkpoint.bytes = newer.len() as u64;
    fs::write(files.join(&manifest.checkpoint.digest), newer).expect("the newer checkpoint");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn backup_of_newer_feature_level_is_refused() {
    let target = BackupFolder::new();
    let store = store_with_event().await;
    back_up(&store.nodes[0], &target.url()).await.expect("a backup");
    let (known, needed) = (FeatureLevel::NEWEST, FeatureLevel::NEWEST.next());
    replace_manifest(&target, |manifest| set_feature_level(&target, manifest, needed));
    let unverified = verify(&store.nodes[0], &target.url(), "").await.expect_err("too new");
    assert_eq!(Reason::of(&unverified), Some(Reason::FeatureLevel), "{unverified}");

    let mut new = empty_nodes(&FREQUENT_SEALS);
    start_founder(&mut new).await;
    let refused = restore(&new.nodes[0], &target.url(), "new", None).await.expect_err("too new");
    assert_eq!(Reason::of(&refused), Some(Reason::FeatureLevel), "{refused}");
    let values = refused.get_details_error_info().expect("values").metadata;
    assert_eq!((&values["needed"], &values["known"]), (&needed.to_string(), &known.to_string()));
    assert!(is_empty(&new.nodes[0]).await);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn intact_but_unusable_manifest_fails_verification() {
    let store = store_with_event().await;
    let lose_files: fn(&mut Manifest) = |manifest| manifest.files.clear();
    let raise_format: fn(&mut Manifest) = |manifest| manifest.format_version += 1;
    for (change, reason) in
        [(lose_files, Reason::BackupDamaged), (raise_format, Reason::BackupFailed)]
    {
        let target = BackupFolder::new();
        back_up(&store.nodes[0], &target.url()).await.expect("a backup");
        replace_manifest(&target, change);
        let refused = verify(&store.nodes[0], &target.url(), "").await.expect_err("unusable");
        assert_eq!(Reason::of(&refused), Some(reason), "{refused}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn backup_folder_of_another_store_is_refused() {
    let target = BackupFolder::new();
    let store = store_with_event().await;
    back_up(&store.nodes[0], &target.url()).await.expect("a backup");
    let owner = target.store_folder().join("owner.json");
    fs::write(&owner, r#"{"cluster_id":"other-store"}"#).expect("another owner");
    let before = (target.files(), target.manifests(), fs::read(&owner).expect("the owner"));
    append(&store.nodes[0], "s").await;
    let refused =
        back_up(&store.nodes[0], &target.url()).await.expect_err("the folder has another owner");
    assert_eq!(Reason::of(&refused), Some(Reason::BackupForeign), "{refused}");
    let request = v1::PruneBackupsRequest {
        url: target.url(),
        keep_last: 1,
        ..v1::PruneBackupsRequest::default()
    };
    let refused =
        store.nodes[0].backups().prune(request).await.expect_err("the folder has another owner");
    assert_eq!(Reason::of(&refused), Some(Reason::BackupForeign), "{refused}");
    let after = (target.files(), target.manifests(), fs::read(&owner).expect("the owner"));
    assert!(before == after, "no file changes");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn invalid_backup_requests_are_refused() {
    let target = BackupFolder::new();
    let store = store_with_event().await;
    let node = &store.nodes[0];
    let own_folder = format!("file://{}/records", node.data.display());
    for url in
        ["", "nonsense", "ftp://a/b", "memory:///a", "s3://a/b?x=y", "s3://u:p@a/b", &own_folder]
    {
        let refused = back_up(node, url).await.expect_err(url);
        assert_eq!(Reason::of(&refused), Some(Reason::InvalidArgument), "{url}: {refused}");
    }
    let refused = verify(node, &target.url(), "../../x").await.expect_err("no id");
    assert_eq!(Reason::of(&refused), Some(Reason::InvalidArgument), "{refused}");
    let refused = verify(node, &target.url(), "").await.expect_err("no backup");
    assert_eq!(Reason::of(&refused), Some(Reason::BackupNotFound), "{refused}");
    let request =
        v1::PruneBackupsRequest { url: target.url(), ..v1::PruneBackupsRequest::default() };
    let refused = node.backups().prune(request).await.expect_err("no rule");
    assert_eq!(Reason::of(&refused), Some(Reason::InvalidArgument), "{refused}");

    let mut new = empty_nodes(&FREQUENT_SEALS);
    start_founder(&mut new).await;
    let refused = restore(&new.nodes[0], &target.url(), "new", None).await.expect_err("no backup");
    assert_eq!(Reason::of(&refused), Some(Reason::BackupNotFound), "{refused}");
    let refused = back_up(&new.nodes[0], &target.url()).await.expect_err("no store");
    assert_eq!(Reason::of(&refused), Some(Reason::NotInitialised), "{refused}");
    back_up(node, &target.url()).await.expect("a backup");
    for point in [restore_request::Point::Position(1), restore_request::Point::TimeUs(1)] {
        let url = target.url();
        let refused = restore(&new.nodes[0], &url, "new", Some(point)).await;
        let refused = refused.expect_err("all backups are later");
        assert_eq!(Reason::of(&refused), Some(Reason::BackupNotFound), "{refused}");
    }
    let own = node.status().await.expect("a status").cluster_id;
    let refused = restore(&new.nodes[0], &target.url(), &own, None)
        .await
        .expect_err("the id of the original store");
    assert_eq!(Reason::of(&refused), Some(Reason::InvalidArgument), "{refused}");
    assert!(is_empty(&new.nodes[0]).await);
    let at = restore_request::Point::TimeUs(u64::MAX);
    restore(&new.nodes[0], &target.url(), "new", Some(at)).await.expect("all backups are older");
}
