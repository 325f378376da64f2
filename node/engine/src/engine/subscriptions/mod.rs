//! Subscriptions in the replicated state: their definitions, their progress, and their parked events. All of it is in
//! the log, so every member has it.
//!
//! The engine does not interpret definitions; it stores their bytes. It decides what all members must decide in the
//! same order: which definition is in force, and whether a leader's delivery report is for the current subscription,
//! not for one that was deleted or reset meanwhile.
//!
//! Definitions and progress are part of the small state, which is everything that belongs to no stream. Changes of
//! subscriptions are written as events to the system stream `$subscriptions`. Parked and dropped events are written
//! to the subscription's journal, a stream without a limit on entries.

mod apply;
mod codec;
mod command;
mod erasures;
mod journal;
mod state;
mod version_set;

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::ops::Bound;
use std::sync::Arc;

use uuid::Uuid;

pub(super) use codec::KIND_CONFIRM_ERASURES;
pub use command::{
    Advance, Dropped, Parked, SubscriptionCommand, SubscriptionTarget, Unpark, UnparkedEntry,
};
pub use erasures::{AppliedErasures, ReaderErasures};
pub use journal::{JournalEntry, SUBSCRIPTIONS_STREAM, SubscriptionNotice, journal_stream};
pub(super) use journal::{SUBSCRIPTION_NOTICE_TYPES, is_journal};
pub use state::{HeldKeys, Pending, Progress, SubscriptionState};
pub use version_set::VersionSet;

/// The UUIDv5 namespace for the keys of subscriptions.
const SUBSCRIPTION_KEYS: Uuid = Uuid::from_u128(0x6f1d_80a2_3c57_4c0b_a1a6_7be8_0e55_1f90);

/// The key of the subscription with this name.
pub fn subscription_key(name: &str) -> Uuid {
    Uuid::new_v5(&SUBSCRIPTION_KEYS, name.as_bytes())
}

/// All subscriptions of the store, by name. A clone copies one entry for each, and shares its name and state.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Subscriptions {
    by_name: BTreeMap<Arc<str>, Arc<SubscriptionState>>,
    /// The names by their keys. Derived from `by_name`, and not stored.
    by_key: Arc<BTreeMap<Uuid, Arc<str>>>,
    /// Incremented by every change of a definition, every reset and every replay, so that the leader notices them.
    /// Progress does not change it, because the leader itself reports progress. New retention rules count too.
    changes: u64,
}

impl Subscriptions {
    pub fn len(&self) -> usize {
        self.by_name.len()
    }

    pub fn is_empty(&self) -> bool {
        self.by_name.is_empty()
    }

    /// A counter that increments with every change that the leader must consider for its deliveries.
    pub const fn changes(&self) -> u64 {
        self.changes
    }

    /// Makes apply refuse the scavenges whose cuts were chosen before now.
    pub(super) const fn invalidate_scavenges(&mut self) {
        self.changes += 1;
    }

    pub fn get(&self, name: &str) -> Option<&Arc<SubscriptionState>> {
        self.by_name.get(name)
    }

    /// All subscriptions, in the byte order of their names.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &Arc<SubscriptionState>)> {
        self.by_name.iter().map(|(name, state)| (&**name, state))
    }

    /// The name of the subscription with this key.
    pub fn name_of(&self, key: Uuid) -> Option<&str> {
        self.by_key.get(&key).map(|name| &**name)
    }

    /// The subscriptions whose names begin with a prefix and are after a name.
    pub fn after<'a>(
        &'a self,
        prefix: &'a str,
        name: &str,
    ) -> impl Iterator<Item = (&'a str, &'a Arc<SubscriptionState>)> {
        let start = if name < prefix { Bound::Included(prefix) } else { Bound::Excluded(name) };
        let later = self.by_name.range::<str, _>((start, Bound::Unbounded));
        later.map(|(name, state)| (&**name, state)).take_while(move |it| it.0.starts_with(prefix))
    }

    fn get_mut(&mut self, name: &str) -> Option<&mut SubscriptionState> {
        self.by_name.get_mut(name).map(Arc::make_mut)
    }

    /// Removes the terms of delivery reports, so that reports of any term are accepted.
    pub(super) fn clear_terms(&mut self) {
        for state in self.by_name.values_mut().filter(|state| state.term > 0) {
            Arc::make_mut(state).term = 0;
        }
    }

    fn remove(&mut self, name: &str) {
        self.by_name.remove(name);
        Arc::make_mut(&mut self.by_key).remove(&subscription_key(name));
    }

    fn insert(&mut self, name: String, state: SubscriptionState) {
        match self.by_name.entry(name.into()) {
            Entry::Vacant(entry) => {
                let name = Arc::clone(entry.key());
                Arc::make_mut(&mut self.by_key).insert(subscription_key(&name), name);
                entry.insert(Arc::new(state));
            }
            Entry::Occupied(mut entry) => *entry.get_mut() = Arc::new(state),
        }
    }
}
