//! Waits until this node has applied the state that a read requires.

use reckon_api::{Reason, v1};
use reckon_raft::Member;
use reckon_raft::reads::ReadIndexError;
use tokio::time::Instant;
use tonic::Status;

use crate::stall::{self, GaveUp};
use crate::{deadline, wire};

/// Waits until the applied state of this node satisfies `wanted`. Returns an error if that is not possible before
/// `deadline`.
pub async fn ensure(
    member: &Member,
    wanted: Option<v1::Consistency>,
    deadline: Instant,
) -> Result<(), Status> {
    use v1::consistency::Kind;
    match wanted.and_then(|consistency| consistency.kind) {
        None | Some(Kind::Linearizable(true)) => {
            let index = read_index(member, deadline).await?;
            wait_for_applied(member, deadline, |applied| applied.next_index > index).await
        }
        Some(Kind::Stale(true)) => Ok(()),
        Some(Kind::Linearizable(false)) => Err(wire::ambiguous("consistency.linearizable")),
        Some(Kind::Stale(false)) => Err(wire::ambiguous("consistency.stale")),
        Some(Kind::AtLeastPosition(position)) => {
            wait_for_applied(member, deadline, |applied| applied.next_position > position).await
        }
    }
}

async fn wait_for_applied(
    member: &Member,
    deadline: Instant,
    enough: impl Fn(&reckon_raft::state_machine::Applied) -> bool,
) -> Result<(), Status> {
    let mut progress = member.applied();
    let applying = async { progress.wait_for(|now| enough(now)).await.map(drop) };
    let applied = stall::wait(member, deadline, applying).await.map_err(unapplied)?;
    applied.map_err(|_closed| Reason::NotReady.plain("the node is stopping"))
}

fn unapplied(why: GaveUp) -> Status {
    match why {
        GaveUp::Stalled(stalled) => stall::refusal(stalled),
        GaveUp::Deadline => Reason::DeadlineExceeded.plain(
            "this node did not apply the required state before the deadline; retry, use another node, or request a weaker consistency",
        ),
    }
}

/// Returns the read index: from this node if it is the leader, otherwise from the leader. Waits during an election.
async fn read_index(member: &Member, deadline: Instant) -> Result<u64, Status> {
    let give_up = deadline::of_leader_wait(deadline);
    loop {
        let refused = match stall::wait(member, deadline, member.reads().next()).await {
            Ok(Ok(index)) => return Ok(index),
            Ok(Err(ReadIndexError::NoLeader)) => no_leader_for(member),
            Ok(Err(error)) => read_index_status(error),
            Err(GaveUp::Stalled(stalled)) => return Err(stall::refusal(stalled)),
            Err(GaveUp::Deadline) => {
                return Err(
                    Reason::NoQuorum.plain("no leader confirmed the read before its deadline")
                );
            }
        };
        let passing = Reason::of(&refused).is_none_or(|reason| {
            matches!(reason, Reason::NotLeader | Reason::NoQuorum | Reason::NotReady)
        });
        if !passing {
            return Err(refused);
        }
        deadline::pause_or_give_up(give_up, refused).await?;
    }
}

/// Converts the error of a read index to a status.
pub fn read_index_status(error: ReadIndexError) -> Status {
    let reason = match error {
        ReadIndexError::Refused(status) => return status,
        ReadIndexError::NoLeader => return no_leader(),
        ReadIndexError::NotLeader => Reason::NotLeader,
        ReadIndexError::NoQuorum | ReadIndexError::Unreachable => Reason::NoQuorum,
        ReadIndexError::TooManyRequests => Reason::TooManyRequests,
        ReadIndexError::Stopped => Reason::NotReady,
    };
    reason.plain(error.to_string())
}

/// The status if a member has no leader. It names the stall of the member, if that is the cause.
pub fn no_leader_for(member: &Member) -> Status {
    member.advance().stall().map_or_else(no_leader, stall::refusal)
}

/// The status if no leader is known.
pub fn no_leader() -> Status {
    Reason::NoQuorum
        .plain("no leader is known: an election is in progress, or too few voters are available")
}
