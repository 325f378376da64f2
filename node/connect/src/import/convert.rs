//! Converts a row of the wrapped query to an event.

use std::error::Error;
use std::ops::Range;

use bytes::Bytes;
use reckon_api::v1;
use reckon_import::{Finding, Place, Row, RowTime, take_references};
use serde::de::IgnoredAny;
use tokio_postgres::types::{FromSql, Type};

use super::columns::{Column, Columns, HAS_GUESSED_TIME};

/// PostgreSQL counts microseconds from the year 2000.
const YEAR_2000_US: i64 = 946_684_800_000_000;

/// A time of recent decades falls into the first weeks of 1970 if it is read in a unit that is a thousand times too small.
const IMPLAUSIBLE_US: Range<i64> = 1..60 * 86_400_000_000;

/// How the rows of one query become events.
#[derive(Debug)]
pub struct Converter {
    pub columns: Columns,
    pub stream_prefix: String,
    /// `None`: the store assigns the versions.
    pub first_version: Option<i64>,
}

/// A row that is no event.
#[derive(Debug, thiserror::Error)]
#[error("the row at position {position} cannot be read: `{}` {cause}", column.name())]
pub struct Unreadable {
    pub position: i64,
    pub column: Column,
    cause: String,
}

impl Converter {
    /// `position` is that of the record.
    pub fn convert(&self, record: &tokio_postgres::Row, position: i64) -> Result<Row, Unreadable> {
        let values = Values { record, position };
        let text =
            |column| Ok(values.get::<&str>(column)?.filter(|it| !it.is_empty()).map(str::to_owned));
        let stream =
            text(Column::Stream)?.ok_or_else(|| values.invalid(Column::Stream, "is empty"))?;
        let version = values.number(Column::Version)?;
        let schema_version = values.number(Column::SchemaVersion)?.map(|number| {
            let valid = u32::try_from(number).ok().filter(|number| *number > 0);
            valid.ok_or_else(|| {
                values.invalid(Column::SchemaVersion, format!("is {number}, must be at least 1"))
            })
        });
        // 0 leaves the version to the metadata.
        let default_schema_version = self.columns.has(Column::SchemaVersion).into();
        let content_type = text(Column::ContentType)?;
        let mut findings = Vec::new();
        let data = self.payload(&values, Column::Data, &mut findings)?;
        if content_type.is_some() {
            findings.clear();
        }
        let metadata = self.payload(&values, Column::Metadata, &mut findings)?;
        findings.dedup();
        if record.get(HAS_GUESSED_TIME) {
            findings.push(Finding::GuessedTime);
        }
        let time_us = values.time(Column::Time)?;
        // The comparison can then tell both times apart.
        let default_occurrence = time_us.filter(|_| self.columns.has(Column::OccurredAt));
        let mut event = v1::Event {
            stream_id: [self.stream_prefix.as_str(), &stream].concat(),
            version: self.shift(&values, version)?,
            event_type: text(Column::Type)?.unwrap_or_default(),
            data: data.bytes,
            data_content_type: content_type.unwrap_or_else(|| data.content_type.to_owned()),
            metadata: metadata.bytes,
            metadata_content_type: metadata.content_type.to_owned(),
            tags: self.tags(&values)?,
            correlation_id: text(Column::CorrelationId)?,
            causation_id: text(Column::CausationId)?,
            actor_id: text(Column::ActorId)?,
            schema_version: schema_version.transpose()?.unwrap_or(default_schema_version),
            occurred_at_us: values.time(Column::OccurredAt)?.or(default_occurrence),
            ..v1::Event::default()
        };
        take_references(&mut event);
        let time = match time_us {
            Some(time_us) => RowTime::At(time_us),
            None if self.columns.has(Column::Time) => RowTime::Missing,
            None => RowTime::Unrecorded,
        };
        let mut row = Row { findings, ..Row::new(event, time, Place::Position(position)) };
        // Versions that are ignored need not be unique.
        match (values.get::<Id<'_>>(Column::Id)?, self.first_version.and(version)) {
            (Some(Id::Uuid(id)), _) if !id.is_nil() => row.event.event_id = id.to_string(),
            (Some(Id::Text(id)), _) if !id.is_empty() => row.set_id(id),
            (_, Some(version)) => row.derive_id(version),
            (_, None) => row.derive_id(Place::Position(position)),
        }
        Ok(row)
    }

    fn shift(&self, values: &Values<'_>, version: Option<i64>) -> Result<u64, Unreadable> {
        let Some(first) = self.first_version else { return Ok(Row::NO_VERSION) };
        let version = version.ok_or_else(|| values.invalid(Column::Version, "is null"))?;
        u64::try_from(version.saturating_sub(first)).map_err(|_negative| {
            values.invalid(Column::Version, format!("is {version}, but streams begin at {first}"))
        })
    }

    fn tags(&self, values: &Values<'_>) -> Result<Vec<String>, Unreadable> {
        if !self.columns.has(Column::Tags) {
            return Ok(Vec::new());
        }
        // An expression such as `'customer:' || customer` is null where an event has no such value.
        let tags = values.get::<Vec<Option<String>>>(Column::Tags)?;
        Ok(tags.into_iter().flatten().flatten().collect())
    }

    fn payload(
        &self,
        values: &Values<'_>,
        column: Column,
        findings: &mut Vec<Finding>,
    ) -> Result<Payload, Unreadable> {
        let bytes = values.get::<Raw<'_>>(column)?.map_or_default(|it| it.0);
        let mut content_type = "";
        if !bytes.is_empty() && !self.columns.is_json(column) && !is_json(bytes) {
            findings.push(Finding::DataNotJson);
            content_type = if self.columns.is_binary(column) {
                "application/octet-stream"
            } else {
                "text/plain"
            };
        } else if bytes.starts_with(b"\"{")
            && serde_json::from_slice::<String>(bytes).is_ok_and(|text| is_json(text.as_bytes()))
        {
            findings.push(Finding::JsonInString);
        }
        // A slice would keep the buffer of the connection.
        Ok(Payload { bytes: Bytes::copy_from_slice(bytes), content_type })
    }
}

struct Payload {
    bytes: Bytes,
    /// Empty: JSON.
    content_type: &'static str,
}

fn is_json(bytes: &[u8]) -> bool {
    str::from_utf8(bytes).is_ok_and(|text| serde_json::from_str::<IgnoredAny>(text).is_ok())
}

/// The values of one record.
pub struct Values<'a> {
    pub record: &'a tokio_postgres::Row,
    pub position: i64,
}

impl<'a> Values<'a> {
    pub fn number(&self, column: Column) -> Result<Option<i64>, Unreadable> {
        Ok(self.get::<Number>(column)?.map(|it| it.0))
    }

    /// In microseconds since 1970 UTC.
    pub fn time(&self, column: Column) -> Result<Option<i64>, Unreadable> {
        match self.get::<Time>(column)? {
            Some(Time(time_us)) if IMPLAUSIBLE_US.contains(&time_us) => Err(self.invalid(
                column,
                "is in the first weeks of 1970, so its unit is wrong; to_timestamp takes seconds",
            )),
            Some(Time(time_us)) if jiff::Timestamp::from_microsecond(time_us).is_err() => Err(self
                .invalid(
                    column,
                    "is millennia away, so its unit is wrong; to_timestamp takes seconds",
                )),
            time => Ok(time.map(|it| it.0)),
        }
    }

    fn get<T: FromSql<'a>>(&self, column: Column) -> Result<Option<T>, Unreadable> {
        self.record.try_get(column as usize).map_err(|error| {
            self.invalid(
                column,
                error.source().map_or_else(|| error.to_string(), ToString::to_string),
            )
        })
    }

    fn invalid(&self, column: Column, cause: impl Into<String>) -> Unreadable {
        Unreadable { position: self.position, column, cause: cause.into() }
    }
}

type Decoded<T> = Result<T, Box<dyn Error + Sync + Send>>;

/// Implements `FromSql` for the types that `Columns::wrap` gives a column, and for its null if the query lacks it.
macro_rules! decode {
    ($target:ty, |$kind:ident, $raw:ident| $body:expr) => {
        impl<'a> FromSql<'a> for $target {
            fn from_sql($kind: &Type, $raw: &'a [u8]) -> Decoded<Self> {
                $body
            }

            fn accepts(_: &Type) -> bool {
                true
            }
        }
    };
}

struct Number(i64);

decode!(Number, |kind, raw| Ok(Self(match *kind {
    Type::INT2 => i16::from_sql(kind, raw)?.into(),
    Type::INT4 => i32::from_sql(kind, raw)?.into(),
    _ => i64::from_sql(kind, raw)?,
})));

struct Time(i64);

decode!(Time, |kind, raw| {
    if *kind == Type::TIMESTAMPTZ {
        return match i64::from_sql(kind, raw)? {
            i64::MIN | i64::MAX => Err("is infinite".into()),
            time_us => Ok(Self(time_us.saturating_add(YEAR_2000_US))),
        };
    }
    let text = str::from_utf8(raw)?;
    match text.parse::<jiff::Timestamp>() {
        Ok(time) => Ok(Self(time.as_microsecond())),
        Err(_) => Err(format!(
            "is {text:.64}, must be a time with an offset, such as 2026-03-01T12:00:00Z; convert it in the query"
        )
        .into()),
    }
});

enum Id<'a> {
    Uuid(uuid::Uuid),
    Text(&'a str),
}

decode!(Id<'a>, |kind, raw| Ok(match *kind {
    Type::UUID => Self::Uuid(uuid::Uuid::from_slice(raw)?),
    _ => Self::Text(str::from_utf8(raw)?),
}));

struct Raw<'a>(&'a [u8]);

decode!(Raw<'a>, |kind, raw| match (kind, raw) {
    (&Type::JSONB, [1, text @ ..]) => Ok(Self(text)),
    (&Type::JSONB, _) => Err("has an unknown version of the format of jsonb".into()),
    _ => Ok(Self(raw)),
});
