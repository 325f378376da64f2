//! The JSON form of subscriptions, which the command line reads and prints.

use prost_types::field_descriptor_proto::Type;
use prost_types::{FieldDescriptorProto, FileDescriptorSet};
use tonic_prost_build::Builder;

/// The definition of a subscription, and its parts. They have a JSON form with one entry for each field.
const MESSAGES: [&str; 6] =
    ["SubscriptionDefinition", "EventPayload", "PayloadCondition", "Tags", "Partition", "Sink"];

/// The parts that contain only a `oneof`. Their JSON form is that of the `oneof`: `{"stream": "orders-1"}`.
const ONEOFS: [&str; 3] = ["Selector", "EventPattern", "StartFrom"];

/// The enums of these messages.
const ENUMS: [&str; 3] = ["BufferStrategy", "SinkMode", "PayloadOperator"];

/// The fields that JSON must contain. All others may be absent.
const REQUIRED: [&str; 7] = [
    "SubscriptionDefinition.name",
    "PayloadCondition.field",
    "PayloadCondition.value",
    "Tags.tags",
    "Partition.index",
    "Partition.count",
    "Sink.url",
];

/// The texts that contain JSON.
const JSON_TEXTS: [&str; 2] = ["PayloadCondition.value", "EventPattern.kind.fields"];

/// Symbols that JSON may contain instead of the name of an operator.
const OPERATORS: [(&str, &str); 7] = [
    ("EQ", "=="),
    ("EQ", "="),
    ("NE", "!="),
    ("GT", ">"),
    ("GTE", ">="),
    ("LT", "<"),
    ("LTE", "<="),
];

/// Derives the JSON form with `serde`. Each field has its name in the protocol, and each value of an enum has its name
/// without the prefix, in lower case.
pub fn derive_json(mut builder: Builder, descriptors: &FileDescriptorSet) -> Builder {
    const DERIVE: &str = "#[derive(serde::Serialize, serde::Deserialize)]";
    const LOWER_CASE: &str = "#[serde(rename_all = \"snake_case\")]";
    for name in MESSAGES {
        builder = builder
            .message_attribute(path(name), DERIVE)
            .message_attribute(path(name), "#[serde(deny_unknown_fields)]");
    }
    for name in ONEOFS {
        builder = builder
            .message_attribute(path(name), DERIVE)
            .message_attribute(path(name), "#[serde(transparent)]")
            .enum_attribute(path(name), DERIVE)
            .enum_attribute(path(name), LOWER_CASE);
    }
    for name in ENUMS {
        builder = builder.enum_attribute(path(name), DERIVE).enum_attribute(path(name), LOWER_CASE);
    }
    for name in ["Subscription", "SubscriptionCheckpoint"] {
        builder = builder.message_attribute(path(name), "#[derive(serde::Serialize)]");
    }
    for name in ["Subscription.consumer_statuses", "Subscription.revision"] {
        builder = builder.field_attribute(path(name), "#[serde(skip)]");
    }
    builder = builder.field_attribute(
        path("Selector.kind.all"),
        "#[serde(deserialize_with = \"crate::json::read_switch\")]",
    );
    for name in JSON_TEXTS {
        builder = builder.field_attribute(path(name), "#[serde(with = \"crate::json::text\")]");
    }
    for (name, symbol) in OPERATORS {
        let name = path(&format!("PayloadOperator.PAYLOAD_OPERATOR_{name}"));
        builder = builder.field_attribute(name, format!("#[serde(alias = \"{symbol}\")]"));
    }
    for of_enum in descriptors.file.iter().flat_map(|file| &file.enum_type) {
        // The first value means that the field is not set.
        if ENUMS.contains(&of_enum.name()) {
            let name = path(&format!("{}.{}", of_enum.name(), of_enum.value[0].name()));
            builder = builder.field_attribute(name, "#[serde(skip_deserializing)]");
        }
    }
    for message in descriptors.file.iter().flat_map(|file| &file.message_type) {
        for field in &message.field {
            let name = format!("{}.{}", message.name(), field.name());
            if MESSAGES.contains(&message.name()) && !REQUIRED.contains(&name.as_str()) {
                builder = builder.field_attribute(path(&name), optional(field));
            }
        }
    }
    builder
}

fn path(name: &str) -> String {
    format!(".reckon.v1.{name}")
}

/// The attribute of a field that may be absent. It is left out if it is not set, except a `bool` without presence.
fn optional(field: &FieldDescriptorProto) -> String {
    const SKIP: &str = "skip_serializing_if = \"crate::json::is_default\"";
    match field.r#type() {
        Type::Bool if field.proto3_optional() => {
            let read = "deserialize_with = \"crate::json::read_optional_switch\"";
            format!("#[serde(default, {SKIP}, {read})]")
        }
        Type::Bool => {
            "#[serde(default, deserialize_with = \"crate::json::read_switch\")]".to_owned()
        }
        Type::Enum => {
            // The field is an `i32`.
            let name = field.type_name().trim_start_matches(".reckon.v1.");
            let write = format!("serialize_with = \"crate::json::write_enum::<{name}, _>\"");
            let read = format!("deserialize_with = \"crate::json::read_enum::<{name}, _>\"");
            format!("#[serde(default, {SKIP}, {write}, {read})]")
        }
        _ => {
            let read = "deserialize_with = \"crate::json::read_optional\"";
            format!("#[serde(default, {SKIP}, {read})]")
        }
    }
}
