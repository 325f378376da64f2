//! Reports claims that get no volume, and why. This module plans no action: a claim can be bound to a volume that an
//! administrator has created, whatever its storage class is.

use k8s_openapi::jiff::{SignedDuration, Timestamp};

use super::verdict::{Finding, Verdict, reason};
use super::{Observed, Plan, PodView};

/// How long a claim without an existing class may be pending. Kubernetes matches claims with existing volumes every 15
/// seconds, and a class may be applied together with the store.
const BINDING_TIMEOUT: SignedDuration = SignedDuration::from_secs(30);

/// How long any other claim may be pending. The cluster may first have to start a machine for its pod.
const PROVISIONING_TIMEOUT: SignedDuration = SignedDuration::from_mins(5);

/// The reasons of `Ready` that a pending claim explains. Others, such as a lost quorum, take precedence.
const EXPLAINED_REASONS: [&str; 5] = [
    reason::MOVING_VOLUMES,
    reason::WAITING_FOR_PODS,
    reason::ADOPTING,
    reason::MEMBERS_UNREADY,
    reason::DEADLINE_EXCEEDED,
];

/// A claim that has no volume yet.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PendingClaim {
    pub created_at: Option<Timestamp>,
    pub class: ClaimClass,
}

/// The storage class of a pending claim.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ClaimClass {
    /// The claim has none. Kubernetes would have set the default class if there were one.
    Unset,
    /// The claim asks for an existing volume, by its name or by an empty class.
    Static,
    /// The class of this name does not exist.
    Missing(String),
    /// The class of this name was not read.
    Unread(String),
    Found {
        name: String,
        provisioner: String,
    },
}

/// Reports a pending claim that a pod needs. After a timeout the store is stalled.
pub fn report(observed: &Observed, plan: &mut Plan) {
    let pods = observed.pods.iter().filter(|pod| !pod.deleting);
    let findings = pods.filter_map(|pod| assess(observed, pod));
    let is_in_time = |finding: &Finding| finding.reason == reason::VOLUMES_PENDING;
    let Some(finding) = findings.min_by_key(is_in_time) else { return };
    let verdict = &mut plan.verdict;
    if !is_in_time(&finding) {
        if EXPLAINED_REASONS.contains(&verdict.reason) {
            let stalled = Verdict::stalled(finding.reason, &finding.message);
            *verdict = Verdict { quorum: verdict.quorum, ..stalled };
        }
        plan.storage = finding;
        return;
    }
    if [reason::WAITING_FOR_PODS, reason::MOVING_VOLUMES].contains(&verdict.reason) {
        verdict.message = format!("{} {}", verdict.message, finding.message);
    }
    if plan.storage.status == Some(true) {
        plan.storage = finding;
    }
}

/// The finding about the claim of a pod, if that claim is pending.
fn assess(observed: &Observed, pod: &PodView) -> Option<Finding> {
    let claim = observed.claim(pod.ordinal).filter(|claim| !claim.deleting)?;
    let PendingClaim { created_at, class } = claim.pending.as_ref()?;
    let mut message = format!("Claim {} has no volume: {}.", claim.name, describe(class));
    let (timeout, reason, advice) = match class {
        ClaimClass::Unset => (
            BINDING_TIMEOUT,
            reason::NO_DEFAULT_CLASS,
            "Mark a class as the default, or set spec.storage.storageClassName.",
        ),
        ClaimClass::Missing(_) => (
            BINDING_TIMEOUT,
            reason::CLASS_MISSING,
            "Create this class, or correct spec.storage.storageClassName.",
        ),
        ClaimClass::Static | ClaimClass::Unread(_) | ClaimClass::Found { .. } => {
            // Most classes create a volume only after the scheduler has chosen a machine for its pod.
            if let Some(problem) = &pod.start_problem {
                message = format!("{message} Pod {}: {}.", pod.name, problem.trim_end_matches('.'));
            }
            (PROVISIONING_TIMEOUT, reason::NOT_PROVISIONED, "See the events of the claim.")
        }
    };
    // A claim can be much older than its pod, for example after hibernation.
    let since = pod.created_at.max(*created_at);
    if since.is_none_or(|since| observed.now.duration_since(since) < timeout) {
        return Some(Finding { status: Some(false), reason: reason::VOLUMES_PENDING, message });
    }
    let message = format!("{message} {advice}");
    Some(Finding { status: Some(false), reason, message })
}

fn describe(class: &ClaimClass) -> String {
    match class {
        ClaimClass::Unset => {
            "it names no storage class, and the cluster has no default class".to_owned()
        }
        ClaimClass::Static => "it waits for a matching PersistentVolume".to_owned(),
        ClaimClass::Missing(name) => format!("its storage class {name} does not exist"),
        ClaimClass::Unread(name) => {
            format!("it waits for storage class {name}, whose existence the operator cannot check")
        }
        ClaimClass::Found { name, provisioner } => {
            format!("it waits for storage class {name} with provisioner {provisioner}")
        }
    }
}
