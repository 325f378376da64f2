//! The load on etcd: each event is a new key.

use anyhow::{Result, ensure};
use clap::Parser;
use etcd_client::Client;
use reckon_bench_peers::{DATA, Load, Writer};
use uuid::Uuid;

struct EtcdWriter {
    connection: Client,
    prefix: String,
    version: u64,
}

impl Writer for EtcdWriter {
    async fn append(&mut self, _events: u64) -> Result<()> {
        self.connection.put(format!("{}/{:012}", self.prefix, self.version), DATA, None).await?;
        self.version += 1;
        Ok(())
    }
}

#[tokio::main]
async fn main() -> Result<()> {
    let (load, run) = (Load::parse(), Uuid::new_v4());
    ensure!(load.per_append.get() == 1, "--per-append is {}, must be 1 for etcd", load.per_append);
    load.run(
        async |endpoint| Ok(Client::connect([endpoint], None).await?),
        |connection, client| EtcdWriter {
            connection,
            prefix: format!("{run}/{client}"),
            version: 0,
        },
    )
    .await
}
