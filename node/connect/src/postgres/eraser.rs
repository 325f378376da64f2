//! Clears the rows of erased keys. It waits neither for a backlog nor for a stopped or slow writer.

use std::convert::Infallible;
use std::time::Duration;

use reckon_api::v1;
use tokio::time::{Instant, sleep, sleep_until};
use tokio_postgres::types::Type;

use super::database::Database;
use super::errors::{check_count, without_data};
use super::lock::Role;
use super::rebuild::Rebuilder;
use super::state::{RebuildPhase, SchemaState};
use super::statistics::AnalyzedTables;
use super::watchdog::Work;
use super::{Sink, clearing, statistics};
use crate::limits::{
    DATABASE_TIMEOUT, ERASURE_INTERVAL, ERASURE_RETRY_TIMEOUT, ERASURE_TIME_MAX, RETRY_PAUSE,
};
use crate::problem::{Cause, Problem};
use crate::status::Part;

pub struct Eraser<'a> {
    sink: &'a Sink<'a>,
    database: Option<Database>,
    /// The checkpoint in the table, and a later one without erasures in between.
    saved: String,
    listed: String,
    /// A checkpoint whose erasures count when the rebuild has repeated the change with this number.
    unconfirmed: Option<(String, i64)>,
    /// That of the last round.
    state: Option<SchemaState>,
}

impl<'a> Eraser<'a> {
    pub const fn new(sink: &'a Sink<'a>) -> Self {
        Self {
            sink,
            database: None,
            saved: String::new(),
            listed: String::new(),
            unconfirmed: None,
            state: None,
        }
    }

    pub async fn run(mut self) -> Infallible {
        let mut has_failed = false;
        loop {
            let started = Instant::now();
            let problem = self.catch_up().await.err();
            let is_repeated = std::mem::replace(&mut has_failed, problem.is_some());
            let is_lasting = is_repeated || started.elapsed() >= self.sink.options.slow_after();
            self.sink.status.set_problem(Part::Erasures, problem.filter(|_| is_lasting));
            let intervals = if self.database.is_some() { 1 } else { 2 };
            sleep_until(started + intervals * ERASURE_INTERVAL).await;
        }
    }

    /// Applies all erasures so far.
    async fn catch_up(&mut self) -> Result<(), Problem> {
        let database = match self.database.take() {
            Some(database) => database,
            None => self.sink.connect().await?,
        };
        self.state = None;
        while self.apply_page(&database).await? {}
        let mut failure = None;
        if !self.saved.is_empty() {
            failure =
                self.sink.watch(&database, Work::Poll, clearing::find_failure(&database)).await?;
            // In this order, a retry that ends in between shows as a failure or as outdated statistics.
            self.state =
                self.sink.watch(&database, Work::Poll, SchemaState::find(&database)).await?;
        }
        if self.state.as_ref().is_some_and(|it| it.has_new_refreshes) {
            self.sink.watch(&database, Work::Erasure, note_refreshes(&database)).await?;
        }
        self.database = Some(database);
        if self.state.take_if(|it| it.is_loaded_twice).is_some() {
            return Err(Cause::TablesMixed.with(format!(
                "a dump was loaded into the existing tables of the schema {}, so they can have duplicate, removed or \
                 erased rows; stop the sink, drop the schema, and load the dump again",
                self.sink.options.schema
            )));
        }
        if let Some(state) = &self.state {
            self.sink.supervise(state);
        }
        let Some(failure) = failure else {
            self.confirm();
            return Ok(());
        };
        self.sink.failed_erasure.notify_one();
        Err(Cause::ErasureIncomplete.with(match &*self.sink.retry_problem.borrow() {
            Some(problem) => format!("{failure}; the retry cannot run: {}", problem.message),
            None => failure,
        }))
    }

    /// Notes the erasures that the tables of a rebuild have too. With current statistics, tells the store of them.
    fn confirm(&mut self) {
        let Some(state) = &self.state else { return };
        match (state.phase, state.pending) {
            (RebuildPhase::Switched | RebuildPhase::Obsolete, _) => {}
            (RebuildPhase::None, _) | (_, None) => {
                self.unconfirmed = None;
                self.sink.cleared.replace(self.listed.clone());
            }
            (_, Some((first, last))) => {
                if let Some((checkpoint, _)) = self.unconfirmed.take_if(|(_, turn)| *turn < first) {
                    self.sink.cleared.replace(checkpoint);
                }
                self.unconfirmed.get_or_insert_with(|| (self.listed.clone(), last));
            }
        }
        if state.unanalyzed.is_none() {
            self.sink.status.confirm_erasures(self.sink.cleared.borrow().clone());
        }
    }

    /// Returns whether more is to be done.
    async fn apply_page(&mut self, database: &Database) -> Result<bool, Problem> {
        self.read_checkpoint(database).await?;
        if self.saved.is_empty() {
            return Ok(false);
        }
        let subscription = Some(self.sink.options.subscription.as_str().into());
        let request = v1::ListErasedKeysRequest { subscription, checkpoint: self.listed.clone() };
        let v1::ListErasedKeysResponse { key_ids, checkpoint, more } =
            self.sink.store.list_erased_keys(request).await?;
        // The very first checkpoint names no event, so after a restart it would not reveal a rolled-back volume.
        let names_event =
            |text| v1::ReaderCheckpoint::parse(text).is_some_and(|it| it.newest.is_some());
        if key_ids.is_empty() && (names_event(&self.saved) || !names_event(&checkpoint)) {
            self.listed = checkpoint;
            return Ok(more);
        }
        self.sink
            .watch(
                database,
                Work::Erasure,
                Box::pin(self.erase(database, &key_ids, &checkpoint, more)),
            )
            .await?;
        self.read_checkpoint(database).await?;
        Ok(more || self.saved != checkpoint)
    }

    /// `more`: further pages follow.
    async fn erase(
        &self,
        database: &Database,
        key_ids: &[String],
        checkpoint: &str,
        more: bool,
    ) -> Result<(), Problem> {
        while !database.try_begin(Role::Eraser).await? {
            if !more && clearing::clear_beside_writer(database, key_ids).await? {
                return Ok(());
            }
            self.sink.is_preempted.set(true);
            database.disconnect_writers().await?;
        }
        match self.commit_erasures(database, key_ids, checkpoint).await {
            Ok(()) => Ok(()),
            // The cause may be a trigger on another table of the sink.
            Err(Problem { cause, message }) => {
                database.roll_back().await?;
                let is_cleared = clearing::clear_beside_writer(database, key_ids).await? && !more;
                let rest = if is_cleared { "" } else { ", and rows may still have their data" };
                Err(cause.with(format!("erasures cannot be recorded{rest}: {message}")))
            }
        }
    }

    /// The caller has the lock. Does nothing if another sink has advanced the checkpoint.
    async fn commit_erasures(
        &self,
        database: &Database,
        key_ids: &[String],
        checkpoint: &str,
    ) -> Result<(), Problem> {
        let Database { client, schema, .. } = database;
        let is_first = database.lock_checkpoint("erasures").await? == self.saved;
        if is_first {
            database.limit_statements(ERASURE_TIME_MAX).await?;
            let advance = format!(
                "UPDATE {schema}.checkpoint SET erasures = $1, table_id = pg_relation_filenode(tableoid)"
            );
            check_count(
                client.execute_typed(&advance, &[(&checkpoint, Type::TEXT)]).await,
                1,
                "checkpoint",
            )?;
            clearing::erase(database, key_ids).await?;
        }
        client.batch_execute("COMMIT").await.map_err(without_data)
    }

    async fn read_checkpoint(&mut self, database: &Database) -> Result<(), Problem> {
        let reading = async {
            if database.has_table("checkpoint").await? {
                database.read_checkpoint("erasures").await
            } else {
                Ok(String::new())
            }
        };
        let saved = self.sink.watch(database, Work::Poll, reading).await?;
        if saved != self.saved {
            (self.listed, self.saved) = (saved.clone(), saved);
        }
        Ok(())
    }
}

/// Completes all erasures so far: in the rows, in a running rebuild, and in the statistics.
pub(crate) async fn finish(sink: &Sink<'_>) -> Result<(), Problem> {
    let mut eraser = Eraser::new(sink);
    loop {
        let outcome = eraser.catch_up().await;
        let Some(state) = &eraser.state else { return outcome };
        if state.phase != RebuildPhase::None {
            Rebuilder::new(sink).finish().await?;
        } else if outcome.is_ok() || !retry_failures(sink, *ERASURE_RETRY_TIMEOUT.end()).await? {
            if state.unanalyzed.is_none() {
                return outcome;
            }
            return outcome.and(
                statistics::refresh(sink, DATABASE_TIMEOUT, &mut AnalyzedTables::default()).await,
            );
        }
    }
}

/// Repeats failed updates whenever the eraser has found one. It counts as a writer, so new erasures have precedence.
pub(crate) async fn keep_retrying(sink: &Sink<'_>) -> Infallible {
    let (shortest, longest) = ERASURE_RETRY_TIMEOUT.into_inner();
    let mut timeout = shortest;
    loop {
        // The eraser reports a failure as long as the table has it.
        sink.failed_erasure.notified().await;
        let started = Instant::now();
        let has_succeeded = retry_failures(sink, timeout).await == Ok(true);
        let elapsed = started.elapsed().min(longest);
        timeout = (2 * elapsed).clamp(shortest, longest);
        if !has_succeeded {
            // The writer gets at least half of the time.
            sleep(elapsed.max(*RETRY_PAUSE.end())).await;
        }
    }
}

/// Leaves it to a later round if a slow writer keeps the lock.
async fn note_refreshes(database: &Database) -> Result<(), Problem> {
    if database.try_begin(Role::Eraser).await? {
        database.run_script("SELECT {schema}.reckon_note_refreshes(); COMMIT").await?;
    }
    Ok(())
}

/// Returns whether all of these retries have succeeded.
async fn retry_failures(sink: &Sink<'_>, timeout: Duration) -> Result<bool, Problem> {
    let connected = sink.connect().await;
    sink.retry_problem.replace(connected.as_ref().err().cloned());
    let database = connected?;
    let retrying = async {
        while !database.try_begin(Role::Writer).await? {}
        database.lock_checkpoint("erasures").await?;
        let has_succeeded = clearing::retry(&database, timeout).await?;
        database.client.batch_execute("COMMIT").await.map_err(without_data)?;
        Ok(has_succeeded)
    };
    sink.watch(&database, Work::Background, Box::pin(retrying)).await
}
