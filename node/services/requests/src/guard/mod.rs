//! Checks the credentials and rights of every call on the client port, before a service sees it.
//!
//! The node that receives a call checks and audits it, and forwards it with its own certificate. Checks read only the
//! request and never the store, so a refusal does not show what exists.

mod audited;
mod authenticated;
mod calls;
mod demand;
mod holder;
mod job;
mod permit;
#[cfg(test)]
mod tests;

use std::net::SocketAddr;
use std::sync::Arc;

pub use audited::Audited;
pub use authenticated::Authenticated;
pub use demand::{Demand, GuardedRequest, Somewhere};
pub use holder::{Checked, Holder};
pub use permit::{Permit, is_expiry};
use reckon_api::Reason;
use reckon_base::metrics::Metrics;
use reckon_net::security::{Connection, Peer};
use reckon_security::policy::PlainText;
use reckon_security::right::{Action, Resource};
use tonic::metadata::MetadataMap;
use tonic::{Code, Status};

use crate::audit::{Audit, Entry};
use crate::callers::{Caller, Callers, Origin, Refusal};
use crate::forward;

/// The methods that a node answers before it has caught up with the revocations. They change nothing and show no events.
const STATUS_METHODS: [&str; 8] = [
    "/reckon.v1.Cluster/Status",
    "/reckon.v1.Cluster/Members",
    "/reckon.v1.Cluster/MemoryStats",
    "/reckon.v1.Cluster/Holdings",
    "/reckon.v1.Cluster/ListSetAside",
    "/reckon.v1.Health/Health",
    "/reckon.v1.Health/Consistency",
    "/reckon.v1.Health/Overview",
];

/// Checks the calls of all services of one node.
#[derive(Debug)]
pub struct Guard {
    /// Whether the node has a security folder. That never changes while it runs.
    is_secured: bool,
    callers: Callers,
    audit: Arc<Audit>,
    metrics: Metrics,
}

/// The method of a call, and how it has arrived.
#[derive(Debug, Clone, Copy)]
struct Call<'a> {
    method: &'a str,
    remote: Option<SocketAddr>,
    is_plain: bool,
    /// A member has forwarded the call, and has audited it.
    is_forwarded: bool,
}

impl Guard {
    pub fn new(node_name: String, callers: Callers, metrics: Metrics) -> Arc<Self> {
        let (security, environment) = (callers.security().clone(), callers.environment().clone());
        let is_secured = security.current().is_some();
        let audit = Arc::new(Audit::new(node_name, security, environment, metrics.clone()));
        Arc::new(Self { is_secured, callers, audit, metrics })
    }

    /// Adds the check of credentials to a gRPC server.
    pub fn authenticate<S>(self: &Arc<Self>, inner: S) -> Authenticated<S> {
        Authenticated { guard: self.is_secured.then(|| Arc::clone(self)), inner }
    }

    /// Checks a decoded call. Afterwards its extensions hold the `Arc<Caller>`. `None`: the node has no security folder.
    pub async fn admit(
        self: &Arc<Self>,
        method: &'static str,
        request: &mut dyn GuardedRequest,
    ) -> Result<Option<Permit>, Status> {
        if !self.is_secured {
            return Ok(None);
        }
        let (metadata, connection) = (request.metadata(), request.extensions().get::<Connection>());
        let call = Call::new(method, metadata, connection);
        // The message can arrive long after the headers.
        let earlier = request.extensions().get::<Arc<Caller>>();
        let current = earlier.filter(|caller| self.callers.is_current(caller)).cloned();
        let caller = if let Some(caller) = current {
            caller
        } else {
            let caller = Box::pin(self.identify(call, metadata, connection)).await?;
            request.extensions_mut().insert(Arc::clone(&caller));
            caller
        };
        let permit = Permit::new(Arc::clone(self), call, caller);
        permit.check(request.demand())?;
        Ok(Some(permit))
    }

    /// Whether the caller of an open call has a right now. A lack is no refusal, so it is not audited.
    pub async fn allows(&self, caller: &Caller, action: Action, resource: Resource<'_>) -> bool {
        if self.callers.is_current(caller) {
            return caller.rights().allows(action, resource);
        }
        let identified = self.callers.identify_again(caller).await;
        identified.is_ok_and(|caller| caller.rights().allows(action, resource))
    }

    async fn identify(
        &self,
        call: Call<'_>,
        metadata: &MetadataMap,
        connection: Option<&Connection>,
    ) -> Result<Arc<Caller>, Status> {
        self.check_transport(call)?;
        if let Some(Peer::Refused(reason, message)) = connection.map(Connection::peer) {
            let status = self.refuse(call, None, Refusal::new(*reason, message));
            // The certificate of a forwarded call is a member's, and the client can use another node.
            let is_forwarded = forward::was_forwarded(metadata);
            return Err(if is_forwarded { Reason::NotReady.plain(message) } else { status });
        }
        let origin =
            if STATUS_METHODS.contains(&call.method) { Origin::Status } else { Origin::NewCall };
        let identified = self.callers.identify(metadata, connection, origin).await;
        let caller = identified.map_err(|refusal| self.refuse(call, None, refusal))?;
        self.check_any_grant(call, &caller)?;
        Ok(caller)
    }

    fn check_transport(&self, call: Call<'_>) -> Result<(), Status> {
        if call.is_plain
            && let Some(loaded) = self.callers.security().current()
            && loaded.policy.tls.plain_text == PlainText::Refused
        {
            let message = "the store refuses plain text; connect with TLS and trust the store's certificate authority";
            return Err(self.refuse(call, None, Refusal::new(Reason::TlsRequired, message)));
        }
        Ok(())
    }

    /// Valid credentials alone permit nothing: every pod of a cluster can get a token for the store.
    fn check_any_grant(&self, call: Call<'_>, caller: &Caller) -> Result<(), Status> {
        if !caller.rights().is_empty() {
            return Ok(());
        }
        let message = format!("{} has no right in this store; it needs a grant", caller.name());
        Err(self.refuse(call, Some(caller), Refusal::new(Reason::InsufficientPermissions, message)))
    }

    /// Audits a refusal of credentials, and returns it. A node that cannot check them yet has not refused them.
    fn refuse(&self, call: Call<'_>, caller: Option<&Caller>, refusal: Refusal) -> Status {
        let status = refusal.reason.plain(refusal.message);
        if matches!(status.code(), Code::Unauthenticated | Code::PermissionDenied) {
            let entry = Entry { method: call.method, remote: call.remote, caller, right: None };
            self.audit.record_refusal(entry, &status);
        }
        status
    }
}

impl<'a> Call<'a> {
    fn new(method: &'a str, metadata: &MetadataMap, connection: Option<&Connection>) -> Self {
        let peer = connection.map(Connection::peer);
        Self {
            method,
            remote: connection.and_then(Connection::remote),
            is_plain: matches!(peer, None | Some(Peer::Plain)),
            is_forwarded: matches!(peer, Some(Peer::Member)) && forward::was_forwarded(metadata),
        }
    }
}
