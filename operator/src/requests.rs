//! Requests to the API server for all controllers. They have a timeout, use the operator's field manager, and take the
//! observed version of an object as a precondition.

use std::fmt::Debug;
use std::time::Duration;

use k8s_openapi::NamespaceResourceScope;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube::api::{Api, DeleteParams, ListParams, Patch, PatchParams, Preconditions};
use kube::core::DeserializeGuard;
use kube::{Client, Resource, ResourceExt};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::json;

use crate::failpoint;

/// The field manager of the fields that the operator applies.
pub const FIELD_MANAGER: &str = "reckon-operator";

/// The timeout of a request to the API server.
pub const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// The number of objects in a page of a list. Each needs tens of kilobytes while its page is decoded.
pub const PAGE_OBJECTS: u32 = 100;

/// The cause in the refusal of a new object in a namespace that is being deleted.
const NAMESPACE_TERMINATING: &str = "NamespaceTerminating";

/// Why a request failed.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The API server refused.
    #[error("{}", describe(.0))]
    Kubernetes(#[from] kube::Error),
    /// The API server did not answer in time.
    #[error("the API server did not answer within {REQUEST_TIMEOUT:?}")]
    Timeout,
}

impl Error {
    /// Whether another client changed the object meanwhile, or it does not exist.
    pub fn conflict(&self) -> bool {
        matches!(self, Self::Kubernetes(kube::Error::Api(status))
            if status.is_conflict() || status.is_not_found())
    }

    /// Whether the API server lacks the requested type. It then answers without the reason that `is_not_found` needs.
    pub fn is_unserved(&self) -> bool {
        matches!(self, Self::Kubernetes(kube::Error::Api(status)) if status.code == 404)
    }

    /// Whether a retry may succeed without a change by a person.
    pub fn retryable(&self) -> bool {
        match self {
            Self::Kubernetes(kube::Error::Api(status)) => !status.is_forbidden(),
            Self::Kubernetes(_) | Self::Timeout => true,
        }
    }

    /// Whether the API server refused a new object because its namespace is being deleted.
    pub fn of_deleted_namespace(&self) -> bool {
        let Self::Kubernetes(kube::Error::Api(status)) = self else { return false };
        let mut causes = status.details.iter().flat_map(|details| &details.causes);
        causes.any(|cause| cause.reason == NAMESPACE_TERMINATING)
    }
}

/// The text of `kube` for a refusal repeats its message in a dump of all its fields.
fn describe(error: &kube::Error) -> String {
    match error {
        kube::Error::Api(status) if !status.message.is_empty() => status.message.clone(),
        other => other.to_string(),
    }
}

/// Adds the timeout to a request to the API server.
pub async fn bounded<T>(request: impl Future<Output = Result<T, kube::Error>>) -> Result<T, Error> {
    match tokio::time::timeout(REQUEST_TIMEOUT, request).await {
        Ok(answer) => Ok(answer?),
        Err(_) => Err(Error::Timeout),
    }
}

/// A namespaced resource whose type is known at compile time.
pub trait Namespaced:
    Resource<Scope = NamespaceResourceScope, DynamicType = ()> + DeserializeOwned + Clone + Debug
{
}

impl<K> Namespaced for K where
    K: Resource<Scope = NamespaceResourceScope, DynamicType = ()>
        + DeserializeOwned
        + Clone
        + Debug
{
}

/// The objects of one namespace.
pub fn api<K: Namespaced>(client: &Client, namespace: &str) -> Api<K> {
    Api::namespaced(client.clone(), namespace)
}

/// Lists the selected objects, without their managed fields. Only one page of the others is in memory.
pub async fn list<K: Namespaced>(
    objects: &Api<K>,
    is_selected: impl Fn(&K) -> bool,
) -> Result<Vec<K>, Error> {
    let (mut selected, mut params) = (Vec::new(), ListParams::default().limit(PAGE_OBJECTS));
    loop {
        let page = bounded(objects.list(&params)).await?;
        for mut object in page.items.into_iter().filter(&is_selected) {
            object.meta_mut().managed_fields = None;
            selected.push(object);
        }
        params.continue_token = page.metadata.continue_.filter(|token| !token.is_empty());
        if params.continue_token.is_none() {
            return Ok(selected);
        }
    }
}

/// Like [`list`], for the objects of a namespace that fit their type.
pub async fn list_readable<K: Namespaced>(
    client: &Client,
    namespace: &str,
    is_selected: impl Fn(&K) -> bool,
) -> Result<Vec<K>, Error> {
    let objects = api::<DeserializeGuard<K>>(client, namespace);
    let listed = list(&objects, |it| it.0.as_ref().is_ok_and(&is_selected)).await?;
    Ok(listed.into_iter().filter_map(|it| it.0.ok()).collect())
}

/// The metadata of the object with this name, if it exists.
pub async fn metadata<K: Namespaced>(
    client: &Client,
    namespace: &str,
    name: &str,
) -> Result<Option<ObjectMeta>, Error> {
    let found = bounded(api::<K>(client, namespace).get_metadata_opt(name)).await?;
    Ok(found.map(|found| found.metadata))
}

/// Applies an object. With `seen_uid` it updates that object and overrides other field managers; without, it creates a
/// new one. An object that was created meanwhile is not overwritten.
pub async fn apply<K>(
    client: &Client,
    namespace: &str,
    object: &K,
    seen_uid: Option<&String>,
) -> Result<K, Error>
where
    K: Namespaced + Serialize,
{
    let mut object = object.clone();
    let mut params = PatchParams::apply(FIELD_MANAGER);
    if let Some(uid) = seen_uid {
        object.meta_mut().uid = Some(uid.clone());
        params = params.force();
    }
    let (name, patch) = (object.name_any(), Patch::Apply(&object));
    let applied = bounded(api::<K>(client, namespace).patch(&name, &params, &patch)).await?;
    failpoint::reach("Apply", &K::kind(&()));
    Ok(applied)
}

/// Applies only the status of an object, if the object has not changed since it was observed.
pub async fn apply_status<K, S>(client: &Client, object: &K, status: &S) -> Result<K, Error>
where
    K: Namespaced,
    S: Serialize,
{
    let name = object.name_any();
    let patch = json!({
        "apiVersion": K::api_version(&()),
        "kind": K::kind(&()),
        "metadata": { "name": name, "resourceVersion": object.resource_version() },
        "status": status,
    });
    let params = PatchParams::apply(FIELD_MANAGER).force();
    let api: Api<K> = api(client, &object.namespace().unwrap_or_default());
    let applied = bounded(api.patch_status(&name, &params, &Patch::Apply(patch))).await?;
    failpoint::reach("Status", &K::kind(&()));
    Ok(applied)
}

/// Patches an object. A UID or a resource version in the patch is a precondition.
pub async fn merge<K: Namespaced>(
    client: &Client,
    namespace: &str,
    name: &str,
    patch: serde_json::Value,
) -> Result<K, Error> {
    let (params, patch) = (PatchParams::default(), Patch::Merge(patch));
    bounded(api::<K>(client, namespace).patch(name, &params, &patch)).await
}

/// Sets the finalizers of an object, if the object has not changed since it was observed.
pub async fn set_finalizers<K: Namespaced>(
    client: &Client,
    object: &K,
    finalizers: Vec<String>,
) -> Result<K, Error> {
    let patch = json!({
        "metadata": {
            "resourceVersion": object.resource_version(),
            "finalizers": finalizers,
        },
    });
    let namespace = object.namespace().unwrap_or_default();
    merge(client, &namespace, &object.name_any(), patch).await
}

/// Deletes an object, if it has this UID. It is not an error if the object does not exist.
pub async fn delete<K: Namespaced>(
    client: &Client,
    namespace: &str,
    name: &str,
    uid: Option<&String>,
) -> Result<(), Error> {
    delete_with::<K>(client, namespace, name, uid, DeleteParams::background()).await
}

/// Deletes the object with this UID, but keeps the objects that it owns.
pub async fn delete_and_orphan<K: Namespaced>(
    client: &Client,
    namespace: &str,
    name: &str,
    uid: &String,
) -> Result<(), Error> {
    delete_with::<K>(client, namespace, name, Some(uid), DeleteParams::orphan()).await
}

async fn delete_with<K: Namespaced>(
    client: &Client,
    namespace: &str,
    name: &str,
    uid: Option<&String>,
    mut params: DeleteParams,
) -> Result<(), Error> {
    params.preconditions =
        uid.map(|uid| Preconditions { uid: Some(uid.clone()), resource_version: None });
    match bounded(api::<K>(client, namespace).delete(name, &params)).await {
        Err(Error::Kubernetes(kube::Error::Api(status))) if status.is_not_found() => Ok(()),
        outcome => {
            outcome?;
            failpoint::reach("Delete", &K::kind(&()));
            Ok(())
        }
    }
}
