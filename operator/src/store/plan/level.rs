//! Raises the feature level of a store at the end of an upgrade, when all other changes are complete. The feature level
//! is a replicated number that enables new commands in the log. Versions that do not support the new level cannot run
//! the store afterwards; until then the store can return to the previous version.

use super::verdict::{Finding, Outcome, reason};
use super::{Action, Observed, Plan, read_replicas, version};

/// Adds the raise to a plan without other actions, and sets the finding about the feature level.
pub fn plan(observed: &Observed, plan: &mut Plan) {
    let (Some(membership), Some(_)) = (&observed.membership, observed.leader()) else { return };
    let Some(level) = observed.feature_level() else { return };
    let members = || {
        let pods = membership.members.iter().map(|member| observed.pod_of(member.node_id));
        pods.flatten().filter_map(|pod| Some((pod, pod.node.as_ref()?)))
    };
    let known = || members().map(|(_, node)| node.feature_level_max);
    let newest = known().max().unwrap_or(level);
    if newest <= level {
        let message =
            format!("The store has feature level {level}, the newest that its members support.");
        plan.level = Finding { status: Some(true), reason: reason::NEWEST_LEVEL, message };
        return;
    }
    let next = level + 1;
    let outdated = members().find(|(_, node)| node.feature_level_max < next);
    let (reason, message) = if observed.desired.hold_feature_level {
        let message = format!(
            "spec.updates.holdFeatureLevel keeps the store at feature level {level}; its members \
             support level {newest}. Until the level is raised, spec.image can be set back to the \
             previous version."
        );
        (reason::LEVEL_HELD, message)
    } else if let Some((pod, node)) = outdated {
        let message = format!(
            "The store stays at feature level {level}: member {} ({}) runs version {}, which does \
             not support level {next}.",
            node.node_id, pod.name, node.version
        );
        (reason::MEMBER_OUTDATED, message)
    } else if let Some(replica) = read_replicas::holds_back(observed, newest) {
        let message = format!(
            "Feature level {next} waits until the read replica {} supports it, or is removed \
             after 10 minutes of silence.",
            replica.name
        );
        (reason::LEVEL_DELAYED, message)
    } else if !is_settled(observed, plan) {
        let why = match plan.verdict.outcome {
            Outcome::Settled => "",
            _ => &plan.verdict.message,
        };
        let message =
            format!("Feature level {next} follows when all other changes are complete. {why}");
        (reason::LEVEL_DELAYED, message.trim_end().to_owned())
    } else {
        let to = known().min().unwrap_or(next);
        plan.actions.push(Action::RaiseFeatureLevel { to });
        (reason::RAISING_LEVEL, format!("The store is being raised to feature level {to}."))
    };
    plan.level = Finding { status: Some(false), reason, message };
}

/// The finding while the feature level is not checked.
pub fn unchecked() -> Finding {
    let message = "The feature level was not checked.".to_owned();
    Finding { status: None, reason: "NotLookedAt", message }
}

/// Whether the store matches its specification, and new pods get the image in `spec.image`.
fn is_settled(observed: &Observed, plan: &Plan) -> bool {
    plan.verdict.outcome == Outcome::Settled
        && plan.actions.is_empty()
        && plan.operation.is_none()
        && version::is_applied(observed)
}
