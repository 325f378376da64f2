//! Converts the indexes of the overlay to the sorted keys and values of a run.
//!
//! The overlay is the part of the state that is still in memory. A run is a sealed index file.

use super::{EventRef, HashMap, Overlay, Postings};
use crate::engine::level::FeatureLevel;
use crate::engine::snapshots::removed::RemovedSnapshot;
use crate::storage::keys;

/// A key of a run and its value.
pub type IndexEntry = (Vec<u8>, Vec<u8>);

type Entries<'a> = Box<dyn Iterator<Item = IndexEntry> + 'a>;

impl Overlay {
    /// All entries of the run for this overlay, strictly ascending by key. Each kind of entry is sorted only when the
    /// iterator reaches it, so that there are never sorted copies of all kinds in memory.
    pub fn index(&self, level: FeatureLevel) -> impl Iterator<Item = IndexEntry> + '_ {
        let is_tallied = level >= FeatureLevel::SEALED_KEYS && !self.records.is_empty();
        let tallied = move || is_tallied.then_some(self).into_iter();
        // In the order of the first letters of the keys. A chain of iterators would move each entry through all links.
        let kinds = [
            lazily(move || tallied().flat_map(Self::categories)),
            lazily(|| self.hold_entries()),
            lazily(|| self.postings(keys::Posting::Causation, &self.causations)),
            lazily(|| self.removed()),
            lazily(|| self.postings(keys::Posting::Tag, &self.tags)),
            lazily(|| self.heads()),
            lazily(|| self.event_ids()),
            lazily(|| self.creations()),
            lazily(|| self.postings(keys::Posting::Correlation, &self.correlations)),
            lazily(|| self.snapshot_lists()),
            lazily(|| self.postings(keys::Posting::Type, &self.types)),
            lazily(move || tallied().flat_map(Self::tallies)),
            lazily(|| self.versions()),
            lazily(move || tallied().map(Self::tallied_seal)),
            lazily(|| self.removed_snapshots()),
        ];
        kinds.into_iter().flat_map(|start| start())
    }

    fn hold_entries(&self) -> impl Iterator<Item = IndexEntry> + '_ {
        self.holds.iter().map(|(began_at, stream)| (keys::hold(*began_at, stream), Vec::new()))
    }

    /// Apply does not index them: reads examine all records of an overlay instead.
    fn categories(&self) -> impl Iterator<Item = IndexEntry> + '_ {
        let records = self.records.iter().filter(|stored| !stored.record.is_snapshot());
        let mut postings: Vec<_> = records
            .filter_map(|it| Some((keys::category(it.record.stream_id())?, it.first_position)))
            .collect();
        postings.sort_unstable();
        postings.into_iter().map(|(category, position)| {
            (keys::posting(keys::Posting::Category, category, position), Vec::new())
        })
    }

    fn tallies(&self) -> impl Iterator<Item = IndexEntry> + '_ {
        sorted_entries(&self.tallies).into_iter().map(|(event_type, events)| {
            (keys::tally(event_type, self.start), keys::position_value(*events))
        })
    }

    fn tallied_seal(&self) -> IndexEntry {
        (keys::tallied_seal(self.start), keys::position_value(self.end()))
    }

    fn heads(&self) -> impl Iterator<Item = IndexEntry> + '_ {
        self.names.iter().filter_map(|name| {
            let head = self.head_here(name)?;
            Some((keys::head(name), head.encode().to_vec()))
        })
    }

    /// Removals and releases that were applied while this overlay was the active one.
    fn removed(&self) -> impl Iterator<Item = IndexEntry> + '_ {
        self.names.iter().filter_map(|name| {
            let removal = self.removal_here(name)?;
            Some((keys::removed(name), removal.encode().to_vec()))
        })
    }

    fn versions(&self) -> impl Iterator<Item = IndexEntry> + '_ {
        self.names.iter().flat_map(|name| {
            self.stream_records(name).iter().map(|&number| {
                let stored = self.record(number);
                let key = keys::version(name, stored.first_version);
                (key, keys::position_value(stored.first_position))
            })
        })
    }

    fn event_ids(&self) -> impl Iterator<Item = IndexEntry> + '_ {
        // Copies are sorted and read much faster than references into the large map.
        let mut ids: Vec<_> = self.ids.iter().map(|(id, event)| (*id, *event)).collect();
        ids.sort_unstable_by_key(|(id, _)| u128::from_be_bytes(*id));
        ids.into_iter().map(|(id, EventRef { record, index })| {
            let position = self.record(record).first_position;
            let location = keys::EventLocation { position, index };
            (keys::event_id(&id).to_vec(), keys::location_value(location))
        })
    }

    fn creations(&self) -> impl Iterator<Item = IndexEntry> + '_ {
        self.created
            .iter()
            .map(|&number| (keys::created(self.record(number).first_position), Vec::new()))
    }

    fn snapshot_lists(&self) -> impl Iterator<Item = IndexEntry> + '_ {
        sorted_entries(&self.snapshots)
            .into_iter()
            .map(|(stream, snapshots)| (keys::snapshots(stream), snapshots.encode()))
    }

    fn removed_snapshots(&self) -> impl Iterator<Item = IndexEntry> + '_ {
        self.removed_snapshots
            .iter()
            .map(|(&position, &data_bytes)| RemovedSnapshot { position, data_bytes }.to_entry())
    }

    fn postings<'a>(
        &'a self,
        kind: keys::Posting,
        postings: &'a Postings,
    ) -> impl Iterator<Item = IndexEntry> + 'a {
        sorted_entries(postings).into_iter().flat_map(move |(key, numbers)| {
            numbers.as_slice().iter().map(move |&number| {
                let position = self.record(number).first_position;
                (keys::posting(kind, key, position), Vec::new())
            })
        })
    }
}

fn lazily<'a, I>(start: impl FnOnce() -> I + 'a) -> Box<dyn FnOnce() -> Entries<'a> + 'a>
where
    I: Iterator<Item = IndexEntry> + 'a,
{
    Box::new(|| Box::new(start()))
}

/// The entries of a map, sorted by key.
fn sorted_entries<K: Ord, V>(map: &HashMap<K, V>) -> Vec<(&K, &V)> {
    let mut entries: Vec<_> = map.iter().collect();
    entries.sort_unstable_by(|one, other| one.0.cmp(other.0));
    entries
}
