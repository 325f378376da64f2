//! Resources that the API server has accepted, but that do not fit their type. Lists and watches parse each resource
//! alone, so such a resource harms no other. The operator changes nothing for it but its conditions.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use k8s_openapi::jiff::Timestamp;
use kube::ResourceExt as _;
use kube::api::{Api, ApiResource, DynamicObject, ObjectMeta, Patch, PatchParams};
use kube::runtime::controller::Action;
use reckon_crds::condition;
use serde::Deserialize as _;
use serde_json::json;
use tracing::warn;

use crate::reconcile::SETTLED;
use crate::requests::{Error, Namespaced, bounded};
use crate::store::context::Context;
use crate::store::report::condition_since;

/// The reason in the conditions of such a resource.
pub const REASON: &str = "Unreadable";

/// Names the wrong field in the conditions of a resource. Returns when this is repeated.
pub async fn report<K: Namespaced>(context: &Context, watched: &ObjectMeta) -> Action {
    if let Err(error) = write_conditions::<K>(context, watched).await {
        let ObjectMeta { name, namespace, .. } = watched;
        warn!(%error, name, namespace, "the conditions of an unreadable resource were not written");
    }
    Action::requeue(SETTLED)
}

/// The conditions by which metrics count such a resource.
pub(crate) fn counted_conditions() -> Vec<Condition> {
    replace_conditions(&[], Timestamp::UNIX_EPOCH, "")
}

async fn write_conditions<K: Namespaced>(
    context: &Context,
    watched: &ObjectMeta,
) -> Result<(), Error> {
    let namespace = watched.namespace.as_deref().unwrap_or_default();
    let kind = ApiResource::erase::<K>(&());
    let objects = Api::<DynamicObject>::namespaced_with(context.client.clone(), namespace, &kind);
    let name = watched.name.as_deref().unwrap_or_default();
    let Some(live) = bounded(objects.get_opt(name)).await? else { return Ok(()) };
    let fields = json!(live);
    let Err(cause) = serde_path_to_error::deserialize::<_, K>(&fields) else { return Ok(()) };
    let message = format!(
        "The operator cannot read {cause}. Until you correct this field, running pods continue, but the operator \
         changes, backs up and deletes nothing for this resource."
    );
    let before = Vec::<Condition>::deserialize(&fields["status"]["conditions"]).unwrap_or_default();
    let mut conditions = replace_conditions(&before, Timestamp::now(), &message);
    for condition in &mut conditions {
        condition.observed_generation = live.metadata.generation;
    }
    if conditions == before || !context.leadership.holds() {
        return Ok(());
    }
    warn!(name = live.name_any(), namespace, %cause, "a resource is unreadable");
    // The API server refuses to apply anything to an object that contradicts its schema.
    let patch = Patch::Merge(json!({
        "metadata": { "resourceVersion": live.resource_version() },
        "status": { "conditions": conditions, "observedGeneration": live.metadata.generation },
    }));
    bounded(objects.patch_status(name, &PatchParams::default(), &patch)).await.map(drop)
}

/// The operator observes nothing for such a resource, so its other conditions become unknown.
fn replace_conditions(before: &[Condition], now: Timestamp, message: &str) -> Vec<Condition> {
    let known = [
        (condition::READY, "False"),
        (condition::RECONCILING, "False"),
        (condition::STALLED, "True"),
    ];
    let others = before.iter().map(|it| (it.type_.as_str(), "Unknown"));
    let others = others.filter(|(type_, _)| known.iter().all(|(name, _)| name != type_));
    let replace = |(type_, status)| condition_since(before, now, type_, status, REASON, message);
    known.into_iter().chain(others).map(replace).collect()
}
