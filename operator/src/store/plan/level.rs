//! Raises the feature level of a store at the end of an upgrade, when all other changes are complete. The feature level
//! is a replicated number that enables new commands in the log. Versions that do not support the new level cannot run
//! the store afterwards; until then the store can return to the previous version.
//!
//! A new store gets its level before it accepts clients: at the first level, it would hold no removed events for its
//! subscriptions.

use super::verdict::{Finding, Outcome, reason};
use super::{Action, Observed, Plan, PodView, read_replicas, version};

/// Adds the raise to a plan without other actions or with an activation, and sets the finding about the feature level.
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
    let activation = plan.actions.iter().position(|it| matches!(it, Action::Activate { .. }));
    let activation = activation.filter(|_| all_pods_support(observed, newest));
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
    } else if activation.is_none() && !is_settled(observed, plan) {
        let why = match plan.verdict.outcome {
            Outcome::Settled => "",
            _ => &plan.verdict.message,
        };
        let message =
            format!("Feature level {next} follows when all other changes are complete. {why}");
        (reason::LEVEL_DELAYED, message.trim_end().to_owned())
    } else {
        let to = known().min().unwrap_or(next);
        let index = activation.unwrap_or(plan.actions.len());
        plan.actions.insert(index, Action::RaiseFeatureLevel { to });
        (reason::RAISING_LEVEL, format!("The store is being raised to feature level {to}."))
    };
    plan.level = Finding { status: Some(false), reason, message };
}

/// The finding while the feature level is not checked.
pub fn unchecked() -> Finding {
    let message = "The feature level was not checked.".to_owned();
    Finding { status: None, reason: "NotLookedAt", message }
}

/// Whether all pods can join a store of this level. A pod that has not started yet has the image of the others.
fn all_pods_support(observed: &Observed, level: u32) -> bool {
    let newest = observed.set.as_ref().and_then(|set| set.update_revision.as_ref());
    let is_current = |pod: &PodView| newest.is_some() && pod.revision.as_ref() == newest;
    let mut nodes = observed.pods.iter().filter_map(|pod| pod.node.as_ref());
    version::is_applied(observed)
        && observed.pods.iter().all(is_current)
        && nodes.all(|node| node.feature_level_max >= level)
}

/// Whether the store matches its specification, and new pods get the image in `spec.image`.
fn is_settled(observed: &Observed, plan: &Plan) -> bool {
    plan.verdict.outcome == Outcome::Settled
        && plan.actions.is_empty()
        && plan.operation.is_none()
        && version::is_applied(observed)
}
