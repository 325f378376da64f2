//! Discovery of the other nodes of a store: by DNS, by multicast, or by a list of addresses.
//!
//! Discovery returns addresses only. It does not verify which node is at an address: the identity of a node
//! is on its volume, and each node must prove its identity to its peers. This module does not depend on Raft
//! or on the contents of the volume.

mod address;
mod dns;
mod fixed;
mod multicast;

use std::collections::BTreeSet;
use std::fmt::Debug;

pub use address::{InvalidPeerAddress, PeerAddress};
pub use dns::DnsDiscovery;
pub use fixed::FixedDiscovery;
use futures::future::BoxFuture;
pub use multicast::{
    MulticastDiscovery, MulticastError, Options as MulticastOptions, SECRET_VARIABLE, Secret,
    SecretError,
};
pub use reckon_api::connect::{Connector, ResolveError, Resolver};

/// Why discovery failed.
#[derive(Debug, thiserror::Error)]
pub enum DiscoveryError {
    /// The DNS lookup failed.
    #[error("discovery by DNS failed: {0}")]
    Resolve(#[from] ResolveError),
    /// An address in `discovery.static` is invalid.
    #[error(transparent)]
    Address(#[from] InvalidPeerAddress),
    /// Multicast discovery could not be started.
    #[error(transparent)]
    Multicast(#[from] MulticastError),
}

/// A method of discovery.
pub trait Discovery: Debug + Send + Sync {
    /// The name of the method, as in `discovery.mode`.
    fn mode(&self) -> &'static str;

    /// The currently known peer addresses, as `host:port` and without duplicates. They may include the
    /// address of this node.
    fn peers(&self) -> BoxFuture<'_, Result<BTreeSet<String>, DiscoveryError>>;

    /// As [`Self::peers`], but with multicast it first asks all nodes to announce themselves.
    fn query_peers(&self) -> BoxFuture<'_, Result<BTreeSet<String>, DiscoveryError>> {
        self.peers()
    }
}
