//! Reads the events of a reader of changes, and finds the positions between atomic appends.
//!
//! The store does not record where an append to several streams ends. But its events have one time and consecutive
//! positions, and readers see them at once.

use std::collections::VecDeque;
use std::sync::Arc;

use reckon_api::v1::ReaderCheckpoint;
use reckon_base::limits::{APPEND_EVENTS_MAX, READ_PAGE_BYTES_MAX, READ_PAGE_EVENTS_MAX};
use reckon_delivery::source::{Source, Start};
use reckon_engine::engine::holds::Claim;
use reckon_engine::engine::{ReadError, RecordedEvent, StateReader, SubscriptionState};
use reckon_engine::filter::selector::Selector;

use crate::gaps::{Coverage, Gap, Gaps};
use crate::subscriptions::start_of;

/// The events that are read and not sent yet. Its methods may read files.
#[derive(Debug)]
pub struct EventQueue {
    pub source: Source,
    claim: Claim,
    /// Where the reader has begun. That can still be in the future.
    start: Start,
    events: VecDeque<RecordedEvent>,
    /// The position and time of the last event, if its append may continue.
    open: Option<(u64, u64)>,
    /// Below this position, the subscription may not have held removed events for the reader.
    unheld: Option<(u64, Gaps)>,
}

/// A position below which all events are read.
#[derive(Debug, Clone, Copy)]
pub struct Bound {
    pub position: u64,
    pub is_between_appends: bool,
    pub is_end: bool,
}

impl EventQueue {
    /// Also returns the missing events, as far as a short search finds them.
    pub fn open(
        reader: &StateReader,
        selector: Arc<Selector>,
        state: &SubscriptionState,
        checkpoint: &ReaderCheckpoint,
    ) -> Result<(Self, Gap), ReadError> {
        let ReaderCheckpoint { next_position, started_at, .. } = *checkpoint;
        let (claim, end) = (state.claim(), reader.next_position());
        let reader = &reader.with_claim(claim);
        let start = checkpoint.start_from.as_ref().map(start_of).unwrap_or_default();
        let begin = match next_position {
            0 => Source::new(Arc::clone(&selector), start).begin(reader)?.min(end),
            position => position,
        };
        let acknowledged = state.progress.as_ref().map_or(0, |it| it.next_position);
        // Until the reader has reached the end once, a deleted stream is gone and not missing.
        let deleted_since = if begin < started_at { u64::MAX } else { started_at };
        let held_from = started_at.max(acknowledged).max(state.id);
        let (mut unheld, mut gap) = (None, Gap::default());
        if next_position == 0 || begin < held_from {
            let from = if next_position == 0 { start } else { Start::Position(begin) };
            let gaps;
            (gaps, gap) =
                Gaps::from_start(reader, &selector, from, deleted_since, Coverage::Ahead)?;
            unheld =
                Some((held_from, gaps)).filter(|_| selector.stream().is_none() || gap.is_empty());
        }
        let mut source = Source::new(selector, Start::Position(begin));
        source.begin(reader)?;
        Ok((Self { source, claim, start, events: VecDeque::new(), open: None, unheld }, gap))
    }

    /// Reads a page. Returns the position up to which its events should be sent.
    pub fn read(&mut self, reader: &StateReader) -> Result<(Bound, Gap), ReadError> {
        let (reader, from) = (reader.with_claim(self.claim), self.source.next_position());
        self.unheld.take_if(|(end, _)| from >= *end);
        let watched = self.unheld.as_ref().map(|(_, gaps)| gaps.watch(&reader));
        let page = self.source.page(
            watched.as_ref().unwrap_or(&reader),
            READ_PAGE_EVENTS_MAX,
            READ_PAGE_BYTES_MAX,
        )?;
        let gap = match &self.unheld {
            Some((_, gaps)) if let Some(stream_id) = self.source.selector().stream() => {
                gaps.check_stream(&reader, stream_id, from)?
            }
            Some((end, gaps)) => gaps.check(&reader, from..=end - 1, Coverage::Read)?,
            None => Gap::default(),
        };
        let mut between = None;
        for event in page.events.into_iter().filter(|event| has_started(self.start, event)) {
            let previous = self.open.replace((event.position, event.epoch_us));
            if previous.is_some_and(|(_, epoch_us)| epoch_us != event.epoch_us) {
                between = Some(event.position);
            }
            self.events.push_back(event);
        }
        let read_to = self.source.next_position();
        self.open.take_if(|(position, _)| {
            page.caught_up || read_to - *position >= APPEND_EVENTS_MAX as u64
        });
        let between = if self.open.is_none() { Some(read_to) } else { between };
        let position = between.unwrap_or(read_to);
        Ok((Bound { position, is_between_appends: between.is_some(), is_end: page.caught_up }, gap))
    }

    /// Removes the events below a position.
    pub fn take_below(&mut self, position: u64) -> impl Iterator<Item = RecordedEvent> {
        self.events.drain(..self.events.partition_point(|event| event.position < position))
    }
}

const fn has_started(start: Start, event: &RecordedEvent) -> bool {
    match start {
        Start::Beginning | Start::End => true,
        Start::Position(position) => event.position >= position,
        Start::Version(version) => event.version >= version,
        Start::Time(time_us) => event.epoch_us >= time_us,
    }
}
