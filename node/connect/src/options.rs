//! The command line.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use reckon_api::Client;
use reckon_program::credentials::CredentialArgs;
use reckon_program::endpoint::with_port;
use tracing::Level;

use crate::import::ImportOptions;
use crate::limits::{NAME_BYTES_MAX, SLOW_AFTER};
use crate::problem::{Cause, Problem};

/// Keeps the events of a subscription in another system, and imports those of such a system.
#[derive(Debug, clap::Parser)]
#[command(name = "reckon-connect", version)]
pub struct Options {
    #[command(subcommand)]
    pub command: Command,
    #[command(flatten)]
    pub process: ProcessOptions,
    #[command(flatten)]
    pub store: StoreOptions,
}

#[derive(Debug, clap::Subcommand)]
pub enum Command {
    Postgres(PostgresOptions),
    Import(ImportOptions),
}

/// Keep the table `events` in PostgreSQL equal to the events of a subscription.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
The sink retries after a problem, and shows it in its log and in `reckon subscription health`. It skips nothing.

Example:
  RECKON_POSTGRES_URL=postgresql://app:secret@localhost/shop reckon-connect postgres orders --schema orders_v1")]
#[allow(clippy::struct_excessive_bools, reason = "each is a flag")]
pub struct PostgresOptions {
    /// The name of the subscription.
    pub subscription: String,
    /// The schema for the tables. It is created if it does not exist.
    #[arg(long, value_name = "NAME", value_parser = parse_schema)]
    pub schema: String,
    /// A file with the URL of the database, which may be replaced at any time. Default: the URL in
    /// `RECKON_POSTGRES_URL`.
    #[arg(long, value_name = "FILE", env = "RECKON_POSTGRES_URL_FILE")]
    pub url_file: Option<PathBuf>,
    /// The CA certificates of the database, as PEM. Default: `sslrootcert` of the URL, or those of the system.
    #[arg(long, value_name = "FILE", env = "RECKON_POSTGRES_CA_FILE")]
    pub postgres_ca_file: Option<PathBuf>,
    /// SQL that runs once, in the transaction that creates the tables.
    #[arg(long, value_name = "FILE")]
    pub setup: Option<PathBuf>,
    /// If the setup differs from the one that has run: fill its tables from the table `events`, and then replace the old
    /// ones, which serve until then.
    #[arg(long, requires = "setup")]
    pub rebuild: bool,
    /// Keep the rows of deleted, truncated and scavenged events. Erasures still clear them. The schema then keeps
    /// them in all later runs.
    #[arg(long)]
    pub keep_removed: bool,
    /// Continue if selected events were removed before the sink got them, or if the selector cannot use a value.
    #[arg(long)]
    pub accept_incomplete: bool,
    /// Convert events to the current schema version of their type. If that fails, the sink stops before the event.
    #[arg(long)]
    pub upcast: bool,
    /// Insert an event whose upcast fails, in its older version and with the column `upcast_error`.
    #[arg(long, requires = "upcast")]
    pub accept_unconverted: bool,
    /// End when the table has all changes and no rebuild runs. Fail at the first problem, or when interrupted.
    #[arg(long)]
    pub until_caught_up: bool,
    /// For tests: the seconds after which a running write or erasure is reported.
    #[arg(long, hide = true, default_value_t = SLOW_AFTER.as_secs())]
    slow_after_seconds: u64,
}

impl PostgresOptions {
    pub const fn slow_after(&self) -> Duration {
        Duration::from_secs(self.slow_after_seconds)
    }
}

#[derive(Debug, clap::Args)]
pub struct ProcessOptions {
    /// The address on which to serve /healthz and /metrics.
    #[arg(long, global = true, value_name = "ADDRESS:PORT", env = "RECKON_PROBE_LISTEN")]
    pub probe_listen: Option<SocketAddr>,
    /// The log level: error, warn, info or debug. In a release, trace shows the same as debug.
    #[arg(
        long,
        global = true,
        value_name = "LEVEL",
        env = "RECKON_LOG_LEVEL",
        default_value = "info"
    )]
    pub log_level: Level,
    /// Write the log as JSON.
    #[arg(long, global = true)]
    pub log_json: bool,
}

#[derive(Debug, clap::Args)]
pub struct StoreOptions {
    /// The address of a node, or of a Service of the store. Can be repeated.
    #[arg(
        long = "endpoint",
        short = 'e',
        global = true,
        value_name = "HOST[:PORT]",
        value_delimiter = ','
    )]
    #[arg(env = "RECKON_ENDPOINTS", default_value = "127.0.0.1:7430")]
    endpoints: Vec<String>,
    /// The store to use, if the endpoint is a gateway. Implies TLS.
    #[arg(long, global = true, value_name = "NAME", env = "RECKON_GATEWAY_STORE")]
    gateway_store: Option<http::HeaderValue>,
    #[command(flatten)]
    credentials: CredentialArgs,
}

impl StoreOptions {
    pub fn client(&self) -> Result<Client, Problem> {
        let options =
            reckon_api::client::Options::new(self.endpoints.iter().map(|it| with_port(it)));
        let mut credentials =
            self.credentials.load(None).map_err(|error| Cause::InvalidSetting.with(error))?;
        if let Some(name) = &self.gateway_store {
            credentials = credentials.with_gateway_store(name.clone());
        }
        // A move compares the events that remain, and the sink has its own option.
        Client::with_credentials(options, credentials)
            .map(Client::accept_incomplete)
            .map_err(|error| Cause::InvalidSetting.with(error))
    }
}

/// The name is the only text of a user that the sink's own statements contain.
fn parse_schema(name: &str) -> Result<String, String> {
    let is_valid = name.starts_with(|first: char| !first.is_ascii_digit())
        && !name.starts_with("pg_")
        && name.len() <= NAME_BYTES_MAX
        && name.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'_'));
    is_valid.then(|| name.to_owned()).ok_or_else(|| {
        format!("must have 1 to {NAME_BYTES_MAX} of the characters a-z, 0-9 and _, and begin with neither a digit nor pg_")
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn schema_needs_no_escaping() {
        assert!(parse_schema("orders_v1").is_ok());
        for name in ["", "a\"b", "a'b", "Orders", "1a", "pg_a", "a.b", &"a".repeat(64)] {
            assert!(parse_schema(name).is_err(), "{name}");
        }
    }
}
