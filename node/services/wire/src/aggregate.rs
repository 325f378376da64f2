//! Converts the answers and refusals of aggregations.

use reckon_api::{Reason, v1};
use reckon_base::limits::AGGREGATE_STATE_BYTES_MAX;
use reckon_data::aggregate::Problem;
use reckon_engine::engine::RecordedEvent;
use tonic::Status;

use super::refusal::{empty_field, invalid_field, shortened};
use super::snapshot::snapshot_schema_version;

const AGGREGATE_REMEDY: &str = "set `accept_incomplete` to aggregate only the remaining events";

/// Names an event in an answer.
pub fn event_reference(recorded: &RecordedEvent) -> v1::EventReference {
    let event = recorded.event();
    v1::EventReference {
        event_id: event.event_id.to_string(),
        stream_id: recorded.stream_id().to_owned(),
        version: recorded.version,
        position: recorded.position,
        event_type: event.event_type.to_owned(),
        epoch_us: recorded.epoch_us,
    }
}

/// The refusal of a request that selects an event that cannot be aggregated.
pub fn not_aggregatable(problem: &Problem, recorded: &RecordedEvent) -> Status {
    let event_id = recorded.event().event_id.to_string();
    let stream_id = recorded.stream_id();
    let message = format!(
        "event {} of stream {:?} cannot be aggregated: {}",
        recorded.version,
        shortened(stream_id),
        described(problem)
    );
    let mut values = vec![
        ("event_id", event_id),
        ("stream", stream_id.to_owned()),
        ("version", recorded.version.to_string()),
        ("position", recorded.position.to_string()),
    ];
    match problem {
        Problem::StateTooLarge { bytes } => {
            values.extend(state_limit(*bytes));
            return Reason::LimitExceeded.status(message, values);
        }
        Problem::Field { name, .. } => values.push(("field", shortened(name))),
        Problem::ContentType(_) | Problem::InvalidJson(_) | Problem::NotAnObject => {}
    }
    Reason::NotAggregatable.status(message, values)
}

/// The refusal of an invalid initial state.
pub fn invalid_initial_state(problem: &Problem, state: &[u8]) -> Status {
    if let Problem::StateTooLarge { bytes } = problem {
        let message =
            format!("initial_state has {bytes} bytes, the maximum is {AGGREGATE_STATE_BYTES_MAX}");
        let field = [("field", "initial_state".to_owned())];
        return Reason::LimitExceeded.status(message, field.into_iter().chain(state_limit(*bytes)));
    }
    // Only the beginning is shown.
    let beginning = &state[..state.len().min(SHOWN_BYTES_MAX)];
    let what = format!("is not a valid state: {}", described(problem));
    invalid_field("initial_state", &String::from_utf8_lossy(beginning), &what)
}

/// Checks that a fold can begin with a snapshot, if it requests one.
pub fn check_fold_from_snapshot(request: &v1::AggregateRequest) -> Result<(), Status> {
    let schema_version = snapshot_schema_version(request.snapshot_schema_version)?;
    if !request.from_snapshot && schema_version.is_some() {
        return Err(invalid_field("from_snapshot", "false", "excludes snapshot_schema_version"));
    }
    let is_upcast = request.events.as_ref().is_some_and(|events| events.upcast);
    if request.from_snapshot && is_upcast && schema_version.is_none() {
        let what = "needs snapshot_schema_version with upcast, because snapshots are not upcast";
        return Err(invalid_field("from_snapshot", "true", what));
    }
    let events = request.events.as_ref().filter(|events| events.since_us.is_none());
    let begins_with_stream = matches!(
        events.and_then(|events| events.source.as_ref()),
        Some(v1::event_selection::Source::Stream(v1::StreamSelection { from_version: None, .. }))
    );
    let is_possible = begins_with_stream && request.direction() != v1::Direction::Backward;
    if request.from_snapshot && !is_possible {
        let what = "needs a left fold of one stream, without from_version and since_us";
        return Err(invalid_field("from_snapshot", "true", what));
    }
    Ok(())
}

/// The refusal of a fold that needs the removed events below `first_version`.
pub fn removed_without_snapshot(stream_id: &str, first_version: u64) -> Status {
    let cause = "no matching snapshot includes them; choose a later bound or another schema version, or fold only the \
                 remaining events";
    lacks_snapshot(stream_id, first_version, cause)
}

/// The same refusal, if the snapshot of these events was folded with other upcasts.
pub fn outdated_snapshot(stream_id: &str, first_version: u64, notice: &str) -> Status {
    let cause = format!(
        "{notice}; save it again with the form and the snapshot_metadata of a fold with these upcasts, or set \
         accept_unconverted if it records no upcasts and has that form"
    );
    lacks_snapshot(stream_id, first_version, &cause)
}

/// The same refusal, if the request does not name the schema version of the snapshot.
pub fn unnamed_snapshot_version(stream_id: &str, first_version: u64, notice: &str) -> Status {
    let cause = format!("{notice}; name that version if the state has the form of the events");
    lacks_snapshot(stream_id, first_version, &cause)
}

fn lacks_snapshot(stream_id: &str, first_version: u64, cause: &str) -> Status {
    Reason::SnapshotNotFound.status(
        format!(
            "the events of stream {:?} below version {first_version} are removed, and {cause}",
            shortened(stream_id)
        ),
        [("stream", stream_id.to_owned()), ("first_version", first_version.to_string())],
    )
}

/// The refusal of a fold whose snapshot is not a valid state.
pub fn snapshot_not_aggregatable(problem: &Problem, version: u64) -> Status {
    let message =
        format!("the snapshot at version {version} cannot be aggregated: {}", described(problem));
    let values = [("snapshot_version", version.to_string())];
    if let Problem::StateTooLarge { bytes } = problem {
        return Reason::LimitExceeded
            .status(message, values.into_iter().chain(state_limit(*bytes)));
    }
    Reason::NotAggregatable.status(message, values)
}

/// More bytes than a refusal shows.
const SHOWN_BYTES_MAX: usize = 1_024;

fn described(problem: &Problem) -> String {
    match problem {
        Problem::Field { name, .. } => format!("its field {:?} {problem}", shortened(name)),
        _ => problem.to_string(),
    }
}

fn state_limit(bytes: usize) -> [(&'static str, String); 3] {
    [
        ("limit", "aggregate_state_bytes_max".to_owned()),
        ("value", bytes.to_string()),
        ("maximum", AGGREGATE_STATE_BYTES_MAX.to_string()),
    ]
}

/// The refusal of an aggregation whose events were removed during each attempt.
pub fn events_removed(attempts: usize) -> Status {
    Reason::EventsRemoved.status(
        format!(
            "selected events were deleted or truncated during each of {attempts} attempts to aggregate them; retry, or \
             select events that remain"
        ),
        [("attempts", attempts.to_string())],
    )
}

/// The refusal of an aggregation that lacks removed events. `None`: the store cannot tell whether it does.
pub fn aggregate_incomplete(removed: Option<v1::RemovedEvents>) -> Status {
    match removed {
        None => Reason::EventsMissing.plain(format!(
            "the store cannot tell whether a removed event is selected; begin after the removed events, or {AGGREGATE_REMEDY}"
        )),
        Some(v1::RemovedEvents { position: Some(position), .. }) => Reason::EventsMissing.status(
            format!(
                "selected events are removed, such as the one at position {position}; begin after them, or {AGGREGATE_REMEDY}"
            ),
            [("position", position.to_string())],
        ),
        Some(v1::RemovedEvents { first_version, .. }) => Reason::EventsMissing.status(
            format!(
                "the events of the stream below version {first_version} are removed; set `from_snapshot` to begin \
                 a fold with a snapshot of them, or {AGGREGATE_REMEDY}"
            ),
            [("first_version", first_version.to_string())],
        ),
    }
}

/// The refusal of an aggregation that selects events with erased data.
pub fn aggregate_of_erased(events: u64) -> Status {
    Reason::EventsMissing.status(
        format!("the data of {events} of the selected events is erased; {AGGREGATE_REMEDY}"),
        [("erased_events", events.to_string())],
    )
}

/// The refusal of an aggregation whose filter cannot use the values of some events.
pub fn aggregate_of_failed_filter(failures: v1::FilterFailures) -> Status {
    let events = failures.unusable_values();
    Reason::EventsMissing.status(
        format!(
            "the filter cannot be evaluated for {events} of the events, because a value has another type or is invalid; \
             test the value in the expression, or {AGGREGATE_REMEDY}"
        ),
        [("filter_failures", events.to_string())],
    )
}

/// Why a link derives no further events.
#[derive(Debug, Clone, Copy)]
pub enum LinkHalt {
    Stopped,
    Failed,
}

/// The refusal of an aggregation over the stream of a link that has not passed a position.
pub fn aggregate_of_halted_link(name: &str, halt: LinkHalt, position: u64) -> Status {
    let (state, remedy) = match halt {
        LinkHalt::Stopped => ("is stopped", "start"),
        LinkHalt::Failed => ("has failed", "correct"),
    };
    Reason::EventsMissing.status(
        format!(
            "the link {name:?} {state} at position {position}, and has derived no later event; {remedy} the link, or \
             set `accept_incomplete` to aggregate only the derived events"
        ),
        [("link", name.to_owned()), ("position", position.to_string())],
    )
}

/// The refusal of an aggregation without a selection of events.
pub fn no_source() -> Status {
    empty_field("events", "select the events of a stream or of all streams")
}

/// The refusal of a sum without the name of a field.
pub fn empty_sum_field() -> Status {
    empty_field("field", "it must name the field to add up")
}
