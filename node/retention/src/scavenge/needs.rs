//! Finds the events that subscriptions have still to deliver: those after their progress, and those that are pending,
//! parked or being replayed. A link counts as a subscription with the name of its stream.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use reckon_base::limits;
use reckon_delivery::definition::{Definition, DefinitionError};
use reckon_delivery::links::definition::source_of;
use reckon_delivery::source::{Source, Start};
use reckon_engine::engine::links::{LinkState, link_stream};
use reckon_engine::engine::{
    ReadError, RecordedEvent, Select as _, SelectError, StateReader, StreamRead, SubscriptionState,
};
use reckon_engine::filter::selector::Selector;

/// Why the needs of subscriptions are unknown.
#[derive(Debug, thiserror::Error)]
pub enum NeedsError {
    #[error("subscription {name:?}: {error}")]
    Definition { name: String, error: DefinitionError },
    #[error(transparent)]
    Read(#[from] ReadError),
}

/// The events that subscriptions needed at one moment. Later they need fewer, unless a subscription is created,
/// changed, reset or replayed.
#[derive(Debug, Default)]
pub struct Needs {
    /// The counter of such changes at that moment.
    changes: u64,
    /// What each subscription has not read, in ascending order of positions.
    unread: Vec<Unread>,
    /// Single events, by stream and version, each with a subscription.
    events: BTreeMap<(Arc<str>, u64), Arc<str>>,
    /// Every event from this position on counts as needed, because there are too many single events, or the
    /// source of a link is unknown.
    rest: Option<(u64, Arc<str>)>,
}

/// The events that a subscription has not read.
#[derive(Debug)]
struct Unread {
    subscription: Arc<str>,
    selector: Arc<Selector>,
    /// Every selected event that it has not read is at or after this position, also one that is appended later.
    from: u64,
}

/// An event that a subscription needs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Needed {
    pub version: u64,
    pub subscription: Arc<str>,
}

impl Needs {
    /// Reads what all subscriptions need. Reads files and compiles definitions: do not call it on a thread that drives
    /// requests.
    pub fn read(reader: &StateReader) -> Result<Self, NeedsError> {
        let subscriptions = reader.subscriptions();
        let mut needs = Self { changes: subscriptions.changes(), ..Self::default() };
        for (name, state) in subscriptions.iter() {
            needs.add(reader, name, state)?;
        }
        // Must follow the counter: apply refuses the removal if a link is created after the counter was read.
        for (name, state) in reader.links().iter() {
            needs.add_link(reader, name, state)?;
        }
        needs.unread.sort_by_key(|unread| unread.from);
        Ok(needs)
    }

    /// The counter of the subscriptions' changes when the needs were read.
    pub const fn changes(&self) -> u64 {
        self.changes
    }

    /// The first event of a stream within these versions that a subscription needs.
    pub fn first_in(
        &self,
        reader: &StateReader,
        stream_id: &str,
        versions: Range<u64>,
    ) -> Result<Option<Needed>, ReadError> {
        let mut first = First { end: versions.end, needed: None };
        let stream: Arc<str> = stream_id.into();
        let events = (Arc::clone(&stream), versions.start)..(stream, versions.end);
        if let Some(((_, version), subscription)) = self.events.range(events).next() {
            first.add(*version, subscription);
        }
        let version_from = |position: u64| {
            reader.first_version_from(stream_id, position).map(|from| from.max(versions.start))
        };
        if let Some((position, subscription)) = &self.rest {
            first.add(version_from(*position)?, subscription);
        }
        for Unread { subscription, selector, from } in &self.unread {
            let selects = selector.selects_stream(stream_id);
            if selects == Some(false) {
                continue;
            }
            let from = version_from(*from)?;
            if from >= first.end {
                // The other subscriptions have read even more.
                break;
            }
            let version = match selects {
                Some(_) => Some(from),
                None => first_selected(reader, selector, stream_id, from..first.end)?,
            };
            if let Some(version) = version {
                first.add(version, subscription);
            }
        }
        Ok(first.needed)
    }

    fn add(
        &mut self,
        reader: &StateReader,
        name: &str,
        state: &SubscriptionState,
    ) -> Result<(), NeedsError> {
        let subscription: Arc<str> = name.into();
        let failed = |error| NeedsError::Definition { name: name.to_owned(), error };
        let definition = Definition::of(state).map_err(failed)?;
        let start = match &state.progress {
            None => definition.start(state),
            Some(progress) => Start::Position(progress.next_position),
        };
        let from = first_unread(reader, &definition.selector, start)?;
        let selector = definition.selector;
        self.unread.push(Unread { subscription: Arc::clone(&subscription), selector, from });
        let pending = state.progress.iter().flat_map(|progress| &progress.pending);
        let pending = pending.map(|pending| pending.position);
        for position in pending.chain(state.replaying.iter().copied()) {
            // An event that was removed meanwhile is not delivered.
            if let Some(event) = Source::event_at(reader, position)? {
                self.add_event(event.stream_id(), event.version, position, &subscription);
            }
        }
        let mut from = state.parked.first_from(0);
        while let Some(at) = from {
            let parked = reader.parked_entries(name, &state.parked, at, PARKED_PAGE)?;
            from = parked.last().and_then(|last| state.parked.first_from(last.version + 1));
            for entry in parked {
                let parked = entry.parked;
                self.add_event(&parked.stream_id, parked.version, parked.position, &subscription);
            }
        }
        Ok(())
    }

    fn add_link(
        &mut self,
        reader: &StateReader,
        name: &str,
        state: &LinkState,
    ) -> Result<(), ReadError> {
        let Some(position) = state.next_position else { return Ok(()) };
        let subscription: Arc<str> = link_stream(name).into();
        if let Ok(selector) = source_of(state) {
            let from = first_unread(reader, &selector, Start::Position(position))?;
            self.unread.push(Unread { subscription, selector, from });
        } else {
            self.add_rest(position, &subscription);
        }
        Ok(())
    }

    fn add_event(&mut self, stream_id: &str, version: u64, position: u64, by: &Arc<str>) {
        if self.events.len() < limits::SCAVENGE_NEEDED_EVENTS_MAX {
            self.events.insert((stream_id.into(), version), Arc::clone(by));
        } else {
            self.add_rest(position, by);
        }
    }

    fn add_rest(&mut self, position: u64, by: &Arc<str>) {
        if self.rest.as_ref().is_none_or(|(from, _)| position < *from) {
            self.rest = Some((position, Arc::clone(by)));
        }
    }
}

/// The first needed event that was found so far.
#[derive(Debug)]
struct First {
    /// Only events below this version are searched.
    end: u64,
    needed: Option<Needed>,
}

impl First {
    fn add(&mut self, version: u64, subscription: &Arc<str>) {
        if version < self.end {
            self.end = version;
            self.needed = Some(Needed { version, subscription: Arc::clone(subscription) });
        }
    }
}

/// Entries of parked events that are read at once.
const PARKED_PAGE: usize = limits::SUBSCRIPTIONS_PAGE_MAX as usize;

/// The position of the first event that a subscription has not read, or an earlier one if that takes too long to find.
/// If it has read all its events, the end of the store: it needs the events that are appended while a scavenge runs.
fn first_unread(
    reader: &StateReader,
    selector: &Arc<Selector>,
    start: Start,
) -> Result<u64, ReadError> {
    let mut source = Source::new(Arc::clone(selector), start);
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
            Err(error) => return Err(error),
        }
    }
    Ok(source.next_position())
}

/// The first event within these versions that the selector selects, or an earlier one if that takes too long to find.
fn first_selected(
    reader: &StateReader,
    selector: &Selector,
    stream_id: &str,
    versions: Range<u64>,
) -> Result<Option<u64>, ReadError> {
    let mut from = versions.start;
    for _ in 0..limits::SCAVENGE_NEEDS_PAGES_MAX {
        let last = versions.end - 1;
        let page = reader.read_stream(&StreamRead { from, last, ..StreamRead::of(stream_id) })?;
        let is_selected = |event: &&RecordedEvent| {
            // An event about which the selector cannot decide is parked, not skipped.
            !selector.rules_out(event.encoded()) && selector.selects(event).unwrap_or(true)
        };
        if let Some(event) = page.events.iter().find(is_selected) {
            return Ok(Some(event.version));
        }
        let Some(next) = page.next else { return Ok(None) };
        from = next;
    }
    Ok(Some(from))
}
