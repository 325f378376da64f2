//! Which events a subscription selects.

use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::schema;

/// Which events to deliver. Set exactly one field. Events of system streams (`$…`) are only delivered if `stream` names
/// the stream exactly.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "cel", x_kube(cel))]
#[x_kube(
    validation = Rule::new("[has(self.all), has(self.stream), has(self.eventType), has(self.eventPattern), has(self.eventPayload), has(self.tags)].filter(given, given).size() == 1")
        .message("selector must have exactly one of all, stream, eventType, eventPattern, eventPayload and tags"),
    validation = Rule::new("!has(self.all) || self.all")
        .message("selector.all can only be true: to select fewer events, set another field instead")
)]
pub struct Selector {
    /// `true`: all events.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub all: Option<bool>,

    /// The events of the stream with exactly this id. `$all`: all events.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 512))]
    pub stream: Option<String>,

    /// The events of this type.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 512))]
    pub event_type: Option<String>,

    /// The events that match a pattern of stream ids, or of fields in the event's envelope and metadata.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub event_pattern: Option<EventPattern>,

    /// The events whose data meets conditions.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub event_payload: Option<EventPayload>,

    /// The events with any or all of these tags.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tags: Option<Tags>,
}

impl Selector {
    /// The subscription type of this selector. `None` if no field is set.
    pub fn kind(&self) -> Option<&'static str> {
        [
            ("all", self.all.is_some()),
            ("stream", self.stream.is_some()),
            ("event_type", self.event_type.is_some()),
            ("event_pattern", self.event_pattern.is_some()),
            ("event_payload", self.event_payload.is_some()),
            ("tags", self.tags.is_some()),
        ]
        .into_iter()
        .find_map(|(kind, given)| given.then_some(kind))
    }
}

/// A pattern. Set exactly one field.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "cel", x_kube(cel))]
#[x_kube(
    validation = Rule::new("has(self.stream) != has(self.fields)")
        .message("selector.eventPattern must have exactly one of stream and fields")
)]
pub struct EventPattern {
    /// A pattern of stream ids: `*` stands for any characters or none, `?` for one character, and `\` makes the next
    /// character literal.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 1024))]
    pub stream: Option<String>,

    /// An object whose fields must all be equal in the event. Each field is compared with the field of the same name in
    /// the event's envelope (`event_type`, `stream_id`, `tags`, `actor_id`, …), or else in its metadata.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::free_form")]
    pub fields: Option<serde_json::Map<String, Value>>,
}

/// Conditions on events whose data is a JSON object. If `conditions` and `expression` are both set, the event must meet
/// both. An event does not match if a field is missing or has another type.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "cel", x_kube(cel))]
#[x_kube(
    validation = Rule::new("has(self.expression) || (has(self.conditions) && size(self.conditions) > 0)")
        .message("selector.eventPayload must have conditions, an expression, or both")
)]
pub struct EventPayload {
    /// Conditions that the event must all meet.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 64))]
    pub conditions: Vec<PayloadCondition>,

    /// A CEL expression over `event` that returns a bool.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 4096))]
    pub expression: Option<String>,
}

/// A condition on one field of the data.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct PayloadCondition {
    /// The path of the field: `a.b` is the field `b` in the field `a`.
    #[schemars(length(min = 1, max = 1024))]
    pub field: String,

    /// How to compare the field with `value`: `Eq` (equal), `Ne` (not equal), `Gt` (greater), `Gte` (greater or equal),
    /// `Lt` (less), `Lte` (less or equal) or `In` (one of a list).
    #[serde(default)]
    pub operator: PayloadOperator,

    /// The value to compare with: a string, a number, true, false or null; for `In` a list of them. Absent: null.
    #[serde(default)]
    #[schemars(schema_with = "schema::any_value")]
    pub value: Value,
}

/// How a field of the data is compared with a value.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum PayloadOperator {
    /// Equal.
    #[default]
    Eq,
    /// Not equal.
    Ne,
    /// Greater.
    Gt,
    /// Greater or equal.
    Gte,
    /// Less.
    Lt,
    /// Less or equal.
    Lte,
    /// One of a list.
    In,
}

/// Tags that an event must have.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct Tags {
    /// The tags.
    #[schemars(length(min = 1, max = 100), inner(length(min = 1, max = 256)))]
    pub names: Vec<String>,

    /// If true, the event must have all of the tags. Otherwise one is enough.
    #[serde(default)]
    pub all: bool,
}
