//! `kubectl reckon`: the commands of `reckon` for a store in Kubernetes, and a few that exist only there.
//!
//! The nodes are reached through the API server. The user needs the permission to forward ports of the store's pods;
//! the store needs no address outside the cluster.

mod identity;
mod logs;
mod pods;
mod port_forward;
mod remediation;
mod target;

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use clap::{CommandFactory as _, Parser, Subcommand};
use identity::Identity;
use logs::Logs;
use pods::PodTunnel;
use port_forward::PortForward;
use reckon_api::Client;
use reckon_api::client::{Credentials, Options};
use remediation::{Approve, Plan};
use target::{Store, Target};

use crate::arguments::time::duration;
use crate::command_line;
use crate::commands::Command;
use crate::failure::Failure;
use crate::format::Format;
use crate::output::Output;
use crate::output::confirmation::ConfirmationArgs;
use crate::output::progress::show_wait;
use crate::process::{in_callers_trace, runtime};

const API_SERVER: &str = "the API server";

/// The timeout for opening a connection to a pod. The API server has to ask the kubelet first.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// The timeout for one attempt, including opening the connection.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(7);
/// The keepalive interval. The connection passes through the API server and the kubelet, so a silent one may be broken.
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(5);

/// Append, read and consume events of a Reckon store in Kubernetes, and administer the store, through the API server.
#[derive(Debug, Parser)]
#[command(name = "reckon", bin_name = "kubectl reckon", version, max_term_width = 100, after_help = AFTER_HELP)]
pub struct Plugin {
    /// The name of the `EventStore`, as with --store. Default: the only one in the namespace.
    #[arg(value_name = "STORE", conflicts_with = "store")]
    name: Option<String>,

    #[command(flatten)]
    target: Target,

    #[command(flatten)]
    identity: Identity,

    /// How long to retry before the command fails, such as 500ms, 10s or 1m.
    #[arg(long, global = true, value_name = "TIME", env = "RECKON_TIMEOUT", default_value = "10s", value_parser = duration)]
    timeout: Duration,

    /// The output format.
    #[arg(long, short, global = true, value_enum, default_value_t, env = "RECKON_OUTPUT")]
    pub output: Format,

    #[command(flatten)]
    confirmation: ConfirmationArgs,

    #[command(subcommand)]
    command: PluginCommand,
}

const AFTER_HELP: &str = "\
Exit codes: 0 success, 1 refused by the store or the API server, 2 invalid usage, 3 store or API server unavailable.

Examples:
  kubectl reckon status
  kubectl reckon orders members --namespace shop
  kubectl reckon orders console
  kubectl reckon orders logs --follow --tail 20
  kubectl reckon orders port-forward";

#[derive(Debug, Subcommand)]
enum PluginCommand {
    /// Show the remediation plan that waits for approval, and what would be lost.
    Plan(Plan),
    /// Approve the remediation plan that has this nonce.
    Approve(Approve),
    /// Print the logs of all pods of the store.
    Logs(Logs),
    /// Listen on a local port, and forward each connection to the leader, or to another node if there is no leader.
    PortForward(PortForward),
    #[command(flatten)]
    StoreCommand(Command),
}

impl Plugin {
    /// Parses the arguments if the process was called by the name of the plugin. Ends the process on `--help`,
    /// `--version` and invalid arguments.
    pub fn from_invocation() -> Option<Self> {
        let program = std::env::args_os().next()?;
        crate::invocation::is_plugin(Path::new(&program)).then(|| {
            command_line::parse_invocation(
                Self::command().mut_subcommand("context", |it| it.hide(true)),
            )
        })
    }

    /// Runs the command.
    pub fn run(self, output: &mut Output) -> Result<(), Failure> {
        if let PluginCommand::StoreCommand(Command::Completions { shell }) = self.command {
            return completions(shell, output);
        }
        let is_bench = matches!(self.command, PluginCommand::StoreCommand(Command::Bench(_)));
        runtime(is_bench)?.block_on(in_callers_trace(self.run_in_runtime(output)))
    }

    async fn run_in_runtime(self, output: &mut Output) -> Result<(), Failure> {
        let command = match self.command {
            PluginCommand::StoreCommand(Command::Context(_)) => {
                return Err(Failure::Usage {
                    message: "`kubectl reckon` uses the contexts of the kubeconfig".to_owned(),
                    hint: Some("set --context, or run `kubectl config use-context`"),
                });
            }
            PluginCommand::StoreCommand(command) if !command.needs_store() => {
                let connect = || Err(Failure::usage("this command does not connect to a store"));
                return command.run("the store", &connect, output).await;
            }
            other => other,
        };
        let name = self.name.clone().or_else(|| self.target.store.clone());
        let (store, described) =
            show_wait(API_SERVER, Box::pin(Store::find(&self.target, name))).await?;
        output.confirmation = self.confirmation.for_store(&described);
        match command {
            PluginCommand::Plan(plan) => {
                show_wait(API_SERVER, Box::pin(plan.run(&store, output))).await
            }
            PluginCommand::Approve(approve) => {
                show_wait(API_SERVER, Box::pin(approve.run(&store, output))).await
            }
            PluginCommand::Logs(logs) => logs.run(&store, output).await,
            PluginCommand::PortForward(forward) => {
                let tunnel = PodTunnel::new(&store);
                let endpoints = show_wait(API_SERVER, Box::pin(tunnel.endpoints())).await?;
                // The credentials only serve to find the leader. Without them, connections go to any node.
                let found = match Box::pin(self.identity.credentials(&store)).await {
                    Err(Failure::Cluster { retryable: false, .. }) => None,
                    other => Some(other?),
                };
                let is_secured = found.as_ref().is_none_or(Credentials::uses_tls);
                let instructions = is_secured.then(|| identity::instructions(&store));
                let client =
                    connect_through(&endpoints, &tunnel, found.unwrap_or_default(), self.timeout)?;
                forward.run(&client, Arc::new(tunnel), instructions.as_deref(), output).await
            }
            PluginCommand::StoreCommand(command) => {
                let tunnel = PodTunnel::new(&store);
                let endpoints = show_wait(API_SERVER, Box::pin(tunnel.endpoints())).await?;
                let credentials =
                    show_wait(API_SERVER, Box::pin(self.identity.credentials(&store))).await?;
                let connect =
                    || connect_through(&endpoints, &tunnel, credentials.clone(), self.timeout);
                command.run(&described, &connect, output).await
            }
        }
    }
}

/// Writes the completion script of the plugin for a shell.
fn completions(shell: clap_complete::Shell, output: &mut Output) -> Result<(), Failure> {
    command_line::print_completions(shell, Plugin::command(), "kubectl-reckon", output)
}

fn connect_through(
    endpoints: &[String],
    tunnel: &PodTunnel,
    credentials: Credentials,
    deadline: Duration,
) -> Result<Client, Failure> {
    let options = Options {
        deadline,
        attempt_timeout: ATTEMPT_TIMEOUT,
        connect_timeout: CONNECT_TIMEOUT,
        keepalive_interval: KEEPALIVE_INTERVAL,
        // For the same reason as without a tunnel.
        follow_health: false,
        ..Options::new(endpoints)
    };
    let client = Client::through_with_credentials(options, Arc::new(tunnel.clone()), credentials)?;
    Ok(client.accept_incomplete())
}

#[cfg(test)]
mod tests;
