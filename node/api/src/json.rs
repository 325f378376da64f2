//! Functions for the JSON form of messages. `node/codegen` derives it and names these functions.

use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// Whether a field has the value that means "not set" in the protocol.
pub fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

/// Reads a field that may be null.
pub fn read_optional<'de, T: Deserialize<'de> + Default, D: Deserializer<'de>>(
    from: D,
) -> Result<T, D::Error> {
    Option::deserialize(from).map(Option::unwrap_or_default)
}

/// Reads a switch that may be null, or a word such as `yes`.
pub fn read_switch<'de, D: Deserializer<'de>>(from: D) -> Result<bool, D::Error> {
    read_optional_switch(from).map(Option::unwrap_or_default)
}

/// Like [`read_switch`], but null is `None`.
pub fn read_optional_switch<'de, D: Deserializer<'de>>(from: D) -> Result<Option<bool>, D::Error> {
    let value = serde_json::Value::deserialize(from)?;
    let switch = value.as_bool().or_else(|| value.as_str().and_then(crate::text::switch));
    if switch.is_none() && !value.is_null() {
        return Err(serde::de::Error::custom(format!("expected true or false, found {value}")));
    }
    Ok(switch)
}

/// Writes the name of an enum's value.
#[allow(clippy::trivially_copy_pass_by_ref, reason = "serde passes a reference")]
pub fn write_enum<E: TryFrom<i32> + Default + Serialize, S: Serializer>(
    value: &i32,
    to: S,
) -> Result<S::Ok, S::Error> {
    E::try_from(*value).unwrap_or_default().serialize(to)
}

/// Reads the name of an enum's value.
pub fn read_enum<'de, E: Deserialize<'de> + Default + Into<i32>, D: Deserializer<'de>>(
    from: D,
) -> Result<i32, D::Error> {
    read_optional::<E, D>(from).map(Into::into)
}

/// JSON in a text.
pub mod text {
    use serde::{Deserialize as _, Deserializer, Serialize as _, Serializer};
    use serde_json::Value;

    /// Writes the JSON in a text. Any other text becomes a JSON string.
    pub fn serialize<S: Serializer>(text: &str, to: S) -> Result<S::Ok, S::Error> {
        serde_json::from_str(text).unwrap_or_else(|_| Value::from(text)).serialize(to)
    }

    pub fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<String, D::Error> {
        Value::deserialize(from).map(|value| value.to_string())
    }
}
