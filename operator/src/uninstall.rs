//! Removes the operator's finalizers after an uninstallation, so that no deletion waits for the operator. Stores and
//! subscriptions keep running, and an operator that is installed later manages them again.

use std::time::Duration;

use futures::future::BoxFuture;
use kube::api::Api;
use kube::core::DeserializeGuard;
use kube::{Client, ResourceExt};
use reckon_crds::{EventStore, Subscription};
use tracing::info;

use crate::reconcile::api;
use crate::requests::{self, Error, Namespaced};
use crate::store::resources::FINALIZER;
use crate::subscription::observe::FINALIZER as SUBSCRIPTION_FINALIZER;

/// The time between two passes. Replicas of the operator that are still stopping may add a finalizer again.
const PASS_INTERVAL: Duration = Duration::from_secs(3);

/// Removes the operator's finalizers in some namespaces, or in all, until two passes find none.
pub fn remove_finalizers<'a>(
    client: &'a Client,
    namespaces: &'a [String],
) -> BoxFuture<'a, Result<(), Error>> {
    Box::pin(async move {
        let namespaces: Vec<Option<&str>> = match namespaces {
            [] => vec![None],
            some => some.iter().map(|namespace| Some(namespace.as_str())).collect(),
        };
        let mut clean_passes = 0;
        while clean_passes < 2 {
            let mut removed = 0;
            for namespace in &namespaces {
                let stores: Api<DeserializeGuard<EventStore>> = api(client, *namespace);
                removed += remove_finalizer(client, &stores, FINALIZER).await?;
                let subscriptions: Api<DeserializeGuard<Subscription>> = api(client, *namespace);
                removed += remove_finalizer(client, &subscriptions, SUBSCRIPTION_FINALIZER).await?;
            }
            info!(removed, "removed finalizers");
            clean_passes = if removed == 0 { clean_passes + 1 } else { 0 };
            tokio::time::sleep(PASS_INTERVAL).await;
        }
        Ok(())
    })
}

/// Removes a finalizer from all objects that have it. Returns their number.
async fn remove_finalizer<K: Namespaced>(
    client: &Client,
    objects: &Api<K>,
    finalizer: &str,
) -> Result<usize, Error> {
    let held = |object: &K| object.finalizers().iter().any(|one| one == finalizer);
    let listed = match requests::list(objects, held).await {
        // The resource definition was deleted, and all its objects with it.
        Err(error) if error.is_unserved() => return Ok(0),
        listed => listed?,
    };
    let mut removed = 0;
    for object in listed {
        let mut finalizers = object.finalizers().to_vec();
        finalizers.retain(|one| one != finalizer);
        match requests::set_finalizers(client, &object, finalizers).await {
            Ok(_) => {}
            // The object was changed or deleted: the next pass handles it.
            Err(error) if error.conflict() => {}
            Err(error) => return Err(error),
        }
        removed += 1;
    }
    Ok(removed)
}
