//! The revisions of operators up to 0.2.4, which listed the fields that affect pods. They tell whether a pod of such an
//! operator is current, and keep pods current if it returns. So the list must never change.

use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use reckon_crds::{EventStore, RestoreFrom};
use serde_json::json;

use super::super::data::KURRENTDB_VARIABLE;
use super::super::pod::{node_image, variable};
use super::super::read_replicas::LAG_VARIABLE;
use super::super::stateful_set::depends_on_restore;
use super::super::{ANNOTATION_CONFIGURATION, ANNOTATION_RESTART, Inputs, digest, monitoring};
use super::{ANNOTATION_RESTARTED_AT, Annotations, template_annotations};

/// The annotation of a pod with a digest of the listed fields.
pub(super) const ANNOTATION_SPECIFICATION: &str = "reckon.dev/specification";

/// The label that a `StatefulSet` puts on its pods.
pub(super) const LABEL_REVISION: &str = "controller-revision-hash";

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
}

/// Whether a pod of an earlier operator needs no replacement.
pub(super) fn is_current(pod: &Pod, set: &StatefulSet, store: &EventStore) -> bool {
    let old = pod.spec.as_ref();
    let new = set.spec.as_ref().and_then(|spec| spec.template.spec.as_ref());
    let needs_restore = restore_to_outgrow(store)
        .is_some_and(|from| depends_on_restore(old, from) && !depends_on_restore(new, from));
    let differs = |name| variable(old, name) != variable(new, name);
    // The list lacks the fields behind these variables.
    if needs_restore || differs(KURRENTDB_VARIABLE) || differs(LAG_VARIABLE) {
        return false;
    }
    let Some(template) =
        template_annotations(set).filter(|it| it.contains_key(ANNOTATION_SPECIFICATION))
    else {
        let newest = set.status.as_ref().and_then(|status| status.update_revision.as_ref());
        return pod.labels().get(LABEL_REVISION) == newest;
    };
    let has_same = |names: &[&str]| {
        names.iter().all(|name| pod.annotations().get(*name) == template.get(*name))
    };
    if pod.annotations().contains_key(ANNOTATION_SPECIFICATION) {
        return has_same(&[ANNOTATION_SPECIFICATION, ANNOTATION_RESTARTED_AT]);
    }
    // The first operators wrote only these.
    node_image(old) == node_image(new)
        && has_same(&[ANNOTATION_CONFIGURATION, ANNOTATION_RESTART, ANNOTATION_RESTARTED_AT])
}

/// The restore whose Secret and claim no pod may require once the store exists. A promoted standby keeps its pods while
/// it has `spec.standby`, so that writers do not wait a second time. But it lets go of the claim of its source.
fn restore_to_outgrow(store: &EventStore) -> Option<&RestoreFrom> {
    store
        .spec
        .restore_from
        .as_ref()
        .filter(|from| store.spec.standby.is_none() || from.volume.is_some())
}
