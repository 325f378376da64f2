//! Keeps the certificates of a store's authority in the namespaces of its applications, where their sidecars mount them.
//!
//! An owner must be in the namespace of its object. So these `ConfigMap`s have none, and the status lists them.

use std::collections::{BTreeMap, BTreeSet};

use futures::future::join_all;
use k8s_openapi::api::core::v1::ConfigMap;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube::{Client, ResourceExt as _};
use reckon_crds::{EventStore, pods};
use reckon_security::files::AUTHORITIES;
use tokio::time::timeout;
use tracing::debug;

use super::limits::SIDECAR_WRITE_TIMEOUT;
use crate::requests::{self, Error, bounded};
use crate::store::resources::{FIELD_MANAGER, LABEL_MANAGED_BY};

/// Writes the `ConfigMap` in each namespace with a grant, and deletes it in the others. Returns the namespaces that may
/// have it. A namespace that is missing or not managed must not stop the store, so the next reconcile repeats a failure.
pub(crate) async fn publish(client: &Client, store: &EventStore, authorities: &str) -> Vec<String> {
    write_all(client, store, Some(authorities)).await
}

/// Deletes the `ConfigMap`s of a deleted store. One that stays has no secret, so a failure does not stop the deletion.
pub(crate) async fn withdraw(client: &Client, store: &EventStore) {
    write_all(client, store, None).await;
}

async fn write_all(client: &Client, store: &EventStore, authorities: Option<&str>) -> Vec<String> {
    let (wanted, recorded) = (&granted_namespaces(store), &recorded_namespaces(store));
    let update = |namespace: String| async move {
        let content = authorities.filter(|_| wanted.contains(&namespace));
        let may_exist =
            match timeout(SIDECAR_WRITE_TIMEOUT, write(client, store, &namespace, content)).await {
                Ok(Ok(exists)) => exists,
                failed => {
                    debug!(?failed, namespace, "the CA for sidecars was not updated");
                    failed.is_err() || recorded.contains(&namespace)
                }
            };
        may_exist.then_some(namespace)
    };
    join_all((wanted | recorded).into_iter().map(update)).await.into_iter().flatten().collect()
}

fn granted_namespaces(store: &EventStore) -> BTreeSet<String> {
    let own = store.namespace().unwrap_or_default();
    let accounts =
        store.spec.access.grants.iter().filter_map(|grant| grant.to.service_account.as_deref());
    let namespaces = accounts
        .map(|account| account.split_once('/').map_or(own.as_str(), |(namespace, _)| namespace));
    // The name becomes a part of a request's path.
    namespaces.filter(|name| super::observe::is_object_name(name)).map(str::to_owned).collect()
}

fn recorded_namespaces(store: &EventStore) -> BTreeSet<String> {
    let security = store.status.as_ref().and_then(|status| status.security.as_ref());
    security.iter().flat_map(|security| security.sidecar_namespaces.clone()).collect()
}

/// Gives the `ConfigMap` this content, or deletes it. Leaves an object of a user unchanged. Returns whether the
/// operator's object exists now.
async fn write(
    client: &Client,
    store: &EventStore,
    namespace: &str,
    content: Option<&str>,
) -> Result<bool, Error> {
    let name =
        pods::sidecar_authority_name(&store.name_any(), &store.namespace().unwrap_or_default());
    let found = bounded(requests::api::<ConfigMap>(client, namespace).get_opt(&name)).await?;
    if found
        .as_ref()
        .is_some_and(|it| it.labels().get(LABEL_MANAGED_BY).is_none_or(|by| by != FIELD_MANAGER))
    {
        return Ok(false);
    }
    let uid = found.as_ref().and_then(|it| it.metadata.uid.as_ref());
    let Some(content) = content else {
        if uid.is_some() {
            requests::delete::<ConfigMap>(client, namespace, &name, uid).await?;
        }
        return Ok(false);
    };
    let data = Some(BTreeMap::from([(AUTHORITIES.to_owned(), content.to_owned())]));
    if found.as_ref().is_none_or(|it| it.data != data) {
        let labels =
            Some(BTreeMap::from([(LABEL_MANAGED_BY.to_owned(), FIELD_MANAGER.to_owned())]));
        let metadata = ObjectMeta { name: Some(name), labels, ..ObjectMeta::default() };
        requests::apply(
            client,
            namespace,
            &ConfigMap { metadata, data, ..ConfigMap::default() },
            uid,
        )
        .await?;
    }
    Ok(true)
}
