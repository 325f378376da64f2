//! Holds the later events of a key behind its parked event. They are parked too, so they need no memory.

use std::sync::Arc;

use super::{Dispatch, Entry, Key};

/// The reason for parking an event of a held key. Journals have this text, so it must not change.
pub const KEY_IS_HELD: &str = "an earlier event of the key is parked";

impl<E: Clone> Dispatch<E> {
    /// Sets the held keys as in the replicated state. Adds the parked events that are not reported yet.
    pub fn set_held(&mut self, held: impl IntoIterator<Item = (Key, u64)>) {
        self.held = held.into_iter().collect();
        for parked in self.parked.iter().filter(|parked| parked.holds_key) {
            *self.held.entry(Arc::clone(&parked.key)).or_default() += 1;
        }
        self.continue_released_keys();
    }

    pub fn held_keys(&self) -> impl ExactSizeIterator<Item = &Key> {
        self.held.keys()
    }

    /// Whether a replay of the key is unfinished.
    pub fn is_replaying(&self, key: &Key) -> bool {
        let mut positions = self.lanes.get(key).into_iter().flat_map(|lane| &lane.queue);
        positions.any(|position| self.entries.get(position).is_some_and(|entry| entry.replayed))
    }

    /// Parks an event behind an earlier one of its key.
    pub fn hold(&mut self, position: u64, key: Key, event: E) {
        self.park_event(position, key, event, 0, KEY_IS_HELD.to_owned());
    }

    /// Lets the new events of a held key wait in its lane, because its parked events up to `last_position` are replayed.
    /// If they were parked, a key with frequent events would stay held for ever.
    pub fn resume(&mut self, key: Key, last_position: u64) {
        if self.parks_new_events(&key) && last_position < self.read_to {
            self.resuming.insert(key, self.read_to);
        }
    }

    /// Reverts [`Self::resume`], because an event of the key has failed.
    pub fn stop_resuming(&mut self, key: &Key) {
        if let Some(from) = self.resuming.remove(key) {
            self.hold_lane(key, from);
        }
    }

    /// Parks the unfinished events of a key from a position on.
    pub(super) fn hold_lane(&mut self, key: &Key, from: u64) {
        let positions = self.lanes.get(key).into_iter().flat_map(|lane| &lane.queue);
        let positions: Vec<u64> = positions.copied().filter(|at| *at >= from).collect();
        let Some(&first) = positions.first() else { return };
        self.revoke_from(key, first);
        for position in positions {
            if let Some(Entry { event, attempts, .. }) = self.finish(position) {
                self.replayed.remove(&position);
                self.park_event(position, Arc::clone(key), event, attempts, KEY_IS_HELD.to_owned());
            }
        }
    }

    pub(super) fn parks_new_events(&self, key: &Key) -> bool {
        self.settings.hold_key && self.held.contains_key(key) && !self.resuming.contains_key(key)
    }

    /// Lets the waiting events of the keys that are no longer held be delivered.
    pub(super) fn continue_released_keys(&mut self) {
        let is_released = |key: &&Key| !self.settings.hold_key || !self.held.contains_key(*key);
        let released: Vec<Key> = self.resuming.keys().filter(is_released).cloned().collect();
        for key in released {
            self.resuming.remove(&key);
            self.update_ready(&key);
        }
    }
}
