//! Refreshes the statistics of the planner after erasures: they contain whole values of sampled rows.

use std::collections::HashSet;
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
use crate::limits::{
    ANALYZE_LOCK_TIMEOUT, ANALYZE_PAUSE, AUTOVACUUM_CANCEL_INTERVAL, ERASURE_LOCK_TIMEOUT,
};
use crate::problem::{Cause, Problem};
use crate::status::Part;

/// The switch of a rebuild changes the names of tables, but not their ids. Partitioned tables precede their partitions.
const TABLES: &str = "
    SELECT t.oid, {schema}.reckon_name(t.oid) FROM pg_class t
    WHERE relkind IN ('r', 'p') AND relname NOT IN ('checkpoint', 'erased_keys')
      AND (relnamespace = to_regnamespace('{next}') OR {is_filled})
      OR relispopulated AND t.oid IN (SELECT id FROM {schema}.reckon_copies()
                                      WHERE NOT is_view OR NOT is_outdated AND {schema}.reckon_may_analyze(id))
    ORDER BY relkind";

/// The tables that a retry can skip while the state of the erasures stays the same.
#[derive(Debug, Default)]
pub struct AnalyzedTables {
    erasures: String,
    ids: HashSet<Oid>,
}

/// Runs whenever the eraser finds the statistics outdated.
pub(crate) async fn keep_refreshing(sink: &Sink<'_>) -> Infallible {
    let mut next_long_wait = Instant::now();
    loop {
        sink.outdated_statistics.notified().await;
        let started = Instant::now();
        let mut analyzed = AnalyzedTables::default();
        let mut lock_timeout = ANALYZE_LOCK_TIMEOUT;
        while let Err(problem) = refresh(sink, lock_timeout, &mut analyzed).await {
            if started.elapsed() >= sink.options.slow_after() {
                sink.status.set_problem(Part::Statistics, Some(problem));
            }
            sleep(ANALYZE_PAUSE).await;
            lock_timeout = if Instant::now() < next_long_wait {
                ANALYZE_LOCK_TIMEOUT
            } else {
                next_long_wait = Instant::now() + AUTOVACUUM_CANCEL_INTERVAL;
                ERASURE_LOCK_TIMEOUT
            };
        }
        sleep(ANALYZE_PAUSE).await;
    }
}

/// Confirms the erasures that the rows have shown before the refresh.
pub(crate) async fn refresh(
    sink: &Sink<'_>,
    lock_timeout: Duration,
    analyzed: &mut AnalyzedTables,
) -> Result<(), Problem> {
    let cleared = sink.cleared.borrow().clone();
    let database = sink.connect().await?;
    sink.watch(&database, Work::Background, analyze_tables(&database, lock_timeout, analyzed))
        .await?;
    sink.status.confirm_erasures(cleared);
    sink.status.set_problem(Part::Statistics, None);
    Ok(())
}

async fn analyze_tables(
    database: &Database,
    lock_timeout: Duration,
    analyzed: &mut AnalyzedTables,
) -> Result<(), Problem> {
    let Database { client, schema, .. } = database;
    let Some(SchemaState { unanalyzed: Some(erasures), pending, phase, .. }) =
        SchemaState::find(database).await?
    else {
        return Ok(());
    };
    // Otherwise the tables of a rebuild may still have the data.
    let is_final = pending.is_none() || phase == RebuildPhase::None;
    if analyzed.erasures != erasures {
        *analyzed = AnalyzedTables { erasures: erasures.clone(), ids: HashSet::new() };
    }
    let begin = format!(
        "{}; SET LOCAL jit = off; SET LOCAL statement_timeout = 0; SET LOCAL lock_timeout = {}",
        database.begin_statements(Role::Statistics),
        lock_timeout.as_millis()
    );
    let analyze = format!("SELECT {schema}.reckon_analyze(oid) FROM pg_class WHERE oid = $1");
    let mut problem = None;
    client.batch_execute(&begin).await?;
    let tables = client.query_typed(&database.expand(TABLES), &[]).await?;
    client.batch_execute("COMMIT").await?;
    for table in tables {
        let id: Oid = table.try_get(0)?;
        if analyzed.ids.contains(&id) {
            continue;
        }
        client.batch_execute(&begin).await?;
        let outcome = client.execute_typed(&analyze, &[(&id, Type::OID)]).await;
        client.batch_execute("COMMIT").await.map_err(without_data)?;
        if let Err(error) = outcome {
            problem = Some(describe_failure(table.try_get(1)?, error));
        } else if is_final {
            analyzed.ids.insert(id);
        }
    }
    if let Some(problem) = problem {
        return Err(problem);
    }
    if is_final {
        let record = format!("UPDATE {schema}.reckon_state SET analyzed = $1");
        client.batch_execute(&begin).await?;
        client.execute_typed(&record, &[(&erasures, Type::TEXT)]).await?;
        client.batch_execute("COMMIT").await?;
    }
    Ok(())
}

fn describe_failure(table: &str, error: tokio_postgres::Error) -> Problem {
    let cause = if error.code() == Some(&SqlState::LOCK_NOT_AVAILABLE) {
        "ANALYZE waits for a lock, such as that of a VACUUM or CREATE INDEX".to_owned()
    } else {
        without_data(error).message
    };
    Cause::ErasureIncomplete
        .with(format!("the statistics of {table} may still have erased data: {cause}"))
}
