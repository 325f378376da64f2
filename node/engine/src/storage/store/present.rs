//! The events of a run's positions that are still in the record files.
//!
//! A run is a sealed index file.

use std::collections::HashSet;
use std::ops::Range;

use twox_hash::XxHash3_64;

use super::super::checkpoint::RecordsMeta;
use super::super::error::ReadError;
use super::super::keys::{self, Target};
use super::seal::ENTRIES_BETWEEN_STOP_CHECKS;
use super::{Shared, StoreError};

/// The events that are present in adjacent record files of a run.
#[derive(Debug)]
pub(super) struct PresentEvents {
    /// The first position of the run.
    start: u64,
    /// Whether the files include the first ones of the run. Keys without a target in a file of the run belong to them.
    is_first: bool,
    /// In ascending order of positions.
    files: Vec<PresentInFile>,
}

#[derive(Debug)]
struct PresentInFile {
    positions: Range<u64>,
    /// `None` if no event is missing.
    bits: Option<FileBits>,
}

/// Two bits for each position of a file.
#[derive(Debug)]
struct FileBits {
    /// The events in the file.
    events: Bits,
    /// The first positions of records whose first events are removed.
    shortened: Bits,
    /// The hashes of the postings that the remaining events of these records have.
    postings: HashSet<u64>,
}

#[derive(Debug)]
struct Bits(Vec<u64>);

impl Bits {
    fn new(length: u64) -> Self {
        Self(vec![0; length.div_ceil(u64::from(u64::BITS)) as usize])
    }

    fn set(&mut self, index: u64) {
        self.0[(index / u64::from(u64::BITS)) as usize] |= 1 << (index % u64::from(u64::BITS));
    }

    fn has(&self, index: u64) -> bool {
        let word = self.0[(index / u64::from(u64::BITS)) as usize];
        word & (1 << (index % u64::from(u64::BITS))) != 0
    }
}

/// Splits the record files of a run, so that the files of each part that lack events have at most `positions_max`
/// positions, or are a single file. There is at least one part.
pub(super) fn split<'a>(
    shared: &Shared,
    records: &[&'a RecordsMeta],
    positions_max: u64,
) -> Result<Vec<Vec<&'a RecordsMeta>>, StoreError> {
    let mut parts = Vec::new();
    let (mut part, mut in_part) = (Vec::new(), 0);
    for meta in records {
        let reader = shared.records_reader(meta);
        let length = meta.positions.end - meta.positions.start;
        let needed = if reader.events(&meta.positions)? == length { 0 } else { length };
        if needed > 0 && in_part > 0 && in_part + needed > positions_max {
            parts.push(std::mem::take(&mut part));
            in_part = 0;
        }
        part.push(*meta);
        in_part += needed;
    }
    parts.push(part);
    Ok(parts)
}

impl PresentEvents {
    /// Reads the positions of the events in these files, which are in ascending order. It reads only files that lack
    /// events. `start`: the first position of the run. `is_first`: the files include the first ones of the run.
    pub fn read(
        shared: &Shared,
        start: u64,
        records: &[&RecordsMeta],
        is_first: bool,
    ) -> Result<Self, StoreError> {
        let mut present = Self { start, is_first, files: Vec::with_capacity(records.len()) };
        for meta in records {
            let reader = shared.records_reader(meta);
            let positions = meta.positions.clone();
            let length = positions.end - positions.start;
            if reader.events(&positions)? == length {
                present.files.push(PresentInFile { positions, bits: None });
                continue;
            }
            let (mut events, mut shortened) = (Bits::new(length), Bits::new(length));
            let mut postings = HashSet::new();
            for (count, stored) in reader.entries()?.enumerate() {
                if count % ENTRIES_BETWEEN_STOP_CHECKS == 0 {
                    shared.check_running()?;
                }
                let stored = stored?;
                if stored.first_position < positions.start || stored.end_position() > positions.end
                {
                    let what = "a record is outside the positions of the file";
                    return Err(ReadError::damaged(reader.path(), 0, what).into());
                }
                if stored.removed > 0 {
                    shortened.set(stored.first_position - positions.start);
                    for event in stored.record.events() {
                        postings.extend(keys::postings_of(&event).map(|(kind, text)| {
                            XxHash3_64::oneshot(&keys::posting(kind, text, stored.first_position))
                        }));
                    }
                }
                let first = stored.first_position + u64::from(stored.removed);
                for position in first..stored.end_position() {
                    events.set(position - positions.start);
                }
            }
            let bits = Some(FileBits { events, shortened, postings });
            present.files.push(PresentInFile { positions, bits });
        }
        Ok(present)
    }

    /// Whether the target of a run's entry still exists in these files. An invalid entry is kept, so that its damage is
    /// reported.
    pub fn has_target(&self, key: &[u8], value: &[u8]) -> bool {
        match Target::of(key, value) {
            // The records of older runs are not read here. The key leaves after the runs are merged.
            Some(Target::RemovedSnapshot(position)) if position < self.start => self.is_first,
            Some(Target::Event(position) | Target::RemovedSnapshot(position)) => {
                self.has(position, |bits, index| bits.events.has(index))
            }
            Some(Target::Record(position)) => self.has(position, |bits, index| {
                let is_left =
                    || !keys::is_of_event(key) || bits.postings.contains(&XxHash3_64::oneshot(key));
                bits.events.has(index) || (bits.shortened.has(index) && is_left())
            }),
            Some(Target::Other) | None => self.is_first,
        }
    }

    /// Whether a file has the position, and `is_set` for its bits.
    fn has(&self, position: u64, is_set: impl Fn(&FileBits, u64) -> bool) -> bool {
        let file = self.files.partition_point(|file| file.positions.end <= position);
        let Some(PresentInFile { positions, bits }) = self.files.get(file) else { return false };
        let Some(index) = position.checked_sub(positions.start) else { return false };
        bits.as_ref().is_none_or(|bits| is_set(bits, index))
    }
}
