//! The Prometheus metrics of a node.
//!
//! Each metric has the constant label `store`. All label values come from closed sets: never a stream id, never text
//! that a client sent. The reference page `docs/metrics.md` is generated from the definitions below.
//!
//! This module does not depend on the components that it measures, except for a few types. They call its handle,
//! [`Metrics`].

mod aggregates;
mod archives;
mod backups;
mod changes;
mod connections;
mod definition;
mod discovery;
mod health;
mod imports;
mod keys;
mod links;
mod memory;
mod multiplexer;
mod observed;
mod process;
mod scavenges;
mod schemas;
mod security;
mod snapshots;
mod storage;
mod subscriptions;
mod upcasts;

use std::collections::HashMap;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

pub use aggregates::AggregateMetrics;
pub use archives::ArchiveMetrics;
pub use backups::BackupMetrics;
pub use changes::ChangeMetrics;
pub use connections::ConnectionMetrics;
use definition::{Definition, Family};
pub use discovery::{DiscoveryMetrics, Ignored};
pub use health::HealthMetrics;
pub use imports::ImportMetrics;
pub use keys::KeyMetrics;
pub use links::LinkMetrics;
pub use memory::MemoryMetrics;
pub use multiplexer::MultiplexerMetrics;
pub use observed::{AppendObserved, ReadConsistency, ReadKind, ReadObserved};
use parking_lot::Mutex;
use prometheus::core::{AtomicU64, GenericGauge, GenericGaugeVec};
use prometheus::{
    Gauge, Histogram, HistogramVec, IntCounter, IntCounterVec, Registry, TextEncoder,
};
use reckon_api::{Reason, v1};
pub use scavenges::{ScavengeCause, ScavengeMetrics, Tally};
pub use schemas::SchemaMetrics;
pub use security::SecurityMetrics;
pub use snapshots::{SnapshotMetrics, SnapshotObserved, SnapshotOperation};
pub use storage::StorageMetrics;
pub use subscriptions::{Counters, FollowerObserved, SubscriptionMetrics, SubscriptionsView};
use tonic::{Code, Status};
pub use upcasts::UpcastMetrics;

use crate::opaque::Opaque;

const BUILD_INFO: Definition = Definition::gauge(
    "reckon_build_info",
    &["version"],
    "Always 1; the label version is the version of Reckon that runs",
);
const START_TIME: Definition = Definition::gauge(
    "reckon_start_time_seconds",
    &[],
    "Time at which the process started, in seconds since 1970-01-01 UTC",
);
const STORE_INFO: Definition = Definition::gauge(
    "reckon_store_info",
    &["cluster_id", "node_id"],
    "Always 1, present once the node belongs to a store; cluster_id identifies the store, node_id this node in it",
);
const APPENDS_IN_FLIGHT: Definition =
    Definition::gauge("reckon_appends_in_flight", &[], "Appends that the node is processing");
const APPEND_DURATION: Definition = Definition::histogram(
    "reckon_append_duration_seconds",
    &["outcome"],
    REQUEST_SECONDS_MIN,
    "Time from the arrival of an append to its answer; outcome is ok, refused (an error that the client caused), \
     failed (an error on the side of the store) or cancelled (the client ended the call)",
);
const APPEND_EVENTS: Definition =
    Definition::counter("reckon_append_events_total", &[], "Events of successful appends");
const APPEND_BYTES: Definition = Definition::counter(
    "reckon_append_bytes_total",
    &[],
    "Bytes of data and metadata of the events of successful appends",
);
const APPEND_FAILURES: Definition = Definition::counter(
    "reckon_append_failures_total",
    &["reason"],
    "Appends that ended with an error, by reason code; OTHER is an error without a reason code",
);
const READS_IN_FLIGHT: Definition = Definition::gauge(
    "reckon_reads_in_flight",
    &["kind"],
    "Reads that the node is processing, by kind",
);
const READ_DURATION: Definition = Definition::histogram(
    "reckon_read_duration_seconds",
    &["kind", "consistency", "outcome"],
    REQUEST_SECONDS_MIN,
    "Time from the arrival of a read to the end of its answer; consistency is linearizable, stale or at_least (a \
     position that the answer must include); outcome as for appends",
);
const READ_EVENTS: Definition = Definition::counter(
    "reckon_read_events_total",
    &["kind"],
    "Events that reads returned, by kind of read",
);
const READ_FAILURES: Definition = Definition::counter(
    "reckon_read_failures_total",
    &["kind", "reason"],
    "Reads that ended with an error, by kind and reason code; OTHER is an error without a reason code",
);
const REFUSALS: Definition = Definition::counter(
    "reckon_refusals_total",
    &["reason"],
    "Requests that the node refused to protect itself, by reason code: too many requests, or too little memory or disk \
     space",
);
const RAFT_TERM: Definition = Definition::gauge("reckon_raft_term", &[], "The current Raft term");
const RAFT_ROLE: Definition = Definition::gauge(
    "reckon_raft_role",
    &["role"],
    "1 for the node's Raft role (leader, follower, candidate or learner), 0 for the other roles",
);
const RAFT_COMMIT: Definition = Definition::gauge(
    "reckon_raft_commit_index",
    &[],
    "The highest committed log index on this node",
);
const RAFT_APPLIED: Definition = Definition::gauge(
    "reckon_raft_applied_index",
    &[],
    "The highest log index that this node has applied to its state",
);
const RAFT_LEADER_CHANGES: Definition = Definition::counter(
    "reckon_raft_leader_changes_total",
    &[],
    "Leader changes that this node observed; the first leader after the start counts as one",
);
const MEMBERS: Definition = Definition::gauge(
    "reckon_members",
    &["role"],
    "Members of the store by role (voter or learner, which includes read replicas), according to this node's membership",
);
const STALLED: Definition = Definition::gauge(
    "reckon_member_stalled",
    &[],
    "1 while this member cannot advance: it is cut off or removed, the store has no quorum, or its disk hangs",
);
const REPLICA_LAG: Definition = Definition::gauge(
    "reckon_read_replica_lag_seconds",
    &[],
    "The most time by which this read replica is behind the leader; +Inf until it has caught up, and 0 on other nodes",
);
const LOG_FSYNC_DURATION: Definition = Definition::histogram(
    "reckon_log_fsync_duration_seconds",
    &[],
    FSYNC_SECONDS_MIN,
    "Duration of one fsync of the log",
);
const LOG_BYTES: Definition =
    Definition::gauge("reckon_log_bytes", &[], "Size of the log files on disk, in bytes");
const DISK_BYTES: Definition = Definition::gauge(
    "reckon_disk_bytes",
    &[],
    "Size of the file system that holds the log, in bytes; 0 until it is first measured",
);
const DISK_AVAILABLE_BYTES: Definition = Definition::gauge(
    "reckon_disk_available_bytes",
    &[],
    "Free space on the file system that holds the log, in bytes; 0 until it is first measured",
);
const OVERLAY_BYTES: Definition = Definition::gauge(
    "reckon_overlay_bytes",
    &[],
    "Bytes of applied events that are in memory because they are not sealed yet",
);
const TASK_RESTARTS: Definition = Definition::counter(
    "reckon_task_restarts_total",
    &["task"],
    "Restarts of background tasks after a failure, by task",
);

/// All metrics in the order of the reference, except those of the submodules.
const ALL: &[&Definition] = &[
    &BUILD_INFO,
    &START_TIME,
    &STORE_INFO,
    &APPENDS_IN_FLIGHT,
    &APPEND_DURATION,
    &APPEND_EVENTS,
    &APPEND_BYTES,
    &APPEND_FAILURES,
    &READS_IN_FLIGHT,
    &READ_DURATION,
    &READ_EVENTS,
    &READ_FAILURES,
    &REFUSALS,
    &RAFT_TERM,
    &RAFT_ROLE,
    &RAFT_COMMIT,
    &RAFT_APPLIED,
    &RAFT_LEADER_CHANGES,
    &MEMBERS,
    &STALLED,
    &REPLICA_LAG,
    &LOG_FSYNC_DURATION,
    &LOG_BYTES,
    &DISK_BYTES,
    &DISK_AVAILABLE_BYTES,
    &OVERLAY_BYTES,
    &TASK_RESTARTS,
];

/// The label that every metric has.
const STORE_LABEL: &str = "store";

/// Value of the label `reason` for an error without a reason code of Reckon.
const NO_REASON: &str = "OTHER";

/// The role of a node in Raft.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RaftRole {
    /// Takes the writes.
    Leader,
    /// Votes and follows a leader.
    Follower,
    /// Asks for votes to become the leader.
    Candidate,
    /// Follows a leader and does not vote.
    Learner,
}

impl RaftRole {
    const ALL: [Self; 4] = [Self::Leader, Self::Follower, Self::Candidate, Self::Learner];

    const fn label(self) -> &'static str {
        match self {
            Self::Leader => "leader",
            Self::Follower => "follower",
            Self::Candidate => "candidate",
            Self::Learner => "learner",
        }
    }
}

/// The state of Raft on this node at one moment.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RaftView {
    /// The current term.
    pub term: u64,
    /// The role of this node in the term.
    pub role: RaftRole,
    /// The leader's node id, if one is known.
    pub leader: Option<u64>,
    /// The highest log index known to be committed.
    pub commit_index: u64,
    /// The highest log index that is applied.
    pub applied_index: u64,
    /// The number of voters.
    pub voters: usize,
    /// The number of learners.
    pub learners: usize,
}

/// The handle through which components update the metrics. Cheap to clone; clones share the same metrics.
#[derive(Debug, Clone)]
pub struct Metrics(Opaque<Inner>);

/// A whole number that goes up and down.
pub type Gauge64 = GenericGauge<AtomicU64>;
type CounterFamily<const N: usize> = Family<IntCounterVec, N>;
type GaugeFamily<const N: usize> = Family<GenericGaugeVec<AtomicU64>, N>;
type HistogramFamily<const N: usize> = Family<HistogramVec, N>;

#[derive(Debug)]
struct Inner {
    registry: Registry,
    store_name: String,
    store_info: GenericGaugeVec<AtomicU64>,
    appends_in_flight: Gauge64,
    append_duration: HistogramFamily<1>,
    /// The histogram of successful appends, kept here because the lookup by label costs more than the observation.
    append_duration_ok: Histogram,
    append_events: IntCounter,
    append_bytes: IntCounter,
    append_failures: CounterFamily<1>,
    reads_in_flight: GaugeFamily<1>,
    read_duration: HistogramFamily<3>,
    read_events: CounterFamily<1>,
    read_failures: CounterFamily<2>,
    refusals: CounterFamily<1>,
    raft_term: Gauge64,
    raft_role: GaugeFamily<1>,
    raft_commit: Gauge64,
    raft_applied: Gauge64,
    raft_leader_changes: IntCounter,
    last_leader: Mutex<Option<u64>>,
    members: GaugeFamily<1>,
    log_fsync_duration: Histogram,
    log_bytes: Gauge64,
    disk_bytes: Gauge64,
    disk_available_bytes: Gauge64,
    overlay_bytes: Gauge64,
    task_restarts: CounterFamily<1>,
    aggregates: AggregateMetrics,
    backups: BackupMetrics,
    changes: ChangeMetrics,
    storage: StorageMetrics,
    stalled: Gauge,
    replica_lag: Gauge,
    upcasts: UpcastMetrics,
    multiplexer: MultiplexerMetrics,
    connections: ConnectionMetrics,
    discovery: DiscoveryMetrics,
    imports: ImportMetrics,
    health: HealthMetrics,
    keys: KeyMetrics,
    links: LinkMetrics,
    memory: MemoryMetrics,
    archives: ArchiveMetrics,
    schemas: SchemaMetrics,
    scavenges: ScavengeMetrics,
    security: SecurityMetrics,
    snapshots: SnapshotMetrics,
    subscriptions: SubscriptionMetrics,
}

impl Metrics {
    /// Metrics of a node of the store with this name, all at zero. Sets the start time of the process to the current
    /// time.
    pub fn new(store: &str) -> Self {
        let labels = HashMap::from([(STORE_LABEL.to_owned(), store.to_owned())]);
        let registry =
            Registry::new_custom(None, Some(labels)).expect("only a prefix can be invalid");

        let build: GaugeFamily<1> = BUILD_INFO.register(&registry);
        build.with([env!("CARGO_PKG_VERSION")]).set(1);
        let started: Gauge = START_TIME.register(&registry);
        let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        started.set(since.as_secs_f64());
        process::register(&registry);

        let append_duration: HistogramFamily<1> = APPEND_DURATION.register(&registry);
        let inner = Inner {
            store_name: store.to_owned(),
            store_info: STORE_INFO.register(&registry),
            appends_in_flight: APPENDS_IN_FLIGHT.register(&registry),
            append_duration_ok: append_duration.with([observed::OK]),
            append_duration,
            append_events: APPEND_EVENTS.register(&registry),
            append_bytes: APPEND_BYTES.register(&registry),
            append_failures: APPEND_FAILURES.register(&registry),
            reads_in_flight: READS_IN_FLIGHT.register(&registry),
            read_duration: READ_DURATION.register(&registry),
            read_events: READ_EVENTS.register(&registry),
            read_failures: READ_FAILURES.register(&registry),
            refusals: REFUSALS.register(&registry),
            raft_term: RAFT_TERM.register(&registry),
            raft_role: RAFT_ROLE.register(&registry),
            raft_commit: RAFT_COMMIT.register(&registry),
            raft_applied: RAFT_APPLIED.register(&registry),
            raft_leader_changes: RAFT_LEADER_CHANGES.register(&registry),
            last_leader: Mutex::new(None),
            members: MEMBERS.register(&registry),
            log_fsync_duration: LOG_FSYNC_DURATION.register(&registry),
            log_bytes: LOG_BYTES.register(&registry),
            disk_bytes: DISK_BYTES.register(&registry),
            disk_available_bytes: DISK_AVAILABLE_BYTES.register(&registry),
            overlay_bytes: OVERLAY_BYTES.register(&registry),
            task_restarts: TASK_RESTARTS.register(&registry),
            aggregates: AggregateMetrics::new(&registry),
            backups: BackupMetrics::new(&registry),
            changes: ChangeMetrics::new(&registry),
            storage: StorageMetrics::new(&registry),
            stalled: STALLED.register(&registry),
            replica_lag: REPLICA_LAG.register(&registry),
            upcasts: UpcastMetrics::new(&registry),
            multiplexer: MultiplexerMetrics::new(&registry),
            connections: ConnectionMetrics::new(&registry),
            discovery: DiscoveryMetrics::new(&registry),
            imports: ImportMetrics::new(&registry),
            health: HealthMetrics::new(&registry),
            keys: KeyMetrics::new(&registry),
            links: LinkMetrics::new(&registry),
            memory: MemoryMetrics::new(&registry),
            archives: ArchiveMetrics::new(&registry),
            schemas: SchemaMetrics::new(&registry),
            scavenges: ScavengeMetrics::new(&registry),
            security: SecurityMetrics::new(&registry),
            snapshots: SnapshotMetrics::new(&registry),
            subscriptions: SubscriptionMetrics::new(&registry),
            registry,
        };
        Self(Opaque::new(inner))
    }

    /// All metrics in the text format of Prometheus, [`prometheus::TEXT_FORMAT`].
    pub fn encode(&self) -> String {
        let metrics = self.0.registry.gather();
        TextEncoder::new().encode_to_string(&metrics).expect("writing to a string does not fail")
    }

    /// The reference page of all metrics, as Markdown.
    pub fn reference() -> String {
        definition::reference(&Self::definitions())
    }

    fn definitions() -> Vec<&'static Definition> {
        let parts: [&[_]; _] = [
            ALL,
            &aggregates::ALL,
            &archives::ALL,
            &backups::ALL,
            &upcasts::ALL,
            &multiplexer::ALL,
            &changes::ALL,
            &connections::ALL,
            &discovery::ALL,
            &health::ALL,
            &imports::ALL,
            &keys::ALL,
            &links::ALL,
            &memory::ALL,
            &scavenges::ALL,
            &schemas::ALL,
            &security::ALL,
            &snapshots::ALL,
            &storage::ALL,
            &subscriptions::ALL,
            &process::ALL,
        ];
        parts.concat()
    }

    /// Records that the node belongs to a store, and its id there.
    pub fn set_identity(&self, cluster_id: &str, node_id: u64) {
        let node_id = node_id.to_string();
        self.0.store_info.with_label_values(&[cluster_id, node_id.as_str()]).set(1);
    }

    /// Starts to measure an append that has arrived. The caller must finish the returned value with its
    /// [`ends`](AppendObserved::ends); if the value is dropped before, the append counts as cancelled.
    pub fn observe_append(&self, appends: &[v1::StreamAppend]) -> AppendObserved {
        AppendObserved::begin(self.clone(), appends)
    }

    /// Starts to measure a read that has arrived. The caller must finish the returned value with its
    /// [`ends`](ReadObserved::ends); if the value is dropped before, the read counts as cancelled.
    pub fn observe_read(&self, kind: ReadKind, consistency: ReadConsistency) -> ReadObserved {
        ReadObserved::begin(self.clone(), kind, consistency)
    }

    /// Counts an error answer if the node refused the request to protect itself. Measured appends and reads call this
    /// themselves.
    pub fn count_refusal(&self, status: &Status) {
        if status.code() == Code::ResourceExhausted {
            self.0.refusals.with([reason(status)]).inc();
        }
    }

    /// Updates the metrics of Raft.
    pub fn set_raft(&self, view: &RaftView) {
        let inner = &self.0;
        inner.raft_term.set(view.term);
        for role in RaftRole::ALL {
            inner.raft_role.with([role.label()]).set(u64::from(role == view.role));
        }
        inner.raft_commit.set(view.commit_index);
        inner.raft_applied.set(view.applied_index);
        for (role, number) in [("voter", view.voters), ("learner", view.learners)] {
            inner.members.with([role]).set(number as u64);
        }
        inner.changes.count_members(view.voters, view.voters + view.learners);
        // A time without a leader does not count as a change: the next leader may be the same as before.
        if let Some(leader) = view.leader
            && inner.last_leader.lock().replace(leader) != Some(leader)
        {
            inner.raft_leader_changes.inc();
        }
    }

    /// The same as [`BackupMetrics::record`].
    pub fn record_backup(&self, begun_us: u64, uploaded_bytes: u64, took: Duration) {
        self.backups().record(begun_us, uploaded_bytes, took);
    }

    /// The same as [`BackupMetrics::count_failure`].
    pub fn count_backup_failure(&self, status: &Status) {
        self.backups().count_failure(status);
    }

    /// The name of the store that this node belongs to.
    pub fn store_name(&self) -> &str {
        &self.0.store_name
    }

    /// Counts the restart of a background task that failed.
    pub fn count_restart(&self, task: &'static str) {
        self.0.task_restarts.with([task]).inc();
    }

    pub fn set_stalled(&self, is_stalled: bool) {
        self.0.stalled.set(f64::from(is_stalled));
    }

    /// Sets the lag of a read replica. `None`: it has not caught up yet.
    pub fn set_replica_lag(&self, lag: Option<Duration>) {
        self.0.replica_lag.set(lag.map_or(f64::INFINITY, |lag| lag.as_secs_f64()));
    }

    /// The metrics of backups and of a standby.
    pub fn backups(&self) -> &BackupMetrics {
        &self.0.backups
    }

    /// The counters of changes.
    pub fn changes(&self) -> &ChangeMetrics {
        &self.0.changes
    }

    /// The metrics of the sealed files.
    pub fn storage(&self) -> &StorageMetrics {
        &self.0.storage
    }

    /// The metrics of imports.
    pub fn imports(&self) -> &ImportMetrics {
        &self.0.imports
    }

    /// The metrics of aggregations.
    pub fn aggregates(&self) -> &AggregateMetrics {
        &self.0.aggregates
    }

    /// The metrics of multiplexed calls.
    pub fn multiplexer(&self) -> &MultiplexerMetrics {
        &self.0.multiplexer
    }

    /// The metrics of upcasts.
    pub fn upcasts(&self) -> &UpcastMetrics {
        &self.0.upcasts
    }

    /// The metrics of connections and open files.
    pub fn connections(&self) -> &ConnectionMetrics {
        &self.0.connections
    }

    /// The metrics of discovery.
    pub fn discovery(&self) -> &DiscoveryMetrics {
        &self.0.discovery
    }

    /// The metrics of health and consistency.
    pub fn health(&self) -> &HealthMetrics {
        &self.0.health
    }

    /// The metrics of the memory usage.
    pub fn memory(&self) -> &MemoryMetrics {
        &self.0.memory
    }

    /// The metrics of security.
    pub fn security(&self) -> &SecurityMetrics {
        &self.0.security
    }

    /// The metrics of archives.
    pub fn archives(&self) -> &ArchiveMetrics {
        &self.0.archives
    }

    /// The metrics of encryption keys.
    pub fn keys(&self) -> &KeyMetrics {
        &self.0.keys
    }

    /// The metrics of links.
    pub fn links(&self) -> &LinkMetrics {
        &self.0.links
    }

    /// The metrics of scavenges.
    pub fn scavenges(&self) -> &ScavengeMetrics {
        &self.0.scavenges
    }

    /// The metrics of the validation of events.
    pub fn schemas(&self) -> &SchemaMetrics {
        &self.0.schemas
    }

    /// The metrics of snapshots that clients save.
    pub fn snapshots(&self) -> &SnapshotMetrics {
        &self.0.snapshots
    }

    /// The metrics of subscriptions.
    pub fn subscriptions(&self) -> &SubscriptionMetrics {
        &self.0.subscriptions
    }

    /// Records the duration of one fsync of the log.
    pub fn observe_fsync(&self, took: Duration) {
        self.0.log_fsync_duration.observe(took.as_secs_f64());
    }

    /// Sets the size of the log files, in bytes.
    pub fn set_log_bytes(&self, bytes: u64) {
        self.0.log_bytes.set(bytes);
    }

    /// Sets the size and the free space of the file system that holds the log, in bytes.
    pub fn set_disk_space(&self, total_bytes: u64, available_bytes: u64) {
        self.0.disk_bytes.set(total_bytes);
        self.0.disk_available_bytes.set(available_bytes);
    }

    /// Sets the size of the applied events that are not sealed yet, in bytes.
    pub fn set_overlay_bytes(&self, bytes: u64) {
        self.0.overlay_bytes.set(bytes);
    }
}

/// Upper bound of the first histogram bucket of requests, in seconds; the last ends at 8 s.
const REQUEST_SECONDS_MIN: f64 = 0.000_25;
/// Upper bound of the first histogram bucket of fsyncs, in seconds; the last ends at 3 s.
const FSYNC_SECONDS_MIN: f64 = 0.000_1;

/// The reason code of an error as a label value. It never contains text of the error itself.
fn reason(status: &Status) -> &'static str {
    Reason::of(status).map_or(NO_REASON, Reason::as_str)
}

#[cfg(test)]
mod tests;
