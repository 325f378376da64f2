//! The overlay contains the changes since the last seal, in memory. It keeps the bytes of records as they arrived,
//! with the same indexes as a sealed run. It does not depend on commands and decides nothing.
//!
//! The iteration order of hash maps is random. Therefore their entries are sorted before they are iterated, so that the
//! order cannot affect a result.

mod holds;
mod index;
mod layer;
mod snapshots;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::Arc;

use foldhash::quality::RandomState;

pub use self::index::IndexEntry;
use super::head::Head;
use super::holds::HoldId;
use super::snapshots::SnapshotList;
use crate::event::{EventView, StoredRecord, is_system_stream};

/// Estimated memory per event, record, stream, index key and index entry, in addition to the group's own bytes. The
/// estimate is rather too high, because hash maps and vectors may just have doubled, and every allocation needs a few
/// extra bytes. It is used for back-pressure.
const EVENT_INDEX_BYTES: u64 = 56;
const RECORD_INDEX_BYTES: u64 = 168;
const STREAM_INDEX_BYTES: u64 = 432;
const KEY_INDEX_BYTES: u64 = 104;
const ENTRY_INDEX_BYTES: u64 = 8;

/// The random seed prevents clients from choosing names that collide. Faster than the hasher of the standard library.
type HashMap<K, V> = std::collections::HashMap<K, V, RandomState>;

/// The records of a range of positions, without gaps, and the indexes over them.
#[derive(Debug, Default)]
pub struct Overlay {
    /// The position of the first record, or of the next record if there is none.
    start: u64,
    /// In the order of positions. A record's index in this list is its *number*; the indexes below contain record
    /// numbers.
    records: Vec<StoredRecord>,
    streams: HashMap<Arc<str>, StreamIndex>,
    /// The keys of `streams` in byte order.
    names: BTreeSet<Arc<str>>,
    ids: HashMap<[u8; 16], EventRef>,
    types: Postings,
    /// The number of events of each type, without those of system streams.
    tallies: HashMap<Box<str>, u64>,
    tags: Postings,
    causations: Postings,
    correlations: Postings,
    created: Vec<u32>,
    /// The lists of snapshots that changed in this overlay, by stream.
    snapshots: HashMap<Arc<str>, Arc<SnapshotList>>,
    /// The sizes of the snapshots that were removed, by the position of their first record. The records may be in older
    /// layers.
    removed_snapshots: BTreeMap<u64, u64>,
    /// The notice, the stream and the first removed version of each removal, in ascending order.
    removals: Vec<(u64, Box<str>, u64)>,
    /// The holds that began in this overlay, and have not ended in it.
    holds: BTreeSet<HoldId>,
    /// The streams of which held events were released.
    released: BTreeSet<String>,
    bytes: u64,
}

/// A stream that changed in this overlay.
#[derive(Debug)]
struct StreamIndex {
    head: Head,
    /// The numbers of the stream's records, in the order of versions. Empty if only the head changed.
    records: Vec<u32>,
}

/// The location of an event: the number of its record, and its index in the record.
#[derive(Debug, Clone, Copy)]
struct EventRef {
    record: u32,
    index: u32,
}

type Postings = HashMap<Box<str>, RecordNumbers>;

/// Ascending record numbers. Most correlation and causation ids have only one.
#[derive(Debug)]
enum RecordNumbers {
    One([u32; 1]),
    Many(Vec<u32>),
}

impl RecordNumbers {
    fn as_slice(&self) -> &[u32] {
        match self {
            Self::One(number) => number,
            Self::Many(numbers) => numbers,
        }
    }

    fn push(&mut self, number: u32) {
        match self {
            Self::One([first]) => *self = Self::Many(vec![*first, number]),
            Self::Many(numbers) => numbers.push(number),
        }
    }
}

impl Overlay {
    /// An empty overlay that begins at this position.
    pub(super) fn starting_at(position: u64) -> Self {
        Self { start: position, ..Self::default() }
    }

    /// An empty overlay that begins at this position, with the capacity of this one. Growing in steps would copy all
    /// of its contents each time.
    pub(super) fn empty_with_same_capacity(&self, position: u64) -> Self {
        let mut next = Self::starting_at(position);
        next.records.reserve(self.records.len());
        next.ids.reserve(self.ids.len());
        next
    }

    /// Adds a record. Its event ids must be new, and its position and version must follow without a gap. `head` is
    /// the stream's new head. `creates`: the stream is new, or was deleted.
    pub(super) fn push(&mut self, stored: StoredRecord, head: Head, creates: bool) {
        debug_assert_eq!(self.end(), stored.first_position, "positions have no gap");
        let number =
            u32::try_from(self.records.len()).expect("memory holds fewer than 2^32 records");
        self.bytes += RECORD_INDEX_BYTES;
        let is_tallied = !stored.record.is_system();
        // The events of an append are often of one type.
        let (mut event_type, mut events) = ("", 0);
        for (index, event) in (0..).zip(stored.record.events()) {
            if event.event_type != event_type {
                self.index_type(number, event_type, events, is_tallied);
                (event_type, events) = (event.event_type, 0);
            }
            events += 1;
            self.index_event(number, index, &event);
        }
        self.index_type(number, event_type, events, is_tallied);
        self.set_head(stored.record.stream_id(), head);
        if let Some(stream) = self.streams.get_mut(stored.record.stream_id()) {
            stream.records.push(number);
        }
        if creates {
            self.created.push(number);
        }
        self.records.push(stored);
    }

    /// Sets the head of a stream.
    pub(super) fn set_head(&mut self, stream_id: &str, head: Head) {
        if let Some(stream) = self.streams.get_mut(stream_id) {
            stream.head = head;
            return;
        }
        let name: Arc<str> = stream_id.into();
        self.bytes += STREAM_INDEX_BYTES + name.len() as u64;
        self.names.insert(Arc::clone(&name));
        self.streams.insert(name, StreamIndex { head, records: Vec::new() });
    }

    /// Counts memory that the records of the overlay use, in bytes. A record keeps its whole group in memory.
    pub(super) const fn add_record_bytes(&mut self, bytes: usize) {
        self.bytes += bytes as u64;
    }

    /// Memory in use, in bytes: exact for groups, estimated for indexes.
    pub const fn bytes(&self) -> u64 {
        self.bytes
    }

    /// The records, in the order of positions.
    pub fn records(&self) -> &[StoredRecord] {
        &self.records
    }

    /// The position of the first record, or of the next record if there is none.
    pub(super) const fn start(&self) -> u64 {
        self.start
    }

    /// The position after the last record.
    pub(super) fn end(&self) -> u64 {
        self.records.last().map_or(self.start, StoredRecord::end_position)
    }

    /// The head of a stream that changed in this overlay.
    pub(super) fn head_here(&self, stream_id: &str) -> Option<&Head> {
        self.streams.get(stream_id).map(|stream| &stream.head)
    }

    /// Whether the overlay has an event of the stream at or after the position.
    pub(super) fn has_events_from(&self, stream_id: &str, position: u64) -> bool {
        let last = self.stream_records(stream_id).last();
        last.is_some_and(|number| self.record(*number).end_position() > position)
    }

    /// The first version of a stream that has a record in this overlay.
    pub(super) fn first_version_here(&self, stream_id: &str) -> Option<u64> {
        let first = self.stream_records(stream_id).first()?;
        Some(self.record(*first).first_version)
    }

    /// The records with an event at or after the position, in order.
    pub(super) fn records_at_or_after(&self, position: u64) -> &[StoredRecord] {
        let start = self.records.partition_point(|stored| stored.end_position() <= position);
        &self.records[start..]
    }

    /// Heads of streams that changed in this overlay, in the byte order of their names, from `name` on.
    pub(super) fn heads_from(
        &self,
        name: &str,
        include_system: bool,
        heads_max: usize,
    ) -> Vec<(String, Head)> {
        let names = self.names.range::<str, _>((Bound::Included(name), Bound::Unbounded));
        let own = |name: &&Arc<str>| include_system || !is_system_stream(name);
        let heads = names.filter(own).filter_map(|name| Some((name, self.head_here(name)?)));
        heads.take(heads_max).map(|(name, head)| (name.to_string(), *head)).collect()
    }

    /// Indexes consecutive events of one type in a record.
    fn index_type(&mut self, number: u32, event_type: &str, events: u64, is_tallied: bool) {
        if events == 0 {
            return;
        }
        add_posting(&mut self.types, event_type, number, &mut self.bytes);
        if !is_tallied {
            return;
        }
        if let Some(tally) = self.tallies.get_mut(event_type) {
            *tally += events;
        } else {
            self.tallies.insert(event_type.into(), events);
            self.bytes += KEY_INDEX_BYTES + event_type.len() as u64;
        }
    }

    fn index_event(&mut self, number: u32, index: u32, event: &EventView<'_>) {
        self.bytes += EVENT_INDEX_BYTES;
        self.ids.insert(event.event_id.into_bytes(), EventRef { record: number, index });
        let bytes = &mut self.bytes;
        for tag in event.tags.iter() {
            add_posting(&mut self.tags, tag, number, bytes);
        }
        if let Some(id) = event.causation_id {
            add_posting(&mut self.causations, id, number, bytes);
        }
        if let Some(id) = event.correlation_id {
            add_posting(&mut self.correlations, id, number, bytes);
        }
    }
}

/// Adds a record number to a key, only once even if several events of the record have the key.
fn add_posting(postings: &mut Postings, key: &str, number: u32, bytes: &mut u64) {
    if let Some(numbers) = postings.get_mut(key) {
        if numbers.as_slice().last() != Some(&number) {
            numbers.push(number);
            *bytes += ENTRY_INDEX_BYTES;
        }
        return;
    }
    postings.insert(key.into(), RecordNumbers::One([number]));
    *bytes += KEY_INDEX_BYTES + key.len() as u64;
}
