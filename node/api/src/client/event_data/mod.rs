//! The data of events as values of serde.

mod check;

use check::ValueCheck;
use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};

use super::error::Error;
use super::warnings::warn_throttled;
use crate::v1;

impl v1::NewEvent {
    /// Creates an event whose data is the JSON of a value. Refuses a cycle, and a number that is not finite.
    pub fn json<T: Serialize + ?Sized>(event_type: &str, data: &T) -> Result<Self, Error> {
        Self::of_encoded(event_type, encode(data))
    }

    fn of_encoded(event_type: &str, data: serde_json::Result<Vec<u8>>) -> Result<Self, Error> {
        let data = data.map_err(|error| Error::InvalidRequest {
            message: format!("the data of {event_type} cannot be encoded: {error}"),
        })?;
        if is_encoded_twice(&data) {
            let problem = format!("a string with JSON is encoded twice in {event_type}");
            warn_throttled(&problem, &"put encoded JSON into the field `data`");
        }
        Ok(Self { event_type: event_type.to_owned(), data: data.into(), ..Self::default() })
    }
}

impl v1::Event {
    /// Decodes the data as JSON in UTF-8.
    pub fn json<'a, T: Deserialize<'a>>(&'a self) -> serde_json::Result<T> {
        serde_json::from_slice(self.data.strip_prefix(b"\xef\xbb\xbf").unwrap_or(&self.data))
    }
}

pub(super) fn encode<T: Serialize + ?Sized>(value: &T) -> serde_json::Result<Vec<u8>> {
    value.serialize(ValueCheck::default())?;
    serde_json::to_vec(value)
}

pub(super) fn is_json(data: &[u8]) -> bool {
    std::str::from_utf8(data).is_ok() && serde_json::from_slice::<IgnoredAny>(data).is_ok()
}

fn is_encoded_twice(data: &[u8]) -> bool {
    data.starts_with(b"\"")
        && serde_json::from_slice::<String>(data)
            .is_ok_and(|text| text.trim_start().starts_with(['{', '[']) && is_json(text.as_bytes()))
}
