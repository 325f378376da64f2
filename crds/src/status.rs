//! The status of an `EventStore`.
//!
//! The operator can rebuild most of it by observing the store. It cannot rebuild the latches, which are recorded for
//! good: `clusterID`, `epoch`, `featureLevel`, `initialisation`, `operation`, an approved `remediation`, `remediated`,
//! `storage.grownTo` and `storage.grownAt`. If the status is lost, `awaySince` of members and the number of failed
//! backup attempts start again, and the store keeps retention rules and links that the specification no longer has.

use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::backup::{BackupStatus, RestoreFrom, RestoredPoint};
use crate::read_replicas::ReadReplicasStatus;
use crate::remediation::{Progress, Remediation, RemediationRecord};
use crate::retention::RetentionStatus;
use crate::schema;
use crate::security::SecurityStatus;
use crate::standby::StandbyStatus;

/// The types of conditions.
pub mod condition {
    /// The resource matches its specification. For a store: it also serves appends, unless it hibernates or is a
    /// standby.
    pub const READY: &str = "Ready";
    /// The operator is working towards the specification (kstatus).
    pub const RECONCILING: &str = "Reconciling";
    /// The operator cannot continue without a person (kstatus).
    pub const STALLED: &str = "Stalled";
    /// The store was formed. It is never formed again.
    pub const INITIALISED: &str = "Initialised";
    /// A majority of voters is up and has a leader.
    pub const QUORUM: &str = "Quorum";
    /// The members agree with each other, by the leader's last checks.
    pub const CONSISTENT: &str = "Consistent";
    /// No node has a damaged file. `Ready` does not depend on this condition.
    pub const FILES_INTACT: &str = "FilesIntact";
    /// The volumes have the wanted size and enough free space.
    pub const STORAGE_READY: &str = "StorageReady";
    /// The feature level is the newest one that all members support. `Ready` does not depend on this condition.
    pub const FEATURE_LEVEL_RAISED: &str = "FeatureLevelRaised";
    /// The newest backup is as recent as the schedule demands. Absent without `spec.backup`.
    pub const BACKED_UP: &str = "BackedUp";
    /// The store applies the retention rules in `spec.retention`. Absent without them. `Ready` does not depend on this
    /// condition.
    pub const RETENTION_APPLIED: &str = "RetentionApplied";
    /// The pods have the URL in `spec.archive`. Absent without it. `Ready` does not depend on this condition.
    pub const ARCHIVE_CONFIGURED: &str = "ArchiveConfigured";
    /// The specified read replicas serve reads. Absent without them. `Ready` does not depend on this condition.
    pub const READ_REPLICAS_READY: &str = "ReadReplicasReady";
    /// The store has the specified encryption rules, schemas and links. Absent without any.
    pub const DEFINITIONS_APPLIED: &str = "DefinitionsApplied";
    /// No link in `spec.links` has failed. Absent without any. `Ready` does not depend on this condition.
    pub const LINKS_RUNNING: &str = "LinksRunning";
    /// All members require TLS and credentials, and have loaded the specified grants.
    pub const SECURED: &str = "Secured";
    /// The store has the subscription as it is specified.
    pub const REGISTERED: &str = "Registered";
    /// The sink's deployment matches the specification, and its pods are ready.
    pub const SINK_READY: &str = "SinkReady";
    /// Consumers receive and settle the subscription's events. This does not depend on the specification, so `Ready`
    /// does not depend on this condition.
    pub const DELIVERING: &str = "Delivering";
}

/// The state of the store as the operator last observed it.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct EventStoreStatus {
    /// The generation of the specification that this status describes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,

    /// The current conditions of the store, one per type.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(schema_with = "schema::conditions")]
    pub conditions: Vec<Condition>,

    /// The identity of the store. Once it is set, the store is never initialised again.
    #[serde(default, rename = "clusterID", skip_serializing_if = "Option::is_none")]
    pub cluster_id: Option<String>,

    /// The generation of the store's history. It starts at 1 and grows when the store continues without its quorum or
    /// starts from a backup. Members of an earlier epoch are fenced.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::position")]
    pub epoch: Option<u64>,

    /// The remediation plan that waits for approval in `spec.remediation.approve`, or is being carried out.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub remediation: Option<Remediation>,

    /// The last 20 remediation plans that were carried out, oldest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub remediated: Vec<RemediationRecord>,

    /// The last position that the operator saw while the store had a leader. It is updated every few seconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub progress: Option<Progress>,

    /// The volume that becomes the store's first member. The operator writes this before it initialises the store.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub initialisation: Option<InitialisationIntent>,

    /// The operation in progress. There is at most one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub operation: Option<Operation>,

    /// The number of pods.
    #[serde(default)]
    pub replicas: i32,

    /// The number of ready pods.
    #[serde(default)]
    pub ready_replicas: i32,

    /// Ready voters and wanted voters, such as `3/3`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub members_ready: Option<String>,

    /// The members in the store's committed membership.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["nodeID".into()]))]
    pub members: Vec<MemberStatus>,

    /// The read replicas. Absent without them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub read_replicas: Option<ReadReplicasStatus>,

    /// The pod of the leader.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub leader: Option<String>,

    /// Whether the members agree with each other, by the leader's last checks: `Healthy`, `Degraded` (the store serves,
    /// but a check failed or is not finished), `NoQuorum` (too few voters answer) or `SplitBrain` (members have
    /// different histories). Absent without a leader.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub consistency: Option<Consistency>,

    /// The volumes of the nodes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub storage: Option<StorageStatus>,

    /// The state of the backups. Absent without `spec.backup`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backup: Option<BackupStatus>,

    /// The state of a standby, from its first backup until its promotion.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub standby: Option<StandbyStatus>,

    /// The point that a restore or a promotion has reached. Absent: the store began empty.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restored: Option<RestoredPoint>,

    /// What the retention rules have removed. Absent without `spec.retention`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub retention: Option<RetentionStatus>,

    /// The links that the operator has created or adopted. It deletes them when they leave `spec.links`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub links: Vec<String>,

    /// True while a new store lacks a rule of `spec.encryption`. Its Services for clients select no pod meanwhile.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub awaits_encryption: Option<bool>,

    /// TLS and access control. Absent until the operator has created the store's certificates.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub security: Option<SecurityStatus>,

    /// The label selector of the pods, for the scale subresource.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub selector: Option<String>,

    /// The version of the nodes. If they differ, the oldest one; for a silent node, the last known one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,

    /// The feature level of the store. While the level is being raised, the new level; without a leader, the last known
    /// one. Versions that do not support this level cannot run the store.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::feature_level")]
    pub feature_level: Option<u32>,
}

/// The sizes of a store's volumes.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct StorageStatus {
    /// The wanted size of each volume: the specified size, or a larger one after automatic growth.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::volume_size")]
    pub size: Option<Quantity>,
    /// The last value of `spec.storage.size` that all claims have requested. A smaller one begins a move.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::volume_size")]
    pub accepted_size: Option<Quantity>,
    /// The value of `spec.storage.storageClassName` after the last move; empty while a claim has another class. Another class begins a move.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub accepted_class: Option<String>,
    /// During a move to other volumes: the claim of the additional voter. It is deleted afterwards.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub spare_claim: Option<String>,
    /// The UID of a retained claim that had the name in `spareClaim` before the move. The end of the move keeps it.
    #[serde(default, rename = "retainedClaimUID", skip_serializing_if = "Option::is_none")]
    pub retained_claim_uid: Option<String>,
    /// The UID of the claim in `spareClaim` during a recovery. It may have the only copy of some events, so it stays
    /// whatever `spec.storage.reclaimPolicy` is.
    #[serde(default, rename = "recoveryClaimUID", skip_serializing_if = "Option::is_none")]
    pub recovery_claim_uid: Option<String>,
    /// During a move: the claim whose member the move removes. Only this one may be deleted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub vacated_claim: Option<String>,
    /// The current size of the smallest volume.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::volume_size")]
    pub capacity: Option<Quantity>,
    /// The size that automatic growth has reached. It stays when automatic growth is turned off, until
    /// `spec.storage.size` is lowered.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::volume_size")]
    pub grown_to: Option<Quantity>,
    /// When the volumes last grew automatically.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::time")]
    pub grown_at: Option<Time>,
    /// When the volumes grew automatically in the 24 hours up to `grownAt`, including `grownAt`. Each growth doubles
    /// the next step.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(schema_with = "schema::times")]
    pub recent_growths: Vec<Time>,
}

/// The result of the checks of a store's members.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq)]
pub enum Consistency {
    /// All members answer and agree.
    Healthy,
    /// The store serves, but a check failed or is not finished.
    Degraded,
    /// Too few voters answer.
    NoQuorum,
    /// Members have different histories.
    SplitBrain,
}

/// The volume that becomes the store's first member. It is written before the operator acts on it.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct InitialisationIntent {
    /// The pod that is initialised.
    pub pod: String,
    /// The UID of the pod when it was chosen.
    #[serde(rename = "podUID")]
    pub pod_uid: String,
    /// The UID of the pod's volume claim.
    #[serde(rename = "volumeClaimUID")]
    pub volume_claim_uid: String,
    /// The id of the volume, assigned by the node.
    #[serde(rename = "volumeID")]
    pub volume_id: String,
    /// The new store's identity.
    #[serde(rename = "clusterID")]
    pub cluster_id: String,
    /// The backup that the store starts from. Absent: it starts empty.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restore_from: Option<RestoreFrom>,
}

/// An operation of several steps. Its target does not change after it has started.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct Operation {
    /// What the operation does: `ScaleUp`, `ScaleDown`, `ReplaceMember` or `RestartPod`.
    #[serde(rename = "type")]
    pub kind: OperationKind,
    /// The number of voters after the operation.
    pub target: i32,
    /// The node id of the member that the operation changes.
    #[serde(default, rename = "nodeID", skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::node_id")]
    pub node_id: Option<u64>,
    /// The pod that the operation changes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pod: Option<String>,
    /// The pod's UID when the operation started.
    #[serde(default, rename = "podUID", skip_serializing_if = "Option::is_none")]
    pub pod_uid: Option<String>,
    /// When the operation started.
    #[schemars(schema_with = "schema::time")]
    pub started_at: Time,
    /// When the operation should be complete. After this time the store is reported as stalled, and the operation
    /// continues.
    #[schemars(schema_with = "schema::time")]
    pub deadline: Time,
}

/// The operations of several steps. The operator carries out one at a time.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq)]
pub enum OperationKind {
    /// Nodes join, catch up as learners and become voters, until there are `target` voters.
    ScaleUp,
    /// The members with the highest ordinals lose their vote and their pods are removed, until `target` voters are
    /// left.
    ScaleDown,
    /// A member whose volume is lost or must change is removed. Its pod joins as a new member with another id.
    ReplaceMember,
    /// A pod is replaced by one with the newest template.
    RestartPod,
}

/// A member of the store.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct MemberStatus {
    /// The member's node id. Ids are never reused.
    #[serde(rename = "nodeID")]
    #[schemars(schema_with = "schema::node_id")]
    pub node_id: u64,
    /// The name of the member, which is the name of its pod.
    pub name: String,
    /// The member's Raft role: `Leader`, `Follower` (votes) or `Learner` (does not vote).
    pub role: MemberRole,
    /// Whether the pod is ready and runs this member.
    pub ready: bool,
    /// The id of the member's volume.
    #[serde(default, rename = "volumeID", skip_serializing_if = "Option::is_none")]
    pub volume_id: Option<String>,
    /// The Kubernetes node of the member's pod.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kubernetes_node: Option<String>,
    /// The member's version. Absent if it did not answer.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
    /// Since when the member has been unavailable while the store had a leader. Absent if it is available.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::time")]
    pub away_since: Option<Time>,
    /// When the member last completed a scrub, which reads all its files to find damage. Absent if it has completed
    /// none, or did not answer.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::time")]
    pub scrubbed_at: Option<Time>,
}

/// The Raft role of a member.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq)]
pub enum MemberRole {
    /// Orders the appends.
    Leader,
    /// Votes and replicates the leader's log.
    Follower,
    /// Replicates the leader's log, without a vote.
    Learner,
}
