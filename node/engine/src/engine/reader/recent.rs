//! Reads of the records in memory, which are above all sealed files. No call waits for a disk.

use std::sync::Arc;

use super::StateReader;
use crate::engine::Engine;
use crate::engine::head::Head;
use crate::engine::layer::{Layer as _, Posting};
use crate::engine::overlay::Overlay;
use crate::event::{RecordView, StoredRecord};

/// Where the next events of a stream are, for a reader that has read it up to a version and a position.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RecentStream {
    /// The stream did not change at or after the position.
    Unchanged,
    /// All next events are in memory.
    InMemory,
    /// The next events are in files.
    InFiles,
}

/// Records as they are stored, without decryption, in the order of positions, and where the next record begins.
#[derive(Debug, Clone, Default)]
pub struct Recent {
    pub records: Vec<RecordView>,
    pub next_position: u64,
    /// Whether one of the records has created its stream.
    pub creates_stream: bool,
}

impl StateReader {
    /// All events from this position on are in memory.
    pub fn memory_start(&self) -> u64 {
        self.engine.read().layers.sealed_end()
    }

    /// At most `records_max` records from a position on. No records: the position is the end of the store. `None`:
    /// the position is below the records in memory.
    pub fn recent_records(&self, from: u64, records_max: usize) -> Option<Recent> {
        let engine = self.engine.read();
        if from < engine.layers.sealed_end() {
            return None;
        }
        let overlay = match engine.layers.frozen().iter().find(|frozen| frozen.end() > from) {
            Some(frozen) => Arc::clone(frozen),
            None => return Some(recent_in(&engine.active, from, records_max)),
        };
        drop(engine);
        Some(recent_in(&overlay, from, records_max))
    }

    /// Where the next events of a stream are, for a reader that has read all of it below a version and below a
    /// position.
    pub fn recent_stream(&self, stream_id: &str, version: u64, position: u64) -> RecentStream {
        let engine = self.engine.read();
        let Some(head) = engine.recent_head(stream_id) else {
            return if position >= engine.layers.sealed_end() {
                RecentStream::Unchanged
            } else {
                RecentStream::InFiles
            };
        };
        let from = version.max(self.sight.lowest_version(head));
        let is_in_memory = from >= head.next_version
            || engine.recent_version(stream_id).is_some_and(|first| first <= from);
        if is_in_memory { RecentStream::InMemory } else { RecentStream::InFiles }
    }
}

impl Engine {
    /// The newest head of a stream that changed in memory.
    fn recent_head(&self, stream_id: &str) -> Option<&Head> {
        let frozen = self.layers.frozen().iter().rev();
        let mut newest_first = std::iter::once(&self.active).chain(frozen.map(AsRef::as_ref));
        newest_first.find_map(|overlay| overlay.head_here(stream_id))
    }

    /// The first version of a stream that is in memory.
    fn recent_version(&self, stream_id: &str) -> Option<u64> {
        let frozen = self.layers.frozen().iter().map(AsRef::as_ref);
        frozen.chain([&self.active]).find_map(|overlay| overlay.first_version_here(stream_id))
    }
}

fn recent_in(overlay: &Overlay, from: u64, records_max: usize) -> Recent {
    let records = overlay.records_at_or_after(from);
    let records = &records[..records.len().min(records_max)];
    let next_position = records.last().map_or(from, StoredRecord::end_position);
    let created = overlay.posting_from(Posting::Created, from).expect("an overlay reads no file");
    Recent {
        next_position,
        creates_stream: created.is_some_and(|position| position < next_position),
        records: records.iter().map(|stored| stored.record.clone()).collect(),
    }
}
