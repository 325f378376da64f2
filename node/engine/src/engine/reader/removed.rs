//! Finds the streams from which events were removed before or during a read.

use super::{StateReader, StreamRead};
use crate::engine::error::ReadError;
use crate::engine::head::StreamStatus;
use crate::engine::notice::{NOTICES_STREAM, StreamNotice};
use crate::engine::page::{Direction, RecordedEvent, StreamSummary};
use crate::engine::scavenging::ScavengeNotice;
use crate::limits::{REMOVAL_SEARCH_NAMES_MAX, REMOVAL_SEARCH_READS_MAX};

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
    /// stream for which `is_selected` returns true.
    pub fn was_removed_from(
        &self,
        since: u64,
        position: u64,
        is_selected: &dyn Fn(&str) -> bool,
    ) -> Result<bool, ReadError> {
        self.was_removed_since(since, &mut |StreamSummary { stream_id, .. }| {
            Ok(is_selected(stream_id)
                && match self.head(stream_id)? {
                    Some(head) if head.status != StreamStatus::Live => {
                        head.last_position >= position
                    }
                    _ => self.lacks_events_from(stream_id, position, 0)?,
                })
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
            && head.first_version > 0
            && head.last_position >= position
            && head.last_epoch_us >= since_us
            // The removed events are before the first remaining one.
            && (head.events() == 0 || head.first_epoch_us >= since_us)
            && self.first_version_from(stream_id, position + 1)? <= head.first_version)
    }
}

/// The streams that a notice is about.
fn streams_of_notice(event: &RecordedEvent) -> Vec<StreamSummary> {
    match StreamNotice::of_event(event) {
        Some(notice) => vec![notice.stream],
        None => ScavengeNotice::of_event(event).map_or_else(Vec::new, |notice| notice.streams),
    }
}
