//! Generates the messages, clients and servers of both protocols.

use std::fmt::Write as _;
use std::fs;
use std::path::Path;

use anyhow::Result;
use prost_types::FileDescriptorSet;
use protox::Compiler;
use tonic_prost_build::Builder;

use crate::json::derive_json;
use crate::shared_calls::SharedCalls;
use crate::write_code;

/// The services that tests replace.
const REPLACED_SERVICES: [&str; 8] =
    ["Backups", "Cluster", "Keys", "Links", "Scavenge", "Schemas", "Streams", "Subscriptions"];

const WITHIN_API: SharedCalls = SharedCalls { api_crate: "crate" };
const OUTSIDE_API: SharedCalls = SharedCalls { api_crate: "reckon_api" };

/// `prost` no longer derives `Eq` and `Hash` for these messages and their `oneof`s, because they now contain a list of
/// messages. `.ci/run release api` names each type that has lost a trait of the last release.
const HASHED_IN_A_RELEASE: [&str; 10] = [
    "Backup",
    "CreateBackupResponse",
    "CreatedBackup",
    "EraseResponse",
    "GetCheckpointResponse",
    "GetStreamResponse",
    "Increments",
    "InstallSnapshotRequest",
    "ReplicateRequest",
    "VerifyBackupResponse",
];

pub fn generate_reckon(compiler: &Compiler, out: &Path) -> Result<()> {
    // Only the encoded form contains the option `right` of the methods.
    fs::write(out.join("descriptors.bin"), compiler.encode_file_descriptor_set())?;
    let mut descriptors = compiler.file_descriptor_set();
    descriptors.file.retain(|file| file.package() == "reckon.v1");
    // Fields named `from` in Rust and JSON have another name in the protocol, because `from` is a keyword in Python.
    let messages = descriptors.file.iter_mut().flat_map(|file| &mut file.message_type);
    for field in messages.flat_map(|message| &mut message.field) {
        if field.json_name() == "from" {
            field.name = Some("from".to_owned());
        }
    }
    let builder = HASHED_IN_A_RELEASE.iter().fold(builder(out), |builder, message| {
        builder.type_attribute(format!(".reckon.v1.{message}"), "#[derive(Eq, Hash)]")
    });
    derive_json(builder, &descriptors).compile_fds(descriptors.clone())?;
    WITHIN_API.rewrite_methods(out)?;
    WITHIN_API.list_messages(&descriptors, ".reckon.v1.", out)?;
    list_unary_requests(&descriptors, out)?;
    generate_partial_servers(descriptors, &out.join("partial"))
}

pub fn generate_kurrentdb(compiler: &Compiler, out: &Path) -> Result<()> {
    fs::write(out.join("descriptors.bin"), compiler.encode_file_descriptor_set())?;
    let descriptors = compiler.file_descriptor_set();
    builder(out).include_file("protocol.rs").compile_fds(descriptors.clone())?;
    OUTSIDE_API.rewrite_methods(out)?;
    OUTSIDE_API.list_messages(&descriptors, ".", out)
}

/// Implements `UnaryRequest`. The service for peers shares a request with another one, and is left out.
fn list_unary_requests(descriptors: &FileDescriptorSet, out: &Path) -> Result<()> {
    let mut code = String::from("crate::calls::unary::unary_requests! {\n");
    let services = descriptors.file.iter().flat_map(|file| &file.service);
    for service in services.filter(|service| service.name() != "Peer") {
        let methods = service.method.iter();
        for method in methods.filter(|it| !it.client_streaming() && !it.server_streaming()) {
            let path = format!("/reckon.v1.{}/{}", service.name(), method.name());
            let request = method.input_type().trim_start_matches(".reckon.v1.");
            let answer = method.output_type().trim_start_matches(".reckon.v1.");
            writeln!(code, "    {path:?} {request} => {answer},")?;
        }
    }
    write_code(&out.join("unary_requests.rs"), &(code + "}"))
}

/// Generates `testing::partial`.
fn generate_partial_servers(mut descriptors: FileDescriptorSet, out: &Path) -> Result<()> {
    for file in &mut descriptors.file {
        file.service.retain(|service| REPLACED_SERVICES.contains(&service.name()));
        // The comments are in the complete services.
        file.source_code_info = None;
    }
    fs::create_dir_all(out)?;
    let builder = builder(out).build_client(false).generate_default_stubs(true);
    builder.extern_path(".reckon.v1", "crate::v1").compile_fds(descriptors)?;
    WITHIN_API.rewrite_methods(out)
}

fn builder(out: &Path) -> Builder {
    // Maps are encoded in the order of their keys, so that equal messages have equal bytes.
    tonic_prost_build::configure().bytes(".").btree_map(".").out_dir(out)
}
