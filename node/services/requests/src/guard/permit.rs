//! The permission for one call. A streaming call loses it when its token expires or is revoked, or the policy changes.

use std::any::Any;
use std::sync::Arc;

use futures::future::BoxFuture;
use futures::{StreamExt as _, stream};
use reckon_api::Reason;
use reckon_security::right::{Action, Resource, Rights};
use tonic::Status;

use super::audited::Audited;
use super::demand::Demand;
use super::holder::{Holder, Missing};
use super::{Call, Guard};
use crate::answer::Pages;
use crate::audit::{Act, Entry};
use crate::callers::{Caller, Lease, Refusal};
use crate::wire;

/// An admitted call. A call with a stream of requests has it in its extensions, and must check each message.
#[derive(Debug, Clone)]
pub struct Permit {
    guard: Arc<Guard>,
    call: Call<'static>,
    caller: Arc<Caller>,
}

impl Permit {
    pub(super) const fn new(guard: Arc<Guard>, call: Call<'static>, caller: Arc<Caller>) -> Self {
        Self { guard, call, caller }
    }

    /// Checks that the caller has the rights for a message. Audits a refusal.
    pub fn check(&self, message: &dyn Demand) -> Result<(), Status> {
        // Members are anonymous until they dial with TLS. A store that accepts anonymous callers permits everything.
        let is_member = self.caller.is_member() || self.caller.is_anonymous();
        message.check(Holder { rights: self.caller.rights(), is_member }).map_err(|missing| {
            let status = missing.to_status(self.caller.name());
            self.guard.audit.record_refusal(self.entry(Some(&missing)), &status);
            status
        })
    }

    /// Checks the credentials again, for a message that may have arrived long after the headers.
    pub async fn refresh(&mut self) -> Result<(), Status> {
        let identified = self.guard.callers.identify_again(&self.caller).await;
        self.renew(identified)
    }

    /// Whether the policy is unchanged and the token is still valid.
    pub fn is_current(&self) -> bool {
        self.guard.callers.is_current(&self.caller)
    }

    /// Like [`Self::refresh`], but cheap while the permit is current.
    pub async fn refresh_if_outdated(&mut self) -> Result<(), Status> {
        if self.is_current() {
            return Ok(());
        }
        Box::pin(self.refresh()).await
    }

    /// The permit for a request that this call carries. The audit log names the method of that request.
    #[must_use]
    pub fn for_method(&self, method: &'static str) -> Self {
        Self { call: Call { method, is_forwarded: false, ..self.call }, ..self.clone() }
    }

    /// Refuses a token whose revocation this member has applied. The lease notices that only a moment later.
    pub async fn check_revocations(&self) -> Result<(), Status> {
        let checked = self.guard.callers.check_revocations(&self.caller).await;
        checked.map_err(|refusal| self.guard.refuse(self.call, Some(&self.caller), refusal))
    }

    /// Hides the secrets of sinks in an answer, unless the caller may consume or change their subscriptions. The node that
    /// receives a call decides that, because the leader sees only the member that has forwarded it.
    pub async fn hide_secrets(&self, answer: &mut (dyn Any + Send)) {
        let mut has_sinks = false;
        wire::visit_sinks(answer, |_| has_sinks = true);
        if !has_sinks {
            return;
        }
        let caller = if self.is_current() {
            Some(Arc::clone(&self.caller))
        } else {
            Box::pin(self.guard.callers.identify_again(&self.caller)).await.ok()
        };
        wire::visit_sinks(answer, |definition| {
            let resource = Resource::Subscription(&definition.name);
            let allows =
                |action| caller.as_ref().is_some_and(|it| it.rights().allows(action, resource));
            if !allows(Action::SubscriptionConsume) && !allows(Action::SubscriptionCreate) {
                wire::hide_sink_secrets(definition);
            }
        });
    }

    /// Returns the permit with its current rights after each change of the policy. The call must end at the first error.
    pub fn renewals(self, demand: impl Demand + 'static) -> Pages<Self> {
        let lease = self.lease();
        Box::pin(stream::unfold(
            (self, lease, demand),
            |(mut permit, mut lease, demand)| async move {
                let renewed = permit.renew(lease.changed().await);
                let renewed = renewed.and_then(|()| permit.check(&demand)).map(|()| permit.clone());
                Some((renewed, (permit, lease, demand)))
            },
        ))
    }

    /// Waits until the call is no longer permitted, and returns why.
    pub fn lapse(self, demand: impl Demand + 'static) -> BoxFuture<'static, Status> {
        let lease = self.lease();
        self.watch(lease, Box::new(demand))
    }

    /// Like [`Self::lapse`], but ignores the expiry of the token.
    pub(super) fn lapse_of_job(self, demand: impl Demand + 'static) -> BoxFuture<'static, Status> {
        let lease = self.guard.callers.lease_for_job(Arc::clone(&self.caller));
        self.watch(lease, Box::new(demand))
    }

    fn watch(mut self, mut lease: Lease, demand: Box<dyn Demand>) -> BoxFuture<'static, Status> {
        Box::pin(async move {
            loop {
                let renewed = self.renew(lease.changed().await);
                if let Err(status) = renewed.and_then(|()| self.check(&*demand)) {
                    return status;
                }
            }
        })
    }

    /// Writes the start of the call to the audit log, unless the member that forwarded it has done so.
    pub fn begin_act(&self, request: &dyn Audited) -> Option<Act> {
        if self.call.is_forwarded {
            return None;
        }
        // A holder of no rights lacks the first right that the request needs.
        let right = request.check(Holder { rights: &Rights::default(), is_member: false }).err();
        Some(self.guard.audit.begin_act(self.entry(right.as_ref()), request.describe()))
    }

    fn lease(&self) -> Lease {
        self.guard.callers.lease(Arc::clone(&self.caller))
    }

    fn renew(&mut self, identified: Result<Arc<Caller>, Refusal>) -> Result<(), Status> {
        self.caller = identified.map_err(|refusal| {
            // Every long call reaches the expiry of its token, so that is not audited.
            if refusal.reason == Reason::Expired {
                return Reason::Expired.plain(refusal.message);
            }
            self.guard.refuse(self.call, Some(&*self.caller), refusal)
        })?;
        self.guard.check_transport(self.call)?;
        self.guard.check_any_grant(self.call, &self.caller)
    }

    fn entry<'a>(&'a self, right: Option<&'a Missing>) -> Entry<'a> {
        Entry {
            method: self.call.method,
            remote: self.call.remote,
            caller: Some(&*self.caller),
            right: right.map(|right| (right.action, right.resource.as_str())),
        }
    }
}

/// Whether a permit has lapsed only because its token has expired.
pub fn is_expiry(status: &Status) -> bool {
    Reason::of(status) == Some(Reason::Expired)
}

/// Writes the end of a call to the audit log.
pub(super) fn finish_act(act: Option<Act>, failure: Option<&Status>) {
    if let Some(act) = act {
        act.finish(failure);
    }
}

/// Ends a streamed answer when its permit lapses.
pub(super) fn limit_answer<T: Send + 'static>(
    pages: Pages<T>,
    lapse: BoxFuture<'static, Status>,
    permit: Permit,
) -> Pages<T> {
    stream::unfold(Some(LimitedAnswer { pages, lapse, permit }), next_page).boxed()
}

struct LimitedAnswer<T> {
    pages: Pages<T>,
    lapse: BoxFuture<'static, Status>,
    permit: Permit,
}

async fn next_page<T: Send + 'static>(
    answer: Option<LimitedAnswer<T>>,
) -> Option<(Result<T, Status>, Option<LimitedAnswer<T>>)> {
    let mut answer = answer?;
    let mut page = tokio::select! {
        biased;
        status = &mut answer.lapse => Err(status),
        page = answer.pages.next() => page?,
    };
    if let Ok(page) = &mut page {
        answer.permit.hide_secrets(page).await;
    }
    // The page may have events from after a revocation.
    let page = if page.is_ok() { answer.permit.check_revocations().await.and(page) } else { page };
    let rest = page.is_ok().then_some(answer);
    Some((page, rest))
}
