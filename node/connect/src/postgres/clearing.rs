//! The statements that clear the rows of erased keys.
//!
//! A key whose update fails or waits holds up no other key. Its rows are cleared without triggers, and its failure is
//! recorded for a later retry. If the triggers read the old data, the rows keep it for that retry.

use std::collections::BTreeMap;
use std::sync::LazyLock;
use std::time::Duration;

use reckon_api::metadata_from_data;
use tokio::time::{Instant, sleep};
use tokio_postgres::Error;
use tokio_postgres::types::Type;

use super::budget::TimeBudget;
use super::database::Database;
use super::errors::{check_count, without_data};
use super::lock::Role;
use crate::limits::{
    ERASURE_BESIDE_TIME_MAX, ERASURE_LOCK_TIMEOUT, ERASURE_RETRIES_MAX, ERASURE_TIME_MAX,
    LOCKED_ROW_PAUSE,
};
use crate::problem::Problem;

/// Whether a row has metadata that an erasure leaves. Its quotes also work within the texts of a function.
pub static KEEPS_METADATA: LazyLock<String> = LazyLock::new(|| {
    format!("metadata_content_type <> $type${}$type$", metadata_from_data::CONTENT_TYPE)
});
pub static CLEAR: LazyLock<String> = LazyLock::new(|| {
    let keeps = &*KEEPS_METADATA;
    format!(
        "data = NULL, data_bytes = NULL, erased = true, metadata = CASE WHEN {keeps} THEN metadata END,
         metadata_bytes = CASE WHEN {keeps} THEN metadata_bytes END"
    )
});
pub const IS_READABLE: &str = "(NOT erased OR data IS NOT NULL OR data_bytes IS NOT NULL)";

/// Rows that were deleted earlier may have had the key.
const NOTE_ERASURE: &str =
    "UPDATE {schema}.reckon_changed SET is_erased = true WHERE NOT is_erased AND versions <> '{}'";

/// Keys whose common update has failed.
struct Failure {
    key_ids: Vec<String>,
    cause: String,
}

/// Records the keys and clears their rows. The caller has the lock, as for [`retry`].
pub(crate) async fn erase(database: &Database, key_ids: &[String]) -> Result<(), Problem> {
    let record = format!(
        "INSERT INTO {}.erased_keys SELECT unnest($1) ON CONFLICT DO NOTHING",
        database.schema
    );
    database.for_keys(&record, key_ids).await.map_err(without_data)?;
    let recorded = format!(
        "SELECT FROM unnest($1) AS key_id JOIN {}.erased_keys USING (key_id)",
        database.schema
    );
    let found = database.client.execute_typed(&recorded, &[(&key_ids, Type::TEXT_ARRAY)]).await;
    check_count(found, key_ids.len(), "erased_keys")?;
    database.limit_statements(Duration::ZERO).await?;
    if !key_ids.is_empty() {
        database.run_script(NOTE_ERASURE).await?;
    }
    let mut locked = find_locked(database, key_ids).await?;
    if !locked.is_empty() {
        sleep(LOCKED_ROW_PAUSE).await;
        locked = find_locked(database, &locked).await?;
    }
    let free: Vec<String> = key_ids.iter().filter(|it| !locked.contains(it)).cloned().collect();
    if !locked.is_empty() {
        let cause = "another transaction has locked one of them".to_owned();
        record_failures(database, vec![Failure { key_ids: locked, cause }], true).await?;
    }
    let update = async |keys: &[String], budget: &TimeBudget| clear(database, keys, budget).await;
    clear_by_force(database, attempt_by_halves(database, &free, update).await?).await
}

/// Clears the committed rows while a writer keeps the lock. Returns false if that fails, or has to wait for the writer.
pub(crate) async fn clear_beside_writer(
    database: &Database,
    key_ids: &[String],
) -> Result<bool, Problem> {
    database.client.batch_execute(&database.begin_statements(Role::Eraser)).await?;
    database.limit_statements(ERASURE_BESIDE_TIME_MAX).await?;
    if database.lock_checkpoint("erasures").await.is_err() {
        return database.roll_back().await.map(|()| false);
    }
    let budget = TimeBudget::new(Instant::now(), ERASURE_BESIDE_TIME_MAX);
    let cause = attempt(database, clear(database, key_ids, &budget)).await?;
    database.client.batch_execute("COMMIT").await.map_err(without_data)?;
    Ok(cause.is_none())
}

/// Repeats the update of some keys with a failure. Returns whether all of them have succeeded.
pub(crate) async fn retry(database: &Database, timeout: Duration) -> Result<bool, Problem> {
    let kept = choose_failed(database, true).await?;
    let has_succeeded = retry_keys(database, &kept, true, timeout).await?;
    // The commit of cleared data must not wait for the hanging trigger of another key.
    if find_readable(database, &kept).await?.len() < kept.len() {
        return Ok(has_succeeded);
    }
    Ok(retry_keys(database, &choose_failed(database, false).await?, false, timeout).await?
        && has_succeeded)
}

/// Describes a recorded failure. Rows that still have their data come first, then keys that have failed alone.
pub(crate) async fn find_failure(database: &Database) -> Result<Option<String>, Problem> {
    let statement = format!(
        "SELECT 'the rows of the erased key ' || key_id || ' ' || failure FROM {}.erased_keys
         WHERE failure IS NOT NULL ORDER BY has_data DESC, is_retried DESC, key_id LIMIT 1",
        database.schema
    );
    Ok(database.for_keys(&statement, &[]).await?.pop())
}

/// Keys before their first retry come first, and alone: they may have failed only because of another key.
async fn choose_failed(database: &Database, have_data: bool) -> Result<Vec<String>, Error> {
    let statement = format!(
        "WITH failed AS (SELECT * FROM {}.erased_keys WHERE failure IS NOT NULL AND has_data = {have_data})
         SELECT key_id FROM failed WHERE is_retried = (SELECT bool_and(is_retried) FROM failed)
         ORDER BY random() LIMIT {ERASURE_RETRIES_MAX}",
        database.schema
    );
    database.for_keys(&statement, &[]).await
}

async fn retry_keys(
    database: &Database,
    key_ids: &[String],
    have_data: bool,
    timeout: Duration,
) -> Result<bool, Problem> {
    let (started, mut has_succeeded) = (Instant::now(), true);
    let note_retry = format!(
        "UPDATE {}.erased_keys SET is_retried = true WHERE key_id = ANY($1)",
        database.schema
    );
    for key in key_ids.chunks(1).take_while(|_| started.elapsed() < ERASURE_LOCK_TIMEOUT) {
        let again = async {
            if !have_data {
                // A trigger may test that `erased` changes.
                update_without_triggers(database, "erased = false", key).await?;
            }
            clear(database, key, &TimeBudget::for_retry(Instant::now(), timeout)).await
        };
        if let Some(cause) = attempt(database, again).await? {
            has_succeeded = false;
            clear_by_force(database, vec![Failure { key_ids: key.to_vec(), cause }]).await?;
            database.for_keys(&note_retry, key).await.map_err(without_data)?;
        } else {
            set_failure(database, key, None, false).await?;
        }
    }
    Ok(has_succeeded)
}

/// The keys among these that have rows with data.
async fn find_readable(database: &Database, key_ids: &[String]) -> Result<Vec<String>, Error> {
    let statement = format!(
        "SELECT DISTINCT key_id FROM {}.events
         WHERE key_id = ANY($1) AND {IS_READABLE}",
        database.schema
    );
    database.for_keys(&statement, key_ids).await
}

/// The keys among these whose update would wait for a row of `events`. A row without `xmax` has no lock.
async fn find_locked(database: &Database, key_ids: &[String]) -> Result<Vec<String>, Error> {
    let rows = format!(
        "SELECT key_id, position FROM {}.events WHERE key_id = ANY($1) AND NOT erased AND xmax <> 0",
        database.schema
    );
    let statement = format!(
        "WITH free AS ({rows} FOR NO KEY UPDATE SKIP LOCKED) SELECT DISTINCT key_id FROM ({rows} EXCEPT TABLE free) AS locked"
    );
    database.for_keys(&statement, key_ids).await
}

/// Runs an update for the keys with data, and while time remains for the halves of a failed one.
async fn attempt_by_halves(
    database: &Database,
    key_ids: &[String],
    update: impl AsyncFn(&[String], &TimeBudget) -> Result<bool, Error>,
) -> Result<Vec<Failure>, Problem> {
    let readable = find_readable(database, key_ids).await?;
    let budget = TimeBudget::new(Instant::now(), ERASURE_TIME_MAX);
    let (mut parts, mut failures) = (vec![readable.as_slice()], Vec::new());
    while let Some(keys) = parts.pop().filter(|it| !it.is_empty()) {
        match attempt(database, update(keys, &budget)).await? {
            None => {}
            Some(_) if keys.len() > 1 && !budget.is_spent(Instant::now()) => {
                parts.extend(keys.chunks(keys.len().div_ceil(2)));
            }
            Some(cause) => failures.push(Failure { key_ids: keys.to_vec(), cause }),
        }
    }
    Ok(failures)
}

/// Runs an update, which returns whether it had its effect. Otherwise rolls it back, and returns the cause.
async fn attempt(
    database: &Database,
    update: impl Future<Output = Result<bool, Error>>,
) -> Result<Option<String>, Problem> {
    let (client, timeout_ms) = (&database.client, ERASURE_LOCK_TIMEOUT.as_millis());
    client.batch_execute(&format!("SET LOCAL lock_timeout = {timeout_ms}; SET LOCAL statement_timeout = 0; SAVEPOINT attempt")).await?;
    let cause = match update.await {
        Ok(has_effect) => (!has_effect).then(|| "a trigger or rule skips or undoes it".to_owned()),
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

/// Clears rows with their triggers. Returns whether all data is gone.
async fn clear(
    database: &Database,
    key_ids: &[String],
    budget: &TimeBudget,
) -> Result<bool, Error> {
    let Database { client, schema, .. } = database;
    // The aggregate keeps the planner from a scan of the table, which it would expect to find the first rows sooner.
    let slices = format!(
        "DECLARE slices CURSOR FOR SELECT array_agg(position) FROM (
           SELECT position, row_number() OVER () / {} AS slice FROM {schema}.events
           WHERE key_id = ANY($1) AND NOT erased
         ) AS numbered GROUP BY slice ORDER BY slice",
        budget.rows_max
    );
    database.for_keys(&slices, key_ids).await?;
    // The subquery hides the number of rows. Otherwise a medium table would be scanned for each slice.
    let update = format!(
        "UPDATE {schema}.events SET {} WHERE position = ANY((SELECT $1)::bigint[]) AND NOT erased",
        *CLEAR
    );
    // By position, because a trigger may change `key_id`.
    let verify = format!(
        "SELECT FROM {schema}.events WHERE position = ANY((SELECT $1)::bigint[]) AND {IS_READABLE}"
    );
    let mut has_rows = false;
    loop {
        let started = Instant::now();
        let Some(slice) = client.query_typed_opt("FETCH slices", &[]).await? else { break };
        budget.credit(Instant::now(), started.elapsed());
        let positions: Vec<i64> = slice.try_get(0)?;
        database.limit_statements(budget.statement_timeout(Instant::now())).await?;
        client.execute_typed(&update, &[(&positions, Type::INT8_ARRAY)]).await?;
        client.batch_execute("SET CONSTRAINTS ALL IMMEDIATE; SET CONSTRAINTS ALL DEFERRED; SET LOCAL statement_timeout = 0").await?;
        let started = Instant::now();
        if client.execute_typed(&verify, &[(&positions, Type::INT8_ARRAY)]).await? > 0 {
            return Ok(false);
        }
        budget.credit(Instant::now(), started.elapsed());
        budget.credit_rows(Instant::now(), positions.len());
        has_rows = true;
    }
    client.batch_execute("CLOSE slices").await?;
    if has_rows {
        database.run_script("SELECT {schema}.reckon_verify(true, true)").await?;
    }
    Ok(find_readable(database, key_ids).await?.is_empty())
}

/// Clears rows without their triggers, and records why.
async fn clear_by_force(database: &Database, failures: Vec<Failure>) -> Result<(), Problem> {
    if failures.is_empty() {
        return Ok(());
    }
    // Without the data, a retry would succeed and leave what the triggers have derived from it.
    let reads = database.expand("SELECT WHERE {schema}.reckon_reads_old_data()");
    if database.client.execute_typed(&reads, &[]).await? > 0 {
        return record_failures(database, failures, true).await;
    }
    let key_ids: Vec<String> = failures.iter().flat_map(|it| &it.key_ids).cloned().collect();
    record_failures(database, failures, false).await?;
    let update = async |keys: &[String], _: &TimeBudget| {
        update_without_triggers(database, &CLEAR, keys).await?;
        Ok(find_readable(database, keys).await?.is_empty())
    };
    record_failures(database, attempt_by_halves(database, &key_ids, update).await?, true).await
}

/// Other transactions never see the triggers and rules disabled.
async fn update_without_triggers(
    database: &Database,
    assignments: &str,
    key_ids: &[String],
) -> Result<(), Error> {
    let Database { client, schema, .. } = database;
    let suspend = format!("SELECT {schema}.reckon_suspend('{schema}.events')");
    let enabling = database.for_keys(&suspend, &[]).await?.concat();
    let update = format!("UPDATE {schema}.events SET {assignments} WHERE key_id = ANY($1)");
    database.for_keys(&update, key_ids).await?;
    client.batch_execute(&enabling).await
}

async fn record_failures(
    database: &Database,
    failures: Vec<Failure>,
    has_data: bool,
) -> Result<(), Problem> {
    let mut keys_by_text = BTreeMap::<String, Vec<String>>::new();
    for Failure { key_ids, cause } in failures {
        let state = match key_ids.len() {
            _ if has_data => "still have their data",
            1 => "are cleared, but the update trigger fails",
            _ => {
                "are cleared, but the update trigger fails for it or for a key that was erased with it"
            }
        };
        keys_by_text.entry(format!("{state}: {cause}")).or_default().extend(key_ids);
    }
    for (text, key_ids) in keys_by_text {
        set_failure(database, &key_ids, Some(text), has_data).await?;
    }
    Ok(())
}

async fn set_failure(
    database: &Database,
    key_ids: &[String],
    failure: Option<String>,
    has_data: bool,
) -> Result<(), Problem> {
    let statement = format!(
        "UPDATE {}.erased_keys SET failure = $2, has_data = {has_data} WHERE key_id = ANY($1)",
        database.schema
    );
    let parameters = [(&key_ids as _, Type::TEXT_ARRAY), (&failure as _, Type::TEXT)];
    check_count(
        database.client.execute_typed(&statement, &parameters).await,
        key_ids.len(),
        "erased_keys",
    )
}
