//! Detects members that run on a stale volume: it was restored from an older state, or its disk lost synced writes.
//!
//! Such a member lacks log entries that it has acknowledged. Raft does not detect this: by the vote of that member it
//! could elect a leader without those entries. So each member records the highest log index that it has seen each other
//! member hold, and sends that index with every call. A member whose log ends before that index fences itself.
//!
//! The sole voter of a store receives no calls, so [`crate::recovery::sole_voter`] asks the other nodes before it leads. If they
//! are unreachable at that time, a sole voter on a stale volume may lead again in a term in which it led before. Its
//! entries then have the same term and index as other entries of the store, and Raft cannot tell the two logs apart. So
//! a sole voter grants no vote to other members: a leader that was elected without it proves that its membership is out
//! of date.

use openraft::ServerState;
use openraft::metrics::RaftMetrics;
use openraft::raft::VoteRequest;
use reckon_api::v1;
use reckon_engine::storage::Store;
use reckon_log::LogStore;
use reckon_log::types::{TypeConfig, Vote};

use reckon_raft::membership::is_sole_voter;
use reckon_raft::new_epoch;

/// The evidence that a member runs on a stale volume.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum StaleVolume {
    /// Its log ends before an index that it was seen to hold.
    #[error(
        "member {node_id} runs on a stale volume: its log ends at index {last}, but member {seen_by} has seen it hold committed \
         entries up to index {held}"
    )]
    Forgot { node_id: u64, seen_by: u64, held: u64, last: u64 },
    /// It has a membership with itself as sole voter, and another member has a newer one.
    #[error(
        "member {node_id} runs on a stale volume: it is the sole voter of its membership, but member {seen_by} has a newer \
         membership of log index {at}"
    )]
    Replaced { node_id: u64, seen_by: u64, at: u64 },
    /// It has a membership with itself as sole voter, and another member was elected without its vote.
    #[error(
        "member {node_id} runs on a stale volume: it is the sole voter of its membership, but member {leader_id} was elected in \
         term {term} without its vote"
    )]
    Outvoted { node_id: u64, leader_id: u64, term: u64 },
}

/// Checks whether this member's log ends before the index that the caller has seen it hold.
pub fn detect_stale_receiver(
    envelope: &v1::Envelope,
    store: &Store,
    log: &LogStore,
) -> Option<StaleVolume> {
    let (node_id, seen_by) = (envelope.to_node_id, envelope.from_node_id);
    let held = envelope.held_index;
    // Usually the log suffices, and the checkpoint need not be read.
    if log.last_log_id().map_or(0, |last| last.index) >= held {
        return None;
    }
    let last = new_epoch::last_entry(store, log).index;
    (last < held).then_some(StaleVolume::Forgot { node_id, seen_by, held, last })
}

/// Checks whether a candidate's log ends before the index that this member has seen it hold.
pub fn detect_stale_candidate(
    envelope: &v1::Envelope,
    vote: &VoteRequest<TypeConfig>,
    store: &Store,
) -> Option<StaleVolume> {
    let (node_id, seen_by) = (envelope.from_node_id, envelope.to_node_id);
    let held = store.high_water(node_id);
    let last = vote.last_log_id.map_or(0, |last| last.index);
    (last < held).then_some(StaleVolume::Forgot { node_id, seen_by, held, last })
}

/// Checks whether a leader contradicts this member's membership: without the vote of the sole voter no other member can
/// be elected. A leader that was elected before this member became the sole voter may lead until its term ends.
pub fn detect_leader_without_sole_voter(
    leader: &Vote,
    own: &RaftMetrics<TypeConfig>,
) -> Option<StaleVolume> {
    let (leader_id, term) = (leader.leader_id.voted_for, leader.leader_id.term);
    let leads = own.state == ServerState::Leader;
    let elected_since = term > own.current_term || (term == own.current_term && leads);
    (is_sole_voter(own) && leader_id != own.id && elected_since).then_some(StaleVolume::Outvoted {
        node_id: own.id,
        leader_id,
        term,
    })
}

/// Checks whether another member's status proves that the sole voter of a store runs on a stale volume. The voter's log
/// ends at index `last`, and its membership is from index `membership`. Nothing newer can be committed without the sole
/// voter.
pub fn detect_stale_sole_voter(
    node_id: u64,
    last: u64,
    membership: u64,
    other: &v1::StatusResponse,
) -> Option<StaleVolume> {
    let (seen_by, committed) = (other.node_id, other.committed_index);
    if committed > last {
        return Some(StaleVolume::Forgot { node_id, seen_by, held: committed, last });
    }
    let at = other.membership.as_ref().map_or(0, |membership| membership.log_index);
    (membership < at && at <= committed).then_some(StaleVolume::Replaced { node_id, seen_by, at })
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};
    use std::sync::Arc;

    use reckon_log::entry::log_id;
    use reckon_log::types::{Membership, PeerNode, StoredMembership};

    use super::*;

    #[test]
    fn leader_without_sole_voters_vote_is_detected() {
        let of = |voters: &[u64], state, current_term| {
            let nodes = voters.iter().map(|id| (*id, PeerNode::default()));
            let nodes: BTreeMap<u64, PeerNode> = nodes.collect();
            let voters: BTreeSet<u64> = voters.iter().copied().collect();
            let membership = Membership::new(vec![voters], nodes).unwrap();
            let mut metrics = RaftMetrics::new_initial(1);
            metrics.membership_config =
                Arc::new(StoredMembership::new(Some(log_id(1, 1)), membership));
            (metrics.state, metrics.current_term) = (state, current_term);
            metrics
        };
        let outvoted = |term| Some(StaleVolume::Outvoted { node_id: 1, leader_id: 2, term });
        for (voters, state, leader, found) in [
            (&[1][..], ServerState::Leader, Vote::new_committed(7, 2), outvoted(7)),
            (&[1], ServerState::Follower, Vote::new_committed(7, 2), outvoted(7)),
            (&[1], ServerState::Leader, Vote::new_committed(5, 2), outvoted(5)),
            // It was the leader already when it removed the other voters.
            (&[1], ServerState::Follower, Vote::new_committed(5, 2), None),
            // The leader of an older term is deposed.
            (&[1], ServerState::Leader, Vote::new_committed(4, 2), None),
            (&[1, 2], ServerState::Follower, Vote::new_committed(7, 2), None),
            (&[2], ServerState::Learner, Vote::new_committed(7, 2), None),
        ] {
            let found_now = detect_leader_without_sole_voter(&leader, &of(voters, state, 5));
            assert_eq!(found_now, found, "{voters:?} {state:?} {leader}");
        }
    }

    #[test]
    fn commit_without_sole_voter_is_detected() {
        let other = |committed_index, log_index| v1::StatusResponse {
            node_id: 2,
            committed_index,
            membership: Some(v1::Membership { log_index, ..v1::Membership::default() }),
            ..v1::StatusResponse::default()
        };
        let forgot = Some(StaleVolume::Forgot { node_id: 1, seen_by: 2, held: 11, last: 10 });
        let replaced = Some(StaleVolume::Replaced { node_id: 1, seen_by: 2, at: 8 });
        for (committed, membership, found) in [
            (10, 5, None),
            (7, 5, None),
            (11, 5, forgot),
            (9, 8, replaced),
            // The sole voter sent this membership, and lost it before it was synced.
            (10, 11, None),
        ] {
            let found_now = detect_stale_sole_voter(1, 10, 5, &other(committed, membership));
            assert_eq!(found_now, found, "{committed} {membership}");
        }
    }
}
