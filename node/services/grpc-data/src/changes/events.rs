//! Reads the events of a reader of changes, and finds the positions between atomic appends.
//!
//! The store does not record where an append to several streams ends. But its events have one time and consecutive
//! positions, and readers see them at once.

use std::collections::VecDeque;
use std::sync::Arc;

use reckon_api::v1::ReaderCheckpoint;
use reckon_base::budget::{Fitted, Room};
use reckon_base::limits::APPEND_EVENTS_MAX;
use reckon_delivery::source::{Source, Start};
use reckon_engine::engine::holds::Claim;
use reckon_engine::engine::{ReadError, RecordedEvent, StateReader, SubscriptionState};
use reckon_engine::filter::selector::Selector;

use super::losses::Losses;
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
    pub losses: Losses,
    /// Those of the last page.
    pub fitted: Fitted,
}

/// A position below which all events are read.
#[derive(Debug, Clone, Copy)]
pub struct Bound {
    pub position: u64,
    pub is_between_appends: bool,
    pub is_end: bool,
}

impl EventQueue {
    /// Also begins the search for missing events.
    pub fn open(
        reader: &StateReader,
        selector: Arc<Selector>,
        state: &SubscriptionState,
        checkpoint: &ReaderCheckpoint,
        mut losses: Losses,
    ) -> Result<Self, ReadError> {
        let next_position = checkpoint.next_position;
        let (claim, end) = (state.claim(), reader.next_position());
        let reader = &reader.with_claim(claim);
        let start = checkpoint.start_from.as_ref().map_or_default(start_of);
        let begin = match next_position {
            0 => Source::new(Arc::clone(&selector), start).begin(reader)?.min(end),
            position => position,
        };
        let from = if next_position == 0 { start } else { Start::Position(begin) };
        losses.begin(reader, state, from, begin)?;
        let mut source = Source::new(selector, Start::Position(begin));
        source.begin(reader)?;
        let fitted = Fitted::default();
        Ok(Self { source, claim, start, events: VecDeque::new(), open: None, losses, fitted })
    }

    /// Reads a page. Returns the position up to which its events should be sent.
    pub fn read(&mut self, reader: &StateReader, room: &Room) -> Result<Bound, ReadError> {
        let (reader, from) = (reader.with_claim(self.claim), self.source.next_position());
        let watched = self.losses.watch(&reader, from)?;
        let (page, fitted) = self.source.page_within(&watched, room)?;
        self.fitted = fitted;
        self.losses.check(&reader, from)?;
        let mut between = None;
        for event in page.events.into_iter().filter(|event| has_started(self.start, event)) {
            let previous = self.open.replace((event.position, event.epoch_us));
            if previous.is_some_and(|(_, epoch_us)| epoch_us != event.epoch_us) {
                between = Some(event.position);
            }
            self.events.push_back(event);
        }
        let read_to = self.source.next_position();
        // Any number of imported events can have one time.
        let is_imported_run = between.is_none() && read_to <= reader.preserved_end();
        self.open.take_if(|(position, _)| {
            page.caught_up || is_imported_run || read_to - *position >= APPEND_EVENTS_MAX as u64
        });
        let between = if self.open.is_none() { Some(read_to) } else { between };
        let position = between.unwrap_or(read_to);
        Ok(Bound { position, is_between_appends: between.is_some(), is_end: page.caught_up })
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
