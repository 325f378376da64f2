//! The time by which retention rules count ages. A wrong clock must not remove fresh events, so the leader compares its
//! clock with those of the other voters, and with the time that has passed since the previous pass.

use std::collections::VecDeque;
use std::time::Duration;

use futures::future::join_all;
use reckon_api::v1;
use reckon_base::limits;
use reckon_engine::engine::StateReader;
use reckon_raft::Member;
use tokio::time::{Instant, timeout};

/// A time that retention rules may use.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct CheckedTime {
    /// In microseconds since 1970 UTC. Never later than the clock of this node.
    pub now_us: u64,
    /// Why it is earlier than that clock.
    pub problem: Option<String>,
}

/// Compares the clock with the monotonic time.
#[derive(Debug, Default)]
pub(super) struct ClockWatch {
    accepted: Option<Reading>,
    /// When the clock was first seen ahead of the accepted reading.
    jumped_at: Option<Instant>,
    /// Earlier ends of the store, oldest first.
    ends: VecDeque<(Instant, u64)>,
}

/// A time of the clock that was accepted as right.
#[derive(Debug, Clone, Copy)]
struct Reading {
    time_us: u64,
    at: Instant,
    /// How much more than the monotonic time the clock may advance.
    tolerance: Duration,
}

impl ClockWatch {
    /// For a member that has no others to compare with. `written_us`: when its store was last written; 0: never.
    pub fn since_last_write(written_us: u64, at: Instant) -> Self {
        let tolerance = limits::RETENTION_DOWNTIME_MAX;
        let accepted = (written_us > 0).then_some(Reading { time_us: written_us, at, tolerance });
        Self { accepted, ..Self::default() }
    }

    /// The time of the clock, without a recent jump forward.
    pub fn check(&mut self, clock_us: u64, at: Instant) -> CheckedTime {
        if let Some(accepted) = self.accepted {
            let now_us = accepted.time_us.saturating_add(microseconds(at - accepted.at));
            let jump = Duration::from_micros(clock_us.saturating_sub(now_us));
            if jump > accepted.tolerance {
                let waited = at - *self.jumped_at.get_or_insert(at);
                if waited < limits::RETENTION_CLOCK_JUMP_WAIT {
                    let problem = format!(
                        "the clock of the leader has jumped forward by {} s since the previous pass or write: ages \
                         are counted without the jump for {} hours after it",
                        jump.as_secs(),
                        limits::RETENTION_CLOCK_JUMP_WAIT.as_secs() / 3_600
                    );
                    return CheckedTime { now_us, problem: Some(problem) };
                }
            }
        }
        let tolerance = limits::RETENTION_CLOCK_ERROR_MAX;
        (self.accepted, self.jumped_at) =
            (Some(Reading { time_us: clock_us, at, tolerance }), None);
        CheckedTime { now_us: clock_us, problem: None }
    }

    /// Records the end of the store. Returns a position below which all events are at least `age` old, also if their
    /// times say otherwise.
    pub fn position_older_than(&mut self, age: Duration, next_position: u64, at: Instant) -> u64 {
        self.ends.push_back((at, next_position));
        let is_old = |end: &(Instant, u64)| at - end.0 >= age;
        while self.ends.get(1).is_some_and(is_old) {
            self.ends.pop_front();
        }
        self.ends.front().filter(|end| is_old(end)).map_or(0, |(_, position)| *position)
    }
}

impl CheckedTime {
    /// Limits the time to one that a majority of the voters has reached. `others`: the clock of each other voter;
    /// `None` if it did not answer, 0 if it does not report it. Returns `None` if no majority has answered.
    pub fn agreed_with(self, others: &[Option<u64>]) -> Option<Self> {
        let answers = others.iter().flatten().map(|&it| if it == 0 { self.now_us } else { it });
        let mut times: Vec<u64> = answers.chain([self.now_us]).collect();
        times.sort_unstable_by(|a, b| b.cmp(a));
        let now_us = *times.get(others.len().div_ceil(2))?;
        let ahead = Duration::from_micros(self.now_us.saturating_sub(now_us));
        if ahead <= limits::RETENTION_CLOCK_ERROR_MAX {
            return Some(self);
        }
        let problem = format!(
            "the clock of the leader is {} s ahead of other voters: ages are counted by their clocks",
            ahead.as_secs()
        );
        Some(Self { now_us, problem: Some(problem) })
    }
}

/// When the store was last written; 0: never. Recent writes after a long pause do not count, because a clock that has
/// jumped may have made them before a restart. May read files.
pub(super) fn last_trusted_write_us(reader: &StateReader, now_us: u64) -> u64 {
    let recent_us = now_us.saturating_sub(microseconds(limits::RETENTION_CLOCK_JUMP_WAIT));
    let position = reader.last_position_at(recent_us).ok().flatten();
    let earlier = position.and_then(|position| reader.last_time_up_to(position).ok()?);
    let pause_us = microseconds(limits::RETENTION_DOWNTIME_MAX);
    let before_pause = earlier.filter(|earlier_us| earlier_us + pause_us < recent_us);
    before_pause.unwrap_or_else(|| reader.epoch_us()).max(reader.restored_us())
}

/// Asks the other voters for their clocks.
pub(super) async fn clocks_of_other_voters(member: &Member) -> Vec<Option<u64>> {
    let own = member.identity();
    let members = member.membership().members;
    let others = members.iter().filter(|other| other.voter && other.node_id != own.node_id);
    join_all(others.map(|other| async move {
        let mut peer = member.connections().control(&other.peer_address).ok()?;
        let asking = peer.probe(v1::ProbeRequest::default());
        let answer =
            timeout(limits::RETENTION_CLOCK_TIMEOUT, asking).await.ok()?.ok()?.into_inner();
        let is_member = answer.cluster_id == own.cluster_id && answer.node_id == other.node_id;
        is_member.then_some(answer.now_us)
    }))
    .await
}

pub(super) fn microseconds(duration: Duration) -> u64 {
    u64::try_from(duration.as_micros()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR: Duration = Duration::from_hours(1);
    const HOUR_US: u64 = 3_600_000_000;

    /// Checks readings of the clock: the monotonic time, the clock and the expected time, in hours.
    #[track_caller]
    fn check(mut watch: ClockWatch, start: Instant, readings: &[(u32, u64, u64)]) {
        for &(elapsed, clock, expected) in readings {
            let time = watch.check(clock * HOUR_US, start + HOUR * elapsed);
            assert_eq!(time.now_us, expected * HOUR_US, "after {elapsed} hours");
            assert_eq!(time.problem.is_some(), clock != expected, "after {elapsed} hours");
        }
    }

    #[test]
    fn jump_counts_only_after_the_wait() {
        let corrected = [(0, 10, 10), (1, 900, 11), (2, 12, 12), (3, 5, 5)];
        check(ClockWatch::default(), Instant::now(), &corrected);
        let lasting = [(0, 10, 10), (1, 900, 11), (6, 905, 16), (7, 906, 906), (8, 907, 907)];
        check(ClockWatch::default(), Instant::now(), &lasting);
    }

    #[test]
    fn long_downtime_counts_as_a_jump() {
        let start = Instant::now();
        for (written, clock, expected) in [(10, 30, 30), (10, 900, 10), (0, 900, 900)] {
            let watch = ClockWatch::since_last_write(written * HOUR_US, start);
            check(watch, start, &[(0, clock, expected)]);
        }
    }

    #[test]
    fn time_is_that_of_a_majority() {
        for (others, expected) in [
            (vec![], Some(900)),
            (vec![Some(10), Some(11)], Some(11)),
            (vec![Some(10), None], Some(10)),
            (vec![Some(10), Some(900)], Some(900)),
            (vec![Some(2_000), Some(2_000)], Some(900)),
            (vec![Some(0), Some(0)], Some(900)),
            (vec![Some(900), Some(10), Some(10), Some(10)], Some(10)),
            (vec![None, None], None),
        ] {
            let clocks: Vec<_> = others.iter().map(|it| it.map(|hours| hours * HOUR_US)).collect();
            let agreed = CheckedTime { now_us: 900 * HOUR_US, problem: None }.agreed_with(&clocks);
            assert_eq!(agreed.map(|time| time.now_us / HOUR_US), expected, "{others:?}");
        }
    }

    #[test]
    fn positions_age_without_the_clock() {
        let (mut watch, start) = (ClockWatch::default(), Instant::now());
        for (elapsed, end, expected) in [(0, 5, 0), (1, 7, 0), (2, 9, 5), (9, 20, 9)] {
            assert_eq!(watch.position_older_than(HOUR * 2, end, start + HOUR * elapsed), expected);
        }
    }
}
