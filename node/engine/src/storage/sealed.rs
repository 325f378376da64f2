//! An immutable view of the sealed files for readers.

use std::ops::{ControlFlow, Range};
use std::sync::{Arc, OnceLock};

use super::error::ReadError;
use super::records::{LastBlock, RecordsReader};
use super::run::RunReader;
use crate::event::StoredRecord;
use crate::limits::{START_CHECK_FILES_MAX, UNSTAMPED_RUN_CHECK_BYTES_MAX};

/// A run and the records that it indexes.
#[derive(Debug, Clone)]
pub struct SealedLayer {
    /// The positions of the layer's records. The next layer begins where they end.
    pub positions: Range<u64>,
    /// The index.
    pub run: Arc<RunReader>,
    /// The record files, in ascending order of positions.
    pub records: Vec<SealedRecords>,
}

/// One record file of a layer.
#[derive(Debug, Clone)]
pub struct SealedRecords {
    /// From the first position of the first record to the end of the last record. There may be gaps between
    /// files, from removed events.
    pub positions: Range<u64>,
    /// The time of the last record, in microseconds since 1970 UTC.
    pub last_epoch_us: u64,
    /// The file.
    pub reader: Arc<RecordsReader>,
}

/// All layers of a store.
#[derive(Debug, Clone, Default)]
pub struct Sealed {
    /// In ascending order of positions and without gaps.
    pub layers: Vec<SealedLayer>,
    /// The runs with the encryption keys, oldest first.
    pub key_runs: Vec<Arc<RunReader>>,
    /// The number of the last seal in these files.
    pub seal: u64,
    /// The runs with the traces of reclaimed events.
    pub trace_runs: Vec<Arc<RunReader>>,
    /// `None`: no reclaim has left traces yet.
    pub(super) untraced: Option<Range<u64>>,
    reclaimed: OnceLock<Range<u64>>,
}

impl Sealed {
    /// Contains all events that were reclaimed without a trace. A file that cannot be read may lack events.
    pub fn untraced(&self) -> Range<u64> {
        if let Some(known) = self.untraced.as_ref().or(self.reclaimed.get()) {
            return known.clone();
        }
        let (mut untraced, mut whole_end, mut is_certain) = (0..0, 0, true);
        for SealedRecords { positions, reader, .. } in self.layers.iter().flat_map(|it| &it.records)
        {
            let events = reader.events(positions).ok();
            is_certain &= events.is_some();
            if events == Some(positions.end - positions.start) {
                untraced = cover(untraced, whole_end..positions.start);
                whole_end = positions.end;
            }
        }
        let untraced =
            cover(untraced, whole_end..self.layers.last().map_or(0, |it| it.positions.end));
        if is_certain { self.reclaimed.get_or_init(|| untraced).clone() } else { untraced }
    }

    /// Uses the newest files for the first time. Their readers compare them with their names, and report damage.
    pub(super) fn identify_recent_files(&self) {
        // Apply must not wait for the check of a large run.
        let large = self.runs().filter(|run| run.bytes() > UNSTAMPED_RUN_CHECK_BYTES_MAX);
        for run in self.runs().rev().take(START_CHECK_FILES_MAX).chain(large) {
            let _ = run.len();
        }
        for records in self.records().rev().take(START_CHECK_FILES_MAX) {
            let _ = records.len();
        }
    }

    /// The runs of all kinds.
    pub(super) fn runs(&self) -> impl DoubleEndedIterator<Item = &Arc<RunReader>> {
        self.layers.iter().map(|layer| &layer.run).chain(&self.key_runs).chain(&self.trace_runs)
    }

    /// All record files.
    pub(super) fn records(&self) -> impl DoubleEndedIterator<Item = &Arc<RecordsReader>> {
        self.layers.iter().flat_map(|layer| &layer.records).map(|file| &file.reader)
    }
}

impl SealedLayer {
    /// The record that contains `position`, or else the next record.
    pub fn record_at_or_after(&self, position: u64) -> Result<Option<StoredRecord>, ReadError> {
        let start = self.records.partition_point(|file| file.positions.end <= position);
        for file in &self.records[start..] {
            if let Some(found) = file.reader.at_or_after(position)? {
                return Ok(Some(found));
            }
        }
        Ok(None)
    }

    /// The record that begins at `position`. Its block is not added to the cache.
    pub(crate) fn record_beginning_at(
        &self,
        position: u64,
        last: &mut LastBlock,
    ) -> Result<Option<StoredRecord>, ReadError> {
        let index = self.records.partition_point(|file| file.positions.end <= position);
        self.records.get(index).map_or(Ok(None), |file| file.reader.beginning_at(position, last))
    }

    /// Visits records, from the one that [`Self::record_at_or_after`] returns, until `visit` breaks or a
    /// block ends.
    pub fn visit_records_from(
        &self,
        position: u64,
        visit: &mut dyn FnMut(StoredRecord) -> ControlFlow<()>,
    ) -> Result<(), ReadError> {
        let start = self.records.partition_point(|file| file.positions.end <= position);
        for file in &self.records[start..] {
            if file.reader.visit_from(position, visit)? {
                return Ok(());
            }
        }
        Ok(())
    }

    /// The record that contains `position`, or else the previous record.
    pub fn record_at_or_before(&self, position: u64) -> Result<Option<StoredRecord>, ReadError> {
        let end = self.records.partition_point(|file| file.positions.start <= position);
        for file in self.records[..end].iter().rev() {
            if let Some(found) = file.reader.at_or_before(position)? {
                return Ok(Some(found));
            }
        }
        Ok(None)
    }

    /// The first record whose time is at or after `epoch_us`, in microseconds since 1970 UTC.
    pub fn record_at_time(&self, epoch_us: u64) -> Result<Option<StoredRecord>, ReadError> {
        let start = self.records.partition_point(|file| file.last_epoch_us < epoch_us);
        for file in &self.records[start..] {
            if let Some(found) = file.reader.at_time(epoch_us)? {
                return Ok(Some(found));
            }
        }
        Ok(None)
    }
}

/// The smallest range that contains both.
pub(super) fn cover(one: Range<u64>, other: Range<u64>) -> Range<u64> {
    let ranges = [one, other].into_iter().filter(|range| !range.is_empty());
    ranges.reduce(|one, other| one.start.min(other.start)..one.end.max(other.end)).unwrap_or(0..0)
}
