//! `reckon-connect import`: moves the events of a table in PostgreSQL into a store.

mod columns;
mod convert;
mod copier;
mod cursor;
mod error;
mod known_types;
mod options;
mod output;
mod overtaken;
mod presets;
mod resume;
mod session;
mod table;
mod witness;
mod writers;

use std::process::ExitCode;
use std::time::Instant;

use futures::TryStreamExt as _;
use reckon_api::Client;
use reckon_import::comparison::{Comparison, compare};
use reckon_import::limits::SAMPLE_EVENTS;
use reckon_import::printed::Printed;
use reckon_import::{Place, Report, Row, Survey, Surveyed, count};
use reckon_program::process::termination_signal;
use serde::Serialize;

use self::columns::Column;
use self::copier::{Copier, is_batch_full};
use self::error::{Kind, MoveError};
pub use self::options::ImportOptions;
use self::options::{Format, Step};
use self::output::{ProgressLine, print_error, print_json, print_notice, print_result};
use self::overtaken::restore_order;
use self::presets::Selection;
use self::session::Session;
use self::table::Table;
use crate::limits::{CAUGHT_UP_ROUND_MAX, MOVE_RETRY_PAUSE, ROUND_DELAY};
use crate::options::StoreOptions;

pub(crate) async fn run(options: &ImportOptions, store: &StoreOptions) -> ExitCode {
    match Box::pin(run_step(options, store)).await {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            print_error(&error);
            ExitCode::from(error.kind as u8)
        }
    }
}

/// The result of a run that uses a store.
#[derive(Serialize)]
struct Summary<'a> {
    #[serde(flatten)]
    report: Option<&'a Report>,
    #[serde(skip_serializing_if = "Option::is_none")]
    comparison: Option<&'a Comparison>,
}

/// One run.
struct Move<'a> {
    options: &'a ImportOptions,
    client: &'a Client,
    copier: Copier<'a>,
    comparison: Option<Comparison>,
}

async fn run_step(options: &ImportOptions, store: &StoreOptions) -> Result<(), MoveError> {
    let client = store.client()?;
    let terminated = termination_signal().expect("the runtime handles signals");
    let mut run =
        Move { options, client: &client, copier: Copier::new(&client, options), comparison: None };
    let ended = tokio::select! {
        ended = Box::pin(run.execute()) => ended,
        () = terminated => match options.step() {
            Step::Follow => Ok(()),
            _ => Err(Kind::Refused.with("a signal has ended the run").hint("the same command continues")),
        },
    };
    run.print_summary(ended.is_ok());
    ended
}

impl Move<'_> {
    async fn execute(&mut self) -> Result<(), MoveError> {
        let (selection, table) = self.open().await?;
        selection.print_remarks(&table.session).await?;
        if let Some(first) = table.first_version().filter(|first| *first != 0) {
            print_notice(&format!(
                "streams count from {first} in the table, and from 0 in the store"
            ));
        }
        if self.options.renumber
            && let Some(position) = table.find_contradicted_version().await?
        {
            print_notice(&format!(
                "the row at position {position} has a lower version than the one before it in its stream; \
                 --renumber keeps the order of the positions, and not that of the versions"
            ));
        }
        if !table.has(Column::Time) {
            print_notice("the rows have no `time`, so the events get that of the move");
        }
        if !table.has(Column::Data) {
            print_notice("the rows have no `data`, so the events have none");
        }
        if self.options.step() != Step::DryRun {
            selection.check_movable(&table.session).await?;
        }
        match self.options.step() {
            Step::DryRun => {
                if self.options.preset.is_some() && selection.is_only_a_query() {
                    let lines: Vec<_> = selection.query.lines().map(str::trim).collect();
                    print_notice(&format!("the query of the preset is: {}", lines.join(" ")));
                }
                self.survey(&table).await?;
                selection.check_movable(&table.session).await
            }
            Step::Compare => self.compare(&table).await,
            Step::Follow => self.follow(table).await,
            Step::Finish => self.finish(&selection, &table).await,
            Step::Copy => {
                self.copier.copy_round(&table).await?;
                print_notice(
                    "after the writers have stopped, --finish copies the rest and compares every stream",
                );
                Ok(())
            }
        }
    }

    async fn open(&self) -> Result<(Selection, Table), MoveError> {
        let session = Session::connect(self.options).await?;
        let selection = Selection::choose(&session, self.options).await?;
        let table = Table::open(session, &selection, self.options).await?;
        Ok((selection, table))
    }

    async fn follow(&mut self, table: Table) -> Result<(), MoveError> {
        if !table.has(Column::Position) {
            return Err(Kind::Usage
                .with("--follow needs a query with the column `position`")
                .hint("without it, stop the writers and run with --finish"));
        }
        let mut table = Some(table);
        let mut has_caught_up = false;
        loop {
            match self.follow_round(&mut table).await {
                Ok(is_short) if is_short && !has_caught_up => {
                    has_caught_up = true;
                    print_notice(
                        "the store has caught up; stop the writers, press Ctrl-C, and run with --finish",
                    );
                }
                Ok(_) => {}
                Err(error) if error.kind == Kind::Unavailable => {
                    print_notice(&format!("{error}; trying again"));
                    has_caught_up = false;
                    tokio::time::sleep(MOVE_RETRY_PAUSE).await;
                }
                Err(error) => return Err(error),
            }
        }
    }

    /// Returns whether the round was short. `kept` is the connection for the next one.
    async fn follow_round(&mut self, kept: &mut Option<Table>) -> Result<bool, MoveError> {
        let started = Instant::now();
        let table = match kept.take() {
            Some(table) => table,
            None => self.open().await?.1,
        };
        // The first rows tell at which version streams begin.
        if table.has(Column::Version) && !self.options.renumber && table.first_version().is_none() {
            tokio::time::sleep(ROUND_DELAY).await;
            return Ok(true);
        }
        self.copier.copy_round(&table).await?;
        *kept = Some(table);
        Ok(started.elapsed() < CAUGHT_UP_ROUND_MAX)
    }

    async fn finish(&mut self, selection: &Selection, table: &Table) -> Result<(), MoveError> {
        if table.session.query("SELECT 1 WHERE pg_is_in_recovery()", &[]).await?.pop().is_some() {
            return Err(Kind::Usage
                .with("the server is a standby, which may lack the last rows")
                .hint("run --finish on the primary"));
        }
        let last = self.copier.copy_round(table).await?;
        let check_idle = async || {
            table.wait_for_writers().await?;
            if table.last_position().await? == last {
                return Ok(());
            }
            Err(Kind::Refused
                .with("the table has got further rows during this run")
                .hint("stop all writers, and run with --finish again"))
        };
        check_idle().await?;
        let compared = self.compare(table).await;
        check_idle().await?;
        compared?;
        selection.hand_over(&table.session, self.client, last).await
    }

    async fn compare(&mut self, table: &Table) -> Result<(), MoveError> {
        let mut progress = ProgressLine::start();
        let show = |events: u64| {
            if events.is_multiple_of(1_024) {
                progress.show(|| format!("{events} compared"));
            }
        };
        let comparison = self.comparison.insert(Box::pin(compare(self.client, table, show)).await?);
        if comparison.differing_streams > 0 {
            return Err(Kind::Refused.with("the store differs from the table").hint(
                "--from-position copies rows that the store lacks; after a change or deletion of copied rows, move \
                 again into an empty store; all runs need the same options",
            ));
        }
        if comparison.unstorable > 0 && !self.options.skip_unstorable {
            return Err(Kind::Refused
                .with(format!(
                    "the store lacks {}",
                    count(comparison.unstorable, "unstorable event")
                ))
                .hint("--skip-unstorable accepts that"));
        }
        if !comparison.has_same_order {
            print_notice(
                "the store has some events in another order than their positions: those that were committed late, or \
                 overtaken by a later version",
            );
        }
        if comparison.source_events == 0 {
            print_notice("the query selects no rows");
        }
        Ok(())
    }

    async fn survey(&self, table: &Table) -> Result<(), MoveError> {
        let no_space = |error| {
            Kind::Refused
                .with(format!("a temporary file cannot be written: {error}"))
                .hint("a dry run needs 48 bytes for each row in the folder TMPDIR")
        };
        let mut survey = Survey::new(self.options.rules());
        if let Some(time_us) = table.first_time().await? {
            survey.begin_at(time_us);
        }
        let mut progress = ProgressLine::start();
        let mut records = table.read_all().await?;
        let mut rows: u64 = 0;
        let mut unreadable_rows = 0;
        let mut batch = Vec::new();
        let mut bytes = 0;
        while let Some(record) = records.try_next().await? {
            match record {
                Ok(row) => {
                    bytes += row.payload_bytes();
                    batch.push(row);
                }
                Err(unreadable) => {
                    unreadable_rows += 1;
                    if unreadable_rows <= SAMPLE_EVENTS {
                        print_notice(&unreadable.to_string());
                    }
                    survey.add_unreadable(Place::Position(unreadable.position));
                }
            }
            if is_batch_full(batch.len(), bytes) {
                add_batch(&mut survey, &mut batch).map_err(no_space)?;
                bytes = 0;
            }
            rows += 1;
            if rows.is_multiple_of(1_024) {
                progress.show(|| format!("{rows} read"));
            }
        }
        add_batch(&mut survey, &mut batch).map_err(no_space)?;
        print_survey(self.options.output, &survey.finish().map_err(no_space)?)
    }

    fn print_summary(&self, has_succeeded: bool) {
        let report = &self.copier.loader.report;
        let has_copied = match self.options.step() {
            Step::DryRun | Step::Compare => false,
            _ => has_succeeded || report.imported > 0 || self.comparison.is_some(),
        };
        let summary =
            Summary { report: has_copied.then_some(report), comparison: self.comparison.as_ref() };
        report.notices().iter().for_each(|text| print_notice(text));
        let mut lines = Vec::new();
        lines.extend(summary.report.map(Report::text));
        if let Some(comparison) = summary.comparison {
            lines.extend(comparison.differences.iter().cloned());
            lines.push(comparison.text());
        }
        if !lines.is_empty() {
            print_result(self.options.output, &lines, &summary);
        }
    }
}

/// Takes the rows in the order in which a move stores them.
fn add_batch(survey: &mut Survey, rows: &mut Vec<Row>) -> std::io::Result<()> {
    restore_order(rows);
    rows.drain(..).try_for_each(|row| survey.add(row))
}

fn print_survey(format: Format, surveyed: &Surveyed) -> Result<(), MoveError> {
    if format == Format::Text {
        surveyed.samples.iter().for_each(|event| print_json(&Printed::from(event)));
    }
    print_result(format, &surveyed.lines(), surveyed);
    match surveyed.obstacles {
        0 => Ok(()),
        _ => {
            Err(Kind::Refused.with("an import with these options would stop at the first problem"))
        }
    }
}
