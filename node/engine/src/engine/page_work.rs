//! The work after which a scan ends its page.

use crate::limits::{PAGE_STEPS_MAX, RECORD_STEPS, SEARCH_BYTES_PER_WORK};

/// The work of one page so far, in steps of expressions. Examined records and bytes count as the steps that take about
/// as long.
///
/// A scan adds the work of an event after it has examined the event. So every page advances by at least one.
#[derive(Debug, Default)]
pub struct PageWork {
    steps: u64,
}

impl PageWork {
    /// Whether the page must end before the next event.
    #[inline]
    pub const fn is_spent(&self) -> bool {
        self.steps >= PAGE_STEPS_MAX
    }

    pub const fn steps(&self) -> u64 {
        self.steps
    }

    #[inline]
    pub const fn add_steps(&mut self, steps: u64) {
        self.steps += steps;
    }

    /// Adds small records or index entries.
    #[inline]
    pub const fn add_records(&mut self, records: usize) {
        self.steps += records as u64 * RECORD_STEPS;
    }

    /// Adds bytes that were read or decrypted.
    #[inline]
    pub const fn add_bytes(&mut self, bytes: usize) {
        self.steps += bytes as u64 * RECORD_STEPS / SEARCH_BYTES_PER_WORK as u64;
    }
}
