//! Digests of sequences of events.

use twox_hash::XxHash3_64;

use super::fields::Fields;
use crate::limits::COMPARED_GROUPS;

/// Depends on a sequence of events.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Digest {
    pub events: u64,
    chain: u64,
}

impl Digest {
    /// Depends on the order of the events only if they have no versions, which would show it.
    pub fn add(&mut self, fields: &Fields<'_>, event_hash: u64) {
        if fields.has_version() {
            self.events += 1;
            self.chain = self.chain.wrapping_add(event_hash);
        } else {
            self.add_in_order(event_hash);
        }
    }

    fn add_in_order(&mut self, event_hash: u64) {
        self.events += 1;
        let link = u128::from(self.chain) << 64 | u128::from(event_hash);
        self.chain = XxHash3_64::oneshot(&link.to_le_bytes());
    }
}

/// The digests of one side of a comparison.
#[derive(Debug)]
pub(super) struct GroupDigests {
    pub all: Digest,
    groups: Vec<Digest>,
}

impl GroupDigests {
    pub fn new() -> Self {
        Self { all: Digest::default(), groups: vec![Digest::default(); COMPARED_GROUPS] }
    }

    pub fn add(&mut self, fields: &Fields<'_>) {
        let hash = fields.hash();
        self.all.add_in_order(hash);
        self.groups[group_of(fields.stream_id)].add(fields, hash);
    }

    /// In ascending order.
    pub fn differing(&self, other: &Self) -> Vec<usize> {
        (0..COMPARED_GROUPS).filter(|&group| self.groups[group] != other.groups[group]).collect()
    }
}

pub(super) fn group_of(stream_id: &str) -> usize {
    XxHash3_64::oneshot(stream_id.as_bytes()) as usize % COMPARED_GROUPS
}
