//! The last event that an import has sent for each stream. With it, a store tells new events from removed ones.

use std::collections::{BTreeMap, HashMap};
use std::hash::{BuildHasher as _, RandomState};

use uuid::Uuid;

use crate::row::Row;

#[derive(Debug, Default)]
pub(super) struct LastIds {
    /// By the hash of the name, because a file may have millions of streams.
    by_stream: HashMap<u64, Uuid>,
    hasher: RandomState,
}

impl LastIds {
    /// Adds rows that the store has accepted.
    pub fn add(&mut self, rows: &[Row]) {
        for Row { event, .. } in rows {
            if let Ok(event_id) = Uuid::try_parse(&event.event_id) {
                self.by_stream.insert(self.hasher.hash_one(&event.stream_id), event_id);
            }
        }
    }

    /// The `preceding_event_ids` of a request with these rows.
    pub fn preceding(&self, rows: &[Row]) -> BTreeMap<String, String> {
        let mut ids = BTreeMap::new();
        for Row { event, .. } in rows {
            if let Some(event_id) = self.by_stream.get(&self.hasher.hash_one(&event.stream_id))
                && !ids.contains_key(&event.stream_id)
            {
                ids.insert(event.stream_id.clone(), event_id.to_string());
            }
        }
        ids
    }
}
