//! Separates the wrapped keys from the state of a backup, and adds them again in a restore. A restore takes them from
//! the newest key table, so an old backup cannot bring an erased key back.

use std::sync::Arc;

use bytes::Bytes;

use super::offers::Offers;
use super::{Key, KeyTable, KeyTableError, Keys};
use crate::engine::small_state::{CorruptState, SmallState};
use crate::storage::KeyEntries;

/// The state of a checkpoint without wrapped keys, and the keys that it had. A state with sealed keys has none.
pub fn split_keys(state: &[u8]) -> Result<(Bytes, KeyTable), CorruptState> {
    let mut state = SmallState::decode(state)?;
    let Keys { revision, master, are_sealed, .. } = state.keys.summary;
    let keys = state.keys.keys_in_memory();
    if are_sealed {
        state.keys.offers = Offers::default();
    } else {
        state.keys.clear();
        for key in &keys {
            state.keys.add(&Key { wrapped: None, ..key.clone() });
        }
    }
    Ok((state.encode(), KeyTable { revision, master, keys }))
}

/// Completes a state from [`split_keys`] whose keys are not sealed, by the same table or a later one. Keys that the
/// table has erased become erased.
pub fn with_keys(state: &[u8], table: &KeyTable) -> Result<Bytes, KeyTableError> {
    let mut state = SmallState::decode(state)?;
    let withheld = state.keys.keys_in_memory();
    state.keys.clear();
    for mut key in withheld {
        if !key.is_erased() {
            let newest = table.get(key.id).filter(|it| it.is_erased() || it.wrapped.is_some());
            let newest = newest.ok_or(KeyTableError::Missing(key.id))?;
            (key.wrapped, key.erased_us) = (newest.wrapped.clone(), newest.erased_us);
        }
        state.keys.add(&key);
    }
    state.keys.summary.master = table.master.or(state.keys.summary.master);
    Ok(state.encode())
}

impl Keys {
    /// Decodes the summary of the keys from the state of a checkpoint.
    pub fn of_state(state: &[u8]) -> Result<Self, CorruptState> {
        Ok(SmallState::decode(state)?.keys.summary)
    }
}

/// Builds the key runs for a state with sealed keys, from the pages of a key table.
#[derive(Debug)]
pub struct KeyRestore(SmallState);

impl KeyRestore {
    pub fn new(state: &[u8]) -> Result<Self, CorruptState> {
        let mut state = SmallState::decode(state)?;
        state.keys.clear();
        Ok(Self(state))
    }

    /// Adds the next keys, in the order of their numbers.
    pub fn add(&mut self, keys: &[Key]) {
        for key in keys {
            self.0.keys.add(key);
        }
    }

    /// The entries of a key run with the keys that were added since the last call.
    pub fn take_entries(&mut self) -> Arc<KeyEntries> {
        self.0.keys.take_entries().0
    }

    /// The state for these key runs. If the keys were rewrapped after the backup, it has their master key.
    pub fn finish(mut self) -> Bytes {
        let summary = &self.0.keys.summary;
        let mut masters = summary.masters().keys().copied();
        if let Some(later) =
            masters.find(|id| summary.master != Some(*id) && !summary.retired.contains(id))
        {
            self.0.keys.use_master(later);
        }
        self.0.encode()
    }
}
