//! Finds the parts of a commit that removals must wait for. A commit can change a store and create `Subscription`s,
//! which reach the API server one after the other, in any order.

use kube::ResourceExt;
use kube::api::ListParams;
use reckon_crds::{Subscription, condition};

use super::plan::owned_links;
use crate::reconcile::has_condition;
use crate::requests;
use crate::store::context::Context;
use crate::store::observe::{Error, Observation, bounded};

/// A sentence about the subscriptions that the store may still get. `None`: there are none, or the specification
/// changes no retention rule and deletes no link.
pub async fn awaited_subscriptions(
    context: &Context,
    seen: &Observation,
) -> Result<Option<String>, Error> {
    let (store, observed) = (&seen.store, &seen.observed);
    let age = context.attempts.age_of_specification(store);
    let rules = observed.retention.as_ref().zip(observed.desired.retention.as_ref());
    let is_deleted = |name: &String| store.spec.links.iter().all(|link| link.name != *name);
    let removes = rules.is_some_and(|(current, wanted)| current.rules != *wanted)
        || owned_links(store).iter().any(is_deleted);
    if !removes {
        return Ok(None);
    }
    if age < context.commit_delay {
        return Ok(Some("The operator waits for Subscriptions of the same commit.".to_owned()));
    }
    let all =
        requests::api::<Subscription>(&context.client, &store.namespace().unwrap_or_default());
    let listed = bounded(all.list(&ListParams::default())).await?;
    let is_registered = |one: &Subscription| {
        let status = one.status.as_ref();
        status.is_some_and(|it| has_condition(&it.conditions, condition::REGISTERED, "True"))
    };
    let mut own = listed.iter().filter(|one| one.spec.store_ref.name == store.name_any());
    let awaited = own.find(|one| one.metadata.deletion_timestamp.is_none() && !is_registered(one));
    Ok(awaited.map(|one| format!("Subscription {} is not registered yet.", one.name_any())))
}
