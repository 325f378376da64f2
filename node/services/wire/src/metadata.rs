//! Reads causation, correlation, actor, schema version and time from an event's metadata. Applications written for
//! other event stores put them there.

use std::borrow::Cow;
use std::fmt;
use std::ops::Range;

use reckon_engine::event::{as_schema_version, is_json, plain_json, repaired_json};
use serde::de::{Deserialize, Deserializer, IgnoredAny, MapAccess, Visitor};
use serde_json::Value;

/// The years 1 to 9999, in milliseconds since 1970.
const MILLISECONDS: Range<f64> = -62_135_596_800_000.0..253_402_300_800_000.0;
/// The years 2001 to 2286, in seconds since 1970.
const SECONDS: Range<f64> = 1e9..1e10;

/// A value and its key in the metadata.
pub(super) type Found<T> = Option<(&'static str, T)>;

/// The values from the metadata of an event. Values of a wrong JSON type are ignored. The caller must check the limits.
#[derive(Debug, Default, PartialEq)]
pub(super) struct FromMetadata {
    pub causation_id: Found<String>,
    pub correlation_id: Found<String>,
    pub actor_id: Found<String>,
    pub schema_version: Option<u32>,
    pub occurred_at_us: Option<i64>,
}

impl FromMetadata {
    /// Reads metadata. If it is not a JSON object, there are no values; this is not an error, because clients may store
    /// any metadata.
    pub fn read(metadata: &[u8], content_type: &str) -> Self {
        let metadata = &*plain_json(metadata);
        // Without this check an array would be accepted too, with its values in the order of the fields.
        let is_object = metadata.trim_ascii_start().starts_with(b"{");
        if !is_object || !is_json(content_type) {
            return Self::default();
        }
        let read = serde_json::from_slice::<Keys>(metadata).ok();
        let read = read.or_else(|| serde_json::from_slice(&repaired_json(metadata)?).ok());
        read.map_or_default(Self::from)
    }
}

impl From<Keys> for FromMetadata {
    fn from(keys: Keys) -> Self {
        Self {
            causation_id: text([
                ("causation_id", keys.causation_id),
                ("$causationId", keys.dollar_causation_id),
                ("causationId", keys.camel_causation_id),
            ]),
            correlation_id: text([
                ("correlation_id", keys.correlation_id),
                ("$correlationId", keys.dollar_correlation_id),
                ("correlationId", keys.camel_correlation_id),
            ]),
            actor_id: text([
                ("actor_id", keys.actor_id),
                ("$actorId", keys.dollar_actor_id),
                ("actorId", keys.camel_actor_id),
            ]),
            schema_version: [
                keys.schema_version,
                keys.dollar_schema_version,
                keys.camel_schema_version,
            ]
            .iter()
            .find_map(as_schema_version),
            occurred_at_us: time_us(&keys.timestamp),
        }
    }
}

/// The values of all keys that are read.
#[derive(Debug, Default)]
struct Keys {
    causation_id: Value,
    dollar_causation_id: Value,
    camel_causation_id: Value,
    correlation_id: Value,
    dollar_correlation_id: Value,
    camel_correlation_id: Value,
    actor_id: Value,
    dollar_actor_id: Value,
    camel_actor_id: Value,
    schema_version: Value,
    dollar_schema_version: Value,
    camel_schema_version: Value,
    timestamp: Value,
}

impl Keys {
    fn named(&mut self, key: &str) -> Option<&mut Value> {
        Some(match key {
            "causation_id" => &mut self.causation_id,
            "$causationId" => &mut self.dollar_causation_id,
            "causationId" => &mut self.camel_causation_id,
            "correlation_id" => &mut self.correlation_id,
            "$correlationId" => &mut self.dollar_correlation_id,
            "correlationId" => &mut self.camel_correlation_id,
            "actor_id" => &mut self.actor_id,
            "$actorId" => &mut self.dollar_actor_id,
            "actorId" => &mut self.camel_actor_id,
            "schema_version" => &mut self.schema_version,
            "$schemaVersion" => &mut self.dollar_schema_version,
            "schemaVersion" => &mut self.camel_schema_version,
            "timestamp" => &mut self.timestamp,
            _ => return None,
        })
    }
}

impl<'de> Deserialize<'de> for Keys {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(KeysVisitor)
    }
}

struct KeysVisitor;

/// Skips all other keys without parsing their values. If a key occurs twice, the last value counts, as in filters.
impl<'de> Visitor<'de> for KeysVisitor {
    type Value = Keys;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut entries: A) -> Result<Keys, A::Error> {
        let mut keys = Keys::default();
        while let Some(key) = entries.next_key::<Cow<'_, str>>()? {
            match keys.named(&key) {
                Some(value) => *value = entries.next_value()?,
                None => drop(entries.next_value::<IgnoredAny>()?),
            }
        }
        Ok(keys)
    }
}

/// Returns the first value that is a non-empty string.
fn text(candidates: [(&'static str, Value); 3]) -> Found<String> {
    candidates.into_iter().find_map(|(key, value)| match value {
        Value::String(text) if !text.is_empty() => Some((key, text)),
        _ => None,
    })
}

/// Converts milliseconds since 1970 to microseconds. Numbers of another size are ignored: they have another unit.
#[allow(clippy::cast_possible_truncation, reason = "the number is in range")]
fn time_us(value: &Value) -> Option<i64> {
    let time_ms = value.as_f64().or_else(|| value.as_str()?.trim().parse().ok())?;
    let is_valid = MILLISECONDS.contains(&time_ms) && !SECONDS.contains(&time_ms);
    is_valid.then(|| time_ms.trunc() as i64 * 1_000 + (time_ms.fract() * 1_000.0).round() as i64)
}
