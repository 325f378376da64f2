//! The specification of a `Subscription`. All defaults and validation rules are in the schema.
//!
//! A parked event is kept for a replay and not delivered until then, usually because it failed too often.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::MicroTime;
use kube::core::Duration;
use kube::{CustomResource, KubeSchema};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Postgres, Selector, Sink, SubscriptionStatus};
use crate::{duration, schema};

/// The longest name of a `Subscription`. The sink's objects are named after it with five more characters, and a label
/// value has at most 63.
pub const SUBSCRIPTION_NAME_LENGTH_MAX: usize = 58;

/// Which events of a store to deliver, how, and where to.
#[derive(CustomResource, KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[cfg_attr(feature = "cel", kube(cel))]
#[kube(
    group = "reckon.dev",
    version = "v1alpha1",
    kind = "Subscription",
    plural = "subscriptions",
    shortname = "rsub",
    category = "reckon",
    namespaced,
    status = "SubscriptionStatus",
    derive = "PartialEq",
    doc = "A subscription of a store: it delivers selected events to consumers that connect, to an HTTP endpoint, or to PostgreSQL.",
    annotation("helm.sh/resource-policy", "keep"),
    annotation("argocd.argoproj.io/sync-options", "Prune=false,Delete=false"),
    annotation("kustomize.toolkit.fluxcd.io/prune", "disabled"),
    printcolumn(name = "Store", type_ = "string", json_path = ".spec.storeRef.name"),
    printcolumn(name = "Type", type_ = "string", json_path = ".status.type"),
    printcolumn(
        name = "Ready",
        type_ = "string",
        json_path = ".status.conditions[?(@.type==\"Ready\")].status"
    ),
    printcolumn(
        name = "Lag",
        type_ = "integer",
        json_path = ".status.lagEvents",
        description = "Selected events that are not processed yet, rounded"
    ),
    printcolumn(
        name = "Parked",
        type_ = "integer",
        json_path = ".status.parked",
        description = "Parked events"
    ),
    printcolumn(
        name = "Status",
        type_ = "string",
        json_path = ".status.conditions[?(@.type==\"Ready\")].reason",
        priority = "1"
    ),
    printcolumn(
        name = "Mode",
        type_ = "string",
        json_path = ".status.mode",
        priority = "1"
    ),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp"),
    validation = Rule::new("size(self.metadata.name) <= 58")
        .message("metadata.name must have at most 58 characters: labels and the sink are named after it"),
    validation = Rule::new("!has(self.spec.postgres) || has(oldSelf.spec.postgres) || !has(oldSelf.status) || !has(oldSelf.status.postgresSchema) || self.spec.postgres.schema == oldSelf.status.postgresSchema")
        .message("postgres.schema must equal status.postgresSchema, because that schema would miss erasures: create another Subscription")
)]
#[serde(rename_all = "camelCase")]
#[x_kube(
    validation = Rule::new("has(self.name) == has(oldSelf.name) && (!has(self.name) || self.name == oldSelf.name)")
        .message("name is immutable: create another Subscription"),
    validation = Rule::new("has(self.startFrom) == has(oldSelf.startFrom) && (!has(self.startFrom) || self.startFrom == oldSelf.startFrom)")
        .message("startFrom is immutable: use `reckon subscription reset` to move the checkpoint"),
    validation = Rule::new("has(self.partition) == has(oldSelf.partition) && (!has(self.partition) || self.partition == oldSelf.partition)")
        .message("partition is immutable: create another Subscription"),
    validation = Rule::new("has(self.keyExpression) == has(oldSelf.keyExpression) && (!has(self.keyExpression) || self.keyExpression == oldSelf.keyExpression)")
        .message("keyExpression is immutable: create another Subscription"),
    validation = Rule::new("!has(self.type) || self.type.replace('by_', '') == (has(self.selector.all) ? 'all' : has(self.selector.stream) ? 'stream' : has(self.selector.eventType) ? 'event_type' : has(self.selector.eventPattern) ? 'event_pattern' : has(self.selector.eventPayload) ? 'event_payload' : 'tags')")
        .message("type must be that of the selector, which is immutable"),
    validation = Rule::new("!has(self.startFrom) || !has(self.startFrom.version) || has(self.selector.stream)")
        .message("startFrom.version is only for a selector of one stream"),
    validation = Rule::new("!has(self.postgres) || !has(self.postgres.rebuild) || !self.postgres.rebuild || has(self.postgres.setupFrom)")
        .message("postgres.rebuild needs postgres.setupFrom"),
    validation = Rule::new("!has(self.postgres) || !has(self.sink)")
        .message("a Subscription has either sink or postgres: create one for each"),
    validation = Rule::new("!has(self.postgres) || (!has(self.partition) && !has(self.keyExpression) && self.strategy == 'Block')")
        .message("postgres gets all events in the store's order: remove partition, keyExpression and strategy")
)]
pub struct SubscriptionSpec {
    /// The store, in the same namespace; immutable. Stores of other namespaces are not allowed: a subscription sends
    /// events to the address in its sink, so it would give access to stores that the user has no permission for.
    #[x_kube(
        validation = Rule::new("self == oldSelf")
            .message("storeRef is immutable: create another Subscription")
    )]
    pub store_ref: StoreRef,

    /// The name of the subscription in the store; immutable. Absent: the name of this resource.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 256))]
    #[x_kube(
        validation = Rule::new("size(bytes(self)) <= 256")
            .message("name must have at most 256 bytes of UTF-8"),
        validation = Rule::new("self.matches('^\\\\P{Cc}*$')")
            .message("name must not have control characters")
    )]
    pub name: Option<String>,

    /// A text for people. It has no effect.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 1024))]
    #[x_kube(
        validation = Rule::new("size(bytes(self)) <= 1024")
            .message("description must have at most 1024 bytes of UTF-8")
    )]
    pub description: Option<String>,

    /// The type of the subscription, also with the prefix `by_`. It follows from the selector; if it is set, it must
    /// match.
    #[serde(default, rename = "type", skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::subscription_type")]
    pub type_: Option<String>,

    /// Which events to deliver; immutable.
    #[x_kube(
        validation = Rule::new("self == oldSelf")
            .message("selector is immutable: create another Subscription")
    )]
    pub selector: Selector,

    /// The event to start from; immutable. Absent: the first event.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub start_from: Option<StartFrom>,

    /// If true, the subscription is registered although selected events from its start on are removed, or its start is
    /// after the end of the store. `postgres.acceptIncomplete` implies it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub accept_incomplete: Option<bool>,

    /// The most consumers that receive events at the same time. Further consumers are on standby.
    #[serde(default = "pool_size_default")]
    #[schemars(range(min = 1, max = 1024), extend("format" = "int32"))]
    pub pool_size: u32,

    /// A CEL expression over `event` that returns the event's key, a string; immutable. Events with the same key are
    /// delivered in order. Absent: the key is the stream.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 4096))]
    pub key_expression: Option<String>,

    /// Deliver only one share of the streams; immutable.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub partition: Option<Partition>,

    /// How long a consumer may take to acknowledge the next event of a key, from 100 ms to 12 h. After this time the
    /// event is redelivered.
    #[serde(default = "ack_timeout_default", deserialize_with = "duration::deserialize")]
    #[schemars(schema_with = "schema::duration")]
    #[x_kube(
        validation = Rule::new(duration::between("100ms", "12h"))
            .message("ackTimeout must be from 100ms to 12h, such as 30s or 1h30m")
    )]
    pub ack_timeout: Duration,

    /// How many times a failed event is retried before it is parked. With 0 it is parked after the first failure.
    #[serde(default = "max_retries_default")]
    #[schemars(range(min = 0, max = 2_147_483_647), extend("format" = "int32"))]
    pub max_retries: u32,

    /// The time between two attempts to deliver an event.
    #[serde(default)]
    pub retry_backoff: RetryBackoff,

    /// The most pending events: delivered, but not acknowledged.
    #[serde(default = "max_in_flight_default")]
    #[schemars(range(min = 1, max = 100_000), extend("format" = "int32"))]
    pub max_in_flight: u32,

    /// The most events that the store reads ahead of the consumers.
    #[serde(default = "buffer_size_default")]
    #[schemars(range(min = 1, max = 100_000), extend("format" = "int32"))]
    pub buffer_size: u32,

    /// What happens to new events when the buffer is full because consumers are slow. `Block`: they wait in the store.
    /// `DropOldest`: the oldest undelivered events are dropped. `DropNewest`: new events are dropped. `Error`: the
    /// consumers are disconnected; the subscription checkpoint is kept. Older events that consumers catch up on are
    /// never dropped.
    #[serde(default)]
    pub strategy: Strategy,

    /// The used share of the buffer, in percent, above which the store warns.
    #[serde(default = "buffer_warning_percent_default")]
    #[schemars(range(min = 1, max = 100), extend("format" = "int32"))]
    pub buffer_warning_percent: u32,

    /// If true, the later events of a key wait behind its parked event. Otherwise they overtake it. Absent: true for a
    /// new subscription; an existing one keeps its value.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hold_key: Option<bool>,

    /// The HTTP endpoint that receives the events. Absent: consumers connect to the store to receive them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sink: Option<Sink>,

    /// The schema in PostgreSQL that receives the events, with their removals and erasures. Needs feature level 8.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub postgres: Option<Postgres>,

    /// What happens to the subscription in the store, with its subscription checkpoint and parked events, when this
    /// resource is deleted. `Delete`: it is deleted. `Retain`: it is kept, and a resource with the same definition uses
    /// it again.
    #[serde(default)]
    pub deletion_policy: DeletionPolicy,
}

impl SubscriptionSpec {
    /// Whether the subscription may start without removed events.
    pub fn accepts_incomplete(&self) -> bool {
        self.accept_incomplete == Some(true)
            || self.postgres.as_ref().is_some_and(|postgres| postgres.accept_incomplete)
    }

    /// Whether the operator runs pods that deliver the events.
    pub const fn has_sink(&self) -> bool {
        self.sink.is_some() || self.postgres.is_some()
    }
}

fn pool_size_default() -> u32 {
    1
}

fn ack_timeout_default() -> Duration {
    std::time::Duration::from_secs(30).into()
}

fn max_retries_default() -> u32 {
    10
}

fn max_in_flight_default() -> u32 {
    1_000
}

fn buffer_size_default() -> u32 {
    1_000
}

fn buffer_warning_percent_default() -> u32 {
    80
}

/// A store in the same namespace.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct StoreRef {
    /// The name of the `EventStore`.
    #[schemars(length(min = 1, max = 253))]
    pub name: String,
}

/// The event that a subscription starts from, inclusive. Set exactly one field.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "cel", x_kube(cel))]
#[x_kube(
    validation = Rule::new("[has(self.beginning), has(self.end), has(self.position), has(self.time), has(self.version)].filter(given, given).size() == 1")
        .message("startFrom must have exactly one of beginning, end, position, time and version"),
    validation = Rule::new("!has(self.beginning) || self.beginning")
        .message("startFrom.beginning can only be true: to start elsewhere, set another field instead"),
    validation = Rule::new("!has(self.end) || self.end")
        .message("startFrom.end can only be true: to start elsewhere, set another field instead")
)]
pub struct StartFrom {
    /// `true`: start with the first event.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub beginning: Option<bool>,

    /// `true`: start with the first event that is appended after the subscription is created.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub end: Option<bool>,

    /// Start at this position of the store.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::position")]
    pub position: Option<u64>,

    /// Start with the first event at or after this time, in RFC 3339.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::time")]
    pub time: Option<MicroTime>,

    /// Start at this version of the stream. Only with `selector.stream`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::position")]
    pub version: Option<u64>,
}

/// A share of the streams. A hash of the stream's id decides which share a stream belongs to.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "cel", x_kube(cel))]
#[x_kube(
    validation = Rule::new("self.index < self.count")
        .message("partition.index must be less than partition.count: it counts from 0")
)]
pub struct Partition {
    /// The number of this share, from 0.
    #[schemars(range(min = 0, max = 2_147_483_647), extend("format" = "int32"))]
    pub index: u32,

    /// How many shares there are.
    #[schemars(range(min = 1, max = 2_147_483_647), extend("format" = "int32"))]
    pub count: u32,
}

/// The time between two attempts. It doubles after each failure, from `min` up to `max`.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "cel", x_kube(cel))]
#[x_kube(
    validation = Rule::new(duration::in_order("min", "max"))
        .message("retryBackoff.min must not be longer than retryBackoff.max, which is 30s by default")
)]
pub struct RetryBackoff {
    /// The time after the first failure, at least 1 ms.
    #[serde(default = "retry_backoff_min_default", deserialize_with = "duration::deserialize")]
    #[schemars(schema_with = "schema::duration")]
    #[x_kube(
        validation = Rule::new(duration::between("1ms", "12h"))
            .message("retryBackoff.min must be from 1ms to 12h, such as 500ms or 30s")
    )]
    pub min: Duration,

    /// The longest time, at most 12 h.
    #[serde(default = "retry_backoff_max_default", deserialize_with = "duration::deserialize")]
    #[schemars(schema_with = "schema::duration")]
    #[x_kube(
        validation = Rule::new(duration::between("1ms", "12h"))
            .message("retryBackoff.max must be from 1ms to 12h, such as 30s or 10m")
    )]
    pub max: Duration,
}

impl Default for RetryBackoff {
    fn default() -> Self {
        Self { min: retry_backoff_min_default(), max: retry_backoff_max_default() }
    }
}

fn retry_backoff_min_default() -> Duration {
    std::time::Duration::from_millis(100).into()
}

fn retry_backoff_max_default() -> Duration {
    std::time::Duration::from_secs(30).into()
}

/// What happens to new events when the buffer is full because consumers are slow.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Strategy {
    /// They wait in the store. No event is dropped.
    #[default]
    Block,
    /// The oldest undelivered events are dropped. Older events that consumers catch up on are never dropped.
    DropOldest,
    /// New events are dropped while the buffer is full.
    DropNewest,
    /// The consumers receive an error and are disconnected. The subscription checkpoint is kept.
    Error,
}

/// What happens to a subscription in its store when its resource is deleted.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum DeletionPolicy {
    /// It is deleted, with its subscription checkpoint and parked events.
    #[default]
    Delete,
    /// It is kept. A resource with the same definition uses it again.
    Retain,
}
