//! The status of a `Subscription`. The operator can rebuild all of it by observing the store.
//!
//! A parked event is kept for a replay and not delivered until then, usually because it failed too often.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::schema;

/// The state of the subscription as the operator last observed it. The numbers are from `lastRefreshed`, and the lag is
/// rounded; the store's metrics are exact.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct SubscriptionStatus {
    /// The generation of the specification that this status describes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,

    /// The current conditions of the subscription, one per type.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(schema_with = "schema::conditions")]
    pub conditions: Vec<Condition>,

    /// The key that the store derived from the subscription's name. Absent until the store has the subscription.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,

    /// The type of the subscription, which follows from its selector.
    #[serde(default, rename = "type", skip_serializing_if = "Option::is_none")]
    pub type_: Option<String>,

    /// The generation of the specification whose sink answered `410 Gone`. The sink has no pods until the specification
    /// changes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sink_gone_generation: Option<i64>,

    /// The schema of `spec.postgres`. It stays when that field is removed, and no other schema can follow it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 63))]
    pub postgres_schema: Option<String>,

    /// The number of selected events that are not processed yet, rounded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::count")]
    pub lag_events: Option<u64>,

    /// The age of the oldest event that is not processed yet, in seconds, rounded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::count")]
    pub lag_seconds: Option<u64>,

    /// The number of parked events.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::count")]
    pub parked: Option<u64>,

    /// The number of pending events: delivered, but not acknowledged.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::count")]
    pub in_flight: Option<u64>,

    /// The number of connected consumers, including those on standby.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::count")]
    pub consumers: Option<u64>,

    /// The number of events that `spec.strategy` has dropped since the subscription was created.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::count")]
    pub dropped: Option<u64>,

    /// What the subscription does: `Idle` (no consumer is connected), `CatchingUp` (it delivers older events) or `Live`
    /// (it delivers new events).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mode: Option<SubscriptionMode>,

    /// Up to where the subscription has processed its events.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub checkpoint: Option<SubscriptionCheckpoint>,

    /// When the numbers above were read. They are only written when a change is seen.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::time")]
    pub last_refreshed: Option<Time>,
}

/// What a subscription does.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq)]
pub enum SubscriptionMode {
    /// No consumer is connected.
    Idle,
    /// It delivers older events.
    CatchingUp,
    /// It delivers new events.
    Live,
}

/// Up to where a subscription has processed its events.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct SubscriptionCheckpoint {
    /// All events below this position are processed, except pending ones.
    #[schemars(schema_with = "schema::position")]
    pub position: u64,

    /// When the subscription checkpoint was written. Absent if there is none yet.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::time")]
    pub time: Option<Time>,
}
