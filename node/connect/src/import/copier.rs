//! Copies a table in rounds. A round reads the rows up to a position below which no transaction can still commit.

use std::collections::BTreeSet;
use std::time::Instant;

use futures::StreamExt as _;
use reckon_api::{Client, client};
use reckon_import::comparison::Compared as _;
use reckon_import::limits::{REQUEST_BYTES, REQUEST_EVENTS_MAX};
use reckon_import::{Finding, Loader, Mended, Place, Row, Stop, gap_start};

use super::cursor::Cursor;
use super::error::MoveError;
use super::options::ImportOptions;
use super::output::{ProgressLine, print_notice};
use super::overtaken::restore_order;
use super::resume::Tail;
use super::session::Session;
use super::table::{Records, Table};
use super::witness::Witness;
use crate::limits::ROUND_DELAY;

#[derive(Debug)]
pub struct Copier<'a> {
    client: &'a Client,
    options: &'a ImportOptions,
    pub loader: Loader<'a>,
    /// A second connection, opened for the first gap in a stream.
    lookups: Option<Session>,
    /// The overtaken rows that it has found. They are stored before the cursor reaches them.
    looked_up: BTreeSet<Place>,
    witness: Witness,
    from_position: Option<i64>,
    /// `None`: the store must be asked where the import continues.
    state: Option<(Cursor, Tail)>,
    progress: ProgressLine,
    started: Instant,
}

/// The rows for one request.
#[derive(Debug, Default)]
struct Batch {
    rows: Vec<Row>,
    /// Also those of the rows that the store has already.
    positions: Vec<i64>,
    /// It comes after the rows, which are still stored.
    failure: Option<MoveError>,
}

impl<'a> Copier<'a> {
    pub fn new(client: &'a Client, options: &'a ImportOptions) -> Self {
        Self {
            client,
            options,
            loader: Loader::new(client, options.rules(), print_notice),
            lookups: None,
            looked_up: BTreeSet::new(),
            witness: Witness::default(),
            from_position: options.from_position,
            state: None,
            progress: ProgressLine::start(),
            started: Instant::now(),
        }
    }

    /// Copies the rows that are committed now. Returns the highest position. After an error, the next round asks the
    /// store what it has.
    pub async fn copy_round(&mut self, table: &Table) -> Result<Option<i64>, MoveError> {
        let settle = tokio::time::sleep(ROUND_DELAY);
        let last = table.last_position().await?;
        let (mut cursor, mut tail) = match self.state.take() {
            Some(state) => state,
            None => self.resume(table).await?,
        };
        settle.await;
        table.wait_for_writers().await?;
        self.witness.renew(self.client, table.stream_prefix()).await?;
        if let Some(last) = last {
            let mut records = table.read_within(&cursor.bounds(), last).await?;
            let mut batch = Batch::read(&mut records, &cursor, &mut tail).await;
            while !batch.positions.is_empty() && batch.failure.is_none() {
                let reading = Batch::read(&mut records, &cursor, &mut tail);
                let (stored, next) = futures::join!(self.store(table, &mut batch.rows), reading);
                stored?;
                if self.witness.is_empty() {
                    self.witness.renew(self.client, table.stream_prefix()).await?;
                }
                self.record(&batch, &mut cursor, last);
                batch = next;
            }
            self.store(table, &mut batch.rows).await?;
            batch.failure.map_or(Ok(()), Err)?;
            self.witness.renew(self.client, table.stream_prefix()).await?;
            self.from_position = None;
        }
        self.state = Some((cursor, Tail::default()));
        Ok(last)
    }

    /// Stores each [overtaken](super::overtaken) row first, also one of a later batch.
    async fn store(&mut self, table: &Table, rows: &mut Vec<Row>) -> Result<(), MoveError> {
        rows.retain(|row| !self.looked_up.remove(&row.place));
        restore_order(rows);
        let mut find_overtaken = async |row: &Row, error: &client::Error| {
            let Some(first) = gap_start(error, &row.event) else { return Ok(None) };
            let session = match self.lookups.take() {
                Some(session) => session,
                None => Session::connect(self.options).await?,
            };
            let found = table.find_overtaken(&session, row, first).await?;
            self.lookups = Some(session);
            self.looked_up.extend(found.iter().map(|row| row.place));
            Ok::<_, MoveError>(found)
        };
        let stored = self.loader.store_with(rows, async |(row, error)| {
            let found = find_overtaken(row, error).await.map_err(|it| Stop::Source(it.into()))?;
            Ok(found.map(|mut earlier| {
                earlier.findings.push(Finding::OvertakenVersion);
                Mended::After(Box::new(earlier))
            }))
        });
        Ok(stored.await?)
    }

    async fn resume(&mut self, table: &Table) -> Result<(Cursor, Tail), MoveError> {
        self.looked_up.clear();
        let tail = Tail::read(self.client, table).await?;
        if let Some((position, epoch_us)) = tail.last {
            print_notice(&format!("continuing after position {position}"));
            self.loader.continue_after(epoch_us);
        } else if let Some(time_us) = table.first_time().await? {
            self.loader.begin_at(time_us);
        }
        let start = tail.start.unwrap_or(i64::MIN).min(self.from_position.unwrap_or(i64::MAX));
        Ok((Cursor::starting_at(start), tail))
    }

    fn record(&mut self, batch: &Batch, cursor: &mut Cursor, last: i64) {
        batch.positions.iter().for_each(|position| cursor.record(*position));
        let report = &self.loader.report;
        self.progress.show(|| {
            let position = batch.positions.last().copied().unwrap_or(last);
            let rate = report.imported / self.started.elapsed().as_secs().max(1);
            format!(
                "position {position} of {last}, {} imported, {rate} per second",
                report.imported
            )
        });
    }
}

/// `bytes` counts the payloads of the rows.
pub const fn is_batch_full(rows: usize, bytes: usize) -> bool {
    rows >= REQUEST_EVENTS_MAX || bytes >= REQUEST_BYTES * 9 / 10
}

impl Batch {
    async fn read(records: &mut Records<'_>, cursor: &Cursor, tail: &mut Tail) -> Self {
        let mut batch = Self::default();
        let mut bytes = 0;
        while !is_batch_full(batch.positions.len(), bytes) {
            let Some(record) = records.next().await else { break };
            let mut row = match record.and_then(|record| Ok(record?)) {
                Ok(row) => row,
                Err(failure) => return Self { failure: Some(failure), ..batch },
            };
            let Place::Position(position) = row.place else { unreachable!("a row of a table") };
            batch.positions.push(position);
            if tail.take(&row) {
                continue;
            }
            if cursor.has_passed(position) || tail.has_passed(position) {
                row.findings.push(Finding::LateCommit);
            }
            bytes += row.payload_bytes();
            batch.rows.push(row);
        }
        batch
    }
}
