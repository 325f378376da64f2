//! Checks requests about links, and converts their state and refusals.

use prost::Message as _;
use reckon_api::v1::link_definition::Source;
use reckon_api::{Reason, v1};
use reckon_base::limits;
use reckon_delivery::links::definition::{
    Definition, DefinitionError, check_new, decode, source_field,
};
use reckon_delivery::links::failure::{FailedEvent, LinkFailure};
use reckon_engine::engine::links::{LINKS_MAX, LinkCommand, LinkRefusal, LinkState, link_stream};
use reckon_engine::event::is_system_stream;
use tonic::Status;
use uuid::Uuid;

use super::append::check_not_system;
use super::filter::filter_status;
use super::refusal::{Limit, check_name, empty_field, invalid_field};
use super::retention::check_time;

const NAME: Limit = Limit { name: "link_name_bytes_max", maximum: limits::LINK_NAME_BYTES_MAX };

/// Checks the name of a link in a field of a request.
pub fn check_link_name(field: &str, name: &str) -> Result<(), Status> {
    check_name(|| field.to_owned(), name, NAME)?;
    check_not_system(|| field.to_owned(), name)
}

/// Checks a new link. `exists`: a link has its name. `creation` must be a new id. Compiling the expressions can take
/// long, so this must not run on a thread of the async runtime.
pub fn create_link_command(
    definition: v1::LinkDefinition,
    start: bool,
    exists: bool,
    creation: Uuid,
) -> Result<LinkCommand, Status> {
    check_definition(&definition, !exists)?;
    Ok(LinkCommand::Create {
        definition: definition.encode_to_vec().into(),
        backfill: definition.backfill,
        name: definition.name,
        creation,
        start,
    })
}

/// Checks the new definition of a link. Like [`create_link_command`], it can take long.
pub fn update_link_command(
    definition: v1::LinkDefinition,
    link: &LinkState,
) -> Result<LinkCommand, Status> {
    let stored = decode(link).unwrap_or_default();
    let has_new_expression =
        definition.filter != stored.filter || definition.transform != stored.transform;
    check_definition(&definition, has_new_expression)?;
    let what = "differs from that of the link, and cannot be changed; create another link";
    if let Some(source) =
        definition.source.as_ref().filter(|it| Some(*it) != stored.source.as_ref())
    {
        let value = match source {
            Source::StreamId(text) | Source::Pattern(text) => text.as_str(),
            Source::All(_) => "true",
        };
        return Err(invalid_field(source_field(source), value, what));
    }
    if definition.backfill != stored.backfill {
        return Err(invalid_field("definition.backfill", &definition.backfill.to_string(), what));
    }
    Ok(LinkCommand::Update {
        definition: definition.encode_to_vec().into(),
        name: definition.name,
        creation: link.run.creation,
    })
}

/// The position of the event that a request skips.
pub fn skipped_position(request: &v1::SkipLinkEventRequest) -> Result<u64, Status> {
    request.position.ok_or_else(|| empty_field("position", "set the failed_position of the link"))
}

/// The refusal to skip a position at which the link has not failed.
pub fn not_failed_at(position: u64, link: &v1::Link) -> Status {
    let state = match link.failed_position {
        Some(failed) => format!("the link has failed at position {failed}"),
        None if link.status() == v1::LinkStatus::Stopped => {
            "the link is stopped; start it first".to_owned()
        }
        None => "the link waits at no event".to_owned(),
    };
    invalid_field("position", &position.to_string(), &format!("cannot be skipped: {state}"))
}

/// The refusal of a new link whose backfill would lack removed events.
pub fn incomplete_backfill(name: &str) -> Status {
    let message = format!(
        "events of the source of link {name:?} were truncated or scavenged, so its backfill would lack them; set \
         accept_incomplete to derive the remaining events, or create the link without backfill"
    );
    Reason::EventsMissing.status(message, [("link", name)])
}

/// Converts the state of a link. `failure` is why it makes no progress.
pub fn link(name: &str, state: &LinkState, failure: Option<LinkFailure>) -> v1::Link {
    let status = match (state.running, &failure) {
        (false, _) => v1::LinkStatus::Stopped,
        (true, None) => v1::LinkStatus::Running,
        (true, Some(_)) => v1::LinkStatus::Error,
    };
    // A link with an unreadable definition is listed too, so that it can be deleted.
    let definition = decode(state).unwrap_or_default();
    let tally = &state.tally;
    let (last_error, failed_position) = match failure {
        Some(LinkFailure::Event(event)) => (with_remedies(name, &event), Some(event.position)),
        Some(LinkFailure::Other(cause)) => (cause, None),
        None => (tally.last_error.clone(), None),
    };
    v1::Link {
        definition: Some(v1::LinkDefinition { name: name.to_owned(), ..definition }),
        status: status.into(),
        link_stream: link_stream(name),
        created_at_us: state.created_at_us,
        next_position: state.next_position,
        processed: tally.processed,
        skipped: tally.processed.saturating_sub(state.derived),
        failed: tally.failed,
        last_event_position: (tally.processed > 0).then_some(tally.last_position),
        last_event_epoch_us: tally.last_epoch_us,
        last_error,
        failed_position,
    }
}

/// Converts a refusal of the engine to a status.
pub fn link_refusal(refusal: &LinkRefusal) -> Status {
    let message = refusal.to_string();
    match refusal {
        LinkRefusal::NotFound { name } => Reason::LinkNotFound.status(message, [("link", name)]),
        LinkRefusal::Exists { name } => Reason::LinkExists.status(message, [("link", name)]),
        LinkRefusal::StreamExists { name } => {
            Reason::LinkStreamExists.status(message, [("link", name)])
        }
        LinkRefusal::TooMany => Reason::LimitExceeded.status(
            message,
            [("limit", "links_max".to_owned()), ("maximum", LINKS_MAX.to_string())],
        ),
    }
}

/// `is_new`: no link has these expressions.
fn check_definition(definition: &v1::LinkDefinition, is_new: bool) -> Result<(), Status> {
    check_link_name("definition.name", &definition.name)?;
    if let Some(source @ (Source::StreamId(text) | Source::Pattern(text))) = &definition.source
        && is_system_stream(text)
    {
        let what = "starts with `$`; system streams and the streams of links cannot be a source";
        return Err(invalid_field(source_field(source), text, what));
    }
    check_time("definition.age_ms_max", definition.age_ms_max)?;
    let compiled = Definition::compile(definition).map_err(|error| match error {
        DefinitionError::Field(error) => filter_status(error),
        DefinitionError::NoSource => {
            empty_field("definition.source", "set stream_id, pattern or all")
        }
        DefinitionError::Decode(error) => Reason::Internal.plain(error.to_string()),
    })?;
    if is_new {
        check_new(definition, &compiled).map_err(filter_status)?;
    }
    Ok(())
}

fn with_remedies(name: &str, event: &FailedEvent) -> String {
    format!(
        "{event}; correct the link with `reckon link update` (a filter that begins with `type(event.data) == map && \
         has(event.data.FIELD)` leaves out events of other shapes), skip this event with `reckon link skip {name} \
         --position {}`, or set skip_failed to skip all that fail",
        event.position
    )
}
