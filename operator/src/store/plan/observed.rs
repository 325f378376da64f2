//! The planner's input: the store as observed in Kubernetes and on its nodes, as plain data.
//!
//! This module does not depend on a client. The code that fills these types guarantees two things: everything was read
//! live, and a node's view is present only if the node reports the UID of the live pod.
//!
//! Terms: an epoch is a generation of the store's history; a new one starts after a lost quorum or a restore. The
//! feature level is a replicated number that enables new commands in the log.

use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use k8s_openapi::jiff::{SignedDuration, Timestamp};
use reckon_api::v1;
use reckon_crds::{
    BackupMade, Consistency, EventStoreStatus, Keep, PodMetadata, ReclaimPolicy, RestoreFrom,
    RetentionStatus, StandbySpec,
};

use super::membership::ACK_AGE_MS_MAX;
use super::{ArchiveView, FilesView, PendingClaim, ReplicasView, grown_size};
use crate::store::resources::bytes;

/// The specification and the observed state of a store, at one moment.
#[derive(Debug, Clone, PartialEq)]
pub struct Observed {
    /// The time of the observation.
    pub now: Timestamp,
    /// The specification.
    pub desired: Desired,
    /// The status before this reconcile, with the facts that are recorded for good.
    pub status: EventStoreStatus,
    /// The `StatefulSet`, if there is one.
    pub set: Option<SetView>,
    /// The pods of the store, in the order of their ordinals.
    pub pods: Vec<PodView>,
    /// The volume claims of the store, also those that no pod uses.
    pub claims: Vec<ClaimView>,
    pub read_replicas: ReplicasView,
    /// The committed membership as the leader reports it; absent without a leader.
    pub membership: Option<Membership>,
    /// The last result of the leader's consistency checks; absent without a leader, or if its version has no such
    /// checks.
    pub checked: Option<Checked>,
    /// The retention rules of the store; absent if the leader did not report them, or if the operator does not manage
    /// them.
    pub retention: Option<RetentionView>,
    /// The objects that archives need; absent without `spec.archive`.
    pub archive: Option<ArchiveView>,
    /// The backup or restore job that this operator process has started for the store.
    pub job: Option<Job>,
    /// The store that gets the operator's new image before this one.
    pub upgraded_first: Option<String>,
}

/// The result of a consistency check: the leader compares what all members report.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Checked {
    pub result: Consistency,
    /// The problem, for users.
    pub message: String,
    /// Members whose data differs from the majority, or that lack entries that they acknowledged.
    pub diverged: Vec<u64>,
}

/// The retention rules of a store, as its leader reports them.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct RetentionView {
    pub rules: v1::Retention,
    /// What they have removed; without `last_pass` if the leader has not completed a pass yet.
    pub status: RetentionStatus,
    /// Why the last pass failed; empty if it did not.
    pub error: String,
    /// Why the last pass did not count ages by the leader's clock; empty if it did.
    pub clock_problem: String,
    /// A sentence about a definition or subscription that changed rules must wait for.
    pub awaited: Option<String>,
}

/// The specification of a store.
#[allow(clippy::struct_excessive_bools, reason = "each changes on its own")]
#[derive(Debug, Clone, PartialEq)]
pub struct Desired {
    /// The name of the `EventStore`.
    pub name: String,
    /// The UID of the `EventStore`, which becomes the cluster id of a new store.
    pub uid: String,
    /// The resource has belonged to a formed store, even if its status does not say so.
    pub had_store: bool,
    /// The specified number of voters.
    pub replicas: i32,
    /// How far the operator manages the store.
    pub mode: ManagementMode,
    /// The store must be kept even if its resource is deleted.
    pub protected: bool,
    /// The store is being deleted.
    pub deleting: bool,
    /// The objects of the store are kept when it is deleted (`--cascade=orphan`).
    pub deleted_alone: bool,
    /// The store has the operator's finalizer.
    pub finalizer: bool,
    /// Whether unused claims are deleted.
    pub reclaim_policy: ReclaimPolicy,
    /// The specified size of each volume, in bytes; 0 if it could not be parsed.
    pub storage_bytes: u128,
    /// The nonce of the remediation plan that a person approved.
    pub approved_nonce: Option<String>,
    /// How long a store must be without a leader before a plan to recover from a lost quorum is made.
    pub quorum_loss_grace: SignedDuration,
    /// The specified size of each volume, as written in the specification.
    pub storage_size: Quantity,
    /// Absent: the default class.
    pub storage_class: Option<String>,
    pub claim_metadata: PodMetadata,
    /// The settings of automatic volume growth, if it is enabled.
    pub auto_grow: Option<AutoGrow>,
    /// The image of the nodes.
    pub image: String,
    /// The image is the operator's default: the specification names none.
    pub image_of_operator: bool,
    /// The feature level must not be raised.
    pub hold_feature_level: bool,
    /// How long a member with a lost volume must be away before it is replaced; absent: it is never replaced.
    pub replace_after: Option<SignedDuration>,
    /// The backup settings; absent: the store is not backed up.
    pub backup: Option<BackupWanted>,
    /// The backup from which the store is created.
    pub restore_from: Option<RestoreFrom>,
    /// Set if the store follows these backups until its promotion.
    pub standby: Option<StandbySpec>,
    /// The retention rules; absent if the specification has none.
    pub retention: Option<v1::Retention>,
}

/// The backup settings of a store.
#[derive(Debug, Clone, PartialEq)]
pub struct BackupWanted {
    pub url: String,
    /// The schedule as written in the specification. The schema checks it only roughly.
    pub schedule: String,
    pub keep: Option<Keep>,
    /// The window of the continuous backup, if there is one.
    pub window: Option<std::time::Duration>,
    pub suspend: bool,
    /// A new value asks for a backup.
    pub request: Option<String>,
    /// The name of the Secret with the credentials, if this Secret does not exist.
    pub missing_secret: Option<String>,
    /// The name of the claim for the backups, if pods cannot mount it: it does not exist, or it is being deleted.
    pub missing_claim: Option<String>,
}

/// A backup or restore job of a node. It runs beside the reconciles.
#[derive(Debug, Clone, PartialEq)]
pub struct Job {
    pub kind: JobKind,
    /// The URL of the backups.
    pub url: String,
    pub pod: String,
    /// The volume that is being restored.
    pub volume_id: Option<String>,
    pub started_at: Timestamp,
    /// The progress, for users.
    pub progress: String,
    /// The number of consecutive attempts, including this one.
    pub attempts: u32,
    /// The result; absent while the job runs.
    pub ended: Option<Ended>,
}

/// The kind of a job.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum JobKind {
    /// Find the newest existing backup.
    LookUp,
    BackUp,
    /// Restore a backup, or begin to follow the backups.
    Restore,
}

/// The result of a job.
#[derive(Debug, Clone, PartialEq)]
pub struct Ended {
    pub at: Timestamp,
    /// The newest existing backup; absent after a restore.
    pub outcome: Result<Option<BackupMade>, Failure>,
}

/// Why a job failed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Failure {
    pub message: String,
    /// Whether a retry may succeed without a change by a person.
    pub retryable: bool,
}

/// The settings of automatic volume growth.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct AutoGrow {
    /// Volumes grow when one is fuller than this, in percent of its file system.
    pub threshold_percent: u8,
    pub step: GrowthStep,
    /// The limit of automatic growth, in bytes.
    pub size_bytes_max: u128,
}

/// The size of one growth step.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum GrowthStep {
    /// A percentage of the current size.
    Percent(u8),
    Bytes(u128),
}

/// How far the operator manages a store that is not being deleted.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum ManagementMode {
    /// The operator keeps the store as specified.
    #[default]
    Full,
    /// The operator changes nothing.
    Paused,
    /// The store has no pods; everything else is kept.
    Hibernation,
}

/// The `StatefulSet` of a store.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SetView {
    pub uid: String,
    /// The specified number of pods.
    pub replicas: i32,
    /// The revision of new pods; absent while the `StatefulSet` controller has not processed the latest template.
    pub update_revision: Option<String>,
    /// It is being deleted.
    pub deleting: bool,
    /// The size in its claim template, in bytes: new volumes get this size.
    pub claim_bytes: u128,
    pub claim_class: Option<String>,
    pub claim_metadata: PodMetadata,
    /// The image in its template.
    pub image: Option<String>,
    /// While a pod is missing: why the API server has last refused one, for example because of a quota.
    pub pod_refusal: Option<String>,
}

/// A pod of a store.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PodView {
    pub name: String,
    pub uid: String,
    pub ordinal: i32,
    /// Kubernetes reports the pod as ready.
    pub ready: bool,
    pub deleting: bool,
    /// The creation time, if known.
    pub created_at: Option<Timestamp>,
    /// The image it runs.
    pub image: Option<String>,
    /// The pod has no owner, so Kubernetes does not delete it together with a `StatefulSet`.
    pub orphan: bool,
    /// The Kubernetes node to which the pod is scheduled.
    pub machine: Option<String>,
    /// The revision of its template.
    pub revision: Option<String>,
    /// The value of its role label.
    pub role_label: Option<String>,
    /// Why the pod does not start, as reported by Kubernetes, if known.
    pub start_problem: Option<String>,
    /// The error with which the last process of its node has ended.
    pub last_error: Option<String>,
    /// Why the replacement of this outdated pod could not do its work.
    pub obstacle: Option<Obstacle>,
    /// The status that its node reports; absent if the node does not answer.
    pub node: Option<NodeView>,
}

/// Why a pod or its volume must not be replaced.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Obstacle {
    /// A person must act.
    Lasting(String),
    /// It may end by itself, like the outage of a webhook.
    Passing(String),
}

/// Why a move must wait.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Halt {
    pub reason: &'static str,
    pub obstacle: Obstacle,
}

/// A volume claim of a store.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClaimView {
    pub name: String,
    pub uid: String,
    pub ordinal: i32,
    pub deleting: bool,
    /// The UID of the `EventStore` that the claim was created for.
    pub made_for: Option<String>,
    /// The claim has belonged to a formed store.
    pub had_store: bool,
    /// The requested size, in bytes.
    pub requested_bytes: u128,
    /// The size of its volume, in bytes; 0 before the volume exists.
    pub capacity_bytes: u128,
    pub class: Option<String>,
    /// The state of a resize of its volume.
    pub resize: Resize,
    /// Whether its storage class allows volume expansion; absent if the class was not read.
    pub expandable: Option<bool>,
    /// Absent once it is bound to a volume.
    pub pending: Option<PendingClaim>,
    /// Its volume is lost: it was deleted, or no machine can mount it.
    pub lost: bool,
}

/// The state of a volume resize, as the status of the claim shows it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum Resize {
    /// No resize is in progress.
    #[default]
    None,
    /// The volume or its file system is growing.
    UnderWay,
    /// The volume has grown. Its file system grows at the next mount, or soon if the driver can resize it while in use.
    WaitingForPod { since: Option<Timestamp> },
    /// The resize failed, with the message from Kubernetes.
    Failed(String),
}

/// The status that a node reports.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
#[expect(clippy::struct_excessive_bools, reason = "each is reported on its own")]
pub struct NodeView {
    pub volume_id: String,
    /// 0 if the node has no identity.
    pub node_id: u64,
    /// Empty if the node has no identity.
    pub cluster_id: String,
    pub leader: bool,
    pub term: u64,
    pub activated: bool,
    /// The node has joined, its state is loaded, and it is neither fenced nor cut off from a majority that serves.
    pub ready: bool,
    /// Why the member cannot advance.
    pub stall: Option<String>,
    /// Its log was damaged or its volume is a copy, and it counts for no quorum until other members have repaired it.
    pub abstains: bool,
    pub version: String,
    /// The store's feature level as of the node's last applied log entry; meaningless for a node without identity.
    pub feature_level: u32,
    /// The newest feature level that its version supports.
    pub feature_level_max: u32,
    pub client_address: String,
    pub peer_address: String,
    /// The epoch of the member; 0 without an identity.
    pub epoch: u64,
    /// The fence of the member, if it is fenced.
    pub fence: Option<FenceView>,
    /// Whether the leader's log has the last entry that this fenced member committed; absent if the leader did not
    /// answer, and for a node that is not fenced.
    pub leader_has_commits: Option<bool>,
    /// The nonce of the remediation plan with which this member started its epoch.
    pub recovery: Option<String>,
    /// The end of its log.
    pub last_log: LogId,
    /// The member has all events before this position.
    pub next_position: u64,
    /// The time of the newest event, microseconds since 1970 UTC; 0 without any.
    pub last_us: u64,
    /// Position and time cover the whole log, including entries that are not known to be committed.
    pub whole_log: bool,
    /// The log id of the latest membership that this node has.
    pub membership_seen: LogId,
    /// The voters in that membership.
    pub voters: Vec<u64>,
    /// The node leads as the sole voter, but other members have this newer membership.
    pub superseded_by: Option<LogId>,
    /// The storage format of its data folder; 0 if the node does not report it.
    pub format_version: u32,
    /// The file system of its data folder, if the node reports it.
    pub disk: Option<DiskView>,
    /// The size of its data, which another volume must hold.
    pub data_bytes: u64,
    pub files: FilesView,
    /// Why a move must not delete its volume. It is examined only during a move.
    pub halt: Option<Halt>,
    /// Only a leader reports it.
    pub continuous_backup: Option<v1::ContinuousBackupStatus>,
    pub standby: Option<v1::StandbyStatus>,
    /// The store is closed, because a standby has replaced it.
    pub replaced: bool,
    /// The cluster id of that standby, if the node knows it.
    pub successor: Option<String>,
    /// The point from which this member has restored the store.
    pub origin: Option<v1::OriginStatus>,
}

/// The fence of a member: a fenced member takes no part in Raft.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FenceView {
    /// The nonce of the decision to fence it.
    pub nonce: String,
    pub reason: String,
    /// The last entry that the member committed.
    pub last_committed: LogId,
    /// Its volume is stale.
    pub stale_volume: bool,
}

/// The size of a file system, as its node reports it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DiskView {
    pub total_bytes: u64,
    pub available_bytes: u64,
}

/// The committed membership of a store.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Membership {
    /// The log id of this membership. Membership changes are conditional on it.
    pub seen: LogId,
    pub leader_id: u64,
    /// A joint membership change is in progress.
    pub joint: bool,
    /// The voters, and the learners that will be promoted.
    pub members: Vec<Member>,
    pub read_replicas: Vec<Member>,
}

/// The position of an entry in the Raft log. Log ids are ordered by term, then by index.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub struct LogId {
    pub log_term: u64,
    pub log_index: u64,
}

/// A member of a store.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Member {
    pub node_id: u64,
    pub voter: bool,
    /// The name of the pod from which the member joined.
    pub name: String,
    pub volume_id: String,
    pub client_address: String,
    /// The number of log bytes that the member lacks, if the leader reports it.
    pub lag_bytes: Option<u64>,
    /// The time since its last answer to the leader, if the leader reports it.
    pub last_ack_age_ms: Option<u64>,
}

impl Observed {
    /// Whether the store is a standby whose promotion is not complete.
    pub fn is_standby(&self) -> bool {
        self.desired.standby.is_some() && self.status.cluster_id.is_none()
    }

    /// The pod of this name.
    pub fn pod(&self, name: &str) -> Option<&PodView> {
        self.pods.iter().find(|pod| pod.name == name)
    }

    /// The claim of this ordinal.
    pub fn claim(&self, ordinal: i32) -> Option<&ClaimView> {
        self.claims.iter().find(|claim| claim.ordinal == ordinal)
    }

    /// The ordinal in a pod's name, if it is a pod of this store.
    pub fn ordinal(&self, pod: &str) -> Option<i32> {
        ordinal(&self.desired.name, pod)
    }

    /// The distinct cluster ids that the nodes report, sorted.
    pub fn cluster_ids(&self) -> Vec<&str> {
        let mut ids: Vec<&str> = self
            .pods
            .iter()
            .filter_map(|pod| pod.node.as_ref())
            .map(|node| node.cluster_id.as_str())
            .filter(|id| !id.is_empty())
            .collect();
        ids.sort_unstable();
        ids.dedup();
        ids
    }

    /// The target size of each volume, in bytes: the specified size, or the size after automatic growth if that is
    /// larger.
    pub fn volume_bytes(&self) -> u128 {
        let grown = grown_size(self.status.storage.as_ref(), self.desired.storage_bytes);
        grown.and_then(bytes).unwrap_or(self.desired.storage_bytes)
    }

    /// Whether a member is up: its node is ready, and the leader has a recent answer from it.
    pub fn is_up(&self, membership: &Membership, member: &Member) -> bool {
        let is_ready = self
            .pod_of(member.node_id)
            .is_some_and(|pod| !pod.deleting && pod.node.as_ref().is_some_and(|node| node.ready));
        let has_answered = member.node_id == membership.leader_id
            || member.last_ack_age_ms.is_none_or(|age_ms| age_ms <= ACK_AGE_MS_MAX);
        is_ready && has_answered
    }

    /// The feature level of the store. Without a leader, nodes may lack the last log entries, so the level in the
    /// status counts too.
    pub fn feature_level(&self) -> Option<u32> {
        let reported = self.own_nodes().map(|(_, node)| node.feature_level).max();
        if self.leader().is_some() { reported } else { reported.max(self.status.feature_level) }
    }

    /// The pod whose node is this member.
    pub fn pod_of(&self, node_id: u64) -> Option<&PodView> {
        self.own_nodes().find(|(_, node)| node.node_id == node_id).map(|(pod, _)| pod)
    }

    /// Pods whose node belongs to this store and its current epoch. Node ids are unique only among these.
    fn own_nodes(&self) -> impl Iterator<Item = (&PodView, &NodeView)> {
        self.pods
            .iter()
            .filter_map(|pod| Some((pod, pod.node.as_ref()?)))
            .filter(|(_, node)| self.status.cluster_id.as_deref() == Some(node.cluster_id.as_str()))
            .filter(|(_, node)| {
                node.fence.is_none()
                    && node.superseded_by.is_none()
                    && node.epoch >= self.status.epoch.unwrap_or(0)
            })
    }

    /// The pod of the leader. If several nodes claim to lead, the newest membership decides before the term: a node
    /// that leads by a replaced membership may have any term.
    pub fn leader(&self) -> Option<&PodView> {
        self.own_nodes()
            .filter(|(_, node)| node.leader)
            .max_by_key(|(_, node)| (node.epoch, node.membership_seen, node.term))
            .map(|(pod, _)| pod)
    }
}

impl Membership {
    /// The voters.
    pub fn voters(&self) -> impl Iterator<Item = &Member> {
        self.members.iter().filter(|member| member.voter)
    }

    /// The learners.
    pub fn learners(&self) -> impl Iterator<Item = &Member> {
        self.members.iter().filter(|member| !member.voter)
    }

    /// The member of this id.
    pub fn member(&self, node_id: u64) -> Option<&Member> {
        self.members.iter().find(|member| member.node_id == node_id)
    }
}

/// The ordinal in a pod's name, if it is a pod of this store.
pub fn ordinal(store: &str, pod: &str) -> Option<i32> {
    pod.strip_prefix(store)?.strip_prefix('-')?.parse().ok().filter(|ordinal| *ordinal >= 0)
}

/// A time in whole seconds, as Kubernetes stores it. A finer value would differ from what is read back.
pub fn whole_seconds(moment: Timestamp) -> Time {
    Time(Timestamp::from_second(moment.as_second()).unwrap_or(moment))
}

/// The time of an event, from microseconds since 1970 UTC; `None` for 0. Rounded up, so that it selects the point with
/// this event in a restore.
pub fn event_time(time_us: u64) -> Option<Time> {
    let time_us = i64::try_from(time_us).ok().filter(|time_us| *time_us > 0)?;
    Timestamp::from_microsecond(time_us.saturating_add(999_999)).ok().map(whole_seconds)
}

/// The number of `voters` that form a quorum.
pub const fn quorum(voters: usize) -> usize {
    voters / 2 + 1
}
