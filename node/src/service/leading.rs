//! Executes calls on the leader: here if this node is the leader, otherwise it forwards them.

use std::future::Future;
use std::sync::Arc;

use reckon_api::Reason;
use tokio::time::Instant;
use tonic::transport::Channel;
use tonic::{Request, Response, Status};

use super::admission::{Admission, check_activated};
use super::forward::Route;
use super::{consistency, level};
use crate::engine::FeatureLevel;
use crate::raft::Member;

/// This node after it has confirmed its leadership.
#[derive(Debug, Clone)]
pub(super) struct Leading {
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

impl Admission {
    /// Executes a call with `here` if this node is the leader, otherwise forwards it with `there`. Waits during an
    /// election.
    pub(super) async fn on_leader<M, T, H, F>(
        &self,
        request: Request<M>,
        here: impl Fn(Leading, M) -> H,
        there: impl Fn(Channel, Request<M>) -> F,
    ) -> Result<Response<T>, Status>
    where
        M: Clone,
        H: Future<Output = Result<T, Status>>,
        F: Future<Output = Result<Response<T>, Status>>,
    {
        let arrival = self.arrival(&request);
        let message = request.into_inner();
        let member = self.open_store()?;
        let _slot = self.reads.enter()?;
        let route = Route::new(&self.forwarder, &member, arrival);
        loop {
            if let Some(response) = route.forward(&message, Reason::OutcomeUnknown, &there).await? {
                return Ok(Response::new(response.into_inner()));
            }
            let answering = async {
                let leading = Leading::confirm(&member, arrival.deadline).await?;
                here(leading, message.clone()).await
            };
            let refused = match answering.await {
                Ok(answer) => return Ok(Response::new(answer)),
                Err(status) => status,
            };
            route.pause_if_leader_changed(refused).await?;
        }
    }
}
