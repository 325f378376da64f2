//! The times of the first and last change in each recent seal. They date the points of backups, and are not part of the state.

use std::collections::VecDeque;
use std::ops::RangeInclusive;

use crate::limits::DATED_SEALS_MAX;

/// All times are in microseconds since 1970 UTC.
#[derive(Debug, Clone, Default)]
pub(super) struct ChangeTimes {
    /// The numbers of the seals with their times, oldest first. The last one may not be sealed yet.
    seals: VecDeque<(u64, RangeInclusive<u64>)>,
}

impl ChangeTimes {
    /// Records a change that `seal` will be the first to have.
    pub fn record(&mut self, seal: u64, time_us: u64) {
        match self.seals.back_mut() {
            Some((last, times)) if *last == seal => *times = *times.start()..=time_us,
            _ => self.seals.push_back((seal, time_us..=time_us)),
        }
        if self.seals.len() > DATED_SEALS_MAX {
            self.seals.pop_front();
        }
    }

    pub fn of(&self, seal: u64) -> Option<RangeInclusive<u64>> {
        self.seals.iter().rfind(|known| known.0 == seal).map(|known| known.1.clone())
    }
}
