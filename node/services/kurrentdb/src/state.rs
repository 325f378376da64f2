//! The state of a stream as clients know it. Unlike that of the engine, it also depends on the stream's metadata.

use reckon_engine::engine::{ReadError, RecordedEvent, StateReader, StreamState};
use reckon_retention::stream_metadata::{self, DELETED, TRUNCATE_BEFORE};

use crate::append::Expected;

/// Each number is the last revision of the stream.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum State {
    Missing,
    OnlyMetadata,
    Live(u64),
    /// `None`: it had only metadata.
    Deleted(Option<u64>),
    /// It was deleted, and has new metadata but no new event.
    Reopened(u64),
    Tombstoned,
}

/// `$tb` in a metadata event.
fn truncation_in(metadata: &RecordedEvent) -> Option<u64> {
    stream_metadata::parse(metadata.event().data).ok()?.get(TRUNCATE_BEFORE)?.as_u64()
}

impl State {
    /// May read files.
    pub fn read(reader: &StateReader, stream_id: &str) -> Result<Self, ReadError> {
        let last = match reader.stream(stream_id)? {
            StreamState::Tombstoned(_) => return Ok(Self::Tombstoned),
            StreamState::Live(summary) => {
                return Ok(summary.last_version.map_or(Self::Missing, Self::Live));
            }
            StreamState::Deleted(summary) => summary.last_version,
            StreamState::Unknown => None,
        };
        let deleted_at = reader.deletion(stream_id)?.map(|(_, position)| position);
        let metadata = stream_metadata::current(reader, stream_id)?
            .filter(|it| Some(it.position) > deleted_at);
        Ok(match (last, metadata.as_ref().map(truncation_in)) {
            (Some(last), Some(Some(first))) if first == last + 1 => Self::Reopened(last),
            (Some(_), _) | (None, Some(Some(DELETED))) => Self::Deleted(last),
            (None, Some(_)) => Self::OnlyMetadata,
            (None, None) => Self::Missing,
        })
    }

    pub const fn last_revision(self) -> Option<u64> {
        match self {
            Self::Live(last) | Self::Reopened(last) => Some(last),
            Self::Deleted(last) => last,
            Self::Missing | Self::OnlyMetadata | Self::Tombstoned => None,
        }
    }

    /// The expectation for the engine that stands for a client's in this state. `None`: the state violates it.
    pub fn resolve(self, expected: Expected) -> Option<Expected> {
        match (expected, self) {
            // No later state can differ.
            (Expected::NoStream | Expected::Tombstoned, Self::Tombstoned) => {
                Some(Expected::Tombstoned)
            }
            (_, Self::Tombstoned) | (Expected::NoStream, Self::Live(_)) => None,
            (Expected::Any | Expected::NoStream, _) | (Expected::Exists, Self::Live(_)) => {
                Some(expected)
            }
            (Expected::Exists, Self::OnlyMetadata | Self::Reopened(_))
            | (Expected::Deleted, Self::Deleted(_)) => {
                Some(self.last_revision().map_or(Expected::NoStream, Expected::Revision))
            }
            (Expected::Revision(last), _) if self.last_revision() == Some(last) => Some(expected),
            _ => None,
        }
    }

    /// The state in the report of a violated expectation.
    pub fn reported_for(self, expected: Expected) -> Expected {
        match (expected, self) {
            (_, Self::Tombstoned) => Expected::Tombstoned,
            (Expected::Exists, Self::Deleted(_)) => Expected::Deleted,
            _ => self.last_revision().map_or(Expected::NoStream, Expected::Revision),
        }
    }
}
