//! The commands. Each has its options, its calls and its output in one module, and imports no other command.

mod aggregate;
mod append;
mod archive;
mod aside;
mod backup;
mod bench;
mod cause;
mod check;
mod checkpoint;
mod console;
mod consume;
mod context;
mod count;
mod discover;
mod erase;
mod event;
mod export;
mod expression;
mod follow;
mod gateway;
mod health;
mod import;
mod key;
mod link;
mod log_level;
mod members;
mod memory;
mod raise_feature_level;
mod read;
mod recover;
mod retention;
mod scavenge;
mod schema;
mod security;
mod sidecar;
mod sink;
mod snapshot;
mod status;
mod stores;
mod streams;
mod subscription;
mod token;
mod transfer_leader;
mod watch;

use clap::Subcommand;
use clap_complete::Shell;
use futures::FutureExt as _;
use reckon_api::Client;

use self::aggregate::Aggregate;
use self::append::Append;
use self::archive::Archive;
use self::aside::Aside;
use self::backup::{Backup, Restore, Standby};
use self::bench::Bench;
use self::cause::Cause;
use self::check::{Check, WatchStatus};
use self::checkpoint::Checkpoint;
use self::console::Console;
use self::consume::Consume;
use self::context::ContextArgs;
use self::count::{Any, Count, HasEvents};
use self::discover::Discover;
use self::erase::Erase;
use self::event::Event;
use self::export::Export;
use self::expression::CheckExpression;
use self::follow::Follow;
use self::gateway::Gateway;
use self::health::Health;
use self::import::Import;
use self::key::Key;
use self::link::Link;
use self::log_level::LogLevel;
use self::members::Members;
use self::memory::Memory;
use self::raise_feature_level::RaiseFeatureLevel;
use self::read::{Read, ReadAll};
use self::recover::{Fence, Recover};
use self::retention::Retention;
use self::scavenge::Scavenge;
use self::schema::Schema;
use self::security::Security;
use self::sidecar::Sidecar;
use self::sink::Sink;
use self::snapshot::Snapshot;
use self::status::Status;
use self::stores::Stores;
use self::streams::life::Stream;
use self::streams::{List, VersionAt};
use self::subscription::Subscription;
use self::token::TokenArgs;
use self::transfer_leader::TransferLeader;
use self::watch::Watch;
use crate::failure::Failure;
use crate::output::{Output, progress};

#[derive(Debug, Subcommand)]
pub enum Command {
    /// Append one event to a stream, or many events from a file or standard input.
    Append(Box<Append>),
    /// Read the events of one stream.
    Read(Read),
    /// Read the events of all streams, in the order of their positions.
    ReadAll(Box<ReadAll>),
    /// Count events.
    Count(Box<Count>),
    /// Check whether a matching event exists, and show the position of the first one.
    Any(Box<Any>),
    /// Check whether the store has any readable event.
    HasEvents(HasEvents),
    /// Fold the data of events into one state, add up a field, or count types and fields.
    ///
    /// The state is a JSON object. Each field of an event's data replaces the field of the state with the same name. The
    /// value `{"$sum": 5}` adds 5 instead.
    Aggregate(Box<Aggregate>),
    /// Show one event by its id.
    Event(Event),
    /// Show the causes and effects of events.
    Cause(Cause),
    /// Check whether a CEL expression over an event is valid, without evaluating it.
    CheckExpression(CheckExpression),
    /// List the streams.
    Streams(List),
    /// List, show, truncate, delete or tombstone streams.
    Stream(Stream),
    /// Show the version that a stream had at a given time.
    VersionAt(VersionAt),
    /// Save, load, list and delete snapshots of streams.
    Snapshot(Box<Snapshot>),
    /// Remove the oldest events of one stream, or of all streams that match a pattern.
    ///
    /// Use `--dry-run` first: it shows exactly what would be removed. An interrupted command can be repeated.
    Scavenge(Box<Scavenge>),
    /// Show or change the rules by which old events are removed in the background.
    Retention(Retention),
    /// Register, show and try the schemas of event types.
    Schema(Box<Schema>),
    /// Derive streams from other streams, with a filter and a transform.
    Link(Link),
    /// List, read, verify, restore and delete archived events.
    Archive(Archive),
    /// Write events with all their fields as JSON lines, for `reckon import`.
    Export(Box<Export>),
    /// Import the events of a file or of another store. Events that are already stored are skipped.
    Import(Box<Import>),
    /// Encrypt streams, and show their keys.
    Key(Key),
    /// Erase a key: the data that it encrypts can never be read again.
    Erase(Erase),
    /// Create, change, show, reset and delete subscriptions.
    #[command(visible_alias = "sub")]
    Subscription(Subscription),
    /// Consume a subscription: print its events, or run a command for each, and acknowledge them.
    Consume(Consume),
    /// Deliver the events of a subscription over HTTP, as CloudEvents, to the sink in its definition.
    Sink(Box<Sink>),
    /// Print events from a given position on, and new events as they are appended.
    Follow(Box<Follow>),
    /// Print changes of streams and subscriptions until interrupted: created, changed or deleted.
    Watch(Watch),
    /// Show the state of each endpoint, and whether the members of the store agree.
    Status(Status),
    /// Show the results of a node's health probes, probe members now, or change the probe settings.
    Health(Health),
    /// Show the memory usage and the memory level of each endpoint.
    Memory(Memory),
    /// Change the log level of each endpoint, without a restart.
    LogLevel(LogLevel),
    /// Check now whether all members agree.
    ///
    /// Exits with 3 if the store has no quorum, and with 1 if its members have different histories.
    Check(Check),
    /// Show whether all members agree, and again after each change, until interrupted.
    WatchStatus(WatchStatus),
    /// Show which addresses of other nodes each endpoint discovers.
    Discover(Discover),
    /// Show the members of the store, or add, promote, remove and replace them.
    Members(Members),
    /// Transfer the leadership to another voter, and wait until it leads.
    TransferLeader(TransferLeader),
    /// Raise the feature level to the newest one that all members support, at the end of an upgrade.
    ///
    /// The leader does this automatically, unless `updates.hold_feature_level` is set in its configuration. For an
    /// `EventStore` the operator does it, unless `updates.holdFeatureLevel` is set in the specification. Afterwards,
    /// members cannot return to a version that does not support the level.
    RaiseFeatureLevel(RaiseFeatureLevel),
    /// Write a checkpoint on every member now.
    Checkpoint(Checkpoint),
    /// Create, list, verify and delete backups of the store.
    Backup(Backup),
    /// Show the state of one member, and fence it if that state is approved.
    Fence(Fence),
    /// Show the state of a fenced member, and continue the store with it alone if that state is approved.
    Recover(Recover),
    /// Export or set aside the data of fenced members, and list or delete data that is set aside.
    Aside(Aside),
    /// Create a new store from a backup, with an empty node as its first member.
    Restore(Box<Restore>),
    /// Show the state of a standby, or promote it, so that it replaces its source.
    Standby(Standby),
    /// Create, delegate, check and revoke tokens.
    Token(Box<TokenArgs>),
    /// Create and renew the certificates of a store without Kubernetes.
    Security(Box<Security>),
    /// Accept plain gRPC on loopback, and pass the calls to a store with TLS and a token.
    Sidecar(Sidecar),
    /// Serve several stores on one address with TLS.
    Gateway(Box<Gateway>),
    /// List, describe or watch the stores behind a gateway.
    Stores(Stores),
    /// Measure how fast the store appends, reads and delivers events.
    Bench(Box<Bench>),
    /// Serve a web console for the store on this machine.
    Console(Console),
    /// Save the addresses of stores with the paths of their credentials, and switch between them.
    Context(ContextArgs),
    /// Print the completion script for a shell.
    #[command(after_help = COMPLETIONS_EXAMPLES)]
    Completions {
        /// The shell.
        shell: Shell,
    },
}

const COMPLETIONS_EXAMPLES: &str = "\
Examples:
  source <(reckon completions bash)
  reckon completions fish > ~/.config/fish/completions/reckon.fish";

impl Command {
    /// Whether the command connects to a store.
    pub fn needs_store(&self) -> bool {
        match self {
            Self::Security(_) | Self::Sidecar(_) | Self::Gateway(_) | Self::Context(_) => false,
            Self::Token(token) => token.needs_store(),
            _ => true,
        }
    }

    /// Runs a command with a client from `connect`. Status lines name the `store`. Must be called in a tokio runtime.
    pub async fn run(
        self,
        store: &str,
        connect: &dyn Fn() -> Result<Client, Failure>,
        output: &mut Output,
    ) -> Result<(), Failure> {
        let has_log = matches!(self, Self::Sink(_) | Self::Sidecar(_) | Self::Gateway(_));
        let _retries = (!has_log).then(progress::show_retries);
        let may_be_idle = has_log || self.may_be_idle();
        let work = Box::pin(self.dispatch(connect, output));
        if may_be_idle { work.await } else { progress::show_wait(store, work).await }
    }

    /// Whether the command can wait for input or for new events, so that silence does not mean a slow store.
    fn may_be_idle(&self) -> bool {
        match self {
            Self::Append(_)
            | Self::Import(_)
            | Self::Consume(_)
            | Self::Follow(_)
            | Self::Watch(_)
            | Self::WatchStatus(_)
            | Self::Bench(_)
            | Self::Console(_) => true,
            Self::ReadAll(read) => read.follow,
            Self::Health(health) => health.watch,
            Self::Stores(stores) => stores.watch,
            _ => false,
        }
    }

    async fn dispatch(
        self,
        connect: &dyn Fn() -> Result<Client, Failure>,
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
            Self::Sidecar(sidecar) => return sidecar.run(connect, output).await,
            Self::Gateway(gateway) => return gateway.run(output).await,
            other => other,
        };
        let client = connect()?;
        // Without the boxes, the compiler would inline all commands into one function, and take minutes to optimise it.
        let running = match command {
            Self::Append(append) => append.run(&client, output).boxed_local(),
            Self::Read(read) => read.run(&client, output).boxed_local(),
            Self::ReadAll(read) => read.run(&client, output).boxed_local(),
            Self::Count(count) => count.run(&client, output).boxed_local(),
            Self::Any(any) => any.run(&client, output).boxed_local(),
            Self::HasEvents(has) => has.run(&client, output).boxed_local(),
            Self::Aggregate(aggregate) => aggregate.run(&client, output).boxed_local(),
            Self::Event(event) => event.run(&client, output).boxed_local(),
            Self::Cause(cause) => cause.run(&client, output).boxed_local(),
            Self::CheckExpression(check) => check.run(&client, output).boxed_local(),
            Self::Streams(list) => list.run(&client, output).boxed_local(),
            Self::Stream(stream) => stream.run(&client, output).boxed_local(),
            Self::VersionAt(at) => at.run(&client, output).boxed_local(),
            Self::Snapshot(snapshot) => snapshot.run(&client, output).boxed_local(),
            Self::Scavenge(scavenge) => scavenge.run(&client, output).boxed_local(),
            Self::Archive(archive) => archive.run(&client, output).boxed_local(),
            Self::Schema(schema) => schema.run(&client, output).boxed_local(),
            Self::Retention(retention) => retention.run(&client, output).boxed_local(),
            Self::Key(key) => key.run(&client, output).boxed_local(),
            Self::Erase(erase) => erase.run(&client, output).boxed_local(),
            Self::Export(export) => export.run(&client, output).boxed_local(),
            Self::Import(import) => import.run(&client, output).boxed_local(),
            Self::Subscription(subscription) => subscription.run(&client, output).boxed_local(),
            Self::Link(link) => link.run(&client, output).boxed_local(),
            Self::Consume(consume) => consume.run(&client, output).boxed_local(),
            Self::Sink(sink) => sink.run(&client, output).boxed_local(),
            Self::Follow(follow) => follow.run(&client, output).boxed_local(),
            Self::Watch(watch) => watch.run(&client, output).boxed_local(),
            Self::Checkpoint(checkpoint) => checkpoint.run(&client, output).boxed_local(),
            Self::Backup(backup) => backup.run(&client, output).boxed_local(),
            Self::Fence(fence) => fence.run(&client, output).boxed_local(),
            Self::Recover(recover) => recover.run(&client, output).boxed_local(),
            Self::Aside(aside) => aside.run(&client, output).boxed_local(),
            Self::Restore(restore) => restore.run(&client, output).boxed_local(),
            Self::Standby(standby) => standby.run(&client, output).boxed_local(),
            Self::Status(status) => status.run(&client, output).boxed_local(),
            Self::Health(health) => health.run(&client, output).boxed_local(),
            Self::LogLevel(level) => level.run(&client, output).boxed_local(),
            Self::Memory(memory) => memory.run(&client, output).boxed_local(),
            Self::Check(check) => check.run(&client, output).boxed_local(),
            Self::WatchStatus(watch) => watch.run(&client, output).boxed_local(),
            Self::Discover(discover) => discover.run(&client, output).boxed_local(),
            Self::Members(members) => members.run(&client, output).boxed_local(),
            Self::TransferLeader(transfer) => transfer.run(&client, output).boxed_local(),
            Self::RaiseFeatureLevel(raise) => raise.run(&client, output).boxed_local(),
            Self::Stores(stores) => stores.run(&client, output).boxed_local(),
            Self::Bench(bench) => bench.run(connect, output).boxed_local(),
            Self::Console(console) => console.run(client, output).boxed_local(),
            Self::Completions { .. }
            | Self::Context(_)
            | Self::Security(_)
            | Self::Token(_)
            | Self::Sidecar(_)
            | Self::Gateway(_) => {
                unreachable!("handled before a client is created")
            }
        };
        running.await
    }
}
