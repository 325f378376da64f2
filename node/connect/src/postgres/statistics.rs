//! Refreshes the statistics of the planner after erasures: they contain whole values of sampled rows.

use std::convert::Infallible;
use std::time::Duration;

use tokio::time::{Instant, sleep};
use tokio_postgres::error::SqlState;
use tokio_postgres::types::{Oid, Type};

use super::Sink;
use super::database::Database;
use super::errors::without_data;
use super::lock::Role;
use super::state::{RebuildPhase, SchemaState};
use super::watchdog::Work;
use crate::limits::{ANALYZE_LOCK_TIMEOUT, ANALYZE_PAUSE};
use crate::problem::{Cause, Problem};
use crate::status::Part;

/// The switch of a rebuild changes the names of tables, but not their ids.
const TABLES: &str = "
    SELECT t.oid, format('%s.%I', relnamespace::regnamespace, relname) FROM pg_class t
    WHERE relkind IN ('r', 'p') AND relname NOT IN ('checkpoint', 'erased_keys')
      AND (relnamespace = to_regnamespace('{next}') OR {is_filled})";
const IS_IN_MAINTENANCE: &str = "EXISTS (
    SELECT FROM pg_locks JOIN pg_stat_activity USING (pid)
    WHERE granted AND datname = current_database()
      AND relation IN (SELECT $1::oid UNION SELECT relid FROM pg_partition_tree($1::oid))
      AND (application_name = 'reckon-connect Rebuild' OR pid IN (
        SELECT pid FROM pg_stat_progress_vacuum UNION SELECT pid FROM pg_stat_progress_analyze
        UNION SELECT pid FROM pg_stat_progress_create_index)))";

/// Runs whenever the eraser finds the statistics outdated.
pub async fn keep_refreshing(sink: &Sink<'_>) -> Infallible {
    loop {
        sink.outdated_statistics.notified().await;
        if refresh(sink, ANALYZE_LOCK_TIMEOUT).await.is_err() {
            retry_refresh(sink).await;
        }
        sleep(ANALYZE_PAUSE).await;
    }
}

/// Confirms the erasures that the rows have shown before the refresh.
pub async fn refresh(sink: &Sink<'_>, lock_timeout: Duration) -> Result<(), Problem> {
    let cleared = sink.cleared.borrow().clone();
    let database = sink.connect().await?;
    sink.watch(&database, Work::Background, analyze_tables(&database, lock_timeout)).await?;
    sink.status.confirm_erasures(cleared);
    sink.status.set_problem(Part::Statistics, None);
    Ok(())
}

async fn retry_refresh(sink: &Sink<'_>) {
    let mut failing_since = Instant::now();
    loop {
        sleep(ANALYZE_PAUSE).await;
        let cleared = sink.cleared.borrow().clone();
        let Err(problem) = refresh(sink, ANALYZE_LOCK_TIMEOUT).await else { return };
        if problem.cause == Cause::StatisticsOutdated {
            failing_since = Instant::now();
            // A vacuum can take hours, and is no stall. Only a sink that keeps running can keep warning instead.
            if !sink.options.until_caught_up {
                sink.status.confirm_erasures(cleared);
            }
        } else if failing_since.elapsed() < sink.options.slow_after() {
            continue;
        }
        sink.status.set_problem(Part::Statistics, Some(problem));
    }
}

async fn analyze_tables(database: &Database, lock_timeout: Duration) -> Result<(), Problem> {
    let Database { client, schema, .. } = database;
    let Some(SchemaState { unanalyzed: Some(erasures), pending, phase, .. }) =
        SchemaState::find(database).await?
    else {
        return Ok(());
    };
    let begin = format!(
        "{}; SET LOCAL jit = off; SET LOCAL statement_timeout = 0; SET LOCAL lock_timeout = {}",
        database.begin_statements(Role::Statistics),
        lock_timeout.as_millis()
    );
    let analyze = format!("SELECT {schema}.reckon_analyze(oid) FROM pg_class WHERE oid = $1");
    let mut problems = Vec::new();
    client.batch_execute(&begin).await?;
    let tables = client.query_typed(&database.expand(TABLES), &[]).await?;
    client.batch_execute("COMMIT").await?;
    for table in tables {
        let id: Oid = table.try_get(0)?;
        client.batch_execute(&begin).await?;
        let analyzed = client.execute_typed(&analyze, &[(&id, Type::OID)]).await;
        client.batch_execute("COMMIT").await.map_err(without_data)?;
        let Err(error) = analyzed else { continue };
        let name: &str = table.try_get(1)?;
        let risk = format!("the statistics of {name} may still have erased data");
        let is_locked = error.code() == Some(&SqlState::LOCK_NOT_AVAILABLE);
        problems.push(
            if is_locked && database.is_true(IS_IN_MAINTENANCE, &id.to_string()).await? {
                Cause::StatisticsOutdated.with(format!(
                    "{risk} until a running VACUUM, ANALYZE, CREATE INDEX or rebuild ends"
                ))
            } else {
                Cause::ErasureIncomplete.with(format!("{risk}: {}", without_data(error).message))
            },
        );
    }
    if let Some(problem) = problems.into_iter().min_by_key(|it| it.cause.is_warning()) {
        return Err(problem);
    }
    // Otherwise the tables of a rebuild may have had the data still.
    if pending.is_none() || phase == RebuildPhase::None {
        let record = format!("UPDATE {schema}.reckon_state SET analyzed = $1");
        client.batch_execute(&begin).await?;
        client.execute_typed(&record, &[(&erasures, Type::TEXT)]).await?;
        client.batch_execute("COMMIT").await?;
    }
    Ok(())
}
