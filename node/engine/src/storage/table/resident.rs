//! The parts of a table's filter that stay in memory. Each new stream, key and event id is looked up in the filter of
//! every run, so a look-up must cost no search in the block cache and no decoding.

use std::sync::atomic::AtomicU64;
use std::sync::{Arc, OnceLock};

use super::super::entries::{Entries, key_prefix};
use super::footer::Root;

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
    Page(Box<[u8]>),
    Index(Box<FilterIndex>),
}

/// An index block, with the parts below it.
#[derive(Debug)]
pub(super) struct FilterIndex {
    pub root: Root,
    pub entries: Arc<Entries>,
    /// The [`key_prefix`] of each key.
    prefixes: Box<[u128]>,
    pub below: Box<[OnceLock<FilterPart>]>,
}

impl FilterIndex {
    pub fn new(root: Root, entries: Arc<Entries>) -> Self {
        let slots = 0..entries.len();
        let prefixes = slots.clone().map(|slot| key_prefix(entries.entry(slot).0)).collect();
        Self { root, entries, prefixes, below: slots.map(|_| OnceLock::new()).collect() }
    }

    /// The memory of an index with these entries, without the parts below it.
    pub fn memory_bytes(entries: &Entries) -> usize {
        entries.memory_bytes() + entries.len() * size_of::<(u128, OnceLock<FilterPart>)>()
    }

    /// The slot of the last entry whose key is at or below `key`.
    pub fn find(&self, key: &[u8]) -> Option<usize> {
        let wanted = key_prefix(key);
        let slot = self.prefixes.partition_point(|first| *first <= wanted).checked_sub(1)?;
        if self.prefixes[slot] < wanted {
            return Some(slot);
        }
        self.entries.partition_point(|first, _| first <= key).checked_sub(1)
    }
}

/// The place of the last look-up in a filter. If keys are in order, the next one is on the same page or a near one.
#[derive(Debug, Clone, Copy)]
pub(super) struct Place<'a> {
    pub index: &'a FilterIndex,
    pub slot: usize,
}

impl<'a> Place<'a> {
    /// The most pages by which a place moves. A search from the root is faster than more steps.
    const STEPS_MAX: usize = 24;

    /// Moves to the resident page of the keys with this prefix. `None`: only a search from the root can tell it.
    #[inline]
    pub fn advance(&mut self, prefix: u128) -> Option<&'a [u8]> {
        let following = &self.index.prefixes[self.slot..];
        let below = following.iter().take(Self::STEPS_MAX).position(|first| *first >= prefix)?;
        self.slot += below.checked_sub(1).filter(|_| following[below] > prefix)?;
        match self.index.below[self.slot].get()? {
            FilterPart::Page(bits) => Some(bits),
            FilterPart::Index(_) => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::{btree_set, vec};
    use proptest::prelude::*;

    use super::super::super::block::Handle;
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
            let entries = Entries::parse(builder.raw().to_vec().into()).unwrap();
            let expected = keys.iter().rposition(|key| *key <= wanted);
            let root = Root { handle: Handle::at(0, 0), depth: 1 };
            prop_assert_eq!(FilterIndex::new(root, Arc::new(entries)).find(&wanted), expected);
        }
    }
}
