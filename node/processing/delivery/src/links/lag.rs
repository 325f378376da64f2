//! Counts the source events that a link has still to process.

use reckon_base::limits;
use reckon_engine::engine::links::LinkState;
use reckon_engine::engine::{AllRead, ReadError, Select, StateReader};

use super::definition::source_of;

/// The source events after the checkpoint of a link.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Lag {
    pub events: u64,
    /// `events` is an upper bound: each position that was not read counts as an event.
    pub estimated: bool,
}

impl Lag {
    /// Counts with bounded work. May read files.
    pub fn count(reader: &StateReader, link: &LinkState) -> Result<Self, ReadError> {
        let reader = reader.without_decryption().with_claim(link.claim);
        let end = reader.next_position();
        let Some(mut from) = link.next_position.filter(|from| *from < end) else {
            return Ok(Self::default());
        };
        let Ok(source) = source_of(link) else {
            return Ok(Self { events: end - from, estimated: true });
        };
        if let Some(stream_id) = source.stream() {
            let first = reader.first_version_from(stream_id, from)?;
            let events = reader.first_version_from(stream_id, end)?.saturating_sub(first);
            return Ok(Self { events, estimated: false });
        }
        let select = (!source.selects_every_event()).then_some(&*source as &dyn Select);
        let mut events = 0;
        for _ in 0..limits::LINK_LAG_PAGES_MAX {
            let counted =
                reader.count(&AllRead { from, last: end - 1, select, ..AllRead::default() })?;
            events += counted.events;
            let Some(next) = counted.next else { return Ok(Self { events, estimated: false }) };
            from = next;
        }
        Ok(Self { events: events + end.saturating_sub(from), estimated: true })
    }
}
