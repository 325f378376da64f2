//! `reckon-connect import` with a real PostgreSQL.

mod live;
mod presets;
mod pyeventsourcing;
mod queries;

use std::process::Stdio;

use reckon_api::v1;
use reckon_testkit::{DEADLINE, PostgresServer, Store, command_line, eventually, read_all};
use tokio::process::{Child, Command};

/// An empty store, and a database whose owner may only read while it is used by a move.
struct Fixture {
    store: Store,
    database: PostgresServer,
}

/// A run that has ended.
#[derive(Debug)]
struct Ran {
    code: i32,
    /// Standard output, then standard error.
    printed: String,
}

impl Fixture {
    async fn start(setup: &str) -> Option<Self> {
        let fixture = Self { store: Store::start(1), database: PostgresServer::start().await? };
        fixture.database.query(setup).await;
        fixture.store.at_newest_level().await;
        Some(fixture)
    }

    fn command(&self, arguments: &[&str]) -> Command {
        let mut command = Command::new(command_line().with_file_name("reckon-connect"));
        command.arg("import").args(arguments).kill_on_drop(true);
        command.env("RECKON_POSTGRES_URL", self.database.url());
        command.env("PGOPTIONS", "-c default_transaction_read_only=on -c TimeZone=Europe/Berlin");
        command.env("RECKON_ENDPOINTS", self.store.nodes[0].endpoint());
        command
    }

    async fn run(&self, arguments: &[&str]) -> Ran {
        let ran = tokio::time::timeout(DEADLINE * 3, self.command(arguments).output());
        let ran = ran.await.unwrap().unwrap();
        let printed = String::from_utf8([ran.stdout, ran.stderr].concat()).unwrap();
        assert!(!printed.contains("secret"), "{printed}");
        Ran { code: ran.status.code().unwrap(), printed }
    }

    /// Dropping the result kills the move.
    fn follow(&self, source: &[&str]) -> Child {
        self.command(source).arg("--follow").stderr(Stdio::null()).spawn().unwrap()
    }

    async fn events(&self) -> Vec<v1::Event> {
        read_all(&self.store.nodes[0]).await.unwrap()
    }

    async fn wait_for_events(&self, count: usize) -> Vec<v1::Event> {
        eventually(&format!("the store has {count} events"), || async {
            Some(self.events().await).filter(|events| events.len() >= count)
        })
        .await
    }

    /// The events as `STREAM@VERSION:TYPE`.
    async fn outline(&self) -> String {
        let name = |it: &v1::Event| format!("{}@{}:{}", it.stream_id, it.version, it.event_type);
        self.events().await.iter().map(name).collect::<Vec<_>>().join(" ")
    }
}

impl Ran {
    #[track_caller]
    fn check(&self, code: i32, parts: &[&str]) {
        assert_eq!(self.code, code, "{}", self.printed);
        for part in parts {
            assert!(self.printed.contains(part), "`{part}` is not in:\n{}", self.printed);
        }
    }
}
