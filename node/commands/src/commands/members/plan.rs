//! Decides the next step of a membership change from the membership alone. So a change continues after an interruption,
//! and beside nodes that join by themselves.

use reckon_api::{Reason, v1};

use super::show::member_role;
use crate::failure::Failure;

/// A member counts as silent after this time without an answer to the leader. It selects the order of the steps only:
/// the leader checks the quorum by its own timeouts.
const SILENCE_MS: u64 = 3_000;

/// The wanted membership, as a difference.
#[derive(Debug, Default)]
pub struct Goal {
    /// The node that becomes a member.
    pub joining: Option<v1::AddLearnerRequest>,
    /// The member that becomes a voter.
    pub voter: Option<u64>,
    pub leaving: Option<u64>,
}

/// One step towards a [`Goal`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Step {
    Add(u64),
    /// Wait until this learner has caught up.
    Wait(u64),
    Promote(u64),
    TransferLeader,
    Remove(u64),
    Done,
}

impl Goal {
    /// The next step. `index`: the end of the leader's log when the change began; a learner must have it.
    pub fn next_step(&self, members: &[v1::Member], index: u64) -> Result<Step, Failure> {
        let with_id = |id: u64| members.iter().find(|member| member.node_id == id);
        let joining = self.joining.as_ref().map(|node| node.node_id);
        if let Some(id) = joining.filter(|id| with_id(*id).is_none()) {
            return Ok(Step::Add(id));
        }
        let leaving = self.leaving.and_then(with_id);
        let voter =
            self.voter.map(|id| with_id(id).ok_or_else(|| unknown(members, &id.to_string())));
        let voter = voter.transpose()?;
        if let Some(replica) = voter.filter(|member| member.read_replica) {
            return Err(refused(format!(
                "member {} is a read replica, which never becomes a voter: use a node with an empty data folder",
                replica.node_id
            )));
        }
        let successor = leaving.and(joining).and_then(with_id);
        if let Some(learner) = voter.or(successor).filter(|member| !member.voter) {
            if !answers(learner) || learner.matched_index.is_none_or(|has| has < index) {
                return Ok(Step::Wait(learner.node_id));
            }
            // With a silent voter and one more, the store would not survive a failure of the new one.
            if voter.is_some() && leaving.is_none_or(answers) {
                return Ok(Step::Promote(learner.node_id));
            }
        }
        match leaving {
            None => Ok(Step::Done),
            Some(member) if !member.leader => Ok(Step::Remove(member.node_id)),
            Some(leader) => check_others_can_lead(members, leader).map(|()| Step::TransferLeader),
        }
    }

    /// What the user should know about the members after the change.
    pub fn notices(&self, members: &[v1::Member]) -> Vec<String> {
        let voters = members.iter().filter(|member| member.voter).count();
        let is_even = voters.is_multiple_of(2) && self.voter.or(self.leaving).is_some();
        let even = is_even.then(|| {
            format!(
                "{voters} voters survive no more failures than {}: add or remove one",
                voters - 1
            )
        });
        let removed = self.leaving.map(|id| {
            format!("if the process of member {id} still runs, stop it: it serves only old events")
        });
        even.into_iter().chain(removed).collect()
    }
}

/// The member with this node id or name; `id=2` is only an id. Of several with the name, the only one that is `meant`.
pub fn find<'a>(
    members: &'a [v1::Member],
    word: &str,
    meant: impl Fn(&v1::Member) -> bool,
) -> Result<&'a v1::Member, Failure> {
    let has_id = |it: &v1::Member| it.node_id.to_string() == word.trim_start_matches("id=");
    let named: Vec<_> = members.iter().filter(|it| it.name == word || has_id(it)).collect();
    let preferred: Vec<_> = named.iter().copied().filter(|member| meant(member)).collect();
    match (named.as_slice(), preferred.as_slice()) {
        ([], _) => Err(unknown(members, word)),
        ([member], _) => Ok(member),
        (_, [member]) if !named.iter().any(|it| has_id(it)) => Ok(member),
        ([first, ..], _) => Err(Failure::usage(format!(
            "`{word}` names several members: {}. Name one by its id, such as `id={}`",
            listed(named.iter().copied()),
            first.node_id
        ))),
    }
}

/// The goal that a node becomes a further member.
pub fn addition(
    members: &[v1::Member],
    node: v1::AddLearnerRequest,
    as_learner: bool,
) -> Result<Goal, Failure> {
    check_no_copy(members, &node)?;
    let (id, address) = (node.node_id, &node.client_address);
    if let Some(lost) = members.iter().find(|it| it.client_address == *address && it.node_id != id)
    {
        let lost = lost.node_id;
        return Err(refused(format!(
            "member {lost} has the address {address} and another volume: use `reckon members replace id={lost}`"
        )));
    }
    if as_learner && members.iter().any(|member| member.node_id == id && member.voter) {
        return Err(refused(format!(
            "member {id} is a voter already, and cannot become a learner"
        )));
    }
    Ok(Goal { joining: Some(node), voter: (!as_learner).then_some(id), leaving: None })
}

/// The goal that a node takes the place and the role of a member.
pub fn replacement(
    members: &[v1::Member],
    old: &v1::Member,
    node: v1::AddLearnerRequest,
) -> Result<Goal, Failure> {
    check_no_copy(members, &node)?;
    let (old_id, new_id) = (old.node_id, node.node_id);
    if new_id == old_id {
        let promote =
            format!(", or finish a replacement with `reckon members promote id={old_id}`");
        return Err(refused(format!(
            "member {old_id} itself answers at {}, with its data: name another node with --with{}",
            old.client_address,
            if old.voter { "" } else { &promote }
        )));
    }
    if members.iter().any(|member| member.node_id == new_id && member.voter) {
        return Err(refused(format!(
            "member {new_id} is a voter already, so the store would shrink: start a node with an empty data \
             folder, or finish a replacement with `reckon members remove id={old_id}`"
        )));
    }
    Ok(Goal { joining: Some(node), voter: old.voter.then_some(new_id), leaving: Some(old_id) })
}

/// Refuses a node that has the id of a member at another address.
fn check_no_copy(members: &[v1::Member], node: &v1::AddLearnerRequest) -> Result<(), Failure> {
    let original = members.iter().find(|member| member.node_id == node.node_id);
    let is_elsewhere = |it: &&v1::Member| {
        it.peer_address != node.peer_address || it.client_address != node.client_address
    };
    original.filter(is_elsewhere).map_or(Ok(()), |original| {
        Err(refused(format!(
            "the node at {} has the data of member {} at {}: start it with an empty data folder",
            node.client_address, original.node_id, original.client_address
        )))
    })
}

/// Refuses to remove the leader if the other voters have no quorum, before the leadership is transferred.
fn check_others_can_lead(members: &[v1::Member], leader: &v1::Member) -> Result<(), Failure> {
    let others = || members.iter().filter(|it| it.voter && it.node_id != leader.node_id);
    let (all, answering) = (others().count(), others().filter(|it| answers(it)).count());
    match all {
        0 => Err(refused(format!("member {} is the sole voter", leader.node_id))),
        _ if answering > all / 2 => Ok(()),
        _ => Err(refused(format!(
            "only {answering} of the {all} remaining voters answer, {} are needed",
            all / 2 + 1
        ))),
    }
}

pub fn answers(member: &v1::Member) -> bool {
    member.last_ack_age_ms.is_some_and(|age| age < SILENCE_MS)
}

fn refused(message: String) -> Failure {
    Failure::refused(Reason::UnsafeMembershipChange, message)
}

fn unknown(members: &[v1::Member], name: &str) -> Failure {
    let message = format!("`{name}` is not a member. The members are {}", listed(members));
    Failure::refused(Reason::UnknownMember, message)
}

fn listed<'a>(members: impl IntoIterator<Item = &'a v1::Member>) -> String {
    let describe = |it: &v1::Member| format!("{} ({}, {})", it.node_id, it.name, member_role(it));
    members.into_iter().map(describe).collect::<Vec<_>>().join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// One member for each word, with ids from 1: `Leader`, `voter` or `learner`, then `!` if it is silent and `<` if
    /// it lags. The fourth has the name of the third.
    fn members(words: &str) -> Vec<v1::Member> {
        let member = |(word, node_id): (&str, u64)| v1::Member {
            node_id,
            name: format!("store-{}", node_id.min(3)),
            leader: word.starts_with("Leader"),
            voter: !word.starts_with("learner"),
            last_ack_age_ms: Some(if word.ends_with('!') { SILENCE_MS } else { 0 }),
            matched_index: Some(if word.ends_with('<') { 9 } else { 10 }),
            ..v1::Member::default()
        };
        words.split(' ').zip(1..).map(member).collect()
    }

    fn node(node_id: u64) -> v1::AddLearnerRequest {
        v1::AddLearnerRequest { node_id, ..v1::AddLearnerRequest::default() }
    }

    #[test]
    fn replacement_keeps_the_quorum_at_each_step() {
        for (old, new, words, expected) in [
            (3, 4, "Leader voter voter!", Step::Add(4)),
            (3, 4, "Leader voter voter! learner<", Step::Wait(4)),
            (3, 4, "Leader voter voter! learner!", Step::Wait(4)),
            (3, 4, "Leader voter voter! learner", Step::Remove(3)),
            (9, 3, "Leader voter learner", Step::Promote(3)),
            (9, 3, "Leader voter voter", Step::Done),
            (3, 4, "Leader voter voter learner", Step::Promote(4)),
            (3, 4, "Leader voter voter voter", Step::Remove(3)),
            (1, 2, "Leader learner", Step::Promote(2)),
            (1, 2, "Leader voter", Step::TransferLeader),
        ] {
            let goal = Goal { joining: Some(node(new)), voter: Some(new), leaving: Some(old) };
            assert_eq!(goal.next_step(&members(words), 10).unwrap(), expected, "{words}");
        }
    }

    #[test]
    fn silent_voter_is_not_removed_for_a_replica() {
        let mut members = members("Leader voter voter! learner");
        members[3].read_replica = true;
        let goal = replacement(&members, &members[2], node(4)).unwrap();
        assert!(goal.next_step(&members, 10).unwrap_err().to_string().contains("read replica"));
    }

    #[test]
    fn learner_stays_until_its_successor_catches_up() {
        let goal = Goal { joining: Some(node(3)), voter: None, leaving: Some(2) };
        let step = |words| goal.next_step(&members(words), 10).unwrap();
        assert_eq!(step("Leader learner learner<"), Step::Wait(3));
        assert_eq!(step("Leader learner learner"), Step::Remove(2));
    }

    #[test]
    fn addition_that_adds_no_member_is_refused() {
        let members = members("Leader");
        let copy = v1::AddLearnerRequest { peer_address: "other:7431".to_owned(), ..node(1) };
        for (node, expected) in [
            (copy, "has the data of member 1"),
            (node(1), "cannot become a learner"),
            (node(2), "members replace id=1"),
        ] {
            let refusal = addition(&members, node, true).unwrap_err().to_string();
            assert!(refusal.contains(expected), "{refusal}");
        }
    }

    #[test]
    fn leader_stays_if_others_lack_quorum() {
        for (words, expected) in [
            ("Leader learner", "member 1 is the sole voter"),
            ("Leader voter voter!", "only 1 of the 2 remaining voters answer, 2 are needed"),
        ] {
            let goal = Goal { leaving: Some(1), ..Goal::default() };
            let refusal = goal.next_step(&members(words), 10).unwrap_err().to_string();
            assert!(refusal.contains(expected), "{refusal}");
        }
    }

    #[test]
    fn shared_name_means_one_member_or_none() {
        let members = members("Leader voter voter! learner");
        let found =
            |it: Result<&v1::Member, Failure>| it.map(|it| it.node_id).map_err(|it| it.to_string());
        assert_eq!(found(find(&members, "store-3", |it| it.voter)), Ok(3));
        assert_eq!(found(find(&members, "4", |it| it.voter)), Ok(4));
        let mut numbered = members.clone();
        numbered[3].name = "1".to_owned();
        assert!(found(find(&numbered, "1", |it| it.voter)).unwrap_err().contains("several"));
        assert_eq!(found(find(&numbered, "id=1", |_| true)), Ok(1));
        assert_eq!(found(find(&members, "store-3", |it| !it.voter)), Ok(4));
        let unclear = found(find(&members, "store-3", |_| true)).unwrap_err();
        assert!(unclear.contains("3 (store-3, voter), 4 (store-3, learner)"), "{unclear}");
        assert!(found(find(&members, "5", |_| true)).unwrap_err().contains("`5` is not a member"));
    }

    #[test]
    fn member_is_not_replaced_by_a_voter() {
        let members = members("Leader voter voter");
        for (new, expected) in [(2, "itself answers"), (1, "voter already"), (3, "voter already")] {
            let refusal = replacement(&members, &members[1], node(new)).unwrap_err().to_string();
            assert!(refusal.contains(expected), "{refusal}");
        }
    }
}
