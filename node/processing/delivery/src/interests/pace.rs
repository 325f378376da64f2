//! Determines the pause between two rounds of notifications.
//!
//! A notification costs as much as many appends, whatever the number of its events. So while the threads that serve
//! requests are busy and many tasks have interests, the pause grows, and each delivery carries more events.

use std::time::Duration;

use reckon_base::limits;
use tokio::time::Instant;

/// The pause, and the measurement for its next change.
#[derive(Debug)]
pub(super) struct Pace {
    pause: Duration,
    since: Instant,
    busy_before: Duration,
}

impl Pace {
    /// `busy`: for how long an average thread has worked so far.
    pub const fn new(now: Instant, busy: Duration) -> Self {
        Self { pause: limits::NOTIFY_PAUSE, since: now, busy_before: busy }
    }

    /// The pause after a round that has notified this many tasks.
    pub fn pause(&mut self, now: Instant, busy: Duration, notified: usize) -> Duration {
        let passed = now.duration_since(self.since);
        if passed >= limits::NOTIFY_PACE_INTERVAL {
            let share = busy.saturating_sub(self.busy_before).div_duration_f64(passed);
            let factor = (share / limits::NOTIFY_BUSY_SHARE).clamp(0.25, 2.0);
            self.pause =
                self.pause.mul_f64(factor).clamp(limits::NOTIFY_PAUSE, limits::NOTIFY_PAUSE_MAX);
            (self.since, self.busy_before) = (now, busy);
        }
        let useful =
            limits::NOTIFY_PAUSE_PER_TASK.saturating_mul(notified.try_into().unwrap_or(u32::MAX));
        self.pause.min(useful).max(limits::NOTIFY_PAUSE)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The pause after each of some seconds, in which the threads were busy for a share of the time.
    fn pauses(shares: &[f64], notified: usize) -> Vec<Duration> {
        let (mut now, mut busy) = (Instant::now(), Duration::ZERO);
        let mut pace = Pace::new(now, busy);
        let after = |share: &f64| {
            now += Duration::from_secs(1);
            busy += Duration::from_secs_f64(*share);
            pace.pause(now, busy, notified)
        };
        shares.iter().map(after).collect()
    }

    #[test]
    fn pause_grows_under_load_and_returns() {
        let pauses = pauses(&[[1.0; 10], [0.05; 10]].concat(), 1_000);
        assert_eq!(pauses[9], limits::NOTIFY_PAUSE_MAX);
        assert_eq!(pauses[13], limits::NOTIFY_PAUSE);
    }

    #[test]
    fn idle_threads_or_few_tasks_keep_shortest_pause() {
        assert_eq!(pauses(&[0.3; 10], 1_000), [limits::NOTIFY_PAUSE; 10]);
        assert_eq!(pauses(&[1.0; 10], 2), [limits::NOTIFY_PAUSE; 10]);
    }
}
