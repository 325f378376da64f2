//! A cache of compiled definitions that is bounded in bytes. The oldest entries leave first.
//!
//! One entry may fill half of the cache. A cache with shards would refuse it, and each event would compile it again.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use reckon_base::limits::SCHEMA_CACHE_BYTES_MAX;

/// Memory of an entry in addition to its value.
const ENTRY_BYTES: usize = 512;

#[derive(Debug)]
pub(super) struct Cache<K, V> {
    values: BTreeMap<K, Arc<V>>,
    /// Keys and sizes, oldest first.
    order: VecDeque<(K, usize)>,
    bytes: usize,
}

impl<K, V> Default for Cache<K, V> {
    fn default() -> Self {
        Self { values: BTreeMap::new(), order: VecDeque::new(), bytes: 0 }
    }
}

impl<K: Ord + Clone, V> Cache<K, V> {
    pub fn get(&self, key: &K) -> Option<Arc<V>> {
        self.values.get(key).cloned()
    }

    /// Adds a value unless the key has one, and returns the value of the key.
    pub fn insert(&mut self, key: K, value: V, value_bytes: usize) -> Arc<V> {
        if let Some(known) = self.get(&key) {
            return known;
        }
        let bytes = value_bytes + ENTRY_BYTES;
        self.bytes += bytes;
        while self.bytes > SCHEMA_CACHE_BYTES_MAX
            && let Some((oldest, freed)) = self.order.pop_front()
        {
            self.values.remove(&oldest);
            self.bytes -= freed;
        }
        let value = Arc::new(value);
        self.order.push_back((key.clone(), bytes));
        self.values.insert(key, Arc::clone(&value));
        value
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn full_cache_drops_its_oldest_entry() {
        let mut cache = Cache::default();
        for key in [1, 2, 2, 3] {
            cache.insert(key, key, SCHEMA_CACHE_BYTES_MAX / 3);
        }
        assert_eq!([1, 2, 3].map(|key| cache.get(&key).is_some()), [false, true, true]);
    }
}
