//! The metadata of streams in the KurrentDB protocol. The last event of the stream `$$x` limits the events of `x`.

use reckon_engine::engine::{Direction, ReadError, RecordedEvent, StateReader, StreamRead};
use reckon_engine::event::{METADATA_PREFIX, plain_json};
use serde_json::{Map, Value};

/// The key of the first version that is not hidden.
pub const TRUNCATE_BEFORE: &str = "$tb";
/// With this value, [`TRUNCATE_BEFORE`] only reports a deletion. It hides nothing, because the stream may be open again.
pub const DELETED: u64 = i64::MAX.cast_unsigned();

/// The limits in the metadata of a stream. Events beyond them are hidden until the retention pass removes them.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct StreamLimits {
    /// `$tb`.
    pub first_version: Option<u64>,
    /// `$maxCount`.
    pub events_max: Option<u64>,
    /// `$maxAge`.
    pub age_seconds_max: Option<u64>,
}

/// A limit has an invalid value.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{key} is {value:.64}, must be a whole number from {minimum} to {DELETED}")]
pub struct InvalidLimit {
    key: &'static str,
    value: String,
    minimum: u64,
}

/// The name of the stream with the metadata of a stream.
pub fn metadata_stream(stream_id: &str) -> String {
    [METADATA_PREFIX, stream_id].concat()
}

/// The event with the current metadata of a stream. May read files.
pub fn current(reader: &StateReader, stream_id: &str) -> Result<Option<RecordedEvent>, ReadError> {
    let name = metadata_stream(stream_id);
    let last = StreamRead {
        from: u64::MAX,
        direction: Direction::Backward,
        events_max: 1,
        ..StreamRead::of(&name)
    };
    Ok(reader.read_stream(&last)?.events.pop())
}

/// Parses the data of a metadata event. Empty data is an empty object.
pub fn parse(data: &[u8]) -> Result<Map<String, Value>, serde_json::Error> {
    if data.is_empty() { Ok(Map::new()) } else { serde_json::from_slice(&plain_json(data)) }
}

impl StreamLimits {
    /// Reads the limits from the fields of the metadata. `null` means no limit.
    pub fn of(fields: &Map<String, Value>) -> Result<Self, InvalidLimit> {
        let number = |key, minimum| {
            let given = fields.get(key).filter(|value| !value.is_null());
            let checked = given.map(|value| {
                let valid = value.as_u64().filter(|it| (minimum..=DELETED).contains(it));
                valid.ok_or_else(|| InvalidLimit { key, value: value.to_string(), minimum })
            });
            checked.transpose()
        };
        Ok(Self {
            first_version: number(TRUNCATE_BEFORE, 0)?.filter(|version| *version != DELETED),
            events_max: number("$maxCount", 1)?,
            age_seconds_max: number("$maxAge", 1)?,
        })
    }

    /// The limits in a stored event, whose data was checked before its append.
    pub fn stored_in(event: &RecordedEvent) -> Self {
        parse(event.event().data).ok().and_then(|it| Self::of(&it).ok()).unwrap_or_default()
    }

    /// The first version that `$tb` and `$maxCount` leave of a stream with this next version.
    pub fn first_shown(self, next_version: u64) -> u64 {
        let by_count = self.events_max.map(|events| next_version.saturating_sub(events));
        self.first_version.max(by_count).unwrap_or(0)
    }

    /// The earliest time that `$maxAge` leaves. Both are in microseconds since 1970 UTC.
    pub fn shown_since_us(self, now_us: u64) -> Option<u64> {
        self.age_seconds_max.map(|age| now_us.saturating_sub(age.saturating_mul(1_000_000)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn limits(data: &str) -> Result<StreamLimits, InvalidLimit> {
        StreamLimits::of(&parse(data.as_bytes()).unwrap())
    }

    #[test]
    fn strictest_limit_hides_events() {
        for (data, first) in [
            ("", 0),
            (r#"{"$maxCount": null, "own": 1}"#, 0),
            (r#"{"$maxCount": 3, "$tb": 5}"#, 7),
            (r#"{"$maxCount": 30, "$tb": 5}"#, 5),
            (r#"{"$tb": 9223372036854775807}"#, 0),
        ] {
            assert_eq!(limits(data).unwrap().first_shown(10), first, "{data}");
        }
        assert_eq!(limits(r#"{"$maxAge": 2}"#).unwrap().shown_since_us(2_000_007), Some(7));
    }

    #[test]
    fn invalid_limit_names_key_and_value() {
        for (key, value) in
            [("$maxCount", "0"), ("$maxAge", "1.5"), ("$tb", "-1"), ("$tb", "\"1\"")]
        {
            let error = limits(&format!("{{\"{key}\": {value}}}")).unwrap_err().to_string();
            assert!(error.starts_with(&format!("{key} is {value}, must be")), "{error}");
        }
    }
}
