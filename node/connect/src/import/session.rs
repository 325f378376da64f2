//! A connection that only reads.

use std::cell::Cell;

use futures::stream::LocalBoxStream;
use futures::{StreamExt as _, TryStreamExt as _};
use reckon_api::text;
use tokio_postgres::types::{ToSql, Type};
use tokio_postgres::{Error, Row};

use super::error::MoveError;
use super::options::ImportOptions;
use crate::postgres::{Access, Database, Target};

/// A policy that hides rows fails the query, as for `pg_dump`. The settings of the role change no text of a value, and end
/// no long read.
const BEGIN: &str = "BEGIN READ ONLY; SET LOCAL row_security = off; SET LOCAL statement_timeout = 0; \
    SET LOCAL idle_in_transaction_session_timeout = 0; SET LOCAL DateStyle = ISO; SET LOCAL TimeZone = UTC; \
    SET LOCAL IntervalStyle = postgres; SET LOCAL bytea_output = hex; SET LOCAL extra_float_digits = 3; \
    SELECT set_config('transaction_timeout', '0', true) WHERE current_setting('transaction_timeout', true) <> '0'";

pub type Parameters<'a> = &'a [(&'a (dyn ToSql + Sync), Type)];

/// Each statement has its own transaction, so a pooler may be in between, and an idle import delays no vacuum.
#[derive(Debug)]
pub struct Session {
    database: Database,
    /// A failed statement or an unfinished read has left its transaction open.
    is_in_transaction: Cell<bool>,
}

impl Session {
    pub async fn connect(options: &ImportOptions) -> Result<Self, MoveError> {
        let url = match &options.from {
            Some(url) => Some(text::trimmed(url).to_owned()),
            None => Target::configured_url(options.url_file.as_deref())?,
        };
        let targets = Target::of_url(url.as_deref(), options.postgres_ca_file.as_deref())?;
        let database = Database::open(targets, Access::Read).await?;
        Ok(Self { database, is_in_transaction: Cell::new(false) })
    }

    /// The zone in which the server turns `now()` into a time without zone, unless a client sets another one.
    pub async fn default_time_zone(&self) -> Result<String, Error> {
        let statement = "SELECT current_setting('TimeZone')";
        self.database.client.query_typed_one(statement, &[]).await?.try_get(0)
    }

    pub async fn query(&self, statement: &str, values: Parameters<'_>) -> Result<Vec<Row>, Error> {
        self.stream(statement, values).await?.try_collect().await
    }

    /// The server sends further rows only as fast as the caller takes them.
    pub async fn stream(
        &self,
        statement: &str,
        values: Parameters<'_>,
    ) -> Result<LocalBoxStream<'_, Result<Row, Error>>, Error> {
        self.begin().await?;
        let values = values.iter().map(|(value, kind)| (*value, kind.clone()));
        let rows = self.database.client.query_typed_raw(statement, values).await?;
        let end = futures::stream::once(self.commit()).try_filter_map(async |()| Ok(None));
        Ok(rows.chain(end).boxed_local())
    }

    /// The names and types of the columns of a query, and the tables and sequences to which its writers write.
    pub async fn describe(&self, query: &str) -> Result<(Vec<(String, Type)>, Vec<u32>), Error> {
        self.begin().await?;
        let client = &self.database.client;
        let statement =
            client.prepare(&format!("SELECT * FROM ({query}\n) source LIMIT 0")).await?;
        client.query(&statement, &[]).await?;
        let columns = statement.columns().iter();
        let columns = columns.map(|it| (it.name().to_owned(), it.type_().clone())).collect();
        drop(statement);
        let relations = client.query_typed(include_str!("relations.sql"), &[]).await?;
        let relations = relations.iter().map(|row| row.try_get(0)).collect::<Result<_, _>>()?;
        self.commit().await?;
        Ok((columns, relations))
    }

    async fn begin(&self) -> Result<(), Error> {
        if self.is_in_transaction.replace(true) {
            self.database.client.batch_execute("ROLLBACK").await?;
        }
        self.database.client.batch_execute(BEGIN).await
    }

    async fn commit(&self) -> Result<(), Error> {
        self.is_in_transaction.set(false);
        self.database.client.batch_execute("COMMIT").await
    }
}
