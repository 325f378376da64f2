//! Finds the events by which `$streams` and `$category-` list streams.

use std::collections::HashMap;

use reckon_engine::engine::{ReadError, StateReader};

use super::Event;

/// Keeps the first readable event of each stream. The index of created streams would miss the truncated ones.
pub fn keep_first_events(
    reader: &StateReader,
    events: Vec<Event>,
) -> Result<Vec<Event>, ReadError> {
    let (mut first_versions, mut kept) = (HashMap::new(), Vec::new());
    for event in events {
        let fields = event.fields();
        if !first_versions.contains_key(fields.stream_id) {
            let first = match fields.version {
                0 => Some(0),
                _ => reader.stream(fields.stream_id)?.summary().map(|it| it.first_version),
            };
            first_versions.insert(fields.stream_id.to_owned(), first);
        }
        if first_versions[fields.stream_id] == Some(fields.version) {
            kept.push(event);
        }
    }
    Ok(kept)
}
