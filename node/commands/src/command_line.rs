//! The command line of `reckon`: parsing, help texts, errors and completions.

use std::ffi::OsStr;
use std::io::{self, Write as _};
use std::path::Path;

use clap::error::{ContextKind, ContextValue};
use clap::{CommandFactory as _, FromArgMatches, Parser};
use clap_complete::Shell;
use reckon_program::process::hide_secrets;

use crate::arguments::connection::Connection;
use crate::commands::Command;
use crate::failure::Failure;
use crate::format::Format;
use crate::help::group_commands;
use crate::invocation::is_plugin;
use crate::output::Output;
use crate::output::confirmation::ConfirmationArgs;
use crate::process::{in_callers_trace, runtime};

/// Append, read and consume events of a Reckon store, and administer the store.
#[derive(Debug, Parser)]
#[command(name = "reckon", version, max_term_width = 100, after_help = AFTER_HELP)]
pub struct Args {
    #[command(flatten)]
    pub connection: Connection,

    /// The output format.
    #[arg(long, short, global = true, value_enum, default_value_t, env = "RECKON_OUTPUT")]
    pub output: Format,

    #[command(flatten)]
    confirmation: ConfirmationArgs,

    #[command(subcommand)]
    pub command: Command,
}

const AFTER_HELP: &str = "\
Exit codes: 0 success, 1 refused by the store, 2 invalid usage, 3 store unavailable.

Examples:
  reckon append orders-1 --type OrderPlaced --data '{\"total\": 12}' --expect none
  reckon read orders-1
  reckon read-all --follow --output json | jq .type";

impl Args {
    /// Parses the arguments of the process. Ends the process on `--help`, `--version` and invalid arguments.
    pub fn from_invocation() -> Self {
        let mut arguments = std::env::args_os();
        parse_invocation(command(arguments.next().as_deref()))
    }

    /// Runs the command.
    pub fn run(mut self, output: &mut Output) -> Result<(), Failure> {
        if let Command::Completions { shell } = self.command {
            return print_completions(shell, Self::command(), "reckon", output);
        }
        if self.command.needs_store() || matches!(self.command, Command::Sidecar(_)) {
            self.connection.apply_context()?;
        }
        let credentials = &mut self.connection.credentials;
        if let Command::Token(token) = &mut self.command
            && credentials.needs_tls()
            && !credentials.has_identity()
        {
            credentials.token = token.read_token_to_verify()?;
        }
        let runtime = runtime(matches!(self.command, Command::Bench(_)))?;
        let store = self.connection.describe();
        output.confirmation = self.confirmation.for_store(&store);
        let keeps_running = matches!(
            self.command,
            Command::Sink(_) | Command::Consume(_) | Command::Follow(_) | Command::Watch(_)
        );
        runtime.block_on(in_callers_trace(async {
            match self.command {
                Command::Context(context) => context.run(&self.connection, output),
                command => {
                    command.run(&store, &|| self.connection.client(keeps_running), output).await
                }
            }
        }))
    }
}

/// Parses the arguments of the process, or ends it with the help or an error. Both can quote arguments and variables.
pub fn parse_invocation<T: FromArgMatches>(command: clap::Command) -> T {
    let parsed =
        group_commands(command).try_get_matches().and_then(|matches| T::from_arg_matches(&matches));
    parsed.unwrap_or_else(|mut error| {
        let argument = error.get(ContextKind::InvalidArg).map(ToString::to_string);
        if argument.is_some_and(|name| name.contains("header"))
            && error.get(ContextKind::InvalidValue).is_some_and(|it| !it.to_string().is_empty())
        {
            error.insert(ContextKind::InvalidValue, ContextValue::String("<hidden>".to_owned()));
        }
        let text = error.render().to_string();
        let shown = hide_secrets(&text);
        if shown == text {
            error.exit();
        }
        let _ = if error.use_stderr() {
            io::stderr().write_all(shown.as_bytes())
        } else {
            io::stdout().write_all(shown.as_bytes())
        };
        std::process::exit(error.exit_code())
    })
}

/// The command definition, with the name that the program was called by.
fn command(program: Option<&OsStr>) -> clap::Command {
    let is_plugin = program.is_some_and(|program| is_plugin(Path::new(program)));
    if is_plugin { Args::command().bin_name("kubectl reckon") } else { Args::command() }
}

/// Prints the completion script of a program for a shell.
pub fn print_completions(
    shell: Shell,
    mut definition: clap::Command,
    program: &str,
    output: &mut Output,
) -> Result<(), Failure> {
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut definition, program, &mut script);
    output.bytes(&script)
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
        assert_eq!(args.connection.endpoints(), ["a:1", "b:2", "c:3"]);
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
