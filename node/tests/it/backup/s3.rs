//! Backups to an S3 server.

use reckon_api::{Reason, v1};
use reckon_testkit::{RequestFault, S3Server, Store, eventually};

use super::support::{
    FREQUENT_SEALS, add_replicas, append, append_large_file, back_up, empty_nodes,
    expect_events_on_all_nodes, list, read_everything, restore, start_founder, verify,
    wait_for_answer,
};

/// Starts one node with access to the server, and appends some events.
async fn store_with_event(server: &S3Server, settings: &[&str]) -> Store {
    let mut store = Store::prepare(1, 1, settings);
    server.configure(&mut store.nodes[0]);
    store.nodes[0].start();
    store.ready().await;
    append(&store.nodes[0], "s").await;
    store
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn store_is_restored_from_multipart_s3_backup() {
    let Some(server) = S3Server::start().await else { return };
    // Only the test seals, so that one record file is larger than a part of a multipart upload.
    let settings = ["storage.checkpoint_interval_ms=86400000"];
    let store = store_with_event(&server, &settings).await;
    let node = &store.nodes[0];
    append_large_file(node).await;
    let backup =
        back_up(node, &S3Server::url()).await.expect("a backup").backup.expect("its description");
    assert!(backup.bytes > 20 << 20, "{backup:?}");
    verify(node, &S3Server::url(), &backup.id).await.expect("the backup is complete");
    let again = back_up(node, &S3Server::url()).await.expect("another");
    assert!(again.uploaded_bytes < 1 << 20, "existing files are not uploaded again: {again:?}");
    let request = v1::PruneBackupsRequest {
        url: S3Server::url(),
        keep_last: 1,
        ..v1::PruneBackupsRequest::default()
    };
    let pruned = node.backups().prune(request).await.expect("a prune").into_inner();
    assert_eq!(pruned.removed.len(), 1, "{pruned:?}");
    let before = read_everything(node).await.expect("a read");
    let log = node.data.with_extension("log");
    drop(store);
    if let Ok(log) = std::fs::read_to_string(log) {
        assert!(!log.contains(S3Server::secret()), "the log has no credentials");
    }

    let mut new = empty_nodes(&settings);
    server.configure(&mut new.nodes[0]);
    start_founder(&mut new).await;
    let restored = restore(&new.nodes[0], &S3Server::url(), "new", None).await.expect("restored");
    assert_eq!(restored.position, backup.position);
    add_replicas(&mut new).await;
    expect_events_on_all_nodes(&new, &before).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn backup_sends_sha256_checksums_when_configured() {
    let Some(server) = S3Server::start().await else { return };
    // Amazon S3 does this for a bucket with an object lock.
    server.inject(|request| {
        let has_checksum = request.headers.contains_key("x-amz-checksum-sha256");
        (request.method == http::Method::PUT && !has_checksum)
            .then_some(RequestFault::Answer(http::StatusCode::BAD_REQUEST))
    });
    let mut store = store_with_event(&server, &FREQUENT_SEALS).await;
    let url = S3Server::url();
    back_up(&store.nodes[0], &url).await.expect_err("the bucket requires checksums");

    store.nodes[0].kill();
    store.nodes[0].set_variable("AWS_CHECKSUM_ALGORITHM", "sha256");
    store.nodes[0].start();
    store.ready().await;
    // The server compares each checksum with the object.
    let backup = back_up(&store.nodes[0], &url).await.expect("a backup").backup.expect("one");
    verify(&store.nodes[0], &url, &backup.id).await.expect("the backup is complete");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn interrupted_backup_leaves_no_manifest() {
    let Some(server) = S3Server::start().await else { return };
    let mut store = store_with_event(&server, &FREQUENT_SEALS).await;
    let url = S3Server::url();

    // The client cancels the request.
    server.delay(http::Method::PUT);
    let request = v1::CreateBackupRequest { url: url.clone(), ..Default::default() };
    let messages =
        store.nodes[0].backups().create(request).await.expect("the request starts").into_inner();
    server.wait_for_delayed_request().await;
    let busy = back_up(&store.nodes[0], &url).await.expect_err("another backup is in progress");
    assert_eq!(Reason::of(&busy), Some(Reason::BackupBusy), "{busy}");
    drop(messages);
    server.release();
    eventually("the backup has ended", || async { list(&store.nodes[0], &url).await.ok() }).await;
    assert!(server.manifests().is_empty());

    // The node is killed.
    append(&store.nodes[0], "s").await;
    server.delay(http::Method::PUT);
    let request = v1::CreateBackupRequest { url: url.clone(), ..Default::default() };
    let messages =
        store.nodes[0].backups().create(request).await.expect("the request starts").into_inner();
    server.wait_for_delayed_request().await;
    store.nodes[0].kill();
    drop(messages);
    server.release();
    assert!(server.manifests().is_empty());

    // The next backup is complete.
    store.nodes[0].start();
    store.ready().await;
    let backup = back_up(&store.nodes[0], &url).await.expect("a backup").backup.expect("one");
    assert_eq!(backup.events, 40);
    verify(&store.nodes[0], &url, &backup.id).await.expect("the backup is complete");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn interrupted_restore_can_be_repeated() {
    let Some(server) = S3Server::start().await else { return };
    let store = store_with_event(&server, &FREQUENT_SEALS).await;
    let url = S3Server::url();
    back_up(&store.nodes[0], &url).await.expect("a backup");
    let before = read_everything(&store.nodes[0]).await.expect("a read");

    let mut new = empty_nodes(&FREQUENT_SEALS);
    server.configure(&mut new.nodes[0]);
    start_founder(&mut new).await;
    for is_killed in [false, true] {
        server.delay(http::Method::GET);
        let request = v1::RestoreRequest {
            url: url.clone(),
            cluster_id: "new".to_owned(),
            volume_id: new.nodes[0].status().await.expect("a status").volume_id,
            activate: true,
            ..v1::RestoreRequest::default()
        };
        let messages =
            new.nodes[0].backups().restore(request).await.expect("the request starts").into_inner();
        server.wait_for_delayed_request().await;
        if is_killed {
            new.nodes[0].kill();
        }
        drop(messages);
        server.release();
        if is_killed {
            new.nodes[0].start();
            wait_for_answer(&new.nodes[0]).await;
        }
        eventually("the restore has ended", || async { list(&new.nodes[0], &url).await.ok() })
            .await;
        assert!(new.nodes[0].status().await.expect("a status").cluster_id.is_empty());
    }
    restore(&new.nodes[0], &url, "new", None).await.expect("the restore is repeated");
    add_replicas(&mut new).await;
    expect_events_on_all_nodes(&new, &before).await;
}
