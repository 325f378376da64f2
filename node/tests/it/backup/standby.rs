//! A standby: it follows through faults, and its promotion closes the source.

use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::MetadataExt as _;

use futures::StreamExt as _;
use http::{Method, StatusCode};
use reckon_api::client::{Client, Expect, Options};
use reckon_api::{Reason, v1};
use reckon_testkit::{
    NodeProcess, RequestFault, S3Server, Store, eventually, reckon, reckon_fails, reckon_notices,
    sorted_entries,
};
use serde_json::json;
use tokio::sync::watch;

use super::support::{
    BackupFolder, append, append_request, back_up, expect_events_on_all_nodes, read_everything,
    send,
};
use super::uploads::{
    QUIET_TIME_VARIABLE, SHORT_QUIET_TIME_MS, append_and_upload, followed, increments, loss_nonce,
    prepare, start, start_empty, start_following, start_standby, uploaded, wait_for_standby,
};

pub const PROMOTE: [&str; 2] = ["standby", "promote"];

async fn refusal_of_append(node: &NodeProcess) -> Option<Reason> {
    let refused = send(node, append_request("refused", |_| Vec::new())).await;
    Reason::of(&refused.expect_err("the node accepts no append"))
}

/// Appends until the node says that its store is closed. No append may succeed before.
pub async fn wait_until_closed(node: &NodeProcess) {
    eventually("the store is closed", || async {
        (refusal_of_append(node).await == Some(Reason::StoreReplaced)).then_some(())
    })
    .await;
}

/// Asks once, and does not wait for the result. Returns the volume id. The operator sets `is_only_founder`.
pub async fn request_promotion(node: &NodeProcess, is_only_founder: bool) -> String {
    let volume_id = node.status().await.expect("a status").volume_id;
    let request = v1::PromoteStandbyRequest {
        volume_id: volume_id.clone(),
        activate: true,
        is_only_founder,
        ..Default::default()
    };
    node.backups().promote_standby(request).await.expect("a request");
    volume_id
}

/// Starts a further node of the store `cluster_id`, whose promotion is refused at once.
async fn start_unpromotable(url: &str, cluster_id: &str, cause: &str) -> Store {
    let standby = start_standby(1, (url, None), cluster_id).await;
    let node = &standby.nodes[0];
    wait_for_standby(node, |it| !it.point_id.is_empty()).await;
    let refusal = reckon_fails(node, &PROMOTE);
    assert!(refusal.contains("nothing has changed") && refusal.contains(cause), "{refusal}");
    wait_for_standby(node, |it| it.promotion.is_none()).await;
    standby
}

fn record_inodes(node: &NodeProcess) -> BTreeSet<u64> {
    let files = sorted_entries(&node.data.join("records"));
    files.iter().filter_map(|file| Some(fs::metadata(file).ok()?.ino())).collect()
}

/// Appends with expected versions, so that a lost or repeated event fails the next append.
async fn write_forever(client: Client, acknowledged: watch::Sender<u64>) {
    let mut expected = Expect::NoStream;
    loop {
        let event = v1::NewEvent {
            event_id: Some(uuid::Uuid::now_v7().to_string()),
            event_type: "Written".to_owned(),
            ..Default::default()
        };
        let answer = loop {
            match client.append_to("user-writer", expected, vec![event.clone()]).await {
                Err(error) if error.retryable() => {}
                answer => break answer.expect("an acknowledgement"),
            }
        };
        expected = Expect::Version(answer.streams[0].last_version);
        acknowledged.send_modify(|count| *count += 1);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn planned_promotion_loses_no_acknowledged_append() {
    let folder = BackupFolder::new();
    let (url, mut source) = (folder.url(), prepare(3, &folder.url()));
    let leader = start(&mut source).await;
    let old = &source.nodes[leader];
    let rules = old.data.with_extension("rules");
    fs::write(&rules, "rules: [{pattern: 'carts-*', max_events: 1000}]").expect("a file");
    reckon(old, &["retention", "set", "--file", &rules.to_string_lossy()]);
    reckon(old, &["key", "encrypt", "--prefix", "user-"]);
    append_and_upload(old, "user-1").await;
    let standby = start_standby(3, (&url, None), "successor").await;
    let (founder, joiners) = standby.nodes.split_first().expect("three nodes");
    assert_eq!(refusal_of_append(founder).await, Some(Reason::NotActivated));

    let endpoints = source.nodes.iter().chain(&standby.nodes).map(NodeProcess::endpoint);
    let (acknowledged, mut count) = watch::channel(0);
    let writer = tokio::spawn(write_forever(
        Client::new(Options::new(endpoints)).expect("a client"),
        acknowledged,
    ));
    let following =
        source.nodes[(leader + 1) % 3].subscriptions().follow(v1::FollowRequest::default()).await;
    let following = following.expect("a follower stream").into_inner();
    count.wait_for(|count| *count >= 20).await.expect("the writer runs");
    let promoted = reckon(founder, &PROMOTE);
    assert!(promoted.contains("nothing is lost"), "{promoted}");
    let before = *count.borrow();
    count.wait_for(|count| *count >= before + 20).await.expect("no append is refused");
    writer.abort();
    assert!(writer.await.expect_err("it does not end").is_cancelled());
    assert_eq!(reckon(founder, &PROMOTE), promoted);
    assert!(reckon(founder, &["retention", "show"]).contains("carts-*"));

    for node in joiners {
        reckon(founder, &["members", "add", &node.endpoint(), "--timeout", "1m"]);
    }
    let events = read_everything(founder).await.expect("a read");
    expect_events_on_all_nodes(&standby, &events).await;

    for node in &source.nodes {
        wait_until_closed(node).await;
        assert_eq!(
            Reason::of(&read_everything(node).await.expect_err("no read")),
            Some(Reason::StoreReplaced)
        );
    }
    let ended = following.filter_map(|it| async { it.err() }).boxed().next().await;
    assert_eq!(Reason::of(&ended.expect("the stream fails")), Some(Reason::StoreReplaced));
    eventually("the store is not healthy", || async {
        reckon(old, &["status"]).contains("a standby has replaced it").then_some(())
    })
    .await;
    assert!(
        reckon_fails(old, &["backup", "take-over"]).contains("location of the continuous backup")
    );
    reckon(old, &["backup", "take-over", "--to", &url]);
    append_and_upload(old, "opened").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn joining_node_keeps_the_files_it_followed() {
    let folder = BackupFolder::new();
    let (url, mut source) = (folder.url(), prepare(1, &folder.url()));
    start(&mut source).await;
    // A merge would replace several small record files, but never the only one.
    let end = append_and_upload(&source.nodes[0], "order-1").await;
    let standby = start_standby(2, (&url, None), "successor").await;
    let (founder, joiner) = (&standby.nodes[0], &standby.nodes[1]);
    followed(joiner, end).await;
    let files = record_inodes(joiner);
    assert_eq!(files.len(), 1);

    reckon(founder, &PROMOTE);
    reckon(founder, &["members", "add", &joiner.endpoint(), "--timeout", "1m"]);
    expect_events_on_all_nodes(&standby, &read_everything(founder).await.expect("a read")).await;
    assert_eq!(record_inodes(joiner), files, "the node has fetched its file again");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn source_closes_after_promotion_without_its_bucket() {
    let Some(server) = S3Server::start().await else { return };
    let (url, mut source) = (S3Server::url(), prepare(1, &S3Server::url()));
    server.configure(&mut source.nodes[0]);
    start(&mut source).await;
    let end = append_and_upload(&source.nodes[0], "kept").await;
    let events = read_everything(&source.nodes[0]).await.expect("a read");
    let mut standby = prepare(1, "");
    standby.nodes[0].set_variable(QUIET_TIME_VARIABLE, SHORT_QUIET_TIME_MS);
    let mut standby = start_following(standby, (&url, Some(&server)), "successor").await;
    followed(&standby.nodes[0], end).await;
    server.inject(|_| Some(RequestFault::Answer(StatusCode::FORBIDDEN)));
    let lost_end = append(&source.nodes[0], "lost").await.last_position + 1;
    source.nodes[0].kill();

    let refusal =
        reckon_fails(&standby.nodes[0], &["standby", "promote", "--approve-loss", "other"]);
    assert!(
        refusal.contains("may still serve") && refusal.contains(&format!("from position {end} on")),
        "{refusal}"
    );
    wait_for_standby(&standby.nodes[0], |it| it.promotion.is_none()).await;
    let notices = reckon_notices(
        &standby.nodes[0],
        &["standby", "promote", "--approve-loss", loss_nonce(&refusal)],
    );
    assert!(notices.contains("the source is not closed"), "{notices}");
    assert!(read_everything(&standby.nodes[0]).await.expect("a read") == events);

    standby.nodes[0].kill();
    server.release();
    standby.nodes[0].start();
    standby.ready().await;
    eventually("the location has the promotion", || async {
        (!reckon_notices(&standby.nodes[0], &PROMOTE).contains("not closed")).then_some(())
    })
    .await;
    source.nodes[0].start();
    wait_until_closed(&source.nodes[0]).await;
    assert_eq!(uploaded(&source.nodes[0]).await, lost_end, "a restore recovers the lost events");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn source_closes_after_its_backups_are_deleted() {
    let folder = BackupFolder::new();
    let mut source = prepare(1, &folder.url());
    start(&mut source).await;
    let old_folder = folder.store_folder();
    let standby = start_standby(1, (&folder.url(), None), "successor").await;
    followed(&standby.nodes[0], append_and_upload(&source.nodes[0], "kept").await).await;
    source.nodes[0].kill();
    request_promotion(&standby.nodes[0], true).await;
    wait_for_standby(&standby.nodes[0], |it| {
        it.promotion.as_ref().is_some_and(|it| it.is_announced)
    })
    .await;

    for path in sorted_entries(&old_folder).iter().filter(|path| path.is_dir()) {
        fs::remove_dir_all(path).expect("a folder");
    }
    source.nodes[0].start();
    wait_until_closed(&source.nodes[0]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn abandoned_promotion_lapses_unless_it_was_written() {
    let Some(server) = S3Server::start().await else { return };
    let (url, mut source) = (S3Server::url(), prepare(1, &S3Server::url()));
    server.configure(&mut source.nodes[0]);
    start(&mut source).await;
    let (old, mut standby) =
        (&source.nodes[0], start_standby(1, (&url, Some(&server)), "successor").await);
    let node = &mut standby.nodes[0];
    followed(node, append_and_upload(old, "kept").await).await;
    server.inject(|request| {
        let closes = request.method == Method::PUT && request.uri.path().contains("promoted");
        closes.then_some(RequestFault::Answer(StatusCode::FORBIDDEN))
    });
    let volume_id = request_promotion(node, false).await;
    wait_for_standby(node, |it| it.promotion.is_none()).await;
    server.release();
    node.kill();
    node.start();
    followed(node, append_and_upload(old, "kept").await).await;
    let events = read_everything(old).await.expect("the source is open");

    // The bucket has stored the file, but its answer was lost.
    node.kill();
    let id = old.status().await.expect("a status").cluster_id;
    let file = json!({"cluster_id": "successor", "volume_id": volume_id, "node_name": ""});
    server.write_object(&format!("{id}/promoted.json"), &file.to_string());
    node.start();
    standby.ready().await;
    assert!(read_everything(&standby.nodes[0]).await.expect("a read") == events);
    wait_until_closed(old).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn standby_reports_that_it_may_not_write() {
    let Some(server) = S3Server::start().await else { return };
    let (url, mut source) = (S3Server::url(), prepare(1, &S3Server::url()));
    server.configure(&mut source.nodes[0]);
    start(&mut source).await;
    server.deny(&["s3:PutObject"], "*");
    let standby = start_standby(1, (&url, Some(&server)), "successor").await;
    let status = wait_for_standby(&standby.nodes[0], |it| !it.error.is_empty()).await;
    assert!(
        status.error.contains("a promotion must write") && !status.point_id.is_empty(),
        "{status:?}"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn wrong_standby_is_refused_and_closes_nothing() {
    let folder = BackupFolder::new();
    let (url, mut source) = (folder.url(), prepare(1, &folder.url()));
    start(&mut source).await;
    let (old, mut empty) = (&source.nodes[0], start_empty(None).await);
    let id = old.status().await.expect("a status").cluster_id;
    let keys = empty.nodes[0].data.with_extension("master-keys").join("key-1");
    assert!(empty.nodes[0].terminate());
    fs::write(keys, "2".repeat(64)).expect("another master key");
    empty.nodes[0].start();
    let early = &empty.nodes[0];
    let follow = |node, from: &str, more: &[&str]| {
        reckon_fails(node, &[&["restore", "--follow", "--from", from], more].concat())
    };
    for (from, more, cause) in [
        ("backups", &["--cluster-id", "new"][..], "invalid backup URL"),
        (&format!("{url}/other"), &["--cluster-id", "new"], "has no backups"),
        (
            &url,
            &["--cluster-id", "new", "--from-cluster-id", "other"],
            &format!("no backups of the store other; it has the stores {id}"),
        ),
        (&url, &["--cluster-id", &id], "needs another id"),
    ] {
        assert!(follow(early, from, more).contains(cause), "{cause}");
    }
    assert!(follow(old, &url, &["--cluster-id", "new"]).contains("already member"));
    for node in [early, old] {
        assert!(reckon_fails(node, &PROMOTE).contains("no standby"));
    }

    // The source gets its first key after the standby has begun.
    reckon(early, &["restore", "--follow", "--from", &url, "--cluster-id", "erly"]);
    let notices =
        reckon_notices(early, &["restore", "--follow", "--from", &url, "--cluster-id", "early"]);
    assert!(notices.contains("the new store was erly"), "{notices}");
    reckon(old, &["key", "encrypt", "--prefix", "user-"]);
    append_and_upload(old, "user-1").await;
    let volume_id = request_promotion(early, true).await;
    wait_for_standby(early, |it| it.error.contains("master key")).await;
    assert!(reckon_fails(early, &["standby", "status"]).contains("cannot be promoted"));
    assert!(
        reckon_fails(early, &["restore", "--from", &url, "--cluster-id", "early"])
            .contains("is a standby")
    );
    let initialise =
        v1::InitialiseRequest { cluster_id: "early".to_owned(), volume_id, ..Default::default() };
    let refused = early.cluster().initialise(initialise).await.expect_err("no empty store");
    assert_eq!(Reason::of(&refused), Some(Reason::AlreadyInitialised));
    assert!(
        reckon_fails(old, &["members", "add", &early.endpoint(), "--learner"])
            .contains("is a standby")
    );
    append(old, "still open").await;

    let [winner, loser] = [
        start_standby(1, (&url, None), "first").await,
        start_standby(1, (&url, None), "second").await,
    ];
    reckon(&winner.nodes[0], &PROMOTE);
    let loser = &loser.nodes[0];
    request_promotion(loser, true).await;
    wait_for_standby(loser, |it| it.error.contains("the store first replaces the source")).await;
    start_unpromotable(&url, "third", "the store first replaces the source").await;

    // The id of the promoted store is in use at the location, but a late node of it may follow.
    let late = start_unpromotable(&url, "first", "of this standby was promoted").await;
    back_up(&winner.nodes[0], &url).await.expect("a backup");
    for id in ["misspelt", "first"] {
        reckon(&late.nodes[0], &["restore", "--follow", "--from", &url, "--cluster-id", id]);
    }
    reckon(&winner.nodes[0], &["members", "add", &late.nodes[0].endpoint(), "--learner"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn paused_source_accepts_no_append_after_promotion() {
    let folder = BackupFolder::new();
    let (url, mut source) = (folder.url(), prepare(1, &folder.url()));
    source.nodes[0].set("backup.continuous_interval_ms=5000");
    start(&mut source).await;
    let (old, standby) = (&source.nodes[0], start_standby(1, (&url, None), "successor").await);
    let (mut streams, request) = (old.streams(), || append_request("late", |_| Vec::new()));
    streams.append(request()).await.expect("the connection is open");
    old.pause();
    let waiting = tokio::spawn(async move { streams.append(request()).await });
    let offer = reckon_fails(&standby.nodes[0], &PROMOTE);
    reckon(&standby.nodes[0], &["standby", "promote", "--approve-loss", loss_nonce(&offer)]);
    old.resume();
    waiting.await.expect("an answer").expect_err("the source accepts no append");
    wait_until_closed(old).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn standby_survives_kills_gaps_and_damage() {
    let folder = BackupFolder::new();
    let (url, mut source) = (folder.url(), prepare(1, &folder.url()));
    start(&mut source).await;
    let (old, mut standby) = (&source.nodes[0], start_standby(1, (&url, None), "successor").await);
    let node = &mut standby.nodes[0];
    for round in 0..24 {
        append(old, "removed").await;
        old.write_checkpoint().await;
        if round % 6 == 0 {
            node.kill();
            node.start();
        }
    }
    followed(node, uploaded(old).await).await;
    let bytes = node.records_bytes();
    reckon(old, &["stream", "delete", "removed", "--yes"]);
    append_and_upload(old, "kept").await;
    eventually("the standby merges, and frees the space of removed events", || async {
        let runs = sorted_entries(&node.data.join("runs")).len();
        (runs < 20 && node.records_bytes() < bytes / 2).then_some(())
    })
    .await;

    // Only the next backup leads over a damaged increment, and out of a pruned window.
    node.kill();
    let good = append_and_upload(old, "kept").await;
    // The removal may cause a further seal at any time, so the last increment need not have events.
    let next = increments(&folder).len();
    append_and_upload(old, "kept").await;
    fs::write(&increments(&folder)[next], "damaged").expect("a file");
    node.start();
    wait_for_standby(node, |it| it.error.contains("next backup") && it.position == good).await;
    node.kill();
    append(old, "kept").await;
    back_up(old, &url).await.expect("a backup");
    reckon(old, &["backup", "prune", "--to", &url, "--window", "1ms"]);
    let end = append_and_upload(old, "kept").await;
    node.start();
    followed(node, end).await;

    node.kill();
    for file in sorted_entries(&node.data.join("records")) {
        fs::remove_file(file).expect("it is removed");
    }
    node.start();
    let events = read_everything(old).await.expect("a read");
    assert!(reckon(node, &PROMOTE).contains("nothing is lost"));
    assert!(read_everything(node).await.expect("a read") == events);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn standby_replaces_unread_damage() {
    let folder = BackupFolder::new();
    let url = folder.url();
    let mut source = prepare(1, &url);
    start(&mut source).await;
    let old = &source.nodes[0];
    let end = append_and_upload(old, "kept").await;
    let mut standby = prepare(1, "");
    standby.nodes[0].set(crate::scrub::FREQUENT_SCRUBS);
    let standby = start_following(standby, (&url, None), "successor").await;
    let node = &standby.nodes[0];
    followed(node, end).await;

    let file = sorted_entries(&node.data.join("records")).pop().expect("a record file");
    crate::scrub::flip(&file, 20);
    crate::scrub::wait_until_repaired(node).await;
    followed(node, end).await;
    let events = read_everything(old).await.expect("a read");
    assert!(reckon(node, &PROMOTE).contains("nothing is lost"));
    assert!(read_everything(node).await.expect("a read") == events);
}
