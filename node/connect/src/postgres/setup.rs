//! Creates the tables of a sink, and runs the user's SQL in the same transaction.

use std::path::Path;

use tokio_postgres::error::ErrorPosition;
use tokio_postgres::types::Type;
use uuid::Uuid;

use super::database::Database;
use super::lock::Role;
use super::url::read_text;
use crate::problem::{Cause, Problem};

/// Does nothing if the tables exist. Returns a warning if they were created with other SQL.
pub async fn ensure_tables(
    database: &Database,
    file: Option<&Path>,
) -> Result<Option<Problem>, Problem> {
    let setup = file.map_or(Ok(String::new()), read_setup);
    while !database.has_tables().await? {
        if database.try_begin(Role::Writer).await? {
            create_tables(database, &setup.clone()?).await?;
            database.client.batch_execute("COMMIT").await?;
        }
    }
    let saved = database.read_checkpoint("setup_digest").await?;
    let is_changed = file.is_some() && !setup.is_ok_and(|setup| digest_of(&setup) == saved);
    Ok(is_changed.then(|| {
        Cause::SetupChanged.with(format!(
            "the setup has changed or disappeared since the schema {} was created, and does not run again; use a new schema, or \
             apply the change by hand",
            database.schema
        ))
    }))
}

/// Ignores the kind and amount of white space.
fn digest_of(setup: &str) -> String {
    let words: Vec<&str> = setup.split_whitespace().collect();
    Uuid::new_v5(&Uuid::nil(), words.join(" ").as_bytes()).to_string()
}

fn read_setup(file: &Path) -> Result<String, Problem> {
    let empty = || Cause::InvalidSetting.with(format!("the setup {} is empty", file.display()));
    Some(read_text(file)?).filter(|it| !it.trim().is_empty()).ok_or_else(empty)
}

async fn create_tables(database: &Database, setup: &str) -> Result<(), Problem> {
    let Database { client, schema, .. } = database;
    // Another sink may have created them during the wait for the lock. `to_regclass` would use an outdated cache.
    let name = schema.trim_matches('"');
    if database
        .is_true(
            "EXISTS (SELECT FROM pg_tables WHERE schemaname = $1 AND tablename = 'checkpoint')",
            name,
        )
        .await?
    {
        return Ok(());
    }
    database.refuse_running_restore().await?;
    // `IF NOT EXISTS` needs the right to create schemas also for an existing one.
    if database.is_true("to_regnamespace($1) IS NULL", schema).await? {
        client.batch_execute(&format!("CREATE SCHEMA {schema}")).await?;
    }
    client.batch_execute(&include_str!("tables.sql").replace("{schema}", schema)).await?;
    let insert = format!("INSERT INTO {schema}.checkpoint (setup_digest) VALUES ($1)");
    client.execute_typed(&insert, &[(&digest_of(setup), Type::TEXT)]).await?;
    // `EXECUTE` refuses a `COMMIT`, which would leave the tables with half of their triggers after an error.
    client
        .execute_typed("SELECT set_config('reckon.setup', $1, true)", &[(&setup, Type::TEXT)])
        .await?;
    let executed =
        client.batch_execute("DO $$ BEGIN EXECUTE current_setting('reckon.setup'); END $$").await;
    executed.map_err(|error| describe_failure(error, setup))
}

fn describe_failure(error: tokio_postgres::Error, setup: &str) -> Problem {
    let place = match error.as_db_error().and_then(|it| it.position()) {
        Some(ErrorPosition::Internal { position, query }) if query == setup => {
            format!(
                " in line {}",
                1 + setup.chars().take(*position as usize).filter(|it| *it == '\n').count()
            )
        }
        _ => String::new(),
    };
    let Problem { cause, message } = error.into();
    let hint =
        if message.contains("transaction commands") { "; remove BEGIN and COMMIT" } else { "" };
    let cause = if cause == Cause::DatabaseRefused { Cause::SetupFailed } else { cause };
    cause.with(format!("the setup failed{place}, and nothing was created: {message}{hint}"))
}
