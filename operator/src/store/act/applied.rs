//! Remembers the objects of each resource, so that a reconcile without a change reads none of them.

use std::collections::HashMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

/// Objects are read again after this time, to revert changes by other clients.
const REAPPLY_AFTER: Duration = Duration::from_mins(1);

/// The objects that were last applied, with the time, by the UID of their resource. They save requests to the API
/// server while nothing changes.
#[derive(Debug)]
pub struct Applied<O> {
    objects: Mutex<HashMap<String, (O, Instant)>>,
}

impl<O> Default for Applied<O> {
    fn default() -> Self {
        Self { objects: Mutex::default() }
    }
}

impl<O: PartialEq> Applied<O> {
    /// Removes the entry of a deleted resource.
    pub fn forget(&self, uid: &str) {
        self.lock().remove(uid);
    }

    /// Whether the same objects were applied recently, so that they need not be applied again.
    pub fn fresh(&self, uid: &str, objects: &O) -> bool {
        self.lock()
            .get(uid)
            .is_some_and(|(applied, when)| applied == objects && when.elapsed() < REAPPLY_AFTER)
    }

    /// Records objects that were just applied.
    pub fn note(&self, uid: String, objects: O) {
        self.lock().insert(uid, (objects, Instant::now()));
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<String, (O, Instant)>> {
        self.objects.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
