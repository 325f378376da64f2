//! Checks the credentials and rights of every call on the client port, before a service sees it.
//!
//! The node that receives a call checks and audits it, and forwards it with its own certificate. Checks read only the
//! request and never the store, so a refusal does not show what exists.

mod audited;
mod demand;
mod holder;
mod permit;
mod services;
#[cfg(test)]
mod tests;

use std::net::SocketAddr;
use std::sync::Arc;

use reckon_api::Reason;
use reckon_security::policy::{PlainText, Policy};
use tonic::{Code, Request, Status};

use super::forward;
use crate::metrics::Metrics;
use crate::node::Node;
use crate::security::audit::{Audit, Entry};
use crate::security::callers::{Caller, Callers};
use crate::security::{Connection, Peer};
use demand::Demand;
pub use demand::Somewhere;
pub use permit::{Permit, is_expiry};

/// Checks the calls of all services of one node.
#[derive(Debug)]
pub struct Guard {
    node: Node,
    callers: Callers,
    audit: Arc<Audit>,
}

/// A service that receives only permitted calls.
#[derive(Debug)]
pub struct Guarded<S> {
    guard: Arc<Guard>,
    inner: S,
}

/// The method of a call, and how it has arrived.
#[derive(Debug, Clone, Copy)]
struct Call {
    method: &'static str,
    remote: Option<SocketAddr>,
    is_plain: bool,
    /// A member has forwarded the call, and has audited it.
    is_forwarded: bool,
}

impl Guard {
    pub fn new(node: Node, callers: Callers, metrics: Metrics) -> Arc<Self> {
        let audit = Arc::new(Audit::new(node.clone(), metrics));
        Arc::new(Self { node, callers, audit })
    }

    pub fn protect<S>(self: &Arc<Self>, inner: S) -> Guarded<S> {
        Guarded { guard: Arc::clone(self), inner }
    }

    /// Checks a call, and adds its `Arc<Caller>` to the extensions. `None`: the node has no security folder.
    async fn admit<M: Demand>(
        self: &Arc<Self>,
        method: &'static str,
        request: &mut Request<M>,
    ) -> Result<Option<Permit>, Status> {
        let Some(loaded) = self.node.security().current() else { return Ok(None) };
        let (metadata, connection) = (request.metadata(), request.extensions().get::<Connection>());
        let peer = connection.map(Connection::peer);
        let call = Call {
            method,
            remote: connection.and_then(Connection::remote),
            is_plain: matches!(peer, None | Some(Peer::Plain)),
            is_forwarded: matches!(peer, Some(Peer::Member)) && forward::was_forwarded(metadata),
        };
        call.check_transport(&loaded.policy).map_err(|status| self.refuse(call, None, status))?;
        let identified = self.callers.identify(metadata, connection).await;
        let caller = identified
            .map_err(|refusal| self.refuse(call, None, refusal.reason.plain(refusal.message)))?;
        let permit = Permit::new(Arc::clone(self), call, Arc::clone(&caller));
        permit.check(request.get_ref())?;
        request.extensions_mut().insert(caller);
        Ok(Some(permit))
    }

    /// Audits a refusal of credentials, and returns it. A node that cannot check them yet has not refused them.
    fn refuse(&self, call: Call, caller: Option<&Caller>, status: Status) -> Status {
        if matches!(status.code(), Code::Unauthenticated | Code::PermissionDenied) {
            let entry = Entry { method: call.method, remote: call.remote, caller, right: None };
            self.audit.record_refusal(entry, &status);
        }
        status
    }
}

impl Call {
    fn check_transport(self, policy: &Policy) -> Result<(), Status> {
        if self.is_plain && matches!(policy.tls.plain_text, PlainText::Refused) {
            return Err(Reason::TlsRequired.plain(
                "the store refuses plain text; connect with TLS and trust the store's certificate authority",
            ));
        }
        Ok(())
    }
}
