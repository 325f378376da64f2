//! Membership changes after the formation of a store, one member at a time.
//!
//! Raft's committed membership decides which nodes are members; pods do not. The specification decides how many members
//! are wanted. Members are removed before their pods, and pods before their volumes.

mod steps;

use std::collections::BTreeMap;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use k8s_openapi::jiff::SignedDuration;
use reckon_crds::{Consistency, Operation, OperationKind, ReclaimPolicy};

use self::steps::Step;
use super::formation::several_stores_verdict;
use super::verdict::{Outcome, Verdict, reason};
use super::{
    Action, Member, Membership, Observed, Plan, PodView, Shape, moves, quorum, remediation,
    restart, whole_seconds,
};

/// How long an operation may take before the store is reported as stalled. The operation continues nevertheless.
pub const OPERATION_DEADLINE: SignedDuration = SignedDuration::from_mins(10);

/// The most bytes of log that a learner may lack to become a voter. The nodes have the same limit.
pub const PROMOTE_LAG_BYTES_MAX: u64 = 1 << 20;

/// A member counts as down if it has not answered the leader for longer than this.
pub const ACK_AGE_MS_MAX: u64 = 3_000;

/// Plans for a store with a latched cluster id. No volume is ever initialised here.
pub fn plan(observed: &Observed, cluster_id: &str) -> Plan {
    if let Some(step) = remediation::next_step(observed, cluster_id) {
        let has_leader = observed.membership.is_some();
        let mut plan = keep_members(observed, step.verdict.with_quorum(has_leader));
        plan.actions = step.actions;
        plan.remediation = step.remediation;
        if !has_leader && plan.actions.is_empty() {
            // Broken pods may bring the quorum back without a recovery.
            plan.actions = restart::replace_broken_pods(observed);
        }
        return plan;
    }
    let foreign: Vec<&str> =
        observed.cluster_ids().into_iter().filter(|id| *id != cluster_id).collect();
    if !foreign.is_empty() {
        let ids: Vec<&str> = std::iter::once(cluster_id).chain(foreign).collect();
        return keep_members(observed, several_stores_verdict(&ids));
    }
    let Some(membership) = &observed.membership else {
        return plan_without_leader(observed);
    };
    if let Some(checked) =
        observed.checked.as_ref().filter(|it| it.result == Consistency::SplitBrain)
    {
        let verdict = Verdict::stalled(
            reason::SPLIT_BRAIN,
            format!(
                "The members have different histories (split brain): {}. The operator changes no \
                 member and no pod until a person has resolved this.",
                checked.message
            ),
        );
        return keep_members(observed, verdict.with_quorum(true));
    }
    let store =
        Store { observed, cluster_id, membership, target: target_voters(observed, membership) };
    let mut plan = store.plan();
    if plan.operation.as_ref().is_some_and(|operation| operation.deadline.0 < observed.now)
        && plan.verdict.outcome == Outcome::Working
    {
        plan.verdict.outcome = Outcome::Stalled;
        plan.verdict.message =
            format!("The operation has exceeded its deadline: {}", plan.verdict.message);
        plan.verdict.reason = reason::DEADLINE_EXCEEDED;
    }
    plan
}

/// How many voters must stay available during an eviction: the quorum of the specified or the current number of voters,
/// whichever is larger. For a sole voter this is 0: a refusal could not keep the store available, and its volume
/// moves with the pod.
pub fn available_min(target: i32, voters: usize) -> i32 {
    let size = usize::try_from(target).unwrap_or(0).max(voters);
    if size <= 1 { 0 } else { i32::try_from(quorum(size)).unwrap_or(i32::MAX) }
}

/// The target number of voters: that of a scaling operation in progress, otherwise that of the specification. After its
/// deadline an operation can get another target.
fn target_voters(observed: &Observed, membership: &Membership) -> i32 {
    let unfinished =
        membership.voters().count().is_multiple_of(2) || membership.learners().next().is_some();
    match &observed.status.operation {
        Some(operation)
            if matches!(operation.kind, OperationKind::ScaleUp | OperationKind::ScaleDown)
                && unfinished
                && observed.now <= operation.deadline.0 =>
        {
            operation.target
        }
        _ => observed.desired.replicas + i32::from(moves::needs_spare(observed)),
    }
}

/// A plan that changes no member and no pod. A store that resumes from hibernation gets pods for all its members.
fn keep_members(observed: &Observed, verdict: Verdict) -> Plan {
    let running = observed.set.as_ref().map(|set| set.replicas).filter(|replicas| *replicas > 0);
    let replicas = running.unwrap_or_else(|| {
        // A member that is not in the status yet is either the first member or part of the operation in progress.
        let target = observed.status.operation.as_ref().map(|operation| operation.target);
        let members = observed.status.members.iter();
        let ordinals = members.filter_map(|member| observed.ordinal(&member.name));
        let founder = observed.status.initialisation.as_ref();
        let founder = founder.filter(|_| observed.status.members.is_empty());
        let founder = founder.and_then(|intent| observed.ordinal(&intent.pod));
        let needed = ordinals.chain(founder).map(|ordinal| ordinal + 1).chain(target);
        needed.fold(observed.desired.replicas, i32::max)
    });
    Plan {
        shape: Some(Shape { replicas, available_min: available_min(replicas, 0) }),
        operation: observed.status.operation.clone(),
        ..Plan::idle(verdict)
    }
}

/// Without a leader the membership is unknown. The operator only replaces broken pods and reports.
fn plan_without_leader(observed: &Observed) -> Plan {
    let emptied = !observed.pods.is_empty()
        && observed.pods.iter().all(|pod| pod.node.as_ref().is_some_and(|node| node.node_id == 0));
    let verdict = if emptied {
        super::formation::lost_volumes_verdict()
    } else {
        let abstaining =
            observed.pods.iter().filter(|pod| pod.node.as_ref().is_some_and(|node| node.abstains));
        let causes = restart::stalls(abstaining);
        Verdict::working(
            reason::NO_QUORUM,
            format!(
                "The store has no leader: too few voters are up, or an election is in progress.{causes}"
            ),
        )
    };
    let mut plan = keep_members(observed, verdict.with_quorum(false));
    plan.actions = restart::replace_broken_pods(observed);
    plan
}

/// A store with a leader.
pub(super) struct Store<'a> {
    pub observed: &'a Observed,
    pub cluster_id: &'a str,
    pub membership: &'a Membership,
    pub target: i32,
}

impl Store<'_> {
    fn plan(&self) -> Plan {
        let mut actions = self.activate_store();
        let operation = self.needed_operation();
        let (operation, verdict) = match operation {
            Some(operation) if self.observed.status.operation.as_ref() != Some(&operation) => {
                actions.push(Action::LockOperation(operation.clone()));
                let verdict = self.progress_verdict(&operation);
                (Some(operation), verdict)
            }
            Some(operation) => {
                let verdict = match self.membership_step() {
                    Step::Act(step) => {
                        actions.extend(step);
                        self.progress_verdict(&operation)
                    }
                    Step::Wait(verdict) => verdict,
                };
                (Some(operation), verdict)
            }
            None => restart::plan(self, &mut actions),
        };
        if !actions.iter().any(|action| matches!(action, Action::RestartPod { .. })) {
            actions.extend(restart::replace_broken_pods(self.observed));
        }
        actions.extend(restart::make_room(self));
        actions.extend(self.delete_unused_claims());
        // One claim can be unused, lost and old at once.
        for action in self.release_lost_volumes().into_iter().chain(self.release_old_volumes()) {
            if !actions.contains(&action) {
                actions.push(action);
            }
        }
        Plan {
            shape: Some(Shape {
                replicas: self.replicas(),
                available_min: available_min(self.target, self.membership.voters().count()),
            }),
            actions,
            operation,
            ..Plan::idle(verdict.with_quorum(true))
        }
    }

    /// Activates the store for clients, if the leader reports that it is not active.
    fn activate_store(&self) -> Vec<Action> {
        self.observed
            .leader()
            .filter(|pod| pod.node.as_ref().is_some_and(|node| !node.activated))
            .map(|pod| Action::Activate {
                pod: pod.name.clone(),
                cluster_id: self.cluster_id.to_owned(),
            })
            .into_iter()
            .collect()
    }

    /// The number of pods: enough for all members and for the target. It shrinks by one at a time.
    fn replicas(&self) -> i32 {
        let members = self.membership.members.iter().filter_map(|member| self.ordinal(member));
        let of_members = members.map(|ordinal| ordinal + 1).max().unwrap_or(0);
        let Some(set) = &self.observed.set else { return of_members.max(self.target) };
        // A new pod would get a claim that has to move again.
        let awaits_template = moves::needs_spare(self.observed) && !self.has_new_template();
        let wanted = if awaits_template { self.target.min(set.replicas) } else { self.target };
        of_members.max(wanted).max(set.replicas - 1)
    }

    /// The operation that the members need. If it equals the one in progress, that one is kept.
    fn needed_operation(&self) -> Option<Operation> {
        let gone = self
            .members_with_replaced_volume()
            .into_iter()
            .next()
            .or_else(|| self.member_to_replace());
        let (kind, member) = if gone.is_some() {
            (OperationKind::ReplaceMember, gone)
        } else if !self.ordinals_without_voter().is_empty() {
            (OperationKind::ScaleUp, None)
        } else if !self.surplus_members().is_empty() {
            (OperationKind::ScaleDown, None)
        } else {
            (OperationKind::ReplaceMember, Some(self.member_to_move()?))
        };
        let node_id = member.map(|member| member.node_id);
        let pod = member.map(|member| member.name.clone());
        if let Some(current) = &self.observed.status.operation
            && (current.kind, current.node_id, current.target) == (kind, node_id, self.target)
        {
            return Some(current.clone());
        }
        Some(self.new_operation(kind, node_id, pod, None))
    }

    /// A new operation that starts now.
    pub(super) fn new_operation(
        &self,
        kind: OperationKind,
        node_id: Option<u64>,
        pod: Option<String>,
        pod_uid: Option<String>,
    ) -> Operation {
        let started_at = whole_seconds(self.observed.now).0;
        let deadline = started_at.checked_add(OPERATION_DEADLINE).unwrap_or(started_at);
        Operation {
            kind,
            target: self.target,
            node_id,
            pod,
            pod_uid,
            started_at: Time(started_at),
            deadline: Time(deadline),
        }
    }

    fn progress_verdict(&self, operation: &Operation) -> Verdict {
        let voters = self.membership.voters().count();
        let target = operation.target;
        match operation.kind {
            OperationKind::ScaleUp => Verdict::working(
                reason::SCALING_UP,
                format!(
                    "Scaling up: {voters} of {target} voters, {} learners.",
                    self.membership.learners().count()
                ),
            ),
            OperationKind::ScaleDown => Verdict::working(
                reason::SCALING_DOWN,
                format!("Scaling down from {voters} to {target} voters."),
            ),
            OperationKind::ReplaceMember => Verdict::working(
                reason::REPLACING_MEMBER,
                format!(
                    "Member {} is replaced; pod {} joins with a new volume.",
                    operation.node_id.unwrap_or_default(),
                    operation.pod.as_deref().unwrap_or_default()
                ),
            ),
            OperationKind::RestartPod => Verdict::working(
                reason::ROLLING_UPDATE,
                format!("Pod {} is being replaced.", operation.pod.as_deref().unwrap_or_default()),
            ),
        }
    }

    /// Whether the voters that are up without this pod are a quorum of all voters.
    pub(super) fn has_quorum_without_pod(&self, pod: &PodView) -> bool {
        let voters: Vec<&Member> = self.membership.voters().collect();
        let left =
            voters.iter().filter(|voter| self.is_up(voter) && self.pod(voter) != Some(pod)).count();
        left >= quorum(voters.len())
    }

    /// The best voter to transfer leadership to: it is up, `fits` accepts it, and it lacks the fewest bytes of log.
    pub(super) fn best_successor(&self, fits: impl Fn(&Member) -> bool) -> Option<&Member> {
        self.membership
            .voters()
            .filter(|voter| voter.node_id != self.membership.leader_id && fits(voter))
            .filter(|voter| self.is_up(voter))
            .min_by_key(|voter| (voter.lag_bytes.unwrap_or(u64::MAX), voter.node_id))
    }

    /// Whether a member is up: its node is ready, and the leader has a recent answer from it.
    pub(super) fn is_up(&self, member: &Member) -> bool {
        self.observed.is_up(self.membership, member)
    }

    /// Whether all members are up.
    pub(super) fn all_up(&self) -> bool {
        self.membership.members.iter().all(|member| self.is_up(member))
    }

    /// The pod whose node is this member.
    pub(super) fn pod(&self, member: &Member) -> Option<&PodView> {
        self.observed.pod_of(member.node_id)
    }

    /// Members whose pod runs on another volume than theirs. They can never come back.
    fn members_with_replaced_volume(&self) -> Vec<&Member> {
        let is_replaced = |member: &&Member| {
            let replaced = self.observed.pod(&member.name).is_some_and(|pod| {
                !pod.deleting
                    && pod.node.as_ref().is_some_and(|node| {
                        node.volume_id != member.volume_id && node.node_id != member.node_id
                    })
            });
            replaced && !member.volume_id.is_empty() && self.pod(member).is_none()
        };
        self.membership.members.iter().filter(is_replaced).collect()
    }

    /// Wanted ordinals without a voter, or with a voter whose volume was replaced.
    fn ordinals_without_voter(&self) -> Vec<i32> {
        let replaced = self.members_with_replaced_volume();
        let mut ordinals: BTreeMap<i32, bool> =
            (0..self.target).map(|ordinal| (ordinal, false)).collect();
        for voter in self.membership.voters().filter(|voter| !replaced.contains(voter)) {
            if let Some(has_voter) =
                self.ordinal(voter).and_then(|ordinal| ordinals.get_mut(&ordinal))
            {
                *has_voter = true;
            }
        }
        ordinals
            .into_iter()
            .filter(|(_, has_voter)| !has_voter)
            .map(|(ordinal, _)| ordinal)
            .collect()
    }

    /// Members beyond the wanted ordinals, the highest first.
    fn surplus_members(&self) -> Vec<&Member> {
        let mut surplus: Vec<(i32, &Member)> = self
            .membership
            .members
            .iter()
            .filter_map(|member| Some((self.ordinal(member)?, member)))
            .filter(|(ordinal, _)| *ordinal >= self.target)
            .collect();
        surplus.sort_by_key(|(ordinal, member)| (-ordinal, member.node_id));
        surplus.into_iter().map(|(_, member)| member).collect()
    }

    /// The ordinal of the member's current pod, or else of the pod it joined from.
    pub(super) fn ordinal(&self, member: &Member) -> Option<i32> {
        self.pod(member).map(|pod| pod.ordinal).or_else(|| self.observed.ordinal(&member.name))
    }

    /// Deletes claims that no pod and no member needs, if the reclaim policy says so or a move has added them.
    fn delete_unused_claims(&self) -> Vec<Action> {
        let Some(set) = &self.observed.set else {
            return Vec::new();
        };
        let storage = self.observed.status.storage.as_ref();
        let deletes_all = self.observed.desired.reclaim_policy == ReclaimPolicy::Delete;
        let bound = set.replicas.max(self.replicas());
        self.observed
            .claims
            .iter()
            .filter(|claim| deletes_all || storage.is_some_and(|it| moves::is_spare(it, claim)))
            .filter(|claim| !storage.is_some_and(|it| moves::is_kept_by_recovery(it, claim)))
            .filter(|claim| claim.ordinal >= bound && !claim.deleting)
            .filter(|claim| self.observed.pods.iter().all(|pod| pod.ordinal != claim.ordinal))
            .filter(|claim| {
                let mut members = self.membership.members.iter();
                members.all(|member| self.ordinal(member) != Some(claim.ordinal))
            })
            .map(|claim| Action::DeleteClaim { claim: claim.name.clone(), uid: claim.uid.clone() })
            .collect()
    }
}
