//! The schema version in an event's metadata. Applications written for other event stores put it there.

use std::collections::BTreeMap;

use serde_json::Value;
use serde_json::value::RawValue;

use super::{is_json, plain_json, repaired_json};

/// The first key with a valid value counts.
const KEYS: [&str; 3] = ["schema_version", "$schemaVersion", "schemaVersion"];

type Fields = BTreeMap<String, Box<RawValue>>;

/// The value as a schema version: a positive whole number in any notation. Other values are ignored, because another
/// program may use the key for something else.
pub fn as_schema_version(value: &Value) -> Option<u32> {
    let text = match value {
        Value::Number(number) => number.to_string(),
        Value::String(text) => text.trim().to_owned(),
        _ => return None,
    };
    let whole = text.parse().ok().or_else(|| {
        let number: f64 = text.parse().ok()?;
        (number.fract() == 0.0).then(|| format!("{number:.0}").parse().ok())?
    });
    whole.filter(|version| *version > 0)
}

/// The schema version that the metadata states.
pub fn metadata_version(metadata: &[u8], content_type: &str) -> Option<u32> {
    let fields = fields(metadata, content_type)?;
    KEYS.iter().find_map(|key| version_of(fields.get(*key)?))
}

/// The first number in a value that is no schema version but looks like one, such as `v2`, `Paid.v2` or `2.0.1`.
pub fn hinted_version(metadata: &[u8], content_type: &str) -> Option<u32> {
    let fields = fields(metadata, content_type)?;
    let values = || KEYS.iter().filter_map(|key| fields.get(*key));
    if values().any(|value| version_of(value).is_some()) {
        return None;
    }
    values().find_map(|value| {
        let mut numbers = value.get().split(|letter: char| !letter.is_ascii_digit());
        numbers.find(|digits| !digits.is_empty())?.parse().ok()
    })
}

/// Replaces each schema version in the metadata. All other values keep their text. `None`: it states no other version.
pub fn with_metadata_version(metadata: &[u8], content_type: &str, version: u32) -> Option<Vec<u8>> {
    let mut fields = fields(metadata, content_type)?;
    let mut is_changed = false;
    for key in KEYS {
        let Some(value) = fields.get_mut(key) else { continue };
        if version_of(value).is_some_and(|stated| stated != version) {
            let quote = if value.get().starts_with('"') { "\"" } else { "" };
            *value = RawValue::from_string(format!("{quote}{version}{quote}")).ok()?;
            is_changed = true;
        }
    }
    is_changed.then(|| serde_json::to_vec(&fields).ok())?
}

fn fields(metadata: &[u8], content_type: &str) -> Option<Fields> {
    let json = plain_json(metadata);
    // Most metadata has none of the keys, and need not be parsed.
    if memchr::memmem::find(&json, b"schema").is_none() || !is_json(content_type) {
        return None;
    }
    let read = serde_json::from_slice(&json).ok();
    read.or_else(|| serde_json::from_slice(&repaired_json(&json)?).ok())
}

fn version_of(value: &RawValue) -> Option<u32> {
    as_schema_version(&serde_json::from_str(value.get()).ok()?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_stated_versions_are_replaced() {
        for (metadata, expected) in [
            (r#"{"a":1.50,"schema_version":1}"#, Some(r#"{"a":1.50,"schema_version":3}"#)),
            (
                "\u{feff}{\"$schemaVersion\":\"1\",\"schemaVersion\":1.0}",
                Some(r#"{"$schemaVersion":"3","schemaVersion":3}"#),
            ),
            (r#"{"schema_version":3}"#, None),
            (r#"{"schema_version":"2024-01","a":{"schema_version":1}}"#, None),
            ("", None),
        ] {
            let replaced = with_metadata_version(metadata.as_bytes(), "", 3);
            assert_eq!(replaced.as_deref(), expected.map(str::as_bytes), "{metadata}");
        }
    }
}
