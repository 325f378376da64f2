//! The sealed records of recently read streams, in the block cache.
//!
//! A stream that has grown event by event has each record in another block. Here one look-up finds them all, and they
//! take the memory of no neighbours.

use std::hash::BuildHasher as _;
use std::sync::Arc;

use bytes::Bytes;
use foldhash::fast::FixedState;

use super::cache::Block;
use super::files::Files;
use super::sealed::SealedLayer;
use crate::event::{RecordView, StoredRecord};

/// Valid for one history, in which a version of a stream never gets another event. So seals, merges and reclaims do not
/// change it. It may have removed events, which the head of the stream hides, and it has encrypted events as stored.
#[derive(Debug)]
pub(crate) struct StreamCache {
    files: Files,
    /// Takes the place of a file's number in the keys of the cache.
    number: u64,
}

impl StreamCache {
    /// Uses the cache of the layer's store.
    pub fn new(layer: &SealedLayer) -> Self {
        let files = layer.run.files();
        Self { files: files.clone(), number: files.cache().file_number() }
    }

    /// Adjacent records of the stream, in the order of their versions. There is at least one.
    pub fn get(&self, stream_id: &str) -> Option<Arc<[StoredRecord]>> {
        match self.files.cache().find(self.number, key(stream_id))? {
            // Two streams can have the same key.
            Block::Stream(records) if records[0].record.stream_id() == stream_id => Some(records),
            _ => None,
        }
    }

    /// Replaces the records of a stream by copies of these, which must be adjacent. There must be at least one.
    pub fn set(&self, records: &[StoredRecord]) -> Arc<[StoredRecord]> {
        let key = key(records[0].record.stream_id());
        let copies = copy(records);
        self.files.cache().insert(self.number, key, Block::Stream(Arc::clone(&copies)));
        copies
    }

    /// The memory of a record in the cache, in bytes.
    pub fn bytes_of(stored: &StoredRecord) -> usize {
        stored.record.bytes().len() + size_of::<StoredRecord>()
    }
}

fn key(stream_id: &str) -> u64 {
    FixedState::default().hash_one(stream_id)
}

/// Copies records into one buffer. Each original would keep its whole block in memory.
fn copy(records: &[StoredRecord]) -> Arc<[StoredRecord]> {
    let parts: Vec<&[u8]> = records.iter().map(|stored| &stored.record.bytes()[..]).collect();
    let mut buffer = Bytes::from(parts.concat());
    let copies = records.iter().map(|stored| {
        let bytes = buffer.split_to(stored.record.bytes().len());
        let record = RecordView::from_stored(bytes).expect("the original is valid");
        StoredRecord { record, ..*stored }
    });
    copies.collect()
}
