//! gRPC over the simulated network: the node's services and channels use turmoil's sockets.

use std::io;
use std::net::{IpAddr, Ipv4Addr};
use std::pin::Pin;
use std::task::{Context, Poll};

use futures::Stream;
use futures::future::BoxFuture;
use hyper_util::rt::TokioIo;
use reckon_node::environment::Dial;
use reckon_node::limits;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tonic::transport::server::Connected;
use tonic::transport::{Channel, Endpoint};
use turmoil::net::{TcpListener, TcpStream};

use crate::losses::{LossFilter, Losses};
use crate::trace::{self, Kind};

/// The port of a node's client service.
pub const CLIENT_PORT: u16 = 7001;
/// The port of a node's peer service.
pub const PEER_PORT: u16 = 7002;

/// Connects to simulated hosts by name.
#[derive(Debug, Clone)]
pub struct SimulatedDial {
    host: String,
    losses: Option<Losses>,
}

impl SimulatedDial {
    /// Connections from this host.
    pub fn new(host: impl Into<String>) -> Self {
        Self { host: host.into(), losses: None }
    }

    /// Connections from a node, whose calls may have losses.
    pub fn with_losses(host: &str, losses: Losses) -> Self {
        Self { host: host.to_owned(), losses: Some(losses) }
    }

    /// A channel to the client port of a node.
    pub fn client_port(&self, node: &str) -> Channel {
        let own = self.clone();
        let connect = tower::service_fn(move |uri| own.clone().connect(uri));
        client_endpoint(node).connect_with_connector_lazy(connect)
    }

    /// A channel for calls that stay open. It detects a lost connection as fast as the client in `reckon-api`.
    pub fn keep_alive_channel(&self, node: &str) -> Channel {
        self.dial(client_endpoint(node))
    }

    async fn connect(self, uri: http::Uri) -> io::Result<TokioIo<Socket>> {
        let Self { host, losses } = self;
        let to = uri.host().zip(uri.port_u16()).ok_or(io::ErrorKind::InvalidInput)?;
        let socket = match TcpStream::connect(to).await {
            // turmoil refuses a connection across a partition, which would tell the caller that its peer is down.
            Err(_) if losses.as_ref().is_some_and(|it| it.lock().contains_key(to.0)) => {
                tokio::time::sleep(limits::PEER_CONNECT_TIMEOUT).await;
                return Err(io::ErrorKind::TimedOut.into());
            }
            connected => connected?,
        };
        let filter = losses.map(|losses| LossFilter::new(losses, to.0));
        Ok(TokioIo::new(Socket { stream: socket, host, filter }))
    }
}

fn client_endpoint(node: &str) -> Endpoint {
    Endpoint::from_shared(format!("http://{node}:{CLIENT_PORT}"))
        .expect("a host's name is a valid authority")
}

impl Dial for SimulatedDial {
    fn dial(&self, endpoint: Endpoint) -> Channel {
        let own = self.clone();
        limits::PEER_KEEP_ALIVE.channel(&endpoint, move |uri| own.clone().connect(uri))
    }

    fn reach(&self, address: &str) -> BoxFuture<'static, io::Result<()>> {
        let address = address.to_owned();
        Box::pin(async move { TcpStream::connect(address.as_str()).await.map(drop) })
    }
}

/// An endless stream of the connections to a port of a host.
pub async fn listen(
    host: &str,
    port: u16,
) -> io::Result<impl Stream<Item = io::Result<Socket>> + use<>> {
    let listener = TcpListener::bind((IpAddr::V4(Ipv4Addr::UNSPECIFIED), port)).await?;
    Ok(futures::stream::unfold((listener, host.to_owned()), |(listener, host)| async move {
        let accepted = listener.accept().await.map(|(socket, _)| socket);
        let socket =
            accepted.map(|socket| Socket { stream: socket, host: host.clone(), filter: None });
        Some((socket, (listener, host)))
    }))
}

/// A connection that records all sent bytes in the trace.
#[derive(Debug)]
pub struct Socket {
    stream: TcpStream,
    host: String,
    filter: Option<LossFilter>,
}

impl Connected for Socket {
    type ConnectInfo = ();

    fn connect_info(&self) {}
}

impl AsyncRead for Socket {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let Self { stream, filter, .. } = &mut *self;
        match filter {
            Some(filter) => filter.poll_read(stream, context, buffer),
            None => Pin::new(stream).poll_read(context, buffer),
        }
    }
}

impl AsyncWrite for Socket {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        if let Some(filter) = &mut self.filter
            && filter.loses_write()?
        {
            return Poll::Ready(Ok(bytes.len()));
        }
        let written = Pin::new(&mut self.stream).poll_write(context, bytes);
        if let Poll::Ready(Ok(count)) = &written {
            let at = turmoil::sim_elapsed().unwrap_or_default();
            let checksum = crc32c::crc32c(&bytes[..*count]);
            trace::record(at, &self.host, Kind::Sent, u64::from(checksum));
        }
        written
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}
