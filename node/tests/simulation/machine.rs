//! A simulated machine: a real node, a volume that can lose unsynced writes, and a clock with an offset.
//!
//! A *seal* writes the part of the state that is only in memory (the *overlay*) to immutable files. The *feature level*
//! is a replicated number: members use a new command only when the store has reached the level of this command.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::io;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use futures::{TryStreamExt as _, stream};
use object_store::memory::InMemory;
use object_store::throttle::{ThrottleConfig, ThrottledStore};
use parking_lot::Mutex;
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use reckon_api::v1;
use reckon_engine::encryption::{Keyring, MasterKeys};
use reckon_engine::testing::{FaultyVolume, Survival};
use reckon_node::backup::Repository;
use reckon_node::discovery::FixedDiscovery;
use reckon_node::engine::FeatureLevel;
use reckon_node::environment::Environment;
use reckon_node::health::settings::Settings;
use reckon_node::log::LogStore;
use reckon_node::memory::{MemoryError, MemorySource, MemoryUsage, Thresholds};
use reckon_node::metrics::{Metrics, StorageMetrics};
use reckon_node::node::{self, Node};
use reckon_node::offload::Offload;
use reckon_node::raft::{checkpointer, feature_level, intake, member, proposer};
use reckon_node::security::Security;
use reckon_node::service::{pipeline, server};
use reckon_node::storage::{self, Identity, Store};
use reckon_node::{formation, log, shutdown};
use tokio::runtime::Handle;
use tokio::task::JoinHandle;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use uuid::Uuid;

use crate::bugs::Bug;
use crate::ended_terms::find_late_report;
use crate::log_disk::VolumeDisk;
use crate::losses::Losses;
use crate::network::{CLIENT_PORT, PEER_PORT, SimulatedDial, listen};
use crate::scenario::Scenario;
use crate::trace::{self, Kind};
use crate::world::EPOCH_SECONDS;

/// Small log files, so that the log starts new files often.
const LOG_FILE_BYTES: u64 = 16 << 10;
/// Small, so that a run has many seals, merges, purges and snapshot installations.
const SEAL_BYTES: u64 = 4 << 10;
/// The free space that a node reserves. Below it, the node refuses appends, but running writes can still finish.
pub const DISK_MARGIN_BYTES: u64 = 1 << 20;
/// Checkpoints of the first seals fit into one message. Files of larger checkpoints are fetched separately.
const CHECKPOINT_MESSAGE_BYTES: usize = 2 << 10;
/// The cache for blocks of sealed files. It has few blocks, so that most reads use the volume.
const BLOCK_CACHE_BYTES: u64 = 64 << 10;
/// Short, so that a run has several passes of the scrubber.
const SCRUB_INTERVAL: Duration = Duration::from_secs(8);
/// Within this time, a leader that requests the versions of all members has their answers.
const VERSION_ANSWER_MAX: Duration = Duration::from_secs(6);
/// How long a stopping node waits for running requests.
const DRAIN: Duration = Duration::from_secs(1);
/// The URL of all backups. It is not read.
pub const LOCATION: &str = "s3://simulated";
/// The delay of each sync with the bug `ack-before-fsync`.
const LATE_SYNC: Duration = Duration::from_millis(300);

/// Health checks run often enough to observe every fault. The `store` probe uses most parts of a node, so that the run
/// also shows whether probes disturb it.
const HEALTH: Settings = Settings {
    probe_interval: Duration::from_secs(2),
    probe_timeout: Duration::from_millis(500),
    probe_failures: 2,
    probe_type: v1::ProbeType::Store,
    consistency_interval: Duration::from_secs(2),
    memory_interval: Duration::from_secs(10),
    memory_thresholds: Thresholds { elevated_percent: 70, critical_percent: 85 },
};

/// The same memory usage at all times: that of the simulation itself would differ between two runs with one seed.
#[derive(Debug)]
struct ConstantMemory;

impl MemorySource for ConstantMemory {
    fn limit(&self) -> Option<u64> {
        None
    }

    fn usage(&self) -> Result<MemoryUsage, MemoryError> {
        Ok(MemoryUsage { used: 1 << 30, total: 1 << 40 })
    }

    fn release(&self) {}
}

/// The random delays of disk operations.
#[derive(Debug)]
pub struct DiskDelays {
    rng: StdRng,
    pub least_us: u64,
    pub most_us: u64,
    /// The simulated time before which no operation of the log ends.
    pub log_hangs_until: Duration,
    /// The same for all other files.
    pub files_hang_until: Duration,
    /// The further time that each operation of the log takes.
    pub log_delay: Duration,
}

impl DiskDelays {
    /// A random delay between `least_us` and `most_us`, after the end of a hang.
    fn random_delay(&mut self, hangs_until: fn(&Self) -> Duration) -> Duration {
        let hang = hangs_until(self).saturating_sub(turmoil::sim_elapsed().unwrap_or_default());
        hang + Duration::from_micros(self.rng.random_range(self.least_us..=self.most_us))
    }
}

/// The unexpected end of a node's process.
#[derive(Debug, Clone)]
pub struct Exit {
    pub at: Duration,
    pub machine: String,
    pub why: String,
}

/// One machine.
#[derive(Debug)]
#[expect(clippy::struct_excessive_bools, reason = "each is drawn on its own")]
pub struct Machine {
    pub name: String,
    pub volume: FaultyVolume,
    /// The metrics of all nodes that have run here.
    pub metrics: Metrics,
    /// The number of starts of a node here.
    starts: u64,
    clock_offset_us: i64,
    pub disk_delays: Arc<Mutex<DiskDelays>>,
    pub losses: Losses,
    /// The running node, or the last one that ran.
    pub node: Option<Node>,
    pub stop: CancellationToken,
    seed: u64,
    bug: Option<Bug>,
    /// Whether a fault explains an exit with an error: a damaged file, or a rollback.
    pub may_exit: bool,
    /// Whether the nemesis has damaged the log or restored a copy. Only then may the member abstain.
    pub has_wrong_folder: bool,
    /// Whether the node finds that its folder is a copy.
    pub is_copy: bool,
    /// For the bug `node-id-reused`: the identity that the empty volume gets before the node starts.
    reused_identity: Option<Identity>,
    small_memory: bool,
    /// The newest feature level that the machine's program supports.
    newest_level: FeatureLevel,
    /// The store's commit index at the start of the node. `None` once the node is ready.
    committed_at_start: Option<u64>,
    /// The keyring of the running node, or of the last one that ran.
    keyring: Keyring,
}

/// All machines, which the harness and the simulated hosts share.
#[derive(Debug, Clone)]
pub struct Machines {
    shared: Rc<RefCell<Shared>>,
    /// The nodes that form the store without an operator. Empty when the operator initialises it.
    expect: Rc<Vec<String>>,
    bug: Option<Bug>,
    disk_us: (u64, u64),
    small_memory: bool,
    founders: usize,
    /// The newest feature level that the previous version supports.
    previous_level: FeatureLevel,
    /// The object store of all machines.
    pub objects: Arc<ThrottledStore<InMemory>>,
    /// `None`: the nodes have no archives.
    archives: Option<Repository>,
    /// Whether the nodes make a continuous backup.
    has_backups: bool,
    has_further_clients: bool,
}

#[derive(Debug, Default)]
struct Shared {
    machines: BTreeMap<String, Machine>,
    /// Simulated time of the last downgrade of a machine.
    downgraded_at: Duration,
    exits: Vec<Exit>,
}

impl Machines {
    /// Creates a set without machines.
    pub fn new(expect: Vec<String>, scenario: &Scenario) -> Self {
        let Scenario { bug, disk_us, small_memory, founders, data, has_backups, .. } = *scenario;
        let (shared, expect) = (Rc::default(), Rc::new(expect));
        let previous_level = data.map_or(FeatureLevel::FIRST, |plan| plan.previous_level);
        let objects = Arc::new(ThrottledStore::new(InMemory::new(), ThrottleConfig::default()));
        let archives = data.is_some().then(|| Repository::of(objects.clone()));
        Self {
            shared,
            expect,
            bug,
            disk_us,
            small_memory,
            founders,
            previous_level,
            objects,
            archives,
            has_backups,
            has_further_clients: scenario.has_further_clients,
        }
    }

    /// Creates a set for other stores, which share only the object store with this one.
    pub fn apart(&self) -> Self {
        Self { shared: Rc::default(), expect: Rc::default(), has_backups: false, ..self.clone() }
    }

    /// Adds a machine with an empty volume.
    pub fn add(&self, name: &str, seed: u64, clock_offset_us: i64) {
        let (least_us, most_us) = self.disk_us;
        let disk_delays = DiskDelays {
            rng: StdRng::seed_from_u64(seed),
            least_us,
            most_us,
            log_hangs_until: Duration::ZERO,
            files_hang_until: Duration::ZERO,
            log_delay: Duration::ZERO,
        };
        let machine = Machine {
            name: name.to_owned(),
            volume: FaultyVolume::default(),
            metrics: Metrics::new("simulated"),
            starts: 0,
            clock_offset_us,
            disk_delays: Arc::new(Mutex::new(disk_delays)),
            losses: Losses::default(),
            node: None,
            stop: CancellationToken::new(),
            seed,
            bug: self.bug,
            may_exit: false,
            has_wrong_folder: false,
            is_copy: false,
            reused_identity: None,
            small_memory: self.small_memory,
            newest_level: FeatureLevel::NEWEST,
            committed_at_start: None,
            keyring: Keyring::default(),
        };
        self.shared.borrow_mut().machines.insert(name.to_owned(), machine);
    }

    /// The names of all machines.
    pub fn names(&self) -> Vec<String> {
        self.shared.borrow().machines.keys().cloned().collect()
    }

    /// Calls a function with a machine.
    pub fn with<T>(&self, name: &str, look: impl FnOnce(&mut Machine) -> T) -> T {
        look(self.shared.borrow_mut().machines.get_mut(name).expect("the machine was added"))
    }

    /// Replaces the volume of a machine with an empty one, like after the loss of a disk. With the bug
    /// `node-id-reused`, the volume gets `reused_identity`.
    pub fn replace_volume(&self, name: &str, reused_identity: Option<Identity>) {
        self.with(name, |machine| {
            machine.reused_identity = reused_identity;
            machine.is_copy = false;
            // The store may have the newest feature level already.
            machine.newest_level = FeatureLevel::NEWEST;
            machine.volume = FaultyVolume::default();
        });
    }

    /// Crashes a machine. The volume is frozen first, since destructors of the node must not write to it.
    pub fn crash(&self, sim: &mut turmoil::Sim<'_>, name: &str, survival: Survival) {
        self.with(name, |machine| {
            machine.volume.freeze();
            machine.node = None;
        });
        sim.crash(name);
        self.with(name, |machine| machine.volume = machine.volume.crash(survival));
    }

    /// The next start of the machine uses the previous version.
    pub fn start_with_previous_version(&self, name: &str) {
        self.with(name, |machine| machine.newest_level = self.previous_level);
    }

    /// Upgrades or downgrades a machine at its next start. Returns false when that is not possible yet. The store must
    /// not reach the newest feature level during a downgrade, so another machine must have the previous version.
    pub fn change_version(&self, name: &str, now: Duration) -> bool {
        let mut shared = self.shared.borrow_mut();
        let others = shared.machines.values().filter(|machine| machine.name != name);
        let another =
            others.filter(|machine| machine.newest_level == self.previous_level).count() > 0;
        let settled = now >= shared.downgraded_at + VERSION_ANSWER_MAX;
        let machine = shared.machines.get_mut(name).expect("the machine was added");
        match machine.newest_level {
            level if level == self.previous_level && settled => {
                machine.newest_level = FeatureLevel::NEWEST;
            }
            FeatureLevel::NEWEST if another => {
                machine.newest_level = self.previous_level;
                shared.downgraded_at = now;
            }
            _ => return false,
        }
        true
    }

    /// Whether the version of a founder keeps the store below a feature level.
    pub fn has_founder_below(&self, level: FeatureLevel) -> bool {
        let shared = self.shared.borrow();
        shared.machines.values().take(self.founders).any(|it| it.newest_level < level)
    }

    /// Upgrades all machines at their next start. Returns the machines that had the previous version.
    pub fn upgrade_all(&self) -> Vec<String> {
        let mut shared = self.shared.borrow_mut();
        let older =
            shared.machines.values_mut().filter(|it| it.newest_level < FeatureLevel::NEWEST);
        let upgraded = older.map(|machine| {
            machine.newest_level = FeatureLevel::NEWEST;
            machine.name.clone()
        });
        upgraded.collect()
    }

    /// Replaces the master keys of all machines, also in running nodes.
    pub fn set_master_keys(&self, keys: &MasterKeys) {
        for machine in self.shared.borrow().machines.values() {
            machine.keyring.set_master_keys(keys.clone());
        }
    }

    /// Unexpected ends of processes, except on machines with damaged files or disk errors.
    pub fn exits(&self) -> Vec<Exit> {
        self.shared.borrow().exits.clone()
    }

    /// The highest commit index among the running nodes.
    fn highest_commit_index(&self) -> Option<u64> {
        let shared = self.shared.borrow();
        let members = shared.machines.values().filter_map(|it| it.node.as_ref()?.member());
        members.filter_map(|member| Some(member.metrics().local_committed?.index())).max()
    }

    /// Describes a node that is ready before it has applied the log up to the commit index of its start.
    pub fn describe_early_readiness(&self) -> Option<String> {
        for machine in self.shared.borrow_mut().machines.values_mut() {
            let (Some(committed_at_start), Some(node)) =
                (machine.committed_at_start, &machine.node)
            else {
                continue;
            };
            let Some(member) = node.member().filter(|_| node.ready().is_ok()) else { continue };
            let next_index = member.applied().borrow().next_index;
            if next_index <= committed_at_start {
                let name = &machine.name;
                return Some(format!(
                    "{name} is ready with next index {next_index}, but its start requires {committed_at_start}"
                ));
            }
            machine.committed_at_start = None;
            // A ready node records its new place.
            machine.is_copy = false;
        }
        None
    }

    /// The program of a simulated host: runs a node until it ends.
    pub async fn run(self, name: String) -> turmoil::Result {
        let ended = self.run_node(&name).await;
        if let Err(error) = ended {
            let at = turmoil::sim_elapsed().unwrap_or_default();
            let why = format!("{error:#}");
            tracing::error!(machine = name, why, "the node ended");
            let mut shared = self.shared.borrow_mut();
            // A process may exit after a disk error. The next process must work with the files on the disk.
            let machine = &shared.machines[&name];
            if !machine.may_exit && !machine.volume.has_failed() {
                shared.exits.push(Exit { at, machine: name, why });
            }
        }
        Ok(())
    }

    async fn run_node(&self, name: &str) -> anyhow::Result<()> {
        let committed = self.highest_commit_index();
        let (mut options, volume, stop) = self.with(name, |machine| {
            machine.starts += 1;
            machine.node = None;
            machine.keyring = Keyring::new(machine.keyring.master_keys());
            machine.committed_at_start = committed;
            machine.stop = CancellationToken::new();
            let options = machine.options(self.expect.len(), self.founders);
            options.map(|options| (options, machine.volume.clone(), machine.stop.clone()))
        })?;
        options.simulated_location = Some(Repository::of(self.objects.clone()));
        if self.has_backups {
            options.continuous_backup_url = Some(LOCATION.to_owned());
            options.member.checkpointer.backup_interval = Some(Duration::from_millis(500));
        }
        let has_wrong_folder = self.with(name, |machine| machine.has_wrong_folder);
        if has_wrong_folder {
            // The membership may be lost.
            let peers: Vec<_> =
                self.names().iter().map(|name| format!("{name}:{PEER_PORT}")).collect();
            options.discovery = Arc::new(FixedDiscovery::parse(&peers)?);
        }
        let new_id = Arc::clone(&options.member.environment.new_id);
        let cache = storage::Options { cache_bytes: BLOCK_CACHE_BYTES };
        let store = Store::open(Arc::new(volume), &cache, || new_id())?;
        if let Some(reused_identity) = self.with(name, |machine| machine.reused_identity.take()) {
            options.member.log.owner = Some(store.volume_id().as_u128());
            let begun =
                LogStore::open(Arc::clone(&options.member.disk), options.member.log.clone())?;
            begun.shutdown();
            store.assign(reused_identity)?;
        }
        let node = Node::new(options, store, Handle::current());
        let peers = self.serve_peers(name, &node, stop.clone());
        node.open().await?;
        if let Some(damage) = node.store().log_damage().filter(|_| !has_wrong_folder) {
            anyhow::bail!("no fault explains this: {damage}");
        }
        let at = turmoil::sim_elapsed().unwrap_or_default();
        trace::record(at, name, Kind::Started, 0);
        self.with(name, |machine| machine.node = Some(node.clone()));
        let serving = self.serve(name, node.clone(), peers, stop.clone());
        tokio::select! {
            biased;
            served = serving => served,
            fatal = shutdown::must_stop(&node) => Err(fatal),
            late = find_late_report(&node) => Err(late),
            () = stop.cancelled() => {
                shutdown::drain(&node, Instant::now() + DRAIN, std::future::ready(())).await;
                Ok(())
            }
        }
    }

    /// The port refuses connections until the server accepts them.
    fn serve_peers(
        &self,
        name: &str,
        node: &Node,
        stop: CancellationToken,
    ) -> JoinHandle<anyhow::Result<()>> {
        let name = name.to_owned();
        let peer_port = stream::once(async move { listen(&name, PEER_PORT).await }).try_flatten();
        tokio::spawn(server::peers(peer_port, node.clone(), self.archives.clone(), stop))
    }

    async fn serve(
        &self,
        name: &str,
        node: Node,
        peers: JoinHandle<anyhow::Result<()>>,
        stop: CancellationToken,
    ) -> anyhow::Result<()> {
        let (_reporter, health) = tonic_health::server::health_reporter();
        let clients = server::clients(
            listen(name, CLIENT_PORT).await?,
            node.clone(),
            self.with(name, |machine| machine.metrics.clone()),
            server::Options {
                kurrentdb: self.has_further_clients.then(Default::default),
                requests: pipeline::Options {
                    request_timeout: Duration::from_secs(5),
                    appends_in_flight_max: 100,
                    condition_work_max: 100_000,
                },
                health: HEALTH,
                data: server::DataOptions {
                    subscription_health_interval: Duration::from_secs(10),
                    retention_interval: Duration::from_secs(1),
                    archives: self.archives.clone(),
                },
            },
            health,
            stop,
        );
        if self.expect.iter().any(|founder| founder == name) {
            let peers: Vec<_> =
                self.expect.iter().map(|founder| format!("{founder}:{PEER_PORT}")).collect();
            let discovery = Arc::new(FixedDiscovery::parse(&peers)?);
            let expect = u32::try_from(self.expect.len())?;
            tokio::spawn(formation::form(node, discovery, expect, None));
        }
        let (peers, clients) = tokio::join!(peers, tokio::spawn(clients));
        peers??;
        clients??;
        std::future::pending().await
    }
}

impl Machine {
    /// Whether the node considers itself the leader.
    pub fn leads(&self) -> bool {
        self.node.as_ref().and_then(Node::member).is_some_and(|member| member.leads())
    }

    /// The term of the node's durable vote; 0: none.
    pub fn term(&self) -> u64 {
        self.node.as_ref().and_then(Node::member).map_or(0, |member| member.log().vote_term())
    }

    /// The index of the next log entry that the node applies.
    pub fn next_index(&self) -> u64 {
        self.node.as_ref().and_then(Node::member).map_or(0, |it| it.applied().borrow().next_index)
    }

    /// `None`: the node has not applied the feature level of holds.
    pub fn next_position_with_holds(&self) -> Option<u64> {
        let member = self.node.as_ref()?.member()?;
        let engine = member.engine().try_read()?;
        (engine.level() >= FeatureLevel::HOLDS).then(|| engine.next_position())
    }

    /// Whether the node is ready.
    pub fn is_ready(&self) -> bool {
        self.node.as_ref().is_some_and(|node| node.ready().is_ok())
    }

    fn options(&self, expect: usize, founders: usize) -> anyhow::Result<node::Options> {
        let seed = self.seed.wrapping_add(self.starts.wrapping_mul(0x9e37_79b9));
        let environment = self.environment(seed);
        let (unsealed_bytes_max, seal_bytes) = self.memory_limits();
        let start_time_us = (environment.clock)();
        Ok(node::Options {
            replica_lag_max: None,
            continuous_backup_url: None,
            soft_deletion: reckon_backup::SoftDeletion::Off,
            promotion_quiet_time: reckon_base::limits::PROMOTION_QUIET_TIME,
            simulated_location: None,
            scrub_interval: SCRUB_INTERVAL,
            name: self.name.clone(),
            pod_uid: String::new(),
            client_address: format!("{}:{CLIENT_PORT}", self.name),
            peer_address: format!("{}:{PEER_PORT}", self.name),
            expect: u32::try_from(expect)?,
            discovery: Arc::new(FixedDiscovery::none()),
            start_time_us,
            security: Security::default(),
            member: member::Options {
                metrics: StorageMetrics::default(),
                checkpoint_message_bytes_max: CHECKPOINT_MESSAGE_BYTES,
                disk: Arc::new(self.disk(seed)?),
                log: log::Options {
                    file_bytes: LOG_FILE_BYTES,
                    // Small, so that replication and apply also read files.
                    cache_bytes: 4 << 10,
                    offload: self.offload(|disk| {
                        disk.log_hangs_until
                            .max(turmoil::sim_elapsed().unwrap_or_default() + disk.log_delay)
                    }),
                    is_copy: self.is_copy,
                    ..log::Options::default()
                },
                // The log below a checkpoint is purged, so that members that were offline need a snapshot installation.
                retain_bytes: 0,
                peer_address: format!("{}:{PEER_PORT}", self.name),
                checkpointer: checkpointer::Options {
                    backup_interval: None,
                    seal_bytes,
                    interval: Duration::from_secs(3),
                },
                fetch_bytes_per_second_max: 64 << 20,
                reclaim_after: Duration::from_secs(4),
                election_timeout_min: Duration::from_millis(500),
                election_timeout_max: Duration::from_secs(1),
                heartbeat_interval: Duration::from_millis(150),
                intake: intake::Options {
                    unsealed_bytes_max,
                    log_file_bytes: LOG_FILE_BYTES,
                    sealed_file_bytes: seal_bytes,
                    disk_margin_bytes: DISK_MARGIN_BYTES,
                },
                proposer: proposer::Options {
                    group_bytes_max: 64 << 10,
                    group_commands_max: 64,
                    groups_in_flight_max: 4,
                },
                level: feature_level::Options {
                    newest: self.newest_level,
                    automatic: true,
                    voters_min: founders,
                },
                environment,
            },
        })
    }

    /// The limit on unsealed bytes, and the number of unsealed bytes at which the node seals.
    fn memory_limits(&self) -> (u64, u64) {
        if !self.small_memory {
            return (u64::MAX, SEAL_BYTES);
        }
        let mut rng = StdRng::seed_from_u64(self.seed ^ 0x3e3);
        (SEAL_BYTES << rng.random_range(0..=3), SEAL_BYTES << rng.random_range(0..=2))
    }

    fn disk(&self, seed: u64) -> io::Result<VolumeDisk<FaultyVolume>> {
        let disk = VolumeDisk::open(self.volume.clone(), seed)?;
        Ok(match self.bug {
            Some(Bug::AckBeforeFsync) => disk.syncing_late(LATE_SYNC),
            _ => disk,
        })
    }

    fn offload(&self, hangs_until: fn(&DiskDelays) -> Duration) -> Offload {
        let disk_delays = Arc::clone(&self.disk_delays);
        Offload::paced(Arc::new(move || disk_delays.lock().random_delay(hangs_until)))
    }

    fn environment(&self, seed: u64) -> Environment {
        let offset = self.clock_offset_us;
        let clock = move || {
            let elapsed = turmoil::sim_elapsed().unwrap_or_default();
            let now_us = EPOCH_SECONDS * 1_000_000 + elapsed.as_micros() as u64;
            now_us.saturating_add_signed(offset)
        };
        let ids = Mutex::new(StdRng::seed_from_u64(seed ^ 0x1d5));
        let secrets = Mutex::new(StdRng::seed_from_u64(seed ^ 0x5ec));
        Environment {
            raft_runtime: None,
            clock: Arc::new(clock),
            new_id: Arc::new(move || {
                let millis = clock() / 1000;
                let random: [u8; 10] = ids.lock().random();
                uuid::Builder::from_unix_timestamp_millis(millis, &random).into_uuid()
            }),
            dial: Arc::new(SimulatedDial::with_losses(&self.name, Arc::clone(&self.losses))),
            offload: self.offload(|disk| disk.files_hang_until),
            memory: Arc::new(ConstantMemory),
            // With the smaller one, all pages are small.
            budget: reckon_base::budget::Budget::new(if seed.is_multiple_of(2) {
                6_000_000
            } else {
                1 << 30
            }),
            keyring: self.keyring.clone(),
            random: Arc::new(move |bytes: &mut [u8]| bytes.fill_with(|| secrets.lock().random())),
        }
    }
}

/// A random id from this generator.
pub fn random_id(rng: &mut StdRng) -> Uuid {
    uuid::Builder::from_random_bytes(rng.random()).into_uuid()
}
