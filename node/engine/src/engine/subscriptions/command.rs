//! Commands that change subscriptions.
//!
//! A parked event is excluded from delivery, for example after too many failures, until it is replayed or
//! discarded.

use std::collections::BTreeSet;

use bytes::Bytes;

use super::erasures::AppliedErasures;
use super::state::Progress;

/// A change to subscriptions.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum SubscriptionCommand {
    /// Creates a subscription. Repeating it with the same definition changes nothing.
    Create { name: String, definition: Bytes },
    /// Replaces the definition if the one in force has this revision.
    Update { target: SubscriptionTarget, revision: u64, definition: Bytes },
    /// Removes the subscription with its progress and its journal.
    Delete { target: SubscriptionTarget },
    /// Continues at a position: exactly the events below it count as processed. Deliveries that are in progress
    /// become void.
    Reset { target: SubscriptionTarget, next_position: u64 },
    /// Reports the delivery results of several subscriptions. The leader proposes it.
    Advance { advances: Vec<Advance> },
    /// Removes events from the parked events.
    Unpark(Unpark),
    /// Records that the subscription has a reader of changes, and which erasures it has applied.
    ConfirmErasures { target: SubscriptionTarget, applied: AppliedErasures },
}

/// Identifies a subscription. The id excludes a subscription that was created later with the same name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SubscriptionTarget {
    pub name: String,
    pub id: u64,
}

/// Delivery results of one subscription. Ignored unless they were made for the current id and generation of the
/// subscription, and no later leader has reported results.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Advance {
    pub target: SubscriptionTarget,
    pub generation: u64,
    /// The term in which the reporting member is the leader.
    pub term: u64,
    /// Replaces the previous progress; `None` keeps it.
    pub progress: Option<Progress>,
    pub parked: Vec<Parked>,
    pub dropped: Vec<Dropped>,
    /// Replayed events that are processed. A set, because they finish in any order but are encoded in ascending
    /// order.
    pub replayed: BTreeSet<u64>,
}

/// A parked event: it is not delivered again unless it is replayed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Parked {
    pub position: u64,
    pub stream_id: String,
    pub version: u64,
    pub event_type: String,
    pub key: String,
    pub reason: String,
    /// Number of deliveries.
    pub attempts: u32,
    /// Whether later events with its key wait until it is no longer parked.
    pub holds_key: bool,
}

/// Events that the strategy of the buffer dropped: their number, and the positions of the first and the last, both
/// inclusive.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Dropped {
    pub first_position: u64,
    pub last_position: u64,
    pub events: u64,
}

/// Removes parked events, to replay or to discard them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Unpark {
    pub target: SubscriptionTarget,
    /// Whether to deliver the events again; otherwise they count as processed.
    pub replay: bool,
    pub entries: Vec<UnparkedEntry>,
}

/// A parked event, from its journal entry.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UnparkedEntry {
    /// The version of the journal entry.
    pub journal_version: u64,
    /// The position of the parked event.
    pub position: u64,
    /// The event's key, if later events with the key wait for it.
    pub held_key: Option<String>,
}
