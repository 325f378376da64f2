//! Imports the files of other systems. The unit tests of the command cover their forms.

use std::fs;

use reckon_api::v1;
use reckon_testkit::{NodeProcess, one_node, read_all, reckon, reckon_fails, reckon_notices};
use tempfile::TempDir;

/// 2024-01-01 in microseconds.
const START_US: u64 = 1_704_067_200_000_000;

/// A file in a folder of its own.
pub(super) struct Input {
    _folder: TempDir,
    pub path: String,
}

impl Input {
    pub fn new(content: &str) -> Self {
        let folder = TempDir::new().expect("a folder");
        let path = folder.path().join("events").display().to_string();
        fs::write(&path, content).expect("a file");
        Self { _folder: folder, path }
    }

    /// The arguments of its import.
    pub fn import<'a>(&'a self, options: &'a str) -> Vec<&'a str> {
        ["import", self.path.as_str()].into_iter().chain(options.split_whitespace()).collect()
    }
}

/// A line as `row_to_json` prints it. `more` begins with a comma.
fn line(number: u32, stream: &str, version: u64, after_us: u64, more: &str) -> String {
    let epoch_us = START_US + after_us;
    format!(
        "{{\"event_id\":\"00000000-0000-4000-8000-{number:012}\",\"stream\":\"{stream}\",\"type\":\"E{number}\",\
         \"version\":{version},\"epoch_us\":{epoch_us}.000000{more}}}\n"
    )
}

async fn stored(node: &NodeProcess) -> Vec<v1::Event> {
    read_all(node).await.expect("a read")
}

#[track_caller]
pub(super) fn assert_has(text: &str, part: &str) {
    assert!(text.contains(part), "{text}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn extended_log_stores_each_row_once() {
    let (store, _client) = one_node(&[]).await;
    let node = &store.nodes[0];
    let options = "--preserve --column stream=case --column type=activity --column time=at \
                   --time-zone +01:00 --stream-prefix case-";
    let row = "7;Checked;2024-01-01 01:00:00;050\r\n";
    let log = format!("case;activity;at;cost\r\n{row}{row}");
    assert_eq!(reckon(node, &Input::new(&log).import(options)), "2 imported, 0 already stored\n");
    let extended = Input::new(&format!("{log}{row}"));
    let from_line = format!("{options} --from-line 3");
    assert_eq!(reckon(node, &extended.import(&from_line)), "1 imported, 1 already stored\n");
    assert_eq!(reckon(node, &extended.import(options)), "0 imported, 3 already stored\n");
    for (event, version) in stored(node).await.into_iter().zip(0..) {
        assert_eq!((event.stream_id.as_str(), event.version), ("case-7", version));
        assert_eq!(event.epoch_us, START_US);
        assert_eq!(event.data, r#"{"cost":"050"}"#);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn ambiguous_file_stores_nothing() {
    let (store, _client) = one_node(&[]).await;
    let node = &store.nodes[0];
    let first = line(1, "a", 0, 0, r#","data":"one\ntwo""#);
    let copied = line(1, "a", 0, 0, r#","data":"one\\ntwo""#);
    for (lines, options, part) in [
        (line(1, "a", 1, 0, ""), "--preserve", "hint: use `--first-version 1`"),
        (first + &line(3, "a", 2, 0, "") + &line(2, "a", 1, 0, ""), "", "line 3: stream `a` has"),
        (copied.clone() + &line(2, "a", 1, 0, r#","data":"\\"""#), "", "COPY"),
        (copied, "", "`--format json`"),
    ] {
        let input = Input::new(&lines);
        let error = reckon_fails(node, &input.import(options));
        assert_has(&error, part);
        assert_has(&error, "nothing is stored");
        assert_has(
            &reckon_fails(node, &input.import(&format!("{options} --dry-run"))),
            ", such as in line",
        );
    }
    assert_eq!(stored(node).await, []);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn table_of_postgresql_keeps_order_and_times() {
    let (store, _client) = one_node(&[]).await;
    let node = &store.nodes[0];
    let options = "--preserve --first-version 1 --format copy --decode";
    let mut lines = line(1, "a", 1, 11_333, r#","data":"{\\"n\\":5}""#)
        + &line(2, "b", 1, 0, r#","data":"\\\\x7b7d","metadata":{"correlation_id":"c"}"#);
    assert_has(&reckon_notices(node, &Input::new(&lines).import(options)), "the order stays");
    reckon(node, &["subscription", "create", "model", "--all"]);
    lines += &line(3, "a", 2, 20_000, r#","data_base64":"W1\\n0=""#);
    reckon(node, &Input::new(&lines).import(options));
    let events = stored(node).await;
    let describe = |event: &v1::Event| {
        let time_us = event.occurred_at_us.map_or(event.epoch_us, i64::cast_unsigned);
        let data = String::from_utf8_lossy(&event.data);
        format!("{}@{} {} {data}", event.stream_id, event.version, time_us - START_US)
    };
    let described: Vec<_> = events.iter().map(describe).collect();
    assert_eq!(described, [r#"a@0 11333 {"n":5}"#, "b@0 0 {}", "a@1 20000 []"]);
    assert_eq!(events[1].correlation_id(), "c");
    assert_eq!(reckon(node, &["count", "--until", "2024-01-02T00:00:00Z"]), "3\n");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn import_without_preserve_reports_its_times() {
    let (store, _client) = one_node(&[]).await;
    let node = &store.nodes[0];
    reckon(node, &Input::new(&line(1, "a", 0, 0, "")).import("--preserve"));
    // The store has version 0, so this file does not count from 1.
    reckon(node, &Input::new(&line(2, "a", 1, 1, "")).import("--preserve"));
    let notices =
        reckon_notices(node, &Input::new(&line(3, "a", 2, 2, r#","data":"[\"\"]""#)).import(""));
    for part in
        ["no further import with --preserve", "only as occurred_at_us, and reads", "--decode"]
    {
        assert_has(&notices, part);
    }
    let error = reckon_fails(node, &Input::new(&line(4, "a", 3, 3, "")).import("--preserve"));
    assert_has(&error, "STORE_NOT_EMPTY");
    assert!(!error.contains("--from-line"), "{error}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn dry_run_shows_what_an_import_stores() {
    let (store, _client) = one_node(&[]).await;
    let node = &store.nodes[0];
    let event = r#"{"specversion":"1.0","id":"1","source":"/shop","subject":"a","type":"T","time":"2024-01-01T00:00:00Z","data":1}"#;
    let input = Input::new(event);
    let shown = reckon(node, &input.import("--preserve --dry-run"));
    assert_has(&shown, "1 event in 1 stream, 0 problems");
    assert_eq!(
        reckon(node, &input.import("--preserve --dry-run -o json")),
        "{\"events\":1,\"streams\":1,\"findings\":{\"foreign_id\":1},\"obstacles\":0}\n"
    );
    reckon(node, &input.import("--preserve"));
    assert_eq!(shown.lines().next(), reckon(node, &["export", "-"]).lines().next());

    let faulty = Input::new("stream,type,version\na,T,0\na,T\na,T,x\nb,T,1\nb,T,0\n");
    let error = reckon_fails(node, &faulty.import("--dry-run"));
    for part in ["3 problems, such as in line 3:", "line 4: `version`", "line 6: stream `b`"] {
        assert_has(&error, part);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn log_sorted_by_case_needs_an_option() {
    let (store, _client) = one_node(&[]).await;
    let node = &store.nodes[0];
    let log = Input::new(
        "stream,type,time\na,Closed,2024-12-01T00:00:00Z\nb,Opened,2024-01-01T00:00:00Z\n",
    );
    assert_has(&reckon_fails(node, &log.import("--preserve --dry-run")), "1 problem");
    assert_has(&reckon_fails(node, &log.import("--preserve")), "sort the source by time");
    assert_eq!(stored(node).await, []);
    reckon(node, &log.import("--preserve --redate --dry-run"));
    assert_eq!(reckon(node, &log.import("--preserve --redate")), "2 imported, 0 already stored\n");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn id_replaced_by_older_version_is_recognised() {
    let (store, _client) = one_node(&[]).await;
    let node = &store.nodes[0];
    let id = "00000000-0000-4000-8000-000000000001";
    let (first, reusing) = (line(1, "a", 0, 0, ""), line(1, "b", 0, 1, ""));
    // Version 0.2.4 added no tag with the original id.
    let replaced = reusing.replace(id, &reckon_import::ids::replaced_id(id, "b", 0));
    reckon(node, &Input::new(&format!("{first}{replaced}")).import("--preserve"));
    let again = Input::new(&format!("{first}{reusing}"));
    let printed = reckon(node, &again.import("--preserve --replace-reused-ids"));
    assert_eq!(printed, "0 imported, 2 already stored\n");
}
