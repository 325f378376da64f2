//! A standby: a store that follows the backups of another one until it replaces that store.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::schema;

/// The promotion of a standby.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct StandbySpec {
    /// If true, the standby closes its source, and replaces it. This cannot be taken back.
    #[serde(default)]
    pub promote: bool,

    /// Approves the loss in `status.standby` that has this `lossNonce`. Another nonce has no effect.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 64))]
    pub approve_loss: Option<String>,
}

/// The state of the pod that a promotion would use. It is updated every few seconds.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct StandbyStatus {
    /// The pod has every position below this one.
    #[schemars(schema_with = "schema::position")]
    pub position: u64,
    /// The time of its last event. Absent: it has none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::time")]
    pub last_event: Option<Time>,
    /// The time since it last had the newest point of the location.
    #[schemars(schema_with = "schema::position")]
    pub lag_seconds: u64,
    /// When the source last wrote to the location. An idle source does that once a minute.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::time")]
    pub source_seen_at: Option<Time>,
    /// Present if the source does not close after `promote`. To give up its events from `position` on, set
    /// `spec.standby.approveLoss` to this nonce.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub loss_nonce: Option<String>,
    /// When these values last changed.
    #[schemars(schema_with = "schema::time")]
    pub seen_at: Time,
}
