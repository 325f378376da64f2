//! Finds the events after the checkpoint of one subscription or link.

use std::ops::{ControlFlow, Range};
use std::sync::Arc;

use reckon_base::limits;
use reckon_delivery::source::{Source, Start};
use reckon_engine::engine::holds::Claim;
use reckon_engine::engine::{
    ReadError, RecordedEvent, Select as _, SelectError, StateReader, StreamRead,
};
use reckon_engine::filter::selector::Selector;

/// The events that a subscription has not read.
#[derive(Debug)]
pub(super) struct Unread {
    pub subscription: Arc<str>,
    pub selector: Arc<Selector>,
    pub claim: Claim,
    /// Every selected event that it has not read is at or after this position, also one that is appended later.
    pub from: u64,
}

impl Unread {
    /// Visits the needed versions of a stream within a range, in order. All further ones count as needed once the search
    /// takes too long or needs a missing key.
    pub fn visit_needed(
        &self,
        reader: &StateReader,
        stream_id: &str,
        versions: &Range<u64>,
        visit: &mut dyn FnMut(Range<u64>) -> ControlFlow<()>,
    ) -> Result<(), ReadError> {
        let selector = &*self.selector;
        let pages = match selector.selects_stream(stream_id) {
            Some(false) => return Ok(()),
            Some(true) => 0,
            None => limits::SCAVENGE_NEEDS_PAGES_MAX,
        };
        let reader = reader_for(reader, selector).with_claim(self.claim);
        let mut from = reader.first_version_from(stream_id, self.from)?.max(versions.start);
        if from >= versions.end {
            return Ok(());
        }
        for _ in 0..pages {
            let read = StreamRead { from, last: versions.end - 1, ..StreamRead::of(stream_id) };
            let page = match reader.read_stream(&read) {
                Err(ReadError::KeyUnavailable(_)) => break,
                page => page?,
            };
            let is_selected = |event: &&RecordedEvent| {
                // An event about which the selector cannot decide is parked, not skipped.
                !selector.rules_out(event.encoded()) && selector.selects(event).unwrap_or(true)
            };
            let visited = page
                .events
                .iter()
                .filter(is_selected)
                .try_for_each(|it| visit(it.version..it.version + 1));
            let Some(next) = page.next.filter(|_| visited.is_continue()) else { return Ok(()) };
            from = next;
        }
        let _ = visit(from..versions.end);
        Ok(())
    }
}

/// A reader that decrypts only if the selector looks into events. Other selectors then need no master key.
fn reader_for(reader: &StateReader, selector: &Selector) -> StateReader {
    if selector.is_costly() { reader.clone() } else { reader.without_decryption() }
}

/// The position of the first event that a subscription has not read, or an earlier one if that takes too long to find
/// or needs a missing key.
/// If it has read all its events, the end of the store: it needs the events that are appended while a scavenge runs.
pub(super) fn first_unread(
    reader: &StateReader,
    selector: &Arc<Selector>,
    start: Start,
) -> Result<u64, ReadError> {
    let mut source = Source::new(Arc::clone(selector), start);
    source.begin(&reader.without_decryption())?;
    let reader = reader_for(reader, selector);
    for _ in 0..limits::SCAVENGE_NEEDS_PAGES_MAX {
        match source.page(&reader, 1, limits::READ_PAGE_BYTES_MAX) {
            Ok(page) => {
                if let Some(event) = page.events.first() {
                    return Ok(event.position);
                }
                if page.caught_up {
                    break;
                }
            }
            // The subscription parks this event when it reaches it.
            Err(ReadError::Select(SelectError::TooCostly { position, .. })) => return Ok(position),
            Err(ReadError::KeyUnavailable(_)) => break,
            Err(error) => return Err(error),
        }
    }
    Ok(source.next_position())
}
