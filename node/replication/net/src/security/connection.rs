//! The facts of the connection on which a request has arrived.

use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};

use reckon_api::Reason;
use rustls::pki_types::CertificateDer;

use super::Security;
use super::trust::is_valid_for;
use crate::port::Admission;

/// Part of the extensions of every request that arrives on a real port. Cheap to clone.
#[derive(Debug, Clone)]
pub struct Connection(Arc<Facts>);

#[derive(Debug)]
struct Facts {
    admission: Admission,
    remote: Option<SocketAddr>,
    peer: Peer,
    certificate: Option<CertificateDer<'static>>,
    /// A member's address for whose host the certificate is valid.
    proved_address: OnceLock<String>,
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
    /// A certificate that the client port does not trust. Each call is refused with this reason and message.
    Refused(Reason, String),
}

impl Connection {
    pub(super) fn new(
        admission: Admission,
        remote: Option<SocketAddr>,
        peer: Peer,
        certificate: Option<CertificateDer<'static>>,
    ) -> Self {
        Self(Arc::new(Facts {
            admission,
            remote,
            peer,
            certificate,
            proved_address: OnceLock::new(),
        }))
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

    /// Whether the certificate may belong to the member at `address`, which is `host:port`. It must be valid for the
    /// host if that is in `tls.memberNames`. A success is cached.
    pub fn matches_address(&self, address: &str, security: &Security) -> bool {
        let Some(certificate) = &self.0.certificate else { return false };
        if self.0.proved_address.get().is_some_and(|proved| proved == address) {
            return true;
        }
        let (host, _port) = address.rsplit_once(':').unwrap_or_default();
        let listed = security.current().and_then(|loaded| loaded.trust.find_member_name(host));
        let Some(name) = listed else { return true };
        let is_valid = is_valid_for(certificate, &name);
        if is_valid {
            self.0.proved_address.get_or_init(|| address.to_owned());
        }
        is_valid
    }
}
