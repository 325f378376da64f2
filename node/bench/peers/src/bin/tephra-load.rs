//! The load on Tephra: each client has its own tag, and appends without a condition.

use std::sync::Arc;

use anyhow::Result;
use clap::Parser;
use reckon_bench_peers::{DATA, Load, Writer};
use tephra_client::{AsyncClient, Event};

struct TephraWriter {
    connection: Arc<AsyncClient>,
    tag: String,
}

impl Writer for TephraWriter {
    async fn append(&mut self, events: u64) -> Result<()> {
        let events = (0..events).map(|_| Event::new("t", [self.tag.as_str()], DATA));
        let events = events.collect::<Result<Vec<_>, _>>()?;
        self.connection.append(events, None).await?;
        Ok(())
    }
}

#[tokio::main]
async fn main() -> Result<()> {
    let load = Load::parse();
    load.run(
        async |endpoint| Ok(Arc::new(AsyncClient::connect(endpoint).await?)),
        |connection, client| TephraWriter { connection, tag: format!("s:{client}") },
    )
    .await
}
