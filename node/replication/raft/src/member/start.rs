//! The start of a member: its settings, and how its parts are connected.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use futures::future::BoxFuture;
use openraft::errors::{Fatal, RaftError};
use openraft::{Config, SnapshotPolicy};
use parking_lot::RwLock;
use reckon_base::environment::Environment;
use reckon_base::metrics::StorageMetrics;
use reckon_base::opaque::Opaque;
use reckon_base::seals::Seals;
use reckon_base::{limits, task};
use reckon_engine::engine::{self, StateReader};
use reckon_engine::storage::{Identity, Store};
use reckon_log as log;
use reckon_log::LogStore;
use reckon_log::files::Disk;
use reckon_log::types::{PeerNode, TypeConfig};
use tokio::runtime::Handle;
use tokio::sync::{mpsc, watch};

use super::upkeep::release_applied;
use super::{Member, Parts};
use crate::engine_summary::LastSummary;
use crate::feature_level::{self, Levels};
use crate::fetcher::{Fetcher, Rewriting};
use crate::installer::Installer;
use crate::intake::{self, Intake};
use crate::network::{CheckpointSource, Connections, PeerNetwork, Restraints};
use crate::offers::Offers;
use crate::prefetcher::Prefetcher;
use crate::proposer::{self, Proposer};
use crate::raft_log::RaftLog;
use crate::reads::{IndexSource, ReadIndexes};
use crate::repairer::{RepairError, Repairer};
use crate::role_changes::RoleChanges;
use crate::sealer::Sealer;
use crate::sends::SnapshotSends;
use crate::state_machine::{SharedEngine, StateMachine};
use crate::{RaftCore, checkpointer, new_epoch, restored, snapshot};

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
    Raft(#[from] RaftError<TypeConfig, openraft::ConfigError>),
}

impl Member {
    /// Starts Raft with an open log and the sealed state, and the background tasks on the current runtime. `node` is the
    /// entry of this member in a membership that starts with it.
    pub fn start(
        identity: Identity,
        node: PeerNode,
        log: LogStore,
        store: Store,
        options: Options,
    ) -> BoxFuture<'static, Result<Self, StartError>> {
        // Otherwise the crate that awaits the future would compile Raft, with its own level of optimisation.
        Box::pin(async move { Self::start_parts(identity, node, log, store, &options).await })
    }

    #[expect(clippy::too_many_lines, reason = "it only passes each part to the next ones")]
    async fn start_parts(
        identity: Identity,
        node: PeerNode,
        log: LogStore,
        store: Store,
        options: &Options,
    ) -> Result<Self, StartError> {
        begin_log(&identity, node, &store, &log).await.map_err(StartError::Beginning)?;
        let (recovery, origin) = (store.recovery(), store.origin());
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
        let replaced = state_machine.replaced();
        let intake = intake_of(&engine, &store, options);
        let sends = SnapshotSends::default();
        let offers = Offers::new(offload.clone(), options.checkpoint_message_bytes_max);
        let (superseded, newer_epoch) = watch::channel(0);
        let period = options.election_timeout_max.max(limits::STALL_PERIOD_MIN);
        let restraints = Restraints::new(period);
        let Restraints { advance, abstention, election_pause } = restraints.clone();
        let raft_connections = Connections::new(Arc::clone(&environment.dial));
        let network = PeerNetwork::new(
            identity.clone(),
            raft_connections.clone(),
            restraints,
            Arc::clone(&intake),
            Arc::new(CheckpointSource {
                store: store.clone(),
                sends: sends.clone(),
                offers: offers.clone(),
                own_address: options.peer_address.clone(),
            }),
            period,
            superseded,
        );
        let commits = network.commits();
        let raft_runtime = environment.raft_runtime.clone().unwrap_or_else(Handle::current);
        let starting = RaftCore::new(
            identity.node_id,
            Arc::new(config),
            network,
            RaftLog::new(log.clone(), election_pause),
            state_machine,
        );
        let raft = raft_runtime
            .spawn(starting)
            .await
            .map_err(|_ended| RaftError::Fatal(Fatal::Panicked))??;
        // Until Raft's core runs, its metrics have no voters, and the sole voter would pass for one of several.
        raft.with_raft_state(|_| ()).await.map_err(RaftError::Fatal)?;
        let reader =
            StateReader::new(Arc::clone(&engine)).with_keyring(environment.keyring.clone());
        let on_raft_runtime = raft_runtime.enter();
        let role_changes = RoleChanges::start(&raft);
        task::spawn(release_applied(log.clone(), applied.clone()));
        let prefetcher = Prefetcher::start(store.clone(), reader.clone(), offload.clone());
        let proposer = Proposer::start(
            raft.clone(),
            Arc::clone(&intake),
            prefetcher.clone(),
            options.proposer.clone(),
            Arc::clone(&environment.clock),
        );
        drop(on_raft_runtime);
        let (fail, failed) = watch::channel(None);
        let source = Arc::new(IndexSource {
            identity: identity.clone(),
            raft: raft.clone(),
            log: log.clone(),
            store: store.clone(),
            commits,
            advance: Arc::clone(&advance),
            abstention: Arc::clone(&abstention),
            role_changes: role_changes.clone(),
            quorum_timeout: options.election_timeout_max,
        });
        let read_indexes =
            || ReadIndexes::new(&source, Connections::new(Arc::clone(&environment.dial)));
        let member = Self(Opaque::new(Parts {
            levels: Levels {
                options: options.level,
                raft: raft.clone(),
                engine: Arc::clone(&engine),
                proposer: proposer.clone(),
                reads: read_indexes(),
                applied: applied.clone(),
                connections: Connections::new(Arc::clone(&environment.dial)),
                advance: Arc::clone(&advance),
                deciding: Arc::default(),
            },
            reads: read_indexes(),
            raft_reads: read_indexes(),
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
            replaced,
            checkpoints: checkpoints.subscribe(),
            seals: seals.clone(),
            failed,
            newer_epoch,
            recovery,
            origin,
            advance,
            abstention,
            role_changes,
            raft_connections,
            // Not Raft's connections: requests call peers from their own runtime.
            connections,
            offload,
            election_timeout_max: options.election_timeout_max,
            tail_at_start,
            snapshot_checks: tokio::sync::RwLock::default(),
        }));
        let sealer = member.sealer(sends, seals, checkpoints, fail.clone(), options);
        task::spawn(sealer.run(member.raft.clone(), to_seal));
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
    if store.log_damage().is_some() {
        // The log may end before these entries again, but the other members have them.
        return Ok(());
    }
    restored::begin_log(identity, store, log).await?;
    new_epoch::begin_log(identity, node, store, log).await
}

pub(super) fn intake_of(engine: &SharedEngine, store: &Store, options: &Options) -> Arc<Intake> {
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
        // For members that abstain. Any other member that has lost a committed entry fences itself.
        allow_log_reversion: Some(true),
        // `Member::allow_elections` enables it once this member may lead.
        enable_elect: false,
        ..Config::default()
    }
}
