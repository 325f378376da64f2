//! Selects the changes of a store after which its subscriptions are reconciled. Under load, the position in its status
//! changes every few seconds.

use std::collections::HashMap;
use std::sync::{Mutex, PoisonError};

use kube::ResourceExt;
use reckon_crds::{EventStore, EventStoreStatus};

/// The generation and the status of a store.
type Version = (Option<i64>, EventStoreStatus);

/// The last version of each store, by UID.
#[derive(Debug, Default)]
pub struct StoreChanges {
    last: Mutex<HashMap<String, Version>>,
}

impl StoreChanges {
    /// Records a version of a store. Returns false if only its position has changed.
    pub fn affects_subscriptions(&self, store: EventStore) -> bool {
        let mut last = self.last.lock().unwrap_or_else(PoisonError::into_inner);
        let uid = store.uid().unwrap_or_default();
        let before = last.remove(&uid);
        let Some(status) = store.status.filter(|_| store.metadata.deletion_timestamp.is_none())
        else {
            return true;
        };
        let has_only_advanced = before.is_some_and(|(generation, before)| {
            generation == store.metadata.generation
                && before.progress != status.progress
                && status == EventStoreStatus { progress: status.progress.clone(), ..before }
        });
        last.insert(uid, (store.metadata.generation, status));
        !has_only_advanced
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_a_new_position_is_ignored() {
        let changes = StoreChanges::default();
        for (generation, position, leader, expected) in [
            (1, 10, "orders-0", true),
            (1, 20, "orders-0", false),
            (1, 30, "orders-1", true),
            (2, 40, "orders-1", true),
            // The deletion of a store without a finalizer.
            (2, 40, "orders-1", true),
        ] {
            let progress = json!({ "nextPosition": position, "seenAt": "2026-01-01T00:00:00Z" });
            let store = json!({
                "metadata": { "uid": "a", "generation": generation },
                "spec": { "storage": { "size": "1Gi" } },
                "status": { "leader": leader, "progress": progress },
            });
            let store = serde_json::from_value(store).unwrap();
            assert_eq!(changes.affects_subscriptions(store), expected, "{position}");
        }
    }
}
