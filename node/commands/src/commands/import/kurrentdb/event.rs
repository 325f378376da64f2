//! Converts the events of KurrentDB for an import.

use reckon_api::v1;
use reckon_import::limits::NAME_BYTES_MAX;
use reckon_import::{Place, Row, RowTime};
use reckon_kurrentdb_api::{self as api, Property};
use serde_json::{Map, Value};

/// Converts an event. `None`: it belongs to KurrentDB itself, or to the metadata of such a stream.
pub fn convert(recorded: api::RecordedEvent) -> Option<Row> {
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    let stream_id = text(&recorded.stream.as_ref()?.name);
    if stream_id.strip_prefix("$$").unwrap_or(&stream_id).starts_with('$') {
        return None;
    }
    let property = |key| Property::find(&recorded.properties, key).map_or_default(text);
    let ticks = property(api::CREATED).parse::<u64>().ok().filter(|ticks| *ticks > 0);
    let time = ticks.map_or(RowTime::Missing, |ticks| {
        RowTime::At((ticks / api::TICKS_PER_MICROSECOND).cast_signed())
    });
    let fields = object(&recorded.metadata);
    let reference = |key: &str| {
        let is_valid =
            |id: &&str| (1..=NAME_BYTES_MAX).contains(&id.len()) && !id.contains(char::is_control);
        fields.get(key)?.as_str().filter(is_valid).map(str::to_owned)
    };
    let event = v1::Event {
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
        data: recorded.data,
        metadata: recorded.metadata,
        ..v1::Event::default()
    };
    Some(Row::new(event, time, Place::Revision(recorded.revision)))
}

pub fn id_of(recorded: &api::RecordedEvent) -> String {
    recorded.id.as_ref().and_then(api::Id::to_uuid).unwrap_or_default().to_string()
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
        let is_copied = |stream| convert(recorded(stream, "10")).is_some();
        assert_eq!(["a", "$$a", "$ce-a", "$$$ce-a"].map(is_copied), [true, true, false, false]);
    }

    #[test]
    fn time_and_valid_references_are_taken() {
        let Row { event, time, .. } = convert(recorded("a", "900")).unwrap();
        assert_eq!(time, RowTime::At(90));
        assert_eq!((event.correlation_id.as_deref(), event.causation_id), (Some("c"), None));
    }
}
