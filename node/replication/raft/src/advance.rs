//! The one judgement of whether this member can advance: it has contact with a quorum or with its leader, it is in the
//! membership, and its disk answers. Otherwise it is *stalled*. Leadership, streams, readiness and checks follow from it.
//!
//! No safety property depends on it: a wrong judgement only refuses requests or withholds messages.

mod judge;
mod monitor;
mod polls;

use std::collections::BTreeMap;
use std::fmt;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use openraft::ServerState;
use openraft::metrics::RaftMetrics;
use parking_lot::Mutex;
use reckon_api::v1::{self, StallCause};
use reckon_base::limits;
use reckon_log::types::TypeConfig;
use tokio::sync::watch;
use tokio::time::Instant;

pub use self::monitor::monitor;

/// The current judgement of a member, and the inputs that reach it through calls.
#[derive(Debug, Default)]
pub struct Advance {
    stall: watch::Sender<Option<Stall>>,
    /// The term in which this member is a stalled leader; 0: none.
    suspended_term: AtomicU64,
    /// The term in which this member is a muted leader; 0: none.
    muted_term: AtomicU64,
    /// The term whose leader this follower offers to replace, and the offer.
    offer: Mutex<Option<(u64, Offer)>>,
    /// The last answer of each follower that has answered recently.
    heartbeat_answers: Mutex<BTreeMap<u64, HeartbeatAnswer>>,
    leader_heard_at: Mutex<Option<Instant>>,
    majority_report: Mutex<Option<(bool, Instant)>>,
}

#[derive(Debug)]
struct HeartbeatAnswer {
    message: v1::ReplicateResponse,
    at: Instant,
    round_trip: Duration,
}

/// The state of a member that cannot advance.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Stall {
    pub cause: StallCause,
    /// A majority serves without this member, as far as the member can tell.
    pub others_serve: bool,
}

/// A follower offers to lead if its calls reach a quorum, but not the leader whose heartbeats it receives.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Offer {
    /// A bit for each voter that its calls reach. Voters that share a bit can only cost a second transfer.
    pub reached_voters: u64,
    /// No quorum is known to reach it. It would have to hand over too, and the leadership could move in a circle.
    pub lacks_callers: bool,
}

impl Offer {
    fn reaching(voters: impl IntoIterator<Item = u64>) -> Self {
        Self {
            reached_voters: voters.into_iter().fold(0, |bits, id| bits | 1 << (id % 64)),
            lacks_callers: false,
        }
    }

    fn reaches(self, voter: u64) -> bool {
        self.reached_voters & Self::reaching([voter]).reached_voters != 0
    }
}

impl Advance {
    /// `None`: the member can advance.
    pub fn stall(&self) -> Option<Stall> {
        *self.stall.borrow()
    }

    /// The stall, if clients should use other members because of it.
    pub fn exclusion(&self) -> Option<Stall> {
        self.stall().filter(|stall| stall.others_serve)
    }

    /// Notifies of each change of [`Self::stall`].
    pub fn watch(&self) -> watch::Receiver<Option<Stall>> {
        self.stall.subscribe()
    }

    /// Returns the first stall that `matters` accepts.
    pub async fn wait_for_stall(&self, matters: impl Fn(Stall) -> bool) -> Stall {
        let found = self.watch().wait_for(|it| it.is_some_and(&matters)).await.map(|it| *it);
        found.ok().flatten().expect("the sender is borrowed, and the wait ends only at a stall")
    }

    /// Records a heartbeat or entries from a current leader.
    pub fn record_leader_message(&self) {
        *self.leader_heard_at.lock() = Some(Instant::now());
    }

    /// The offer of this follower to the leader of this term.
    pub fn offer_to_lead(&self, term: u64) -> Option<Offer> {
        self.offer.lock().filter(|(own, _)| *own == term).map(|(_, offer)| offer)
    }

    pub(crate) fn record_heartbeat_answer(
        &self,
        follower: u64,
        message: &v1::ReplicateResponse,
        sent_at: Instant,
    ) {
        let at = Instant::now();
        let answer = HeartbeatAnswer { message: *message, at, round_trip: at - sent_at };
        self.heartbeat_answers.lock().insert(follower, answer);
    }

    /// The time for which a leader waits for an answer that needs no disk. It grows with the distance of its followers.
    pub fn call_timeout(&self) -> Duration {
        let longest = self.heartbeat_answers.lock().values().map(|it| it.round_trip).max();
        limits::PEER_CALL_TIMEOUT + longest.unwrap_or_default() * limits::FIRST_CALL_ROUND_TRIPS
    }

    /// Records whether a majority serves, according to an observer that reaches more members than this one.
    pub fn record_majority(&self, serves: bool) {
        *self.majority_report.lock() = Some((serves, Instant::now()));
    }

    /// The term in which this member leads and takes requests. Raft has no way to step down within a term.
    pub(crate) fn leading_term(&self, metrics: &RaftMetrics<TypeConfig>) -> Option<u64> {
        let term = metrics.current_term;
        let is_suspended = term != 0 && self.suspended_term.load(Ordering::Relaxed) == term;
        (metrics.state == ServerState::Leader && !is_suspended).then_some(term)
    }

    /// Whether the leader of this term must send no heartbeats, entries or checkpoints. Each would renew the lease in
    /// which its receiver refuses to elect another leader.
    pub(crate) fn is_muted(&self, term: u64) -> bool {
        term != 0 && self.muted_term.load(Ordering::Relaxed) == term
    }
}

impl fmt::Display for Stall {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self.cause {
            StallCause::NoQuorum => "it has no contact with a quorum of the voters",
            StallCause::NoLeader | StallCause::Unspecified => "it has no contact with a leader",
            StallCause::NoEntries => "it does not receive or accept the log entries of the leader",
            StallCause::Removed => "it was removed from the store",
            StallCause::Disk => "its disk does not answer",
        })
    }
}

impl From<Stall> for v1::Stall {
    fn from(stall: Stall) -> Self {
        Self { cause: stall.cause.into(), message: stall.to_string() }
    }
}
