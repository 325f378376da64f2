//! Reads and writes the table `checkpoint`, unless a restore is replacing the sink's tables.

use reckon_api::v1::ReaderCheckpoint;
use tokio_postgres::types::Type;

use super::database::Database;
use super::encoder::to_bigint;
use super::errors::{check_count, without_data};
use crate::backlog::Checkpoint;
use crate::limits::CHECKPOINT_LOCK_TIMEOUT;
use crate::problem::{Cause, Problem};

/// What a dump may have yet to restore: the foreign keys of the setup, which can follow `schema_is_complete`, or the other
/// rows after a `TRUNCATE`. After `VACUUM FULL`, the row of the checkpoint is older than its file.
const AWAITED: &str = "
    SELECT name FROM (
      SELECT name FROM unnest((SELECT setup_objects FROM {schema}.reckon_state LIMIT 1)) AS name
      WHERE name ^@ 'table constraint ' AND name NOT IN (SELECT name FROM {schema}.reckon_objects('{schema}'))
      UNION ALL
      SELECT 'rows' FROM {schema}.checkpoint c JOIN pg_class t ON t.oid = c.tableoid
      WHERE relfilenode NOT IN (t.oid, table_id) AND age(c.xmin) < age(t.xmin)) AS awaited
    WHERE EXISTS (SELECT FROM pg_stat_activity WHERE datname = current_database() AND application_name = 'psql') LIMIT 1";

impl Database {
    /// Reads a text of the table `checkpoint`. Fails during a restore, whose later rows would miss their erasures.
    /// Also fails if policies apply to the sink: it could neither change nor verify the rows that they hide.
    pub async fn read_checkpoint(&self, column: &str) -> Result<String, Problem> {
        let schema = &self.schema;
        let statement = format!(
            "SELECT {column}, table_id IS DISTINCT FROM pg_relation_filenode(tableoid),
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
            self.refuse_running_script().await?;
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
                 table_id = pg_relation_filenode(tableoid)"
        );
        let parameters = [
            (text as _, Type::TEXT),
            (&next_position as _, Type::INT8),
            (caught_up as _, Type::BOOL),
        ];
        // The column refuses null, so rows are not committed if a trigger has skipped their checkpoint.
        let commit = format!(
            "UPDATE {schema}.reckon_state
             SET epoch_us = (SELECT {epoch_us} FROM {schema}.checkpoint WHERE next_position = {next_position}),
                 followed_since_us = least(followed_since_us, CASE WHEN {epoch_us} > last_command_us THEN {epoch_us} END);
             {} COMMIT",
            if is_durable { "" } else { "SET LOCAL synchronous_commit = off;" }
        );
        let (saved, committed) =
            futures::join!(client.execute_typed(&save, &parameters), client.batch_execute(&commit));
        check_count(saved, 1, "checkpoint")?;
        committed.map_err(without_data)
    }

    /// Whether the sink has followed the history of `resumed` before. Otherwise the store may have lost earlier appends.
    pub async fn knows_history(&self, saved: &str, resumed: &str) -> Result<bool, Problem> {
        let checkpoints = ReaderCheckpoint::parse(saved).zip(ReaderCheckpoint::parse(resumed));
        let continues = checkpoints.is_some_and(|(saved, resumed)| {
            saved.history == resumed.history
                && saved.newest == resumed.newest
                && saved.next_position <= resumed.next_position
        });
        let noted =
            self.expand("SELECT FROM {schema}.reckon_state WHERE followed_since_us IS NOT NULL");
        Ok(continues && self.client.execute_typed(&noted, &[]).await? > 0)
    }

    /// `wait_for_append` accepts an append from before now only by its row. The last command of the store and its next
    /// event limit the error of the clock of PostgreSQL.
    pub async fn note_history(&self, last_command_us: u64) -> Result<(), Problem> {
        let record = format!(
            "UPDATE {{schema}}.reckon_state SET last_command_us = {last_command_us},
               followed_since_us = greatest({last_command_us}, 1e6 * extract(epoch FROM now()))"
        );
        Ok(self.run_script(&record).await?)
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

    /// Unlike `pg_restore`, an open `psql` alone is no sign of a restore.
    async fn refuse_running_script(&self) -> Result<(), Problem> {
        if self.has_table("reckon_state").await?
            && let Some(name) = self.for_keys(&self.expand(AWAITED), &[]).await?.pop()
        {
            return Err(Cause::DatabaseUnavailable.with(format!(
                "the sink waits until psql has left the database: it may still restore the {name}"
            )));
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
