//! The parts of a table's filter that stay in memory. Each new stream, key and event id is looked up in the filter of
//! every run, so a look-up must cost no search in the block cache and no decoding.

use std::sync::atomic::AtomicU64;
use std::sync::{Arc, OnceLock};

use bytes::Bytes;

use super::super::entries::Entries;

/// The parts of one filter that were needed so far, as far as the cache had room for them.
#[derive(Debug, Default)]
pub(super) struct ResidentFilter {
    pub root: OnceLock<FilterPart>,
    /// The memory that the cache has reserved for them.
    pub bytes: AtomicU64,
}

/// A node of the tree of a filter.
#[derive(Debug)]
pub(super) enum FilterPart {
    Page(Bytes),
    Index(Box<FilterIndex>),
}

/// An index block, with the parts below it.
#[derive(Debug)]
pub(super) struct FilterIndex {
    pub entries: Arc<Entries>,
    /// The [`prefix`] of each key.
    prefixes: Box<[u128]>,
    pub below: Box<[OnceLock<FilterPart>]>,
}

impl FilterIndex {
    pub fn new(entries: Arc<Entries>) -> Self {
        let slots = 0..entries.len();
        let prefixes = slots.clone().map(|slot| prefix(entries.entry(slot).0)).collect();
        Self { entries, prefixes, below: slots.map(|_| OnceLock::new()).collect() }
    }

    /// The memory of an index with these entries, without the parts below it.
    pub fn memory_bytes(entries: &Entries) -> usize {
        entries.memory_bytes() + entries.len() * size_of::<(u128, OnceLock<FilterPart>)>()
    }

    /// The slot of the last entry whose key is at or below `key`.
    pub fn find(&self, key: &[u8]) -> Option<usize> {
        let wanted = prefix(key);
        let slot = self.prefixes.partition_point(|first| *first <= wanted).checked_sub(1)?;
        if self.prefixes[slot] < wanted {
            return Some(slot);
        }
        self.entries.partition_point(|first, _| first <= key).checked_sub(1)
    }
}

/// The first bytes of a key as a number. Keys with different prefixes are in the order of these.
fn prefix(key: &[u8]) -> u128 {
    if let Some(first) = key.first_chunk() {
        return u128::from_be_bytes(*first);
    }
    let mut padded = [0; size_of::<u128>()];
    padded[..key.len()].copy_from_slice(key);
    u128::from_be_bytes(padded)
}

#[cfg(test)]
mod tests {
    use proptest::collection::{btree_set, vec};
    use proptest::prelude::*;

    use super::super::super::entries::EntriesBuilder;
    use super::*;

    /// Keys that often share a prefix, or differ only in zeros at their end.
    fn key() -> impl Strategy<Value = Vec<u8>> {
        (0..20_usize, vec(0..2_u8, 0..4)).prop_map(|(zeros, end)| [vec![0; zeros], end].concat())
    }

    proptest! {
        #[test]
        fn search_by_prefix_equals_search_by_key(keys in btree_set(key(), 1..20), wanted in key()) {
            let mut builder = EntriesBuilder::default();
            for key in &keys {
                builder.push(key, &[]);
            }
            let entries = Entries::parse(Bytes::copy_from_slice(builder.raw())).unwrap();
            let expected = keys.iter().rposition(|key| *key <= wanted);
            prop_assert_eq!(FilterIndex::new(Arc::new(entries)).find(&wanted), expected);
        }
    }
}
