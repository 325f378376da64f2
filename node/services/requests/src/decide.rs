//! Executes the commands of clients: appends, and the deletion or truncation of streams. The leader proposes them;
//! other nodes forward them to the leader.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use reckon_api::attempt::{ATTEMPT_HEADER, Attempt};
use reckon_api::calls::unary::UnaryRequest;
use reckon_api::trace::{TRACE_HEADER, TraceParent};
use reckon_api::{Reason, v1};
use reckon_engine::engine::{FeatureLevel, Outcome};
use reckon_raft::Member;
use tokio::time::Instant;
use tonic::Status;
use tonic::metadata::MetadataMap;

use crate::admission::Admission;
use crate::forward::{Route, was_forwarded};
use crate::leading::Router;
use crate::prepare::Preparer;
use crate::stall::{self, GaveUp};
use crate::{history, not_decided, outcome_or_status, wire};

/// The origin and the deadline of a request.
#[derive(Debug, Clone, Copy)]
pub struct Arrival {
    /// Another member has forwarded the request. It must not be forwarded again.
    pub forwarded: bool,
    pub deadline: Instant,
    /// Forwarded with the request, and stored beside the events of an append.
    pub trace: Option<TraceParent>,
    /// Forwarded with the request, because only the leader sees all attempts of a call.
    pub attempt: Option<Attempt>,
}

impl Arrival {
    /// A request that this node may forward, without a trace context or an attempt.
    pub const fn until(deadline: Instant) -> Self {
        Self { forwarded: false, deadline, trace: None, attempt: None }
    }

    /// `timeout` applies to a request without a deadline.
    pub fn of(metadata: &MetadataMap, timeout: Duration) -> Self {
        Self {
            forwarded: was_forwarded(metadata),
            deadline: crate::deadline::of(metadata, timeout),
            trace: metadata.get(TRACE_HEADER).and_then(|it| TraceParent::of_header(it.as_bytes())),
            attempt: None,
        }
    }
}

/// The attempt that the headers of a call name.
pub fn attempt_of(metadata: &MetadataMap) -> Result<Option<Attempt>, Status> {
    let Some(header) = metadata.get(ATTEMPT_HEADER) else { return Ok(None) };
    wire::attempt(ATTEMPT_HEADER, &String::from_utf8_lossy(header.as_bytes()))
}

/// A request and its encoded command.
#[derive(Debug)]
pub struct Decision<M> {
    /// Forwarded if another node is the leader.
    pub request: M,
    /// Proposed if this node is the leader. It is encoded in both cases, because this also checks the request before it
    /// is forwarded.
    pub command: Bytes,
    pub effect: Effect,
}

/// The effect of a command on the free space.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Effect {
    /// The command is refused while there is too little free memory or disk space.
    UsesSpace,
    /// The command is also executed in this case.
    FreesSpace,
}

/// A condition of a command that apply does not check.
pub type Check<'a> = &'a (dyn Fn() -> BoxFuture<'a, Result<(), Status>> + Sync);

/// Executes commands on the leader.
#[derive(Debug)]
pub struct Executor {
    admission: Arc<Admission>,
    router: Arc<Router>,
    preparer: Arc<Preparer>,
}

impl Executor {
    pub const fn new(
        admission: Arc<Admission>,
        router: Arc<Router>,
        preparer: Arc<Preparer>,
    ) -> Self {
        Self { admission, router, preparer }
    }

    /// Checks an append and encodes it.
    pub fn append_command(
        &self,
        request: &v1::AppendRequest,
        trace: Option<TraceParent>,
        dialect: wire::Dialect,
    ) -> Result<Bytes, Status> {
        if let Some(expected) = request.history {
            history::check(&*self.admission.open_store()?, expected)?;
        }
        let level = || self.admission.node().member().map(|member| member.engine_summary().level);
        wire::append_command(
            request,
            trace.filter(|_| level() >= Some(FeatureLevel::SEALED_KEYS)),
            dialect,
            &*self.admission.node().environment().new_id,
            || level().is_some_and(FeatureLevel::has_canonical_ids),
        )
    }

    /// Proposes a command if this node is the leader, otherwise forwards the request. Retries until the deadline if the
    /// command was certainly not executed.
    pub fn execute<M: UnaryRequest>(
        &self,
        decision: Decision<M>,
        arrival: Arrival,
        answer: impl FnOnce(M, Outcome) -> Option<M::Answer>,
    ) -> impl Future<Output = Result<M::Answer, Status>> {
        self.execute_checked(decision, None, arrival, answer)
    }

    /// Like [`Executor::execute`]. Before each proposal, the leader applies all earlier commands and runs the check. The
    /// caller must keep out later commands that could change its result.
    pub async fn execute_checked<M: UnaryRequest>(
        &self,
        decision: Decision<M>,
        check: Option<Check<'_>>,
        arrival: Arrival,
        answer: impl FnOnce(M, Outcome) -> Option<M::Answer>,
    ) -> Result<M::Answer, Status> {
        let Decision { request, command, effect } = decision;
        let deadline = arrival.deadline;
        let member = self.admission.open_store()?;
        let _slot = self.admission.appends().enter()?;
        let route = Route::new(self.router.forwarder(), &member, arrival);
        loop {
            if let Some(response) = route.forward(&request, Reason::OutcomeUnknown).await? {
                return Ok(response);
            }
            crate::admission::check_activated(&member)?;
            // A retry may have arrived during an election.
            self.admission.check_attempt(arrival.attempt)?;
            let decided = self.propose_command(&member, &command, check, effect, deadline).await;
            if decided.as_ref().is_err_and(is_not_leader) && Instant::now() < deadline {
                // The command was certainly not executed, so it can be sent to the new leader.
                tokio::time::sleep(LEADER_POLL).await;
                continue;
            }
            return answer(request, decided?).ok_or_else(wire::outcome_mismatch);
        }
    }

    async fn propose_command(
        &self,
        member: &Member,
        command: &Bytes,
        check: Option<Check<'_>>,
        effect: Effect,
        deadline: Instant,
    ) -> Result<Outcome, Status> {
        if let Some(check) = check {
            let earlier = Box::pin(member.proposer().wait_for_earlier_commands());
            let applied = stall::wait(member, deadline, earlier).await;
            applied.map_err(GaveUp::before_proposal)?.map_err(|error| not_decided(&error))?;
            check().await?;
        }
        match effect {
            Effect::UsesSpace => {
                let plain = std::slice::from_ref(command);
                let mut results =
                    self.preparer.prepare_and_propose(member, plain, None, deadline).await?;
                results.pop().expect("each command has a result")
            }
            Effect::FreesSpace => {
                let proposing = Box::pin(member.proposer().propose_removal(command.clone()));
                let decided = stall::wait(member, deadline, proposing).await;
                outcome_or_status(decided.map_err(GaveUp::after_proposal)?)
            }
        }
    }
}

/// Whether a command was not executed because this node has lost the leadership.
pub fn is_not_leader(status: &Status) -> bool {
    Reason::of(status) == Some(Reason::NotLeader)
}

/// The interval at which a request looks for the new leader after a leader change.
const LEADER_POLL: Duration = Duration::from_millis(5);
