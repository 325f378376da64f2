//! Finds the store of a subscription, and the nodes that answer for it. The subscriptions of a store share the result.
//!
//! The answer of a node counts only if it reports the UID of the current pod and the cluster id of the store, because a
//! pod address may have been reused.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;

use k8s_openapi::api::core::v1::Pod;
use kube::api::ListParams;
use kube::core::DeserializeGuard;
use kube::{Client, ResourceExt};
use reckon_crds::EventStore;
use tokio::time::Instant;
use tonic::{Code, Status};

use super::plan::{Registration, StoreView};
use super::service::Service;
use crate::nodes::{Address, Nodes};
use crate::requests::{Error, api, bounded};
use crate::store::context::Context as Operator;
use crate::store::observe::{address, is_ready};
use crate::store::plan::Role;
use crate::store::resources::{LABEL_ROLE, selector_text};
use crate::store::security;

/// A store as its subscriptions see it.
#[derive(Debug)]
pub struct Located {
    /// The resource, if it exists.
    pub store: Option<EventStore>,
    /// Its ready pods, the leader first.
    pub pods: Vec<Pod>,
    /// The nodes that have answered, in the same order, or why none was asked.
    nodes: Result<Vec<Address>, StoreView>,
    /// Set when no node could answer a read. If each subscription waited for the timeouts, those of other stores would
    /// wait behind them.
    outage: OnceLock<(StoreView, Instant)>,
    at: Instant,
}

/// The result of a search. It is locked during the search.
type Slot = Arc<tokio::sync::Mutex<Option<Arc<Located>>>>;

/// The stores that were located last, by namespace and name.
#[derive(Debug, Default)]
pub struct Stores {
    slots: Mutex<HashMap<(String, String), Slot>>,
}

impl Located {
    /// Reads a subscription from the first node that answers. Also returns this node.
    pub async fn ask(&self, nodes: &Nodes, name: &str) -> (StoreView, Option<Address>) {
        let addresses = match (&self.nodes, self.outage.get()) {
            (Err(view), _) | (_, Some((view, _))) => return (view.clone(), None),
            (Ok(addresses), None) => addresses,
        };
        let mut refusal = Status::unavailable("none of its nodes answers.");
        for address in addresses {
            match read_subscription(&Service::new(nodes, address), name).await {
                Ok(view) => return (view, Some(address.clone())),
                Err(status) => refusal = status,
            }
        }
        let view = StoreView::Unreachable(refusal.message().to_owned());
        if matches!(refusal.code(), Code::Unavailable | Code::DeadlineExceeded | Code::Cancelled) {
            self.outage.get_or_init(|| (view.clone(), Instant::now()));
        }
        (view, None)
    }

    fn age(&self) -> Duration {
        self.outage.get().map_or(self.at, |(_, at)| *at).elapsed()
    }
}

impl Stores {
    /// Locates a store, unless the last result is younger than `age_max`.
    pub async fn locate(
        &self,
        operator: &Operator,
        namespace: &str,
        name: &str,
        age_max: Duration,
    ) -> Result<Arc<Located>, Error> {
        let slot = Arc::clone(self.lock().entry((namespace.into(), name.into())).or_default());
        let mut slot = slot.lock().await;
        if let Some(located) = slot.as_ref().filter(|located| located.age() < age_max) {
            return Ok(Arc::clone(located));
        }
        let located = Box::pin(locate(operator, namespace, name)).await?;
        Ok(Arc::clone(slot.insert(Arc::new(located))))
    }

    /// Discards the result for a store, also that of a running search.
    pub fn forget(&self, namespace: &str, name: &str) {
        self.lock().remove(&(namespace.into(), name.into()));
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<(String, String), Slot>> {
        self.slots.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

async fn locate(operator: &Operator, namespace: &str, name: &str) -> Result<Located, Error> {
    let stores = api::<DeserializeGuard<EventStore>>(&operator.client, namespace);
    let store = bounded(stores.get_opt(name)).await?.map(|it| it.0.ok());
    let mut pods = Vec::new();
    let nodes = match &store {
        None => Err(StoreView::Missing),
        Some(None) => Err(StoreView::Unreachable("its resource is unreadable.".to_owned())),
        Some(Some(store)) if store.metadata.deletion_timestamp.is_some() => {
            Err(StoreView::Deleting)
        }
        Some(Some(store)) => {
            pods = ready_pods(&operator.client, namespace, name).await?;
            find_nodes(operator, store, &pods).await.map_err(StoreView::Unreachable)
        }
    };
    let store = store.flatten();
    Ok(Located { store, pods, nodes, outage: OnceLock::new(), at: Instant::now() })
}

async fn ready_pods(client: &Client, namespace: &str, store: &str) -> Result<Vec<Pod>, Error> {
    let ours = ListParams::default().labels(&selector_text(store));
    let mut pods = bounded(api::<Pod>(client, namespace).list(&ours)).await?.items;
    pods.retain(is_ready);
    pods.sort_by_key(|pod| {
        pod.labels().get(LABEL_ROLE).is_none_or(|role| role != Role::Leader.label())
    });
    // They are most of the memory of a pod.
    for pod in &mut pods {
        pod.metadata.managed_fields = None;
    }
    Ok(pods)
}

async fn find_nodes(
    operator: &Operator,
    store: &EventStore,
    pods: &[Pod],
) -> Result<Vec<Address>, String> {
    let cluster_id = store.status.as_ref().and_then(|status| status.cluster_id.as_ref());
    let cluster_id = cluster_id.ok_or("it has not been initialised yet.")?;
    if pods.is_empty() {
        return Err("none of its pods is ready.".to_owned());
    }
    let authority = security::read_authority(&operator.client, store).await;
    let authority = authority.map_err(|error| format!("its authority cannot be read: {error}."))?;
    let credentials = security::credentials(store, authority.as_ref());
    let namespace = store.namespace().unwrap_or_default();
    let addresses = pods.iter().filter_map(|pod| address(pod, &namespace, credentials.clone()));
    let answers = addresses.map(|address| async {
        let status = operator.nodes.status(&address).await?;
        (status.cluster_id == *cluster_id).then_some(address)
    });
    Ok(futures::future::join_all(answers).await.into_iter().flatten().collect())
}

async fn read_subscription(service: &Service<'_>, name: &str) -> Result<StoreView, Status> {
    let Some(subscription) = service.get(name).await? else {
        return Ok(StoreView::Without);
    };
    // The health is optional: without it the status has fewer numbers.
    let health = service.health(name).await.ok().flatten();
    Ok(StoreView::With(Box::new(Registration { subscription, health })))
}
