//! Asks the API server whether it would admit the replacement of a pod or a claim.

use std::fmt::Debug;

use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{
    Container, PersistentVolumeClaim, PersistentVolumeClaimVolumeSource, Pod, Volume,
};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube::api::PostParams;
use kube::{Api, Client, ResourceExt};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::requests::{Error, FIELD_MANAGER, api, bounded};
use crate::store::plan::{ClaimView, Obstacle};
use crate::store::resources::{CLAIM_TEMPLATE, thousandths};

/// In the refusal for an operator without the right to ask. Its role may come from an earlier chart.
const NOT_AUTHORISED: &str = "cannot create resource";

/// The labels that the controller adds to those of the template.
const CONTROLLER_LABELS: [&str; 3] = [
    "apps.kubernetes.io/pod-index",
    "controller-revision-hash",
    "statefulset.kubernetes.io/pod-name",
];

pub(super) async fn find_refusal(
    client: &Client,
    set: &StatefulSet,
    old: &Pod,
) -> Option<Obstacle> {
    let pods = api::<Pod>(client, &old.namespace().unwrap_or_default());
    let new = build_replacement(set, old)?;
    let is_counted = share_quotas(old, &new);
    ask(&pods, &new, |resource| if is_counted { usage(old, resource) } else { 0 }).await
}

pub(in crate::store::observe) async fn find_claim_refusal(
    client: &Client,
    set: &StatefulSet,
    old: &ClaimView,
) -> Option<Obstacle> {
    let claims = api::<PersistentVolumeClaim>(client, &set.namespace().unwrap_or_default());
    let mut new = set.spec.as_ref()?.volume_claim_templates.as_ref()?.first()?.clone();
    new.metadata.name = Some(old.name.clone());
    ask(&claims, &new, |resource| claim_usage(old, resource)).await
}

/// `freed` tells what the deletion of the old object frees of a resource of a quota.
async fn ask<K>(all: &Api<K>, new: &K, freed: impl Fn(&str) -> u128) -> Option<Obstacle>
where
    K: Clone + Debug + Serialize + DeserializeOwned + Sync,
{
    let params = PostParams { dry_run: true, field_manager: Some(FIELD_MANAGER.to_owned()) };
    let error = bounded(all.create(&params, new)).await.err()?;
    let cause = format!("the API server refuses it: {error}");
    let Error::Kubernetes(kube::Error::Api(status)) = &error else {
        return Some(Obstacle::Passing(error.to_string()));
    };
    // The name is checked last, after all admission.
    if status.is_already_exists()
        || status.message.contains(NOT_AUTHORISED)
        || fits_quota(&status.message, freed)
    {
        return None;
    }
    Some(if matches!(status.code, 400 | 403 | 422) {
        Obstacle::Lasting(cause)
    } else {
        Obstacle::Passing(cause)
    })
}

/// The pod that the controller of the `StatefulSet` would create.
fn build_replacement(set: &StatefulSet, old: &Pod) -> Option<Pod> {
    let template = set.spec.as_ref()?.template.clone();
    let mut spec = template.spec?;
    let claim_name = format!("{CLAIM_TEMPLATE}-{}", old.name_any());
    spec.volumes.get_or_insert_default().push(Volume {
        name: CLAIM_TEMPLATE.to_owned(),
        persistent_volume_claim: Some(PersistentVolumeClaimVolumeSource {
            claim_name,
            read_only: None,
        }),
        ..Volume::default()
    });
    spec.hostname.clone_from(&old.metadata.name);
    spec.subdomain.clone_from(&set.spec.as_ref()?.service_name);
    let mut owners = old.owner_references().to_vec();
    for owner in &mut owners {
        // It would need a right on the finalizers of the owner.
        owner.block_owner_deletion = None;
    }
    let mut labels = old.labels().clone();
    labels.retain(|key, _| CONTROLLER_LABELS.contains(&key.as_str()));
    let metadata = template.metadata?;
    labels.extend(metadata.labels.unwrap_or_default());
    let metadata = ObjectMeta {
        name: old.metadata.name.clone(),
        labels: Some(labels),
        annotations: metadata.annotations,
        owner_references: Some(owners),
        ..ObjectMeta::default()
    };
    Some(Pod { metadata, spec: Some(spec), status: None })
}

/// A quota can count only the pods of one priority class. Without a class, the replacement gets the default one.
fn share_quotas(old: &Pod, new: &Pod) -> bool {
    let class = |pod: &Pod| pod.spec.as_ref()?.priority_class_name.clone();
    class(new).is_none_or(|name| Some(name) == class(old))
}

/// Whether a quota refuses the replacement only because the old object still counts. Quotas are the last step of admission.
fn fits_quota(refusal: &str, freed: impl Fn(&str) -> u128) -> bool {
    let Some((_, amounts)) = refusal.split_once("exceeded quota: ") else { return false };
    let list = |name: &str| {
        let list = amounts.split(", ").find_map(|part| part.strip_prefix(name)).unwrap_or_default();
        list.split(',').filter_map(|entry| entry.split_once('='))
    };
    let amount = |name: &str, resource: &str| {
        let (_, text) = list(name).find(|(listed, _)| *listed == resource)?;
        thousandths(&Quantity(text.to_owned()))
    };
    let fits = |resource: &str| {
        let needed = amount("used: ", resource)? + amount("requested: ", resource)?;
        Some(needed <= amount("limited: ", resource)? + freed(resource))
    };
    list("requested: ").all(|(resource, _)| fits(resource) != Some(false))
}

/// What a pod takes from a resource of a quota, in thousandths.
fn usage(pod: &Pod, resource: &str) -> u128 {
    if matches!(resource, "pods" | "count/pods") {
        return 1_000;
    }
    let Some(spec) = &pod.spec else { return 0 };
    let name = resource.trim_start_matches("limits.").trim_start_matches("requests.");
    let of_container = |container: &Container| {
        let all = container.resources.as_ref()?;
        let amounts = if resource.starts_with("limits.") { &all.limits } else { &all.requests };
        thousandths(amounts.as_ref()?.get(name)?)
    };
    let (sidecars, initial): (Vec<_>, Vec<_>) =
        spec.init_containers.iter().flatten().partition(|it| it.restart_policy.is_some());
    let running: u128 = spec.containers.iter().chain(sidecars).filter_map(of_container).sum();
    let overhead = spec.overhead.as_ref().and_then(|all| thousandths(all.get(name)?));
    initial.into_iter().filter_map(of_container).fold(running, u128::max) + overhead.unwrap_or(0)
}

/// The same for a claim. A resource of a quota can be that of one class.
fn claim_usage(claim: &ClaimView, resource: &str) -> u128 {
    let name = match resource.split_once(".storageclass.storage.k8s.io/") {
        Some((class, _)) if claim.class.as_deref() != Some(class) => return 0,
        Some((_, name)) => name,
        None => resource,
    };
    if name == "requests.storage" { claim.requested_bytes * 1_000 } else { 1_000 }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn other_priority_class_has_other_quotas() {
        let pod = |class: Option<&str>| {
            serde_json::from_value(
                json!({ "spec": { "containers": [], "priorityClassName": class } }),
            )
            .unwrap()
        };
        assert!(share_quotas(&pod(Some("high")), &pod(Some("high"))));
        assert!(share_quotas(&pod(Some("default")), &pod(None)));
        assert!(!share_quotas(&pod(None), &pod(Some("high"))));
    }

    #[test]
    fn old_pod_does_not_count_for_its_replacement() {
        let resources = json!({ "requests": { "cpu": "250m", "memory": "1Gi" }, "limits": { "memory": "2Gi" } });
        let pod = json!({ "spec": { "containers": [{ "name": "node", "resources": resources }] } });
        let pod = serde_json::from_value(pod).unwrap();
        for (requested, used, limited, fits) in [
            ("pods=1", "pods=3", "pods=3", true),
            ("pods=1", "pods=3", "pods=2", false),
            ("cpu=500m", "cpu=750m", "cpu=1", true),
            ("cpu=501m", "cpu=750m", "cpu=1", false),
            ("limits.memory=2Gi", "limits.memory=6Gi", "limits.memory=6Gi", true),
            (
                "pods=1,requests.memory=2Gi",
                "pods=3,requests.memory=3Gi",
                "pods=3,requests.memory=3Gi",
                false,
            ),
        ] {
            let refusal = format!(
                "pods \"orders-0\" is forbidden: exceeded quota: team, requested: {requested}, used: {used}, limited: {limited}"
            );
            assert_eq!(fits_quota(&refusal, |it| usage(&pod, it)), fits, "{refusal}");
        }
        assert!(!fits_quota("failed quota: team: must specify limits.cpu", |_| 0));
    }
}
