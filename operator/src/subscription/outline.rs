//! The fields of an unreadable `Subscription` that other resources depend on. It still holds back removals, and its sink
//! keeps its grant.

use kube::api::ObjectMeta;
use kube::core::DeserializeGuard;
use kube::{Client, Resource, ResourceExt};
use reckon_crds::{StoreRef, Subscription};
use serde::Deserialize;

use crate::requests::{self, Error, api, bounded};

/// A `Subscription`, without the fields that can make it unreadable.
#[derive(Debug, Clone, Deserialize, Resource)]
#[resource(inherit = Subscription)]
pub struct Outline {
    pub metadata: ObjectMeta,
    spec: OutlineSpec,
}

#[derive(Debug, Clone, Deserialize)]
#[serde(rename_all = "camelCase")]
struct OutlineSpec {
    store_ref: StoreRef,
    name: Option<String>,
}

impl Outline {
    /// The name of the subscription in the store.
    pub fn subscription(&self) -> String {
        self.spec.name.clone().unwrap_or_else(|| self.name_any())
    }
}

/// Lists the unreadable subscriptions of a store.
pub(crate) async fn list_unreadable(
    client: &Client,
    namespace: &str,
    store: &str,
) -> Result<Vec<Outline>, Error> {
    let all = api::<DeserializeGuard<Subscription>>(client, namespace);
    let unreadable = requests::list(&all, |one| one.0.is_err()).await?;
    read(client, namespace, store, unreadable.iter().map(ResourceExt::name_any).collect()).await
}

/// Reads those of the named resources that exist, and belong to the store.
pub(super) async fn read(
    client: &Client,
    namespace: &str,
    store: &str,
    resources: Vec<String>,
) -> Result<Vec<Outline>, Error> {
    let mut outlines = Vec::new();
    for resource in resources {
        let found = bounded(api::<Outline>(client, namespace).get_opt(&resource)).await?;
        outlines.extend(found.filter(|it| it.spec.store_ref.name == store));
    }
    Ok(outlines)
}
