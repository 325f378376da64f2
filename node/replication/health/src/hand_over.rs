//! A leader hands over if no follower reaches its client port, and it reaches that of another voter.
//!
//! The leadership cannot move in a circle: as a follower, the former leader reaches its successor, which therefore stays.

use reckon_api::v1;
use reckon_base::limits;
use reckon_member::fitness::Fitness;
use reckon_member::node::Node;
use reckon_raft::Member;
use tokio::time::Instant;

use crate::judgement::MemberAnswer;
use crate::probe::reaches;

/// What the decision remembers of earlier checks.
#[derive(Debug, Default)]
pub struct HandOver {
    /// The term in which this leader is cut off and has a successor, and since when.
    possible_since: Option<(u64, Instant)>,
    attempted_at: Option<Instant>,
}

/// The term in which the member `own_id` leads, if no voter that follows it can connect to its client port.
pub fn find_cut_off_term(own_id: u64, answers: &[MemberAnswer]) -> Option<u64> {
    let voters = answers.iter().filter(|it| it.member.voter);
    let statuses = voters.filter_map(|it| {
        it.answer.as_ref().ok().filter(|status| status.node_id == it.member.node_id)
    });
    let own = statuses.clone().find(|it| it.node_id == own_id && it.role() == v1::Role::Leader)?;
    // A stalled voter does not test the port.
    let follows = |status: &&v1::StatusResponse| {
        status.node_id != own_id && status.term == own.term && status.stall.is_none()
    };
    let mut followers = statuses.filter(follows).peekable();
    let has_followers = followers.peek().is_some();
    (has_followers && followers.all(|status| status.cannot_forward)).then_some(own.term)
}

impl HandOver {
    /// Transfers the leadership if that is due. Call it after each periodic check.
    pub async fn consider(&mut self, node: &Node, member: &Member, cut_off_term: Option<u64>) {
        let successor = match cut_off_term {
            Some(_) => find_successor(node, member).await,
            None => None,
        };
        let is_due = self.is_due(successor.and(cut_off_term), Instant::now());
        let Some(to) = successor.filter(|_| is_due) else { return };
        tracing::warn!(to, "transferring the leadership: no follower reaches the client port");
        if let Err(error) = member.transfer_leader(to, limits::TRANSFER_TIMEOUT).await {
            tracing::warn!(%error, "the leadership was not transferred");
        }
    }

    /// `term` is set while this leader is cut off and has a successor.
    fn is_due(&mut self, term: Option<u64>, now: Instant) -> bool {
        let earlier = self.possible_since.filter(|(known, _)| Some(*known) == term);
        self.possible_since = earlier.or(term.map(|term| (term, now)));
        let has_lasted =
            earlier.is_some_and(|(_, since)| now - since >= limits::UNREACHABLE_LEADER_WAIT);
        let has_paused =
            self.attempted_at.is_none_or(|at| now - at >= limits::UNREACHABLE_LEADER_PAUSE);
        if has_lasted && has_paused {
            self.attempted_at = Some(now);
        }
        has_lasted && has_paused
    }
}

/// A voter that is fit to lead. The check of its fitness may use an old connection, which a firewall still lets pass.
async fn find_successor(node: &Node, leader: &Member) -> Option<u64> {
    let mut voters = leader.membership().members;
    voters.retain(|it| it.voter && it.node_id != leader.identity().node_id);
    let fitness = Fitness { node, leader };
    for v1::Member { node_id, client_address, .. } in voters {
        if reaches(node, &client_address).await && fitness.choose_leader(node_id).await.is_ok() {
            return Some(node_id);
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[derive(Debug, Clone, Copy)]
    enum Other {
        Connects,
        CutOff,
        Silent,
        Stalled,
        OfOlderTerm,
        ConnectingLearner,
    }

    fn answer(node_id: u64, other: Other) -> MemberAnswer {
        let mut member = v1::Member { node_id, voter: true, ..v1::Member::default() };
        let mut status = v1::StatusResponse { node_id, term: 4, ..v1::StatusResponse::default() };
        match other {
            Other::Connects => {}
            Other::CutOff => status.cannot_forward = true,
            Other::Silent => return MemberAnswer { member, answer: Err("no answer".to_owned()) },
            Other::Stalled => status.stall = Some(v1::Stall::default()),
            Other::OfOlderTerm => status.term = 3,
            Other::ConnectingLearner => member.voter = false,
        }
        MemberAnswer { member, answer: Ok(status) }
    }

    #[test]
    fn leader_is_cut_off_without_connecting_follower() {
        use Other::{ConnectingLearner, Connects, CutOff, OfOlderTerm, Silent, Stalled};
        for (role, others, expected) in [
            (v1::Role::Leader, &[CutOff, CutOff][..], Some(4)),
            (v1::Role::Leader, &[CutOff, Silent, Stalled, OfOlderTerm, ConnectingLearner], Some(4)),
            (v1::Role::Leader, &[CutOff, Connects], None),
            (v1::Role::Leader, &[Silent, Stalled], None),
            (v1::Role::Leader, &[], None),
            (v1::Role::Follower, &[CutOff, CutOff], None),
        ] {
            let mut answers = vec![answer(1, Connects)];
            answers[0].answer.as_mut().unwrap().set_role(role);
            answers.extend(others.iter().zip(2..).map(|(other, id)| answer(id, *other)));
            assert_eq!(find_cut_off_term(1, &answers), expected, "{role:?} with {others:?}");
        }
    }

    #[test]
    fn hand_over_waits_and_is_not_repeated_soon() {
        let start = Instant::now();
        let mut hand_over = HandOver::default();
        for (second, term, expected) in [
            (0, Some(4), false),
            (2, None, false),
            (3, Some(4), false),
            (6, Some(5), false),
            (8, Some(5), false),
            (9, Some(5), true),
            (10, Some(7), false),
            (38, Some(7), false),
            (39, Some(7), true),
        ] {
            let now = start + Duration::from_secs(second);
            assert_eq!(hand_over.is_due(term, now), expected, "second {second}");
        }
    }
}
