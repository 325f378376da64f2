//! Records of the requests and answers of consumers, keepers and followers, in order of time.

use std::cell::{Ref, RefCell};
use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::Duration;

use reckon_api::v1;

use crate::history::Seen;

/// All notes about one subscription. The index of a note gives its place in time.
#[derive(Debug, Clone, Default)]
pub struct Ledger(Rc<RefCell<Vec<Note>>>);

/// A request or an answer. `call` identifies a call of `Consume`. In an answer, `since` is the index of the note with
/// its request.
#[derive(Debug, Clone)]
pub enum Note {
    /// A consumer starts a call.
    Opening {
        call: usize,
        consumer: String,
        key_window: u32,
        pull: bool,
    },
    /// The call was accepted, with this subscription checkpoint.
    Opened {
        call: usize,
        done: Checkpoint,
    },
    /// A pull consumer requested this number of events.
    Demanded {
        call: usize,
        events: u64,
    },
    Delivered {
        call: usize,
        at: Duration,
        delivery: Box<Delivered>,
    },
    Settled {
        call: usize,
        id: u64,
        how: Settlement,
    },
    /// A keeper requests the subscription checkpoint or the parked events.
    Reading,
    CheckpointRead {
        since: usize,
        done: Checkpoint,
    },
    /// The positions and keys of the parked events.
    ParkedRead {
        since: usize,
        parked: Vec<(u64, String)>,
        /// The positions of those that only wait for an earlier event of their key.
        held: Vec<u64>,
    },
    Replaying {
        positions: Vec<u64>,
    },
    Discarding {
        positions: Vec<u64>,
    },
    Resetting {
        to: u64,
    },
    /// The reset has succeeded.
    Reset {
        since: usize,
    },
    /// The store is idle, and all readable events below `head` must be processed.
    Idle {
        head: u64,
    },
}

/// A delivery, as its consumer received it.
#[derive(Debug, Clone)]
pub struct Delivered {
    pub seen: Seen,
    pub id: u64,
    pub attempt: u32,
    pub replayed: bool,
    pub key: String,
    pub epoch: u64,
}

/// How a consumer settled a delivery.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Settlement {
    Ack,
    /// Acknowledges this delivery and all earlier ones of the call.
    AckUpto,
    Skip,
    Retry,
    Park,
}

/// A subscription checkpoint.
#[derive(Debug, Clone, Default)]
pub struct Checkpoint {
    pub next_position: u64,
    pub pending: BTreeSet<u64>,
}

impl Checkpoint {
    /// The checkpoint in an answer of the store.
    pub fn of(subscription: Option<&v1::Subscription>) -> Self {
        let checkpoint = subscription.and_then(|it| it.checkpoint.clone()).unwrap_or_default();
        let pending = checkpoint.pending.into_iter().collect();
        Self { next_position: checkpoint.next_position, pending }
    }

    /// Whether the event at this position is processed.
    pub fn has(&self, position: u64) -> bool {
        position < self.next_position && !self.pending.contains(&position)
    }
}

impl Ledger {
    /// Adds a note and returns its index.
    pub fn note(&self, note: Note) -> usize {
        let mut notes = self.0.borrow_mut();
        notes.push(note);
        notes.len() - 1
    }

    pub fn notes(&self) -> Ref<'_, Vec<Note>> {
        self.0.borrow()
    }
}

/// All notes about one follower.
#[derive(Debug, Clone, Default)]
pub struct FollowerLedger(Rc<RefCell<Vec<FollowerNote>>>);

#[derive(Debug, Clone)]
pub enum FollowerNote {
    /// The call was accepted and delivers events from this position on.
    Opened {
        from_position: u64,
        deleted_since: u64,
    },
    /// The server has reported removed events, or a doubt. It names a position only for several streams.
    Missing {
        position: Option<u64>,
    },
    Received(Seen),
    /// The server has sent all selected events below this position.
    CaughtUp {
        next_position: u64,
    },
    /// The store is idle, and all selected events below `head` must be received.
    Idle {
        head: u64,
    },
}

impl FollowerLedger {
    pub fn note(&self, note: FollowerNote) {
        self.0.borrow_mut().push(note);
    }

    pub fn notes(&self) -> Ref<'_, Vec<FollowerNote>> {
        self.0.borrow()
    }
}
