//! Executes calls on the leader: here if this node is the leader, otherwise it forwards them.

use std::sync::Arc;

use reckon_api::Reason;
use reckon_api::calls::unary::UnaryRequest;
use reckon_api::erased::{Erased, ErasedAnswer, ErasedCall};
use reckon_engine::engine::FeatureLevel;
use reckon_member::keys::KeyError;
use reckon_raft::Member;
use tokio::time::{Instant, timeout_at};
use tonic::transport::Channel;
use tonic::{Code, Request, Status};

use crate::admission::{Admission, check_activated};
use crate::decide::Arrival;
use crate::forward::{self, Forwarder, Route, deadline_exceeded};
use crate::refusals::OrStatus as _;
use crate::{consistency, level};

/// This node after it has confirmed its leadership.
#[derive(Debug, Clone)]
pub struct Leading {
    pub member: Arc<Member>,
    /// The term of the confirmed leadership.
    pub term: u64,
    pub deadline: Instant,
}

impl Leading {
    /// Confirms the leadership of this node, and waits until it has applied all commands that were committed before.
    pub async fn confirm(member: &Arc<Member>, deadline: Instant) -> Result<Self, Status> {
        let moved = || Reason::NotLeader.plain("the leader has changed; retry");
        let term = member.leading_term().ok_or_else(moved)?;
        consistency::ensure(member, None, deadline).await?;
        check_activated(member)?;
        Ok(Self { member: Arc::clone(member), term, deadline })
    }

    /// Refuses the call if the store has a lower feature level.
    pub fn require_level(&self, needed: FeatureLevel) -> Result<(), Status> {
        level::require(&self.member, needed)
    }
}

/// Sends calls to the leader.
#[derive(Debug)]
pub struct Router {
    admission: Arc<Admission>,
    forwarder: Forwarder,
}

impl Router {
    pub const fn new(admission: Arc<Admission>, forwarder: Forwarder) -> Self {
        Self { admission, forwarder }
    }

    pub const fn forwarder(&self) -> &Forwarder {
        &self.forwarder
    }

    /// Executes a call with `here` if this node is the leader, otherwise forwards it. Waits during an election.
    pub fn on_leader<M, H>(
        &self,
        request: Request<M>,
        here: impl Fn(Leading, M) -> H + Sync,
    ) -> impl Future<Output = Result<M::Answer, Status>>
    where
        M: UnaryRequest + Clone,
        H: Future<Output = Result<M::Answer, Status>> + Send,
    {
        self.on_leader_with(request, here, |_forwarded| ())
    }

    /// Like [`Self::on_leader`]. `add_metadata` completes a forwarded request.
    pub async fn on_leader_with<M, H>(
        &self,
        request: Request<M>,
        here: impl Fn(Leading, M) -> H + Sync,
        add_metadata: impl Fn(&mut Request<()>) + Sync,
    ) -> Result<M::Answer, Status>
    where
        M: UnaryRequest + Clone,
        H: Future<Output = Result<M::Answer, Status>> + Send,
    {
        let arrival = self.admission.admit_change(&request)?;
        let message = &request.into_inner();
        let here = &here;
        let execute = move |leading| -> ErasedAnswer<'_> {
            Box::pin(async move { here(leading, message.clone()).await.map(Erased::new) })
        };
        let forward = |leader, mut request| {
            add_metadata(&mut request);
            forward::send(message.encode_call(), leader, request)
        };
        Ok(self.execute_or_forward(arrival, &execute, &forward).await?.restore())
    }

    fn execute_or_forward<'a, 'call>(
        &'a self,
        arrival: Arrival,
        execute: &'a (dyn Fn(Leading) -> ErasedAnswer<'call> + Sync),
        forward: &'a ErasedCall<'_, Channel>,
    ) -> ErasedAnswer<'a> {
        Box::pin(async move {
            let member = self.admission.open_store()?;
            let _slot = self.admission.enter_read()?;
            let route = Route::new(&self.forwarder, &member, arrival);
            loop {
                if let Some(answer) = route.forward_erased(Reason::OutcomeUnknown, forward).await? {
                    return Ok(answer);
                }
                // A retry may have arrived during an election.
                self.admission.check_attempt(arrival.attempt)?;
                let answering =
                    async { execute(Leading::confirm(&member, arrival.deadline).await?).await };
                let refused = match answering.await {
                    Ok(answer) => return Ok(answer),
                    Err(status) => status,
                };
                route.pause_if_leader_changed(refused).await?;
            }
        })
    }

    /// Finishes a call that exists from the feature level `since` on: converts its refusal as [`Self::of_older_leader`]
    /// does, and counts it. Does nothing without a level.
    pub fn finish<T>(
        &self,
        since: Option<FeatureLevel>,
        answer: Result<T, Status>,
    ) -> Result<T, Status> {
        let Some(needed) = since else { return answer };
        self.admission.count_refusal(answer.map_err(|status| self.of_older_leader(status, needed)))
    }

    /// Converts the answer of a leader whose version does not have the called service: it returns no reason. `needed`
    /// is the feature level of the service.
    pub fn of_older_leader(&self, status: Status, needed: FeatureLevel) -> Status {
        if status.code() != Code::Unimplemented || Reason::of(&status).is_some() {
            return status;
        }
        let member = self.admission.node().member();
        level::too_low(
            needed,
            member.map_or(FeatureLevel::FIRST, |member| member.levels().current()),
        )
    }
}

/// Waits for a change of the keys until the deadline. The work is boxed, so that it does not enlarge every append.
pub fn until<T>(
    deadline: Instant,
    work: impl Future<Output = Result<T, KeyError>>,
) -> impl Future<Output = Result<T, Status>> {
    let work = Box::pin(timeout_at(deadline, work));
    async move { work.await.map_err(|_elapsed| deadline_exceeded())?.or_status() }
}
