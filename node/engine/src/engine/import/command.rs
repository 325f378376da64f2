//! The command of an import, and its binary form.
//!
//! ```text
//! mode (1) | event count | per event: version, epoch_us, record
//! ```

use bytes::{BufMut as _, Bytes, BytesMut};
use reckon_api::{canonical_id, v1};

use crate::engine::{CorruptCommand, RecordedEvent};
use crate::event::codec::{Reader, put_prefixed, put_varint};
use crate::event::{EventView, RecordView};

/// The most events in one import. Apply looks up the id and the stream of each. Part of the log's format.
pub const IMPORT_EVENTS_MAX: usize = 1_000;

const _: () = {
    use crate::limits::{APPEND_BYTES_MAX, COMMAND_BYTES_MAX, ENCRYPTED_EVENT_EXTRA_BYTES};
    // Version, time and length of a record take less than 32 bytes.
    let extra = IMPORT_EVENTS_MAX * (ENCRYPTED_EVENT_EXTRA_BYTES + 32);
    assert!(APPEND_BYTES_MAX + extra <= COMMAND_BYTES_MAX);
};

/// Appends the events that are not stored yet, all or nothing.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ImportCommand {
    pub mode: ImportMode,
    pub events: Vec<ImportEvent>,
}

/// How apply treats the events of an import.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ImportMode {
    /// Assigns versions and times.
    Append = 0,
    /// Keeps versions and times.
    Preserve = 1,
    /// Like `Append`, for events from an archive. Schemas do not apply to them.
    Restore = 2,
    /// Like `Preserve`, but each stream begins at version 0, and an event may leave its version to the store.
    PreserveWhole = 3,
}

impl ImportMode {
    /// Whether the events keep their times.
    pub const fn preserves(self) -> bool {
        matches!(self, Self::Preserve | Self::PreserveWhole)
    }
}

/// An event to import. Its version and time count only in a mode that [preserves](ImportMode::preserves) them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ImportEvent {
    /// Contains exactly one event.
    pub record: RecordView,
    pub version: u64,
    /// In microseconds since 1970 UTC.
    pub epoch_us: u64,
}

impl ImportEvent {
    pub fn event(&self) -> EventView<'_> {
        self.record.events().next().expect("a record has at least one event")
    }

    /// The version that this event demands. `None`: the next one of its stream.
    pub(super) fn demanded_version(&self, mode: ImportMode) -> Option<u64> {
        let is_open =
            mode == ImportMode::PreserveWhole && self.version == v1::ImportRequest::NEXT_VERSION;
        (!is_open).then_some(self.version)
    }

    /// Whether this event repeats an event that a reader has returned. Compares the data if both have it as plain text.
    pub fn repeats(&self, recorded: &RecordedEvent, mode: ImportMode) -> bool {
        let existing = Existing {
            stream_id: recorded.stream_id(),
            event: recorded.event(),
            version: recorded.version,
            epoch_us: recorded.epoch_us,
        };
        let event = self.event();
        let is_opaque = recorded.is_erased() || event.key_id.is_some();
        self.matches_without_data(&existing, mode)
            && (is_opaque || existing.event.data == event.data)
    }

    pub(super) fn matches_without_data(&self, existing: &Existing<'_>, mode: ImportMode) -> bool {
        let mut event =
            EventView { data: existing.event.data, key_id: existing.event.key_id, ..self.event() };
        // An export of this store returns with the recorded time as `occurred_at_us`.
        if existing.event.occurred_at_us.is_none()
            && event.occurred_at_us == Some(existing.epoch_us.cast_signed())
        {
            event.occurred_at_us = None;
        }
        // Events of release 0.1.0 may have these ids in any spelling.
        if event.causation_id.map(canonical_id) == existing.event.causation_id.map(canonical_id) {
            event.causation_id = existing.event.causation_id;
        }
        if event.correlation_id.map(canonical_id) == existing.event.correlation_id.map(canonical_id)
        {
            event.correlation_id = existing.event.correlation_id;
        }
        let is_preserved = self.epoch_us == existing.epoch_us
            && self.demanded_version(mode).is_none_or(|version| version == existing.version);
        event == existing.event
            && self.record.stream_id() == existing.stream_id
            && (!mode.preserves() || is_preserved)
    }
}

/// The event that already has the id of an event to import.
pub(super) struct Existing<'a> {
    pub stream_id: &'a str,
    pub event: EventView<'a>,
    pub version: u64,
    pub epoch_us: u64,
}

impl ImportCommand {
    /// The record of each event.
    pub fn records(&self) -> impl Iterator<Item = &RecordView> {
        self.events.iter().map(|event| &event.record)
    }

    pub(in crate::engine) fn put(&self, buf: &mut BytesMut) {
        buf.put_u8(self.mode as u8);
        put_varint(buf, self.events.len() as u64);
        for event in &self.events {
            put_varint(buf, event.version);
            put_varint(buf, event.epoch_us);
            put_prefixed(buf, event.record.bytes());
        }
    }

    /// Decodes the command. `reader` reads `bytes`, of which the records are slices.
    pub(in crate::engine) fn read(
        bytes: &Bytes,
        reader: &mut Reader<'_>,
    ) -> Result<Self, CorruptCommand> {
        let mode = match reader.u8()? {
            0 => ImportMode::Append,
            1 => ImportMode::Preserve,
            2 => ImportMode::Restore,
            3 => ImportMode::PreserveWhole,
            _ => return Err(CorruptCommand::Invalid("the import has an unknown mode")),
        };
        let count = reader.varint_u32()? as usize;
        if count > IMPORT_EVENTS_MAX {
            return Err(CorruptCommand::Invalid("the import has too many events"));
        }
        let mut events = Vec::with_capacity(count);
        for _ in 0..count {
            let (version, epoch_us) = (reader.varint()?, reader.varint()?);
            let record = RecordView::new(bytes.slice_ref(reader.prefixed()?))?;
            if record.events_len() > 1 {
                return Err(CorruptCommand::Invalid("a record of the import has several events"));
            }
            events.push(ImportEvent { record, version, epoch_us });
        }
        Ok(Self { mode, events })
    }
}
