//! openraft's interface to the state machine: applies committed entries through the applier, and installs checkpoints.

use std::io;
use std::sync::Arc;

use futures::{FutureExt as _, Stream, StreamExt as _};
use openraft::storage::{EntryResponder, RaftStateMachine};
use openraft::type_config::alias::{SnapshotMetaOf, SnapshotOf};
use openraft::{EntryPayload, OptionalSend, RaftSnapshotBuilder};
use parking_lot::{Mutex, RwLock};
use reckon_base::dedicated_thread::DedicatedThread;
use reckon_base::limits;
use reckon_base::offload::Offload;
use reckon_base::recent_misses::RecentMisses;
use reckon_base::seals::Seals;
use reckon_engine::engine::{Engine, FeatureLevel, has_scavenge};
use reckon_engine::storage::{Store, blocking};
use reckon_log::types::{Entry, Group, LogId, StoredMembership, TypeConfig};
use tokio::sync::{mpsc, watch};

use super::applier::Applier;
use super::sealer::Frozen;
use super::snapshot::{self, NotInstalled, SnapshotData, decode_membership, log_id};

/// The engine, shared with readers: apply writes, and reads fetch bounded pages.
pub type SharedEngine = Arc<RwLock<Engine>>;

/// The progress of apply.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Applied {
    /// The last applied log index plus one; 0: no entry is applied.
    pub next_index: u64,
    /// Every position below this one is readable.
    pub next_position: u64,
}

/// Applies committed entries to the engine.
#[derive(Debug)]
pub struct StateMachine {
    /// Never contended: openraft waits for each call before it makes the next one.
    applier: Arc<Mutex<Applier>>,
    thread: DedicatedThread,
    misses: RecentMisses,
    store: Store,
    offload: Offload,
    /// The newest feature level that this member supports.
    level_max: FeatureLevel,
    /// The number of the last seal whose files are part of the state.
    checkpoints: watch::Sender<u64>,
    seals: Seals,
}

impl StateMachine {
    /// Starts from the state of the checkpoint; Raft then applies the log behind it.
    pub fn new(
        engine: SharedEngine,
        store: Store,
        offload: Offload,
        level_max: FeatureLevel,
        checkpoints: watch::Sender<u64>,
        seals: Seals,
        frozen: mpsc::UnboundedSender<Frozen>,
    ) -> io::Result<(Self, watch::Receiver<Applied>)> {
        let (last_applied, membership) = match store.checkpoint() {
            None => (None, StoredMembership::default()),
            Some(checkpoint) => {
                (Some(log_id(checkpoint.applied)), decode_membership(&checkpoint.membership)?)
            }
        };
        let next_position = engine.read().next_position();
        let next_index = last_applied.map_or(0, |last| last.index() + 1);
        let (progress, watched) = watch::channel(Applied { next_index, next_position });
        let thread = DedicatedThread::start("apply", &offload)?;
        let replaced = watch::Sender::new(engine.read().is_replaced());
        let applier = Applier {
            engine,
            store: store.clone(),
            last_applied,
            membership,
            progress,
            replaced,
            frozen,
        };
        let applier = Arc::new(Mutex::new(applier));
        let misses = RecentMisses::default();
        Ok((
            Self { applier, thread, misses, store, offload, level_max, checkpoints, seals },
            watched,
        ))
    }

    /// Whether the store is closed, as far as the log is applied.
    pub fn replaced(&self) -> watch::Receiver<bool> {
        self.applier.lock().replaced.subscribe()
    }

    /// Makes a received checkpoint the state. Waits while the disk is full or no file descriptor is left: an error would end
    /// this member, and its next start would remove the received files.
    async fn install(
        &self,
        snapshot: SnapshotData,
    ) -> Result<(SnapshotData, Engine), NotInstalled> {
        let level_max = self.level_max;
        let mut attempts = limits::INSTALL_ATTEMPTS_MAX;
        loop {
            let (store, snapshot) = (self.store.clone(), Arc::clone(&snapshot));
            let installing = move || snapshot::install(&store, &snapshot, level_max);
            match self.offload.run(installing).await {
                Err(error) if error.is_temporary() && attempts > 1 => {
                    attempts -= 1;
                    tracing::warn!(%error, "the checkpoint could not be installed; retrying");
                    tokio::time::sleep(limits::SEAL_RETRY_DELAY).await;
                }
                installed => return installed,
            }
        }
    }

    /// Whether applying an entry may delay heartbeats and votes, and so must run on the apply thread.
    fn may_take_long(&self, entry: &Entry) -> bool {
        let EntryPayload::Normal(Group(group)) = &entry.payload else { return false };
        let misses = self.misses.are_likely(self.store.disk_reads(), 1);
        misses || group.len() > limits::APPLY_IN_PLACE_BYTES_MAX || has_scavenge(group)
    }
}

impl RaftStateMachine<TypeConfig> for StateMachine {
    type SnapshotData = SnapshotData;
    type SnapshotBuilder = Checkpoints;

    async fn applied_state(&mut self) -> io::Result<(Option<LogId>, StoredMembership)> {
        let applier = self.applier.lock();
        Ok((applier.last_applied, applier.membership.clone()))
    }

    async fn apply<S>(&mut self, mut entries: S) -> io::Result<()>
    where
        S: Stream<Item = io::Result<EntryResponder<TypeConfig>>> + Unpin + OptionalSend,
    {
        while let Some(first) = entries.next().await {
            let first = first?;
            if !self.may_take_long(&first.0) {
                self.applier.lock().apply(vec![first])?;
                continue;
            }
            let mut ready = vec![first];
            while ready.len() < limits::APPLY_ENTRIES_MAX
                && let Some(Some(next)) = entries.next().now_or_never()
            {
                ready.push(next?);
            }
            let applier = Arc::clone(&self.applier);
            self.thread.run(move || applier.lock().apply(ready)).await??;
        }
        Ok(())
    }

    /// Returns the newest checkpoint. Checkpoints are never made on demand.
    async fn try_create_snapshot_builder(&mut self, _force: bool) -> Option<Checkpoints> {
        self.store.checkpoint().map(|checkpoint| Checkpoints(Some(checkpoint)))
    }

    async fn get_snapshot_builder(&mut self) -> Checkpoints {
        Checkpoints(self.store.checkpoint())
    }

    /// Installs a checkpoint whose files are all present or staged, by a rename and a transaction. Until then reads use
    /// the old state.
    async fn install_snapshot(
        &mut self,
        meta: &SnapshotMetaOf<TypeConfig>,
        snapshot: SnapshotData,
    ) -> io::Result<()> {
        let (installed, engine) = self.install(snapshot).await.map_err(io::Error::other)?;
        let (next_position, is_replaced) = (engine.next_position(), engine.is_replaced());
        let shared = Arc::clone(&self.applier.lock().engine);
        let before = blocking::write(&shared).replace(engine);
        // This frees the old overlay. It takes long, so it runs without the lock.
        self.offload.run(move || drop(before)).await;
        self.seals.replaced(&installed);
        self.checkpoints.send_replace(installed.seal);
        let mut applier = self.applier.lock();
        applier.report_replaced(is_replaced);
        applier.last_applied = meta.last_log_id;
        applier.membership = meta.last_membership.clone();
        applier.progress.send_modify(|applied| {
            applied.next_index = meta.last_log_id.map_or(0, |last| last.index() + 1);
            applied.next_position = next_position;
        });
        Ok(())
    }

    async fn get_current_snapshot(
        &mut self,
    ) -> io::Result<Option<SnapshotOf<TypeConfig, SnapshotData>>> {
        self.store.checkpoint().map(snapshot::snapshot).transpose()
    }
}

/// Returns the present checkpoint to openraft.
#[derive(Debug)]
pub struct Checkpoints(Option<SnapshotData>);

impl RaftSnapshotBuilder<TypeConfig> for Checkpoints {
    type SnapshotData = SnapshotData;

    async fn build_snapshot(&mut self) -> io::Result<SnapshotOf<TypeConfig, SnapshotData>> {
        let checkpoint = self
            .0
            .clone()
            .ok_or_else(|| io::Error::new(io::ErrorKind::NotFound, "there is no checkpoint yet"))?;
        snapshot::snapshot(checkpoint)
    }
}

#[cfg(test)]
mod tests {
    use futures::stream;
    use reckon_engine::engine::{Command, Scavenge, encode_group};
    use reckon_engine::storage::{LogPosition, Options};
    use uuid::Uuid;

    use super::*;

    /// An entry with so many times this command.
    fn entry(index: u64, command: &Command, commands: usize) -> Entry {
        let group = encode_group(1, &vec![command.encode(); commands]);
        let log_id = log_id(LogPosition { term: 1, index });
        Entry { log_id, payload: EntryPayload::Normal(Group(group)) }
    }

    /// openraft calls `apply` on the threads of heartbeats and votes.
    #[tokio::test]
    async fn long_work_is_applied_on_own_thread() {
        let folder = tempfile::tempdir().unwrap();
        let store = Store::open_folder(folder.path(), &Options::default(), Uuid::new_v4).unwrap();
        let (frozen, _to_seal) = mpsc::unbounded_channel();
        let (mut machine, _applied) = StateMachine::new(
            SharedEngine::default(),
            store,
            Offload::pool(),
            FeatureLevel::NEWEST,
            watch::Sender::new(0),
            Seals::default(),
            frozen,
        )
        .unwrap();
        // After a panic, the thread executes nothing.
        machine.thread.run(|| panic!("the thread ends")).await.unwrap_err();
        let small = entry(1, &Command::Activate, 1);
        machine.apply(stream::iter([Ok((small, None))])).await.unwrap();
        let large = entry(2, &Command::Activate, limits::APPLY_IN_PLACE_BYTES_MAX);
        let scavenge = Command::Scavenge(Scavenge { subscription_changes: None, cuts: Vec::new() });
        for long in [large, entry(2, &scavenge, 1)] {
            machine.apply(stream::iter([Ok((long, None))])).await.unwrap_err();
        }
    }
}
