//! Refuses calls until the store has the feature level that they need.

use reckon_engine::engine::FeatureLevel;
use reckon_raft::Member;
use reckon_raft::proposer::ProposeError;
use tokio::time::Instant;
use tonic::Status;

use crate::{consistency, not_decided};

/// Refuses a call if this member has applied a lower feature level.
pub fn require(member: &Member, needed: FeatureLevel) -> Result<(), Status> {
    let current = member.levels().current();
    if current < needed { Err(too_low(needed, current)) } else { Ok(()) }
}

/// Like [`require`], for a member that may lag. Clients do not retry the refusal, so the member catches up first.
pub async fn require_confirmed(
    member: &Member,
    needed: FeatureLevel,
    deadline: Instant,
) -> Result<(), Status> {
    if member.levels().current() < needed {
        Box::pin(consistency::ensure(member, None, deadline)).await?;
    }
    require(member, needed)
}

pub fn too_low(needed: FeatureLevel, current: FeatureLevel) -> Status {
    not_decided(&ProposeError::Level { needed, current })
}
