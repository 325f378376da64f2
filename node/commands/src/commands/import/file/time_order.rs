//! Finds a line that `--preserve` would record much later than its time, before any line is stored.

use std::collections::HashSet;
use std::hash::{BuildHasher as _, RandomState};

use reckon_import::{Row, SORT_HINT, Stop, Timeline};

use super::fault::{Fault, FaultAt};
use super::passes::line_of;

#[derive(Debug, Default)]
pub struct TimeOrder {
    timeline: Timeline,
    /// The hashes of the ids so far. A repeated line is not stored again, so its time does not matter.
    ids: HashSet<u64>,
    hasher: RandomState,
}

impl TimeOrder {
    pub fn check(&mut self, row: &Row) -> Result<(), FaultAt> {
        let is_first = self.ids.insert(self.hasher.hash_one(&row.event.event_id));
        if is_first && self.timeline.is_unsorted(row) {
            let message = Stop::UnsortedTime.to_string();
            return Err(Fault::Refused { message, hint: SORT_HINT }.at(line_of(row)));
        }
        self.timeline.pass(row);
        Ok(())
    }
}
