//! Remembers the heads of streams that were found in the sealed files, and index keys that none of them has. A read, the
//! leader, the prefetch and apply look up the same stream, key or event ids. Only the first has to search the runs.

use std::collections::VecDeque;
use std::ops::RangeInclusive;
use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;
use twox_hash::XxHash3_64;

use super::error::ReadError;
use super::head::Head;
use crate::storage::{Probe, RunReader};

/// More than the new names of all commands between their preparation and apply. They take 1.5 MiB.
const SLOTS: usize = 8 << 10;
/// Longer keys are not remembered.
const KEY_BYTES_MAX: usize = 126;
/// The filter of a single run is as cheap as a slot.
const RUNS_MIN: usize = 2;
/// The number of groups whose event ids are remembered: those in flight.
const GROUPS: usize = 2;
/// The number of ids in such a group. Fewer cost little to search, and more would take much memory.
const GROUP_IDS: RangeInclusive<usize> = 64..=16 << 10;

type EventIds = Vec<[u8; 16]>;

/// Keys that were recently looked up in one set of files. A key replaces the one in its slot.
#[derive(Debug, Default)]
pub(super) struct RecentLookUps {
    slots: OnceLock<Box<[Mutex<Slot>]>>,
    /// The ids of the last groups, each with the ids that passed a filter.
    groups: Mutex<VecDeque<(EventIds, EventIds)>>,
}

#[derive(Debug)]
struct Slot {
    /// 0: the slot is empty.
    bytes: u8,
    key: [u8; KEY_BYTES_MAX],
    /// `None`: no file has the key.
    head: Option<Head>,
}

impl RecentLookUps {
    /// Calls `search` for the key of a head, unless it was recently called for this key.
    pub fn head(
        &self,
        key: &[u8],
        search: impl FnOnce() -> Result<Option<Head>, ReadError>,
    ) -> Result<Option<Head>, ReadError> {
        let Some(slot) = self.slot(key) else { return search() };
        let known = slot.lock();
        if known.key() == key {
            return Ok(known.head);
        }
        drop(known);
        search().inspect(|head| slot.lock().set(key, *head))
    }

    /// Calls `search`, unless it has recently found nothing for this key. `runs`: how many files it searches.
    pub fn find<T>(
        &self,
        key: &[u8],
        runs: usize,
        search: impl FnOnce() -> Result<Option<T>, ReadError>,
    ) -> Result<Option<T>, ReadError> {
        let Some(slot) = (runs >= RUNS_MIN).then(|| self.slot(key)).flatten() else {
            return search();
        };
        if slot.lock().key() == key {
            return Ok(None);
        }
        let found = search()?;
        if found.is_none() {
            slot.lock().set(key, None);
        }
        Ok(found)
    }

    /// Asks the filters of all runs for many keys together, and remembers the keys that they exclude. These must be
    /// their own filter keys. A filter that cannot be read excludes nothing.
    pub fn rule_out<'a>(
        &self,
        keys: impl Iterator<Item = Vec<u8>>,
        mut runs: impl ExactSizeIterator<Item = &'a Arc<RunReader>>,
    ) {
        if runs.len() < RUNS_MIN {
            return;
        }
        let is_unknown =
            |key: &Vec<u8>| self.slot(key).is_some_and(|slot| slot.lock().key() != key);
        let unknown: Vec<_> = keys.filter(is_unknown).collect();
        let mut absent: Vec<_> = unknown.iter().map(|key| Probe::new(key)).collect();
        if absent.len() > 1 && runs.all(|run| run.retain_absent(&mut absent).is_ok()) {
            let keys = absent.iter().map(Probe::key);
            for (key, slot) in keys.filter_map(|key| Some((key, self.slot(key)?))) {
                slot.lock().set(key, None);
            }
        }
    }

    /// The ids of a group that pass a filter. `search` finds them, unless they are remembered.
    pub fn passing_ids(
        &self,
        ids: EventIds,
        search: impl FnOnce(EventIds) -> EventIds,
    ) -> EventIds {
        if !GROUP_IDS.contains(&ids.len()) {
            return search(ids);
        }
        if let Some((_, passing)) = self.groups.lock().iter().find(|(all, _)| *all == ids) {
            return passing.clone();
        }
        let passing = search(ids.clone());
        let mut groups = self.groups.lock();
        groups.truncate(GROUPS - 1);
        groups.push_front((ids, passing.clone()));
        passing
    }

    fn slot(&self, key: &[u8]) -> Option<&Mutex<Slot>> {
        let empty = |_| Mutex::new(Slot { bytes: 0, key: [0; KEY_BYTES_MAX], head: None });
        let slots = || self.slots.get_or_init(|| (0..SLOTS).map(empty).collect());
        let index = XxHash3_64::oneshot(key) as usize % SLOTS;
        (1..=KEY_BYTES_MAX).contains(&key.len()).then(|| &slots()[index])
    }
}

impl Slot {
    fn key(&self) -> &[u8] {
        &self.key[..usize::from(self.bytes)]
    }

    fn set(&mut self, key: &[u8], head: Option<Head>) {
        self.head = head;
        self.key[..key.len()].copy_from_slice(key);
        self.bytes = key.len() as u8;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_absent_keys_skip_the_search() {
        let (absent, mut searches) = (RecentLookUps::default(), 0);
        let mut find = |number: usize| {
            let search = || {
                searches += 1;
                Ok(Some(number).filter(|number| number % 2 == 0))
            };
            absent.find(number.to_string().as_bytes(), 2, search).unwrap()
        };
        for number in 0..4 * SLOTS {
            let expected = (number % 2 == 0).then_some(number);
            assert_eq!([find(number), find(number)], [expected; 2]);
        }
        assert_eq!(searches, 6 * SLOTS);
    }

    #[test]
    fn ids_of_last_groups_are_searched_once() {
        let recent = RecentLookUps::default();
        let group = |last: u8| -> EventIds { (0..100).chain([last]).map(|it| [it; 16]).collect() };
        let searches = [1, 2, 1, 2, 3, 1].map(|last| {
            let mut is_searched = false;
            let passing = recent.passing_ids(group(last), |mut ids| {
                is_searched = true;
                ids.split_off(100)
            });
            assert_eq!(passing, [[last; 16]]);
            is_searched
        });
        assert_eq!(searches, [true, true, false, false, true, true]);
    }
}
