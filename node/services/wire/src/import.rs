//! Checks and encodes the events of an import, and converts its refusals.

use std::collections::BTreeMap;

use reckon_api::{Reason, canonical_id, v1};
use reckon_engine::engine::RecordedEvent;
use reckon_engine::engine::import::{IMPORT_EVENTS_MAX, ImportEvent, ImportRefusal};
use reckon_engine::event::{
    CorruptRecord, DEFAULT_SCHEMA_VERSION, EventDraft, EventView, KeyId, described_stream,
    encode_record, metadata_version,
};
use tonic::Status;
use uuid::Uuid;

use super::STREAM_ID;
use super::append::{
    APPEND_BYTES, CONTENT_TYPE, EVENT_BYTES, EVENT_TYPE, REFERENCE_ID, TAG, TAGS, check_not_system,
};
use super::refusal::{Limit, check_name, check_text, empty_field, invalid_field, limit_exceeded};

const EVENTS: Limit = Limit { name: "import_events_max", maximum: IMPORT_EVENTS_MAX };

/// The advice in the refusal of an import that is too large.
const SEND_SEVERAL: &str = "; send several requests";

/// Checks the events of a request and encodes them, without encryption.
pub fn import_events(request: &v1::ImportRequest) -> Result<Vec<ImportEvent>, Status> {
    let count = request.events.len();
    if count == 0 {
        return Err(empty_field("events", "it must contain at least one event"));
    }
    if count > EVENTS.maximum {
        return Err(limit_exceeded("events", EVENTS, count, "events", SEND_SEVERAL));
    }
    if request.whole_streams && !request.preserve {
        return Err(invalid_field("whole_streams", "true", "needs `preserve`"));
    }
    let mut events = Vec::with_capacity(count);
    for (index, event) in request.events.iter().enumerate() {
        check_names(index, event, request.preserve)?;
        events.push(import_event(index, event, request.preserve)?);
    }
    let bytes: usize = events.iter().map(|event| event.record.bytes().len()).sum();
    if bytes > APPEND_BYTES.maximum {
        return Err(limit_exceeded("events", APPEND_BYTES, bytes, "bytes", SEND_SEVERAL));
    }
    Ok(events)
}

/// Checks the field of this name.
pub fn preceding_event_ids(request: &v1::ImportRequest) -> Result<BTreeMap<String, Uuid>, Status> {
    let field = "preceding_event_ids";
    let count = request.preceding_event_ids.len();
    if count > EVENTS.maximum {
        return Err(limit_exceeded(field, EVENTS, count, "entries", ""));
    }
    let parse = |(stream_id, id): (&String, &String)| match Uuid::try_parse(id) {
        Ok(event_id) => Ok((stream_id.clone(), event_id)),
        Err(_) => Err(invalid_field(field, id, "is not a UUID")),
    };
    request.preceding_event_ids.iter().map(parse).collect()
}

/// Checks the versions behind which the earlier requests of an import have appended.
pub fn overtaken_versions(
    request: &v1::ImportRequest,
) -> Result<BTreeMap<String, v1::OvertakenVersions>, Status> {
    let count = request.overtaken_versions.len();
    if count > EVENTS.maximum {
        return Err(limit_exceeded("overtaken_versions", EVENTS, count, "entries", ""));
    }
    Ok(request.overtaken_versions.clone())
}

/// Encodes an archived event for another stream. Encrypted data stays encrypted.
pub fn restored_event(stream_id: &str, archived: &RecordedEvent) -> Result<ImportEvent, Status> {
    let field = || "target_stream_id".to_owned();
    check_name(field, stream_id, STREAM_ID)?;
    check_not_system(field, stream_id)?;
    let event = EventView::parse(archived.stored()).map_err(not_encodable)?;
    let mut draft = EventDraft::from(&event);
    draft.occurred_at_us.get_or_insert(archived.epoch_us.cast_signed());
    let record = encode_record(stream_id, &[draft]).map_err(not_encodable)?;
    Ok(ImportEvent { record, version: archived.version, epoch_us: archived.epoch_us })
}

/// The refusal of an event that was encrypted with this key, and would be stored as plain text.
pub fn not_encrypted(index: usize, key: &str) -> Status {
    let what = "is set, but this store does not encrypt the stream; add an encryption rule, or set \
                allow_plain (--allow-plain)";
    invalid_field(&format!("events[{index}].encryption_key"), key, what)
}

/// The refusal of an event that may be one of the removed events of its stream.
pub fn maybe_removed(
    index: usize,
    stream_id: &str,
    first_version: u64,
    new_after_us: u64,
) -> Status {
    let message = format!(
        "stream {stream_id:?} has removed its events below version {first_version}, and the store cannot tell whether \
         this event was one of them; leave it out, or set accept_incomplete to store it"
    );
    let values = [
        ("field", format!("events[{index}]")),
        ("stream", stream_id.to_owned()),
        ("first_version", first_version.to_string()),
        ("new_after_us", new_after_us.to_string()),
    ];
    Reason::EventsMissing.status(message, values)
}

/// The refusal of a restore into a stream that has had its events, or may have had them.
pub fn restored_and_removed(stream_id: &str, is_certain: bool) -> Status {
    let verb = if is_certain { "has" } else { "may have" };
    let message = format!(
        "stream {stream_id:?} {verb} had these events before their removal, and would get them twice; delete it, and \
         restore into a stream with a new name"
    );
    Reason::EventsMissing.status(message, [("stream", stream_id)])
}

/// The refusal of a new event that the source has before the stored event `stored_id` of its stream.
pub fn imported_out_of_order(index: usize, stream_id: &str, stored_id: Uuid) -> Status {
    let message = format!(
        "stream {stream_id:?} lacks this event, but has the later event {stored_id}; import into a store without this \
         stream, or set accept_out_of_order (--accept-out-of-order) to append it behind that event"
    );
    let values = [
        ("field", format!("events[{index}]")),
        ("stream", stream_id.to_owned()),
        ("later_event_id", stored_id.to_string()),
    ];
    Reason::InvalidArgument.status(message, values)
}

/// The refusal of a stored event behind which the same import has appended one that the source has before it.
pub fn overtaken_by_import(index: usize, stream_id: &str) -> Status {
    let message = format!(
        "this import has appended earlier events of stream {stream_id:?} behind this one, which was already stored; \
         import into a store without this stream, or set accept_out_of_order (--accept-out-of-order) to keep that order"
    );
    let values = [("field", format!("events[{index}]")), ("stream", stream_id.to_owned())];
    Reason::InvalidArgument.status(message, values)
}

pub(super) fn import_refusal(refusal: &ImportRefusal) -> Status {
    let message = refusal.to_string();
    let (event_id, field, value) = match *refusal {
        ImportRefusal::NotEmpty { position } => {
            return Reason::StoreNotEmpty.status(message, [("position", position.to_string())]);
        }
        ImportRefusal::VersionGap { event_id, version, .. }
        | ImportRefusal::VersionTooHigh { event_id, version, .. } => (event_id, "version", version),
        ImportRefusal::TimeDecreases { event_id, epoch_us, .. }
        | ImportRefusal::TimeInFuture { event_id, epoch_us, .. } => {
            (event_id, "epoch_us", epoch_us)
        }
    };
    let values = [
        ("field", field.to_owned()),
        ("value", value.to_string()),
        ("event_id", event_id.to_string()),
    ];
    let next_version = match refusal {
        ImportRefusal::VersionGap { next, .. } => Some(("next_version", next.to_string())),
        _ => None,
    };
    Reason::InvalidArgument.status(message, values.into_iter().chain(next_version))
}

fn check_names(index: usize, event: &v1::Event, preserve: bool) -> Result<(), Status> {
    let field = |name: &'static str| move || format!("events[{index}].{name}");
    check_name(field("stream_id"), &event.stream_id, STREAM_ID)?;
    let described = described_stream(&event.stream_id).filter(|_| preserve);
    check_not_system(field("stream_id"), described.unwrap_or(&event.stream_id))?;
    check_name(field("event_type"), &event.event_type, EVENT_TYPE)?;
    check_text(field("data_content_type"), &event.data_content_type, CONTENT_TYPE)?;
    check_text(field("metadata_content_type"), &event.metadata_content_type, CONTENT_TYPE)?;
    for (number, tag) in event.tags.iter().enumerate() {
        check_name(|| format!("events[{index}].tags[{number}]"), tag, TAG)?;
    }
    for (name, id) in [
        ("causation_id", &event.causation_id),
        ("correlation_id", &event.correlation_id),
        ("actor_id", &event.actor_id),
    ] {
        if let Some(id) = id {
            check_name(field(name), id, REFERENCE_ID)?;
        }
    }
    Ok(())
}

fn import_event(index: usize, event: &v1::Event, preserve: bool) -> Result<ImportEvent, Status> {
    let field = |name: &str| format!("events[{index}].{name}");
    let event_id = Uuid::try_parse(&event.event_id).map_err(|_not_a_uuid| {
        let what = "is not a UUID; for ids of another kind, send their UUIDv5";
        invalid_field(&field("event_id"), &event.event_id, what)
    })?;
    let recorded_us = event.epoch_us.cast_signed();
    if recorded_us < 0 || (preserve && recorded_us == 0) {
        let what = "is not valid: it must be a time after 1970, in microseconds";
        return Err(invalid_field(&field("epoch_us"), &event.epoch_us.to_string(), what));
    }
    if event.erased && !event.data.is_empty() {
        return Err(invalid_field(&field("erased"), "true", "is not valid for an event with data"));
    }
    let causation_id = event.causation_id.as_deref().map(canonical_id);
    let correlation_id = event.correlation_id.as_deref().map(canonical_id);
    let mut draft = EventDraft::new(event_id, &event.event_type, &event.data);
    draft.data_content_type = &event.data_content_type;
    draft.metadata = &event.metadata;
    draft.metadata_content_type = &event.metadata_content_type;
    draft.set_tags(event.tags.iter().map(String::as_str));
    draft.causation_id = causation_id.as_deref();
    draft.correlation_id = correlation_id.as_deref();
    draft.actor_id = event.actor_id.as_deref();
    draft.schema_version = match event.schema_version {
        0 => metadata_version(&event.metadata, &event.metadata_content_type)
            .unwrap_or(DEFAULT_SCHEMA_VERSION),
        given => given,
    };
    let (tags, bytes) = (draft.tags().len(), draft.encoded_len());
    if tags > TAGS.maximum {
        return Err(limit_exceeded(&field("tags"), TAGS, tags, "different tags", ""));
    }
    if bytes > EVENT_BYTES.maximum {
        return Err(limit_exceeded(&format!("events[{index}]"), EVENT_BYTES, bytes, "bytes", ""));
    }
    // An import may add these fields. They do not count, so that an event of the maximum size can be imported.
    let old_time = (!preserve && recorded_us > 0).then_some(recorded_us);
    draft.occurred_at_us = event.occurred_at_us.or(old_time);
    draft.key_id = event.erased.then_some(KeyId::ERASED);
    let record = encode_record(&event.stream_id, &[draft]).map_err(not_encodable)?;
    let (version, epoch_us) = if preserve { (event.version, event.epoch_us) } else { (0, 0) };
    Ok(ImportEvent { record, version, epoch_us })
}

fn not_encodable(corrupt: CorruptRecord) -> Status {
    Reason::Internal.plain(format!("a checked import cannot be encoded: {corrupt}"))
}
