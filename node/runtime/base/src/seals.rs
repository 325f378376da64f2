//! The last seals of this member with the digests of its contents, for comparison with replicas that are a few seals
//! ahead or behind, and with the newest point of a continuous backup. Pure.
//!
//! A seal writes the overlay, the part of the state in memory, to immutable files.

use std::collections::VecDeque;
use std::sync::Arc;

use parking_lot::Mutex;
use reckon_engine::storage::{Checkpoint, Store};

use crate::limits;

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

    /// The last [`limits::SEALS_REPORTED`] seals, oldest first.
    pub fn last(&self) -> Vec<Seal> {
        let seals = self.0.lock();
        seals.iter().skip(seals.len().saturating_sub(limits::SEALS_REPORTED)).copied().collect()
    }

    /// The digests of the seals from `first` up to that of a checkpoint; `None` if one of them is not remembered.
    pub fn digests(&self, first: u64, last: &Checkpoint) -> Option<Vec<[u8; 32]>> {
        let seals = self.0.lock();
        let earlier = seals.iter().filter(|it| (first..last.seal).contains(&it.seal));
        let digests: Vec<_> = earlier.map(|it| it.digest).chain([last.digest]).collect();
        (first + digests.len() as u64 == last.seal + 1).then_some(digests)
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
        let end = limits::SEALS_REMEMBERED as u64 + 2;
        assert_eq!((last.len(), last[15].seal, last[15].position), (16, end, end * 10));
        assert_eq!(seals.digests(3, &checkpoint(4)), Some(vec![[3; 32], [4; 32]]));
        assert_eq!(seals.digests(2, &checkpoint(4)), None);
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
