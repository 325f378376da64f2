//! Clears the rows of erased keys. It waits neither for a backlog nor for a stopped or slow writer.

use std::convert::Infallible;

use reckon_api::v1;
use tokio::time::{Instant, sleep, timeout};
use tokio_postgres::types::Type;

use super::Sink;
use super::database::{Database, Role, silent};
use super::errors::without_data;
use crate::limits::{DATABASE_TIMEOUT, ERASURE_INTERVAL, ERASURE_RETRIES_MAX, RETRY_PAUSE};
use crate::problem::{Cause, Problem};
use crate::status::Part;

const CLEAR: &str = "data = NULL, data_bytes = NULL, erased = true";

pub struct Eraser<'a> {
    sink: &'a Sink<'a>,
    database: Option<Database>,
    /// The checkpoint in the table, and a later one without erasures in between.
    saved: String,
    listed: String,
    /// The last failure of an update trigger, and its time.
    failure: Option<(Problem, Instant)>,
}

impl<'a> Eraser<'a> {
    pub const fn new(sink: &'a Sink<'a>) -> Self {
        Self { sink, database: None, saved: String::new(), listed: String::new(), failure: None }
    }

    pub async fn run(mut self) -> Infallible {
        let mut has_failed = false;
        loop {
            let problem = self.catch_up().await.err();
            let is_repeated = std::mem::replace(&mut has_failed, problem.is_some());
            self.sink.status.set_problem(Part::Erasures, problem.filter(|_| is_repeated));
            sleep(if self.database.is_some() { ERASURE_INTERVAL } else { 2 * ERASURE_INTERVAL })
                .await;
        }
    }

    /// Applies all erasures so far.
    pub async fn catch_up(&mut self) -> Result<(), Problem> {
        let database = match self.database.take() {
            Some(database) => database,
            None => Database::connect(self.sink.options).await?,
        };
        while self.apply_page(&database).await? {}
        if self.saved.is_empty() {
            self.failure = None;
        } else if self.failure.as_ref().is_none_or(|(_, at)| at.elapsed() > *RETRY_PAUSE.end()) {
            self.retry_triggers(&database).await?;
        }
        self.database = Some(database);
        self.failure.as_ref().map_or(Ok(()), |(problem, _)| Err(problem.clone()))
    }

    /// Returns whether more is to be done.
    async fn apply_page(&mut self, database: &Database) -> Result<bool, Problem> {
        let Database { client, schema, .. } = database;
        self.read_checkpoint(database).await?;
        if self.saved.is_empty() {
            return Ok(false);
        }
        let subscription = Some(self.sink.options.subscription.as_str().into());
        let request = v1::ListErasedKeysRequest { subscription, checkpoint: self.listed.clone() };
        let v1::ListErasedKeysResponse { key_ids, checkpoint, more } =
            self.sink.store.list_erased_keys(request).await?;
        if key_ids.is_empty() {
            self.listed = checkpoint;
            return Ok(more);
        }
        if !database.try_begin(Role::Eraser).await? {
            if more || !find_readable(database, &key_ids).await?.is_empty() {
                database.disconnect_writers().await?;
            }
            return Ok(true);
        }
        let advance = format!("UPDATE {schema}.checkpoint SET erasures = $1 WHERE erasures = $2");
        let is_first = client
            .execute_typed(&advance, &[(&checkpoint, Type::TEXT), (&self.saved, Type::TEXT)])
            .await?
            > 0;
        if is_first {
            erase(database, &key_ids).await?;
        }
        client.batch_execute("COMMIT").await.map_err(without_data)?;
        Ok(more || !is_first)
    }

    async fn read_checkpoint(&mut self, database: &Database) -> Result<(), Problem> {
        let reading = async {
            if database.has_tables().await? {
                database.read_checkpoint("erasures").await
            } else {
                Ok(String::new())
            }
        };
        let Ok(saved) = timeout(DATABASE_TIMEOUT, reading).await else {
            self.sink.silence.notify_waiters();
            return Err(silent());
        };
        let saved = saved?;
        if saved != self.saved {
            (self.listed, self.saved) = (saved.clone(), saved);
        }
        Ok(())
    }

    /// Repeats the update of keys whose rows were cleared without triggers. One failing key does not hold up the others.
    async fn retry_triggers(&mut self, database: &Database) -> Result<(), Problem> {
        let Database { client, schema, .. } = database;
        let pending = format!(
            "SELECT key_id FROM {schema}.erased_keys WHERE pending ORDER BY random() LIMIT {ERASURE_RETRIES_MAX}"
        );
        if database.for_keys(&pending, &[]).await?.is_empty() {
            self.failure = None;
            return Ok(());
        }
        if !database.try_begin(Role::Eraser).await? {
            return Ok(());
        }
        self.failure = None;
        for key in database.for_keys(&pending, &[]).await?.chunks(1) {
            client.batch_execute("SAVEPOINT attempt").await?;
            // A trigger may test that `erased` changes.
            update_without_triggers(database, "erased = false", key).await?;
            if let Some(message) = try_clear(database, key).await? {
                let message = format!(
                    "the rows of the erased key {} are cleared, but their update trigger fails: {message}",
                    key[0]
                );
                self.failure = Some((Cause::ErasureIncomplete.with(message), Instant::now()));
            } else {
                set_pending(database, false, key).await?;
            }
        }
        client.batch_execute("COMMIT").await.map_err(without_data)
    }
}

/// Records the keys and clears their rows. Keys whose triggers fail become pending.
async fn erase(database: &Database, key_ids: &[String]) -> Result<(), Problem> {
    let record = format!(
        "INSERT INTO {}.erased_keys SELECT unnest($1) ON CONFLICT DO NOTHING",
        database.schema
    );
    database.for_keys(&record, key_ids).await?;
    let (readable, mut failed) = (find_readable(database, key_ids).await?, Vec::new());
    let mut parts = vec![readable.as_slice()];
    while let Some(keys) = parts.pop().filter(|it| !it.is_empty()) {
        database.client.batch_execute("SAVEPOINT attempt").await?;
        match (try_clear(database, keys).await?, keys) {
            (None, _) => {}
            (Some(_), [key]) => failed.push(key.clone()),
            (Some(_), _) => parts.extend(keys.chunks(1)),
        }
    }
    if !failed.is_empty() {
        update_without_triggers(database, CLEAR, &failed).await?;
        set_pending(database, true, &failed).await?;
    }
    Ok(())
}

/// Clears rows with their triggers, and ends the savepoint `attempt`. Returns the cause if it has rolled back to it.
async fn try_clear(database: &Database, key_ids: &[String]) -> Result<Option<String>, Problem> {
    let Database { client, schema, .. } = database;
    let clear = format!("UPDATE {schema}.events SET {CLEAR} WHERE key_id = ANY($1) AND NOT erased");
    let attempt = async {
        database.for_keys(&clear, key_ids).await?;
        client.batch_execute("SET CONSTRAINTS ALL IMMEDIATE; SET CONSTRAINTS ALL DEFERRED").await
    };
    let failure = match attempt.await.map_err(without_data) {
        Err(problem) if problem.cause == Cause::DatabaseUnavailable => return Err(problem),
        Err(problem) => Some(problem.message),
        Ok(()) if find_readable(database, key_ids).await?.is_empty() => None,
        Ok(()) => Some("it skips the update".to_owned()),
    };
    client
        .batch_execute(if failure.is_some() {
            "ROLLBACK TO attempt; RELEASE attempt"
        } else {
            "RELEASE attempt"
        })
        .await?;
    Ok(failure)
}

/// The keys among these that have rows with data.
async fn find_readable(database: &Database, key_ids: &[String]) -> Result<Vec<String>, Problem> {
    let statement = format!(
        "SELECT DISTINCT key_id FROM {}.events
         WHERE key_id = ANY($1) AND (NOT erased OR data IS NOT NULL OR data_bytes IS NOT NULL)",
        database.schema
    );
    Ok(database.for_keys(&statement, key_ids).await?)
}

/// Other transactions never see the triggers disabled.
async fn update_without_triggers(
    database: &Database,
    assignments: &str,
    key_ids: &[String],
) -> Result<(), Problem> {
    let Database { client, schema, .. } = database;
    let enabling = format!(
        "SELECT format('ALTER TABLE {schema}.events ENABLE %s TRIGGER %I',
                       CASE tgenabled WHEN 'A' THEN 'ALWAYS' WHEN 'R' THEN 'REPLICA' END, tgname)
         FROM pg_trigger WHERE tgrelid = '{schema}.events'::regclass AND NOT tgisinternal AND tgenabled <> 'D'"
    );
    let enabling = database.for_keys(&enabling, &[]).await?.join(";");
    client.batch_execute(&format!("ALTER TABLE {schema}.events DISABLE TRIGGER USER")).await?;
    let update = format!("UPDATE {schema}.events SET {assignments} WHERE key_id = ANY($1)");
    database.for_keys(&update, key_ids).await.map_err(|error| {
        Cause::ErasureIncomplete.with(format!(
            "rows of an erased key still have their data: {}",
            without_data(error).message
        ))
    })?;
    Ok(client.batch_execute(&enabling).await?)
}

async fn set_pending(
    database: &Database,
    is_pending: bool,
    key_ids: &[String],
) -> Result<(), Problem> {
    let statement = format!(
        "UPDATE {}.erased_keys SET pending = {is_pending} WHERE key_id = ANY($1)",
        database.schema
    );
    Ok(database.for_keys(&statement, key_ids).await.map(drop)?)
}
