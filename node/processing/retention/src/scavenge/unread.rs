//! Finds the events after the checkpoint of one subscription or link.
//!
//! A search examines the events that are to be removed, so its cost does not depend on the subscription's backlog.

use std::ops::{ControlFlow, Range};
use std::sync::{Arc, OnceLock};

use reckon_base::limits;
use reckon_delivery::source::{Source, Start};
use reckon_engine::engine::holds::Claim;
use reckon_engine::engine::{
    PageWork, ReadError, Select as _, SelectError, StateReader, StreamRead,
};
use reckon_engine::filter::selector::Selector;

/// Receives needed versions, and can end the search.
type Visit<'a> = dyn FnMut(Range<u64>) -> ControlFlow<()> + 'a;

/// The events that a subscription has not read.
#[derive(Debug)]
pub(super) struct Unread {
    pub subscription: Arc<str>,
    pub selector: Arc<Selector>,
    claim: Claim,
    start: Start,
    /// Every selected event that it has not read is at or after this position, also one that is appended later.
    pub from: u64,
    /// A later such position. It is searched only if the examination of a stream has given up.
    first_selected: OnceLock<u64>,
}

impl Unread {
    /// Evaluates the selector on no event.
    pub fn new(
        reader: &StateReader,
        subscription: Arc<str>,
        selector: Arc<Selector>,
        claim: Claim,
        start: Start,
    ) -> Result<Self, ReadError> {
        let reader = reader.with_claim(claim).without_decryption();
        let from = Source::new(Arc::clone(&selector), start).begin(&reader)?;
        Ok(Self { subscription, selector, claim, start, from, first_selected: OnceLock::new() })
    }

    /// Visits the needed versions of a stream within a range, in order. All further ones count as needed once the search
    /// takes too long or needs a missing key.
    pub fn visit_needed(
        &self,
        reader: &StateReader,
        stream_id: &str,
        versions: &Range<u64>,
        work: &mut PageWork,
        visit: &mut Visit<'_>,
    ) -> Result<(), ReadError> {
        let selects_all = match self.selector.selects_stream(stream_id) {
            Some(false) => return Ok(()),
            selects => selects.is_some(),
        };
        let reader = reader_for(reader, &self.selector).with_claim(self.claim);
        let skip_to = |position: u64, rest: Range<u64>| -> Result<_, ReadError> {
            Ok(reader.first_version_from(stream_id, position)?.max(rest.start)..rest.end)
        };
        let first_selected = self.first_selected.get().copied();
        let mut rest = skip_to(first_selected.unwrap_or(self.from), versions.clone())?;
        if !selects_all {
            rest = self.examine(&reader, stream_id, rest, work, visit)?;
            // The index of a rare type or tag can pass any number of events, and needs none of their keys.
            if !rest.is_empty() && first_selected.is_none() {
                let position = first_unread(&reader, &self.selector, self.start)?;
                work.add_steps(limits::PAGE_STEPS_MAX);
                let later = skip_to(*self.first_selected.get_or_init(|| position), rest.clone())?;
                if later != rest {
                    rest = self.examine(&reader, stream_id, later, work, visit)?;
                }
            }
        }
        if !rest.is_empty() {
            let _ = visit(rest);
        }
        Ok(())
    }

    /// Visits the selected versions in some pages. Returns the versions that it could not examine; none if `visit` breaks.
    fn examine(
        &self,
        reader: &StateReader,
        stream_id: &str,
        mut rest: Range<u64>,
        work: &mut PageWork,
        visit: &mut Visit<'_>,
    ) -> Result<Range<u64>, ReadError> {
        for _ in 0..limits::SCAVENGE_NEEDS_PAGES_MAX {
            if rest.is_empty() {
                break;
            }
            let read =
                StreamRead { from: rest.start, last: rest.end - 1, ..StreamRead::of(stream_id) };
            let page = match reader.read_stream(&read) {
                Err(ReadError::KeyUnavailable(_)) => break,
                page => page?,
            };
            rest.start = page.next.unwrap_or(rest.end);
            let mut page_work = PageWork::default();
            for event in &page.events {
                if page_work.is_spent() {
                    rest.start = event.version;
                    break;
                }
                page_work.add_records(1);
                page_work.add_bytes(event.bytes());
                // An event about which the selector cannot decide is parked, not skipped.
                let is_selected = !self.selector.rules_out(event.encoded())
                    && self.selector.evaluate(event, &mut page_work).unwrap_or(true);
                if is_selected && visit(event.version..event.version + 1).is_break() {
                    rest.start = rest.end;
                    break;
                }
            }
            work.add_steps(page_work.steps());
        }
        Ok(rest)
    }
}

/// A reader that decrypts only if the selector looks into events. Other selectors then need no master key.
fn reader_for(reader: &StateReader, selector: &Selector) -> StateReader {
    if selector.is_costly() { reader.clone() } else { reader.without_decryption() }
}

/// The position of the first event that a subscription has not read, or an earlier one if that takes too long to find
/// or needs a missing key.
/// If it has read all its events, the end of the store: it needs the events that are appended while a scavenge runs.
fn first_unread(
    reader: &StateReader,
    selector: &Arc<Selector>,
    start: Start,
) -> Result<u64, ReadError> {
    let mut source = Source::new(Arc::clone(selector), start);
    source.begin(&reader.without_decryption())?;
    for _ in 0..limits::SCAVENGE_NEEDS_PAGES_MAX {
        match source.page(reader, 1, limits::READ_PAGE_BYTES_MAX) {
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
