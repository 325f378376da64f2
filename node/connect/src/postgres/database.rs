//! A connection to the database, and the lock of the sink's schema.
//!
//! No setting, lock or prepared statement outlasts its transaction, so a pooler may be in between.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use tokio::time::{sleep, timeout};
use tokio_postgres::error::SqlState;
use tokio_postgres::types::Type;
use tokio_postgres::{Client, Row};
use tokio_util::task::AbortOnDropHandle;

use super::url::Target;
use crate::limits::{
    CHECKPOINT_LOCK_TIMEOUT, ERASER_SILENCE_MAX, HOLDER_COPY_TIME_MAX, HOLDER_SILENCE_MAX,
    LOCK_TIMEOUT, NAME_BYTES_MAX, NEXT_HOST_DELAY,
};
use crate::options::PostgresOptions;
use crate::problem::{Cause, Problem};

/// The first key of the advisory lock: "RECK".
const LOCK_CLASS: i32 = 0x5245_434B;
/// The first key of the advisory lock that marks a transaction with the id of its connection.
pub const ID_LOCK_CLASS: i32 = LOCK_CLASS + 1;

/// Dropping it ends the connection, and rolls its transaction back.
#[derive(Debug)]
pub struct Database {
    pub client: Client,
    /// With quotes.
    pub schema: String,
    /// Identifies the session also behind a pooler: by a lock in transactions, and otherwise in `application_name`.
    pub id: u32,
    _connection: AbortOnDropHandle<Result<(), tokio_postgres::Error>>,
}

/// The purpose of a transaction. It shows in `application_name`.
#[derive(Debug, Clone, Copy)]
pub enum Role {
    Writer,
    Eraser,
}

impl Database {
    /// Connects to the first host that accepts writes. A failure names the cause for each host.
    pub async fn connect(options: &PostgresOptions) -> Result<Self, Problem> {
        let attempt = async |(target, index): (Target, u32)| {
            sleep(NEXT_HOST_DELAY * index).await;
            (index, Self::connect_to(target, options).await)
        };
        let mut attempts: FuturesUnordered<_> =
            Target::load(options)?.into_iter().zip(0..).map(attempt).collect();
        let mut problems = BTreeMap::new();
        while let Some((index, connected)) = attempts.next().await {
            match connected {
                Ok(database) => return Ok(database),
                Err(problem) => drop(problems.insert(index, problem)),
            }
        }
        let mut problems: Vec<Problem> = problems.into_values().collect();
        // A standby is unavailable also when all is well.
        problems.sort_by_key(|it| it.cause == Cause::DatabaseUnavailable);
        let messages: Vec<&str> = problems.iter().map(|it| it.message.as_str()).collect();
        Err(problems[0].cause.with(messages.join("; ")))
    }

    async fn connect_to(mut target: Target, options: &PostgresOptions) -> Result<Self, Problem> {
        let id = uuid::Uuid::new_v4().as_fields().0 & i32::MAX.cast_unsigned();
        let name =
            name_session(target.config.get_application_name().unwrap_or("reckon-connect"), id);
        target.config.application_name(name);
        let connecting = timeout(target.timeout, target.config.connect(target.tls.connector()?));
        let connected =
            connecting.await.map_err(|_elapsed| silent(target.timeout)).and_then(|it| Ok(it?));
        let (client, connection) = connected.map_err(|Problem { cause, message }| {
            let hint = match &message {
                it if it.contains("does not support TLS") => {
                    "; to connect without it, add ?sslmode=disable to the URL"
                }
                it if it.contains("UnknownIssuer") => {
                    "; name its CA in trustedCertificates or --postgres-ca-file"
                }
                it if it.contains("UnsupportedCertVersion") => {
                    "; give it an X.509 v3 certificate with a subjectAltName"
                }
                _ => "",
            };
            cause.with(format!(
                "cannot connect to PostgreSQL at {}: {message}{hint}",
                target.address()
            ))
        })?;
        if let Some(encoding) = connection.parameter("server_encoding").filter(|it| *it != "UTF8") {
            return Err(Cause::InvalidSetting
                .with(format!("the database has the encoding {encoding}, must have UTF8")));
        }
        let schema = format!("\"{}\"", options.schema);
        Ok(Self {
            client,
            schema,
            id,
            _connection: AbortOnDropHandle::new(tokio::spawn(connection)),
        })
    }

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

    pub async fn roll_back(&self) -> Result<(), Problem> {
        Ok(self.client.batch_execute("ROLLBACK").await?)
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

    /// Sets the timeout of the further statements of this transaction. Zero means none.
    pub async fn limit_statements(&self, timeout: Duration) -> Result<(), tokio_postgres::Error> {
        self.client
            .batch_execute(&format!("SET LOCAL statement_timeout = {}", timeout.as_millis()))
            .await
    }

    /// Ends the transactions of all writers of this schema. They repeat them.
    pub async fn disconnect_writers(&self) -> Result<(), Problem> {
        self.disconnect(&format!("application_name = 'reckon-connect {:?}'", Role::Writer)).await
    }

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

    pub async fn is_true(&self, condition: &str, parameter: &str) -> Result<bool, Problem> {
        let statement = format!("SELECT {condition}");
        Ok(self
            .client
            .query_typed_one(&statement, &[(&parameter, Type::TEXT)])
            .await?
            .try_get(0)?)
    }

    /// Runs a statement with ids of keys as `$1`, and returns the texts of its first column.
    pub async fn for_keys(
        &self,
        statement: &str,
        key_ids: &[String],
    ) -> Result<Vec<String>, tokio_postgres::Error> {
        let rows = self.client.query_typed(statement, &[(&key_ids, Type::TEXT_ARRAY)]).await?;
        rows.iter().map(|row| row.try_get(0)).collect()
    }

    /// Runs a statement in a transaction of its own. With another default `role`, it would not see the sink's sessions.
    pub async fn query_as_login(&self, statement: &str) -> Result<Vec<Row>, tokio_postgres::Error> {
        let ((), rows, ()) = futures::try_join!(
            self.client.batch_execute("BEGIN; SET LOCAL ROLE NONE"),
            self.client.query_typed(statement, &[]),
            self.client.batch_execute("COMMIT")
        )?;
        Ok(rows)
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

pub fn silent(timeout: Duration) -> Problem {
    Cause::DatabaseUnavailable
        .with(format!("PostgreSQL has not answered within {} s", timeout.as_secs()))
}

/// The server would escape other characters than ASCII, and then cut the id off.
fn name_session(name: &str, id: u32) -> String {
    let id = format!(" {id:08x}");
    let name = name.replace(|it: char| !matches!(it, ' '..='~'), "?");
    format!("{name:.*}{id}", NAME_BYTES_MAX - id.len())
}
