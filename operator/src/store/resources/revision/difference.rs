//! Derives the revision of a pod from the pod, so a new field of the resource needs no entry here. Only the difference
//! from a default pod counts: what a newer operator changes in both replaces no pod.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::PodTemplateSpec;
use reckon_crds::EventStore;
use serde_json::{Value, json};

use super::super::{Error, Inputs};
use super::listed::ANNOTATION_SPECIFICATION;

/// The values of a pod that are neither objects nor lists, by their paths.
type Leaves = BTreeMap<String, Value>;

pub(super) fn digest(
    inputs: Inputs<'_>,
    build: impl Fn(Inputs<'_>) -> Result<PodTemplateSpec, Error>,
) -> Result<String, Error> {
    // Objects that a pod lacks have their own annotations.
    let leaves_for = |store: &EventStore| {
        let mut template = build(Inputs {
            store,
            lacks_backup_claim: false,
            lacks_archive_objects: false,
            lacks_security_files: false,
            ..inputs
        })?;
        let annotations =
            template.metadata.get_or_insert_default().annotations.get_or_insert_default();
        annotations.remove(ANNOTATION_SPECIFICATION);
        let mut leaves = Leaves::new();
        collect_leaves(String::new(), json!(template), &mut leaves);
        Ok(leaves)
    };
    let own = leaves_for(&before_promotion(inputs.store))?;
    let default = leaves_for(&without_settings(inputs.store))?;
    let paths = own.keys().chain(default.keys());
    let changed = paths.filter(|path| own.get(*path) != default.get(*path));
    let changed: BTreeMap<_, _> = changed.map(|path| (path, own.get(path))).collect();
    // Webhooks of clouds add the identity of a service account to a pod when the pod is created.
    let identity = &inputs.store.spec.service_account.annotations;
    Ok(super::super::digest(json!([changed, identity]).to_string().as_bytes()))
}

/// A promoted standby keeps its pods while it has `spec.standby`, so that writers do not wait a second time. But it lets
/// go of the claim of its source.
fn before_promotion(store: &EventStore) -> EventStore {
    let mut store = store.clone();
    let has_claim = store.spec.restore_from.as_ref().is_some_and(|from| from.volume.is_some());
    if store.spec.standby.is_some() && !has_claim {
        store.status = None;
        store.metadata.annotations = None;
        store.metadata.labels = None;
    }
    store
}

fn without_settings(store: &EventStore) -> EventStore {
    let spec = json!({ "image": "", "resources": {}, "storage": { "size": "0" } });
    let spec = serde_json::from_value(spec).expect("all other fields have defaults");
    EventStore { metadata: store.metadata.clone(), spec, status: None }
}

/// An entry of a list is found by its name if it has one, so a new entry does not shift the others.
fn collect_leaves(path: String, value: Value, leaves: &mut Leaves) {
    match value {
        Value::Object(fields) if !fields.is_empty() => {
            for (name, field) in fields {
                collect_leaves(format!("{path}/{name}"), field, leaves);
            }
        }
        Value::Array(entries) => {
            for (index, entry) in entries.into_iter().enumerate() {
                // One volume can be mounted twice.
                let name = entry.get("mountPath").or_else(|| entry.get("name"));
                let name = name.map_or_else(|| index.to_string(), Value::to_string);
                collect_leaves(format!("{path}/{name}"), entry, leaves);
            }
        }
        leaf => drop(leaves.insert(path, leaf)),
    }
}
