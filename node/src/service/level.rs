//! Refuses calls until the store has the feature level that they need.

use reckon_api::Reason;
use tokio::time::Instant;
use tonic::{Code, Status};

use super::admission::Admission;
use super::{consistency, not_decided};
use crate::engine::FeatureLevel;
use crate::raft::Member;
use crate::raft::proposer::ProposeError;

/// Refuses a call if this member has applied a lower feature level.
pub(super) fn require(member: &Member, needed: FeatureLevel) -> Result<(), Status> {
    let current = member.levels().current();
    if current < needed { Err(too_low(needed, current)) } else { Ok(()) }
}

/// Like [`require`], for a member that may lag. Clients do not retry the refusal, so the member catches up first.
pub(super) async fn require_confirmed(
    member: &Member,
    needed: FeatureLevel,
    deadline: Instant,
) -> Result<(), Status> {
    if member.levels().current() < needed {
        Box::pin(consistency::ensure(member, None, deadline)).await?;
    }
    require(member, needed)
}

impl Admission {
    /// Converts the answer of a leader whose version does not have the called service: it returns no reason. `needed`
    /// is the feature level of the service.
    pub(super) fn of_older_leader(&self, status: Status, needed: FeatureLevel) -> Status {
        if status.code() != Code::Unimplemented || Reason::of(&status).is_some() {
            return status;
        }
        let member = self.node.member();
        too_low(needed, member.map_or(FeatureLevel::FIRST, |member| member.levels().current()))
    }

    /// Converts a refusal as [`Self::of_older_leader`] does, and counts it.
    pub(super) fn finish_call<T>(
        &self,
        needed: FeatureLevel,
        answer: Result<T, Status>,
    ) -> Result<T, Status> {
        self.count_refusal(answer.map_err(|status| self.of_older_leader(status, needed)))
    }
}

fn too_low(needed: FeatureLevel, current: FeatureLevel) -> Status {
    not_decided(&ProposeError::Level { needed, current })
}
