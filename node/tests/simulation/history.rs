//! The requests of clients and their outcomes, which the checks verify.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::time::Duration;

use reckon_api::Reason;
use uuid::Uuid;

/// One request of a client, retries included.
#[derive(Debug, Clone)]
pub struct Operation {
    /// The number of the client.
    #[allow(dead_code, reason = "printed in the evidence of a violation")]
    pub client: usize,
    /// Simulated time of the first attempt.
    pub invoked: Duration,
    /// Simulated time of the answer. `None`: the outcome is unknown.
    pub completed: Option<Duration>,
    pub action: Action,
    pub outcome: Outcome,
    /// Whether more than one attempt may have taken effect.
    pub repeated: bool,
}

/// A request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Action {
    Append {
        parts: Vec<Part>,
        condition: Option<Condition>,
    },
    Delete {
        stream: String,
        expected: Expected,
    },
    Tombstone {
        stream: String,
    },
    Truncate {
        stream: String,
        before: u64,
    },
    /// Removes the events below a version, except those that subscriptions have still to deliver.
    Scavenge {
        stream: String,
        before: u64,
    },
    ReadStream {
        stream: String,
        freshness: Freshness,
    },
    ReadAll {
        from: u64,
        freshness: Freshness,
    },
}

/// The part of an append for one stream.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Part {
    pub stream: String,
    pub expected: Expected,
    pub events: Vec<Uuid>,
    /// The tag of all these events.
    pub tag: Option<String>,
}

/// The expected state of a stream.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Expected {
    Any,
    NoStream,
    Exists,
    Version(u64),
}

/// An append condition: no event above position `after` has this tag. `None`: no event at all.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Condition {
    pub tag: String,
    pub after: Option<u64>,
}

/// How fresh a read must be.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Freshness {
    Linearizable,
    Stale,
    AtLeast(u64),
}

/// The outcome of a request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Outcome {
    /// The request may have taken effect, or may still do so.
    Unknown,
    Appended {
        first: u64,
        last: u64,
        last_versions: Vec<u64>,
        epoch_us: u64,
    },
    /// The events were sent as an import or as a checked append, whose answers have no positions.
    Imported,
    /// The stream was deleted, tombstoned or truncated by the notice at `position`.
    Removed {
        first_version: Option<u64>,
        last_version: i64,
        position: u64,
    },
    /// The events of the stream below `first_version` were removed; `None`: none was.
    Scavenged {
        first_version: Option<u64>,
    },
    /// The request was refused without any effect.
    Refused {
        reason: Reason,
        actual: Option<i64>,
        position: Option<u64>,
    },
    Stream {
        first: i64,
        last: i64,
        next_position: u64,
        events: Vec<Seen>,
    },
    All {
        next_position: u64,
        events: Vec<Seen>,
    },
    /// A read without a complete answer.
    Failed,
}

/// An event as a client read it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Seen {
    pub id: Uuid,
    pub stream: String,
    pub version: u64,
    pub position: u64,
    pub epoch_us: u64,
    /// Whether type and data are those that clients send with this id. An erased event has no data.
    pub intact: bool,
    pub tags: Vec<String>,
    /// The removals that a system event reports, one for each stream.
    pub notices: Vec<Notice>,
    /// The parked event that an entry of a subscription's journal reports.
    pub parked: Option<ParkedAt>,
    /// The subscription whose creation a system event reports.
    pub created: Option<String>,
}

/// A notice that events of a stream were removed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Notice {
    pub stream: String,
    /// The first version that can still be read.
    pub first_version: u64,
    /// The number of events that remain.
    pub remaining: u64,
    pub removal: Removal,
    /// Whether a scavenge removed them, which keeps the events that subscriptions need.
    pub is_scavenge: bool,
}

/// The subscription and the position of a parked event.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ParkedAt {
    pub subscription: String,
    pub position: u64,
}

/// How events were removed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Removal {
    Deleted,
    Tombstoned,
    Truncated,
}

/// The operations of a run, in the order of their starts.
#[derive(Debug, Clone, Default)]
pub struct History {
    operations: Rc<RefCell<Vec<Operation>>>,
    open: Rc<Cell<usize>>,
}

impl History {
    /// Records a request. Returns its index in the history.
    pub fn invoke(&self, client: usize, invoked: Duration, action: Action) -> usize {
        let mut operations = self.operations.borrow_mut();
        let outcome = Outcome::Unknown;
        self.open.update(|open| open + 1);
        let repeated = false;
        operations.push(Operation { client, invoked, completed: None, action, outcome, repeated });
        operations.len() - 1
    }

    /// Records the outcome of a request. `repeated`: attempts before the last one may have taken effect too.
    pub fn complete(&self, place: usize, at: Duration, outcome: Outcome, repeated: bool) {
        self.open.update(|open| open - 1);
        let mut operations = self.operations.borrow_mut();
        let operation = &mut operations[place];
        operation.completed = (outcome != Outcome::Unknown).then_some(at);
        operation.outcome = outcome;
        operation.repeated = repeated;
    }

    /// Whether a client still waits for an answer.
    pub fn has_open_requests(&self) -> bool {
        self.open.get() > 0
    }

    /// All operations so far.
    pub fn operations(&self) -> Vec<Operation> {
        self.operations.borrow().clone()
    }
}
