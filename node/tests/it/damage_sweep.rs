//! Each kind of file of one voter gets each kind of damage, in the worst schedule: a second voter has missed the last
//! event, and the intact one returns last.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use reckon_api::v1;
use reckon_testkit::{
    NodeProcess, QUICK_RECLAIM, Store, append, copy_folder, eventually, read_all, reckon,
    sorted_entries,
};
use tempfile::TempDir;
use tokio::sync::Mutex;
use uuid::Uuid;

const DAMAGED: usize = 0;
const INTACT: usize = 1;
const LAGGING: usize = 2;
const LAST_STREAM: &str = "acknowledged-last";
const BLOCK_BYTES: usize = 4096;
/// Time in which the damaged and the lagging voter could elect a leader without the last event.
const CHANCE_TO_LOSE: Duration = Duration::from_secs(6);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum FileKind {
    Log,
    Receipt,
    Place,
    Catalogue,
    Records,
    Run,
    TraceRun,
    KeyRun,
}

#[derive(Debug, Clone, Copy)]
enum Damage {
    Bit,
    ZeroedBlock,
    Cut,
    Deletion,
    /// A sealed file has no older version, so it gets the contents of an older file of its kind.
    OlderVersion,
}

impl FileKind {
    fn find_newest(self, folder: &Path) -> Option<PathBuf> {
        let (parent, prefix) = match self {
            Self::Log => ("log", "0"),
            Self::Receipt => ("log", "receipt"),
            Self::Place => ("", "place.json"),
            Self::Catalogue => ("", "store.redb"),
            Self::Records => ("records", "0"),
            Self::Run => ("runs", "0-"),
            Self::TraceRun => ("runs", "traces-"),
            Self::KeyRun => ("runs", "keys-"),
        };
        sorted_entries(&folder.join(parent)).into_iter().rfind(|path| {
            let name = path.file_name().unwrap().to_str().unwrap();
            name.starts_with(prefix) && path.extension().is_none_or(|it| it != "new")
        })
    }
}

impl Damage {
    const ALL: [Self; 5] =
        [Self::Bit, Self::ZeroedBlock, Self::Cut, Self::Deletion, Self::OlderVersion];

    /// Hits the last event if the file has it, and otherwise a random byte that is not zero. Returns its offset.
    fn apply(self, file: &Path, older: &Path) -> usize {
        let mut bytes = fs::read(file).unwrap();
        let offset = memchr::memmem::find(&bytes, LAST_STREAM.as_bytes()).unwrap_or_else(|| {
            let used: Vec<usize> = (0..bytes.len()).filter(|at| bytes[*at] != 0).collect();
            used[rand::random_range(..used.len())]
        });
        match self {
            Self::Bit => bytes[offset] ^= 1,
            Self::ZeroedBlock => {
                bytes.chunks_mut(BLOCK_BYTES).nth(offset / BLOCK_BYTES).unwrap().fill(0);
            }
            Self::Cut => bytes.truncate(offset),
            Self::Deletion => {
                fs::remove_file(file).unwrap();
                return offset;
            }
            Self::OlderVersion => bytes = fs::read(older).unwrap(),
        }
        fs::write(file, bytes).unwrap();
        offset
    }
}

async fn append_to(node: &NodeProcess, stream: &str) -> Result<(), tonic::Status> {
    let id = Uuid::now_v7().to_string();
    node.streams().append(append(stream, &id, &format!("{id:?}"))).await.map(drop)
}

/// Gives each member new sealed files of all kinds.
async fn add_history(store: &Store, round: u32) {
    let node = &store.nodes[DAMAGED];
    let traces = FileKind::TraceRun.find_newest(&node.data);
    for prefix in ["user", "plain", "deleted"] {
        for _ in 0..10 {
            append_to(node, &format!("{prefix}-{round}")).await.unwrap();
        }
    }
    reckon(node, &["stream", "delete", &format!("deleted-{round}"), "--yes"]);
    node.write_checkpoint().await;
    eventually("the deleted events are reclaimed", || async {
        (FileKind::TraceRun.find_newest(&node.data) != traces).then_some(())
    })
    .await;
    // Its seal follows the reclaim, so the catalogue has the new traces.
    append_to(node, "plain-0").await.unwrap();
    node.write_checkpoint().await;
}

/// Three crashed voters, an older folder of the one to damage, and the acknowledged events.
async fn crash_store() -> (Store, TempDir, Vec<v1::Event>) {
    let mut store = Store::start_with_master_key(3, &[QUICK_RECLAIM]);
    let leader = store.at_newest_level().await;
    store.nodes.swap(leader, rand::random_range(DAMAGED..=INTACT));
    reckon(&store.nodes[DAMAGED], &["key", "encrypt", "--prefix", "user-"]);
    add_history(&store, 1).await;
    let older = TempDir::new().unwrap();
    store.nodes[DAMAGED].pause();
    copy_folder(&store.nodes[DAMAGED].data, older.path());
    store.nodes[DAMAGED].resume();
    add_history(&store, 2).await;

    store.nodes[LAGGING].kill();
    let intact = &store.nodes[INTACT];
    eventually("two voters acknowledge", || async { append_to(intact, LAST_STREAM).await.ok() })
        .await;
    let acknowledged = eventually("a read", || async { read_all(intact).await.ok() }).await;
    store.nodes[DAMAGED].kill();
    store.nodes[INTACT].kill();
    (store, older, acknowledged)
}

/// Starts the node again whenever it ends, as Kubernetes would.
async fn read_with_restarts(node: &mut NodeProcess, case: &str) -> Vec<v1::Event> {
    let node = Mutex::new(node);
    eventually(case, || async {
        let mut node = node.lock().await;
        node.restart_if_exited();
        read_all(&node).await.ok()
    })
    .await
}

async fn assert_nothing_is_lost(kind: FileKind, damage: Damage) {
    let (mut store, older, acknowledged) = crash_store().await;
    let file = kind.find_newest(&store.nodes[DAMAGED].data).unwrap();
    let offset = damage.apply(&file, &kind.find_newest(older.path()).unwrap());
    let case = format!("{damage:?} at byte {offset} of {}", file.display());

    store.nodes[DAMAGED].start();
    store.nodes[LAGGING].start();
    let appending =
        eventually("an append", || async { append_to(&store.nodes[LAGGING], "later").await.ok() });
    let has_appended = tokio::time::timeout(CHANCE_TO_LOSE, appending).await.is_ok();
    store.nodes[INTACT].start();

    // A member with a damaged catalogue refuses to start, and is replaced.
    let members =
        [LAGGING, INTACT].into_iter().chain((kind != FileKind::Catalogue).then_some(DAMAGED));
    for member in members {
        let events = read_with_restarts(&mut store.nodes[member], &case).await;
        assert!(events.starts_with(&acknowledged), "{case}: member {member} has other events");
        assert!(!has_appended || events.len() > acknowledged.len(), "{case}: member {member}");
    }
}

macro_rules! sweeps {
    ($($name:ident: $kind:ident,)*) => {$(
        #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
        #[ignore = "`.ci/run release` runs it"]
        async fn $name() {
            for damage in Damage::ALL {
                assert_nothing_is_lost(FileKind::$kind, damage).await;
            }
        }
    )*};
}

sweeps! {
    damaged_log_loses_nothing: Log,
    damaged_receipt_loses_nothing: Receipt,
    damaged_place_loses_nothing: Place,
    damaged_catalogue_loses_nothing: Catalogue,
    damaged_records_lose_nothing: Records,
    damaged_run_loses_nothing: Run,
    damaged_trace_run_loses_nothing: TraceRun,
    damaged_key_run_loses_nothing: KeyRun,
}
