//! The definitions that a store keeps in its replicated state: encryption rules, schemas and links.

// On the module, because the derived schema repeats each type.
#![allow(clippy::struct_excessive_bools, reason = "each is a field of the resource")]

use kube::KubeSchema;
use kube::core::Duration;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{duration, schema};

/// The master keys of a store, and the streams that it encrypts.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct EncryptionSpec {
    /// A Secret in the same namespace. Each entry is a master key of 32 bytes, raw, in hex or in base64; the last name
    /// is the current one. Without this Secret, encrypted data cannot be read or restored.
    #[schemars(length(min = 1, max = 253))]
    pub master_key_secret: String,

    /// Which key encrypts the new events of which streams. A rule that is removed here stays in the store.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 100))]
    pub streams: Vec<EncryptionRule>,
}

/// Encrypts the data of new events. The rule for a stream has precedence, then the longest prefix.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "cel", x_kube(cel))]
#[x_kube(
    validation = Rule::new("has(self.stream) != has(self.prefix)")
        .message("encryption.streams[] must have exactly one of stream and prefix")
)]
pub struct EncryptionRule {
    /// The name of one stream.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 512))]
    pub stream: Option<String>,

    /// The start of the names of streams. An empty text: all streams.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 512))]
    pub prefix: Option<String>,

    /// The name of the key. Absent: each stream has its own key, with the name of the stream.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 512))]
    pub key: Option<String>,
}

/// The schemas of one event type.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct SchemaSpec {
    /// The event type.
    #[schemars(length(min = 1, max = 512))]
    pub event_type: String,

    /// What happens to an event that violates its schema. `None`: events are not validated. `Warn`: it is counted and
    /// appended. `Reject`: the append is refused.
    #[serde(default)]
    pub enforcement: Enforcement,

    /// The versions. A registered version cannot be changed, and a new one must be higher than all registered ones.
    #[x_kube(merge_strategy = ListMerge::Map(vec!["version".into()]))]
    #[schemars(length(min = 1, max = 100))]
    pub versions: Vec<SchemaVersion>,
}

/// What happens to an event that violates its schema.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Enforcement {
    /// Events are not validated.
    #[default]
    None,
    /// The event is counted and appended.
    Warn,
    /// The append is refused.
    Reject,
}

/// One version of an event type.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct SchemaVersion {
    /// The `schema_version` of the events.
    #[schemars(range(min = 1, max = 2_147_483_647))]
    pub version: i32,

    /// A text for people.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub description: String,

    /// A JSON Schema for the data. Absent: any data.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::free_form")]
    pub json_schema: Option<serde_json::Value>,

    /// CEL expressions over `event`, which must all be true.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 16))]
    pub rules: Vec<String>,

    /// Steps that convert events of lower versions when they are read.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 100))]
    pub upcasts: Vec<UpcastStep>,
}

/// Converts an event from one version to the next.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct UpcastStep {
    /// The version that is converted.
    #[schemars(range(min = 1, max = 2_147_483_647))]
    pub from_version: i32,

    /// A CEL expression over `event` that returns a map with `data`, and optionally `metadata`.
    #[schemars(length(min = 1))]
    pub transform: String,
}

/// Derives the stream `$link:<name>` from other streams; without `stream` and `pattern`, from all. A change applies from
/// the checkpoint of the link on. The source and `backfill` cannot be changed.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "cel", x_kube(cel))]
#[x_kube(
    validation = Rule::new("!has(self.stream) || !has(self.pattern)")
        .message("links[] must have at most one of stream and pattern")
)]
pub struct LinkSpec {
    /// The name of the link.
    #[schemars(length(min = 1, max = 256))]
    pub name: String,

    /// The source: one stream.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 512))]
    pub stream: Option<String>,

    /// The source: the streams that match a pattern, as in `retention.rules`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 1024))]
    pub pattern: Option<String>,

    /// A CEL expression over `event` that selects events. Absent: all.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    #[schemars(length(min = 1))]
    pub filter: String,

    /// A CEL expression over `event` that returns a map with any of `data`, `metadata`, `event_type` and `tags`.
    /// Absent: events are copied.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    #[schemars(length(min = 1))]
    pub transform: String,

    /// If true, the link skips and counts the events that fail, instead of stopping at them.
    #[serde(default)]
    pub skip_failed: bool,

    /// If true, the transform may copy encrypted data into metadata, type or tags, which no erasure covers.
    #[serde(default)]
    pub accept_uncovered: bool,

    /// If true, the link also processes the events from before its first start.
    #[serde(default)]
    pub backfill: bool,

    /// If true, the link is created although its backfill lacks events that were truncated or scavenged.
    #[serde(default)]
    pub accept_incomplete: bool,

    /// Removes derived events that are older than this, such as `12h` or `30d`; at least 1 minute.
    #[serde(
        default,
        skip_serializing_if = "Option::is_none",
        deserialize_with = "duration::deserialize_optional"
    )]
    #[schemars(schema_with = "schema::duration")]
    #[x_kube(
        validation = Rule::new(duration::at_least("1m"))
            .message("links[].maxAge must be at least 1m, such as 12h or 30d")
    )]
    pub max_age: Option<Duration>,

    /// Removes the oldest derived events until the stream has this number.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1))]
    pub max_events: Option<i64>,

    /// If true, the link is stopped. Later it continues where it stopped.
    #[serde(default)]
    pub suspend: bool,
}
