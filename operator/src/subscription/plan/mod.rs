//! The planner: computes the next actions from the specification and the observation.
//!
//! It is pure: it does not depend on a client, a clock or randomness, and has no state. A registered subscription
//! belongs to the resource if all fields that cannot change are as specified. Then the operator adopts, updates and
//! deletes it. Otherwise the subscription belongs to another owner, and the operator does not change it.

mod observed;
#[cfg(test)]
mod simulation;
#[cfg(test)]
mod tests;
mod verdict;

use reckon_api::v1::start_from;
use reckon_crds::DeletionPolicy;

pub use observed::{Desired, Observed, Registration, SinkNeeds, SinkView, StoreView, Successors};
pub use verdict::{Outcome, Standing, Verdict, reason};

use super::definition::difference;

/// The next actions, and the state to report.
#[derive(Debug, Clone, PartialEq)]
pub struct Plan {
    /// The actions, in this order. After a failure the rest is skipped, and the next observation gives a new plan.
    pub actions: Vec<Action>,
    /// Whether the deployment of the sink is applied after the actions. Otherwise it is not changed.
    pub apply_sink: bool,
    /// The state of the subscription.
    pub verdict: Verdict,
}

/// One action. It is safe to repeat, and its receiver refuses it if the state it was planned for has changed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Action {
    /// Adds the operator's finalizer, so that the resource is not deleted without the operator.
    AddFinalizer,
    /// Registers the subscription in the store; `again` if the store had it before.
    Register { again: bool },
    /// Changes these fields in the store.
    Update { fields: Vec<String> },
    /// Deletes the deployment of the sink.
    DeleteSink,
    /// Deletes the subscription from the store.
    Deregister,
    /// Removes the operator's finalizer, so that Kubernetes deletes the resource.
    RemoveFinalizer,
}

impl Action {
    /// The name of the action in metrics and logs.
    pub const fn name(&self) -> &'static str {
        match self {
            Self::AddFinalizer => "AddFinalizer",
            Self::Register { .. } => "Register",
            Self::Update { .. } => "Update",
            Self::DeleteSink => "DeleteSink",
            Self::Deregister => "Deregister",
            Self::RemoveFinalizer => "RemoveFinalizer",
        }
    }
}

/// Plans the next actions for a subscription.
pub fn plan(observed: &Observed) -> Plan {
    if observed.desired.deleting {
        return plan_deletion(observed);
    }
    let (registering, registered) = plan_registration(observed);
    let apply_sink = may_apply_sink(observed, &registered, registering.as_ref());
    let mut actions = Vec::new();
    if !observed.desired.finalizer {
        // The finalizer precedes everything that must be undone when the resource is deleted.
        actions.push(Action::AddFinalizer);
    }
    actions.extend(registering);
    if observed.desired.sink.is_none() {
        actions.extend(delete_sink(observed));
    }
    let sink =
        observed.desired.sink.as_ref().map(|needs| sink_standing(observed, needs, apply_sink));
    Plan { actions, apply_sink, verdict: Verdict { registered, sink } }
}

/// The next change in the store, and the state of the registration.
fn plan_registration(observed: &Observed) -> (Option<Action>, Standing) {
    let desired = &observed.desired;
    let definition = match &desired.definition {
        Ok(definition) => definition,
        Err(error) => return (None, Standing::stalled(reason::INVALID, error.to_string())),
    };
    let (store, name) = (&desired.store, &desired.name);
    if let Some(rival) = &observed.rival {
        let message = format!(
            "Subscription resource {rival} is older and specifies the same subscription `{name}` \
             of store {store}. Delete one of the two resources."
        );
        return (None, Standing::stalled(reason::NAME_TAKEN, message));
    }
    let registration = match &observed.store {
        StoreView::Missing => {
            let message = format!("There is no EventStore {store} in this namespace.");
            return (None, Standing::working(reason::STORE_NOT_FOUND, message));
        }
        StoreView::Deleting => {
            let message = format!("EventStore {store} is being deleted.");
            return (None, Standing::working(reason::STORE_DELETING, message));
        }
        StoreView::Unreachable(why) => {
            let message = format!("EventStore {store} does not answer: {why}");
            return (None, Standing::new(Outcome::Unknown, reason::STORE_UNREADY, message));
        }
        StoreView::Without => {
            let again = observed.status.key.is_some();
            let start = definition.start_from.and_then(|start| start.kind);
            if again
                && matches!(start, Some(start_from::Kind::End(_)))
                && !desired.accepts_incomplete
            {
                let message = format!(
                    "Store {store} has lost subscription `{name}`. A new one from the end would skip the events since \
                     its checkpoint. Create the resource again with another spec.startFrom, or set spec.acceptIncomplete."
                );
                return (None, Standing::stalled(reason::CHECKPOINT_LOST, message));
            }
            let message = format!("Subscription `{name}` is being registered in store {store}.");
            let standing = Standing::working(reason::REGISTERING, message);
            return (Some(Action::Register { again }), standing);
        }
        StoreView::With(registration) => registration,
    };
    let stored = registration.subscription.definition.clone().unwrap_or_default();
    let difference = difference(definition, &stored);
    if !difference.fixed.is_empty() {
        let message = format!(
            "Store {store} has a different subscription `{name}`: {} cannot be changed. Choose \
             another name, or delete the subscription in the store.",
            difference.fixed.join(", ")
        );
        return (None, Standing::stalled(reason::CONFLICT, message));
    }
    if !difference.changeable.is_empty() {
        let message = format!(
            "The subscription is being updated in store {store}: {}.",
            difference.changeable.join(", ")
        );
        let action = Action::Update { fields: difference.changeable };
        return (Some(action), Standing::working(reason::UPDATING, message));
    }
    let message = format!("Store {store} has subscription `{name}` as specified.");
    (None, Standing::settled(reason::REGISTERED, message))
}

/// Whether the deployment of the sink is applied. This requires that the subscription is registered, that all secrets
/// exist, and that no other owner has a deployment of this name.
fn may_apply_sink(
    observed: &Observed,
    registered: &Standing,
    registering: Option<&Action>,
) -> bool {
    let is_registered = registered.outcome == Outcome::Settled || registering.is_some();
    let complete = observed.desired.sink.as_ref().is_some_and(|needs| needs.missing.is_empty());
    let free = observed.sink.as_ref().is_none_or(|sink| sink.ours && !sink.deleting);
    is_registered && complete && free
}

fn delete_sink(observed: &Observed) -> Option<Action> {
    let sink = observed.sink.as_ref()?;
    (sink.ours && !sink.deleting).then_some(Action::DeleteSink)
}

/// The state of the sink.
fn sink_standing(observed: &Observed, needs: &SinkNeeds, keep: bool) -> Standing {
    if observed.sink.as_ref().is_some_and(|sink| !sink.ours) {
        let message = "A Deployment with the name of the sink exists, but does not belong to this \
                       Subscription. Delete it, or choose another name for the Subscription.";
        return Standing::stalled(reason::SINK_NAME_TAKEN, message);
    }
    if needs.gone {
        let message = "The sink answered 410 Gone: it accepts no more events. No pod delivers \
                       events until the specification of this Subscription changes, for example \
                       spec.sink.url.";
        return Standing::stalled(reason::SINK_GONE, message);
    }
    if !needs.missing.is_empty() {
        let message = format!("The sink cannot start without {}.", needs.missing.join(", "));
        return Standing::working(reason::SECRET_NOT_FOUND, message);
    }
    let Some(sink) = observed.sink.as_ref().filter(|sink| !sink.deleting) else {
        return if keep {
            Standing::working(reason::SINK_STARTING, "The deployment of the sink is being created.")
        } else {
            let message = "The sink starts after the subscription is registered in the store.";
            Standing::working(reason::NOT_REGISTERED, message)
        };
    };
    let wanted = if keep { needs.replicas } else { sink.replicas };
    let ready = sink.rolled_out && sink.replicas == wanted && sink.available >= wanted;
    match &sink.stuck {
        _ if ready && wanted == 0 => {
            let message = format!(
                "spec.{}.replicas is 0: no pod delivers events.",
                if needs.reports { "postgres" } else { "sink" }
            );
            Standing::settled(reason::SINK_SCALED_TO_ZERO, message)
        }
        _ if ready
            && needs.reports
            && let Some(reported) = reported_standing(observed) =>
        {
            reported
        }
        _ if ready => {
            let message = format!("{wanted} of {wanted} sink pods are available.");
            Standing::settled(reason::SINK_READY, message)
        }
        Some(why) => Standing::working(reason::SINK_STUCK, why.clone()),
        None => {
            let message = format!("{} of {wanted} sink pods are available.", sink.available);
            Standing::working(reason::SINK_STARTING, message)
        }
    }
}

/// What the pods of the sink have reported to the store; `None`: they work, or the store does not answer.
fn reported_standing(observed: &Observed) -> Option<Standing> {
    let StoreView::With(registration) = &observed.store else { return None };
    let health = registration.health.as_ref()?;
    let Some(problem) = &health.reader_problem else {
        let message = "The sink has not reported to the store that it writes.";
        return (health.consumers == 0).then(|| Standing::working(reason::SINK_STARTING, message));
    };
    let find = |known: &[&'static str]| known.iter().copied().find(|it| *it == problem.reason);
    Some(match find(&reason::SINK_OUTAGES) {
        _ if problem.reason == reason::REBUILDING => Standing::working(
            reason::REBUILDING,
            format!("The setup has changed: {}.", problem.message),
        ),
        _ if problem.is_warning => Standing::settled(
            reason::SINK_READY,
            format!("The sink works, but {}.", problem.message),
        ),
        Some(outage) => Standing::working(outage, format!("The sink waits: {}.", problem.message)),
        None => {
            let stop = find(&reason::SINK_STOPS).unwrap_or(reason::SINK_STUCK);
            Standing::stalled(stop, format!("The sink reports: {}.", problem.message))
        }
    })
}

/// Plans the deletion: deletes the subscription from its store, if the policy says so and the store still exists, then
/// removes the finalizer.
fn plan_deletion(observed: &Observed) -> Plan {
    let desired = &observed.desired;
    let mut actions = Vec::new();
    let mut message = "The subscription is being deleted.".to_owned();
    if desired.finalizer && desired.deleted_alone {
        actions.push(Action::RemoveFinalizer);
    } else if desired.finalizer {
        // The sink is deleted first, so that it delivers no events of a deleted subscription.
        actions.extend(delete_sink(observed));
        match &observed.store {
            StoreView::Unreachable(why)
                if desired.policy == DeletionPolicy::Delete && is_responsible(observed) =>
            {
                message = format!(
                    "The deletion waits until store {} answers or is deleted: {why}",
                    desired.store
                );
            }
            StoreView::With(registration) if must_deregister(observed, registration) => {
                if let Some(awaited) = &observed.successors.awaited {
                    message = format!("The deletion waits for {awaited}, which may take over.");
                } else {
                    actions.extend([Action::Deregister, Action::RemoveFinalizer]);
                }
            }
            _ => actions.push(Action::RemoveFinalizer),
        }
    }
    let registered = Standing::working(reason::DELETING, message);
    Plan { actions, apply_sink: false, verdict: Verdict { registered, sink: None } }
}

/// Whether this resource, and no older one, is responsible for the subscription.
fn is_responsible(observed: &Observed) -> bool {
    observed.rival.is_none() && observed.desired.definition.is_ok()
}

/// Whether the subscription must be deleted from the store: it belongs to this resource and to no other, and the policy is
/// `Delete`.
fn must_deregister(observed: &Observed, registration: &Registration) -> bool {
    let Some(stored) = &registration.subscription.definition else { return false };
    let adopts = |wanted| difference(wanted, stored).fixed.is_empty();
    observed.desired.definition.as_ref().is_ok_and(adopts)
        && !observed.successors.definitions.iter().any(adopts)
        && is_responsible(observed)
        && observed.desired.policy == DeletionPolicy::Delete
}
