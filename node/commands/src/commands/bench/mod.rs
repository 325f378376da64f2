//! `reckon bench`: measures the speed of a store from this machine.
//!
//! [`load`] starts the operations, a workload runs them, and [`tally`] counts the results.

mod append;
mod cause;
mod consume;
mod kurrentdb;
mod load;
mod mixed;
mod orders;
mod payload;
mod read;
mod report;
mod tally;

use std::num::NonZeroUsize;

use clap::Subcommand;
use reckon_api::Client;

use crate::failure::Failure;
use crate::output::Output;
use append::AppendArgs;
use cause::CauseArgs;
use consume::{ConsumeArgs, DeliverArgs, FollowArgs};
use load::LoadArgs;
use mixed::MixedArgs;
use orders::{CommandsArgs, OrdersArgs};
use read::{ReadAllArgs, ReadStreamArgs};

/// Measure how fast the store appends, reads and delivers events.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
The benchmark appends real events to streams whose names start with --prefix: use a store that you
can delete afterwards.

Examples:
  reckon bench append --clients 256 --seconds 10
  reckon bench append --per-append 100 --streams 64 --operations 10000
  reckon bench append --clients 4096 --rate 20000
  reckon bench append --condition --clients 1024
  reckon bench read-stream --streams 1000 --limit 100
  reckon bench read-all --clients 1 --stale
  reckon bench read-all --rotate-tags 1000 --limit 100 --clients 64
  reckon bench mixed --reads-percent 80 --output json")]
pub struct Bench {
    #[command(subcommand)]
    workload: Workload,
}

#[derive(Debug, Subcommand)]
enum Workload {
    /// Append events.
    #[command(after_help = "Examples:\n  reckon bench append --clients 256 --seconds 10")]
    Append(Measured<AppendArgs>),
    /// Read streams that `append` has filled.
    #[command(after_help = "Examples:\n  reckon bench read-stream --streams 1000 --limit 100")]
    ReadStream(Measured<ReadStreamArgs>),
    /// Read events of all streams, with or without a filter.
    #[command(
        after_help = "Examples:\n  reckon bench read-all --rotate-tags 1000 --limit 100 --clients 64"
    )]
    ReadAll(Box<Measured<ReadAllArgs>>),
    /// Find related events that `append --related` has written: effects, chains of causes and correlated events.
    #[command(
        after_help = "Examples:\n  reckon bench append --per-append 100 --related 20 --operations 1000\n  reckon bench cause --groups 5000 --clients 1"
    )]
    Cause(Measured<CauseArgs>),
    /// Consume a subscription and acknowledge its events. Each client is a consumer.
    #[command(
        after_help = "Examples:\n  reckon subscription create bench --all\n  reckon bench consume --clients 1"
    )]
    Consume(Measured<ConsumeArgs>),
    /// Follow the whole store, or single streams.
    #[command(after_help = "Examples:\n  reckon bench follow --clients 1")]
    Follow(Measured<FollowArgs>),
    /// Append events, and measure the time from the acknowledgement to the delivery.
    #[command(after_help = "Examples:\n  reckon bench deliver --rate 2000")]
    Deliver(Measured<DeliverArgs>),
    /// Append to streams and read them at the same time.
    #[command(after_help = "Examples:\n  reckon bench mixed --reads-percent 80")]
    Mixed(Measured<MixedArgs>),
    /// Create the streams for `commands`: orders of ten events with random ids, ten orders in each append.
    #[command(after_help = "Examples:\n  reckon bench orders --operations 10000")]
    Orders(Measured<OrdersArgs>),
    /// Handle commands as an ordinary service does: read a random order, then append an event with its version.
    #[command(
        after_help = "Examples:\n  reckon bench orders --operations 10000\n  reckon bench commands --orders 100000 --connections 4"
    )]
    Commands(Measured<CommandsArgs>),
}

/// A workload and its load.
#[derive(Debug, clap::Args)]
struct Measured<W: clap::Args> {
    #[command(flatten)]
    load: LoadArgs,
    #[command(flatten)]
    workload: W,
    /// The number of connections that the clients share.
    #[arg(long, default_value = "1")]
    connections: NonZeroUsize,
}

impl Bench {
    /// Runs the benchmark. Each call of `connect` must return a client with its own connection.
    pub async fn run(
        self,
        connect: impl Fn() -> Result<Client, Failure>,
        output: &mut Output,
    ) -> Result<(), Failure> {
        // Without any subscriber, each span of HTTP/2 is offered to the crate `log`.
        let _ = tracing::subscriber::set_global_default(tracing::subscriber::NoSubscriber::new());
        match self.workload {
            Workload::Append(Measured { load, workload, connections }) => {
                let clients = clients(connections, connect)?;
                load.run("append", workload.workload(&clients)?, output).await
            }
            Workload::ReadStream(Measured { load, workload, connections }) => {
                let clients = clients(connections, connect)?;
                load.run("read-stream", workload.workload(clients)?, output).await
            }
            Workload::ReadAll(measured) => {
                let Measured { load, workload, connections } = *measured;
                let clients = clients(connections, connect)?;
                load.run("read-all", workload.workload(clients)?, output).await
            }
            Workload::Cause(Measured { load, workload, connections }) => {
                let clients = clients(connections, connect)?;
                load.run("cause", workload.workload(clients), output).await
            }
            Workload::Consume(Measured { load, workload, connections }) => {
                let clients = clients(connections, connect)?;
                let workload = workload.workload(clients, load.clients());
                load.run("consume", workload, output).await
            }
            Workload::Follow(Measured { load, workload, connections }) => {
                let clients = clients(connections, connect)?;
                let workload = workload.workload(clients, load.clients());
                load.run("follow", workload, output).await
            }
            Workload::Deliver(Measured { load, workload, connections }) => {
                let clients = clients(connections, connect)?;
                load.run("deliver", workload.workload(clients)?, output).await
            }
            Workload::Mixed(Measured { load, workload, connections }) => {
                let clients = clients(connections, connect)?;
                load.run("mixed", workload.workload(clients)?, output).await
            }
            Workload::Orders(Measured { load, workload, connections }) => {
                let clients = clients(connections, connect)?;
                load.run("orders", workload.workload(clients)?, output).await
            }
            Workload::Commands(Measured { load, workload, connections }) => {
                let workload = workload.workload(clients(connections, connect)?, load.clients())?;
                load.run("commands", workload, output).await
            }
        }
    }
}

fn clients(
    connections: NonZeroUsize,
    connect: impl Fn() -> Result<Client, Failure>,
) -> Result<Vec<Client>, Failure> {
    (0..connections.get()).map(|_| connect()).collect()
}

/// The item that a client uses.
fn pick<T>(of: &[T], client: u64) -> &T {
    &of[client as usize % of.len()]
}
