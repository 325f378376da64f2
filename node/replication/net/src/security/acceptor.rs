//! Accepts connections with and without TLS on one port, and closes them when the files no longer permit them.
//!
//! Each handshake is a task, so a silent caller delays no other. The port's limit of open connections also limits the
//! handshakes: it closes the connection that was idle the longest.

use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;
use std::{fmt, io};

use futures::StreamExt as _;
use futures::stream::{self, BoxStream};
use parking_lot::Mutex;
use reckon_api::connect::Stream;
use reckon_base::metrics::{Gauge64, SecurityMetrics};
use reckon_base::{limits, task};
use reckon_security::certificate;
use reckon_security::policy::{MemberTls, PlainText};
use rustls::pki_types::{CertificateDer, UnixTime};
use tokio::io::AsyncBufReadExt as _;
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout};
use tokio_rustls::LazyConfigAcceptor;
use tokio_util::task::AbortOnDropHandle;
use tonic::transport::server::Connected;

use super::refusal::refused_peer;
use super::socket::{Socket, buffer};
use super::{Connection, Loaded, Peer, Security};
use crate::port::{self, Port};

/// The callers that a port serves.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Side {
    Clients,
    Peers,
}

/// The state of an accepted connection.
#[derive(Debug)]
pub struct Accepted {
    connection: Connection,
    /// The gauge that counts this connection while it is open.
    counted: Option<Gauge64>,
}

/// The connections of a port after their handshakes, as tonic needs them.
pub fn accept(port: Port, side: Side, security: &Security) -> Incoming {
    let arrivals = port.into_stream();
    let Some(metrics) = security.0.metrics.clone() else {
        return Incoming(arrivals.map(|arrived| arrived.map(accept_plain)).boxed());
    };
    let acceptor = Acceptor { side, security: security.clone(), metrics, logged: Arc::default() };
    let handshakes = Handshakes { acceptor, arrivals: arrivals.boxed(), running: JoinSet::new() };
    Incoming(stream::unfold(handshakes, Handshakes::finish_next).boxed())
}

/// The stream that [`accept`] returns.
pub struct Incoming(BoxStream<'static, io::Result<Socket<Accepted>>>);

impl futures::Stream for Incoming {
    type Item = io::Result<Socket<Accepted>>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        self.0.poll_next_unpin(context)
    }
}

impl fmt::Debug for Incoming {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Incoming").finish_non_exhaustive()
    }
}

impl Connected for Socket<Accepted> {
    type ConnectInfo = Connection;

    fn connect_info(&self) -> Connection {
        self.attached.connection.clone()
    }
}

impl Drop for Accepted {
    fn drop(&mut self) {
        if let Some(gauge) = &self.counted {
            gauge.dec();
        }
    }
}

impl Side {
    const fn label(self) -> &'static str {
        match self {
            Self::Clients => "client",
            Self::Peers => "peer",
        }
    }

    fn permits_plain(self, loaded: &Loaded) -> bool {
        match self {
            Self::Clients => loaded.policy.tls.plain_text == PlainText::Allowed,
            Self::Peers => loaded.policy.tls.members != MemberTls::Required,
        }
    }
}

fn accept_plain(arrived: port::Connection) -> Socket<Accepted> {
    let connection = Connection::new(arrived.connect_info(), arrived.remote(), Peer::Plain, None);
    Socket::new(Box::new(arrived), Accepted { connection, counted: None }, None)
}

/// The first byte of a TLS connection. HTTP/2 begins with `P`.
const TLS_HANDSHAKE: u8 = 0x16;

struct Handshakes {
    acceptor: Acceptor,
    arrivals: BoxStream<'static, io::Result<port::Connection>>,
    running: JoinSet<Option<Socket<Accepted>>>,
}

impl Handshakes {
    async fn finish_next(mut self) -> Option<(io::Result<Socket<Accepted>>, Self)> {
        loop {
            tokio::select! {
                biased;
                Some(ended) = self.running.join_next() => {
                    if let Ok(Some(socket)) = ended {
                        return Some((Ok(socket), self));
                    }
                }
                arrived = self.arrivals.next() => match arrived? {
                    Ok(arrived) => drop(self.running.spawn(self.acceptor.clone().accept(arrived))),
                    Err(error) => return Some((Err(error), self)),
                },
            }
        }
    }
}

#[derive(Clone)]
struct Acceptor {
    side: Side,
    security: Security,
    metrics: SecurityMetrics,
    /// When a failed handshake was last logged.
    logged: Arc<Mutex<Option<Instant>>>,
}

/// The result of a handshake.
struct Proof {
    peer: Peer,
    chain: Vec<CertificateDer<'static>>,
    at: UnixTime,
    /// The files with which the chain was last checked.
    loaded: Arc<Loaded>,
}

impl Acceptor {
    async fn accept(self, arrived: port::Connection) -> Option<Socket<Accepted>> {
        let (admission, remote) = (arrived.connect_info(), arrived.remote());
        let outcome = timeout(limits::TLS_HANDSHAKE_TIMEOUT, Box::pin(self.negotiate(arrived)))
            .await
            .unwrap_or_else(|_elapsed| Err(io::ErrorKind::TimedOut.into()));
        let (stream, proof) = outcome.inspect_err(|error| self.report(remote, error)).ok()??;
        let mut counted = None;
        match (self.side, &proof.peer) {
            // Other callers cannot displace an admitted connection. One above the limit works too.
            (Side::Peers, Peer::Member) => admission.admit().unwrap_or_default(),
            (Side::Clients, Peer::Plain) => {
                self.metrics.plain_connections().inc();
                counted = Some(self.metrics.plain_connections().clone());
            }
            (_, Peer::Refused(_, message)) => {
                self.report(remote, &io::Error::other(message.clone()));
            }
            _ => {}
        }
        let certificate = proof.chain.first().cloned();
        let connection = Connection::new(admission, remote, proof.peer.clone(), certificate);
        let watcher = (proof.peer != Peer::Anonymous)
            .then(|| AbortOnDropHandle::new(task::spawn(self.watch(proof))));
        Some(Socket::new(stream, Accepted { connection, counted }, watcher))
    }

    /// Returns `None` if the connection ends or breaks before its first byte, as that of a TCP probe does.
    async fn negotiate(
        &self,
        arrived: port::Connection,
    ) -> io::Result<Option<(Box<dyn Stream>, Proof)>> {
        let mut plain = buffer(arrived);
        let first = plain.fill_buf().await.unwrap_or_default().first().copied();
        let (Some(first), Some(loaded)) = (first, self.security.current()) else { return Ok(None) };
        if first != TLS_HANDSHAKE {
            // The client port refuses the calls instead, because a refusal explains more than a closed connection.
            if self.side == Side::Peers && !self.side.permits_plain(&loaded) {
                return Err(io::Error::other("plain text is refused: tls.members is Required"));
            }
            let stream: Box<dyn Stream> = Box::new(plain);
            let proof = Proof { peer: Peer::Plain, chain: Vec::new(), at: UnixTime::now(), loaded };
            return Ok(Some((stream, proof)));
        }
        let started = LazyConfigAcceptor::new(rustls::server::Acceptor::default(), plain).await?;
        let config = loaded.server_config(self.side, started.client_hello().server_name());
        let secured = started.into_stream(config).await?;
        let chain = secured.get_ref().1.peer_certificates().unwrap_or_default().to_vec();
        let at = UnixTime::now();
        let identified = match self.side {
            Side::Peers => loaded.trust.check_member(&chain, at).map(|()| Peer::Member),
            Side::Clients => {
                loaded.trust.identify(&chain, at).or_else(|why| Ok(refused_peer(&chain, &why)))
            }
        };
        let peer = identified.map_err(io::Error::other)?;
        let stream: Box<dyn Stream> = Box::new(secured);
        Ok(Some((stream, Proof { peer, chain, at, loaded })))
    }

    /// Returns when the connection must be closed. Expiry ends only the connections of clients: members with expired
    /// certificates keep their quorum, and stay manageable, for as long as their connections last.
    async fn watch(self, proof: Proof) {
        let lifetime = match (&proof.peer, proof.chain.first()) {
            (Peer::Client { .. }, Some(leaf)) => {
                let end = certificate::describe_der(leaf).map_or(0, |it| it.validity.not_after);
                Duration::from_secs((end + 1).saturating_sub(proof.at.as_secs()))
            }
            // The next connection may have a renewed certificate.
            (Peer::Refused(..), _) => limits::REFUSED_CONNECTION_LIFETIME,
            _ => Duration::MAX,
        };
        let _ = timeout(lifetime, self.wait_for_refusal(proof)).await;
    }

    async fn wait_for_refusal(&self, mut proof: Proof) {
        let mut changes = self.security.changes();
        while let Some(newest) = self.security.current() {
            let permitted = if Arc::ptr_eq(&newest, &proof.loaded) {
                true
            } else if proof.peer == Peer::Plain {
                self.side.permits_plain(&newest)
            } else {
                newest.trust.identify(&proof.chain, proof.at).is_ok_and(|peer| peer == proof.peer)
            };
            proof.loaded = newest;
            if !permitted || changes.changed().await.is_err() {
                return;
            }
        }
    }

    fn report(&self, remote: Option<SocketAddr>, error: &io::Error) {
        let port = self.side.label();
        self.metrics.count_failed_handshake(port);
        let mut logged = self.logged.lock();
        if logged.is_none_or(|at| at.elapsed() >= limits::TLS_FAILURE_LOG_INTERVAL) {
            *logged = Some(Instant::now());
            let remote = remote.map(|address| address.to_string());
            tracing::warn!(%error, port, remote, "a TLS handshake failed");
        }
    }
}
