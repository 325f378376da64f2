//! Archives in a folder. `tests/it/backup/archives.rs` tests S3, crashes, new epochs and restored stores.

use std::fs;
use std::path::Path;

use futures::TryStreamExt as _;
use reckon_api::client::{Client, Error};
use reckon_api::v1::scavenge_client::ScavengeClient;
use reckon_api::{Reason, v1};
use reckon_testkit::{Store, eventually, one_node, reckon, reckon_fails, three_nodes};
use serde_json::{Value, json};
use tempfile::TempDir;

use super::append;
use crate::client_calls::{self, event, read_stream};
use crate::command_table::check_commands;

fn setting(folder: &Path) -> String {
    format!("archive.url=file://{}", folder.display())
}

/// Archives the events of all streams below a version.
fn below(version: u64) -> v1::ScavengeRequest {
    v1::ScavengeRequest {
        streams: Some(v1::scavenge_request::Streams::Pattern("*".to_owned())),
        before_version: Some(version),
        require_snapshot: Some(false),
        archive: true,
        accept_kept: true,
        ..Default::default()
    }
}

async fn archive(client: &Client, version: u64) -> Result<Vec<v1::ScavengedStream>, Error> {
    client.scavenge(below(version)).try_collect().await
}

async fn list(client: &Client, stream: &str) -> Vec<v1::Archive> {
    let request = v1::ListArchivesRequest { stream_id: stream.to_owned(), ..Default::default() };
    client.list_archives(request).try_collect().await.expect("a list")
}

async fn read(client: &Client, stream: &str, key: &str) -> Result<Vec<v1::Event>, Error> {
    let request = v1::ReadArchiveRequest {
        stream_id: stream.to_owned(),
        key: key.to_owned(),
        from_version: 0,
    };
    client.read_archive(request).try_collect().await
}

async fn restore(client: &Client, target: &str) -> Result<(u64, u64), Error> {
    let request = v1::RestoreArchiveRequest {
        stream_id: "a".to_owned(),
        target_stream_id: target.to_owned(),
        ..Default::default()
    };
    client.restore_archive(request).await.map(|total| (total.restored, total.skipped))
}

async fn wait_for_events(client: &Client, stream: &str, events: usize) {
    eventually("the stream has this number of events", || async {
        (read_stream(client, stream).await.len() == events).then_some(())
    })
    .await;
}

fn reason<T>(answer: Result<T, Error>) -> Option<Reason> {
    answer.err()?.reason()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn folder_of_one_member_gets_no_events() {
    let folders = TempDir::new().unwrap();
    let mut store = Store::prepare(3, 3, &[]);
    for (index, node) in store.nodes.iter_mut().enumerate() {
        let own = folders.path().join(index.to_string());
        fs::create_dir(&own).unwrap();
        node.set(&setting(&own));
        node.start();
    }
    store.at_newest_level().await;
    let client = store.connect();
    append(&client, "a", vec![event("Noted", "1"), event("Noted", "2")]).await;
    let refusal = archive(&client, 1).await.unwrap_err();
    assert!(refusal.to_string().contains("does not see the new archive"), "{refusal}");
    assert_eq!(read_stream(&client, "a").await.len(), 2);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn archives_are_read_and_restored_after_failover() {
    let folder = TempDir::new().unwrap();
    let (mut store, client) = three_nodes(&[&setting(folder.path())]).await;
    client_calls::append(&client, &["a"; 5]).await;
    let before = read_stream(&client, "a").await;
    let leader = store.ready().await;
    let follower = store.nodes[(leader + 1) % 3].connect();
    archive(&follower, 2).await.unwrap();
    let key = archive(&follower, 4).await.unwrap().remove(0).archive_key;
    store.nodes[leader].kill();

    assert_eq!(read_stream(&client, "a").await, before[4..]);
    assert_eq!(read(&client, "a", "").await.unwrap(), before[..4]);
    assert_eq!(read(&client, "a", &key).await.unwrap(), before[2..4]);
    assert_eq!(reason(read(&client, "b", &key).await), Some(Reason::ArchiveNotFound));
    assert_eq!(restore(&client, "old").await.unwrap(), (4, 0));
    assert_eq!(restore(&client, "old").await.unwrap(), (0, 4));
    let restored = read_stream(&client, "old").await;
    assert!(restored.iter().map(|it| &it.event_id).eq(before[..4].iter().map(|it| &it.event_id)));
    for target in ["", "a", "$old"] {
        assert_eq!(reason(restore(&client, target).await), Some(Reason::InvalidArgument));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn large_stream_gets_several_archives() {
    let folder = TempDir::new().unwrap();
    let (store, client) = one_node(&[&setting(folder.path())]).await;
    for _ in 0..11 {
        append(&client, "a", vec![event("Large", &"1".repeat(900_000))]).await;
    }
    client_calls::append(&client, &["b"]).await;
    let entries = archive(&client, 99).await.unwrap();
    let sizes: Vec<_> = entries.iter().map(|it| (it.stream_id.as_str(), it.events)).collect();
    assert_eq!(sizes, [("a", 5), ("a", 5), ("a", 1), ("b", 1)]);
    assert!(read(&client, "a", "").await.unwrap().iter().map(|it| it.version).eq(0..11));
    assert!(list(&client, "a").await.iter().all(|it| it.compressed_bytes < it.original_bytes));

    let mut reading = client
        .read_archive(v1::ReadArchiveRequest { stream_id: "a".to_owned(), ..Default::default() });
    reading.try_next().await.unwrap();
    reckon(&store.nodes[0], &["archive", "delete", "a", "--all"]);
    assert_eq!(reason(reading.try_collect::<Vec<_>>().await), Some(Reason::ArchiveNotFound));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn object_is_deleted_with_its_last_archive() {
    let folder = TempDir::new().unwrap();
    let (_store, client) = one_node(&[&setting(folder.path())]).await;
    client_calls::append(&client, &["a", "b"]).await;
    archive(&client, 1).await.unwrap();
    let object = folder.path().join(&list(&client, "a").await[0].object);
    let foreign = object.with_file_name("of-an-earlier-store");
    fs::copy(&object, &foreign).unwrap();
    for (stream, stays) in [("a", true), ("b", false)] {
        let request = v1::DeleteArchivesRequest { stream_id: stream.to_owned(), before_version: 1 };
        assert_eq!(client.delete_archives(request).await.unwrap().archives.len(), 1);
        assert_eq!(reason(read(&client, stream, "").await), Some(Reason::ArchiveNotFound));
        wait_for_events(&client, "$archives", 0).await;
        assert_eq!((object.exists(), foreign.exists()), (stays, true));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn damaged_archive_returns_no_event() {
    let folder = TempDir::new().unwrap();
    let (_store, client) = one_node(&[&setting(folder.path())]).await;
    client_calls::append(&client, &["a"]).await;
    archive(&client, 1).await.unwrap();
    let object = folder.path().join(&list(&client, "a").await[0].object);
    let mut changed = fs::read(&object).unwrap();
    changed[20] ^= 1;
    for contents in [Some(changed), Some(Vec::new()), None] {
        contents.map_or_else(|| fs::remove_file(&object), |it| fs::write(&object, it)).unwrap();
        let request = v1::VerifyArchivesRequest { stream_id: "a".to_owned(), ..Default::default() };
        assert_eq!(
            reason(client.verify_archives(request).try_next().await),
            Some(Reason::ArchiveDamaged)
        );
        assert_eq!(reason(read(&client, "a", "").await), Some(Reason::ArchiveDamaged));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn store_without_url_removes_nothing() {
    let (store, client) = one_node(&[]).await;
    client_calls::append(&client, &["a"]).await;
    assert_eq!(reason(archive(&client, 1).await), Some(Reason::ArchiveNotConfigured));
    let refused = ScavengeClient::new(store.nodes[0].channel()).run(below(1)).await.unwrap_err();
    assert_eq!(Reason::of(&refused), Some(Reason::ArchiveNotConfigured));
    assert_eq!(read_stream(&client, "a").await.len(), 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn failed_object_store_stops_only_archiving() {
    let folder = TempDir::new().unwrap();
    let blocked = folder.path().join("archives");
    fs::write(&blocked, "a file instead of a folder").unwrap();
    let (store, client) =
        one_node(&[&setting(&blocked), "storage.retention_interval_ms=1000"]).await;
    client_calls::append(&client, &["a", "a", "b", "b"]).await;
    let refused = ScavengeClient::new(store.nodes[0].channel()).run(below(1)).await.unwrap_err();
    assert_eq!(Reason::of(&refused), Some(Reason::ArchiveFailed));

    let rule = |pattern: &str, archive| v1::RetentionRule {
        pattern: pattern.to_owned(),
        events_max: 1,
        require_snapshot: Some(false),
        archive,
        ..Default::default()
    };
    let retention = Some(v1::Retention {
        rules: vec![rule("a", true), rule("b", false)],
        ..Default::default()
    });
    client.set_retention(v1::SetRetentionRequest { retention }).await.unwrap();
    wait_for_events(&client, "b", 1).await;
    assert_eq!(read_stream(&client, "a").await.len(), 2);

    fs::remove_file(&blocked).unwrap();
    wait_for_events(&client, "a", 1).await;
    assert_eq!(read(&client, "a", "").await.unwrap().len(), 1);
    assert!(list(&client, "b").await.is_empty());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn json_output_has_ranges_and_remaining_archives() {
    let folder = TempDir::new().unwrap();
    let (store, client) = one_node(&[&setting(folder.path())]).await;
    let run = |command| -> Value {
        let printed = reckon(&store.nodes[0], &["stream", command, "a", "--output", "json"]);
        serde_json::from_str(&printed).unwrap()
    };
    client_calls::append(&client, &["a"; 3]).await;
    assert_eq!(run("show").get("archived"), None);
    archive(&client, 1).await.unwrap();
    archive(&client, 2).await.unwrap();
    assert_eq!(run("show")["archived"], json!([{"first_version": 0, "last_version": 1}]));
    assert_eq!(run("delete")["archives"], 2);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stream_with_longest_name_is_archived() {
    let folder = TempDir::new().unwrap();
    let (store, client) = one_node(&[&setting(folder.path())]).await;
    let name = "a".repeat(reckon_node::limits::STREAM_ID_BYTES_MAX);
    append(&client, &name, vec![event("Named", "{}")]).await;
    archive(&client, 1).await.unwrap();
    store.nodes[0].cluster().checkpoint(v1::CheckpointRequest { wait: true }).await.unwrap();
    assert_eq!(read(&client, &name, "").await.unwrap().len(), 1);
    let request = v1::DeleteArchivesRequest { stream_id: name, before_version: 1 };
    assert_eq!(client.delete_archives(request).await.unwrap().archives.len(), 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn restore_renames_events_whose_id_is_taken() {
    let (folder, keys) = (TempDir::new().unwrap(), TempDir::new().unwrap());
    fs::write(keys.path().join("1"), "5a".repeat(32)).unwrap();
    let keys = format!("encryption.master_keys_dir={}", keys.path().display());
    let (store, client) = one_node(&[&setting(folder.path()), &keys]).await;
    let node = &store.nodes[0];
    reckon(node, &["key", "encrypt", "--stream", "a"]);
    let event_id = Some(uuid::Uuid::from_u128(1).to_string());
    let with_id = |data| vec![v1::NewEvent { event_id: event_id.clone(), ..event("T", data) }];
    for (version, data) in [(1, "1"), (2, "2")] {
        append(&client, "a", with_id(data)).await;
        archive(&client, version).await.unwrap();
    }
    assert_eq!(restore(&client, "old").await.unwrap(), (2, 0));
    assert_eq!(restore(&client, "old").await.unwrap(), (0, 2));
    let restored = read_stream(&client, "old").await;
    assert!(restored.iter().map(|it| &it.data).eq(["1", "2"]));
    assert!(restored.iter().all(|it| it.encryption_key == "a"));
    let error = reckon_fails(node, &["archive", "restore", "a", "--into", "other"]);
    assert!(error.contains("stream \"old\" has it"), "{error}");

    reckon(node, &["stream", "delete", "old"]);
    append(&client, "a", with_id("3")).await;
    client.erase_stream("a").await.unwrap();
    assert_eq!(restore(&client, "other").await.unwrap(), (2, 0));
    assert!(read_stream(&client, "other").await.iter().all(|it| it.erased));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn renamed_copy_is_named_instead_of_unrelated_event() {
    let (folder, keys) = (TempDir::new().unwrap(), TempDir::new().unwrap());
    fs::write(keys.path().join("1"), "5a".repeat(32)).unwrap();
    let keys = format!("encryption.master_keys_dir={}", keys.path().display());
    let (store, client) = one_node(&[&setting(folder.path()), &keys]).await;
    let event_id = Some(uuid::Uuid::from_u128(1).to_string());
    let with_id = |data| vec![v1::NewEvent { event_id: event_id.clone(), ..event("T", data) }];
    append(&client, "a", with_id("1")).await;
    archive(&client, 1).await.unwrap();
    append(&client, "unrelated", with_id("2")).await;
    restore(&client, "renamed").await.unwrap();
    let named = reckon(&store.nodes[0], &["key", "encrypt", "--stream", "a", "--output", "json"]);
    assert!(named.contains("renamed") && !named.contains("unrelated"), "{named}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn restore_with_missing_versions_is_refused() {
    let folder = TempDir::new().unwrap();
    let (store, client) = one_node(&[&setting(folder.path())]).await;
    for _ in 0..3 {
        client_calls::append(&client, &["a", "reopened"]).await;
    }
    check_commands(
        &store.nodes[0],
        &[
            ("scavenge a --before 1 --without-snapshot --archive", ""),
            ("stream truncate a --before 2", ""),
            ("scavenge a --before 3 --without-snapshot --archive", ""),
            ("archive restore a --into old", "error: lack the versions 1 to 1"),
            ("read old", "error: STREAM_NOT_FOUND"),
            ("archive restore a --into old --accept-incomplete", "version 1"),
            ("archive delete a --before 1", ""),
            ("archive restore a --into old", "error: lack the versions 0 to 1"),
            ("stream delete reopened", ""),
            ("append reopened --type T", ""),
            ("scavenge reopened --before 4 --without-snapshot --archive", ""),
        ],
    );
    reckon(&store.nodes[0], &["archive", "restore", "reopened", "--into", "copy"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn commands_report_gaps_order_and_deletions() {
    let folder = TempDir::new().unwrap();
    let (store, client) = one_node(&[&setting(folder.path())]).await;
    let node = &store.nodes[0];
    for version in [1, 2] {
        client_calls::append(&client, &["a"]).await;
        archive(&client, version).await.unwrap();
    }
    let archives = list(&client, "a").await;
    let [oldest, newest] =
        [0, 1].map(|at| format!("archive restore a {} --into old", archives[at].key));
    check_commands(
        node,
        &[
            ("archive read a", ""),
            (&newest, ""),
            (&oldest, "error: ARCHIVE_OUT_OF_ORDER"),
            (&format!("{oldest} --accept-out-of-order"), "behind later ones"),
            ("stream delete a", ""),
            ("archive read a", ""),
            ("append a --type T", ""),
            ("scavenge a --before 3 --without-snapshot --archive", ""),
            ("archive read a", "deleted before version 2"),
            ("archive read a --from 2", ""),
            ("append a --type T", ""),
            ("stream truncate a --before 4", ""),
            ("archive read a --from 2", "version 3 was removed"),
            ("archive delete b --all", "no archive matches"),
        ],
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn restore_repeats_no_removed_event() {
    let folder = TempDir::new().unwrap();
    let (store, client) = one_node(&[&setting(folder.path())]).await;
    client_calls::append(&client, &["a", "a"]).await;
    archive(&client, 2).await.unwrap();
    assert_eq!(restore(&client, "old").await.unwrap(), (2, 0));
    for (before, refusal) in [("1", Reason::ArchiveOutOfOrder), ("2", Reason::EventsMissing)] {
        reckon(&store.nodes[0], &["stream", "truncate", "old", "--before", before]);
        assert_eq!(reason(restore(&client, "old").await), Some(refusal));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn absent_folder_is_not_created_again() {
    let (root, away) = (TempDir::new().unwrap(), TempDir::new().unwrap());
    let folder = root.path().join("volume");
    let (store, client) = one_node(&[&setting(&folder)]).await;
    client_calls::append(&client, &["a", "a"]).await;
    archive(&client, 1).await.unwrap();
    fs::rename(&folder, away.path()).unwrap();
    let cluster_id = store.nodes[0].status().await.unwrap().cluster_id;
    fs::create_dir_all(folder.join(cluster_id).join("archives/1")).unwrap();
    client_calls::append(&client, &["other"]).await;
    let streams = Some(v1::scavenge_request::Streams::StreamId("other".to_owned()));
    for dry_run in [false, true] {
        let request = v1::ScavengeRequest { streams: streams.clone(), dry_run, ..below(1) };
        assert_eq!(reason(client.scavenge(request).try_next().await), Some(Reason::ArchiveFailed));
    }
    assert!(
        reckon_fails(&store.nodes[0], &["backup", "take-over", "--timeout", "1s"])
            .contains("mounted")
    );
    fs::remove_dir_all(&folder).unwrap();
    fs::rename(away.path(), &folder).unwrap();
    assert_eq!(archive(&client, 2).await.unwrap()[0].events, 1);
}
