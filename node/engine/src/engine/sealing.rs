//! Sealing freezes the overlay at a position that the log determines. The frozen overlay is written to files outside
//! of the engine, and dropped once these files are part of the store.
//!
//! The overlay is the part of the state that is still in memory. The small state is the part of the state that is
//! not events, such as subscriptions.

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;

use super::Engine;
use super::layers::FrozenKeys;
use super::overlay::{IndexEntry, Overlay};
use super::small_state::SmallState;
use crate::event::StoredRecord;
use crate::storage::{KeyEntries, LogPosition, SealInput};

/// A frozen overlay that must be written to files, and the small state at that moment. Cheap to clone.
#[derive(Debug, Clone)]
pub struct Sealing {
    /// The number of the seal, from 1.
    pub seal: u64,
    /// The records and the indexes over them.
    pub overlay: Arc<Overlay>,
    /// The entries of the key run.
    pub keys: Arc<KeyEntries>,
    /// Shares unchanged parts with the current state. It is encoded when the seal is written, so that apply does not
    /// wait.
    state: Arc<SmallState>,
    /// The log entry that froze the overlay. The seal contains everything up to this entry.
    pub applied: LogPosition,
    /// The positions of the overlay's records.
    pub positions: Range<u64>,
}

impl Sealing {
    /// The input for writing this seal. May take long. `membership`: encoded by the Raft module.
    pub fn input(
        &self,
        membership: Bytes,
    ) -> SealInput<
        impl FnOnce() -> Bytes,
        impl Iterator<Item = StoredRecord>,
        impl Iterator<Item = IndexEntry>,
    > {
        SealInput {
            seal: self.seal,
            positions: self.positions.clone(),
            applied: self.applied,
            membership,
            state: self.encode_state(),
            local_state: Engine::removals_mark,
            records: self.records(),
            index: self.index(),
            keys: Arc::clone(&self.keys),
            hash: self.state.level.seal_hash(),
        }
    }

    /// Encodes the small state for the checkpoint. The bytes are the same on every node. May take long.
    pub fn encode_state(&self) -> Bytes {
        self.state.encode()
    }

    /// The records, in the order of positions.
    pub fn records(&self) -> impl Iterator<Item = StoredRecord> + '_ {
        self.overlay.records().iter().cloned()
    }

    /// The keys and values of the run over the records, strictly ascending by key.
    pub fn index(&self) -> impl Iterator<Item = IndexEntry> + '_ {
        self.overlay.index(self.state.level)
    }
}

impl Engine {
    /// Removes and returns the oldest frozen overlay that is still to be written.
    pub fn take_sealing(&mut self) -> Option<Sealing> {
        self.sealings.pop_front()
    }

    /// The number of the last seal, written or not.
    pub const fn seals(&self) -> u64 {
        self.state.seals
    }

    /// Freezes the overlay, unless no command was applied since the last seal.
    pub(super) fn seal(&mut self, applied: LogPosition) {
        if !self.changed {
            return;
        }
        self.changed = false;
        self.state.seals += 1;
        let next = self.active.empty_with_same_capacity(self.state.next_position);
        let overlay = Arc::new(std::mem::replace(&mut self.active, next));
        let (seal, (keys, bytes)) = (self.state.seals, self.state.keys.freeze(self.state.seals));
        if !keys.is_empty() {
            self.layers.freeze_keys(FrozenKeys { seal, entries: Arc::clone(&keys), bytes });
        }
        self.sealings.push_back(Sealing {
            seal,
            keys,
            positions: overlay.start()..overlay.end(),
            overlay: Arc::clone(&overlay),
            state: Arc::new(self.state.clone()),
            applied,
        });
        // An overlay without records contains nothing to read.
        if overlay.end() > overlay.start() {
            self.layers.freeze(overlay);
        }
    }
}
