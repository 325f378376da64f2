//! Schemas of the fields whose Rust types have none, or one that the API server would refuse.

mod embedded;

pub use embedded::{affinity, network_peers, tolerations, topology_spread_constraints};
use schemars::{Schema, SchemaGenerator, json_schema};

/// A Kubernetes quantity: `10Gi`, `500m`, `2`, `0.5`. Only a schema without a type accepts both texts and fractions.
pub fn quantity(_: &mut SchemaGenerator) -> Schema {
    json_schema!({
        "pattern": QUANTITY_PATTERN,
        "minimum": 0,
        "x-kubernetes-preserve-unknown-fields": true,
    })
}

/// A map of resource names (`cpu`, `memory`) to quantities.
pub fn quantities(generator: &mut SchemaGenerator) -> Schema {
    json_schema!({ "type": "object", "additionalProperties": quantity(generator) })
}

/// The size of a volume: a quantity as a string. The length limit keeps the cost of the rule against shrinking low
/// enough for the API server.
pub fn volume_size(_: &mut SchemaGenerator) -> Schema {
    json_schema!({
        "type": "string",
        "pattern": QUANTITY_PATTERN,
        "minLength": 1,
        "maxLength": VOLUME_SIZE_LENGTH_MAX,
    })
}

/// The step by which a volume grows: a percentage of its size, or a quantity.
pub fn growth_step(_: &mut SchemaGenerator) -> Schema {
    let quantity = QUANTITY_PATTERN.trim_start_matches('^').trim_end_matches('$');
    json_schema!({
        "type": "string",
        "pattern": format!("^(([1-9][0-9]?|100)%|{quantity})$"),
        "minLength": 1,
        "maxLength": VOLUME_SIZE_LENGTH_MAX,
    })
}

/// An object with any fields.
pub fn free_form(_: &mut SchemaGenerator) -> Schema {
    json_schema!({ "type": "object", "x-kubernetes-preserve-unknown-fields": true })
}

/// A list of `meta/v1` conditions, merged by type.
pub fn conditions(_: &mut SchemaGenerator) -> Schema {
    json_schema!({
        "description": "The current conditions, one per type.",
        "type": "array",
        "x-kubernetes-list-type": "map",
        "x-kubernetes-list-map-keys": ["type"],
        "items": {
            "type": "object",
            "required": ["type", "status", "reason", "message", "lastTransitionTime"],
            "properties": {
                "type": { "type": "string", "maxLength": 316 },
                "status": { "type": "string", "enum": ["True", "False", "Unknown"] },
                "reason": { "type": "string", "minLength": 1, "maxLength": 1024 },
                "message": { "type": "string", "maxLength": 32_768 },
                "lastTransitionTime": { "type": "string", "format": "date-time" },
                "observedGeneration": { "type": "integer", "format": "int64", "minimum": 0 },
            },
        },
    })
}

/// A time in RFC 3339.
pub fn time(_: &mut SchemaGenerator) -> Schema {
    json_schema!({ "type": "string", "format": "date-time" })
}

/// A list of times in RFC 3339.
pub fn times(generator: &mut SchemaGenerator) -> Schema {
    json_schema!({ "type": "array", "items": time(generator) })
}

/// A node id, from 1. Kubernetes has no unsigned integers; node ids always fit into a signed one.
pub fn node_id(_: &mut SchemaGenerator) -> Schema {
    json_schema!({ "type": "integer", "format": "int64", "minimum": 1 })
}

/// A feature level, from 1.
pub fn feature_level(_: &mut SchemaGenerator) -> Schema {
    json_schema!({ "type": "integer", "format": "int32", "minimum": 1 })
}

/// A position in the store, or a version of a stream, from 0. Kubernetes has no unsigned integers.
pub fn position(_: &mut SchemaGenerator) -> Schema {
    json_schema!({ "type": "integer", "format": "int64", "minimum": 0 })
}

/// A count or an age in the status, from 0.
pub fn count(generator: &mut SchemaGenerator) -> Schema {
    position(generator)
}

/// The types of subscriptions, each also with the prefix `by_`.
pub fn subscription_type(_: &mut SchemaGenerator) -> Schema {
    json_schema!({
        "type": "string",
        "enum": [
            "all", "stream", "event_type", "event_pattern", "event_payload", "tags",
            "by_all", "by_stream", "by_event_type", "by_event_pattern", "by_event_payload", "by_tags",
        ],
    })
}

/// A duration. A validation rule of the field checks the format and the limits; see [`crate::duration`].
pub fn duration(_: &mut SchemaGenerator) -> Schema {
    json_schema!({ "type": "string", "maxLength": DURATION_LENGTH_MAX })
}

/// A duration whose null reaches the operator. Otherwise the API server would remove it.
pub fn nullable_duration(generator: &mut SchemaGenerator) -> Schema {
    let mut schema = duration(generator);
    schema.insert("nullable".to_owned(), true.into());
    schema
}

/// A flag whose null is refused, instead of being replaced by the default.
pub fn strict_flag(_: &mut SchemaGenerator) -> Schema {
    json_schema!({ "type": "boolean", "nullable": true, "enum": [true, false] })
}

/// A cron schedule. A validation rule of the field checks the format, because its message is clearer than that of a
/// schema pattern.
pub fn schedule(_: &mut SchemaGenerator) -> Schema {
    json_schema!({ "type": "string", "maxLength": SCHEDULE_LENGTH_MAX })
}

/// A list of DNS names, which may begin with a wildcard, and IP addresses.
pub fn host_names(_: &mut SchemaGenerator) -> Schema {
    json_schema!({
        "type": "array",
        "maxItems": 32,
        "items": {
            "type": "string",
            "maxLength": 253,
            "pattern": r"^(\*\.)?[a-z0-9:]([-a-z0-9.:]*[a-z0-9:])?$",
        },
    })
}

/// A list of names of client certificates. They have no dots, so none equals the name of a member or of the operator.
pub fn client_names(_: &mut SchemaGenerator) -> Schema {
    json_schema!({
        "type": "array",
        "maxItems": 32,
        "x-kubernetes-list-type": "set",
        "items": { "type": "string", "maxLength": 63, "pattern": "^[a-z]([-a-z0-9]*[a-z0-9])?$" },
    })
}

/// Any JSON value. Validation rules can only compare it.
pub fn any_value(_: &mut SchemaGenerator) -> Schema {
    json_schema!({ "nullable": true, "x-kubernetes-preserve-unknown-fields": true })
}

/// The pattern of a quantity that is not negative.
const QUANTITY_PATTERN: &str =
    r"^([0-9]+(\.[0-9]*)?|\.[0-9]+)(([KMGTPE]i)|[numkMGTPE]|([eE][+-]?[0-9]+))?$";

/// The maximum length of a volume's size. Realistic quantities need a third of it.
const VOLUME_SIZE_LENGTH_MAX: u32 = 32;

/// The maximum length of a schedule.
const SCHEDULE_LENGTH_MAX: u32 = 128;

/// The maximum length of a duration: four numbers of five digits with their units.
const DURATION_LENGTH_MAX: u32 = 28;
