//! Ends the waits of requests on a member that cannot advance, so that their callers move to another node.

use std::pin::pin;

use reckon_api::Reason;
use reckon_api::v1::StallCause;
use reckon_base::limits;
use reckon_member::node::Node;
use reckon_raft::Member;
use reckon_raft::advance::Stall;
use tokio::time::{Instant, timeout_at};
use tonic::Status;

/// Why a wait has ended without a result.
#[derive(Debug, Clone, Copy)]
pub enum GaveUp {
    Deadline,
    Stalled(Stall),
}

/// The refusal of a stalled member. Clients of all versions retry its reason.
pub fn refusal(stall: Stall) -> Status {
    let advice = if stall.others_serve {
        "use another node"
    } else {
        "retry or use another node; stale reads still work"
    };
    let message = format!("this node cannot advance: {stall}; {advice}");
    Reason::NoQuorum.status(message, [("cause", stall.cause.as_str_name())])
}

/// Refuses to repeat a request for a client, unless the stall of this node may only be a long election.
pub fn check_worth_waiting(node: &Node) -> Result<(), Status> {
    let stall = node.member().and_then(|member| member.advance().stall());
    let hopeless = stall.filter(|it| it.others_serve || it.cause != StallCause::NoLeader);
    hopeless.map_or(Ok(()), |stall| Err(refusal(stall)))
}

/// The status that ends a stream of appends: the node stops, or is stalled while others serve.
pub async fn end_of_appends(node: &Node) -> Status {
    let exclusion =
        async { Some(node.member()?.advance().wait_for_stall(|it| it.others_serve).await) };
    tokio::select! {
        biased;
        () = node.wait_for_drain() => crate::admission::stopping_status(),
        Some(stall) = exclusion => refusal(stall),
    }
}

/// Waits for work that needs the log to advance.
pub async fn wait<T>(
    member: &Member,
    deadline: Instant,
    work: impl Future<Output = T>,
) -> Result<T, GaveUp> {
    let mut work = pin!(work);
    let soon = deadline.min(Instant::now() + limits::STALL_WATCH_DELAY);
    if let Ok(done) = timeout_at(soon, &mut work).await {
        return Ok(done);
    }
    tokio::select! {
        biased;
        done = timeout_at(deadline, work) => done.map_err(|_elapsed| GaveUp::Deadline),
        stall = Box::pin(member.advance().wait_for_stall(|_| true)) => Err(GaveUp::Stalled(stall)),
    }
}

impl GaveUp {
    /// The status of a request that has changed nothing.
    pub fn before_proposal(self) -> Status {
        match self {
            Self::Deadline => crate::forward::deadline_exceeded(),
            Self::Stalled(stall) => refusal(stall),
        }
    }

    /// The status of a command that was proposed, and may still be committed.
    pub fn after_proposal(self) -> Status {
        match self {
            Self::Deadline => crate::forward::deadline_exceeded(),
            Self::Stalled(stall) => Reason::OutcomeUnknown.plain(format!(
                "the leader cannot advance: {stall}; it is unknown whether the command takes effect"
            )),
        }
    }
}
