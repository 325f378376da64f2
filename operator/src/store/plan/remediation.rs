//! Remediation: a store that lost its quorum, and members whose history differs from that of the store.
//!
//! An epoch is a generation of the store's history: a new one starts when the store continues after a lost quorum. A
//! fenced member is excluded from Raft, but keeps its data.
//!
//! The operator acts alone only where no event can be lost. It fences members of an old epoch, and members that lead by
//! a replaced membership. If the leader's log has the last entry that such a member committed, the operator sets the
//! member's data aside, and its pod joins as a new member.
//!
//! Every other step becomes a remediation plan in the status, which a person approves. The nonce of a plan is a digest
//! of the facts that the plan is based on. So an approval is valid for exactly these facts and for no later plan.

use std::fmt::Write as _;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use k8s_openapi::jiff::{SignedDuration, Timestamp};
use reckon_crds::{
    Consistency, EventStoreStatus, Holding, Remediation, RemediationKind, condition,
};

use super::verdict::{Verdict, reason};
use super::{Action, LogId, NodeView, Observed, PodView, moves, quorum, whole_seconds};

/// How long a store must be without a leader before its quorum counts as lost, even if volumes are known to be lost.
/// This leaves time for an election.
const ELECTION_GRACE: SignedDuration = SignedDuration::from_secs(10);

/// Number of digest bytes in a nonce.
const NONCE_DIGEST_BYTES: usize = 8;

/// The next remediation step.
#[derive(Debug, Clone, PartialEq)]
pub struct RemediationStep {
    pub actions: Vec<Action>,
    /// The remediation plan to show in the status.
    pub remediation: Option<Remediation>,
    pub verdict: Verdict,
}

impl RemediationStep {
    fn acting(actions: Vec<Action>, message: impl Into<String>) -> Self {
        let verdict = Verdict::working(reason::REMEDIATING, message);
        Self { actions, remediation: None, verdict }
    }

    fn with_plan(mut self, remediation: Remediation) -> Self {
        self.remediation = Some(remediation);
        self
    }
}

/// The remediation step that must precede all other changes, if there is one. The store must have a latched cluster id.
pub fn next_step(observed: &Observed, cluster_id: &str) -> Option<RemediationStep> {
    if let Some(approved) = approved(observed) {
        return Some(continue_approved_plan(observed, cluster_id, approved));
    }
    if let Some(step) = latch_newer_epoch(observed, cluster_id) {
        return Some(step);
    }
    let divergent = DivergentMembers::find(observed, cluster_id);
    if let Some((pod, node, reason)) = divergent.to_fence.first() {
        return Some(fence(observed, pod, node, reason));
    }
    if let Some((pod, node)) = divergent.redundant.first() {
        return Some(set_aside(
            pod,
            node,
            format!(
                "Member {} of pod {} has no event that the store lacks: its data is set aside, \
                 and the pod joins as a new member.",
                node.node_id, pod.name
            ),
        ));
    }
    if let Some((pod, node)) = divergent.unproven.first() {
        return Some(propose_set_aside(observed, cluster_id, pod, node));
    }
    plan_for_lost_quorum(observed, cluster_id)
}

/// The approved plan that is being carried out, if there is one.
pub fn plan_in_progress(observed: &Observed) -> Option<Remediation> {
    approved(observed).cloned()
}

fn approved(observed: &Observed) -> Option<&Remediation> {
    observed.status.remediation.as_ref().filter(|plan| plan.approved_at.is_some())
}

/// Latches the newest epoch of the members, if the status has an older one.
fn latch_newer_epoch(observed: &Observed, cluster_id: &str) -> Option<RemediationStep> {
    let newest = nodes_of_store(observed, cluster_id)
        .filter(|(_, node)| node.fence.is_none())
        .map(|(_, node)| node.epoch)
        .max()?;
    (newest > observed.status.epoch.unwrap_or(0)).then(|| {
        let action = Action::LatchEpoch { epoch: newest };
        RemediationStep::acting(
            vec![action],
            format!("Epoch {newest} is being recorded in the status."),
        )
    })
}

/// The nodes that belong to this store, in any epoch.
fn nodes_of_store<'a>(
    observed: &'a Observed,
    cluster_id: &'a str,
) -> impl Iterator<Item = (&'a PodView, &'a NodeView)> {
    let all = observed.pods.iter().filter_map(|pod| Some((pod, pod.node.as_ref()?)));
    all.filter(move |(_, node)| node.node_id != 0 && node.cluster_id == cluster_id)
}

/// Members whose history differs from that of the store.
#[derive(Debug, Default)]
struct DivergentMembers<'a> {
    /// Members that still run and must be fenced, with the reason.
    to_fence: Vec<(&'a PodView, &'a NodeView, FenceReason)>,
    /// Fenced members without any event that the store lacks.
    redundant: Vec<(&'a PodView, &'a NodeView)>,
    /// Fenced members that may have events which no other member has.
    unproven: Vec<(&'a PodView, &'a NodeView)>,
}

/// Why a member must be fenced.
#[derive(Debug)]
struct FenceReason {
    reason: String,
    /// The volume is stale: it is from the time when this member was the sole voter.
    stale_volume: bool,
}

impl<'a> DivergentMembers<'a> {
    fn find(observed: &'a Observed, cluster_id: &str) -> Self {
        let mut divergent = Self::default();
        let has_leader = observed.membership.is_some();
        let pods = observed.pods.iter().filter(|pod| !pod.deleting);
        for (pod, node) in pods.filter_map(|pod| Some((pod, pod.node.as_ref()?))) {
            if node.node_id == 0 {
                continue;
            }
            if node.fence.is_none() {
                if let Some(reason) = reason_to_fence(observed, cluster_id, pod, node) {
                    divergent.to_fence.push((pod, node, reason));
                }
            } else if is_given_up(observed, node)
                || (node.cluster_id == cluster_id && node.leader_has_commits == Some(true))
            {
                divergent.redundant.push((pod, node));
            } else if has_leader {
                // Without a leader, a plan for the whole store is needed instead.
                divergent.unproven.push((pod, node));
            }
        }
        divergent
    }
}

/// Whether a completed plan gave up this member. The member was absent when the data of the others was set aside.
fn is_given_up(observed: &Observed, node: &NodeView) -> bool {
    let fence = node.fence.as_ref();
    let mut records = observed.status.remediated.iter();
    fence.is_some_and(|fence| records.any(|record| record.nonce == fence.nonce))
}

/// Why a node must be fenced, or `None`. Each reason is a state that a healthy store cannot have.
fn reason_to_fence(
    observed: &Observed,
    cluster_id: &str,
    pod: &PodView,
    node: &NodeView,
) -> Option<FenceReason> {
    let fence_current = |reason: String| Some(FenceReason { reason, stale_volume: false });
    let fence_stale = |reason: String| Some(FenceReason { reason, stale_volume: true });
    if node.cluster_id != cluster_id {
        // Only a running store shows which of the volumes is the wrong one.
        observed.membership.as_ref()?;
        return fence_current(format!(
            "its volume belongs to store {}, and this store is {cluster_id}",
            node.cluster_id
        ));
    }
    let epoch = observed.status.epoch.unwrap_or(0);
    if node.epoch < epoch {
        return fence_current(format!(
            "the store continued in epoch {epoch}, and this member is still in epoch {}",
            node.epoch
        ));
    }
    if node.superseded_by.is_some() {
        return fence_stale(
            "its volume is stale: it leads as the sole voter, but other members have a newer \
             membership"
                .to_owned(),
        );
    }
    let membership = observed.membership.as_ref()?;
    // A node that has just joined has an empty log. A node outside the membership that has log entries was removed. Its
    // pod needs no fence if it is about to be deleted.
    let is_given_up = |claim| moves::leaving::is_given_up(observed, claim);
    let wanted = pod.ordinal < observed.desired.replicas + i32::from(moves::needs_spare(observed))
        && !observed.claim(pod.ordinal).is_some_and(is_given_up);
    // A membership that is older than the one the node has cannot have removed the node.
    let removed = membership.member(node.node_id).is_none()
        && node.last_log.log_index > 0
        && node.membership_seen <= membership.seen;
    if removed && wanted && !node.leader {
        return fence_current(
            "it was removed from the store, and member ids are never reused".to_owned(),
        );
    }
    let voters = membership.voters().count();
    let older = node.membership_seen < membership.seen;
    // A sole voter does not ask other members, so it can lead by a replaced membership.
    if node.leader
        && node.node_id != membership.leader_id
        && node.voters.len() == 1
        && older
        && voters > 1
    {
        return fence_stale(format!(
            "its volume is stale: it leads as the sole voter, but member {} leads a newer \
             membership of {voters} voters",
            membership.leader_id
        ));
    }
    let diverged = observed.checked.as_ref().filter(|it| it.result == Consistency::SplitBrain);
    let diverged = diverged.is_some_and(|checked| checked.diverged.contains(&node.node_id));
    let others = membership.voters().filter(|voter| {
        voter.node_id != node.node_id
            && observed.pod_of(voter.node_id).is_some_and(|pod| pod.ready && !pod.deleting)
    });
    let enough = others.count() >= quorum(voters);
    if !diverged || !enough || node.node_id == membership.leader_id {
        return None;
    }
    fence_current(
        "its data differs from that of the majority, or it lacks entries that it acknowledged"
            .to_owned(),
    )
}

fn fence(
    observed: &Observed,
    pod: &PodView,
    node: &NodeView,
    reason: &FenceReason,
) -> RemediationStep {
    let FenceReason { reason, stale_volume } = reason;
    let facts = [&observed.desired.uid, &node.volume_id, &node.last_log.log_index.to_string()];
    let action = Action::Fence {
        pod: pod.name.clone(),
        volume_id: node.volume_id.clone(),
        nonce: digest_facts("fence", &facts),
        reason: reason.clone(),
        stale_volume: *stale_volume,
    };
    let message = format!("Member {} of pod {} is fenced: {reason}.", node.node_id, pod.name);
    RemediationStep::acting(vec![action], message)
}

fn set_aside(pod: &PodView, node: &NodeView, message: String) -> RemediationStep {
    let nonce = node.fence.as_ref().map_or_default(|fence| fence.nonce.clone());
    let action =
        Action::SetAside { pod: pod.name.clone(), volume_id: node.volume_id.clone(), nonce };
    RemediationStep::acting(vec![action], message)
}

/// Proposes to set a member's data aside. The member may have events that no other member has, so a person decides.
fn propose_set_aside(
    observed: &Observed,
    cluster_id: &str,
    pod: &PodView,
    node: &NodeView,
) -> RemediationStep {
    let store = if node.cluster_id == cluster_id { "this store" } else { node.cluster_id.as_str() };
    let reason = node.fence.as_ref().map_or("", |fence| fence.reason.as_str());
    let summary = format!(
        "Member {} of {store} in pod {} is fenced: {reason}. It may have events that no other \
         member has: its log ends at index {}, its events end before position {}, its last event \
         is from {}. `kubectl reckon aside export` saves these events. If you approve, all its data \
         is moved to the folder aside on its volume, and the pod joins as a new member.",
        node.node_id,
        pod.name,
        node.last_log.log_index,
        node.next_position,
        format_time(node.last_us),
    );
    let facts = [
        &observed.desired.uid,
        &node.volume_id,
        &node.last_log.log_term.to_string(),
        &node.last_log.log_index.to_string(),
        &node.next_position.to_string(),
    ];
    let nonce = digest_facts("set-aside", &facts);
    let plan = Remediation {
        kind: RemediationKind::SetAside,
        summary,
        survivor: None,
        given_up: vec![holding(pod, node)],
        proposed_at: proposed_at(observed, &nonce),
        approved_at: None,
        nonce,
    };
    if is_approved(observed, &plan.nonce) {
        return record_approval(observed, plan);
    }
    await_approval(plan)
}

/// The plan for a store that lost its quorum. `None` while the quorum is not known to be lost.
fn plan_for_lost_quorum(observed: &Observed, cluster_id: &str) -> Option<RemediationStep> {
    if observed.membership.is_some() {
        return None;
    }
    let since = leaderless_for(&observed.status, observed.now)?;
    let epoch = observed.status.epoch.unwrap_or(0);
    let mut survivors: Vec<(&PodView, &NodeView)> =
        nodes_of_store(observed, cluster_id).filter(|(_, node)| node.epoch >= epoch).collect();
    let (_, newest) = *survivors.iter().max_by_key(|(_, node)| node.membership_seen)?;
    survivors.sort_by_key(|(_, node)| survivor_rank(node));
    let (pod, node) = *survivors.last()?;
    let voters = &newest.voters;
    let answers = |id: &u64| survivors.iter().any(|(_, node)| node.node_id == *id);
    let missing: Vec<u64> = voters.iter().copied().filter(|id| !answers(id)).collect();
    let is_fenced =
        |id: &u64| survivors.iter().any(|(_, node)| node.node_id == *id && node.fence.is_some());
    let fenced: Vec<u64> = voters.iter().copied().filter(is_fenced).collect();
    let abstains =
        |id: &u64| survivors.iter().any(|(_, node)| node.node_id == *id && node.abstains);
    let abstaining: Vec<u64> =
        voters.iter().copied().filter(|id| abstains(id) && !is_fenced(id)).collect();
    let available = voters.len() - missing.len() - fenced.len() - abstaining.len();
    let needed = quorum(voters.len());
    if voters.is_empty() || available >= needed {
        // A quorum answers: it can elect a leader, or a network fault separates its members.
        return None;
    }
    let replaced = missing.iter().filter(|id| volume_was_replaced(observed, **id)).count();
    let lost_for_good = voters.len() - replaced < needed;
    let grace = if lost_for_good { ELECTION_GRACE } else { observed.desired.quorum_loss_grace };
    if since < grace || !node.whole_log {
        // A plan must name the loss exactly, so it needs the member's whole log.
        return None;
    }
    let loss = describe_loss(observed, node) + &describe_replica_ahead(observed, node);
    let hint = if lost_for_good { "" } else { " If enough of them come back, no event is lost." };
    let summary = format!(
        "The store lost its quorum: {available} of {} voters are available, {needed} are needed \
         ({}).{hint} If you approve, the store continues with member {} of pod {} as the sole \
         voter, in a new epoch. Its log ends at index {}, its events end before position {}, its \
         last event is from {}. {loss}. The data of the other members that answer is set aside, \
         and their pods join as new members.",
        voters.len(),
        describe_unavailable(&missing, &fenced, &abstaining),
        node.node_id,
        pod.name,
        node.last_log.log_index,
        node.next_position,
        format_time(node.last_us),
    );
    let mut facts = vec![
        observed.desired.uid.clone(),
        node.epoch.to_string(),
        node.volume_id.clone(),
        node.last_log.log_term.to_string(),
        node.last_log.log_index.to_string(),
        join_ids(&missing),
    ];
    facts.extend(observed.status.progress.as_ref().map(|known| known.next_position.to_string()));
    let facts: Vec<&String> = facts.iter().collect();
    let nonce = digest_facts("new-epoch", &facts);
    let others = survivors.iter().filter(|(_, other)| other.node_id != node.node_id);
    let others = others.map(|(pod, node)| holding(pod, node));
    let missing = missing.iter().map(|id| Holding {
        node_id: *id,
        pod: member_name(observed, *id).unwrap_or_default().to_owned(),
        ..Holding::default()
    });
    let plan = Remediation {
        kind: RemediationKind::NewEpoch,
        summary,
        survivor: Some(holding(pod, node)),
        given_up: others.chain(missing).collect(),
        proposed_at: proposed_at(observed, &nonce),
        approved_at: None,
        nonce,
    };
    Some(if is_approved(observed, &plan.nonce) {
        record_approval(observed, plan)
    } else {
        await_approval(plan)
    })
}

/// Which events are lost if the store continues with this member.
fn describe_loss(observed: &Observed, survivor: &NodeView) -> String {
    let here = survivor.next_position;
    let loss = match observed.status.progress.as_ref().map(|known| known.next_position) {
        Some(known) if known > here => format!(
            "At least the events at positions {here} to {} are lost, and all events acknowledged \
             after {}",
            known - 1,
            progress_seen_at(observed)
        ),
        Some(_) => format!(
            "It has all events known at {}, when a leader was last seen; events acknowledged \
             later may be lost",
            progress_seen_at(observed)
        ),
        None => "Events that only the other members have are lost".to_owned(),
    };
    if survivor.fence.as_ref().is_some_and(|fence| fence.stale_volume) {
        format!("Its volume is stale, but no member with a current volume answers. {loss}")
    } else {
        loss
    }
}

/// Names a read replica with committed events that the survivor lacks.
fn describe_replica_ahead(observed: &Observed, survivor: &NodeView) -> String {
    let pods = observed.read_replicas.pods.iter();
    let ahead = pods.filter_map(|pod| Some((pod, pod.node.as_ref()?))).filter(|(_, node)| {
        (&node.cluster_id, node.epoch) == (&survivor.cluster_id, survivor.epoch)
            && node.next_position > survivor.next_position
    });
    ahead.max_by_key(|(_, node)| node.next_position).map_or_else(String::new, |(pod, node)| {
        format!(
            ". The read replica {} has the lost events at positions {} to {}; its data is set \
             aside on its volume",
            pod.name,
            survivor.next_position,
            node.next_position - 1
        )
    })
}

/// The voters that cannot take part in an election, with the cause.
fn describe_unavailable(missing: &[u64], fenced: &[u64], abstaining: &[u64]) -> String {
    let causes = [
        ("missing members", missing),
        ("fenced members", fenced),
        ("members with a damaged or copied volume", abstaining),
    ]
    .into_iter();
    let causes = causes.filter(|(_, ids)| !ids.is_empty());
    let causes: Vec<String> =
        causes.map(|(cause, ids)| format!("{cause}: {}", join_ids(ids))).collect();
    causes.join("; ")
}

/// The next step of an approved plan. It follows from the observation alone, so a crash at any point is safe.
fn continue_approved_plan(
    observed: &Observed,
    cluster_id: &str,
    plan: &Remediation,
) -> RemediationStep {
    let step = |actions: Vec<Action>, message: String| {
        RemediationStep::acting(actions, message).with_plan(plan.clone())
    };
    let done = |epoch: u64| Action::CompleteRemediation { epoch };
    let epoch = observed.status.epoch.unwrap_or(0);
    if plan.kind == RemediationKind::SetAside {
        let volume = plan.given_up.first().and_then(|held| held.volume_id.as_deref());
        let member = observed.pods.iter().filter_map(|pod| Some((pod, pod.node.as_ref()?)));
        let mut member = member.filter(|(_, node)| Some(node.volume_id.as_str()) == volume);
        return match member.find(|(_, node)| node.fence.is_some()) {
            Some((pod, node)) => {
                let message =
                    format!("The data of pod {} is being set aside on its volume.", pod.name);
                set_aside(pod, node, message).with_plan(plan.clone())
            }
            None if observed.pods.iter().any(|pod| pod.node.is_none()) => {
                step(Vec::new(), "Waiting for the pod to restart.".to_owned())
            }
            None => step(vec![done(epoch)], "The approved plan is complete.".to_owned()),
        };
    }
    let recovered = nodes_of_store(observed, cluster_id).find(|(_, node)| {
        node.recovery.as_deref() == Some(plan.nonce.as_str()) && node.fence.is_none()
    });
    let present: Vec<(&PodView, &NodeView)> = nodes_of_store(observed, cluster_id).collect();
    let is_fenced_for_plan =
        |node: &NodeView| node.fence.as_ref().is_some_and(|fence| fence.nonce == plan.nonce);
    if let Some((pod, node)) = recovered {
        let message = format!("The store continues with pod {} in epoch {}.", pod.name, node.epoch);
        return match present.iter().find(|(_, other)| is_fenced_for_plan(other)) {
            Some((pod, other)) => set_aside(pod, other, message).with_plan(plan.clone()),
            None => step(vec![done(node.epoch)], message),
        };
    }
    let unfenced: Vec<Action> = present
        .iter()
        .filter(|(_, node)| !is_fenced_for_plan(node))
        .map(|(pod, node)| Action::Fence {
            pod: pod.name.clone(),
            volume_id: node.volume_id.clone(),
            nonce: plan.nonce.clone(),
            reason: "the store lost its quorum and continues in a new epoch".to_owned(),
            stale_volume: false,
        })
        .collect();
    if !unfenced.is_empty() {
        return step(unfenced, "All members that answer are being fenced.".to_owned());
    }
    let named: Vec<&Holding> = plan.survivor.iter().chain(&plan.given_up).collect();
    let awaited = named
        .iter()
        .filter_map(|held| held.volume_id.as_deref())
        .find(|volume| !present.iter().any(|(_, node)| node.volume_id == *volume));
    if let Some(volume) = awaited {
        return step(Vec::new(), format!("Waiting for the member on volume {volume} to answer."));
    }
    let most = present.iter().max_by_key(|(_, node)| survivor_rank(node));
    match most {
        Some((pod, node)) => {
            let action = Action::Recover {
                pod: pod.name.clone(),
                volume_id: node.volume_id.clone(),
                nonce: plan.nonce.clone(),
                last_log: node.last_log,
            };
            step(
                vec![action],
                format!("The store is being recovered with pod {} as the sole voter.", pod.name),
            )
        }
        None => step(Vec::new(), "Waiting for a member to answer.".to_owned()),
    }
}

fn is_approved(observed: &Observed, nonce: &str) -> bool {
    let done = observed.status.remediated.iter().any(|record| record.nonce == nonce);
    !done && observed.desired.approved_nonce.as_deref() == Some(nonce)
}

fn record_approval(observed: &Observed, plan: Remediation) -> RemediationStep {
    let plan = Remediation { approved_at: Some(whole_seconds(observed.now)), ..plan };
    RemediationStep::acting(
        vec![Action::Approve(plan.clone())],
        "The remediation plan is approved.",
    )
    .with_plan(plan)
}

fn await_approval(plan: Remediation) -> RemediationStep {
    let message =
        format!("{} To approve, set spec.remediation.approve to {}.", plan.summary, plan.nonce);
    RemediationStep {
        actions: Vec::new(),
        verdict: Verdict::stalled(reason::APPROVAL_NEEDED, message),
        remediation: Some(plan),
    }
}

/// When this plan was first published: a plan that is already in the status keeps its time.
fn proposed_at(observed: &Observed, nonce: &str) -> Time {
    let before = observed.status.remediation.as_ref().filter(|plan| plan.nonce == nonce);
    before.map_or_else(|| whole_seconds(observed.now), |plan| plan.proposed_at.clone())
}

/// The order in which members are preferred as survivor. Members with a stale volume come last: as sole voters they
/// elected themselves, so their logs may end in the highest term.
fn survivor_rank(node: &NodeView) -> (bool, LogId, u64) {
    let stale_volume = node.fence.as_ref().is_some_and(|fence| fence.stale_volume);
    (!stale_volume, node.last_log, node.node_id)
}

/// Whether the status shows a store without a leader for so long that its quorum may be lost. Only then are the members
/// asked for their whole logs.
pub fn may_have_lost_quorum(status: &EventStoreStatus, now: Timestamp) -> bool {
    leaderless_for(status, now).is_some_and(|since| since >= ELECTION_GRACE)
}

/// How long the store has had no leader, according to the status; `None` if it has one.
fn leaderless_for(status: &EventStoreStatus, now: Timestamp) -> Option<SignedDuration> {
    let quorum = status.conditions.iter().find(|one| one.type_ == condition::QUORUM)?;
    (quorum.status == "False").then(|| now.duration_since(quorum.last_transition_time.0))
}

/// Whether the pod of a member runs on another volume than the member's. Such a member can never come back.
fn volume_was_replaced(observed: &Observed, node_id: u64) -> bool {
    let member = observed.status.members.iter().find(|member| member.node_id == node_id);
    member.is_some_and(|member| {
        let pod = observed.pod(&member.name).filter(|pod| !pod.deleting);
        let node = pod.and_then(|pod| pod.node.as_ref());
        node.is_some_and(|node| {
            member.volume_id.as_ref().is_some_and(|volume| *volume != node.volume_id)
        })
    })
}

fn member_name(observed: &Observed, node_id: u64) -> Option<&str> {
    let mut members = observed.status.members.iter();
    members.find(|member| member.node_id == node_id).map(|member| member.name.as_str())
}

fn holding(pod: &PodView, node: &NodeView) -> Holding {
    Holding {
        node_id: node.node_id,
        pod: pod.name.clone(),
        volume_id: Some(node.volume_id.clone()),
        next_position: Some(node.next_position),
        last_event_time: timestamp(node.last_us).map(whole_seconds),
        last_log_index: Some(node.last_log.log_index),
    }
}

fn timestamp(epoch_us: u64) -> Option<Timestamp> {
    let moment = i64::try_from(epoch_us).ok().filter(|epoch_us| *epoch_us > 0)?;
    Timestamp::from_microsecond(moment).ok()
}

fn format_time(epoch_us: u64) -> String {
    timestamp(epoch_us).map_or_else(|| "an unknown time".to_owned(), |time| time.to_string())
}

fn progress_seen_at(observed: &Observed) -> String {
    let known = observed.status.progress.as_ref();
    known.map_or_default(|known| known.seen_at.0.to_string())
}

fn join_ids(ids: &[u64]) -> String {
    let ids: Vec<String> = ids.iter().map(u64::to_string).collect();
    ids.join(", ")
}

/// The digest of the facts behind a decision: equal facts give an equal nonce.
fn digest_facts(what: &str, facts: &[&String]) -> String {
    let mut context = ring::digest::Context::new(&ring::digest::SHA256);
    for fact in std::iter::once(what).chain(facts.iter().map(|fact| fact.as_str())) {
        // The length before each fact makes the digest unambiguous.
        context.update(&(fact.len() as u64).to_le_bytes());
        context.update(fact.as_bytes());
    }
    let digest = context.finish();
    digest.as_ref().iter().take(NONCE_DIGEST_BYTES).fold(String::new(), |mut text, byte| {
        let _ = write!(text, "{byte:02x}");
        text
    })
}
