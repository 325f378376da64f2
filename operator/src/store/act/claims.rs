//! Gives the volume claims of a store the specified labels and annotations and its cluster id, and tells Argo CD and Flux to
//! keep them. A claim template reaches only new claims.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use kube::ResourceExt;
use reckon_crds::PodMetadata;
use serde_json::json;
use tracing::warn;

use super::{Error, merge};
use crate::reconcile::ActionError as _;
use crate::store::context::Context;
use crate::store::observe::Observation;
use crate::store::resources::ANNOTATION_CLUSTER_ID;
use crate::store::resources::claims::{
    ANNOTATION_METADATA, applied_metadata, record_metadata, wanted_metadata,
};

type Map = BTreeMap<String, String>;

/// Annotations, each with the options that it must have.
const KEEP: [(&str, &[&str]); 3] = [
    ("argocd.argoproj.io/sync-options", &["Prune=false", "Delete=false"]),
    // Otherwise a claim that is not pruned keeps the application out of sync.
    ("argocd.argoproj.io/compare-options", &["IgnoreExtraneous"]),
    ("kustomize.toolkit.fluxcd.io/prune", &["disabled"]),
];

/// Patches the claims whose metadata is outdated. Fails only if the specified metadata is refused; the next reconcile
/// repeats all requests.
pub(super) async fn update_metadata(context: &Context, seen: &Observation) -> Result<(), Error> {
    let wanted = wanted_metadata(&seen.store);
    let cluster_id = seen.observed.status.cluster_id.as_deref();
    let mut outcome = Ok(());
    for claim in seen.claims.iter().filter(|claim| claim.metadata.deletion_timestamp.is_none()) {
        let name = claim.name_any();
        let applied = applied_metadata(claim);
        let labels =
            changes(claim.labels(), &replace(claim.labels(), &applied.labels, &wanted.labels));
        let annotations = changes(claim.annotations(), &annotations(claim, &wanted, cluster_id));
        if (labels.is_empty() && annotations.is_empty()) || !context.leadership.holds() {
            continue;
        }
        let patch = json!({ "metadata": { "uid": claim.uid(), "labels": labels, "annotations": annotations } });
        match merge::<PersistentVolumeClaim>(context, seen, "ApplyClaimMetadata", &name, patch)
            .await
        {
            Err(error) if applied != wanted && !error.conflict() => outcome = Err(error),
            Err(error) => warn!(%error, claim = name, "a claim could not be annotated"),
            Ok(_) => {}
        }
    }
    outcome
}

fn annotations(
    claim: &PersistentVolumeClaim,
    wanted: &PodMetadata,
    cluster_id: Option<&str>,
) -> Map {
    let mut all =
        replace(claim.annotations(), &applied_metadata(claim).annotations, &wanted.annotations);
    all.remove(ANNOTATION_METADATA);
    all.extend(record_metadata(wanted).map(|text| (ANNOTATION_METADATA.to_owned(), text)));
    all.extend(cluster_id.map(|id| (ANNOTATION_CLUSTER_ID.to_owned(), id.to_owned())));
    let missing = missing_annotations(&all);
    all.extend(missing.into_iter().map(|(key, value)| (key.to_owned(), value)));
    all
}

fn replace(current: &Map, applied: &Map, wanted: &Map) -> Map {
    let mut all = current.clone();
    all.retain(|key, _| !applied.contains_key(key));
    all.extend(wanted.clone());
    all
}

/// The merge patch from one map to another.
fn changes(current: &Map, next: &Map) -> BTreeMap<String, Option<String>> {
    let changed =
        current.keys().chain(next.keys()).filter(|key| current.get(*key) != next.get(*key));
    changed.map(|key| (key.clone(), next.get(key).cloned())).collect()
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
