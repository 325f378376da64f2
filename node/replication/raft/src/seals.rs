//! The last seals of this member with the digests of its contents, for comparison with replicas that are a few seals
//! ahead or behind. Pure.
//!
//! A seal writes the overlay, the part of the state in memory, to immutable files.

use std::collections::VecDeque;
use std::sync::Arc;

use parking_lot::Mutex;
use reckon_base::limits;
use reckon_engine::storage::{Checkpoint, Store};

/// One seal: the contents up to a position.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Seal {
    /// The number of the seal.
    pub seal: u64,
    /// Every position below it is sealed.
    pub position: u64,
    /// The digest of everything that is sealed up to there.
    pub digest: [u8; 32],
}

/// The last seals, at most [`limits::SEALS_REMEMBERED`]. Clones share the list.
#[derive(Debug, Clone, Default)]
pub struct Seals(Arc<Mutex<VecDeque<Seal>>>);

impl Seals {
    /// Starts with the last seal of an opened store.
    pub fn of(store: &Store) -> Self {
        let seals = Self::default();
        if let Some(last) = store.checkpoint() {
            seals.sealed(&last);
        }
        seals
    }

    /// Adds the seal of a new checkpoint. Ignores a seal that is not newer than the last one.
    pub fn sealed(&self, checkpoint: &Checkpoint) {
        let mut seals = self.0.lock();
        if seals.back().is_some_and(|last| last.seal >= checkpoint.seal) {
            return;
        }
        if seals.len() == limits::SEALS_REMEMBERED {
            seals.pop_front();
        }
        seals.push_back(Seal {
            seal: checkpoint.seal,
            position: checkpoint.end_position,
            digest: checkpoint.digest,
        });
    }

    /// Replaces the list by the seal of another member's checkpoint, which has replaced this member's state.
    pub fn replaced(&self, checkpoint: &Checkpoint) {
        self.0.lock().clear();
        self.sealed(checkpoint);
    }

    /// The last seals, oldest first.
    pub fn last(&self) -> Vec<Seal> {
        self.0.lock().iter().copied().collect()
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use reckon_engine::storage::LogPosition;

    use super::*;

    fn checkpoint(seal: u64) -> Checkpoint {
        Checkpoint {
            seal,
            end_position: seal * 10,
            applied: LogPosition::default(),
            membership: Bytes::new(),
            state: Bytes::new(),
            local_state: Bytes::new(),
            digest: [seal as u8; 32],
            records: Vec::new(),
            runs: Vec::new(),
            key_runs: Vec::new(),
            traces: None,
        }
    }

    fn numbers(seals: &Seals) -> Vec<u64> {
        seals.last().iter().map(|seal| seal.seal).collect()
    }

    #[test]
    fn last_seals_are_kept_in_order() {
        let seals = Seals::default();
        for seal in [1, 2, 2, 1, 3] {
            seals.sealed(&checkpoint(seal));
        }
        assert_eq!(numbers(&seals), [1, 2, 3]);
        for seal in 4..=limits::SEALS_REMEMBERED as u64 + 2 {
            seals.sealed(&checkpoint(seal));
        }
        let last = seals.last();
        assert_eq!(last.len(), limits::SEALS_REMEMBERED);
        assert_eq!((last[0].seal, last[0].position), (3, 30));
    }

    #[test]
    fn installed_checkpoint_replaces_earlier_seals() {
        let seals = Seals::default();
        seals.sealed(&checkpoint(1));
        seals.replaced(&checkpoint(7));
        assert_eq!(numbers(&seals), [7]);
        seals.sealed(&checkpoint(2));
        assert_eq!(numbers(&seals), [7], "a seal from before the installation is ignored");
    }
}
