//! Revisions of pods. A pod is outdated if its resource gives another pod now, or a Secret in its environment has changed.
//! It stays current if a newer operator changes what all pods have in common.

mod difference;
mod listed;

use std::collections::BTreeMap;

use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{Pod, PodTemplateSpec};
use kube::ResourceExt;
use reckon_crds::EventStore;

use super::Inputs;
use super::settings::ANNOTATION_LACKS_SETTINGS;

/// The annotation of a pod with a digest of what its resource adds to a default pod.
const ANNOTATION_POD: &str = "reckon.dev/pod";

/// The annotation of a pod with [`SecretDigests`], as JSON.
const ANNOTATION_SECRETS: &str = "reckon.dev/secrets";

/// The annotation of a pod that was created without the claim for its backups, because the claim did not exist.
const ANNOTATION_LACKS_CLAIM: &str = "reckon.dev/lacks-backup-claim";

/// The annotation of a pod that was created without archives, because their Secret or claim did not exist.
const ANNOTATION_LACKS_ARCHIVE: &str = "reckon.dev/lacks-archive";

/// The annotation that `kubectl rollout restart` adds to a template.
const ANNOTATION_RESTARTED_AT: &str = "kubectl.kubernetes.io/restartedAt";

/// The init container with which Velero delays a pod while it writes the files of its volumes.
const VELERO_CONTAINER: &str = "restore-wait";

type Annotations = BTreeMap<String, String>;

/// Digests of the contents of the Secrets in a pod's environment, by name.
pub type SecretDigests = BTreeMap<String, String>;

/// Adds the revision to a template. `build` builds such a template from any inputs.
pub(super) fn add(
    template: &mut PodTemplateSpec,
    inputs: Inputs<'_>,
    build: impl Fn(Inputs<'_>) -> Result<PodTemplateSpec, super::Error>,
) -> Result<(), super::Error> {
    let annotations = template.metadata.get_or_insert_default().annotations.get_or_insert_default();
    annotations.insert(ANNOTATION_POD.to_owned(), difference::digest(inputs, build)?);
    annotations
        .insert(ANNOTATION_SECRETS.to_owned(), serde_json::json!(inputs.secrets).to_string());
    Ok(())
}

/// Adds the annotations about what a pod lacks, and those that earlier operators read.
pub(super) fn annotate(
    annotations: &mut Annotations,
    inputs: Inputs<'_>,
    image: &str,
    configuration_digest: &str,
) {
    listed::annotate(annotations, inputs, image, configuration_digest);
    if inputs.lacks_archive_objects {
        annotations.insert(ANNOTATION_LACKS_ARCHIVE.to_owned(), "true".to_owned());
    }
    if inputs.lacks_backup_claim {
        annotations.insert(ANNOTATION_LACKS_CLAIM.to_owned(), "true".to_owned());
    }
}

/// The revision of new pods, once the `StatefulSet` controller has processed the latest template.
pub fn newest(set: &StatefulSet) -> Option<String> {
    let status = set.status.as_ref()?;
    let seen = status.observed_generation == set.metadata.generation;
    let revision =
        status.update_revision.as_ref().filter(|revision| seen && !revision.is_empty())?;
    Some(template_annotations(set).and_then(read_revision).unwrap_or_else(|| revision.clone()))
}

/// The revision of a pod.
///
/// A pod without the claim for its backups is outdated when new pods have this claim. A pod with the claim stays current
/// when the claim is deleted: its replacement would gain nothing. The same applies to the objects for archives, and to settings.
pub fn of_pod(pod: &Pod, set: Option<&StatefulSet>, store: &EventStore) -> Option<String> {
    if awaits_files(pod) {
        // Its replacement would start on an incomplete volume.
        return set.and_then(newest);
    }
    let template = set.and_then(template_annotations);
    let is_incomplete =
        [ANNOTATION_LACKS_CLAIM, ANNOTATION_LACKS_ARCHIVE, ANNOTATION_LACKS_SETTINGS]
            .into_iter()
            .any(|lack| {
                let new_pods_lack_it = template.is_some_and(|it| it.contains_key(lack));
                pod.annotations().contains_key(lack) && !new_pods_lack_it
            });
    if is_incomplete {
        return Some("incomplete".to_owned());
    }
    if template.is_some_and(|it| it.contains_key(ANNOTATION_POD))
        && pod.annotations().contains_key(ANNOTATION_POD)
    {
        return read_revision(pod.annotations());
    }
    if listed::is_current(pod, set?, store) {
        set.and_then(newest)
    } else {
        Some("earlier".to_owned())
    }
}

/// The annotations with the revision that a current pod of an earlier operator lacks. With them, it follows all changes.
pub fn missing_annotations(
    pod: &Pod,
    set: &StatefulSet,
    store: &EventStore,
) -> Option<Annotations> {
    if pod.annotations().contains_key(ANNOTATION_POD) || !listed::is_current(pod, set, store) {
        return None;
    }
    let template = template_annotations(set)?;
    let copy = |name: &str| Some((name.to_owned(), template.get(name)?.clone()));
    [ANNOTATION_POD, ANNOTATION_SECRETS].into_iter().map(copy).collect()
}

/// The Secrets in the annotations of a pod or a template; `None` if an earlier operator has written them.
pub fn read_secrets(annotations: &Annotations) -> Option<SecretDigests> {
    serde_json::from_str(annotations.get(ANNOTATION_SECRETS)?).ok()
}

fn read_revision(annotations: &Annotations) -> Option<String> {
    let pod = annotations.get(ANNOTATION_POD)?;
    let others = [ANNOTATION_SECRETS, ANNOTATION_RESTARTED_AT];
    let others = others.iter().filter_map(|name| annotations.get(*name));
    Some(others.fold(pod.clone(), |all, other| format!("{all} {other}")))
}

pub fn template_annotations(set: &StatefulSet) -> Option<&Annotations> {
    let PodTemplateSpec { metadata, .. } = &set.spec.as_ref()?.template;
    metadata.as_ref()?.annotations.as_ref()
}

/// Whether Velero has yet to complete the volumes of a pod.
fn awaits_files(pod: &Pod) -> bool {
    let mut containers = pod.spec.iter().flat_map(|spec| spec.init_containers.iter().flatten());
    let statuses = pod.status.iter().flat_map(|it| it.init_container_statuses.iter().flatten());
    let mut exits = statuses
        .filter(|it| it.name == VELERO_CONTAINER)
        .filter_map(|it| it.state.as_ref()?.terminated.as_ref());
    containers.any(|it| it.name == VELERO_CONTAINER) && !exits.any(|exit| exit.exit_code == 0)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::super::ANNOTATION_CONFIGURATION;
    use super::super::tests::store;
    use super::listed::{ANNOTATION_SPECIFICATION, LABEL_REVISION};
    use super::*;

    fn set(annotations: &Value, image: &str) -> StatefulSet {
        serde_json::from_value(json!({
            "metadata": { "generation": 3 },
            "spec": {
                "selector": {}, "serviceName": "",
                "template": {
                    "metadata": { "annotations": annotations },
                    "spec": { "containers": [{ "name": "node", "image": image }] },
                },
            },
            "status": { "replicas": 1, "observedGeneration": 3, "updateRevision": "hash-2" },
        }))
        .expect("a StatefulSet")
    }

    fn pod(annotations: &Value, image: &str) -> Pod {
        serde_json::from_value(json!({
            "metadata": { "annotations": annotations, "labels": { LABEL_REVISION: "hash-1" } },
            "spec": { "containers": [{ "name": "proxy" }, { "name": "node", "image": image }] },
        }))
        .expect("a pod")
    }

    #[test]
    fn only_specification_changes_outdate_pods() {
        let new = json!({ ANNOTATION_SPECIFICATION: "a", ANNOTATION_CONFIGURATION: "c" });
        let restarted = json!({ ANNOTATION_SPECIFICATION: "a", ANNOTATION_RESTARTED_AT: "today" });
        let old = json!({ ANNOTATION_CONFIGURATION: "c" });
        let reconfigured = json!({ ANNOTATION_CONFIGURATION: "d" });
        let lacks_claim = json!({
            ANNOTATION_SPECIFICATION: "a", ANNOTATION_CONFIGURATION: "c",
            ANNOTATION_LACKS_CLAIM: "true",
        });
        let lacks_archive =
            json!({ ANNOTATION_SPECIFICATION: "a", ANNOTATION_LACKS_ARCHIVE: "true" });
        let derived = |pod: &str, secrets: &str| json!({ ANNOTATION_SPECIFICATION: "a", ANNOTATION_POD: pod, ANNOTATION_SECRETS: secrets });
        let (first, changed, rotated) = (derived("p", "s"), derived("q", "s"), derived("p", "t"));
        for (pods, sets, is_current) in [
            ((&first, "node:1"), (&first, "node:1"), true),
            ((&first, "node:1"), (&changed, "node:1"), false),
            ((&first, "node:1"), (&rotated, "node:1"), false),
            ((&new, "node:1"), (&first, "node:1"), true),
            ((&new, "node:1"), (&new, "node:1"), true),
            // An admission webhook changed the image. The digest contains the specified image.
            ((&new, "mirror/node:1"), (&new, "node:1"), true),
            ((&new, "node:1"), (&restarted, "node:1"), false),
            ((&old, "node:1"), (&new, "node:1"), true),
            ((&old, "node:1"), (&new, "node:2"), false),
            ((&reconfigured, "node:1"), (&new, "node:1"), false),
            ((&old, "node:1"), (&old, "node:1"), false),
            // The claim for backups was created, is still missing, or was deleted.
            ((&lacks_claim, "node:1"), (&new, "node:1"), false),
            ((&lacks_claim, "node:1"), (&lacks_claim, "node:1"), true),
            ((&new, "node:1"), (&lacks_claim, "node:1"), true),
            ((&lacks_archive, "node:1"), (&new, "node:1"), false),
            ((&new, "node:1"), (&lacks_archive, "node:1"), true),
        ] {
            let (pod, set) = (pod(pods.0, pods.1), set(sets.0, sets.1));
            assert_eq!(
                of_pod(&pod, Some(&set), &store(json!({}))) == newest(&set),
                is_current,
                "{pods:?} {sets:?}"
            );
        }
    }
}
