//! The claim template of a `StatefulSet`. It cannot change, so the planner replaces the set when it is outdated.

use std::collections::BTreeMap;

use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{
    PersistentVolumeClaim, PersistentVolumeClaimSpec, VolumeResourceRequirements,
};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube::ResourceExt;
use reckon_crds::{EventStore, PodMetadata};
use serde_json::json;

use super::{CLAIM_TEMPLATE, Inputs, LABEL_STORE_UID, OWN_PREFIX, labels};

/// The annotation of a claim with what it has from `spec.storage.claimMetadata`, so that removed keys can be found.
pub const ANNOTATION_METADATA: &str = "reckon.dev/claim-metadata";

/// The values in a claim template.
#[derive(Debug, Clone)]
pub struct ClaimTemplate {
    pub size: Quantity,
    pub class: Option<String>,
    pub metadata: PodMetadata,
    /// That of an earlier `EventStore`, if the `StatefulSet` was adopted.
    pub store_uid: Option<String>,
}

impl ClaimTemplate {
    pub fn of_set(set: &StatefulSet) -> Option<Self> {
        let claim = set.spec.as_ref()?.volume_claim_templates.as_ref()?.first()?;
        let spec = claim.spec.as_ref()?;
        Some(Self {
            size: spec.resources.as_ref()?.requests.as_ref()?.get("storage")?.clone(),
            class: spec.storage_class_name.clone(),
            metadata: applied_metadata(claim),
            store_uid: claim.labels().get(LABEL_STORE_UID).cloned(),
        })
    }
}

/// `spec.storage.claimMetadata`, without the keys that belong to the operator.
pub fn wanted_metadata(store: &EventStore) -> PodMetadata {
    let own = labels("");
    let mut wanted = store.spec.storage.claim_metadata.clone();
    wanted.labels.retain(|key, _| !key.starts_with(OWN_PREFIX) && !own.contains_key(key));
    wanted.annotations.retain(|key, _| !key.starts_with(OWN_PREFIX));
    wanted
}

/// What a claim has got from `spec.storage.claimMetadata`.
pub fn applied_metadata(claim: &PersistentVolumeClaim) -> PodMetadata {
    let record = claim.annotations().get(ANNOTATION_METADATA);
    record.and_then(|text| serde_json::from_str(text).ok()).unwrap_or_default()
}

/// The value of [`ANNOTATION_METADATA`].
pub fn record_metadata(metadata: &PodMetadata) -> Option<String> {
    (!metadata.is_empty()).then(|| json!(metadata).to_string())
}

/// The template of the existing `StatefulSet`, or else a new one.
pub(super) fn template(inputs: Inputs<'_>) -> PersistentVolumeClaim {
    let store = inputs.store;
    let values = inputs.claim_template.cloned().unwrap_or_else(|| ClaimTemplate {
        size: inputs.volume_size.clone(),
        class: store.spec.storage.storage_class_name.clone(),
        metadata: wanted_metadata(store),
        store_uid: None,
    });
    let record = record_metadata(&values.metadata);
    let PodMetadata { labels: mut claim_labels, mut annotations } = values.metadata;
    annotations.extend(record.map(|text| (ANNOTATION_METADATA.to_owned(), text)));
    claim_labels.extend(labels(&store.name_any()));
    let uid = values.store_uid.or_else(|| store.uid()).unwrap_or_default();
    claim_labels.insert(LABEL_STORE_UID.to_owned(), uid);
    PersistentVolumeClaim {
        metadata: ObjectMeta {
            name: Some(CLAIM_TEMPLATE.to_owned()),
            labels: Some(claim_labels),
            annotations: Some(annotations).filter(|map| !map.is_empty()),
            ..ObjectMeta::default()
        },
        spec: Some(PersistentVolumeClaimSpec {
            access_modes: Some(vec!["ReadWriteOnce".to_owned()]),
            storage_class_name: values.class,
            resources: Some(VolumeResourceRequirements {
                requests: Some(BTreeMap::from([("storage".to_owned(), values.size)])),
                limits: None,
            }),
            ..PersistentVolumeClaimSpec::default()
        }),
        ..PersistentVolumeClaim::default()
    }
}
