//! Assigns the keys of a pinned group to its consumers. Keys share a bounded number of buckets.

use std::collections::BTreeMap;
use std::hash::BuildHasher as _;

use foldhash::quality::FixedState;
use reckon_base::limits::KURRENTDB_PINS;

use super::ConsumerId;

#[derive(Debug, Default)]
pub(super) struct Pins {
    buckets: BTreeMap<u64, ConsumerId>,
    /// The number of buckets of each consumer. Empty: no key is pinned.
    shares: BTreeMap<ConsumerId, usize>,
}

impl Pins {
    /// Sets the consumers, and releases their buckets above an equal share. Returns whether the consumers changed.
    pub fn share_among(&mut self, consumers: impl Iterator<Item = ConsumerId>) -> bool {
        let shares: BTreeMap<_, _> = consumers.map(|id| (id, 0)).collect();
        if shares.keys().eq(self.shares.keys()) {
            return false;
        }
        let equal = (self.buckets.len() / shares.len().max(1)).max(1);
        self.shares = shares;
        self.buckets.retain(|_, consumer| {
            let Some(share) = self.shares.get_mut(consumer).filter(|share| **share < equal) else {
                return false;
            };
            *share += 1;
            true
        });
        true
    }

    /// The consumer of a key. A new bucket goes to the consumer with the fewest.
    pub fn consumer_of(&mut self, key: &str) -> Option<ConsumerId> {
        if self.shares.is_empty() {
            return None;
        }
        let bucket = FixedState::default().hash_one(key) % KURRENTDB_PINS;
        if !self.buckets.contains_key(&bucket) {
            let (consumer, share) = self.shares.iter_mut().min_by_key(|(_, share)| **share)?;
            *share += 1;
            self.buckets.insert(bucket, *consumer);
        }
        self.buckets.get(&bucket).copied()
    }
}
