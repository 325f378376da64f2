//! The facts of the connection on which a request has arrived.

use std::net::SocketAddr;
use std::sync::Arc;

use crate::port::Admission;

/// Part of the extensions of every request that arrives on a real port. Cheap to clone.
#[derive(Debug, Clone)]
pub struct Connection(Arc<Facts>);

#[derive(Debug)]
struct Facts {
    admission: Admission,
    remote: Option<SocketAddr>,
    peer: Peer,
}

/// The identity that the other end of a connection has proved.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Peer {
    /// The connection has no TLS.
    Plain,
    /// TLS without a client certificate.
    Anonymous,
    Member,
    Operator,
    /// Any other trusted certificate, with its alternative names.
    Client {
        names: Vec<String>,
    },
}

impl Connection {
    pub(super) fn new(admission: Admission, remote: Option<SocketAddr>, peer: Peer) -> Self {
        Self(Arc::new(Facts { admission, remote, peer }))
    }

    pub fn admission(&self) -> &Admission {
        &self.0.admission
    }

    /// The address of the other end.
    pub fn remote(&self) -> Option<SocketAddr> {
        self.0.remote
    }

    pub fn peer(&self) -> &Peer {
        &self.0.peer
    }
}
