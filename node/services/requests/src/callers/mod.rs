//! Turns the token, password or certificate of a call into a caller with rights.
//!
//! Tokens are refused until a member has caught up with the revocations. There are two exceptions: requests for the
//! node's status, and administrators on a member without a leader. The revocations on the own volume apply to both.

mod cache;
mod caller;
mod credential;
mod keys;
mod lease;
#[cfg(test)]
mod tests;
mod verifier;

use std::borrow::Cow;
use std::sync::Arc;

pub use caller::{Caller, Refusal};
use credential::Credential;
pub use lease::Lease;
use parking_lot::RwLock;
use reckon_api::Reason;
use reckon_base::environment::Environment;
use reckon_base::metrics::Metrics;
use reckon_base::supervise::supervise;
use reckon_base::{limits, task};
use reckon_member::node::Node;
use reckon_net::security::{Connection, Loaded, Security};
use reckon_raft::Member;
use reckon_security::policy::Mode;
use reckon_security::right::{Action, Rights};
use tokio::sync::watch;
use tonic::metadata::MetadataMap;
pub use verifier::Origin;
use verifier::Verifier;

use crate::forward;
use crate::revocations::{Known, MICROS_PER_SECOND, Progress, Revocations};

/// Identifies the callers of one node. Cheap to clone.
#[derive(Debug, Clone)]
pub struct Callers {
    shared: Arc<Shared>,
}

#[derive(Debug)]
struct Shared {
    security: Security,
    environment: Environment,
    metrics: Metrics,
    known: watch::Receiver<Arc<Known>>,
    revocations: Revocations,
    /// Every caller of a node without a security folder.
    open: Arc<Caller>,
    current: RwLock<Option<Current>>,
}

/// A set of security files, and the verifier of its policy.
#[derive(Debug)]
struct Current {
    loaded: Arc<Loaded>,
    verifier: Arc<Verifier>,
}

impl Callers {
    /// If the node has a security folder, starts to follow the revocations on the current runtime.
    pub fn start(node: &Node, revocations: &Revocations, metrics: &Metrics) -> Self {
        if node.security().current().is_some() {
            let followed = revocations.clone();
            task::spawn(supervise("revocations", metrics.clone(), move || {
                followed.clone().follow()
            }));
        }
        let shared = Shared {
            security: node.security().clone(),
            environment: node.environment().clone(),
            metrics: metrics.clone(),
            known: revocations.changes(),
            revocations: revocations.clone(),
            open: Arc::new(Caller::new(Credential::Missing, None, Rights::all(), 0)),
            current: RwLock::default(),
        };
        Self { shared: Arc::new(shared) }
    }

    pub fn security(&self) -> &Security {
        &self.shared.security
    }

    pub fn environment(&self) -> &Environment {
        &self.shared.environment
    }

    /// Identifies the caller of a request. A token takes precedence over the certificate of the connection.
    pub async fn identify(
        &self,
        metadata: &MetadataMap,
        connection: Option<&Connection>,
        origin: Origin,
    ) -> Result<Arc<Caller>, Refusal> {
        let Some(verifier) = self.verifier() else { return Ok(Arc::clone(&self.shared.open)) };
        let credential = Credential::of(metadata, connection.map(Connection::peer));
        let caller = self.resolve(&verifier, &credential, origin).await?;
        // The member that received a forwarded call has counted it.
        if matches!(credential, Credential::Missing) && !forward::was_forwarded(metadata) {
            self.security().count_anonymous_call();
        }
        Ok(caller)
    }

    /// Checks a token in its text or binary form, in every mode.
    pub async fn verify(&self, token: &[u8]) -> Result<Arc<Caller>, Refusal> {
        let Some(verifier) = self.verifier() else {
            let message = "this node has no security folder, so it trusts no issuer";
            return Err(Refusal::new(Reason::InvalidSignature, message));
        };
        self.resolve_token(&verifier, token, Origin::NewCall).await
    }

    /// Whether an identified caller still has its rights. Otherwise its credential needs a new check.
    pub fn is_current(&self, caller: &Caller) -> bool {
        if self.verifier().is_some_and(|verifier| verifier.generation != caller.policy_generation) {
            return false;
        }
        let is_valid = |known: &Known| {
            known.progress == Progress::Complete && caller.check_token(known, self.now()).is_ok()
        };
        caller.token().is_none() || (self.member_ahead().is_none() && is_valid(&self.known()))
    }

    /// Refuses a caller whose revocation this member has applied.
    pub async fn check_revocations(&self, caller: &Caller) -> Result<(), Refusal> {
        if caller.token().is_none() {
            return Ok(());
        }
        Ok(self.applied_revocations().await?.check(caller.links())?)
    }

    fn member_ahead(&self) -> Option<Arc<Member>> {
        self.shared.revocations.member_ahead()
    }

    async fn applied_revocations(&self) -> Result<Arc<Known>, Refusal> {
        let Some(member) = self.member_ahead() else { return Ok(self.known()) };
        let loaded = Box::pin(self.shared.revocations.refresh(&member)).await;
        loaded.map_err(|_| Refusal::new(Reason::NotReady, "the node cannot read the revocations"))
    }

    /// Checks the credential of an open call again.
    pub async fn identify_again(&self, caller: &Caller) -> Result<Arc<Caller>, Refusal> {
        let Some(verifier) = self.verifier() else { return Ok(Arc::clone(&self.shared.open)) };
        self.resolve(&verifier, &caller.credential, Origin::OpenCall).await
    }

    /// Watches the caller of a streaming call.
    pub fn lease(&self, caller: Arc<Caller>) -> Lease {
        Lease::new(self.clone(), caller, Origin::OpenCall)
    }

    /// Watches the caller of a backup or a restore, which can take longer than any token is valid.
    pub fn lease_for_job(&self, caller: Arc<Caller>) -> Lease {
        Lease::new(self.clone(), caller, Origin::Job { started: self.now() })
    }

    async fn resolve(
        &self,
        verifier: &Arc<Verifier>,
        credential: &Credential<'_>,
        origin: Origin,
    ) -> Result<Arc<Caller>, Refusal> {
        match (credential, verifier.policy.mode) {
            (Credential::Member, _) => Ok(Arc::clone(&verifier.member)),
            (Credential::Operator, _) => Ok(Arc::clone(&verifier.operator)),
            (Credential::Missing, Mode::Required) => Err(Refusal::new(
                Reason::CredentialsRequired,
                "the store requires a token in the header `authorization: Bearer <token>`, or a client certificate",
            )),
            (Credential::Missing, _) => Ok(Arc::clone(&verifier.anonymous)),
            (Credential::Certificate(names), Mode::Disabled) => {
                Ok(verifier.unchecked(Credential::Certificate(Cow::Owned(names.to_vec()))))
            }
            (Credential::Token(token), Mode::Disabled) => {
                Ok(verifier.unchecked(Credential::Token(Cow::Owned(token.to_vec()))))
            }
            (Credential::Password { user, hash }, Mode::Disabled) => {
                Ok(verifier
                    .unchecked(Credential::Password { user: user.clone(), hash: hash.clone() }))
            }
            (Credential::Password { user, hash }, _) => verifier.user(user, hash.as_ref()),
            (Credential::Certificate(names), _) => Ok(verifier.certificate(names)),
            (Credential::Token(token), _) => self.resolve_token(verifier, token, origin).await,
        }
    }

    /// The rare paths are boxed, because this future is a part of every call.
    async fn resolve_token(
        &self,
        verifier: &Arc<Verifier>,
        token: &[u8],
        origin: Origin,
    ) -> Result<Arc<Caller>, Refusal> {
        let now = if let Origin::Job { started } = origin { started } else { self.now() };
        let caller = if let Some(cached) = verifier.cached(token, now, origin) {
            cached?
        } else {
            Box::pin(verifier.verify(token, now, origin, &self.environment().offload)).await?
        };
        // A read replica that lags may lack a revocation. Before it has caught up once, it is treated like any member.
        let node = &self.shared.revocations.node;
        if origin == Origin::NewCall && node.is_read_replica() && node.replica_lag().is_some() {
            node.check_lag().map_err(|why| Refusal::new(Reason::NotReady, why))?;
        }
        let mut known = self.applied_revocations().await?;
        if known.progress != Progress::Complete {
            known = Box::pin(self.wait_for_revocations(&caller, origin)).await?;
        }
        caller.check_for(origin, &known, now)?;
        Ok(caller)
    }

    /// Returns revocations that suffice for this call. Waits only if they are about to be read.
    async fn wait_for_revocations(
        &self,
        caller: &Caller,
        origin: Origin,
    ) -> Result<Arc<Known>, Refusal> {
        let node = &self.shared.revocations.node;
        let is_administrator = caller.rights().allows_somewhere(Action::ClusterAdmin);
        let reads_status =
            origin == Origin::Status && caller.rights().allows_somewhere(Action::ClusterRead);
        let give_up = tokio::time::Instant::now() + limits::REVOCATIONS_WAIT;
        let mut changes = self.shared.known.clone();
        loop {
            let known = changes.borrow_and_update().clone();
            let waits = match known.progress {
                Progress::Complete => return Ok(known),
                Progress::NoMember if node.member().is_none() => return Ok(known),
                Progress::Partial if is_administrator => return Ok(known),
                Progress::Starting | Progress::NoMember => true,
                Progress::Local => !reads_status || node.started().is_ok(),
                Progress::Partial | Progress::Behind => node.started().is_ok(),
            };
            if waits
                && matches!(tokio::time::timeout_at(give_up, changes.changed()).await, Ok(Ok(())))
            {
                continue;
            }
            if reads_status {
                return Ok(known);
            }
            let message = "the node is catching up with its store, and cannot check tokens for revocations yet; use another node";
            return Err(Refusal::new(Reason::NotReady, message));
        }
    }

    /// The verifier of the loaded policy. It is replaced here and not by a task, so that a policy is in force as soon as
    /// the node reports its digest.
    fn verifier(&self) -> Option<Arc<Verifier>> {
        let security = self.security();
        let loaded = security.current()?;
        if let Some(current) = &*self.shared.current.read()
            && Arc::ptr_eq(&current.loaded, &loaded)
        {
            return Some(Arc::clone(&current.verifier));
        }
        let mut current = self.shared.current.write();
        // Another thread may have installed newer files meanwhile.
        let loaded = security.current()?;
        let verifier = match current.take().map(|current| current.verifier) {
            Some(previous) if previous.policy == loaded.policy => previous,
            previous => Arc::new(Verifier::new(
                loaded.policy.clone(),
                previous.as_deref(),
                &self.shared.metrics,
            )),
        };
        *current = Some(Current { loaded, verifier: Arc::clone(&verifier) });
        Some(verifier)
    }

    fn known(&self) -> Arc<Known> {
        self.shared.known.borrow().clone()
    }

    fn now_us(&self) -> u64 {
        (self.environment().clock)()
    }

    fn now(&self) -> u64 {
        self.now_us() / MICROS_PER_SECOND
    }
}
