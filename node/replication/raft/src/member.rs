//! A member of a store: everything that runs once a node has an identity.
//!
//! An epoch is a generation of the store's history. A new one begins when a store continues after a lost quorum, or
//! is restored.

mod standby_upkeep;
mod start;
mod upkeep;

use std::ops::Deref;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use openraft::async_runtime::watch::WatchReceiver as _;
use openraft::errors::{InitializeError, RaftError};
use openraft::metrics::{RaftMetrics, WaitError};
use reckon_base::limits;
use reckon_base::offload::Offload;
use reckon_base::opaque::Opaque;
use reckon_base::seals::Seals;
use reckon_engine::engine::StateReader;
use reckon_engine::storage::{Identity, Origin, Recovery, Store, blocking};
use reckon_log::LogStore;
use reckon_log::types::{LogId, PeerNode, TypeConfig};
use tokio::sync::watch;

pub use self::standby_upkeep::StandbyUpkeep;
pub use self::start::{Options, StartError};
use crate::abstention::Abstention;
use crate::advance::Advance;
use crate::engine_summary::{EngineSummary, LastSummary};
use crate::feature_level::Levels;
use crate::installer::Installer;
use crate::intake::{Full, Intake};
use crate::network::Connections;
use crate::offers::Offers;
use crate::prefetcher::Prefetcher;
use crate::proposer::Proposer;
use crate::reads::ReadIndexes;
use crate::role_changes::RoleChanges;
use crate::state_machine::{Applied, SharedEngine};
use crate::{RaftCore, membership};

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
    raft_reads: ReadIndexes,
    levels: Levels,
    installer: Arc<Installer>,
    offers: Offers,
    applied: watch::Receiver<Applied>,
    activated: AtomicBool,
    replaced: watch::Receiver<bool>,
    checkpoints: watch::Receiver<u64>,
    seals: Seals,
    failed: watch::Receiver<Option<String>>,
    newer_epoch: watch::Receiver<u64>,
    recovery: Option<Recovery>,
    origin: Option<Origin>,
    advance: Arc<Advance>,
    abstention: Arc<Abstention>,
    role_changes: RoleChanges,
    connections: Connections,
    raft_connections: Connections,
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
        self.abstention.wait_for_end().await;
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

    /// Why this member cannot accept appends. `None`: it can. A leader refuses appends then.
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

    /// The read indexes for the requests of clients.
    pub fn reads(&self) -> &ReadIndexes {
        &self.reads
    }

    /// The read indexes for other members and for background tasks.
    pub fn raft_reads(&self) -> &ReadIndexes {
        &self.raft_reads
    }

    /// The feature level of the store.
    pub fn levels(&self) -> &Levels {
        &self.levels
    }

    pub fn connections(&self) -> &Connections {
        &self.connections
    }

    /// The connections of votes and heartbeats. Not for tasks on the runtime of clients.
    pub(crate) fn raft_connections(&self) -> &Connections {
        &self.raft_connections
    }

    /// Whether this member can advance.
    pub fn advance(&self) -> &Advance {
        &self.advance
    }

    /// Whether this member can vouch for its log and its identity.
    pub fn abstention(&self) -> &Abstention {
        &self.abstention
    }

    /// The unit of the times after which this member is stalled.
    pub fn stall_period(&self) -> Duration {
        self.election_timeout_max.max(limits::STALL_PERIOD_MIN)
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
        let activated = blocking::read(&self.engine).activated();
        self.activated.store(activated, Ordering::Relaxed);
        activated
    }

    /// The point from which this member has restored the store.
    pub fn origin(&self) -> Option<&Origin> {
        self.origin.as_ref()
    }

    /// Whether the store is closed, because a standby has replaced it. Does not wait for apply.
    pub fn is_replaced(&self) -> bool {
        *self.replaced.borrow()
    }

    /// Notifies when [`Self::is_replaced`] changes.
    pub fn watch_replaced(&self) -> watch::Receiver<bool> {
        self.replaced.clone()
    }

    /// Whether this member runs the tasks that change events: it leads, and the store is not closed.
    pub fn leads_open_store(&self) -> bool {
        self.leads() && !self.is_replaced()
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

    /// The term in which this node leads. A stalled leader does not count.
    pub fn leading_term(&self) -> Option<u64> {
        self.advance.leading_term(&self.raft.metrics().borrow_watched())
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

    /// Notifies of each later change of the vote, the role, the leader or the membership.
    pub fn role_changes(&self) -> watch::Receiver<()> {
        self.role_changes.subscribe()
    }

    /// Completes when the term of this call has ended, or Raft has stopped.
    pub fn next_term(&self) -> impl Future<Output = ()> + Send + use<> {
        let mut changes = self.role_changes();
        let roles = self.raft.server_metrics();
        let term = roles.borrow_watched().vote.leader_id.term;
        async move {
            while changes.changed().await.is_ok()
                && roles.borrow_watched().vote.leader_id.term == term
            {}
        }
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
