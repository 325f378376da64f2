//! Prefetching reads the file blocks that apply will need for a group, so that apply seldom waits for a disk. It
//! changes nothing and decides nothing. If it cannot read a block, apply reads the block itself.

use bytes::Bytes;

use super::append::event_ids;
use super::apply::decode;
use super::archives::{self, ArchiveCommand};
use super::command::Command;
use super::condition::{self, Scan};
use super::error::ReadError;
use super::keys::{KeyCommand, KeyLookUp as _};
use super::layer::record_at;
use super::layers::Layers;
use super::links::{LinkCommand, link_stream};
use super::notice::NOTICES_STREAM;
use super::query::AppendCondition;
use super::reader::StateReader;
use super::scavenging::Scavenge;
use super::snapshots::SnapshotCommand;
use crate::event::RecordView;
use crate::limits::CONDITION_STEP_WORK_MAX;

/// Reads the parts of sealed files that apply needs for the group. May wait for a disk.
pub fn prefetch(group: &Bytes, reader: &StateReader) {
    let Some(layers) = reader.layers_with_files() else { return };
    // A group that cannot be decoded changes nothing; apply reports the error.
    let Ok((_, commands)) = decode(group) else { return };
    layers.expect_commands(&commands, |_| false);
    // Read errors are ignored here: apply reports a damaged block if it needs one.
    let _ = read_for_ids(layers.ids_in_files(&commands).into_iter(), &layers);
    for (command, _) in commands {
        let _ = read_for(&command, &layers);
    }
}

fn read_for(command: &Command, layers: &Layers) -> Result<(), ReadError> {
    match command {
        Command::Append { appends, condition, checks } => {
            checks.iter().try_for_each(|check| layers.head(&check.stream_id).map(drop))?;
            appends.iter().try_for_each(|append| read_for_stream(&append.record, layers))?;
            condition.iter().try_for_each(|condition| read_for_condition(condition, layers))
        }
        Command::Delete { stream_id, .. } | Command::Tombstone { stream_id, .. } => {
            read_for_deletion(stream_id, layers)
        }
        Command::Truncate { stream_id, before_version, .. } => {
            layers.head(stream_id)?;
            layers.head(NOTICES_STREAM)?;
            for layer in layers.sealed_newest_first() {
                if layer.stream_record_to(stream_id, *before_version)?.is_some() {
                    break;
                }
            }
            Ok(())
        }
        Command::Snapshot(command) => read_for_snapshot(command, layers),
        Command::Scavenge(scavenge) => read_for_scavenge(scavenge, layers),
        Command::Release(release) => {
            release.streams.iter().try_for_each(|it| layers.head(&it.stream_id).map(drop))
        }
        Command::Archive(command) => read_for_archive(command, layers),
        Command::Import(import) => {
            import.records().try_for_each(|record| read_for_stream(record, layers))
        }
        Command::Link(LinkCommand::Delete { name, with_stream: true }) => {
            read_for_deletion(&link_stream(name), layers)
        }
        Command::Link(LinkCommand::Create { name, .. }) => {
            layers.head(&link_stream(name)).map(drop)
        }
        Command::Link(command) => {
            command.records().iter().try_for_each(|record| read_for_record(record, layers))
        }
        Command::Key(KeyCommand::Create(keys)) => keys.iter().try_for_each(|key| {
            layers.key_named(&key.name)?;
            layers.key_with_id(key.id).map(drop)
        }),
        Command::Key(KeyCommand::Rewrap(keys)) => {
            keys.iter().try_for_each(|key| layers.key_with_id(key.id).map(drop))
        }
        // Commands of subscriptions and schemas read only the heads of system streams. These mostly changed
        // recently and are in memory.
        Command::Subscription(_)
        | Command::Schema(_)
        | Command::Key(_)
        | Command::Incarnation(_)
        | Command::Seal
        | Command::Activate
        | Command::Close { .. }
        | Command::AllocateNodeId { .. }
        | Command::RaiseLevel(_)
        | Command::SetRetention { .. } => Ok(()),
    }
}

fn read_for_deletion(stream_id: &str, layers: &Layers) -> Result<(), ReadError> {
    layers.head(stream_id)?;
    layers.head(NOTICES_STREAM)?;
    layers.snapshots(stream_id).map(drop)
}

fn read_for_scavenge(scavenge: &Scavenge, layers: &Layers) -> Result<(), ReadError> {
    layers.head(NOTICES_STREAM)?;
    for cut in &scavenge.cuts {
        layers.head(&cut.stream_id)?;
        if cut.needs_snapshot {
            layers.snapshots(&cut.stream_id)?;
        }
    }
    Ok(())
}

fn read_for_archive(command: &ArchiveCommand, layers: &Layers) -> Result<(), ReadError> {
    layers.head(archives::JOURNAL_STREAM)?;
    let Some(scavenge) = command.scavenge() else { return Ok(()) };
    for cut in &scavenge.cuts {
        layers.head(&archives::index_stream(&cut.stream_id))?;
    }
    read_for_scavenge(scavenge, layers)
}

fn read_for_snapshot(command: &SnapshotCommand, layers: &Layers) -> Result<(), ReadError> {
    layers.head(command.stream_id())?;
    layers.snapshots(command.stream_id())?;
    let Some(version) = command.saved_version() else { return Ok(()) };
    for layer in layers.sealed_newest_first() {
        if layer.stream_record_to(command.stream_id(), version)?.is_some() {
            break;
        }
    }
    Ok(())
}

fn read_for_record(record: &RecordView, layers: &Layers) -> Result<(), ReadError> {
    read_for_stream(record, layers)?;
    read_for_ids(event_ids(record), layers)
}

fn read_for_stream(record: &RecordView, layers: &Layers) -> Result<(), ReadError> {
    let head = layers.head(record.stream_id())?;
    // Most keys have the name of their stream. The key of a new stream is offered, and so in memory.
    if head.is_some() && record.key_id(record.first_span()).is_some() {
        layers.key_named(record.stream_id())?;
    }
    Ok(())
}

fn read_for_ids(ids: impl Iterator<Item = [u8; 16]>, layers: &Layers) -> Result<(), ReadError> {
    for event_id in ids {
        for layer in layers.sealed_newest_first() {
            if let Some(location) = layer.event_location(&event_id)? {
                record_at(layer, location.record_position)?;
                break;
            }
        }
    }
    Ok(())
}

fn read_for_condition(condition: &AppendCondition, layers: &Layers) -> Result<(), ReadError> {
    let Some(from) = condition.from() else { return Ok(()) };
    // Continues after removed events, because apply may ignore them.
    let counted = |stream_id: &str| {
        Ok(layers.head(stream_id)?.map_or(0..0, |head| head.first_version..head.first_version))
    };
    let mut work_left = CONDITION_STEP_WORK_MAX;
    for layer in layers.sealed_newest_first().rev().filter(|layer| layer.positions().end > from) {
        if condition::scan_layer(layer, condition, from, &mut work_left, None, &counted)?
            != Scan::NoMatch
        {
            break;
        }
    }
    Ok(())
}
