//! Reads the table `checkpoint`, unless a restore is replacing the sink's tables.

use super::database::Database;
use crate::limits::CHECKPOINT_LOCK_TIMEOUT;
use crate::problem::{Cause, Problem};

impl Database {
    /// Reads a text of the table `checkpoint`. Fails during a restore, whose later rows would miss their erasures.
    pub async fn read_checkpoint(&self, column: &str) -> Result<String, Problem> {
        let schema = &self.schema;
        let statement = format!(
            "SELECT {column}, table_id IS DISTINCT FROM tableoid FROM {schema}.checkpoint WHERE EXISTS (
               SELECT FROM pg_constraint WHERE conrelid = checkpoint.tableoid AND conname = 'schema_is_complete')"
        );
        let Some(row) = self.client.query_typed_opt(&statement, &[]).await? else {
            return Err(Cause::DatabaseUnavailable.with(format!(
                "{schema}.checkpoint lacks its row or its constraint schema_is_complete; finish the restore of the \
                 schema, or else rebuild it"
            )));
        };
        if row.try_get(1)? {
            // A parallel restore has no fixed order.
            self.refuse_running_restore().await?;
        }
        Ok(row.try_get(0)?)
    }

    pub async fn refuse_running_restore(&self) -> Result<(), Problem> {
        let is_connected = "EXISTS (SELECT FROM pg_stat_activity WHERE datname = current_database() AND application_name ^@ $1)";
        if self.is_true(is_connected, "pg_restore").await? {
            return Err(Cause::DatabaseUnavailable
                .with("the sink waits until pg_restore has left the database"));
        }
        Ok(())
    }

    pub async fn has_tables(&self) -> Result<bool, Problem> {
        self.is_true("to_regclass($1) IS NOT NULL", &format!("{}.checkpoint", self.schema)).await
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
