//! A rule names the data that it does not cover, and an erasure fails for such data.

use reckon_api::Reason;
use reckon_api::v1::DataPlace::{self, Archives, Copies, Events, Snapshots};
use reckon_api::v1::{self, UncoveredData};
use reckon_testkit::{reckon, reckon_fails};
use tempfile::TempDir;

use super::{erase_uncovered, prefix_rule, start_with_users};
use crate::command_table::check_commands;

fn places(uncovered: &[UncoveredData]) -> Vec<(DataPlace, &str)> {
    assert!(uncovered.iter().all(|data| !data.unexamined), "{uncovered:?}");
    uncovered.iter().map(|data| (data.place(), data.stream_id.as_str())).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn plain_data_is_named_in_every_place() {
    let archive = TempDir::new().unwrap();
    let (store, client) =
        start_with_users(1, &[&format!("archive.url=file://{}", archive.path().display())]).await;
    for line in [
        "append old-1 --type T --data 1",
        "append old-2 --type T --data 1",
        "link create all --all --backfill --start",
        "link wait all",
        "snapshot save old-1 --version 0 --data 1",
        "scavenge old-1 --before 1 --archive",
        "archive restore old-1 --into again",
    ] {
        reckon(&store.nodes[0], &line.split(' ').collect::<Vec<_>>());
    }
    let expected = [
        (Snapshots, "old-1"),
        (Archives, "old-1"),
        (Events, "old-2"),
        (Copies, "again"),
        (Copies, "$link:all"),
    ];
    let request = prefix_rule("old-", "shared");
    let examining = v1::ExamineEncryptionRuleRequest { rule: request.rule.clone() };
    assert_eq!(
        places(&client.examine_encryption_rule(examining).await.unwrap().uncovered),
        expected
    );
    let answer = client.encrypt(request).await.unwrap();
    assert!(answer.changed && answer.plain_events && answer.complete && !answer.replaces_key);
    reckon(&store.nodes[0], &["append", "old-1", "--type", "T"]);
    assert_eq!(places(&erase_uncovered(&client, "shared").await), expected);
    let covered = client.erase_stream("user-1").await.unwrap();
    let summed = reckon(
        &store.nodes[0],
        &["aggregate", "user-1", "--sum", "n", "--accept-incomplete", "--output", "json"],
    );
    assert!(summed.contains(r#""erased_events":1"#), "{summed}");
    assert_eq!((covered.readable_events, covered.uncovered), (Some(false), Vec::new()));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn refused_requests_leave_no_key() {
    let (store, client) = start_with_users(1, &[]).await;
    reckon_fails(&store.nodes[0], &["append", "user-3", "--type", "T", "--expect", "5"]);
    reckon_fails(&store.nodes[0], &["snapshot", "save", "user-4", "--version", "0", "--data", "1"]);
    for unknown in ["user-3", "user-4", "user-5"] {
        assert_eq!(
            client.erase_stream(unknown).await.unwrap_err().reason(),
            Some(Reason::KeyNotFound)
        );
    }
    assert_eq!(reckon(&store.nodes[0], &["key", "list", "--output", "json"]).lines().count(), 2);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn key_without_a_rule_leaves_its_streams_unexamined() {
    let (store, client) = start_with_users(1, &[]).await;
    reckon(&store.nodes[0], &["key", "encrypt", "--stream", "order", "--key", "shared"]);
    reckon(&store.nodes[0], &["append", "order", "--type", "T"]);
    reckon(&store.nodes[0], &["key", "remove-rule", "--stream", "order"]);
    let uncovered = erase_uncovered(&client, "shared").await;
    assert!(matches!(uncovered[..], [UncoveredData { unexamined: true, .. }]), "{uncovered:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn copies_and_other_keys_are_examined() {
    let archive = TempDir::new().unwrap();
    let (store, client) =
        start_with_users(1, &[&format!("archive.url=file://{}", archive.path().display())]).await;
    let node = &store.nodes[0];
    check_commands(
        node,
        &[
            ("key encrypt --prefix customer-*", "error: is not a pattern"),
            ("snapshot save user-1 --version 0 --data 1", ""),
            ("scavenge user-1 --before 1 --archive", ""),
            ("archive restore user-1 --into old", ""),
            ("snapshot save old --version 0 --data 1", ""),
            ("key encrypt --stream user-2 --key tenant", ""),
            ("append user-2 --type T --data 1", ""),
        ],
    );
    assert_eq!(places(&erase_uncovered(&client, "user-1").await), [(Snapshots, "old")]);
    assert_eq!(places(&erase_uncovered(&client, "user-2").await), [(Events, "user-2")]);
    check_commands(
        node,
        &[
            ("key encrypt --prefix acme- --key acme", ""),
            ("append acme-1 --type T --data 1", ""),
            ("key encrypt --stream acme-1", ""),
            ("snapshot save acme-1 --version 0 --data 1", ""),
        ],
    );
    assert_eq!(places(&erase_uncovered(&client, "acme").await), [(Snapshots, "acme-1")]);
    assert!(reckon(node, &["snapshot", "list", "user-1"]).contains("erased"));
    check_commands(
        node,
        &[
            ("snapshot load user-1", "error: an erased snapshot at version 0"),
            ("archive restore user-1 --into old", "the data of 1 event is erased"),
            ("key encrypt --prefix none- --key one", ""),
            ("key encrypt --prefix none- --key two", "keeps the key `one`"),
        ],
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn erasure_succeeds_once_plain_events_are_removed() {
    let (store, _client) = start_with_users(1, &[]).await;
    check_commands(
        &store.nodes[0],
        &[
            ("subscription create mail --stream guest", ""),
            ("append guest --type T --data 1", ""),
            ("key encrypt --stream guest", "not encrypted"),
            ("append guest --type T --data 2", ""),
            ("erase --stream guest --yes", "error: still readable: events of guest"),
            ("erase --stream guest --yes --accept-uncovered", "still readable"),
            ("stream truncate guest --before 1", ""),
            ("erase --stream guest --yes", "error: still readable: events of guest"),
            ("stream truncate guest --before 1 --ignore-subscriptions", ""),
            ("erase --stream guest --yes", ""),
        ],
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn erasure_examines_every_stream_of_a_key() {
    let (store, client) = start_with_users(1, &[]).await;
    let node = &store.nodes[0];
    reckon(node, &["append", "shop-last", "--type", "T", "--data", "1"]);
    client.encrypt(prefix_rule("shop-", "shop")).await.unwrap();
    // More than a page of streams precedes the plain one.
    let names: Vec<_> = (0..1_100).map(|number| format!("shop-{number}")).collect();
    for names in names.chunks(100) {
        let names: Vec<_> = names.iter().map(String::as_str).collect();
        crate::client_calls::append(&client, &names).await;
    }
    let refusal = client.erase_key("shop").await.unwrap_err();
    assert_eq!(refusal.value("stream"), Some("shop-last"), "{refusal}");
    reckon(node, &["stream", "delete", "shop-last", "--ignore-subscriptions"]);
    client.erase_key("shop").await.unwrap();
}
