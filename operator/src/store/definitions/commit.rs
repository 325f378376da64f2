//! Finds the parts of a commit that removals must wait for. A commit can change a store and create `Subscription`s,
//! which reach the API server one after the other, in any order.

use kube::ResourceExt;
use reckon_crds::{LinkSpec, Subscription, condition};

use super::plan::{owned_links, was_applied};
use crate::reconcile::has_condition;
use crate::requests;
use crate::store::context::Context;
use crate::store::observe::{Error, Observation};
use crate::subscription::outline;

/// A sentence about the subscriptions that the store may still get. `None`: there are none, or the specification
/// changes no retention rule and no limit of a link, and deletes no link.
pub(crate) async fn awaited_subscriptions(
    context: &Context,
    seen: &Observation,
) -> Result<Option<String>, Error> {
    let (store, observed) = (&seen.store, &seen.observed);
    let age = context.attempts.age_of_specification(store);
    let rules = observed.retention.as_ref().zip(observed.desired.retention.as_ref());
    let is_deleted = |name: &String| store.spec.links.iter().all(|link| link.name != *name);
    let has_limits = |link: &LinkSpec| link.max_age.is_some() || link.max_events.is_some();
    let removes = rules.is_some_and(|(current, wanted)| current.rules != *wanted)
        || owned_links(store).iter().any(is_deleted)
        || (store.spec.links.iter().any(has_limits) && !was_applied(store));
    if !removes {
        return Ok(None);
    }
    if age < context.commit_delay {
        return Ok(Some("The operator waits for Subscriptions of the same commit.".to_owned()));
    }
    let (name, namespace) = (store.name_any(), store.namespace().unwrap_or_default());
    let is_awaited = |one: &Subscription| {
        let status = one.status.as_ref();
        one.spec.store_ref.name == name
            && one.metadata.deletion_timestamp.is_none()
            && !status
                .is_some_and(|it| has_condition(&it.conditions, condition::REGISTERED, "True"))
    };
    let watched = context.subscriptions.find(&context.client, &namespace, is_awaited).await?;
    let mut awaited = watched.iter().map(ResourceExt::name_any).min();
    if awaited.is_none() {
        // A watch can be late, so only the API server can permit a removal.
        let listed = requests::list_readable(&context.client, &namespace, is_awaited).await?;
        let unreadable = outline::list_unreadable(&context.client, &namespace, &name).await?;
        awaited = listed.first().map(ResourceExt::name_any);
        awaited = awaited.or_else(|| unreadable.first().map(ResourceExt::name_any));
    }
    Ok(awaited.map(|name| format!("Subscription {name} is not registered yet.")))
}
