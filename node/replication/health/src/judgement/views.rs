//! Sorts the answers of members: valid statuses, failures, and statuses that contradict the membership.

use std::collections::{BTreeMap, BTreeSet};

use reckon_api::v1;
use reckon_member::recovery::contradiction;

/// The node that runs the check. Its own store id and epoch are the expected ones.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Observer {
    pub node_id: u64,
    pub cluster_id: String,
    pub epoch: u64,
}

/// A member and its answer to the request for its status.
#[derive(Debug, Clone, PartialEq)]
pub struct MemberAnswer {
    /// The member as in the committed membership.
    pub member: v1::Member,
    /// Its status, or the reason why there is none.
    pub answer: Result<v1::StatusResponse, String>,
}

/// The answers, sorted by their validity.
#[derive(Debug)]
pub(super) struct Views<'a> {
    /// The number of members whose status was requested.
    pub requested: usize,
    /// The statuses of the members that answered with the expected identity.
    pub answered: Vec<&'a v1::StatusResponse>,
    pub failed: Vec<v1::FailedMember>,
    /// Messages about answers that Raft rules out within one store.
    pub contradictions: Vec<String>,
    /// Members whose log ends before an entry that they acknowledged.
    pub regressed: Vec<Regressed>,
    /// Members that have fenced themselves because the leader has another history.
    pub with_other_history: Vec<u64>,
}

/// A member whose log ends before the last entry that it acknowledged to the leader.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Regressed {
    pub node_id: u64,
    pub acknowledged: u64,
    pub last: u64,
}

impl<'a> Views<'a> {
    pub fn sort(observer: &Observer, answers: &'a [MemberAnswer]) -> Self {
        let mut views = Self {
            requested: answers.len(),
            answered: Vec::new(),
            failed: Vec::new(),
            contradictions: Vec::new(),
            regressed: Vec::new(),
            with_other_history: Vec::new(),
        };
        for MemberAnswer { member, answer } in answers {
            let valid = match answer {
                Ok(status) => views.verify_identity(observer, member, status).map(|()| status),
                Err(why) => Err(why.clone()),
            };
            match valid {
                Ok(status) => views.answered.push(status),
                Err(error) => {
                    let (node_id, name) = (member.node_id, member.name.clone());
                    views.failed.push(v1::FailedMember { node_id, name, error });
                }
            }
        }
        views.find_duplicate_ids(observer, answers);
        views.find_stale_volumes(observer, answers);
        views
    }

    /// Checks that a status comes from the expected member; otherwise returns the reason why it does not count.
    fn verify_identity(
        &mut self,
        observer: &Observer,
        member: &v1::Member,
        status: &v1::StatusResponse,
    ) -> Result<(), String> {
        let id = member.node_id;
        if let Some(fence) = &status.fence {
            if fence.nonce.starts_with(contradiction::NONCE_PREFIX) {
                self.with_other_history.push(id);
            }
            return Err(format!("it is fenced: {}", fence.reason));
        }
        if status.cluster_id.is_empty() {
            return Err("the node at its address belongs to no store".to_owned());
        }
        if status.cluster_id != observer.cluster_id {
            let (theirs, own) = (&status.cluster_id, &observer.cluster_id);
            self.contradictions.push(format!(
                "the node at the address of member {id} belongs to the store {theirs}, not to the store {own}"
            ));
            return Err(format!("the node at its address belongs to the store {theirs}"));
        }
        if status.epoch != observer.epoch {
            let (theirs, own) = (status.epoch, observer.epoch);
            self.contradictions.push(format!(
                "the node at the address of member {id} is in epoch {theirs} of the store, not in epoch {own}"
            ));
            return Err(format!("it is in epoch {theirs} of the store"));
        }
        if status.node_id != id {
            return Err(format!("the node at its address is member {}", status.node_id));
        }
        if !member.volume_id.is_empty() && status.volume_id != member.volume_id {
            self.contradictions.push(format!(
                "member {id} runs on volume {}, but its id belongs to volume {}",
                status.volume_id, member.volume_id
            ));
        }
        Ok(())
    }

    /// Finds members that run on a stale volume. Entries that a member acknowledged to a leader stay in its log as long
    /// as that leader leads. The acknowledged index was read before the statuses were requested.
    fn find_stale_volumes(&mut self, observer: &Observer, answers: &[MemberAnswer]) {
        let own = self.answered.iter().find(|status| status.node_id == observer.node_id);
        let Some(leader) = own.filter(|own| own.role() == v1::Role::Leader) else { return };
        let term = leader.term;
        // The leader's own index is not an acknowledgement: it includes entries that are not in its log yet.
        let others = answers.iter().filter(|it| it.member.node_id != observer.node_id);
        for MemberAnswer { member, answer } in others {
            let (Some(acknowledged), Ok(status)) = (member.matched_index, answer) else { continue };
            // Another member may answer at its address: the one that replaced it.
            let follows = status.node_id == member.node_id
                && status.leader_id == observer.node_id
                && status.term == term;
            let counts = self.answered.iter().any(|answered| answered.node_id == status.node_id);
            if follows && counts && !abstains(status) && status.last_log_index < acknowledged {
                let (node_id, last) = (status.node_id, status.last_log_index);
                self.regressed.push(Regressed { node_id, acknowledged, last });
            }
        }
    }

    /// Finds node ids that more than one node uses, at any address.
    fn find_duplicate_ids(&mut self, observer: &Observer, answers: &[MemberAnswer]) {
        let mut users: BTreeMap<u64, BTreeSet<(&str, &str)>> = BTreeMap::new();
        let statuses = answers.iter().filter_map(|it| it.answer.as_ref().ok());
        let own = statuses.filter(|status| {
            let own = status.cluster_id == observer.cluster_id && status.epoch == observer.epoch;
            own && status.fence.is_none()
        });
        for status in own {
            let user = (status.volume_id.as_str(), status.peer_address.as_str());
            users.entry(status.node_id).or_default().insert(user);
        }
        for (node_id, users) in users {
            if users.len() > 1 {
                let users: Vec<_> = users
                    .iter()
                    .map(|(volume, address)| format!("volume {volume} at {address}"))
                    .collect();
                let users = users.join(" and ");
                self.contradictions
                    .push(format!("more than one node uses node id {node_id}: {users}"));
            }
        }
    }

    /// Whether a voter counts for the quorum. Without a leader all voters lack contact, and may still elect one.
    pub fn is_available(&self, node_id: u64) -> bool {
        let mut leaders = self.answered.iter().filter(|view| view.role() == v1::Role::Leader);
        let has_leader = leaders.any(|view| view.stall.is_none());
        let view = self.answered.iter().find(|view| view.node_id == node_id && !abstains(view));
        view.is_some_and(|view| match view.stall.as_ref().map(v1::Stall::cause) {
            None | Some(v1::StallCause::NoEntries) => true,
            Some(v1::StallCause::Disk) => false,
            Some(_) => !has_leader,
        })
    }

    /// Whether a leader advances with voters that cannot call it. These are stalled, but acknowledge its entries.
    pub fn is_led_one_way(&self, voters: &[u64], quorum: usize) -> bool {
        let follows = |view: &v1::StatusResponse, leader: &v1::StatusResponse| {
            voters.contains(&view.node_id)
                && view.term == leader.term
                && !abstains(view)
                && view.stall.as_ref().is_none_or(|it| it.cause() == v1::StallCause::NoLeader)
        };
        let mut leaders =
            self.answered.iter().filter(|it| it.role() == v1::Role::Leader && it.stall.is_none());
        leaders.any(|leader| {
            self.answered.iter().filter(|view| follows(view, leader)).count() >= quorum
        })
    }

    /// The committed memberships that members reported, the newest first.
    pub fn memberships(&self) -> Vec<v1::MembershipView> {
        let mut known: Vec<v1::MembershipView> = Vec::new();
        for status in &self.answered {
            let membership = status.membership.clone().unwrap_or_default();
            let ids = |voters: bool| {
                let members = membership.members.iter().filter(move |it| it.voter == voters);
                let mut ids: Vec<u64> = members.map(|member| member.node_id).collect();
                ids.sort_unstable();
                ids
            };
            let view = v1::MembershipView {
                log_term: membership.log_term,
                log_index: membership.log_index,
                voters: ids(true),
                learners: ids(false),
                seen_by: Vec::new(),
            };
            let same = |other: &&mut v1::MembershipView| {
                let unseen = v1::MembershipView { seen_by: Vec::new(), ..(**other).clone() };
                unseen == view
            };
            match known.iter_mut().find(same) {
                Some(other) => other.seen_by.push(status.node_id),
                None => known.push(v1::MembershipView { seen_by: vec![status.node_id], ..view }),
            }
        }
        // The first membership of a store has the same term and index as no membership at all: the number of voters
        // decides.
        let age = |view: &v1::MembershipView| (view.log_term, view.log_index, view.voters.len());
        known.sort_by_key(|view| std::cmp::Reverse(age(view)));
        known
    }

    /// The members with their progress as the leader of the newest term reports it; empty if that leader did not
    /// answer.
    pub fn progress(&self) -> Vec<v1::Member> {
        let leaders = self.answered.iter().filter(|view| view.role() == v1::Role::Leader);
        let leader = leaders.max_by_key(|view| view.term);
        let membership = leader.and_then(|leader| leader.membership.clone());
        membership.map_or_default(|membership| membership.members)
    }
}

/// Node ids with the word "member" or "members" in front.
pub(super) fn name_members(ids: &[u64]) -> String {
    let members = if ids.len() == 1 { "member" } else { "members" };
    format!("{members} {}", join_ids(ids))
}

/// Node ids, separated by commas.
pub(super) fn join_ids(ids: &[u64]) -> String {
    let ids: Vec<String> = ids.iter().map(u64::to_string).collect();
    ids.join(", ")
}

pub(super) fn abstains(status: &v1::StatusResponse) -> bool {
    matches!(status.folder_state(), v1::FolderState::Copied | v1::FolderState::Damaged)
}
