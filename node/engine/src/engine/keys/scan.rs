//! Reads ranges of keys, from memory and from key runs. All calls may read files.

use std::collections::BTreeMap;
use std::ops::{Bound, ControlFlow, Range};

use super::{KEY_PAGE_KEYS, Key, KeyLookUp as _, KeyTable, Keys};
use crate::engine::{ReadError, StateReader};
use crate::storage::{KeyEntries, keys};

/// Changes that are read at once.
const CHANGES_MAX: usize = 10_000;

impl StateReader {
    /// The keys of a page, in the order of their numbers.
    pub fn key_page(&self, page: u64) -> Result<KeyTable, ReadError> {
        self.numbered_keys(page * KEY_PAGE_KEYS..(page + 1) * KEY_PAGE_KEYS)
    }

    /// All keys, in the order of their ids. Only for stores with few enough keys for the small state.
    pub fn key_table(&self) -> Result<KeyTable, ReadError> {
        let mut table = self.numbered_keys(0..u64::MAX)?;
        table.keys.sort_unstable_by_key(|key| key.id);
        Ok(table)
    }

    /// The pages with an erasure or a rewrap at or after a revision, each with the revision of its last one.
    pub fn changed_key_pages(&self, since: u64) -> Result<BTreeMap<u64, u64>, ReadError> {
        let (mut pages, mut from) = (BTreeMap::new(), keys::encryption_key_change(since, 0));
        let end = keys::encryption_key_change(u64::MAX, 0);
        loop {
            let (_, entries) = self.key_entries(&from, &end, CHANGES_MAX)?;
            for key in entries.keys() {
                let change = keys::read_encryption_key_change(key);
                let (revision, page) = change.ok_or(ReadError::KeyIndex)?;
                pages.insert(page, revision);
                from = keys::encryption_key_change(revision, page + 1);
            }
            if entries.len() < CHANGES_MAX {
                return Ok(pages);
            }
        }
    }

    /// The keys of the first `names_max` names with a prefix, after the name `after`, in byte order. Also returns the
    /// last of these names, if more may follow.
    pub fn keys_by_name(
        &self,
        prefix: &str,
        after: &str,
        names_max: usize,
    ) -> Result<(Vec<Key>, Option<String>), ReadError> {
        let mut from = keys::encryption_key_name(after.max(prefix));
        from.extend((after >= prefix).then_some(0));
        // No text has this byte.
        let mut end = keys::encryption_key_name(prefix);
        *end.last_mut().expect("a key is not empty") = u8::MAX;
        let (_, entries) = self.key_entries(&from, &end, names_max)?;
        let (mut found, mut last) = (Vec::new(), "");
        for key in entries.keys() {
            last = keys::named_encryption_key(key).ok_or(ReadError::KeyIndex)?;
            found.extend(self.key_named(last)?);
        }
        Ok((found, (entries.len() == names_max).then(|| last.to_owned())))
    }

    fn numbered_keys(&self, numbers: Range<u64>) -> Result<KeyTable, ReadError> {
        let (from, end) = (keys::encryption_key(numbers.start), keys::encryption_key(numbers.end));
        let (summary, entries) = self.key_entries(&from, &end, usize::MAX)?;
        let keys: Result<_, _> = entries.values().map(|value| Key::decode(value)).collect();
        let keys = keys.map_err(|_malformed| ReadError::KeyIndex)?;
        Ok(KeyTable { revision: summary.revision, master: summary.master, keys })
    }

    /// The first entries from `from` on and below `end`, and the summary at the same moment.
    fn key_entries(
        &self,
        from: &[u8],
        end: &[u8],
        entries_max: usize,
    ) -> Result<(Keys, KeyEntries), ReadError> {
        let mut found = KeyEntries::new();
        // Newer sources come first.
        let mut add = |key: &[u8], value: &[u8]| {
            found.entry(key.into()).or_insert_with(|| value.into());
        };
        let bounds = (Bound::Included(from.min(end)), Bound::Excluded(end));
        let engine = self.engine.read();
        let (summary, layers) = (engine.keys().clone(), engine.layers.clone());
        let unsealed = engine.state.keys.entries.range::<[u8], _>(bounds);
        unsealed.take(entries_max).for_each(|(key, value)| add(key, value));
        drop(engine);
        for frozen in layers.frozen_keys().rev() {
            let entries = frozen.range::<[u8], _>(bounds);
            entries.take(entries_max).for_each(|(key, value)| add(key, value));
        }
        for run in layers.files().key_runs.iter().rev() {
            let mut left = entries_max;
            run.scan_from(from, &mut |key, value| {
                if key >= end || left == 0 {
                    return ControlFlow::Break(());
                }
                left -= 1;
                add(key, value);
                ControlFlow::Continue(())
            })?;
        }
        while found.len() > entries_max {
            found.pop_last();
        }
        Ok((summary, found))
    }
}
