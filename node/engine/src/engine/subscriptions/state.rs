//! The replicated state of one subscription.
//!
//! A parked event is excluded from delivery, for example after too many failures, until it is replayed or
//! discarded.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;

use super::erasures::ReaderErasures;
use super::version_set::VersionSet;
use crate::engine::holds::Claim;

/// A subscription. Clones share its large parts until they change, because readers and seals hold clones while the
/// leader reports progress.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SubscriptionState {
    /// The position of the notice of its creation. No other subscription ever has this id. Every event below it is
    /// older than the subscription.
    pub id: u64,
    /// The definition in the encoding of the service. Equal definitions have equal bytes.
    pub definition: Bytes,
    /// From 1. Incremented by every change of the definition.
    pub revision: u64,
    /// Incremented by every reset, which makes deliveries in progress void.
    pub generation: u64,
    /// The last term in which a leader reported delivery results.
    pub term: u64,
    /// Microseconds since 1970 UTC.
    pub created_at_us: u64,
    /// Microseconds since 1970 UTC.
    pub updated_at_us: u64,
    /// `None` until the first report: the subscription starts where its definition says.
    pub progress: Option<Progress>,
    /// The versions of the journal entries about events that are currently parked.
    pub parked: VersionSet,
    /// The positions of parked events that are being replayed.
    pub replaying: Arc<BTreeSet<u64>>,
    /// Keys whose later events wait for parked events, with the number of those parked events.
    pub held: Arc<HeldKeys>,
    /// Number of events that the strategy of the buffer dropped, or a release skipped.
    pub dropped: u64,
    /// `None`: no reader of changes has reported.
    pub reader: Option<ReaderErasures>,
}

/// Keys whose later events wait for parked events, with the number of those parked events.
pub type HeldKeys = BTreeMap<Arc<str>, u64>;

/// The progress of a subscription.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Progress {
    /// All events below this position are processed, except the pending ones.
    pub next_position: u64,
    /// Events below `next_position` that are not processed, ascending by position.
    pub pending: Vec<Pending>,
    /// Time of the report, in microseconds since 1970 UTC.
    pub at_us: u64,
}

/// An event that is not processed although later events are.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Pending {
    pub position: u64,
    /// Number of failed deliveries.
    pub failures: u32,
}

impl SubscriptionState {
    pub const fn claim(&self) -> Claim {
        Claim(self.id)
    }
}

impl Progress {
    /// Exactly the events below the position are processed.
    pub const fn upto(next_position: u64) -> Self {
        Self { next_position, pending: Vec::new(), at_us: 0 }
    }

    /// Whether the event at the position is processed.
    pub fn is_done(&self, position: u64) -> bool {
        let pending = || self.pending.binary_search_by_key(&position, |p| p.position).is_ok();
        position < self.next_position && !pending()
    }
}
