//! The command line's arguments: parsing, help texts, errors and completions.

use std::ffi::OsStr;
use std::path::Path;
use std::time::Duration;

use clap::{CommandFactory as _, FromArgMatches as _, Parser, Subcommand, ValueEnum};
use clap_complete::Shell;
use reckon_api::Client;
use reckon_api::client::Options;

use crate::aggregate::Aggregate;
use crate::append::Append;
use crate::archive::Archive;
use crate::aside::Aside;
use crate::backup::{Backup, Restore};
use crate::bench::Bench;
use crate::cause::Cause;
use crate::check::{Check, WatchStatus};
use crate::cluster::{Checkpoint, Status};
use crate::consume::Consume;
use crate::count::{Any, Count, HasEvents};
use crate::credentials::CredentialArgs;
use crate::discover::Discover;
use crate::erase::Erase;
use crate::event::Event;
use crate::export::Export;
use crate::expression::CheckExpression;
use crate::failure::Failure;
use crate::follow::Follow;
use crate::health::Health;
use crate::import::Import;
use crate::key::Key;
use crate::life::Stream;
use crate::link::Link;
use crate::memory::Memory;
use crate::output::Output;
use crate::raise_feature_level::RaiseFeatureLevel;
use crate::read::{Read, ReadAll};
use crate::recover::{Fence, Recover};
use crate::retention::Retention;
use crate::scavenge::Scavenge;
use crate::schema::Schema;
use crate::security::Security;
use crate::sink::Sink;
use crate::snapshot::Snapshot;
use crate::streams::{List, VersionAt};
use crate::subscription::Subscription;
use crate::time::parse_duration;
use crate::token::TokenArgs;
use crate::transfer_leader::TransferLeader;
use crate::watch::Watch;

/// The program name by which `kubectl` finds the plugin `reckon`.
const KUBECTL_PLUGIN: &str = "kubectl-reckon";

/// Append, read and consume events of a Reckon store, and administer the store.
#[derive(Debug, Parser)]
#[command(name = "reckon", version, max_term_width = 100, after_help = AFTER_HELP)]
pub struct Args {
    #[command(flatten)]
    pub connection: Connection,

    /// The output format.
    #[arg(long, short, global = true, value_enum, default_value_t, env = "RECKON_OUTPUT")]
    pub output: Format,

    #[command(subcommand)]
    pub command: Command,
}

const AFTER_HELP: &str = "\
Exit codes: 0 success, 1 refused by the store, 2 invalid usage, 3 store unavailable.

Examples:
  reckon append orders-1 --type OrderPlaced --data '{\"total\": 12}' --expect none
  reckon read orders-1
  reckon read-all --follow --output json | jq .type";

/// The address of the store, and how long to retry.
#[derive(Debug, clap::Args)]
pub struct Connection {
    /// The address of a node, or of a Service of the store, as host:port. Can be repeated.
    #[arg(
        long = "endpoint",
        short = 'e',
        global = true,
        value_name = "HOST:PORT",
        env = "RECKON_ENDPOINTS",
        value_delimiter = ',',
        default_value = "127.0.0.1:7430"
    )]
    endpoints: Vec<String>,

    /// How long to retry before the command fails, such as 500ms, 10s or 1m.
    #[arg(long, global = true, value_name = "TIME", env = "RECKON_TIMEOUT", default_value = "10s", value_parser = duration)]
    timeout: Duration,

    #[command(flatten)]
    credentials: CredentialArgs,
}

impl Connection {
    pub fn client(&self) -> Result<Client, Failure> {
        let options = Options {
            deadline: self.timeout,
            // Most commands end before the first health notice arrives. The others notice a failed node when their call
            // breaks.
            follow_health: false,
            ..Options::new(&self.endpoints)
        };
        Ok(Client::with_credentials(options, self.credentials.load(None)?)?)
    }
}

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
    /// Show, truncate, delete or tombstone a stream.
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
    /// Import the events of an export. Events that are already stored are skipped.
    Import(Import),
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
    /// Check now whether all members agree.
    Check(Check),
    /// Show whether all members agree, and again after each change, until interrupted.
    WatchStatus(WatchStatus),
    /// Show which addresses of other nodes each endpoint discovers.
    Discover(Discover),
    /// Show the members of the store, with the replication state that the leader sees.
    #[command(after_help = MEMBERS_EXAMPLES)]
    Members,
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
    /// Set aside the data of fenced members, and list or delete data that is set aside.
    Aside(Aside),
    /// Create a new store from a backup, with an empty node as its first member.
    Restore(Box<Restore>),
    /// Create, delegate, check and revoke tokens.
    Token(Box<TokenArgs>),
    /// Create and renew the certificates of a store without Kubernetes.
    Security(Box<Security>),
    /// Measure how fast the store appends, reads and delivers events.
    Bench(Box<Bench>),
    /// Print the completion script for a shell.
    #[command(after_help = COMPLETIONS_EXAMPLES)]
    Completions {
        /// The shell.
        shell: Shell,
    },
}

const MEMBERS_EXAMPLES: &str = "\
Examples:
  reckon members
  reckon members --output json | jq '.members[] | select(.role == \"leader\").name'";

const COMPLETIONS_EXAMPLES: &str = "\
Examples:
  source <(reckon completions bash)
  reckon completions fish > ~/.config/fish/completions/reckon.fish";

/// The output format.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, ValueEnum)]
pub enum Format {
    /// Tables and sentences.
    #[default]
    Text,
    /// JSON: one object, or one per line for events and streams.
    Json,
    /// A graph for Graphviz; only for `reckon cause graph`.
    Dot,
    /// A graph for Mermaid; only for `reckon cause graph`.
    Mermaid,
}

impl Format {
    /// Whether only graphs have this format.
    pub const fn is_for_graphs(self) -> bool {
        matches!(self, Self::Dot | Self::Mermaid)
    }
}

impl Args {
    /// Parses the arguments of the process. Ends the process on `--help`, `--version` and invalid arguments.
    pub fn from_invocation() -> Self {
        let mut arguments = std::env::args_os();
        let matches = command(arguments.next().as_deref()).get_matches();
        Self::from_arg_matches(&matches).unwrap_or_else(|error| error.exit())
    }
}

/// The command definition, with the name that the program was called by.
fn command(program: Option<&OsStr>) -> clap::Command {
    let is_plugin = program.is_some_and(|program| is_plugin(Path::new(program)));
    if is_plugin { Args::command().bin_name("kubectl reckon") } else { Args::command() }
}

/// Whether the program name is that of the `kubectl` plugin.
pub fn is_plugin(program: &Path) -> bool {
    program.file_stem().is_some_and(|name| name == KUBECTL_PLUGIN)
}

/// Writes the completion script for a shell.
pub fn completions(shell: Shell, output: &mut Output) -> Result<(), Failure> {
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut Args::command(), "reckon", &mut script);
    output.bytes(&script)
}

pub fn duration(text: &str) -> Result<Duration, String> {
    let parsed = parse_duration(text).ok_or_else(|| {
        "must be a number with a unit, such as 500ms, 10s, 1m, 1h30m or 30d".to_owned()
    })?;
    match Duration::try_from(parsed) {
        Ok(duration) if !duration.is_zero() => Ok(duration),
        _ => Err("must be longer than 0".to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::manual::{commands, words};

    fn parse(line: &str) -> Result<Args, clap::Error> {
        Args::try_parse_from(line.split_whitespace())
    }

    #[test]
    fn command_definition_is_valid() {
        Args::command().debug_assert();
    }

    /// All commands and subcommands, each with its path.
    fn leaves(command: &clap::Command, path: &str) -> Vec<(String, clap::Command)> {
        let path = format!("{path} {}", command.get_name());
        let inner: Vec<_> =
            command.get_subcommands().flat_map(|inner| leaves(inner, &path)).collect();
        [(path, command.clone())].into_iter().chain(inner).collect()
    }

    #[test]
    fn every_command_has_a_valid_example() {
        for (path, mut command) in leaves(&Args::command(), "") {
            let help = command.render_long_help().to_string();
            let (_, examples) = help
                .split_once("Examples:\n")
                .unwrap_or_else(|| panic!("the help of{path} has no examples:\n{help}"));
            let examples = examples.replace("\\\n", " ");
            let own = examples.lines().filter(|line| line.trim_start().starts_with("reckon "));
            let mut shown = 0;
            for line in own {
                if let Err(error) = Args::try_parse_from(words(line)) {
                    panic!("{line}: {error}");
                }
                shown += 1;
            }
            assert!(shown > 0, "no example of{path} starts with reckon:\n{help}");
        }
    }

    #[test]
    fn manual_commands_are_valid() {
        let shown = commands("reckon ");
        for line in &shown {
            if let Err(error) = Args::try_parse_from(words(line)) {
                panic!("{line}: {error}");
            }
        }
        assert!(shown.len() > 50, "{shown:?}");
    }

    #[test]
    fn health_check_of_container_is_valid() {
        let file: serde_json::Value =
            serde_saphyr::from_str(include_str!("../../compose.yaml")).unwrap();
        let check = file["services"]["store"]["healthcheck"]["test"].as_array().unwrap();
        assert_eq!(check[0], "CMD");
        Args::try_parse_from(check[1..].iter().map(|word| word.as_str().unwrap())).unwrap();
    }

    #[test]
    fn endpoints_can_follow_the_command() {
        let args = parse("reckon status -e a:1 --endpoint b:2,c:3").unwrap();
        assert_eq!(args.connection.endpoints, ["a:1", "b:2", "c:3"]);
    }

    #[test]
    fn durations_need_units() {
        for (text, expected) in [
            ("500ms", 500),
            ("10s", 10_000),
            ("10 seconds", 10_000),
            ("1m", 60_000),
            ("1m 30s", 90_000),
            ("30d", 30 * 24 * 3_600_000),
        ] {
            assert_eq!(duration(text), Ok(Duration::from_millis(expected)), "{text}");
        }
        for text in ["10", "-1s", "0s", "soon"] {
            assert!(duration(text).is_err(), "{text}");
        }
    }

    #[test]
    fn plugin_help_shows_kubectl_reckon() {
        for (program, expected) in [
            ("/usr/local/bin/kubectl-reckon", "Usage: kubectl reckon "),
            ("/usr/local/bin/reckon", "Usage: reckon "),
        ] {
            let help = command(Some(OsStr::new(program))).render_help().to_string();
            assert!(help.contains(expected), "{help}");
        }
    }

    #[test]
    fn invalid_command_lines_are_refused() {
        for line in [
            "reckon append",
            "reckon append s",
            "reckon append s --file f",
            "reckon append --file f --type T",
            "reckon append s --type T --expect maybe",
            "reckon append s --type T --expect -1",
            "reckon read",
            "reckon read s --from middle",
            "reckon read-all --follow --backward",
            "reckon read-all --follow --stale",
            "reckon read-all --follow --until now",
            "reckon read-all --count --limit 3",
            "reckon read-all --partition 3/3",
            "reckon read s --since yesterday",
            "reckon read s --stale --at-least 3",
            "reckon append s --type T --after 3",
            "reckon append s --type T --if-none seat",
            "reckon stream",
            "reckon stream truncate s",
            "reckon event no-uuid",
            "reckon cause",
            "reckon cause effects",
            "reckon cause effects a --limit 0",
            "reckon cause graph",
            "reckon cause graph a --correlation b",
            "reckon version-at s",
            "reckon subscription",
            "reckon subscription create",
            "reckon subscription create a --file b",
            "reckon subscription create --file b --all",
            "reckon subscription create --file b --pool-size 3",
            "reckon subscription create a --all-tags",
            "reckon subscription create a --all --from 3 --from-version 3",
            "reckon subscription create a --all --strategy forget",
            "reckon subscription reset a",
            "reckon subscription ack a",
            "reckon subscription ack a --stream s",
            "reckon subscription replay a",
            "reckon subscription discard a --all --position 3",
            "reckon consume",
            "reckon consume a --park-on 3",
            "reckon consume a --limit 0",
            "reckon follow --stream s --fields {}",
            "reckon sink",
            "reckon sink a --header b",
            "reckon sink a --probe-listen 8080",
            "reckon backup",
            "reckon backup create",
            "reckon backup delete --to file:///a",
            "reckon backup prune --to file:///a",
            "reckon restore --from file:///a",
            "reckon restore --from file:///a --cluster-id b --point yesterday",
            "reckon aggregate s --sum total --statistics",
            "reckon aggregate s --sum total --tagged",
            "reckon aggregate s --include-system",
            "reckon scavenge s",
            "reckon scavenge --before 3",
            "reckon scavenge s --pattern a --before 3",
            "reckon link create a",
            "reckon link create a --all --stream s",
            "reckon retention set",
            "reckon completions notashell",
            "reckon members --timeout 0s",
            "reckon status --output yaml",
            "reckon status --wait quick",
            "reckon health --type rpc",
            "reckon health --probe --type guess",
            "reckon health --probe --watch",
            "reckon health --probe --node 0",
            "reckon health --set probe-interval",
            "reckon check --only everything",
            "reckon watch-status --limit 0",
        ] {
            assert!(parse(line).is_err(), "{line}");
        }
    }

    #[test]
    fn valid_command_lines_are_accepted() {
        for line in [
            "reckon append s --type T",
            "reckon append s --type T --data - --expect 3 --tag a --tag b",
            "reckon append --file -",
            "reckon read s --from 3 --backward --limit 2 --stale",
            "reckon read-all --follow --from end --include-system",
            "reckon read-all --since -1h --until now --not-type T --all-tags a",
            "reckon read-all --count --where true",
            "reckon read s --from -1h --at-least 7",
            "reckon streams --prefix orders- -o json",
            "reckon stream orders-1",
            "reckon stream show orders-1",
            "reckon stream delete orders-1 --expect 3",
            "reckon cause a",
            "reckon cause effects a --limit 20 --include-system",
            "reckon cause graph --correlation a --since -1h --output dot",
            "reckon append s --type T --cause a --correlation b",
            "reckon watch --from 0 --limit 1",
            "reckon checkpoint --wait",
            "reckon raise-feature-level --timeout 30s",
            "reckon sub list",
            "reckon subscription create a --all",
            "reckon subscription create --file -",
            "reckon consume a --limit 3 --exec cat --limit 3",
            "reckon follow --stream s --from end --until-caught-up --not-type T",
            "reckon backup list --from file:///a --cluster-id b",
            "reckon backup prune --to file:///a --keep-within 24h",
            "reckon restore --from file:///a --cluster-id b --point position:7 --volume-id c",
            "reckon aggregate s --to 3 --initial {} --right --tagged",
            "reckon aggregate --type T --sum total",
            "reckon scavenge s --keep 5",
            "reckon scavenge --pattern * --before-time -30d --before 7 --dry-run",
            "reckon completions zsh",
            "reckon status --wait healthy --timeout 30s",
            "reckon health --probe --type deep",
            "reckon health --set probe-type=deep --set probe-failures=2",
            "reckon check --only quorum --only log",
        ] {
            parse(line).unwrap_or_else(|error| panic!("{line}: {error}"));
        }
    }
}
