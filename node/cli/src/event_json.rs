//! Events as lines of JSON. `append --file` accepts what `read` and `read-all` print.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use reckon_api::v1;
use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

use crate::time::check_microseconds;

/// The content type that the store assumes by default.
pub const JSON: &str = "application/json";

/// Whether a content type is JSON, such as `application/ld+json` or `application/json; charset=utf-8`.
pub fn is_json(content_type: &str) -> bool {
    let essence = content_type.split(';').next().unwrap_or_default().trim().to_ascii_lowercase();
    essence == "application/json" || essence == "text/json" || essence.ends_with("+json")
}

/// A recorded event as it is printed. Data that is JSON on one line is printed as JSON, other data in base64. JSON with
/// line breaks is printed both ways: on one line for reading, and in base64 for an exact import.
#[derive(Debug, Serialize)]
pub struct Printed<'a> {
    event_id: &'a str,
    stream: &'a str,
    version: u64,
    position: u64,
    #[serde(rename = "type")]
    event_type: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    data: Option<Box<RawValue>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    data_base64: Option<String>,
    data_content_type: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    metadata: Option<Box<RawValue>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    metadata_base64: Option<String>,
    #[serde(skip_serializing_if = "str::is_empty")]
    metadata_content_type: &'a str,
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    tags: &'a [String],
    #[serde(skip_serializing_if = "Option::is_none")]
    causation_id: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    correlation_id: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    actor_id: Option<&'a str>,
    schema_version: u32,
    #[serde(skip_serializing_if = "Option::is_none")]
    occurred_at_us: Option<i64>,
    epoch_us: u64,
}

impl<'a> From<&'a v1::Event> for Printed<'a> {
    fn from(event: &'a v1::Event) -> Self {
        let (data, data_base64) = inline(&event.data);
        let (metadata, metadata_base64) = inline(&event.metadata);
        Self {
            event_id: &event.event_id,
            stream: &event.stream_id,
            version: event.version,
            position: event.position,
            event_type: &event.event_type,
            data,
            data_base64,
            data_content_type: &event.data_content_type,
            metadata,
            metadata_base64,
            metadata_content_type: if event.metadata.is_empty() {
                ""
            } else {
                &event.metadata_content_type
            },
            tags: &event.tags,
            causation_id: event.causation_id.as_deref(),
            correlation_id: event.correlation_id.as_deref(),
            actor_id: event.actor_id.as_deref(),
            schema_version: event.schema_version,
            occurred_at_us: event.occurred_at_us,
            epoch_us: event.epoch_us,
        }
    }
}

/// Returns the bytes as JSON on one line, if they are JSON, and in base64, unless that JSON equals the bytes. Returns
/// neither for empty bytes.
pub fn inline(bytes: &[u8]) -> (Option<Box<RawValue>>, Option<String>) {
    if bytes.is_empty() {
        return (None, None);
    }
    let json = on_one_line(bytes);
    let is_exact = json.as_ref().is_some_and(|json| json.get().as_bytes() == bytes);
    (json, (!is_exact).then(|| STANDARD.encode(bytes)))
}

/// Returns JSON on one line. `None`: the bytes are not JSON, or they are a JSON null.
pub fn on_one_line(bytes: &[u8]) -> Option<Box<RawValue>> {
    // In JSON, line breaks occur only between tokens: inside strings they are escaped.
    std::str::from_utf8(bytes)
        .ok()
        .and_then(|text| RawValue::from_string(text.replace(['\n', '\r'], " ")).ok())
        // A JSON null could not be distinguished from missing data on import.
        .filter(|raw| raw.get() != "null")
}

/// One line of input. Printed lines are accepted: fields that only the store assigns are ignored.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Line {
    pub stream: String,
    #[serde(rename = "type")]
    event_type: String,
    #[serde(default, alias = "id")]
    event_id: Option<String>,
    #[serde(default)]
    data: Option<Box<RawValue>>,
    #[serde(default)]
    data_base64: Option<String>,
    #[serde(default, alias = "content_type")]
    data_content_type: Option<String>,
    #[serde(default)]
    metadata: Option<Box<RawValue>>,
    #[serde(default)]
    metadata_base64: Option<String>,
    #[serde(default)]
    metadata_content_type: Option<String>,
    #[serde(default)]
    tags: Vec<String>,
    #[serde(default)]
    causation_id: Option<String>,
    #[serde(default)]
    correlation_id: Option<String>,
    #[serde(default)]
    actor_id: Option<String>,
    #[serde(default)]
    schema_version: Option<u32>,
    #[serde(default)]
    occurred_at_us: Option<i64>,
    #[serde(default, rename = "version")]
    _version: Option<IgnoredAny>,
    #[serde(default)]
    position: Option<IgnoredAny>,
    /// When the store recorded the printed event.
    #[serde(default)]
    epoch_us: Option<i64>,
}

/// An event to append, parsed from a line.
#[derive(Debug)]
pub struct Read {
    pub stream: String,
    pub event: v1::NewEvent,
    /// Whether the event's time is taken from `epoch_us`, because the line has no `occurred_at_us`.
    pub dated_by_store: bool,
}

impl Line {
    /// Parses one line. The error is a message for the user.
    pub fn parse(line: &str) -> Result<Read, String> {
        let line: Self = serde_json::from_str(line).map_err(|error| error.to_string())?;
        line.check_time()?;
        let event = v1::NewEvent {
            event_id: line.event_id,
            event_type: line.event_type,
            data: bytes("data", line.data, line.data_base64)?,
            data_content_type: line.data_content_type.unwrap_or_default(),
            metadata: bytes("metadata", line.metadata, line.metadata_base64)?,
            metadata_content_type: line.metadata_content_type.unwrap_or_default(),
            tags: line.tags,
            causation_id: line.causation_id,
            correlation_id: line.correlation_id,
            actor_id: line.actor_id,
            schema_version: line.schema_version,
            occurred_at_us: line.occurred_at_us.or(line.epoch_us),
        };
        let dated_by_store = line.occurred_at_us.is_none() && line.epoch_us.is_some();
        Ok(Read { stream: line.stream, event, dated_by_store })
    }

    /// Refuses a time in seconds or milliseconds. Printed lines are not checked, because a stored event may have any
    /// time.
    fn check_time(&self) -> Result<(), String> {
        if self.position.is_some() && self.epoch_us.is_some() {
            return Ok(());
        }
        let field = if self.occurred_at_us.is_some() { "occurred_at_us" } else { "epoch_us" };
        let time = self.occurred_at_us.or(self.epoch_us);
        let Some(Ok(number)) = time.map(u64::try_from) else { return Ok(()) };
        check_microseconds(field, number).map_err(|error| {
            format!("{error}. A line with `position` and `epoch_us` may have any time")
        })
    }
}

fn bytes<B: From<Vec<u8>>>(
    name: &str,
    json: Option<Box<RawValue>>,
    base64: Option<String>,
) -> Result<B, String> {
    let exact = base64
        .map(|text| STANDARD.decode(text))
        .transpose()
        .map_err(|error| format!("`{name}_base64` is not base64: {error}"))?;
    let bytes = match (json, exact) {
        (Some(json), Some(exact)) if !has_same_value(&json, &exact) => {
            return Err(format!(
                "`{name}` and `{name}_base64` have different values: remove one of them"
            ));
        }
        (_, Some(exact)) => exact,
        (Some(json), None) => json.get().as_bytes().to_vec(),
        (None, None) => Vec::new(),
    };
    Ok(bytes.into())
}

/// Whether the JSON has the same value as the bytes. Other programs may have formatted it differently.
fn has_same_value(json: &RawValue, bytes: &[u8]) -> bool {
    let value = |bytes| serde_json::from_slice::<serde_json::Value>(bytes).ok();
    let same_text = on_one_line(bytes).is_some_and(|line| line.get() == json.get());
    same_text || value(bytes).is_some_and(|exact| value(json.get().as_bytes()) == Some(exact))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn event(data: &str, content_type: &str) -> v1::Event {
        v1::Event {
            event_id: "0190163d-8694-739b-aea5-966c26f8ad91".to_owned(),
            stream_id: "orders-1".to_owned(),
            version: 3,
            position: 17,
            event_type: "OrderPlaced".to_owned(),
            data: data.as_bytes().to_vec().into(),
            data_content_type: content_type.to_owned(),
            schema_version: 1,
            epoch_us: 1_700_000_000_123_456,
            ..Default::default()
        }
    }

    fn printed(event: &v1::Event) -> String {
        serde_json::to_string(&Printed::from(event)).unwrap()
    }

    #[test]
    fn json_data_is_printed_on_one_line() {
        let line = printed(&event("{\"b\": 1,\n \"a\": 12345678901234567890123}", JSON));
        assert_eq!(
            line,
            "{\"event_id\":\"0190163d-8694-739b-aea5-966c26f8ad91\",\"stream\":\"orders-1\",\
             \"version\":3,\"position\":17,\"type\":\"OrderPlaced\",\
             \"data\":{\"b\": 1,  \"a\": 12345678901234567890123},\
             \"data_base64\":\"eyJiIjogMSwKICJhIjogMTIzNDU2Nzg5MDEyMzQ1Njc4OTAxMjN9\",\
             \"data_content_type\":\"application/json\",\"schema_version\":1,\
             \"epoch_us\":1700000000123456}"
        );
    }

    #[test]
    fn other_data_is_printed_as_base64() {
        let line = printed(&event("not json", "text/plain"));
        assert!(line.contains("\"data_base64\":\"bm90IGpzb24=\""), "{line}");
        assert!(!line.contains("\"data\":"), "{line}");
    }

    #[test]
    fn printed_events_can_be_imported() {
        for (data, content_type) in [
            ("{\"a\": [1, 2]}", JSON),
            ("{\r\n \"a\": 1\n}\n", JSON),
            (" {\"half\": \"\\ud83d\", \"large\": 1e400}", JSON),
            ("\u{0}\u{1}", "application/x"),
            ("", JSON),
            ("null", JSON),
        ] {
            let original = event(data, content_type);
            let Read { stream, event: back, .. } = Line::parse(&printed(&original)).unwrap();
            assert_eq!(stream, original.stream_id);
            assert_eq!(back.event_id(), original.event_id);
            assert_eq!(back.data, original.data);
            assert_eq!(back.data_content_type, original.data_content_type);
        }
    }

    #[test]
    fn reformatted_json_is_accepted_changed_json_refused() {
        let line = printed(&event("{\"a\": 1,\n \"b\": 2}", JSON));
        let rewritten = line.replace("{\"a\": 1,  \"b\": 2}", "{\"b\":2,\"a\":1}");
        assert_ne!(line, rewritten);
        assert_eq!(
            Line::parse(&rewritten).unwrap().event.data,
            "{\"a\": 1,\n \"b\": 2}".as_bytes()
        );
        let changed = line.replace("\"b\": 2}", "\"b\": 3}");
        assert!(Line::parse(&changed).unwrap_err().contains("different values"));
    }

    #[test]
    fn import_keeps_the_time_of_events() {
        let undated = event("1", JSON);
        let dated = v1::Event { occurred_at_us: Some(-5), ..undated.clone() };
        for (event, expected, dated_by_store) in
            [(undated, 1_700_000_000_123_456, true), (dated, -5, false)]
        {
            let read = Line::parse(&printed(&event)).unwrap();
            assert_eq!(read.event.occurred_at_us, Some(expected));
            assert_eq!(read.dated_by_store, dated_by_store);
        }
    }

    #[test]
    fn invalid_line_error_names_the_field() {
        for (line, expected) in [
            ("{\"type\": \"T\"}", "stream"),
            ("{\"stream\": \"s\"}", "type"),
            ("{\"stream\": \"s\", \"type\": \"T\", \"dta\": 1}", "dta"),
            (
                "{\"stream\": \"s\", \"type\": \"T\", \"data\": 1, \"data_base64\": \"\"}",
                "different",
            ),
            ("{\"stream\": \"s\", \"type\": \"T\", \"data_base64\": \"*\"}", "base64"),
            ("[]", "expected"),
        ] {
            let error = Line::parse(line).unwrap_err();
            assert!(error.contains(expected), "{line}: {error}");
        }
    }

    #[test]
    fn time_in_seconds_is_refused_unless_printed() {
        for field in ["occurred_at_us", "epoch_us"] {
            let parse = |time: i64| {
                Line::parse(&format!(r#"{{"stream": "s", "type": "T", "{field}": {time}}}"#))
            };
            for time in [1_700_000_000, 1_700_000_000_000] {
                let error = parse(time).unwrap_err();
                assert!(error.contains(field) && error.contains("1700000000000000"), "{error}");
            }
            for time in [-5, 0, 1_700_000_000_000_000] {
                assert_eq!(parse(time).unwrap().event.occurred_at_us, Some(time));
            }
        }
        let stored = v1::Event { occurred_at_us: Some(1_700_000_000), ..event("1", JSON) };
        let read = Line::parse(&printed(&stored)).unwrap();
        assert_eq!(read.event.occurred_at_us, stored.occurred_at_us);
    }
}
