//! Replacement of pods after their template changed, one pod at a time. Broken pods come first, then followers, and the
//! leader last, after it has transferred its leadership. The next pod is replaced only when all members are up.

use reckon_crds::{Operation, OperationKind};

use super::membership::Store;
use super::verdict::{Outcome, Verdict, reason};
use super::{Action, NodeView, Observed, Obstacle, PodView, volumes};

/// Plans the replacement of pods of a store whose membership is as specified. Adds to `actions`, and returns the
/// operation in progress and the verdict.
pub(super) fn plan(store: &Store<'_>, actions: &mut Vec<Action>) -> (Option<Operation>, Verdict) {
    let Some(pod) = next_pod_to_replace(store) else {
        let mut verdict = settled_verdict(store);
        if let Some(first) = &store.observed.upgraded_first
            && verdict.outcome == Outcome::Settled
        {
            verdict.message = format!(
                "{} This store gets the operator's new image after store {first}.",
                verdict.message
            );
        }
        let operation = store.observed.status.operation.clone();
        // The operation ends when the new pod is up.
        let restarting = operation
            .filter(|operation| operation.kind == OperationKind::RestartPod)
            .filter(|_| verdict.outcome != Outcome::Settled);
        return (restarting, verdict);
    };
    if let Some(verdict) = obstacle_verdict(pod).filter(|_| pod.ready) {
        return (None, verdict);
    }
    let operation = restart_operation(store, pod);
    let why = if is_outdated(store.observed, pod) {
        "to apply the newest template"
    } else {
        "to grow its file system"
    };
    let verdict = Verdict::working(
        reason::ROLLING_UPDATE,
        format!("Pod {} is being replaced {why}.", pod.name),
    );
    if store.observed.status.operation.as_ref() != Some(&operation) {
        actions.push(Action::LockOperation(operation.clone()));
        return (Some(operation), verdict);
    }
    let single = store.membership.voters().count() == 1;
    if !single && !store.has_quorum_without_pod(pod) {
        let verdict = Verdict::working(
            reason::ROLLING_UPDATE,
            format!(
                "Pod {} cannot be replaced yet: the store would lose its quorum. Waiting for \
                 other voters.",
                pod.name
            ),
        );
        return (Some(operation), verdict);
    }
    let leads = pod.node.as_ref().is_some_and(|node| node.node_id == store.membership.leader_id);
    if leads && !single {
        actions.extend(store.best_successor(|_| true).map(|successor| Action::TransferLeader {
            name: successor.name.clone(),
            to_node_id: successor.node_id,
        }));
    } else {
        actions.push(restart(pod));
    }
    (Some(operation), verdict)
}

/// The verdict for a pod that is kept, because its replacement could not do its work.
pub(super) fn obstacle_verdict(pod: &PodView) -> Option<Verdict> {
    let describe = |cause: &str| {
        format!(
            "Pod {} is kept, because its replacement could not do its work: {}.",
            pod.name,
            cause.trim_end_matches('.')
        )
    };
    Some(match pod.obstacle.as_ref()? {
        Obstacle::Lasting(cause) => Verdict::stalled(reason::REPLACEMENT_REFUSED, describe(cause)),
        Obstacle::Passing(cause) => Verdict::working(reason::REPLACEMENT_REFUSED, describe(cause)),
    })
}

/// Replaces pods of an old template whose nodes are down or cannot join. Otherwise pods of a broken template would block
/// the template that repairs them.
pub(super) fn replace_broken_pods(observed: &Observed) -> Vec<Action> {
    observed.pods.iter().filter(|pod| is_broken(observed, pod)).map(restart).collect()
}

pub(super) fn is_broken(observed: &Observed, pod: &PodView) -> bool {
    let membership = observed.membership.as_ref();
    let has_not_joined = |node: &NodeView| {
        node.last_log.log_index == 0
            && membership.is_some_and(|it| it.member(node.node_id).is_none())
    };
    let member = membership.and_then(|it| it.members.iter().find(|member| member.name == pod.name));
    let is_silent = member
        .and_then(|it| it.last_ack_age_ms)
        .is_none_or(|age| age > super::membership::ACK_AGE_MS_MAX);
    is_outdated(observed, pod)
        && !pod.ready
        && pod.node.as_ref().is_none_or(has_not_joined)
        && is_silent
}

/// Deletes surplus pods while another one is refused. The controller of the `StatefulSet` stops at the refusal, although
/// their deletion may free the quota.
pub(super) fn make_room(store: &Store<'_>) -> Vec<Action> {
    let Some(set) = store.observed.set.as_ref().filter(|set| set.pod_refusal.is_some()) else {
        return Vec::new();
    };
    let is_member = |pod: &PodView| {
        store.membership.members.iter().any(|it| store.ordinal(it) == Some(pod.ordinal))
    };
    let surplus =
        store.observed.pods.iter().filter(|pod| pod.ordinal >= set.replicas.max(store.target));
    surplus.filter(|pod| !pod.deleting && !is_member(pod)).map(restart).collect()
}

fn restart(pod: &PodView) -> Action {
    Action::RestartPod { pod: pod.name.clone(), uid: pod.uid.clone() }
}

/// The next pod to replace, if all members are up. A ready pod also waits until all others are ready.
fn next_pod_to_replace<'a>(store: &Store<'a>) -> Option<&'a PodView> {
    if !store.all_up() {
        return None;
    }
    let leader_id = store.membership.leader_id;
    let observed = store.observed;
    let next = observed.pods.iter().filter(|pod| is_due(observed, pod)).min_by_key(|pod| {
        let leads = pod.node.as_ref().is_some_and(|node| node.node_id == leader_id);
        (pod.node.is_some(), pod.ready, leads, -pod.ordinal)
    })?;
    // The Services lead only to ready pods, so a node that is up may still serve no client.
    let mut pods = store.membership.members.iter().filter_map(|member| store.pod(member));
    (!next.ready || pods.all(|pod| pod.ready)).then_some(next)
}

/// Whether a pod must be replaced.
pub(super) fn is_due(observed: &Observed, pod: &PodView) -> bool {
    (observed.upgraded_first.is_none() && is_outdated(observed, pod))
        || volumes::waits_for_start(observed, pod)
}

pub(super) fn is_outdated(observed: &Observed, pod: &PodView) -> bool {
    let newest = observed.set.as_ref().and_then(|set| set.update_revision.as_ref());
    !pod.deleting && newest.is_some() && pod.revision.as_ref() != newest
}

fn restart_operation(store: &Store<'_>, pod: &PodView) -> Operation {
    if let Some(current) = &store.observed.status.operation
        && current.kind == OperationKind::RestartPod
        && current.pod_uid.as_deref() == Some(pod.uid.as_str())
    {
        return current.clone();
    }
    let node_id = pod.node.as_ref().map(|node| node.node_id).filter(|node_id| *node_id != 0);
    store.new_operation(
        OperationKind::RestartPod,
        node_id,
        Some(pod.name.clone()),
        Some(pod.uid.clone()),
    )
}

/// The verdict for a store without a pod to replace.
fn settled_verdict(store: &Store<'_>) -> Verdict {
    let observed = store.observed;
    let unready = store.membership.members.iter().filter(|member| !store.is_up(member));
    let unready: Vec<&str> = unready.map(|member| member.name.as_str()).collect();
    if !unready.is_empty() {
        let rolling = observed.pods.iter().any(|pod| is_outdated(observed, pod))
            || pod_was_replaced(observed);
        let start_problems = start_problems(observed, &unready);
        // Learners are awaited too, so they count as members here.
        let members = store.membership.members.len();
        let (names, stalls) = (unready.join(", "), stalls(&observed.pods));
        let waiting =
            format!("Waiting for {} of {members} members: {names}.{stalls}", unready.len());
        // Kubernetes reports no problem while a container runs between two crashes.
        let mut pods = unready.iter().filter_map(|name| observed.pod(name));
        let has_crashed = pods.any(|pod| pod.node.is_none() && pod.last_error.is_some());
        return match (rolling, start_problems.is_empty() && !has_crashed) {
            // No other pod is replaced until this one is up, so a broken template affects one pod only.
            (true, false) => Verdict::stalled(
                reason::ROLLOUT_PAUSED,
                format!(
                    "A pod of the newest template does not start, so no other pod is replaced. \
                     {start_problems}"
                )
                .trim_end(),
            ),
            (true, true) => Verdict::working(reason::ROLLING_UPDATE, waiting),
            (false, _) => Verdict::working(
                reason::MEMBERS_UNREADY,
                format!("{waiting} {start_problems} {}", store.lost_volume_hint())
                    .trim_end()
                    .to_owned(),
            ),
        };
    }
    if observed.leader().is_none_or(|pod| pod.node.as_ref().is_some_and(|node| !node.activated)) {
        return Verdict::working(reason::INITIALISING, "The store is being activated for clients.");
    }
    let unready: Vec<&str> =
        observed.pods.iter().filter(|pod| !pod.ready).map(|pod| pod.name.as_str()).collect();
    if !unready.is_empty() {
        return Verdict::working(
            reason::MEMBERS_UNREADY,
            format!(
                "Waiting for pods to be ready: {}.{}",
                unready.join(", "),
                stalls(&observed.pods)
            ),
        );
    }
    if observed.set.as_ref().is_none_or(|set| set.update_revision.is_none()) {
        return Verdict::working(reason::CREATING, "The objects are being created.");
    }
    let leaving = observed.pods.iter().filter(|pod| pod.ordinal >= store.target).count();
    if leaving > 0 || observed.set.as_ref().is_some_and(|set| set.replicas != store.target) {
        return Verdict::working(
            reason::SCALING_DOWN,
            "Pods that are not members are being removed.",
        );
    }
    Verdict::settled(format!("All {} members are up.", store.membership.members.len()))
}

/// A sentence for each member that cannot advance, each with a space in front.
pub(super) fn stalls<'a>(pods: impl IntoIterator<Item = &'a PodView>) -> String {
    let describe = |pod: &PodView| {
        Some(format!(" {} cannot advance: {}.", pod.name, pod.node.as_ref()?.stall.as_ref()?))
    };
    pods.into_iter().filter_map(describe).collect()
}

/// Why these pods do not start, as reported by Kubernetes.
pub(super) fn start_problems(observed: &Observed, pods: &[&str]) -> String {
    let pods = pods.iter().filter_map(|name| observed.pod(name));
    let start_problems =
        pods.filter_map(|pod| Some(format!("{}: {}.", pod.name, pod.start_problem.as_ref()?)));
    start_problems.collect::<Vec<_>>().join(" ")
}

/// Quotes Kubernetes about the pods that it does not create or start, unless the verdict does so already.
pub(super) fn report_start_problems(observed: &Observed, verdict: &mut Verdict) {
    if verdict.outcome != Outcome::Working {
        return;
    }
    let pods = observed.pods.iter().filter(|pod| !pod.ready);
    let problems = pods.map(|pod| start_problems(observed, &[&pod.name]));
    let refusal = observed.set.as_ref().and_then(|set| set.pod_refusal.as_ref());
    let refusal = refusal.map(|it| format!("A pod is missing, after this refusal: {it}."));
    for problem in problems.chain(refusal) {
        if !verdict.message.contains(problem.trim_end_matches('.')) {
            verdict.message = format!("{} {problem}", verdict.message);
        }
    }
}

/// Quotes the last error of each node until it is a member again.
pub(super) fn report_last_errors(observed: &Observed, verdict: &mut Verdict) {
    let waiting = observed
        .pods
        .iter()
        .filter(|pod| pod.node.as_ref().is_none_or(|it| it.node_id == 0) && !pod.ready);
    let errors = waiting.filter_map(|pod| {
        Some(format!(" The node of pod {} has ended: {}.", pod.name, pod.last_error.as_ref()?))
    });
    verdict.message.extend(errors);
}

/// Whether a pod was deleted for a restart and its replacement is not up yet.
fn pod_was_replaced(observed: &Observed) -> bool {
    observed
        .status
        .operation
        .as_ref()
        .is_some_and(|operation| operation.kind == OperationKind::RestartPod)
}
