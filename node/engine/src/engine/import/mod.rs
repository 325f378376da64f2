//! Imports: events from another store or from an archive. Unlike an append, an import may alternate between streams,
//! and skips each event that is already stored. It can keep the versions and times that the events had before.

mod apply;
mod command;
#[cfg(test)]
mod tests;

use bytes::BytesMut;
use uuid::Uuid;

pub use command::{IMPORT_EVENTS_MAX, ImportCommand, ImportEvent, ImportMode};

use crate::event::Malformed;
use crate::event::codec::{Reader, put_varint};

/// The result of an import, in events.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct ImportOutcome {
    pub imported: u64,
    /// The events that were already stored.
    pub skipped: u64,
}

/// Why an import cannot keep versions and times.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ImportRefusal {
    /// `position` is the first one that no such import has assigned.
    #[error(
        "versions and times can be preserved only in an empty store, but another write has used position {position}"
    )]
    NotEmpty { position: u64 },
    #[error("event {event_id} has version {version}, but the next version of its stream is {next}")]
    VersionGap { event_id: Uuid, version: u64, next: u64 },
    #[error("event {event_id} has version {version}, the maximum is {maximum}")]
    VersionTooHigh { event_id: Uuid, version: u64, maximum: u64 },
    #[error("event {event_id} has epoch_us {epoch_us}, but the event before it has {minimum}")]
    TimeDecreases { event_id: Uuid, epoch_us: u64, minimum: u64 },
    #[error("event {event_id} has epoch_us {epoch_us}, which is after the store's time {maximum}")]
    TimeInFuture { event_id: Uuid, epoch_us: u64, maximum: u64 },
}

/// The start of the store that consists of events with preserved versions and times, and of notices about links,
/// schemas and subscriptions.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Imported {
    /// The position after the last of these events.
    pub(super) next_position: u64,
    /// The time of the last of these events, in microseconds since 1970 UTC.
    pub(super) epoch_us: u64,
}

impl Imported {
    pub(super) fn put(&self, buf: &mut BytesMut) {
        put_varint(buf, self.next_position);
        put_varint(buf, self.epoch_us);
    }

    pub(super) fn read(reader: &mut Reader<'_>) -> Result<Self, Malformed> {
        Ok(Self { next_position: reader.varint()?, epoch_us: reader.varint()? })
    }
}
