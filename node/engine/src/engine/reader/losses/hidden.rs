//! Compares hidden events with the selection of a read.

use std::ops::Range;

use super::outline::Ranges;
use super::{LossWatch, search_work};
use crate::engine::error::ReadError;
use crate::engine::head::Head;
use crate::engine::layer::{Posting, record_at};
use crate::engine::page::Direction;
use crate::engine::page_work::PageWork;
use crate::engine::reader::{AllRead, StateReader};
use crate::event::{EventView, StoredRecord};
use crate::limits::{HIDDEN_SEARCH_PAGES_MAX, READ_BATCH_RECORDS_MAX, READ_PAGE_WORK_MAX};
use crate::storage::traces::RemovalKind;

/// A record whose events below `end_version` are hidden, and the head of its stream.
#[derive(Debug)]
pub(in crate::engine::reader) struct Hidden {
    pub stored: StoredRecord,
    pub head: Head,
    pub end_version: u64,
}

impl StateReader {
    /// Searches the range of a read for a selected hidden event, without reading where the survey has none. The work
    /// is bounded: returns the position from which on the range is still to be searched.
    pub fn find_hidden(&self, read: &AllRead<'_>) -> Result<Option<u64>, ReadError> {
        let Some(watch) = self.watch.as_deref() else { return Ok(None) };
        let positions = read.positions();
        if watch.has_loss()
            || positions.is_empty()
            || *positions.start() >= self.lock()?.removals_end
        {
            return Ok(None);
        }
        let (mut first, mut last) = positions.into_inner();
        if watch.times != (0..=u64::MAX) {
            first = first.max(self.first_position_at(*watch.times.start())?);
            last = last.min(self.last_position_at(*watch.times.end())?.unwrap_or(0));
        }
        let ranges = self.complete_survey().map_or_else(
            || Ranges::of(0..u64::MAX),
            |survey| survey.hidden_positions(read, watch.since(RemovalKind::Deleted)),
        );
        let read = &AllRead { direction: Direction::Forward, ..*read };
        let mut work = PageWork::default();
        for range in ranges.iter() {
            let to = (range.end - 1).min(last);
            let mut next = Some(range.start.max(first));
            while let Some(from) = next.filter(|from| *from <= to && !watch.has_loss()) {
                if work.is_spent() {
                    return Ok(next);
                }
                let batch =
                    self.gather_watched(read, read.wanted(), from, to, READ_BATCH_RECORDS_MAX)?;
                work.add_records(batch.work);
                next = batch.next;
            }
        }
        Ok(None)
    }

    /// Like [`Self::find_hidden`] with more work, for a call that reads no events. An unsearched rest is a doubt.
    pub fn find_hidden_or_doubt(&self, read: &AllRead<'_>) -> Result<(), ReadError> {
        let Some(watch) = &self.watch else { return Ok(()) };
        let mut first = read.first;
        for _ in 0..HIDDEN_SEARCH_PAGES_MAX {
            let Some(next) = self.find_hidden(&AllRead { first, ..*read })? else { return Ok(()) };
            first = next;
        }
        watch.note(first, false);
        Ok(())
    }

    /// Searches the removed events of one stream, hidden or reclaimed. The read must select no other stream.
    pub fn find_in_stream(&self, stream_id: &str, read: &AllRead<'_>) -> Result<(), ReadError> {
        let (Some(watch), Some(head)) = (&self.watch, self.stored_head(stream_id)?) else {
            return Ok(());
        };
        let (first, last) = read.positions().into_inner();
        let since_us = *watch.times.start();
        let end_version = self.sight.lowest_version(&head);
        if end_version == 0 || head.last_position < first || head.last_epoch_us < since_us {
            return Ok(());
        }
        let missing = self.first_missing_version(watch, stream_id, &head)?;
        let Some(mut version) =
            self.skip_removed(stream_id, missing..end_version, first, since_us)?
        else {
            return Ok(());
        };
        let mut work = 0;
        while !watch.has_loss()
            && let Some(stored) = self.record_within(stream_id, version..end_version)?
            && stored.first_position <= last
            && stored.epoch_us <= *watch.times.end()
        {
            (version, work) = (stored.last_version() + 1, work + search_work(&stored));
            self.note_hidden(watch, read, &Hidden { stored, head, end_version })?;
            if work >= HIDDEN_SEARCH_PAGES_MAX * READ_PAGE_WORK_MAX {
                watch.note(first, false);
                break;
            }
        }
        if head.noticed_at.is_none() {
            // An import has left out the beginning.
            watch.note(first, false);
        }
        self.find_traces(read, read.wanted(), Some(stream_id), false)
    }

    /// The version at which a search of these removed versions begins, for events from a position and a time on.
    /// `None`: all of them are earlier. Any of their records may be reclaimed.
    fn skip_removed(
        &self,
        stream_id: &str,
        versions: Range<u64>,
        position: u64,
        since_us: u64,
    ) -> Result<Option<u64>, ReadError> {
        let is_earlier = |version: u64| -> Result<bool, ReadError> {
            Ok(self.record_within(stream_id, version..versions.end + 1)?.is_some_and(|stored| {
                stored.first_position + version.saturating_sub(stored.first_version) < position
                    || stored.epoch_us < since_us
            }))
        };
        let Range { start: mut low, end: mut high } = versions;
        while low < high && (position, since_us) != (0, 0) {
            let middle = low.midpoint(high);
            (low, high) = if is_earlier(middle)? { (middle + 1, high) } else { (low, middle) };
        }
        Ok((low < versions.end).then_some(low))
    }

    /// Notes the first hidden event of a record that the read selects.
    pub(in crate::engine::reader) fn note_hidden(
        &self,
        watch: &LossWatch,
        read: &AllRead<'_>,
        Hidden { stored, head, end_version }: &Hidden,
    ) -> Result<(), ReadError> {
        if watch.has_loss() || !watch.times.contains(&stored.epoch_us) {
            return Ok(());
        }
        let (stream_id, mut found) = (stored.record.stream_id(), Vec::new());
        for (index, span) in stored.spans() {
            let position = stored.first_position + u64::from(index);
            if stored.first_version + u64::from(index) >= *end_version {
                break;
            }
            let event = stored.record.event(span);
            let selects = read.selects_by_keys(Some(stream_id), &|key| has_key(&event, key));
            if selects != Some(false) && read.positions().contains(&position) {
                found.push((position, selects.is_some()));
            }
        }
        if found.is_empty()
            || stored.first_version < self.first_missing_version(watch, stream_id, head)?
        {
            return Ok(());
        }
        if read.direction == Direction::Backward {
            found.reverse();
        }
        for (position, is_certain) in found {
            watch.note(position, is_certain);
        }
        Ok(())
    }

    /// Notes that the event with an id, which is not readable, was removed or may have been. Ids leave no trace.
    pub(in crate::engine::reader) fn find_removed_id(
        &self,
        id: &[u8; 16],
    ) -> Result<(), ReadError> {
        let Some(watch) = &self.watch else { return Ok(()) };
        let found = self.find_in_layers(|layer| {
            let Some(location) = layer.event_location(id)? else { return Ok(None) };
            Ok(record_at(layer, location.record_position)?.map(|stored| (stored, location.index)))
        })?;
        let Some((stored, index)) = found else {
            let any = LossWatch::new(watch.times.clone(), u64::MAX);
            self.with_watch(&any).find_reclaimed(&AllRead::default(), false)?;
            let missing = any.take();
            if let Some(position) = missing.lost.or(missing.doubt) {
                watch.note(position, false);
            }
            return Ok(());
        };
        if watch.times.contains(&stored.epoch_us)
            && stored.first_version >= self.life_start(stored.record.stream_id())?
        {
            watch.note(stored.first_position + u64::from(index), true);
        }
        Ok(())
    }
}

fn has_key(event: &EventView<'_>, key: Posting<'_>) -> Option<bool> {
    match key {
        Posting::Type(name) => Some(event.event_type == name),
        Posting::Tag(tag) => Some(event.tags.iter().any(|own| own == tag)),
        Posting::Causation(id) => Some(event.causation_id == Some(id)),
        Posting::Correlation(id) => Some(event.correlation_id == Some(id)),
        Posting::Created | Posting::Category(_) => None,
    }
}
