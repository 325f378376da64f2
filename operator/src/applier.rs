//! Applies objects only if that can change them, so that the operator writes nothing at rest.

use std::collections::HashMap;
use std::hash::{BuildHasher as _, RandomState};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube::Client;
use serde::Serialize;
use tokio::time::Instant;

use crate::requests::{self, Error, Namespaced};

/// An unused record is removed after this time. It is longer than the longest interval between two reconciles.
const UNUSED_MAX: Duration = Duration::from_hours(2);

/// Records the last apply of each object.
#[derive(Debug, Default)]
pub struct Applier {
    /// By the UID of an object: a digest of the applied fields and the resulting version, and its last use.
    records: Mutex<HashMap<String, (u64, Instant)>>,
    hasher: RandomState,
}

impl Applier {
    /// Applies an object, unless the `found` version is the result of applying the same fields. Returns the metadata of
    /// the result.
    pub async fn apply<K: Namespaced + Serialize>(
        &self,
        client: &Client,
        namespace: &str,
        object: &K,
        found: Option<&ObjectMeta>,
    ) -> Result<ObjectMeta, Error> {
        let fields = serde_json::to_vec(object).map_err(kube::Error::SerdeError)?;
        let digest =
            |result: &ObjectMeta| self.hasher.hash_one((&fields, &result.resource_version));
        let uid = found.and_then(|found| found.uid.as_ref());
        let recorded = uid.and_then(|uid| Some(self.lock().get(uid)?.0));
        let result = match found {
            Some(found) if recorded == Some(digest(found)) => found.clone(),
            _ => requests::apply(client, namespace, object, uid).await?.meta().clone(),
        };
        let (mut records, now) = (self.lock(), Instant::now());
        records.retain(|_, (_, used)| now - *used < UNUSED_MAX);
        records.extend(result.uid.clone().map(|uid| (uid, (digest(&result), now))));
        Ok(result)
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<String, (u64, Instant)>> {
        self.records.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
