//! Refreshes the statistics of the planner after erasures: they contain whole values of sampled rows.

use std::convert::Infallible;
use std::time::Duration;

use tokio::time::{Instant, sleep};
use tokio_postgres::types::Type;

use super::Sink;
use super::database::Database;
use super::errors::without_data;
use super::lock::Role;
use super::state::{RebuildPhase, SchemaState};
use super::watchdog::Work;
use crate::limits::{ANALYZE_DELAY_MAX, ANALYZE_LOCK_TIMEOUT, ANALYZE_PAUSE_FACTOR, RETRY_PAUSE};
use crate::problem::{Cause, Problem};
use crate::status::Part;

const TABLES: &str = "
    SELECT format('%I.%I', schemaname, tablename) FROM pg_tables, (TABLE {schema}.reckon_state LIMIT 1) AS state
    WHERE tablename NOT IN ('checkpoint', 'erased_keys') AND (schemaname = '{next}' OR schemaname = '{name}'
      AND (tablename = 'events' OR format('table %I', tablename) = ANY(setup_objects)))";

/// Runs whenever the eraser finds the statistics outdated.
pub async fn keep_refreshing(sink: &Sink<'_>) -> Infallible {
    let mut failing_since = None;
    loop {
        if failing_since.is_none() {
            sink.outdated_statistics.notified().await;
        }
        let started = Instant::now();
        let problem = refresh(sink, ANALYZE_LOCK_TIMEOUT).await.err();
        failing_since = problem.as_ref().map(|_| failing_since.unwrap_or(started));
        let is_lasting = failing_since.is_some_and(|it: Instant| it.elapsed() >= ANALYZE_DELAY_MAX);
        sink.status.set_problem(Part::Statistics, problem.filter(|_| is_lasting));
        sleep(
            (started.elapsed() * ANALYZE_PAUSE_FACTOR).clamp(*RETRY_PAUSE.end(), ANALYZE_DELAY_MAX),
        )
        .await;
    }
}

pub async fn refresh(sink: &Sink<'_>, lock_timeout: Duration) -> Result<(), Problem> {
    let database = sink.connect().await?;
    sink.watch(&database, Work::Background, analyze_tables(&database, lock_timeout)).await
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
    let analyze = format!(
        "SELECT {schema}.reckon_analyze(id) FROM to_regclass($1) AS id WHERE id IS NOT NULL"
    );
    let mut outcome = Ok(());
    for table in database.for_keys(&database.expand(TABLES), &[]).await? {
        client.batch_execute(&begin).await?;
        let analyzed = client.execute_typed(&analyze, &[(&table, Type::TEXT)]).await;
        client.batch_execute("COMMIT").await.map_err(without_data)?;
        if let Err(error) = analyzed {
            let cause = without_data(error).message;
            outcome = Err(Cause::ErasureIncomplete
                .with(format!("the statistics of {table} may still have erased data: {cause}")));
        }
    }
    outcome?;
    // Otherwise the tables of a rebuild may have had the data still.
    if pending.is_none() || phase == RebuildPhase::None {
        let record = format!("UPDATE {schema}.reckon_state SET analyzed = $1");
        client.batch_execute(&begin).await?;
        client.execute_typed(&record, &[(&erasures, Type::TEXT)]).await?;
        client.batch_execute("COMMIT").await?;
    }
    Ok(())
}
