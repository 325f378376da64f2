//! A cache of compiled definitions that is bounded in bytes. The oldest entries leave first, unless they were used since
//! their last turn: schemas that are used once must not displace those in constant use.
//!
//! One entry may fill half of the cache. A cache with shards would refuse it, and each event would compile it again.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// Memory of an entry in addition to its value.
const ENTRY_BYTES: usize = 512;

#[derive(Debug)]
pub(super) struct Cache<K, V> {
    entries: BTreeMap<K, Entry<V>>,
    /// Oldest first.
    order: VecDeque<K>,
    bytes: usize,
    bytes_max: usize,
}

#[derive(Debug)]
struct Entry<V> {
    value: Arc<V>,
    bytes: usize,
    was_used: AtomicBool,
}

impl<K: Ord + Clone, V> Cache<K, V> {
    pub const fn new(bytes_max: usize) -> Self {
        Self { entries: BTreeMap::new(), order: VecDeque::new(), bytes: 0, bytes_max }
    }

    pub fn get(&self, key: &K) -> Option<Arc<V>> {
        let entry = self.entries.get(key)?;
        entry.was_used.store(true, Ordering::Relaxed);
        Some(Arc::clone(&entry.value))
    }

    /// Adds a value unless the key has one, and returns the value of the key.
    pub fn insert(&mut self, key: K, value: V, value_bytes: usize) -> Arc<V> {
        if let Some(known) = self.get(&key) {
            return known;
        }
        let bytes = value_bytes + ENTRY_BYTES;
        self.bytes += bytes;
        while self.bytes > self.bytes_max
            && let Some(oldest) = self.order.pop_front()
        {
            if self.entries[&oldest].was_used.swap(false, Ordering::Relaxed) {
                self.order.push_back(oldest);
            } else if let Some(removed) = self.entries.remove(&oldest) {
                self.bytes -= removed.bytes;
            }
        }
        let value = Arc::new(value);
        self.order.push_back(key.clone());
        let was_used = AtomicBool::new(false);
        self.entries.insert(key, Entry { value: Arc::clone(&value), bytes, was_used });
        value
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn full_cache_drops_its_oldest_entry() {
        let mut cache = Cache::new(30_000);
        for key in [1, 2, 2, 3] {
            cache.insert(key, key, 10_000);
        }
        assert_eq!([1, 2, 3].map(|key| cache.get(&key).is_some()), [false, true, true]);
    }

    #[test]
    fn entry_in_use_outlasts_unrelated_ones() {
        let mut cache = Cache::new(40_000);
        for key in 0..100 {
            cache.insert(key, key, 10_000);
            assert!(cache.get(&0).is_some(), "after {key}");
        }
    }
}
