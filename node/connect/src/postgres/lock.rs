//! Begins transactions, which take turns by the lock of the sink's schema.

use tokio_postgres::error::SqlState;

use super::database::Database;
use crate::limits::{ERASER_SILENCE_MAX, HOLDER_COPY_TIME_MAX, HOLDER_SILENCE_MAX, LOCK_TIMEOUT};
use crate::problem::Problem;

/// The first key of the advisory lock: "RECK".
const LOCK_CLASS: i32 = 0x5245_434B;
/// The first key of the advisory lock that marks a transaction with the id of its connection.
pub const ID_LOCK_CLASS: i32 = LOCK_CLASS + 1;

/// The purpose of a transaction. It shows in `application_name`.
#[derive(Debug, Clone, Copy)]
pub enum Role {
    Writer,
    Eraser,
}

impl Database {
    /// Begins a transaction with the lock. Returns false, without a transaction, if another one keeps it.
    ///
    /// An advisory lock is granted in the order of the requests, and needs no table.
    pub async fn try_begin(&self, role: Role) -> Result<bool, Problem> {
        let (schema, timeout_ms) = (&self.schema, LOCK_TIMEOUT.as_millis());
        let statements = format!(
            "{};
             SET LOCAL lock_timeout = {timeout_ms}; SET LOCAL statement_timeout = 0;
             SELECT pg_advisory_xact_lock({LOCK_CLASS}, hashtext('{schema}'));
             SET LOCAL lock_timeout TO DEFAULT; SET LOCAL statement_timeout TO DEFAULT",
            self.begin_statements(role)
        );
        match self.client.batch_execute(&statements).await {
            Err(error) if error.code() == Some(&SqlState::LOCK_NOT_AVAILABLE) => {
                self.roll_back().await?;
                let (copy_s, silence_s) =
                    (HOLDER_COPY_TIME_MAX.as_secs(), HOLDER_SILENCE_MAX.as_secs());
                let limit = format!(
                    "CASE state WHEN 'active' THEN {copy_s} ELSE {silence_s} END * interval '1 s'"
                );
                self.disconnect(&format!(
                    "wait_event_type = 'Client' AND state_change < now() - {limit}"
                ))
                .await?;
                Ok(false)
            }
            begun => Ok(begun.map(|()| true)?),
        }
    }

    /// Begins a transaction without the lock.
    pub fn begin_statements(&self, role: Role) -> String {
        let silence_ms = match role {
            Role::Eraser => ERASER_SILENCE_MAX.as_millis().to_string(),
            // Within a large append, it waits for the store.
            Role::Writer => "DEFAULT".to_owned(),
        };
        format!(
            "BEGIN ISOLATION LEVEL READ COMMITTED;
             SET LOCAL application_name = 'reckon-connect {role:?}';
             SET LOCAL idle_in_transaction_session_timeout TO {silence_ms};
             SELECT pg_advisory_xact_lock_shared({ID_LOCK_CLASS}, {}),
               set_config('search_path', concat_ws(',', '{}', nullif(current_setting('search_path'), '')), true)",
            self.id, self.schema
        )
    }

    /// Ends the transactions of all writers of this schema. They repeat them.
    pub async fn disconnect_writers(&self) -> Result<(), Problem> {
        self.disconnect(&format!("application_name = 'reckon-connect {:?}'", Role::Writer)).await
    }

    /// Ends the sessions of this user that hold or await the lock, and meet a condition.
    async fn disconnect(&self, condition: &str) -> Result<(), Problem> {
        let statement = format!(
            "SELECT pg_terminate_backend(pid) FROM pg_locks JOIN pg_stat_activity USING (pid)
             WHERE locktype = 'advisory' AND classid = {LOCK_CLASS} AND objid = hashtext('{}')::oid AND objsubid = 2
               AND datname = current_database() AND usename = session_user AND {condition}", self.schema
        );
        if !self.query_as_login(&statement).await?.is_empty() {
            tracing::info!(
                "a transaction of a sink was rolled back, because it kept the lock of the schema"
            );
        }
        Ok(())
    }
}
