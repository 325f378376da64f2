//! Finds the events that subscriptions have still to deliver: those after their progress, and those that are pending,
//! parked or being replayed. A link counts as a subscription with the name of its stream.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::{ControlFlow, Range};
use std::sync::Arc;

use parking_lot::Mutex;
use reckon_base::limits;
use reckon_delivery::definition::DefinitionError;
use reckon_delivery::source::{Source, Start};
use reckon_engine::engine::links::link_stream;
use reckon_engine::engine::{PageWork, ReadError, StateReader, SubscriptionState};
use reckon_engine::filter::selector::Selector;
use reckon_raft::Member;

use super::holders::{Holder, Holders};
use super::unread::Unread;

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
    pub(super) holders: Arc<Holders>,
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
    /// Single events, by stream, version and subscription.
    events: BTreeSet<(Arc<str>, u64, Arc<str>)>,
    /// For these holders, every event from a position on counts as needed: there are too many single events, or the
    /// source of a link is unknown.
    rest: BTreeMap<Arc<str>, u64>,
}

/// An event that a subscription needs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Needed {
    pub version: u64,
    pub subscription: Arc<str>,
}

/// The events of one stream that a subscription needs.
#[derive(Debug)]
pub(super) struct NeededEvents {
    pub count: u64,
    /// From the first to the last of them.
    pub versions: Range<u64>,
}

impl Needs {
    /// Compiles the definitions of all subscriptions: do not call it on a thread that drives requests.
    pub fn read(reader: &StateReader) -> Result<Self, NeedsError> {
        Ok(Self { holders: Arc::new(Holders::read(reader)?), known: Mutex::default() })
    }

    /// The `known` needs, which are read again if a subscription has changed.
    pub(super) async fn current(
        known: &mut Option<Arc<Self>>,
        member: &Member,
    ) -> Result<Arc<Self>, NeedsError> {
        let reader = member.reader();
        if let Some(needs) =
            known.as_ref().filter(|it| it.changes() == reader.subscription_changes())
        {
            return Ok(Arc::clone(needs));
        }
        let read = member.offload().run(move || Self::read(&reader)).await?;
        Ok(Arc::clone(known.insert(Arc::new(read))))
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
        work: &mut PageWork,
    ) -> Result<Option<Needed>, ReadError> {
        let mut first = First { end: versions.end, needed: None };
        for (number, holders) in self.holders.groups_of(stream_id) {
            self.of_group(reader, number, holders)?
                .find(reader, stream_id, &versions, work, &mut first)?;
        }
        Ok(first.needed)
    }

    /// How many events of a stream within these versions each subscription needs. May read files.
    pub(super) fn count_in(
        &self,
        reader: &StateReader,
        stream_id: &str,
        versions: Range<u64>,
        work: &mut PageWork,
    ) -> Result<BTreeMap<Arc<str>, NeededEvents>, ReadError> {
        let mut counts = BTreeMap::new();
        let mut add = |subscription: &Arc<str>, needed: Range<u64>| {
            let first = NeededEvents { count: 0, versions: needed.clone() };
            let sum = counts.entry(Arc::clone(subscription)).or_insert(first);
            sum.versions = sum.versions.start.min(needed.start)..sum.versions.end.max(needed.end);
            sum.count =
                (sum.count + needed.end - needed.start).min(sum.versions.end - sum.versions.start);
        };
        for (number, holders) in self.holders.groups_of(stream_id).filter(|_| !versions.is_empty())
        {
            let group = self.of_group(reader, number, holders)?;
            for (version, subscription) in group.single_events(stream_id, &versions) {
                add(subscription, version..version + 1);
            }
            for unread in &group.unread {
                unread.visit_needed(reader, stream_id, &versions, work, &mut |needed| {
                    add(&unread.subscription, needed);
                    ControlFlow::Continue(())
                })?;
            }
            for (subscription, position) in &group.rest {
                let from = reader.first_version_from(stream_id, *position)?.max(versions.start);
                if from < versions.end {
                    add(subscription, from..versions.end);
                }
            }
        }
        Ok(counts)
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

    fn single_events(
        &self,
        stream_id: &str,
        versions: &Range<u64>,
    ) -> impl Iterator<Item = (u64, &Arc<str>)> {
        let key = |version| (Arc::from(stream_id), version, Arc::default());
        self.events
            .range(key(versions.start)..key(versions.end))
            .map(|(_, version, by)| (*version, by))
    }

    fn find(
        &self,
        reader: &StateReader,
        stream_id: &str,
        versions: &Range<u64>,
        work: &mut PageWork,
        first: &mut First,
    ) -> Result<(), ReadError> {
        if let Some((version, subscription)) = self.single_events(stream_id, versions).next() {
            first.add(version, subscription);
        }
        let version_from = |position: u64| {
            reader.first_version_from(stream_id, position).map(|from| from.max(versions.start))
        };
        for (subscription, position) in &self.rest {
            first.add(version_from(*position)?, subscription);
        }
        for unread in
            self.unread.iter().filter(|it| it.selector.selects_stream(stream_id) != Some(false))
        {
            if version_from(unread.from)? >= first.end {
                // The other subscriptions have read even more.
                break;
            }
            unread.visit_needed(
                reader,
                stream_id,
                &(versions.start..first.end),
                work,
                &mut |needed| {
                    first.add(needed.start, &unread.subscription);
                    ControlFlow::Break(())
                },
            )?;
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
        let selector = Arc::clone(selector);
        self.unread.push(Unread::new(reader, Arc::clone(name), selector, state.claim(), start)?);
        let pending = state.progress.iter().flat_map(|progress| &progress.pending);
        let pending = pending.map(|pending| pending.position);
        for position in pending.chain(state.replaying.iter().copied()) {
            // An event that was released meanwhile is not delivered.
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
        let Some((position, claim)) =
            reader.link(name).and_then(|link| Some((link.next_position?, link.claim)))
        else {
            return Ok(());
        };
        let subscription: Arc<str> = link_stream(name).into();
        if let Some(selector) = selector.cloned() {
            let start = Start::Position(position);
            self.unread.push(Unread::new(reader, subscription, selector, claim, start)?);
        } else {
            self.add_rest(position, &subscription);
        }
        Ok(())
    }

    fn add_event(&mut self, stream_id: &str, version: u64, position: u64, by: &Arc<str>) {
        if self.events.len() < self.events_max {
            self.events.insert((stream_id.into(), version, Arc::clone(by)));
        } else {
            self.add_rest(position, by);
        }
    }

    fn add_rest(&mut self, position: u64, by: &Arc<str>) {
        let from = self.rest.entry(Arc::clone(by)).or_insert(position);
        *from = position.min(*from);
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
