//! A store of the last release with links, a parked event and a read model is upgraded under load.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use reckon_testkit::{DEADLINE, PostgresServer, Store, eventually, reckon_fails};
use tempfile::TempDir;
use tokio::process::{Child, Command};

use super::{Fixture, append, event};

/// The appends that each member must see between two replacements.
const APPENDS_PER_STEP: usize = 50;

/// The programs of the last release.
struct Earlier(PathBuf);

impl Earlier {
    /// Repeats a command until the store has the feature level for it.
    async fn run(&self, store: &Store, arguments: &[&str]) {
        eventually(&arguments.join(" "), || async {
            let mut command = Command::new(self.0.with_file_name("reckon"));
            command.args(["--endpoint", &store.nodes[0].endpoint()]).args(arguments);
            command.output().await.unwrap().status.success().then_some(())
        })
        .await;
    }

    fn start_sink(&self, fixture: &Fixture) -> Child {
        let current = fixture.command(&fixture.store, "all");
        let mut command = Command::new(self.0.with_file_name("reckon-connect"));
        command.args(current.as_std().get_args()).current_dir(&fixture.folder);
        command.kill_on_drop(true).spawn().unwrap()
    }
}

/// Starts three nodes of the last release. Also returns the program of this release.
async fn start_earlier(program: &Path) -> (Fixture, PathBuf) {
    let mut store = Store::prepare(3, 3, &[]);
    let current = store.nodes[0].program.clone();
    for node in &mut store.nodes {
        program.clone_into(&mut node.program);
        node.start();
    }
    store.ready().await;
    let database = PostgresServer::start().await.expect("PostgreSQL");
    let fixture = Fixture { store, database, folder: TempDir::new().unwrap() };
    fixture.write("setup.sql", ";");
    fixture.write("url", &fixture.database.url());
    (fixture, current)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs EARLIER_RECKON_NODE, the path of reckon-node of the last release"]
async fn derived_state_continues_after_rolling_upgrade() {
    let earlier = Earlier(std::env::var_os("EARLIER_RECKON_NODE").expect("a path").into());
    let (mut fixture, current) = start_earlier(&earlier.0).await;
    for line in [
        "subscription create all --all",
        "subscription create mail --stream mail-1 --max-retries 0",
        "link create copy --stream orders-1 --backfill --start",
        r#"link create cities --stream profile-1 --backfill --start --transform {"data":event.data.city}"#,
        r#"append profile-1 --type T --data {"city":"London"}"#,
        "append mail-1 --type T --data 1",
        "consume mail --until-caught-up --exec false",
    ] {
        earlier.run(&fixture.store, &line.split(' ').collect::<Vec<_>>()).await;
    }
    let mut sink = earlier.start_sink(&fixture);

    let stop = Arc::new(AtomicBool::new(false));
    let appended = Arc::new(AtomicUsize::new(0));
    let writer = {
        let client = fixture.store.connect();
        let stop = Arc::clone(&stop);
        let appended = Arc::clone(&appended);
        tokio::spawn(async move {
            while !stop.load(Ordering::Relaxed) {
                append(&client, &["orders-1"], &[event("{}")]).await;
                appended.fetch_add(1, Ordering::Relaxed);
            }
        })
    };
    let await_appends = async || {
        let wanted = appended.load(Ordering::Relaxed) + APPENDS_PER_STEP;
        let has_grown = || async { (appended.load(Ordering::Relaxed) >= wanted).then_some(()) };
        eventually("events are appended", has_grown).await;
    };
    for index in 0..fixture.store.nodes.len() {
        await_appends().await;
        let node = &mut fixture.store.nodes[index];
        node.terminate();
        node.program.clone_from(&current);
        node.start();
        fixture.store.ready().await;
    }
    fixture.store.at_newest_level().await;
    await_appends().await;
    stop.store(true, Ordering::Relaxed);
    tokio::time::timeout(DEADLINE, writer).await.unwrap().unwrap();

    assert_eq!(sink.try_wait().unwrap(), None, "the earlier sink still runs");
    sink.kill().await.unwrap();
    fixture.catch_up("all").await.unwrap();
    fixture.assert_equals_export(&fixture.store).await;

    fixture.reckon("link wait copy");
    let derived = fixture.reckon("read $link:copy").lines().count();
    assert_eq!(derived, appended.load(Ordering::Relaxed));

    fixture.reckon(r#"append profile-1 --type T --data {"card":"4111"}"#);
    let stopped = reckon_fails(&fixture.store.nodes[0], &["link", "wait", "cities"]);
    assert!(stopped.contains("city"), "{stopped}");
    assert_eq!(fixture.reckon("read $link:cities").lines().count(), 1);

    assert_eq!(fixture.reckon("subscription parked mail --output json").lines().count(), 1);
    fixture.reckon("subscription replay mail --all");
    assert_eq!(fixture.reckon("consume mail --until-caught-up").lines().count(), 1);
}
