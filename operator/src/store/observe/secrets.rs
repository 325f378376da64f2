//! Reads the Secrets in the environment of the nodes. A process never sees a change of its environment, so its pod is
//! replaced.

use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::Secret;
use kube::{Client, ResourceExt};
use reckon_crds::EventStore;

use crate::requests::{Error, api, bounded};
use crate::store::resources::credentials::{secret_digest, secret_names};
use crate::store::resources::revision::{self, SecretDigests};

/// A Secret that was deleted keeps its last values here: new pods would only lose its keys.
#[derive(Debug, Default)]
pub struct Secrets {
    pub digests: SecretDigests,
    /// The name of the Secret in `spec.backup.credentials`, if it does not exist.
    pub missing_for_backups: Option<String>,
}

pub(super) async fn observe(
    client: &Client,
    store: &EventStore,
    set: Option<&StatefulSet>,
) -> Result<Secrets, Error> {
    let all = api::<Secret>(client, &store.namespace().unwrap_or_default());
    let of_backups = store.spec.backup.as_ref().and_then(|backup| backup.credentials.as_deref());
    let before = set.and_then(revision::template_annotations).and_then(revision::read_secrets);
    let mut secrets = Secrets::default();
    for name in secret_names(store) {
        let found = bounded(all.get_opt(name)).await?;
        let digest =
            found.as_ref().map(secret_digest).or_else(|| before.as_ref()?.get(name).cloned());
        secrets.digests.extend(digest.map(|digest| (name.to_owned(), digest)));
        if of_backups == Some(name) {
            secrets.missing_for_backups = found.is_none().then(|| name.to_owned());
        }
    }
    Ok(secrets)
}
