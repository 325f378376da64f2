//! The metadata of a derived event: a JSON object that names the source event.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use reckon_engine::engine::links::DATA_CHANGED_FIELD;
use reckon_engine::event::{is_json, plain_json};
use serde::Serialize;
use serde_json::value::RawValue;
use uuid::Uuid;

/// The source of a derived event.
#[derive(Debug)]
pub(super) struct SourceEvent<'a> {
    pub event_id: Uuid,
    pub stream_id: &'a str,
    pub version: u64,
    pub position: u64,
    /// The derived data or type differs from the event's, and the schema version is unknown.
    pub is_data_changed: bool,
}

const ORIGIN_FIELDS: [&str; 4] =
    ["source_event_id", "source_stream", "source_version", "source_position"];

/// Space for the fields of the origin, without the name of its stream.
const ORIGIN_BYTES: usize = 160;

/// Adds the origin to metadata. Values keep their text. Metadata that is no JSON object becomes a field.
pub(super) fn with_origin(
    metadata: &[u8],
    content_type: &str,
    origin: &SourceEvent<'_>,
) -> Vec<u8> {
    let mut object = Vec::with_capacity(metadata.len() + origin.stream_id.len() + ORIGIN_BYTES);
    if !metadata.is_empty() {
        put_metadata(&mut object, metadata, content_type);
    }
    if origin.is_data_changed {
        put_field(&mut object, DATA_CHANGED_FIELD, &true);
    }
    let [event_id, stream, version, position] = ORIGIN_FIELDS;
    put_field(&mut object, event_id, &origin.event_id);
    put_field(&mut object, stream, origin.stream_id);
    put_field(&mut object, version, &origin.version);
    put_field(&mut object, position, &origin.position);
    object.push(b'}');
    object
}

fn put_metadata(object: &mut Vec<u8>, metadata: &[u8], content_type: &str) {
    // The empty text is not JSON.
    let json = plain_json(metadata);
    let text = std::str::from_utf8(&json).ok().filter(|_| is_json(content_type));
    let text = text.unwrap_or_default();
    if let Ok(fields) = serde_json::from_str::<BTreeMap<String, &RawValue>>(text) {
        for (name, value) in fields {
            if !ORIGIN_FIELDS.contains(&name.as_str()) && name != DATA_CHANGED_FIELD {
                put_field(object, &name, value);
            }
        }
    } else if let Ok(value) = serde_json::from_str::<&RawValue>(text) {
        put_field(object, "source_metadata", value);
    } else {
        put_field(object, "source_metadata_base64", &STANDARD.encode(metadata));
        put_field(object, "source_metadata_content_type", content_type);
    }
}

fn put_field<T: Serialize + ?Sized>(object: &mut Vec<u8>, name: &str, value: &T) {
    object.push(if object.is_empty() { b'{' } else { b',' });
    serde_json::to_writer(&mut *object, name).expect("a text can be written to memory");
    object.push(b':');
    serde_json::to_writer(object, value).expect("texts, numbers and JSON can be written to memory");
}
