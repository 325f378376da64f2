//! Checks that the current release opens the data and the backups of every earlier release.
//!
//! Each stored format has a folder in `node/tests/stored`, which `make` creates with the programs of the first release
//! that writes it. It has `data.tar.zst` and `backup.tar.zst`, and for each of them the answers of that release: one
//! file for each command in its `asked`. A release with a new format adds its folder. Existing folders are never
//! changed or removed.
//! Since 0.2.1, `external.tar.zst` has the archive objects and the master key for both.
//! Since 0.2.4, the backup has increments, and `tables.sql` has the tables of a sink that lags behind the data.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::Command;

use futures::TryStreamExt as _;
use reckon_api::{Reason, v1};
use reckon_testkit::{NodeProcess, PostgresServer, Store, command_line, eventually, reckon};
use serde_json::Value;
use tempfile::TempDir;
use uuid::Uuid;

/// The stream to which the test appends.
const OWN_STREAM: &str = "opened-by-test";

const ACCEPT_INCOMPLETE: &str = "--accept-incomplete";

/// The folders of all stored formats.
fn releases() -> Vec<PathBuf> {
    let here = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/stored");
    let entries = fs::read_dir(here).expect("the folder of stored data");
    let paths = entries.map(|entry| entry.expect("an entry").path());
    let folders: Vec<_> = paths.filter(|path| path.is_dir()).collect();
    assert!(!folders.is_empty(), "there is no stored data");
    folders
}

/// The folders of the formats that have this file.
fn releases_with(file: &str) -> Vec<PathBuf> {
    let mut folders = releases();
    folders.retain(|folder| folder.join(file).exists());
    assert!(!folders.is_empty(), "no release has {file}");
    folders
}

fn unpack(archive: &Path, into: &Path) {
    let file = File::open(archive).expect("an archive");
    let plain = zstd::Decoder::new(file).expect("zstd");
    tar::Archive::new(plain).unpack(into).expect("the archive can be unpacked");
}

/// Prepares one node, with the archive objects and the master key of a release that has them.
fn prepare(release: &Path, settings: &[&str]) -> Store {
    let mut store = Store::prepare(1, 1, settings);
    let (packed, node) = (release.join("external.tar.zst"), &mut store.nodes[0]);
    if packed.exists() {
        let folder = node.data.with_extension("external");
        unpack(&packed, &folder);
        node.set(&format!("archive.url=file://{}/archives", folder.display()));
        node.set(&format!("encryption.master_keys_dir={}/master-keys", folder.display()));
    }
    store
}

async fn open_data(release: &Path) -> Store {
    let mut store = prepare(release, &[]);
    unpack(&release.join("data.tar.zst"), &store.nodes[0].data);
    store.nodes[0].start();
    store.ready().await;
    store
}

/// Runs a command of the command line on a node. Returns the lines of its output.
fn run_command(node: &NodeProcess, command: &str) -> Vec<String> {
    let mut words: Vec<&str> = command.split_whitespace().chain(["--output", "json"]).collect();
    // The stores have removed events.
    if matches!(words[0], "read" | "read-all" | "cause") && !words.contains(&ACCEPT_INCOMPLETE) {
        words.push(ACCEPT_INCOMPLETE);
    }
    reckon(node, &words).lines().map(str::to_owned).collect()
}

/// Asserts that a node gives the stored answer to every command. Ignores the events of this test.
fn compare(written: &Path, node: &NodeProcess) {
    let asked = fs::read_to_string(written.join("../asked")).expect("the commands");
    for (name, command) in asked.lines().filter_map(|line| line.split_once(' ')) {
        let then = fs::read_to_string(written.join(format!("{name}.jsonl"))).expect("answers");
        let own = format!("\"stream\":\"{OWN_STREAM}\"");
        // One stored event has no step to the current version.
        let command = &command.replace("--upcast", "--upcast --accept-unconverted");
        let mut now = run_command(node, command.trim());
        now.retain(|line| !line.contains(&own));
        assert_lines_kept(command, &then, &now);
    }
}

/// Lines must be equal, except for fields that the old release did not have.
fn assert_lines_kept(what: &str, then: &str, now: &[String]) {
    assert_eq!(now.len(), then.lines().count(), "{what}");
    for (then, now) in then.lines().zip(now) {
        let kept = then == now || is_kept(&parsed(then), &parsed(now));
        assert!(kept, "{what}:\nthen {then}\nnow  {now}");
    }
}

fn parsed(line: &str) -> Value {
    serde_json::from_str(line).expect("a line is JSON")
}

/// Whether `now` has all values of `then`. Objects may have additional fields, except those that users write.
fn is_kept(then: &Value, now: &Value) -> bool {
    let (Value::Object(then), Value::Object(now)) = (then, now) else { return then == now };
    then.iter().all(|(name, then)| {
        let written_by_user = matches!(name.as_str(), "data" | "metadata");
        // Releases before 0.3.0 have shown no time for the notices before the first event.
        if name == "epoch_us" && *then == 0 {
            return now.get(name) == now.get("occurred_at_us");
        }
        now.get(name).is_some_and(|now| then == now || !written_by_user && is_kept(then, now))
    })
}

async fn append(node: &NodeProcess) {
    let request = reckon_testkit::append(OWN_STREAM, &Uuid::now_v7().to_string(), "{}");
    node.streams().append(request).await.expect("an append");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stored_data_opens_and_accepts_new_events() {
    for release in releases() {
        let mut store = open_data(&release).await;
        compare(&release.join("data"), &store.nodes[0]);

        append(&store.nodes[0]).await;
        let request = v1::CheckpointRequest { wait: true };
        store.nodes[0].cluster().checkpoint(request).await.expect("a seal");
        append(&store.nodes[0]).await;
        store.nodes[0].kill();
        store.nodes[0].start();
        store.ready().await;
        compare(&release.join("data"), &store.nodes[0]);
        assert_eq!(run_command(&store.nodes[0], &format!("read {OWN_STREAM}")).len(), 2);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn damaged_older_index_is_only_salvaged() {
    let release = releases().into_iter().find(|it| it.ends_with("0.2.4")).expect("the release");
    let mut store = prepare(&release, &["storage.checkpoint_interval_ms=1000"]);
    let node = &mut store.nodes[0];
    unpack(&release.join("data.tar.zst"), &node.data);
    let index = node.data.join("runs/2-0000000001-0000000064-7b440937bc014027");
    let mut contents = fs::read(&index).expect("the largest index");
    // No command of this test needs this block.
    contents[18_000] ^= 1;
    fs::write(&index, contents).expect("a written file");
    let log = node.data.with_extension("log");
    let has_logged = |text| fs::read_to_string(&log).expect("a log").contains(text);

    node.start();
    assert!(!node.wait_for_exit().await);
    assert!(has_logged("see the setting storage.salvage_older_indexes"));

    node.set("storage.salvage_older_indexes=true");
    node.start();
    store.ready().await;
    eventually("a seal is refused", || async { has_logged("nothing is sealed").then_some(()) })
        .await;
    let request = v1::ScavengeRequest {
        streams: Some(v1::scavenge_request::Streams::Pattern("*".to_owned())),
        before_version: Some(1),
        require_snapshot: Some(false),
        ..Default::default()
    };
    let refusal = store.connect().scavenge(request).try_collect::<Vec<_>>().await.unwrap_err();
    assert!(refusal.to_string().contains("salvage_older_indexes"), "{refusal}");
    assert!(reckon(&store.nodes[0], &["checkpoint"]).contains("will be sealed"));
    let url = format!("file://{}", log.with_extension("backups").display());
    let request = v1::CreateBackupRequest { url, ..Default::default() };
    let backup = async {
        store.nodes[0].backups().create(request).await?.into_inner().try_collect::<Vec<_>>().await
    };
    let refusal = backup.await.unwrap_err();
    assert!(refusal.message().contains("salvage_older_indexes"), "{refusal}");
    let then = fs::read_to_string(release.join("data/events.jsonl")).expect("answers");
    assert_lines_kept(
        "the events",
        &then,
        &run_command(&store.nodes[0], "read-all --include-system"),
    );
}

/// Releases may encrypt the same event to different bytes.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn retry_of_stored_encrypted_append_is_recognised() {
    for release in releases_with("external.tar.zst") {
        let store = open_data(&release).await;
        let stored = parsed(&run_command(&store.nodes[0], "read profile-1")[0]);
        assert_eq!(stored["encryption_key"], "user-1");
        let send = async |data: &str| {
            let event_id = stored["event_id"].as_str().expect("an id");
            let mut request = reckon_testkit::append("profile-1", event_id, data);
            "Noted".clone_into(&mut request.appends[0].events[0].event_type);
            store.nodes[0].streams().append(request).await
        };
        let answer = send(r#"{"n": 1}"#).await.expect("the first result").into_inner();
        assert_eq!(stored["position"], answer.first_position);
        let refusal = send(r#"{"n": 3}"#).await.expect_err("a refusal");
        assert_eq!(Reason::of(&refusal), Some(Reason::EventIdReused));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stored_data_can_be_scavenged() {
    for release in releases() {
        let mut store = open_data(&release).await;
        store.at_newest_level().await;
        let scavenge = "scavenge --pattern * --keep 1 --without-snapshot --ignore-subscriptions";
        assert!(!run_command(&store.nodes[0], scavenge).is_empty());
        for restart in [false, true] {
            if restart {
                store.nodes[0].kill();
                store.nodes[0].start();
                store.ready().await;
            }
            for line in run_command(&store.nodes[0], "streams") {
                let events = parsed(&line)["events"].as_u64().expect("a number");
                assert!(events <= 1, "{line}");
            }
            let listed = run_command(&store.nodes[0], "streams").len();
            assert!(run_command(&store.nodes[0], "read-all").len() <= listed);
            assert!(run_command(&store.nodes[0], scavenge).is_empty(), "nothing is left to remove");
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stored_backup_is_restored_completely() {
    for release in releases() {
        let backup_folder = TempDir::new().expect("a folder");
        unpack(&release.join("backup.tar.zst"), backup_folder.path());
        let mut store = prepare(&release, &["formation.mode=operator"]);
        store.nodes[0].start();
        eventually("the node answers", || async { store.nodes[0].status().await.ok() }).await;
        let from = format!("restore --from file://{}", backup_folder.path().display());
        run_command(&store.nodes[0], &format!("{from} --cluster-id {} --activate", Uuid::new_v4()));
        store.ready().await;
        compare(&release.join("backup"), &store.nodes[0]);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stored_held_events_are_delivered() {
    for release in releases_with("data/held.jsonl") {
        let store = open_data(&release).await;
        assert_eq!(run_command(&store.nodes[0], "read held-truncated-1").len(), 1);
        // Two events of three streams are in sealed files, and as many in the log.
        let delivered = run_command(&store.nodes[0], "consume holder --until-caught-up");
        let sum: u64 = delivered.iter().filter_map(|line| parsed(line)["data"].as_u64()).sum();
        assert_eq!(sum, 6 * (1 + 2), "{delivered:?}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn sink_continues_stored_tables() {
    for release in releases_with("tables.sql") {
        let Some(database) = PostgresServer::start().await else { return };
        let read = |name| fs::read_to_string(release.join(name)).expect("a stored file");
        database.query(&read("tables.sql")).await;
        let store = open_data(&release).await;
        let setup = tempfile::NamedTempFile::new().expect("a file");
        fs::write(&setup, "CREATE VIEW rebuilt AS TABLE events").expect("a written file");
        for (table, arguments) in [("events", None), ("rebuilt", Some("--rebuild"))] {
            let ran = Command::new(command_line().with_file_name("reckon-connect"))
                .args("postgres table --schema model --until-caught-up --endpoint".split(' '))
                .arg(store.nodes[0].endpoint())
                .arg("--setup")
                .arg(setup.path())
                .args(arguments)
                .env("RECKON_POSTGRES_URL", database.url())
                .output()
                .expect("the sink starts");
            assert!(ran.status.success(), "{}", String::from_utf8_lossy(&ran.stderr));
            let query = format!(
                "SET timezone = 'UTC'; SELECT to_jsonb(e) FROM model.{table} e ORDER BY position"
            );
            let rows: Vec<String> =
                database.query(&query).await.lines().map(str::to_owned).collect();
            assert_lines_kept("the table", &read("rows.jsonl"), &rows);
            database
                .query("SELECT model.wait_for_append(position, epoch_us) FROM model.events")
                .await;
        }
    }
}
