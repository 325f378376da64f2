//! The rows of a query, in the order of their positions.

use futures::stream::LocalBoxStream;
use futures::{StreamExt as _, TryStreamExt as _};
use reckon_api::v1;
use reckon_import::comparison::{Compared, Recorded};
use reckon_import::ids::id_before_replacement;
use reckon_import::limits::OVERTAKING_POSITIONS_MAX;
use reckon_import::{Place, Row};
use tokio_postgres::types::Type;

use super::columns::{Column, Columns, is_utc};
use super::convert::{Converter, Unreadable, Values};
use super::error::{Kind, MoveError};
use super::options::ImportOptions;
use super::output::print_notice;
use super::presets::Selection;
use super::session::{Parameters, Session};
use super::writers::wait_for_writers;
use crate::limits::SAMPLED_ROWS;

/// Rows, of which single ones may be no events.
pub type Records<'a> = LocalBoxStream<'a, Result<Result<Row, Unreadable>, MoveError>>;

#[derive(Debug)]
pub struct Table {
    pub session: Session,
    /// Selects all columns of all rows. A condition and an order can follow.
    select: String,
    converter: Converter,
    /// The tables and sequences that writers lock.
    relations: Vec<u32>,
}

impl Table {
    pub async fn open(
        session: Session,
        selection: &Selection,
        options: &ImportOptions,
    ) -> Result<Self, MoveError> {
        let (columns, relations) = session.describe(&selection.query).await?;
        let columns = Columns::check(columns)?;
        let time_zone = choose_time_zone(&session, &columns, options).await?;
        let select =
            format!("SELECT * FROM ({}) event", columns.wrap(&selection.query, &time_zone)?);
        let stream_prefix = selection.stream_prefix.clone();
        let converter = Converter { columns, stream_prefix, first_version: None };
        let mut table = Self { session, select, converter, relations };
        table.refuse_large_objects().await?;
        let given = options.first_version.or(selection.first_version);
        if !table.has(Column::Version) && options.first_version.is_some() {
            return Err(Kind::Usage.with("--first-version needs a query with the column `version`"));
        }
        if table.has(Column::Version) && !options.renumber {
            table.converter.first_version = match given {
                Some(first) => Some(first),
                None => table.find_first_version().await?,
            };
        }
        Ok(table)
    }

    pub fn has(&self, column: Column) -> bool {
        self.converter.columns.has(column)
    }

    /// The version in the table that becomes version 0. `None`: the store assigns the versions, or no row exists.
    pub const fn first_version(&self) -> Option<i64> {
        self.converter.first_version
    }

    /// The highest position that is committed. A null position is an error, and sorts first.
    pub async fn last_position(&self) -> Result<Option<i64>, MoveError> {
        let found = self.first_record("ORDER BY position DESC").await?;
        found.map(|record| self.position_of(&record)).transpose()
    }

    /// The first time in the table, in microseconds since 1970 UTC.
    pub async fn first_time(&self) -> Result<Option<i64>, MoveError> {
        if !self.has(Column::Time) {
            return Ok(None);
        }
        let found = self.first_record("WHERE \"time\" IS NOT NULL ORDER BY position").await?;
        // The import reports an invalid time when it reaches its row.
        Ok(found
            .and_then(|record| Values { record: &record, position: 0 }.time(Column::Time).ok()?))
    }

    /// The first position whose version is below that of the row before it in its stream. Sorts the whole table.
    pub async fn find_contradicted_version(&self) -> Result<Option<i64>, MoveError> {
        if !self.has(Column::Version) || !self.has(Column::Position) {
            return Ok(None);
        }
        let statement = format!(
            "SELECT min(position)::int8 FROM (SELECT position, \
                version < lag(version) OVER (PARTITION BY stream ORDER BY position) AS is_lower FROM ({}) source \
            ) compared WHERE is_lower",
            self.select
        );
        Ok(self.session.query(&statement, &[]).await?.remove(0).try_get(0)?)
    }

    pub async fn wait_for_writers(&self) -> Result<(), MoveError> {
        Ok(wait_for_writers(&self.session, &self.relations).await?)
    }

    pub async fn read_all(&self) -> Result<Records<'_>, MoveError> {
        self.read("ORDER BY position", &[]).await
    }

    /// Reads the rows within the [bounds of a cursor](super::cursor::Cursor::bounds), up to the position `last`.
    pub async fn read_within(&self, bounds: &[i64], last: i64) -> Result<Records<'_>, MoveError> {
        // The planner expects few rows for `= 1`, and would sort the table instead of using its index.
        let clauses = "WHERE position BETWEEN $1 AND $2 AND width_bucket(position::int8, $3) % 2 <> 0 ORDER BY position";
        let values = [
            (&bounds[0] as _, Type::INT8),
            (&last as _, Type::INT8),
            (&bounds as _, Type::INT8_ARRAY),
        ];
        self.read(clauses, &values).await
    }

    /// The position of the row from which a stored event was copied.
    pub async fn find_position(&self, stored: &v1::Event) -> Result<Option<i64>, MoveError> {
        let first = self.converter.first_version;
        let version = first.map(|first| first.saturating_add(stored.version.cast_signed()));
        let mut records = self.read_stream(&stored.stream_id, version).await?;
        let mut found = None;
        while let Some(record) = records.try_next().await? {
            if let Ok(Row { event, place: Place::Position(position), .. }) = record
                && event.event_id == id_before_replacement(stored)
            {
                found.get_or_insert(position);
            }
        }
        Ok(found)
    }

    /// The row near `row` with the lowest version of its stream, from `first` on and below its own. `session` is a second
    /// connection, because the table's own is reading.
    pub async fn find_overtaken(
        &self,
        session: &Session,
        row: &Row,
        first: u64,
    ) -> Result<Option<Row>, MoveError> {
        let (Place::Position(position), Some(shift)) = (row.place, self.first_version()) else {
            return Ok(None);
        };
        let statement = format!(
            "{} WHERE stream = $1 AND version >= $2 AND version < $3 AND position BETWEEN $4 AND $5 \
             ORDER BY version, position LIMIT 1",
            self.select
        );
        let bounds = [
            shift.saturating_add_unsigned(first),
            shift.saturating_add_unsigned(row.event.version),
            position.saturating_sub_unsigned(OVERTAKING_POSITIONS_MAX),
            position.saturating_add_unsigned(OVERTAKING_POSITIONS_MAX),
        ];
        let name = self.name_in_table(&row.event.stream_id);
        let mut values = vec![(&name as _, Type::TEXT)];
        values.extend(bounds.iter().map(|bound| (bound as _, Type::INT8)));
        let Some(record) = session.query(&statement, &values).await?.pop() else { return Ok(None) };
        Ok(Some(self.converter.convert(&record, self.position_of(&record)?)?))
    }

    fn name_in_table<'a>(&self, stream_id: &'a str) -> &'a str {
        stream_id.strip_prefix(&self.converter.stream_prefix).unwrap_or(stream_id)
    }

    async fn read_stream(
        &self,
        stream_id: &str,
        version: Option<i64>,
    ) -> Result<Records<'_>, MoveError> {
        let name = self.name_in_table(stream_id);
        let name = (&name as _, Type::TEXT);
        match &version {
            Some(version) => {
                let values = [name, (version as _, Type::INT8)];
                self.read("WHERE stream = $1 AND version = $2 ORDER BY position", &values).await
            }
            None if self.first_version().is_some() => {
                self.read("WHERE stream = $1 ORDER BY version, position", &[name]).await
            }
            None => self.read("WHERE stream = $1 ORDER BY position", &[name]).await,
        }
    }

    async fn read(&self, clauses: &str, values: Parameters<'_>) -> Result<Records<'_>, MoveError> {
        let statement = format!("{} {clauses}", self.select);
        let mut previous = None;
        let convert = move |record: Result<tokio_postgres::Row, tokio_postgres::Error>| {
            let record = record?;
            let position = self.position_of(&record)?;
            if previous.replace(position) == Some(position) {
                return Err(self.refuse_tie(&record, position));
            }
            Ok(self.converter.convert(&record, position))
        };
        Ok(self.session.stream(&statement, values).await?.map(convert).boxed_local())
    }

    fn position_of(&self, record: &tokio_postgres::Row) -> Result<i64, MoveError> {
        let position = Values { record, position: 0 }.number(Column::Position)?;
        position.ok_or_else(|| {
            let column = self.converter.columns.ordering().name();
            Kind::Refused
                .with(format!("a row has no {column}: the column is null, but orders the rows"))
        })
    }

    fn refuse_tie(&self, record: &tokio_postgres::Row, position: i64) -> MoveError {
        let column = self.converter.columns.ordering();
        if column == Column::Position {
            return Kind::Refused.with(format!("two rows have the position {position}")).hint(
                "a position must be unique; check the joins of the query, or move each tenant by itself",
            );
        }
        let stream = record.try_get::<_, &str>(Column::Stream as usize).unwrap_or_default();
        Kind::Refused
            .with(format!("two rows of stream `{stream:.200}` have the same {}, so their order is unknown", column.name()))
            .hint("give the order as `row_number() OVER (ORDER BY …) AS position`, by columns that are unique together")
    }

    async fn first_record(&self, clauses: &str) -> Result<Option<tokio_postgres::Row>, MoveError> {
        Ok(self.session.query(&format!("{} {clauses} LIMIT 1", self.select), &[]).await?.pop())
    }

    /// Refuses a column whose first values are the numbers of large objects, although its type does not say so.
    async fn refuse_large_objects(&self) -> Result<(), MoveError> {
        for name in self.converter.columns.possible_references().map(Column::name) {
            let statement = format!(
                "SELECT 1 FROM (SELECT {name}::text AS value FROM ({}) source LIMIT {SAMPLED_ROWS}) sample \
                 HAVING count(value) > 0 AND count(value) = count((SELECT oid FROM pg_largeobject_metadata \
                    WHERE oid = CASE WHEN value ~ '^[0-9]{{1,10}}$' THEN least(value::int8, 4294967295)::oid END))",
                self.select
            );
            if !self.session.query(&statement, &[]).await?.is_empty() {
                return Err(Kind::Usage
                    .with(format!("the column `{name}` has only the numbers of large objects"))
                    .hint(format!("select `lo_get(…::oid) AS {name}` for their content, or to_json(…) for the numbers")));
            }
        }
        Ok(())
    }

    /// The lowest version of the first rows. The very first one may have overtaken another.
    async fn find_first_version(&self) -> Result<Option<i64>, MoveError> {
        let statement = format!(
            "SELECT min(version)::int8 FROM ({} ORDER BY position LIMIT {OVERTAKING_POSITIONS_MAX}) first \
             HAVING count(*) > 0",
            self.select
        );
        let Some(record) = self.session.query(&statement, &[]).await?.pop() else {
            return Ok(None);
        };
        match record.try_get::<_, Option<i64>>(0)? {
            Some(first @ (0 | 1)) => Ok(Some(first)),
            other => {
                let version = other.map_or_else(|| "null".to_owned(), |it| it.to_string());
                Err(Kind::Usage
                    .with(format!("the lowest version of the first rows is {version}, but streams usually begin at 0 or 1"))
                    .hint("--first-version names the number at which they begin, and --renumber ignores the versions"))
            }
        }
    }
}

impl Compared for Table {
    type Error = MoveError;

    async fn rows(
        &self,
        stream_id: Option<&str>,
    ) -> Result<LocalBoxStream<'_, Result<Row, MoveError>>, MoveError> {
        let records = match stream_id {
            Some(stream_id) => self.read_stream(stream_id, None).await?,
            None => self.read_all().await?,
        };
        Ok(records.map(|record| Ok(record??)).boxed_local())
    }

    fn stream_prefix(&self) -> &str {
        &self.converter.stream_prefix
    }

    fn records(&self) -> Recorded {
        Recorded {
            versions: self.first_version().is_some(),
            times: self.has(Column::Time),
            occurrences: self.has(Column::OccurredAt),
            schema_versions: self.has(Column::SchemaVersion),
        }
    }
}

impl From<Unreadable> for MoveError {
    fn from(unreadable: Unreadable) -> Self {
        Kind::Refused.with(unreadable.to_string()).hint(if unreadable.column == Column::Version {
            "--first-version names the number at which all streams begin, and --renumber ignores the versions"
        } else {
            "correct the row or the query; --dry-run counts such rows"
        })
    }
}

async fn choose_time_zone(
    session: &Session,
    columns: &Columns,
    options: &ImportOptions,
) -> Result<String, MoveError> {
    let Some(column) = columns.local_times().next().map(Column::name) else {
        return match options.time_zone {
            Some(_) => {
                Err(Kind::Usage
                    .with("--time-zone has no effect: all times of the query have a zone"))
            }
            None => Ok(String::new()),
        };
    };
    let Some(zone) = options.time_zone.clone() else {
        let zone = session.default_time_zone().await?;
        if !is_utc(&zone) {
            return Err(Kind::Usage
                .with(format!("the column `{column}` has times without a zone, and the server's zone is {zone}"))
                .hint(format!("name the zone in which they were written: `--time-zone UTC` or `--time-zone {zone}`")));
        }
        print_notice(&format!(
            "the column `{column}` has times without a zone, which are read as UTC; --time-zone names another one"
        ));
        return Ok(zone);
    };
    // PostgreSQL would read an offset such as +02 with the sign of POSIX, which is the opposite of ISO's.
    let known = "SELECT 1 FROM pg_timezone_names WHERE lower(name) = lower($1)";
    if session.query(known, &[(&zone, Type::TEXT)]).await?.is_empty() {
        return Err(Kind::Usage.with(format!(
            "--time-zone is `{zone}`, must be a name such as UTC or Europe/Berlin"
        )));
    }
    Ok(zone)
}
