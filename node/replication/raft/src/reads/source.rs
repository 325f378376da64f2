//! The part of a read index that a leader knows by itself. It waits neither for Raft's core nor for the disk.

use std::sync::Arc;
use std::time::Duration;

use openraft::ServerState;
use openraft::async_runtime::watch::WatchReceiver as _;
use openraft::metrics::RaftMetrics;
use reckon_api::v1;
use reckon_engine::storage::{Identity, Store};
use reckon_log::LogStore;
use reckon_log::types::{Membership, StoredMembership, TypeConfig, Vote};

use crate::abstention::Abstention;
use crate::advance::Advance;
use crate::network::Commits;
use crate::role_changes::RoleChanges;
use crate::{RaftCore, wire};

/// The parts of a member that read indexes need.
#[derive(Debug)]
pub struct IndexSource {
    pub identity: Identity,
    pub raft: RaftCore,
    pub log: LogStore,
    pub store: Store,
    pub commits: Arc<Commits>,
    pub advance: Arc<Advance>,
    pub abstention: Arc<Abstention>,
    pub role_changes: RoleChanges,
    /// How long a leader waits for a quorum.
    pub quorum_timeout: Duration,
}

/// A read index that is valid once a quorum has confirmed the vote of its leader.
#[derive(Debug)]
pub(super) struct Claim {
    pub index: u64,
    pub vote: Vote,
    /// At most one change behind that of Raft's core, so the quorums of both intersect.
    pub membership: Arc<StoredMembership>,
}

impl IndexSource {
    /// The vote with which this member leads. A stalled leader does not count.
    pub(super) fn leadership(&self) -> Option<Vote> {
        self.leadership_in(&self.raft.metrics().borrow_watched())
    }

    /// `None`: this member is not the leader, or has not committed an entry of its term yet.
    pub(super) fn claim(&self) -> Option<Claim> {
        self.claim_in(&self.raft.metrics().borrow_watched())
    }

    /// The read index, if this member and a follower with its vote are a quorum.
    pub(super) fn index_without_round(&self, follower: Option<(u64, Vote)>) -> Option<u64> {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        #[cfg(feature = "planted-bugs")]
        if reckon_base::planted::has(reckon_base::planted::Planted::ReadWithoutReadIndex) {
            return self.leadership_in(&metrics).and(metrics.last_applied).map(|it| it.index);
        }
        index_of_sole_member(&metrics).or_else(|| {
            let (follower, vote) = follower?;
            let claim = self.claim_in(&metrics).filter(|claim| claim.vote == vote)?;
            claim.is_quorum(&[metrics.id, follower]).then_some(claim.index)
        })
    }

    pub(super) fn envelope(&self, to: u64) -> v1::Envelope {
        v1::Envelope { held_index: self.store.high_water(to), ..wire::envelope(&self.identity, to) }
    }

    fn leadership_in(&self, metrics: &RaftMetrics<TypeConfig>) -> Option<Vote> {
        self.advance.leading_term(metrics).map(|term| Vote::new_committed(term, metrics.id))
    }

    fn claim_in(&self, metrics: &RaftMetrics<TypeConfig>) -> Option<Claim> {
        // The metrics may lag. The log has each vote before it is answered, and each commit before it is applied here.
        let vote = self.leadership_in(metrics).filter(|vote| self.log.vote() == Some(*vote))?;
        let committed = self.log.committed()?;
        (committed.committed_leader_id().term == vote.leader_id.term).then(|| Claim {
            index: committed.index.max(self.commits.announced()),
            vote,
            membership: Arc::clone(&metrics.membership_config),
        })
    }
}

impl Claim {
    pub fn is_quorum(&self, members: &[u64]) -> bool {
        is_quorum(self.membership.membership(), members)
    }
}

fn is_quorum(membership: &Membership, members: &[u64]) -> bool {
    membership.get_joint_config().iter().all(|voters| {
        voters.iter().filter(|voter| members.contains(voter)).count() > voters.len() / 2
    })
}

/// A leader without other members cannot be replaced, and answers each command after it has applied it. Once it has
/// applied this membership and an entry of its term, no member has answered from a newer state than its own. A
/// restart always begins a new term, because `enable_leader_restore` is off.
fn index_of_sole_member(metrics: &RaftMetrics<TypeConfig>) -> Option<u64> {
    let (membership, applied) = (&metrics.membership_config, metrics.last_applied?);
    let is_current = metrics.state == ServerState::Leader
        && membership.nodes().map(|(id, _)| *id).eq([metrics.id])
        && *membership.log_id() <= Some(applied)
        && applied.committed_leader_id().term == metrics.current_term;
    is_current.then(|| applied.index())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quorum_needs_majority_of_each_voter_set() {
        let check = |sets: &[&[u64]], members: &[u64]| {
            let sets = sets.iter().map(|voters| voters.iter().copied().collect()).collect();
            is_quorum(&Membership::new_with_defaults(sets, 1..=9), members)
        };
        assert!(check(&[&[1]], &[1]));
        assert!(check(&[&[1, 2, 3]], &[1, 3]));
        assert!(!check(&[&[1, 2, 3]], &[1, 1]), "a voter counts once");
        assert!(!check(&[&[1, 2, 3]], &[1, 9]), "a learner does not count");
        assert!(!check(&[&[1, 2, 3, 4]], &[1, 2]));
        assert!(!check(&[&[1, 2, 3], &[1, 2]], &[1, 3]));
        assert!(check(&[&[1, 2, 3], &[1, 2]], &[1, 2]));
    }
}
