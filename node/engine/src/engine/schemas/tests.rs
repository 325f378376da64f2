use bytes::{Bytes, BytesMut};

use super::*;
use crate::engine::Command;
use crate::event::codec::Reader;

fn register(event_type: &str, version: u32, definition: &str) -> SchemaCommand {
    let definition = Bytes::copy_from_slice(definition.as_bytes());
    SchemaCommand::Register {
        event_type: event_type.to_owned(),
        version,
        definition,
        enforcement: None,
    }
}

fn enforce(enforcement: Enforcement) -> SchemaCommand {
    SchemaCommand::SetEnforcement { event_type: "A".to_owned(), enforcement }
}

fn unregister(event_type: &str) -> SchemaCommand {
    SchemaCommand::Unregister { event_type: event_type.to_owned() }
}

#[test]
fn versions_only_rise_and_never_change() {
    let mut schemas = Schemas::default();
    schemas.apply(register("A", 1, "one"), 10).unwrap();
    schemas.apply(register("A", 3, "three"), 20).unwrap();
    let before = schemas.clone();
    let first = SchemaOutcome::Registered {
        created: false,
        registered_at_us: 10,
        enforcement: Enforcement::None,
    };
    assert_eq!(schemas.apply(register("A", 1, "one"), 30), Ok(first));
    assert!(matches!(
        schemas.apply(register("A", 1, "other"), 30),
        Err(SchemaRefusal::Exists { .. })
    ));
    for command in [register("A", 2, "two"), register("B", 0, "zero")] {
        assert!(matches!(schemas.apply(command, 30), Err(SchemaRefusal::InvalidVersion { .. })));
    }
    assert_eq!(schemas, before);
}

#[test]
fn revision_rises_only_if_validation_can_differ() {
    let mut schemas = Schemas::default();
    for (command, revision) in [
        (register("A", 1, ""), 0),
        (enforce(Enforcement::None), 0),
        (enforce(Enforcement::Warn), 1),
        (enforce(Enforcement::Warn), 1),
        (register("A", 1, ""), 1),
        (register("B", 1, ""), 1),
        (unregister("B"), 1),
        (register("A", 2, ""), 2),
        (enforce(Enforcement::None), 3),
        (enforce(Enforcement::Reject), 4),
        (unregister("A"), 5),
        (unregister("A"), 5),
    ] {
        schemas.apply(command.clone(), 1).unwrap();
        assert_eq!(schemas.revision(), revision, "{command:?}");
    }
}

#[test]
fn registration_above_a_limit_is_refused() {
    let exceeded = |command: &dyn Fn(u32) -> SchemaCommand| {
        let mut schemas = Schemas::default();
        (1..3_000).find_map(|number| match schemas.apply(command(number), 1) {
            Err(SchemaRefusal::Limit { limit, .. }) => Some((limit, number)),
            _ => None,
        })
    };
    let large = "x".repeat(1 << 20);
    assert_eq!(exceeded(&|n| register("A", n, "")), Some(("schema_versions_max", 101)));
    assert_eq!(exceeded(&|n| register("A", n, &large)), Some(("schemas_bytes_max", 4)));
    assert_eq!(exceeded(&|n| register(&n.to_string(), 1, "")), Some(("schema_types_max", 2_001)));
}

/// Every prefix of the bytes, and every change of one bit.
fn mutations(bytes: &[u8]) -> Vec<Bytes> {
    let flipped = (0..bytes.len() * 8).map(|bit| {
        let mut changed = bytes.to_vec();
        changed[bit / 8] ^= 1 << (bit % 8);
        Bytes::from(changed)
    });
    flipped.chain((0..bytes.len()).map(|end| Bytes::copy_from_slice(&bytes[..end]))).collect()
}

#[test]
fn fuzzed_schema_bytes_never_equal_the_original() {
    let mut schemas = Schemas::default();
    for change in [register("A", 300, "one"), enforce(Enforcement::Reject), unregister("B")] {
        schemas.apply(change.clone(), 1_000).unwrap();
        let command = Command::Schema(change);
        assert_eq!(Command::decode(&command.encode()).as_ref(), Ok(&command));
        for bytes in mutations(&command.encode()) {
            assert_ne!(Command::decode(&bytes).as_ref(), Ok(&command));
        }
    }
    let mut buf = BytesMut::new();
    schemas.put(&mut buf);
    assert_eq!(Schemas::read(&mut Reader::new(&buf)).as_ref(), Ok(&schemas));
    for bytes in mutations(&buf) {
        assert_ne!(Schemas::read(&mut Reader::new(&bytes)).as_ref(), Ok(&schemas));
    }
}
