//! Collects the events of an append to one stream, which arrive in several messages.

use reckon_api::{Reason, v1};
use reckon_base::limits;
use reckon_kurrentdb_api::{self as api, Property};
use reckon_security::right::{Action, Scope};
use tonic::Status;

use crate::metadata;
use crate::needs::Needs;
use crate::refusal::{access_denied, invalid, missing};
use crate::source::{own_stream, stream_name, text};

/// The state that a stream must have.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Expected {
    Any,
    NoStream,
    Exists,
    Revision(u64),
    /// Only `AppendRecords` has this and the next one.
    Deleted,
    Tombstoned,
}

/// The events for one stream.
#[derive(Debug, Clone)]
pub struct Proposal {
    pub stream_id: String,
    pub expected: Expected,
    /// The expectation for the engine: see [`crate::state::State::resolve`]. `None`: the state was not read.
    pub resolved: Option<Expected>,
    /// Only in `AppendRecords`: the index of each event in the request. Without events, the stream is only checked.
    pub ranks: Option<Vec<usize>>,
    /// Each has an id.
    pub events: Vec<v1::NewEvent>,
    /// The size of the events. The store counts a few more bytes.
    pub bytes: usize,
    /// Metadata among the events says that the stream is deleted.
    pub reports_deletion: bool,
    hides_events: bool,
    has_reserved_type: bool,
}

impl Expected {
    pub fn of(target: &api::Target) -> Result<Self, Status> {
        use api::target::Expected as Given;
        match target.expected.ok_or_else(|| missing("the expected revision"))? {
            Given::Any(_) => Ok(Self::Any),
            Given::NoStream(_) => Ok(Self::NoStream),
            Given::Exists(_) => Ok(Self::Exists),
            // Some clients send the negative numbers as they are.
            Given::Revision(revision) => Self::of_number(revision.cast_signed()),
        }
    }

    pub fn of_number(number: i64) -> Result<Self, Status> {
        let named =
            [Self::Any, Self::NoStream, Self::Exists].into_iter().find(|it| it.number() == number);
        named.or_else(|| u64::try_from(number).ok().map(Self::Revision)).ok_or_else(|| {
            invalid(
                "the expected revision",
                &number.to_string(),
                "must be −1, −2, −4, or a revision from 0",
            )
        })
    }

    pub const fn number(self) -> i64 {
        match self {
            Self::NoStream => -1,
            Self::Any => -2,
            Self::Exists => -4,
            Self::Deleted => -5,
            Self::Tombstoned => -6,
            Self::Revision(revision) => revision.cast_signed(),
        }
    }

    pub const fn revision(self) -> Option<u64> {
        if let Self::Revision(revision) = self { Some(revision) } else { None }
    }

    /// The field that says in an answer whether this is the given expectation.
    pub fn flag(self, given: Self) -> Option<api::Empty> {
        (self == given).then_some(api::Empty {})
    }
}

impl From<Expected> for v1::Expectation {
    fn from(expected: Expected) -> Self {
        use v1::expectation::Kind;
        let kind = match expected {
            Expected::Exists => Kind::StreamExists(true),
            // The engine accepts this only for a retry. Any other append is then resolved.
            Expected::Deleted | Expected::Tombstoned => Kind::Version(i64::MAX),
            other => Kind::Version(other.number()),
        };
        Self { kind: Some(kind) }
    }
}

impl Proposal {
    pub fn new(stream_id: String, expected: Expected) -> Result<Self, Status> {
        if own_stream(&stream_id).is_none() {
            let message =
                format!("{stream_id:?} is a system stream; clients can append only to $$STREAM");
            return Err(access_denied(message));
        }
        Ok(Self {
            stream_id,
            expected,
            resolved: None,
            ranks: None,
            events: Vec::new(),
            bytes: 0,
            reports_deletion: false,
            hides_events: false,
            has_reserved_type: false,
        })
    }

    pub fn of(target: &api::Target) -> Result<Self, Status> {
        Self::new(stream_name(target.stream.as_ref())?, Expected::of(target)?)
    }

    /// The stream, or the stream that the metadata describes.
    pub fn own_stream(&self) -> &str {
        own_stream(&self.stream_id).expect("`new` has checked the name")
    }

    pub fn is_metadata(&self) -> bool {
        self.own_stream().len() < self.stream_id.len()
    }

    pub fn is_only_checked(&self) -> bool {
        self.ranks.as_ref().is_some_and(Vec::is_empty)
    }

    /// Whether it has events, and neither they nor the stream have a reserved name.
    pub fn is_ordinary(&self) -> bool {
        !self.events.is_empty() && !self.has_reserved_type
    }

    /// Whether this append may share a proposal with the one before it in its stream. If the answer is lost, both are
    /// sent again. So this one must not be stored if that could make the refused expectation of the other true. A
    /// deletion in between could do that for `NoStream`.
    pub fn can_join(&self, before: &Self) -> bool {
        let keeps_order = match (before.expected, self.expected) {
            (Expected::Any, _) | (Expected::Exists, Expected::Exists) => true,
            (Expected::Revision(first), Expected::Revision(next)) => {
                next == first + before.events.len() as u64
            }
            _ => false,
        };
        keeps_order && self.is_ordinary() && before.is_ordinary()
    }

    /// The rights for the events so far.
    pub fn needs(&self) -> Needs {
        let needs = |action| Needs::of(action, Scope::Stream(self.own_stream().to_owned()));
        if self.is_only_checked() {
            return needs(Action::StreamRead);
        }
        if self.hides_events {
            return needs(Action::StreamDelete).and(needs(Action::StreamAppend));
        }
        needs(Action::StreamAppend)
    }

    /// Whether metadata among the events leads to the removal of events.
    pub const fn hides_events(&self) -> bool {
        self.hides_events
    }

    pub fn add_proposed(&mut self, event: api::ProposedEvent) -> Result<(), Status> {
        let id = event.id.ok_or_else(|| missing("the id of an event"))?;
        let event_id = match id.form {
            // The store checks the text.
            Some(api::id::Form::Text(text)) => text,
            _ => id.to_uuid().ok_or_else(|| missing("the id of an event"))?.to_string(),
        };
        let event_type = Property::find(&event.properties, api::TYPE);
        let event_type =
            text("the event type", event_type.ok_or_else(|| missing("the type of an event"))?)?;
        let is_json =
            Property::find(&event.properties, api::CONTENT_TYPE) == Some(api::JSON.as_bytes());
        self.add(v1::NewEvent {
            event_id: Some(event_id),
            event_type,
            data: event.data,
            data_content_type: stored_type(if is_json { api::JSON } else { api::BINARY }),
            metadata_content_type: stored_type(api::metadata_content_type(&event.metadata)),
            metadata: event.metadata,
            ..v1::NewEvent::default()
        })
    }

    pub fn add(&mut self, mut event: v1::NewEvent) -> Result<(), Status> {
        self.bytes += event_bytes(&event);
        check_limit("append_bytes_max", self.bytes, limits::APPEND_BYTES_MAX, "bytes")?;
        check_limit(
            "append_events_max",
            self.events.len() + 1,
            limits::APPEND_EVENTS_MAX,
            "events",
        )?;
        if self.is_metadata() {
            let effect = metadata::check(&event)?;
            self.hides_events |= effect.hides_events;
            self.reports_deletion |= effect.reports_deletion;
        }
        self.has_reserved_type |= event.event_type.starts_with('$');
        prefer_own_ids(&mut event);
        self.events.push(event);
        Ok(())
    }

    pub fn to_append(&self) -> v1::StreamAppend {
        v1::StreamAppend { events: self.events.clone(), ..self.to_check() }
    }

    pub fn to_check(&self) -> v1::StreamAppend {
        v1::StreamAppend {
            stream_id: self.stream_id.clone(),
            expectation: Some(self.resolved.unwrap_or(self.expected).into()),
            events: Vec::new(),
        }
    }
}

/// Takes cause and correlation from the keys of KurrentDB, if the metadata also has those that Reckon prefers.
fn prefer_own_ids(event: &mut v1::NewEvent) {
    let has_both = |text: &str| text.contains("ation_id") && text.contains("ationId");
    if str::from_utf8(&event.metadata).is_ok_and(has_both)
        && let Ok(fields) = reckon_retention::stream_metadata::parse(&event.metadata)
    {
        let is_valid = |id: &&str| {
            (1..=limits::REFERENCE_ID_BYTES_MAX).contains(&id.len())
                && !id.contains(char::is_control)
        };
        let id = |key: &str| fields.get(key)?.as_str().filter(is_valid).map(str::to_owned);
        (event.causation_id, event.correlation_id) = (id("$causationId"), id("$correlationId"));
    }
}

/// A lower bound for the stored size of an event.
pub fn event_bytes(event: &v1::NewEvent) -> usize {
    let long_id =
        event.event_id.as_ref().map_or(0, |id| id.len().saturating_sub(uuid::fmt::Urn::LENGTH));
    event.data.len() + event.metadata.len() + event.event_type.len() + long_id
}

/// Refuses an append that has more of a unit than the limit with this name permits.
pub fn check_limit(limit: &str, value: usize, maximum: usize, unit: &str) -> Result<(), Status> {
    if value <= maximum {
        return Ok(());
    }
    let message = format!(
        "the append has {value} {unit} or more, the maximum is {maximum}; send several appends"
    );
    let values = [
        ("limit", limit.to_owned()),
        ("value", value.to_string()),
        ("maximum", maximum.to_string()),
    ];
    Err(Reason::LimitExceeded.status(message, values))
}

/// JSON is the default, which needs no allocation.
pub fn stored_type(content_type: &str) -> String {
    if content_type == api::JSON { String::new() } else { content_type.to_owned() }
}

#[cfg(test)]
mod tests {
    use super::Expected::{Any, Exists, NoStream, Revision};
    use super::*;

    #[test]
    fn later_append_cannot_fulfil_a_refused_expectation() {
        let two_events = |expected| Proposal {
            events: vec![v1::NewEvent::default(); 2],
            ..Proposal::new("a".to_owned(), expected).unwrap()
        };
        for (before, next, joins) in [
            (Any, Any, true),
            (NoStream, Revision(1), false),
            (Exists, Exists, true),
            (Revision(5), Revision(7), true),
            (Exists, Revision(5), false),
            (Exists, Any, false),
            (Exists, NoStream, false),
            (Revision(5), Revision(3), false),
            (Revision(5), Exists, false),
            (Revision(5), Any, false),
        ] {
            assert_eq!(
                two_events(next).can_join(&two_events(before)),
                joins,
                "{before:?} {next:?}"
            );
        }
    }
}
