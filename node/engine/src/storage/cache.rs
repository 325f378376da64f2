//! One cache of decoded blocks for all files, with one limit in bytes. Up to three quarters of it are reserved for the
//! resident parts of filters, which their readers hold.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use foldhash::fast::FixedState;
use parking_lot::Mutex;
use quick_cache::sync::{Cache, DefaultLifecycle};
use quick_cache::{OptionsBuilder, Weighter};

use super::entries::Entries;
use super::stream_cache::StreamCache;
use crate::event::StoredRecord;

/// Few enough that each shard has many blocks to choose from, and enough that concurrent readers rarely share
/// one.
const SHARDS: usize = 8;
/// The expected memory of an average block. It sets the initial size of the cache's tables.
const BLOCK_BYTES_EXPECTED: u64 = 8 << 10;
/// Memory for each cached block in addition to its bytes: its entry, shared pointers, and the allocator's
/// rounding.
const BLOCK_OVERHEAD_BYTES: usize = 128;
/// The blocks give way to resident filters in steps of the limit divided by this number.
const RESERVATION_STEPS: u64 = 16;

/// The number of a file and the offset of a block in it. File numbers are never reused.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
struct BlockKey {
    file: u64,
    offset: u64,
}

/// A decoded block.
#[derive(Debug, Clone)]
pub(super) enum Block {
    /// Entries of a table or of an index.
    Entries(Arc<Entries>),
    /// A page of a filter.
    Filter(Bytes),
    /// See [`StreamCache`].
    Stream(Arc<[StoredRecord]>),
}

#[derive(Debug, Clone)]
struct ByBytes;

impl Weighter<BlockKey, Block> for ByBytes {
    fn weight(&self, _key: &BlockKey, block: &Block) -> u64 {
        let bytes = match block {
            Block::Entries(entries) => entries.memory_bytes(),
            Block::Filter(bits) => bits.len(),
            Block::Stream(records) => records.iter().map(StreamCache::bytes_of).sum(),
        };
        (bytes + BLOCK_OVERHEAD_BYTES) as u64
    }
}

type Lifecycle = DefaultLifecycle<BlockKey, Block>;

/// The block cache. All readers of a store share it.
#[derive(Debug)]
pub struct BlockCache {
    /// The hash is the same in every process, so that every run of a simulation reads the same blocks.
    blocks: Cache<BlockKey, Block, ByBytes, FixedState, Lifecycle>,
    capacity: AtomicU64,
    reserved: AtomicU64,
    /// Held while the limit of `blocks` changes.
    resizing: Mutex<()>,
    files: AtomicU64,
    missed: AtomicU64,
    disk_reads: AtomicU64,
}

impl BlockCache {
    /// Creates a cache for up to `bytes` of decoded blocks.
    pub fn new(bytes: u64) -> Self {
        let options = OptionsBuilder::new()
            .shards(SHARDS)
            .estimated_items_capacity(usize::try_from(bytes / BLOCK_BYTES_EXPECTED).unwrap_or(0))
            .weight_capacity(bytes)
            .build()
            .expect("every required option is set");
        let blocks =
            Cache::with_options(options, ByBytes, FixedState::default(), Lifecycle::default());
        let (reserved, resizing, files, missed, disk_reads) = Default::default();
        Self { blocks, capacity: bytes.into(), reserved, resizing, files, missed, disk_reads }
    }

    /// How often a requested block was not in the cache.
    pub fn missed(&self) -> u64 {
        self.missed.load(Ordering::Relaxed)
    }

    /// How many of the missed blocks the system did not have in memory either.
    pub fn disk_reads(&self) -> u64 {
        self.disk_reads.load(Ordering::Relaxed)
    }

    pub(super) fn count_disk_read(&self) {
        self.disk_reads.fetch_add(1, Ordering::Relaxed);
    }

    /// Memory of the cached blocks and the resident filters, in bytes.
    pub fn bytes(&self) -> u64 {
        self.blocks.weight() + self.reserved.load(Ordering::Relaxed)
    }

    /// The limit of the cache, in bytes.
    pub fn capacity(&self) -> u64 {
        self.capacity.load(Ordering::Relaxed)
    }

    /// Changes the limit of the cache, in bytes, and evicts blocks beyond it.
    pub fn set_capacity(&self, bytes: u64) {
        let _one_at_a_time = self.resizing.lock();
        self.capacity.store(bytes, Ordering::Relaxed);
        self.blocks.set_capacity(self.room_for_blocks());
    }

    /// Whether more parts of filters may become resident.
    pub(super) fn has_room_for_filters(&self) -> bool {
        self.reserved.load(Ordering::Relaxed) < self.capacity() / 4 * 3
    }

    /// Removes a block that has become resident, and reserves its memory.
    pub(super) fn reserve(&self, file: u64, offset: u64, bytes: u64) {
        self.blocks.remove(&BlockKey { file, offset });
        self.reserved.fetch_add(bytes, Ordering::Relaxed);
        // The limit changes rarely, because `quick_cache` rounds its other limits down at each change.
        let _one_at_a_time = self.resizing.lock();
        if self.room_for_blocks() + (SHARDS as u64) < self.blocks.capacity() {
            self.blocks.set_capacity(self.room_for_blocks());
        }
    }

    /// Returns reserved memory, for other filters.
    pub(super) fn release(&self, bytes: u64) {
        self.reserved.fetch_sub(bytes, Ordering::Relaxed);
    }

    fn room_for_blocks(&self) -> u64 {
        let step = (self.capacity() / RESERVATION_STEPS).max(1);
        self.capacity().saturating_sub(self.reserved.load(Ordering::Relaxed).next_multiple_of(step))
    }

    /// Returns a new number for a file.
    pub(super) fn file_number(&self) -> u64 {
        self.files.fetch_add(1, Ordering::Relaxed)
    }

    pub(super) fn get(&self, file: u64, offset: u64) -> Option<Block> {
        let found = self.find(file, offset);
        if found.is_none() {
            self.missed.fetch_add(1, Ordering::Relaxed);
        }
        found
    }

    /// Like [`Self::get`], for an entry whose absence does not cause a read by itself.
    pub(super) fn find(&self, file: u64, offset: u64) -> Option<Block> {
        self.blocks.get(&BlockKey { file, offset })
    }

    pub(super) fn insert(&self, file: u64, offset: u64, block: Block) {
        self.blocks.insert(BlockKey { file, offset }, block);
    }

    /// Removes the blocks of a file.
    pub(super) fn evict(&self, file: u64) {
        self.blocks.retain(|key, _| key.file != file);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn smaller_capacity_evicts_blocks() {
        const BLOCK_BYTES: u64 = 16 << 10;
        let cache = BlockCache::new(64 * BLOCK_BYTES);
        let file = cache.file_number();
        for offset in 0..40 {
            cache.insert(file, offset, Block::Filter(vec![0; BLOCK_BYTES as usize].into()));
        }
        assert!(cache.bytes() > 20 * BLOCK_BYTES);
        cache.set_capacity(4 * BLOCK_BYTES);
        assert_eq!(cache.capacity(), 4 * BLOCK_BYTES);
        assert!(cache.bytes() <= 4 * BLOCK_BYTES);
    }
}
