//! Tests of the compactor with a store in a folder, and with a disk whose free space the test sets.

use std::sync::atomic::{AtomicU64, Ordering};

use reckon_base::memory::{MemoryUsage, Pressure};
use reckon_engine::engine::{Command, Expectation, LogPosition, StreamAppend, encode_group};
use reckon_engine::event::{EventDraft, encode_record};
use reckon_engine::storage;
use reckon_log::files::Space;
use uuid::Uuid;

use super::*;
use crate::intake;
use crate::sends::wait_until_space_is_needed;

#[test]
fn quiet_store_is_reclaimed_once() {
    let reclaim_after = Duration::from_mins(1);
    let mut quiet = QuietTime::default();
    let start = Instant::now();
    let mut due =
        |end, seconds| quiet.due(Some(end), start + Duration::from_secs(seconds), reclaim_after);
    assert_eq!((due(5, 0), due(5, 59)), (None, None));
    assert_eq!((due(5, 60), due(5, 200)), (Some(Share::Fifth), None));
    assert_eq!((due(6, 210), due(7, 269), due(7, 300)), (None, None, None));
    assert_eq!(due(7, 329), Some(Share::Fifth));
    let weeks = 329 + 512 * 60;
    assert_eq!((due(7, weeks - 1), due(7, weeks)), (None, Some(Share::Any)));
    assert_eq!(due(7, 2 * weeks), None);
}

/// A member without Raft.
struct Member {
    compactor: Compactor,
    compaction: Arc<Mutex<Compaction>>,
    applied: AtomicU64,
    sealed: watch::Sender<u64>,
}

impl Member {
    fn new(folder: &tempfile::TempDir) -> Self {
        let options = storage::Options::default();
        let store = Store::open_folder(folder.path(), &options, Uuid::new_v4).unwrap();
        let engine = SharedEngine::default();
        let options = intake::Options {
            unsealed_bytes_max: u64::MAX,
            log_file_bytes: 1_000,
            sealed_file_bytes: 1_000,
            disk_margin_bytes: 1_000,
        };
        let (reclaim_after, sealed) = (Duration::from_mins(1), watch::Sender::new(0));
        Self {
            compaction: Arc::new(Mutex::new(Compaction::new(&store, reclaim_after))),
            compactor: Compactor {
                metrics: StorageMetrics::default(),
                intake: Intake::new(Arc::clone(&engine), options),
                store,
                engine,
                offload: Offload::inline(),
                rewriting: Rewriting::default(),
                checkpoints: sealed.subscribe(),
                reclaim_after,
                failed: watch::Sender::new(None),
            },
            applied: AtomicU64::new(0),
            sealed,
        }
    }

    /// Applies a command, and writes a seal.
    fn seal(&self, command: &Command) {
        let Compactor { store, engine, .. } = &self.compactor;
        let index = self.applied.fetch_add(1, Ordering::Relaxed) + 1;
        let group = encode_group(1_000, &[command.encode(), Command::Seal.encode()]);
        let applied = LogPosition { term: 1, index };
        engine.write().apply_group(&group, applied).unwrap();
        let sealing = engine.write().take_sealing().unwrap();
        store.seal(sealing.input(bytes::Bytes::new())).unwrap();
        engine.write().replace_files(store.sealed());
        self.sealed.send_replace(index);
    }

    /// Writes so many seals with one small event each.
    fn seal_events(&self, seals: u64) {
        for _ in 0..seals {
            let id = Uuid::from_u128(u128::from(self.applied.load(Ordering::Relaxed)) + 1);
            let record = encode_record("a", &[EventDraft::new(id, "small", b"1")]).unwrap();
            let appends = vec![StreamAppend { expectation: Expectation::Any, record }];
            self.seal(&Command::Append { appends, condition: None, checks: Vec::new() });
        }
    }

    /// The level of each run.
    fn levels(&self) -> Vec<u32> {
        self.compactor.store.checkpoint().unwrap().runs.iter().map(|run| run.level).collect()
    }

    fn delete(&self, stream: &str) {
        let (stream_id, expectation) = (stream.to_owned(), Expectation::Any);
        self.seal(&Command::Delete { stream_id, expectation });
    }

    /// Reclaims all that fits a disk with so much free space besides the reserve for appends. Returns whether nothing
    /// has to wait.
    async fn reclaim(&self, free_bytes: u64) -> bool {
        let intake = &self.compactor.intake;
        let available_bytes = intake.min_free_for_appends() + free_bytes;
        intake.set_disk(Space { total_bytes: u64::MAX, available_bytes });
        self.compactor.compact(&self.compaction, false).await.unwrap()
    }

    /// The size of the file with the oldest events.
    fn file_bytes(&self) -> u64 {
        self.compactor.store.checkpoint().unwrap().records[0].file.bytes
    }
}

/// Appends an event with data that cannot be compressed to each stream.
fn append(streams: &[&str]) -> Command {
    let mut seed = 1_u64;
    let appends = streams.iter().map(|stream| {
        let data: Vec<u8> = std::iter::repeat_with(|| {
            seed = seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            (seed >> 56) as u8
        })
        .take(100_000)
        .collect();
        let id = Uuid::new_v5(&Uuid::NAMESPACE_OID, stream.as_bytes());
        let record = encode_record(stream, &[EventDraft::new(id, "large", &data)]).unwrap();
        StreamAppend { expectation: Expectation::Any, record }
    });
    Command::Append { appends: appends.collect(), condition: None, checks: Vec::new() }
}

#[tokio::test]
async fn reclaim_waits_while_replaced_files_are_pinned() {
    let folder = tempfile::tempdir().unwrap();
    let member = Member::new(&folder);
    member.seal(&append(&["a", "b", "c", "d"]));
    let whole = member.file_bytes();
    assert!(whole > 400_000, "{whole}");
    member.delete("a");
    member.compaction.lock().reclaim_now(Share::Fifth);
    assert!(!member.reclaim(whole / 2).await, "three quarters of the file do not fit");
    assert_eq!(member.file_bytes(), whole);

    // A backup keeps the replaced file. The new run fits besides it, but not another record file.
    let pin = member.compactor.store.pin();
    let free = whole + whole / 4;
    assert!(member.reclaim(free).await);
    let rest = member.file_bytes();
    assert!(rest < whole);
    member.delete("b");
    member.compaction.lock().reclaim_now(Share::Fifth);
    assert!(!member.reclaim(free).await, "the replaced file counts");
    drop(pin);
    member.compactor.store.remove_obsolete();
    assert!(member.reclaim(free).await);
    assert!(member.file_bytes() < rest);
}

#[tokio::test]
async fn installation_waits_for_one_step_only() {
    let folder = tempfile::tempdir().unwrap();
    let member = Member::new(&folder);
    member.seal(&append(&["a"]));
    member.seal(&append(&["b"]));
    member.delete("a");
    member.compaction.lock().reclaim_now(Share::Fifth);
    let rewriting = Arc::clone(&member.compactor.rewriting);
    let installation = rewriting.lock().await;
    let mut reclaim = std::pin::pin!(member.reclaim(u64::MAX / 2));
    assert!(futures::poll!(&mut reclaim).is_pending(), "the installation has the files");
    // The next installation is queued behind the first step of the reclaim.
    let mut next = std::pin::pin!(rewriting.lock());
    assert!(futures::poll!(&mut next).is_pending());
    drop(installation);
    assert!(futures::poll!(&mut reclaim).is_pending(), "it waits after its first step");
    let next = next.await;
    assert_eq!(member.compactor.store.checkpoint().unwrap().records.len(), 3);
    let has_work = || member.compaction.lock().has_work(&member.compactor.store);
    assert!(has_work(), "the installation does not wait for the whole reclaim");
    drop(next);
    assert!(reclaim.await);
    assert!(!has_work());
    assert_eq!(member.compactor.store.checkpoint().unwrap().records.len(), 2);
}

#[tokio::test]
async fn critical_memory_pauses_before_next_step() {
    let folder = tempfile::tempdir().unwrap();
    let member = Member::new(&folder);
    member.seal(&append(&["a"]));
    member.delete("a");
    member.compaction.lock().reclaim_now(Share::Fifth);
    let usage = MemoryUsage { used: 99, total: 100 };
    let set_pressure = |pressure| member.compactor.intake.memory().set(pressure, usage);
    let records = || member.compactor.store.checkpoint().unwrap().records.len();
    {
        let rewriting = Arc::clone(&member.compactor.rewriting);
        let installation = rewriting.lock().await;
        let mut reclaim = std::pin::pin!(member.reclaim(u64::MAX / 2));
        assert!(futures::poll!(&mut reclaim).is_pending(), "the installation has the files");
        set_pressure(Pressure::Critical);
        drop(installation);
        assert!(!reclaim.await, "it has to wait");
    }
    assert_eq!(records(), 2);

    member.compactor.intake.set_disk(Space { total_bytes: u64::MAX, available_bytes: 0 });
    assert!(!member.compactor.pauses_for_memory(), "a full disk is more urgent");
    set_pressure(Pressure::Normal);
    assert!(member.reclaim(u64::MAX / 2).await);
    assert_eq!(records(), 1);
}

#[tokio::test(start_paused = true)]
async fn small_merge_runs_beside_large_one() {
    let folder = tempfile::tempdir().unwrap();
    let mut member = Member::new(&folder);
    member.seal_events(64);
    let store = member.compactor.store.clone();
    while let Some(plan) = store.merge_due().filter(|plan| plan.level == 1) {
        store.merge(&plan).unwrap();
    }
    // Only the first merge takes time.
    let hours = AtomicU64::new(1);
    let pause = move || Duration::from_hours(hours.swap(0, Ordering::Relaxed));
    member.compactor.offload = Offload::paced(Arc::new(pause));
    let large = member.compactor.merge(&member.compaction, store.merge_due().unwrap());
    let mut large = std::pin::pin!(large);
    assert!(futures::poll!(&mut large).is_pending());
    member.seal_events(9);
    assert!(futures::poll!(&mut large).is_pending());
    assert_eq!(member.levels(), [1, 1, 1, 1, 1, 1, 1, 1, 1, 0]);
    assert!(large.await.unwrap());
    assert_eq!(member.levels(), [2, 1, 0]);
}

#[tokio::test]
async fn interrupted_merge_changes_nothing_and_is_repeated() {
    let folder = tempfile::tempdir().unwrap();
    let member = Member::new(&folder);
    member.seal_events(8);
    let files = || ["runs", "records"].map(|it| folder.path().join(it).read_dir().unwrap().count());
    let interruption = member.compactor.store.interrupt_merges();
    let error = member.compactor.compact(&member.compaction, false).await.unwrap_err();
    assert!(matches!(error, StoreError::Interrupted) && member.compactor.should_continue(&error));
    assert_eq!((member.levels(), files()), (vec![0; 8], [8, 8]));
    drop(interruption);
    assert!(member.reclaim(u64::MAX / 2).await);
    assert_eq!((member.levels(), files()), (vec![1], [1, 1]));
}

#[tokio::test(start_paused = true)]
async fn transfer_is_given_up_for_replaced_files() {
    let folder = tempfile::tempdir().unwrap();
    let member = Member::new(&folder);
    let Compactor { store, intake, .. } = &member.compactor;
    let is_given_up = async |sent: &storage::Checkpoint, available_bytes| {
        intake.set_disk(Space { total_bytes: u64::MAX, available_bytes });
        let waiting = wait_until_space_is_needed(store, sent, intake);
        tokio::time::timeout(Duration::from_mins(1), waiting).await.is_ok()
    };
    member.seal(&append(&["b"]));
    member.seal_events(6);
    let (sent, files) = (store.checkpoint().unwrap(), store.sealed());
    member.seal_events(1);
    assert!(!is_given_up(&sent, 0).await, "it keeps no file that is replaced");
    assert!(member.reclaim(u64::MAX / 2).await);
    assert!(sent.files().all(|file| store.open_for_sending(file).unwrap().is_some()));
    assert!(!is_given_up(&sent, u64::MAX / 2).await, "the disk has space");
    assert!(is_given_up(&sent, 0).await);

    drop(files);
    let _next_transfer = store.sealed();
    assert_eq!(store.remove_obsolete(), 0);
    assert!(!is_given_up(&store.checkpoint().unwrap(), 0).await);
}
