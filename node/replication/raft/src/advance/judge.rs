//! Judges from periodic observations whether a member can advance. Pure: each observation contains its time.

use std::time::Duration;

use reckon_api::v1::StallCause;
use reckon_base::limits;
use reckon_engine::storage::RunningWrites;
use tokio::time::Instant;

use super::{Offer, Stall};

/// The state of a member at one time.
#[derive(Debug, Clone)]
pub struct Observation {
    pub now: Instant,
    pub term: u64,
    pub contact: Contact,
    /// The number of voters that form a quorum.
    pub quorum: usize,
    pub is_read_replica: bool,
    pub committed_index: u64,
    /// For the log's writer, Raft's core and apply: a number that changes with their progress. `None`: no work waits.
    pub disk_work: [Option<u64>; 3],
    /// The writes of seals and merges; `None`: none is running.
    pub file_writes: Option<RunningWrites>,
    /// The result of the last poll of each other voter that is being polled.
    pub voters: Vec<Voter>,
    /// The other voters that have reported that their calls reach this member.
    pub callers: usize,
    /// The voters that have answered a heartbeat in the last period, and their offers to lead.
    pub followers: Vec<(u64, Option<Offer>)>,
    /// While the disk of this member is full: those of these voters whose disks are far from full.
    pub followers_with_space: Vec<u64>,
    /// Whether a majority serves according to the operator, and the time of its report.
    pub majority_report: Option<(bool, Instant)>,
}

/// The last contact according to Raft's own messages.
#[derive(Debug, Clone, Copy)]
pub enum Contact {
    /// When this leader sent the last request that a quorum has acknowledged.
    Leader { acknowledged_at: Option<Instant> },
    /// When a leader last reached this member. A new or lagging member lacks the address to poll its leader.
    Follower { heard_at: Option<Instant>, polls_leader: bool },
}

/// The result of a poll.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Voter {
    /// It may have failed, or serve on the other side of a partition.
    Silent,
    /// Its port refuses connections, it is fenced, or another node has its address.
    Down,
    /// It belongs to a later epoch of the store.
    Recovered,
    Answers(Answer),
}

/// The status of another voter.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Answer {
    pub node_id: u64,
    pub at: Instant,
    pub term: u64,
    pub leads: bool,
    pub stall: Option<StallCause>,
    /// Its membership lacks this member, and is not older than that of this member.
    pub has_removed_us: bool,
    pub committed_index: u64,
    /// From a leader: the last entry for which it has an acknowledgement of this member.
    pub matched_index: u64,
}

/// The conclusions from an observation.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Verdict {
    pub stall: Option<Stall>,
    /// This leader must not send, so that the other voters can elect.
    pub is_muted: bool,
    /// This leader must transfer its leadership to this voter; 0: to any.
    pub successor: Option<u64>,
    pub offer: Option<Offer>,
    /// The next verdicts need the answers of all voters, not only of the leader.
    pub polls_all: bool,
    /// The next verdicts need [`Observation::callers`].
    pub counts_callers: bool,
}

/// What the judgement remembers of earlier observations.
#[derive(Debug)]
pub struct Judge {
    period: Duration,
    observed_at: Instant,
    contact_at: Instant,
    led_term: Option<u64>,
    /// Since when this leader has answers to polls, but no lease.
    answered_since: Option<Instant>,
    is_removed: bool,
    disk: [Wait; 3],
    files: Wait,
    full_disk: Wait,
    entries: Wait,
    unreachable_leader: Wait,
}

/// The time for which waiting work has made no progress.
#[derive(Debug, Default)]
struct Wait {
    progress: Option<u64>,
    waited: Duration,
}

impl Judge {
    /// `period` is the unit of all limits.
    pub fn new(period: Duration, now: Instant) -> Self {
        Self {
            period,
            observed_at: now,
            contact_at: now,
            led_term: None,
            answered_since: None,
            is_removed: false,
            disk: Default::default(),
            files: Wait::default(),
            full_disk: Wait::default(),
            entries: Wait::default(),
            unreachable_leader: Wait::default(),
        }
    }

    pub fn judge(&mut self, seen: &Observation) -> Verdict {
        let (period, leads) = (self.period, matches!(seen.contact, Contact::Leader { .. }));
        // No work can progress while the process does not run, so a long step counts as a short one.
        let step = (seen.now - std::mem::replace(&mut self.observed_at, seen.now)).min(period / 2);
        let disk_wait = self.update_disk(seen, step);
        let leader = seen.serving_leader();
        // Without acknowledgements the leader sends only an occasional checkpoint, which is no progress.
        let lagging_index = leader.and_then(|it| {
            Some(it.matched_index.min(seen.committed_index)).filter(|own| *own < it.committed_index)
        });
        let entries_wait = self.entries.update(lagging_index, step);
        let silence = self.update_contact(seen);
        self.is_removed =
            silence >= period && leader.map_or(self.is_removed, |it| it.has_removed_us);

        let silence_periods = if leads && leader.is_some_and(|it| it.term > seen.term) {
            0
        } else if leads && !seen.has_answers_of_quorum() {
            limits::QUORUM_SILENCE_PERIODS
        } else {
            limits::CONTACT_SILENCE_PERIODS
        };
        let cause = if disk_wait >= period * limits::DISK_HANG_PERIODS {
            Some(StallCause::Disk)
        } else if self.is_removed {
            Some(StallCause::Removed)
        } else if silence >= period * silence_periods {
            Some(if leads { StallCause::NoQuorum } else { StallCause::NoLeader })
        } else {
            (entries_wait >= period * limits::CONTACT_SILENCE_PERIODS)
                .then_some(StallCause::NoEntries)
        };
        let trouble = silence.max(disk_wait);
        // A leader whose disk hangs has one period to transfer its leadership.
        let is_muted = self.mutes_without_lease(seen, leads && silence >= period)
            || (leads && disk_wait >= period * (limits::DISK_HANG_PERIODS + 1));
        let with_space = self.successor_with_space(seen, step);
        let successor = if cause == Some(StallCause::Disk) {
            Some(0)
        } else {
            seen.better_leader().or(with_space)
        };
        let lacks_leader = seen.reaches_quorum_but_not_leader(period).then_some(seen.term);
        Verdict {
            successor: successor.filter(|_| leads && !is_muted),
            offer: (self.unreachable_leader.update(lacks_leader, step) >= period).then(|| Offer {
                lacks_callers: 1 + seen.callers < seen.quorum,
                ..Offer::reaching(seen.answers().map(|answer| answer.node_id))
            }),
            counts_callers: lacks_leader.is_some(),
            stall: cause
                .map(|cause| Stall { cause, others_serve: self.others_serve(seen, trouble) }),
            is_muted,
            polls_all: trouble >= if leads { period / 2 } else { period },
        }
    }

    /// A voter that could accept appends with a quorum, unlike this full member. They take turns, because one may lag.
    fn successor_with_space(&mut self, seen: &Observation, step: Duration) -> Option<u64> {
        let others = &seen.followers_with_space;
        let waited =
            self.full_disk.update((others.len() >= seen.quorum).then_some(seen.term), step);
        let turn = waited.checked_sub(self.period * limits::FULL_LEADER_PERIODS)?.as_secs();
        others.get(turn as usize % others.len()).copied()
    }

    /// Returns the longest time for which work has waited for the disk. A sync of large files has more time.
    fn update_disk(&mut self, seen: &Observation, step: Duration) -> Duration {
        let bytes = seen.file_writes.map_or(0, |it| it.unsynced_bytes);
        let transfer = Duration::from_secs(bytes / limits::DISK_BYTES_PER_SECOND_MIN);
        let files = self.files.update(seen.file_writes.map(|it| it.ended), step);
        let waits = self.disk.iter_mut().zip(seen.disk_work);
        waits
            .map(|(wait, work)| wait.update(work, step))
            .fold(files.saturating_sub(transfer), Duration::max)
    }

    /// Returns the time since the last contact. A follower needs it in both directions, because it forwards requests.
    fn update_contact(&mut self, seen: &Observation) -> Duration {
        let contact_at = match seen.contact {
            Contact::Leader { acknowledged_at } => {
                let is_elected = self.led_term.replace(seen.term) != Some(seen.term);
                if is_elected { Some(seen.now) } else { acknowledged_at }
            }
            Contact::Follower { heard_at, polls_leader: false } => heard_at,
            Contact::Follower { heard_at, polls_leader: true } => {
                heard_at.min(seen.serving_leader().map(|leader| leader.at))
            }
        };
        self.contact_at = contact_at.map_or(self.contact_at, |at| at.max(self.contact_at));
        seen.now - self.contact_at
    }

    /// A leader without a lease sends only if this can end its state: a quorum answers polls, as it does with slow
    /// disks, or a voter can tell it that it is replaced. If that does not help, it is muted in every second phase.
    fn mutes_without_lease(&mut self, seen: &Observation, lacks_lease: bool) -> bool {
        let is_replaced = seen.voters.contains(&Voter::Recovered)
            || seen.answers().any(|answer| answer.term > seen.term);
        let may_send = lacks_lease && (is_replaced || seen.has_answers_of_quorum());
        self.answered_since = may_send.then(|| self.answered_since.unwrap_or(seen.now));
        let phase_ms = (self.period * limits::MUTE_PHASE_PERIODS).as_millis();
        let is_quiet_phase = |since: Instant| (seen.now - since).as_millis() / phase_ms % 2 == 1;
        lacks_lease && self.answered_since.is_none_or(is_quiet_phase)
    }

    /// Decides by the best evidence: an answer of the leader, a report of the operator, or an assumption.
    fn others_serve(&self, seen: &Observation, trouble: Duration) -> bool {
        if self.is_removed || seen.serving_leader().is_some() {
            return true;
        }
        if let Some((serves, at)) = seen.majority_report
            && seen.now - at <= trouble.min(limits::MAJORITY_REPORT_VALIDITY)
        {
            return serves;
        }
        let silent = seen.voters.iter().filter(|voter| **voter == Voter::Silent).count();
        // A voter that advances has a leader. The others may acknowledge its entries although they cannot call it.
        let is_led = silent > 0 && seen.answers().any(|answer| answer.stall.is_none());
        let may_follow = |cause| is_led && cause == StallCause::NoLeader;
        let following = seen.answers().filter(|it| it.stall.is_none_or(may_follow)).count();
        // The operator does not report to read replicas, and their limit of lag ends their reads.
        !seen.is_read_replica
            && trouble >= self.period * limits::ASSUMED_MAJORITY_PERIODS
            && silent + following >= seen.quorum
    }
}

impl Observation {
    pub fn answers(&self) -> impl Iterator<Item = &Answer> {
        self.voters.iter().filter_map(|voter| match voter {
            Voter::Answers(answer) => Some(answer),
            _ => None,
        })
    }

    fn serving_leader(&self) -> Option<&Answer> {
        self.answers().filter(|it| it.leads && it.stall.is_none()).max_by_key(|it| it.term)
    }

    fn reaches_quorum_but_not_leader(&self, period: Duration) -> bool {
        let is_led = matches!(self.contact, Contact::Follower { heard_at: Some(at), polls_leader: true } if self.now - at < period);
        // A former leader whose disk hangs cannot record that it is replaced.
        let reaches_leader = self.answers().any(|answer| answer.leads && answer.term >= self.term);
        is_led && !reaches_leader && self.has_answers_of_quorum()
    }

    /// If no quorum can call this leader: of the voters that offer to lead, the first that most of them reach.
    fn better_leader(&self) -> Option<u64> {
        let offers = || self.followers.iter().filter_map(|(id, offer)| Some((*id, (*offer)?)));
        let connected = self.followers.len() - offers().count();
        let unreached = |id: &u64| offers().filter(|(_, offer)| !offer.reaches(*id)).count();
        let fit = offers().filter(|(_, offer)| !offer.lacks_callers);
        fit.map(|(id, _)| id).min_by_key(unreached).filter(|_| 1 + connected < self.quorum)
    }

    /// Whether this member forms a quorum with the voters that could acknowledge its entries.
    fn has_answers_of_quorum(&self) -> bool {
        let can_follow = |it: &&Answer| it.term <= self.term && it.stall != Some(StallCause::Disk);
        1 + self.answers().filter(can_follow).count() >= self.quorum
    }
}

impl Wait {
    fn update(&mut self, progress: Option<u64>, step: Duration) -> Duration {
        let is_stuck =
            std::mem::replace(&mut self.progress, progress) == progress && progress.is_some();
        self.waited = if is_stuck { self.waited + step } else { Duration::ZERO };
        self.waited
    }
}

#[cfg(test)]
mod tests;
