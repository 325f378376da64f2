//! A standby before its store exists, and the store that one has replaced. Each pod follows the backups by itself, and
//! decides when its promotion is complete. The operator only chooses the one pod that is promoted.

use std::cmp::Reverse;

use k8s_openapi::jiff::SignedDuration;
use reckon_api::v1;
use reckon_crds::{RestoreFrom, StandbySpec, StandbyStatus, condition};

use super::continuous_backup::UPDATE_INTERVAL;
use super::verdict::{Outcome, Verdict, reason};
use super::{Action, Ended, Observed, PodView, event_time, formation, restart, whole_seconds};

/// The lag at which a standby is not ready. The alert of the chart has the same number, as for the next limit.
const LAG_MS_MAX: u64 = 60_000;

/// The time without a sign of life at which the source counts as silent. An idle one gives a sign each minute.
const SILENCE_MAX: SignedDuration =
    SignedDuration::from_millis(v1::StandbyStatus::SOURCE_SILENCE_MS_MAX.cast_signed());

/// The time after which an absent pod stalls the standby. It has no metrics, so no other alert would fire.
const ABSENCE_MAX: SignedDuration = SignedDuration::from_mins(10);

/// The pause before a pod is asked again to follow. The source may not have its first backup yet.
const FOLLOW_RETRY_DELAY: SignedDuration = SignedDuration::from_secs(10);

/// The actions and the verdict of a standby; `None` if the store is none, or if a volume belongs to a store.
pub(super) fn plan(observed: &Observed) -> Option<(Vec<Action>, Verdict)> {
    let (wanted, from) =
        observed.desired.standby.as_ref().zip(observed.desired.restore_from.as_ref())?;
    if !observed.cluster_ids().is_empty() {
        return None;
    }
    let lost = || formation::expects_data(observed).then(formation::lost_volumes_verdict);
    // No pod begins to follow before all earlier volumes are known to be without a store.
    let has_begun = observed.pods.iter().any(|pod| report(observed, pod).is_some());
    let earlier = formation::earlier_store_verdict(observed).filter(|_| !has_begun);
    if let Some(verdict) = earlier.or_else(lost) {
        return Some((replace_broken_pods(observed).collect(), verdict));
    }
    let (following, problem) = begin_following(observed, from);
    let (action, verdict) = match promote(observed, wanted).filter(|_| wanted.promote) {
        Some(step) => step,
        None => match (next_restart(observed), problem) {
            (Some(step), _) => step,
            (None, problem) => (None, problem.unwrap_or_else(|| judge(observed))),
        },
    };
    let actions = action.into_iter().chain(following).chain(replace_broken_pods(observed));
    Some((actions.collect(), verdict))
}

/// Refuses a new standby on the claims of a store. It must get no pods: their nodes would serve that store by themselves.
/// With `promote`, the resource may be that of a promoted standby, created again on its own claims.
pub(super) fn used_claims_verdict(observed: &Observed) -> Option<Verdict> {
    let is_new = !observed.desired.had_store && !observed.desired.standby.as_ref()?.promote;
    let used = observed.claims.iter().filter(|claim| is_new && claim.had_store);
    let names: Vec<&str> = used.map(|claim| claim.name.as_str()).collect();
    let message = format!(
        "A standby needs empty volumes, but these claims belong to an earlier store of this name: {}. Give the \
         standby another name, or delete them if you no longer need their events.",
        names.join(", ")
    );
    (!names.is_empty()).then(|| Verdict::stalled(reason::VOLUMES_NOT_EMPTY, message))
}

/// No pod of a standby is ready, so only Kubernetes can tell a broken pod from one that has missed a request.
fn replace_broken_pods(observed: &Observed) -> impl Iterator<Item = Action> {
    restart::replace_broken_pods(observed).into_iter().filter(|action| {
        let Action::RestartPod { pod, .. } = action else { return true };
        observed.pod(pod).is_some_and(|pod| pod.start_problem.is_some())
    })
}

/// The status of a standby. Without an answer, the last one stays.
pub fn status(observed: &Observed) -> Option<StandbyStatus> {
    if !observed.is_standby() {
        return None;
    }
    let before = observed.status.standby.clone();
    let Some(report) = founder(observed).and_then(|pod| report(observed, pod)) else {
        return before;
    };
    let next = StandbyStatus {
        position: report.position,
        last_event: event_time(report.last_event_us),
        lag_seconds: report.lag_ms / 1_000,
        source_seen_at: event_time(report.source_seen_us),
        loss_nonce: loss_nonce(report).map(str::to_owned),
        seen_at: whole_seconds(observed.now),
    };
    // The status must not contradict `Ready`.
    let lags = |status: &StandbyStatus| status.lag_seconds >= LAG_MS_MAX / 1_000;
    let stays = |before: &StandbyStatus| {
        before.loss_nonce == next.loss_nonce
            && lags(before) == lags(&next)
            && observed.now.duration_since(before.seen_at.0) < UPDATE_INTERVAL
    };
    before.filter(stays).or(Some(next))
}

/// Replaces the verdict of a closed store. Its members are still managed, because a take-over can open it again.
pub(super) fn report_replaced(observed: &Observed, verdict: &mut Verdict) {
    let replaced = observed.leader().and_then(|pod| pod.node.as_ref()).filter(|it| it.replaced);
    if let Some(node) = replaced
        && verdict.outcome != Outcome::Stalled
    {
        let successor = node
            .successor
            .as_ref()
            .map_or("A standby".to_owned(), |id| format!("The standby with the cluster id {id}"));
        let message = format!(
            "{successor} has replaced this store, so it is closed and refuses clients. To use this place \
             again, delete this EventStore and its claims, and create a standby of the new store."
        );
        *verdict =
            Verdict { quorum: verdict.quorum, ..Verdict::stalled(reason::REPLACED, message) };
    }
}

/// The report of a pod that follows for this resource.
fn report<'a>(observed: &Observed, pod: &'a PodView) -> Option<&'a v1::StandbyStatus> {
    pod.node.as_ref()?.standby.as_ref().filter(|report| report.cluster_id == observed.desired.uid)
}

fn loss_nonce(report: &v1::StandbyStatus) -> Option<&str> {
    Some(report.promotion.as_ref()?.loss_nonce.as_str()).filter(|nonce| !nonce.is_empty())
}

/// Makes the next empty node follow. The verdict is present while there is one.
fn begin_following(observed: &Observed, from: &RestoreFrom) -> (Option<Action>, Option<Verdict>) {
    let mut empty = observed.pods.iter().filter(|pod| report(observed, pod).is_none());
    let Some(next) = empty.find_map(|pod| formation::intent_for(observed, pod)) else {
        return (observed.job.is_some().then_some(Action::ForgetJob), None);
    };
    let verdict = Verdict::working(
        reason::RESTORING,
        format!("Pod {} begins to follow {}.", next.pod, from.url),
    );
    let (is_due, verdict) = match &observed.job {
        Some(job) if job.volume_id.as_ref() != Some(&next.volume_id) => {
            return (Some(Action::ForgetJob), Some(verdict));
        }
        None => (true, verdict),
        Some(job) => match &job.ended {
            None => (false, verdict),
            Some(Ended { at, outcome }) => {
                let failed = outcome.as_ref().err().map(|failure| {
                    let message =
                        format!("Pod {} cannot follow the backups: {}", next.pod, failure.message);
                    let outcome =
                        if failure.retryable { Outcome::Working } else { Outcome::Stalled };
                    Verdict { outcome, ..Verdict::working(reason::STANDBY_FAILS, message) }
                });
                (observed.now.duration_since(*at) >= FOLLOW_RETRY_DELAY, failed.unwrap_or(verdict))
            }
        },
    };
    let follow = Action::Follow {
        pod: next.pod,
        cluster_id: next.cluster_id,
        volume_id: next.volume_id,
        from: Box::new(from.clone()),
    };
    (is_due.then_some(follow), Some(verdict))
}

/// The recorded pod, unless its volume is gone. Otherwise the pod that is best suited.
fn founder(observed: &Observed) -> Option<&PodView> {
    if let Some(pod) = recorded_founder(observed) {
        return observed.pod(pod);
    }
    let able = observed.pods.iter().filter(|pod| formation::intent_for(observed, pod).is_some());
    let reports = able
        .filter_map(|pod| Some((pod, report(observed, pod).filter(|it| !it.point_id.is_empty())?)));
    // A pod without an error catches up before it closes the source. But one that has just started has no error yet.
    let is_current = |it: &v1::StandbyStatus| it.error.is_empty() && it.lag_ms <= LAG_MS_MAX;
    reports
        .max_by_key(|(pod, it)| {
            (is_current(it), it.position, it.error.is_empty(), Reverse(pod.ordinal))
        })
        .map(|(pod, _)| pod)
}

/// A pod that does not answer stays the founder: it may have founded the store.
fn recorded_founder(observed: &Observed) -> Option<&str> {
    let intent = observed.status.initialisation.as_ref()?;
    let claim = observed.claim(observed.ordinal(&intent.pod)?)?;
    let node = observed.pod(&intent.pod).and_then(|pod| pod.node.as_ref());
    let has_volume = claim.uid == intent.volume_claim_uid
        && node.is_none_or(|node| node.volume_id == intent.volume_id);
    has_volume.then_some(&intent.pod)
}

/// `None`: no pod has a point yet.
fn promote(observed: &Observed, wanted: &StandbySpec) -> Option<(Option<Action>, Verdict)> {
    let working = |message: String| Verdict::working(reason::PROMOTING, message);
    let Some(name) = recorded_founder(observed) else {
        let intent = formation::intent_for(observed, founder(observed)?)?;
        let verdict = working(format!("Pod {} will be the first member.", intent.pod));
        return Some((Some(Action::RecordIntent(intent)), verdict));
    };
    let answer = observed.pod(name).and_then(|pod| pod.node.as_ref().zip(report(observed, pod)));
    let Some((node, report)) = answer else {
        let message = format!(
            "Waiting for pod {name} to answer: it will be the first member. If it is lost for good, delete its claim and \
             the pod."
        );
        return Some((None, working(message)));
    };
    let approve_loss = wanted.approve_loss.clone().unwrap_or_default();
    let is_known = report
        .promotion
        .as_ref()
        .is_some_and(|it| approve_loss.is_empty() || it.approved_nonce == approve_loss);
    let is_announced = report.promotion.as_ref().is_some_and(|it| it.is_announced);
    // New credentials or keys may be the cure.
    let is_stuck = !is_announced && !report.error.is_empty() && approve_loss.is_empty();
    let due = observed.pod(name).filter(|pod| is_stuck && restart::is_due(observed, pod));
    if let Some(step) = due.and_then(|pod| restart_step(observed, pod)) {
        return Some(step);
    }
    let error =
        if report.error.is_empty() { String::new() } else { format!(" {name}: {}.", report.error) };
    let verdict = match loss_nonce(report).filter(|nonce| *nonce != approve_loss) {
        None if is_announced => {
            working(format!("Pod {name} waits for the source to close.{error}"))
        }
        None => {
            working(format!("Pod {name} closes the source once it has the newest point.{error}"))
        }
        Some(nonce) => {
            let why = if is_announced {
                "has not sent its last increment (if it runs, it serves until it can upload, and its status shows why)"
            } else {
                "is not told to close, and may still serve"
            };
            let last = event_time(report.last_event_us)
                .map_or_default(|time| format!(", which follow {}", time.0));
            let message = format!(
                "The source {why}.{error} To give up its events from position {} on{last}, set spec.standby.approveLoss to {nonce}.",
                report.position
            );
            Verdict::stalled(reason::LOSS_NOT_APPROVED, message)
        }
    };
    let request = Action::PromoteStandby {
        pod: name.to_owned(),
        volume_id: node.volume_id.clone(),
        approve_loss,
    };
    Some(((!is_known).then_some(request), verdict))
}

/// Replaces one outdated pod while all answer and the replaced ones follow, so that one can always be promoted.
fn next_restart(observed: &Observed) -> Option<(Option<Action>, Verdict)> {
    let (due, replaced): (Vec<_>, Vec<_>) =
        observed.pods.iter().partition(|pod| restart::is_due(observed, pod));
    let follows = |pod: &&PodView| {
        report(observed, pod).is_some_and(|it| it.error.is_empty() && !it.point_id.is_empty())
    };
    // A pod that does not follow protects nothing, and the change may be its cure.
    let failing = due.iter().rfind(|pod| !follows(pod));
    let next = failing.or(due.last().filter(|_| replaced.iter().all(follows)))?;
    match restart::obstacle_verdict(next).filter(|_| follows(next)) {
        Some(verdict) => Some((None, verdict)),
        None => restart_step(observed, next),
    }
}

fn restart_step(observed: &Observed, pod: &PodView) -> Option<(Option<Action>, Verdict)> {
    let restart = Action::RestartPod { pod: pod.name.clone(), uid: pod.uid.clone() };
    let verdict =
        Verdict::working(reason::ROLLING_UPDATE, format!("Pod {} is being replaced.", pod.name));
    absent_pods(observed).is_empty().then_some((Some(restart), verdict))
}

fn absent_pods(observed: &Observed) -> Vec<String> {
    let names = (0..observed.desired.replicas)
        .map(|ordinal| format!("{}-{ordinal}", observed.desired.name));
    names
        .filter(|name| observed.pod(name).is_none_or(|pod| pod.deleting || pod.node.is_none()))
        .collect()
}

/// The verdict of a standby whose nodes all follow.
fn judge(observed: &Observed) -> Verdict {
    let reports =
        || observed.pods.iter().filter_map(|pod| Some((&pod.name, report(observed, pod)?)));
    if let Some((pod, report)) = reports().find(|(_, it)| !it.error.is_empty()) {
        return Verdict::working(reason::STANDBY_FAILS, format!("Pod {pod}: {}.", report.error));
    }
    let absent = absent_pods(observed);
    if !absent.is_empty() {
        let problems = restart::start_problems(
            observed,
            &absent.iter().map(String::as_str).collect::<Vec<_>>(),
        );
        let message = format!("Waiting for pods: {}. {problems}", absent.join(", "));
        let is_old = |time| observed.now.duration_since(time) > ABSENCE_MAX;
        // The standby may have been unready for another reason until a pod was replaced, or missed a request.
        let is_overdue = observed.status.conditions.iter().any(|it| {
            it.type_ == condition::READY
                && it.reason == reason::WAITING_FOR_PODS
                && is_old(it.last_transition_time.0)
        }) && absent
            .iter()
            .any(|name| observed.pod(name).and_then(|it| it.created_at).is_none_or(is_old));
        let outcome = if is_overdue { Outcome::Stalled } else { Outcome::Working };
        return Verdict {
            outcome,
            ..Verdict::working(reason::WAITING_FOR_PODS, message.trim_end())
        };
    }
    if let Some((pod, report)) = reports().find(|(_, it)| it.point_id.is_empty()) {
        let percent =
            report.bytes_done.saturating_mul(100).checked_div(report.bytes_total).unwrap_or(0);
        return Verdict::working(
            reason::RESTORING,
            format!("Pod {pod} has fetched {percent} % of the first backup."),
        );
    }
    if let Some((pod, _)) = reports().find(|(_, it)| it.lag_ms > LAG_MS_MAX) {
        let message = format!(
            "Pod {pod} has not had the newest point for more than {} s.",
            LAG_MS_MAX / 1_000
        );
        return Verdict::working(reason::STANDBY_LAGS, message);
    }
    let seen_at =
        reports().filter_map(|(_, it)| event_time(it.source_seen_us)).map(|time| time.0).max();
    if let Some(seen_at) = seen_at.filter(|at| observed.now.duration_since(*at) > SILENCE_MAX) {
        let message = format!(
            "The source has not written to the location since {seen_at}. It is down, does not reach the location, or has \
             no continuous backup."
        );
        return Verdict::working(reason::SOURCE_SILENT, message);
    }
    let source = reports().next().map_or("", |(_, it)| &it.from_cluster_id);
    Verdict::as_wanted(
        reason::STANDBY,
        format!(
            "The pods follow the store {source}, and serve no clients until spec.standby.promote is set."
        ),
    )
}
