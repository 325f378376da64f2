//! Begins transactions, which take turns by the lock of the sink's schema.

use tokio_postgres::error::SqlState;

use super::database::Database;
use crate::limits::{ERASER_TURN_TIMEOUT, REBUILD_TURN_TIMEOUT, WRITER_TURN_TIMEOUT};
use crate::problem::Problem;

/// The first key of the advisory lock: "RECK".
pub const LOCK_CLASS: i32 = 0x5245_434B;
/// The first key of the advisory lock that marks a transaction with the id of its connection.
pub const ID_LOCK_CLASS: i32 = LOCK_CLASS + 1;
/// That of the shared lock that marks it with its schema.
pub const MEMBER_LOCK_CLASS: i32 = LOCK_CLASS + 2;
/// That of the lock by which sinks take turns in a rebuild.
pub const REBUILD_LOCK_CLASS: i32 = LOCK_CLASS + 3;

/// The purpose of a transaction. It shows in `application_name`.
#[derive(Debug, Clone, Copy)]
pub enum Role {
    Writer,
    Eraser,
    Rebuild,
    Statistics,
}

impl Database {
    /// Begins a transaction with the lock. Returns false, without a transaction, if another one keeps it.
    ///
    /// An advisory lock is granted in the order of the requests, and needs no table.
    pub async fn try_begin(&self, role: Role) -> Result<bool, Problem> {
        let schema = &self.schema;
        let timeout = match role {
            Role::Eraser => ERASER_TURN_TIMEOUT,
            Role::Rebuild => REBUILD_TURN_TIMEOUT,
            Role::Writer | Role::Statistics => WRITER_TURN_TIMEOUT,
        };
        let timeout_ms = timeout.as_millis();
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
                Ok(false)
            }
            begun => Ok(begun.map(|()| true)?),
        }
    }

    /// Begins a transaction without the lock.
    pub fn begin_statements(&self, role: Role) -> String {
        format!(
            "BEGIN ISOLATION LEVEL READ COMMITTED;
             SET LOCAL application_name = 'reckon-connect {role:?}';
             SELECT pg_advisory_xact_lock_shared({ID_LOCK_CLASS}, {0}),
               pg_advisory_xact_lock_shared({MEMBER_LOCK_CLASS}, hashtext('{1}')),
               set_config('search_path', concat_ws(',', '{1}', nullif(current_setting('search_path'), '')), true)",
            self.id, self.schema
        )
    }

    /// A transaction that also needs the lock of the schema takes that one first.
    pub async fn lock_rebuild(&self) -> Result<(), Problem> {
        let statements = format!(
            "SET LOCAL lock_timeout = 0; SET LOCAL statement_timeout = 0; SET LOCAL jit = off;
             SELECT pg_advisory_xact_lock({REBUILD_LOCK_CLASS}, hashtext('{}'))",
            self.schema
        );
        Ok(self.client.batch_execute(&statements).await?)
    }

    /// Ends the transactions of all writers of this schema. They repeat them.
    pub async fn disconnect_writers(&self) -> Result<(), Problem> {
        let statement = format!(
            "SELECT pg_terminate_backend(pid) FROM pg_locks JOIN pg_stat_activity USING (pid)
             WHERE locktype = 'advisory' AND classid = {LOCK_CLASS} AND objid = hashtext('{}')::oid AND objsubid = 2
               AND datname = current_database() AND usename = session_user AND application_name = 'reckon-connect {:?}'",
 self.schema, Role::Writer
        );
        if !self.query_as_login(&statement).await?.is_empty() {
            tracing::info!(
                "a transaction of a sink was rolled back, because it kept the lock of the schema"
            );
        }
        Ok(())
    }
}
