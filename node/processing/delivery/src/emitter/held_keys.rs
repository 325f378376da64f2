//! The keys that the replicated state holds behind parked events. Those from encrypted data are stored encrypted.

use std::collections::HashMap;
use std::sync::Arc;

use reckon_engine::engine::{ReadError, StateReader, SubscriptionState};

use super::{Emitter, EmitterError};
use crate::dispatch::Key;
use crate::protected::{Protector, is_protected};

/// The held keys of the last state that an emitter has seen.
#[derive(Debug, Clone, Default)]
pub(super) struct HeldKeys {
    /// By their stored forms. A key has one form for each data key of its parked events.
    revealed: HashMap<Key, Key>,
    /// The erasures that `revealed` includes.
    erasure_revision: u64,
}

impl HeldKeys {
    /// May read files.
    pub fn update(
        &mut self,
        reader: &StateReader,
        subscription: &str,
        state: &SubscriptionState,
    ) -> Result<(), ReadError> {
        let erasure_revision = reader.keys().erasure_revision();
        let is_current = erasure_revision == self.erasure_revision;
        self.revealed.retain(|stored, _| is_current && state.held.contains_key(stored));
        self.erasure_revision = erasure_revision;
        let protector = Protector { reader, subscription };
        for stored in state.held.keys().filter(|it| is_protected(it)) {
            if !self.revealed.contains_key(stored) {
                self.revealed.insert(Arc::clone(stored), protector.reveal_key(stored)?);
            }
        }
        Ok(())
    }

    /// The keys of the state, each with its number of parked events.
    pub fn of<'a>(&'a self, state: &'a SubscriptionState) -> impl Iterator<Item = (Key, u64)> {
        let reveal = |stored: &Key| Arc::clone(self.revealed.get(stored).unwrap_or(stored));
        state.held.iter().map(move |(stored, &events)| (reveal(stored), events))
    }
}

impl Emitter {
    /// Passes the held keys of a state to the dispatch.
    pub(super) async fn load_held_keys(
        &mut self,
        state: &Arc<SubscriptionState>,
    ) -> Result<(), EmitterError> {
        let mut held = std::mem::take(&mut self.held);
        if state.held.keys().any(|it| is_protected(it)) {
            let reader = self.context.reader.clone();
            let name = self.target.name.clone();
            let state = Arc::clone(state);
            let revealing = move || held.update(&reader, &name, &state).map(|()| held);
            self.held = self.context.offload.run(revealing).await?;
        }
        self.stored_held_keys = state.held.len();
        self.reporting.set_held(&mut self.dispatch, self.held.of(state));
        Ok(())
    }
}
