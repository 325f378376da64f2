//! What an import changes in events, or cannot store.

use std::collections::BTreeMap;

use serde::Serialize;

use crate::count;
use crate::row::Place;

/// A kind of change or problem.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Finding {
    EarlierTime,
    UnsortedTime,
    FutureTime,
    MissingTime,
    GuessedTime,
    ForeignId,
    MissingId,
    ReusedId,
    RepeatedRow,
    DecodedData,
    JsonInString,
    HexInString,
    DataNotJson,
    LateCommit,
    OvertakenVersion,
    LateBeginning,
    VersionGap,
    VersionOrder,
    InvalidStream,
    InvalidName,
    TooLarge,
    Unreadable,
}

impl Finding {
    /// `place` is that of an event with the finding.
    const fn describe(self, place: Place) -> &'static str {
        match self {
            Self::EarlierTime => {
                "the time is before that of an earlier event; the order stays, and occurred_at_us keeps the time"
            }
            Self::UnsortedTime => {
                "the time is long before that of an earlier event, so reads by time would miss the event; sort the \
                 source by time, or accept that with --redate"
            }
            Self::FutureTime => {
                "the time is in the future; --skip-unstorable keeps it as occurred_at_us"
            }
            Self::MissingTime => {
                "the time is missing; the event gets that of the one before it, and the tag imported_without_time"
            }
            Self::GuessedTime => {
                "a change of the clocks has repeated or skipped the local time, so the stored time may be an hour late; \
                 give the offset in the query, or accept that with --redate"
            }
            Self::ForeignId => {
                "the id is no UUID; the event gets its UUIDv5, and keeps the original as imported_id"
            }
            Self::MissingId => "the id is missing; the event gets one that each run derives alike",
            Self::ReusedId => {
                "an earlier event has the id; --replace-reused-ids gives it another one"
            }
            Self::RepeatedRow => {
                "the row equals an earlier one, also in its id; to keep both, leave `id` out of the query, and to keep \
                 one, filter the other"
            }
            Self::DecodedData => "data or metadata is encoded as text, and is stored decoded",
            Self::JsonInString => {
                "data or metadata is a JSON string that contains JSON, and is stored as that string"
            }
            Self::HexInString => {
                "data or metadata is a JSON string with the hexadecimal form of bytea, and is stored as that string"
            }
            Self::DataNotJson => "data or metadata is no JSON, and is stored as text or bytes",
            Self::LateCommit => {
                "the row was committed after rows with higher positions were copied, and is stored after them"
            }
            Self::OvertakenVersion => {
                "a later version of the stream has a lower position; the event is stored before that one"
            }
            Self::LateBeginning => {
                "the stream lacks its first versions; with --fill-gaps, reads report them as removed"
            }
            Self::VersionGap => {
                "the stream lacks versions before this one; --fill-gaps stores erased events in their place"
            }
            Self::VersionOrder if matches!(place, Place::Position(_)) => {
                "the version is not above the one before it in its stream; if the positions do not follow the versions, \
                 leave out `position` and do not use --fill-gaps; otherwise check that no two streams share a name"
            }
            Self::VersionOrder => {
                "the version is not above the one before it in its stream; sort the source by version"
            }
            Self::InvalidStream => {
                "the name of the stream is empty, too long, begins with $ or has a control character; \
                 --skip-unstorable leaves the stream out"
            }
            Self::InvalidName => {
                "the type, a tag or a reference is empty, too long or has a control character, or there are too many \
                 tags; --skip-unstorable stores a placeholder"
            }
            Self::TooLarge => "the event is above 1 MiB; --skip-unstorable stores a placeholder",
            Self::Unreadable => "the source has a value that cannot be read",
        }
    }
}

/// How often a finding has occurred.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Occurrences {
    events: u64,
    first: Place,
}

/// The number of events with each finding. As JSON, an object of numbers.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Findings(BTreeMap<Finding, Occurrences>);

impl Findings {
    pub fn add(&mut self, finding: Finding, place: Place) {
        let found = self.0.entry(finding).or_insert(Occurrences { events: 0, first: place });
        found.events += 1;
        found.first = found.first.min(place);
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Each finding with its number of events.
    pub fn counts(&self) -> impl Iterator<Item = (Finding, u64)> {
        self.0.iter().map(|(finding, found)| (*finding, found.events))
    }

    /// Each finding with a sentence about it.
    pub fn describe(&self) -> impl Iterator<Item = (Finding, String)> {
        self.0.iter().map(|(finding, Occurrences { events, first })| {
            let example = match first {
                // A revision alone does not identify an event.
                Place::Revision(_) => String::new(),
                _ if *events == 1 => format!(" at {first}"),
                _ => format!(", first at {first}"),
            };
            (
                *finding,
                format!("{}{example}: {}", count(*events, "event"), finding.describe(*first)),
            )
        })
    }
}

impl Serialize for Findings {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map(self.counts())
    }
}
