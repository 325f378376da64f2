//! Rebuilds the objects of a changed setup from the table `events`, while the old ones serve.
//!
//! The setup runs in a second schema, and the rows are inserted there in their order, so its triggers see what they
//! would see in a new sink. One transaction then exchanges the objects. All state is in the database, and every sink
//! of the schema continues a running rebuild: a copy that no process maintains would miss erasures.

use std::convert::Infallible;
use std::time::Duration;

use tokio::time::{Instant, sleep};
use tokio_postgres::Error;
use tokio_postgres::error::SqlState;
use tokio_postgres::types::Type;

use super::Sink;
use super::database::Database;
use super::errors::{REFUSAL, without_data};
use super::lock::Role;
use super::setup::{self, Setup};
use super::state::{RebuildPhase, SchemaState};
use super::watchdog::Work;
use super::writer::adapt_size;
use crate::limits::{ERASURE_LOCK_TIMEOUT, REPLAY_TIMEOUT, RETRY_PAUSE, TRANSACTION_CHANGES};
use crate::problem::{Cause, Problem};
use crate::status::Part;

const DISCARD: &str =
    "DROP SCHEMA IF EXISTS {next}, {work} CASCADE; DELETE FROM {schema}.reckon_pending";
const NOTE_READERS: &str = "UPDATE {schema}.reckon_state SET rebuild_readers = ARRAY(SELECT id FROM {work}.reckon_readers())";
const OLD_READERS: &str = "SELECT pid::text FROM {work}.reckon_readers() r, {schema}.reckon_state WHERE r.id = ANY(rebuild_readers)";
const NEXT_CHANGE: &str = "SELECT coalesce(
    (SELECT 'the removal or erasure of position ' || positions[1] FROM {schema}.reckon_pending ORDER BY turn LIMIT 1),
    (SELECT 'the append at position ' || min(position) FROM {schema}.events
     WHERE position > (SELECT coalesce(max(position), -1) FROM {next}.events)), 'the switch')";

pub struct Rebuilder<'a> {
    sink: &'a Sink<'a>,
    /// The setup of `--rebuild`, until its rebuild runs. A process requests it once, so two sinks do not alternate.
    request: Option<Setup>,
    changes_max: usize,
}

/// What one transaction does.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Step {
    Start,
    Replay,
    Verify,
    Switch,
}

enum Outcome {
    Next(Step),
    /// With the obstacle.
    Wait(String),
    Ended(SchemaState),
}

impl<'a> Rebuilder<'a> {
    pub const fn new(sink: &'a Sink<'a>) -> Self {
        Self { sink, request: None, changes_max: *TRANSACTION_CHANGES.start() }
    }

    pub async fn run(mut self) -> Infallible {
        let sink = self.sink;
        sink.status.set_problem(Part::RebuildRequest, self.run_requested().await.err());
        loop {
            sink.running_rebuild.notified().await;
            if let Err(problem) = self.finish().await {
                tracing::info!(%problem, "retrying");
            }
        }
    }

    /// With `--rebuild`: returns when the schema has the setup of this process.
    pub async fn run_requested(&mut self) -> Result<(), Problem> {
        let sink = self.sink;
        if !sink.wants_rebuild.get() {
            return Ok(());
        }
        let setup = sink.setup.read()?;
        let digest = setup.digest.clone();
        self.request = Some(setup);
        let ended = self.finish().await;
        self.request = None;
        if let Some(state) = ended?.filter(|it| it.setup_digest != digest) {
            return Err(failed(
                state
                    .rebuild_failure
                    .as_deref()
                    .unwrap_or("another rebuild or a restore has replaced it"),
            ));
        }
        sink.wants_rebuild.set(false);
        Ok(())
    }

    /// Returns when no rebuild runs. `None`: the schema has no tables.
    pub async fn finish(&mut self) -> Result<Option<SchemaState>, Problem> {
        let Sink { options, status, .. } = self.sink;
        let mut has_failed = false;
        loop {
            match Box::pin(self.use_connection()).await {
                Err(problem) if !has_failed && problem.cause != Cause::RebuildFailed => {
                    tracing::info!(%problem, "retrying");
                    has_failed = true;
                }
                Err(problem)
                    if !options.until_caught_up && problem.cause != Cause::RebuildFailed =>
                {
                    status.set_problem(Part::Rebuild, Some(problem));
                    sleep(*RETRY_PAUSE.end()).await;
                }
                ended => {
                    status.set_problem(Part::Rebuild, None);
                    return ended;
                }
            }
        }
    }

    async fn use_connection(&mut self) -> Result<Option<SchemaState>, Problem> {
        let sink = self.sink;
        let database = &sink.connect().await?;
        if !sink.watch(database, Work::Background, database.has_table("checkpoint")).await? {
            return Ok(None);
        }
        sink.watch(database, Work::Background, setup::ensure_tables(database, &sink.setup)).await?;
        let mut step = Step::Replay;
        let mut pause = *RETRY_PAUSE.start();
        loop {
            // These two steps hold up the writer.
            let work = if matches!(step, Step::Start | Step::Switch) {
                Work::Switch
            } else {
                Work::Background
            };
            step = match sink.watch(database, work, self.transact(database, step)).await? {
                Outcome::Ended(state) => return Ok(Some(state)),
                Outcome::Next(step) => step,
                Outcome::Wait(obstacle) => {
                    self.report(&format!("waits for {obstacle}"));
                    sleep(pause).await;
                    pause = (2 * pause).min(*RETRY_PAUSE.end());
                    Step::Replay
                }
            };
        }
    }

    async fn transact(&mut self, database: &Database, step: Step) -> Result<Outcome, Problem> {
        if matches!(step, Step::Start | Step::Switch) {
            // A hanging trigger may be the reason for the rebuild.
            while !database.try_begin(Role::Rebuild).await? {
                self.sink.is_preempted.set(true);
                database.disconnect_writers().await?;
            }
        } else {
            database.client.batch_execute(&database.begin_statements(Role::Rebuild)).await?;
        }
        database.lock_rebuild().await?;
        database.read_checkpoint("changes").await?;
        setup::act_as_owner(database).await?;
        let state = SchemaState::read(database).await?;
        let phase = state.phase;
        database.limit_statements(*REPLAY_TIMEOUT.end()).await?;
        let begin = format!(
            "SET LOCAL lock_timeout = {}; SAVEPOINT step",
            ERASURE_LOCK_TIMEOUT.as_millis()
        );
        database.client.batch_execute(&begin).await?;
        let outcome = match self.advance(database, step, state).await {
            Ok(outcome) => outcome,
            Err(error) => {
                database.client.batch_execute("ROLLBACK TO step").await?;
                self.handle_failure(database, step, phase, error).await?
            }
        };
        database.client.batch_execute("COMMIT").await.map_err(without_data)?;
        Ok(outcome)
    }

    /// Another sink may have advanced the rebuild, so the state decides whether `step` is still due.
    async fn advance(
        &mut self,
        database: &Database,
        step: Step,
        state: SchemaState,
    ) -> Result<Outcome, Error> {
        if state.phase != RebuildPhase::Obsolete {
            let coming = state.rebuild_digest.as_ref().unwrap_or(&state.setup_digest);
            if self.request.take_if(|it| it.digest == *coming).is_some()
                && state.phase == RebuildPhase::None
            {
                tracing::info!("the schema has this setup already, so nothing is rebuilt");
            }
        }
        match (state.phase, step, &self.request) {
            (RebuildPhase::None, _, None) => return Ok(Outcome::Ended(state)),
            (RebuildPhase::None, Step::Start, Some(setup)) => start(database, setup).await?,
            (RebuildPhase::None, _, Some(_)) => return Ok(Outcome::Next(Step::Start)),
            (RebuildPhase::Switched, ..) => sleep(*RETRY_PAUSE.start()).await,
            (RebuildPhase::Obsolete, ..) | (_, _, Some(_)) => discard(database, None).await?,
            (RebuildPhase::Replaying, Step::Verify, None) => {
                database.limit_statements(Duration::ZERO).await?;
                database.run_script("SELECT {work}.reckon_complete()").await?;
                database.run_script(NOTE_READERS).await?;
            }
            (RebuildPhase::Complete, Step::Switch, None) => {
                database
                    .run_script(&format!("SELECT {{work}}.reckon_switch({})", self.changes_max))
                    .await?;
                tracing::info!("the rebuild switches to the new tables");
            }
            (phase, ..) => return self.replay(database, phase).await,
        }
        Ok(Outcome::Next(Step::Replay))
    }

    async fn replay(&mut self, database: &Database, phase: RebuildPhase) -> Result<Outcome, Error> {
        if phase == RebuildPhase::Replaying {
            self.report("replays the events");
        }
        let size = self.changes_max;
        if size > 1 {
            database.limit_statements(*REPLAY_TIMEOUT.start()).await?;
        }
        let started = Instant::now();
        let replay = database.expand(&format!("SELECT {{work}}.reckon_replay({size})"));
        let has_caught_up: bool =
            database.client.query_typed_one(&replay, &[]).await?.try_get(0)?;
        if !has_caught_up {
            self.changes_max =
                adapt_size(size, size, started.elapsed(), Duration::ZERO).min(2 * size);
            return Ok(Outcome::Next(Step::Replay));
        }
        if phase == RebuildPhase::Replaying {
            return Ok(Outcome::Next(Step::Verify));
        }
        Ok(match database.for_keys(&database.expand(OLD_READERS), &[]).await?.pop() {
            Some(pid) => {
                Outcome::Wait(format!("the end of a transaction of the PostgreSQL process {pid}"))
            }
            None => Outcome::Next(Step::Switch),
        })
    }

    async fn handle_failure(
        &mut self,
        database: &Database,
        step: Step,
        phase: RebuildPhase,
        error: Error,
    ) -> Result<Outcome, Problem> {
        let Some(refusal) = error.as_db_error() else { return Err(error.into()) };
        if [SqlState::LOCK_NOT_AVAILABLE, SqlState::T_R_DEADLOCK_DETECTED].contains(refusal.code())
        {
            return Ok(Outcome::Wait("transactions that keep locks on the tables".to_owned()));
        }
        let own_message = (refusal.code().code() == REFUSAL).then(|| refusal.message().to_owned());
        let cause = match (phase, own_message) {
            (RebuildPhase::None, own_message) => {
                return Err(failed(
                    &own_message.unwrap_or_else(|| setup::describe_failure(error).message),
                ));
            }
            (RebuildPhase::Switched | RebuildPhase::Obsolete, _) => return Err(error.into()),
            (_, Some(message)) => message,
            // Smaller steps find the failing append, or avoid the timeout.
            _ if step == Step::Replay && self.changes_max > 1 => {
                self.changes_max = self.changes_max.div_ceil(4);
                return Ok(Outcome::Next(Step::Replay));
            }
            _ if step == Step::Replay => {
                let change = database.for_keys(&database.expand(NEXT_CHANGE), &[]).await?.concat();
                format!("PostgreSQL refuses {change}: {}", without_data(error).message)
            }
            _ => without_data(error).message,
        };
        tracing::warn!("the rebuild is discarded: {cause}");
        discard(database, Some(&cause)).await?;
        Ok(Outcome::Next(Step::Replay))
    }

    fn report(&self, activity: &str) {
        let message = format!("the old tables serve while a rebuild {activity}");
        self.sink.status.set_problem(Part::Rebuild, Some(Cause::Rebuilding.with(message)));
    }
}

async fn start(database: &Database, setup: &Setup) -> Result<(), Error> {
    let functions = concat!(
        "CREATE SCHEMA {next}; CREATE SCHEMA {work};",
        include_str!("sql/replay.sql"),
        include_str!("sql/switch.sql"),
        "SELECT {work}.reckon_enter()"
    );
    database.run_script(functions).await?;
    setup.create_tables(database, &database.expand("{next}")).await?;
    let start = database.expand("SELECT {work}.reckon_start($1)");
    database.client.execute_typed(&start, &[(&setup.digest, Type::TEXT)]).await.map(drop)
}

async fn discard(database: &Database, failure: Option<&str>) -> Result<(), Error> {
    database.run_script(DISCARD).await?;
    let end = database
        .expand("UPDATE {schema}.reckon_state SET rebuild_digest = NULL, rebuild_failure = $1");
    database.client.execute_typed(&end, &[(&failure, Type::TEXT)]).await.map(drop)
}

fn failed(cause: &str) -> Problem {
    Cause::RebuildFailed.with(format!("the rebuild has failed, and the old tables stay: {cause}"))
}
