//! Compiles the protobuf files of `reckon.v1` with `protox`, so that no `protoc` is needed.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use prost_types::field_descriptor_proto::Type;
use prost_types::{FieldDescriptorProto, FileDescriptorSet};
use tonic_prost_build::Builder;

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let root = PathBuf::from("../proto");
    let files = [
        "aggregates",
        "archives",
        "event",
        "filter",
        "subscription",
        "streams",
        "causation",
        "subscriptions",
        "changes",
        "snapshots",
        "schemas",
        "scavenge",
        "keys",
        "cluster",
        "backup",
        "health",
        "links",
        "memory",
        "peer",
        "registry",
        "rights",
        "security",
        "transfer",
    ]
    .map(|name| root.join(format!("reckon/v1/{name}.proto")));
    println!("cargo::rerun-if-changed={}", root.display());

    let mut compiler = protox::Compiler::new([root])?;
    compiler.include_source_info(true).include_imports(true).open_files(files)?;
    let out = PathBuf::from(std::env::var("OUT_DIR")?);
    // Only the encoded form contains the option `right` of the methods.
    std::fs::write(out.join("reckon_descriptor.bin"), compiler.encode_file_descriptor_set())?;
    let mut descriptors = compiler.file_descriptor_set();
    descriptors.file.retain(|file| file.package() == "reckon.v1");
    // Fields named `from` in Rust and JSON have another name in the protocol, because `from` is a keyword in Python.
    let messages = descriptors.file.iter_mut().flat_map(|file| &mut file.message_type);
    for field in messages.flat_map(|message| &mut message.field) {
        if field.json_name() == "from" {
            field.name = Some("from".to_owned());
        }
    }
    // Maps are encoded in the order of their keys, so that equal messages have equal bytes.
    let builder = tonic_prost_build::configure().bytes(".").btree_map(".");
    // A release has these traits. `prost` does not derive them for a message with a list of messages.
    let builder = builder.message_attribute(path("EraseResponse"), "#[derive(Eq, Hash)]");
    derive_json(builder, &descriptors).compile_fds(descriptors.clone())?;
    share_unary_path(&out.join("reckon.v1.rs"))?;
    std::fs::write(out.join("unary_messages.rs"), list_unary_messages(&descriptors))?;
    generate_partial_servers(descriptors, &out.join("partial"))
}

/// Each method that tonic generates creates this codec, and then makes one call with it.
const TYPED_CODEC: &str = "tonic_prost::ProstCodec::default()";

/// That call in a unary method of a client and of a server, each with its replacement.
const SHARED_CALLS: [(&str, &str); 2] = [
    ("self.inner.unary(req, path, codec)", "crate::unary::call(&mut self.inner, req, path, codec)"),
    ("grpc.unary(method, req)", "crate::unary::serve(&mut grpc, method, req)"),
];

/// Lets the unary methods in a generated file use `src/unary.rs`. All other methods stay as they are.
fn share_unary_path(file: &Path) -> std::io::Result<()> {
    let generated = std::fs::read_to_string(file)?;
    let mut pieces = generated.split(TYPED_CODEC);
    let mut code = pieces.next().unwrap_or_default().to_owned();
    for piece in pieces {
        if let Some((typed, shared)) = SHARED_CALLS.iter().find(|(typed, _)| piece.contains(typed))
        {
            code += "crate::unary::UnaryCodec";
            code += &piece.replace(typed, shared);
        } else {
            code += TYPED_CODEC;
            code += piece;
        }
    }
    std::fs::write(file, code)
}

fn list_unary_messages(descriptors: &FileDescriptorSet) -> String {
    let services = descriptors.file.iter().flat_map(|file| &file.service);
    let names: BTreeSet<&str> = services
        .flat_map(|service| &service.method)
        .filter(|method| !method.client_streaming() && !method.server_streaming())
        .flat_map(|method| [method.input_type(), method.output_type()])
        .map(|name| name.trim_start_matches(".reckon.v1."))
        .collect();
    format!("unary_messages! {{ {} }}", Vec::from_iter(names).join(" "))
}

/// The services that tests replace.
const REPLACED_SERVICES: [&str; 5] = ["Backups", "Cluster", "Scavenge", "Streams", "Subscriptions"];

/// Generates `testing::partial`.
fn generate_partial_servers(
    mut descriptors: FileDescriptorSet,
    out: &Path,
) -> Result<(), Box<dyn std::error::Error>> {
    for file in &mut descriptors.file {
        file.service.retain(|service| REPLACED_SERVICES.contains(&service.name()));
    }
    std::fs::create_dir_all(out)?;
    let builder = tonic_prost_build::configure().build_client(false).generate_default_stubs(true);
    builder.extern_path(".reckon.v1", "crate::v1").out_dir(out).compile_fds(descriptors)?;
    Ok(share_unary_path(&out.join("reckon.v1.rs"))?)
}

// ---- The JSON form of subscriptions, which the command line reads and prints ----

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
fn derive_json(mut builder: Builder, descriptors: &FileDescriptorSet) -> Builder {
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
    builder = builder.field_attribute(path("Subscription.consumer_statuses"), "#[serde(skip)]");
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

/// The attribute of a field that may be absent. It is left out if it is not set, except a `bool`.
fn optional(field: &FieldDescriptorProto) -> String {
    const SKIP: &str = "skip_serializing_if = \"crate::json::is_default\"";
    match field.r#type() {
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
