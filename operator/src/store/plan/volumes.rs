//! Growth of the volumes of a store: to the specified size, and automatically within the specified limits.
//!
//! All claims of a store request the same size, and only a move makes volumes smaller. The storage class must allow expansion. Each
//! step completes on every volume before the next one starts.

use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use k8s_openapi::jiff::{SignedDuration, Timestamp};

use super::verdict::{Finding, Outcome, Verdict, reason};
use crate::store::resources::quantity;

use super::{
    Action, AutoGrow, ClaimView, DiskView, GrowthStep, ManagementMode, Observed, Plan, PodView,
    Resize, moves,
};

/// The shortest time between two automatic growths. The cause of the growth may be over by then, and some clouds limit
/// how often a volume can change.
pub const GROWTH_COOLDOWN: SignedDuration = SignedDuration::from_mins(10);

/// How long automatic growths are remembered. Each remembered growth doubles the next step, because clouds allow few
/// changes of a volume per day: EBS allows four.
const GROWTHS_REMEMBERED: SignedDuration = SignedDuration::from_hours(24);

/// The maximum number of doublings.
const DOUBLINGS_MAX: usize = 4;

/// How long a file system may wait to grow before its pod is replaced. Most drivers resize it in use, within seconds.
pub const FILE_SYSTEM_RESIZE_TIMEOUT: SignedDuration = SignedDuration::from_mins(2);

/// If a file system is larger than its claim by more than 1/`FOREIGN_PART`, it is not the claim's own. Growing the
/// claim would not add free space.
const FOREIGN_PART: u128 = 20;

/// Automatic growth rounds sizes up to a multiple of this many bytes.
const GROWTH_UNIT_BYTES: u128 = 1 << 20;

/// Adds volume actions to a plan, and sets the finding about the volumes.
pub fn plan(observed: &Observed, plan: &mut Plan) {
    let (mut actions, finding, outcome) = next_step(observed);
    let is_deleted = |claim: &str| {
        let mut planned = plan.actions.iter();
        planned.any(|it| matches!(it, Action::DeleteClaim { claim: gone, .. } if gone == claim))
    };
    actions.retain(|it| !matches!(it, Action::GrowClaim { claim, .. } if is_deleted(claim)));
    let is_idle = actions.is_empty() && plan.operation.is_none();
    plan.actions.extend(actions);
    if plan.verdict.outcome == Outcome::Settled {
        if let Some(outcome) = outcome {
            plan.verdict = Verdict {
                outcome,
                reason: finding.reason,
                message: finding.message.clone(),
                quorum: plan.verdict.quorum,
            };
        } else if is_idle {
            plan.actions.extend(replace_small_claim_template(observed));
        }
    }
    plan.storage = finding;
}

/// The finding while the volumes are not checked.
pub fn unchecked() -> Finding {
    Finding {
        status: None,
        reason: "NotLookedAt",
        message: "The volumes were not checked.".to_owned(),
    }
}

/// Whether a pod must restart to grow its file system: the file system has waited too long, and the pod has not
/// restarted since.
pub fn waits_for_start(observed: &Observed, pod: &PodView) -> bool {
    let claim = observed.claim(pod.ordinal);
    let Some(Resize::WaitingForPod { since: Some(since) }) = claim.map(|claim| &claim.resize)
    else {
        return false;
    };
    let started = pod.created_at.is_none_or(|created_at| created_at >= *since);
    !pod.deleting && !started && observed.now.duration_since(*since) >= FILE_SYSTEM_RESIZE_TIMEOUT
}

/// The actions, the finding about the volumes, and the outcome for the store if it has no other problem.
fn next_step(observed: &Observed) -> (Vec<Action>, Finding, Option<Outcome>) {
    let wanted_bytes = observed.volume_bytes();
    // The API server refuses to resize a claim that is not bound.
    let claims = || observed.claims.iter().filter(|it| !it.deleting && it.pending.is_none());
    // Claims that no pod uses also get the new size, but their volumes grow only when a pod uses them.
    let used =
        || claims().filter(|claim| observed.pods.iter().any(|pod| pod.ordinal == claim.ordinal));
    // A claim that is about to be replaced grows only to stay usable until then.
    let has_grown = wanted_bytes > observed.desired.storage_bytes;
    let should_grow = |claim: &&ClaimView| has_grown || !moves::must_move(observed, claim);
    let small: Vec<&ClaimView> =
        claims().filter(should_grow).filter(|claim| claim.requested_bytes < wanted_bytes).collect();
    if let Some(claim) = small.iter().find(|claim| claim.expandable == Some(false)) {
        return (Vec::new(), expansion_forbidden(claim), Some(Outcome::Stalled));
    }
    let failed = used().find_map(|claim| match &claim.resize {
        Resize::Failed(message) => Some((claim, message)),
        _ => None,
    });
    if let Some((claim, message)) = failed {
        let message = format!(
            "The volume of claim {} cannot grow to the specified size and keeps its current size: \
             {message}. See the events of the claim.",
            claim.name
        );
        return (Vec::new(), not_ready(reason::RESIZE_FAILED, message), Some(Outcome::Stalled));
    }
    if !small.is_empty() {
        let size = target_size(observed, wanted_bytes);
        let grow = |claim: &&ClaimView| Action::GrowClaim {
            claim: claim.name.clone(),
            uid: claim.uid.clone(),
            size: size.clone(),
        };
        let finding = resizing(small.iter().copied(), &size);
        return (small.iter().map(grow).collect(), finding, Some(Outcome::Working));
    }
    let waiting = used().find(|claim| matches!(claim.resize, Resize::WaitingForPod { .. }));
    if let Some(claim) = waiting {
        let message = format!(
            "The volume of claim {} has grown. Its file system grows while in use, or when its \
             pod restarts.",
            claim.name
        );
        let finding = not_ready(reason::FILE_SYSTEM_RESIZE_PENDING, message);
        return (Vec::new(), finding, Some(Outcome::Working));
    }
    let mut growing = used().filter(|claim| is_growing(claim)).peekable();
    if growing.peek().is_some() {
        let finding = resizing(growing, &target_size(observed, wanted_bytes));
        return (Vec::new(), finding, Some(Outcome::Working));
    }
    let may_grow = observed.desired.mode == ManagementMode::Full && !moves::is_shrinking(observed);
    let auto_grow = observed.desired.auto_grow.filter(|_| may_grow);
    auto_grow.and_then(|auto_grow| grow_automatically(observed, auto_grow)).unwrap_or_else(|| {
        let class = &observed.desired.storage_class;
        let differs = |it: &&ClaimView| it.requested_bytes > wanted_bytes || (class.is_some() && it.class != *class);
        let message = match used().find(differs) {
            None => "All volumes have the specified size.".to_owned(),
            Some(claim) => format!(
                "All volumes are large enough. Claim {} is larger or has another class than specified; \
                 only a change of spec.storage begins a move.",
                claim.name
            ),
        };
        let finding = Finding { status: Some(true), reason: reason::VOLUMES_AS_WANTED, message };
        (Vec::new(), finding, None)
    })
}

/// The next step of automatic growth, if a volume is too full.
fn grow_automatically(
    observed: &Observed,
    auto_grow: AutoGrow,
) -> Option<(Vec<Action>, Finding, Option<Outcome>)> {
    let threshold = auto_grow.threshold_percent;
    let (pod, claim) = observed.pods.iter().find_map(|pod| {
        let disk = pod.node.as_ref()?.disk?;
        let claim = observed.claim(pod.ordinal).filter(|claim| !claim.deleting)?;
        (has_own_file_system(claim, disk) && is_fuller_than(disk, threshold))
            .then_some((pod, claim))
    })?;
    let before = observed.volume_bytes().max(claim.requested_bytes);
    if before >= auto_grow.size_bytes_max {
        let message = format!(
            "The volume of {} is more than {threshold} % full, and the volumes have reached the \
             limit of automatic growth, spec.storage.autoGrow.maxSize. Raise this limit, or \
             truncate or delete streams.",
            pod.name
        );
        return Some((Vec::new(), not_ready(reason::GROWTH_LIMIT_REACHED, message), None));
    }
    if claim.expandable == Some(false) {
        return Some((Vec::new(), expansion_forbidden(claim), Some(Outcome::Stalled)));
    }
    if let Some(from) = earliest_next_growth(observed).filter(|from| *from > observed.now) {
        let message = format!(
            "The volume of {} is more than {threshold} % full again soon after the volumes grew. \
             They grow again at {from}.",
            pod.name
        );
        return Some((Vec::new(), not_ready(reason::GROWTH_DELAYED, message), None));
    }
    let step = match auto_grow.step {
        GrowthStep::Percent(percent) => before.saturating_mul(u128::from(percent)).div_ceil(100),
        GrowthStep::Bytes(bytes) => bytes,
    };
    let doublings = recent_growths(observed).len().min(DOUBLINGS_MAX);
    let grown =
        before.saturating_add(step.saturating_mul(1 << doublings)).div_ceil(GROWTH_UNIT_BYTES)
            * GROWTH_UNIT_BYTES;
    let size = quantity(grown.min(auto_grow.size_bytes_max));
    let message = format!(
        "The volume of {} is more than {threshold} % full: all volumes grow to {}.",
        pod.name, size.0
    );
    let finding = not_ready(reason::VOLUMES_RESIZING, message);
    let record = Action::RecordGrowth { pod: pod.name.clone(), size };
    Some((vec![record], finding, Some(Outcome::Working)))
}

/// Replaces the `StatefulSet` if its claim template is smaller than the target size, so that new volumes get that size.
/// This happens after every claim requests it.
fn replace_small_claim_template(observed: &Observed) -> Option<Action> {
    let set = observed.set.as_ref().filter(|set| !set.deleting)?;
    let wanted_bytes = observed.volume_bytes();
    let small = set.claim_bytes > 0 && set.claim_bytes < wanted_bytes;
    small.then(|| Action::ReplaceSet { name: observed.desired.name.clone(), uid: set.uid.clone() })
}

/// The remembered automatic growths, oldest first.
pub fn recent_growths(observed: &Observed) -> Vec<Time> {
    let growths = observed.status.storage.iter().flat_map(|storage| &storage.recent_growths);
    let recent = |it: &&Time| observed.now.duration_since(it.0) < GROWTHS_REMEMBERED;
    growths.filter(recent).cloned().collect()
}

/// The earliest time of the next automatic growth.
fn earliest_next_growth(observed: &Observed) -> Option<Timestamp> {
    let grown_at = observed.status.storage.as_ref()?.grown_at.as_ref()?;
    grown_at.0.checked_add(GROWTH_COOLDOWN).ok()
}

fn is_growing(claim: &ClaimView) -> bool {
    let bound = claim.capacity_bytes > 0;
    bound && (claim.resize == Resize::UnderWay || claim.capacity_bytes < claim.requested_bytes)
}

/// Whether a file system belongs to the claim's volume alone, so that it grows with the volume.
fn has_own_file_system(claim: &ClaimView, disk: DiskView) -> bool {
    let bytes_max = claim.capacity_bytes + claim.capacity_bytes / FOREIGN_PART;
    u128::from(disk.total_bytes) <= bytes_max
}

fn is_fuller_than(disk: DiskView, percent: u8) -> bool {
    let used = disk.total_bytes.saturating_sub(disk.available_bytes);
    u128::from(used) * 100 > u128::from(disk.total_bytes) * u128::from(percent)
}

/// The target size, as written in the specification or in the status.
pub(super) fn target_size(observed: &Observed, wanted_bytes: u128) -> Quantity {
    let grown = observed.status.storage.as_ref().and_then(|storage| storage.grown_to.clone());
    match grown {
        Some(grown) if wanted_bytes > observed.desired.storage_bytes => grown,
        _ => observed.desired.storage_size.clone(),
    }
}

fn resizing<'a>(claims: impl Iterator<Item = &'a ClaimView>, size: &Quantity) -> Finding {
    let names: Vec<&str> = claims.map(|claim| claim.name.as_str()).collect();
    let message = format!("Volumes are growing to {}: {}.", size.0, names.join(", "));
    not_ready(reason::VOLUMES_RESIZING, message)
}

fn expansion_forbidden(claim: &ClaimView) -> Finding {
    let message = format!(
        "The volume of claim {} must grow, but its storage class does not allow expansion, so \
         nothing is changed. Set allowVolumeExpansion in the class if its driver supports it, or \
         name another class in spec.storage.storageClassName.",
        claim.name
    );
    not_ready(reason::EXPANSION_FORBIDDEN, message)
}

fn not_ready(reason: &'static str, message: String) -> Finding {
    Finding { status: Some(false), reason, message }
}
