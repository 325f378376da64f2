//! Loads the index pages that the writer is about to change, on a second connection.
//!
//! Each stream has its own place in the index on stream and version. When that index outgrows the memory of the server,
//! a `COPY` waits for one page after the other. The writer never waits for this, so a failure is no problem of the sink.

use std::collections::HashSet;
use std::convert::Infallible;

use reckon_api::v1::change_item::Kind;
use tokio::sync::{Notify, watch};
use tokio::time::{sleep, timeout};
use tokio_postgres::types::Type;

use super::database::{Database, silent};
use super::encoder::to_bigint;
use crate::limits::{
    DATABASE_TIMEOUT, PREFETCH_BACKWARD_STREAMS_MAX, PREFETCH_PAUSE, PREFETCH_STREAMS_MIN,
    PREFETCH_TIME_MAX,
};
use crate::options::PostgresOptions;
use crate::problem::Problem;

/// Streams, and the first new version of each.
type Places = (Vec<String>, Vec<i64>);

#[derive(Debug, Default)]
pub struct Prefetcher {
    requests: watch::Sender<Places>,
    in_the_way: Notify,
}

impl Prefetcher {
    /// Replaces a request that has not begun yet.
    pub fn request(&self, changes: &[Kind]) {
        if changes.len() < PREFETCH_STREAMS_MIN {
            return;
        }
        let ((mut streams, mut versions), mut seen) = (Places::default(), HashSet::new());
        for change in changes {
            if let Kind::Event(event) = change
                && seen.insert(&event.stream_id)
            {
                streams.push(event.stream_id.clone());
                versions.push(to_bigint(event.version));
            }
        }
        if streams.len() <= PREFETCH_BACKWARD_STREAMS_MAX {
            streams.reverse();
            versions.reverse();
        }
        if streams.len() >= PREFETCH_STREAMS_MIN {
            self.requests.send_replace((streams, versions));
        }
    }

    /// Closes the connection for a while: it may have the last slot of the role or of a pooler.
    pub fn give_way(&self) {
        self.in_the_way.notify_waiters();
    }

    pub async fn run(&self, options: &PostgresOptions) -> Infallible {
        let mut requests = self.requests.subscribe();
        loop {
            requests.changed().await.expect("the sender outlives this call");
            tokio::select! {
                served = serve(&mut requests, options) => match served {
                    Ok(()) => continue,
                    Err(problem) => tracing::debug!(%problem, "cannot prefetch the index"),
                },
                () = self.in_the_way.notified() => {}
            }
            sleep(PREFETCH_PAUSE).await;
        }
    }
}

/// Keeps a connection as long as requests arrive.
async fn serve(
    requests: &mut watch::Receiver<Places>,
    options: &PostgresOptions,
) -> Result<(), Problem> {
    let database = Database::connect(options).await?;
    loop {
        let places = requests.borrow_and_update().clone();
        timeout(DATABASE_TIMEOUT, look_up(&database, places))
            .await
            .map_err(|_elapsed| silent(DATABASE_TIMEOUT))??;
        if timeout(PREFETCH_TIME_MAX, requests.changed()).await.is_err() {
            return Ok(());
        }
    }
}

async fn look_up(database: &Database, (streams, versions): Places) -> Result<(), Problem> {
    let Database { client, schema, .. } = database;
    let timeout_ms = PREFETCH_TIME_MAX.as_millis();
    // A serializable read would take a predicate lock for each page.
    let begin = format!(
        "BEGIN ISOLATION LEVEL READ COMMITTED; SET LOCAL jit = off; SET LOCAL statement_timeout = {timeout_ms}"
    );
    // Unlike a join, the subquery keeps the order.
    let select = format!(
        "SELECT count((SELECT 1 FROM {schema}.events WHERE stream = place.stream AND version = place.version))
         FROM unnest($1, $2) AS place (stream, version)"
    );
    let parameters = [(&streams as _, Type::TEXT_ARRAY), (&versions as _, Type::INT8_ARRAY)];
    // In one round trip, to begin before the `COPY`.
    futures::try_join!(
        client.batch_execute(&begin),
        client.execute_typed(&select, &parameters),
        client.batch_execute("COMMIT")
    )?;
    Ok(())
}
