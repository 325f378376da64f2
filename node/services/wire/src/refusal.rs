//! Converts refusals to gRPC statuses with a reason, a message that tells a person what to do, and the values in it.

use std::borrow::Borrow;

use reckon_api::Reason;
use reckon_engine::engine::{
    Expectation, ReadError, Refusal, SelectError, StreamState, StreamSummary,
};
use tonic::Status;
use uuid::Uuid;

use super::import::import_refusal;
use super::snapshot::snapshot_refusal;

/// The maximum length of a request's value in a status, in characters. It is limited because statuses are sent in
/// headers.
const VALUE_CHARS_MAX: usize = 64;

/// A limit and the name of its constant in `limits`.
#[derive(Debug, Clone, Copy)]
pub(super) struct Limit {
    pub name: &'static str,
    pub maximum: usize,
}

/// Converts a refusal of the engine to a status.
pub fn refusal_status(refusal: &Refusal) -> Status {
    match refusal {
        Refusal::WrongExpectedVersion { stream_id, expected, actual } => {
            wrong_expected_version(stream_id, *expected, *actual)
        }
        Refusal::StreamNotFound { stream_id } => stream_not_found(stream_id),
        Refusal::StreamDeleted { stream_id } => stream_deleted(stream_id),
        Refusal::StreamTombstoned { stream_id } => stream_tombstoned(stream_id),
        Refusal::TruncateBeyondEnd { before_version, next_version, .. } => invalid_field(
            "before_version",
            &before_version.to_string(),
            &format!("is too high: it must be at most the stream's next version {next_version}"),
        ),
        Refusal::AppendConditionFailed { position } => Reason::AppendConditionFailed.status(
            format!(
                "the event at position {position} matches the append condition; read the new \
                 events and decide again"
            ),
            [("position", position.to_string())],
        ),
        Refusal::RemovedEventMatches { position } => Reason::AppendConditionFailed.status(
            format!(
                "the truncated or scavenged event at position {position} matches the append \
                 condition; set `accept_incomplete` if removed events do not count"
            ),
            [("position", position.to_string()), ("removed", true.to_string())],
        ),
        Refusal::EventIdReused { event_id } => Reason::EventIdReused.status(
            format!(
                "event id {event_id} is already used by another append: a retry must contain the \
                 same events in the same order, and new events need new ids"
            ),
            [("event_id", event_id.to_string())],
        ),
        Refusal::StreamNamedTwice { stream_id } => {
            let what = "occurs twice; put all events of a stream into one entry";
            invalid_field("appends", stream_id, what)
        }
        Refusal::InvalidName { name } => {
            invalid_field("appends", name, "has a control character; remove it")
        }
        Refusal::SubscriptionNotFound { name } => subscription_not_found(name),
        Refusal::SubscriptionExists { name } => Reason::SubscriptionExists.status(
            format!(
                "subscription {:?} exists with another definition; update it, or use another name",
                shortened(name)
            ),
            [("subscription", name.clone())],
        ),
        Refusal::SubscriptionChanged { name } => Reason::SubscriptionChanged.status(
            format!(
                "subscription {:?} was changed by another request at the same time; read it again and retry",
                shortened(name)
            ),
            [("subscription", name.clone())],
        ),
        Refusal::TooManySubscriptions { maximum } => Reason::LimitExceeded.status(
            format!("the store has {maximum} subscriptions, which is the maximum; delete some"),
            [("limit", "subscriptions_max".to_owned()), ("maximum", maximum.to_string())],
        ),
        Refusal::SubscriptionsChanged => subscriptions_changed(),
        Refusal::Import(refusal) => import_refusal(refusal),
        Refusal::Link(refusal) => super::link_refusal(refusal),
        Refusal::Schema(refusal) => super::schema::schema_refusal(refusal),
        Refusal::Outdated => Reason::TooManyRequests
            .plain("schemas, keys or removals changed during the request; it was not executed, retry"),
        Refusal::Replaced => Reason::StoreReplaced
            .plain("a standby has replaced this store, which is closed; use the address of the standby"),
        Refusal::Key(refusal) => super::key_refusal(refusal),
        Refusal::Snapshot(refusal) => snapshot_refusal(refusal),
        Refusal::InvalidVolumeId { bytes } => Reason::InvalidArgument.status(
            format!("volume_id has {bytes} bytes, must have 1 to 256"),
            [("field", "volume_id".to_owned()), ("value", format!("{bytes} bytes"))],
        ),
    }
}

fn wrong_expected_version(stream_id: &str, expected: Expectation, actual: i64) -> Status {
    let stream = shortened(stream_id);
    let message = match (expected, actual) {
        (Expectation::NoStream, _) => format!(
            "stream {stream:?} was expected to be new but is at version {actual}; \
                     read the stream and decide again"
        ),
        (Expectation::StreamExists, -1) => {
            format!("stream {stream:?} was expected to exist but has never had an event")
        }
        (Expectation::StreamExists, _) => {
            format!("stream {stream:?} was expected to exist but is deleted")
        }
        (_, -1) => format!(
            "stream {stream:?} was expected at version {expected} but has never had an event"
        ),
        _ => format!(
            "stream {stream:?} was expected at version {expected} but is at version {actual}; \
                     read the new events and decide again"
        ),
    };
    let expected = match expected {
        Expectation::Any => "-2".to_owned(),
        Expectation::NoStream => "-1".to_owned(),
        Expectation::StreamExists | Expectation::Exact(_) => expected.to_string(),
    };
    let values =
        [("stream", stream_id.to_owned()), ("expected", expected), ("actual", actual.to_string())];
    Reason::WrongExpectedVersion.status(message, values)
}

/// Returns the summary of an existing stream. Refuses the request if the stream is unknown, deleted or tombstoned.
pub fn require_live_stream<'a>(
    stream_id: &str,
    state: &'a StreamState,
) -> Result<&'a StreamSummary, Status> {
    match state {
        StreamState::Live(summary) => Ok(summary),
        StreamState::Unknown => Err(stream_not_found(stream_id)),
        StreamState::Deleted(_) => Err(stream_deleted(stream_id)),
        StreamState::Tombstoned(_) => Err(stream_tombstoned(stream_id)),
    }
}

/// The refusal of a request about an unknown subscription.
pub fn subscription_not_found(name: &str) -> Status {
    let message = format!("subscription {:?} does not exist", shortened(name));
    Reason::SubscriptionNotFound.status(message, [("subscription", name)])
}

/// The refusal of a scavenge during which subscriptions were created, changed, reset or replayed.
pub fn subscriptions_changed() -> Status {
    Reason::SubscriptionChanged
        .plain("subscriptions or snapshots changed during every scavenge attempt; retry")
}

/// The refusal of a request about a stream that has never had an event.
pub(super) fn stream_not_found(stream_id: &str) -> Status {
    let message = format!("stream {:?} has never had an event", shortened(stream_id));
    Reason::StreamNotFound.status(message, [("stream", stream_id)])
}

/// The refusal of a request about a deleted stream.
fn stream_deleted(stream_id: &str) -> Status {
    let message = format!("stream {:?} is deleted; an append opens it again", shortened(stream_id));
    Reason::StreamDeleted.status(message, [("stream", stream_id)])
}

/// The refusal of a request about a tombstoned stream.
fn stream_tombstoned(stream_id: &str) -> Status {
    let message = format!(
        "stream {:?} is deleted permanently; its name cannot be used again, use another one",
        shortened(stream_id)
    );
    Reason::StreamTombstoned.status(message, [("stream", stream_id)])
}

/// Converts the error of a read to a status. A damaged file is fetched again from another member, so a later retry can
/// succeed; a retry on another node can succeed immediately.
pub fn read_failed(error: impl Borrow<ReadError>) -> Status {
    let error: &ReadError = error.borrow();
    let message = error.to_string();
    if let Some(file) = error.damaged_file() {
        return Reason::Damaged.status(
            format!("{message}; the node replaces it if another member has a copy"),
            [("file", file)],
        );
    }
    match error {
        ReadError::Select(SelectError::TooCostly { position, steps_max }) => Reason::LimitExceeded
            .status(
                message,
                [
                    ("field", "filter".to_owned()),
                    ("limit", "expression_steps_max".to_owned()),
                    ("value", format!("more than {steps_max}")),
                    ("maximum", steps_max.to_string()),
                    ("position", position.to_string()),
                ],
            ),
        ReadError::KeyUnavailable(_) => Reason::KeyUnavailable.plain(message),
        ReadError::VersionMissing { .. } => Reason::Damaged.plain(message),
        ReadError::File(_) | ReadError::Index { .. } | ReadError::KeyIndex | ReadError::Locked => {
            Reason::Internal.plain(message)
        }
    }
}

/// The refusal of a look-up of an event that does not exist or is no longer readable.
pub fn event_not_found(event_id: Uuid) -> Status {
    let message = format!("no readable event has the id {event_id}");
    Reason::EventNotFound.status(message, [("event_id", event_id.to_string())])
}

/// The refusal of an invalid value. `what` is the rest of the sentence after the field and the value.
pub(super) fn invalid_field(field: &str, value: &str, what: &str) -> Status {
    let value = shortened(value);
    Reason::InvalidArgument.status(
        format!("{field} {value:?} {what}"),
        [("field", field.to_owned()), ("value", value)],
    )
}

/// The refusal of an empty field. `what` describes the expected value.
pub(super) fn empty_field(field: &str, what: &str) -> Status {
    Reason::InvalidArgument.status(
        format!("{field} is empty; {what}"),
        [("field", field.to_owned()), ("value", String::new())],
    )
}

/// The refusal of a field above its limit. `unit` is what `value` counts. `advice` is appended to the message.
pub(super) fn limit_exceeded(
    field: &str,
    limit: Limit,
    value: usize,
    unit: &str,
    advice: &str,
) -> Status {
    let Limit { name, maximum } = limit;
    Reason::LimitExceeded.status(
        format!("{field} has {value} {unit}, the maximum is {maximum}{advice}"),
        [
            ("field", field.to_owned()),
            ("limit", name.to_owned()),
            ("value", value.to_string()),
            ("maximum", maximum.to_string()),
        ],
    )
}

/// Checks a name: 1 byte up to the limit, without control characters.
pub(super) fn check_name(
    field: impl Fn() -> String,
    name: &str,
    limit: Limit,
) -> Result<(), Status> {
    if name.is_empty() {
        return Err(empty_field(&field(), &format!("it must have 1 to {} bytes", limit.maximum)));
    }
    check_text(field, name, limit)
}

/// Checks a text: up to the limit, without control characters.
pub(super) fn check_text(
    field: impl Fn() -> String,
    text: &str,
    limit: Limit,
) -> Result<(), Status> {
    if text.len() > limit.maximum {
        return Err(limit_exceeded(&field(), limit, text.len(), "bytes", ""));
    }
    match text.char_indices().find(|(_, character)| character.is_control()) {
        None => Ok(()),
        Some((offset, _)) => {
            let what = format!("has a control character at byte {offset}; remove it");
            Err(invalid_field(&field(), text, &what))
        }
    }
}

/// Cuts a value of a request for a message.
pub(super) fn shortened(value: &str) -> String {
    match value.char_indices().nth(VALUE_CHARS_MAX) {
        None => value.to_owned(),
        Some((end, _)) => format!("{}…", &value[..end]),
    }
}
