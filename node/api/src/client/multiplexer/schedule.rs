//! Decides when a client opens a multiplexed call. Pure.

use std::time::Duration;

use tokio::time::Instant;

use super::limits::{PAUSE_FIRST, PAUSE_MAX, PERIOD, PERIOD_REQUESTS_MIN};

#[derive(Debug, Default)]
pub struct Schedule {
    period_end: Option<Instant>,
    requests: u32,
    paused_until: Option<Instant>,
    pause: Duration,
}

impl Schedule {
    /// Counts a short request. Returns whether a new call is due.
    pub fn count_request(&mut self, now: Instant) -> bool {
        if self.period_end <= Some(now) {
            self.period_end = Some(now + PERIOD);
            self.requests = 0;
        }
        self.requests = self.requests.saturating_add(1);
        self.requests == PERIOD_REQUESTS_MIN && !self.is_paused(now)
    }

    pub fn is_paused(&self, now: Instant) -> bool {
        self.paused_until > Some(now)
    }

    /// A call was refused, has broken, or has not answered in time.
    pub fn record_failure(&mut self, now: Instant) {
        if !self.is_paused(now) {
            self.pause = (self.pause * 2).clamp(PAUSE_FIRST, PAUSE_MAX);
            self.paused_until = Some(now + self.pause);
        }
    }

    /// A call has answered all its items, and has ended.
    pub fn record_success(&mut self, now: Instant) {
        if !self.is_paused(now) {
            self.pause = Duration::ZERO;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The seconds in which a call opens. Each one fails if `fails` says so.
    fn openings(per_second: u32, seconds: u64, fails: impl Fn(u64) -> bool) -> Vec<u64> {
        let start = Instant::now();
        let mut schedule = Schedule::default();
        let mut opened = Vec::new();
        for second in 0..seconds {
            let now = start + Duration::from_secs(second);
            for _ in 0..per_second {
                if !schedule.count_request(now) {
                    continue;
                }
                opened.push(second);
                if fails(second) {
                    schedule.record_failure(now);
                    schedule.record_failure(now);
                } else {
                    schedule.record_success(now);
                }
            }
        }
        opened
    }

    #[test]
    fn busy_client_opens_one_call_per_period() {
        assert_eq!(openings(PERIOD_REQUESTS_MIN - 1, 3, |_| false), [0; 0]);
        assert_eq!(openings(1_000, 3, |_| false), [0, 1, 2]);
    }

    #[test]
    fn pause_doubles_until_a_call_succeeds() {
        assert_eq!(openings(100, 200, |_| true), [0, 2, 6, 14, 30, 62, 122, 182]);
        assert_eq!(openings(100, 10, |second| second != 6), [0, 2, 6, 7, 9]);
    }
}
