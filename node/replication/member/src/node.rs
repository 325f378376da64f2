//! A node: a volume with or without an identity, and the member that runs once the volume has one.
//!
//! Without an identity the node runs no Raft and answers only `Status`. If an emptied volume took part in Raft under
//! its old id, the store could split, and Raft would not detect it.
//!
//! A fenced member must not take part in Raft. An epoch is a generation of the store's history. A new one begins
//! when a store continues after a lost quorum, or is restored.

mod error;
mod identity;
mod readiness;
mod status;

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

pub use error::NodeError;
use futures::future::BoxFuture;
pub use identity::{Founding, Restored};
use reckon_api::v1;
use reckon_backup::{BackupError, Repository};
use reckon_base::environment::Environment;
use reckon_base::opaque::Opaque;
use reckon_base::task;
use reckon_engine::storage::{CatalogueError, Identity, Store};
use reckon_log as log;
use reckon_log::LogStore;
use reckon_net::discovery::Discovery;
use reckon_net::security::Security;
use tokio::runtime::Handle;
use tokio::sync::{Mutex, OnceCell, watch};
use tokio::time::Instant;

use crate::fitness;
use crate::keys::LocalKeys;
use crate::recovery::fenced_member::FencedMember;
use crate::recovery::holdings::{Holdings, HoldingsError};
use crate::scrubber::PassProgress;
use crate::standby::LocalStandby;
use reckon_raft::member::StartError;
use reckon_raft::new_epoch;
use reckon_raft::{Member, PeerNode, advance, member, reads};

/// The settings of a node.
#[derive(Debug, Clone)]
pub struct Options {
    /// The node's name; the pod's name in Kubernetes.
    pub name: String,
    /// The pod's UID; empty outside Kubernetes.
    pub pod_uid: String,
    /// `host:port` under which clients and peers reach this node.
    pub client_address: String,
    pub peer_address: String,
    /// The number of members that form a store without an operator; 0: an operator forms it.
    pub expect: u32,
    /// Set for a read replica: the longest time by which its state may be behind that of the leader.
    pub replica_lag_max: Option<Duration>,
    /// Finds the addresses of other nodes.
    pub discovery: Arc<dyn Discovery>,
    /// The location of the continuous backup, if there is one.
    pub continuous_backup_url: Option<String>,
    pub soft_deletion: reckon_backup::SoftDeletion,
    /// Time without a new point after which a promotion offers to continue with a loss.
    pub promotion_quiet_time: Duration,
    /// The object store of a simulation, for every URL of backups.
    pub simulated_location: Option<Repository>,
    /// The time within which the scrubber reads each sealed file.
    pub scrub_interval: Duration,
    pub member: member::Options,
    pub security: Security,
    /// When this process started, microseconds since 1970 UTC.
    pub start_time_us: u64,
}

/// A cheap handle to the node; every service holds one.
#[derive(Debug, Clone)]
pub struct Node {
    pub(crate) shared: Opaque<Shared>,
}

#[derive(Debug)]
pub(crate) struct Shared {
    pub(crate) options: Options,
    pub(crate) store: Store,
    /// Raft and the peer service run on this runtime, apart from the load of clients.
    pub(crate) upkeep: Handle,
    /// Whether [`Node::open`] has succeeded.
    opened: watch::Sender<bool>,
    pub(crate) member: watch::Sender<Option<Arc<Member>>>,
    /// The fenced member of this volume. `member` is `None` then.
    pub(crate) fenced_member: parking_lot::RwLock<Option<Arc<FencedMember>>>,
    /// Whether the volume's member is fenced. Every request reads it, so it is kept in memory beside the catalogue.
    pub(crate) fenced: AtomicBool,
    /// Why the process has to restart; `None`: it need not.
    pub(crate) restart: watch::Sender<Option<String>>,
    /// Held during each step of founding, joining or fencing: two `Initialise` calls must not race.
    pub(crate) forming: Mutex<()>,
    /// Held while a set-aside folder is deleted. That may take long, so it has a lock of its own.
    pub(crate) deleting: Mutex<()>,
    /// Held while the sizes of files are read, so that a hanging disk blocks only one thread.
    measuring: Arc<Mutex<()>>,
    /// The last result of [`Node::holdings`] for the running member.
    pub(crate) last_holdings: Mutex<Option<Holdings>>,
    pub(crate) recovered: AtomicBool,
    pub(crate) caught_up: AtomicBool,
    /// The last time at which the leader had no more than this read replica has now.
    pub(crate) current_at: parking_lot::Mutex<Option<Instant>>,
    pub(crate) draining: watch::Sender<bool>,
    pub(crate) expects: parking_lot::Mutex<Vec<String>>,
    /// Set from the start or a pause until the node knows that no standby has replaced its store, or gives up.
    pub(crate) may_be_replaced: AtomicBool,
    /// When the task that looks for a promotion has last run.
    pub(crate) awake_at: parking_lot::Mutex<Option<Instant>>,
    pub(crate) standby: LocalStandby,
    pub(crate) scrub_progress: parking_lot::Mutex<PassProgress>,
    keys: LocalKeys,
    continuous_backup: watch::Sender<Option<v1::ContinuousBackupStatus>>,
    backups: watch::Sender<Option<v1::BackupAttempts>>,
    /// The term whose leader has a client port that this node cannot reach; 0: none.
    unreached_term: AtomicU64,
}

/// Why a node could not start.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    #[error(transparent)]
    Catalogue(#[from] CatalogueError),
    #[error(transparent)]
    Member(#[from] StartError),
    #[error("the log of the fenced member cannot be read: {0}")]
    Holdings(#[from] HoldingsError),
    #[error("store.redb is older than the log, which no longer has the next entry {0}")]
    Gap(u64),
    /// It may have events that no other member has, so a person decides about its volume.
    #[error("the member is fenced, and its log belongs to another volume: put back its own log")]
    FencedWithForeignLog,
    #[error(transparent)]
    Files(#[from] reckon_engine::storage::OpenError),
}

/// Refuses a log that is purged beyond the checkpoint.
pub fn check_continuity(store: &Store, log: &LogStore) -> Result<(), OpenError> {
    let next = store.checkpoint().map_or(0, |it| it.applied.index + 1);
    let has_gap =
        log.log_id_at(next).is_none() && log.last_log_id().is_some_and(|last| last.index >= next);
    if has_gap { Err(OpenError::Gap(next)) } else { Ok(()) }
}

impl Node {
    /// Creates a node that does nothing until [`Self::open`].
    pub fn new(options: Options, store: Store, upkeep: Handle) -> Self {
        let may_be_replaced = store.identity().is_some() && options.continuous_backup_url.is_some();
        let shared = Shared {
            options,
            store,
            upkeep,
            opened: watch::Sender::new(false),
            member: watch::Sender::new(None),
            fenced_member: parking_lot::RwLock::default(),
            fenced: AtomicBool::new(false),
            restart: watch::Sender::new(None),
            forming: Mutex::new(()),
            deleting: Mutex::new(()),
            measuring: Arc::default(),
            last_holdings: Mutex::default(),
            recovered: AtomicBool::new(false),
            caught_up: AtomicBool::new(false),
            current_at: parking_lot::Mutex::default(),
            draining: watch::Sender::new(false),
            expects: parking_lot::Mutex::default(),
            may_be_replaced: AtomicBool::new(may_be_replaced),
            awake_at: parking_lot::Mutex::default(),
            standby: LocalStandby::default(),
            scrub_progress: parking_lot::Mutex::default(),
            keys: LocalKeys::default(),
            continuous_backup: watch::Sender::default(),
            backups: watch::Sender::default(),
            unreached_term: AtomicU64::new(0),
        };
        Self { shared: Opaque::new(shared) }
    }

    /// Starts the member of the volume, if it has one that is not fenced.
    pub fn open(&self) -> BoxFuture<'_, Result<(), OpenError>> {
        Box::pin(async move {
            self.open_volume().await?;
            self.shared.opened.send_replace(true);
            Ok(())
        })
    }

    /// Whether [`Self::open`] has succeeded.
    pub fn is_open(&self) -> bool {
        *self.shared.opened.borrow()
    }

    /// Returns when the node should accept connections of peers. With damaged files that is at once: its start waits for
    /// the blocks of other members, and theirs may wait for its blocks.
    pub async fn wait_for_peer_service(&self) {
        if self.store().damaged_files().is_empty() {
            let mut opened = self.shared.opened.subscribe();
            // The sender lives as long as this node, so waiting cannot fail.
            let _ = opened.wait_for(|opened| *opened).await;
        }
    }

    async fn open_volume(&self) -> Result<(), OpenError> {
        let Some(identity) = self.store().identity() else {
            return Ok(self.store().remove_unlisted_files()?);
        };
        let log = self.open_or_salvage_log(&identity).await.map_err(|error| match error {
            StartError::Log(log::OpenError::Foreign) if self.store().member_fence().is_some() => {
                OpenError::FencedWithForeignLog
            }
            other => other.into(),
        })?;
        let is_copy = self.options().member.log.is_copy;
        let continuity = check_continuity(self.store(), &log);
        if continuity.is_ok() {
            self.store().remove_unlisted_files()?;
        }
        if let Some(fence) = self.store().member_fence() {
            tracing::warn!(reason = fence.reason, nonce = fence.nonce, "this member is fenced");
            self.shared.fenced.store(true, Ordering::SeqCst);
            let holdings = Holdings::replay(self.store(), &log).await?;
            let fenced_member =
                FencedMember { identity, fence, log, holdings, reader: OnceCell::new() };
            *self.shared.fenced_member.write() = Some(Arc::new(fenced_member));
        } else if let Err(error) = self.start_member(identity, log, is_copy).await {
            // A start can close a gap with the checkpoint of another member.
            return continuity.and(Err(error.into()));
        }
        Ok(())
    }

    pub fn options(&self) -> &Options {
        &self.shared.options
    }

    /// The clock, ids and connections that this node uses.
    pub fn environment(&self) -> &Environment {
        &self.shared.options.member.environment
    }

    /// The policy and the certificates of this node.
    pub fn security(&self) -> &Security {
        &self.shared.options.security
    }

    /// This node's own state about encryption keys.
    pub fn keys(&self) -> &LocalKeys {
        &self.shared.keys
    }

    /// The state of the continuous backup, while this node leads.
    pub fn continuous_backup(&self) -> &watch::Sender<Option<v1::ContinuousBackupStatus>> {
        &self.shared.continuous_backup
    }

    /// Records the result of a backup for the status. `begun_us`: its start, in microseconds since 1970 UTC.
    pub fn record_backup(&self, begun_us: u64, error: Option<&str>) {
        self.shared.backups.send_modify(|attempts| {
            let attempts = attempts.get_or_insert_default();
            match error {
                Some(error) => (attempts.failed_us, attempts.error) = (begun_us, error.to_owned()),
                None => attempts.succeeded_us = begun_us,
            }
        });
    }

    /// Records for the status that this node cannot forward appends to the leader of a term. `None`: it can.
    pub fn record_unreached_leader(&self, term: Option<u64>) {
        self.shared.unreached_term.store(term.unwrap_or(0), Ordering::Relaxed);
    }

    /// Whether the recorded leader is that of this term.
    fn cannot_forward(&self, term: u64) -> bool {
        term != 0 && self.shared.unreached_term.load(Ordering::Relaxed) == term
    }

    /// Opens a location of backups. Does not connect yet, but may read files.
    pub fn open_location(&self, url: &str) -> Result<Repository, BackupError> {
        let simulated = self.options().simulated_location.clone();
        simulated.map_or_else(|| Repository::open(url, Path::new(&self.store().folder())), Ok)
    }

    /// The running member, if this node has an identity.
    pub fn member(&self) -> Option<Arc<Member>> {
        self.shared.member.borrow().clone()
    }

    /// Returns the running member, or a refusal with the reason why there is none.
    pub fn require_member(&self) -> Result<Arc<Member>, NodeError> {
        self.check_not_fenced()?;
        self.member().ok_or_else(|| match self.standby() {
            Some(standby) => NodeError::Standby { from_cluster_id: standby.from_cluster_id },
            None => NodeError::NotInitialised,
        })
    }

    /// What a store would contain if it continued with the member of this volume. Computed again only when the log has
    /// changed.
    pub async fn holdings(&self) -> Result<Holdings, NodeError> {
        if let Some(fenced_member) = self.fenced_member() {
            return Ok(fenced_member.holdings);
        }
        let (node, member) = (self.clone(), self.require_member()?);
        // Continues when the caller gives up, so that the next call finds the result.
        let counting = tokio::spawn(async move {
            let mut counted = node.shared.last_holdings.lock().await;
            let end = new_epoch::last_entry(member.store(), member.log());
            if let Some(known) = counted.filter(|known| known.end == end) {
                return Ok(known);
            }
            let holdings = Holdings::replay(member.store(), member.log()).await?;
            *counted = Some(holdings);
            Ok(holdings)
        });
        let counted = counting.await.expect("replaying a log does not panic");
        counted.map_err(NodeError::failed::<HoldingsError>("replay its log"))
    }

    /// Waits until the process has to restart, and returns the reason.
    pub async fn must_restart(&self) -> String {
        let mut restart = self.shared.restart.subscribe();
        match restart.wait_for(Option::is_some).await {
            Ok(why) => why.clone().unwrap_or_default(),
            Err(_closed) => std::future::pending().await,
        }
    }

    /// Notifies when a member starts.
    pub fn watch_member(&self) -> watch::Receiver<Option<Arc<Member>>> {
        self.shared.member.subscribe()
    }

    pub fn volume_id(&self) -> String {
        self.shared.store.volume_id().to_string()
    }

    /// Stops accepting new work.
    pub fn drain(&self) {
        self.shared.draining.send_replace(true);
    }

    pub fn draining(&self) -> bool {
        *self.shared.draining.borrow()
    }

    /// Returns once the node stops accepting new work. Calls that would otherwise never end must end then.
    pub async fn wait_for_drain(&self) {
        let mut draining = self.shared.draining.subscribe();
        // The sender lives as long as this node, so waiting cannot fail.
        let _ = draining.wait_for(|draining| *draining).await;
    }

    /// The storage on this node's volume.
    pub fn store(&self) -> &Store {
        &self.shared.store
    }

    /// Sets the peers that this node has found while a store forms without an operator.
    pub fn set_expects(&self, peers: Vec<String>) {
        *self.shared.expects.lock() = peers;
    }

    /// The answer to a peer's probe while a store forms.
    pub fn probe(&self) -> v1::ProbeResponse {
        let (member, fenced) = (self.member(), self.fenced_member());
        let identity = member.as_ref().map(|member| member.identity());
        // A fenced member reports its identity too: no store may be founded on its volume.
        let identity = identity.or(fenced.as_ref().map(|fenced| &fenced.identity));
        v1::ProbeResponse {
            silent_voters: Vec::new(),
            volume_id: self.volume_id(),
            cluster_id: identity.map_or_default(|identity| identity.cluster_id.clone()),
            node_id: identity.map_or_default(|identity| identity.node_id),
            expects: self.shared.expects.lock().clone(),
            client_address: self.options().client_address.clone(),
            expect: self.options().expect,
            now_us: (self.environment().clock)(),
            stall: member.as_ref().and_then(|it| it.advance().exclusion()).map(Into::into),
            read_replica: self.is_read_replica(),
            uploaded_seal: (self.options().continuous_backup_url.as_ref())
                .map(|_| self.continuous_backup().borrow().as_ref().map_or(0, |it| it.seal)),
        }
    }

    /// The entry of this node in the membership.
    pub fn peer_node(&self) -> PeerNode {
        let options = self.options();
        PeerNode {
            name: options.name.clone(),
            peer_address: options.peer_address.clone(),
            client_address: options.client_address.clone(),
            volume_id: self.volume_id(),
            read_replica: self.is_read_replica(),
        }
    }

    pub(crate) async fn open_log(&self, must_exist: bool) -> Result<LogStore, StartError> {
        let options = &self.options().member;
        let disk = Arc::clone(&options.disk);
        let owner = Some(self.store().volume_id().as_u128());
        let log = log::Options { must_exist, owner, ..options.log.clone() };
        Ok(self.environment().offload.run(move || LogStore::open(disk, log)).await?)
    }

    /// `is_copy`: the member has run on another folder before.
    pub(crate) async fn start_member(
        &self,
        identity: Identity,
        log: LogStore,
        is_copy: bool,
    ) -> Result<Arc<Member>, StartError> {
        let options = self.options().member.clone();
        let store = self.shared.store.clone();
        let own = self.peer_node();
        let started = self.shared.upkeep.spawn(Member::start(identity, own, log, store, options));
        let member = Arc::new(started.await.expect("starting a member does not panic")?);
        if let Some(cause) = self.cause_of_abstention(&member, is_copy) {
            member.abstention().begin(cause);
        } else if fitness::former_entry(self, &member)
            .is_some_and(|it| it.peer_address != self.options().peer_address)
            && !member.is_sole_voter()
        {
            // A clone of a whole disk does not show that it is a copy.
            member.abstention().require_proof_of_identity();
        }
        let node = self.clone();
        let recovering = Arc::clone(&member);
        task::spawn_on(
            &self.shared.upkeep,
            async move { node.wait_until_recovered(&recovering).await },
        );
        let (node, lagging) = (self.clone(), Arc::clone(&member));
        task::spawn_on(&self.shared.upkeep, async move {
            reads::wait_until_caught_up(&lagging).await;
            node.shared.caught_up.store(true, Ordering::SeqCst);
        });
        task::spawn_on(&self.shared.upkeep, advance::monitor(Arc::clone(&member)));
        task::spawn_on(&self.shared.upkeep, self.clone().fence_on_newer_epoch(Arc::clone(&member)));
        self.shared.member.send_replace(Some(Arc::clone(&member)));
        if member.abstention().is_active() {
            task::spawn_on(&self.shared.upkeep, self.clone().abstain(Arc::clone(&member)));
        } else if member.is_sole_voter() {
            task::spawn_on(
                &self.shared.upkeep,
                self.clone().allow_elections_unless_stale(Arc::clone(&member)),
            );
        } else {
            member.allow_elections();
        }
        Ok(member)
    }

    /// Refuses a request that is for another volume.
    pub fn check_volume(&self, asked: &str) -> Result<(), NodeError> {
        let own = self.volume_id();
        if asked == own {
            return Ok(());
        }
        Err(NodeError::WrongVolume { asked: asked.to_owned(), own })
    }

    /// The runtime of background tasks, apart from Raft and from the load of clients.
    pub fn upkeep_runtime(&self) -> &Handle {
        &self.shared.upkeep
    }
}

/// The node id of a store's founder. Later ids are higher, and no id is allocated twice.
pub const FIRST_NODE_ID: u64 = 1;
/// The epoch of a store that was never restored and never lost its quorum.
pub const FIRST_EPOCH: u64 = 1;
