//! The checks and refusals of calls that convert events, or that should.

use reckon_api::Reason;
use reckon_data::schemas::upcast::Unconverted;
use reckon_engine::engine::RecordedEvent;
use tonic::Status;

use super::refusal::{invalid_field, shortened};

const NEW_COPY: &str = "fill a new read model from the store, or set accept_unconverted";

/// The refusal of `accept_unconverted` in a call that converts no event.
pub fn acceptance_without_upcast() -> Status {
    invalid_field("accept_unconverted", "true", "needs upcast")
}

/// The refusal of a call that has reached an event whose upcast fails.
pub fn upcast_failed(Unconverted { event, error }: &Unconverted) -> Status {
    let message = format!("cannot upcast {}: {error}; {}", describe(event), error.remedy());
    let step = [("from_version", error.source_version().to_string())];
    Reason::UpcastFailed.status(message, identify(event).into_iter().chain(step))
}

/// The refusal of a reader of changes that has got `older` in another form than the current upcasts give.
pub fn copy_has_older_form(older: &RecordedEvent) -> Status {
    let message = format!(
        "the reader has got {} without its current upcast, so its copy would mix two forms; {NEW_COPY}",
        describe(older)
    );
    Reason::UpcastFailed.status(message, identify(older))
}

/// The same refusal, if such events are removed from the store.
pub fn copy_keeps_older_forms() -> Status {
    Reason::UpcastFailed.plain(format!(
        "the reader keeps removed events of a type that has a new upcast, so its copy may mix two forms; {NEW_COPY}"
    ))
}

/// The refusal of a fold or sum that would use `older` beside events of a higher version.
pub fn mixed_schema_versions(older: &RecordedEvent, highest_version: u32) -> Status {
    let message = format!(
        "{} has the schema version {} and needs an upcast to {highest_version}, because other selected events have a newer \
         form; set upcast, or set accept_unconverted to aggregate the events as they are stored",
        describe(older),
        older.event().schema_version,
    );
    Reason::MixedSchemaVersions.status(message, identify(older))
}

/// The refusal of a fold whose snapshot may include other versions than the later events of this type.
pub fn unknown_schema_versions(snapshot_version: u64, event_type: &str) -> Status {
    let message = format!(
        "the type {:?} has an upcast, and the removed events in the snapshot at version {snapshot_version} may have \
         another form than the later ones; set upcast, or set accept_unconverted to aggregate the events as they are stored",
        shortened(event_type)
    );
    let values =
        [("event_type", event_type.to_owned()), ("snapshot_version", snapshot_version.to_string())];
    Reason::MixedSchemaVersions.status(message, values)
}

fn describe(event: &RecordedEvent) -> String {
    format!(
        "event {} of stream {:?} (type {:?}, position {})",
        event.version,
        shortened(event.stream_id()),
        shortened(event.event().event_type),
        event.position
    )
}

fn identify(event: &RecordedEvent) -> [(&'static str, String); 5] {
    [
        ("event_id", event.event().event_id.to_string()),
        ("event_type", event.event().event_type.to_owned()),
        ("stream", event.stream_id().to_owned()),
        ("version", event.version.to_string()),
        ("position", event.position.to_string()),
    ]
}
