//! What an import has sent of each stream. With it, a store tells new events from removed ones, and checks their order.

use std::collections::{BTreeMap, HashMap};
use std::hash::{BuildHasher as _, RandomState};

use reckon_api::v1;
use uuid::Uuid;

use crate::row::Row;

/// The keys are hashes of the names, because a file may have millions of streams.
#[derive(Debug, Default)]
pub(super) struct PassedStreams {
    last_ids: HashMap<u64, Uuid>,
    overtaken: HashMap<u64, v1::OvertakenVersions>,
    hasher: RandomState,
}

impl PassedStreams {
    /// Adds rows that the store has accepted.
    pub fn add(&mut self, rows: &[Row], answer: &v1::ImportResponse) {
        for Row { event, .. } in rows {
            if let Ok(event_id) = Uuid::try_parse(&event.event_id) {
                self.last_ids.insert(self.hasher.hash_one(&event.stream_id), event_id);
            }
        }
        for (stream_id, versions) in &answer.overtaken_versions {
            self.overtaken.entry(self.hasher.hash_one(stream_id)).or_insert(*versions);
        }
    }

    /// The `preceding_event_ids` of a request with these rows.
    pub fn preceding(&self, rows: &[Row]) -> BTreeMap<String, String> {
        self.select(&self.last_ids, rows, Uuid::to_string)
    }

    /// The `overtaken_versions` of a request with these rows.
    pub fn overtaken(&self, rows: &[Row]) -> BTreeMap<String, v1::OvertakenVersions> {
        self.select(&self.overtaken, rows, |versions| *versions)
    }

    fn select<T, U>(
        &self,
        by_hash: &HashMap<u64, T>,
        rows: &[Row],
        convert: fn(&T) -> U,
    ) -> BTreeMap<String, U> {
        let mut selected = BTreeMap::new();
        for Row { event, .. } in rows {
            if let Some(value) = by_hash.get(&self.hasher.hash_one(&event.stream_id))
                && !selected.contains_key(&event.stream_id)
            {
                selected.insert(event.stream_id.clone(), convert(value));
            }
        }
        selected
    }
}
