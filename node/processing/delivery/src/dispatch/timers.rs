//! Timers: retries that are due, and ack timeouts.

use std::cmp::Reverse;
use std::sync::Arc;

use super::consumer::Liveness;
use super::{ConsumerId, Dispatch};
use crate::quotes::OwnReason;

impl<E: Clone> Dispatch<E> {
    /// Handles all retries and timeouts that are due.
    pub fn tick(&mut self, now_ms: u64) {
        self.now_ms = now_ms;
        while let Some((due, _)) = self.waiting.first()
            && *due <= now_ms
        {
            let (_, key) = self.waiting.pop_first().expect("the loop condition has found an entry");
            if let Some(lane) = self.lanes.get_mut(&key) {
                lane.waiting = None;
                self.update_ready(&key);
            }
        }
        while let Some(Reverse((check_at, _))) = self.leases.peek()
            && *check_at <= now_ms
        {
            let Some(Reverse((_, key))) = self.leases.pop() else { break };
            let Some(lane) = self.lanes.get_mut(&key) else { continue };
            lane.leased = false;
            if lane.sent == 0 {
                continue;
            }
            let Some(&position) = lane.queue.front() else { continue };
            let alone = self.settings.group.and_then(|_| self.entries.get(&position));
            let since = alone.map_or(lane.since, |entry| entry.leased_ms);
            let timeout_ms = self.settings.ack_timeout_ms.max(lane.granted_ms);
            let due = since.saturating_add(timeout_ms);
            // In a group, the next event may be due too.
            if due > now_ms || alone.is_some() {
                lane.leased = true;
                // After an update, an extension can bring the timeout forward.
                let check_at = due.min(now_ms.saturating_add(self.settings.ack_timeout_ms));
                self.leases.push(Reverse((check_at, Arc::clone(&key))));
            }
            if due > now_ms {
                continue;
            }
            self.counters.timed_out += 1;
            if let Some((holder, id)) = self.entries.get(&position).and_then(|entry| entry.flight)
                && let Some(consumer) = self.consumers.get_mut(&holder)
            {
                consumer.overdue.insert(key, id, self.settings.max_in_flight);
                if consumer.liveness == Liveness::Extending {
                    consumer.liveness = Liveness::Frozen;
                    self.choose_served();
                }
            }
            if let Some(entry) = self.entries.get_mut(&position) {
                entry.is_slow = true;
            }
            let reason = OwnReason::TIMED_OUT.with(timeout_ms);
            self.retry_or_park(position, reason, None, now_ms);
        }
    }

    /// From now on, an ack timeout shows that the consumer is frozen.
    pub fn expect_extensions(&mut self, id: ConsumerId) {
        if let Some(consumer) = self.consumers.get_mut(&id) {
            consumer.liveness = Liveness::Extending;
            if self.settings.group.is_some() {
                // It drops the later events of a key after a failure, but a group would not take them back.
                consumer.key_window = 1;
            }
        }
    }

    /// Notes that a consumer runs. Returns whether it was frozen.
    pub fn record_request(&mut self, id: ConsumerId) -> bool {
        let was_frozen = self.consumers.get(&id).is_some_and(|it| it.liveness == Liveness::Frozen);
        if was_frozen {
            self.expect_extensions(id);
            self.choose_served();
        }
        was_frozen
    }

    /// The time of the next retry or timeout; `None` if there is none.
    pub fn next_tick_ms(&self) -> Option<u64> {
        let retry = self.waiting.first().map(|(due, _)| *due);
        let lease = self.leases.peek().map(|Reverse((check_at, _))| *check_at);
        retry.into_iter().chain(lease).min()
    }
}
