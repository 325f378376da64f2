//! The range of log indexes of each term. It outlasts the log, so that members can compare their histories.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::LogPosition;
use crate::limits;

/// By term: the lowest and the highest index of which this member knows that it is committed.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Terms(BTreeMap<u64, [u64; 2]>);

impl Terms {
    pub fn record(&mut self, LogPosition { term, index }: LogPosition) {
        let [first, last] = self.0.entry(term).or_insert([index, index]);
        *first = index.min(*first);
        *last = index.max(*last);
        if self.0.len() > limits::TERMS_REMEMBERED_MAX {
            self.0.pop_first();
        }
    }

    /// The part up to an index.
    pub fn up_to(&self, index: u64) -> Self {
        let begun = self.0.iter().filter(|(_, [first, _])| *first <= index);
        Self(begun.map(|(&term, &[first, last])| (term, [first, last.min(index)])).collect())
    }

    /// The first and the last entry of each term.
    pub fn positions(&self) -> impl Iterator<Item = LogPosition> {
        self.0.iter().flat_map(|(&term, ends)| ends.map(|index| LogPosition { term, index }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn history_has_the_ends_of_its_terms() {
        let mut terms = Terms::default();
        for (term, index) in [(1, 1), (1, 2), (1, 3), (4, 4), (4, 9), (5, 10)] {
            terms.record(LogPosition { term, index });
        }
        let history = terms.up_to(6);
        let ends: Vec<_> = history.positions().map(|it| (it.term, it.index)).collect();
        assert_eq!(ends, [(1, 1), (1, 3), (4, 4), (4, 6)]);
    }
}
