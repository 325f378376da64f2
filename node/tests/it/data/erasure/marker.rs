//! A marker in encrypted events passes every feature that copies or quotes data. After the erasure, nothing has it.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::path::Path;
use std::process::Stdio;
use std::sync::Arc;

use axum::Router;
use axum::http::StatusCode;
use axum::routing::post;
use openraft::RaftLogReader as _;
use openraft::storage::RaftLogStorage as _;
use reckon_api::trace::TraceParent;
use reckon_log::LogStore;
use reckon_log::files::Directory;
use reckon_log::types::Payload;
use reckon_node::engine::{Command as StoredCommand, Group};
use reckon_testkit::{NodeProcess, PostgresServer, Store, command_line, eventually, reckon};
use tempfile::TempDir;
use tokio::net::TcpListener;
use tokio::process::{Child, Command};

use super::backups::{restore, start_empty};
use super::stored_texts::{Quoting, texts_of};
use super::{any_file_contains, prepare};
use crate::client_calls::event;
use crate::data::append;
use crate::telemetry::collector::{CREDENTIALS, Collector};

const MARKER: &str = "qZ7wXk3Jv9RmT2bY";
/// The data of a plain event. It shows that each search can find a text.
const CONTROL: &str = "hN4pLc8Ds6FgU1aE";

const SAMPLED: TraceParent = TraceParent { trace_id: [1; 16], span_id: [2; 8], flags: 1 };

/// `HOOK` stands for the URL of the service.
const DEFINITIONS: &[&str] = &[
    "key encrypt --prefix user- --key person",
    "schema create Named --version 1 --json-schema schema.json --rule int(event.data.name)>0",
    "schema enforce Named warn",
    "schema create Named --version 2 --upcast 1={'data':{},'metadata':{'by':event.data.name}}",
    "schema create Broken --version 2 --upcast 1={'data':{'n':int(event.data.name)}}",
    "link create copy --pattern user-* --start",
    "link create skipping --pattern user-* --start --skip-failed --transform {'data':event.metadata[event.data.name]}",
    "link create failing --pattern user-* --start --filter timestamp(event.data.name)>timestamp(0)",
    "link create exposing --pattern user-* --start --transform {'tags':[event.data.name]}",
    "subscription create table --all",
    "subscription create refused --stream-pattern user-* --key event.data.name --sink-url HOOK/422",
    "subscription create derived --stream $link:copy --sink-url HOOK/422",
    "subscription create retried --stream-pattern user-* --max-retries 1000 --sink-url HOOK/500",
    "subscription create waiting --stream-pattern user-* --sink-batch-max 10 --sink-url HOOK/503",
    "subscription create gone --stream-pattern user-* --sink-url HOOK/410",
    "subscription create converted --event-type Broken",
];
const SINKS: [&str; 5] = ["refused", "derived", "retried", "waiting", "gone"];

/// The commands that show data, or texts about it.
const QUESTIONS: &[&str] = &[
    "read-all --include-system --accept-incomplete",
    "read-all --upcast --accept-unconverted --accept-incomplete",
    "read $link:copy",
    "aggregate user-1 --accept-incomplete --accept-unconverted",
    "aggregate --statistics --accept-incomplete",
    "snapshot get user-1",
    "archive read user-2",
    "link list",
    "watch --from 0 --until-caught-up",
    "subscription health",
    "subscription peek retried",
    "subscription parked refused",
    "subscription parked derived",
    "subscription parked converted",
];

/// A store, and the programs around it. All of these write their files to `folder`.
struct Surroundings {
    store: Store,
    folder: TempDir,
    database: PostgresServer,
    collector: Arc<Collector>,
    variables: Vec<(&'static str, String)>,
}

impl Surroundings {
    async fn start() -> Option<Self> {
        let database = PostgresServer::start().await?;
        let folder = TempDir::new().unwrap();
        let collector = Arc::new(Collector::default());
        let variables = vec![
            ("OTEL_EXPORTER_OTLP_ENDPOINT", collector.serve_http().await),
            ("OTEL_BSP_SCHEDULE_DELAY", "50".to_owned()),
            ("OTEL_BLRP_SCHEDULE_DELAY", "50".to_owned()),
            (CREDENTIALS[0].0, CREDENTIALS[0].1.to_owned()),
        ];
        let archives = format!("archive.url=file://{}/archives", folder.path().display());
        let mut store = prepare(1, 1, 1, &[&archives, "logging.level=debug"]);
        for (name, value) in &variables {
            store.nodes[0].set_variable(name, value);
        }
        store.nodes[0].start();
        store.at_newest_level().await;
        let schema = r#"{"properties": {"name": {"maxLength": 1}}, "additionalProperties": false}"#;
        fs::write(folder.path().join("schema.json"), schema).unwrap();
        fs::write(folder.path().join("url"), database.url()).unwrap();
        Some(Self { store, folder, database, collector, variables })
    }

    fn node(&self) -> &NodeProcess {
        &self.store.nodes[0]
    }

    fn command(&self, program: &str, line: &str) -> Command {
        let mut command = Command::new(command_line().with_file_name(program));
        command.args(line.split(' ')).args(["--endpoint", &self.node().endpoint()]);
        command.envs(self.variables.clone()).current_dir(&self.folder);
        command.stdin(Stdio::null()).kill_on_drop(true);
        command
    }

    async fn run(&self, line: &str) {
        let ran = self.command("reckon", line).output().await.unwrap();
        assert!(ran.status.success(), "{line}: {}", String::from_utf8_lossy(&ran.stderr));
    }

    fn spawn(&self, program: &str, line: &str) -> Child {
        let log = File::options().create(true).append(true).open(self.folder.path().join("log"));
        self.command(program, line).stdout(Stdio::null()).stderr(log.unwrap()).spawn().unwrap()
    }

    async fn fill_table(&self, options: &str) {
        let line = "postgres table --schema model --url-file url --upcast --accept-unconverted --until-caught-up";
        let mut sink = self.spawn("reckon-connect", &format!("{line}{options}"));
        assert!(sink.wait().await.unwrap().success(), "{}", self.log());
    }

    fn log(&self) -> String {
        fs::read_to_string(self.folder.path().join("log")).unwrap()
    }

    /// Waits until the output of a command has a text.
    async fn wait_for(&self, line: &str, text: &str) {
        let has_text = || async { ask(self.node(), line).await.contains(text).then_some(()) };
        eventually(&format!("`{line}` shows {text}"), has_text).await;
    }

    async fn use_all_features(&self) -> Vec<Child> {
        let hook = serve_quoting_answers().await;
        for line in DEFINITIONS {
            self.run(&line.replace("HOOK", &hook)).await;
        }
        let data = format!(r#"{{"name":"{MARKER}","{MARKER}":1}}"#);
        let client = self.store.connect();
        for stream in ["user-1", "user-2"] {
            let events = vec![event("Named", &data), event("Broken", &data)];
            TraceParent::scope(Some(SAMPLED), append(&client, stream, events)).await;
        }
        append(&client, "plain", vec![event("Other", &format!(r#"{{"a":"{CONTROL}"}}"#))]).await;
        self.run(&format!("snapshot create user-1 --version 1 --data {data}")).await;
        let mut sinks: Vec<_> =
            SINKS.iter().map(|name| self.spawn("reckon", &format!("sink {name}"))).collect();
        sinks.push(self.spawn("reckon", "consume converted --upcast"));
        self.fill_table("").await;
        self.wait_for("subscription parked refused", "422").await;
        self.run("subscription replay refused --all").await;
        for (line, text) in [
            ("subscription parked refused", MARKER),
            ("subscription parked derived", MARKER),
            ("subscription parked converted", "upcast"),
            ("subscription health retried", MARKER),
            ("subscription health waiting", "503"),
            ("link info skipping", "cannot be evaluated"),
            ("link info failing", "cannot be evaluated"),
            ("link info exposing", "accept_uncovered"),
        ] {
            self.wait_for(line, text).await;
        }
        eventually("a sink ends", || async { self.log().contains("410").then_some(()) }).await;
        self.run(
            "scavenge user-2 --before 1 --without-snapshot --archive --ignore-subscriptions --yes",
        )
        .await;
        self.run("archive restore user-2 --into user-3").await;
        sinks
    }

    /// Returns the URL.
    fn back_up(&self, name: &str) -> String {
        let url = format!("file://{}/{name}", self.folder.path().display());
        reckon(self.node(), &["backup", "create", "--to", &url]);
        url
    }
}

/// A service that answers with the status in its path, and quotes the request.
async fn serve_quoting_answers() -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let quote = async |axum::extract::Path(status): axum::extract::Path<u16>, body: String| {
        let from_marker = body.find(MARKER).map_or("", |start| &body[start..]);
        (StatusCode::from_u16(status).unwrap(), from_marker.to_owned())
    };
    tokio::spawn(
        axum::serve(listener, Router::new().route("/{status}", post(quote))).into_future(),
    );
    url
}

/// All that a command prints. It may be refused, but must be valid.
async fn ask(node: &NodeProcess, line: &str) -> String {
    let mut command = Command::new(command_line());
    command.args(line.split(' ')).args(["--output", "json", "--endpoint", &node.endpoint()]);
    let ran = command.output().await.unwrap();
    let printed = String::from_utf8_lossy(&[ran.stdout, ran.stderr].concat()).into_owned();
    assert!(matches!(ran.status.code(), Some(0 | 1)), "{line}: {printed}");
    printed
}

async fn assert_no_answer_has_marker(node: &NodeProcess) {
    assert!(ask(node, QUESTIONS[0]).await.contains(CONTROL));
    for line in QUESTIONS {
        let answer = ask(node, line).await;
        assert!(!answer.contains(MARKER), "{line}: {answer}");
    }
    assert!(!node.metrics().await.contains(MARKER));
}

/// The kinds of text in the log of a stopped node.
async fn stored_kinds(data: &Path) -> BTreeSet<Quoting> {
    let disk = Arc::new(Directory::open(&data.join("log")).unwrap());
    let mut log = LogStore::open(disk, reckon_log::Options::default()).unwrap();
    let mut kinds = BTreeSet::new();
    for entry in log.get_log_reader().await.try_get_log_entries(..).await.unwrap() {
        let Payload::Normal(group) = entry.payload else { continue };
        for command in Group::decode(&group.0).unwrap().commands {
            kinds.extend(texts_of(&StoredCommand::decode(&command).unwrap()));
        }
    }
    kinds
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn erased_marker_remains_nowhere() {
    let Some(mut around) = Surroundings::start().await else { return };
    let sinks = around.use_all_features().await;
    let moved = "SELECT count(*) > 0 FROM model.events WHERE metadata->>'by' IS NOT NULL";
    assert_eq!(around.database.query(moved).await, "t");
    let earlier_backup = around.back_up("earlier");

    around.run("erase --key person --yes").await;
    around.fill_table(" --accept-incomplete").await;
    let later_backup = around.back_up("later");
    assert_no_answer_has_marker(around.node()).await;
    let statistics = "SELECT string_agg(s::text, '') FROM pg_stats s WHERE schemaname = 'model'";
    let tables = around.database.dump() + &around.database.query(statistics).await;
    assert!(tables.contains(CONTROL) && !tables.contains(MARKER), "{tables}");
    for url in [earlier_backup, later_backup] {
        let restored = start_empty(1).await;
        restore(&restored, &url).await.unwrap();
        assert_no_answer_has_marker(&restored.nodes[0]).await;
    }

    drop(sinks);
    let node = &mut around.store.nodes[0];
    assert!(node.terminate());
    let of_node = node.data.parent().unwrap();
    assert!(any_file_contains(of_node, CONTROL.as_bytes()));
    for folder in [of_node, around.folder.path()] {
        assert!(!any_file_contains(folder, MARKER.as_bytes()), "{}", folder.display());
    }
    assert_eq!(stored_kinds(&node.data).await, Quoting::ALL.into());
    let exported = format!("{:?}", around.collector);
    assert!(exported.contains("reckon.deliver") && !exported.contains(MARKER));
}
