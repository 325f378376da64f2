//! The read replicas of a store. They join by themselves, and get new pods and volumes after the voters. This plan is carried out
//! apart from that of the voters, so that its failures do not reach `Ready`.

use super::verdict::{Finding, reason};
use super::{
    Action, ClaimView, ManagementMode, Member, NodeView, Observed, PodView, SetView, moves,
    ordinal, remediation, restart, volumes,
};

/// The first feature level with read replicas.
const FEATURE_LEVEL_OF_REPLICAS: u32 = 7;

/// The read replicas as specified and as observed.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct ReplicasView {
    /// The specified number; absent without `spec.readReplicas`.
    pub count: Option<i32>,
    /// The name of their `StatefulSet`.
    pub name: String,
    pub set: Option<SetView>,
    pub pods: Vec<PodView>,
    pub claims: Vec<ClaimView>,
}

/// What happens to the objects of the read replicas.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ReplicaShape {
    Unchanged,
    /// They are applied with this number of pods.
    Pods(i32),
    /// They are deleted, and so are the volumes.
    Deleted,
}

/// The plan for the read replicas.
#[derive(Debug, Clone, PartialEq)]
pub struct ReplicasPlan {
    pub shape: ReplicaShape,
    pub actions: Vec<Action>,
    pub finding: Finding,
}

/// Plans for a store that has read replicas, or should have some. `may_apply`: the objects of the voters are applied,
/// so the image is accepted.
pub fn plan(observed: &Observed, may_apply: bool) -> Option<ReplicasPlan> {
    let view = &observed.read_replicas;
    let has_leftovers = view.set.is_some() || !view.pods.is_empty() || !view.claims.is_empty();
    if view.count.is_none() && !has_leftovers && members(observed).next().is_none() {
        return None;
    }
    let (wanted, running) =
        (view.count.unwrap_or(0), view.set.as_ref().map_or(0, |it| it.replicas));
    let waiting = |shape, why: &str| {
        let finding = not_ready(reason::REPLICAS_WAITING, why.to_owned());
        Some(ReplicasPlan { shape, actions: Vec::new(), finding })
    };
    if observed.desired.mode == ManagementMode::Hibernation {
        let shape = if may_apply && view.count.is_some() {
            ReplicaShape::Pods(0)
        } else {
            ReplicaShape::Unchanged
        };
        return waiting(shape, "The store hibernates.");
    }
    if observed.is_standby() {
        return waiting(ReplicaShape::Unchanged, "Read replicas begin after the promotion.");
    }
    if observed.feature_level() < Some(FEATURE_LEVEL_OF_REPLICAS) {
        let why = format!("Read replicas need feature level {FEATURE_LEVEL_OF_REPLICAS}.");
        return waiting(ReplicaShape::Unchanged, &why);
    }
    // Without a leader, their volumes may have the last copy of some events.
    let is_led = observed.membership.is_some() && remediation::plan_in_progress(observed).is_none();
    let shape = match view.count {
        _ if !may_apply || view.set.as_ref().is_some_and(|set| set.deleting) => {
            ReplicaShape::Unchanged
        }
        Some(_) if !is_led => ReplicaShape::Pods(wanted.max(running)),
        Some(_) => ReplicaShape::Pods(wanted),
        None if is_led => ReplicaShape::Deleted,
        None => ReplicaShape::Unchanged,
    };
    let actions = if may_apply && is_led { actions(observed, wanted) } else { Vec::new() };
    Some(ReplicasPlan { shape, actions, finding: assess(view, wanted) })
}

/// A read replica that does not support this feature level, or cannot be asked.
pub(super) fn holds_back(observed: &Observed, level: u32) -> Option<&Member> {
    members(observed).find(|member| {
        let mut nodes = observed.read_replicas.pods.iter().filter_map(|pod| pod.node.as_ref());
        !nodes.any(|node| node.volume_id == member.volume_id && node.feature_level_max >= level)
    })
}

fn members(observed: &Observed) -> impl Iterator<Item = &Member> {
    observed.membership.iter().flat_map(|membership| &membership.read_replicas)
}

fn actions(observed: &Observed, wanted: i32) -> Vec<Action> {
    let view = &observed.read_replicas;
    let mut actions: Vec<Action> =
        view.pods.iter().filter_map(|pod| renew(observed, pod)).collect();
    // A pod that still runs would join again.
    let is_surplus = |member: &&Member| {
        ordinal(&view.name, &member.name).is_some_and(|ordinal| ordinal >= wanted)
            && view.pods.iter().all(|pod| pod.name != member.name)
    };
    actions.extend(observed.membership.as_ref().and_then(|membership| {
        let Member { name, node_id, .. } = membership.read_replicas.iter().find(is_surplus)?;
        Some(Action::Remove { name: name.clone(), node_id: *node_id, seen: membership.seen })
    }));
    let (used, unused): (Vec<&ClaimView>, Vec<_>) = view
        .claims
        .iter()
        .filter(|claim| !claim.deleting)
        .partition(|claim| claim.ordinal < wanted);
    // Kubernetes deletes a claim only together with its pod, and a hibernating store has none.
    let bound = view.set.as_ref().map_or(0, |set| set.replicas);
    let left = unused
        .iter()
        .filter(|it| it.ordinal >= bound && view.pods.iter().all(|pod| pod.ordinal != it.ordinal));
    actions
        .extend(left.map(|it| Action::DeleteClaim { claim: it.name.clone(), uid: it.uid.clone() }));
    actions.extend(replace_next(observed, &used));
    let bytes = observed.volume_bytes();
    let staying = used.iter().filter(|claim| !moves::must_move(observed, claim));
    let small = staying.filter(|claim| claim.capacity_bytes > 0 && claim.requested_bytes < bytes);
    actions.extend(small.map(|claim| Action::GrowClaim {
        claim: claim.name.clone(),
        uid: claim.uid.clone(),
        size: volumes::target_size(observed, bytes),
    }));
    actions
}

/// Replaces an outdated claim template, or else one outdated pod or claim. The voters have tried both before.
fn replace_next(observed: &Observed, claims: &[&ClaimView]) -> Vec<Action> {
    let view = &observed.read_replicas;
    let Some(set) = view.set.as_ref().filter(|set| !set.deleting && view.count.is_some()) else {
        return Vec::new();
    };
    if moves::is_template_outdated(observed, set) {
        return vec![Action::ReplaceSet { name: view.name.clone(), uid: set.uid.clone() }];
    }
    if let Some(claim) = view.claims.iter().find(|it| it.deleting && moves::must_move(observed, it))
    {
        return moves::release(claim, &view.pods);
    }
    let voters_are_done = !moves::needs_spare(observed)
        && observed.pods.iter().all(|pod| pod.ready && !restart::is_outdated(observed, pod));
    let is_ready =
        |ordinal| view.pods.iter().any(|it| it.ordinal == ordinal && it.ready && !it.deleting);
    let all_ready = (0..set.replicas).all(is_ready);
    let may_go = |ordinal| voters_are_done && (all_ready || !is_ready(ordinal));
    let is_kept = |ordinal| {
        let pod = view.pods.iter().find(|pod| pod.ordinal == ordinal);
        let is_fenced = pod.and_then(|pod| pod.node.as_ref()).is_some_and(|it| it.fence.is_some());
        is_fenced || pod.is_some_and(|pod| pod.ready && pod.obstacle.is_some())
    };
    let mut moving = claims.iter().filter(|it| moves::must_move(observed, it));
    if let Some(claim) = moving.find(|it| may_go(it.ordinal) && !is_kept(it.ordinal))
        && moves::leaving::find_halt(observed).is_none()
    {
        return moves::release(claim, &view.pods);
    }
    let is_due = |pod: &&PodView| {
        let is_outdated =
            !pod.deleting && set.update_revision.is_some() && pod.revision != set.update_revision;
        let is_broken = !pod.ready && pod.start_problem.is_some();
        is_outdated && (is_broken || (may_go(pod.ordinal) && pod.obstacle.is_none()))
    };
    let next = view.pods.iter().rfind(is_due);
    Vec::from_iter(
        next.map(|pod| Action::RestartPod { pod: pod.name.clone(), uid: pod.uid.clone() }),
    )
}

/// Lets a pod with the data of another epoch or store, or with a stale volume, start empty. Its data stays on its
/// volume. A replica that is fenced for another reason may have events that the store lacks, so a person decides.
fn renew(observed: &Observed, pod: &PodView) -> Option<Action> {
    let node = pod.node.as_ref().filter(|node| node.node_id != 0 && !pod.deleting)?;
    let (pod, volume_id) = (pod.name.clone(), node.volume_id.clone());
    let is_foreign = observed.status.cluster_id.as_ref() != Some(&node.cluster_id);
    if let Some(fence) = &node.fence {
        let is_outdated =
            is_foreign || Some(node.epoch) < observed.status.epoch || fence.stale_volume;
        return is_outdated.then(|| Action::SetAside {
            pod,
            volume_id,
            nonce: fence.nonce.clone(),
        });
    }
    is_foreign.then(|| Action::Fence {
        pod,
        volume_id,
        nonce: "other-store".to_owned(),
        reason: format!("its volume belongs to store {}", node.cluster_id),
        stale_volume: false,
    })
}

fn assess(view: &ReplicasView, wanted: i32) -> Finding {
    let newest = view.set.as_ref().and_then(|set| set.update_revision.as_ref());
    let problems = (0..wanted).filter_map(|ordinal| {
        let why = match view.pods.iter().find(|pod| pod.ordinal == ordinal && !pod.deleting) {
            None => "has no pod",
            Some(PodView { start_problem: Some(problem), .. }) => problem,
            Some(PodView { node: None, .. }) => "does not answer",
            Some(PodView { node: Some(NodeView { fence: Some(fence), .. }), .. }) => {
                &format!("is fenced: {}", fence.reason)
            }
            Some(pod) if !pod.ready => "has not caught up",
            Some(pod) if let Some(verdict) = restart::obstacle_verdict(pod) => {
                return Some(verdict.message);
            }
            Some(pod) if pod.revision.as_ref() != newest => "waits for its replacement",
            Some(_) => return None,
        };
        Some(format!("{}-{ordinal}: {why}.", view.name))
    });
    let problems: Vec<String> = problems.collect();
    if !problems.is_empty() {
        return not_ready(reason::REPLICAS_UNREADY, problems.join(" "));
    }
    if view.pods.iter().any(|pod| pod.ordinal >= wanted) {
        let message = "Read replicas are removed while the store has a leader.".to_owned();
        return not_ready(reason::SCALING_DOWN, message);
    }
    let message = format!("All {wanted} read replicas serve reads.");
    Finding { status: Some(true), reason: reason::REPLICAS_READY, message }
}

const fn not_ready(reason: &'static str, message: String) -> Finding {
    Finding { status: Some(false), reason, message }
}
