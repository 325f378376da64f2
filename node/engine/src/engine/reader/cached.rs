//! Loads the sealed records of a stream for the [cache of streams](StreamCache).

use std::ops::ControlFlow;

use crate::engine::error::ReadError;
use crate::engine::layer::Layer as _;
use crate::event::StoredRecord;
use crate::limits::CACHED_STREAM_BYTES_MAX;
use crate::storage::{SealedLayer, StreamCache};

/// Versions of a stream. Both bounds are inclusive.
#[derive(Debug, Clone, Copy)]
pub(super) struct VersionRange<'a> {
    pub stream_id: &'a str,
    pub from: u64,
    pub to: u64,
}

/// Adjacent records that fit into the cache.
#[derive(Debug)]
struct Loaded {
    records: Vec<StoredRecord>,
    bytes: usize,
    /// The first version after the records.
    next: u64,
    last_wanted: u64,
    /// No further record is wanted or fits.
    is_complete: bool,
}

impl VersionRange<'_> {
    /// Returns the next entry of the stream: the first records of the range, after the `cached` ones if these end
    /// there. `None`: the layers lack the first version, or its record does not fit.
    pub fn load(
        self,
        layers: &[SealedLayer],
        cached: &[StoredRecord],
    ) -> Result<Option<Vec<StoredRecord>>, ReadError> {
        let is_continued = cached.last().is_some_and(|last| last.last_version() + 1 == self.from);
        let kept = if is_continued { cached } else { &[] };
        let mut loaded = Loaded {
            records: kept.to_vec(),
            bytes: kept.iter().map(StreamCache::bytes_of).sum(),
            next: self.from,
            last_wanted: self.to,
            is_complete: false,
        };
        for layer in layers {
            // The range may begin inside a record.
            if loaded.records.is_empty() && self.from > 0 {
                let Some(first) = layer.stream_record_from(self.stream_id, self.from)? else {
                    continue;
                };
                let _ = loaded.add(first);
            }
            if !loaded.is_complete {
                layer
                    .visit_stream(self.stream_id, loaded.next, &mut |stored| loaded.add(stored))?;
            }
            if loaded.is_complete {
                break;
            }
        }
        Ok((loaded.records.len() > kept.len()).then_some(loaded.records))
    }
}

impl Loaded {
    fn add(&mut self, stored: StoredRecord) -> ControlFlow<()> {
        self.bytes += StreamCache::bytes_of(&stored);
        self.is_complete = !stored.has_version(self.next) || self.bytes > CACHED_STREAM_BYTES_MAX;
        if !self.is_complete {
            self.next = stored.last_version() + 1;
            self.is_complete = self.next > self.last_wanted;
            self.records.push(stored);
        }
        if self.is_complete { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    }
}
