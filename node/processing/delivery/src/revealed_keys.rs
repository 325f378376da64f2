//! The keys that the replicated state holds behind parked events. Those from encrypted data are stored encrypted.

use std::collections::HashMap;
use std::sync::Arc;

use reckon_base::limits;
use reckon_engine::engine::{ReadError, StateReader, SubscriptionState};

use crate::dispatch::Key;
use crate::protected::{Protector, is_protected};

/// The held keys of one state of a subscription.
#[derive(Debug, Clone, Default)]
pub struct RevealedKeys {
    /// By their stored forms. A key has one form for each data key of its parked events.
    revealed: HashMap<Key, Key>,
    /// The number of stored forms, including the plain ones.
    stored: usize,
    /// The erasures that `revealed` includes.
    erasure_revision: u64,
}

impl RevealedKeys {
    /// May read files.
    pub fn of(
        reader: &StateReader,
        subscription: &str,
        state: &SubscriptionState,
    ) -> Result<Self, ReadError> {
        Self::default().updated(reader, subscription, state)
    }

    /// The keys of a later state. May read files if that has protected keys.
    pub fn updated(
        mut self,
        reader: &StateReader,
        subscription: &str,
        state: &SubscriptionState,
    ) -> Result<Self, ReadError> {
        self.stored = state.held.len();
        self.revealed.retain(|stored, _| state.held.contains_key(stored));
        if !has_protected_keys(state) {
            return Ok(self);
        }
        let erasure_revision = reader.keys().erasure_revision();
        if erasure_revision != self.erasure_revision {
            self.revealed.clear();
            self.erasure_revision = erasure_revision;
        }
        let protector = Protector { reader, subscription };
        for stored in state.held.keys().filter(|it| is_protected(it)) {
            if !self.revealed.contains_key(stored) {
                self.revealed.insert(Arc::clone(stored), protector.reveal_key(stored)?);
            }
        }
        Ok(self)
    }

    /// The key of a stored form. One that the state does not hold stays as it is.
    pub fn get(&self, stored: &str) -> Key {
        self.revealed.get(stored).map_or_else(|| stored.into(), Arc::clone)
    }

    /// The keys of the state, each with its number of parked events.
    pub fn counts<'a>(&'a self, state: &'a SubscriptionState) -> impl Iterator<Item = (Key, u64)> {
        let reveal = |stored: &Key| Arc::clone(self.revealed.get(stored).unwrap_or(stored));
        state.held.iter().map(move |(stored, &events)| (reveal(stored), events))
    }

    /// Whether the stored forms, or the keys that a dispatch holds, have reached the limit.
    pub fn is_at_limit(&self, held_in_dispatch: usize) -> bool {
        self.stored.max(held_in_dispatch) >= limits::SUBSCRIPTION_HELD_KEYS_MAX
    }
}

pub fn has_protected_keys(state: &SubscriptionState) -> bool {
    state.held.keys().any(|it| is_protected(it))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use reckon_engine::encryption::KeyId;

    use super::*;
    use crate::health::tests::subscription;
    use crate::source::tests::store;

    #[test]
    fn each_stored_form_counts_towards_the_limit() {
        let maximum = limits::SUBSCRIPTION_HELD_KEYS_MAX;
        let reader = store(&[]);
        let mut keys = RevealedKeys::default();
        for (forms, is_at_limit) in [(maximum, true), (maximum - 1, false)] {
            // All forms of an erased data key stand for one key.
            let form = |number| format!("$protected:{}:{number}", KeyId::ERASED);
            let held = Arc::new((0..forms).map(|number| (form(number).into(), 1)).collect());
            let state = SubscriptionState { held, ..subscription("true") };
            keys = keys.updated(&reader, "mail", &state).unwrap();
            let distinct: BTreeSet<Key> = keys.counts(&state).map(|(key, _)| key).collect();
            assert_eq!(distinct.len(), 1);
            assert_eq!(keys.is_at_limit(distinct.len()), is_at_limit);
            assert!(keys.is_at_limit(maximum));
        }
    }
}
