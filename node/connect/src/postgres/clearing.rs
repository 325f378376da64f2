//! The statements that clear the rows of erased keys.
//!
//! A key whose update fails or waits holds up no other key. Its rows are cleared without triggers, and its failure is
//! recorded for a later retry.

use tokio::time::Instant;
use tokio_postgres::Error;
use tokio_postgres::types::Type;

use super::database::{Database, Role};
use super::errors::without_data;
use crate::limits::{
    ERASURE_BESIDE_TIME_MAX, ERASURE_LOCK_TIMEOUT, ERASURE_RETRIES_MAX, ERASURE_TIME_MAX,
    ERASURE_TIME_PER_ROW, STATEMENT_TIMEOUT_MS,
};
use crate::problem::Problem;

const CLEAR: &str = "data = NULL, data_bytes = NULL, erased = true";

/// Records the keys and clears their rows. The caller has the lock, as for [`retry`].
pub async fn erase(database: &Database, key_ids: &[String]) -> Result<(), Problem> {
    let record = format!(
        "INSERT INTO {}.erased_keys SELECT unnest($1) ON CONFLICT DO NOTHING",
        database.schema
    );
    database.for_keys(&record, key_ids).await?;
    let (readable, rows) = find_readable(database, key_ids).await?;
    let deadline = Instant::now() + ERASURE_TIME_MAX + ERASURE_TIME_PER_ROW * rows;
    let (mut parts, mut failed, mut cause) = (vec![readable.as_slice()], Vec::new(), String::new());
    while let Some(keys) = parts.pop().filter(|it| !it.is_empty()) {
        match attempt(database, clear(database, keys, Some(deadline))).await? {
            None => {}
            Some(_) if keys.len() > 1 && Instant::now() < deadline => {
                parts.extend(keys.chunks(keys.len().div_ceil(2)));
            }
            Some(message) => {
                failed.extend_from_slice(keys);
                cause = message;
            }
        }
    }
    clear_by_force(database, &failed, &cause).await
}

/// Clears the committed rows while a writer keeps the lock. Returns false if that fails, or has to wait for the writer.
pub async fn clear_beside_writer(database: &Database, key_ids: &[String]) -> Result<bool, Problem> {
    database.client.batch_execute(&database.begin_statements(Role::Eraser)).await?;
    let deadline = Instant::now() + ERASURE_BESIDE_TIME_MAX;
    let cause = attempt(database, clear(database, key_ids, Some(deadline))).await?;
    database.client.batch_execute("COMMIT").await.map_err(without_data)?;
    Ok(cause.is_none())
}

/// Repeats the update of some keys with a failure, without a time limit. Returns whether all of them have succeeded.
pub async fn retry(database: &Database) -> Result<bool, Problem> {
    let schema = &database.schema;
    let failed = format!(
        "SELECT key_id FROM {schema}.erased_keys WHERE failure IS NOT NULL ORDER BY random() LIMIT {ERASURE_RETRIES_MAX}"
    );
    let (started, mut has_succeeded) = (Instant::now(), true);
    for key in database
        .for_keys(&failed, &[])
        .await?
        .chunks(1)
        .take_while(|_| started.elapsed() < ERASURE_LOCK_TIMEOUT)
    {
        let again = async {
            // A trigger may test that `erased` changes.
            update_without_triggers(database, "erased = false", key).await?;
            clear(database, key, None).await
        };
        if let Some(cause) = attempt(database, again).await? {
            has_succeeded = false;
            clear_by_force(database, key, &cause).await?;
        } else {
            set_failure(database, key, None).await?;
        }
    }
    Ok(has_succeeded)
}

/// The keys among these that have rows with data, and the number of these rows.
async fn find_readable(
    database: &Database,
    key_ids: &[String],
) -> Result<(Vec<String>, u32), Error> {
    let statement = format!(
        "SELECT coalesce(array_agg(DISTINCT key_id), '{{}}'), count(*) FROM {}.events
         WHERE key_id = ANY($1) AND (NOT erased OR data IS NOT NULL OR data_bytes IS NOT NULL)",
        database.schema
    );
    let row = database.client.query_typed_one(&statement, &[(&key_ids, Type::TEXT_ARRAY)]).await?;
    Ok((row.try_get(0)?, row.try_get::<_, i64>(1)?.try_into().unwrap_or(u32::MAX)))
}

/// Runs an update, which returns whether it had its effect. Otherwise rolls it back, and returns the cause.
async fn attempt(
    database: &Database,
    update: impl Future<Output = Result<bool, Error>>,
) -> Result<Option<String>, Problem> {
    let (client, timeout_ms) = (&database.client, ERASURE_LOCK_TIMEOUT.as_millis());
    client.batch_execute(&format!("SET LOCAL lock_timeout = {timeout_ms}; SET LOCAL statement_timeout = 0; SAVEPOINT attempt")).await?;
    let cause = match update.await {
        Ok(has_effect) => (!has_effect).then(|| "a trigger skips it".to_owned()),
        Err(error) => Some(without_data(error).message),
    };
    client
        .batch_execute(if cause.is_some() {
            "ROLLBACK TO attempt; RELEASE attempt"
        } else {
            "RELEASE attempt"
        })
        .await?;
    Ok(cause)
}

async fn clear(
    database: &Database,
    key_ids: &[String],
    deadline: Option<Instant>,
) -> Result<bool, Error> {
    let Database { client, schema, .. } = database;
    let (least, most) = STATEMENT_TIMEOUT_MS.into_inner();
    let timeout_ms = deadline.map_or(0, |it| (it - Instant::now()).as_millis().clamp(least, most));
    client.batch_execute(&format!("SET LOCAL statement_timeout = {timeout_ms}")).await?;
    database
        .for_keys(
            &format!("UPDATE {schema}.events SET {CLEAR} WHERE key_id = ANY($1) AND NOT erased"),
            key_ids,
        )
        .await?;
    client.batch_execute("SET CONSTRAINTS ALL IMMEDIATE; SET CONSTRAINTS ALL DEFERRED; SET LOCAL statement_timeout = 0").await?;
    Ok(find_readable(database, key_ids).await?.0.is_empty())
}

/// Clears rows without their triggers, and records why.
async fn clear_by_force(
    database: &Database,
    key_ids: &[String],
    cause: &str,
) -> Result<(), Problem> {
    set_failure(
        database,
        key_ids,
        Some(format!("are cleared, but their update trigger fails: {cause}")),
    )
    .await?;
    let (readable, _) = find_readable(database, key_ids).await?;
    let (mut parts, started) = (vec![readable.as_slice()], Instant::now());
    while let Some(keys) = parts.pop().filter(|it| !it.is_empty()) {
        match attempt(database, update_without_triggers(database, CLEAR, keys)).await? {
            None => {}
            Some(_) if keys.len() > 1 && started.elapsed() < ERASURE_TIME_MAX => {
                parts.extend(keys.chunks(keys.len().div_ceil(2)));
            }
            Some(cause) => {
                set_failure(database, keys, Some(format!("still have their data: {cause}")))
                    .await?;
            }
        }
    }
    Ok(())
}

/// Other transactions never see the triggers disabled. Returns true, for [`attempt`].
async fn update_without_triggers(
    database: &Database,
    assignments: &str,
    key_ids: &[String],
) -> Result<bool, Error> {
    let Database { client, schema, .. } = database;
    let enabling = format!(
        "SELECT format('ALTER TABLE {schema}.events ENABLE %s TRIGGER %I',
                       CASE tgenabled WHEN 'A' THEN 'ALWAYS' WHEN 'R' THEN 'REPLICA' END, tgname)
         FROM pg_trigger WHERE tgrelid = '{schema}.events'::regclass AND NOT tgisinternal AND tgenabled <> 'D'"
    );
    let enabling = database.for_keys(&enabling, &[]).await?.join(";");
    client.batch_execute(&format!("ALTER TABLE {schema}.events DISABLE TRIGGER USER")).await?;
    let update = format!("UPDATE {schema}.events SET {assignments} WHERE key_id = ANY($1)");
    database.for_keys(&update, key_ids).await?;
    client.batch_execute(&enabling).await.map(|()| true)
}

async fn set_failure(
    database: &Database,
    key_ids: &[String],
    failure: Option<String>,
) -> Result<(), Error> {
    let statement =
        format!("UPDATE {}.erased_keys SET failure = $2 WHERE key_id = ANY($1)", database.schema);
    database
        .client
        .execute_typed(&statement, &[(&key_ids, Type::TEXT_ARRAY), (&failure, Type::TEXT)])
        .await
        .map(drop)
}
