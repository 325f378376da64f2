//! Whether a snapshot has the state of its stream, so that it can replace removed events.

use reckon_api::text::{BLANK_BYTES_MAX, is_blank};
use reckon_engine::engine::{ReadError, SnapshotAt, SnapshotEntry, StateReader};

/// What a snapshot is worth, in ascending order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Content {
    /// It is blank or erased.
    Nothing,
    /// It is encrypted, and this node lacks the master key.
    Locked,
    /// A program can load a state from it.
    State,
}

impl Content {
    /// Examines a snapshot. May read files.
    pub fn of(
        reader: &StateReader,
        stream_id: &str,
        entry: &SnapshotEntry,
    ) -> Result<Self, ReadError> {
        match has_state(reader, stream_id, entry) {
            Ok(true) => Ok(Self::State),
            Ok(false) => Ok(Self::Nothing),
            Err(ReadError::KeyUnavailable(_)) => Ok(Self::Locked),
            Err(error) => Err(error),
        }
    }
}

/// Whether a saved snapshot is known to be blank. May read files.
pub fn is_saved_blank(
    reader: &StateReader,
    stream_id: &str,
    entry: &SnapshotEntry,
) -> Result<bool, ReadError> {
    match entry.data_bytes {
        0 => Ok(true),
        bytes if bytes <= BLANK_BYTES_MAX as u64 => {
            let loaded =
                reader.load_snapshot(stream_id, SnapshotAt::Version(entry.version), None)?;
            Ok(loaded.is_some_and(|it| is_blank(&it.data, &it.info.content_type)))
        }
        _ => Ok(false),
    }
}

fn has_state(
    reader: &StateReader,
    stream_id: &str,
    entry: &SnapshotEntry,
) -> Result<bool, ReadError> {
    if is_saved_blank(reader, stream_id, entry)? {
        return Ok(false);
    }
    Ok(match reader.snapshot_key(entry)? {
        None => false,
        Some(None) => true,
        Some(Some(id)) => reader.data_key(id)?.is_some(),
    })
}
