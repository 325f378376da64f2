//! Decides whether the sealed files of all nodes are intact, as far as their scrubbers and readers know.

use k8s_openapi::jiff::SignedDuration;

use super::verdict::{Finding, reason};
use super::{Observed, event_time};

/// How long a repair is shown. Most take less time than one reconcile, but their disk may be failing.
const REPAIR_SHOWN_FOR: SignedDuration = SignedDuration::from_hours(24);

/// What a node knows about its sealed files. Times are in microseconds since 1970 UTC; 0: never.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct FilesView {
    /// The number of damaged files that are not repaired yet.
    pub damaged: usize,
    /// When a damaged file was last found or repaired.
    pub damage_us: u64,
    /// When the last complete scrub ended.
    pub scrubbed_us: u64,
    pub is_scrub_overdue: bool,
}

/// The finding about the files of all pods that answer, including read replicas.
pub fn assess(observed: &Observed) -> Finding {
    let pods = observed.pods.iter().chain(&observed.read_replicas.pods);
    let nodes = pods.filter_map(|pod| Some((pod.name.as_str(), pod.node.as_ref()?.files)));
    let name_pods = |applies: &dyn Fn(FilesView) -> bool| {
        let found = nodes.clone().filter(|(_, files)| applies(*files));
        let names: Vec<&str> = found.map(|(name, _)| name).collect();
        (!names.is_empty()).then(|| names.join(", "))
    };
    let has_recent_damage = |files: FilesView| {
        event_time(files.damage_us)
            .is_some_and(|at| observed.now.duration_since(at.0) < REPAIR_SHOWN_FOR)
    };
    let (status, reason, message) = if let Some(pods) = name_pods(&|it| it.damaged > 0) {
        let message = format!("These pods have damaged files that are not repaired yet: {pods}.");
        (Some(false), reason::FILES_DAMAGED, message)
    } else if let Some(pods) = name_pods(&|it| it.is_scrub_overdue) {
        let message = format!("These pods have not read all their files in time: {pods}.");
        (None, reason::SCRUB_OVERDUE, message)
    } else if let Some(pods) = name_pods(&has_recent_damage) {
        let message = format!(
            "These pods have repaired damaged files within a day: {pods}. Check their disks."
        );
        (Some(true), reason::FILES_REPAIRED, message)
    } else if name_pods(&|_| true).is_some() {
        (Some(true), reason::NO_DAMAGE_FOUND, "No pod has found a damaged file.".to_owned())
    } else {
        (None, "NotLookedAt", "No pod has reported its files.".to_owned())
    };
    Finding { status, reason, message }
}
