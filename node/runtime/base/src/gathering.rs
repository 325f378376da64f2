//! Lets small requests wait for each other while the threads that serve clients are saturated.
//!
//! Saturated threads pass on one request after the other, so groups stay small, and the fixed cost of each group takes
//! processor time from these threads. A wait then raises the rate. While they have idle time, no request waits.

use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::{Instant, timeout};

use crate::environment::busy_time;
use crate::limits;

/// Decides when a group is complete. One task collects the groups.
#[derive(Debug, Default)]
pub struct Gathering {
    state: Mutex<State>,
    completed: Notify,
}

#[derive(Debug, Default)]
struct State {
    /// The size from which a group is complete.
    wanted: usize,
    /// The size of the open group, and that of the one before it.
    arrived: usize,
    previous: usize,
    is_urgent: bool,
    /// The time of the last sample, and the busy time until then.
    sample: Option<(Instant, Duration)>,
}

impl Gathering {
    /// Counts a request that may wait. Must be called on the threads that serve clients.
    pub fn add(&self) {
        let mut state = self.state.lock();
        state.adapt(Instant::now(), busy_time);
        state.arrived += 1;
        if state.is_complete() {
            self.completed.notify_waiters();
        }
    }

    /// Completes the open group, for a request that must not wait.
    pub fn complete(&self) {
        self.state.lock().is_urgent = true;
        self.completed.notify_waiters();
    }

    /// Waits until the open group is complete, but at most [`limits::GATHERING_WAIT_MAX`]. Then begins the next one.
    pub async fn wait(&self) {
        let completed = self.completed.notified();
        if !self.state.lock().is_complete() {
            let _ = timeout(limits::GATHERING_WAIT_MAX, completed).await;
        }
        self.state.lock().close();
    }
}

impl State {
    /// A group without new requests has only those that did not fit into the previous one.
    const fn is_complete(&self) -> bool {
        self.is_urgent || self.arrived == 0 || self.arrived >= self.wanted
    }

    fn close(&mut self) {
        if !self.is_complete() {
            // There are too few clients for such a group.
            self.wanted = self.arrived * 3 / 4;
        }
        (self.previous, self.arrived, self.is_urgent) = (self.arrived, 0, false);
    }

    fn adapt(&mut self, now: Instant, busy_time: impl Fn() -> Duration) {
        let (since, busy_before) = *self.sample.get_or_insert_with(|| (now, busy_time()));
        if now < since + limits::GATHERING_SAMPLE_INTERVAL {
            return;
        }
        let (_, busy) = *self.sample.insert((now, busy_time()));
        let percent =
            busy.saturating_sub(busy_before).as_micros() * 100 / (now - since).as_micros();
        let saturated = limits::SATURATED_PERCENT;
        if percent < saturated / 2 {
            self.wanted = 0;
        } else if percent < saturated {
            self.wanted = self.wanted * 7 / 8;
        } else if self.previous >= limits::GATHERED_MIN {
            self.wanted = (self.wanted + 1).min(limits::GATHERED_MAX);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use super::*;

    /// The wanted size after intervals in which the threads were busy for these percentages.
    fn wanted_after(group: usize, percentages: &[u32]) -> usize {
        let (mut now, mut busy) = (Instant::now(), Duration::ZERO);
        let mut state = State { previous: group, sample: Some((now, busy)), ..State::default() };
        for &percent in percentages {
            now += limits::GATHERING_SAMPLE_INTERVAL;
            busy += limits::GATHERING_SAMPLE_INTERVAL * percent / 100;
            state.adapt(now, || busy);
        }
        state.wanted
    }

    #[test]
    fn groups_grow_only_with_saturation_and_concurrency() {
        assert_eq!(wanted_after(8, &[100; 1_000]), limits::GATHERED_MAX);
        assert_eq!(wanted_after(8, &[50; 1_000]), 0);
        assert_eq!(wanted_after(1, &[100; 1_000]), 0, "one writer beside a long read");
        assert_eq!(wanted_after(8, &[100, 100, 100, 50]), 2);
        assert_eq!(wanted_after(8, &[100, 100, 100, 10]), 0, "the load has ended");
    }

    #[tokio::test(start_paused = true)]
    async fn group_waits_for_size_urgency_or_timeout() {
        let gathering = Gathering::default();
        gathering.state.lock().wanted = 2;
        for end in [Gathering::add, Gathering::complete] {
            gathering.add();
            let mut waiting = pin!(gathering.wait());
            assert!(futures::poll!(&mut waiting).is_pending());
            end(&gathering);
            assert!(futures::poll!(&mut waiting).is_ready());
        }
        gathering.add();
        gathering.wait().await;
        gathering.add();
        assert!(futures::poll!(pin!(gathering.wait())).is_ready(), "a single client waits once");
    }
}
