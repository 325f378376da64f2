//! Checks requests about links, and converts their state and refusals.

use prost::Message as _;
use reckon_api::v1::link_definition::Source;
use reckon_api::{Reason, v1};
use reckon_base::limits;
use reckon_delivery::links::definition::{
    Definition, DefinitionError, check_new, decode, source_field,
};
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
    check_link_name("definition.name", &definition.name)?;
    if let Some(source @ (Source::StreamId(text) | Source::Pattern(text))) = &definition.source
        && is_system_stream(text)
    {
        let what = "starts with `$`; system streams and the streams of links cannot be a source";
        return Err(invalid_field(source_field(source), text, what));
    }
    check_time("definition.age_ms_max", definition.age_ms_max)?;
    let compiled = Definition::compile(&definition).map_err(|error| match error {
        DefinitionError::Field(error) => filter_status(error),
        DefinitionError::NoSource => {
            empty_field("definition.source", "set stream_id, pattern or all")
        }
        DefinitionError::Decode(error) => Reason::Internal.plain(error.to_string()),
    })?;
    if !exists {
        check_new(&definition, &compiled).map_err(filter_status)?;
    }
    Ok(LinkCommand::Create {
        definition: definition.encode_to_vec().into(),
        backfill: definition.backfill,
        name: definition.name,
        creation,
        start,
    })
}

/// Converts the state of a link. `error` is why it makes no progress.
pub fn link(name: &str, state: &LinkState, error: Option<String>) -> v1::Link {
    let status = match (state.running, &error) {
        (false, _) => v1::LinkStatus::Stopped,
        (true, None) => v1::LinkStatus::Running,
        (true, Some(_)) => v1::LinkStatus::Error,
    };
    // A link with an unreadable definition is listed too, so that it can be deleted.
    let definition = decode(state).unwrap_or_default();
    let tally = &state.tally;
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
        last_error: error.unwrap_or_else(|| tally.last_error.clone()),
    }
}

/// Converts a refusal of the engine to a status.
pub fn link_refusal(refusal: &LinkRefusal) -> Status {
    let message = refusal.to_string();
    match refusal {
        LinkRefusal::NotFound { name } => Reason::LinkNotFound.status(message, [("link", name)]),
        LinkRefusal::Exists { name } => Reason::LinkExists.status(message, [("link", name)]),
        LinkRefusal::TooMany => Reason::LimitExceeded.status(
            message,
            [("limit", "links_max".to_owned()), ("maximum", LINKS_MAX.to_string())],
        ),
    }
}
