//! An event as a source has it.

use std::fmt;

use reckon_api::v1;

use crate::findings::Finding;

/// An event of a source, before the import has given it its time in the store.
#[derive(Debug, Clone, PartialEq)]
pub struct Row {
    /// Its `version` counts from 0, or is [`Row::NO_VERSION`]. Its `epoch_us` is ignored.
    pub event: v1::Event,
    pub time: RowTime,
    pub place: Place,
    /// The source has removed the earlier events of the stream, so a gap before this event is expected.
    pub follows_removal: bool,
    /// The source has no id, version or time for it, so an equal row of another source gets the same id.
    pub is_anonymous: bool,
    /// What the source has changed or noticed in this event.
    pub findings: Vec<Finding>,
}

/// When the source has recorded an event.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RowTime {
    /// In microseconds since 1970 UTC.
    At(i64),
    /// Other events of the source have a time, or could have one.
    Missing,
    /// The source records no times.
    Unrecorded,
}

/// Where a user finds an event in its source.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Place {
    /// In a file.
    Line(u64),
    /// In a table.
    Position(i64),
    /// In a stream of KurrentDB.
    Revision(u64),
}

impl Row {
    /// The version of an event whose source has no versions.
    pub const NO_VERSION: u64 = v1::ImportRequest::NEXT_VERSION;

    pub const fn new(event: v1::Event, time: RowTime, place: Place) -> Self {
        Self {
            event,
            time,
            place,
            follows_removal: false,
            is_anonymous: false,
            findings: Vec::new(),
        }
    }

    pub fn version(&self) -> Option<u64> {
        (self.event.version != Self::NO_VERSION).then_some(self.event.version)
    }

    /// The bytes that count towards the size of a request.
    pub fn payload_bytes(&self) -> usize {
        let tags: usize = self.event.tags.iter().map(String::len).sum();
        self.event.data.len() + self.event.metadata.len() + tags
    }

    /// Names the event in a message.
    pub fn describe(&self) -> String {
        match self.place {
            Place::Line(_) => self.place.to_string(),
            place => format!("{place} of stream `{:.200}`", self.event.stream_id),
        }
    }
}

impl fmt::Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Line(line) => write!(f, "line {line}"),
            Self::Position(position) => write!(f, "position {position}"),
            Self::Revision(revision) => write!(f, "revision {revision}"),
        }
    }
}

#[cfg(test)]
impl Row {
    /// An event whose id and position are `number`.
    pub(crate) fn numbered(number: i64, stream: &str, version: u64, time_us: i64) -> Self {
        let event = v1::Event {
            event_id: reckon_api::foreign_event_id(&number.to_string()).to_string(),
            stream_id: stream.to_owned(),
            version,
            event_type: "Tested".to_owned(),
            ..v1::Event::default()
        };
        Self::new(event, RowTime::At(time_us), Place::Position(number))
    }
}
