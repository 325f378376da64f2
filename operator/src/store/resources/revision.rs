//! Revisions of pods. A pod is outdated only if its specification changed, not if a newer operator builds pods
//! differently.

use std::collections::BTreeMap;

use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{Pod, PodTemplateSpec};
use kube::ResourceExt;
use reckon_crds::{EventStore, RestoreFrom};
use serde_json::json;

use super::pod::node_image;
use super::stateful_set::depends_on_restore;
use super::voter_settings::ANNOTATION_LACKS_SETTINGS;
use super::{ANNOTATION_CONFIGURATION, ANNOTATION_RESTART, Inputs, digest, monitoring};

/// The annotation of a pod with a digest of the specification's fields that affect pods.
const ANNOTATION_SPECIFICATION: &str = "reckon.dev/specification";

/// The annotation of a pod with the UID of the Secret that contains its backup credentials.
pub const ANNOTATION_CREDENTIALS: &str = "reckon.dev/credentials";

/// The annotation of a pod that was created without the claim for its backups, because the claim did not exist.
const ANNOTATION_LACKS_CLAIM: &str = "reckon.dev/lacks-backup-claim";

/// The annotation of a pod that was created without archives, because their Secret or claim did not exist.
const ANNOTATION_LACKS_ARCHIVE: &str = "reckon.dev/lacks-archive";

/// The annotation that `kubectl rollout restart` adds to a template.
const ANNOTATION_RESTARTED_AT: &str = "kubectl.kubernetes.io/restartedAt";

/// The label that a `StatefulSet` puts on its pods.
const LABEL_REVISION: &str = "controller-revision-hash";

/// The init container with which Velero delays a pod while it writes the files of its volumes.
const VELERO_CONTAINER: &str = "restore-wait";

type Annotations = BTreeMap<String, String>;

/// Adds the annotations that identify the revision of a pod. A later version may add fields to the digest only if they
/// are absent by default: otherwise an upgrade of the operator would replace all pods.
pub(super) fn annotate(
    annotations: &mut Annotations,
    inputs: Inputs<'_>,
    image: &str,
    configuration_digest: &str,
) {
    let spec = &inputs.store.spec;
    let mut relevant = json!({
        "backup": spec.backup.as_ref().map(|backup| [&backup.volume, &backup.credentials]),
        "configuration": configuration_digest,
        "image": image,
        "imagePullSecrets": spec.image_pull_secrets,
        "podMetadata": spec.pod_metadata,
        "resources": spec.resources,
        "restart": spec.restart,
        "scheduling": spec.scheduling,
        "trustedCertificates": spec.trusted_certificates,
    });
    // Webhooks of clouds add the identity of a service account to a pod only when the pod is created.
    if !spec.service_account.is_empty() {
        relevant["serviceAccount"] = json!(spec.service_account);
    }
    if let Some(archive) = &spec.archive {
        relevant["archive"] = json!(archive);
    }
    if let Some(backup) = &spec.backup
        && let Some(continuous) = &backup.continuous
    {
        relevant["continuousBackup"] = json!([backup.url, continuous.interval]);
    }
    if let Some(encryption) = &spec.encryption {
        relevant["masterKeySecret"] = json!(encryption.master_key_secret);
    }
    if let Some(secret) = monitoring::credentials(inputs.store) {
        relevant["otlpCredentials"] = json!(secret.secret_ref.map(|it| it.name));
    }
    let specification = digest(relevant.to_string().as_bytes());
    annotations.insert(ANNOTATION_SPECIFICATION.to_owned(), specification);
    if let Some(uid) = inputs.credentials {
        annotations.insert(ANNOTATION_CREDENTIALS.to_owned(), uid.to_owned());
    }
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
    Some(template_annotations(set).and_then(pod_revision).unwrap_or_else(|| revision.clone()))
}

/// The restore whose Secret and claim no pod may require once the store exists. A promoted standby keeps its pods while
/// it has `spec.standby`, so that writers do not wait a second time. But it lets go of the claim of its source.
pub fn restore_to_outgrow(store: &EventStore) -> Option<&RestoreFrom> {
    store
        .spec
        .restore_from
        .as_ref()
        .filter(|from| store.spec.standby.is_none() || from.volume.is_some())
}

/// The revision of a pod. Pods of older operators lack the annotation. They count as current while the image and all
/// annotations that existed then are unchanged.
///
/// A pod without the claim for its backups is outdated when new pods have this claim. A pod with the claim stays current
/// when the claim is deleted: its replacement would gain nothing. The same applies to the objects for archives, and to settings.
pub fn of_pod(
    pod: &Pod,
    set: Option<&StatefulSet>,
    restore: Option<&RestoreFrom>,
) -> Option<String> {
    if awaits_files(pod) {
        // Its replacement would start on an incomplete volume.
        return set.and_then(newest);
    }
    let new_pod = set.and_then(|set| set.spec.as_ref()?.template.spec.as_ref());
    if restore.is_some_and(|from| {
        depends_on_restore(pod.spec.as_ref(), from) && !depends_on_restore(new_pod, from)
    }) {
        return Some("of the restore".to_owned());
    }
    let template = set.and_then(template_annotations);
    if let Some(revision) = pod_revision(pod.annotations()) {
        let is_outdated =
            [ANNOTATION_LACKS_CLAIM, ANNOTATION_LACKS_ARCHIVE, ANNOTATION_LACKS_SETTINGS]
                .into_iter()
                .any(|lack| {
                    let new_pods_lack_it = template.is_some_and(|it| it.contains_key(lack));
                    pod.annotations().contains_key(lack) && !new_pods_lack_it
                });
        return Some(if is_outdated { format!("{revision} incomplete") } else { revision });
    }
    if let Some(annotations) = template
        && let Some(revision) = pod_revision(annotations)
        && node_image(pod.spec.as_ref()) == node_image(new_pod)
        && [ANNOTATION_CONFIGURATION, ANNOTATION_RESTART, ANNOTATION_RESTARTED_AT]
            .iter()
            .all(|name| pod.annotations().get(*name) == annotations.get(*name))
    {
        return Some(revision);
    }
    pod.labels().get(LABEL_REVISION).cloned()
}

/// The UID of the Secret with the backup credentials of new pods.
pub fn credentials(set: &StatefulSet) -> Option<String> {
    template_annotations(set)?.get(ANNOTATION_CREDENTIALS).cloned()
}

fn pod_revision(annotations: &Annotations) -> Option<String> {
    let specification = annotations.get(ANNOTATION_SPECIFICATION)?;
    let others = [ANNOTATION_CREDENTIALS, ANNOTATION_RESTARTED_AT];
    let others = others.iter().filter_map(|name| annotations.get(*name));
    Some(others.fold(specification.clone(), |all, other| format!("{all} {other}")))
}

pub(super) fn template_annotations(set: &StatefulSet) -> Option<&Annotations> {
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
        for (pods, sets, is_current) in [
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
                of_pod(&pod, Some(&set), None) == newest(&set),
                is_current,
                "{pods:?} {sets:?}"
            );
        }
    }
}
