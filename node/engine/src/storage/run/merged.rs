//! Iterates over several runs as one: each key once, in ascending order, with the value of the newest run
//! that has it.
//!
//! A run is a sealed index file.

use std::cmp::Ordering;

use super::super::entries::key_prefix;
use super::super::error::ReadError;
use super::reader::RunEntries;

/// The merged entries of several runs. It must not be used after an error.
#[derive(Debug)]
pub struct MergedEntries {
    /// The runs that have not ended, ordered by their current key. For equal keys, the newest run is first.
    sources: Vec<RankedRun>,
}

#[derive(Debug)]
struct RankedRun {
    /// Boxed, because the runs change places at nearly each key.
    entries: Box<RunEntries>,
    /// The [`key_prefix`] of the current key, which decides most comparisons.
    prefix: u128,
    /// The age of the run: newer runs have higher ranks.
    rank: usize,
}

impl MergedEntries {
    /// Creates the iterator and moves to the first key. `runs` are in order from the oldest to the newest,
    /// and not read yet.
    pub fn new(runs: Vec<RunEntries>) -> Result<Self, ReadError> {
        let mut sources = Vec::with_capacity(runs.len());
        for (rank, entries) in runs.into_iter().enumerate() {
            let mut source = RankedRun { entries: Box::new(entries), prefix: 0, rank };
            if source.advance()? {
                sources.push(source);
            }
        }
        sources.sort_by(RankedRun::order);
        Ok(Self { sources })
    }

    /// The current key and value; `None` after the last.
    pub fn entry(&self) -> Option<(&[u8], &[u8])> {
        self.sources.first().and_then(|source| source.entries.entry())
    }

    /// The values of the current key in all runs that have it.
    pub fn values(&self) -> impl Iterator<Item = &[u8]> {
        let equal = self.sources.iter().take_while(|it| it.compare_keys(&self.sources[0]).is_eq());
        equal.filter_map(|source| Some(source.entries.entry()?.1))
    }

    /// Moves to the next key.
    pub fn advance(&mut self) -> Result<(), ReadError> {
        // The next sources may have older values of the same key. They are skipped.
        while let [first, second, ..] = self.sources.as_slice()
            && first.compare_keys(second).is_eq()
        {
            self.advance_source(1)?;
        }
        if self.sources.is_empty() { Ok(()) } else { self.advance_source(0) }
    }

    /// Advances one source and moves it to its new place in the order. Consecutive keys are often from the
    /// same run, so the search for the new place starts at the old one.
    fn advance_source(&mut self, index: usize) -> Result<(), ReadError> {
        if !self.sources[index].advance()? {
            self.sources.remove(index);
            return Ok(());
        }
        let (moved, behind) = (&self.sources[index], &self.sources[index + 1..]);
        let passed =
            behind.iter().take_while(|other| RankedRun::order(other, moved).is_lt()).count();
        self.sources[index..=index + passed].rotate_left(1);
        Ok(())
    }
}

impl RankedRun {
    fn key(&self) -> Option<&[u8]> {
        self.entries.entry().map(|(key, _)| key)
    }

    fn advance(&mut self) -> Result<bool, ReadError> {
        let has_entry = self.entries.advance()?;
        self.prefix = self.key().map_or(0, key_prefix);
        Ok(has_entry)
    }

    fn compare_keys(&self, other: &Self) -> Ordering {
        self.prefix.cmp(&other.prefix).then_with(|| self.key().cmp(&other.key()))
    }

    fn order(&self, other: &Self) -> Ordering {
        self.compare_keys(other).then(other.rank.cmp(&self.rank))
    }
}
