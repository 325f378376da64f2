//! The configuration of the operator: command-line flags. Most can also be set by environment variables.

use std::io::IsTerminal as _;
use std::net::SocketAddr;
use std::str::FromStr;

use clap::{ArgAction, Parser, ValueEnum};

/// Runs the event stores and subscriptions of a Kubernetes cluster as their resources specify.
#[derive(Debug, Clone, Parser)]
#[command(name = "reckon-operator", version, about)]
pub struct Config {
    /// Image of the nodes, for stores without spec.image
    #[arg(long, env = "RECKON_OPERATOR_NODE_IMAGE", default_value = concat!("reckon.dev/node:", env!("CARGO_PKG_VERSION")))]
    pub node_image: String,

    /// Image of the sinks of subscriptions with spec.postgres
    #[arg(long, env = "RECKON_OPERATOR_CONNECT_IMAGE", default_value = crate::store::resources::pod::CONNECT_IMAGE_DEFAULT)]
    pub connect_image: String,

    /// User id of all pods: a number, or `none` if the cluster assigns one
    #[arg(long, env = "RECKON_OPERATOR_POD_USER", default_value = "65532")]
    pub pod_user: PodUser,

    /// Whether new stores require TLS and credentials from clients, unless their specification says otherwise
    #[arg(long, env = "RECKON_OPERATOR_SECURE_NEW_STORES", default_value_t = true, action = ArgAction::Set)]
    pub secure_new_stores: bool,

    /// Namespaces to manage, separated by commas; all namespaces if none is given
    #[arg(long = "namespace", env = "RECKON_OPERATOR_NAMESPACE", value_delimiter = ',')]
    pub namespaces: Vec<String>,

    /// Address on which metrics and probes are served
    #[arg(long, env = "RECKON_OPERATOR_HTTP_LISTEN", default_value = "[::]:7440")]
    pub http_listen: SocketAddr,

    /// Name of the Lease with which the replicas of the operator elect a leader
    #[arg(long, env = "RECKON_OPERATOR_LEASE_NAME", default_value = "reckon-operator")]
    pub lease_name: String,

    /// Namespace of the Lease; by default the operator's own namespace
    #[arg(long, env = "RECKON_OPERATOR_LEASE_NAMESPACE")]
    pub lease_namespace: Option<String>,

    /// Name of this replica in the Lease; by default the host name, which is the pod name in Kubernetes
    #[arg(long, env = "RECKON_OPERATOR_IDENTITY")]
    pub identity: Option<String>,

    /// How the operator connects to nodes
    #[arg(long, env = "RECKON_OPERATOR_REACH", value_enum, default_value_t = ReachBy::Auto)]
    pub reach: ReachBy,

    /// Interval at which the numbers in the status of Subscriptions are refreshed, in seconds
    #[arg(
        long,
        env = "RECKON_OPERATOR_SUBSCRIPTION_REFRESH_S",
        default_value_t = 15,
        value_parser = clap::value_parser!(u64).range(1..=3_600)
    )]
    pub subscription_refresh_s: u64,

    /// Remove the operator's finalizers from all event stores and subscriptions, then exit (when uninstalling)
    #[arg(long)]
    pub remove_finalizers: bool,

    /// Format of the log
    #[arg(long, env = "RECKON_OPERATOR_LOG_FORMAT", value_enum, default_value_t = LogFormat::Text)]
    pub log_format: LogFormat,

    /// Log filter, in the syntax of `tracing`, for example `info,kube_client=warn`
    #[arg(
        long,
        env = "RECKON_OPERATOR_LOG",
        default_value = "info,kube_client=warn,kube_runtime=warn"
    )]
    pub log: String,

    #[command(subcommand)]
    pub command: Option<Command>,
}

/// What the program does instead of running the operator.
#[derive(Debug, Clone, clap::Subcommand)]
pub enum Command {
    /// Serve the event stores of the managed namespaces on one address with TLS
    Gateway(crate::gateway::Options),
}

/// The user id of all pods; `None`: the cluster assigns one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PodUser(pub Option<i64>);

impl FromStr for PodUser {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        match (text, text.parse::<u32>()) {
            ("none", _) => Ok(Self(None)),
            (_, Ok(user)) if user > 0 => Ok(Self(Some(user.into()))),
            _ => {
                Err("must be none or a number from 1 to 4294967295: pods never run as root"
                    .to_owned())
            }
        }
    }
}

/// How the operator connects to nodes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum ReachBy {
    /// Pod addresses inside the cluster, port-forward outside
    Auto,
    /// Pod addresses
    Address,
    /// Port-forward through the API server
    PortForward,
}

/// Format of the log.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum LogFormat {
    /// Plain text lines
    Text,
    /// One JSON object per line
    Json,
}

impl Config {
    /// Starts logging to standard error.
    pub fn start_logging(&self) -> Result<(), tracing_subscriber::util::TryInitError> {
        use tracing_subscriber::util::SubscriberInitExt as _;
        let filter =
            tracing_subscriber::EnvFilter::new(reckon_api::log_levels::limit_to_build(&self.log));
        let builder = tracing_subscriber::fmt()
            .with_env_filter(filter)
            .with_ansi(std::io::stderr().is_terminal())
            .with_writer(|| reckon_security::secrets::Hiding(std::io::stderr()));
        match self.log_format {
            LogFormat::Text => builder.finish().try_init(),
            LogFormat::Json => builder.json().flatten_event(true).finish().try_init(),
        }
    }

    /// The name of this replica in the lease.
    pub fn identity(&self) -> String {
        self.identity
            .clone()
            .or_else(|| std::env::var("HOSTNAME").ok())
            .filter(|name| !name.is_empty())
            .unwrap_or_else(|| format!("reckon-operator-{}", std::process::id()))
    }
}
