//! Reads and writes the table `checkpoint`, unless a restore is replacing the sink's tables.

use reckon_api::v1::ReaderCheckpoint;
use tokio_postgres::types::Type;

use super::database::Database;
use super::encoder::to_bigint;
use super::errors::{check_count, without_data};
use crate::backlog::Checkpoint;
use crate::limits::CHECKPOINT_LOCK_TIMEOUT;
use crate::problem::{Cause, Problem};

impl Database {
    /// Reads a text of the table `checkpoint`. Fails during a restore, whose later rows would miss their erasures.
    /// Also fails if policies apply to the sink: it could neither change nor verify the rows that they hide.
    pub async fn read_checkpoint(&self, column: &str) -> Result<String, Problem> {
        let schema = &self.schema;
        let statement = format!(
            "SELECT {column}, table_id IS DISTINCT FROM tableoid,
               CASE WHEN row_security_active(to_regclass('{schema}.events')) THEN 'events'
                    WHEN row_security_active(to_regclass('{schema}.erased_keys')) THEN 'erased_keys' END
             FROM {schema}.checkpoint WHERE EXISTS (
               SELECT FROM pg_constraint WHERE conrelid = checkpoint.tableoid AND conname = 'schema_is_complete')"
        );
        let Some(row) = self.client.query_typed_opt(&statement, &[]).await? else {
            return Err(Cause::DatabaseUnavailable.with(format!(
                "{schema}.checkpoint lacks its row or its constraint schema_is_complete; finish the restore of the \
                 schema, or else drop it"
            )));
        };
        if let Some(table) = row.try_get::<_, Option<&str>>(2)? {
            return Err(Cause::MissingRight.with(format!(
                "row security of {schema}.{table} applies to the sink, so events, removals and erasures wait; use NO FORCE \
                 ROW LEVEL SECURITY, or a role with BYPASSRLS"
            )));
        }
        if row.try_get(1)? {
            // A parallel restore has no fixed order.
            self.refuse_running_restore().await?;
        }
        Ok(row.try_get(0)?)
    }

    /// Saves the checkpoint and commits, in one round trip. If an update fails, the server commits nothing.
    pub async fn commit_checkpoint(
        &self,
        checkpoint: &Checkpoint,
        is_durable: bool,
    ) -> Result<(), Problem> {
        let Self { client, schema, .. } = self;
        let Checkpoint { text, next_position, caught_up } = checkpoint;
        let next_position = to_bigint(*next_position);
        let marks = ReaderCheckpoint::parse(text).unwrap_or_default();
        let epoch_us = marks.newest.or(marks.last_change).map_or(0, |it| to_bigint(it.epoch_us));
        let save = format!(
            "UPDATE {schema}.checkpoint
             SET changes = $1, next_position = $2, caught_up = $3, erasures = coalesce(nullif(erasures, ''), $1),
                 table_id = tableoid"
        );
        let parameters = [
            (text as _, Type::TEXT),
            (&next_position as _, Type::INT8),
            (caught_up as _, Type::BOOL),
        ];
        // The column refuses null, so rows are not committed if a trigger has skipped their checkpoint.
        let commit = format!(
            "UPDATE {schema}.reckon_state
             SET epoch_us = (SELECT {epoch_us} FROM {schema}.checkpoint WHERE next_position = {next_position}); {} COMMIT",
            if is_durable { "" } else { "SET LOCAL synchronous_commit = off;" }
        );
        let (saved, committed) =
            futures::join!(client.execute_typed(&save, &parameters), client.batch_execute(&commit));
        check_count(saved, 1, "checkpoint")?;
        committed.map_err(without_data)
    }

    /// If the sink continues in another history: appends from before now may be lost, and `wait_for_append` must know.
    pub async fn note_restore(&self, saved: &str, resumed: &str) -> Result<(), Problem> {
        if let (Some(saved), Some(resumed)) =
            (ReaderCheckpoint::parse(saved), ReaderCheckpoint::parse(resumed))
            && (saved.history != resumed.history || resumed.next_position < saved.next_position)
        {
            self.run_script(
                "UPDATE {schema}.reckon_state SET restored_us = 1e6 * extract(epoch FROM now())",
            )
            .await?;
        }
        Ok(())
    }

    /// The store has another history than `saved`, so no position of the table says anything about its appends.
    pub async fn withdraw_checkpoint(&self, saved: &str) -> Result<(), Problem> {
        let statement = format!(
            "UPDATE {}.checkpoint SET next_position = 0, caught_up = false WHERE changes = $1 AND next_position > 0",
            self.schema
        );
        self.client
            .execute_typed(&statement, &[(&saved, Type::TEXT)])
            .await
            .map(drop)
            .map_err(without_data)
    }

    pub async fn refuse_running_restore(&self) -> Result<(), Problem> {
        let is_connected = "EXISTS (SELECT FROM pg_stat_activity WHERE datname = current_database() AND application_name ^@ $1)";
        if self.is_true(is_connected, "pg_restore").await? {
            return Err(Cause::DatabaseUnavailable
                .with("the sink waits until pg_restore has left the database"));
        }
        Ok(())
    }

    /// After a wait for an advisory lock, `to_regclass` would use an outdated cache.
    pub async fn has_table(&self, table: &str) -> Result<bool, Problem> {
        let schema = self.schema.trim_matches('"');
        self.is_true(&format!("EXISTS (SELECT FROM pg_tables WHERE schemaname = '{schema}' AND tablename = $1::name)"), table).await
    }

    /// Locks the tables against a restore, and then does [`Self::read_checkpoint`], in one round trip. A wait for
    /// `CREATE INDEX` happens here, where it does not use up the time of triggers.
    pub async fn lock_checkpoint(&self, column: &str) -> Result<String, Problem> {
        let (schema, timeout_ms) = (&self.schema, CHECKPOINT_LOCK_TIMEOUT.as_millis());
        // This is the order of `DROP SCHEMA`. A restore has the other one, and the sink gives way to it.
        let lock = format!(
            "LOCK {schema}.events IN ROW EXCLUSIVE MODE; SET LOCAL lock_timeout = {timeout_ms};
             LOCK {schema}.checkpoint IN ACCESS SHARE MODE; SET LOCAL lock_timeout TO DEFAULT"
        );
        // Requests are sent in the order of their first poll.
        let (locked, read) =
            futures::join!(self.client.batch_execute(&lock), self.read_checkpoint(column));
        locked?;
        read
    }
}
