//! Deterministic records and keys for tests.

use std::collections::BTreeMap;

use uuid::Uuid;

use crate::event::{EventDraft, StoredRecord, encode_record};
use crate::storage::keys::{self, EventLocation, Posting};

/// A record with `events` events of a stream.
pub fn record(stream: &str, first_position: u64, first_version: u64, events: u64) -> StoredRecord {
    record_of(stream, first_position, first_version, events, 40)
}

/// As [`record`], with `data_bytes` of data in each event.
pub fn record_of(
    stream: &str,
    first_position: u64,
    first_version: u64,
    events: u64,
    data_bytes: usize,
) -> StoredRecord {
    let drafts: Vec<_> = (first_position..first_position + events)
        .map(|position| {
            let id = Uuid::new_v5(&Uuid::NAMESPACE_OID, &position.to_le_bytes());
            let data = format!("{{\"n\":{position:0>data_bytes$}}}");
            (id, data)
        })
        .collect();
    let drafts: Vec<_> = drafts
        .iter()
        .map(|(id, data)| {
            let mut draft = EventDraft::new(*id, "placed", data.as_bytes());
            draft.set_tags(["red", stream]);
            draft
        })
        .collect();
    let record = encode_record(stream, &drafts).unwrap();
    let epoch_us = 1_000_000 + first_position * 10;
    StoredRecord { record, first_position, first_version, epoch_us, removed: 0 }
}

/// Records of a few streams. They fill the positions from `start` on without gaps.
pub fn records(start: u64, count: u64, streams: u64) -> Vec<StoredRecord> {
    Feed { position: start, streams, versions: BTreeMap::new() }.take(count)
}

/// Generates records of a few streams in turn, without end.
#[derive(Debug, Clone)]
pub struct Feed {
    /// The next position.
    pub position: u64,
    streams: u64,
    versions: BTreeMap<String, u64>,
}

impl Feed {
    pub fn new(streams: u64) -> Self {
        Self { position: 0, streams, versions: BTreeMap::new() }
    }

    /// Returns the next `count` records.
    pub fn take(&mut self, count: u64) -> Vec<StoredRecord> {
        (0..count)
            .map(|_| {
                let stream = format!("stream-{}", self.position * 7 % self.streams);
                let events = 1 + self.position % 3;
                let version = self.versions.entry(stream.clone()).or_default();
                let made = record(&stream, self.position, *version, events);
                *version += events;
                self.position += events;
                made
            })
            .collect()
    }
}

/// The keys and values of a run for these records. The value of a head is the position of the stream's last
/// record.
pub fn index(records: &[StoredRecord]) -> BTreeMap<Vec<u8>, Vec<u8>> {
    let mut index = BTreeMap::new();
    for stored in records {
        let stream = stored.record.stream_id();
        let position = stored.first_position;
        index.insert(keys::head(stream), keys::position_value(position));
        let version = keys::version(stream, stored.first_version);
        index.insert(version, keys::position_value(position));
        for (place, event) in (stored.removed..).zip(stored.record.events()) {
            let value = keys::location_value(EventLocation { position, index: place });
            index.insert(keys::event_id(event.event_id.as_bytes()).to_vec(), value);
            index.insert(keys::posting(Posting::Type, event.event_type, position), Vec::new());
            for tag in event.tags.iter() {
                index.insert(keys::posting(Posting::Tag, tag, position), Vec::new());
            }
        }
    }
    index
}
