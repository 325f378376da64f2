//! Reads a run.
//!
//! A run is a sealed index file.

use std::ops::{ControlFlow, Range};
use std::sync::OnceLock;

use bytes::Bytes;

use super::super::error::ReadError;
use super::super::files::Files;
use super::super::filter::Probe;
use super::super::keys;
use super::super::table::{Kind, Scan, TableReader};
use super::MISSING_EVENTS;
use super::ids::IdBounds;

/// A run. Its file is opened on first use. Its decoded blocks are in the block cache.
#[derive(Debug)]
pub struct RunReader {
    table: TableReader,
    /// The id bounds from the footer, once read. They are kept because every appended id is compared with
    /// those of every run.
    ids: OnceLock<IdBounds>,
    tallied: OnceLock<Vec<Range<u64>>>,
}

/// A callback for a key and its value.
pub type Visit<'a> = dyn FnMut(&[u8], &[u8]) -> ControlFlow<()> + 'a;

impl RunReader {
    /// Creates a reader for a run with a size of `bytes`. It does not open the file yet.
    pub fn new(files: &Files, path: impl Into<String>, bytes: u64) -> Self {
        let (ids, tallied) = Default::default();
        Self { table: files.table(path.into(), Kind::Run, bytes), ids, tallied }
    }

    /// The file's path in the volume.
    pub fn path(&self) -> &str {
        self.table.path()
    }

    /// The size of the file, in bytes.
    pub const fn bytes(&self) -> u64 {
        self.table.bytes()
    }

    /// Whether the run may contain a key with this [filter key](super::super::keys::filter_key). `false` is
    /// certain; few absent keys give `true`.
    pub fn may_contain(&self, filter_key: &[u8]) -> Result<bool, ReadError> {
        self.table.may_contain(filter_key)
    }

    /// Removes the filter keys that the run may contain. Faster than [`Self::may_contain`] for each.
    pub fn retain_absent(&self, probes: &mut Vec<Probe<'_>>) -> Result<(), ReadError> {
        self.table.retain_absent(probes)
    }

    /// Whether the event id is within the bounds of the run's ids. `false` is certain. Reads only the footer.
    pub fn may_have_id(&self, id: &[u8; 16]) -> Result<bool, ReadError> {
        let properties = self.table.properties()?;
        Ok(self.ids.get_or_init(|| IdBounds::from_properties(properties)).may_have(id))
    }

    /// The value of a key.
    pub fn get(&self, key: &[u8]) -> Result<Option<Bytes>, ReadError> {
        self.table.get(key)
    }

    /// The first key at or above `key`, and its value.
    pub fn seek(&self, key: &[u8]) -> Result<Option<(Bytes, Bytes)>, ReadError> {
        Ok(self.table.first_from(key)?.map(|(entries, slot)| entries.shared(slot)))
    }

    /// The last key at or below `key`, and its value.
    pub fn seek_back(&self, key: &[u8]) -> Result<Option<(Bytes, Bytes)>, ReadError> {
        Ok(self.table.last_until(key)?.map(|(entries, slot)| entries.shared(slot)))
    }

    /// Visits keys and values in order, from `key` on, until `visit` breaks. It looks up each block once.
    pub fn visit_from(&self, key: &[u8], visit: &mut Visit<'_>) -> Result<(), ReadError> {
        self.visit_blocks(key, true, visit)
    }

    /// Like [`Self::visit_from`], for keys that are read once. It caches no leaves, which would displace all others.
    pub fn scan_from(&self, key: &[u8], visit: &mut Visit<'_>) -> Result<(), ReadError> {
        self.visit_blocks(key, false, visit)
    }

    fn visit_blocks(
        &self,
        key: &[u8],
        caches: bool,
        visit: &mut Visit<'_>,
    ) -> Result<(), ReadError> {
        let mut from = key.to_vec();
        while let Some((entries, first)) = self.table.seek_key(&from, caches)? {
            for slot in first..entries.len() {
                let (key, value) = entries.entry(slot);
                if visit(key, value).is_break() {
                    return Ok(());
                }
            }
            // The lowest key above the last key of the block.
            let (last, _) = entries.entry(entries.len() - 1);
            from.clear();
            from.extend_from_slice(last);
            from.push(0);
        }
        Ok(())
    }

    /// Visits the keys that begin with `prefix`, whose values are numbers. `visit` gets the number at the end of the
    /// key, and the value.
    pub fn visit_numbers(
        &self,
        prefix: &[u8],
        visit: &mut dyn FnMut(u64, u64),
    ) -> Result<(), ReadError> {
        let mut visited = Ok(());
        self.visit_from(prefix, &mut |key, value| {
            if !key.starts_with(prefix) {
                return ControlFlow::Break(());
            }
            let Some((number, value)) = keys::trailing_number(key).zip(keys::read_position(value))
            else {
                visited = Err(self.table.damaged(0, "invalid index entry (number)"));
                return ControlFlow::Break(());
            };
            visit(number, value);
            ControlFlow::Continue(())
        })?;
        visited
    }

    /// The positions of the seals that have written categories and tallies, in order. Seals below feature level 7 have
    /// not.
    pub fn tallied_seals(&self) -> Result<&[Range<u64>], ReadError> {
        // Fails once the file is known to be another one.
        self.table.properties()?;
        if let Some(seals) = self.tallied.get() {
            return Ok(seals);
        }
        let (first, mut seals) = (keys::tallied_seal(0), Vec::new());
        self.visit_numbers(keys::filter_key(&first), &mut |start, end| seals.push(start..end))?;
        Ok(self.tallied.get_or_init(|| seals))
    }

    /// About how many bytes of the file the keys from `first` to `last` take; 0 if they are in one block.
    pub fn bytes_between(&self, first: &[u8], last: &[u8]) -> Result<u64, ReadError> {
        self.table.bytes_between(first, last)
    }

    /// All keys and values in order. They are read in large pieces and not cached.
    pub fn entries(&self) -> Result<RunEntries, ReadError> {
        Ok(RunEntries(self.table.scan()?))
    }

    /// The number of events in the positions of the run that have no keys, because they were removed.
    pub fn missing(&self) -> Result<u64, ReadError> {
        let missing = self.table.properties()?[MISSING_EVENTS].first_chunk().copied();
        Ok(missing.map_or(0, u64::from_le_bytes))
    }

    /// The number of keys.
    pub fn len(&self) -> Result<u64, ReadError> {
        self.table.entries()
    }

    /// Whether the run has no keys.
    pub fn is_empty(&self) -> Result<bool, ReadError> {
        Ok(self.len()? == 0)
    }

    /// Reads and checks every byte of the file.
    pub fn verify(&self) -> Result<(), ReadError> {
        self.table.verify()
    }

    /// Fails if a run of an older release is not known to have its digest.
    pub(crate) fn confirm_digest(&self) -> Result<(), ReadError> {
        self.table.confirm_digest()
    }

    pub(in super::super) fn files(&self) -> &Files {
        self.table.files()
    }

    pub(crate) fn release_filter(&self) {
        self.table.release_filter();
    }

    pub(crate) fn share(&self) -> Self {
        let (ids, tallied) = Default::default();
        Self { table: self.table.share(), ids, tallied }
    }

    pub(crate) fn retire(&self) {
        self.table.retire();
    }
}

/// The keys and values of a run in order. The caller must stop at an error.
#[derive(Debug)]
pub struct RunEntries(Scan);

impl RunEntries {
    /// Moves to the next key. Returns `false` if there is none. It is cheaper than the iterator.
    pub(crate) fn advance(&mut self) -> Result<bool, ReadError> {
        self.0.advance()
    }

    /// The current key and value.
    pub(crate) fn entry(&self) -> Option<(&[u8], &[u8])> {
        self.0.entry()
    }
}

impl Iterator for RunEntries {
    type Item = Result<(Bytes, Bytes), ReadError>;

    fn next(&mut self) -> Option<Self::Item> {
        self.0.next_shared().transpose()
    }
}
