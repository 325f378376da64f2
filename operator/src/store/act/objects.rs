//! Applies and deletes the objects of a store. Objects that do not belong to the store are neither changed nor deleted.

use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{
    ConfigMap, PersistentVolumeClaim, Secret, Service, ServiceAccount,
};
use k8s_openapi::api::networking::v1::NetworkPolicy;
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube::ResourceExt;
use reckon_crds::pods;
use serde::Serialize;

use super::{Error, delete, namespace, secure, uid, with_action_name};
use crate::ownership;
use crate::requests::{self, Namespaced};
use crate::store::context::Context;
use crate::store::observe::Observation;
use crate::store::plan::{ClaimView, ReplicaShape, Shape};
use crate::store::resources::{Inputs, LABEL_STORE, Names, Objects, ReplicaObjects, wanted_size};
use crate::store::security::sidecars;

/// The name of the action in errors.
const APPLY: &str = "Apply";

/// Applies the objects. Returns whether the `StatefulSet` changed.
pub(super) async fn apply_objects(
    context: &Context,
    seen: &mut Observation,
    shape: Shape,
) -> Result<bool, Error> {
    let mut objects = build_objects(context, seen, shape)?;
    let uid = uid(seen);
    let exists = seen.observed.set.as_ref().is_some_and(|set| set.replicas == shape.replicas);
    if exists && context.applied.fresh(&uid, &objects) {
        return Ok(false);
    }
    if !context.leadership.holds() {
        return Err(Error::NotLeading);
    }
    check_claims(context, seen, &seen.observed.desired.name, &seen.observed.claims, shape.replicas)
        .await?;
    // All names are checked before the first object is written, so that a store with a name conflict leaves no objects
    // behind.
    let (account, configuration, peers, clients, leader, budget, policy, set) = tokio::try_join!(
        existing(context, seen, &objects.service_account),
        existing(context, seen, &objects.configuration),
        existing(context, seen, &objects.peers),
        existing(context, seen, &objects.clients),
        existing(context, seen, &objects.leader),
        existing(context, seen, &objects.budget),
        existing_policy(context, seen, objects.network_policy.as_ref()),
        existing(context, seen, &objects.set),
    )?;
    if seen.observed.set.is_none() {
        secure(context, seen).await?;
        // The pod template depends on the result.
        objects = build_objects(context, seen, shape)?;
    }
    apply(context, seen, &objects.service_account, account).await?;
    apply(context, seen, &objects.configuration, configuration).await?;
    apply(context, seen, &objects.peers, peers).await?;
    apply(context, seen, &objects.clients, clients).await?;
    apply(context, seen, &objects.leader, leader).await?;
    apply(context, seen, &objects.budget, budget).await?;
    if let Some(object) = &objects.network_policy {
        apply(context, seen, object, policy).await?;
    } else {
        let name = Names::network_policy(&seen.store.name_any());
        delete_own::<NetworkPolicy>(context, seen, APPLY, &name).await?;
    }
    let set = apply(context, seen, &objects.set, set).await?;
    context.applied.note(uid, objects);
    Ok(set.generation != seen.set_generation)
}

/// Applies or deletes the objects of the read replicas.
pub(super) async fn shape_read_replicas(
    context: &Context,
    seen: &Observation,
    shape: ReplicaShape,
) -> Result<(), Error> {
    let view = &seen.observed.read_replicas;
    let replicas = match (shape, &seen.store.spec.read_replicas) {
        (ReplicaShape::Pods(replicas), Some(_)) => replicas,
        (ReplicaShape::Deleted, _) => {
            return delete_read_replicas(context, seen, APPLY).await;
        }
        (ReplicaShape::Unchanged | ReplicaShape::Pods(_), _) => return Ok(()),
    };
    let size = wanted_size(&seen.store);
    let inputs = inputs(context, seen, Shape { replicas, available_min: 0 }, &size);
    let inputs = Inputs { claim_template: seen.replica_claim_template.as_ref(), ..inputs };
    let objects = ReplicaObjects::build(inputs)?;
    let exists = view.set.as_ref().is_some_and(|set| set.replicas == replicas);
    if exists && context.applied_replicas.fresh(&uid(seen), &objects) {
        return Ok(());
    }
    check_claims(context, seen, &view.name, &view.claims, replicas).await?;
    let (service, set) = tokio::try_join!(
        existing(context, seen, &objects.service),
        existing(context, seen, &objects.set),
    )?;
    apply(context, seen, &objects.service, service).await?;
    apply(context, seen, &objects.set, set).await?;
    context.applied_replicas.note(uid(seen), objects);
    Ok(())
}

/// The `StatefulSet` is last, because it shows that objects are left.
async fn delete_read_replicas(
    context: &Context,
    seen: &Observation,
    action: &'static str,
) -> Result<(), Error> {
    let name = &seen.observed.read_replicas.name;
    delete_own::<Service>(context, seen, action, name).await?;
    delete_own::<StatefulSet>(context, seen, action, name).await
}

fn build_objects(context: &Context, seen: &Observation, shape: Shape) -> Result<Objects, Error> {
    Ok(Objects::build(inputs(context, seen, shape, &wanted_size(&seen.store)))?)
}

fn inputs<'a>(
    context: &'a Context,
    seen: &'a Observation,
    shape: Shape,
    volume_size: &'a Quantity,
) -> Inputs<'a> {
    Inputs {
        store: &seen.store,
        shape,
        pods: &context.pods,
        claim_template: seen.claim_template.as_ref(),
        volume_size,
        secrets: &seen.secrets.digests,
        lacks_backup_claim: lacks_backup_claim(seen),
        lacks_archive_objects: seen
            .observed
            .archive
            .as_ref()
            .is_some_and(|it| it.missing.is_some()),
        lacks_security_files: seen.security.lacks_files(),
        fallback_settings: seen.fallback_settings.as_deref(),
    }
}

/// Whether the claim for backups is missing.
fn lacks_backup_claim(seen: &Observation) -> bool {
    seen.observed.desired.backup.as_ref().is_some_and(|wanted| wanted.missing_claim.is_some())
}

/// Checks that no claim of another application has a name that a pod would use. The pod would mount its volume.
async fn check_claims(
    context: &Context,
    seen: &Observation,
    set: &str,
    claims: &[ClaimView],
    replicas: i32,
) -> Result<(), Error> {
    let store = seen.store.name_any();
    let known = |ordinal: &i32| claims.iter().any(|claim| claim.ordinal == *ordinal);
    for ordinal in (0..replicas).filter(|ordinal| !known(ordinal)) {
        let name = format!("{}{ordinal}", Names::claim_prefix(set));
        let found = metadata::<PersistentVolumeClaim>(context, seen, APPLY, &name).await?;
        let is_ours = |claim: &ObjectMeta| {
            claim.labels.as_ref().and_then(|labels| labels.get(LABEL_STORE)) == Some(&store)
        };
        if let Some(foreign) = found.filter(|claim| !is_ours(claim)) {
            let other = foreign.labels.as_ref().and_then(|labels| labels.get(LABEL_STORE));
            let mut error = ownership::foreign_error::<PersistentVolumeClaim>(&foreign);
            error.owner = other.map(|name| format!("EventStore {name}")).or(error.owner);
            return Err(error.into());
        }
    }
    Ok(())
}

/// The existing object with the same name, if there is one. Returns an error if it does not belong to the store.
async fn existing<K: Namespaced>(
    context: &Context,
    seen: &Observation,
    object: &K,
) -> Result<Option<ObjectMeta>, Error> {
    let found = metadata::<K>(context, seen, APPLY, &object.name_any()).await?;
    let Some(found) = found else { return Ok(None) };
    ownership::check_ownership::<K>(&found, &seen.store)?;
    Ok(Some(found))
}

async fn existing_policy(
    context: &Context,
    seen: &Observation,
    policy: Option<&NetworkPolicy>,
) -> Result<Option<ObjectMeta>, Error> {
    match policy {
        Some(policy) => existing(context, seen, policy).await,
        None => Ok(None),
    }
}

async fn metadata<K: Namespaced>(
    context: &Context,
    seen: &Observation,
    action: &'static str,
    name: &str,
) -> Result<Option<ObjectMeta>, Error> {
    with_action_name(action, requests::metadata::<K>(&context.client, &namespace(seen), name).await)
}

async fn apply<K>(
    context: &Context,
    seen: &Observation,
    object: &K,
    found: Option<ObjectMeta>,
) -> Result<ObjectMeta, Error>
where
    K: Namespaced + Serialize,
{
    let client = &context.client;
    let applied = context.applier.apply(client, &namespace(seen), object, found.as_ref()).await;
    with_action_name(APPLY, applied)
}

/// Deletes the objects of a store. The garbage collector would delete them too, but later.
pub(super) async fn delete_owned(
    context: &Context,
    seen: &Observation,
    action: &'static str,
) -> Result<(), Error> {
    let name = seen.store.name_any();
    let (peers, leader) = (Names::peers(&name), Names::leader(&name));
    if seen.observed.read_replicas.set.is_some() {
        delete_read_replicas(context, seen, action).await?;
    }
    delete_own::<PodDisruptionBudget>(context, seen, action, &name).await?;
    delete_own::<NetworkPolicy>(context, seen, action, &Names::network_policy(&name)).await?;
    for service in [&name, &peers, &leader] {
        delete_own::<Service>(context, seen, action, service).await?;
    }
    delete_own::<ConfigMap>(context, seen, action, &Names::configuration(&name)).await?;
    Box::pin(sidecars::withdraw(&context.client, &seen.store)).await;
    let authority = pods::authority_name(&name);
    let mut secrets = vec![Names::security(&name), authority.clone()];
    for holder in &seen.store.spec.tls.client_certificates {
        secrets.push(Names::client_certificate(&name, holder));
    }
    for secret in &secrets {
        delete_own::<Secret>(context, seen, action, secret).await?;
    }
    delete_own::<ConfigMap>(context, seen, action, &authority).await?;
    delete_own::<ServiceAccount>(context, seen, action, &pods::admin_account(&name)).await?;
    delete_own::<ServiceAccount>(context, seen, action, &name).await
}

/// Deletes the object with a name if the store controls it.
async fn delete_own<K: Namespaced>(
    context: &Context,
    seen: &Observation,
    action: &'static str,
    name: &str,
) -> Result<(), Error> {
    let found = metadata::<K>(context, seen, action, name).await?;
    match found.filter(|found| ownership::is_controlled(found, &seen.store)) {
        Some(found) => delete::<K>(context, seen, action, name, found.uid.as_ref()).await,
        None => Ok(()),
    }
}
