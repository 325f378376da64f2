//! Known bugs that can be planted one at a time, to prove that the simulation catches them.
//!
//! The harness itself implements `ack-before-fsync` and the last three, with its disk and its volumes. The others are
//! in the node's code behind the feature `planted-bugs`, which is enabled only for this test.
//!
//! | bug | fault | caught by |
//! |---|---|---|
//! | `ack-before-fsync` | the log's disk reports a sync as done and runs it later | `one-event-per-position`, `gapless-versions`, `appends-are-atomic`, `linearizable`; in a debug build also openraft's assertions (`no-panic`) |
//! | `vote-behind-log` | a vote is answered at once, and written after the entries that follow it | `serves-again`, `nodes-live`; in a debug build also `no-panic` |
//! | `purge-mark-lost` | a purge does not record its index in the log | `nodes-live`, `serves-again` |
//! | `read-without-read-index` | a leader serves reads without a check that it is still the leader | `real-time-order`, `linearizable` |
//! | `source-skips` | a source of deliveries skips events | `nothing-is-skipped`, `keys-are-in-order`, `followers-miss-nothing` |
//! | `in-flight-is-done` | a subscription checkpoint includes pending events | `nothing-is-skipped`, `keys-are-in-order`, `what-is-done-stays-done` |
//! | `pending-forgotten` | a new leader does not deliver events that are pending below the checkpoint | `nothing-is-skipped`, `keys-are-in-order` |
//! | `wake-forgotten` | some new events cause no notification | `all-is-delivered` |
//! | `retry-overtaken` | a retried event is delivered after later events of its key | `keys-are-in-order` |
//! | `refresh-lost` | a subscription change is not passed to delivery when its caller has disconnected | `all-is-delivered` |
//! | `page-cache-trusted` | a restarted log counts what a failed sync had lost | `nodes-live`, `all-is-delivered` |
//! | `seal-refused` | followers at their memory limit also refuse the log entry that seals and frees memory | `serves-again` |
//! | `leader-without-quorum-sends` | a leader without a quorum keeps sending heartbeats, which prevent an election | `appends-advance` |
//! | `hanging-disk-ignored` | a node whose disk hangs keeps its leadership and its streams | `links-advance` |
//! | `streams-stay-open` | a node that cannot advance does not end its streams | `followers-advance` |
//! | `released-early` | deleted events are released before their delivery | `needed-events-remain` |
//! | `loss-unreported` | a follower is not told about the removed events that it passes | `losses-are-reported` |
//! | `false-alarm` | a follower is told about removed events that it does not select | `reports-are-true` |
//! | `history-overwritten` | a member accepts the entries and checkpoints of another history | `histories-are-reported`, `ready-is-caught-up` |
//! | `copy-leads` | a copy of a voter at another address stands for election | `no-split-brain` |
//! | `late-answer-ignored` | answers to heartbeats and votes count only within 150 ms | `serves-again`, `elections-end` |
//! | `election-interrupted` | an election begins while the last one waits for a disk | `serves-again` |
//! | `hand-over-circles` | a follower offers to lead although no quorum can call it | `elections-end` |
//! | `node-id-reused` | a node with an emptied volume keeps its old node id | `serves-again`, `linearizable`, `real-time-order`; in a debug build also `no-panic`, `nodes-live` |
//! | `damage-is-cut` | without its receipt, a log takes a zeroed end for an interrupted write | `nodes-live`, `serves-again` |
//! | `copy-votes` | a node does not notice that its folder is a copy | `nodes-live`, `serves-again` |

use std::str::FromStr;

use anyhow::bail;

use crate::faults::Fault;
use crate::last_phase::{LastPhase, Slowness};
use crate::liveness::outage::PermanentFault;

/// A known bug that can be planted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Bug {
    AckBeforeFsync,
    VoteBehindLog,
    PurgeMarkLost,
    ReadWithoutReadIndex,
    NodeIdReused,
    SourceSkips,
    InFlightIsDone,
    PendingForgotten,
    WakeForgotten,
    RetryOvertaken,
    RefreshLost,
    PageCacheTrusted,
    SealRefused,
    LeaderWithoutQuorumSends,
    HangingDiskIgnored,
    StreamsStayOpen,
    ReleasedEarly,
    LossUnreported,
    FalseAlarm,
    DamageIsCut,
    CopyVotes,
    HistoryOverwritten,
    CopyLeads,
    LateAnswerIgnored,
    ElectionInterrupted,
    HandOverCircles,
}

impl Bug {
    const ALL: [Self; 26] = [
        Self::AckBeforeFsync,
        Self::VoteBehindLog,
        Self::PurgeMarkLost,
        Self::ReadWithoutReadIndex,
        Self::NodeIdReused,
        Self::SourceSkips,
        Self::InFlightIsDone,
        Self::PendingForgotten,
        Self::WakeForgotten,
        Self::RetryOvertaken,
        Self::RefreshLost,
        Self::PageCacheTrusted,
        Self::SealRefused,
        Self::LeaderWithoutQuorumSends,
        Self::HangingDiskIgnored,
        Self::StreamsStayOpen,
        Self::ReleasedEarly,
        Self::LossUnreported,
        Self::FalseAlarm,
        Self::DamageIsCut,
        Self::CopyVotes,
        Self::HistoryOverwritten,
        Self::CopyLeads,
        Self::LateAnswerIgnored,
        Self::ElectionInterrupted,
        Self::HandOverCircles,
    ];

    /// The name on the command line.
    pub const fn name(self) -> &'static str {
        match self {
            Self::AckBeforeFsync => "ack-before-fsync",
            Self::VoteBehindLog => "vote-behind-log",
            Self::PurgeMarkLost => "purge-mark-lost",
            Self::ReadWithoutReadIndex => "read-without-read-index",
            Self::NodeIdReused => "node-id-reused",
            Self::SourceSkips => "source-skips",
            Self::InFlightIsDone => "in-flight-is-done",
            Self::PendingForgotten => "pending-forgotten",
            Self::WakeForgotten => "wake-forgotten",
            Self::RetryOvertaken => "retry-overtaken",
            Self::RefreshLost => "refresh-lost",
            Self::PageCacheTrusted => "page-cache-trusted",
            Self::SealRefused => "seal-refused",
            Self::LeaderWithoutQuorumSends => "leader-without-quorum-sends",
            Self::HangingDiskIgnored => "hanging-disk-ignored",
            Self::StreamsStayOpen => "streams-stay-open",
            Self::ReleasedEarly => "released-early",
            Self::LossUnreported => "loss-unreported",
            Self::FalseAlarm => "false-alarm",
            Self::DamageIsCut => "damage-is-cut",
            Self::CopyVotes => "copy-votes",
            Self::HistoryOverwritten => "history-overwritten",
            Self::CopyLeads => "copy-leads",
            Self::LateAnswerIgnored => "late-answer-ignored",
            Self::ElectionInterrupted => "election-interrupted",
            Self::HandOverCircles => "hand-over-circles",
        }
    }

    /// The fault that reveals the bug, if random faults would rarely do so.
    pub const fn revealing_fault(self) -> Option<Fault> {
        match self {
            Self::VoteBehindLog => Some(Fault::ForgottenVote),
            Self::NodeIdReused => Some(Fault::VolumeLoss),
            Self::PageCacheTrusted => Some(Fault::FailedSync),
            Self::DamageIsCut | Self::CopyVotes => Some(Fault::WrongFolder),
            // These bugs need frequent changes of the leader.
            Self::InFlightIsDone | Self::PendingForgotten => Some(Fault::Crash),
            _ => None,
        }
    }

    /// The fault with a fixed schedule that reveals the bug.
    pub const fn revealing_phase(self) -> Option<LastPhase> {
        match self {
            Self::HistoryOverwritten => Some(LastPhase::Rollback),
            Self::CopyLeads => Some(LastPhase::SecondCopy),
            Self::LateAnswerIgnored => Some(LastPhase::Slowness(Slowness::NETWORK)),
            Self::ElectionInterrupted => Some(LastPhase::Slowness(Slowness::DISKS)),
            Self::HandOverCircles => Some(LastPhase::CyclicCuts),
            _ => None,
        }
    }

    /// The permanent fault that reveals the bug. `None`: runs with the bug have no liveness phase.
    pub const fn revealing_outage(self) -> Option<PermanentFault> {
        match self {
            Self::LeaderWithoutQuorumSends => Some(PermanentFault::ReachesOne),
            Self::HangingDiskIgnored => Some(PermanentFault::HangingDisk),
            Self::StreamsStayOpen => Some(PermanentFault::Partition),
            _ => None,
        }
    }

    pub const fn needs_removals(self) -> bool {
        matches!(self, Self::ReleasedEarly)
    }

    pub const fn needs_small_memory(self) -> bool {
        matches!(self, Self::SealRefused)
    }

    /// Among three voters, a leader that reaches one has a quorum.
    pub const fn needs_five_voters(self) -> bool {
        matches!(self, Self::LeaderWithoutQuorumSends)
    }

    /// Plants the bug in this process, unless the harness implements it. Returns false when the node was built without
    /// `planted-bugs`.
    pub fn plant(self) -> bool {
        #[cfg(feature = "planted-bugs")]
        {
            use reckon_node::planted::{self, Planted};
            let planted = match self {
                Self::AckBeforeFsync | Self::NodeIdReused | Self::DamageIsCut | Self::CopyVotes => {
                    return true;
                }
                Self::VoteBehindLog => Planted::VoteBehindLog,
                Self::PurgeMarkLost => Planted::PurgeMarkLost,
                Self::ReadWithoutReadIndex => Planted::ReadWithoutReadIndex,
                Self::SourceSkips => Planted::SourceSkips,
                Self::InFlightIsDone => Planted::InFlightIsDone,
                Self::PendingForgotten => Planted::PendingForgotten,
                Self::WakeForgotten => Planted::WakeForgotten,
                Self::RetryOvertaken => Planted::RetryOvertaken,
                Self::RefreshLost => Planted::RefreshLost,
                Self::PageCacheTrusted => Planted::PageCacheTrusted,
                Self::SealRefused => Planted::SealRefused,
                Self::LeaderWithoutQuorumSends => Planted::LeaderWithoutQuorumSends,
                Self::HangingDiskIgnored => Planted::HangingDiskIgnored,
                Self::StreamsStayOpen => Planted::StreamsStayOpen,
                Self::ReleasedEarly => Planted::ReleasedEarly,
                Self::LossUnreported => Planted::LossUnreported,
                Self::FalseAlarm => Planted::FalseAlarm,
                Self::HistoryOverwritten => Planted::HistoryOverwritten,
                Self::CopyLeads => Planted::CopyLeads,
                Self::LateAnswerIgnored => Planted::LateAnswerIgnored,
                Self::ElectionInterrupted => Planted::ElectionInterrupted,
                Self::HandOverCircles => Planted::HandOverCircles,
            };
            planted::plant(planted);
            true
        }
        #[cfg(not(feature = "planted-bugs"))]
        matches!(
            self,
            Self::AckBeforeFsync | Self::NodeIdReused | Self::DamageIsCut | Self::CopyVotes
        )
    }
}

impl FromStr for Bug {
    type Err = anyhow::Error;

    fn from_str(name: &str) -> anyhow::Result<Self> {
        let Some(bug) = Self::ALL.into_iter().find(|bug| bug.name() == name) else {
            let names: Vec<_> = Self::ALL.iter().map(|bug| bug.name()).collect();
            bail!("unknown bug {name}, must be one of {}", names.join(", "));
        };
        Ok(bug)
    }
}
