//! Chooses the parked events that are replayed next.
//!
//! A parked event has either *failed*, or is *held* behind an earlier event of its key. Only a request replays a failed
//! event. A held event is replayed as soon as no failed event of its key precedes it. The journal has the events in the
//! order in which they were parked, so a plan sorts them by position.
//!
//! A key gets no further replays while it has some: if one of those failed, the later ones would overtake it.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet, BinaryHeap};

use reckon_base::limits;
use reckon_engine::engine::{
    JournalEntry, Parked, ReadError, StateReader, SubscriptionState, UnparkedEntry,
};

use crate::definition::Definition;
use crate::dispatch::{KEY_IS_HELD, Key};
use crate::revealed_keys::RevealedKeys;
use crate::source::Source;

/// The parked events that a caller wants to replay.
#[derive(Debug, Clone)]
pub enum Requested {
    All,
    Positions(BTreeSet<u64>),
}

impl Requested {
    /// Only held events are replayed.
    pub const NONE: Self = Self::Positions(BTreeSet::new());

    pub fn contains(&self, position: u64) -> bool {
        match self {
            Self::All => true,
            Self::Positions(positions) => positions.contains(&position),
        }
    }
}

/// A requested event, and the failed event of its key that stays parked before it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Overtaking {
    pub position: u64,
    pub failed_position: u64,
}

/// The next replays of a subscription.
#[derive(Debug, Default)]
pub struct ReplayPlan {
    /// They must be replayed by one command, so that the events of a key reach the dispatch together.
    pub entries: Vec<UnparkedEntry>,
    /// The number of requested events that are parked.
    pub requested: u64,
    /// The part of these that is removed from its streams, as far as it is in `entries`.
    pub removed: u64,
    /// The part of these that has failed and stays parked, because too many events are replayed.
    pub deferred: u64,
    pub overtaking: Option<Overtaking>,
    /// The keys whose parked events are all in `entries`, each with its highest position.
    pub released: BTreeMap<Key, u64>,
    /// The keys that wait for a request, each with the position of its first failed event.
    pub blocked: BTreeMap<Key, u64>,
}

/// Whether a parked event only waits for an earlier event of its key.
pub fn is_held(parked: &Parked) -> bool {
    parked.holds_key && parked.reason == KEY_IS_HELD
}

/// Plans the next replays. Reads the journal entries of all parked events twice; the memory does not depend on their
/// number. The caller must prevent other replays and discards until the plan is applied.
pub fn plan(
    reader: &StateReader,
    definition: &Definition,
    state: &SubscriptionState,
    requested: &Requested,
) -> Result<ReplayPlan, ReadError> {
    let mut planner = Planner {
        reader,
        definition,
        state,
        requested,
        keys: BTreeMap::new(),
        revealed: RevealedKeys::of(reader, &definition.message.name, state)?,
        plan: ReplayPlan::default(),
    };
    planner.survey_keys()?;
    let replayed_bytes = planner.survey_replays()?;
    let candidates = planner.find_candidates()?;
    planner.choose(candidates, replayed_bytes)?;
    Ok(planner.finish())
}

struct Planner<'a> {
    reader: &'a StateReader,
    definition: &'a Definition,
    state: &'a SubscriptionState,
    requested: &'a Requested,
    keys: BTreeMap<Key, HeldKey>,
    /// Revealed once: an erasure during the plan must not give one stored key two meanings.
    revealed: RevealedKeys,
    plan: ReplayPlan,
}

/// The parked events of a held key.
#[derive(Debug)]
struct HeldKey {
    first_position: u64,
    last_position: u64,
    /// The first failed event that is not requested.
    failed_position: Option<u64>,
    is_replaying: bool,
    /// The number of events that may be replayed, and the number of those in the plan.
    candidates: u64,
    chosen: u64,
}

/// An event that may be replayed. The first events of all keys sort first, so that a long key delays no other.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Candidate {
    is_follower: bool,
    position: u64,
    journal_version: u64,
    is_held: bool,
    /// The key that it holds, and its stored form.
    held_key: Option<(Key, String)>,
}

impl Planner<'_> {
    fn free_slots(&self) -> usize {
        limits::SUBSCRIPTION_REPLAYS_MAX.saturating_sub(self.state.replaying.len())
    }

    fn for_each_entry(
        &mut self,
        mut visit: impl FnMut(&mut Self, JournalEntry, Key),
    ) -> Result<(), ReadError> {
        let name = &self.definition.message.name;
        let mut from = self.state.parked.first_from(0);
        while let Some(version) = from {
            let entries_max = limits::READ_PAGE_EVENTS_MAX;
            let page =
                self.reader.parked_entries(name, &self.state.parked, version, entries_max)?;
            from = page.last().and_then(|last| self.state.parked.first_from(last.version + 1));
            for entry in page {
                let key = self.revealed.get(&entry.parked.key);
                visit(self, entry, key);
            }
        }
        Ok(())
    }

    fn survey_keys(&mut self) -> Result<(), ReadError> {
        if self.state.held.is_empty() {
            return Ok(());
        }
        self.for_each_entry(|planner, JournalEntry { parked, .. }, name| {
            if !parked.holds_key {
                return;
            }
            let position = parked.position;
            let key = planner.keys.entry(name).or_insert(HeldKey {
                first_position: position,
                last_position: position,
                failed_position: None,
                is_replaying: false,
                candidates: 0,
                chosen: 0,
            });
            key.first_position = key.first_position.min(position);
            key.last_position = key.last_position.max(position);
            if !is_held(&parked) && !planner.requested.contains(position) {
                key.failed_position = Some(key.failed_position.unwrap_or(position).min(position));
            }
        })
    }

    /// Marks the keys that have replays. Returns the size of all replayed events, in bytes.
    fn survey_replays(&mut self) -> Result<usize, ReadError> {
        if self.keys.is_empty() {
            return Ok(0);
        }
        let mut bytes = 0;
        for &position in &*self.state.replaying {
            let Some(offered) = self.definition.offer_at(position, self.reader)? else { continue };
            bytes += offered.weight;
            if let Some(key) = self.keys.get_mut(&offered.key) {
                key.is_replaying = true;
            }
        }
        Ok(bytes)
    }

    /// The first candidates in their order, as many as may be replayed.
    fn find_candidates(&mut self) -> Result<Vec<Candidate>, ReadError> {
        let free_slots = self.free_slots();
        let mut first = BinaryHeap::new();
        self.for_each_entry(|planner, entry, key| {
            first.extend(planner.consider(entry, key));
            if first.len() > free_slots {
                first.pop();
            }
        })?;
        Ok(first.into_sorted_vec())
    }

    fn consider(&mut self, entry: JournalEntry, name: Key) -> Option<Candidate> {
        let JournalEntry { version, parked, .. } = entry;
        let position = parked.position;
        let is_held = is_held(&parked);
        let is_requested = self.requested.contains(position);
        if !is_held && !is_requested {
            return None;
        }
        self.plan.requested += u64::from(is_requested);
        self.plan.deferred += u64::from(!is_held);
        let mut is_follower = false;
        if let Some(key) = self.keys.get_mut(&name).filter(|_| parked.holds_key) {
            if let Some(failed_position) = key.failed_position
                && failed_position <= position
                && self.definition.message.hold_key()
            {
                if is_requested {
                    self.plan.overtaking.get_or_insert(Overtaking { position, failed_position });
                }
                return None;
            }
            key.candidates += 1;
            if key.is_replaying {
                return None;
            }
            is_follower = position > key.first_position;
        }
        let held_key = parked.holds_key.then_some((name, parked.key));
        Some(Candidate { is_follower, position, journal_version: version, is_held, held_key })
    }

    /// Held events get only half of the free slots and bytes, so that room stays for other keys.
    fn choose(
        &mut self,
        candidates: Vec<Candidate>,
        replayed_bytes: usize,
    ) -> Result<(), ReadError> {
        let followers_until = self.free_slots().div_ceil(2);
        let bytes_max = limits::SUBSCRIPTION_REPLAYS_BYTES.saturating_sub(replayed_bytes) / 2;
        let stored = self.reader.without_decryption();
        let mut bytes = 0;
        for Candidate { is_follower, position, journal_version, is_held, held_key } in candidates {
            if is_follower && self.plan.entries.len() >= followers_until {
                break;
            }
            if (is_follower || is_held) && bytes >= bytes_max {
                continue;
            }
            match Source::event_at(&stored, position)? {
                Some(event) => bytes += event.bytes(),
                None => self.plan.removed += u64::from(self.requested.contains(position)),
            }
            if let Some(key) = held_key.as_ref().and_then(|(key, _)| self.keys.get_mut(key)) {
                key.chosen += 1;
            }
            self.plan.deferred -= u64::from(!is_held);
            let held_key = held_key.map(|(_, stored)| stored);
            self.plan.entries.push(UnparkedEntry { journal_version, position, held_key });
        }
        Ok(())
    }

    fn finish(mut self) -> ReplayPlan {
        for (name, key) in self.keys {
            match key.failed_position {
                Some(position) if key.candidates == 0 => {
                    self.plan.blocked.insert(name, position);
                }
                None if key.chosen == key.candidates => {
                    self.plan.released.insert(name, key.last_position);
                }
                _ => {}
            }
        }
        self.plan
    }
}
