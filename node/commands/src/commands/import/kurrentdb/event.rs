//! Converts the events of KurrentDB for an import.

use reckon_api::{foreign_event_id, v1};
use reckon_kurrentdb_api::{self as api, Property};
use serde_json::{Map, Value};

/// The longest id of a cause or correlation that a store accepts.
const REFERENCE_BYTES_MAX: usize = 512;

/// Converts an event. `None`: it belongs to KurrentDB itself, or to the metadata of such a stream. A store needs times
/// that never decrease, so the time is at least `earliest_us`.
pub fn convert(recorded: api::RecordedEvent, earliest_us: u64) -> Option<v1::Event> {
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    let stream_id = text(&recorded.stream.as_ref()?.name);
    if stream_id.strip_prefix("$$").unwrap_or(&stream_id).starts_with('$') {
        return None;
    }
    let property = |key| Property::find(&recorded.properties, key).map(text).unwrap_or_default();
    let created_us =
        property(api::CREATED).parse::<u64>().map_or(0, |ticks| ticks / api::TICKS_PER_MICROSECOND);
    let fields = object(&recorded.metadata);
    let reference = |key: &str| {
        let is_valid = |id: &&str| {
            (1..=REFERENCE_BYTES_MAX).contains(&id.len()) && !id.contains(char::is_control)
        };
        fields.get(key)?.as_str().filter(is_valid).map(str::to_owned)
    };
    Some(v1::Event {
        event_id: id_of(&recorded),
        stream_id,
        version: recorded.revision,
        event_type: property(api::TYPE),
        data_content_type: if property(api::CONTENT_TYPE) == api::JSON {
            api::JSON
        } else {
            api::BINARY
        }
        .to_owned(),
        metadata_content_type: api::metadata_content_type(&recorded.metadata).to_owned(),
        causation_id: reference("$causationId"),
        correlation_id: reference("$correlationId"),
        epoch_us: created_us.max(earliest_us),
        occurred_at_us: (1..earliest_us).contains(&created_us).then_some(created_us.cast_signed()),
        data: recorded.data,
        metadata: recorded.metadata,
        ..v1::Event::default()
    })
}

pub fn id_of(recorded: &api::RecordedEvent) -> String {
    recorded.id.as_ref().and_then(api::Id::to_uuid).unwrap_or_default().to_string()
}

/// The id of an event whose own id an earlier event has.
pub fn replaced_id(id: &str, stream_id: &str, version: u64) -> String {
    foreign_event_id(&format!("{version}@{stream_id}/{id}")).to_string()
}

/// A field of the stream metadata that an event contains. `None`: it lacks the field, or is another event.
pub fn metadata_field(event: &v1::Event, key: &str) -> Option<Value> {
    event.stream_id.starts_with("$$").then(|| object(&event.data).remove(key)).flatten()
}

fn object(bytes: &[u8]) -> Map<String, Value> {
    serde_json::from_slice(bytes.strip_prefix("\u{feff}".as_bytes()).unwrap_or(bytes))
        .unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn recorded(stream: &str, ticks: &'static str) -> api::RecordedEvent {
        api::RecordedEvent {
            stream: Some(api::StreamName::of(stream)),
            properties: vec![Property::new(api::CREATED, ticks)],
            metadata: r#"{"$correlationId": "c", "$causationId": "\n"}"#.into(),
            ..api::RecordedEvent::default()
        }
    }

    #[test]
    fn only_own_streams_and_their_metadata_are_copied() {
        let is_copied = |stream| convert(recorded(stream, "10"), 1).is_some();
        assert_eq!(["a", "$$a", "$ce-a", "$$$ce-a"].map(is_copied), [true, true, false, false]);
    }

    #[test]
    fn earlier_time_is_kept_beside_the_event() {
        let [late, early] = ["900", "500"].map(|ticks| convert(recorded("a", ticks), 70).unwrap());
        assert_eq!((late.epoch_us, late.occurred_at_us), (90, None));
        assert_eq!((early.epoch_us, early.occurred_at_us), (70, Some(50)));
        assert_eq!((late.correlation_id.as_deref(), late.causation_id), (Some("c"), None));
    }
}
