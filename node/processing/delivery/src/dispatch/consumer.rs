//! The state of a consumer in the dispatch.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use super::overdue::Overdue;

/// Identifies a consumer. Ids ascend in the order in which consumers connect.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ConsumerId(pub u64);

/// The number of events that a consumer is ready to receive.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Demand {
    Events(u64),
    Unlimited,
}

impl Demand {
    /// Increases the demand.
    pub const fn add(&mut self, events: u64) {
        if let Self::Events(wanted) = self {
            *wanted = wanted.saturating_add(events);
        }
    }

    pub(super) const fn wants(self) -> bool {
        !matches!(self, Self::Events(0))
    }

    pub(super) const fn use_one(&mut self) {
        if let Self::Events(wanted) = self {
            *wanted -= 1;
        }
    }
}

/// Whether the process of a consumer runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Liveness {
    /// The consumer may let a delivery time out to get it again.
    Unknown,
    Extending,
    /// It has missed an extension, and has sent no request since.
    Frozen,
}

/// Whether a consumer receives events.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Role {
    Active,
    Standby,
    /// On standby until its next request.
    Frozen,
}

/// A connected consumer.
#[derive(Debug)]
pub(super) struct Consumer {
    pub demand: Demand,
    /// Maximum number of pending events with the same key.
    pub key_window: usize,
    /// Maximum number of pending events.
    pub pending_max: usize,
    /// Whether the consumer is active; otherwise it is on standby.
    pub served: bool,
    pub liveness: Liveness,
    /// The positions of its pending events, by delivery id.
    pub in_flight: BTreeMap<u64, u64>,
    /// The next events of the keys that are bound to the consumer, as far as `key_window` allows.
    pub ready: BTreeSet<u64>,
    /// It has declared that none of its pending events reaches a handler.
    pub handles_no_more: bool,
    /// A result for the delivery that has timed out, or for a later one of its key, removes the key.
    pub overdue: Overdue,
    pub last_id: u64,
    /// Only in a group: how long its last settlements took, the newest first.
    pub settlement_ms: VecDeque<u64>,
}

impl Consumer {
    pub fn new(demand: Demand, key_window: usize) -> Self {
        Self {
            demand,
            key_window,
            pending_max: usize::MAX,
            served: false,
            liveness: Liveness::Unknown,
            in_flight: BTreeMap::new(),
            ready: BTreeSet::new(),
            handles_no_more: false,
            overdue: Overdue::default(),
            last_id: 0,
            settlement_ms: VecDeque::new(),
        }
    }

    /// Whether the consumer may receive another event.
    pub fn wants(&self) -> bool {
        self.served && self.demand.wants() && self.in_flight.len() < self.pending_max
    }

    pub const fn role(&self) -> Role {
        match self.liveness {
            Liveness::Frozen => Role::Frozen,
            _ if self.served => Role::Active,
            _ => Role::Standby,
        }
    }

    /// Records the delivery of the event at a position, and returns the id of the delivery.
    pub fn record_delivery(&mut self, position: u64) -> u64 {
        self.demand.use_one();
        self.last_id += 1;
        self.in_flight.insert(self.last_id, position);
        self.last_id
    }
}
