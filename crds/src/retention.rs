//! Retention of a store: the rules by which it removes old events, and what they have removed.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::KubeSchema;
use kube::core::Duration;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{duration, schema};

/// Five cron fields or a name such as `@daily`. This is a rough check; the node parses the schedule exactly.
const SCHEDULE_IS_CRON: &str = "self.matches('^ *([-0-9*/,]+( +[-0-9A-Za-z*/,#?]+){4}|@(yearly|annually|monthly|weekly|daily|midnight|hourly)) *$')";

/// Which events the store removes in the background, and when.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "cel", x_kube(cel))]
pub struct RetentionSpec {
    /// The first rule whose pattern matches a stream applies to it. Streams without a rule keep their events.
    #[schemars(length(min = 1, max = 100))]
    pub rules: Vec<RetentionRule>,

    /// When the rules may be applied. Absent: always.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub window: Option<RetentionWindow>,

    /// How long subscriptions hold events back, such as `30d`; at least 1 minute. Older events are removed although a
    /// subscription has still to deliver them. Absent: without a limit, so a forgotten subscription can fill the disk.
    #[serde(
        default,
        skip_serializing_if = "Option::is_none",
        deserialize_with = "duration::deserialize_optional"
    )]
    #[schemars(schema_with = "schema::duration")]
    #[x_kube(
        validation = Rule::new(duration::at_least("1m"))
            .message("retention.maxHold must be at least 1m, such as 12h or 30d")
    )]
    pub max_hold: Option<Duration>,
}

/// Removes the events of a stream that are too old or too many. Without `maxAge` and `maxEvents` it keeps all events.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "cel", x_kube(cel))]
pub struct RetentionRule {
    /// A pattern for the whole name of a stream: `*` is any text, `?` one character, and `\` makes the next character
    /// literal.
    #[schemars(length(min = 1, max = 1024))]
    pub pattern: String,

    /// Removes events that are older than this, such as `12h` or `30d`; at least 1 minute.
    #[serde(
        default,
        skip_serializing_if = "Option::is_none",
        deserialize_with = "duration::deserialize_optional"
    )]
    #[schemars(schema_with = "schema::duration")]
    #[x_kube(
        validation = Rule::new(duration::at_least("1m"))
            .message("retention.rules[].maxAge must be at least 1m, such as 12h or 30d")
    )]
    pub max_age: Option<Duration>,

    /// Removes the oldest events of a stream until it has this number.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1))]
    pub max_events: Option<i64>,

    /// Keeps the events that no snapshot of their stream includes: without them, no program could compute the state of
    /// the stream again.
    #[serde(default = "require_snapshot_default")]
    pub require_snapshot: bool,

    /// If true, the events are written to `spec.archive` and verified before they are removed. Required in a rule with
    /// a limit if the store has `spec.archive`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub archive: Option<bool>,
}

const fn require_snapshot_default() -> bool {
    true
}

/// A repeated time in which the retention rules may be applied.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "cel", x_kube(cel))]
pub struct RetentionWindow {
    /// When the window begins: five cron fields in UTC (minute, hour, day of month, month, day of week), or `@hourly`,
    /// `@daily`, `@weekly`, `@monthly` or `@yearly`.
    #[schemars(schema_with = "schema::schedule")]
    #[x_kube(
        validation = Rule::new(SCHEDULE_IS_CRON)
            .message("retention.window.schedule must be five fields of cron in UTC, such as `0 2 * * *` for 02:00 every day, or @hourly, @daily, @weekly, @monthly or @yearly")
    )]
    pub schedule: String,

    /// The length of the window, such as `4h`; at least 1 minute.
    #[serde(deserialize_with = "duration::deserialize")]
    #[schemars(schema_with = "schema::duration")]
    #[x_kube(
        validation = Rule::new(duration::at_least("1m"))
            .message("retention.window.duration must be at least 1m, such as 30m or 4h")
    )]
    pub duration: Duration,
}

/// What the retention rules have removed in the last pass over all streams. The leader makes a pass every ten minutes.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct RetentionStatus {
    /// When the last pass ended. Absent before the first one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::time")]
    pub last_pass: Option<Time>,
    /// The number of events that it removed.
    #[serde(default)]
    #[schemars(schema_with = "schema::count")]
    pub events: u64,
    /// The number of streams from which it removed events.
    #[serde(default)]
    #[schemars(schema_with = "schema::count")]
    pub streams: u64,
    /// The number of streams of which events remain because no snapshot includes them.
    #[serde(default)]
    #[schemars(schema_with = "schema::count")]
    pub streams_without_snapshot: u64,
    /// The number of streams of which events remain because subscriptions have still to deliver them.
    #[serde(default)]
    #[schemars(schema_with = "schema::count")]
    pub streams_held: u64,
    /// The oldest event that a subscription holds back. Absent: none does.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub held: Option<HeldEvent>,
}

/// An event that remains because a subscription has still to deliver it.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct HeldEvent {
    /// The subscription, or a link as `$link:<name>`.
    pub subscription: String,
    /// When the event was stored.
    #[schemars(schema_with = "schema::time")]
    pub stored_at: Time,
    /// When the subscription last made progress.
    #[schemars(schema_with = "schema::time")]
    pub progress_at: Time,
}
