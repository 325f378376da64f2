//! The continuous backup: increments, the points that they restore, and faults of their location.

use std::fs;
use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use http::StatusCode;
use reckon_api::Reason;
use reckon_api::v1::restore_request::Point;
use reckon_testkit::{NodeProcess, RequestFault, S3Server, eventually, reckon};

use super::support::{
    BackupFolder, append, append_large_file, back_up, flip_last_bit, list, read_everything,
    restore, verify,
};
use super::uploads::{
    append_and_upload, check_point, increments, prepare, start, start_empty, uploaded,
    wait_for_status,
};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn followers_report_a_leader_without_the_setting() {
    let folder = BackupFolder::new();
    let mut store = prepare(3, &folder.url());
    store.nodes[0].set("backup.continuous_url=");
    store.nodes.iter_mut().for_each(NodeProcess::start);
    store.at_newest_level().await;
    let (plain, other) = (&store.nodes[0], &store.nodes[1]);
    let id = plain.status().await.expect("a status").node_id.to_string();
    reckon(plain, &["transfer-leader", "--to", &id]);
    append(plain, "unsent").await;
    wait_for_status(other, |it| it.error.contains("lacks backup.continuous_url") && it.lag_ms > 0)
        .await;
    reckon(plain, &["transfer-leader"]);
    uploaded(&store.nodes[store.ready().await]).await;
    eventually("the followers report no lag", || async {
        let status = store.nodes[1].status().await.ok()?.continuous_backup;
        status.is_none_or(|it| it.error.is_empty()).then_some(())
    })
    .await;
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
    server.delay(http::Method::PUT);
    append(node, "first").await;
    server.wait_for_delayed_request().await;
    append(node, "while the bucket hangs").await;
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
async fn increments_are_signed_once_a_checksum_fails() {
    let Some(server) = S3Server::start().await else { return };
    let mut store = prepare(1, &S3Server::url());
    server.configure(&mut store.nodes[0]);
    // One increment then has the whole large file, in several parts.
    store.nodes[0].set("backup.continuous_interval_ms=60000");
    start(&mut store).await;
    let node = &store.nodes[0];
    let writes = count_increment_writes(&server, None);
    append_large_file(node).await;
    uploaded(node).await;
    assert!(matches!(writes(), (0, 2..)), "{:?}", writes());

    let writes = count_increment_writes(&server, Some(RequestFault::Damage));
    append(node, "damaged on its way").await;
    node.write_checkpoint().await;
    let end = uploaded(node).await;
    assert!(matches!(writes(), (1.., 1..)), "{:?}", writes());
    assert_eq!(verify(node, &S3Server::url(), "").await.expect("a verification").position, end);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "a check before a release"]
async fn old_minio_gets_only_signed_increments() {
    let Some(server) = S3Server::start_old().await else { return };
    let mut store = prepare(1, &S3Server::url());
    server.configure(&mut store.nodes[0]);
    let writes = count_increment_writes(&server, None);
    start(&mut store).await;
    append_and_upload(&store.nodes[0], "signed").await;
    assert!(matches!(writes(), (1.., 0)), "{:?}", writes());
}

/// Counts the writes without and with a checksum, and gives the latter a fault.
fn count_increment_writes(
    server: &S3Server,
    fault: Option<RequestFault>,
) -> impl Fn() -> (usize, usize) + use<> {
    let counts = Arc::<[AtomicUsize; 2]>::default();
    let counted = Arc::clone(&counts);
    server.inject(move |request| {
        let has_checksum = request.headers.contains_key("x-amz-checksum-crc64nvme");
        if request.method == http::Method::PUT && request.uri.path().contains("/increments/") {
            counted[usize::from(has_checksum)].fetch_add(1, Ordering::SeqCst);
        }
        fault.filter(|_| has_checksum)
    });
    move || counts.each_ref().map(|count| count.load(Ordering::SeqCst)).into()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn waiting_seals_share_an_increment() {
    let Some(server) = S3Server::start().await else { return };
    let mut store = prepare(1, &S3Server::url());
    server.configure(&mut store.nodes[0]);
    store.nodes[0].set("backup.continuous_interval_ms=60000");
    start(&mut store).await;
    let node = &store.nodes[0];
    server.delay(http::Method::PUT);
    for _ in 0..5 {
        append(node, "waiting").await;
        node.write_checkpoint().await;
        server.wait_for_delayed_request().await;
    }
    server.release();
    let (end, events) = (uploaded(node).await, read_everything(node).await.expect("a read"));
    let listed = list(node, &S3Server::url()).await.expect("a list").backups.remove(0);
    // The last seal may reach the queue after the release.
    assert!(listed.increments.as_ref().is_some_and(|it| it.count <= 3), "{listed:?}");
    check_point(start_empty(Some(&server)).await, &S3Server::url(), None, (&events, end)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn failed_verification_causes_a_backup() {
    let folder = BackupFolder::new();
    let (url, mut store) = (folder.url(), prepare(1, &folder.url()));
    start(&mut store).await;
    let node = &store.nodes[0];
    append_and_upload(node, "a").await;
    let damaged = increments(&folder).pop().expect("an increment");
    append_and_upload(node, "b").await;
    fs::write(damaged, "damaged").expect("a file");
    verify(node, &url, "").await.expect_err("the chain is damaged");
    let end = append_and_upload(node, "c").await;
    assert_eq!(verify(node, &url, "").await.expect("a verification").position, end);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leader_finds_damage_without_a_verification() {
    for is_in_increment in [false, true] {
        let folder = BackupFolder::new();
        let mut store = prepare(1, &folder.url());
        start(&mut store).await;
        let node = &mut store.nodes[0];
        append_and_upload(node, "a").await;
        let first = increments(&folder).pop().expect("an increment");
        append_and_upload(node, "b").await;
        node.terminate();
        let damaged = if is_in_increment { vec![first] } else { folder.files() };
        for path in &damaged {
            flip_last_bit(path);
        }
        start(&mut store).await;
        let node = &store.nodes[0];
        eventually("the leader has made a second backup", || async {
            append(node, "later").await;
            (folder.manifests().len() > 1).then_some(())
        })
        .await;
        uploaded(node).await;
        verify(node, &folder.url(), "").await.expect("the newest point is intact");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn last_events_are_uploaded_if_followers_stop_first() {
    let folder = BackupFolder::new();
    let mut store = prepare(3, &folder.url());
    store.nodes.iter_mut().for_each(|node| node.set("backup.continuous_interval_ms=1500"));
    let leader = start(&mut store).await;
    assert!(store.nodes[(leader + 1) % 3].terminate());
    append_and_upload(&store.nodes[leader], "begins an interval").await;
    append(&store.nodes[leader], "last").await;
    let end = store.nodes[leader].status().await.expect("a status").next_position;
    assert!(store.nodes[(leader + 2) % 3].terminate());
    assert!(store.nodes[leader].terminate());
    let verified = verify(&start_empty(None).await.nodes[0], &folder.url(), "").await;
    assert_eq!(verified.expect("a verification").position, end);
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
    check_rollback(0).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rollback_is_detected_without_remembered_seals() {
    check_rollback(8).await;
}

/// The store makes so many seals, and restarts, before it reaches its location again.
async fn check_rollback(hidden_seals: usize) {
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
    if hidden_seals > 0 {
        store.nodes[0].set("backup.continuous_url=");
        store.nodes[0].start();
        store.ready().await;
        for _ in 0..hidden_seals {
            append(&store.nodes[0], "other").await;
            store.nodes[0].write_checkpoint().await;
        }
        store.nodes[0].kill();
        store.nodes[0].set(&format!("backup.continuous_url={url}"));
    }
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
