//! Locations that lack an ability: conditional writes, reads, deletions, or the removal of old versions.

use std::sync::atomic::{AtomicBool, Ordering};

use http::{Method, StatusCode};
use reckon_api::{Reason, v1};
use reckon_testkit::{
    RequestFault, S3Server, Store, copy_folder, eventually, reckon, reckon_fails,
};
use tokio::sync::watch;
use tonic::Status;

use super::cycle::{Bucket, Location};
use super::support::back_up;

async fn start_with_backup(server: &S3Server) -> (Location, Store) {
    let location = Location::in_minio(server, Bucket::Plain);
    let store = location.start_store().await;
    back_up(&store.nodes[0], &location.url).await.expect("a backup");
    (location, store)
}

/// A server that ignores conditions would accept any write, so a refused backup must send none.
pub async fn check_lock_and_owner(server: &S3Server) {
    let (Location { url, .. }, mut store) = start_with_backup(server).await;
    let cluster_id = store.nodes[0].status().await.expect("a status").cluster_id;
    let renew_lock = |renewals: u64| {
        let claim =
            format!(r#"{{"volume_id":"v","nonce":"n","work":"prune","renewals":{renewals}}}"#);
        server.write_object(&format!("{cluster_id}/lock.json"), &claim);
    };
    renew_lock(0);
    let (log, mut requests) = watch::channel(Vec::new());
    server.inject(move |request| {
        log.send_modify(|log| log.push(format!("{} {}", request.method, request.uri)));
        None
    });
    let renewing = async {
        let reads_lock = |it: &&String| it.starts_with("GET") && it.ends_with("lock.json");
        requests.wait_for(|log| log.iter().filter(reads_lock).count() > 1).await.expect("a log");
        renew_lock(1);
    };
    let (busy, ()) = tokio::join!(back_up(&store.nodes[0], &url), renewing);
    assert_eq!(Reason::of(&busy.expect_err("the lock is held")), Some(Reason::BackupBusy));

    let node = &mut store.nodes[0];
    node.kill();
    let original = node.data.with_extension("original");
    std::fs::rename(&node.data, &original).expect("a new name");
    copy_folder(&original, &node.data);
    node.start();
    store.ready().await;
    let refused = back_up(&store.nodes[0], &url).await.expect_err("the store is a copy");
    assert_eq!(Reason::of(&refused), Some(Reason::BackupForeign), "{refused}");
    assert_eq!(requests.borrow().iter().find(|request| request.starts_with("PUT")), None);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn held_lock_and_owner_are_never_overwritten() {
    let Some(server) = S3Server::start().await else { return };
    check_lock_and_owner(&server).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unreadable_files_fail_backup_verification_and_prune() {
    let Some(server) = S3Server::start().await else { return };
    let (Location { url, .. }, store) = start_with_backup(&server).await;
    back_up(&store.nodes[0], &url).await.expect("a backup");
    server.deny(&["s3:GetObject"], "*/files/*");
    for command in ["create", "verify"] {
        let error =
            reckon_fails(&store.nodes[0], &["backup", command, "--verify-sizes", "--to", &url]);
        assert!(error.contains("cannot be read"), "{error}");
    }
    let request = v1::PruneBackupsRequest { url, keep_last: 1, ..Default::default() };
    let error = store.nodes[0].backups().prune(request).await.expect_err("no file is readable");
    assert!(error.message().contains("cannot be read"), "{error}");
    assert_eq!(server.manifests().len(), 2);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn backup_replaces_files_in_cold_storage() {
    let Some(server) = S3Server::start().await else { return };
    let (location, store) = start_with_backup(&server).await;
    let cold: Vec<_> =
        server.files().into_iter().map(|file| (file, AtomicBool::new(true))).collect();
    server.inject(move |request| {
        let name = request.uri.path().rsplit_once("/files/")?.1;
        let (_, is_cold) = cold.iter().find(|(file, _)| file.ends_with(name))?;
        let was_cold = is_cold.fetch_and(request.method != Method::PUT, Ordering::Relaxed);
        (was_cold && request.method == Method::GET)
            .then_some(RequestFault::Answer(StatusCode::FORBIDDEN))
    });
    reckon_fails(&store.nodes[0], &["backup", "verify", "--to", &location.url]);
    back_up(&store.nodes[0], &location.url).await.expect("a backup");
    location.restore_and_compare(&store.nodes[0]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn restore_needs_no_right_to_write() {
    let Some(server) = S3Server::start().await else { return };
    let (location, store) = start_with_backup(&server).await;
    server.deny(&["s3:PutObject", "s3:DeleteObject"], "*");
    reckon(&store.nodes[0], &["backup", "verify", "--to", &location.url]);
    location.restore_and_compare(&store.nodes[0]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn prune_without_right_is_not_retried() {
    let Some(server) = S3Server::start().await else { return };
    let (Location { url, .. }, store) = start_with_backup(&server).await;
    server.deny(&["s3:PutObject"], "*");
    let prune = ["backup", "prune", "--to", &url, "--keep-last", "1", "--output", "json"];
    let refusal = reckon_fails(&store.nodes[0], &prune);
    assert!(refusal.contains(r#""retryable":false,"exit_code":1"#), "{refusal}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn first_backup_reports_missing_right_to_delete() {
    let Some(server) = S3Server::start().await else { return };
    server.deny(&["s3:DeleteObject"], "*");
    let store = Location::in_minio(&server, Bucket::Plain).start_store().await;
    let error = back_up(&store.nodes[0], &S3Server::url()).await.expect_err("the lock stays");
    assert!(error.message().contains("lock.json cannot be removed"), "{error}");
    assert_eq!(server.manifests().len(), 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn ignored_deletions_fail_backups_and_erasures() {
    let Some(server) = S3Server::start().await else { return };
    let (Location { url, .. }, store) = start_with_backup(&server).await;
    server.inject(|it| {
        (it.method == Method::DELETE).then_some(RequestFault::Answer(StatusCode::NOT_FOUND))
    });
    let node = &store.nodes[0];
    let names_cause = |error: Status| error.message().contains("still exists after its deletion");
    for lock in ["new", "left over"] {
        assert!(back_up(node, &url).await.is_err_and(names_cause), "the lock is {lock}");
    }
    eventually("the erasure names the page that stays", || async {
        let target = Some(v1::erase_request::Target::Key("user-1".to_owned()));
        let erased =
            node.streams().erase(v1::EraseRequest { target, accept_uncovered: false }).await;
        names_cause(erased.expect_err("the erasure is incomplete")).then_some(())
    })
    .await;
    server.release();
    back_up(node, &url).await.expect("a backup");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn backups_work_without_bulk_deletion_and_head() {
    let Some(server) = S3Server::start().await else { return };
    server.inject(|request| {
        let is_bulk = request.uri.query().is_some_and(|query| query.starts_with("delete"));
        (is_bulk || request.method == Method::HEAD)
            .then_some(RequestFault::Answer(StatusCode::FORBIDDEN))
    });
    let (location, store) = start_with_backup(&server).await;
    back_up(&store.nodes[0], &location.url).await.expect("a second backup");
    location.erase_first_user(&store).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn erasure_reports_versioning_enabled_after_backup() {
    let Some(server) = S3Server::start().await else { return };
    let (_, store) = start_with_backup(&server).await;
    Location::in_minio(&server, Bucket::Versioned).erase_first_user(&store).await;
}
