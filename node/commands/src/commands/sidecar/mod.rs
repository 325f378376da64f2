//! `reckon sidecar`: lets an application without TLS code use a secured store.

mod pod;

use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::Duration;

use reckon_api::Client;
use reckon_api::proxy::KURRENTDB_PORT;
use reckon_gateway::{Target, Upstream};
use tokio::net::TcpStream;
use tracing::Level;

use self::pod::PodStore;
use crate::failure::Failure;
use crate::output::{Output, logging};
use crate::process::termination_signal;

/// The image that `cargo release-files --registry` builds with this program, or else that of `cargo images`.
const IMAGE_DEFAULT: &str = match option_env!("RELEASED_NODE_IMAGE") {
    Some(image) => image,
    None => concat!("reckon.dev/node:", env!("CARGO_PKG_VERSION")),
};

/// How long `--wait` waits for the sidecar, and the pause between its attempts.
const START_TIMEOUT: Duration = Duration::from_secs(30);
const START_PAUSE: Duration = Duration::from_millis(10);

/// Accept plain gRPC on loopback, and pass the calls to a store with TLS and a token.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Each process that can connect to the port has the rights of the token. In a pod with the label
reckon.dev/store-client, Kubernetes 1.36 and newer add the sidecar; for older versions use --print.

Examples:
  reckon sidecar orders.shop --print --image registry.example.com/reckon/node:1
  reckon sidecar -e store-1:7430,store-2:7430 --ca-file ca.crt --token-file checkout.token")]
pub struct Sidecar {
    /// In a pod: the `EventStore`, whose CA and token are mounted. Otherwise use --endpoint and the credentials.
    #[arg(value_name = "STORE.NAMESPACE")]
    store: Option<PodStore>,
    /// The port on loopback.
    #[arg(long, default_value_t = 7430, value_parser = clap::value_parser!(u16).range(1..))]
    port: u16,
    /// A further port on loopback, for clients of KurrentDB. It is used if it is free. 0: none.
    #[arg(long, value_name = "PORT", env = "RECKON_KURRENTDB_PORT", default_value_t = KURRENTDB_PORT)]
    kurrentdb_port: u16,
    /// Print the lines that add the sidecar to the specification of a pod.
    #[arg(long, requires = "store")]
    print: bool,
    /// The image in these lines.
    #[arg(long, default_value = IMAGE_DEFAULT, requires = "print")]
    image: String,
    /// Only wait until a sidecar accepts connections on the port, at most for 30 s.
    #[arg(long, conflicts_with = "store")]
    wait: bool,
    /// The log level: error, warn, info or debug. In a release, trace shows the same as debug.
    #[arg(long, value_name = "LEVEL", env = "RECKON_LOG_LEVEL", default_value = "info")]
    log_level: Level,
}

impl Sidecar {
    pub async fn run(
        self,
        connect: impl Fn() -> Result<Client, Failure>,
        output: &mut Output,
    ) -> Result<(), Failure> {
        let port = self.port;
        if self.wait {
            return wait_for_start(port).await;
        }
        if let Some(store) = self.store.as_ref().filter(|_| self.print) {
            return output.bytes(store.manifest(&self.image, port).as_bytes());
        }
        // Some systems use huge pages without being asked. A failure only costs memory.
        #[cfg(target_os = "linux")]
        let _ = rustix::thread::disable_transparent_huge_pages(true);
        let stop = termination_signal()?;
        logging::init(output.is_json(), self.log_level);
        let (name, open): (_, Box<dyn Fn() -> _ + Send + Sync>) = if let Some(store) = self.store {
            (store.to_string(), Box::new(move || store.upstream()))
        } else {
            let (name, upstream) = upstream_of(&connect()?, port)?;
            (name, Box::new(move || Ok(upstream.clone())))
        };
        let listening = reckon_gateway::Sidecar::listen(port);
        let mut sidecar =
            listening.map_err(|error| Failure::usage(format!("--port {port}: {error}")))?;
        if ![0, port].contains(&self.kurrentdb_port)
            && let Err(error) = sidecar.add_port(self.kurrentdb_port)
        {
            tracing::info!(%error, port = self.kurrentdb_port, "the further port is not used");
        }
        tracing::info!(store = name, port, "the sidecar has started");
        if let Err(error) = open() {
            tracing::warn!(error, "calls are refused until the files of the store are mounted");
        }
        sidecar.run(&name, open, stop).await;
        Ok(())
    }
}

/// The store that the endpoints and credentials of a client name, with a name for messages.
fn upstream_of(client: &Client, port: u16) -> Result<(String, Upstream), Failure> {
    let (endpoints, credentials) = (&client.options().endpoints, client.credentials());
    let own = ["127.0.0.1", "[::1]", "localhost"].map(|host| format!("{host}:{port}"));
    if let Some(endpoint) = endpoints.iter().find(|endpoint| own.contains(endpoint)) {
        let message = format!(
            "{endpoint} is the sidecar itself: name the store with --endpoint, or change --port"
        );
        return Err(Failure::usage(message));
    }
    let name = format!("at {}", endpoints.join(", "));
    let target = Arc::new(Target::new(&name, endpoints, credentials.tls().cloned())?);
    Ok((name, Upstream { target, credentials: credentials.clone() }))
}

/// The kubelet starts the next container when this ends. Its own probes cannot reach the loopback of a pod.
async fn wait_for_start(port: u16) -> Result<(), Failure> {
    let connecting = async {
        while TcpStream::connect((Ipv4Addr::LOCALHOST, port)).await.is_err() {
            tokio::time::sleep(START_PAUSE).await;
        }
    };
    tokio::time::timeout(START_TIMEOUT, connecting).await.map_err(|_| Failure::NoAnswer)
}
