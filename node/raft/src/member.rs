//! A member of a store: everything that runs once a node has an identity.
//!
//! An epoch is a generation of the store's history. A new one begins when a store continues after a lost quorum, or
//! is restored.

use std::ops::Deref;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use openraft::async_runtime::watch::WatchReceiver as _;
use openraft::errors::{InitializeError, RaftError};
use openraft::metrics::{RaftMetrics, WaitError};
use openraft::{Config, ServerState, SnapshotPolicy};
use parking_lot::RwLock;
use reckon_base::environment::Environment;
use reckon_base::limits;
use reckon_base::metrics::StorageMetrics;
use reckon_base::offload::Offload;
use reckon_base::opaque::Opaque;
use reckon_engine::engine::{self, StateReader};
use reckon_engine::storage::{Identity, Recovery, Store};
use reckon_log as log;
use reckon_log::LogStore;
use reckon_log::files::Disk;
use reckon_log::types::{LogId, PeerNode, TypeConfig};
use tokio::sync::{mpsc, watch};

use super::compactor::Compactor;
use super::engine_summary::{EngineSummary, LastSummary};
use super::feature_level::Levels;
use super::fetcher::{Fetcher, Rewriting};
use super::installer::Installer;
use super::intake::{Full, Intake};
use super::network::{CheckpointSource, Connections, PeerNetwork};
use super::offers::Offers;
use super::prefetcher::Prefetcher;
use super::proposer::Proposer;
use super::reads::ReadIndexes;
use super::repairer::{RepairError, Repairer};
use super::sealer::Sealer;
use super::seals::Seals;
use super::sends::SnapshotSends;
use super::state_machine::{Applied, SharedEngine, StateMachine};
use super::{
    RaftCore, checkpointer, feature_level, intake, membership, proposer, restored, snapshot,
};
use crate::new_epoch;

/// The settings of a member.
#[derive(Debug, Clone)]
pub struct Options {
    /// The disk of the log; its free space is monitored.
    pub disk: Arc<dyn Disk>,
    pub log: log::Options,
    /// Bytes of log that are kept behind a checkpoint.
    pub retain_bytes: u64,
    /// `host:port` under which peers reach this member.
    pub peer_address: String,
    pub checkpointer: checkpointer::Options,
    pub fetch_bytes_per_second_max: u64,
    /// Larger encoded checkpoints are not sent in a message: other members fetch them. At most
    /// [`limits::CHECKPOINT_MESSAGE_BYTES_MAX`].
    pub checkpoint_message_bytes_max: usize,
    /// The longest time that removed events stay in sealed files.
    pub reclaim_after: Duration,
    pub election_timeout_min: Duration,
    pub election_timeout_max: Duration,
    pub heartbeat_interval: Duration,
    pub intake: intake::Options,
    pub proposer: proposer::Options,
    pub level: feature_level::Options,
    pub environment: Environment,
    pub metrics: StorageMetrics,
}

/// Why a member could not start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    #[error("the log cannot be opened: {0}")]
    Log(#[from] log::OpenError),
    #[error("the raft settings contradict each other: {0}")]
    Config(#[from] openraft::ConfigError),
    #[error("the sealed state cannot be read: {0}")]
    Sealed(#[from] engine::OpenError),
    #[error(transparent)]
    Repair(#[from] RepairError),
    #[error("the checkpoint cannot be read: {0}")]
    Checkpoint(std::io::Error),
    #[error("the first entries of the log cannot be written: {0}")]
    Beginning(std::io::Error),
    #[error("raft cannot start: {0}")]
    Raft(#[from] openraft::errors::Fatal<TypeConfig>),
}

/// A running member.
#[derive(Debug)]
pub struct Member(Opaque<Parts>);

/// The fields of a [`Member`].
#[derive(Debug)]
pub struct Parts {
    identity: Identity,
    raft: RaftCore,
    engine: SharedEngine,
    reader: StateReader,
    last_summary: LastSummary,
    store: Store,
    log: LogStore,
    intake: Arc<Intake>,
    prefetcher: Prefetcher,
    proposer: Proposer,
    reads: ReadIndexes,
    levels: Levels,
    installer: Arc<Installer>,
    offers: Offers,
    applied: watch::Receiver<Applied>,
    activated: AtomicBool,
    checkpoints: watch::Receiver<u64>,
    seals: Seals,
    failed: watch::Receiver<Option<String>>,
    newer_epoch: watch::Receiver<u64>,
    recovery: Option<Recovery>,
    connections: Connections,
    offload: Offload,
    election_timeout_max: Duration,
    /// The last entry of the log when this process opened it.
    tail_at_start: Option<LogId>,
    snapshot_checks: tokio::sync::RwLock<()>,
}

impl Deref for Member {
    type Target = Parts;

    fn deref(&self) -> &Parts {
        &self.0
    }
}

impl Member {
    /// Starts Raft on the current runtime, with an open log and the sealed state. `node` is the entry of this member in
    /// a membership that starts with it.
    pub async fn start(
        identity: Identity,
        node: PeerNode,
        log: LogStore,
        store: Store,
        options: &Options,
    ) -> Result<Self, StartError> {
        begin_log(&identity, node, &store, &log).await.map_err(StartError::Beginning)?;
        let recovery = store.recovery();
        let tail_at_start = log.last_log_id();
        let config = raft_config(&identity, options).validate()?;
        let environment = &options.environment;
        let offload = environment.offload.clone();
        let connections = Connections::new(Arc::clone(&environment.dial));
        let fetcher = fetcher(&store, &connections, options);
        let repairer = Repairer { identity: identity.clone(), fetcher: fetcher.clone() };
        repairer.before_start(&log).await?;
        let engine = open_engine(&store, options).await?;
        let (frozen, to_seal) = mpsc::unbounded_channel();
        let checkpoints = watch::Sender::new(store.checkpoint().map_or(0, |last| last.seal));
        let seals = Seals::of(&store);
        let (state_machine, applied) = StateMachine::new(
            Arc::clone(&engine),
            store.clone(),
            offload.clone(),
            options.level.newest,
            checkpoints.clone(),
            seals.clone(),
            frozen,
        )
        .map_err(StartError::Checkpoint)?;
        let intake = intake_of(&engine, &store, options);
        let sends = SnapshotSends::default();
        let offers = Offers::new(offload.clone(), options.checkpoint_message_bytes_max);
        let (superseded, newer_epoch) = watch::channel(0);
        let network = PeerNetwork::new(
            identity.clone(),
            Connections::new(Arc::clone(&environment.dial)),
            Arc::clone(&intake),
            Arc::new(CheckpointSource {
                store: store.clone(),
                sends: sends.clone(),
                offers: offers.clone(),
                own_address: options.peer_address.clone(),
            }),
            options.election_timeout_max,
            superseded,
        );
        let raft =
            RaftCore::new(identity.node_id, Arc::new(config), network, log.clone(), state_machine)
                .await?;
        // Until Raft's core runs, its metrics have no voters, and the sole voter would pass for one of several.
        raft.with_raft_state(|_| ()).await?;
        let reader =
            StateReader::new(Arc::clone(&engine)).with_keyring(environment.keyring.clone());
        let prefetcher = Prefetcher::start(store.clone(), reader.clone(), offload.clone());
        let proposer = Proposer::start(
            raft.clone(),
            Arc::clone(&intake),
            prefetcher.clone(),
            options.proposer.clone(),
            Arc::clone(&environment.clock),
        );
        let (fail, failed) = watch::channel(None);
        let reads = ReadIndexes::start(raft.clone());
        let member = Self(Opaque::new(Parts {
            levels: Levels {
                options: options.level,
                raft: raft.clone(),
                engine: Arc::clone(&engine),
                proposer: proposer.clone(),
                reads: reads.clone(),
                applied: applied.clone(),
                connections: Connections::new(Arc::clone(&environment.dial)),
                deciding: Arc::default(),
            },
            reads,
            installer: Installer::new(raft.clone(), fetcher, Arc::clone(&intake)),
            offers,
            identity,
            raft,
            reader,
            last_summary: LastSummary::default(),
            engine,
            store,
            log,
            intake,
            prefetcher,
            proposer,
            applied,
            activated: AtomicBool::new(false),
            checkpoints: checkpoints.subscribe(),
            seals: seals.clone(),
            failed,
            newer_epoch,
            recovery,
            // Not Raft's connections: reads call the leader from their own runtime.
            connections,
            offload,
            election_timeout_max: options.election_timeout_max,
            tail_at_start,
            snapshot_checks: tokio::sync::RwLock::default(),
        }));
        let sealer = member.sealer(sends, seals, checkpoints, fail.clone(), options);
        tokio::spawn(sealer.run(member.raft.clone(), to_seal));
        member.start_upkeep(options, repairer, fail);
        Ok(member)
    }

    fn sealer(
        &self,
        sends: SnapshotSends,
        seals: Seals,
        checkpoints: watch::Sender<u64>,
        failed: watch::Sender<Option<String>>,
        options: &Options,
    ) -> Sealer {
        Sealer {
            store: self.store.clone(),
            engine: Arc::clone(&self.engine),
            intake: Arc::clone(&self.intake),
            log: self.log.clone(),
            sends,
            seals,
            offload: self.offload.clone(),
            retain_bytes: options.retain_bytes,
            metrics: options.metrics.clone(),
            checkpoints,
            failed,
        }
    }

    /// Starts the background tasks of a member. Each ends with the member, or reports why the node has to stop.
    fn start_upkeep(
        &self,
        options: &Options,
        repairer: Repairer,
        failed: watch::Sender<Option<String>>,
    ) {
        let disk = Arc::clone(&options.disk);
        tokio::spawn(watch_disk(disk, self.offload.clone(), Arc::clone(&self.intake)));
        tokio::spawn(release_applied(self.log.clone(), self.applied.clone()));
        tokio::spawn(write_in_place_while_sole_voter(self.raft.clone(), self.log.clone()));
        tokio::spawn(self.levels.clone().run());
        tokio::spawn(checkpointer::run(
            self.raft.clone(),
            Arc::clone(&self.engine),
            self.proposer.clone(),
            Arc::clone(&self.intake),
            self.applied.clone(),
            options.checkpointer,
        ));
        let compactor = Compactor {
            store: self.store.clone(),
            engine: Arc::clone(&self.engine),
            intake: Arc::clone(&self.intake),
            offload: self.offload.clone(),
            rewriting: Arc::clone(&repairer.fetcher.rewriting),
            checkpoints: self.checkpoints.clone(),
            reclaim_after: options.reclaim_after,
            metrics: options.metrics.clone(),
            failed: failed.clone(),
        };
        tokio::spawn(compactor.run());
        tokio::spawn(repairer.run(self.raft.clone(), Arc::clone(&self.engine), failed));
    }

    /// Makes this node the sole voter of a new store. A repeated call changes nothing.
    pub async fn initialise(
        &self,
        node: PeerNode,
    ) -> Result<(), RaftError<TypeConfig, InitializeError<TypeConfig>>> {
        let members = std::collections::BTreeMap::from([(self.identity.node_id, node)]);
        match self.raft.initialize(members).await {
            Err(RaftError::APIError(InitializeError::NotAllowed(_))) => Ok(()),
            outcome => outcome,
        }
    }

    /// Returns when the state from before the restart is applied again: all committed entries up to the end that the
    /// log had at the start. A commit in a later term suffices, even below that end: the entries beyond it were never
    /// committed, and an idle store may never reach that end.
    pub async fn recovered(&self) -> Result<(), WaitError> {
        let Some(tail) = self.tail_at_start else { return Ok(()) };
        let committed = self
            .raft
            .wait(None)
            .metrics(
                |metrics| metrics.cluster_committed >= Some(tail),
                "the store's commit covers the log at the start",
            )
            .await?;
        let upto =
            committed.cluster_committed.map_or(tail.index(), |id| id.index().min(tail.index()));
        self.raft
            .wait(None)
            .applied_index_at_least(Some(upto), "the log at the start is applied")
            .await?;
        Ok(())
    }

    pub fn identity(&self) -> &Identity {
        &self.identity
    }

    pub fn raft(&self) -> &RaftCore {
        &self.raft
    }

    pub fn reader(&self) -> StateReader {
        self.reader.clone()
    }

    pub fn engine(&self) -> &SharedEngine {
        &self.engine
    }

    /// The sealed state.
    pub fn store(&self) -> &Store {
        &self.store
    }

    /// Installs the checkpoints that a leader offers.
    pub fn installer(&self) -> &Arc<Installer> {
        &self.installer
    }

    /// The checkpoints that other members can fetch from this one.
    pub fn offers(&self) -> &Offers {
        &self.offers
    }

    /// Notifies of each new checkpoint, with the number of its seal.
    pub fn checkpoints(&self) -> watch::Receiver<u64> {
        self.checkpoints.clone()
    }

    /// The last seals, for comparing replicas.
    pub fn seals(&self) -> &Seals {
        &self.seals
    }

    /// Notifies when this node has to stop, with the reason.
    pub fn failed(&self) -> watch::Receiver<Option<String>> {
        self.failed.clone()
    }

    /// How the epoch started, if the store continued with this member after a lost quorum.
    pub fn recovery(&self) -> Option<&Recovery> {
        self.recovery.as_ref()
    }

    /// Notifies when the store has continued without this member in a newer epoch; 0: it has not.
    pub fn newer_epoch(&self) -> watch::Receiver<u64> {
        self.newer_epoch.clone()
    }

    pub fn log(&self) -> &LogStore {
        &self.log
    }

    pub fn intake(&self) -> &Arc<Intake> {
        &self.intake
    }

    /// Why this member cannot accept appends. `None`: it can. A leader refuses all appends then.
    pub fn full(&self) -> Option<Full> {
        if self.leads() {
            return self.proposer.refusal();
        }
        let memory = || self.intake.memory().check(std::collections::BTreeSet::new).err();
        self.intake.follower_refusal().or_else(memory)
    }

    /// Reads the blocks ahead that applying entries will need.
    pub fn prefetcher(&self) -> &Prefetcher {
        &self.prefetcher
    }

    pub fn proposer(&self) -> &Proposer {
        &self.proposer
    }

    pub fn reads(&self) -> &ReadIndexes {
        &self.reads
    }

    /// The feature level of the store.
    pub fn levels(&self) -> &Levels {
        &self.levels
    }

    pub fn connections(&self) -> &Connections {
        &self.connections
    }

    /// The threads for requests that may read files.
    pub fn offload(&self) -> &Offload {
        &self.offload
    }

    /// Whether the store is open to clients. An open store stays open, so the result is remembered: requests must not
    /// wait for the engine's lock.
    pub fn activated(&self) -> bool {
        if self.activated.load(Ordering::Relaxed) {
            return true;
        }
        let activated = self.engine.read().activated();
        self.activated.store(activated, Ordering::Relaxed);
        activated
    }

    /// A summary of the engine's state. Does not wait for apply.
    pub fn engine_summary(&self) -> EngineSummary {
        self.last_summary.take(&self.engine)
    }

    /// Raft's current metrics.
    pub fn metrics(&self) -> RaftMetrics<TypeConfig> {
        self.raft.metrics().borrow_watched().clone()
    }

    /// The last entry that this member has applied, according to Raft's metrics. The commit index does not suffice: the
    /// log may still have another entry there, which the leader will replace.
    pub fn last_applied(&self) -> Option<LogId> {
        self.raft.metrics().borrow_watched().last_applied
    }

    /// The index up to which all entries are applied, and on stable storage here; 0: unknown.
    pub fn held_index(&self) -> u64 {
        self.last_applied().map_or(0, |applied| self.log.durable_up_to(applied.index))
    }

    /// Whether this member is the sole voter.
    pub fn is_sole_voter(&self) -> bool {
        membership::is_sole_voter(&self.raft.metrics().borrow_watched())
    }

    /// Allows this member to stand for election when there is no leader.
    pub fn allow_elections(&self) {
        self.raft.runtime_config().elect(true);
    }

    pub fn leads(&self) -> bool {
        self.leading_term().is_some()
    }

    /// The term in which this node leads.
    pub fn leading_term(&self) -> Option<u64> {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        (metrics.state == ServerState::Leader).then_some(metrics.current_term)
    }

    /// Waits until there is a leader. Returns false if there is none within `limit`.
    pub async fn wait_for_leader(&self, limit: Duration) -> bool {
        let led = self.raft.wait(Some(limit));
        // Raft names a new leader before its vote is on disk, but accepts proposals only afterwards.
        let known = led.metrics(
            |metrics| metrics.current_leader.is_some() && metrics.vote.is_committed(),
            "a leader is known",
        );
        known.await.is_ok()
    }

    /// The leader, if it is known and not this node.
    pub fn other_leader(&self) -> Option<(u64, PeerNode)> {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        let leader = metrics.current_leader.filter(|id| *id != self.identity.node_id)?;
        let node = metrics.membership_config.get_node(&leader)?.clone();
        Some((leader, node))
    }

    /// Notifies of the progress of apply.
    pub fn applied(&self) -> watch::Receiver<Applied> {
        self.applied.clone()
    }

    /// A member whose last answer is older than this counts as unreachable.
    pub fn answer_age_max(&self) -> Duration {
        self.election_timeout_max * 2
    }

    /// Apply cannot read the content of a snapshot, so the leader checks it, and holds this lock until its command is
    /// applied: a scavenge for writing, and a change that can make a snapshot unusable for reading.
    pub fn snapshot_checks(&self) -> &tokio::sync::RwLock<()> {
        &self.snapshot_checks
    }

    /// Stops Raft and closes the log. Transfer the leadership before.
    pub async fn shutdown(&self) {
        if let Err(error) = self.raft.shutdown().await {
            tracing::warn!(%error, "raft did not stop cleanly");
        }
        // Without this a running merge would delay the end of the process by minutes. It starts again after the next
        // start.
        self.store.stop();
        let log = self.log.clone();
        // This waits for the writer's thread, which ends after its last sync.
        self.offload.run(move || log.shutdown()).await;
    }
}

/// Opens the engine with the state of the last checkpoint.
async fn open_engine(store: &Store, options: &Options) -> Result<SharedEngine, StartError> {
    let opening = store.clone();
    let engine = options.environment.offload.run(move || snapshot::engine(&opening)).await?;
    Ok(Arc::new(RwLock::new(engine.with_level_max(options.level.newest)?)))
}

/// Prepares the log of a store that was restored, or that continues with this member in a new epoch.
async fn begin_log(
    identity: &Identity,
    node: PeerNode,
    store: &Store,
    log: &LogStore,
) -> std::io::Result<()> {
    restored::begin_log(identity, store, log).await?;
    new_epoch::begin_log(identity, node, store, log).await
}

fn intake_of(engine: &SharedEngine, store: &Store, options: &Options) -> Arc<Intake> {
    let intake = Intake::new(Arc::clone(engine), options.intake);
    intake.set_state_bytes(store.checkpoint().map_or(0, |checkpoint| checkpoint.state_bytes()));
    intake
}

fn fetcher(store: &Store, connections: &Connections, options: &Options) -> Fetcher {
    Fetcher {
        store: store.with_reserve(options.intake.removal_reserve_bytes()),
        offload: options.environment.offload.clone(),
        connections: connections.clone(),
        bytes_per_second_max: options.fetch_bytes_per_second_max,
        rewriting: Rewriting::default(),
    }
}

/// Samples the free space of the log's disk periodically. A full disk in the middle of a write would end the node. So
/// appends are refused earlier, while votes, membership changes and entries in flight still fit.
async fn watch_disk(disk: Arc<dyn Disk>, offload: Offload, intake: Arc<Intake>) {
    loop {
        let disk = Arc::clone(&disk);
        if let Ok(space) = offload.run(move || disk.space()).await {
            intake.set_disk(space);
        }
        tokio::time::sleep(limits::DISK_SAMPLE_INTERVAL).await;
    }
}

/// Lets the log block Raft's core while no other voter waits for this member.
async fn write_in_place_while_sole_voter(raft: RaftCore, log: LogStore) {
    let mut metrics = raft.server_metrics();
    drop(raft);
    loop {
        let is_sole = {
            let current = metrics.borrow_watched();
            current.membership_config.voter_ids().eq([current.id])
        };
        log.set_in_place_bytes_max(if is_sole { limits::WRITE_IN_PLACE_BYTES_MAX } else { 0 });
        if metrics.changed().await.is_err() {
            return;
        }
    }
}

/// Reports the applied index to the log's cache: only replication still needs the entries up to there.
async fn release_applied(log: LogStore, mut applied: watch::Receiver<Applied>) {
    while applied.changed().await.is_ok() {
        let next_index = applied.borrow_and_update().next_index;
        if let Some(index) = next_index.checked_sub(1) {
            log.set_applied(index);
        }
        tokio::time::sleep(limits::APPLIED_LOOK_INTERVAL).await;
    }
}

fn raft_config(identity: &Identity, options: &Options) -> Config {
    let millis = |duration: Duration| u64::try_from(duration.as_millis()).unwrap_or(u64::MAX);
    Config {
        cluster_name: identity.cluster_id.clone(),
        election_timeout_min: millis(options.election_timeout_min),
        election_timeout_max: millis(options.election_timeout_max),
        heartbeat_interval: millis(options.heartbeat_interval),
        max_payload_entries: limits::REPLICATION_ENTRIES_MAX,
        snapshot_policy: SnapshotPolicy::Never,
        max_in_snapshot_log_to_keep: u64::MAX,
        state_machine_channel_size: Some(limits::APPLY_CHANNEL_SIZE),
        enable_pre_vote: Some(true),
        enable_leader_restore: Some(false),
        // `Member::allow_elections` enables it once this member may lead.
        enable_elect: false,
        ..Config::default()
    }
}
