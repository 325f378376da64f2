//! The keys of a consumer whose handlers may hang.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::Key;

/// Keys with the id of their delivery that has timed out.
#[derive(Debug, Default)]
pub(super) struct Overdue {
    ids: BTreeMap<Key, u64>,
    keys: BTreeMap<u64, Key>,
}

impl Overdue {
    pub fn is_empty(&self) -> bool {
        self.ids.is_empty()
    }

    pub fn contains(&self, key: &Key) -> bool {
        self.ids.contains_key(key)
    }

    /// Above `keys_max` it forgets the oldest delivery, because a consumer need not report late results.
    pub fn insert(&mut self, key: Key, id: u64, keys_max: usize) {
        self.remove_key(&key);
        self.ids.insert(Arc::clone(&key), id);
        self.keys.insert(id, key);
        if self.keys.len() > keys_max
            && let Some((_, oldest)) = self.keys.pop_first()
        {
            self.ids.remove(&oldest);
        }
    }

    pub fn remove_key(&mut self, key: &Key) {
        if let Some(id) = self.ids.remove(key) {
            self.keys.remove(&id);
        }
    }

    pub fn remove_delivery(&mut self, id: u64) {
        if let Some(key) = self.keys.remove(&id) {
            self.ids.remove(&key);
        }
    }
}
