//! Finds the selected events that a reader does not get: the subscription has not held them, or a release skipped them.

use std::sync::Arc;

use reckon_delivery::source::Start;
use reckon_engine::engine::{ReadError, StateReader, SubscriptionState};
use reckon_engine::filter::selector::Selector;

use crate::gaps::{Coverage, Gap, Gaps};

/// The search of one call. Its methods may read files, and need a reader with the claim of the subscription.
#[derive(Debug)]
pub struct Losses {
    subscription: String,
    selector: Arc<Selector>,
    keeps_removed: bool,
    /// The end of the store when the reader has begun.
    started_at: u64,
    /// Below this position, the subscription may not have held removed events for the reader.
    held_from: u64,
    unheld: Option<Gaps>,
    /// The number of the subscription's dropped events that are examined, and the end of the store at that time.
    dropped: u64,
    examined_to: u64,
    /// The findings since the last batch. A loss in `gap` needs the consent of the reader; a skip is only reported.
    pub gap: Gap,
    pub has_skipped: bool,
}

impl Losses {
    pub fn new(
        name: String,
        selector: Arc<Selector>,
        keeps_removed: bool,
        started_at: u64,
    ) -> Self {
        Self {
            subscription: name,
            selector,
            keeps_removed,
            started_at,
            held_from: 0,
            unheld: None,
            dropped: 0,
            examined_to: 0,
            gap: Gap::default(),
            has_skipped: false,
        }
    }

    /// Begins to watch the positions that are not held; a reset or an ack adds some. `start` is at the position `from`.
    pub fn begin(
        &mut self,
        reader: &StateReader,
        state: &SubscriptionState,
        start: Start,
        from: u64,
    ) -> Result<(), ReadError> {
        let acknowledged = state.progress.as_ref().map_or(0, |it| it.next_position);
        let held_from = self.started_at.max(acknowledged).max(state.id);
        if held_from <= self.held_from || (held_from <= from && start == Start::Position(from)) {
            return Ok(());
        }
        let (start, deleted_since) = match start {
            // A read of one stream from its beginning ignores deleted events.
            Start::Beginning if self.keeps_removed => (Start::Position(0), 0),
            _ if self.keeps_removed => (start, 0),
            // Until the reader has reached the end once, a deleted stream is gone and not missing.
            _ if from < self.started_at => (start, u64::MAX),
            _ => (start, self.started_at),
        };
        let (gaps, gap) =
            Gaps::from_start(reader, &self.selector, start, deleted_since, Coverage::Ahead)?;
        self.held_from = held_from;
        self.unheld = (self.selector.stream().is_none() || gap.is_empty()).then_some(gaps);
        self.add(gap);
        Ok(())
    }

    /// The reader for the page at a position.
    pub fn watch(&mut self, reader: &StateReader, from: u64) -> Result<StateReader, ReadError> {
        if let Some(state) = reader.subscription(&self.subscription) {
            self.begin(reader, &state, Start::Position(from), from)?;
        }
        self.unheld.take_if(|_| from >= self.held_from);
        Ok(self.unheld.as_ref().map_or_else(|| reader.clone(), |gaps| gaps.watch(reader)))
    }

    /// Must follow the read of that page, during which events may be released.
    pub fn check(&mut self, reader: &StateReader, from: u64) -> Result<(), ReadError> {
        let gap = match (&self.unheld, self.selector.stream()) {
            (Some(gaps), Some(stream_id)) => gaps.check_stream(reader, stream_id, from)?,
            (Some(gaps), None) => gaps.check(reader, from..=self.held_from - 1, Coverage::Read)?,
            (None, _) => Gap::default(),
        };
        self.add(gap);
        self.check_skipped(reader, from)
    }

    fn check_skipped(&mut self, reader: &StateReader, from: u64) -> Result<(), ReadError> {
        let end = reader.next_position();
        let state = reader.subscription(&self.subscription);
        let Some(state) = state.filter(|it| it.dropped != self.dropped) else { return Ok(()) };
        let first = reader.first_dropped(&self.subscription, from, self.examined_to)?;
        self.dropped = state.dropped;
        self.examined_to = end;
        let Some(start) = first.map(Start::Position) else { return Ok(()) };
        // The journal also counts events that the reader has, but had not acknowledged.
        let (_, gap) = Gaps::from_start(reader, &self.selector, start, state.id, Coverage::Unread)?;
        self.has_skipped |= !gap.is_empty();
        if self.keeps_removed {
            self.add(gap);
        }
        Ok(())
    }

    fn add(&mut self, gap: Gap) {
        self.gap.removed = self.gap.removed.or(gap.removed);
        self.gap.doubt |= gap.doubt;
    }
}
