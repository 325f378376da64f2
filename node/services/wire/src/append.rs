//! Checks an append request and encodes it as a command. An invalid request is refused with the field, its value and
//! the limit. Every replica can apply a command that passed these checks.

use std::borrow::Cow;
use std::collections::HashSet;

use bytes::Bytes;
use reckon_api::attempt::{Attempt, InvalidAttempt};
use reckon_api::trace::{InvalidTraceParent, TraceParent};
use reckon_api::{Reason, v1};
use reckon_base::limits;
use reckon_engine::engine::{
    AppendCondition, Command, Expectation, Query, StreamAppend, StreamCheck,
};
use reckon_engine::event::{
    DEFAULT_SCHEMA_VERSION, EventDraft, RecordView, SYSTEM_PREFIX, described_stream, encode_record,
};
use reckon_engine::filter::query_items;
use tonic::Status;
use uuid::Uuid;

use super::filter::filter_status;
use super::metadata::{Found, FromMetadata};
use super::refusal::{Limit, check_name, check_text, empty_field, invalid_field, limit_exceeded};

const STREAMS: Limit = Limit { name: "append_streams_max", maximum: limits::APPEND_STREAMS_MAX };
const EVENTS: Limit = Limit { name: "append_events_max", maximum: limits::APPEND_EVENTS_MAX };
pub(super) const APPEND_BYTES: Limit =
    Limit { name: "append_bytes_max", maximum: limits::APPEND_BYTES_MAX };
pub(super) const EVENT_BYTES: Limit =
    Limit { name: "event_bytes_max", maximum: limits::EVENT_BYTES_MAX };
const STREAM_ID: Limit =
    Limit { name: "stream_id_bytes_max", maximum: limits::STREAM_ID_BYTES_MAX };
pub(super) const EVENT_TYPE: Limit =
    Limit { name: "event_type_bytes_max", maximum: limits::EVENT_TYPE_BYTES_MAX };
pub(super) const TAGS: Limit = Limit { name: "tags_max", maximum: limits::TAGS_MAX };
pub(super) const TAG: Limit = Limit { name: "tag_bytes_max", maximum: limits::TAG_BYTES_MAX };
pub(super) const REFERENCE_ID: Limit =
    Limit { name: "reference_id_bytes_max", maximum: limits::REFERENCE_ID_BYTES_MAX };
pub(super) const CONTENT_TYPE: Limit =
    Limit { name: "content_type_bytes_max", maximum: limits::CONTENT_TYPE_BYTES_MAX };

/// The advice in the refusal of an append that is too large.
const SEND_SEVERAL: &str = "; send several appends";

/// The protocol in which a client has sent an append.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Dialect {
    Reckon,
    /// Permits metadata streams and event types that start with `$`. Ignores invalid ids in the metadata of events.
    /// Entries without events at the end are checks. With them, a stream may have several entries.
    KurrentDb,
}

/// Checks an append and encodes it for the proposer. Events without an id get one from `new_id`. UUIDs of causes and
/// correlations are stored in their canonical spelling if `has_canonical_ids`, which is called only if one differs.
/// The trace context is left out if it would make the append too large.
pub fn append_command(
    request: &v1::AppendRequest,
    trace: Option<TraceParent>,
    dialect: Dialect,
    mut new_id: impl FnMut() -> Uuid,
    has_canonical_ids: impl Fn() -> bool,
) -> Result<Bytes, Status> {
    let last_written = request.appends.iter().rposition(|append| !append.events.is_empty());
    let last_written = last_written.filter(|_| dialect == Dialect::KurrentDb);
    let streams = last_written.map_or(request.appends.len(), |last| last + 1);
    let checks = request.appends.iter().enumerate().skip(streams).map(stream_check);
    let checks = checks.collect::<Result<Vec<_>, _>>()?;
    if streams == 0 {
        return Err(empty_field("appends", "it must contain at least one stream with its events"));
    }
    let distinct = if checks.is_empty() {
        streams
    } else {
        request
            .appends
            .iter()
            .map(|it| &it.stream_id)
            .collect::<HashSet<_>>()
            .len()
            .max(checks.len())
    };
    if distinct > STREAMS.maximum {
        return Err(limit_exceeded("appends", STREAMS, distinct, "streams", SEND_SEVERAL));
    }
    let events: usize = request.appends.iter().map(|append| append.events.len()).sum();
    if events > EVENTS.maximum {
        return Err(limit_exceeded("appends", EVENTS, events, "events", SEND_SEVERAL));
    }

    let mut names = HashSet::new();
    let mut appends = Vec::with_capacity(streams);
    let mut append_bytes = 0;
    for (index, append) in request.appends[..streams].iter().enumerate() {
        check_appendable(index, append, dialect)?;
        if streams > 1 && checks.is_empty() && !names.insert(append.stream_id.as_str()) {
            let what = "occurs twice; put all events of a stream into one entry";
            let field = format!("appends[{index}].stream_id");
            return Err(invalid_field(&field, &append.stream_id, what));
        }
        let part = stream_append(
            index,
            append,
            dialect,
            &mut append_bytes,
            &mut new_id,
            &has_canonical_ids,
        );
        appends.push(part?);
    }
    if trace.is_some() && append_bytes + streams * TraceParent::BYTES <= APPEND_BYTES.maximum {
        for append in &mut appends {
            append.record = append.record.clone().with_trace(trace);
        }
    }
    let condition = request.condition.as_ref().map(condition).transpose()?;
    Ok(Command::Append { appends, condition, checks }.encode())
}

fn stream_check((index, given): (usize, &v1::StreamAppend)) -> Result<StreamCheck, Status> {
    check_name(|| format!("appends[{index}].stream_id"), &given.stream_id, STREAM_ID)?;
    let field = || format!("appends[{index}].expectation");
    let expectation = expectation(field, given.expectation.as_ref())?;
    Ok(StreamCheck { expectation, stream_id: given.stream_id.clone() })
}

/// Checks the single event of a request as an append would, and encodes it. An empty stream id means `example`.
pub fn example_record(stream_id: &str, event: Option<&v1::NewEvent>) -> Result<RecordView, Status> {
    check_text(|| "stream_id".to_owned(), stream_id, STREAM_ID)?;
    let event = event.ok_or_else(|| empty_field("event", "set its type and its data"))?;
    let place = EventPlace { append: None, event: 0, dialect: Dialect::Reckon };
    let derived = Derived::of(place, event, &|| true)?;
    let draft = draft(place, event, &derived, &mut Uuid::nil)?;
    if draft.encoded_len() > EVENT_BYTES.maximum {
        return Err(limit_exceeded("event", EVENT_BYTES, draft.encoded_len(), "bytes", ""));
    }
    let stream_id = if stream_id.is_empty() { "example" } else { stream_id };
    encode_record(stream_id, &[draft]).map_err(|corrupt| {
        Reason::Internal.plain(format!("a checked event cannot be encoded: {corrupt}"))
    })
}

/// Converts an append condition. It must contain a query.
fn condition(given: &v1::AppendCondition) -> Result<AppendCondition, Status> {
    let query = given
        .query
        .as_ref()
        .ok_or_else(|| empty_field("condition.query", "set the query, or omit the condition"))?;
    let items = query_items("condition.query", query).map_err(filter_status)?;
    Ok(AppendCondition {
        query: Query { items },
        after_position: after_position(given)?,
        accept_incomplete: given.accept_incomplete,
    })
}

/// The refusal of an append whose condition may match a reclaimed event at or near a position.
pub fn condition_in_doubt(position: u64) -> Status {
    Reason::EventsMissing.status(
        format!(
            "the store cannot tell whether a removed event from position {position} on matches the append condition; \
             set `accept_incomplete` if removed events do not count"
        ),
        [("position", position.to_string())],
    )
}

/// Returns the last position that the condition does not check. `None`: it checks all positions.
#[expect(deprecated, reason = "older clients support only this field")]
fn after_position(given: &v1::AppendCondition) -> Result<Option<u64>, Status> {
    match (given.from_position, given.after_position) {
        (None, after) => Ok(after),
        (Some(from), Some(after)) if Some(after) != from.checked_sub(1) => Err(invalid_field(
            "condition.after_position",
            &after.to_string(),
            &format!("contradicts from_position {from}; omit it"),
        )),
        (Some(from), _) => Ok(from.checked_sub(1)),
    }
}

/// The trace context in a message of `AppendBatch`.
pub fn batch_trace(traceparent: &str) -> Result<Option<TraceParent>, Status> {
    let parsed = Some(traceparent).filter(|text| !text.is_empty()).map(str::parse).transpose();
    parsed.map_err(|why: InvalidTraceParent| {
        invalid_field("traceparent", traceparent, &why.to_string())
    })
}

/// The attempt in a header or field. `None`: the text is empty.
pub fn attempt(field: &str, text: &str) -> Result<Option<Attempt>, Status> {
    let parsed = Some(text).filter(|text| !text.is_empty()).map(str::parse).transpose();
    parsed.map_err(|why: InvalidAttempt| invalid_field(field, text, &why.to_string()))
}

/// The refusal of an empty `AppendBatch` message.
pub fn no_append() -> Status {
    empty_field("append", "each message must contain one append")
}

/// Checks that clients may append to the stream, and that there is at least one event.
fn check_appendable(
    index: usize,
    append: &v1::StreamAppend,
    dialect: Dialect,
) -> Result<(), Status> {
    let field = || format!("appends[{index}].stream_id");
    check_name(field, &append.stream_id, STREAM_ID)?;
    let described = described_stream(&append.stream_id).filter(|_| dialect == Dialect::KurrentDb);
    check_not_system(field, described.unwrap_or(&append.stream_id))?;
    if append.events.is_empty() {
        let field = format!("appends[{index}].events");
        return Err(empty_field(&field, "an append to a stream must contain at least one event"));
    }
    Ok(())
}

fn stream_append(
    index: usize,
    append: &v1::StreamAppend,
    dialect: Dialect,
    append_bytes: &mut usize,
    new_id: &mut impl FnMut() -> Uuid,
    has_canonical_ids: &impl Fn() -> bool,
) -> Result<StreamAppend, Status> {
    let field = || format!("appends[{index}].expectation");
    let expectation = expectation(field, append.expectation.as_ref())?;
    let mut derived = Vec::with_capacity(append.events.len());
    for (number, event) in append.events.iter().enumerate() {
        let place = EventPlace { append: Some(index), event: number, dialect };
        derived.push(Derived::of(place, event, has_canonical_ids)?);
    }
    let (mut drafts, bytes_before) = (Vec::with_capacity(append.events.len()), *append_bytes);
    for (number, (event, derived)) in append.events.iter().zip(&derived).enumerate() {
        let place = EventPlace { append: Some(index), event: number, dialect };
        let draft = draft(place, event, derived, new_id)?;
        let event_bytes = draft.encoded_len();
        if event_bytes > EVENT_BYTES.maximum {
            let advice = "; store large contents elsewhere and append a reference";
            let field = place.to_string();
            return Err(limit_exceeded(&field, EVENT_BYTES, event_bytes, "bytes", advice));
        }
        *append_bytes += event_bytes;
        if *append_bytes > APPEND_BYTES.maximum {
            return Err(append_too_large(*append_bytes));
        }
        drafts.push(draft);
    }
    let record = encode_record(&append.stream_id, &drafts).map_err(|corrupt| {
        Reason::Internal.plain(format!("a checked append cannot be encoded: {corrupt}"))
    })?;
    // The encoding around the events counts too, because the limit applies to the size in the log.
    *append_bytes = bytes_before + record.bytes().len();
    if *append_bytes > APPEND_BYTES.maximum {
        return Err(append_too_large(*append_bytes));
    }
    Ok(StreamAppend { expectation, record })
}

fn append_too_large(append_bytes: usize) -> Status {
    limit_exceeded("appends", APPEND_BYTES, append_bytes, "bytes or more", SEND_SEVERAL)
}

/// Converts an expectation. `field` returns its path in the request.
pub(super) fn expectation(
    field: impl Fn() -> String,
    given: Option<&v1::Expectation>,
) -> Result<Expectation, Status> {
    use v1::expectation::Kind;
    let invalid = |kind: &str, value: &str, what: &str| {
        Err(invalid_field(&format!("{}.{kind}", field()), value, what))
    };
    match given.and_then(|expectation| expectation.kind.as_ref()) {
        None | Some(Kind::Version(-2)) => Ok(Expectation::Any),
        Some(Kind::Version(-1)) => Ok(Expectation::NoStream),
        Some(&Kind::Version(version)) => match u64::try_from(version) {
            Ok(version) => Ok(Expectation::Exact(version)),
            Err(_negative) => invalid(
                "version",
                &version.to_string(),
                "is not valid: use −2 for any version, −1 for no stream, or a version from 0",
            ),
        },
        Some(Kind::StreamExists(true)) => Ok(Expectation::StreamExists),
        Some(Kind::StreamExists(false)) => invalid(
            "stream_exists",
            "false",
            "is ambiguous; use version −1 for a stream that must not exist, or omit the expectation",
        ),
    }
}

/// Identifies an event in a request.
#[derive(Debug, Clone, Copy)]
struct EventPlace {
    /// `None`: the request has one event and no appends.
    append: Option<usize>,
    event: usize,
    dialect: Dialect,
}

impl EventPlace {
    fn field(self, name: &'static str) -> impl Fn() -> String {
        move || format!("{self}.{name}")
    }
}

impl std::fmt::Display for EventPlace {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self.append {
            Some(append) => write!(f, "appends[{append}].events[{}]", self.event),
            None => f.write_str("event"),
        }
    }
}

/// The fields of an event that default to values in its metadata. An id is `None` if it is stored as the request has it.
#[derive(Debug)]
struct Derived {
    causation_id: Option<String>,
    correlation_id: Option<String>,
    actor_id: Option<String>,
    schema_version: u32,
    occurred_at_us: Option<i64>,
}

impl Derived {
    /// Parses the metadata only if one of the fields is absent.
    fn of(
        place: EventPlace,
        event: &v1::NewEvent,
        has_canonical_ids: &impl Fn() -> bool,
    ) -> Result<Self, Status> {
        let outright = event.causation_id.is_some()
            && event.correlation_id.is_some()
            && event.actor_id.is_some()
            && event.schema_version.is_some()
            && event.occurred_at_us.is_some();
        let found = if outright {
            FromMetadata::default()
        } else {
            FromMetadata::read(&event.metadata, &event.metadata_content_type)
        };
        let reference = |name, outright: Option<&String>, found: Found<String>| match outright {
            Some(id) => check_name(place.field(name), id, REFERENCE_ID).map(|()| None),
            None => found
                .map(|(key, id)| {
                    check_name(|| format!("{place}.metadata.{key}"), &id, REFERENCE_ID)?;
                    Ok(id)
                })
                .filter(|checked| checked.is_ok() || place.dialect == Dialect::Reckon)
                .transpose(),
        };
        let (causation_id, correlation_id) =
            (event.causation_id.as_ref(), event.correlation_id.as_ref());
        let cause = reference("causation_id", causation_id, found.causation_id)?;
        let correlation = reference("correlation_id", correlation_id, found.correlation_id)?;
        Ok(Self {
            causation_id: in_one_spelling(causation_id, cause, has_canonical_ids),
            correlation_id: in_one_spelling(correlation_id, correlation, has_canonical_ids),
            actor_id: reference("actor_id", event.actor_id.as_ref(), found.actor_id)?,
            schema_version: schema_version(place, event.schema_version, found.schema_version)?,
            occurred_at_us: event.occurred_at_us.or(found.occurred_at_us),
        })
    }
}

/// Returns the canonical spelling of an id that is a UUID in another one. Otherwise returns `derived`, the id from the
/// metadata; without it, the id is `outright`, the one in the request's field.
fn in_one_spelling(
    outright: Option<&String>,
    derived: Option<String>,
    has_canonical_ids: &impl Fn() -> bool,
) -> Option<String> {
    let id = derived.as_ref().or(outright)?;
    let canonical = match reckon_api::canonical_id(id) {
        Cow::Owned(canonical) => Some(canonical),
        Cow::Borrowed(_unchanged) => None,
    };
    canonical.filter(|_| has_canonical_ids()).or(derived)
}

fn schema_version(
    place: EventPlace,
    outright: Option<u32>,
    found: Option<u32>,
) -> Result<u32, Status> {
    if outright == Some(0) {
        let what = "is not valid: schema versions are whole numbers from 1";
        return Err(invalid_field(&place.field("schema_version")(), "0", what));
    }
    Ok(outright.or(found).unwrap_or(DEFAULT_SCHEMA_VERSION))
}

fn draft<'a>(
    place: EventPlace,
    event: &'a v1::NewEvent,
    derived: &'a Derived,
    new_id: &mut impl FnMut() -> Uuid,
) -> Result<EventDraft<'a>, Status> {
    let event_id = match event.event_id.as_deref() {
        None => new_id(),
        Some(text) => event_id(place, text)?,
    };
    check_name(place.field("event_type"), &event.event_type, EVENT_TYPE)?;
    if place.dialect == Dialect::Reckon {
        check_not_system(place.field("event_type"), &event.event_type)?;
    }
    check_text(place.field("data_content_type"), &event.data_content_type, CONTENT_TYPE)?;
    check_text(place.field("metadata_content_type"), &event.metadata_content_type, CONTENT_TYPE)?;
    for (index, tag) in event.tags.iter().enumerate() {
        check_name(|| format!("{place}.tags[{index}]"), tag, TAG)?;
    }

    let mut draft = EventDraft::new(event_id, &event.event_type, &event.data);
    draft.data_content_type = &event.data_content_type;
    draft.metadata = &event.metadata;
    draft.metadata_content_type = &event.metadata_content_type;
    draft.set_tags(event.tags.iter().map(String::as_str));
    if draft.tags().len() > TAGS.maximum {
        let tags = draft.tags().len();
        return Err(limit_exceeded(&place.field("tags")(), TAGS, tags, "different tags", ""));
    }
    draft.causation_id = derived.causation_id.as_deref().or(event.causation_id.as_deref());
    draft.correlation_id = derived.correlation_id.as_deref().or(event.correlation_id.as_deref());
    draft.actor_id = event.actor_id.as_deref().or(derived.actor_id.as_deref());
    draft.schema_version = derived.schema_version;
    draft.occurred_at_us = derived.occurred_at_us;
    Ok(draft)
}

fn event_id(place: EventPlace, text: &str) -> Result<Uuid, Status> {
    let field = place.field("event_id");
    if text.is_empty() {
        return Err(empty_field(&field(), "omit it to get a generated id"));
    }
    Uuid::try_parse(text).map_err(|_not_a_uuid| {
        let what = "is not a UUID; for ids of another kind, send their UUIDv5";
        invalid_field(&field(), text, what)
    })
}

/// Refuses names that are reserved for the server.
pub(super) fn check_not_system(field: impl Fn() -> String, name: &str) -> Result<(), Status> {
    if !name.starts_with(SYSTEM_PREFIX) {
        return Ok(());
    }
    Err(invalid_field(&field(), name, "starts with `$`; such names are reserved for the server"))
}
