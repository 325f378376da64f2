//! The `Subscription`s as their watches have them. A list from the API server costs too much for each reconcile.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

use kube::core::DeserializeGuard;
use kube::runtime::reflector::Store;
use kube::{Client, ResourceExt as _};
use reckon_crds::Subscription;

use super::outline::{self, Outline};
use crate::requests::{self, Error};

/// The caches of running watches, by their namespace. `None`: all namespaces.
type Caches = HashMap<Option<String>, Weak<Store<DeserializeGuard<Subscription>>>>;

/// Finds subscriptions without a request. A watch delivers changes in their order, so it has all resources that were
/// created before one that it has delivered.
#[derive(Debug, Default)]
pub struct Watched {
    caches: Mutex<Caches>,
}

impl Watched {
    /// Uses the complete cache of a watch until the caller drops it.
    pub fn register(
        &self,
        namespace: Option<&str>,
        cache: &Arc<Store<DeserializeGuard<Subscription>>>,
    ) {
        self.lock().insert(namespace.map(str::to_owned), Arc::downgrade(cache));
    }

    /// The number of subscriptions in all namespaces.
    pub fn count(&self) -> usize {
        self.lock().values().filter_map(Weak::upgrade).map(|cache| cache.len()).sum()
    }

    /// The selected subscriptions of a namespace, if readable. They come from the API server until the watch has its first
    /// list.
    pub async fn find(
        &self,
        client: &Client,
        namespace: &str,
        is_selected: impl Fn(&Subscription) -> bool,
    ) -> Result<Vec<Subscription>, Error> {
        let Some(cache) = self.cache(namespace) else {
            return requests::list_readable(client, namespace, is_selected).await;
        };
        let all = cache.state();
        let readable = all.iter().filter_map(|one| one.0.as_ref().ok());
        let found = readable
            .filter(|one| one.metadata.namespace.as_deref() == Some(namespace) && is_selected(one));
        Ok(found.cloned().collect())
    }

    /// The unreadable subscriptions of a store. Each costs a request.
    pub async fn find_unreadable(
        &self,
        client: &Client,
        namespace: &str,
        store: &str,
    ) -> Result<Vec<Outline>, Error> {
        let Some(cache) = self.cache(namespace) else {
            return outline::list_unreadable(client, namespace, store).await;
        };
        let mut all = cache.state();
        all.retain(|one| one.0.is_err() && one.namespace().as_deref() == Some(namespace));
        let resources = all.iter().map(|one| one.name_any()).collect();
        outline::read(client, namespace, store, resources).await
    }

    fn cache(&self, namespace: &str) -> Option<Arc<Store<DeserializeGuard<Subscription>>>> {
        let scopes = [None, Some(namespace.to_owned())];
        scopes.iter().find_map(|scope| self.lock().get(scope)?.upgrade())
    }

    fn lock(&self) -> MutexGuard<'_, Caches> {
        self.caches.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
