//! Finds out whether the replacement of an outdated pod could do all that the pod does. Only a rollout causes these
//! requests.

mod abilities;
pub(super) mod dry_run;

use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{ConfigMap, PersistentVolumeClaim, Pod, Secret};
use kube::{Client, ResourceExt};
use reckon_crds::EventStore;

use self::abilities::Pair;
use crate::nodes::Address;
use crate::requests::{self, Error};
use crate::store::context::Context;
use crate::store::plan::{Obstacle, PodView};
use crate::store::resources::needs::{self, Kind, Need};
use crate::store::resources::revision;

/// The pods of one `StatefulSet`.
#[derive(Clone, Copy)]
pub(super) struct Rollout<'a> {
    pub store: &'a EventStore,
    pub set: Option<&'a StatefulSet>,
    pub pods: &'a [Pod],
    pub addresses: &'a [Address],
}

/// Sets the obstacle of each outdated pod that answers. These pods are alike, so one is examined.
pub(super) async fn add(
    context: &Context,
    rollout: Rollout<'_>,
    views: &mut [PodView],
) -> Result<(), Error> {
    let Some(set) = rollout.set else { return Ok(()) };
    let Some(newest) = revision::newest(set) else { return Ok(()) };
    let working = views.iter_mut().filter(|it| !it.deleting && (it.ready || it.node.is_some()));
    let (current, outdated): (Vec<_>, Vec<_>) =
        working.partition(|it| it.revision.as_ref() == Some(&newest));
    let old = outdated
        .first()
        .and_then(|view| rollout.pods.iter().find(|pod| pod.name_any() == view.name));
    let Some(old) = old else { return Ok(()) };
    let mut obstacle = find_missing_object(&context.client, rollout.store, old).await?;
    if obstacle.is_none() {
        obstacle = dry_run::find_refusal(&context.client, set, old).await;
    }
    let address = |name: &str| rollout.addresses.iter().find(|it| it.pod == name);
    let job =
        context.jobs.of(&rollout.store.uid().unwrap_or_default()).filter(|it| it.ended.is_none());
    let busy = job.as_ref().map(|job| job.pod.as_str());
    let pick = |views: &[&mut PodView]| {
        let ready = views.iter().filter(|it| it.ready).filter_map(|it| address(&it.name));
        ready.min_by_key(|it| Some(it.pod.as_str()) == busy)
    };
    if obstacle.is_none()
        && let Some((old, new)) = pick(&outdated).zip(pick(&current))
    {
        obstacle = Pair { old, new, busy }.find_lost(&context.nodes, rollout.store).await;
    }
    for view in outdated {
        view.obstacle.clone_from(&obstacle);
    }
    Ok(())
}

async fn find_missing_object(
    client: &Client,
    store: &EventStore,
    old: &Pod,
) -> Result<Option<Obstacle>, Error> {
    let namespace = store.namespace().unwrap_or_default();
    for Need { field, kind, name } in needs::of_replacement(store, old) {
        let found = match kind {
            Kind::Secret => requests::metadata::<Secret>(client, &namespace, name).await?,
            Kind::ConfigMap => requests::metadata::<ConfigMap>(client, &namespace, name).await?,
            Kind::PersistentVolumeClaim => {
                requests::metadata::<PersistentVolumeClaim>(client, &namespace, name).await?
            }
        };
        if found.is_none_or(|it| it.deletion_timestamp.is_some()) {
            let cause = format!("{kind:?} {name}, named in spec.{field}, does not exist");
            return Ok(Some(Obstacle::Lasting(cause)));
        }
    }
    Ok(None)
}
