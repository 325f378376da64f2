//! All settings of a node, as one typed tree.
//!
//! Defaults are overridden by a YAML file, the file by `RECKON_*` variables, and the variables by flags. The
//! names of the variables, the JSON Schema, the limits and the reference in `docs/configuration.md` are derived
//! from the types below: a new field needs no other definition.
//!
//! The text of a field is its entry in the reference. For a section, the reference shows the text of the
//! field in [`Config`].
//!
//! This module does not depend on the modules that use the settings.

mod args;
mod checks;
pub mod discovery;
mod environment;
mod layers;
mod reference;

use std::net::{Ipv4Addr, SocketAddr, SocketAddrV4};
use std::path::PathBuf;

pub use args::ConfigArgs;
pub use layers::{ConfigError, Problem};
use reckon_api::everywhere;
use reckon_base::limits;
use reckon_base::memory::CGROUP;
use reckon_net::discovery::PeerAddress;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The default port for clients.
const CLIENT_PORT: u16 = 7430;
/// The default port for the other nodes.
const PEER_PORT: u16 = 7431;
/// The default port for metrics and probes.
const HTTP_PORT: u16 = 7432;
/// The default multicast group of discovery, from the range that stays within an organisation (RFC 2365).
const MULTICAST_GROUP: Ipv4Addr = Ipv4Addr::new(239, 255, 0, 1);
/// The default port of the multicast group.
const MULTICAST_PORT: u16 = 45892;

const KIB: u64 = 1024;
const MIB: u64 = 1024 * KIB;
const GIB: u64 = 1024 * MIB;

/// The configuration of a node.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Config {
    /// The node's names and its data folder.
    pub node: NodeConfig,
    /// The addresses the node listens on, as `ip:port`. Port 0: the system chooses a free port. `[::]`
    /// accepts IPv6 and IPv4 connections, also on systems without IPv6.
    pub listen: ListenConfig,
    /// The addresses at which clients and other nodes reach this node, as `host:port`.
    pub advertise: AdvertiseConfig,
    /// The protocols of other stores on the client port.
    pub protocols: ProtocolsConfig,
    /// TLS and the rights of callers; see `security.md`.
    pub security: SecurityConfig,
    /// The master keys of encrypted streams; see `erasure.md`.
    pub encryption: EncryptionConfig,
    /// How the first nodes form a store.
    pub formation: FormationConfig,
    /// The settings of a node with `formation.mode` `replica`; see `read-replicas.md`.
    pub replica: ReplicaConfig,
    /// How the node finds the other nodes of its store.
    pub discovery: DiscoveryConfig,
    /// The timing of elections. Use the same values on all nodes of a store.
    pub raft: RaftConfig,
    /// The files and the cache of the Raft log.
    pub log: LogConfig,
    /// Sealed files: immutable files that hold the events and their indexes.
    pub storage: StorageConfig,
    /// The continuous backup; see `continuous-backup.md`.
    pub backup: BackupConfig,
    /// The object store for archived events; see `archives.md`.
    pub archive: ArchiveConfig,
    /// The load that the node accepts. Requests beyond a limit are refused with a reason code.
    pub limits: LimitsConfig,
    /// The monitoring of subscriptions.
    pub subscriptions: SubscriptionsConfig,
    /// How members probe and compare each other, and when a node is short of memory. These settings can be changed
    /// while the node runs; see `health.md`.
    pub health: HealthConfig,
    /// How the store changes to a new version.
    pub updates: UpdatesConfig,
    /// The log of the node, written to standard error.
    pub logging: LoggingConfig,
    /// Changes of the log level and of the export by OTLP while the node runs; see `telemetry.md`.
    pub monitoring: MonitoringConfig,
    /// How the node stops.
    pub shutdown: ShutdownConfig,
}

/// The node's names and its data folder.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct NodeConfig {
    /// The name of the node. Empty: the host name.
    pub name: String,
    /// The UID of the node's pod. The operator compares it with the UID of the pod that it intends to reach.
    /// Empty outside Kubernetes.
    pub pod_uid: String,
    /// The folder for all data of the node. The node creates it if it does not exist.
    pub data_dir: PathBuf,
    /// The folder of the node's control group, from which the node reads its memory limit and usage. The default is
    /// right in a container. For a service of systemd, use the folder of its unit, such as
    /// `/sys/fs/cgroup/system.slice/reckon.service`.
    pub cgroup_dir: PathBuf,
    /// The display name of the store: the label `store` of every metric. In discovery mode `multicast`, nodes
    /// ignore the messages of stores with another name.
    #[schemars(length(min = 1, max = 253))]
    pub store_name: String,
}

impl Default for NodeConfig {
    fn default() -> Self {
        Self {
            name: String::new(),
            pod_uid: String::new(),
            data_dir: PathBuf::from("/data"),
            cgroup_dir: PathBuf::from(CGROUP),
            store_name: "reckon".to_owned(),
        }
    }
}

/// The addresses the node listens on.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct ListenConfig {
    /// For clients: gRPC, with health and reflection.
    pub client: SocketAddr,
    /// For the other nodes of the store: gRPC.
    pub peer: SocketAddr,
    /// For metrics and probes: HTTP.
    pub http: SocketAddr,
}

impl Default for ListenConfig {
    fn default() -> Self {
        Self {
            client: everywhere(CLIENT_PORT),
            peer: everywhere(PEER_PORT),
            http: everywhere(HTTP_PORT),
        }
    }
}

/// The addresses at which clients and other nodes reach this node.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct AdvertiseConfig {
    /// The address for clients. Empty: `listen.client`, with `node.name` as the host if the node listens on
    /// all addresses (`0.0.0.0` or `[::]`).
    pub client: String,
    /// The address for the other nodes. Empty: `listen.peer`, with `node.name` as the host if the node
    /// listens on all addresses (`0.0.0.0` or `[::]`).
    pub peer: String,
}

/// TLS and the rights of callers.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct SecurityConfig {
    /// The folder with `access.yaml`, the authorities and the node's certificate. Empty:
    /// `/var/run/reckon/security` if it exists. Without a folder, the node uses plain text and accepts all calls.
    pub dir: PathBuf,
    /// Lets a node without a security folder listen on addresses other than loopback.
    pub insecure: bool,
    /// The time between two reads of the folder, in milliseconds. Changed files take effect without a restart.
    #[schemars(range(min = 10, max = 600_000))]
    pub reload_interval_ms: u64,
}

impl Default for SecurityConfig {
    fn default() -> Self {
        Self { dir: PathBuf::new(), insecure: false, reload_interval_ms: 2_000 }
    }
}

/// The master keys of encrypted streams.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct EncryptionConfig {
    /// The folder with one file for each master key. Changed files take effect without a restart. Empty:
    /// `/var/run/reckon/master-keys` if it exists. Without a folder, no stream can be encrypted.
    pub master_keys_dir: PathBuf,
}

/// What forms a store from empty nodes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum FormationMode {
    /// The operator, or an administrator by hand. The node waits until it is initialised or added.
    #[default]
    Operator,
    /// The nodes themselves, once `formation.expect` of them have found each other.
    Expect,
    /// The node joins an existing store as a read replica.
    Replica,
}

/// How the first nodes form a store.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct FormationConfig {
    /// `operator`: the operator or an administrator forms the store. `expect`: the nodes form it themselves,
    /// once `formation.expect` of them have found each other. `replica`: the node joins the store that discovery
    /// finds, as a read replica.
    pub mode: FormationMode,
    /// The number of nodes that form the store in mode `expect`: 1, 3, 5 or 7. 0: not set.
    #[schemars(range(max = 7))]
    pub expect: u32,
    /// The id of a store that is formed in mode `expect`, a UUID. Absent: a random UUID. In mode `replica`: the
    /// store to join, if discovery may find several.
    #[schemars(length(min = 1))]
    pub cluster_id: Option<String>,
}

/// The settings of a read replica.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct ReplicaConfig {
    /// The longest time by which a read replica may be behind the leader, in milliseconds. Beyond it, the node is
    /// not ready and refuses requests for events.
    #[schemars(range(min = 2_000, max = 86_400_000))]
    pub lag_ms_max: u64,
}

impl Default for ReplicaConfig {
    fn default() -> Self {
        Self { lag_ms_max: 30_000 }
    }
}

/// How a node finds the other nodes of its store.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum DiscoveryMode {
    /// No discovery: the operator or an administrator adds the nodes.
    #[default]
    None,
    /// By the DNS records of a headless Service.
    Dns,
    /// By a list of addresses in the configuration.
    Static,
    /// By messages that the nodes of one network send to a multicast group.
    Multicast,
}

/// How the node finds the other nodes of its store.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct DiscoveryConfig {
    /// `none`: no discovery. `dns`: by the DNS records of a headless Service. `static`: by the list
    /// `discovery.static`. `multicast`: by messages to a multicast group.
    pub mode: DiscoveryMode,
    /// The DNS names for mode `dns`.
    pub dns: DnsConfig,
    /// The group, interface and secret for mode `multicast`.
    pub multicast: MulticastConfig,
    /// The peer addresses of all nodes for mode `static`, as `host:port`. The list includes this node.
    #[serde(rename = "static")]
    pub fixed: Vec<String>,
}

/// The DNS names for mode `dns`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct DnsConfig {
    /// The DNS name of the headless Service. A name without a final dot is also tried in the search domains.
    pub service: String,
    /// The name of the peer port in the Service, for SRV records. Without SRV records the node uses the
    /// addresses of the Service with the port of `listen.peer`.
    #[schemars(length(min = 1, max = 15))]
    pub port_name: String,
}

impl Default for DnsConfig {
    fn default() -> Self {
        Self { service: String::new(), port_name: "peer".to_owned() }
    }
}

/// The group, interface and secret for mode `multicast`. Use the same group and secret on all nodes of a
/// store.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct MulticastConfig {
    /// The multicast group, as `ip:port` with an IPv4 address. Use the same group on all nodes of a store.
    pub group: SocketAddrV4,
    /// The IPv4 address of the network interface that sends and receives the messages. `0.0.0.0`: the system
    /// chooses the interface.
    pub interface: Ipv4Addr,
    /// The number of networks that a message can pass. 1: only the local network. Each router on the way
    /// reduces the number by 1.
    #[schemars(range(min = 1, max = 255))]
    pub ttl: u8,
    /// The file with the secret that all nodes of the store share, 16 to 4096 bytes. Empty: the node reads
    /// the secret from the variable `RECKON_DISCOVERY_SECRET`. White space before and after the secret is
    /// ignored. The node never prints the secret.
    pub secret_file: PathBuf,
}

impl Default for MulticastConfig {
    fn default() -> Self {
        Self {
            group: SocketAddrV4::new(MULTICAST_GROUP, MULTICAST_PORT),
            interface: Ipv4Addr::UNSPECIFIED,
            ttl: 1,
            secret_file: PathBuf::new(),
        }
    }
}

/// The timing of elections. Use the same values on all nodes of a store.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct RaftConfig {
    /// The shortest election timeout, in milliseconds. A follower that receives nothing from the leader for
    /// its election timeout becomes a candidate.
    #[schemars(range(min = 100, max = 60_000))]
    pub election_timeout_ms_min: u64,
    /// The longest election timeout, in milliseconds. Each follower uses a random time between the shortest
    /// and the longest.
    #[schemars(range(min = 100, max = 60_000))]
    pub election_timeout_ms_max: u64,
    /// The time between two heartbeats of the leader, in milliseconds. At most a third of
    /// `raft.election_timeout_ms_min`, so that one lost heartbeat does not cause an election.
    #[schemars(range(min = 10, max = 10_000))]
    pub heartbeat_ms: u64,
}

impl Default for RaftConfig {
    fn default() -> Self {
        Self { election_timeout_ms_min: 500, election_timeout_ms_max: 1000, heartbeat_ms: 150 }
    }
}

/// The files and the cache of the Raft log.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct LogConfig {
    /// The size of one log file, in bytes. The node reserves the space when it creates the file. On a small
    /// disk the node uses less: a sixteenth of the disk, but at least 16 MiB.
    #[schemars(range(min = 16 * MIB, max = GIB))]
    pub file_bytes: u64,
    /// Memory for the newest log entries, in bytes. Replication and apply read entries from it. Entries that
    /// are not yet on disk or not yet applied stay in memory beyond this size. The node uses at most an
    /// eighth of its memory limit.
    #[schemars(range(min = MIB, max = 16 * GIB))]
    pub cache_bytes: u64,
    /// Log entries that are kept although the last checkpoint covers them, in bytes. A member that lacks less
    /// than this catches up from the log; a member that lacks more installs a checkpoint. No such entries are
    /// kept while the disk is full.
    #[schemars(range(max = 1024 * GIB))]
    pub retain_bytes: u64,
}

impl Default for LogConfig {
    fn default() -> Self {
        Self { file_bytes: 64 * MIB, cache_bytes: 64 * MIB, retain_bytes: 128 * MIB }
    }
}

/// Sealed files: immutable files that hold the events and their indexes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct StorageConfig {
    /// The leader seals applied events into files when the events and their indexes take more memory than
    /// this, in bytes. Must not exceed `limits.unsealed_bytes_max`; the default is reduced to half of that if
    /// necessary. The node uses at most an eighth of its memory limit, and less on a small disk, as for
    /// `log.file_bytes`. Events are sealed earlier while the disk is short of free space.
    #[schemars(range(min = 64 * KIB, max = GIB))]
    pub seal_bytes: u64,
    /// The longest time until applied events are sealed, in milliseconds. A node that restarts applies the
    /// log entries after the last seal again.
    #[schemars(range(min = 1000, max = 86_400_000))]
    pub checkpoint_interval_ms: u64,
    /// The block cache: blocks, filters and indexes of sealed files, in bytes. The node uses at most an eighth of
    /// its memory limit.
    #[schemars(range(min = MIB, max = 1024 * GIB))]
    pub cache_bytes: u64,
    /// The highest rate at which a member fetches sealed files from another member, in bytes per second. It
    /// leaves most of the leader's disk and network to clients. The same rate limits copies to and from a
    /// backup.
    #[schemars(range(min = MIB, max = 1024 * GIB))]
    pub fetch_bytes_per_second_max: u64,
    /// The longest time that removed events take disk space in sealed files, in milliseconds. Files of which less
    /// than a fifth is removed are rewritten after 512 times as long. The space is reclaimed earlier while the
    /// disk is short of free space, and at once when it is full. Set the same value on all members, so that their
    /// files are equal.
    #[schemars(range(min = 1000, max = 31_536_000_000_u64))]
    pub reclaim_after_ms: u64,
    /// The time between two passes in which the leader applies the retention rules, in milliseconds.
    #[schemars(range(min = 1000, max = 86_400_000))]
    pub retention_interval_ms: u64,
    /// The time within which the node reads all its sealed files to find damage, in milliseconds. A pass begins after
    /// each start, and then twice in this time. It reads at least 2 MiB per second.
    #[schemars(range(min = 1000, max = 31_536_000_000_u64))]
    pub scrub_interval_ms: u64,
    /// Reads use the intact blocks of a damaged index of release 0.2.4 or older. They cannot detect a block of another
    /// file then, so retention is off. Set it only to export the last copy of a store.
    pub salvage_older_indexes: bool,
}

impl Default for StorageConfig {
    fn default() -> Self {
        Self {
            seal_bytes: 64 * MIB,
            checkpoint_interval_ms: 60_000,
            cache_bytes: 192 * MIB,
            fetch_bytes_per_second_max: 32 * MIB,
            reclaim_after_ms: 3_600_000,
            retention_interval_ms: 600_000,
            scrub_interval_ms: 604_800_000,
            salvage_older_indexes: false,
        }
    }
}

/// The load that the node accepts. Requests beyond a limit are refused with a reason code; no queue grows
/// without bound.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct LimitsConfig {
    /// The deadline of a request that sets none itself, or of each step of its scan, in milliseconds.
    #[schemars(range(min = 100, max = 600_000))]
    pub request_timeout_ms: u64,
    /// The highest number of appends that the node executes at once. Further appends are refused.
    #[schemars(range(min = 1, max = 1_000_000))]
    pub appends_in_flight_max: usize,
    /// Memory for the reads, answers and large requests of clients, in bytes. 0: three eighths of the node's memory limit.
    #[schemars(range(min = 0, max = 1024 * GIB))]
    pub budget_bytes: u64,
    /// Memory for applied events that are not sealed yet, in bytes. The node uses at most a quarter of its
    /// memory limit. When this memory is full, appends are refused until events are sealed.
    #[schemars(range(min = 16 * MIB, max = 1024 * GIB))]
    pub unsealed_bytes_max: u64,
    /// The highest size of a group of commands, in bytes. The commands of a group share one log entry and one
    /// disk sync. A larger command forms a group of its own.
    #[schemars(range(min = 4 * KIB, max = 8 * MIB))]
    pub group_bytes_max: usize,
    /// The highest number of commands in a group.
    #[schemars(range(min = 1, max = 65_536))]
    pub group_commands_max: usize,
    /// The highest number of groups that Raft replicates at once. At this limit, new commands wait and form
    /// the next group together. A higher limit makes smaller groups, and each group costs several thread
    /// switches on every member.
    #[schemars(range(min = 1, max = 1024))]
    pub groups_in_flight_max: usize,
    /// Index entries and records that the leader reads to check one append condition. An append whose condition needs more is
    /// refused.
    #[schemars(range(min = 1000, max = 1_000_000_000))]
    pub condition_work_max: usize,
}

impl Default for LimitsConfig {
    fn default() -> Self {
        Self {
            request_timeout_ms: 5000,
            appends_in_flight_max: 4096,
            budget_bytes: 0,
            unsealed_bytes_max: GIB,
            group_bytes_max: (512 * KIB) as usize,
            group_commands_max: 1024,
            groups_in_flight_max: 2,
            condition_work_max: 2_000_000,
        }
    }
}

/// The monitoring of subscriptions.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct SubscriptionsConfig {
    /// How often the leader checks the health of every subscription, in milliseconds. The check updates
    /// metrics and writes to the log; it does not change a subscription.
    #[schemars(range(min = 1_000, max = 86_400_000))]
    pub health_interval_ms: u64,
}

impl Default for SubscriptionsConfig {
    fn default() -> Self {
        Self { health_interval_ms: 60_000 }
    }
}

/// How members are probed.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum ProbeType {
    /// A TCP connection to the member's peer port.
    Ping,
    /// A call that the member's process answers.
    #[default]
    Rpc,
    /// A call for which the member reads an event through its state machine.
    #[serde(alias = "deep")]
    Store,
}

/// How members probe and compare each other, and when a node is short of memory. These settings can be
/// changed while the node runs; see `health.md`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct HealthConfig {
    /// The time between two probes of a member, in milliseconds.
    #[schemars(range(min = limits::PROBE_INTERVAL_MS_MIN, max = limits::PROBE_INTERVAL_MS_MAX))]
    pub probe_interval_ms: u64,
    /// The time after which a probe fails, in milliseconds. A probe that takes longer than
    /// `health.probe_interval_ms` delays the next one.
    #[schemars(range(min = limits::PROBE_TIMEOUT_MS_MIN, max = limits::PROBE_TIMEOUT_MS_MAX))]
    pub probe_timeout_ms: u64,
    /// The number of failed probes in a row after which a member counts as failed.
    #[schemars(range(min = limits::PROBE_FAILURES_MIN, max = limits::PROBE_FAILURES_MAX))]
    pub probe_failures: u32,
    /// `ping`: a TCP connection to the peer port. `rpc`: a call that the process answers. `store` or `deep`:
    /// a call for which the member reads an event.
    pub probe_type: ProbeType,
    /// The time between two consistency checks, which compare the state of all members, in milliseconds.
    #[schemars(range(min = limits::CONSISTENCY_INTERVAL_MS_MIN, max = limits::CONSISTENCY_INTERVAL_MS_MAX))]
    pub consistency_interval_ms: u64,
    /// The time between two checks of the memory usage, in milliseconds. From half of
    /// `health.memory_elevated_percent` on, the node checks it ten times as often.
    #[schemars(range(min = limits::MEMORY_INTERVAL_MS_MIN, max = limits::MEMORY_INTERVAL_MS_MAX))]
    pub memory_interval_ms: u64,
    /// The memory level is `elevated` from this part of the node's memory limit on, in percent. The node then
    /// uses smaller caches and seals events earlier.
    #[schemars(range(min = limits::MEMORY_ELEVATED_PERCENT_MIN, max = limits::MEMORY_ELEVATED_PERCENT_MAX))]
    pub memory_elevated_percent: u32,
    /// The memory level is `critical` from this part of the node's memory limit on, in percent. The node then
    /// also pauses background work, and slows down or refuses appends. Must be more than
    /// `health.memory_elevated_percent`.
    #[schemars(range(min = limits::MEMORY_CRITICAL_PERCENT_MIN, max = limits::MEMORY_CRITICAL_PERCENT_MAX))]
    pub memory_critical_percent: u32,
}

impl Default for HealthConfig {
    fn default() -> Self {
        Self {
            probe_interval_ms: 2_000,
            probe_timeout_ms: 1_000,
            probe_failures: 3,
            probe_type: ProbeType::default(),
            consistency_interval_ms: 5_000,
            memory_interval_ms: 10_000,
            memory_elevated_percent: 70,
            memory_critical_percent: 85,
        }
    }
}

/// How the store changes to a new version.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct UpdatesConfig {
    /// `false`: the leader raises the feature level once all members support the next one. `true`: the leader
    /// does not raise it. Until the level is raised, members can go back to the previous version. If the
    /// operator manages the store, this setting has no effect: set `spec.updates.holdFeatureLevel` instead.
    pub hold_feature_level: bool,
}

/// The protocols of other stores.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct ProtocolsConfig {
    /// Whether the node serves the clients of KurrentDB; see `kurrentdb.md`. Use the same value on all nodes of a store.
    pub kurrentdb: bool,
    /// A further port like the client port, which the node uses if it is free. These clients expect 2113. 0: none.
    pub kurrentdb_port: u16,
    /// The address that these clients discover, as `host:port`. Empty: the address that the client has used. Set it if a
    /// proxy rewrites that address.
    pub kurrentdb_address: String,
    /// Whether a catch-up subscription of `$all` skips the events that were removed before it got them. Otherwise it fails.
    pub kurrentdb_accept_incomplete: bool,
}

/// Backups.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct BackupConfig {
    /// The location to which the leader uploads each seal, such as `s3://bucket/prefix`; the credentials come from the
    /// environment. Use the same value on all voters. All of them must share a `file://` folder. Empty: none.
    pub continuous_url: String,
    /// The longest time between a change and its seal, in milliseconds. A disaster loses this time and that of the
    /// upload.
    #[schemars(range(min = 100, max = 60_000))]
    pub continuous_interval_ms: u64,
    /// Whether a backup location at Google or Azure may have soft deletion, which keeps erased keys and which a node
    /// cannot detect. Set it to false if no such location has it.
    pub soft_deletion: bool,
}

impl Default for BackupConfig {
    fn default() -> Self {
        Self { continuous_url: String::new(), continuous_interval_ms: 5_000, soft_deletion: true }
    }
}

/// The object store for archived events.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct ArchiveConfig {
    /// A URL like those of backups, such as `s3://bucket/prefix`; the credentials come from the environment. Use the
    /// same value on all nodes of a store. All of them must share a `file://` folder. Empty: no event is archived.
    pub url: String,
}

/// The format of log lines.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum LogFormat {
    /// Plain text.
    #[default]
    Text,
    /// One JSON object per line.
    Json,
}

/// The log of the node, written to standard error.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct LoggingConfig {
    /// The lowest level that is logged: `error`, `warn`, `info`, `debug` or `trace`. A level can be set per
    /// module, as in `info,reckon_node::raft=debug`. In a release build, `trace` shows the same as `debug`.
    pub level: String,
    /// `text`: plain text. `json`: one JSON object per line.
    pub format: LogFormat,
}

impl Default for LoggingConfig {
    fn default() -> Self {
        Self { level: "info".to_owned(), format: LogFormat::Text }
    }
}

/// The settings that change while the node runs.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct MonitoringConfig {
    /// A YAML file with `logLevel` and `otlp`, which may be created, changed and removed at any time. Empty:
    /// `/etc/reckon/monitoring.yaml`.
    pub file: PathBuf,
}

/// How the node stops.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct ShutdownConfig {
    /// The time that running requests have to finish after SIGTERM, in milliseconds. Set the pod's
    /// termination grace period to a longer time: Kubernetes kills the pod when it ends.
    #[schemars(range(max = 600_000))]
    pub drain_ms: u64,
}

impl Default for ShutdownConfig {
    fn default() -> Self {
        Self { drain_ms: 10_000 }
    }
}

impl Config {
    /// The address at which clients reach this node, as `host:port`.
    pub fn advertised_client(&self) -> String {
        self.advertised(&self.advertise.client, self.listen.client)
    }

    /// The address at which the other nodes reach this node, as `host:port`.
    pub fn advertised_peer(&self) -> String {
        self.advertised(&self.advertise.peer, self.listen.peer)
    }

    fn advertised(&self, stated: &str, listen: SocketAddr) -> String {
        if !stated.is_empty() {
            stated.to_owned()
        } else if listen.ip().is_unspecified() {
            PeerAddress::new(self.node.name.as_str(), listen.port()).to_string()
        } else {
            listen.to_string()
        }
    }

    /// Returns the effective values as YAML. Loading this YAML gives the same configuration.
    pub fn dump(&self) -> Result<String, ConfigError> {
        serde_saphyr::to_string(self).map_err(|source| ConfigError::Dump(source.to_string()))
    }
}

#[cfg(test)]
mod tests;
