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
mod journal;
mod state;
mod version_set;

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::ops::Bound;
use std::sync::Arc;

pub use command::{
    Advance, Dropped, Parked, SubscriptionCommand, SubscriptionTarget, Unpark, UnparkedEntry,
};
pub(super) use journal::SUBSCRIPTION_NOTICE_TYPES;
pub use journal::{JournalEntry, SUBSCRIPTIONS_STREAM, SubscriptionNotice, journal_stream};
pub use state::{HeldKeys, Pending, Progress, SubscriptionState};
pub use version_set::VersionSet;

/// All subscriptions of the store, by name. Cheap to clone: clones share names and states until they change.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Subscriptions {
    by_name: BTreeMap<Arc<str>, Arc<SubscriptionState>>,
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

    /// The subscriptions whose names are after this one.
    pub fn after(&self, name: &str) -> impl Iterator<Item = (&str, &Arc<SubscriptionState>)> {
        let range = (Bound::Excluded(name), Bound::Unbounded);
        self.by_name.range::<str, _>(range).map(|(name, state)| (&**name, state))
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

    fn insert(&mut self, name: String, state: SubscriptionState) {
        match self.by_name.entry(name.into()) {
            Entry::Vacant(entry) => {
                entry.insert(Arc::new(state));
            }
            Entry::Occupied(mut entry) => *entry.get_mut() = Arc::new(state),
        }
    }
}
