//! The command line of the node's binary.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::PathBuf;

use clap::{Args, Parser, Subcommand};
use reckon_api::proxy::KURRENTDB_PORT;

use crate::config::ConfigArgs;

/// The store node of Reckon, a replicated event store.
#[derive(Debug, Parser)]
#[command(name = "reckon-node", version, about)]
pub struct Cli {
    #[command(subcommand)]
    pub command: Command,
}

/// The subcommands of the binary.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// Runs a node of a replicated store.
    Run(RunArgs),
    /// Runs a store of one node, for development and embedding.
    Dev(DevArgs),
    /// Replaces the damaged log of a stopped node by its usable entries, and fences the member.
    Repair {
        /// The data folder of the node.
        #[arg(long, value_name = "FOLDER")]
        data_dir: PathBuf,
    },
}

/// Runs a node with the given configuration.
#[derive(Debug, Args)]
pub struct RunArgs {
    /// Permits addresses other than loopback without a security folder (`security.insecure`).
    #[arg(long)]
    pub insecure: bool,
    #[command(flatten)]
    pub config: ConfigArgs,
}

/// Runs a single node that forms its own store.
#[derive(Debug, Args)]
pub struct DevArgs {
    /// The folder for the data of the store.
    #[arg(long, value_name = "FOLDER", env = "RECKON_DEV_DATA", default_value = "reckon-data")]
    pub data: PathBuf,
    /// The IP address for clients, metrics and probes. The default accepts only programs on this machine. Any other
    /// address needs `--insecure` or the setting `security.dir`.
    #[arg(long, value_name = "IP", env = "RECKON_DEV_HOST", default_value_t = LOOPBACK)]
    pub host: IpAddr,
    /// Permits an address other than loopback, although connections are neither encrypted nor authenticated.
    #[arg(long, env = "RECKON_DEV_INSECURE")]
    pub insecure: bool,
    /// The first of three consecutive ports, for clients, peers and HTTP.
    #[arg(long, default_value_t = 7430)]
    pub port: u16,
    /// Lets the web console on the HTTP port replay and discard parked events.
    #[arg(long, env = "RECKON_DEV_CONSOLE_WRITE")]
    pub console_write: bool,
    #[command(flatten)]
    pub config: ConfigArgs,
}

impl Command {
    /// The options of the web console. The HTTP port of `run` never carries events.
    pub const fn console(&self) -> Option<reckon_console::Options> {
        match self {
            Self::Run(_) | Self::Repair { .. } => None,
            Self::Dev(args) => Some(reckon_console::Options { write: args.console_write }),
        }
    }
}

const LOOPBACK: IpAddr = IpAddr::V4(Ipv4Addr::LOCALHOST);

impl RunArgs {
    pub fn into_config_args(self) -> ConfigArgs {
        with_consent(self.config, self.insecure)
    }
}

fn with_consent(mut args: ConfigArgs, insecure: bool) -> ConfigArgs {
    args.set.extend(insecure.then(|| "security.insecure=true".to_owned()));
    args
}

impl DevArgs {
    /// The configuration of a store with one node. Its peer port is always on loopback, because it has no peers.
    pub fn into_config_args(self) -> ConfigArgs {
        let address = |host: IpAddr, offset: u16| {
            SocketAddr::new(host, self.port.saturating_add(offset)).to_string()
        };
        let peer = address(LOOPBACK, 1);
        // No client can connect to the address that stands for all addresses.
        let reachable = if self.host.is_unspecified() { LOOPBACK } else { self.host };
        let own = [
            ("node.name", "dev".to_owned()),
            ("node.data_dir", self.data.display().to_string()),
            ("listen.client", address(self.host, 0)),
            ("listen.peer", peer.clone()),
            ("listen.http", address(self.host, 2)),
            ("advertise.client", address(reachable, 0)),
            ("advertise.peer", peer.clone()),
            ("protocols.kurrentdb", "true".to_owned()),
            ("protocols.kurrentdb_port", KURRENTDB_PORT.to_string()),
            ("formation.mode", "expect".to_owned()),
            ("formation.expect", "1".to_owned()),
            ("discovery.mode", "static".to_owned()),
            ("discovery.static", format!("[\"{peer}\"]")),
        ];
        // Settings of the caller come behind these and override them.
        let own = own.map(|(path, value)| format!("{path}={value}"));
        let mut args = with_consent(self.config, self.insecure);
        args.set.splice(0..0, own);
        args
    }
}

#[cfg(test)]
mod tests {
    use std::fs::read_to_string;
    use std::path::Path;

    use super::*;
    use crate::config::Config;

    fn dev(flags: &[&str]) -> Config {
        let arguments = ["reckon-node", "dev"].iter().chain(flags);
        let Command::Dev(args) = Cli::try_parse_from(arguments).unwrap().command else {
            panic!("`dev` was parsed as another command");
        };
        Config::load(&args.into_config_args()).unwrap()
    }

    #[test]
    fn dev_listens_only_on_loopback_by_default() {
        let config = dev(&[]);
        for listening in [config.listen.client, config.listen.peer, config.listen.http] {
            assert!(listening.ip().is_loopback(), "{listening}");
        }
        assert_eq!(config.listen.client.port(), 7430);
    }

    #[test]
    fn dev_host_keeps_peer_port_on_loopback() {
        let config = dev(&["--host", "::", "--port", "7000"]);
        assert_eq!(config.listen.client.to_string(), "[::]:7000");
        assert_eq!(config.listen.peer.to_string(), "127.0.0.1:7001");
        assert_eq!(config.listen.http.to_string(), "[::]:7002");
        assert_eq!(config.advertised_client(), "127.0.0.1:7000");
        assert_eq!(dev(&["--host", "10.0.0.7"]).advertised_client(), "10.0.0.7:7430");
    }

    #[test]
    fn node_beyond_loopback_needs_consent_or_security() {
        for (line, permitted) in [
            ("dev", true),
            ("dev --host ::1", true),
            ("dev --host ::", false),
            ("dev --listen-client 0.0.0.0:7430", false),
            ("dev --listen-peer 0.0.0.0:7431", false),
            ("dev --host :: --insecure", true),
            ("dev --host :: --set security.dir=folder", true),
            ("run", false),
            ("run --listen-client 127.0.0.1:7430", false),
            ("run --listen-client 127.0.0.1:7430 --listen-peer 127.0.0.1:7431", true),
            ("run --insecure", true),
            ("run --set security.insecure=true", true),
            ("run --set security.dir=folder", true),
        ] {
            let cli = Cli::try_parse_from(["reckon-node"].into_iter().chain(line.split(' ')));
            let args = match cli.unwrap().command {
                Command::Run(args) => args.into_config_args(),
                Command::Dev(args) => args.into_config_args(),
                Command::Repair { .. } => unreachable!(),
            };
            let checked = crate::exposure::check(&Config::load(&args).unwrap());
            assert_eq!(checked.is_ok(), permitted, "{line}");
        }
    }

    #[test]
    fn documented_arguments_are_valid() {
        let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
        let read = |path: PathBuf| read_to_string(path).unwrap();
        let compose = read(folder.join("compose.yaml"));
        let compose: serde_json::Value = serde_saphyr::from_str(&compose).unwrap();
        let mut calls = vec![compose["services"]["store"]["command"].as_str().unwrap()];

        let mut text = read(folder.join("../README.md")) + &read(folder.join("Dockerfile"));
        for page in std::fs::read_dir(folder.join("docs")).unwrap() {
            let page = page.unwrap().path();
            if page.extension().is_some_and(|extension| extension == "md") {
                text += &read(page);
            }
        }
        let container = concat!("7430 reckon.dev/node:", env!("CARGO_PKG_VERSION"), " ");
        for program in ["$ reckon-node ", "target/quick/reckon-node ", container] {
            let found = text.lines().filter_map(|line| Some(line.split_once(program)?.1));
            let before = calls.len();
            calls.extend(found);
            assert!(calls.len() > before, "no documented command contains `{program}`");
        }
        for call in calls {
            let arguments = ["reckon-node"].into_iter().chain(call.split_whitespace());
            let cli =
                Cli::try_parse_from(arguments).unwrap_or_else(|error| panic!("{call}: {error}"));
            if let Command::Dev(args) = cli.command {
                Config::load(&args.into_config_args()).unwrap();
            }
        }
    }
}
