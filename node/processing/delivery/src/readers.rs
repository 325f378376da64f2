//! The readers of a subscription's changes. They read on any node, so the leader knows them only by their reports.

use std::collections::BTreeMap;

use reckon_api::v1;
use reckon_base::limits::{
    READER_DELAY_MAX, READER_PROBLEM_AGE_MAX, READER_SILENCE_MAX, SUBSCRIPTION_READERS_MAX,
};
use tokio::time::Instant;

use crate::emitter::Running;

#[derive(Debug, Clone, Default)]
pub struct Readers {
    by_name: BTreeMap<String, Reader>,
    /// When a reader last reported another position, or else the time of the first report.
    advanced_at: Option<Instant>,
    reported_at: Option<Instant>,
}

/// The delays of a subscription's readers that its lag does not show.
#[derive(Debug, Clone, Copy)]
pub struct ReaderDelays {
    /// The age of the oldest erasure that no reader has confirmed; 0: there is none.
    pub erasure_ms: u64,
    /// The same for the removals of a silent reader.
    pub removal_ms: u64,
    /// The subscription has a reader, but no recent report.
    pub is_silent: bool,
    pub has_consumer: bool,
}

#[derive(Debug, Clone)]
struct Reader {
    expires_at: Instant,
    position: Option<u64>,
    caught_up: bool,
    problem: Option<v1::ReaderProblem>,
}

impl Readers {
    pub fn note(&mut self, report: v1::ReportReaderRequest, now: Instant) {
        self.expire(now);
        self.reported_at = Some(now);
        let position = v1::ReaderCheckpoint::parse(&report.checkpoint).map(|it| it.next_position);
        let has_advanced =
            self.by_name.get(&report.reader).is_none_or(|it| it.position != position)
                && position.is_some();
        self.advanced_at = self.advanced_at.filter(|_| !has_advanced).or(Some(now));
        let v1::ReportReaderRequest { reader, caught_up, problem, .. } = report;
        let expires_at =
            now + if problem.is_some() { READER_PROBLEM_AGE_MAX } else { READER_SILENCE_MAX };
        if self.by_name.len() < SUBSCRIPTION_READERS_MAX || self.by_name.contains_key(&reader) {
            self.by_name.insert(reader, Reader { expires_at, position, caught_up, problem });
        }
    }

    /// Removes the silent readers. Returns whether any reader remains.
    pub fn expire(&mut self, now: Instant) -> bool {
        self.by_name.retain(|_, reader| reader.expires_at > now);
        !self.by_name.is_empty()
    }

    pub fn are_silent(&self, now: Instant) -> bool {
        self.reported_at.is_none_or(|at| now - at > READER_DELAY_MAX)
    }

    /// The state of the emitter with these readers as further consumers.
    pub fn add_to(&self, emitter: Running, now: Instant) -> Running {
        let problems = self.by_name.values().filter_map(|reader| reader.problem.as_ref());
        let advanced_ms_ago = self.advanced_at.map_or(0, |at| (now - at).as_millis() as u64);
        Running {
            served: emitter.served + self.by_name.len() as u32,
            caught_up: emitter.caught_up || self.by_name.values().any(|reader| reader.caught_up),
            processed_ms_ago: emitter.processed_ms_ago.min(advanced_ms_ago),
            reader_problem: problems.min_by_key(|problem| problem.is_warning).cloned(),
            ..emitter
        }
    }
}

impl ReaderDelays {
    pub fn add_to(self, health: &mut v1::SubscriptionHealth, ack_timeout_ms: u64) {
        let delay_ms_max = READER_DELAY_MAX.as_millis() as u64;
        let owes_erasure = self.erasure_ms > delay_ms_max;
        let reason = if self.is_silent && self.has_consumer {
            // The consumers have replaced the reader, and their delivery is not stalled.
            if !owes_erasure {
                return;
            }
            "an earlier reader of changes has not confirmed an erasure, so its copy may still have the data"
        } else if owes_erasure {
            health.stalled |= self.erasure_ms > ack_timeout_ms;
            "the reader has not confirmed an erasure, so its copy may still have the data"
        } else if self.is_silent && health.lag_ms > delay_ms_max && !health.stalled {
            "events wait, and the reader does not report"
        } else if self.removal_ms > delay_ms_max {
            "a deletion or truncation waits, and the reader does not report"
        } else {
            return;
        };
        add_reason(health, reason);
    }
}

pub fn add_reason(health: &mut v1::SubscriptionHealth, reason: &str) {
    if !health.reason.is_empty() {
        health.reason.push_str("; ");
    }
    health.reason.push_str(reason);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn delay_is_named_before_it_stalls() {
        for (erasure_ms, is_silent, lag_ms, ack_timeout_ms, is_named, is_stalled) in [
            (5_000, true, 5_000, 100, false, false),
            (5_001, false, 0, 100, true, true),
            (30_000, false, 0, 30_000, true, false),
            (30_001, false, 0, 30_000, true, true),
            (0, true, 5_001, 30_000, true, false),
            (0, false, 5_001, 30_000, false, false),
        ] {
            let mut health = v1::SubscriptionHealth { lag_ms, ..Default::default() };
            let delays = ReaderDelays { erasure_ms, removal_ms: 0, is_silent, has_consumer: false };
            delays.add_to(&mut health, ack_timeout_ms);
            assert_eq!(!health.reason.is_empty(), is_named, "{delays:?}");
            assert_eq!(health.stalled, is_stalled, "{delays:?}");
        }
    }

    #[test]
    fn problem_of_replaced_process_expires_first() {
        let (mut readers, start) = (Readers::default(), Instant::now());
        for (name, problem) in [("old", Some(v1::ReaderProblem::default())), ("new", None)] {
            let report =
                v1::ReportReaderRequest { reader: name.to_owned(), problem, ..Default::default() };
            readers.note(report, start);
        }
        for (now, expected) in [
            (start, (2, true)),
            (start + READER_PROBLEM_AGE_MAX, (1, false)),
            (start + READER_SILENCE_MAX, (0, false)),
        ] {
            readers.expire(now);
            let running = readers.add_to(Running::default(), now);
            assert_eq!((running.served, running.reader_problem.is_some()), expected);
        }
    }
}
