//! Reads a table. A look-up starts at a root in the footer and follows the index through cached blocks.

use std::sync::atomic::Ordering;
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use parking_lot::RwLock;

use super::super::block::{BlockKind, Handle};
use super::super::cache::{Block, BlockCache};
use super::super::entries::Entries;
use super::super::error::ReadError;
use super::super::files::Files;
use super::super::filter::{self, FilterBlock, Probe};
use super::file::TableFile;
use super::footer::{Footer, Kind, PROPERTIES_BYTES, Root};
use super::index::read_address;
use super::resident::{FilterIndex, FilterPart, Place, ResidentFilter};
use super::scan::Scan;

/// A search for the first entry for which `before` is false.
pub(in super::super) struct Seek<'a> {
    /// Whether an entry (key, value) is before the target. It must be true for a prefix of the entries only.
    pub before: &'a dyn Fn(&[u8], &[u8]) -> bool,
    /// Whether a block, given the key and the note of its first entry, begins at or before the target. The
    /// search starts at the last such block.
    pub begins_before: &'a dyn Fn(&[u8], &[u8]) -> bool,
    /// Whether the leaves that it reads are cached.
    pub caches: bool,
}

/// An entry that was found: its block, and its index in the block.
pub(in super::super) type Found = (Arc<Entries>, usize);

#[derive(Debug)]
pub(in super::super) struct TableReader {
    file: Arc<TableFile>,
    /// The size with which the file was written.
    bytes: u64,
    filter: RwLock<ResidentFilter>,
}

impl TableReader {
    pub fn new(files: &Files, path: String, kind: Kind, bytes: u64) -> Self {
        Self { file: TableFile::new(files, path, kind, bytes), bytes, filter: RwLock::default() }
    }

    /// Must precede the first read.
    pub fn expect_first_epoch_us(&self, epoch_us: u64) {
        self.file.first_epoch_us.get_or_init(|| epoch_us);
    }

    /// Another reader of the open file. What either learns about the file holds for both.
    pub fn share(&self) -> Self {
        Self { file: Arc::clone(&self.file), bytes: self.bytes, filter: RwLock::default() }
    }

    pub fn path(&self) -> &str {
        &self.file.path
    }

    /// The size of the file, in bytes.
    pub const fn bytes(&self) -> u64 {
        self.bytes
    }

    pub fn properties(&self) -> Result<&[u8; PROPERTIES_BYTES], ReadError> {
        Ok(&self.footer()?.properties)
    }

    pub fn entries(&self) -> Result<u64, ReadError> {
        Ok(self.footer()?.entries)
    }

    /// The value of a key. A block that lacks the key is not cached: new keys that pass the filter by chance would fill
    /// the cache.
    pub fn get(&self, key: &[u8]) -> Result<Option<Bytes>, ReadError> {
        let Some(root) = self.footer()?.entries_root else { return Ok(None) };
        let Some(leaf) = self.leaf_of(root, key)? else { return Ok(None) };
        let entries = self.load(BlockKind::Entries, leaf, |it| it.slot_of(key).is_some())?;
        Ok(entries.slot_of(key).map(|slot| entries.shared_value(slot)))
    }

    /// The only block that can have a key. It is not added to the cache.
    pub fn block_of(&self, key: &[u8]) -> Result<Option<Arc<Entries>>, ReadError> {
        let Some(root) = self.footer()?.entries_root else { return Ok(None) };
        let leaf = self.leaf_of(root, key)?;
        leaf.map(|leaf| self.load(BlockKind::Entries, leaf, |_| false)).transpose()
    }

    /// The first entry whose key is at or above `key`.
    pub fn first_from(&self, key: &[u8]) -> Result<Option<Found>, ReadError> {
        self.seek_key(key, true)
    }

    /// Like [`Self::first_from`], and caches the leaves only on request.
    pub fn seek_key(&self, key: &[u8], caches: bool) -> Result<Option<Found>, ReadError> {
        self.seek(&Seek {
            caches,
            before: &|found, _| found < key,
            begins_before: &|first_key, _| first_key <= key,
        })
    }

    /// The last entry whose key is at or below `key`.
    pub fn last_until(&self, key: &[u8]) -> Result<Option<Found>, ReadError> {
        let Some(root) = self.footer()?.entries_root else { return Ok(None) };
        let Some(leaf) = self.leaf_of(root, key)? else { return Ok(None) };
        let entries = self.entries_at(BlockKind::Entries, leaf)?;
        let after = entries.partition_point(|found, _| found <= key);
        Ok(after.checked_sub(1).map(|slot| (entries, slot)))
    }

    /// The first entry for which `seek.before` is false.
    pub fn seek(&self, seek: &Seek<'_>) -> Result<Option<Found>, ReadError> {
        match self.footer()?.entries_root {
            Some(root) => self.seek_below(root, seek),
            None => Ok(None),
        }
    }

    /// About how many bytes of the file the keys from `first` to `last` take; 0 if they are in one block.
    pub fn bytes_between(&self, first: &[u8], last: &[u8]) -> Result<u64, ReadError> {
        let Some(root) = self.footer()?.entries_root else { return Ok(0) };
        let (first, last) = (self.leaf_of(root, first)?, self.leaf_of(root, last)?);
        let offset = |leaf: Option<Handle>| leaf.map_or(0, |leaf| leaf.offset);
        Ok(offset(last).saturating_sub(offset(first)))
    }

    /// Whether the filter may contain a key. `false` is certain. Always `true` if the table has no filter.
    pub fn may_contain(&self, filter_key: &[u8]) -> Result<bool, ReadError> {
        let (resident, probe) = (self.filter.read(), Probe::new(filter_key));
        Ok(probe.passes(self.filter_block(&resident, &probe, &mut None)?))
    }

    /// Removes the keys that the filter may contain. It is fastest for keys in order.
    pub fn retain_absent(&self, probes: &mut Vec<Probe<'_>>) -> Result<(), ReadError> {
        let (resident, mut found) = (self.filter.read(), Vec::with_capacity(probes.len()));
        let mut place: Option<Place<'_>> = None;
        for probe in &*probes {
            found.push(match place.as_mut().and_then(|place| place.advance(probe.prefix)) {
                Some(page) => probe.block_in(page),
                None => self.filter_block(&resident, probe, &mut place)?,
            });
        }
        // Few blocks are in the processor's cache. In a loop that only copies, it waits for many at the same time.
        let copies: Vec<FilterBlock> = found.into_iter().copied().collect();
        let mut blocks = copies.iter();
        probes.retain(|probe| blocks.next().is_some_and(|block| !probe.passes(block)));
        Ok(())
    }

    /// All entries in order. They are read in large pieces and not cached.
    pub fn scan(&self) -> Result<Scan, ReadError> {
        Scan::new(&self.file, self.file.end()?)
    }

    /// See [`TableFile::confirm_digest`].
    pub fn confirm_digest(&self) -> Result<(), ReadError> {
        self.file.confirm_digest()
    }

    /// Reads and checks every byte of the file.
    pub fn verify(&self) -> Result<(), ReadError> {
        let (footer, entries) = (self.footer()?, self.scan()?.count_entries()?);
        if entries != footer.entries {
            let what = format!("the file has {entries} entries instead of {}", footer.entries);
            return Err(self.damaged(self.bytes, what));
        }
        Ok(())
    }

    /// The file is replaced or removed. Its blocks leave the cache, and its damage is no longer reported.
    pub fn retire(&self) {
        self.file.retire();
        self.release_filter();
        self.cache().evict(self.file.number);
    }

    /// Frees the resident parts of the filter.
    pub fn release_filter(&self) {
        let resident = std::mem::take(&mut *self.filter.write());
        self.cache().release(resident.bytes.into_inner());
    }

    pub fn damaged(&self, offset: u64, what: impl Into<String>) -> ReadError {
        self.file.damaged(offset, what)
    }

    fn seek_below(&self, root: Root, seek: &Seek<'_>) -> Result<Option<Found>, ReadError> {
        let Some(depth) = root.depth.checked_sub(1) else {
            let entries = self.load(BlockKind::Entries, root.handle, |_| seek.caches)?;
            let slot = entries.partition_point(seek.before);
            return Ok((slot < entries.len()).then_some((entries, slot)));
        };
        let index = self.entries_at(BlockKind::Index, root.handle)?;
        let after = index.partition_point(|key, value| {
            (seek.begins_before)(
                key,
                read_address(value, root.handle).map_or(&[], |(_, note)| note),
            )
        });
        for slot in after.saturating_sub(1)..index.len() {
            let handle = self.file.address(&index, slot, root.handle)?;
            // The target may be the first entry after the first of these blocks, but not a later one.
            if let Some(found) = self.seek_below(Root { handle, depth }, seek)? {
                return Ok(Some(found));
            }
        }
        Ok(None)
    }

    /// The last leaf whose first key is at or below `key`. In a tree of one leaf, this is always that leaf.
    fn leaf_of(&self, root: Root, key: &[u8]) -> Result<Option<Handle>, ReadError> {
        let mut handle = root.handle;
        for _ in 0..root.depth {
            let index = self.entries_at(BlockKind::Index, handle)?;
            let after = index.partition_point(|first_key, _| first_key <= key);
            let Some(slot) = after.checked_sub(1) else { return Ok(None) };
            handle = self.file.address(&index, slot, handle)?;
        }
        Ok(Some(handle))
    }

    /// The block of the filter that decides about a key. A resident block is not read yet. Sets `place` to it.
    #[inline]
    fn filter_block<'a>(
        &self,
        resident: &'a ResidentFilter,
        probe: &Probe<'_>,
        place: &mut Option<Place<'a>>,
    ) -> Result<&'a FilterBlock, ReadError> {
        let Some(mut at) = self.footer()?.filter_root else {
            return Ok(filter::uniform_block(true));
        };
        let mut part = resident.root.get();
        if part.is_none() {
            part = self.make_resident(resident, &resident.root, at)?;
        }
        loop {
            let index = match part {
                None => return self.passes_below(at, probe).map(filter::uniform_block),
                Some(FilterPart::Page(bits)) => return Ok(probe.block_in(bits)),
                Some(FilterPart::Index(index)) => index,
            };
            let Some(slot) = index.find(probe.key()) else {
                return Ok(filter::uniform_block(false));
            };
            *place = Some(Place { index, slot });
            part = index.below[slot].get();
            match part {
                Some(FilterPart::Page(_)) => {}
                Some(FilterPart::Index(below)) => at = below.root,
                None => {
                    let handle = self.file.address(&index.entries, slot, at.handle)?;
                    at = Root { handle, depth: at.depth - 1 };
                    part = self.make_resident(resident, &index.below[slot], at)?;
                }
            }
        }
    }

    /// Tests a key against a part of the filter that is not resident.
    fn passes_below(&self, root: Root, probe: &Probe<'_>) -> Result<bool, ReadError> {
        let Some(leaf) = self.leaf_of(root, probe.key())? else { return Ok(false) };
        Ok(probe.passes(probe.block_in(&self.filter_at(leaf)?)))
    }

    /// Reads a part of the filter into its place. `None`: the cache has no room for it.
    fn make_resident<'a>(
        &self,
        resident: &ResidentFilter,
        place: &'a OnceLock<FilterPart>,
        at: Root,
    ) -> Result<Option<&'a FilterPart>, ReadError> {
        if !self.cache().has_room_for_filters() {
            return Ok(None);
        }
        let (bytes, part) = if at.depth == 0 {
            let bits = self.filter_at(at.handle)?;
            // With the header of its block, jemalloc would give a full page 5 KiB, and not align it to cache lines.
            (bits.len(), FilterPart::Page(bits[..].into()))
        } else {
            let entries = self.entries_at(BlockKind::Index, at.handle)?;
            let bytes = FilterIndex::memory_bytes(&entries);
            (bytes, FilterPart::Index(Box::new(FilterIndex::new(at, entries))))
        };
        // Another thread may have been faster.
        if place.set(part).is_ok() {
            resident.bytes.fetch_add(bytes as u64, Ordering::Relaxed);
            self.cache().reserve(self.file.number, at.handle.offset, bytes as u64);
        }
        Ok(place.get())
    }

    fn entries_at(&self, kind: BlockKind, handle: Handle) -> Result<Arc<Entries>, ReadError> {
        self.load(kind, handle, |_| true)
    }

    /// Returns a block from the cache, or reads it. Then it is cached if `is_useful` holds.
    fn load(
        &self,
        kind: BlockKind,
        handle: Handle,
        is_useful: impl FnOnce(&Entries) -> bool,
    ) -> Result<Arc<Entries>, ReadError> {
        match self.cache().get(self.file.number, handle.offset) {
            Some(Block::Entries(entries)) => return Ok(entries),
            Some(_) => {
                return Err(self.damaged(handle.offset, "an index entry refers to a filter page"));
            }
            None => {}
        }
        let raw = self.file.read_block(kind, handle)?;
        let entries = Arc::new(self.file.parse(kind, handle, raw)?);
        if is_useful(&entries) {
            self.cache().insert(
                self.file.number,
                handle.offset,
                Block::Entries(Arc::clone(&entries)),
            );
        }
        Ok(entries)
    }

    fn filter_at(&self, handle: Handle) -> Result<Bytes, ReadError> {
        match self.cache().get(self.file.number, handle.offset) {
            Some(Block::Filter(bits)) => return Ok(bits),
            Some(_) => {
                return Err(self.damaged(
                    handle.offset,
                    "a filter's index entry refers to a block of entries",
                ));
            }
            None => {}
        }
        let bits = self.file.read_block(BlockKind::Filter, handle)?;
        filter::check_page(&bits).map_err(|what| self.damaged(handle.offset, what))?;
        self.cache().insert(self.file.number, handle.offset, Block::Filter(bits.clone()));
        Ok(bits)
    }

    fn footer(&self) -> Result<&Footer, ReadError> {
        Ok(&self.file.end()?.footer)
    }

    pub fn files(&self) -> &Files {
        &self.file.files
    }

    fn cache(&self) -> &BlockCache {
        self.file.files.cache()
    }
}

impl Drop for TableReader {
    fn drop(&mut self) {
        self.release_filter();
    }
}
