//! Discovery by UDP multicast: each node announces its address at a fixed interval, and keeps the addresses
//! that it receives.
//!
//! Messages are authenticated with a secret that the nodes of a store share, so that other senders cannot add
//! addresses. They are not encrypted, since addresses are not secret. In a network that supports multicast,
//! only the secret must be configured. This module does not depend on how the addresses are used.

mod message;
mod peers;
mod secret;
mod socket;

use std::collections::BTreeSet;
use std::io;
use std::net::{Ipv4Addr, SocketAddrV4};
use std::sync::Arc;

use futures::FutureExt as _;
use futures::future::BoxFuture;
use message::{Kind, Message};
use parking_lot::Mutex;
use peers::Peers;
use reckon_base::environment::{Clock, NewId};
use reckon_base::limits;
use reckon_base::metrics::DiscoveryMetrics;
pub use secret::{SECRET_VARIABLE, Secret, SecretError};
use tokio::net::UdpSocket;
use tokio::sync::Notify;
use tokio::time::{Instant, MissedTickBehavior};

use super::{Discovery, DiscoveryError, InvalidPeerAddress, PeerAddress};

/// The options of multicast discovery.
#[derive(Debug)]
pub struct Options {
    /// The multicast group and its port.
    pub group: SocketAddrV4,
    /// The address of the network interface for the messages. If it is unspecified, the system chooses the
    /// interface.
    pub interface: Ipv4Addr,
    /// The number of networks that a message can pass: 1 for the local network, plus 1 for each router.
    pub ttl: u8,
    /// The name of the store. Messages of other stores are ignored.
    pub store: String,
    /// The address at which peers reach this node, as `host:port`.
    pub peer_address: String,
    /// The secret that the nodes of the store share.
    pub secret: Secret,
}

/// Why multicast discovery could not be started.
#[derive(Debug, thiserror::Error)]
pub enum MulticastError {
    /// The interface does not support the group, or another process has the port for itself.
    #[error(
        "discovery.multicast: the group {group} cannot be joined on the interface {interface}: {source}"
    )]
    Join {
        /// `discovery.multicast.group`.
        group: SocketAddrV4,
        /// `discovery.multicast.interface`.
        interface: Ipv4Addr,
        /// The error of the system.
        source: io::Error,
    },
    /// The secret is missing or invalid.
    #[error(transparent)]
    Secret(#[from] SecretError),
    /// The peer address of this node is invalid.
    #[error("advertise.peer: {0}")]
    Address(#[from] InvalidPeerAddress),
    /// The name of the store or the peer address is too long for a message.
    #[error("{field} is {bytes} bytes long, must be at most {maximum} for multicast discovery")]
    TooLong {
        /// The setting.
        field: &'static str,
        /// The length, in bytes.
        bytes: usize,
        /// The highest length, in bytes.
        maximum: usize,
    },
}

/// A handle to the received addresses. Clones share them. [`Self::run`] sends and receives the messages.
#[derive(Debug, Clone)]
pub struct MulticastDiscovery {
    shared: Arc<Shared>,
}

#[derive(Debug)]
struct Shared {
    group: SocketAddrV4,
    store: String,
    own: PeerAddress,
    secret: Secret,
    socket: UdpSocket,
    clock: Clocked,
    peers: Mutex<Peers>,
    /// Notified when a caller requests current addresses.
    query_requested: Notify,
    metrics: DiscoveryMetrics,
}

/// The clock, and the source of nonces.
struct Clocked {
    now_us: Clock,
    nonce: NewId,
}

impl std::fmt::Debug for Clocked {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Clocked").finish_non_exhaustive()
    }
}

impl MulticastDiscovery {
    /// Joins the group. Must be called inside a tokio runtime.
    pub fn join(
        options: Options,
        now_us: Clock,
        nonce: NewId,
        metrics: DiscoveryMetrics,
    ) -> Result<Self, MulticastError> {
        let Options { group, interface, ttl, store, peer_address, secret } = options;
        for (field, bytes, maximum) in [
            ("node.store_name", store.len(), limits::MULTICAST_STORE_BYTES_MAX),
            ("advertise.peer", peer_address.len(), limits::MULTICAST_ADDRESS_BYTES_MAX),
        ] {
            if bytes > maximum {
                return Err(MulticastError::TooLong { field, bytes, maximum });
            }
        }
        let own: PeerAddress = peer_address.parse()?;
        let socket = socket::join(group, interface, ttl)
            .map_err(|source| MulticastError::Join { group, interface, source })?;
        let shared = Shared {
            group,
            store,
            own,
            secret,
            socket,
            clock: Clocked { now_us, nonce },
            peers: Mutex::default(),
            query_requested: Notify::new(),
            metrics,
        };
        Ok(Self { shared: Arc::new(shared) })
    }

    /// Sends and receives messages as long as the node runs.
    pub async fn run(self) {
        let shared = &*self.shared;
        let mut pace = tokio::time::interval(limits::MULTICAST_INTERVAL);
        pace.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut datagram = [0; limits::MULTICAST_DATAGRAM_BYTES_MAX + 1];
        // The first message is a query, so that the other nodes answer at once instead of at their next
        // interval.
        let (mut last_query, mut last_answer) = (None, None);
        let mut next_kind = Kind::Query;
        loop {
            let received = tokio::select! {
                _ = pace.tick() => {
                    shared.send(next_kind).await;
                    next_kind = Kind::Announcement;
                    continue;
                }
                () = shared.query_requested.notified() => {
                    if due(&mut last_query) {
                        shared.send(Kind::Query).await;
                    }
                    continue;
                }
                received = shared.socket.recv(&mut datagram) => received,
            };
            match received {
                Ok(bytes) => {
                    let is_query = shared.receive(&datagram[..bytes]) == Some(Kind::Query);
                    // Several nodes may send queries at once. One answer reaches all of them.
                    if is_query && due(&mut last_answer) {
                        shared.send(Kind::Announcement).await;
                    }
                }
                Err(error) => {
                    tracing::warn!(%error, group = %shared.group, "multicast cannot be received");
                    tokio::time::sleep(limits::MULTICAST_INTERVAL).await;
                }
            }
        }
    }
}

/// Whether the shortest time since the last such message has passed. If so, it starts again.
fn due(last: &mut Option<Instant>) -> bool {
    let due = last.is_none_or(|last| last.elapsed() >= limits::MULTICAST_ANSWER_INTERVAL);
    if due {
        *last = Some(Instant::now());
    }
    due
}

impl Shared {
    /// Sends the address of this node to the group. A lost message is replaced by the next announcement.
    async fn send(&self, kind: Kind) {
        let message = Message {
            kind,
            sent_us: (self.clock.now_us)(),
            nonce: (self.clock.nonce)().into_bytes(),
            store: &self.store,
            peer_address: self.own.to_string(),
        };
        let sent = self.socket.send_to(&message.encode_signed(&self.secret), self.group).await;
        if let Err(error) = &sent {
            tracing::debug!(%error, group = %self.group, "multicast cannot be sent");
        }
        self.metrics.count_announcement(sent.is_ok());
    }

    /// Handles a datagram. Returns its kind if it is a new message of another node of the store.
    fn receive(&self, datagram: &[u8]) -> Option<Kind> {
        let now_us = (self.clock.now_us)();
        let own = self.own.to_string();
        let mut peers = self.peers.lock();
        let opened = Message::verify_and_decode(datagram, &self.secret, &self.store, now_us);
        let taken = match opened {
            // The node receives its own messages too.
            Ok(message) if message.peer_address == own => return None,
            Ok(message) => peers.add(&message, now_us).map(|()| message.kind),
            Err(why) => Err(why),
        };
        match taken {
            Ok(kind) => {
                self.metrics.count_received();
                self.metrics.set_peers(peers.addresses(now_us).len());
                Some(kind)
            }
            Err(why) => {
                tracing::debug!(why = why.label(), "a multicast message is ignored");
                self.metrics.count_ignored(why);
                None
            }
        }
    }

    fn addresses(&self) -> BTreeSet<String> {
        let mut addresses = self.peers.lock().addresses((self.clock.now_us)());
        self.metrics.set_peers(addresses.len());
        addresses.insert(self.own.to_string());
        addresses
    }
}

impl Discovery for MulticastDiscovery {
    fn mode(&self) -> &'static str {
        "multicast"
    }

    fn peers(&self) -> BoxFuture<'_, Result<BTreeSet<String>, DiscoveryError>> {
        std::future::ready(Ok(self.shared.addresses())).boxed()
    }

    /// Sends a query to the group, and waits [`limits::MULTICAST_ANSWER_WAIT`] for answers.
    fn query_peers(&self) -> BoxFuture<'_, Result<BTreeSet<String>, DiscoveryError>> {
        async move {
            self.shared.query_requested.notify_one();
            tokio::time::sleep(limits::MULTICAST_ANSWER_WAIT).await;
            Ok(self.shared.addresses())
        }
        .boxed()
    }
}

#[cfg(test)]
mod tests;
