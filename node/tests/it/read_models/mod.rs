//! `reckon-connect postgres` with a real PostgreSQL, and the service `Changes`.

mod backfill;
mod changes;
mod crashes;
mod delays;
mod derived;
mod dumps;
mod effects;
mod histories;
mod rebuilds;
mod stops;
mod upgrade;
mod values;

use std::fs;
use std::process::Stdio;

use reckon_api::{Client, v1};
use reckon_testkit::{NodeProcess, PostgresServer, Store, command_line, eventually, reckon};
use serde_json::Value;
use tempfile::TempDir;
use tokio::process::{Child, Command};

const SLEEPING: &str = "SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'PgSleep'";
/// The body of a function that runs until [`PROCEED`].
const WAIT: &str = "WHILE NOT EXISTS (TABLE model.proceed) LOOP PERFORM pg_sleep(0.05); END LOOP";
const PROCEED: &str = "INSERT INTO model.proceed DEFAULT VALUES";

/// A store with the subscription `all`, whose streams `user-…` are encrypted, and a database for the schema `model`.
struct Fixture {
    store: Store,
    database: PostgresServer,
    folder: TempDir,
}

impl Fixture {
    async fn start(nodes: usize, setup: &str) -> Option<Self> {
        let store = Store::start_with_master_key(nodes, &[]);
        let fixture = Self {
            store,
            database: PostgresServer::start().await?,
            folder: TempDir::new().unwrap(),
        };
        fixture.store.at_newest_level().await;
        fixture.reckon("key encrypt --prefix user-");
        fixture.reckon("subscription create all --all");
        fixture.write("setup.sql", &format!("{setup};"));
        fixture.write("url", &fixture.database.url());
        Some(fixture)
    }

    fn reckon(&self, line: &str) -> String {
        run(&self.store.nodes[0], line)
    }

    fn write(&self, name: &str, text: &str) {
        fs::write(self.folder.path().join(name), text).unwrap();
    }

    fn command(&self, store: &Store, arguments: &str) -> Command {
        let mut command = Command::new(command_line().with_file_name("reckon-connect"));
        command
            .args("postgres --schema model --url-file url --setup setup.sql".split(' '))
            .args(arguments.split(' '));
        command.args(store.nodes.iter().map(|node| format!("--endpoint={}", node.endpoint())));
        command.current_dir(&self.folder).env_remove("PGPASSWORD").kill_on_drop(true);
        command
    }

    fn start_sink(&self) -> Child {
        self.start_sink_with("all")
    }

    fn start_sink_with(&self, arguments: &str) -> Child {
        self.command(&self.store, arguments).stderr(Stdio::null()).spawn().unwrap()
    }

    /// Returns the log of the sink, or its last line if it fails.
    async fn run_sink(&self, store: &Store, arguments: &str) -> Result<String, String> {
        let ran = self.command(store, arguments).arg("--until-caught-up").output();
        let ran = tokio::time::timeout(reckon_testkit::DEADLINE, ran).await.unwrap().unwrap();
        let log = String::from_utf8(ran.stderr).unwrap();
        assert!(!log.contains("secret"), "{log}");
        if ran.status.success() { Ok(log) } else { Err(log.lines().last().unwrap().to_owned()) }
    }

    async fn read_log(&self, arguments: &str) -> String {
        self.run_sink(&self.store, arguments).await.unwrap()
    }

    async fn catch_up_with(&self, store: &Store, arguments: &str) -> Result<(), String> {
        self.run_sink(store, arguments).await.map(drop)
    }

    async fn catch_up(&self, arguments: &str) -> Result<(), String> {
        self.catch_up_with(&self.store, arguments).await
    }

    async fn wait_for_health(
        &self,
        what: &str,
        holds: impl Fn(&v1::SubscriptionHealth) -> bool,
    ) -> v1::SubscriptionHealth {
        let client = self.store.connect();
        eventually(what, || async {
            let request = v1::SubscriptionHealthRequest { subscription: Some("all".into()) };
            client.subscription_health(request).await.ok()?.subscriptions.pop().filter(&holds)
        })
        .await
    }

    /// Compares all columns. An export omits the empty ones.
    async fn assert_equals_export(&self, store: &Store) {
        let file = self.folder.path().join(format!("{}.jsonl", uuid::Uuid::new_v4()));
        reckon(&store.nodes[0], &["export", file.to_str().unwrap(), "--accept-incomplete"]);
        let rows = "SELECT jsonb_strip_nulls(to_jsonb(e) - '{recorded_at,key_id}'::text[] || jsonb_build_object(
            'erased', nullif(erased, false), 'tags', nullif(tags, '{}'),
            'metadata_content_type', CASE WHEN metadata IS NOT NULL THEN metadata_content_type END))
            FROM model.events e ORDER BY position";
        let [table, export] = [self.database.query(rows).await, fs::read_to_string(file).unwrap()]
            .map(|text| text.lines().map(|line| line.parse().unwrap()).collect::<Vec<Value>>());
        assert_eq!(table.iter().zip(&export).find(|(row, line)| row != line), None);
        assert_eq!(table.len(), export.len());
    }
}

fn run(node: &NodeProcess, line: &str) -> String {
    reckon(node, &line.split(' ').collect::<Vec<_>>())
}

fn event(data: impl Into<Vec<u8>>) -> v1::NewEvent {
    v1::NewEvent { event_type: "Tested".to_owned(), data: data.into().into(), ..Default::default() }
}

/// One atomic append with the same events for each stream.
async fn append(client: &Client, streams: &[&str], events: &[v1::NewEvent]) {
    let with_id = |it: &v1::NewEvent| v1::NewEvent {
        event_id: Some(uuid::Uuid::new_v4().to_string()),
        ..it.clone()
    };
    let appends = streams.iter().map(|&stream| v1::StreamAppend {
        stream_id: stream.to_owned(),
        events: events.iter().map(with_id).collect(),
        expectation: None,
    });
    let request = v1::AppendRequest { appends: appends.collect(), condition: None, history: None };
    while let Err(error) = client.append(request.clone()).await {
        assert!(error.retryable(), "{error}");
    }
}

/// A function `name` with this body, as a row trigger on `events`.
fn trigger(name: &str, when: &str, body: &str) -> String {
    format!(
        "CREATE OR REPLACE FUNCTION model.{name}() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN {body}; RETURN NULL; END $$;
         CREATE TRIGGER {name} AFTER {when} ON model.events FOR EACH ROW EXECUTE FUNCTION model.{name}();"
    )
}

/// A setup whose table `seen` gets the data of each erased row.
fn note_old_data() -> String {
    let note = trigger("note", "UPDATE", "INSERT INTO seen VALUES (OLD.data)");
    format!("CREATE TABLE proceed (); CREATE TABLE seen (data jsonb); {note}")
}

/// Moves a [`trigger`] to this table, and defers it.
fn at_commit(table: &str, trigger: &str) -> String {
    trigger
        .replace("CREATE TRIGGER", "CREATE CONSTRAINT TRIGGER")
        .replace("model.events", &format!("{table} INITIALLY DEFERRED"))
}

#[track_caller]
fn assert_fails(ended: Result<(), String>, parts: &[&str]) {
    let error = ended.expect_err(parts[0]);
    assert!(parts.iter().all(|part| error.contains(part)), "{parts:?}: {error}");
}
