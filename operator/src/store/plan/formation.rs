//! Formation: a store is created exactly once.
//!
//! The steps are: record the intent, `Initialise`, `Restore` or `PromoteStandby`, latch the cluster id (record it in
//! the status for good), `Activate`. Clients can write only after the last step. So data that is lost before the latch
//! is either empty or also in a backup. After the latch this module is not used.

use k8s_openapi::jiff::SignedDuration;
use reckon_crds::{InitialisationIntent, RestoreFrom};

use super::verdict::{Outcome, Verdict, reason};
use super::{
    Action, Ended, JobKind, NodeView, Observed, Plan, PodView, Shape, backup, quorum, restart,
    standby, version,
};

/// How long a node may take to report its identity after a restore.
const RESTORED_TIMEOUT: SignedDuration = SignedDuration::from_secs(30);

/// A store grows from one voter to this many in one step.
const REPLICATED_VOTERS_MIN: i32 = 3;

/// Plans for a store that has no cluster id yet.
pub fn plan(observed: &Observed) -> Plan {
    if let Some(verdict) = standby::used_claims_verdict(observed) {
        return Plan::idle(verdict);
    }
    let of_standby = standby::plan(observed);
    // The pods of a standby are not ready, so a budget would block every drain.
    let voters = if of_standby.is_some() { 0 } else { observed.desired.replicas };
    let (actions, verdict) = of_standby.unwrap_or_else(|| {
        let (step, verdict) = next_step(observed);
        let mut actions = Vec::from_iter(step);
        // After `spec.image` is corrected, Kubernetes does not replace pods that failed to start with the old image.
        if verdict.outcome == Outcome::Working {
            actions.extend(restart::replace_broken_pods(observed));
        }
        (actions, verdict)
    });
    let replicas = replicas(observed);
    let available_min = super::membership::available_min(voters, 0);
    Plan { shape: Some(Shape { replicas, available_min }), actions, ..Plan::idle(verdict) }
}

/// The number of pods: enough for the specification, for the pod whose initialisation has started, and for every volume
/// of an earlier store of this name. The contents of these volumes must be known before a decision.
fn replicas(observed: &Observed) -> i32 {
    let adopted =
        observed.claims.iter().filter(|claim| is_from_earlier_store(observed, claim.ordinal));
    let intended = observed.status.initialisation.as_ref();
    let intended = intended.and_then(|intent| observed.ordinal(&intent.pod));
    let needed = adopted.map(|claim| claim.ordinal).chain(intended).map(|ordinal| ordinal + 1);
    needed.fold(observed.desired.replicas, i32::max)
}

/// Whether the claim of this ordinal may have the data of an earlier store of this name.
fn is_from_earlier_store(observed: &Observed, ordinal: i32) -> bool {
    observed.claim(ordinal).is_some_and(|claim| {
        claim.made_for.as_deref() != Some(observed.desired.uid.as_str()) || expects_data(observed)
    })
}

/// The next step of the formation, and the state to report.
fn next_step(observed: &Observed) -> (Option<Action>, Verdict) {
    let ids = observed.cluster_ids();
    if ids.len() > 1 {
        return (None, several_stores_verdict(&ids));
    }
    match (&observed.status.initialisation, ids.first()) {
        (Some(intent), Some(id)) if intent.cluster_id == *id => latch_cluster_id(id),
        (Some(intent), Some(id)) => {
            (None, several_stores_verdict(&[id, intent.cluster_id.as_str()]))
        }
        (Some(intent), None) => initialise_recorded_volume(observed, intent),
        (None, Some(id)) => adopt_volumes(observed, id),
        (None, None) => choose_first_volume(observed),
    }
}

/// Initialises the recorded volume, or chooses again if that volume was replaced.
fn initialise_recorded_volume(
    observed: &Observed,
    intent: &InitialisationIntent,
) -> (Option<Action>, Verdict) {
    let pod = observed.pod(&intent.pod);
    let claim = pod.and_then(|pod| observed.claim(pod.ordinal));
    let node = pod.and_then(|pod| pod.node.as_ref());
    match (claim, node) {
        (Some(claim), _) if claim.uid != intent.volume_claim_uid => choose_first_volume(observed),
        (Some(_), Some(node)) if node.volume_id != intent.volume_id => {
            choose_first_volume(observed)
        }
        (Some(_), Some(node)) => match (&intent.restore_from, &observed.desired.restore_from) {
            (Some(from), _) => restore(observed, intent, from),
            // A store with `restoreFrom` must never start empty, even if the recorded intent says so.
            (None, Some(_)) => choose_first_volume(observed),
            (None, None) => (
                Some(Action::Initialise {
                    pod: intent.pod.clone(),
                    cluster_id: intent.cluster_id.clone(),
                    volume_id: node.volume_id.clone(),
                }),
                first_member_verdict(intent),
            ),
        },
        _ => (
            None,
            waiting_verdict(&format!(
                "Waiting for pod {} to answer: it will be the first member.",
                intent.pod
            )),
        ),
    }
}

/// Restores the backup to the recorded volume, and waits for the result. The request can be repeated, for example after
/// a restart of the operator. When the node reports its identity, the restore is complete.
fn restore(
    observed: &Observed,
    intent: &InitialisationIntent,
    from: &RestoreFrom,
) -> (Option<Action>, Verdict) {
    let begin = || Action::Restore {
        pod: intent.pod.clone(),
        cluster_id: intent.cluster_id.clone(),
        volume_id: intent.volume_id.clone(),
        from: Box::new(from.clone()),
    };
    let Some(job) = &observed.job else {
        return (Some(begin()), first_member_verdict(intent));
    };
    let is_for_intent = job.kind == JobKind::Restore
        && job.pod == intent.pod
        && job.volume_id.as_ref() == Some(&intent.volume_id);
    if !is_for_intent {
        return (Some(Action::ForgetJob), first_member_verdict(intent));
    }
    let Some(Ended { at, outcome }) = &job.ended else {
        let mut verdict = first_member_verdict(intent);
        if !job.progress.is_empty() {
            verdict.message = format!("{} ({})", verdict.message, job.progress);
        }
        return (None, verdict);
    };
    let (wait, verdict) = match outcome {
        Ok(_) => (RESTORED_TIMEOUT, first_member_verdict(intent)),
        Err(failure) => {
            let mut message = format!("The backup was not restored: {}", failure.message);
            let node = observed.pod(&intent.pod).and_then(|pod| pod.node.as_ref());
            if let Some(warning) =
                node.and_then(|node| version::feature_level_warning(&node.version))
            {
                message = format!("{message}. {warning}");
            }
            let verdict = if failure.retryable {
                Verdict::working(reason::RESTORING, message)
            } else {
                Verdict::stalled(reason::RESTORE_FAILED, message)
            };
            (backup::backoff(job.attempts), verdict)
        }
    };
    // A person may have corrected the credentials. The new pod has the same volume.
    let outdated = observed.pod(&intent.pod).filter(|pod| restart::is_outdated(observed, pod));
    if let Some(pod) = outdated.filter(|_| outcome.is_err()) {
        return (Some(Action::RestartPod { pod: pod.name.clone(), uid: pod.uid.clone() }), verdict);
    }
    let again = observed.now.duration_since(*at) >= wait;
    (again.then(begin), verdict)
}

/// With too few placed pods, a new store would acknowledge events on one volume for an unlimited time. A restore does not
/// wait, because it may follow the loss of a zone.
fn unplaced_pods_verdict(observed: &Observed) -> Option<Verdict> {
    let is_pending =
        |pod: &PodView| observed.claim(pod.ordinal).is_some_and(|claim| claim.pending.is_some());
    let is_unschedulable = |pod: &PodView| pod.machine.is_none() && pod.start_problem.is_some();
    let placed =
        observed.pods.iter().filter(|pod| !is_unschedulable(pod) && !is_pending(pod)).count();
    let needed = usize::try_from(observed.desired.replicas.min(REPLICATED_VOTERS_MIN)).ok()?;
    if placed >= needed || observed.desired.restore_from.is_some() {
        return None;
    }
    // The module `provisioning` explains the pods with pending claims.
    let others: Vec<_> =
        observed.pods.iter().filter(|pod| !is_pending(pod)).map(|pod| pod.name.as_str()).collect();
    let problems = restart::start_problems(observed, &others);
    let message = format!(
        "A new store needs {needed} pods with a machine and a volume, but has {placed}. {problems}"
    );
    Some(waiting_verdict(message.trim_end()))
}

/// Chooses the volume of the first member, and records the choice.
fn choose_first_volume(observed: &Observed) -> (Option<Action>, Verdict) {
    if let Some(verdict) = earlier_store_verdict(observed) {
        return (None, verdict);
    }
    let candidate = observed.pods.iter().find_map(|pod| intent_for(observed, pod));
    match candidate {
        Some(_) if expects_data(observed) => (None, lost_volumes_verdict()),
        Some(_) if let Some(verdict) = unplaced_pods_verdict(observed) => (None, verdict),
        Some(intent) => {
            let verdict = first_member_verdict(&intent);
            (Some(Action::RecordIntent(intent)), verdict)
        }
        None => (None, waiting_verdict("Waiting for the first node to answer.")),
    }
}

/// The verdict while the contents of the volumes of an earlier store are unknown.
pub(super) fn earlier_store_verdict(observed: &Observed) -> Option<Verdict> {
    let unanswered =
        Some(unanswered_pods_of_earlier_store(observed)).filter(|it| !it.is_empty())?;
    let message = format!(
        "Volumes of an earlier store of this name exist. Waiting for pods to report their \
         contents: {}.",
        unanswered.join(", ")
    );
    let message = match version::feature_level_warning_of_image(observed) {
        Some(warning) => format!("{message} {warning}"),
        None => message,
    };
    Some(Verdict::working(reason::ADOPTING, message))
}

/// The intent that makes a pod the first member; `None` if it cannot be that.
pub(super) fn intent_for(observed: &Observed, pod: &PodView) -> Option<InitialisationIntent> {
    let node = pod.node.as_ref().filter(|node| node.node_id == 0 && !pod.deleting)?;
    let claim = observed.claim(pod.ordinal).filter(|claim| !claim.deleting)?;
    Some(InitialisationIntent {
        pod: pod.name.clone(),
        pod_uid: pod.uid.clone(),
        volume_claim_uid: claim.uid.clone(),
        volume_id: node.volume_id.clone(),
        cluster_id: observed.desired.uid.clone(),
        restore_from: observed.desired.restore_from.clone(),
    })
}

/// Whether empty volumes mean a loss, as after a restore of only the Kubernetes objects. `restoreFrom` repairs it only in
/// a new resource: in an old one it names the state from which the lost store began.
pub(super) fn expects_data(observed: &Observed) -> bool {
    let has_used_claim = observed.claims.iter().any(|claim| claim.had_store && !claim.deleting);
    observed.desired.had_store || (has_used_claim && observed.desired.restore_from.is_none())
}

pub(super) fn lost_volumes_verdict() -> Verdict {
    let message = "All volumes are empty, but the store existed before. Restore its volumes. Or delete \
                   this EventStore and its claims, and create a new one from your manifest: with \
                   spec.restoreFrom to use a backup.";
    Verdict::stalled(reason::VOLUMES_LOST, message).with_quorum(false)
}

/// Adopts the volumes of an earlier store when all of them, or a majority of its voters, report the same cluster id.
fn adopt_volumes(observed: &Observed, id: &str) -> (Option<Action>, Verdict) {
    let agreeing: Vec<&NodeView> = observed
        .pods
        .iter()
        .filter_map(|pod| pod.node.as_ref())
        .filter(|node| node.cluster_id == id)
        .collect();
    let voters = agreeing.iter().map(|node| node.voters.len()).max().unwrap_or(0);
    let majority = voters > 0 && agreeing.len() >= quorum(voters);
    let unanswered = unanswered_pods_of_earlier_store(observed);
    if unanswered.is_empty() || majority {
        return latch_cluster_id(id);
    }
    let message =
        format!("Adopting the volumes of store {id}. Waiting for pods: {}.", unanswered.join(", "));
    (None, Verdict::working(reason::ADOPTING, message))
}

/// Pods on volumes of an earlier store that have not answered yet.
fn unanswered_pods_of_earlier_store(observed: &Observed) -> Vec<String> {
    let claims =
        observed.claims.iter().filter(|claim| is_from_earlier_store(observed, claim.ordinal));
    claims
        .filter(|claim| {
            let pod: Option<&PodView> =
                observed.pods.iter().find(|pod| pod.ordinal == claim.ordinal);
            pod.is_none_or(|pod| pod.node.is_none())
        })
        .map(|claim| format!("{}-{}", observed.desired.name, claim.ordinal))
        .collect()
}

fn latch_cluster_id(id: &str) -> (Option<Action>, Verdict) {
    let message = "The first member exists. The identity of the store is being recorded.";
    (
        Some(Action::Latch { cluster_id: id.to_owned() }),
        Verdict::working(reason::INITIALISING, message),
    )
}

fn first_member_verdict(intent: &InitialisationIntent) -> Verdict {
    let InitialisationIntent { pod, restore_from, .. } = intent;
    match restore_from {
        None => {
            let message = format!("Pod {pod} is being initialised as the first member.");
            Verdict::working(reason::INITIALISING, message)
        }
        Some(from) => {
            let message = format!("Pod {pod} is restoring a backup from {}.", from.url);
            Verdict::working(reason::RESTORING, message)
        }
    }
}

fn waiting_verdict(message: &str) -> Verdict {
    Verdict::working(reason::WAITING_FOR_PODS, message)
}

/// The verdict if volumes of different stores are mounted. The operator changes nothing until this is resolved.
pub(super) fn several_stores_verdict(ids: &[&str]) -> Verdict {
    Verdict::stalled(
        reason::SEVERAL_STORES,
        format!(
            "The volumes belong to different stores ({}). Delete the claims of the stores that \
             you do not need.",
            ids.join(", ")
        ),
    )
}
