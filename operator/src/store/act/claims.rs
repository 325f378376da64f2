//! Annotates the volume claims of a store with its cluster id, and tells Argo CD and Flux to keep them. The claims are
//! patched, because the claim template of an existing `StatefulSet` cannot change.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use kube::ResourceExt;
use serde_json::json;
use tracing::warn;

use crate::requests;
use crate::store::context::Context;
use crate::store::observe::Observation;
use crate::store::resources::ANNOTATION_CLUSTER_ID;

/// Annotations, each with the options that it must have.
const KEEP: [(&str, &[&str]); 3] = [
    ("argocd.argoproj.io/sync-options", &["Prune=false", "Delete=false"]),
    // Otherwise a claim that is not pruned keeps the application out of sync.
    ("argocd.argoproj.io/compare-options", &["IgnoreExtraneous"]),
    ("kustomize.toolkit.fluxcd.io/prune", &["disabled"]),
];

/// Adds the annotations that claims lack. A failure delays no other work: the next reconcile repeats the request.
pub(super) async fn annotate(context: &Context, seen: &Observation) {
    let namespace = seen.store.namespace().unwrap_or_default();
    for claim in seen.claims.iter().filter(|claim| claim.metadata.deletion_timestamp.is_none()) {
        let mut annotations = missing_annotations(claim.annotations());
        if let Some(id) = &seen.observed.status.cluster_id
            && claim.annotations().get(ANNOTATION_CLUSTER_ID) != Some(id)
        {
            annotations.insert(ANNOTATION_CLUSTER_ID, id.clone());
        }
        if annotations.is_empty() || !context.leadership.holds() {
            continue;
        }
        let name = claim.name_any();
        let patch = json!({ "metadata": { "uid": claim.uid(), "annotations": annotations } });
        let merging =
            requests::merge::<PersistentVolumeClaim>(&context.client, &namespace, &name, patch);
        if let Err(error) = merging.await {
            warn!(%error, namespace, claim = name, "a claim could not be annotated");
        }
    }
}

/// The annotations to set. Other options in the lists of Argo CD stay.
fn missing_annotations(current: &BTreeMap<String, String>) -> BTreeMap<&'static str, String> {
    let name = |option: &str| option.split('=').next().map(str::to_owned);
    let missing = KEEP.into_iter().filter_map(|(key, wanted)| {
        let mut options: Vec<&str> =
            current.get(key).into_iter().flat_map(|it| it.split(',')).map(str::trim).collect();
        if wanted.iter().all(|option| options.contains(option)) {
            return None;
        }
        options.retain(|it| {
            key.starts_with("argocd") && wanted.iter().all(|own| name(own) != name(it))
        });
        options.extend(wanted);
        Some((key, options.join(",")))
    });
    missing.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn other_options_of_a_claim_stay() {
        let [(sync, _), _, (prune, _)] = KEEP;
        let current = [(sync, "Replace=true, Prune=confirm"), (prune, "enabled")];
        let set = missing_annotations(&current.map(|(key, it)| (key.into(), it.into())).into());
        assert_eq!(set[sync], "Replace=true,Prune=false,Delete=false");
        assert_eq!(set[prune], "disabled");
        let set = set.into_iter().map(|(key, value)| (key.to_owned(), value)).collect();
        assert!(missing_annotations(&set).is_empty());
    }
}
