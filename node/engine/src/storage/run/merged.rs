//! Iterates over several runs as one: each key once, in ascending order, with the value of the newest run
//! that has it.
//!
//! A run is a sealed index file.

use std::cmp::Ordering;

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
    entries: RunEntries,
    /// The age of the run: newer runs have higher ranks.
    rank: usize,
}

impl MergedEntries {
    /// Creates the iterator and moves to the first key. `runs` are in order from the oldest to the newest,
    /// and not read yet.
    pub fn new(runs: Vec<RunEntries>) -> Result<Self, ReadError> {
        let mut sources = Vec::with_capacity(runs.len());
        for (rank, mut entries) in runs.into_iter().enumerate() {
            if entries.advance()? {
                sources.push(RankedRun { entries, rank });
            }
        }
        sources.sort_by(RankedRun::order);
        Ok(Self { sources })
    }

    /// The current key and value; `None` after the last.
    pub fn entry(&self) -> Option<(&[u8], &[u8])> {
        self.sources.first().and_then(|source| source.entries.entry())
    }

    /// Moves to the next key.
    pub fn advance(&mut self) -> Result<(), ReadError> {
        // The next sources may have older values of the same key. They are skipped.
        while let [first, second, ..] = self.sources.as_slice()
            && first.key() == second.key()
        {
            self.advance_source(1)?;
        }
        if self.sources.is_empty() { Ok(()) } else { self.advance_source(0) }
    }

    /// Advances one source and moves it to its new place in the order. Consecutive keys are often from the
    /// same run, so the search for the new place starts at the old one.
    fn advance_source(&mut self, index: usize) -> Result<(), ReadError> {
        if !self.sources[index].entries.advance()? {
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

    fn order(&self, other: &Self) -> Ordering {
        self.key().cmp(&other.key()).then(other.rank.cmp(&self.rank))
    }
}
