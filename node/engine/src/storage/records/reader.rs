//! Reads a record file.

use std::ops::{ControlFlow, Range};
use std::sync::Arc;

use bytes::Bytes;

use super::super::checkpoint::RecordsMeta;
use super::super::entries::Entries;
use super::super::error::ReadError;
use super::super::files::Files;
use super::super::table::{Kind, Scan, Seek, TableReader};
use super::{Amount, encoding, read_properties};
use crate::event::{CorruptRecord, StoredRecord};

/// A record file. It is opened on first use. Its decoded blocks are in the block cache.
#[derive(Debug)]
pub struct RecordsReader {
    table: TableReader,
}

/// The block of the previous record, which may also have the next one.
#[derive(Debug, Default)]
pub(crate) struct LastBlock(Option<Arc<Entries>>);

impl RecordsReader {
    /// Creates a reader for a file with a size of `bytes`. It does not open the file yet.
    pub fn new(files: &Files, path: impl Into<String>, bytes: u64) -> Self {
        Self { table: files.table(path.into(), Kind::Records, bytes) }
    }

    /// The reader of a file of a checkpoint.
    pub(crate) fn of(files: &Files, meta: &RecordsMeta) -> Self {
        let reader = Self::new(files, &meta.file.name, meta.file.bytes);
        reader.table.expect_first_epoch_us(*meta.epochs_us.start());
        reader
    }

    /// The file's path in the volume.
    pub fn path(&self) -> &str {
        self.table.path()
    }

    /// The size of the file, in bytes.
    pub const fn bytes(&self) -> u64 {
        self.table.bytes()
    }

    /// The record that contains `position`, or else the next record.
    pub fn at_or_after(&self, position: u64) -> Result<Option<StoredRecord>, ReadError> {
        let mut found = None;
        self.visit_from(position, &mut |stored| {
            found = Some(stored);
            ControlFlow::Break(())
        })?;
        Ok(found)
    }

    /// The record that begins at `position`. Its block is not added to the cache.
    pub(crate) fn beginning_at(
        &self,
        position: u64,
        last: &mut LastBlock,
    ) -> Result<Option<StoredRecord>, ReadError> {
        let key = encoding::key(position);
        let find = |LastBlock(block): &LastBlock| {
            let entries = block.as_ref()?;
            Some(self.record(entries, entries.slot_of(&key)?))
        };
        if let Some(found) = find(last) {
            return found.map(Some);
        }
        *last = LastBlock(self.table.block_of(&key)?);
        find(last).transpose()
    }

    /// Visits records, from the one that [`Self::at_or_after`] returns, until `visit` breaks or the block
    /// ends. Returns `false` if there is no such record.
    pub fn visit_from(
        &self,
        position: u64,
        visit: &mut dyn FnMut(StoredRecord) -> ControlFlow<()>,
    ) -> Result<bool, ReadError> {
        if let Some((entries, slot)) = self.table.last_until(&encoding::key(position))? {
            let before = self.record(&entries, slot)?;
            if before.end_position() > position {
                if visit(before).is_continue() {
                    self.visit_block(&entries, slot + 1, visit)?;
                }
                return Ok(true);
            }
            if slot + 1 < entries.len() {
                self.visit_block(&entries, slot + 1, visit)?;
                return Ok(true);
            }
        }
        let Some(next) = position.checked_add(1) else { return Ok(false) };
        match self.table.first_from(&encoding::key(next))? {
            Some((entries, slot)) => {
                self.visit_block(&entries, slot, visit)?;
                Ok(true)
            }
            None => Ok(false),
        }
    }

    fn visit_block(
        &self,
        entries: &Entries,
        start: usize,
        visit: &mut dyn FnMut(StoredRecord) -> ControlFlow<()>,
    ) -> Result<(), ReadError> {
        for slot in start..entries.len() {
            if visit(self.record(entries, slot)?).is_break() {
                break;
            }
        }
        Ok(())
    }

    /// The record that contains `position`, or else the previous record.
    pub fn at_or_before(&self, position: u64) -> Result<Option<StoredRecord>, ReadError> {
        let found = self.table.last_until(&encoding::key(position))?;
        found.map(|(entries, slot)| self.record(&entries, slot)).transpose()
    }

    /// The first record whose time is at or after `epoch_us`, in microseconds since 1970 UTC.
    pub fn at_time(&self, epoch_us: u64) -> Result<Option<StoredRecord>, ReadError> {
        let older = |time: Option<u64>| time.is_some_and(|time| time < epoch_us);
        let found = self.table.seek(&Seek {
            caches: true,
            before: &|_, value| older(encoding::read_epoch_us(value)),
            begins_before: &|_, note| older(encoding::read_note(note)),
        })?;
        found.map(|(entries, slot)| self.record(&entries, slot)).transpose()
    }

    /// All records in order. They are read in large pieces and not cached.
    pub fn entries(&self) -> Result<RecordsEntries, ReadError> {
        Ok(RecordsEntries { path: self.table.path().to_owned(), scan: self.table.scan()? })
    }

    /// The contents of the file. `positions`: from its first to its last record.
    pub fn amount(&self, positions: &Range<u64>) -> Result<Amount, ReadError> {
        let (missing, snapshot_bytes) = read_properties(self.table.properties()?);
        let events = (positions.end - positions.start).saturating_sub(missing);
        Ok(Amount { events, snapshot_bytes })
    }

    /// The number of events in the file. `positions`: from its first to its last record.
    pub fn events(&self, positions: &Range<u64>) -> Result<u64, ReadError> {
        Ok(self.amount(positions)?.events)
    }

    /// The number of records.
    pub fn len(&self) -> Result<u64, ReadError> {
        self.table.entries()
    }

    /// Whether the file has no records.
    pub fn is_empty(&self) -> Result<bool, ReadError> {
        Ok(self.len()? == 0)
    }

    /// Reads and checks every byte of the file.
    pub fn verify(&self) -> Result<(), ReadError> {
        self.table.verify()
    }

    pub(crate) fn share(&self) -> Self {
        Self { table: self.table.share() }
    }

    pub(crate) fn retire(&self) {
        self.table.retire();
    }

    fn record(&self, entries: &Entries, slot: usize) -> Result<StoredRecord, ReadError> {
        let (key, value) = entries.shared(slot);
        read_record(self.table.path(), &key, &value)
    }
}

/// The records of a file in order. The caller must stop at an error.
#[derive(Debug)]
pub struct RecordsEntries {
    path: String,
    scan: Scan,
}

impl RecordsEntries {
    /// The next block of records, decoded and as stored in the file. It has at least one record.
    pub(super) fn next_block(&mut self) -> Result<Option<(Entries, Bytes)>, ReadError> {
        self.scan.next_entries()
    }
}

impl Iterator for RecordsEntries {
    type Item = Result<StoredRecord, ReadError>;

    fn next(&mut self) -> Option<Self::Item> {
        let next = self.scan.next_shared().transpose()?;
        Some(next.and_then(|(key, value)| read_record(&self.path, &key, &value)))
    }
}

fn read_record(path: &str, key: &[u8], value: &Bytes) -> Result<StoredRecord, ReadError> {
    encoding::read(key, value).map_err(|error: CorruptRecord| {
        ReadError::damaged(path, 0, format!("a record cannot be read: {error}"))
    })
}
