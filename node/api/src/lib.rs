//! The protocol of Reckon, `reckon.v1`, as generated code, and a client that sends its calls to the leader.
//!
//! This crate does not depend on the implementation of a node.

#[doc(hidden)]
pub mod attempt;
#[doc(hidden)]
pub mod calls;
mod checkpoint;
pub mod client;
pub mod connect;
pub mod definition;
#[doc(hidden)]
pub mod erased;
mod event_id;
mod failure;
mod json;
mod listen;
#[doc(hidden)]
pub mod log_levels;
pub mod metadata_from_data;
pub mod proxy;
mod reason;
mod schedule;
pub mod selector;
#[doc(hidden)]
mod short_read;
pub mod snapshot_record;
#[cfg(any(test, feature = "testing"))]
pub mod testing;
pub mod text;
pub mod trace;

pub use client::Client;
pub use event_id::{FOREIGN_ID_NAMESPACE, canonical_id, event_id, foreign_event_id};
pub use listen::{everywhere, listen};
pub use reason::{CLIENT_CONNECTIONS, ERROR_DOMAIN, PEER_PORT_REFUSAL, Reason};
pub use schedule::cron_fields;

/// The generated messages, clients and servers of `reckon.v1`.
#[allow(clippy::pedantic, clippy::large_enum_variant, deprecated, missing_debug_implementations)]
pub mod v1 {
    include!("../generated/reckon.v1.rs");
    include!("../generated/wire_messages.rs");
    include!("../generated/unary_requests.rs");

    /// The encoded `FileDescriptorSet` of all services, for reflection.
    pub const FILE_DESCRIPTOR_SET: &[u8] = include_bytes!("../generated/descriptors.bin");
}

// Compiles the Rust examples of the manual.
#[cfg(doctest)]
#[doc = include_str!("../../docs/clients.md")]
pub struct ClientsPage;

#[cfg(test)]
mod tests {
    use std::collections::HashSet;

    use prost::Message as _;
    use prost_types::{FieldDescriptorProto, FileDescriptorSet};

    use super::v1;

    /// Each of these has gained a list of messages since a release. `GetStreamResponse` did so after the first one,
    /// with which `.ci/run release api` does not compare.
    #[test]
    fn messages_of_releases_stay_keys_of_sets() {
        type Messages = (
            v1::CreateBackupResponse,
            v1::EraseResponse,
            v1::GetCheckpointResponse,
            v1::GetStreamResponse,
            v1::InstallSnapshotRequest,
            v1::ReplicateRequest,
            v1::VerifyBackupResponse,
        );
        assert_eq!(HashSet::from([Messages::default(), Messages::default()]).len(), 1);
    }

    /// Generated Python code cannot use a field with such a name as an attribute or argument. The generators for Go,
    /// Java, C#, TypeScript and Rust change the names that are keywords there.
    const PYTHON_KEYWORDS: [&str; 35] = [
        "False", "None", "True", "and", "as", "assert", "async", "await", "break", "class",
        "continue", "def", "del", "elif", "else", "except", "finally", "for", "from", "global",
        "if", "import", "in", "is", "lambda", "nonlocal", "not", "or", "pass", "raise", "return",
        "try", "while", "with", "yield",
    ];

    fn files() -> FileDescriptorSet {
        let mut files = FileDescriptorSet::decode(v1::FILE_DESCRIPTOR_SET).unwrap();
        files.file.retain(|file| file.package() == "reckon.v1");
        files
    }

    /// All fields, each after the name of its message.
    fn fields() -> Vec<(String, FieldDescriptorProto)> {
        let messages = files().file.into_iter().flat_map(|file| file.message_type);
        messages
            .flat_map(|message| {
                let name = message.name().to_owned();
                message.field.into_iter().map(move |field| (name.clone(), field))
            })
            .collect()
    }

    #[test]
    fn field_names_are_no_python_keywords() {
        for (message, field) in fields() {
            assert!(!PYTHON_KEYWORDS.contains(&field.name()), "{message}.{}", field.name());
        }
    }

    #[test]
    fn renamed_fields_keep_their_json_name() {
        let mut renamed: Vec<String> = fields()
            .iter()
            .filter(|(_, field)| field.json_name() == "from")
            .map(|(message, field)| format!("{message}.{}", field.name()))
            .collect();
        renamed.sort();
        let expected = [
            "FollowRequest.start_from",
            "HealthNotice.from_state",
            "ReadAllRequest.start_from",
            "ReadRequest.start_from",
        ];
        assert_eq!(renamed, expected);
    }

    #[test]
    fn every_file_names_its_go_and_java_packages() {
        for file in files().file {
            let options = file.options.clone().unwrap_or_default();
            assert_eq!(options.go_package(), "reckon.dev/reckon/v1;reckonv1", "{}", file.name());
            assert_eq!(options.java_package(), "dev.reckon.v1", "{}", file.name());
            assert!(options.java_multiple_files(), "{}", file.name());
            // A class for the file itself must differ from those of all messages and services.
            assert!(options.java_outer_classname().ends_with("Proto"), "{}", file.name());
        }
    }
}
