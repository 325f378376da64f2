//! Chooses the objects whose contents a check reads.
//!
//! The digest of its name gives each object a fixed time in a repeating cycle. A check reads the objects whose time has
//! come since the previous check. So checks of any frequency cover all objects within a cycle.

use reckon_base::limits;

use crate::digest;

const CYCLE_US: u64 = limits::BACKUP_CHECK_CYCLE.as_secs() * 1_000_000;

/// The times of two consecutive checks, in microseconds since 1970 UTC.
#[derive(Debug, Clone, Copy)]
pub struct Share {
    pub previous_us: u64,
    pub now_us: u64,
}

impl Share {
    /// Returns the objects that are due, and the next ones as far as they fit into the smallest share. `describe` returns
    /// the name and the bytes of an object.
    pub(crate) fn select<T>(
        self,
        objects: impl IntoIterator<Item = T>,
        describe: impl Fn(&T) -> (&str, u64),
    ) -> Vec<T> {
        let due_after_us = |name: &str| {
            let first = *digest::of(name.as_bytes()).first_chunk().expect("a digest has 32 bytes");
            let time_us = u64::from_be_bytes(first) % CYCLE_US;
            (time_us + CYCLE_US - self.previous_us % CYCLE_US) % CYCLE_US
        };
        let mut waiting: Vec<_> =
            objects.into_iter().map(|it| (due_after_us(describe(&it).0), it)).collect();
        waiting.sort_by_key(|(after_us, _)| *after_us);
        let elapsed_us = self.now_us.saturating_sub(self.previous_us);
        let mut selected = Vec::new();
        let mut bytes = 0;
        for (after_us, object) in waiting {
            let cost = describe(&object).1.max(limits::BACKUP_CHECK_REQUEST_BYTES);
            if after_us < elapsed_us || bytes + cost <= limits::BACKUP_CHECK_BYTES_MIN {
                bytes += cost;
                selected.push(object);
            }
        }
        selected
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    const HOUR_US: u64 = 3_600_000_000;
    const LARGE_BYTES: u64 = 2 * limits::BACKUP_CHECK_BYTES_MIN;

    fn select(previous_us: u64, now_us: u64, objects: u32, bytes: u64) -> Vec<String> {
        let names = (0..objects).map(|number| number.to_string());
        Share { previous_us, now_us }.select(names, |name| (name, bytes))
    }

    #[test]
    fn checks_of_any_frequency_cover_one_cycle() {
        for interval_us in [HOUR_US, 24 * HOUR_US, CYCLE_US, 5 * CYCLE_US] {
            let starts =
                (0..CYCLE_US).step_by(interval_us as usize).map(|it| it + 12_345 * HOUR_US);
            let shares: Vec<_> =
                starts.map(|start| select(start, start + interval_us, 700, LARGE_BYTES)).collect();
            let read: Vec<_> = shares.iter().flatten().collect();
            assert_eq!(read.len(), 700, "each object is read once");
            assert_eq!(BTreeSet::from_iter(read).len(), 700);
            let even = 700 / shares.len();
            assert!(shares.iter().all(|share| share.len() <= 2 * even + 10), "{interval_us}");
        }
    }

    #[test]
    fn small_backup_is_read_whole_at_once() {
        let fitting = limits::BACKUP_CHECK_BYTES_MIN / limits::BACKUP_CHECK_REQUEST_BYTES;
        assert_eq!(select(HOUR_US, HOUR_US, 20, 1_000).len(), 20);
        assert_eq!(select(HOUR_US, 0, 10_000, 1).len() as u64, fitting);
        assert_eq!(select(HOUR_US, HOUR_US, 20, LARGE_BYTES).len(), 0);
    }
}
