//! Hibernation: the store has no pods, and keeps its volumes and all other objects.

use super::verdict::{Verdict, reason};
use super::{Observed, Plan, Shape, remediation};

/// Stops all pods at once. The order does not matter: every member keeps its log.
pub fn plan(observed: &Observed) -> Plan {
    let gone =
        observed.pods.is_empty() && observed.set.as_ref().is_none_or(|set| set.replicas == 0);
    let verdict = if gone {
        let except = match observed.read_replicas.pods.len() {
            0 => String::new(),
            left => format!(" except {left} of read replicas (see ReadReplicasReady)"),
        };
        Verdict::as_wanted(
            reason::HIBERNATED,
            format!(
                "spec.hibernate is set: the store has no pods{except}; its volumes, configuration \
                 and identity are kept."
            ),
        )
    } else {
        let pods: Vec<&str> = observed.pods.iter().map(|pod| pod.name.as_str()).collect();
        Verdict::working(
            reason::HIBERNATING,
            format!("The pods of the store are stopping: {}.", pods.join(", ")),
        )
    };
    Plan {
        shape: Some(Shape { replicas: 0, available_min: 0 }),
        operation: observed.status.operation.clone(),
        remediation: remediation::plan_in_progress(observed),
        // The quorum is unknown, not lost: the time without pods must not count as a lost quorum when the store
        // resumes.
        ..Plan::idle(verdict)
    }
}
