//! Finds the streams from which events were removed before or during a read.

use std::collections::BTreeSet;
use std::ops::Range;

use super::{StateReader, StreamRead};
use crate::engine::error::ReadError;
use crate::engine::head::{Head, StreamStatus};
use crate::engine::layer::Layer as _;
use crate::engine::notice::{NOTICES_STREAM, StreamNotice};
use crate::engine::page::{Direction, RecordedEvent, StreamSummary};
use crate::engine::query::QueryItem;
use crate::engine::scavenging::ScavengeNotice;
use crate::event::StoredRecord;
use crate::limits::{
    REMOVAL_SEARCH_NAMES_MAX, REMOVAL_SEARCH_READS_MAX, REMOVED_RECORDS_EXAMINED_MAX,
};

impl StateReader {
    /// The number of notices about deletions, tombstones, truncations and scavenges of streams so far.
    pub fn removals(&self) -> Result<u64, ReadError> {
        Ok(self.head(NOTICES_STREAM)?.map_or(0, |head| head.next_version))
    }

    /// Whether `matters` returns true for any removal since [`Self::removals`] returned `since`. It gets the stream
    /// immediately after the removal. Also returns true if the notices of these removals were removed themselves.
    pub fn was_removed_since(
        &self,
        since: u64,
        matters: &mut dyn FnMut(&StreamSummary) -> Result<bool, ReadError>,
    ) -> Result<bool, ReadError> {
        let until = self.removals()?;
        let mut next = since;
        while next < until {
            let read = StreamRead { from: next, ..StreamRead::of(NOTICES_STREAM) };
            let page = self.without_decryption().read_stream(&read)?;
            if page.events.first().is_none_or(|event| event.version != next) {
                return Ok(true);
            }
            for event in &page.events {
                next = event.version + 1;
                for stream in streams_of_notice(event) {
                    if matters(&stream)? {
                        return Ok(true);
                    }
                }
            }
        }
        Ok(false)
    }

    /// Whether an existing stream for which `is_selected` returns true may have removed events at or after a position
    /// and a time. Searches the newest notices with bounded work, and returns true if they do not decide it.
    pub fn may_lack_events_from(
        &self,
        position: u64,
        since_us: u64,
        is_selected: &dyn Fn(&str) -> bool,
    ) -> Result<bool, ReadError> {
        let Some(notices) = self.head(NOTICES_STREAM)? else { return Ok(false) };
        // A notice comes after the events that it removes.
        let first = self.first_version_from(NOTICES_STREAM, position)?;
        let first = first.max(self.first_version_at(NOTICES_STREAM, since_us)?);
        let (reader, mut names, mut reads) = (self.without_decryption(), 0, 0);
        for from in (first..notices.next_version).rev() {
            let (direction, all) = (Direction::Backward, StreamRead::of(NOTICES_STREAM));
            let page = reader.read_stream(&StreamRead { from, direction, events_max: 1, ..all })?;
            reads += 1;
            for stream in page.events.iter().flat_map(streams_of_notice) {
                names += 1;
                if is_selected(&stream.stream_id) {
                    reads += 1;
                    if self.lacks_events_from(&stream.stream_id, position, since_us)? {
                        return Ok(true);
                    }
                }
                if names > REMOVAL_SEARCH_NAMES_MAX || reads > REMOVAL_SEARCH_READS_MAX {
                    return Ok(true);
                }
            }
            if reads > REMOVAL_SEARCH_READS_MAX {
                return Ok(true);
            }
        }
        self.lacks_events_from(NOTICES_STREAM, position, since_us)
    }

    /// Whether a removal since [`Self::removals`] returned `since` may have taken events at or after a position from a
    /// stream for which `is_selected` returns true. With `candidates`, only events that match one of them count.
    pub fn was_removed_from(
        &self,
        since: u64,
        position: u64,
        is_selected: &dyn Fn(&str) -> bool,
        candidates: Option<&[QueryItem]>,
    ) -> Result<bool, ReadError> {
        let mut examined = BTreeSet::new();
        self.was_removed_since(since, &mut |StreamSummary { stream_id, .. }| {
            if !is_selected(stream_id) || examined.contains(stream_id) {
                return Ok(false);
            }
            if examined.len() < REMOVAL_SEARCH_NAMES_MAX {
                examined.insert(stream_id.clone());
            }
            let Some(head) = self.head(stream_id)? else { return Ok(false) };
            self.removal_may_reach(stream_id, &head, position, candidates)
        })
    }

    /// Whether a stream exists, and its removed events may reach a position and a time.
    pub fn lacks_events_from(
        &self,
        stream_id: &str,
        position: u64,
        since_us: u64,
    ) -> Result<bool, ReadError> {
        let Some(head) = self.head(stream_id)? else { return Ok(false) };
        Ok(head.status == StreamStatus::Live
            && head.last_epoch_us >= since_us
            // The removed events are before the first remaining one.
            && (head.events() == 0 || head.first_epoch_us >= since_us)
            && self.removal_may_reach(stream_id, &head, position, None)?)
    }

    /// Whether a removed event of a stream may be at or after a position, and match a candidate. The removed records
    /// decide this until they are reclaimed.
    fn removal_may_reach(
        &self,
        stream_id: &str,
        head: &Head,
        position: u64,
        candidates: Option<&[QueryItem]>,
    ) -> Result<bool, ReadError> {
        if head.last_position < position || head.noticed_at.is_some_and(|at| at <= position) {
            return Ok(false);
        }
        let mut end_version = head.first_version;
        for _ in 0..REMOVED_RECORDS_EXAMINED_MAX {
            let Some(version) = end_version.checked_sub(1) else { return Ok(false) };
            let Some(stored) = self.find_stream_record(stream_id, version)? else {
                // Records in memory are never reclaimed. Without a notice, an import has left out the beginning.
                return Ok((head.noticed_at.is_none() || position < self.memory_start())
                    && !self.keeps_event_until(stream_id, position)?);
            };
            let indexes =
                position.saturating_sub(stored.first_position)..end_version - stored.first_version;
            if may_have_candidate(&stored, &indexes, candidates) {
                return Ok(true);
            }
            if stored.first_position <= position {
                return Ok(false);
            }
            end_version = stored.first_version;
        }
        Ok(true)
    }

    /// Whether a stream has a readable event at or before a position. All its removed events are then before it.
    fn keeps_event_until(&self, stream_id: &str, position: u64) -> Result<bool, ReadError> {
        let next = self.first_version_from(stream_id, position + 1)?;
        // The head is read last, because a concurrent removal raises both versions.
        Ok(self.head(stream_id)?.is_some_and(|head| head.first_version < next))
    }

    /// The record with a version of a stream, also a removed one. `None`: it is reclaimed, or never existed.
    fn find_stream_record(
        &self,
        stream_id: &str,
        version: u64,
    ) -> Result<Option<StoredRecord>, ReadError> {
        let engine = self.lock()?;
        let mut found = engine.active.stream_record_to(stream_id, version)?;
        let view = engine.view();
        drop(engine);
        let mut layers = view.layers.ascending().rev();
        while found.is_none()
            && let Some(layer) = layers.next()
        {
            found = layer.stream_record_to(stream_id, version)?;
        }
        Ok(found.filter(|stored| stored.has_version(version)))
    }
}

/// Whether an event with one of these indexes in the record is a candidate, or is reclaimed. `None`: each event is one.
fn may_have_candidate(
    stored: &StoredRecord,
    indexes: &Range<u64>,
    candidates: Option<&[QueryItem]>,
) -> bool {
    let Some(items) = candidates.filter(|_| indexes.start >= u64::from(stored.removed)) else {
        return !indexes.is_empty();
    };
    let spans = stored.spans().filter(|(index, _)| indexes.contains(&u64::from(*index)));
    let mut events = spans.map(|(_, span)| stored.record.event(span));
    events.any(|event| items.iter().any(|item| item.matches(&event)))
}

/// The streams that a notice is about.
fn streams_of_notice(event: &RecordedEvent) -> Vec<StreamSummary> {
    match StreamNotice::of_event(event) {
        Some(notice) => vec![notice.stream],
        None => ScavengeNotice::of_event(event).map_or_else(Vec::new, |notice| notice.streams),
    }
}
