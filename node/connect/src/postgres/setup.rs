//! Creates the tables of a sink, and runs the user's SQL in the same transaction.

use std::path::Path;

use tokio_postgres::Error;
use tokio_postgres::error::ErrorPosition;
use tokio_postgres::types::Type;
use uuid::Uuid;

use super::database::Database;
use super::lock::Role;
use super::url::read_text;
use crate::problem::{Cause, Problem};

/// What the schemas of version 0.2.4 lack.
const STATE_AND_FUNCTIONS: &str = concat!(
    include_str!("sql/state.sql"),
    include_str!("sql/setup.sql"),
    include_str!("sql/triggers.sql"),
    include_str!("sql/derived.sql"),
    include_str!("sql/removal.sql"),
    include_str!("sql/wait.sql")
);

#[derive(Debug, Clone)]
pub struct Setup {
    text: String,
    /// Ignores the kind and amount of white space.
    pub digest: String,
}

#[derive(Debug)]
pub enum SetupSource<'a> {
    File(&'a Path),
    /// A pipe can be read only once.
    Fixed(Setup),
}

impl<'a> SetupSource<'a> {
    pub fn new(file: Option<&'a Path>) -> Result<Self, Problem> {
        match file {
            None => Ok(Self::Fixed(Setup::new(String::new()))),
            Some(pipe) if pipe.exists() && !pipe.is_file() && !pipe.is_dir() => {
                Self::File(pipe).read().map(Self::Fixed)
            }
            Some(file) => Ok(Self::File(file)),
        }
    }

    pub fn read(&self) -> Result<Setup, Problem> {
        let file = match self {
            Self::File(file) => file,
            Self::Fixed(setup) => return Ok(setup.clone()),
        };
        let text = read_text(file)?;
        if text.trim().is_empty() {
            return Err(
                Cause::InvalidSetting.with(format!("the setup {} is empty", file.display()))
            );
        }
        Ok(Setup::new(text))
    }
}

impl Setup {
    fn new(text: String) -> Self {
        let words: Vec<&str> = text.split_whitespace().collect();
        let digest = Uuid::new_v5(&Uuid::nil(), words.join(" ").as_bytes()).to_string();
        Self { text, digest }
    }

    /// The schema `target` must be first in the `search_path`.
    pub async fn create_tables(&self, database: &Database, target: &str) -> Result<(), Error> {
        let Database { client, schema, .. } = database;
        client.batch_execute(&include_str!("sql/tables.sql").replace("{schema}", target)).await?;
        let insert = format!("INSERT INTO {target}.checkpoint (setup_digest) VALUES ($1)");
        client.execute_typed(&insert, &[(&self.digest, Type::TEXT)]).await?;
        detect_loads(database, target).await?;
        let run = format!("SELECT {schema}.reckon_run_setup($1, '{target}')");
        client.execute_typed(&run, &[(&self.text, Type::TEXT)]).await.map(drop)
    }
}

/// Creates the tables, or adds to those of version 0.2.4 what they lack.
pub(crate) async fn ensure_tables(
    database: &Database,
    source: &SetupSource<'_>,
) -> Result<(), Problem> {
    if database.has_table("checkpoint").await? && database.has_table("reckon_state").await? {
        return Ok(());
    }
    while !database.try_begin(Role::Writer).await? {}
    // Another sink may have created them during the wait for the lock.
    if !database.has_table("checkpoint").await? {
        create_schema(database, &source.read()?).await?;
    } else if !database.has_table("reckon_state").await? {
        database.read_checkpoint("changes").await?;
        act_as_owner(database).await?;
        database.run_script(STATE_AND_FUNCTIONS).await?;
        database.run_script(include_str!("sql/adopt.sql")).await?;
        detect_loads(database, &database.schema).await?;
    }
    Ok(database.client.batch_execute("COMMIT").await?)
}

/// Gives the new objects of this transaction to the owner of the tables, also if an administrator runs the sink.
pub(crate) async fn act_as_owner(database: &Database) -> Result<(), Error> {
    let assume = "SELECT set_config('role', tableowner, true) FROM pg_tables
        WHERE schemaname = '{name}' AND tablename = 'events' AND pg_has_role(tableowner, 'MEMBER')";
    database.run_script(assume).await
}

pub fn describe_failure(error: Error) -> Problem {
    // A statement within a function or a `DO` block has a further line of context.
    let direct =
        error.as_db_error().filter(|it| it.where_().is_some_and(|it| it.lines().count() == 1));
    let place = match direct.and_then(|it| it.position()) {
        Some(ErrorPosition::Internal { position, query }) => {
            format!(
                " in line {}",
                1 + query.chars().take(*position as usize).filter(|it| *it == '\n').count()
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

async fn detect_loads(database: &Database, target: &str) -> Result<(), Error> {
    let create = format!(
        "CREATE OR REPLACE TRIGGER reckon_note_load BEFORE INSERT ON {target}.checkpoint
         FOR EACH ROW EXECUTE FUNCTION {{schema}}.reckon_note_load()"
    );
    database.run_script(&create).await
}

async fn create_schema(database: &Database, setup: &Setup) -> Result<(), Problem> {
    let schema = &database.schema;
    database.refuse_running_restore().await?;
    // `IF NOT EXISTS` needs the right to create schemas also for an existing one.
    if database.is_true("to_regnamespace($1) IS NULL", schema).await? {
        database.run_script("CREATE SCHEMA {schema}").await?;
    }
    // A user may have dropped only the other tables, to fill them again.
    if !database.has_table("reckon_state").await? {
        database.run_script(STATE_AND_FUNCTIONS).await?;
    }
    let objects = format!("SELECT name FROM {schema}.reckon_objects('{schema}')");
    let earlier = database.for_keys(&objects, &[]).await?;
    setup.create_tables(database, schema).await.map_err(describe_failure)?;
    let record = format!(
        "UPDATE {schema}.reckon_state
         SET is_loaded_twice = false, setup_objects = ARRAY({objects} EXCEPT SELECT unnest($1))"
    );
    database.for_keys(&record, &earlier).await?;
    Ok(())
}
