//! Implements [`Layer`] for the overlay. No method fails.
//!
//! The overlay is the part of the state that is still in memory.

use std::ops::{Bound, ControlFlow, Range};
use std::sync::Arc;

use super::{Overlay, StreamIndex};
use crate::engine::error::ReadError;
use crate::engine::head::Head;
use crate::engine::layer::{EventLocation, Layer, Posting};
use crate::engine::removals::Removal;
use crate::engine::snapshots::SnapshotList;
use crate::event::StoredRecord;

impl Layer for Overlay {
    fn positions(&self) -> Range<u64> {
        self.start..self.end()
    }

    fn head(&self, stream_id: &str) -> Result<Option<Head>, ReadError> {
        Ok(self.head_here(stream_id).copied())
    }

    fn head_from(&self, name: &str) -> Result<Option<(String, Head)>, ReadError> {
        let from = (Bound::Included(name), Bound::Unbounded);
        let found = self.names.range::<str, _>(from).next();
        Ok(found.and_then(|name| Some((name.to_string(), *self.head_here(name)?))))
    }

    fn event_location(&self, event_id: &[u8; 16]) -> Result<Option<EventLocation>, ReadError> {
        Ok(self.ids.get(event_id).map(|event| EventLocation {
            record_position: self.record(event.record).first_position,
            index: event.index,
        }))
    }

    fn record_from(&self, position: u64) -> Result<Option<StoredRecord>, ReadError> {
        let number = partition_point(&self.records, |stored| stored.end_position() <= position);
        Ok(self.records.get(number).cloned())
    }

    fn records_from(
        &self,
        position: u64,
        visit: &mut dyn FnMut(StoredRecord) -> ControlFlow<()>,
    ) -> Result<(), ReadError> {
        // A break by `visit` is not an error.
        let _ = self.records_at_or_after(position).iter().cloned().try_for_each(visit);
        Ok(())
    }

    fn record_to(&self, position: u64) -> Result<Option<StoredRecord>, ReadError> {
        let end = self.records.partition_point(|stored| stored.first_position <= position);
        Ok(self.records[..end].last().cloned())
    }

    fn stream_record_from(
        &self,
        stream_id: &str,
        version: u64,
    ) -> Result<Option<StoredRecord>, ReadError> {
        let records = self.stream_records(stream_id);
        let start = records.partition_point(|&number| self.record(number).last_version() < version);
        Ok(records.get(start).map(|&number| self.record(number).clone()))
    }

    fn stream_record_to(
        &self,
        stream_id: &str,
        version: u64,
    ) -> Result<Option<StoredRecord>, ReadError> {
        let records = self.stream_records(stream_id);
        let end = records.partition_point(|&number| self.record(number).first_version <= version);
        Ok(records[..end].last().map(|&number| self.record(number).clone()))
    }

    fn posting_from(&self, posting: Posting<'_>, position: u64) -> Result<Option<u64>, ReadError> {
        let numbers = self.posting_numbers(posting);
        let start =
            partition_point(numbers, |&number| self.record(number).first_position < position);
        Ok(numbers.get(start).map(|&number| self.record(number).first_position))
    }

    fn posting_to(&self, posting: Posting<'_>, position: u64) -> Result<Option<u64>, ReadError> {
        let numbers = self.posting_numbers(posting);
        let end = numbers.partition_point(|&number| self.record(number).first_position <= position);
        Ok(numbers[..end].last().map(|&number| self.record(number).first_position))
    }

    fn types_after(&self, name: &str, types_max: usize) -> Result<Vec<String>, ReadError> {
        let mut types: Vec<&str> =
            self.types.keys().map(AsRef::as_ref).filter(|it| *it > name).collect();
        types.sort_unstable();
        Ok(types.into_iter().take(types_max).map(str::to_owned).collect())
    }

    fn snapshots(&self, stream_id: &str) -> Result<Option<Arc<SnapshotList>>, ReadError> {
        Ok(self.snapshots_here(stream_id).cloned())
    }

    fn position_at_time(&self, epoch_us: u64) -> Result<Option<u64>, ReadError> {
        let number = self.records.partition_point(|stored| stored.epoch_us < epoch_us);
        Ok(self.records.get(number).map(|stored| stored.first_position))
    }
}

impl Overlay {
    /// The stream's removal that was applied while this overlay was the active one.
    pub(super) fn removal_here(&self, stream_id: &str) -> Option<Removal> {
        let removal = Removal::of_head(self.head_here(stream_id)?)?;
        (removal.before_position >= self.start || self.released.contains(stream_id))
            .then_some(removal)
    }

    pub(super) fn record(&self, number: u32) -> &StoredRecord {
        &self.records[number as usize]
    }

    pub(super) fn stream_records(&self, stream_id: &str) -> &[u32] {
        self.streams.get(stream_id).map_or(&[], |StreamIndex { records, .. }| records)
    }

    fn posting_numbers(&self, posting: Posting<'_>) -> &[u32] {
        let (postings, key) = match posting {
            Posting::Type(name) => (&self.types, name),
            Posting::Tag(tag) => (&self.tags, tag),
            Posting::Causation(id) => (&self.causations, id),
            Posting::Correlation(id) => (&self.correlations, id),
            Posting::Created => return &self.created,
            Posting::Category(_) => return &[],
        };
        postings.get(key).map_or(&[], |numbers| numbers.as_slice())
    }
}

/// Like the method of slices, but searches from the end, because append conditions mostly need the newest records.
fn partition_point<T>(items: &[T], before: impl Fn(&T) -> bool) -> usize {
    let (mut end, mut step) = (items.len(), 1);
    while end > 0 {
        let start = end.saturating_sub(step);
        if before(&items[start]) {
            return start + 1 + items[start + 1..end].partition_point(before);
        }
        (end, step) = (start, 2 * step);
    }
    0
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn search_from_end_agrees_with_binary_search() {
        for len in 0..40 {
            let items: Vec<i32> = (0..len).collect();
            for bound in -1..=len {
                let before = |item: &i32| *item < bound;
                assert_eq!(partition_point(&items, before), items.partition_point(before));
            }
        }
    }
}
