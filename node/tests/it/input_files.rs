//! Sends files to a real node with the command line: imports, data and definitions of subscriptions.

use std::fs;
use std::path::Path;

use reckon_testkit::{NodeProcess, count_subscriptions, one_node, read_all, reckon};
use tempfile::TempDir;
use uuid::Uuid;

/// Runs a command on a node. `FILE` in its words is replaced with the path.
fn run(node: &NodeProcess, command: &str, file: &Path) {
    let file = file.to_str().expect("a path in UTF-8");
    let words: Vec<_> = command.split_whitespace().map(|word| word.replace("FILE", file)).collect();
    reckon(node, &words.iter().map(String::as_str).collect::<Vec<_>>());
}

/// The data of all events, in the order of the store.
async fn read_data(node: &NodeProcess) -> Vec<String> {
    let events = read_all(node).await.expect("a read");
    let data = events.into_iter().map(|event| String::from_utf8(event.data.to_vec()));
    data.collect::<Result<_, _>>().expect("text")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn repeated_import_changes_nothing() {
    let ((store, _), folder) = (one_node(&[]).await, TempDir::new().expect("a folder"));
    let file = folder.path().join("events.jsonl");
    let line = |number: u32| {
        let id = Uuid::now_v7();
        format!(r#"{{"stream":"s-{}","type":"T","data":{number},"event_id":"{id}"}}"#, number % 2)
    };
    let lines: Vec<String> = (1..=5).map(line).collect();
    fs::write(&file, lines.join("\n")).expect("a file");
    for _ in 0..2 {
        run(&store.nodes[0], "append --file FILE", &file);
        assert_eq!(read_data(&store.nodes[0]).await, ["1", "2", "3", "4", "5"]);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn import_begins_at_the_requested_line() {
    let ((store, _), folder) = (one_node(&[]).await, TempDir::new().expect("a folder"));
    let file = folder.path().join("events.jsonl");
    let line = |number: u32| format!(r#"{{"stream":"s","type":"T","data":{number}}}"#);
    let lines: Vec<String> = (1..=5).map(line).collect();
    fs::write(&file, lines.join("\n")).expect("a file");
    run(&store.nodes[0], "append --file FILE --from-line 3", &file);
    assert_eq!(read_data(&store.nodes[0]).await, ["3", "4", "5"]);
}

/// Saves a text as Windows programs do: in UTF-8 with a byte order mark, or in UTF-16.
fn save(file: &Path, text: &str, utf16: bool) {
    let marked = format!("\u{feff}{text}");
    let saved: Vec<u8> = if utf16 {
        marked.encode_utf16().flat_map(u16::to_le_bytes).collect()
    } else {
        marked.into_bytes()
    };
    fs::write(file, saved).expect("a file");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn files_are_read_with_any_byte_order_mark() {
    let ((store, _), folder) = (one_node(&[]).await, TempDir::new().expect("a folder"));
    let (node, file) = (&store.nodes[0], folder.path().join("input"));
    for utf16 in [false, true] {
        save(&file, "{\"stream\":\"s\",\"type\":\"T\",\"data\":\"é\"}\r\n", utf16);
        run(node, "append --file FILE", &file);
        save(&file, "{\"name\":\"é\"}", utf16);
        run(node, "append s --type T --data @FILE", &file);
        save(&file, &format!("name: utf16-{utf16}\r\nselector: {{stream: é}}\r\n"), utf16);
        run(node, "subscription create --file FILE", &file);
    }
    let once = ["\"é\"", "{\"name\":\"é\"}"];
    assert_eq!(read_data(node).await, [once, once].concat());
    assert_eq!(count_subscriptions(node).await.expect("a list"), 2);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn json_array_is_imported() {
    let ((store, _), folder) = (one_node(&[]).await, TempDir::new().expect("a folder"));
    let file = folder.path().join("events.json");
    let event = |n| serde_json::json!({"event_id": Uuid::now_v7().to_string(), "stream": "s", "type": "T", "data": {"n": n}});
    fs::write(&file, format!("{:#}", serde_json::json!([event(1), event(2)]))).expect("a file");
    for command in ["import FILE", "append --file FILE"] {
        run(&store.nodes[0], command, &file);
        assert_eq!(read_data(&store.nodes[0]).await, [r#"{"n":1}"#, r#"{"n":2}"#]);
    }
}
