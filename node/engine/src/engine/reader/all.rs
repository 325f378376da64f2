//! Reads of the whole store: pages, counts, and checks whether any event exists. All three use the same walk.
//!
//! The overlay is the part of the state that is still in memory.

use std::ops::{ControlFlow, RangeInclusive};

use super::StateReader;
use super::decryption::Decrypter;
use super::gather::{Batch, Walk, gather};
use super::sight::Sight;
use super::visibility::Visibility;
use crate::engine::Engine;
use crate::engine::candidates::Wanted;
use crate::engine::error::ReadError;
use crate::engine::layer::Layer as _;
use crate::engine::page::{Direction, Page, PageBuilder, RecordedEvent};
use crate::engine::page_work::PageWork;
use crate::engine::select::{HasKey, Select};
use crate::limits::{
    DECRYPTION_STEPS, HIDDEN_SEARCH_PAGES_MAX, READ_BATCH_RECORDS_MAX, READ_EVENTS_PER_WORK,
    READ_PAGE_BYTES_MAX, READ_PAGE_EVENTS_MAX,
};

/// A read of the whole store. All bounds are inclusive.
#[derive(Debug, Clone, Copy)]
pub struct AllRead<'a> {
    /// The position at which the page starts. In a backward read, a position after the end means the end.
    pub from: u64,
    /// Excludes events below this position.
    pub first: u64,
    /// Excludes events above this position.
    pub last: u64,
    pub direction: Direction,
    /// Whether to include events of system streams.
    pub include_system: bool,
    /// `None` selects every event.
    pub select: Option<&'a dyn Select>,
    /// Maximum number of events on the page.
    pub events_max: usize,
    /// Maximum size of the page's events in bytes. A page has at least one event regardless of this limit.
    pub bytes_max: usize,
}

impl Default for AllRead<'_> {
    /// The first page of a forward read of all events, without system streams.
    fn default() -> Self {
        Self {
            from: 0,
            first: 0,
            last: u64::MAX,
            direction: Direction::Forward,
            include_system: false,
            select: None,
            events_max: READ_PAGE_EVENTS_MAX,
            bytes_max: READ_PAGE_BYTES_MAX,
        }
    }
}

impl<'a> AllRead<'a> {
    /// The positions of this page and all further ones.
    pub(super) fn positions(&self) -> RangeInclusive<u64> {
        match self.direction {
            Direction::Forward => self.from.max(self.first)..=self.last,
            Direction::Backward => self.first..=self.from.min(self.last),
        }
    }

    pub(super) fn selects_by_keys(
        &self,
        stream_id: Option<&str>,
        has_key: &HasKey<'_>,
    ) -> Option<bool> {
        self.select.map_or(Some(true), |select| select.selects_by_keys(stream_id, has_key))
    }

    /// The records that its filter needs.
    pub(super) fn wanted(&self) -> Wanted<'a> {
        self.select.and_then(Select::candidates).map_or(Wanted::Every, Wanted::Items)
    }
}

/// The result of a count.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Counted {
    /// Number of events that this call counted.
    pub events: u64,
    /// The position at which the next call continues; `None` if the count is complete.
    pub next: Option<u64>,
}

/// Whether the read selects an event.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Found {
    /// The position of the first selected event in the direction of the read.
    pub position: Option<u64>,
    /// The position at which the next call continues if no event was found yet; `None` if the result is final.
    pub next: Option<u64>,
}

impl StateReader {
    /// A page of the whole store in global order. May be empty although more events follow, because it also ends when its
    /// [`PageWork`] is spent.
    pub fn read_all(&self, read: &AllRead<'_>) -> Result<Page, ReadError> {
        self.read_wanted(read, read.wanted(), &mut PageWork::default())
    }

    /// The time of the last remaining event at or before a position, also of a system stream, in microseconds since
    /// 1970 UTC. `None`: there is none, or it is behind many pages of removed events.
    pub fn last_time_up_to(&self, position: u64) -> Result<Option<u64>, ReadError> {
        let reader = self.without_decryption();
        let mut read = AllRead {
            from: position,
            direction: Direction::Backward,
            include_system: true,
            events_max: 1,
            ..AllRead::default()
        };
        for _ in 0..HIDDEN_SEARCH_PAGES_MAX {
            let page = reader.read_all(&read)?;
            match page.next {
                Some(next) if page.events.is_empty() => read.from = next,
                _ => return Ok(page.events.first().map(|event| event.epoch_us)),
            }
        }
        Ok(None)
    }

    /// Like [`Self::read_all`]. Reads only the wanted records, among which must be those of all selected events.
    pub(super) fn read_wanted(
        &self,
        read: &AllRead<'_>,
        wanted: Wanted<'_>,
        work: &mut PageWork,
    ) -> Result<Page, ReadError> {
        let mut page = PageBuilder::new(read.events_max, read.bytes_max);
        let records_max = READ_BATCH_RECORDS_MAX.min(read.events_max);
        let next = self.visit_selected(read, wanted, records_max, work, &mut |event| {
            let event = if read.select.is_some() { event.detached() } else { event };
            if page.offer(event) { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
        })?;
        Ok(page.finish(next))
    }

    /// Counts the events that all pages of this read would contain, with bounded work per call. Ignores `events_max`
    /// and `bytes_max`.
    pub fn count(&self, read: &AllRead<'_>) -> Result<Counted, ReadError> {
        if let Some(events) = self.count_of_everything(read) {
            self.find_hidden_or_doubt(read)?;
            return Ok(Counted { events, next: None });
        }
        let mut events = 0;
        let next = self.for_counting(read).visit_selected(
            read,
            read.wanted(),
            READ_BATCH_RECORDS_MAX,
            &mut PageWork::default(),
            &mut |_event| {
                events += 1;
                ControlFlow::Continue(())
            },
        )?;
        Ok(Counted { events, next })
    }

    /// Checks whether the pages of this read would contain any event, with bounded work per call.
    pub fn any(&self, read: &AllRead<'_>) -> Result<Found, ReadError> {
        let mut position = None;
        let next = self.for_counting(read).visit_selected(
            read,
            read.wanted(),
            READ_BATCH_RECORDS_MAX,
            &mut PageWork::default(),
            &mut |event| {
                position = Some(event.position);
                ControlFlow::Break(())
            },
        )?;
        Ok(Found { position, next: next.filter(|_| position.is_none()) })
    }

    /// A reader that decrypts only if a filter may look at the data.
    fn for_counting(&self, read: &AllRead<'_>) -> Self {
        if read.select.is_some() { self.clone() } else { self.without_decryption() }
    }

    /// The count of a read that selects all events, which the engine maintains; `None` for other reads.
    fn count_of_everything(&self, read: &AllRead<'_>) -> Option<u64> {
        let engine = self.engine.read();
        let everything = read.select.is_none()
            && (self.sight == Sight::None
                || (matches!(self.sight, Sight::Held(_)) && engine.state.held_streams == 0))
            && (read.direction, read.from, read.first) == (Direction::Forward, 0, 0)
            && read.last >= engine.next_position().saturating_sub(1);
        let system_events = if read.include_system { engine.state.system_events } else { 0 };
        everything.then(|| engine.events() + system_events)
    }

    /// Visits the selected events in order until there are no more, the work is spent, or `visit` breaks.
    /// Returns the position at which to continue.
    fn visit_selected(
        &self,
        read: &AllRead<'_>,
        wanted: Wanted<'_>,
        records_max: usize,
        work: &mut PageWork,
        visit: &mut dyn FnMut(RecordedEvent) -> ControlFlow<()>,
    ) -> Result<Option<u64>, ReadError> {
        let direction = read.direction;
        let (mut at, to) = match direction {
            Direction::Forward => (read.from.max(read.first), read.last),
            Direction::Backward => (read.from.min(read.last), read.first),
        };
        if direction.before(to, at) {
            return Ok(None);
        }
        let rules_out = |event: &[u8]| read.select.is_some_and(|select| select.rules_out(event));
        let name = read.select.and_then(Select::common_name);
        let mut decrypter = Decrypter::new(self);
        let mut events = Vec::new();
        loop {
            let batch = self.gather_watched(read, wanted, at, to, records_max)?;
            for readable in &batch.records {
                let stored = &readable.stored;
                readable.put_events(direction, name, &mut events);
                for &(index, span) in &events {
                    let position = stored.first_position + u64::from(index);
                    let outside = direction.before(position, at) || direction.before(to, position);
                    let plain = stored.record.key_id(span).is_none();
                    if outside || (plain && rules_out(stored.record.event_bytes(span))) {
                        continue;
                    }
                    if work.is_spent() {
                        return Ok(Some(position));
                    }
                    let mut event = RecordedEvent::new(stored, index, span);
                    if !plain {
                        if read
                            .select
                            .is_some_and(|select| select.rules_out_stream(event.stream_id()))
                        {
                            break;
                        }
                        if self.decrypts {
                            work.add_steps(DECRYPTION_STEPS);
                            work.add_bytes(event.bytes());
                        }
                        event = decrypter.decrypt(event)?;
                        if rules_out(event.encoded()) {
                            continue;
                        }
                    }
                    let selected = read.select.map_or(Ok(true), |it| it.evaluate(&event, work))?;
                    if selected && visit(event).is_break() {
                        work.add_records(batch.work);
                        return Ok(Some(position));
                    }
                }
                if read.select.is_some() {
                    work.add_records(stored.record.events_len() as usize / READ_EVENTS_PER_WORK);
                }
            }
            // After its events, so that a large record leaves them the work of a page.
            work.add_records(batch.work);
            match batch.next {
                None => return Ok(None),
                Some(next) if work.is_spent() => return Ok(Some(next)),
                Some(next) => at = next,
            }
        }
    }

    /// The next records of a read between two positions. The watch gets the hidden ones.
    pub(super) fn gather_watched(
        &self,
        read: &AllRead<'_>,
        wanted: Wanted<'_>,
        from: u64,
        to: u64,
        records_max: usize,
    ) -> Result<Batch, ReadError> {
        let AllRead { direction, include_system, select, .. } = *read;
        let prefix = select.map_or("", Select::stream_prefix);
        let batch = self.gather_all(&Walk {
            from,
            to,
            direction,
            include_system,
            wanted,
            prefix,
            records_max,
        })?;
        if let Some(watch) = &self.watch {
            batch.hidden.iter().try_for_each(|hidden| self.note_hidden(watch, read, hidden))?;
        }
        Ok(batch)
    }

    /// The next records of the walk, from the layer at its current position.
    fn gather_all(&self, walk: &Walk<'_>) -> Result<Batch, ReadError> {
        let engine = self.engine.read();
        if engine.continues_in_overlay(walk.from, walk.direction) {
            let visibility = Visibility::in_active(self, &engine.active);
            let mut batch = gather(&engine.active, &visibility, walk)?;
            // No layer is above the active overlay.
            batch.next = batch.next.filter(|&next| next < engine.next_position());
            return Ok(batch);
        }
        let view = engine.view();
        drop(engine);
        match view.layers.at(walk.from, walk.direction) {
            Some(layer) => gather(layer, &Visibility::below_active(self, &view.removals), walk),
            None => Ok(Batch::default()),
        }
    }
}

impl Engine {
    /// Whether a walk at this position continues in the active overlay.
    fn continues_in_overlay(&self, position: u64, direction: Direction) -> bool {
        let positions = self.active.positions();
        match direction {
            Direction::Forward => positions.start <= position,
            Direction::Backward => positions.start <= position && !positions.is_empty(),
        }
    }
}
