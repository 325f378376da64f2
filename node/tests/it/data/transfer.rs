//! Export and import.

use std::fs;

use reckon_api::{Reason, v1};
use reckon_testkit::{
    NodeProcess, one_node, read_all, reckon, reckon_fails, reckon_notices, three_nodes,
};
use tempfile::TempDir;
use uuid::Uuid;

use super::append;
use crate::client_calls::{event, read_stream};

/// A folder, and the path of a file in it that does not exist yet.
fn new_file() -> (TempDir, String) {
    let folder = TempDir::new().expect("a folder");
    let file = folder.path().join("events.jsonl").display().to_string();
    (folder, file)
}

fn recorded(number: u64, stream: &str) -> v1::Event {
    v1::Event {
        event_id: Uuid::from_u128(number.into()).to_string(),
        stream_id: stream.to_owned(),
        event_type: "Tested".to_owned(),
        version: number,
        epoch_us: 1_000 + number,
        ..v1::Event::default()
    }
}

fn request(events: Vec<v1::Event>, preserve: bool) -> v1::ImportRequest {
    v1::ImportRequest { events, preserve, ..Default::default() }
}

async fn without_positions(node: &NodeProcess) -> Vec<v1::Event> {
    let events = read_all(node).await.expect("a read");
    events.into_iter().map(|event| v1::Event { position: 0, ..event }).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn preserved_import_keeps_every_field() {
    let ((source, client), (target, _)) = tokio::join!(one_node(&[]), one_node(&[]));
    let (source, target, (_folder, file)) = (&source.nodes[0], &target.nodes[0], new_file());
    for data in ["1", " {\"a\":\r\n1.10}\n", "null", "", "\0"] {
        append(&client, "a", vec![event("T", data)]).await;
        let full = v1::NewEvent {
            data: vec![0xff, 0].into(),
            data_content_type: "application/octet-stream".to_owned(),
            metadata: data.into(),
            metadata_content_type: "text/plain".to_owned(),
            tags: vec!["x".to_owned()],
            causation_id: Some("cause".to_owned()),
            correlation_id: Some("process".to_owned()),
            actor_id: Some("actor".to_owned()),
            schema_version: Some(3),
            occurred_at_us: Some(-5),
            ..event("U", "")
        };
        append(&client, "b", vec![full]).await;
    }
    let truncate =
        v1::TruncateRequest { stream_id: "a".to_owned(), before_version: 1, ..Default::default() };
    source.streams().truncate(truncate).await.unwrap();
    assert!(reckon_fails(source, &["export", &file]).contains("--accept-incomplete"));
    reckon(source, &["export", &file, "--accept-incomplete"]);
    // Its notice does not count as a write.
    reckon(target, &["schema", "register", "T", "--version", "1"]);
    assert_eq!(reckon(target, &["import", &file, "--preserve"]), "9 imported, 0 already stored\n");
    assert_eq!(without_positions(target).await, without_positions(source).await);
    assert!(reckon_fails(target, &["export", "-"]).contains("--accept-incomplete"));
    assert_eq!(reckon(source, &["import", &file]), "0 imported, 9 already stored\n");
    assert_eq!(reckon(source, &["export", "-", "--type", "U"]).lines().count(), 5);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn export_resumes_after_a_torn_line() {
    let (store, client) = one_node(&[]).await;
    let (node, (_folder, file)) = (&store.nodes[0], new_file());
    append(&client, "a", vec![event("T", "1"); 5]).await;
    let complete = reckon(node, &["export", "-"]);
    for cut in [3, complete.len() / 2, complete.len()] {
        fs::write(&file, &complete[..cut]).unwrap();
        assert!(reckon_fails(node, &["export", &file]).contains("--resume"));
        reckon(node, &["export", &file, "--resume"]);
        assert_eq!(fs::read_to_string(&file).unwrap(), complete);
    }
    for position in [2, 5] {
        fs::write(&file, format!("{{\"event_id\":\"x\",\"position\":{position}}}\n")).unwrap();
        assert!(reckon_fails(node, &["export", &file, "--resume"]).contains("another store"));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn export_resumes_only_on_the_same_history() {
    let ((first, client), (second, other)) = tokio::join!(one_node(&[]), one_node(&[]));
    let (first, second, (_folder, file)) = (&first.nodes[0], &second.nodes[0], new_file());
    for stream in ["a", "b", "a"] {
        append(&client, stream, vec![event("T", "1")]).await;
    }
    reckon(first, &["export", &file, "--prefix", "a"]);
    let resume = ["export", &file, "--resume", "--prefix", "a"];
    // The filter selects no event at the position of the last line.
    append(&other, "b", vec![event("T", "1"); 3]).await;
    assert!(reckon_fails(second, &resume).contains("another store"));
    assert!(reckon_fails(first, &resume[..3]).contains("other filters"));
    let (_other_folder, whole) = new_file();
    reckon(first, &["export", &whole]);
    let narrower = reckon_fails(first, &["export", &whole, "--resume", "--prefix", "a"]);
    assert!(narrower.contains("do not select"), "{narrower}");
    reckon(first, &["stream", "delete", "a"]);
    assert!(reckon_fails(first, &resume).contains("--accept-incomplete"));
    let notices = reckon_notices(first, &[&resume[..], &["--accept-incomplete"]].concat());
    assert!(
        notices.contains("`a` below version 2") && notices.contains("cannot be checked"),
        "{notices}"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn import_reports_gaps_and_refuses_another_order() {
    let ((source, client), (target, _)) = tokio::join!(one_node(&[]), one_node(&[]));
    let (source, target, (_folder, file)) = (&source.nodes[0], &target.nodes[0], new_file());
    append(&client, "a", vec![event("T", "1"); 4]).await;
    let complete = reckon(source, &["export", "-"]);
    let lines: Vec<_> = complete.lines().collect();
    fs::write(&file, format!("{}\n{}\n", lines[1], lines[3])).unwrap();
    assert!(reckon_notices(target, &["import", &file]).contains("first version 2 of stream `a`"));
    fs::write(&file, &complete).unwrap();
    assert!(
        reckon_fails(target, &["import", &file]).contains("line 1: stream \"a\" lacks this event")
    );
    assert_eq!(
        reckon(target, &["import", &file, "--accept-out-of-order"]),
        "2 imported, 2 already stored\n"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn preserved_move_continues_over_removed_events() {
    let ((source, client), (target, _)) = tokio::join!(one_node(&[]), one_node(&[]));
    let (source, target, (_folder, file)) = (&source.nodes[0], &target.nodes[0], new_file());
    let import = ["import", &file, "--preserve"];
    append(&client, "cart", vec![event("T", "0")]).await;
    reckon(source, &["export", &file]);
    reckon(target, &import);
    append(&client, "cart", vec![event("T", "1"); 2]).await;
    reckon(source, &["stream", "delete", "cart"]);
    append(&client, "cart", vec![event("T", "3")]).await;
    append(&client, "order", vec![event("T", "0")]).await;
    reckon(source, &["export", &file, "--resume", "--accept-incomplete"]);
    let marked = fs::read_to_string(&file).unwrap();
    fs::write(&file, marked.replace("\"first_readable\":true,", "")).unwrap();
    assert!(reckon_fails(target, &import).contains("--fill-gaps"));
    fs::write(&file, marked).unwrap();
    for _ in 0..2 {
        assert!(reckon_notices(target, &import).contains("stream truncate cart --before 3"));
    }
    reckon(target, &["stream", "truncate", "cart", "--before", "3"]);
    assert_eq!(without_positions(target).await, without_positions(source).await);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn import_stops_at_the_refused_line() {
    let (store, _client) = one_node(&[]).await;
    let (node, (_folder, file)) = (&store.nodes[0], new_file());
    fs::write(&file, r#"{"type": "integer"}"#).unwrap();
    reckon(
        node,
        &[
            "schema",
            "register",
            "T",
            "--version",
            "1",
            "--json-schema",
            &file,
            "--enforcement",
            "reject",
        ],
    );
    let line = |id: u128, stream: &str, data: &str| {
        let id = Uuid::from_u128(id);
        format!(r#"{{"event_id":"{id}","stream":"{stream}","type":"T","data":{data}}}"#)
    };
    let save = |third: String| {
        let lines = [line(1, "a", "1"), line(2, "b", "2"), third, line(4, "a", "4")];
        fs::write(&file, format!("\u{feff}{}", lines.join("\r\n"))).unwrap();
    };
    for (third, expected) in [
        (line(3, "a", "[]"), "SCHEMA_VIOLATION"),
        (line(3, "$a", "3"), "INVALID_FIELD"),
        (line(1, "a", "3"), "EVENT_ID_REUSED"),
        ("{".to_owned(), "key must be a string"),
    ] {
        save(third);
        let error = reckon_fails(node, &["import", &file]);
        assert!(error.contains("line 3:") && error.contains(expected), "{error}");
        assert_eq!(read_all(node).await.unwrap().len(), 2);
    }
    save(line(3, "a", "3"));
    assert_eq!(reckon(node, &["import", &file]), "2 imported, 2 already stored\n");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn import_derives_only_an_absent_schema_version() {
    let (_store, client) = one_node(&[]).await;
    let metadata = r#"{"actor_id": "x", "schema_version": 4}"#.into();
    client.import(request(vec![v1::Event { metadata, ..recorded(7, "a") }], false)).await.unwrap();
    let stored = read_stream(&client, "a").await.remove(0);
    assert_eq!((stored.version, stored.occurred_at_us), (0, Some(1_007)));
    assert_eq!((stored.actor_id, stored.schema_version), (None, 4));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn invalid_imports_name_the_field() {
    let (_store, client) = one_node(&[]).await;
    let valid = || recorded(1, "a");
    for (events, field) in [
        (Vec::new(), "events"),
        (vec![valid(); 1_001], "events"),
        (vec![valid(), recorded(2, "a\n")], "events[1].stream_id"),
        (vec![v1::Event { event_id: String::new(), ..valid() }], "events[0].event_id"),
        (vec![v1::Event { data: vec![0; 1 << 20].into(), ..valid() }], "events[0]"),
        (vec![v1::Event { erased: true, data: "1".into(), ..valid() }], "events[0].erased"),
        (vec![v1::Event { epoch_us: 0, ..valid() }], "events[0].epoch_us"),
        (vec![v1::Event { epoch_us: 1 << 62, ..valid() }], "epoch_us"),
        (vec![valid(), recorded(3, "a")], "version"),
    ] {
        let error = client.import(request(events, true)).await.unwrap_err();
        assert_eq!(error.value("field"), Some(field), "{error}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn preserved_import_continues_after_a_leader_crash() {
    let (mut store, client) = three_nodes(&[]).await;
    let until = |end: u64| request((5..end).map(|number| recorded(number, "a")).collect(), true);
    let leader = store.ready().await;
    store.nodes[(leader + 1) % 3].connect().import(until(8)).await.unwrap();
    client.checkpoint(true).await.unwrap();
    store.nodes[leader].kill();
    store.nodes[leader].start();
    store.at_newest_level().await;
    client.import(until(10)).await.unwrap();
    let expected: Vec<_> = (5..10_u64).map(|number| (number, 1_000 + number)).collect();
    for node in &store.nodes {
        let events = read_stream(&node.connect(), "a").await;
        assert_eq!(events.iter().map(|it| (it.version, it.epoch_us)).collect::<Vec<_>>(), expected);
    }
    assert_eq!(append(&client, "a", vec![event("T", "1")]).await.streams[0].last_version, 10);
    assert_eq!(client.import(until(11)).await.unwrap_err().reason(), Some(Reason::StoreNotEmpty));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn import_follows_encryption_rules_and_erasures() {
    let keys = TempDir::new().unwrap();
    fs::write(keys.path().join("1"), "5a".repeat(32)).unwrap();
    let setting = format!("encryption.master_keys_dir={}", keys.path().display());
    let (store, client) = one_node(&[&setting]).await;
    let secret = |number: u64, stream: &str| {
        let encryption_key = "old".to_owned();
        request(
            vec![v1::Event { data: "1".into(), encryption_key, ..recorded(number, stream) }],
            false,
        )
    };
    let error = client.import(secret(1, "user-1")).await.unwrap_err();
    assert_eq!(error.value("field"), Some("events[0].encryption_key"));
    client.import(v1::ImportRequest { allow_plain: true, ..secret(9, "plain") }).await.unwrap();

    reckon(&store.nodes[0], &["key", "encrypt", "--prefix", "user-"]);
    client.import(secret(1, "user-1")).await.unwrap();
    let stored = read_stream(&client, "user-1").await.remove(0);
    assert_eq!(stored.encryption_key, "user-1");
    assert_eq!(stored.data, "1");

    client.erase_stream("user-1").await.unwrap();
    assert_eq!(client.import(secret(1, "user-1")).await.unwrap().skipped, 1);
    let error = client.import(secret(2, "user-1")).await.unwrap_err();
    assert_eq!(error.reason(), Some(Reason::KeyErased));
    let erased = v1::Event { erased: true, ..recorded(2, "user-1") };
    client.import(request(vec![erased], false)).await.unwrap();
    let events = read_stream(&client, "user-1").await;
    assert_eq!(events.iter().map(|event| event.erased).collect::<Vec<_>>(), [true, true]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn high_versions_are_preserved_or_refused() {
    let (store, client) = one_node(&[]).await;
    let (node, (_folder, file)) = (&store.nodes[0], new_file());
    let from = |first: u64| {
        let at = |version| v1::Event {
            version,
            event_id: Uuid::from_u64_pair(0, version).to_string(),
            ..recorded(0, &first.to_string())
        };
        request(vec![at(first), at(first + 1)], true)
    };
    for first in [(1 << 62) + 1, u64::MAX - 1] {
        let error = client.import(from(first)).await.unwrap_err();
        assert_eq!(error.value("field"), Some("version"), "{error}");
    }
    let starts = [999_999, u64::from(u32::MAX), 999_999_999_999, 1 << 62];
    for first in starts {
        client.import(from(first)).await.unwrap();
    }
    client.checkpoint(true).await.unwrap();
    for first in starts {
        let (stream, last) = (first.to_string(), (first + 1).to_string());
        reckon(node, &["append", &stream, "--type", "T", "--expect", &last]);
        let events = read_stream(&client, &stream).await;
        let versions: Vec<_> = events.iter().map(|event| event.version).collect();
        assert_eq!(versions, [first, first + 1, first + 2]);
    }
    // With `--preserve`, an event is skipped only if its line has the exact version.
    reckon(node, &["export", &file, "--accept-incomplete"]);
    assert_eq!(reckon(node, &["import", &file, "--preserve"]), "0 imported, 12 already stored\n");
}
