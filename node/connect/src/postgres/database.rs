//! A connection to the database.
//!
//! No setting, lock or prepared statement outlasts its transaction, so a pooler may be in between.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use tokio::time::{sleep, timeout};
use tokio_postgres::config::TargetSessionAttrs;
use tokio_postgres::types::Type;
use tokio_postgres::{Client, Row};
use tokio_util::task::AbortOnDropHandle;

use super::url::Target;
use crate::limits::{NAME_BYTES_MAX, NEXT_HOST_DELAY};
use crate::options::PostgresOptions;
use crate::problem::{Cause, Problem};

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

/// What a connection is for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Access<'a> {
    /// It accepts a standby, a role that may only read, and any encoding.
    Read,
    Write {
        schema: &'a str,
    },
}

impl Database {
    /// Connects to the first host that accepts writes.
    pub async fn connect(options: &PostgresOptions) -> Result<Self, Problem> {
        Self::open(Target::load(options)?, Access::Write { schema: &options.schema }).await
    }

    /// Connects to the first host that permits the access. A failure names the cause for each host.
    pub async fn open(targets: Vec<Target>, access: Access<'_>) -> Result<Self, Problem> {
        let attempt = async |(target, index): (Target, u32)| {
            sleep(NEXT_HOST_DELAY * index).await;
            (index, Self::connect_to(target, access).await)
        };
        let mut attempts: FuturesUnordered<_> = targets.into_iter().zip(0..).map(attempt).collect();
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

    async fn connect_to(mut target: Target, access: Access<'_>) -> Result<Self, Problem> {
        if access == Access::Read {
            target.config.target_session_attrs(TargetSessionAttrs::Any);
        }
        let id = uuid::Uuid::new_v4().as_fields().0 & i32::MAX.cast_unsigned();
        let name =
            name_session(target.config.get_application_name().unwrap_or("reckon-connect"), id);
        target.config.application_name(name);
        let connecting = timeout(target.timeout, target.config.connect(target.tls.connector()?));
        let connected =
            connecting.await.map_err(|_elapsed| silent(target.timeout)).and_then(|it| Ok(it?));
        let (client, connection) = connected.map_err(|Problem { cause, message }| {
            let hint = hint_for(&message, &target).map_or_default(|it| format!("; {it}"));
            cause.with(format!("cannot connect to PostgreSQL at {}: {message}{hint}", target.host))
        })?;
        let schema = match (access, connection.parameter("server_encoding")) {
            (Access::Read, _) => String::new(),
            (Access::Write { schema }, None | Some("UTF8")) => format!("\"{schema}\""),
            (Access::Write { .. }, Some(encoding)) => {
                return Err(Cause::InvalidSetting
                    .with(format!("the database has the encoding {encoding}, must have UTF8")));
            }
        };
        Ok(Self {
            client,
            schema,
            id,
            _connection: AbortOnDropHandle::new(tokio::spawn(connection)),
        })
    }

    pub async fn roll_back(&self) -> Result<(), Problem> {
        Ok(self.client.batch_execute("ROLLBACK").await?)
    }

    /// Sets the timeout of the further statements of this transaction. Zero means none.
    pub async fn limit_statements(&self, timeout: Duration) -> Result<(), tokio_postgres::Error> {
        self.client
            .batch_execute(&format!("SET LOCAL statement_timeout = {}", timeout.as_millis()))
            .await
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
}

pub fn silent(timeout: Duration) -> Problem {
    Cause::DatabaseUnavailable
        .with(format!("PostgreSQL has not answered within {} s", timeout.as_secs()))
}

fn hint_for<'a>(failure: &str, target: &'a Target) -> Option<&'a str> {
    let hints = [
        ("does not support TLS", Some("to connect without it, add ?sslmode=disable to the URL")),
        ("UnknownIssuer", Some("name its CA in trustedCertificates or --postgres-ca-file")),
        ("UnsupportedCertVersion", Some("give it an X.509 v3 certificate with a subjectAltName")),
        ("password missing", target.password_hint.as_deref()),
    ];
    hints.into_iter().find(|(symptom, _)| failure.contains(symptom))?.1
}

/// The server would escape other characters than ASCII, and then cut the id off.
fn name_session(name: &str, id: u32) -> String {
    let id = format!(" {id:08x}");
    let name = name.replace(|it: char| !matches!(it, ' '..='~'), "?");
    format!("{name:.*}{id}", NAME_BYTES_MAX - id.len())
}
