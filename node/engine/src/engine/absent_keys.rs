//! Remembers index keys that no sealed file has. The leader, the prefetch and apply each look up a new stream or key,
//! and only the first of them has to ask the filter of every run.

use std::sync::OnceLock;

use parking_lot::Mutex;
use twox_hash::XxHash3_64;

use super::error::ReadError;

/// More than the new names of all commands between their preparation and apply. They take 1 MiB.
const SLOTS: usize = 8 << 10;
/// Longer keys are not remembered.
const KEY_BYTES_MAX: usize = 126;

/// Keys that were recently not found in one set of files. A key replaces the one in its slot.
#[derive(Debug, Default)]
pub(super) struct AbsentKeys(OnceLock<Box<[Mutex<Slot>]>>);

#[derive(Debug)]
struct Slot {
    /// 0: the slot is empty.
    bytes: u8,
    key: [u8; KEY_BYTES_MAX],
}

impl AbsentKeys {
    /// Calls `search`, unless it has recently found nothing for this key. `runs`: how many files it searches.
    pub fn find<T>(
        &self,
        key: &[u8],
        runs: usize,
        search: impl FnOnce() -> Result<Option<T>, ReadError>,
    ) -> Result<Option<T>, ReadError> {
        // One filter is as cheap as a slot.
        if runs < 2 || !(1..=KEY_BYTES_MAX).contains(&key.len()) {
            return search();
        }
        let empty = |_| Mutex::new(Slot { bytes: 0, key: [0; KEY_BYTES_MAX] });
        let slots = self.0.get_or_init(|| (0..SLOTS).map(empty).collect());
        let slot = &slots[XxHash3_64::oneshot(key) as usize % SLOTS];
        if slot.lock().key() == key {
            return Ok(None);
        }
        let found = search()?;
        if found.is_none() {
            let mut slot = slot.lock();
            slot.key[..key.len()].copy_from_slice(key);
            slot.bytes = key.len() as u8;
        }
        Ok(found)
    }
}

impl Slot {
    fn key(&self) -> &[u8] {
        &self.key[..usize::from(self.bytes)]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_absent_keys_skip_the_search() {
        let (absent, mut searches) = (AbsentKeys::default(), 0);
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
}
