//! A node without Raft: it keeps the log, writes seals, merges and reclaims files, and restarts.
//! A step of the compaction merges or reclaims files, or plans that.
//!
//! A *seal* writes the part of the state that is only in memory (the *overlay*) to immutable files.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use reckon_engine::compaction::{Allowed, Compaction, Step};
use reckon_engine::engine::{
    ApplyError, Engine, LogPosition, Outcome, Sealing, SharedEngine, StateReader,
};
use reckon_engine::storage::{Amount, Checkpoint, Options, Share, Store};
use reckon_engine::testing::{Calls, Fault, FaultyVolume, Survival};
use uuid::Uuid;

use super::history::Group;

/// Removed events are reclaimed after this time of the history.
const RECLAIM_AFTER: Duration = Duration::from_micros(600);

#[derive(Debug)]
pub struct Node {
    pub engine: SharedEngine,
    pub reader: StateReader,
    volume: FaultyVolume,
    store: Store,
    compaction: Compaction,
    pub log: Vec<Group>,
    pending_seals: VecDeque<Sealing>,
    /// The contents of every seal when it was first made.
    pub seals: Vec<Contents>,
    /// Whether files were rewritten without removed events.
    pub reclaimed: bool,
}

/// The contents of a seal. They are equal on all replicas, whose files may differ.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Contents {
    state: Bytes,
    records: Vec<Bytes>,
    index: Vec<(Vec<u8>, Vec<u8>)>,
}

impl Contents {
    fn of(sealing: &Sealing) -> Self {
        Self {
            state: sealing.encode_state(),
            records: sealing.records().map(|stored| stored.record.bytes().clone()).collect(),
            index: sealing.index().collect(),
        }
    }
}

fn open(volume: &FaultyVolume) -> Store {
    // The cache has few blocks, so that reads use the files.
    let options = Options { cache_bytes: 64 << 10 };
    Store::open(Arc::new(volume.clone()), &options, || Uuid::from_u128(1)).unwrap()
}

impl Default for Node {
    fn default() -> Self {
        let volume = FaultyVolume::default();
        let (engine, store) = (SharedEngine::default(), open(&volume));
        Self {
            reader: StateReader::new(Arc::clone(&engine)),
            engine,
            compaction: Compaction::new(&store, RECLAIM_AFTER),
            store,
            volume,
            log: Vec::new(),
            pending_seals: VecDeque::new(),
            seals: Vec::new(),
            reclaimed: false,
        }
    }
}

impl Node {
    /// Appends a group to the log and applies it.
    pub fn apply(&mut self, group: Group) -> Vec<Outcome> {
        self.log.push(group);
        self.apply_at(self.log.len() - 1)
    }

    fn apply_at(&mut self, index: usize) -> Vec<Outcome> {
        // The bytes are copied: the outcome must not depend on their address or alignment.
        let bytes = Bytes::copy_from_slice(&self.log[index].bytes);
        let applied = LogPosition { term: 1, index: index as u64 + 1 };
        reckon_engine::engine::prefetch(&bytes, &self.reader);
        let mut engine = self.engine.write();
        let outcomes = engine.apply_group(&bytes, applied).unwrap();
        while let Some(sealing) = engine.take_sealing() {
            let contents = Contents::of(&sealing);
            match self.seals.get(sealing.seal as usize - 1) {
                None => self.seals.push(contents),
                Some(first) => assert_eq!(*first, contents, "a replay makes the same seal"),
            }
            self.pending_seals.push_back(sealing);
        }
        outcomes
    }

    /// Writes the oldest pending seal. Returns whether there was one.
    pub fn write(&mut self) -> bool {
        let Some(sealing) = self.pending_seals.pop_front() else { return false };
        self.store.seal(sealing.input(Bytes::new())).unwrap();
        self.engine.write().replace_files(self.store.sealed());
        true
    }

    /// Executes all steps of the compaction that are due. Returns whether there was a merge.
    pub fn compact(&mut self) -> bool {
        let unread = self.engine.read().unread_removals();
        if let Some(unread) = unread {
            unread.read();
        }
        let mut merged = false;
        while let Some(step) = self.next_step() {
            merged |= matches!(step, Step::Merge(_));
            self.execute(step);
        }
        self.store.remove_obsolete();
        merged
    }

    /// Reclaims all removed events. Returns whether there were any.
    pub fn reclaim(&mut self) -> bool {
        let before = self.store.checkpoint();
        self.compaction.reclaim_now(Share::Any);
        let merged = self.compact();
        !merged && self.store.checkpoint() != before
    }

    /// The next step of the compaction.
    pub fn next_step(&mut self) -> Option<Step> {
        let allowed = Allowed { merges: true, reclaims: true };
        self.compaction.next_step(&self.store, allowed).unwrap()
    }

    /// Executes a step of the compaction.
    pub fn execute(&mut self, step: Step) {
        match step {
            Step::Planned => {}
            Step::Merge(plan) => self.store.merge(&plan).unwrap(),
            Step::Reclaim(task) => {
                let reclaimed = task.execute(&self.store).unwrap();
                self.compaction.finish_task(&task, Some(&reclaimed));
                self.reclaimed |= reclaimed.rewritten;
                if let runs @ [_, ..] = self.store.trace_merge_due().as_slice() {
                    self.store.merge_trace_runs(runs).unwrap();
                }
            }
            Step::Reclaimed(remaining) => self.engine.write().replace_removals(remaining),
        }
        self.engine.write().replace_files(self.store.sealed());
    }

    pub const fn store(&self) -> &Store {
        &self.store
    }

    /// The list of sealed files.
    pub fn checkpoint(&self) -> Option<Arc<Checkpoint>> {
        self.store.checkpoint()
    }

    /// The streams with events in the sealed files, without system streams.
    pub fn stored_streams(&self) -> BTreeSet<String> {
        let sealed = self.store.sealed();
        let files = sealed.layers.iter().flat_map(|layer| &layer.records);
        let records = files.flat_map(|file| file.reader.entries().unwrap().map(Result::unwrap));
        let own = records.filter(|stored| !stored.record.is_system());
        own.map(|stored| stored.record.stream_id().to_owned()).collect()
    }

    /// Compares the numbers in the footers of all record files with their contents.
    pub fn check_footers(&self) {
        let sealed = self.store.sealed();
        for file in sealed.layers.iter().flat_map(|layer| &layer.records) {
            let mut amount = Amount::default();
            for stored in file.reader.entries().unwrap() {
                let record = stored.unwrap().record;
                let (events, snapshot_bytes) =
                    (record.events_len().into(), record.snapshot_bytes());
                amount += Amount { events, snapshot_bytes };
            }
            assert_eq!(file.reader.amount(&file.positions).unwrap(), amount);
        }
    }

    /// Opens another engine from the last checkpoint.
    pub fn open_engine(&self) -> Engine {
        let Some(checkpoint) = self.store.checkpoint() else { return Engine::default() };
        let (state, removals) = (&checkpoint.state, &checkpoint.local_state);
        Engine::from_checkpoint(state, removals, self.store.sealed()).unwrap()
    }

    /// Applies a group that may fail, without appending it to the log.
    pub fn try_apply(&mut self, group: &Group) -> Result<Vec<Outcome>, ApplyError> {
        let applied = LogPosition { term: 1, index: self.log.len() as u64 + 1 };
        self.engine.write().apply_group(&group.bytes, applied)
    }

    /// Runs `act` while every file read fails.
    pub fn with_failing_reads<T>(&self, act: impl FnOnce() -> T) -> T {
        self.volume.fail(Calls::Reads, 0, u64::MAX, Fault::Eio);
        let done = act();
        self.volume.heal();
        done
    }

    /// The sealed files with their sizes in bytes.
    pub fn sealed_files(&self) -> Vec<(String, usize)> {
        let sealed = |path: &str| path.starts_with("records/") || path.starts_with("runs/");
        self.volume.files().into_iter().filter(|(path, _)| sealed(path)).collect()
    }

    /// A restarted node with copies of the files, where 64 bytes of one file are damaged.
    #[must_use]
    pub fn with_damage(&self, path: &str, at: usize) -> Self {
        let mut other = Self { volume: self.volume.crash(Survival::Everything), ..Self::default() };
        let damage: Vec<u8> =
            other.volume.contents(path)[at..at + 64].iter().map(|byte| !byte).collect();
        other.volume.overwrite(path, at, &damage);
        other.reopen();
        other
    }

    /// Restarts from the files, and replays the log after the checkpoint.
    pub fn reopen(&mut self) {
        self.pending_seals.clear();
        *self.engine.write() = Engine::default();
        // Drops the old store first: two stores on one volume would delete each other's files.
        self.store = open(&FaultyVolume::default());
        self.store = open(&self.volume);
        self.compaction = Compaction::new(&self.store, RECLAIM_AFTER);
        *self.engine.write() = self.open_engine();
        let last = self.store.checkpoint().map_or(0, |checkpoint| checkpoint.applied.index);
        let next = usize::try_from(last).unwrap();
        for index in next..self.log.len() {
            let outcomes = self.apply_at(index);
            assert_eq!(outcomes, self.log[index].expected, "a replay has the same outcomes");
        }
    }
}
