//! Known bugs that the simulation restores, one at a time, to prove that it detects them. Built only with the feature
//! `planted-bugs`.

use std::sync::atomic::{AtomicU8, Ordering};

/// A bug of the node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u8)]
pub enum Planted {
    /// A vote is acknowledged at once, but written behind the entries that follow it.
    VoteBehindLog = 1,
    /// A purge writes no mark to the log.
    PurgeMarkLost = 2,
    /// A leader serves a read without confirming its leadership.
    ReadWithoutReadIndex = 3,
    /// A source skips some events.
    SourceSkips = 4,
    /// A subscription checkpoint includes pending events.
    InFlightIsDone = 5,
    /// A new leader continues behind the subscription checkpoint, without the events that were pending before it.
    PendingForgotten = 6,
    /// Some new events notify no emitter.
    WakeForgotten = 7,
    /// The redelivery of an event comes behind later events of its key.
    RetryOvertaken = 8,
    /// A change of a subscription whose caller has gone does not reach its emitter.
    RefreshLost = 9,
    /// Recovery trusts everything that it reads, including data in the page cache that a failed sync did not write.
    PageCacheTrusted = 10,
    /// Followers refuse entries because of memory that only a seal frees, which is an entry too.
    SealRefused = 11,
    /// A leader without a quorum continues to send, so the voters that it reaches elect no other leader.
    LeaderWithoutQuorumSends = 12,
    /// A member whose disk hangs is not stalled.
    HangingDiskIgnored = 13,
    /// A stalled member keeps its follower streams and consumers.
    StreamsStayOpen = 14,
    /// The leader releases removed events that a subscription has still to deliver.
    ReleasedEarly = 15,
    /// A call for several streams does not report the removed events that it selects.
    LossUnreported = 16,
    /// A call reports removed events outside of its range and filter.
    FalseAlarm = 17,
    /// A member accepts the entries and checkpoints of a leader with another history.
    HistoryOverwritten = 18,
    /// A copy of a voter stands for election although no member calls it.
    CopyLeads = 19,
    /// The answer to a heartbeat or a vote counts only within the interval of heartbeats.
    LateAnswerIgnored = 20,
    /// An election begins while the last one still waits for a disk.
    ElectionInterrupted = 21,
    /// A follower offers to lead although no quorum can call it.
    HandOverCircles = 22,
}

static PLANTED: AtomicU8 = AtomicU8::new(0);

/// Plants the bug in all nodes of this process.
pub fn plant(bug: Planted) {
    PLANTED.store(bug as u8, Ordering::SeqCst);
}

/// Whether the nodes of this process have the bug.
pub fn has(bug: Planted) -> bool {
    PLANTED.load(Ordering::SeqCst) == bug as u8
}
