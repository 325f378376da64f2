//! Lists the streams from which events were removed during a call.

use super::{StateReader, StreamRead};
use crate::engine::error::ReadError;
use crate::engine::notice::{NOTICES_STREAM, StreamNotice};
use crate::engine::page::{RecordedEvent, StreamSummary};
use crate::engine::scavenging::ScavengeNotice;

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
}

/// The streams that an event of [`NOTICES_STREAM`] is about, directly after their removal.
pub fn streams_of_notice(event: &RecordedEvent) -> Vec<StreamSummary> {
    match StreamNotice::of_event(event) {
        Some(notice) => vec![notice.stream],
        None => ScavengeNotice::of_event(event).map_or_else(Vec::new, |notice| notice.streams),
    }
}
