//! Events as the lines of JSON that `export`, `read` and a dry run print.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use reckon_api::v1;
use serde::Serialize;
use serde_json::value::RawValue;

/// The content type that the store assumes by default.
pub const JSON: &str = "application/json";

/// A recorded event as it is printed. Data that is JSON on one line is printed as JSON, other data in base64. JSON with
/// line breaks is printed both ways: on one line for reading, and in base64 for an exact import.
#[derive(Debug, Serialize)]
pub struct Printed<'a> {
    event_id: &'a str,
    stream: &'a str,
    version: u64,
    /// In the continuation of an export: the earlier events of the stream are removed.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub first_readable: bool,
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
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    erased: bool,
    #[serde(skip_serializing_if = "str::is_empty")]
    encryption_key: &'a str,
    #[serde(skip_serializing_if = "str::is_empty")]
    upcast_error: &'a str,
    #[serde(skip_serializing_if = "str::is_empty")]
    traceparent: &'a str,
}

impl<'a> Printed<'a> {
    /// Also prints the content type of empty metadata, unless it is the default.
    pub fn complete(event: &'a v1::Event) -> Self {
        let mut printed = Self::from(event);
        if event.metadata_content_type != JSON {
            printed.metadata_content_type = &event.metadata_content_type;
        }
        printed
    }
}

impl<'a> From<&'a v1::Event> for Printed<'a> {
    fn from(event: &'a v1::Event) -> Self {
        let (data, data_base64) = inline(&event.data);
        let (metadata, metadata_base64) = inline(&event.metadata);
        Self {
            event_id: &event.event_id,
            stream: &event.stream_id,
            version: event.version,
            first_readable: false,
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
            erased: event.erased,
            encryption_key: &event.encryption_key,
            upcast_error: &event.upcast_error,
            traceparent: &event.traceparent,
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

/// Removes the byte order mark of UTF-8.
pub fn without_mark(bytes: &[u8]) -> &[u8] {
    bytes.strip_prefix("\u{feff}".as_bytes()).unwrap_or(bytes)
}

/// Returns JSON on one line. `None`: the bytes are not JSON, or they are a JSON null.
pub fn on_one_line(bytes: &[u8]) -> Option<Box<RawValue>> {
    // In JSON, line breaks occur only between tokens: inside strings they are escaped.
    let spaced = without_mark(bytes)
        .iter()
        .map(|&byte| if matches!(byte, b'\n' | b'\r') { b' ' } else { byte });
    String::from_utf8(spaced.collect())
        .ok()
        .and_then(|text| RawValue::from_string(text).ok())
        // A JSON null could not be distinguished from missing data on import.
        .filter(|raw| raw.get() != "null")
}
