//! Clears the rows of erased keys. It waits neither for a backlog nor for a stopped or slow writer.

use std::convert::Infallible;

use reckon_api::v1;
use tokio::time::{sleep, timeout};
use tokio_postgres::types::Type;

use super::database::{Database, Role, silent};
use super::errors::without_data;
use super::{Sink, clearing};
use crate::limits::{DATABASE_TIMEOUT, ERASURE_INTERVAL, RETRY_PAUSE};
use crate::problem::{Cause, Problem};
use crate::status::Part;

pub struct Eraser<'a> {
    sink: &'a Sink<'a>,
    database: Option<Database>,
    /// The checkpoint in the table, and a later one without erasures in between.
    saved: String,
    listed: String,
}

impl<'a> Eraser<'a> {
    pub const fn new(sink: &'a Sink<'a>) -> Self {
        Self { sink, database: None, saved: String::new(), listed: String::new() }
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
        // Rows that still have their data come first.
        let statement = format!(
            "SELECT 'the rows of the erased key ' || key_id || ' ' || failure FROM {}.erased_keys
             WHERE failure IS NOT NULL ORDER BY failure DESC, key_id LIMIT 1",
            database.schema
        );
        let failure = if self.saved.is_empty() {
            None
        } else {
            database.for_keys(&statement, &[]).await?.pop()
        };
        self.database = Some(database);
        let Some(failure) = failure else { return Ok(()) };
        self.sink.failed_erasure.notify_one();
        Err(Cause::ErasureIncomplete.with(failure))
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
            if more || !clearing::clear_beside_writer(database, &key_ids).await? {
                self.sink.is_preempted.set(true);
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
            clearing::erase(database, &key_ids).await?;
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
}

/// Repeats failed updates whenever the eraser has found one. It counts as a writer, so new erasures have precedence.
pub async fn keep_retrying(sink: &Sink<'_>) -> Infallible {
    loop {
        sink.failed_erasure.notified().await;
        // The eraser reports a failure as long as the table has it.
        if retry_failures(sink).await != Ok(true) {
            sleep(*RETRY_PAUSE.end()).await;
        }
    }
}

/// Returns whether all of these retries have succeeded.
pub async fn retry_failures(sink: &Sink<'_>) -> Result<bool, Problem> {
    let database = Database::connect(sink.options).await?;
    while !database.try_begin(Role::Writer).await? {}
    let has_succeeded = clearing::retry(&database).await?;
    database.client.batch_execute("COMMIT").await.map_err(without_data)?;
    Ok(has_succeeded)
}
