//! Resolves host names and opens the connections of gRPC channels.
//!
//! The binaries are static and cannot use libc's resolver. [`Resolver`] therefore looks up names itself: it reads the
//! system's configuration and does not cache answers. Because pods change their addresses, [`Connector`] resolves the
//! name again for every connection.
//!
//! This module must not depend on the calls on a connection or on its other end.

mod coalesced;
mod frames;
mod keep_alive;
pub mod limits;
pub mod tls;
mod verifier;

use std::fmt;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::pin::Pin;
use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll};
use std::time::Duration;

use futures::TryFutureExt as _;
use futures::future::BoxFuture;
use hickory_resolver::config::{ConnectionConfig, NameServerConfig, ResolverConfig, ResolverOpts};
use hickory_resolver::net::NetError;
use hickory_resolver::net::runtime::TokioRuntimeProvider;
use hickory_resolver::proto::rr::{Name, RData};
use hickory_resolver::{TokioResolver, proto};
use http::Uri;
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio::time::Instant;
use tonic::codegen::StdError;
use tonic::transport::{Channel, Endpoint};
use tower::Service;

pub use self::coalesced::Coalesced;
pub use self::keep_alive::{KeepAlive, KeptAlive};

/// The timeout of one DNS query to one name server. The usual default of five seconds is longer than an election, and a
/// lost datagram must not delay a connection that much.
const QUERY_TIMEOUT_MAX: Duration = Duration::from_secs(1);

/// The default timeout for resolving a name and connecting together.
pub const CONNECT_TIMEOUT_DEFAULT: Duration = Duration::from_secs(2);

/// Why a name could not be resolved.
#[derive(Debug, Clone, thiserror::Error)]
pub enum ResolveError {
    /// The text is not a valid DNS name.
    #[error("`{name}` is not a host name: {source}")]
    InvalidName {
        /// The invalid text.
        name: String,
        /// The error of the parser.
        source: proto::ProtoError,
    },
    /// The system's DNS configuration is missing or contains no server.
    #[error("the system's DNS configuration cannot be used: {source}")]
    Configuration {
        /// The error in the configuration.
        source: NetError,
    },
    /// DNS has no record of this name at the moment.
    #[error("`{name}` is not in DNS")]
    NotFound {
        /// The name that was looked up.
        name: String,
    },
    /// DNS gave no answer.
    #[error("looking up `{name}` failed: {source}")]
    Lookup {
        /// The name that was looked up.
        name: String,
        /// The error of the lookup.
        source: NetError,
    },
}

impl ResolveError {
    /// Whether a later lookup of the same name may succeed. A name that is not in DNS may be added there.
    pub fn retryable(&self) -> bool {
        !matches!(self, Self::InvalidName { .. })
    }

    fn of_lookup(name: &str, source: NetError) -> Self {
        if source.is_no_records_found() {
            Self::NotFound { name: name.to_owned() }
        } else {
            Self::Lookup { name: name.to_owned(), source }
        }
    }
}

/// One record of an SRV answer: the address of one instance of a service (RFC 2782).
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ServiceTarget {
    /// The host name of the instance, without the final dot.
    pub host: String,
    /// Its port.
    pub port: u16,
}

/// Looks up names with the system's configuration. Cheap to clone: clones share their configuration.
///
/// A resolver runs on the runtime of its caller, so two runtimes should not share one.
#[derive(Clone, Default)]
pub struct Resolver {
    /// Created by the first lookup, so that a process without lookups needs no DNS configuration.
    dns: Arc<OnceLock<TokioResolver>>,
}

impl std::fmt::Debug for Resolver {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Resolver").finish_non_exhaustive()
    }
}

impl Resolver {
    /// Creates a resolver with the system's configuration: `/etc/resolv.conf` and `/etc/hosts`.
    pub fn system() -> Self {
        Self::default()
    }

    /// Creates a resolver that uses only these servers, over UDP, without search domains.
    pub fn with_name_servers(servers: &[SocketAddr]) -> Result<Self, ResolveError> {
        let servers = servers
            .iter()
            .map(|address| {
                let mut connection = ConnectionConfig::udp();
                connection.port = address.port();
                NameServerConfig::new(address.ip(), true, vec![connection])
            })
            .collect();
        let mut builder = TokioResolver::builder_with_config(
            ResolverConfig::from_name_servers(servers),
            TokioRuntimeProvider::default(),
        );
        forget_answers(builder.options_mut());
        let built = builder.build().map_err(|source| ResolveError::Configuration { source })?;
        Ok(Self { dns: Arc::new(OnceLock::from(built)) })
    }

    /// Returns the addresses of a host, `IPv4` first. Never empty. An IP address (with or without brackets) and
    /// `localhost` are resolved without a name server.
    pub fn resolve<'a>(
        &'a self,
        host: &'a str,
    ) -> BoxFuture<'a, Result<Vec<IpAddr>, ResolveError>> {
        Box::pin(async move {
            if let Some(addresses) = literal(host) {
                return Ok(addresses);
            }
            let lookup = self
                .dns()?
                .lookup_ip(parse(host)?)
                .await
                .map_err(|source| ResolveError::of_lookup(host, source))?;
            let mut addresses: Vec<IpAddr> = Vec::new();
            for address in lookup.iter() {
                if !addresses.contains(&address) {
                    addresses.push(address);
                }
            }
            if addresses.is_empty() {
                return Err(ResolveError::NotFound { name: host.to_owned() });
            }
            Ok(addresses)
        })
    }

    /// Returns the instances of a service name such as `_peer._tcp.orders.shop.svc`, in any order. Never empty.
    /// Priorities and weights are ignored, because callers need all instances.
    pub fn resolve_service<'a>(
        &'a self,
        name: &'a str,
    ) -> BoxFuture<'a, Result<Vec<ServiceTarget>, ResolveError>> {
        Box::pin(async move {
            let lookup = self
                .dns()?
                .srv_lookup(parse(name)?)
                .await
                .map_err(|source| ResolveError::of_lookup(name, source))?;
            let targets: Vec<ServiceTarget> = lookup
                .answers()
                .iter()
                .filter_map(|record| match &record.data {
                    // The target "." means that the service is not available at this domain.
                    RData::SRV(srv) if !srv.target.is_root() => Some(ServiceTarget {
                        host: srv.target.to_string().trim_end_matches('.').to_owned(),
                        port: srv.port,
                    }),
                    _ => None,
                })
                .collect();
            if targets.is_empty() {
                return Err(ResolveError::NotFound { name: name.to_owned() });
            }
            Ok(targets)
        })
    }

    fn dns(&self) -> Result<&TokioResolver, ResolveError> {
        if let Some(dns) = self.dns.get() {
            return Ok(dns);
        }
        let built = TokioResolver::builder_tokio()
            .and_then(|mut builder| {
                forget_answers(builder.options_mut());
                builder.build()
            })
            .map_err(|source| ResolveError::Configuration { source })?;
        Ok(self.dns.get_or_init(|| built))
    }
}

/// Disables the cache of a resolver. The records of pods have a time to live of up to 30 seconds, and so have negative
/// answers. Both are too long for a cluster that has to find its leader.
fn forget_answers(options: &mut ResolverOpts) {
    options.cache_size = 0;
    options.positive_max_ttl = Some(Duration::ZERO);
    options.negative_max_ttl = Some(Duration::ZERO);
    options.timeout = options.timeout.min(QUERY_TIMEOUT_MAX);
}

fn parse(name: &str) -> Result<Name, ResolveError> {
    Name::from_str_relaxed(name)
        .map_err(|source| ResolveError::InvalidName { name: name.to_owned(), source })
}

/// Returns the addresses of a host that can be resolved without a name server.
fn literal(host: &str) -> Option<Vec<IpAddr>> {
    let bare = host.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')).unwrap_or(host);
    if let Ok(address) = bare.parse() {
        return Some(vec![address]);
    }
    host.trim_end_matches('.')
        .eq_ignore_ascii_case("localhost")
        .then(|| vec![Ipv4Addr::LOCALHOST.into(), Ipv6Addr::LOCALHOST.into()])
}

/// Why a connection was not made.
#[derive(Debug, thiserror::Error)]
pub enum ConnectError {
    /// The endpoint's URI has no host or no port.
    #[error("the endpoint `{uri}` has no {part}")]
    IncompleteUri {
        /// The endpoint.
        uri: Uri,
        /// The missing part: `host` or `port`.
        part: &'static str,
    },
    /// The host could not be resolved.
    #[error(transparent)]
    Resolve(#[from] ResolveError),
    /// No address of the host accepted the connection.
    #[error("connecting to {address} failed: {source}")]
    Refused {
        /// The address that was tried last.
        address: SocketAddr,
        /// The error of the last attempt.
        source: io::Error,
    },
    /// Resolving and connecting took longer than the timeout.
    #[error("connecting to `{uri}` took longer than {} ms", limit.as_millis())]
    TimedOut {
        /// The endpoint.
        uri: Uri,
        /// The timeout.
        limit: Duration,
    },
}

impl ConnectError {
    /// Whether a later attempt on the same endpoint may succeed.
    pub fn retryable(&self) -> bool {
        match self {
            Self::IncompleteUri { .. } => false,
            Self::Resolve(error) => error.retryable(),
            Self::Refused { .. } | Self::TimedOut { .. } => true,
        }
    }
}

/// Opens the TCP connections of a channel, for `tonic::transport::Endpoint::connect_with_connector_lazy`. A channel
/// calls its connector for every new connection, so the name is resolved again each time.
#[derive(Debug, Clone)]
pub struct Connector {
    resolver: Resolver,
    connect_timeout: Duration,
}

impl Connector {
    /// Creates a connector. `connect_timeout` covers resolving and connecting together.
    pub fn new(resolver: Resolver, connect_timeout: Duration) -> Self {
        Self { resolver, connect_timeout }
    }
}

impl Default for Connector {
    fn default() -> Self {
        Self::new(Resolver::system(), CONNECT_TIMEOUT_DEFAULT)
    }
}

impl Service<Uri> for Connector {
    type Response = TokioIo<TcpStream>;
    type Error = ConnectError;
    type Future = Pin<Box<dyn Future<Output = Result<Self::Response, Self::Error>> + Send>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Self::Error>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, uri: Uri) -> Self::Future {
        let Self { resolver, connect_timeout: limit } = self.clone();
        Box::pin(async move {
            let deadline = Instant::now() + limit;
            tokio::time::timeout_at(deadline, connect(&resolver, &uri, deadline))
                .await
                .unwrap_or_else(|_| Err(ConnectError::TimedOut { uri: uri.clone(), limit }))
                .map(TokioIo::new)
        })
    }
}

async fn connect(
    resolver: &Resolver,
    uri: &Uri,
    deadline: Instant,
) -> Result<TcpStream, ConnectError> {
    let incomplete = |part| ConnectError::IncompleteUri { uri: uri.clone(), part };
    let host = uri.host().ok_or_else(|| incomplete("host"))?;
    let port = uri.port_u16().ok_or_else(|| incomplete("port"))?;
    let addresses = resolver.resolve(host).await?;

    let mut refused = None;
    for (tried, ip) in addresses.iter().enumerate() {
        // Each address gets a share of the time, so that an address that does not answer leaves time for the others.
        let share = deadline.saturating_duration_since(Instant::now())
            / u32::try_from(addresses.len() - tried).unwrap_or(u32::MAX);
        let address = SocketAddr::new(*ip, port);
        let attempt = tokio::time::timeout(share, TcpStream::connect(address)).await;
        match attempt.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into())) {
            Ok(stream) => {
                // Requests are small and need a fast answer, so packets must be sent without delay.
                stream
                    .set_nodelay(true)
                    .map_err(|source| ConnectError::Refused { address, source })?;
                return Ok(stream);
            }
            Err(source) => refused = Some(ConnectError::Refused { address, source }),
        }
    }
    Err(refused.expect("a resolved host has at least one address, and each was tried"))
}

/// A bidirectional byte stream.
pub trait Stream: AsyncRead + AsyncWrite + Unpin + Send {}

impl<S: AsyncRead + AsyncWrite + Unpin + Send> Stream for S {}

/// Opens connections to nodes for clients that cannot reach the nodes' addresses over TCP, for example through the
/// Kubernetes API server.
pub trait Tunnel: fmt::Debug + Send + Sync {
    /// Opens a connection to the node with this host and port, in the form in which nodes advertise their addresses.
    fn open(&self, host: &str, port: u16) -> BoxFuture<'static, io::Result<Box<dyn Stream>>>;
}

/// Creates a channel without TLS that connects when it is first used, and after a connection is lost.
pub fn direct(endpoint: &Endpoint, mut connector: Connector) -> Channel {
    lazy_channel(endpoint, move |uri| {
        connector.call(uri).map_ok(|stream| Coalesced::new(stream.into_inner()))
    })
}

/// Creates a channel that opens its connections through a tunnel: when it is first used, and after a connection is
/// lost. `timeout` limits the time to open a connection.
pub fn through(endpoint: &Endpoint, tunnel: Arc<dyn Tunnel>, timeout: Duration) -> Channel {
    lazy_channel(endpoint, move |uri| open_tunnel(tunnel.as_ref(), uri, timeout))
}

/// Creates a channel that calls `open` for each connection. tonic compiles its client of HTTP/2 for each type of
/// connector, so all channels have the same type.
fn lazy_channel<F, S, E>(
    endpoint: &Endpoint,
    mut open: impl FnMut(Uri) -> F + Send + 'static,
) -> Channel
where
    F: Future<Output = Result<S, E>> + Send + 'static,
    S: Stream + 'static,
    E: Into<StdError>,
{
    type Opening = BoxFuture<'static, Result<TokioIo<Box<dyn Stream>>, StdError>>;

    fn create(endpoint: &Endpoint, open: Box<dyn FnMut(Uri) -> Opening + Send>) -> Channel {
        endpoint.connect_with_connector_lazy(tower::service_fn(open))
    }

    let open = move |uri| -> Opening {
        let opening = open(uri);
        Box::pin(async move {
            let stream: Box<dyn Stream> = Box::new(opening.await.map_err(Into::into)?);
            Ok(TokioIo::new(stream))
        })
    };
    create(endpoint, Box::new(open))
}

pub(crate) fn open_tunnel(
    tunnel: &dyn Tunnel,
    uri: Uri,
    timeout: Duration,
) -> BoxFuture<'static, io::Result<Box<dyn Stream>>> {
    let opening = tunnel.open(uri.host().unwrap_or_default(), uri.port_u16().unwrap_or_default());
    Box::pin(async move {
        let opened = tokio::time::timeout(timeout, opening).await;
        let limit = timeout.as_millis();
        opened.map_err(|_| {
            let message = format!("opening a tunnel to `{uri}` took longer than {limit} ms");
            io::Error::new(io::ErrorKind::TimedOut, message)
        })?
    })
}

/// Whether the host of a URL is this machine. Calls to it must not go to a proxy.
pub fn is_loopback(host: &str) -> bool {
    let host = host.trim_matches(['[', ']']);
    host.eq_ignore_ascii_case("localhost") || host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback())
}

#[cfg(test)]
mod tests;
