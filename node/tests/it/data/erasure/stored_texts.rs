//! Lists each kind of text that a command stores. The patterns are exhaustive, so a new command or field does not compile
//! until it is listed here. If its text can quote the data of an event, protect it, and produce it in `marker.rs`.

#![expect(clippy::unneeded_field_pattern, reason = "a new field must be listed")]

use reckon_node::engine::archives::{Archive, ArchiveCommand};
use reckon_node::engine::import::{ImportCommand, ImportEvent};
use reckon_node::engine::keys::KeyCommand;
use reckon_node::engine::links::{LinkAdvance, LinkCommand, LinkTally};
use reckon_node::engine::schemas::SchemaCommand;
use reckon_node::engine::{
    Advance, Command, Parked, SnapshotCommand, StreamAppend, SubscriptionCommand, Unpark,
    UnparkedEntry,
};

/// A kind of stored text that can quote the data of an event.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Quoting {
    Event,
    ImportedEvent,
    DerivedEvent,
    LinkError,
    Snapshot,
    ParkedReason,
    ComputedKey,
    ReleasedKey,
    Archive,
}

impl Quoting {
    pub const ALL: [Self; 9] = [
        Self::Event,
        Self::ImportedEvent,
        Self::DerivedEvent,
        Self::LinkError,
        Self::Snapshot,
        Self::ParkedReason,
        Self::ComputedKey,
        Self::ReleasedKey,
        Self::Archive,
    ];
}

/// The fields that are ignored here are numbers, names, and definitions that a user has written.
pub fn texts_of(command: &Command) -> Vec<Quoting> {
    let mut texts = Vec::new();
    let mut note = |is_stored: bool, text| texts.extend(is_stored.then_some(text));
    match command {
        Command::Append { appends, condition: _, checks: _ } => {
            for StreamAppend { record: _, expectation: _ } in appends {
                note(true, Quoting::Event);
            }
        }
        Command::Import(ImportCommand { mode: _, events }) => {
            for ImportEvent { record: _, version: _, epoch_us: _ } in events {
                note(true, Quoting::ImportedEvent);
            }
        }
        Command::Snapshot(SnapshotCommand::Save(_)) => note(true, Quoting::Snapshot),
        Command::Archive(ArchiveCommand::Commit { upload: _, scavenge: _, archives }) => {
            for archive in archives {
                let Archive {
                    stream_id: _,
                    first_version: _,
                    last_version: _,
                    contiguous_from: _,
                    object: _,
                    frame: _,
                } = archive;
                note(true, Quoting::Archive);
            }
        }
        Command::Link(LinkCommand::Advance(advance)) => {
            let LinkAdvance { name: _, run: _, from: _, next: _, tally, records } = advance;
            let LinkTally {
                processed: _,
                failed: _,
                last_position: _,
                last_epoch_us: _,
                last_error,
            } = tally;
            note(!records.is_empty(), Quoting::DerivedEvent);
            note(!last_error.is_empty(), Quoting::LinkError);
        }
        Command::Subscription(SubscriptionCommand::Advance { advances }) => {
            return advances.iter().flat_map(texts_of_report).collect();
        }
        Command::Subscription(SubscriptionCommand::Unpark(unpark)) => {
            let Unpark { target: _, replay: _, entries } = unpark;
            for UnparkedEntry { journal_version: _, position: _, held_key } in entries {
                note(held_key.is_some(), Quoting::ReleasedKey);
            }
        }
        Command::Subscription(
            SubscriptionCommand::Create { name: _, definition: _ }
            | SubscriptionCommand::Update { target: _, revision: _, definition: _ }
            | SubscriptionCommand::Delete { target: _ }
            | SubscriptionCommand::Reset { target: _, next_position: _ }
            | SubscriptionCommand::ConfirmErasures { target: _, applied: _ },
        )
        | Command::Link(
            LinkCommand::Create { name: _, definition: _, creation: _, backfill: _, start: _ }
            | LinkCommand::Update { name: _, definition: _, creation: _ }
            | LinkCommand::SetRunning { name: _, running: _ }
            | LinkCommand::Delete { name: _, with_stream: _ },
        )
        | Command::Schema(
            SchemaCommand::Register { event_type: _, version: _, definition: _, enforcement: _ }
            | SchemaCommand::Unregister { event_type: _ }
            | SchemaCommand::SetEnforcement { event_type: _, enforcement: _ },
        )
        | Command::Key(
            KeyCommand::SetRule(_)
            | KeyCommand::RemoveRule(_)
            | KeyCommand::Create(_)
            | KeyCommand::Erase { name: _, id: _ }
            | KeyCommand::Renew { name: _ }
            | KeyCommand::UseMaster(_)
            | KeyCommand::Rewrap(_)
            | KeyCommand::AddLocation(_)
            | KeyCommand::ForgetLocation(_),
        )
        | Command::Archive(
            ArchiveCommand::Journal(_) | ArchiveCommand::Delete { scavenge: _, objects: _ },
        )
        | Command::Snapshot(SnapshotCommand::Delete { stream_id: _, which: _, force: _ })
        | Command::Delete { stream_id: _, expectation: _ }
        | Command::Tombstone { stream_id: _, expectation: _ }
        | Command::Truncate { stream_id: _, before_version: _, expectation: _ }
        | Command::AllocateNodeId { volume_id: _ }
        | Command::SetRetention { definition: _ }
        | Command::Close { generation: _ }
        | Command::Scavenge(_)
        | Command::Release(_)
        | Command::Incarnation(_)
        | Command::RaiseLevel(_)
        | Command::Seal
        | Command::Activate => {}
    }
    texts
}

fn texts_of_report(advance: &Advance) -> Vec<Quoting> {
    let Advance { target: _, generation: _, term: _, progress: _, parked, dropped: _, replayed: _ } =
        advance;
    let mut texts = Vec::new();
    for parked in parked {
        let Parked {
            position: _,
            stream_id,
            version: _,
            event_type: _,
            key,
            reason,
            attempts: _,
            holds_key: _,
        } = parked;
        texts.extend((!reason.is_empty()).then_some(Quoting::ParkedReason));
        texts.extend((key != stream_id).then_some(Quoting::ComputedKey));
    }
    texts
}
