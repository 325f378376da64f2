//! A few committed entries of each term. They outlast the log, so that members can compare their histories.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::LogPosition;
use crate::limits;

/// Identifies a log entry. Term and index do not suffice: after the rollback of a volume, a term can have a second leader.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct EntryMark {
    pub position: LogPosition,
    /// The checksum of its group, which covers the time of the proposal. `None`: unknown, or it has no group.
    pub checksum: Option<u32>,
}

/// The entries of which a member knows that they are committed, by term.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Terms(BTreeMap<u64, KnownTerm>);

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
struct KnownTerm {
    first: u64,
    last: u64,
    /// The index and the checksum of the first known group.
    group: Option<(u64, u32)>,
}

impl From<LogPosition> for EntryMark {
    fn from(position: LogPosition) -> Self {
        Self { position, checksum: None }
    }
}

impl Terms {
    pub fn record(&mut self, mark: EntryMark) {
        let LogPosition { term, index } = mark.position;
        let known =
            self.0.entry(term).or_insert(KnownTerm { first: index, last: index, group: None });
        known.first = known.first.min(index);
        known.last = known.last.max(index);
        if let Some(checksum) = mark.checksum
            && known.group.is_none_or(|(first, _)| index < first)
        {
            known.group = Some((index, checksum));
        }
        if self.0.len() > limits::TERMS_REMEMBERED_MAX {
            self.0.pop_first();
        }
    }

    /// Whether the entry cannot be in one log with the recorded ones.
    pub fn contradicts(&self, mark: EntryMark) -> bool {
        let LogPosition { term, index } = mark.position;
        let earlier = self.0.range(..term).next_back();
        let later = self.0.range(term..).find(|(other, _)| **other > term);
        let group = self.0.get(&term).and_then(|known| known.group);
        earlier.is_some_and(|(_, known)| known.last >= index)
            || later.is_some_and(|(_, known)| known.first <= index)
            || group
                .zip(mark.checksum)
                .is_some_and(|((at, own), theirs)| at == index && own != theirs)
    }

    /// The part up to an index.
    pub fn up_to(&self, index: u64) -> Self {
        let cut = |known: &KnownTerm| KnownTerm {
            first: known.first,
            last: known.last.min(index),
            group: known.group.filter(|(at, _)| *at <= index),
        };
        let begun = self.0.iter().filter(|(_, known)| known.first <= index);
        Self(begun.map(|(&term, known)| (term, cut(known))).collect())
    }

    /// The first entry, the first group and the last entry of each term.
    pub fn marks(&self) -> impl Iterator<Item = EntryMark> {
        self.0.iter().flat_map(|(&term, known)| {
            let mark =
                |index, checksum| EntryMark { position: LogPosition { term, index }, checksum };
            let group = known.group.map(|(index, checksum)| mark(index, Some(checksum)));
            [Some(mark(known.first, None)), group, Some(mark(known.last, None))]
                .into_iter()
                .flatten()
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn mark((term, index, checksum): (u64, u64, Option<u32>)) -> EntryMark {
        EntryMark { position: LogPosition { term, index }, checksum }
    }

    fn terms() -> Terms {
        let mut terms = Terms::default();
        for entry in [
            (1, 1, None),
            (1, 2, Some(20)),
            (1, 3, Some(30)),
            (4, 4, None),
            (4, 7, Some(70)),
            (6, 10, None),
        ] {
            terms.record(mark(entry));
        }
        terms
    }

    #[test]
    fn history_has_ends_and_first_groups() {
        let marks: Vec<_> = terms().up_to(6).marks().collect();
        assert_eq!(
            marks,
            [(1, 1, None), (1, 2, Some(20)), (1, 3, None), (4, 4, None), (4, 6, None)].map(mark)
        );
    }

    #[test]
    fn only_entries_of_other_histories_contradict() {
        for (entry, expected) in [
            ((1, 2, Some(20)), false),
            ((1, 2, None), false),
            ((1, 3, Some(30)), false),
            ((5, 8, None), false),
            ((4, 9, None), false),
            ((7, 11, None), false),
            ((1, 2, Some(21)), true),
            ((1, 4, None), true),
            ((2, 3, None), true),
            ((5, 7, None), true),
            ((7, 10, None), true),
        ] {
            assert_eq!(terms().contradicts(mark(entry)), expected, "{entry:?}");
        }
    }
}
