//! Exactly one store serves after a promotion, and the successor takes over the duties of its source.

use std::fs;

use http::{Method, StatusCode};
use reckon_api::{Reason, v1};
use reckon_testkit::{
    NodeProcess, RequestFault, S3Server, Store, command_line, copy_folder, eventually, reckon,
    reckon_fails, reckon_notices, sorted_entries,
};

use super::standby::{PROMOTE, request_promotion, wait_until_closed};
use super::support::{BackupFolder, append, back_up, read_everything, wait_for_answer};
use super::uploads::{
    QUIET_TIME_VARIABLE, SHORT_QUIET_TIME_MS, append_and_upload, followed, loss_nonce, prepare,
    start, start_following, uploaded, wait_for_standby, wait_for_status,
};

/// A source and its standby, which soon offers a loss. Both have their archives at the location.
async fn start_pair(url: &str, server: Option<&S3Server>) -> [Store; 2] {
    let [mut source, mut standby] = [prepare(1, url), prepare(1, "")];
    for store in [&mut source, &mut standby] {
        store.nodes[0].set(&format!("archive.url={url}"));
    }
    server.inspect(|server| server.configure(&mut source.nodes[0]));
    start(&mut source).await;
    standby.nodes[0].set_variable(QUIET_TIME_VARIABLE, SHORT_QUIET_TIME_MS);
    let standby = start_following(standby, (url, server), "successor").await;
    followed(&standby.nodes[0], append_and_upload(&source.nodes[0], "kept").await).await;
    [source, standby]
}

async fn switch_to(standby: &Store) {
    request_promotion(&standby.nodes[0], true).await;
    standby.ready().await;
}

fn refuse_increments(server: &S3Server) {
    server.inject(|request| {
        let is_upload =
            request.method == Method::PUT && request.uri.path().contains("/increments/");
        is_upload.then_some(RequestFault::Answer(StatusCode::FORBIDDEN))
    });
}

async fn expect_successor(node: &NodeProcess) {
    wait_until_closed(node).await;
    eventually("the refusal names the successor", || async {
        let refusal = read_everything(node).await.expect_err("the store is closed");
        refusal.message().ends_with("use the store successor").then_some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn source_serves_until_it_can_upload() {
    let Some(server) = S3Server::start().await else { return };
    let [source, standby] = start_pair(&S3Server::url(), Some(&server)).await;
    let (old, new) = (&source.nodes[0], &standby.nodes[0]);
    // The source is idle, so only its rehearsal can find this.
    refuse_increments(&server);
    request_promotion(new, true).await;
    wait_for_status(old, |it| it.error.contains("403")).await;
    wait_for_standby(new, |it| it.promotion.as_ref().is_some_and(|it| !it.loss_nonce.is_empty()))
        .await;
    append(old, "meanwhile").await;
    let events = read_everything(old).await.expect("a read");

    server.release();
    standby.ready().await;
    assert!(read_everything(new).await.expect("a read") == events);
    expect_successor(old).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn follower_of_closed_store_logs_the_successor() {
    let folder = BackupFolder::new();
    let [source, standby] = start_pair(&folder.url(), None).await;
    switch_to(&standby).await;
    expect_successor(&source.nodes[0]).await;
    let log = tempfile::NamedTempFile::new().expect("a file");
    let _following = tokio::process::Command::new(command_line())
        .args(["read-all", "--follow", "--endpoint", &source.nodes[0].endpoint()])
        .stderr(log.reopen().expect("a file"))
        .kill_on_drop(true)
        .spawn()
        .expect("the command line starts");
    eventually("the log names the successor", || async {
        fs::read_to_string(log.path()).ok()?.contains("use the store successor").then_some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn closed_store_passes_backups_to_its_successor() {
    let folder = BackupFolder::new();
    let url = folder.url();
    let [source, standby] = start_pair(&url, None).await;
    let old = &source.nodes[0];
    let old_id = old.status().await.expect("a status").cluster_id;
    switch_to(&standby).await;
    expect_successor(old).await;
    assert!(reckon_fails(old, &["check"]).contains("a standby has replaced it"));
    for command in [&["create"][..], &["list"], &["verify"], &["prune", "--keep-last", "1"]] {
        let command = [&["backup"], command, &["--to", &url, "--timeout", "1s"]].concat();
        assert!(reckon_fails(old, &command).contains("use the store successor"), "{command:?}");
    }

    let create = ["backup", "create", "--to", &url, "--output", "json"];
    let made = reckon(old, &[&create[..], &["--endpoint", &standby.nodes[0].endpoint()]].concat());
    assert!(made.contains(r#""cluster_id":"successor""#), "{made}");
    assert!(reckon(old, &[&create[..], &["--accept-replaced"]].concat()).contains(&old_id));
    reckon(old, &["backup", "verify", "--to", &url, "--cluster-id", &old_id]);

    let plan = ["restore", "--from", &url, "--from-cluster-id", &old_id, "--dry-run"];
    assert!(reckon_fails(old, &plan).contains("later events are only in its backups"));
    reckon(old, &[&plan[..], &["--accept-incomplete"]].concat());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tidying_spares_lost_events_until_told() {
    let Some(server) = S3Server::start().await else { return };
    let url = S3Server::url();
    let [source, standby] = start_pair(&url, Some(&server)).await;
    let (old, new) = (&source.nodes[0], &standby.nodes[0]);
    reckon(old, &["key", "encrypt", "--prefix", "user-"]);
    followed(new, append_and_upload(old, "user-1").await).await;
    refuse_increments(&server);
    let last = append(old, "user-lost").await.last_position;
    let offer = reckon_fails(new, &PROMOTE);
    reckon(new, &["standby", "promote", "--approve-loss", loss_nonce(&offer)]);
    expect_successor(old).await;
    reckon(new, &["erase", "--stream", "user-1", "--yes"]);

    server.release();
    uploaded(old).await;
    back_up(new, &url).await.expect("a backup");
    let refusal = reckon_fails(new, &["backup", "tidy", "--to", &url]);
    assert!(refusal.contains(&format!("to {last}, which the promotion has lost")), "{refusal}");
    reckon(new, &["backup", "tidy", "--to", &url, "--discard-lost-events"]);
    let refusal = back_up(old, &url).await.expect_err("the location is tidied");
    assert!(refusal.message().contains("successor has replaced"), "{refusal}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn erasure_reaches_backups_of_the_predecessor() {
    let folder = BackupFolder::new();
    let url = folder.url();
    let [source, standby] = start_pair(&url, None).await;
    let (old, new) = (&source.nodes[0], &standby.nodes[0]);
    let old_id = old.status().await.expect("a status").cluster_id;
    reckon(old, &["key", "encrypt", "--prefix", "user-"]);
    for stream in ["user-1", "user-2", "user-3"] {
        append_and_upload(old, stream).await;
    }
    let other = BackupFolder::new();
    back_up(old, &other.url()).await.expect("a backup");
    switch_to(&standby).await;
    reckon(new, &["erase", "--stream", "user-1", "--yes"]);
    for url in [&url, &other.url()] {
        assert_erased_in_backup(url, &old_id, &["user-1"], "user-2").await;
    }
    back_up(new, &url).await.expect("a backup");
    reckon(new, &["erase", "--stream", "user-2", "--yes"]);
    assert_erased_in_backup(&url, &old_id, &["user-1", "user-2"], "user-3").await;
}

/// The reason for which one call to erase `user-1` fails.
async fn refusal_of_erasure(node: &NodeProcess) -> Option<Reason> {
    let target = Some(v1::erase_request::Target::Key("user-1".to_owned()));
    let answer = node.streams().erase(v1::EraseRequest { target, accept_uncovered: false }).await;
    Reason::of(&answer.expect_err("the erasure fails"))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn versions_of_the_predecessor_fail_an_erasure() {
    let Some(server) = S3Server::start().await else { return };
    server.administer("version enable BUCKET");
    let [source, standby] = start_pair(&S3Server::url(), Some(&server)).await;
    reckon(&source.nodes[0], &["key", "encrypt", "--prefix", "user-"]);
    append_and_upload(&source.nodes[0], "user-1").await;
    switch_to(&standby).await;
    let refusal = reckon_fails(&standby.nodes[0], &["erase", "--stream", "user-1", "--yes"]);
    assert!(refusal.contains("old versions"), "{refusal}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn predecessor_does_not_hide_a_missing_folder() {
    let folder = BackupFolder::new();
    let url = folder.url();
    let [source, standby] = start_pair(&url, None).await;
    let (old, new) = (&source.nodes[0], &standby.nodes[0]);
    let own_folder = folder.store_folder().with_file_name("successor");
    reckon(old, &["key", "encrypt", "--prefix", "user-"]);
    append_and_upload(old, "user-1").await;
    switch_to(&standby).await;
    back_up(new, &url).await.expect("a backup");

    let moved = new.data.with_extension("moved");
    fs::rename(&own_folder, &moved).expect("a new name");
    assert_eq!(refusal_of_erasure(new).await, Some(Reason::ErasureIncomplete));
    let refusal = back_up(new, &url).await.expect_err("the folder is missing");
    assert_eq!(Reason::of(&refusal), Some(Reason::BackupNotFound), "{refusal}");

    fs::rename(&moved, &own_folder).expect("the old name");
    reckon(new, &["erase", "--stream", "user-1", "--yes"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn continuous_url_is_inherited_before_its_backup() {
    let [followed_folder, other] = [BackupFolder::new(), BackupFolder::new()];
    let url = followed_folder.url();
    let mut source = prepare(1, &url);
    start(&mut source).await;
    let old = &source.nodes[0];
    let old_id = old.status().await.expect("a status").cluster_id;
    reckon(old, &["key", "encrypt", "--prefix", "user-"]);
    append(old, "kept").await;
    append_and_upload(old, "user-1").await;
    back_up(old, &other.url()).await.expect("a backup");
    // The first backup of the successor fails at this owner.
    let own_folder = other.store_folder().with_file_name("successor");
    fs::create_dir(&own_folder).expect("a folder");
    fs::write(own_folder.join("owner.json"), "damaged").expect("a file");
    let standby = start_following(prepare(1, &other.url()), (&url, None), "successor").await;
    let new = &standby.nodes[0];
    followed(new, append_and_upload(old, "user-2").await).await;
    switch_to(&standby).await;
    let status = reckon(new, &["key", "status"]);
    assert!(status.contains(&other.url()), "{status}");

    fs::remove_file(own_folder.join("owner.json")).expect("a file");
    reckon(new, &["erase", "--stream", "user-1", "--yes"]);
    assert_erased_in_backup(&other.url(), &old_id, &["user-1"], "kept").await;
}

async fn assert_erased_in_backup(url: &str, old_id: &str, erased: &[&str], kept: &str) {
    let mut restored = prepare(1, "");
    let node = &mut restored.nodes[0];
    node.set("formation.mode=operator");
    node.start();
    wait_for_answer(node).await;
    let restore = format!(
        "restore --from {url} --from-cluster-id {old_id} --cluster-id third --activate --accept-incomplete"
    );
    reckon(node, &restore.split(' ').collect::<Vec<_>>());
    for stream in erased {
        assert!(reckon(node, &["read", stream]).contains("(erased)"), "{stream}");
    }
    assert!(!reckon(node, &["read", kept]).contains("(erased)"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn copy_of_source_closes_after_any_tidying() {
    let folder = BackupFolder::new();
    let url = folder.url();
    let [mut source, standby] = start_pair(&url, None).await;
    let old_folder = folder.store_folder();
    reckon(&source.nodes[0], &["key", "encrypt", "--prefix", "user-"]);
    append_and_upload(&source.nodes[0], "user-1").await;
    let saved = source.nodes[0].data.with_extension("saved");
    assert!(source.nodes[0].terminate());
    copy_folder(&source.nodes[0].data, &saved);
    start(&mut source).await;
    switch_to(&standby).await;

    let (old, new) = (&mut source.nodes[0], &standby.nodes[0]);
    let tidy = ["backup", "tidy", "--to", &url, "--output", "json"];
    assert!(reckon_fails(new, &tidy).contains("a backup of its own"));
    back_up(new, &url).await.expect("a backup");
    assert!(
        reckon_fails(new, &[&tidy[..], &["--cluster-id", "successor"]].concat())
            .contains("no promotion")
    );
    for file in sorted_entries(&old_folder.with_file_name("successor").join("files")) {
        let mut contents = fs::read(&file).expect("a file");
        contents[0] ^= 1;
        fs::write(file, contents).expect("damage");
    }
    assert!(reckon_fails(new, &tidy).contains("BACKUP_DAMAGED"));
    back_up(new, &url).await.expect("a backup that repairs the files");
    assert_eq!(reckon(new, &[&tidy[..], &["--dry-run"]].concat()), reckon(new, &tidy));
    // After a start, a node writes all missing pages of its keys.
    old.kill();
    old.start();
    eventually("the source has examined the location", || async {
        let v1::StatusResponse { cluster_id, epoch, node_id, .. } = old.status().await.ok()?;
        let envelope = Some(v1::Envelope {
            cluster_id,
            epoch,
            from_node_id: node_id + 1,
            to_node_id: node_id,
            held_index: 0,
        });
        let request = v1::ReportKeysRequest { envelope, examine_again: false };
        let report = old.peers().report_keys(request).await.ok()?.into_inner();
        report.copies.get(&url)?.error.is_empty().then_some(())
    })
    .await;
    for emptied in
        ["manifests", "files", "increments/0000-000001-0000000", "key-pages/0000-000001/000000"]
    {
        assert!(sorted_entries(&old_folder.join(emptied)).is_empty(), "{emptied}");
    }

    // The manual of release 0.2.4 has ordered the second way.
    for deletes_folder in [false, true] {
        old.kill();
        fs::remove_dir_all(&old.data).expect("a folder");
        copy_folder(&saved, &old.data);
        if deletes_folder {
            fs::remove_dir_all(&old_folder).expect("a folder");
        }
        old.start();
        expect_successor(old).await;
    }
    let notices = reckon_notices(old, &["backup", "take-over", "--to", &url]);
    assert!(notices.contains("the store successor has replaced this one"), "{notices}");
    // The command line retries until the node has read the location again.
    reckon(old, &["append", "opened", "--type", "Opened"]);
    uploaded(old).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn successor_deletes_archives_or_says_why_not() {
    let Some(server) = S3Server::start().await else { return };
    let url = S3Server::url();
    let [source, standby] = start_pair(&url, Some(&server)).await;
    let (old, new) = (&source.nodes[0], &standby.nodes[0]);
    for before in ["1", "2", "3"] {
        reckon(old, &["scavenge", "kept", "--before", before, "--without-snapshot", "--archive"]);
    }
    switch_to(&standby).await;
    let delete = |before| reckon_notices(new, &["archive", "delete", "kept", "--before", before]);
    assert_eq!(delete("1"), "");
    assert_eq!(server.archive_objects(1).len(), 2);

    server.deny(&["s3:DeleteObject"], "*");
    assert!(delete("2").contains("until the leader can delete"));
    reckon(old, &["backup", "take-over", "--to", &url]);
    assert!(delete("3").contains("may still read them"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn source_reopens_after_its_archives_are_deleted() {
    let folder = BackupFolder::new();
    let url = folder.url();
    let [source, standby] = start_pair(&url, None).await;
    let (old, new) = (&source.nodes[0], &standby.nodes[0]);
    reckon(old, &["scavenge", "kept", "--before", "1", "--without-snapshot", "--archive"]);
    switch_to(&standby).await;
    assert_eq!(reckon_notices(new, &["archive", "delete", "kept", "--all"]), "");
    reckon(old, &["backup", "take-over", "--to", &url]);
    append_and_upload(old, "opened").await;
}
