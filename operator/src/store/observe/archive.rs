//! Observes the objects that archives need.

use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod, Secret};
use kube::{Client, ResourceExt};
use reckon_crds::EventStore;

use super::Error;
use crate::requests;
use crate::store::plan::ArchiveView;
use crate::store::resources::{ARCHIVE_URL_VARIABLE, pod};

/// `None` without `spec.archive`.
pub(super) async fn observe(
    client: &Client,
    store: &EventStore,
    pods: &[Pod],
) -> Result<Option<ArchiveView>, Error> {
    let Some(spec) = &store.spec.archive else { return Ok(None) };
    let namespace = store.namespace().unwrap_or_default();
    let mut missing = None;
    if let Some(name) = &spec.credentials {
        let found = requests::metadata::<Secret>(client, &namespace, name).await?;
        missing = found.is_none().then(|| format!("Secret {name}"));
    }
    if let Some(name) = &spec.volume {
        let found = requests::metadata::<PersistentVolumeClaim>(client, &namespace, name).await?;
        if found.is_none_or(|claim| claim.deletion_timestamp.is_some()) {
            missing = Some(format!("claim {name}"));
        }
    }
    let outdated_pod = pods.iter().find(|pod| !has_url(pod, &spec.url)).map(ResourceExt::name_any);
    Ok(Some(ArchiveView { missing, outdated_pod }))
}

fn has_url(pod: &Pod, url: &str) -> bool {
    pod::variable(pod.spec.as_ref(), ARCHIVE_URL_VARIABLE) == Some(url)
}
