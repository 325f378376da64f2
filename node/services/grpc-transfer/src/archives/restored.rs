//! The events that a restore appends. An id is free again after its event was removed, so a different event may have
//! the id of an archived one.

use reckon_api::Reason;
use reckon_engine::engine::import::{ImportEvent, ImportMode};
use reckon_engine::engine::keys::KeyLookUp as _;
use reckon_engine::engine::{Direction, ReadError, RecordedEvent, StateReader, StreamRead};
use reckon_engine::event::{EventDraft, KeyId, encode_record};
use reckon_requests::wire;
use reckon_retention::archive::replacement_id;
use tonic::Status;
use uuid::Uuid;

/// Archived events with ids that no different event has.
#[derive(Debug, Default)]
pub(super) struct Restored {
    pub events: Vec<RecordedEvent>,
    /// The number of events with a new id.
    pub renamed: u64,
    /// The number of events whose data is erased.
    pub erased: u64,
    /// For each event, whether the target has it already.
    pub is_in_target: Vec<bool>,
    /// The first new event has occurred before the last restored event of the target.
    pub is_late: bool,
}

/// Which event has the id of an archived event.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum IdUse {
    Free,
    CopyInTarget,
    CopyElsewhere,
    DifferentEvent,
}

impl Restored {
    /// Refuses events that were already restored into another stream than `target`.
    pub fn of(
        reader: &StateReader,
        target: &str,
        archived: Vec<RecordedEvent>,
    ) -> Result<Self, Status> {
        let mut restored = Self::default();
        for mut event in archived {
            let mut id_use = find_id_use(reader, target, &event)?;
            let new_id = replacement_id(&event);
            // An earlier run may have chosen the new id, although the old one is free by now.
            let was_renamed =
                reader.without_decryption().event(new_id).map_err(wire::read_failed)?;
            if id_use == IdUse::DifferentEvent || was_renamed.is_some() {
                event = with_id(reader, event, new_id).map_err(wire::read_failed)?;
                id_use = find_id_use(reader, target, &event)?;
                restored.renamed += 1;
            }
            if id_use == IdUse::CopyElsewhere {
                return Err(restored_elsewhere(&event));
            }
            if id_use == IdUse::Free && !restored.is_in_target.contains(&false) {
                restored.is_late = is_late(reader, target, &event).map_err(wire::read_failed)?;
            }
            if let Some(key_id) = event.key_id() {
                restored.erased +=
                    u64::from(!reader.is_live_key(key_id).map_err(wire::read_failed)?);
            }
            restored.is_in_target.push(id_use == IdUse::CopyInTarget);
            restored.events.push(event);
        }
        Ok(restored)
    }
}

fn find_id_use(
    reader: &StateReader,
    target: &str,
    archived: &RecordedEvent,
) -> Result<IdUse, Status> {
    let found = reader.event(archived.event().event_id).map_err(wire::read_failed)?;
    let Some(found) = found else { return Ok(IdUse::Free) };
    let repeats = |copy: ImportEvent| copy.repeats(&found, ImportMode::Restore);
    let is_copy = found.stream_id() != archived.stream_id()
        && wire::restored_event(found.stream_id(), archived).is_ok_and(repeats);
    Ok(match (is_copy, found.stream_id() == target) {
        (true, true) => IdUse::CopyInTarget,
        (true, false) => IdUse::CopyElsewhere,
        (false, _) => IdUse::DifferentEvent,
    })
}

/// Compares an event without a time of its own with the end of the target. A restore gives it its store time.
fn is_late(
    reader: &StateReader,
    target: &str,
    archived: &RecordedEvent,
) -> Result<bool, ReadError> {
    let (direction, all) = (Direction::Backward, StreamRead::of(target));
    let read = StreamRead { from: u64::MAX, direction, events_max: 1, ..all };
    let last = reader.without_decryption().read_stream(&read)?.events.pop();
    let last_us = last.and_then(|last| last.event().occurred_at_us);
    Ok(archived.event().occurred_at_us.is_none() && last_us > Some(archived.epoch_us.cast_signed()))
}

/// Encrypts the data again with its key, because a ciphertext is bound to the id.
fn with_id(
    reader: &StateReader,
    archived: RecordedEvent,
    event_id: Uuid,
) -> Result<RecordedEvent, ReadError> {
    let key_id = archived.key_id();
    let plain = reader.decrypt(archived)?;
    let key = key_id.map(|key_id| reader.data_key(key_id)).transpose()?.flatten();
    let view = plain.event();
    let encrypted = key.map(|key| key.encrypt(event_id, view.data));
    let mut draft = EventDraft::from(&view);
    draft.event_id = event_id;
    match &encrypted {
        Some(data) => (draft.data, draft.key_id) = (data.as_slice(), key_id),
        None if key_id.is_some() => (draft.data, draft.key_id) = (&[], Some(KeyId::ERASED)),
        None => {}
    }
    let record =
        encode_record(plain.stream_id(), &[draft]).expect("a stored event with another id");
    Ok(RecordedEvent::from_record(record, plain.version, plain.position, plain.epoch_us))
}

/// Does not name the other stream, because the caller may lack the right to read it.
fn restored_elsewhere(event: &RecordedEvent) -> Status {
    let (event_id, version) = (event.event().event_id, event.version);
    let message = format!(
        "the archived version {version} is already restored into another stream, as event {event_id}; read that \
         stream, or delete it and restore into a stream with a new name"
    );
    Reason::EventIdReused.status(message, [("event_id", event_id.to_string())])
}
