//! An approximate set of stream names in constant memory.

use std::hash::BuildHasher as _;

use foldhash::quality::RandomState;
use reckon_base::limits;

/// The streams whose events an aggregation has processed. It contains every stream that was added, and with a low
/// probability others: one in ten if a million streams were added.
#[derive(Debug)]
pub struct StreamSet {
    hasher: RandomState,
    bits: Vec<u64>,
}

impl Default for StreamSet {
    fn default() -> Self {
        let words = limits::AGGREGATED_STREAMS_BYTES / size_of::<u64>();
        Self { hasher: RandomState::default(), bits: vec![0; words] }
    }
}

impl StreamSet {
    pub fn add(&mut self, stream_id: &str) {
        let (word, bit) = self.place(stream_id);
        self.bits[word] |= bit;
    }

    pub fn may_contain(&self, stream_id: &str) -> bool {
        let (word, bit) = self.place(stream_id);
        self.bits[word] & bit != 0
    }

    fn place(&self, stream_id: &str) -> (usize, u64) {
        let hash = self.hasher.hash_one(stream_id);
        let word = (hash >> 6) as usize % self.bits.len();
        (word, 1 << (hash % 64))
    }
}
