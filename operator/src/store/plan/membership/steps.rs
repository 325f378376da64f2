//! Chooses the next step of a membership change: a join, a promotion, a removal, or a wait.

use super::{ACK_AGE_MS_MAX, PROMOTE_LAG_BYTES_MAX, Store};
use crate::store::plan::verdict::{Verdict, reason};
use crate::store::plan::{Action, Member, PodView, moves, quorum, restart};

/// The next step of a membership change.
pub(super) enum Step {
    Act(Vec<Action>),
    Wait(Verdict),
}

impl Store<'_> {
    /// The next membership change: first replace members, then add members, then remove surplus members, then move one.
    pub(super) fn membership_step(&self) -> Step {
        if self.membership.joint {
            return Step::Wait(Verdict::working(
                reason::SCALING_UP,
                "A joint membership change is in progress.",
            ));
        }
        if let Some(step) = self.remove_replaced_member() {
            return step;
        }
        if let Some(member) = self.member_to_replace() {
            return self.remove_member(member);
        }
        let joins = self.join_new_nodes();
        if !joins.is_empty() {
            return Step::Act(joins);
        }
        if let Some(action) = self.next_learner().or_else(|| self.next_promotion()) {
            return Step::Act(vec![action]);
        }
        let moving = || {
            let member =
                self.member_to_move().filter(|_| self.ordinals_without_voter().is_empty())?;
            let mut step = self.remove_or_transfer(member, |successor| self.stays(successor));
            if let Step::Act(actions) = &mut step {
                actions.splice(0..0, moves::leaving::vacate(self.observed, self.ordinal(member)?));
            }
            Some(step)
        };
        self.remove_surplus().or_else(moving).unwrap_or_else(|| Step::Wait(self.waiting_verdict()))
    }

    /// Removes a member whose volume was replaced. A wanted voter is removed when its replacement has caught up and can
    /// be promoted at once; all others are removed immediately.
    fn remove_replaced_member(&self) -> Option<Step> {
        let replaced = self.members_with_replaced_volume();
        let member = replaced.iter().find(|member| {
            let unwanted = self.ordinal(member).is_none_or(|ordinal| ordinal >= self.target);
            !member.voter
                || unwanted
                || self.caught_up_learners().any(|learner| learner.name == member.name)
        })?;
        if member.node_id == self.membership.leader_id {
            return None;
        }
        Some(self.remove_member(member))
    }

    /// Joins wanted pods with empty volumes. Each becomes a new member.
    fn join_new_nodes(&self) -> Vec<Action> {
        let members: Vec<String> = self
            .membership
            .members
            .iter()
            .filter(|member| self.pod(member).is_some())
            .map(|member| member.client_address.clone())
            .collect();
        self.wanted_pods()
            .filter_map(|pod| {
                let node = pod.node.as_ref().filter(|node| node.node_id == 0)?;
                Some(Action::Join {
                    pod: pod.name.clone(),
                    cluster_id: self.cluster_id.to_owned(),
                    volume_id: node.volume_id.clone(),
                    members: members.clone(),
                })
            })
            .collect()
    }

    /// Adds the next joined node as a learner.
    fn next_learner(&self) -> Option<Action> {
        self.wanted_pods().find_map(|pod| {
            let node = pod.node.as_ref().filter(|node| node.node_id != 0)?;
            let is_new = self.membership.member(node.node_id).is_none();
            is_new.then(|| Action::AddLearner {
                pod: pod.name.clone(),
                node_id: node.node_id,
                volume_id: node.volume_id.clone(),
                seen: self.membership.seen,
            })
        })
    }

    /// Promotes the next learner. From an odd number of voters, two learners must be ready: if one pod cannot be
    /// scheduled, the store must not stay with an even number of voters, which tolerates no more failures but needs a
    /// larger quorum.
    fn next_promotion(&self) -> Option<Action> {
        let ready: Vec<&Member> = self
            .caught_up_learners()
            .filter(|learner| !self.predecessor_still_votes(learner))
            .collect();
        let voters = self.membership.voters().count();
        let wanted = usize::try_from(self.target).unwrap_or(0);
        let keeps_odd = voters.is_multiple_of(2)
            || ready.len() >= 2
            || voters + 1 == wanted
            || self.surplus_members().iter().any(|member| member.voter);
        let learner = ready.first().filter(|_| keeps_odd)?;
        Some(Action::Promote {
            name: learner.name.clone(),
            node_id: learner.node_id,
            seen: self.membership.seen,
        })
    }

    /// Removes surplus members, the highest ordinal first.
    fn remove_surplus(&self) -> Option<Step> {
        let surplus = self.surplus_members();
        let wanted = usize::try_from(self.target).unwrap_or(0);
        let enough = self.membership.voters().count() > wanted;
        let member = surplus.into_iter().find(|member| enough || !member.voter)?;
        Some(self.remove_or_transfer(member, |successor| {
            self.ordinal(successor).is_some_and(|ordinal| ordinal < self.target)
        }))
    }

    /// Removes a follower. A leader transfers its leadership instead, to a voter that `fits` accepts.
    fn remove_or_transfer(&self, member: &Member, fits: impl Fn(&Member) -> bool) -> Step {
        if member.node_id != self.membership.leader_id {
            return self.remove_member(member);
        }
        match self.best_successor(fits) {
            Some(successor) => Step::Act(vec![Action::TransferLeader {
                name: successor.name.clone(),
                to_node_id: successor.node_id,
            }]),
            None => Step::Wait(Verdict::working(
                reason::SCALE_REFUSED,
                format!(
                    "Member {} must be removed, but it leads, and no other voter can take over.",
                    member.node_id
                ),
            )),
        }
    }

    /// Removes a member, unless the other voters would have no quorum.
    fn remove_member(&self, member: &Member) -> Step {
        if member.voter && !self.has_quorum_without(member) {
            return Step::Wait(Verdict::working(
                reason::SCALE_REFUSED,
                format!(
                    "Member {} cannot be removed: the store would lose its quorum, too few other \
                     voters are up.",
                    member.node_id
                ),
            ));
        }
        Step::Act(vec![Action::Remove {
            name: member.name.clone(),
            node_id: member.node_id,
            seen: self.membership.seen,
        }])
    }

    /// Whether enough of the other voters are up to form a quorum without this member.
    fn has_quorum_without(&self, member: &Member) -> bool {
        let others: Vec<&Member> =
            self.membership.voters().filter(|other| other.node_id != member.node_id).collect();
        let healthy = others.iter().filter(|other| self.is_up(other)).count();
        !others.is_empty() && healthy >= quorum(others.len())
    }

    /// Learners that are up and lack at most [`PROMOTE_LAG_BYTES_MAX`] bytes.
    fn caught_up_learners(&self) -> impl Iterator<Item = &Member> {
        self.membership.learners().filter(|learner| {
            self.ordinal(learner).is_some_and(|ordinal| ordinal < self.target)
                && learner.lag_bytes.is_some_and(|lag_bytes| lag_bytes <= PROMOTE_LAG_BYTES_MAX)
                && learner.last_ack_age_ms.is_none_or(|age_ms| age_ms <= ACK_AGE_MS_MAX)
                && self.pod(learner).is_some_and(|pod| !pod.deleting)
        })
    }

    /// Whether a voter of the same pod exists. It must be removed before the learner is promoted.
    fn predecessor_still_votes(&self, learner: &Member) -> bool {
        self.membership.voters().any(|voter| voter.name == learner.name)
    }

    fn wanted_pods(&self) -> impl Iterator<Item = &PodView> {
        let pods =
            self.observed.pods.iter().filter(|pod| pod.ordinal < self.target && !pod.deleting);
        pods.filter(|pod| {
            !self.awaits_new_volume(pod.ordinal) && !restart::is_broken(self.observed, pod)
        })
    }

    fn waiting_verdict(&self) -> Verdict {
        let absent: Vec<String> = self
            .ordinals_without_voter()
            .into_iter()
            .map(|ordinal| format!("{}-{ordinal}", self.observed.desired.name))
            .filter(|name| self.observed.pod(name).is_none_or(|pod| pod.node.is_none()))
            .collect();
        if absent.is_empty() {
            Verdict::working(reason::SCALING_UP, "Waiting for the learners to catch up.")
        } else {
            Verdict::working(
                reason::WAITING_FOR_PODS,
                format!("Waiting for pods to start: {}.", absent.join(", ")),
            )
        }
    }
}
