//! Watches the caller of a streaming call for expiry, revocation and changes of the policy.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt as _;
use futures::future::{self, BoxFuture};
use parking_lot::Mutex;
use reckon_base::limits;

use super::verifier::Origin;
use super::{Caller, Callers, Refusal};
use crate::revocations::MICROS_PER_SECOND;

type NextChange = BoxFuture<'static, Result<Arc<Caller>, Refusal>>;

/// The validity of the caller of one streaming call.
pub struct Lease {
    callers: Callers,
    origin: Origin,
    /// Kept between calls of `changed`, so that a busy stream cannot restart a check forever. The mutex is never
    /// locked: it makes the lease `Sync`.
    next: Mutex<NextChange>,
}

impl Lease {
    /// Returns the caller with its new rights after a change of the policy. Returns a refusal once the credential is
    /// not accepted any more, and from then on. Cancel-safe.
    pub async fn changed(&mut self) -> Result<Arc<Caller>, Refusal> {
        let next = self.next.get_mut();
        let result = next.as_mut().await;
        *next = match &result {
            Ok(caller) => {
                next_change(self.callers.clone(), Arc::clone(caller), self.origin).boxed()
            }
            Err(refusal) => future::ready(Err(refusal.clone())).boxed(),
        };
        result
    }

    pub(super) fn new(source: Callers, caller: Arc<Caller>, origin: Origin) -> Self {
        let next = Mutex::new(next_change(source.clone(), caller, origin).boxed());
        Self { callers: source, origin, next }
    }
}

impl fmt::Debug for Lease {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Lease").finish_non_exhaustive()
    }
}

async fn next_change(
    source: Callers,
    caller: Arc<Caller>,
    origin: Origin,
) -> Result<Arc<Caller>, Refusal> {
    let mut files = source.security().changes();
    let mut revocations = source.shared.known.clone();
    loop {
        let Some(verifier) = source.verifier() else { return future::pending().await };
        if verifier.generation != caller.policy_generation {
            return source.resolve(&verifier, &caller.credential, origin).await;
        }
        drop(verifier);
        let now_us = source.now_us();
        caller.check_for(origin, &source.known(), now_us / MICROS_PER_SECOND)?;
        let expiring = caller.token().filter(|_| origin == Origin::OpenCall);
        let end = expiring.map_or(u64::MAX, reckon_security::jwt::Link::refused_from);
        let left = Duration::from_secs(end).saturating_sub(Duration::from_micros(now_us));
        tokio::select! {
            Ok(()) = files.changed() => {}
            Ok(()) = revocations.changed() => {}
            () = tokio::time::sleep(left.min(limits::LEASE_CHECK_INTERVAL)) => {}
        }
    }
}
