//! The load on `umadb`: each client has its own tag, and appends without a condition.

use std::sync::Arc;

use anyhow::Result;
use clap::Parser;
use reckon_bench_peers::{DATA, Load, Writer};
use umadb_client::AsyncUmaDbClient;
use umadb_dcb::{DcbEvent, DcbEventStoreAsync};
use uuid::Uuid;

struct UmaDbWriter {
    connection: Arc<AsyncUmaDbClient>,
    tag: String,
}

impl Writer for UmaDbWriter {
    async fn append(&mut self, events: u64) -> Result<()> {
        let events = (0..events).map(|_| DcbEvent {
            event_type: "t".into(),
            data: DATA.into(),
            tags: vec![self.tag.clone()],
            ..DcbEvent::new()
        });
        self.connection.append(events.collect(), None, None).await?;
        Ok(())
    }
}

#[tokio::main]
async fn main() -> Result<()> {
    let (load, run) = (Load::parse(), Uuid::new_v4());
    load.run(
        async |endpoint| {
            Ok(Arc::new(AsyncUmaDbClient::connect(endpoint.into(), None, None, None).await?))
        },
        |connection, client| UmaDbWriter { connection, tag: format!("s:{run}-{client}") },
    )
    .await
}
