//! The events that were removed up to a seal. The runs up to this seal contain the removals, so they take no
//! memory, and every member finds the same events.
//!
//! A run is a sealed index file.

use std::cell::RefCell;
use std::collections::HashMap;
use std::ops::{ControlFlow, Range};
use std::sync::Arc;

use super::head::{Head, StreamStatus};
use super::removals::{Removal, invalid_entry, visit_removals};
use super::snapshots::SnapshotList;
use super::snapshots::removed::{has_removed_snapshots, is_indexed, visit_removed_snapshots};
use crate::event::{Malformed, StoredRecord};
use crate::storage::{
    Amount, FixedFilter, ReadError, RemovedPart, RunReader, Sealed, SealedLayer, keys,
};

/// The removals that were sealed up to a position, of events and of snapshots. It keeps their runs readable.
#[derive(Debug)]
pub struct RemovedEvents {
    /// The runs that have removals, newest first.
    runs: Vec<Arc<RunReader>>,
}

/// What is removed of the records of one file. Each stream is looked up once.
#[derive(Debug)]
pub struct RemovedInFile<'a> {
    removed: &'a RemovedEvents,
    parts: RefCell<HashMap<String, RemovedPart>>,
    /// The sizes of the removed snapshots, by the position of their first record.
    snapshots: HashMap<u64, u64>,
}

impl RemovedEvents {
    /// The removals in the layers up to `end`, where a layer ends. Only these are safe to reclaim: after a crash,
    /// the log behind the last seal is applied again and must find the same events as before.
    pub fn sealed_until(sealed: &Sealed, end: u64) -> Result<Self, ReadError> {
        let mut runs = Vec::new();
        for layer in sealed.layers.iter().rev().filter(|layer| layer.positions.end <= end) {
            let first = layer.run.seek(&keys::removed(""))?;
            if first.is_some_and(|(key, _)| keys::removed_stream(&key).is_some())
                || has_removed_snapshots(&layer.run)?
            {
                runs.push(Arc::clone(&layer.run));
            }
        }
        Ok(Self { runs })
    }

    /// Whether there are no removals.
    pub const fn is_empty(&self) -> bool {
        self.runs.is_empty()
    }

    /// Reads the removed snapshots of a record file with these positions.
    pub fn in_file(&self, positions: &Range<u64>) -> Result<RemovedInFile<'_>, ReadError> {
        let mut snapshots = HashMap::new();
        for run in &self.runs {
            visit_removed_snapshots(run, positions, &mut |removed| {
                snapshots.insert(removed.position, removed.data_bytes);
                Ok(())
            })?;
        }
        Ok(RemovedInFile { removed: self, parts: RefCell::default(), snapshots })
    }

    /// What is removed of a stream. The run with a deletion also has the head and the snapshots after it.
    fn part_of_stream(&self, stream_id: &str) -> Result<RemovedPart, ReadError> {
        let Some(removal) = self.newest(stream_id)? else { return Ok(RemovedPart::default()) };
        let head = self.find(&keys::head(stream_id), "stream head", Head::decode)?;
        let life_start = if let Some(head) = head.filter(|head| head.status != StreamStatus::Live) {
            head.first_version
        } else {
            let snapshots =
                self.find(&keys::snapshots(stream_id), "snapshots", SnapshotList::decode)?;
            snapshots.map_or(0, |snapshots| snapshots.first_version())
        };
        let removed_at = removal.before_position;
        Ok(RemovedPart { life_start, removed_at, ..RemovedPart::before(removal.first_version) })
    }

    fn newest(&self, stream_id: &str) -> Result<Option<Removal>, ReadError> {
        self.find(&keys::removed(stream_id), "removal", Removal::decode)
    }

    /// The newest value of a key.
    fn find<T>(
        &self,
        key: &[u8],
        what: &str,
        decode: fn(&[u8]) -> Result<T, Malformed>,
    ) -> Result<Option<T>, ReadError> {
        for run in &self.runs {
            if run.may_contain(keys::filter_key(key))?
                && let Some(value) = run.get(key)?
            {
                return decode(&value).map(Some).map_err(|_malformed| invalid_entry(run, what));
            }
        }
        Ok(None)
    }

    /// Counts the removed events in each record file of a layer, by the index alone. The counts include events that
    /// were reclaimed but still have keys. Adds the streams of counted and held events to `streams`, without that
    /// of snapshots: no read of events returns these.
    pub fn count(
        &self,
        layer: &SealedLayer,
        streams: &mut FixedFilter,
    ) -> Result<Vec<Amount>, ReadError> {
        let mut counts = vec![Amount::default(); layer.records.len()];
        for run in &self.runs {
            visit_removed_snapshots(run, &layer.positions, &mut |removed| {
                if let Some(file) = file_at(layer, removed.position)
                    && is_indexed(&layer.run, removed.position)?
                {
                    counts[file] += Amount { events: 2, snapshot_bytes: removed.data_bytes };
                }
                Ok(())
            })?;
            visit_removals(run, &mut |stream_id, removal| {
                let key = keys::version(stream_id, 0);
                // Another run may have a newer removal of the same stream, which includes this one.
                if removal.before_position <= layer.positions.start
                    || !layer.run.may_contain(keys::filter_key(&key))?
                    || self.newest(stream_id)? != Some(removal)
                {
                    return Ok(());
                }
                let mut counted = removal.has_hold;
                visit_removed_records(
                    layer,
                    stream_id,
                    removal.first_version,
                    &mut |at, events| {
                        if let Some(file) = file_at(layer, at) {
                            counts[file] += Amount { events, snapshot_bytes: 0 };
                            counted = true;
                        }
                    },
                )?;
                if counted {
                    streams.insert(stream_id.as_bytes());
                }
                Ok(())
            })?;
        }
        Ok(counts)
    }
}

impl RemovedInFile<'_> {
    /// What is removed of a record of the file.
    pub fn part_of(&self, stored: &StoredRecord) -> Result<RemovedPart, ReadError> {
        if stored.record.is_snapshot() {
            return Ok(self.part_of_snapshot(stored.first_position));
        }
        let stream_id = stored.record.stream_id();
        if let Some(part) = self.parts.borrow().get(stream_id) {
            return Ok(*part);
        }
        let part = self.removed.part_of_stream(stream_id)?;
        self.parts.borrow_mut().insert(stream_id.to_owned(), part);
        Ok(part)
    }

    /// The version of a snapshot's record is its position, and the data follow the description.
    fn part_of_snapshot(&self, position: u64) -> RemovedPart {
        let size_at = |position: u64| self.snapshots.get(&position).copied();
        if let Some(snapshot_bytes) = size_at(position) {
            RemovedPart { snapshot_bytes, ..RemovedPart::before(u64::MAX) }
        } else if position.checked_sub(1).and_then(size_at).is_some() {
            RemovedPart::before(u64::MAX)
        } else {
            RemovedPart::default()
        }
    }
}

/// The index of the layer's record file whose positions include this one.
fn file_at(layer: &SealedLayer, position: u64) -> Option<usize> {
    let index = layer.records.partition_point(|file| file.positions.end <= position);
    layer.records.get(index).filter(|file| file.positions.start <= position).map(|_| index)
}

/// Visits the records of a stream that have versions below `first_version`: their positions, and how many such versions
/// they have.
fn visit_removed_records(
    layer: &SealedLayer,
    stream_id: &str,
    first_version: u64,
    visit: &mut dyn FnMut(u64, u64),
) -> Result<(), ReadError> {
    let run = &*layer.run;
    let from = keys::version(stream_id, 0);
    // A record ends where the next one of its stream begins.
    let mut last: Option<(u64, u64)> = None;
    let mut visited = Ok(());
    run.visit_from(&from, &mut |key, value| {
        if keys::filter_key(key) != keys::filter_key(&from) {
            return ControlFlow::Break(());
        }
        let entry = keys::trailing_number(key).zip(keys::read_position(value));
        let Some((version, position)) = entry else {
            visited = Err(invalid_entry(run, "position of a version"));
            return ControlFlow::Break(());
        };
        if let Some((begins, at)) = last.take() {
            visit(at, version.min(first_version) - begins);
        }
        if version >= first_version {
            return ControlFlow::Break(());
        }
        last = Some((version, position));
        ControlFlow::Continue(())
    })?;
    visited?;
    if let Some((begins, at)) = last {
        // The stream's head in this layer ends its last record in it.
        let head = run.get(&keys::head(stream_id))?.map(|value| Head::decode(&value));
        let Some(Ok(head)) = head else { return Err(invalid_entry(run, "stream head")) };
        visit(at, head.next_version.min(first_version).saturating_sub(begins));
    }
    Ok(())
}
