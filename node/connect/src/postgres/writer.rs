//! Writes events and removals, each time in one transaction with the checkpoint.
//!
//! Only the table decides where to continue. After any failure the writer reads it again, which also settles a commit
//! whose answer was lost. Each transaction first compares the checkpoint, which fences a second sink.
//!
//! Behind a backlog, most commits are asynchronous. A crash of the database loses their rows together with their
//! checkpoint. The store learns only of durable checkpoints, so it still holds those events.

use std::time::Duration;

use reckon_api::v1;
use tokio::time::{Instant, sleep};

use super::database::Database;
use super::lock::Role;
use super::rows::Rows;
use super::watchdog::Work;
use super::{Sink, setup};
use crate::backlog::{Backlog, Checkpoint, Chunk};
use crate::inbox::Inbox;
use crate::limits::{
    DURABLE_COMMIT_INTERVAL, HALVINGS_MAX, RETRY_PAUSE, STANDBY_INTERVAL, TRANSACTION_CHANGES,
    TRANSACTION_EXTENSION_TIME, TRANSACTION_OVERHEAD_FACTOR, TRANSACTION_TIME,
};
use crate::problem::{Cause, Problem};
use crate::status::Part;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Until {
    /// Or until a problem repeats.
    CaughtUp,
    Stopped,
}

pub struct Writer<'a> {
    sink: &'a Sink<'a>,
    until: Until,
    /// The checkpoint in the table, as this writer last saw it.
    saved: String,
    keeps_removed: bool,
    changes_max: usize,
    /// These positions halve the changes of the last failed statement.
    cuts: [u64; 3],
    halvings: u32,
    /// The time for begin and commit of the last transaction.
    overhead: Duration,
    /// The first asynchronous commit after the last durable one.
    unsynced_since: Option<Instant>,
    /// `None`: there was no failure since the last commit.
    pause: Option<Duration>,
}

/// Why a call of the store ends.
enum Interruption {
    /// The next call can begin at once.
    Again,
    /// Another sink has changed the checkpoint.
    Fenced,
    Failed(Problem),
}

impl<E: Into<Problem>> From<E> for Interruption {
    fn from(error: E) -> Self {
        Self::Failed(error.into())
    }
}

impl<'a> Writer<'a> {
    pub const fn new(sink: &'a Sink<'a>, until: Until) -> Self {
        Self {
            sink,
            until,
            saved: String::new(),
            keeps_removed: sink.options.keep_removed,
            changes_max: *TRANSACTION_CHANGES.start(),
            cuts: [0; 3],
            halvings: 0,
            overhead: Duration::ZERO,
            unsynced_since: None,
            pause: None,
        }
    }

    pub async fn run(mut self) -> Result<(), Problem> {
        let sink = self.sink;
        loop {
            let Err(problem) = self.use_connection().await else { return Ok(()) };
            self.changes_max = *TRANSACTION_CHANGES.start();
            if sink.is_preempted.take() {
                continue;
            }
            // A single failure is no alarm: another sink may have overtaken this one, or ended its transaction.
            match self.pause {
                None => tracing::info!(%problem, "retrying"),
                Some(_) if self.until == Until::CaughtUp => return Err(problem),
                Some(_) => sink.status.set_problem(Part::Events, Some(problem)),
            }
            let pause =
                self.pause.map_or(*RETRY_PAUSE.start(), |it| (2 * it).min(*RETRY_PAUSE.end()));
            self.pause = Some(pause);
            sleep(pause).await;
        }
    }

    async fn use_connection(&mut self) -> Result<(), Problem> {
        let database = self.sink.connect().await?;
        if !self.watch(&database, database.has_table("checkpoint")).await? {
            // A misspelt subscription or a missing right must leave no schema behind.
            self.saved.clear();
            self.keeps_removed = self.sink.options.keep_removed;
            self.open_inbox().next().await?;
        }
        self.watch(&database, setup::ensure_tables(&database, &self.sink.setup)).await?;
        self.keeps_removed = self.watch(&database, self.record_keeping(&database)).await?;
        loop {
            self.saved = self.read_checkpoint(&database).await?;
            let is_fenced = match self.follow(&database).await {
                Ok(()) => return Ok(()),
                Err(Interruption::Failed(problem)) if problem.cause == Cause::HistoryChanged => {
                    self.watch(&database, database.roll_back()).await?;
                    self.watch(&database, database.withdraw_checkpoint(&self.saved)).await?;
                    return Err(problem);
                }
                Err(Interruption::Failed(problem)) => return Err(problem),
                Err(interruption) => matches!(interruption, Interruption::Fenced),
            };
            self.watch(&database, database.roll_back()).await?;
            if is_fenced {
                self.stand_by(&database).await?;
            }
        }
    }

    /// Returns whether the schema keeps removed events. It never stops that, because it may have their only copy.
    async fn record_keeping(&self, database: &Database) -> Result<bool, Problem> {
        let Database { client, schema, .. } = database;
        if self.sink.options.keep_removed {
            let record = format!(
                "UPDATE {schema}.reckon_state SET keeps_removed = true WHERE NOT keeps_removed"
            );
            client.execute_typed(&record, &[]).await?;
        }
        let find = format!("SELECT FROM {schema}.reckon_state WHERE keeps_removed");
        Ok(client.execute_typed(&find, &[]).await? > 0)
    }

    /// Waits while another sink advances.
    async fn stand_by(&mut self, database: &Database) -> Result<(), Problem> {
        tracing::debug!("another sink writes to this schema");
        self.pause = None;
        self.sink.status.note_durable(Checkpoint::default());
        self.sink.status.note_progress(0);
        loop {
            let saved = self.read_checkpoint(database).await?;
            if saved == self.saved || self.until == Until::CaughtUp {
                return Ok(());
            }
            self.saved = saved;
            sleep(STANDBY_INTERVAL).await;
        }
    }

    fn watch<T, E: From<Problem>>(
        &self,
        database: &Database,
        statements: impl Future<Output = Result<T, E>>,
    ) -> impl Future<Output = Result<T, E>> {
        self.sink.watch(database, Work::Events, statements)
    }

    fn open_inbox(&self) -> Inbox {
        let Sink { options, store, notices, .. } = self.sink;
        let request = v1::FollowChangesRequest {
            subscription: Some(options.subscription.as_str().into()),
            checkpoint: self.saved.clone(),
            upcast: options.upcast,
            accept_unconverted: options.accept_unconverted,
            accept_incomplete: options.accept_incomplete,
            keep_removed: self.keeps_removed,
        };
        Inbox::open(store.follow_changes(request), notices.clone(), options.accept_incomplete)
    }

    async fn follow(&mut self, database: &Database) -> Result<(), Interruption> {
        let mut inbox = self.open_inbox();
        let mut backlog = Backlog::default();
        backlog.push(inbox.next().await?.ok_or(Interruption::Again)?);
        if let Some(first) = backlog.take(0, &[]).end {
            self.save_first(database, first).await?;
        }
        loop {
            if backlog.is_empty() {
                backlog.push(inbox.next().await?.ok_or(Interruption::Again)?);
            }
            if backlog.is_empty() {
                self.compare_checkpoint(&self.read_checkpoint(database).await?)?;
                continue;
            }
            if self.write(database, &mut inbox, &mut backlog).await?
                && self.until == Until::CaughtUp
            {
                return Ok(());
            }
        }
    }

    /// The eraser starts at the very first checkpoint, so it must not be merged with later ones.
    async fn save_first(
        &mut self,
        database: &Database,
        first: Checkpoint,
    ) -> Result<(), Interruption> {
        let status = &self.sink.status;
        let is_known =
            self.watch(database, database.knows_history(&self.saved, &first.text)).await?;
        // The next event may keep failing, and the store must still learn how far the table is.
        let has_failed = self.pause.is_some();
        if is_known && first.text == self.saved && (!has_failed || status.knows(&first)) {
            return Ok(());
        }
        let store_us = if is_known { None } else { Some(self.read_store_time().await?) };
        self.begin(database).await?;
        if let Some(store_us) = store_us {
            self.watch(database, database.note_history(store_us)).await?;
        }
        self.commit(database, &first, true).await?;
        if has_failed {
            status.note_durable(first);
        }
        Ok(())
    }

    /// The time of the last command in the log of the store.
    async fn read_store_time(&self) -> Result<u64, Problem> {
        let subscription = Some(self.sink.options.subscription.as_str().into());
        let request = v1::ListErasedKeysRequest { subscription, checkpoint: String::new() };
        let listed = self.sink.store.list_erased_keys(request).await?;
        let checkpoint = v1::ReaderCheckpoint::parse(&listed.checkpoint).unwrap_or_default();
        let cursor = checkpoint.erasures.unwrap_or_default();
        Ok(cursor.epoch_us.max(cursor.next_epoch_us))
    }

    /// Runs one transaction. Returns whether it has caught up.
    async fn write(
        &mut self,
        database: &Database,
        inbox: &mut Inbox,
        backlog: &mut Backlog,
    ) -> Result<bool, Interruption> {
        let started = Instant::now();
        let mut rows = self.begin(database).await?;
        let begin = started.elapsed();
        let mut events = 0;
        let mut positions = None;
        let mut prepared = None;
        let end = loop {
            let chunk = match prepared.take() {
                Some(chunk) => chunk,
                None => self.wait_for_chunk(inbox, backlog).await?,
            };
            positions = chunk.positions().or(positions);
            // Without triggers, the pause between two transactions would take a tenth of the time of a backfill.
            // Before a refused event, each chunk commits alone: the next one would roll it back.
            let may_extend = !rows.has_triggers()
                && positions.is_none_or(|(first, _)| first >= self.cuts[2])
                && started.elapsed() < TRANSACTION_EXTENSION_TIME;
            let meanwhile = || {
                inbox.fill(backlog);
                if may_extend && prepared.is_none() && backlog.is_long() {
                    prepared = Some(self.take_chunk(backlog));
                }
            };
            let size = chunk.changes.len();
            let started = Instant::now();
            let applying = rows.apply(chunk.changes, self.keeps_removed, meanwhile);
            let applied = self.watch(database, applying).await;
            events += applied.map_err(|problem| self.locate(problem, positions))?;
            self.changes_max = adapt_size(self.changes_max, size, started.elapsed(), self.overhead);
            if let Some(end) = chunk.end.filter(|_| prepared.is_none()) {
                break end;
            }
        };
        let verified = self.watch(database, rows.close()).await;
        verified.map_err(|problem| self.locate(problem, positions))?;
        let started = Instant::now();
        let is_durable = end.caught_up
            || backlog.is_empty()
            || self.unsynced_since.is_some_and(|it| it.elapsed() >= DURABLE_COMMIT_INTERVAL);
        self.commit(database, &end, is_durable)
            .await
            .map_err(|problem| self.locate(problem, positions))?;
        self.overhead = begin + started.elapsed();
        self.sink.status.note_progress(events);
        if is_durable {
            self.sink.status.note_durable(end.clone());
        }
        (self.pause, self.halvings) = (None, 0);
        Ok(end.caught_up)
    }

    async fn wait_for_chunk(
        &self,
        inbox: &mut Inbox,
        backlog: &mut Backlog,
    ) -> Result<Chunk, Interruption> {
        while backlog.is_empty() {
            backlog.push(inbox.next().await?.ok_or(Interruption::Again)?);
        }
        inbox.fill(backlog);
        Ok(self.take_chunk(backlog))
    }

    fn take_chunk(&self, backlog: &mut Backlog) -> Chunk {
        let chunk = backlog.take(self.changes_max, &self.cuts);
        self.sink.prefetcher.request(&chunk.changes);
        chunk
    }

    async fn begin<'d>(&self, database: &'d Database) -> Result<Rows<'d>, Interruption>
    where
        'a: 'd,
    {
        let notices = &self.sink.notices;
        let beginning = async {
            loop {
                // In one round trip. Without the lock, the server refuses the other two.
                let (has_lock, read, rows) = futures::join!(
                    database.try_begin(Role::Writer),
                    database.lock_checkpoint("changes"),
                    Rows::open(database, notices)
                );
                if has_lock? {
                    self.compare_checkpoint(&read?)?;
                    return Ok(rows?);
                }
            }
        };
        self.watch(database, beginning).await
    }

    fn compare_checkpoint(&self, read: &str) -> Result<(), Interruption> {
        if read == self.saved { Ok(()) } else { Err(Interruption::Fenced) }
    }

    async fn read_checkpoint(&self, database: &Database) -> Result<String, Problem> {
        self.watch(database, database.read_checkpoint("changes")).await
    }

    async fn commit(
        &mut self,
        database: &Database,
        checkpoint: &Checkpoint,
        is_durable: bool,
    ) -> Result<(), Problem> {
        self.watch(database, database.commit_checkpoint(checkpoint, is_durable)).await?;
        self.saved.clone_from(&checkpoint.text);
        self.unsynced_since =
            (!is_durable).then(|| self.unsynced_since.unwrap_or_else(Instant::now));
        Ok(())
    }

    /// Halves the failed changes for the next attempt, until one position remains.
    fn locate(&mut self, problem: Problem, positions: Option<(u64, u64)>) -> Interruption {
        let Some((first, last)) = positions.filter(|_| problem.cause == Cause::TriggerFailed)
        else {
            return problem.into();
        };
        self.cuts = [first, first.midpoint(last) + 1, last + 1];
        // A timeout depends on the size, and not on an event.
        (self.changes_max, self.overhead) = (*TRANSACTION_CHANGES.start(), Duration::ZERO);
        self.halvings = self.halvings.saturating_add(1);
        if first < last && self.halvings < HALVINGS_MAX {
            return Interruption::Again;
        }
        let place = if first < last { format!("{first} to {last}") } else { first.to_string() };
        problem
            .cause
            .with(format!(
                "PostgreSQL refuses the event or removal at position {place}: {}",
                problem.message
            ))
            .into()
    }
}

/// The size of the next chunk, after one whose changes took the time `work`.
pub fn adapt_size(current: usize, changes: usize, work: Duration, overhead: Duration) -> usize {
    let intended = (overhead * TRANSACTION_OVERHEAD_FACTOR)
        .clamp(*TRANSACTION_TIME.start(), *TRANSACTION_TIME.end());
    let fitting = (changes as u128 * intended.as_micros() / work.as_micros().max(1)) as usize;
    let size = if work > intended { fitting } else { fitting.clamp(current, 4 * current) };
    size.clamp(*TRANSACTION_CHANGES.start(), *TRANSACTION_CHANGES.end())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slow_triggers_shrink_transactions_but_distance_does_not() {
        for (changes, work_ms, overhead_ms, expected) in [
            (1_000, 8, 1, 4_000),
            (1_000, 1_500, 1, 100),
            (1_000, 250, 200, 2_000),
            (1, 1, 1, 1_000),
            (1, 9_000, 1, 8),
        ] {
            let [work, overhead] = [work_ms, overhead_ms].map(Duration::from_millis);
            assert_eq!(adapt_size(1_000, changes, work, overhead), expected);
        }
    }
}
