//! Settles deliveries: applies what consumers report about them.

use std::sync::Arc;

use reckon_base::limits::KURRENTDB_MEASUREMENTS_MAX;

use super::consumer::Liveness;
use super::{ConsumerId, Dispatch, Entry, KEY_IS_HELD, Key};

/// The outcome of a delivery, as the consumer reports it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Settlement {
    Ack,
    /// The consumer skipped the event. It counts as finished.
    Skip,
    /// Processing failed. `after_ms` is the pause before the retry; `None`: the backoff of the subscription.
    Retry {
        reason: String,
        after_ms: Option<u64>,
    },
    /// The service behind the consumer has failed. Unless `is_certain`, the event may be the cause.
    Outage {
        reason: String,
        after_ms: Option<u64>,
        is_certain: bool,
    },
    Park {
        reason: String,
    },
}

impl<E: Clone> Dispatch<E> {
    /// Settles a delivery. Returns false if the delivery is already settled or was taken back from the consumer.
    pub fn settle(
        &mut self,
        consumer: ConsumerId,
        id: u64,
        settlement: Settlement,
        now_ms: u64,
    ) -> bool {
        let held = self.consumers.get(&consumer).and_then(|it| it.in_flight.get(&id).copied());
        let Some(position) = held else {
            self.counters.late += 1;
            self.consumers.entry(consumer).and_modify(|it| it.overdue.remove_delivery(id));
            return false;
        };
        if let Some(consumer) = self.consumers.get_mut(&consumer)
            && !consumer.overdue.is_empty()
            && let Some(entry) = self.entries.get(&position)
        {
            consumer.overdue.remove_key(&entry.key);
        }
        if self.settings.group.is_some()
            && let Some((consumer, entry)) =
                self.consumers.get_mut(&consumer).zip(self.entries.get(&position))
        {
            consumer.settlement_ms.push_front(now_ms.saturating_sub(entry.leased_ms));
            consumer.settlement_ms.truncate(KURRENTDB_MEASUREMENTS_MAX);
        }
        if !matches!(settlement, Settlement::Retry { .. } | Settlement::Outage { .. }) {
            self.has_failed_last = false;
            self.counters.processed_at_ms = Some(now_ms);
        }
        match settlement {
            Settlement::Ack => {
                let delivered_ms = self.entries.get(&position).map(|entry| entry.leased_ms);
                self.accepted_ms = self.accepted_ms.max(delivered_ms);
                self.outage = None;
                self.counters.acknowledged += 1;
                self.finish_and_restart_timeout(position, now_ms);
            }
            Settlement::Skip => {
                self.counters.skipped += 1;
                self.finish_and_restart_timeout(position, now_ms);
            }
            Settlement::Park { reason } => self.park(position, reason, now_ms),
            Settlement::Retry { reason, after_ms } => {
                self.outage = None;
                self.retry_or_park(position, reason, after_ms, now_ms);
            }
            Settlement::Outage { reason, after_ms, is_certain } => {
                self.retry_after_outage(position, reason, after_ms, is_certain, now_ms);
            }
        }
        self.counters.settled_at_ms = Some(now_ms);
        true
    }

    /// Restarts the ack timeout of a delivery, unless it is settled or was taken back.
    pub fn extend(&mut self, consumer: ConsumerId, id: u64, now_ms: u64) {
        let may_hang = self.last_slow_failure.is_some_and(|it| self.entries.contains_key(&it));
        if let Some(consumer) = self.consumers.get(&consumer)
            && let Some(position) = consumer.in_flight.get(&id)
            && let Some(entry) = self.entries.get_mut(position)
            && let Some(lane) = self.lanes.get_mut(&entry.key)
        {
            entry.leased_ms = now_ms;
            entry.is_slow = true;
            lane.restart_timeout(now_ms);
            // A slow handler is no stall, unless it keeps failing. Events behind a hanging one are extended too.
            if !self.has_failed_last && !may_hang && !consumer.overdue.contains(&entry.key) {
                self.counters.processed_at_ms = Some(now_ms);
            }
        }
    }

    /// Acknowledges all deliveries of the consumer up to and including an id.
    pub fn ack_upto(&mut self, consumer: ConsumerId, id: u64, now_ms: u64) {
        let Some(held) = self.consumers.get(&consumer) else { return };
        let ids: Vec<u64> = held.in_flight.range(..=id).map(|(&id, _)| id).collect();
        for id in ids {
            self.settle(consumer, id, Settlement::Ack, now_ms);
        }
    }

    /// Notes that a consumer leaves without having given its pending events to a handler.
    pub fn leave_unhandled(&mut self, consumer: ConsumerId) {
        if let Some(consumer) = self.consumers.get_mut(&consumer) {
            consumer.handles_no_more = true;
        }
    }

    /// Finishes all events up to and including a position, also those that are pending at other consumers.
    pub fn ack_everything_upto(&mut self, position: u64, now_ms: u64) {
        let done: Vec<u64> = self.entries.range(..=position).map(|(&at, _)| at).collect();
        for position in done {
            self.revoke_from_extending_consumer(position);
            self.counters.acknowledged += 1;
            self.finish_and_restart_timeout(position, now_ms);
        }
        self.finished += 1;
        self.done_to = self.done_to.max(position + 1);
        self.read_to = self.read_to.max(position + 1);
        self.counters.settled_at_ms = Some(now_ms);
        self.counters.processed_at_ms = Some(now_ms);
    }

    /// Takes back a pending event, and those of its key behind it, from a consumer that extends its timeouts. Its handler
    /// may still run or fail, and the later events would time out meanwhile. Other consumers may acknowledge by position.
    fn revoke_from_extending_consumer(&mut self, position: u64) {
        if let Some(entry) = self.entries.get(&position)
            && let Some((holder, _)) = entry.flight
            && self.consumers.get(&holder).is_some_and(|it| it.liveness != Liveness::Unknown)
        {
            self.revoke_from(&Arc::clone(&entry.key), position);
        }
    }

    /// Finishes an event, and restarts the ack timeout for the next event of its key.
    fn finish_and_restart_timeout(&mut self, position: u64, now_ms: u64) {
        if let Some(entry) = self.finish(position)
            && let Some(lane) = self.lanes.get_mut(&entry.key)
        {
            lane.restart_timeout(now_ms);
        }
    }

    /// Schedules the retry of a failed event, or parks it after too many failures. Pending events of the same key
    /// behind it are taken back.
    pub(super) fn retry_or_park(
        &mut self,
        position: u64,
        reason: String,
        after_ms: Option<u64>,
        now_ms: u64,
    ) {
        let Some(entry) = self.entries.get_mut(&position) else { return };
        self.has_failed_last |= entry.is_slow || entry.failures > 0;
        if entry.is_slow {
            self.last_slow_failure = Some(position);
        }
        entry.failures += 1;
        entry.record_failure(&reason, now_ms);
        let failures = entry.failures;
        let key = Arc::clone(&entry.key);
        self.now_ms = now_ms;
        if self.settings.group.is_some()
            && let Some(lane) = self.lanes.get_mut(&key)
        {
            lane.move_behind_sent(position);
        }
        self.revoke_from(&key, position);
        if failures > self.settings.max_retries {
            self.has_failed_last = false;
            self.park(position, reason, now_ms);
            return;
        }
        self.counters.retried += 1;
        let pause_ms = after_ms.unwrap_or_else(|| self.settings.backoff_ms(failures));
        if let Some(lane) = self.lanes.get_mut(&key) {
            if self.settings.group.is_some() {
                lane.sort_retries();
            }
            lane.delay_until(position, now_ms.saturating_add(pause_ms));
            #[cfg(feature = "planted-bugs")]
            if reckon_base::planted::has(reckon_base::planted::Planted::RetryOvertaken)
                && let Some(index) = lane.index_of(position)
            {
                lane.queue.remove(index);
                lane.queue.push_back(position);
            }
        }
        self.update_ready(&key);
    }

    /// Takes back all events of a key that are in flight, from a position on.
    pub(super) fn revoke_from(&mut self, key: &Key, position: u64) {
        let Some(lane) = self.lanes.get_mut(key) else { return };
        let index = lane.index_of(position).unwrap_or(0).min(lane.sent);
        for sent in lane.queue.range(index..lane.sent) {
            let Some(entry) = self.entries.get_mut(sent) else { continue };
            let Some((consumer, id)) = entry.flight.take() else { continue };
            // The later events have only waited for this one.
            entry.attempts -= u32::from(*sent != position);
            self.in_flight -= 1;
            if let Some(consumer) = self.consumers.get_mut(&consumer) {
                consumer.in_flight.remove(&id);
            }
        }
        lane.sent = index;
        // The consumer of a group keeps its other events.
        if self.settings.group.is_none() || index == 0 {
            self.epoch += 1;
            lane.epoch = self.epoch;
        }
        if index == 0 {
            lane.bound = None;
        }
        self.update_ready(key);
    }

    /// Parks an event, and with `hold_key` also the events of its key behind it.
    pub(super) fn park(&mut self, position: u64, reason: String, now_ms: u64) {
        let Some(entry) = self.finish(position) else { return };
        let Entry { key, event, attempts, replayed, .. } = entry;
        if replayed {
            // The report lists the event as parked, which includes the end of its replay.
            self.replayed.remove(&position);
        }
        // With the reason of held events, the failed one would be replayed without a request.
        let reason = if reason == KEY_IS_HELD { format!("{reason:?}") } else { reason };
        self.park_event(position, Arc::clone(&key), event, attempts, reason);
        if self.settings.hold_key {
            self.resuming.remove(&key);
            self.hold_lane(&key, 0);
        } else if let Some(lane) = self.lanes.get_mut(&key) {
            lane.restart_timeout(now_ms);
        }
    }
}
