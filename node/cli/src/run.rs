//! Runs each command, independent of how the store is reached.

use reckon_api::Client;

use crate::args::Command;
use crate::cluster;
use crate::failure::Failure;
use crate::output::Output;

impl Command {
    /// Whether the command connects to a store.
    #[cfg(feature = "kubectl")]
    pub fn needs_store(&self) -> bool {
        match self {
            Self::Security(_) => false,
            Self::Token(token) => token.needs_store(),
            _ => true,
        }
    }

    /// Runs a command with a client from `connect`. Must be called in a tokio runtime.
    pub async fn run(
        self,
        connect: impl Fn() -> Result<Client, Failure>,
        output: &mut Output,
    ) -> Result<(), Failure> {
        if output.format().is_for_graphs()
            && !matches!(&self, Self::Cause(cause) if cause.is_graph())
        {
            let message = "--output dot and --output mermaid are only for `reckon cause graph`";
            return Err(Failure::usage(message));
        }
        let command = match self {
            Self::Security(security) => return security.run(output),
            Self::Token(token) => return token.run(connect, output).await,
            other => other,
        };
        let client = connect()?;
        match command {
            Self::Append(append) => append.run(&client, output).await,
            Self::Read(read) => read.run(&client, output).await,
            Self::ReadAll(read) => read.run(&client, output).await,
            Self::Count(count) => count.run(&client, output).await,
            Self::Any(any) => any.run(&client, output).await,
            Self::HasEvents(has) => has.run(&client, output).await,
            Self::Aggregate(aggregate) => aggregate.run(&client, output).await,
            Self::Event(event) => event.run(&client, output).await,
            Self::Cause(cause) => cause.run(&client, output).await,
            Self::CheckExpression(check) => check.run(&client, output).await,
            Self::Streams(list) => list.run(&client, output).await,
            Self::Stream(stream) => stream.run(&client, output).await,
            Self::VersionAt(at) => at.run(&client, output).await,
            Self::Snapshot(snapshot) => snapshot.run(&client, output).await,
            Self::Scavenge(scavenge) => scavenge.run(&client, output).await,
            Self::Archive(archive) => archive.run(&client, output).await,
            Self::Schema(schema) => schema.run(&client, output).await,
            Self::Retention(retention) => retention.run(&client, output).await,
            Self::Key(key) => key.run(&client, output).await,
            Self::Erase(erase) => erase.run(&client, output).await,
            Self::Export(export) => export.run(&client, output).await,
            Self::Import(import) => import.run(&client, output).await,
            Self::Subscription(subscription) => subscription.run(&client, output).await,
            Self::Link(link) => link.run(&client, output).await,
            Self::Consume(consume) => consume.run(&client, output).await,
            Self::Sink(sink) => sink.run(&client, output).await,
            Self::Follow(follow) => follow.run(&client, output).await,
            Self::Watch(watch) => watch.run(&client, output).await,
            Self::Checkpoint(checkpoint) => checkpoint.run(&client, output).await,
            Self::Backup(backup) => backup.run(&client, output).await,
            Self::Fence(fence) => fence.run(&client, output).await,
            Self::Recover(recover) => recover.run(&client, output).await,
            Self::Aside(aside) => aside.run(&client, output).await,
            Self::Restore(restore) => restore.run(&client, output).await,
            Self::Status(status) => status.run(&client, output).await,
            Self::Health(health) => health.run(&client, output).await,
            Self::Memory(memory) => memory.run(&client, output).await,
            Self::Check(check) => check.run(&client, output).await,
            Self::WatchStatus(watch) => watch.run(&client, output).await,
            Self::Discover(discover) => discover.run(&client, output).await,
            Self::Members => cluster::members(&client, output).await,
            Self::TransferLeader(transfer) => transfer.run(&client, output).await,
            Self::RaiseFeatureLevel(raise) => raise.run(&client, output).await,
            Self::Bench(bench) => bench.run(connect, output).await,
            Self::Completions { .. } | Self::Security(_) | Self::Token(_) => {
                unreachable!("handled before a client is created")
            }
        }
    }
}
