//! Recognises the retry of an append before it is validated and encrypted. Apply compares stored bytes, which differ if
//! the stream's key has changed since the first attempt, or if a leader of another version has encrypted it.

use super::StateReader;
use crate::engine::append::{is_spelled_differently, refuse_malformed};
use crate::engine::command::StreamAppend;
use crate::engine::error::ReadError;
use crate::engine::outcome::Appended;
use crate::engine::page::RecordedEvent;
use crate::event::EventView;

impl StateReader {
    /// The result of the first attempt of an append with plain events; `None` if it is not a retry. Erased events are
    /// compared without their data. May read files.
    pub fn first_result(&self, appends: &[StreamAppend]) -> Result<Option<Appended>, ReadError> {
        if appends.is_empty() || refuse_malformed(appends).is_some() {
            return Ok(None);
        }
        let last_versions = Vec::with_capacity(appends.len());
        let mut result =
            Appended { last_versions, first_position: u64::MAX, last_position: 0, epoch_us: 0 };
        for StreamAppend { record, .. } in appends {
            let mut previous: Option<u64> = None;
            for again in record.events() {
                let Some(first) = self.event_for(record.stream_id(), again.event_id)? else {
                    return Ok(None);
                };
                let same = first.stream_id() == record.stream_id()
                    && previous.is_none_or(|previous| previous + 1 == first.version)
                    && is_same_event(&first, &again);
                if !same {
                    return Ok(None);
                }
                previous = Some(first.version);
                result.first_position = result.first_position.min(first.position);
                result.last_position = result.last_position.max(first.position);
                result.epoch_us = result.epoch_us.max(first.epoch_us);
            }
            result.last_versions.extend(previous);
        }
        Ok(Some(result))
    }
}

fn is_same_event(first: &RecordedEvent, again: &EventView<'_>) -> bool {
    let mut stored = first.event();
    if first.is_erased() {
        stored.data = again.data;
        stored.key_id = again.key_id;
    }
    stored == *again || is_spelled_differently(&stored, again)
}
