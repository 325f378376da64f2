//! Checks the columns of a query, and wraps it in one with fixed columns and types.

use std::collections::BTreeMap;

use tokio_postgres::types::{Kind as TypeKind, Type};

use super::error::{Kind, MoveError};
use super::known_types::{check_known, is_text};

/// The columns of the wrapped query, in their order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Column {
    Position,
    Stream,
    Type,
    Id,
    Version,
    Time,
    Data,
    Metadata,
    Tags,
    CorrelationId,
    CausationId,
    ActorId,
    SchemaVersion,
    OccurredAt,
    ContentType,
}

/// Each column with its name, and with the names that it has in the protocol.
const NAMES: [(Column, &[&str]); 15] = [
    (Column::Position, &["position"]),
    (Column::Stream, &["stream", "stream_id"]),
    (Column::Type, &["type", "event_type"]),
    (Column::Id, &["id", "event_id"]),
    (Column::Version, &["version"]),
    (Column::Time, &["time"]),
    (Column::Data, &["data"]),
    (Column::Metadata, &["metadata"]),
    (Column::Tags, &["tags"]),
    (Column::CorrelationId, &["correlation_id"]),
    (Column::CausationId, &["causation_id"]),
    (Column::ActorId, &["actor_id"]),
    (Column::SchemaVersion, &["schema_version"]),
    (Column::OccurredAt, &["occurred_at"]),
    (Column::ContentType, &["content_type", "data_content_type"]),
];

/// The index of the last column of the wrapped query. It tells whether a local time of the row names no single instant.
pub const HAS_GUESSED_TIME: usize = NAMES.len();

const WHOLE_NUMBERS: [Type; 4] = [Type::INT2, Type::INT4, Type::INT8, Type::NUMERIC];

/// The columns that a query has, with their names and types in it.
#[derive(Debug)]
pub struct Columns(BTreeMap<Column, (String, Type)>);

impl Column {
    pub fn name(self) -> &'static str {
        NAMES[self as usize].1[0]
    }
}

impl Columns {
    pub fn check(described: Vec<(String, Type)>) -> Result<Self, MoveError> {
        let mut columns = BTreeMap::new();
        for (name, kind) in described {
            let Some((column, _)) = NAMES.iter().find(|(_, names)| names.contains(&name.as_str()))
            else {
                let known = NAMES.map(|(column, _)| column.name()).join(", ");
                return Err(Kind::Usage.with(format!("the query has the unknown column `{name}`")).hint(format!(
                    "name it with AS as one of {known}; jsonb_build_object puts further columns into the metadata"
                )));
            };
            if columns.insert(*column, (name, kind)).is_some() {
                let name = column.name();
                return Err(Kind::Usage.with(format!("the query has the column `{name}` twice")));
            }
        }
        let columns = Self(columns);
        for column in [Column::Stream, Column::Type] {
            if !columns.has(column) {
                return Err(
                    Kind::Usage.with(format!("the query lacks the column `{}`", column.name()))
                );
            }
        }
        if !columns.has(columns.ordering()) {
            return Err(Kind::Usage
                .with("the query has no column that orders its rows")
                .hint("add `position`, a unique whole number; or `version`, or `time`"));
        }
        Ok(columns)
    }

    pub fn has(&self, column: Column) -> bool {
        self.0.contains_key(&column)
    }

    /// The column that orders the rows of a stream.
    pub fn ordering(&self) -> Column {
        let numbers = [Column::Position, Column::Version];
        numbers.into_iter().find(|column| self.has(*column)).unwrap_or(Column::Time)
    }

    /// Whether the type of a column guarantees JSON.
    pub fn is_json(&self, column: Column) -> bool {
        self.0.get(&column).is_some_and(|(_, kind)| !is_text(kind) && *kind != Type::BYTEA)
    }

    pub fn is_binary(&self, column: Column) -> bool {
        self.0.get(&column).is_some_and(|(_, kind)| *kind == Type::BYTEA)
    }

    /// The columns whose type could hold the number of a large object, as Hibernate writes it for a text.
    pub fn possible_references(&self) -> impl Iterator<Item = Column> {
        [Column::Data, Column::Metadata].into_iter().filter(|column| {
            self.0
                .get(column)
                .is_some_and(|(_, kind)| is_text(kind) || WHOLE_NUMBERS.contains(kind))
        })
    }

    /// The columns whose times need a zone.
    pub fn local_times(&self) -> impl Iterator<Item = Column> {
        [Column::Time, Column::OccurredAt].into_iter().filter(|column| {
            self.0.get(column).is_some_and(|(_, kind)| [Type::TIMESTAMP, Type::DATE].contains(kind))
        })
    }

    /// A query with all columns. Those that `query` lacks are null.
    pub fn wrap(&self, query: &str, time_zone: &str) -> Result<String, MoveError> {
        let mut values = Vec::new();
        for (column, _) in NAMES {
            values.push(format!("{} AS \"{}\"", self.convert(column, time_zone)?, column.name()));
        }
        values.push(format!("{} AS has_guessed_time", self.detect_guessed_times(time_zone)));
        if self.has(Column::Position) {
            return Ok(format!("SELECT {} FROM ({query}\n) source", values.join(", ")));
        }
        // A time that steps back within a stream must not reorder its versions.
        let order = match (self.has(Column::Version), self.has(Column::Time)) {
            (true, true) => {
                "coalesce(max(\"time\"::timestamptz) OVER (PARTITION BY stream ORDER BY version), '-infinity'), \
                 stream, version"
            }
            (true, false) => "stream, version",
            (false, _) => "\"time\"::timestamptz, stream",
        };
        // Rows whose order in their stream is unknown get the same position, or none.
        let key = self.ordering().name();
        let others = NAMES[1..].iter().map(|(column, _)| format!("\"{}\"", column.name()));
        Ok(format!(
            "SELECT CASE WHEN \"{key}\" IS NOT NULL THEN rank() OVER (ORDER BY place) END AS position, {}, has_guessed_time \
             FROM (SELECT *, ROW({order}) AS place FROM (SELECT {} FROM ({query}\n) source) converted) placed",
            others.collect::<Vec<_>>().join(", "),
            values[1..].join(", ")
        ))
    }

    /// True if a change of the clocks has skipped or repeated a local time. Of two instants, PostgreSQL takes the later.
    fn detect_guessed_times(&self, time_zone: &str) -> String {
        let zone = in_zone(time_zone);
        let test = |column| {
            let local = format!("source.\"{}\"::timestamp", self.0[&column].0);
            let earlier =
                |minutes| format!("((({local} {zone}) - interval '{minutes} min') {zone})");
            format!(
                " OR {local} <> {} OR {local} IN ({}, {})",
                earlier(0),
                earlier(30),
                earlier(60)
            )
        };
        let tests = self.local_times().filter(|_| !is_utc(time_zone)).map(test);
        format!("coalesce(false{}, false)", tests.collect::<String>())
    }

    fn convert(&self, column: Column, time_zone: &str) -> Result<String, MoveError> {
        let Some((name, kind)) = self.0.get(&column) else { return Ok("NULL::text".to_owned()) };
        let value = format!("source.\"{name}\"");
        let refuse = |expected: &str, hint: &str| {
            let message = format!("the column `{name}` has the type {kind}, must be {expected}");
            Err(Kind::Usage.with(message).hint(hint))
        };
        check_known(name, kind)?;
        let is_json = [Type::JSON, Type::JSONB].contains(kind);
        Ok(match column {
            Column::Position | Column::Version | Column::SchemaVersion => match kind {
                // A cast would round a fraction.
                &Type::NUMERIC => format!("{value}::text::int8"),
                _ if WHOLE_NUMBERS.contains(kind) => value,
                _ if column == Column::Position => {
                    return refuse("a whole number", "without `position`, `time` orders the rows");
                }
                _ => return refuse("a whole number", "convert it with ::bigint"),
            },
            Column::Time | Column::OccurredAt => match kind {
                &Type::TIMESTAMP | &Type::DATE => {
                    format!("({value}::timestamp {})", in_zone(time_zone))
                }
                _ if *kind == Type::TIMESTAMPTZ => value,
                _ if is_text(kind) => format!("{value}::text"),
                _ => return refuse("a time", "to_timestamp converts seconds since 1970"),
            },
            Column::Data | Column::Metadata => match kind {
                &Type::BYTEA | &Type::JSON | &Type::JSONB => value,
                _ if is_text(kind) => format!("{value}::text"),
                _ => format!("to_json({value})"),
            },
            // Only an id is as good in hexadecimal.
            _ if column != Column::Id && [Type::BYTEA, Type::BYTEA_ARRAY].contains(kind) => {
                return refuse(
                    "a text",
                    "convert it with convert_from(…, 'UTF8') or encode(…, 'hex')",
                );
            }
            Column::Tags if matches!(kind.kind(), TypeKind::Array(_)) => format!("{value}::text[]"),
            Column::Tags if is_json => {
                format!("ARRAY(SELECT jsonb_array_elements_text(nullif({value}::jsonb, 'null')))")
            }
            Column::Tags => format!("ARRAY[{value}::text]"),
            Column::Id if *kind == Type::UUID => value,
            // The text of a JSON string has quotes.
            _ if is_json => format!("({value} #>> '{{}}')"),
            _ => format!("{value}::text"),
        })
    }
}

pub fn is_utc(time_zone: &str) -> bool {
    ["UTC", "GMT"].contains(&time_zone.trim_start_matches("Etc/"))
}

/// Without the colon, PostgreSQL would take a zone such as CET for the abbreviation, which has no summer time.
fn in_zone(time_zone: &str) -> String {
    if is_utc(time_zone) {
        return "AT TIME ZONE 'UTC'".to_owned();
    }
    format!("AT TIME ZONE E':{}'", escape(time_zone))
}

/// For a constant of the form `E'…'`.
pub fn escape(text: &str) -> String {
    text.replace('\\', "\\\\").replace('\'', "''")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[track_caller]
    fn check_refused(columns: &[(&str, Type)], expect: &str) {
        let required = [("stream", Type::TEXT), ("event_type", Type::TEXT)];
        let described =
            required.iter().chain(columns).map(|(name, kind)| ((*name).to_owned(), kind.clone()));
        let wrapped = Columns::check(described.collect()).and_then(|it| it.wrap("", "UTC"));
        assert_eq!(wrapped.unwrap_err().message, expect);
    }

    #[test]
    fn names_are_in_the_order_of_columns() {
        assert!(NAMES.iter().enumerate().all(|(index, (column, _))| *column as usize == index));
    }

    #[test]
    fn unknown_types_are_refused() {
        for (name, kind, expect) in [
            ("data", Type::OID, "oid, which a move does not know"),
            ("metadata", Type::OID_ARRAY, "oid, which a move does not know"),
            ("actor_id", Type::MONEY, "money, which a move does not know"),
            ("tags", Type::BYTEA, "bytea, must be a text"),
        ] {
            let message = format!("the column `{name}` has the type {expect}");
            check_refused(&[("position", Type::INT8), (name, kind)], &message);
        }
    }

    #[test]
    fn wrong_columns_are_named() {
        check_refused(&[("postion", Type::INT8)], "the query has the unknown column `postion`");
        check_refused(&[("type", Type::TEXT)], "the query has the column `type` twice");
        check_refused(&[("id", Type::UUID)], "the query has no column that orders its rows");
        check_refused(
            &[("version", Type::INT4), ("time", Type::INT8)],
            "the column `time` has the type int8, must be a time",
        );
    }
}
