//! `kubectl reckon port-forward`.

use std::convert::Infallible;
use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use reckon_api::Client;
use reckon_api::connect::{Stream, Tunnel};
use serde::Serialize;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Semaphore;

use crate::failure::Failure;
use crate::output::{Output, logging};
use crate::process::termination_signal;

/// The most connections at the same time. Each needs its own connection to the API server.
const CONNECTIONS_MAX: usize = 256;
/// How long a new connection waits until the leader is known. This includes an election and a connection to a node.
const LEADER_WAIT: Duration = Duration::from_secs(3);

/// Listen on a local port, and forward each connection to the leader, or to another node if there is no leader.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  kubectl reckon orders port-forward
  kubectl reckon orders port-forward --port 0 --output json")]
pub struct PortForward {
    /// The port to listen on. With 0, any free port is used.
    #[arg(long, value_name = "PORT", default_value_t = reckon_crds::pods::PORT_CLIENT)]
    port: u16,

    /// The address to listen on. Every client that reaches this address can connect to the store.
    #[arg(long, value_name = "IP", default_value_t = Ipv4Addr::LOCALHOST.into())]
    address: IpAddr,
}

#[derive(Debug, Serialize)]
struct PrintedListener {
    address: SocketAddr,
}

impl PortForward {
    /// Forwards connections until interrupted. `instructions` say how clients connect to a secured store.
    pub async fn run(
        self,
        client: &Client,
        tunnel: Arc<dyn Tunnel>,
        instructions: Option<&str>,
        output: &mut Output,
    ) -> Result<(), Failure> {
        logging::init(output.is_json(), tracing::Level::INFO);
        let address = SocketAddr::new(self.address, self.port);
        let cannot = |source: io::Error| {
            Failure::usage(format!(
                "cannot listen on {address}: {source}; set another port with --port"
            ))
        };
        let listener = TcpListener::bind(address).await.map_err(cannot)?;
        let address = listener.local_addr().map_err(cannot)?;
        if output.is_json() {
            output.json(&PrintedListener { address })?;
        } else {
            output.line(&format!("forwarding {address} to the store until interrupted"))?;
            if let Some(instructions) = instructions {
                output.line(instructions)?;
            }
        }
        output.flush()?;
        let termination_signal = termination_signal()?;
        tokio::select! {
            never = accept_connections(listener, client, tunnel) => match never {},
            () = termination_signal => Ok(()),
        }
    }
}

/// Accepts connections forever.
async fn accept_connections(
    listener: TcpListener,
    client: &Client,
    tunnel: Arc<dyn Tunnel>,
) -> Infallible {
    let slots = Arc::new(Semaphore::new(CONNECTIONS_MAX));
    loop {
        let slot = Arc::clone(&slots).acquire_owned().await.expect("the semaphore is never closed");
        let connection = match listener.accept().await {
            Ok((connection, _)) => connection,
            Err(error) => {
                tracing::warn!(%error, "a connection could not be accepted");
                continue;
            }
        };
        let (client, tunnel) = (client.clone(), Arc::clone(&tunnel));
        tokio::spawn(async move {
            let _slot = slot;
            if let Err(error) = forward_connection(connection, &client, tunnel.as_ref()).await {
                tracing::warn!(%error, "a connection failed");
            }
        });
    }
}

async fn forward_connection(
    mut connection: TcpStream,
    client: &Client,
    tunnel: &dyn Tunnel,
) -> io::Result<()> {
    connection.set_nodelay(true)?;
    let mut node = connect_to_node(client, tunnel).await?;
    tokio::io::copy_bidirectional(&mut connection, &mut node).await.map(drop)
}

/// Connects to the leader, or to any node that can be reached.
async fn connect_to_node(client: &Client, tunnel: &dyn Tunnel) -> io::Result<Box<dyn Stream>> {
    let mut addresses = Vec::new();
    if let Ok(Ok(answer)) = tokio::time::timeout(LEADER_WAIT, client.members()).await {
        let members = answer.membership.unwrap_or_default().members;
        let leader = members.into_iter().find(|member| member.node_id == answer.leader_id);
        addresses.extend(leader.map(|leader| leader.client_address));
    }
    addresses.extend(client.options().endpoints.iter().cloned());
    let mut last = io::Error::new(io::ErrorKind::NotFound, "the store has no nodes");
    for address in addresses {
        let Some((host, port)) = address.rsplit_once(':') else { continue };
        let Ok(port) = port.parse() else { continue };
        match tokio::time::timeout(super::CONNECT_TIMEOUT, tunnel.open(host, port)).await {
            Ok(Ok(stream)) => return Ok(stream),
            Ok(Err(error)) => last = error,
            Err(_elapsed) => last = io::ErrorKind::TimedOut.into(),
        }
    }
    Err(last)
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;
    use futures::future::BoxFuture;
    use reckon_api::client::Options;
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

    use super::*;

    /// Connects `orders-1` to an echo server. All other hosts are unknown.
    #[derive(Debug)]
    struct EchoTunnel(SocketAddr);

    impl Tunnel for EchoTunnel {
        fn open(&self, host: &str, _: u16) -> BoxFuture<'static, io::Result<Box<dyn Stream>>> {
            let (address, known) = (self.0, host == "orders-1");
            async move {
                if !known {
                    return Err(io::ErrorKind::NotFound.into());
                }
                Ok(Box::new(TcpStream::connect(address).await?) as Box<dyn Stream>)
            }
            .boxed()
        }
    }

    async fn echo() -> SocketAddr {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        tokio::spawn(async move {
            while let Ok((mut connection, _)) = listener.accept().await {
                tokio::spawn(async move {
                    let (mut from, mut to) = connection.split();
                    let _ = to.write_all(b"echo ").await;
                    let _ = tokio::io::copy(&mut from, &mut to).await;
                });
            }
        });
        address
    }

    #[tokio::test]
    async fn connection_without_leader_uses_a_reachable_node() {
        let tunnel: Arc<dyn Tunnel> = Arc::new(EchoTunnel(echo().await));
        let options = Options {
            // The server does not support gRPC, so the leader stays unknown.
            deadline: Duration::from_millis(50),
            ..Options::new(["orders-0:7430", "orders-1:7430"])
        };
        let client = Client::through(options, Arc::clone(&tunnel)).unwrap();
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        tokio::spawn(async move { accept_connections(listener, &client, tunnel).await });
        for sent in ["one", "another"] {
            let mut connection = TcpStream::connect(address).await.unwrap();
            connection.write_all(sent.as_bytes()).await.unwrap();
            connection.shutdown().await.unwrap();
            let mut received = String::new();
            connection.read_to_string(&mut received).await.unwrap();
            assert_eq!(received, format!("echo {sent}"));
        }
    }
}
