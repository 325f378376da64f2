//! Executes the commands of clients: appends, and the deletion or truncation of streams. The leader proposes them;
//! other nodes forward them to the leader.

use std::time::Duration;

use bytes::Bytes;
use reckon_api::Reason;
use tokio::time::Instant;
use tonic::transport::Channel;
use tonic::{Request, Response, Status};

use super::admission::Admission;
use crate::engine::Outcome;
use crate::raft::proposer::ProposeError;
use crate::service::forward::{Route, deadline_exceeded};
use crate::service::{outcome_or_status, wire};

/// The origin and the deadline of a request.
#[derive(Debug, Clone, Copy)]
pub(super) struct Arrival {
    /// Another member has forwarded the request. It must not be forwarded again.
    pub forwarded: bool,
    pub deadline: Instant,
}

/// A request and its encoded command.
pub(super) struct Decision<M> {
    /// Forwarded if another node is the leader.
    pub request: M,
    /// Proposed if this node is the leader. It is encoded in both cases, because this also checks the request before it
    /// is forwarded.
    pub command: Bytes,
    pub effect: Effect,
}

/// The effect of a command on the free space.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Effect {
    /// The command is refused while there is too little free memory or disk space.
    UsesSpace,
    /// The command is also executed in this case.
    FreesSpace,
}

impl Admission {
    /// Proposes a command if this node is the leader, otherwise forwards the request. Retries until the deadline if the
    /// command was certainly not executed.
    pub(super) async fn execute<M, T, F>(
        &self,
        decision: Decision<M>,
        arrival: Arrival,
        forward: impl Fn(Channel, Request<M>) -> F,
        answer: impl FnOnce(M, Outcome) -> Option<T>,
    ) -> Result<T, Status>
    where
        M: Clone,
        F: Future<Output = Result<Response<T>, Status>>,
    {
        let Decision { request, command, effect } = decision;
        let deadline = arrival.deadline;
        let member = self.open_store()?;
        let _slot = self.appends.enter()?;
        let route = Route::new(&self.forwarder, &member, arrival);
        loop {
            if let Some(response) =
                route.forward(&request, Reason::OutcomeUnknown, &forward).await?
            {
                return Ok(response.into_inner());
            }
            super::admission::check_activated(&member)?;
            let command = self.conditions.checked(&member, command.clone(), deadline).await?;
            let proposer = member.proposer();
            let proposing = async {
                match effect {
                    Effect::UsesSpace => proposer.propose(command).await,
                    Effect::FreesSpace => proposer.propose_removal(command).await,
                }
            };
            let decided = tokio::time::timeout_at(deadline, proposing)
                .await
                .map_err(|_elapsed| deadline_exceeded())?;
            if decided == Err(ProposeError::NotLeader) && Instant::now() < deadline {
                // The command was certainly not executed, so it can be sent to the new leader.
                tokio::time::sleep(LEADER_POLL).await;
                continue;
            }
            let outcome = outcome_or_status(decided)?;
            return answer(request, outcome).ok_or_else(wire::outcome_mismatch);
        }
    }
}

/// The interval at which a request looks for the new leader after a leader change.
const LEADER_POLL: Duration = Duration::from_millis(5);
