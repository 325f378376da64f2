//! Notices about links and schemas.

use super::*;
use crate::engine::DefinitionChange::{Created, Deleted, Updated};
use crate::engine::import::{ImportCommand, ImportEvent, ImportMode, ImportRefusal};
use crate::engine::links::LinkCommand;
use crate::engine::schemas::{Enforcement, SchemaCommand};

fn at_level(level: FeatureLevel) -> Tested {
    let mut tested = Tested::default();
    tested.command(Command::RaiseLevel(level));
    tested
}

fn register(version: u32, enforcement: Option<Enforcement>) -> Command {
    let (event_type, definition) = ("A".to_owned(), version.to_string().into());
    Command::Schema(SchemaCommand::Register { event_type, version, definition, enforcement })
}

fn create_link(definition: &'static str) -> Command {
    let (name, definition, creation) = ("l".to_owned(), definition.into(), Uuid::nil());
    Command::Link(LinkCommand::Create { name, definition, creation, backfill: true, start: false })
}

fn notices(tested: &Tested, definitions: bool) -> Vec<DefinitionNotice> {
    let scope = NoticeScope { definitions, ..NoticeScope::default() };
    let (mut found, mut page) = (Vec::new(), NoticePage { more: true, ..NoticePage::default() });
    while page.more {
        page = tested.reader.notices(page.next, scope, 2).unwrap();
        found.extend(page.notices.drain(..).filter_map(|notice| match notice {
            Notice::Definition(notice) => Some(notice),
            _ => None,
        }));
    }
    found
}

/// The change, the subject and the definition in a notice.
type Expected = (DefinitionChange, Defined, &'static str);

/// Applies each command, and compares its notice.
fn check(steps: Vec<(Command, Option<Expected>)>) {
    let mut tested = at_level(FeatureLevel::DEFINITION_NOTICES);
    let mut older = at_level(FeatureLevel::DATA);
    let mut expected = Vec::new();
    for (command, notice) in steps {
        assert_eq!(tested.command(command.clone()), older.command(command.clone()));
        let position = expected.len() as u64;
        expected.extend(notice.map(|(change, defined, definition)| DefinitionNotice {
            position,
            epoch_us: 1_000,
            change,
            defined,
            definition: definition.into(),
        }));
        assert_eq!(notices(&tested, true), expected, "{command:?}");
    }
    assert_eq!(notices(&tested, false), []);
    assert_eq!(older.reader.next_position(), 0, "members of version 0.2.1 write no notice");
}

#[test]
fn each_change_of_schemas_has_one_notice() {
    let schema = |version, enforcement| Defined::Schema {
        event_type: "A".to_owned(),
        version,
        enforcement,
        registered_at_us: 1_000,
    };
    let (warn, reject) = (Enforcement::Warn, Enforcement::Reject);
    let enforce = |enforcement| {
        Command::Schema(SchemaCommand::SetEnforcement { event_type: "A".to_owned(), enforcement })
    };
    let unregister = || Command::Schema(SchemaCommand::Unregister { event_type: "A".to_owned() });
    check(vec![
        (enforce(warn), None),
        (register(1, None), Some((Created, schema(1, Enforcement::None), "1"))),
        (register(1, None), None),
        (enforce(warn), Some((Updated, schema(1, warn), "1"))),
        (enforce(warn), None),
        (register(3, Some(reject)), Some((Created, schema(3, reject), "3"))),
        (register(2, None), None),
        (register(1, Some(warn)), Some((Updated, schema(3, warn), "3"))),
        (unregister(), Some((Deleted, schema(3, warn), "3"))),
        (unregister(), None),
    ]);
}

#[test]
fn each_change_of_links_has_one_notice() {
    let name = || "l".to_owned();
    let link = |change, running| {
        Some((change, Defined::Link { name: name(), running, redefined: false }, "one"))
    };
    let set_running = |running| Command::Link(LinkCommand::SetRunning { name: name(), running });
    let delete = || Command::Link(LinkCommand::Delete { name: name(), with_stream: true });
    check(vec![
        (set_running(true), None),
        (create_link("one"), link(Created, false)),
        (create_link("one"), None),
        (create_link("other"), None),
        (set_running(true), link(Updated, true)),
        (set_running(true), None),
        (set_running(false), link(Updated, false)),
        (delete(), link(Deleted, false)),
        (delete(), None),
    ]);
}

/// All members must write the same bytes.
#[test]
fn stored_form_of_notices_never_changes() {
    let mut tested = at_level(FeatureLevel::DEFINITION_NOTICES);
    tested.command(register(1, Some(Enforcement::Reject)));
    tested.command(create_link("one"));
    let schema = r#"{"event_type":"A","version":1,"enforcement":"reject","registered_at_us":1000}"#;
    for (stream, event_type, metadata) in [
        ("$schemas", "$SchemaCreated", schema),
        ("$links", "$LinkCreated", r#"{"name":"l","running":false}"#),
    ] {
        let page = tested.reader.read_stream(&StreamRead::of(stream)).unwrap();
        let event = page.events[0].event();
        assert_eq!((event.event_type, event.metadata), (event_type, metadata.as_bytes()));
    }
}

#[test]
fn notices_do_not_prevent_preserving_imports() {
    let import = |version: u64, epoch_us| {
        let draft = EventDraft::new(Uuid::from_u128(version.into()), "T", b"");
        let events =
            vec![ImportEvent { record: encode_record("s", &[draft]).unwrap(), version, epoch_us }];
        Command::Import(ImportCommand { mode: ImportMode::Preserve, events })
    };
    let mut tested = at_level(FeatureLevel::DEFINITION_NOTICES);
    for command in [register(1, None), import(1, 10), create_link("one"), import(2, 20)] {
        tested.command(command);
    }
    tested.delete("s");
    tested.command(register(2, None));
    let refused = Outcome::Refused(ImportRefusal::NotEmpty { position: 4 }.into());
    assert_eq!(tested.command(import(3, 30)), refused);
    let times = |stream| {
        let page = tested.reader.read_stream(&StreamRead::of(stream)).unwrap();
        page.events.iter().map(|event| (event.position, event.epoch_us)).collect::<Vec<_>>()
    };
    assert_eq!((times("$schemas"), times("$links")), (vec![(0, 0), (5, 1_000)], vec![(2, 10)]));
    assert!(notices(&tested, true).iter().all(|notice| notice.epoch_us == 1_000));
}
