//! The copy that a restore makes of an archived event. It has the id of the event, unless a different event has that.

use reckon_engine::engine::{ReadError, RecordedEvent, StateReader};
use uuid::Uuid;

/// The other id of a copy. It is the same in each run, so that a restore can be repeated.
pub fn replacement_id(archived: &RecordedEvent) -> Uuid {
    let (event_id, stream_id) = (archived.event().event_id, archived.stream_id());
    reckon_api::foreign_event_id(&format!("{event_id}/{stream_id}/{}", archived.version))
}

/// The streams with a copy of an archived event. May read files.
pub fn streams_with_copy(
    reader: &StateReader,
    archived: &RecordedEvent,
) -> Result<Vec<String>, ReadError> {
    let original = archived.event();
    // A restore gives an event without a time of its own its store time.
    let occurred_us = original.occurred_at_us.unwrap_or(archived.epoch_us.cast_signed());
    let is_copy = |found: &RecordedEvent| {
        let found = found.event();
        found.event_type == original.event_type
            && (found.occurred_at_us == Some(occurred_us) || found.data == original.data)
    };
    let found =
        [reader.event(original.event_id)?.filter(is_copy), reader.event(replacement_id(archived))?];
    Ok(found.iter().flatten().map(|copy| copy.stream_id().to_owned()).collect())
}
