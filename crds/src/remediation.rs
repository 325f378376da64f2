//! Remediation: the operator's plan for a loss that it must not accept by itself, the approval in the specification,
//! and the record of completed plans.
//!
//! A fenced member is excluded from Raft. An epoch is a generation of the store's history. The nonce of a plan
//! identifies it in its approval.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::KubeSchema;
use kube::core::Duration;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{duration, schema};

/// The default of `spec.remediation.quorumLossGrace`.
pub const QUORUM_LOSS_GRACE_DEFAULT: std::time::Duration = std::time::Duration::from_mins(5);

/// What the operator does when a store or a member cannot recover by itself.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "cel", x_kube(cel))]
pub struct RemediationSpec {
    /// Approves the plan in `status.remediation` that has this `nonce`, and the loss that the plan names. A nonce that
    /// is not the current plan's has no effect. Each nonce is carried out at most once.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 64))]
    pub approve: Option<String>,

    /// How long the store must have no leader before the operator publishes a plan to continue without the quorum. At
    /// least 10 seconds. The plan comes earlier if the volumes of a majority are known to be lost.
    #[serde(default = "grace_default", deserialize_with = "duration::deserialize")]
    #[schemars(schema_with = "schema::duration")]
    #[x_kube(
        validation = Rule::new(duration::at_least("10s"))
            .message("remediation.quorumLossGrace must be at least 10s, such as 90s, 5m or 1d: an election needs time")
    )]
    pub quorum_loss_grace: Duration,

    /// Lets the operator replace a lost member without an approval, after this time; at least 1 minute. A member is
    /// lost if it was unavailable for this time while the other members had a quorum, and its volume cannot be mounted
    /// again: its claim is lost, or all Kubernetes nodes that could mount it are gone. The operator removes the member,
    /// deletes its volume claim whatever `storage.reclaimPolicy` is, and its pod joins as a new member with an empty
    /// volume. Absent: lost members are not replaced automatically.
    #[serde(
        default,
        skip_serializing_if = "Option::is_none",
        deserialize_with = "duration::deserialize_optional"
    )]
    #[schemars(schema_with = "schema::duration")]
    #[x_kube(
        validation = Rule::new(duration::at_least("1m"))
            .message("remediation.replaceAfter must be at least 1m, such as 12h or 30d: a member that only restarts must not be replaced")
    )]
    pub replace_after: Option<Duration>,
}

impl Default for RemediationSpec {
    fn default() -> Self {
        Self { approve: None, quorum_loss_grace: grace_default(), replace_after: None }
    }
}

fn grace_default() -> Duration {
    QUORUM_LOSS_GRACE_DEFAULT.into()
}

/// A remediation plan that waits for approval or is being carried out.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct Remediation {
    /// Identifies this plan. It is a digest of the facts that the plan is based on, so it changes when they change. To
    /// approve the plan, set `spec.remediation.approve` to it.
    pub nonce: String,
    /// What the plan does. `NewEpoch`: the store continues with one surviving member, in a new epoch, because its
    /// quorum is lost. `SetAside`: the data of a fenced member is moved to the folder `aside` on its volume, and its
    /// pod joins as a new member.
    #[serde(rename = "type")]
    pub kind: RemediationKind,
    /// What the plan does and which events it would lose, as text.
    pub summary: String,
    /// The member that the store would continue with. Only in a `NewEpoch` plan.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub survivor: Option<Holding>,
    /// Members whose events would be lost, as far as the operator can tell. Their volumes are kept.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub given_up: Vec<Holding>,
    /// When the plan was published.
    #[schemars(schema_with = "schema::time")]
    pub proposed_at: Time,
    /// When the operator saw the approval and began to carry out the plan.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::time")]
    pub approved_at: Option<Time>,
}

/// What a plan does.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq)]
pub enum RemediationKind {
    /// The store continues with one surviving member, in a new epoch, because its quorum is lost.
    NewEpoch,
    /// The data of a fenced member is moved to the folder `aside` on its volume, and its pod joins as a new member.
    SetAside,
}

/// A member and how far its data reaches.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct Holding {
    /// The member's node id.
    #[serde(rename = "nodeID")]
    #[schemars(schema_with = "schema::node_id")]
    pub node_id: u64,
    /// The member's pod.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub pod: String,
    /// The id of the member's volume. Absent if the node did not answer.
    #[serde(default, rename = "volumeID", skip_serializing_if = "Option::is_none")]
    pub volume_id: Option<String>,
    /// The member has every position below this one. Absent if the node did not answer.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::position")]
    pub next_position: Option<u64>,
    /// The time of the member's last event.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::time")]
    pub last_event_time: Option<Time>,
    /// The index of the last entry in the member's log.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::position")]
    pub last_log_index: Option<u64>,
}

/// A remediation plan that was carried out. The record is permanent.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct RemediationRecord {
    /// The nonce of the plan.
    pub nonce: String,
    /// What the plan did: `NewEpoch` or `SetAside`.
    #[serde(rename = "type")]
    pub kind: RemediationKind,
    /// The summary of the plan.
    pub summary: String,
    /// The epoch of the store after the plan.
    #[schemars(schema_with = "schema::position")]
    pub epoch: u64,
    /// When the plan was completed.
    #[schemars(schema_with = "schema::time")]
    pub completed_at: Time,
}

/// The last position that the operator saw while the store had a leader.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct Progress {
    /// All positions below this one were assigned.
    #[schemars(schema_with = "schema::position")]
    pub next_position: u64,
    /// When the operator saw it.
    #[schemars(schema_with = "schema::time")]
    pub seen_at: Time,
}
