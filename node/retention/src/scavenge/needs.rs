//! Finds the events that subscriptions have still to deliver: those after their progress, and those that are pending,
//! parked or being replayed. A link counts as a subscription with the name of its stream.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use parking_lot::Mutex;
use reckon_base::limits;
use reckon_delivery::definition::DefinitionError;
use reckon_delivery::source::{Source, Start};
use reckon_engine::engine::links::link_stream;
use reckon_engine::engine::{
    ReadError, RecordedEvent, Select as _, SelectError, StateReader, StreamRead, SubscriptionState,
};
use reckon_engine::filter::selector::Selector;

use super::holders::{Holder, Holders};

/// Why the needs of subscriptions are unknown.
#[derive(Debug, thiserror::Error)]
pub enum NeedsError {
    #[error("subscription {name:?}: {error}")]
    Definition { name: String, error: DefinitionError },
    #[error(transparent)]
    Read(#[from] ReadError),
}

/// The events that subscriptions need. They are read when a stream is first asked for. Later the subscriptions need
/// fewer, unless one is created, changed, reset or replayed.
#[derive(Debug)]
pub struct Needs {
    holders: Arc<Holders>,
    known: Mutex<KnownNeeds>,
}

#[derive(Debug, Default)]
struct KnownNeeds {
    /// By the number of the group.
    groups: BTreeMap<usize, Arc<GroupNeeds>>,
    /// Number of single events in all groups.
    events: usize,
}

/// The events that the subscriptions of one group needed at one moment.
#[derive(Debug, Default)]
struct GroupNeeds {
    /// The most single events that this group remembers.
    events_max: usize,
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
    /// Compiles the definitions of all subscriptions: do not call it on a thread that drives requests.
    pub fn read(reader: &StateReader) -> Result<Self, NeedsError> {
        Ok(Self { holders: Arc::new(Holders::read(reader)?), known: Mutex::default() })
    }

    /// The needs of the same subscriptions, by their current progress.
    #[must_use]
    pub fn renewed(&self) -> Self {
        Self { holders: Arc::clone(&self.holders), known: Mutex::default() }
    }

    /// The counter of the subscriptions' changes when the definitions were read.
    pub fn changes(&self) -> u64 {
        self.holders.changes
    }

    /// The first event of a stream within these versions that a subscription needs. May read files.
    pub fn first_in(
        &self,
        reader: &StateReader,
        stream_id: &str,
        versions: Range<u64>,
    ) -> Result<Option<Needed>, ReadError> {
        let mut first = First { end: versions.end, needed: None };
        for (number, holders) in self.holders.groups_of(stream_id) {
            self.of_group(reader, number, holders)?
                .find(reader, stream_id, &versions, &mut first)?;
        }
        Ok(first.needed)
    }

    fn of_group(
        &self,
        reader: &StateReader,
        number: usize,
        holders: &[Holder],
    ) -> Result<Arc<GroupNeeds>, ReadError> {
        let mut known = self.known.lock();
        if let Some(group) = known.groups.get(&number) {
            return Ok(Arc::clone(group));
        }
        let events_max = limits::SCAVENGE_NEEDED_EVENTS_MAX - known.events;
        let group = Arc::new(GroupNeeds::read(reader, holders, events_max)?);
        known.events += group.events.len();
        known.groups.insert(number, Arc::clone(&group));
        Ok(group)
    }
}

impl GroupNeeds {
    fn read(
        reader: &StateReader,
        holders: &[Holder],
        events_max: usize,
    ) -> Result<Self, ReadError> {
        let mut needs = Self { events_max, ..Self::default() };
        // A holder that was deleted meanwhile needs nothing.
        for holder in holders {
            match holder {
                Holder::Subscription { name, selector, start } => {
                    if let Some(state) = reader.subscription(name) {
                        needs.add(reader, name, selector, *start, &state)?;
                    }
                }
                Holder::Link { name, selector } => {
                    needs.add_link(reader, name, selector.as_ref())?;
                }
            }
        }
        needs.unread.sort_by_key(|unread| unread.from);
        Ok(needs)
    }

    fn find(
        &self,
        reader: &StateReader,
        stream_id: &str,
        versions: &Range<u64>,
        first: &mut First,
    ) -> Result<(), ReadError> {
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
        Ok(())
    }

    fn add(
        &mut self,
        reader: &StateReader,
        name: &Arc<str>,
        selector: &Arc<Selector>,
        start: Start,
        state: &SubscriptionState,
    ) -> Result<(), ReadError> {
        let start = state.progress.as_ref().map_or(start, |it| Start::Position(it.next_position));
        let from = first_unread(reader, selector, start)?;
        let selector = Arc::clone(selector);
        self.unread.push(Unread { subscription: Arc::clone(name), selector, from });
        let pending = state.progress.iter().flat_map(|progress| &progress.pending);
        let pending = pending.map(|pending| pending.position);
        for position in pending.chain(state.replaying.iter().copied()) {
            // An event that was removed meanwhile is not delivered.
            if let Some(event) = Source::event_at(&reader.without_decryption(), position)? {
                self.add_event(event.stream_id(), event.version, position, name);
            }
        }
        let mut from = state.parked.first_from(0);
        while let Some(at) = from {
            let parked = reader.parked_entries(name, &state.parked, at, PARKED_PAGE)?;
            from = parked.last().and_then(|last| state.parked.first_from(last.version + 1));
            for entry in parked {
                let parked = entry.parked;
                self.add_event(&parked.stream_id, parked.version, parked.position, name);
            }
        }
        Ok(())
    }

    fn add_link(
        &mut self,
        reader: &StateReader,
        name: &str,
        selector: Option<&Arc<Selector>>,
    ) -> Result<(), ReadError> {
        let Some(position) = reader.link(name).and_then(|link| link.next_position) else {
            return Ok(());
        };
        let subscription: Arc<str> = link_stream(name).into();
        if let Some(selector) = selector.cloned() {
            let from = first_unread(reader, &selector, Start::Position(position))?;
            self.unread.push(Unread { subscription, selector, from });
        } else {
            self.add_rest(position, &subscription);
        }
        Ok(())
    }

    fn add_event(&mut self, stream_id: &str, version: u64, position: u64, by: &Arc<str>) {
        if self.events.len() < self.events_max {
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

/// The first event within these versions that the selector selects, or an earlier one if that takes too long to find
/// or needs a missing key.
fn first_selected(
    reader: &StateReader,
    selector: &Selector,
    stream_id: &str,
    versions: Range<u64>,
) -> Result<Option<u64>, ReadError> {
    let (reader, mut from) = (reader_for(reader, selector), versions.start);
    for _ in 0..limits::SCAVENGE_NEEDS_PAGES_MAX {
        let last = versions.end - 1;
        let page = match reader.read_stream(&StreamRead { from, last, ..StreamRead::of(stream_id) })
        {
            Err(ReadError::KeyUnavailable(_)) => break,
            page => page?,
        };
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
