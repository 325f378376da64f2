//! Events as lines of JSON. `import` and `append --file` accept what `export`, `read` and `read-all` print.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
pub use reckon_api::text::is_json;
use reckon_api::v1;
pub use reckon_import::printed::{JSON, Printed, inline, on_one_line, without_mark};
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::value::RawValue;

use crate::arguments::time::check_microseconds;

/// The optional keys that each printed line has.
pub const PRINTED_KEYS: [&str; 6] =
    ["event_id", "version", "position", "data_content_type", "schema_version", "epoch_us"];

/// One line of input. Printed lines are accepted.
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
    tags: Option<Vec<String>>,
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
    /// An append ignores it, so it may have any value.
    #[serde(default)]
    version: serde_json::Value,
    #[serde(default)]
    first_readable: Option<bool>,
    #[serde(default)]
    position: Option<IgnoredAny>,
    /// When the store recorded the printed event.
    #[serde(default)]
    epoch_us: Option<i64>,
    #[serde(default)]
    erased: Option<bool>,
    #[serde(default)]
    encryption_key: Option<String>,
    #[serde(default, rename = "upcast_error")]
    _upcast_error: Option<IgnoredAny>,
    #[serde(default, rename = "traceparent")]
    _traceparent: Option<IgnoredAny>,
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
        line.check_times()?;
        if line.erased == Some(true) || line.encryption_key.is_some() {
            return Err("the event was encrypted or is erased: use `reckon import`".to_owned());
        }
        let event = v1::NewEvent {
            event_id: line.event_id,
            event_type: line.event_type,
            data: bytes("data", line.data.as_deref(), line.data_base64.as_deref())?,
            data_content_type: line.data_content_type.unwrap_or_default(),
            metadata: bytes("metadata", line.metadata.as_deref(), line.metadata_base64.as_deref())?,
            metadata_content_type: line.metadata_content_type.unwrap_or_default(),
            tags: line.tags.unwrap_or_default(),
            causation_id: line.causation_id,
            correlation_id: line.correlation_id,
            actor_id: line.actor_id,
            schema_version: line.schema_version,
            occurred_at_us: line.occurred_at_us.or(line.epoch_us),
        };
        let dated_by_store = line.occurred_at_us.is_none() && line.epoch_us.is_some();
        Ok(Read { stream: line.stream, event, dated_by_store })
    }

    /// Parses a line that a store has printed. `None`: the line is of another origin, or invalid.
    pub fn parse_export(line: &str) -> Option<Self> {
        let line: Self = serde_json::from_str(line).ok()?;
        let is_export = line.position.is_some()
            && line.epoch_us.is_some()
            && line.data_content_type.is_some()
            && line.event_id.as_deref().is_some_and(|id| uuid::Uuid::try_parse(id).is_ok())
            && line.version.is_u64();
        is_export.then_some(line)
    }

    /// Whether a line begins as `export` prints it, and has the keys of an export. Is much faster than parsing it.
    pub fn has_keys_of_export(line: &str) -> bool {
        line.starts_with(r#"{"event_id":"#)
            && [r#""position":"#, r#""epoch_us":"#, r#""data_content_type":"#]
                .iter()
                .all(|key| line.contains(key))
    }

    /// Converts a line of an export for `import`.
    pub fn into_recorded(self) -> Result<v1::Event, String> {
        let epoch_us = u64::try_from(self.epoch_us.unwrap_or_default())
            .map_err(|_negative| "`epoch_us` must not be negative")?;
        Ok(v1::Event {
            event_id: self.event_id.unwrap_or_default(),
            stream_id: self.stream,
            version: self.version.as_u64().unwrap_or_default(),
            position: 0,
            event_type: self.event_type,
            data: bytes("data", self.data.as_deref(), self.data_base64.as_deref())?,
            data_content_type: self.data_content_type.unwrap_or_default(),
            metadata: bytes("metadata", self.metadata.as_deref(), self.metadata_base64.as_deref())?,
            metadata_content_type: self.metadata_content_type.unwrap_or_default(),
            tags: self.tags.unwrap_or_default(),
            causation_id: self.causation_id,
            correlation_id: self.correlation_id,
            actor_id: self.actor_id,
            schema_version: self.schema_version.unwrap_or_default(),
            occurred_at_us: self.occurred_at_us,
            epoch_us,
            erased: self.erased.unwrap_or_default(),
            encryption_key: self.encryption_key.unwrap_or_default(),
            upcast_error: String::new(),
            key_id: String::new(),
            traceparent: String::new(),
        })
    }

    /// Whether the line says that the earlier events of its stream were removed in the exporting store.
    pub fn is_first_readable(&self) -> bool {
        self.first_readable == Some(true)
    }

    /// Refuses a time in another unit than microseconds. A line with all [`PRINTED_KEYS`] is not checked, because a
    /// stored event may have any time.
    pub fn check_times(&self) -> Result<(), String> {
        let is_printed = self.event_id.is_some()
            && !self.version.is_null()
            && self.position.is_some()
            && self.data_content_type.is_some()
            && self.schema_version.is_some()
            && self.epoch_us.is_some();
        for (field, time) in [("occurred_at_us", self.occurred_at_us), ("epoch_us", self.epoch_us)]
        {
            if let Some(Ok(number)) = time.filter(|_| !is_printed).map(u64::try_from) {
                check_microseconds(field, number)?;
            }
        }
        Ok(())
    }
}

fn bytes<B: From<Vec<u8>>>(
    name: &str,
    json: Option<&RawValue>,
    base64: Option<&str>,
) -> Result<B, String> {
    payload_bytes(name, json.map(RawValue::get), base64).map(B::from)
}

/// The bytes of the field `name`, from its JSON and its form in base64, which may have line breaks.
pub fn payload_bytes(
    name: &str,
    json: Option<&str>,
    base64: Option<&str>,
) -> Result<Vec<u8>, String> {
    let decode = |text: &str| {
        STANDARD.decode(text).or_else(|_wrapped| STANDARD.decode(text.replace(['\r', '\n'], "")))
    };
    let exact = base64
        .map(decode)
        .transpose()
        .map_err(|error| format!("`{name}_base64` is not base64: {error}"))?;
    match (json, exact) {
        (Some(json), Some(exact)) if !has_same_value(json, &exact) => {
            Err(format!("`{name}` and `{name}_base64` have different values: remove one of them"))
        }
        (_, Some(exact)) => Ok(exact),
        (json, None) => Ok(json.unwrap_or_default().into()),
    }
}

/// Whether the JSON has the same value as the bytes. Other programs may have formatted it differently.
fn has_same_value(json: &str, bytes: &[u8]) -> bool {
    let value = |bytes| serde_json::from_slice::<serde_json::Value>(bytes).ok();
    let same_text = on_one_line(bytes).is_some_and(|line| line.get() == json);
    same_text || value(bytes).is_some_and(|exact| value(json.as_bytes()) == Some(exact))
}

#[cfg(test)]
mod tests;
