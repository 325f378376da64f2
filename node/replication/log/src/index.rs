//! The location of each entry of the log: 24 bytes per entry, for the whole log.

use std::collections::VecDeque;

use crate::entry::log_id;
use crate::files::FileNumber;
use crate::frame::ALIGNMENT;
use crate::types::LogId;

/// The file number of an entry that is not durable yet; real numbers start at 1.
const PENDING: FileNumber = 0;

#[derive(Debug, Clone, Copy)]
struct Slot {
    term: u64,
    /// Encoded bytes of all entries up to and including this one, counted since the index was created.
    end_bytes: u64,
    file: FileNumber,
    /// The offset of the frame in units of [`ALIGNMENT`], so that 32 bits reach 32 GiB.
    offset_words: u32,
}

/// The location of an entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Location {
    /// The file that contains the frame.
    pub file: FileNumber,
    /// The offset of the frame, in bytes.
    pub offset: u64,
}

/// The locations of consecutive entries.
#[derive(Debug, Default)]
pub struct Index {
    /// The index of the first slot. Without slots: the lowest index that may be added.
    first: u64,
    slots: VecDeque<Slot>,
    /// `end_bytes` of the entry before the first.
    base_bytes: u64,
}

impl Index {
    /// The index of the first entry, or of the next one if there is none.
    pub const fn first(&self) -> u64 {
        self.first
    }

    /// The index after the last entry.
    pub fn next(&self) -> u64 {
        self.first + self.slots.len() as u64
    }

    pub fn is_empty(&self) -> bool {
        self.slots.is_empty()
    }

    /// The log id of the last entry.
    pub fn last_log_id(&self) -> Option<LogId> {
        self.slots.back().map(|slot| log_id(slot.term, self.next() - 1))
    }

    /// Adds the next entry. The first entry may have any index.
    pub fn push(&mut self, log_id: LogId, bytes: u64) {
        if self.slots.is_empty() {
            self.first = log_id.index;
        }
        debug_assert_eq!(log_id.index, self.next(), "entries are consecutive");
        let end_bytes = self.end_bytes() + bytes;
        let term = log_id.committed_leader_id().term;
        self.slots.push_back(Slot { term, end_bytes, file: PENDING, offset_words: 0 });
    }

    /// Records the location of a durable entry, unless it was truncated or purged in the meantime.
    pub fn locate(&mut self, log_id: LogId, location: Location) {
        let slot = self.position(log_id.index).and_then(|position| self.slots.get_mut(position));
        if let Some(slot) = slot.filter(|slot| slot.term == log_id.committed_leader_id().term) {
            slot.file = location.file;
            slot.offset_words = u32::try_from(location.offset / ALIGNMENT as u64)
                .expect("offsets fit: a file is little larger than the largest entry");
        }
    }

    /// The log id of an entry.
    pub fn log_id(&self, index: u64) -> Option<LogId> {
        Some(log_id(self.slot(index)?.term, index))
    }

    /// The location of an entry, if it is durable.
    pub fn location(&self, index: u64) -> Option<Location> {
        let slot = self.slot(index).filter(|slot| slot.file != PENDING)?;
        let offset = u64::from(slot.offset_words) * ALIGNMENT as u64;
        Some(Location { file: slot.file, offset })
    }

    /// The last durable entry up to `index`. Entries become durable in order.
    pub fn last_durable(&self, index: u64) -> Option<u64> {
        let durable = self.slots.partition_point(|slot| slot.file != PENDING) as u64;
        let last = (self.first + durable).checked_sub(1)?.min(index);
        Some(last).filter(|last| *last >= self.first)
    }

    /// The size of the encoded entry.
    pub fn bytes(&self, index: u64) -> Option<u64> {
        let position = self.position(index)?;
        let before = position.checked_sub(1).and_then(|before| self.slots.get(before));
        let start_bytes = before.map_or(self.base_bytes, |slot| slot.end_bytes);
        Some(self.slots.get(position)?.end_bytes - start_bytes)
    }

    /// The size of all encoded entries after `index`, or of all entries if it is `None`.
    pub fn bytes_after(&self, index: Option<u64>) -> u64 {
        let Some(index) = index else { return self.end_bytes() - self.base_bytes };
        if index >= self.next() {
            return 0;
        }
        let start_bytes = self.slot(index).map_or(self.base_bytes, |slot| slot.end_bytes);
        self.end_bytes() - start_bytes
    }

    /// The last index that is followed by at least `bytes` of entries; `None`: there are not so many.
    pub fn last_before(&self, bytes: u64) -> Option<u64> {
        let end_bytes = self.end_bytes();
        let old = self.slots.partition_point(|slot| end_bytes - slot.end_bytes >= bytes);
        Some(self.first + old.checked_sub(1)? as u64)
    }

    /// Drops the entries from `index` on.
    pub fn truncate_from(&mut self, index: u64) {
        let kept = usize::try_from(index.saturating_sub(self.first)).unwrap_or(usize::MAX);
        self.slots.truncate(kept);
    }

    /// Drops the entries up to `index`. If no entry is left, the next one has the index after it.
    pub fn purge_to(&mut self, index: u64) {
        while self.first <= index
            && let Some(slot) = self.slots.pop_front()
        {
            self.base_bytes = slot.end_bytes;
            self.first += 1;
        }
        if self.slots.is_empty() {
            self.first = index + 1;
        }
    }

    fn end_bytes(&self) -> u64 {
        self.slots.back().map_or(self.base_bytes, |slot| slot.end_bytes)
    }

    fn position(&self, index: u64) -> Option<usize> {
        usize::try_from(index.checked_sub(self.first)?).ok()
    }

    fn slot(&self, index: u64) -> Option<&Slot> {
        self.slots.get(self.position(index)?)
    }
}
