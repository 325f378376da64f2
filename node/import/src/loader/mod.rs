//! Stores rows in their order, each exactly once. The first row that the store refuses ends an import, unless the rules
//! permit a change that makes it storable. All rows before it are stored.

mod error;
mod gaps;
mod mend;
mod passed_streams;
mod report;

use reckon_api::client::Error;
use reckon_api::{Client, Reason, canonical_id, v1};

pub use self::error::{ImportError, SORT_HINT, Stop};
pub use self::gaps::{GAP_TYPE, fill_gap, gap_start};
pub use self::mend::PLACEHOLDER_TYPE;
use self::passed_streams::PassedStreams;
pub use self::report::Report;
use crate::findings::Finding;
use crate::limits::{REQUEST_BYTES, REQUEST_EVENTS_MAX};
use crate::row::{Row, RowTime};
use crate::timeline::{Timeline, now};

/// What an import keeps, and what it may change.
#[derive(Debug, Clone, Copy, Default)]
#[allow(clippy::struct_excessive_bools, reason = "each is a flag of the command line")]
pub struct Rules {
    pub versions: Versions,
    /// Versions that the source lacks are stored as removed or erased events.
    pub fill_gaps: bool,
    pub replace_reused_ids: bool,
    pub skip_unstorable: bool,
    /// Events that were encrypted may be stored plain.
    pub allow_plain: bool,
    /// An event may be recorded at another time than its own, beyond what concurrent writers explain.
    pub redate: bool,
    /// Events that the store has removed are stored again.
    pub accept_incomplete: bool,
    /// A new event may be appended behind later ones of its stream.
    pub accept_out_of_order: bool,
    /// Each [anonymous](Row::is_anonymous) row that equals a stored event counts as stored.
    pub accept_equal_rows: bool,
}

impl Rules {
    pub(crate) fn refuses_redating(self) -> bool {
        self.versions != Versions::Assigned && !self.redate
    }
}

/// How an import treats versions and times.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Versions {
    /// The store assigns both. The old time becomes `occurred_at_us`.
    #[default]
    Assigned,
    /// Both are kept. A stream that begins above version 0 counts as truncated.
    Preserved,
    /// Both are kept, and each stream must begin at version 0.
    Whole,
}

/// What a change of a refused row has achieved.
#[derive(Debug, Clone, PartialEq)]
pub enum Mended {
    /// The row is sent again.
    Retry,
    /// The row is sent again after this one, which is an earlier version of its stream.
    After(Box<Row>),
    /// The store already reflects the row.
    AlreadyStored,
    /// The row is dealt with, and counted.
    Done,
}

/// One run of an import.
#[derive(Debug)]
pub struct Loader<'a> {
    client: &'a Client,
    rules: Rules,
    timeline: Timeline,
    passed: PassedStreams,
    /// Tells the user about a single event or stream.
    notify: fn(&str),
    pub report: Report,
}

impl<'a> Loader<'a> {
    pub fn new(client: &'a Client, rules: Rules, notify: fn(&str)) -> Self {
        Self {
            client,
            rules,
            timeline: Timeline::new(),
            passed: PassedStreams::default(),
            notify,
            report: Report::default(),
        }
    }

    /// Sets the first time that the source has, for rows before it that have none.
    pub fn begin_at(&mut self, time_us: i64) {
        self.timeline.begin_at(time_us);
    }

    /// Continues after the stored event with this time.
    pub fn continue_after(&mut self, epoch_us: u64) {
        self.timeline.continue_after(epoch_us);
    }

    pub async fn store(&mut self, rows: &mut [Row]) -> Result<(), ImportError> {
        self.store_with(rows, async |_| Ok(None)).await
    }

    /// Stores a row without comparing it with removed events.
    pub async fn store_as_new(&mut self, row: &mut Row) -> Result<(), ImportError> {
        let before = std::mem::replace(&mut self.rules.accept_incomplete, true);
        let stored = self.store(std::slice::from_mut(row)).await;
        self.rules.accept_incomplete = before;
        stored
    }

    /// Like [`Self::store`], but the source first gets each row that the store refuses.
    pub async fn store_with(
        &mut self,
        mut rows: &mut [Row],
        mut mend_in_source: impl AsyncFnMut((&mut Row, &Error)) -> Result<Option<Mended>, Stop>,
    ) -> Result<(), ImportError> {
        let mut count_max = REQUEST_EVENTS_MAX;
        while !rows.is_empty() {
            let count = match self.count_fitting(rows, count_max) {
                Ok(count) => count,
                Err(stop) => {
                    Box::pin(self.skip_copy_or_stop(&rows[0], stop)).await?;
                    rows = &mut rows[1..];
                    continue;
                }
            };
            let done = match self.send(&rows[..count], self.rules.versions).await {
                Ok(()) => {
                    count_max = REQUEST_EVENTS_MAX.min(2 * count_max);
                    count
                }
                Err(error) if error.retryable() => return Err(ImportError::of(&rows[0], error)),
                Err(error) if self.depends_on_other_rows(&error) => {
                    let index = find_refused(&error, &rows[..count]).unwrap_or_default();
                    Box::pin(self.store(&mut rows[..index])).await?;
                    return Err(ImportError::of(&rows[index], error));
                }
                // Smaller requests find the row, also if the refusal does not name it.
                Err(error) if count > 1 => {
                    count_max = find_refused(&error, &rows[..count]).unwrap_or(count / 2).max(1);
                    0
                }
                Err(error) => {
                    let row = &mut rows[0];
                    let mended = match mend_in_source((row, &error)).await {
                        Ok(Some(mended)) => Ok(mended),
                        Ok(None) => Box::pin(self.mend(row, error)).await,
                        Err(stop) => Err(stop),
                    };
                    match mended.map_err(|stop| ImportError::of(row, stop))? {
                        Mended::Retry => 0,
                        Mended::After(mut earlier) => {
                            Box::pin(self.store(std::slice::from_mut(&mut earlier))).await?;
                            0
                        }
                        Mended::AlreadyStored => {
                            self.report.skipped += 1;
                            1
                        }
                        Mended::Done => 1,
                    }
                }
            };
            rows = &mut rows[done..];
        }
        Ok(())
    }

    /// Whether a smaller request could pass, because it would lack the rows that show another order.
    fn depends_on_other_rows(&self, refusal: &Error) -> bool {
        let may_be_removed = refusal.reason() == Some(Reason::EventsMissing);
        refusal.value("later_event_id").is_some()
            || refusal.value("repetition").is_some()
            || (may_be_removed && self.rules.versions == Versions::Assigned)
    }

    /// The number of rows for the next request. It ends before a row whose time must not be changed.
    fn count_fitting(&self, rows: &[Row], count_max: usize) -> Result<usize, Stop> {
        let mut timeline = self.timeline;
        let mut bytes = 0;
        for (index, row) in rows.iter().take(count_max).enumerate() {
            bytes += row.payload_bytes();
            match self.check_time(&mut timeline, row) {
                Err(stop) if index == 0 => return Err(stop),
                Err(_) => return Ok(index),
                Ok(()) if bytes > REQUEST_BYTES && index > 0 => return Ok(index),
                Ok(()) => {}
            }
        }
        Ok(rows.len().min(count_max))
    }

    fn check_time(&self, timeline: &mut Timeline, row: &Row) -> Result<(), Stop> {
        if self.rules.versions == Versions::Assigned {
            return Ok(());
        }
        if !self.rules.skip_unstorable && Timeline::is_future(row.time, now()) {
            return Err(Stop::FutureTime);
        }
        if self.rules.refuses_redating() {
            if row.findings.contains(&Finding::GuessedTime) {
                return Err(Stop::GuessedTime);
            }
            if timeline.is_unsorted(row) {
                return Err(Stop::UnsortedTime);
            }
            timeline.pass(row);
        }
        Ok(())
    }

    /// The time of a row does not matter if an earlier run has stored it.
    async fn skip_copy_or_stop(&mut self, row: &Row, stop: Stop) -> Result<(), ImportError> {
        if !self.has_copy(row).await.map_err(|error| ImportError::of(row, error))? {
            return Err(ImportError::of(row, stop));
        }
        self.report.skipped += 1;
        Ok(())
    }

    /// A repeated or extended source has its stored rows at the beginning.
    fn choose_repetition(&self, rows: &[Row]) -> v1::Repetition {
        if self.rules.accept_equal_rows || !rows.iter().all(|row| row.is_anonymous) {
            v1::Repetition::Unspecified
        } else if self.report.imported == 0 {
            v1::Repetition::Beginning
        } else {
            v1::Repetition::Whole
        }
    }

    /// Sends one request, and counts its rows if the store accepts it.
    async fn send(&mut self, rows: &[Row], versions: Versions) -> Result<(), Error> {
        let mut timeline = self.timeline;
        let now = now();
        let mut findings: Vec<(Finding, usize)> = Vec::new();
        let mut events = Vec::with_capacity(rows.len());
        for (index, row) in rows.iter().enumerate() {
            let mut event = row.event.clone();
            if versions != Versions::Assigned {
                findings.extend(timeline.date(&mut event, row.time, now).map(|it| (it, index)));
            } else if let RowTime::At(time_us) = row.time {
                event.epoch_us = time_us.max(0).cast_unsigned();
                event.occurred_at_us = event.occurred_at_us.or((time_us != 0).then_some(time_us));
            }
            findings.extend(row.findings.iter().map(|finding| (*finding, index)));
            events.push(event);
        }
        let repetition = self.choose_repetition(rows);
        let has_all_versions = || rows.iter().all(|row| row.version().is_some());
        let request = v1::ImportRequest {
            events,
            preserve: versions != Versions::Assigned,
            allow_plain: self.rules.allow_plain,
            whole_streams: versions == Versions::Whole
                || (versions == Versions::Preserved && !has_all_versions()),
            preceding_event_ids: self.passed.preceding(rows),
            overtaken_versions: self.passed.overtaken(rows),
            follows_stored_events: self.report.skipped > 0,
            repetition: repetition.into(),
            accept_incomplete: self.rules.accept_incomplete,
            accept_out_of_order: self.rules.accept_out_of_order,
        };
        let (answer, was_repeated) = self.client.import_noting_retries(request).await?;
        // Only this side knows that the request was no retry.
        if repetition == v1::Repetition::Whole && answer.skipped > answer.removed && !was_repeated {
            return Err(Error::of_equal_events());
        }
        self.timeline = timeline;
        // A store accepts no preserved event after a removal, so a move needs no memory for its streams.
        if versions == Versions::Assigned {
            self.passed.add(rows, &answer);
        }
        for (finding, index) in findings {
            self.report.findings.add(finding, rows[index].place);
        }
        self.report.count(&answer, rows, was_repeated);
        Ok(())
    }
}

/// The index of the row that a refusal names, by its field or by its event id.
fn find_refused(error: &Error, rows: &[Row]) -> Option<usize> {
    let index = error
        .value("field")
        .and_then(|field| field.strip_prefix("events[")?.split_once(']')?.0.parse().ok());
    let index = index.or_else(|| {
        let event_id = error.value("event_id")?;
        rows.iter().position(|row| canonical_id(&row.event.event_id) == event_id)
    });
    index.filter(|index| *index < rows.len())
}
