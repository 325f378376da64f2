//! Decides what a consumer requests, handles and reports. `node/clients/consume-cases.json` has examples.
//!
//! Pure: callers pass the time, run the handlers and send the requests.

mod lane;
#[cfg(test)]
mod model_tests;
mod requests;
mod terms;
#[cfg(test)]
mod tests;

use std::collections::{HashMap, VecDeque};
use std::mem::take;
use std::time::Duration;

pub use lane::key_of;
use lane::{Lane, Lease};
pub use requests::Request;
pub use terms::Handling;
use terms::Terms;
use tokio::time::Instant;

use super::Settlement;
use super::limits::{ACK_DELAY, HANDLER_SAMPLES, PREFETCH_PAUSE_EVENTS, REVOKED_KEYS_MAX};
use crate::v1;

/// The unsettled deliveries of a consumer. Call [`Window::advance`] after each change, and once per tick.
#[derive(Debug)]
pub struct Window {
    /// The caller sends and removes them.
    pub requests: Vec<Request>,
    /// Their handlers are given up, for this reason. The caller removes them, and must not pass on their results.
    pub hung: Vec<(v1::Delivery, String)>,
    pub terms: Terms,
    pub leftover: Leftover,
    /// The number of events that may still be settled.
    pub events_left: usize,

    handling: Handling,
    can_extend: bool,
    knows_updates: bool,
    phase: Phase,
    has_abandoned: bool,
    /// Deliveries with the time of their arrival. Their ack timeouts may be running.
    waiting: VecDeque<(v1::Delivery, Instant)>,
    waiting_renewed: Instant,
    lanes: HashMap<String, Lane>,
    /// The keys whose handlers have ended, with their later events.
    finished: Vec<(String, VecDeque<v1::Delivery>)>,
    /// The number of deliveries of this call that wait or run.
    held: usize,
    revocations: HashMap<String, Revocation>,
    check_due: Instant,
    acks: Vec<u64>,
    acks_due: Instant,
    /// The unmet demand.
    demand: usize,
    /// No delivery id exceeds the sum of all demands.
    demand_sum: u64,
    demanded: Instant,
    acks_in_a_row: u32,
    handler_mean: Duration,
    /// The number of events to handle without prefetching or batches.
    prefetch_pause: usize,
}

/// The events of a call that the store delivers again.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Leftover {
    None,
    Retries,
    HandedBack,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Phase {
    Open,
    Draining,
    Stopping,
    Left,
}

/// The store has taken back the deliveries of a key up to this epoch and id, or may have.
#[derive(Debug, Clone, Copy)]
struct Revocation {
    epoch: u64,
    last_id: u64,
    is_certain: bool,
}

impl Window {
    /// A window without a call.
    pub fn new(handling: Handling, events_left: usize, now: Instant) -> Self {
        Self {
            requests: Vec::new(),
            hung: Vec::new(),
            terms: Terms::new(&v1::SubscriptionDefinition::default(), handling),
            leftover: Leftover::None,
            events_left,
            handling,
            can_extend: false,
            knows_updates: false,
            phase: Phase::Left,
            has_abandoned: false,
            waiting: VecDeque::new(),
            waiting_renewed: now,
            lanes: HashMap::new(),
            finished: Vec::new(),
            held: 0,
            revocations: HashMap::new(),
            check_due: now,
            acks: Vec::new(),
            acks_due: now,
            demand: 0,
            demand_sum: 0,
            demanded: now,
            acks_in_a_row: 0,
            handler_mean: Duration::ZERO,
            prefetch_pause: 0,
        }
    }

    /// Begins a call. The handlers of earlier calls block their keys until they end.
    pub fn connect(&mut self, opened: &v1::ConsumerOpened, now: Instant) {
        let definition = opened.subscription.as_ref().and_then(|it| it.definition.as_ref());
        *self = Self {
            terms: definition.map_or(self.terms, |it| Terms::new(it, self.handling)),
            can_extend: opened.can_extend,
            knows_updates: opened.reports_updates,
            phase: Phase::Open,
            lanes: take(&mut self.lanes),
            prefetch_pause: self.prefetch_pause,
            ..Self::new(self.handling, self.events_left, now)
        };
    }

    /// Forgets the deliveries of a call that has ended.
    pub fn disconnect(&mut self) {
        self.phase = Phase::Left;
        self.waiting.clear();
        self.finished.clear();
        self.held = 0;
        for lane in self.lanes.values_mut() {
            lane.lease = Lease::Disconnected;
            lane.behind.clear();
        }
    }

    /// Follows a changed definition. The store does not shorten running ack timeouts.
    pub fn update(&mut self, definition: &v1::SubscriptionDefinition, now: Instant) {
        let terms = Terms::new(definition, self.handling);
        for lane in self.lanes.values_mut() {
            lane.renew(&self.terms, now);
            lane.run_max = lane.run_max.max(terms.run_max);
        }
        self.check_due = now;
        self.waiting_renewed = now;
        if terms.key_window != self.terms.key_window {
            self.hand_back();
        }
        self.terms = terms;
    }

    pub fn has_left(&self) -> bool {
        self.phase == Phase::Left
    }

    pub fn receive(&mut self, delivery: v1::Delivery, now: Instant) {
        self.demand = self.demand.saturating_sub(1);
        self.held += 1;
        self.waiting.push_back((delivery, now));
    }

    /// The deliveries for the handler of a key.
    pub fn batch_of(&self, key: &str) -> &[v1::Delivery] {
        &self.lanes[key].running
    }

    /// Whether the call of this key's handler has ended.
    pub fn is_disconnected(&self, key: &str) -> bool {
        self.lanes[key].lease == Lease::Disconnected
    }

    /// Whether the ack timeout of this key's handler has passed, as in a process that was suspended.
    pub fn has_expired(&self, key: &str, now: Instant) -> bool {
        let lane = &self.lanes[key];
        lane.lease == Lease::Expired || now - lane.renewed > self.terms.ack_timeout
    }

    /// Records the result of a handler.
    pub fn finish(&mut self, key: &str, settlement: Settlement, now: Instant) {
        let Some((owned_key, mut lane)) = self.lanes.remove_entry(key) else { return };
        let is_taken_back = lane.redelivery().is_some();
        self.finished.push((owned_key, take(&mut lane.behind)));
        if lane.lease == Lease::Disconnected {
            return;
        }
        let renewed = lane.renewed;
        lane.renew(&self.terms, now);
        let is_retry =
            matches!(settlement, Settlement::Retry { .. } | Settlement::Unavailable { .. });
        let is_park = matches!(settlement, Settlement::Park { .. });
        if lane.running.len() > 1 && lane.lease != Lease::Valid {
            self.hand_back();
        }
        if lane.running.len() > 1 && (is_retry || is_park) {
            // The events run again one by one, so that only the failing ones use up retries.
            self.prefetch_pause = lane.running.len();
            self.put_back(lane.running.into(), renewed);
            return;
        }
        if !is_taken_back {
            self.events_left = self.events_left.saturating_sub(lane.running.len());
        }
        self.report(&lane, settlement, now);
        let may_hold_key = is_park && (self.terms.holds_keys || !self.knows_updates);
        if !is_retry && !may_hold_key && lane.lease == Lease::Valid {
            return;
        }
        self.acks_in_a_row = 0;
        if is_retry || lane.lease == Lease::Expired {
            self.leftover = self.leftover.max(Leftover::Retries);
        }
        if lane.lease == Lease::Expired {
            // A handler that blocks its thread lets prefetched events time out. They must not time out again.
            self.prefetch_pause = PREFETCH_PAUSE_EVENTS;
        }
        let epoch = lane.running[0].epoch;
        let revocation = Revocation { epoch, last_id: self.demand_sum, is_certain: is_retry };
        self.revocations.insert(key.to_owned(), revocation);
        if self.revocations.len() > REVOKED_KEYS_MAX {
            self.hand_back();
        }
    }

    /// Stops because a handler has ended without a result.
    pub fn abandon(&mut self, key: &str) {
        self.lanes.remove(key);
        self.has_abandoned = true;
        self.stop();
    }

    /// Requests no more events, and leaves after the received ones.
    pub fn drain(&mut self) {
        self.phase = self.phase.max(Phase::Draining);
    }

    /// Leaves after the running handlers.
    pub fn stop(&mut self) {
        self.phase = self.phase.max(Phase::Stopping);
    }

    /// Replaces the call. Only the end of a call returns events without counting a failure.
    pub fn hand_back(&mut self) {
        self.leftover = Leftover::HandedBack;
        self.stop();
    }

    /// Adds the requests that are due, and returns the keys whose handlers must start.
    pub fn advance(&mut self, now: Instant) -> Vec<String> {
        let is_check_due = now >= self.check_due;
        if is_check_due {
            self.check_due = now + self.terms.wait_max;
            self.give_up_hanging(now);
        }
        if self.has_left() {
            return Vec::new();
        }
        if self.events_left == 0 {
            self.stop();
        }
        let waited = self.waiting.front().map_or(Duration::ZERO, |(_, since)| now - *since);
        let silence = waited.min(now - self.waiting_renewed);
        let may_wait = self.keeps_waiting() && silence < self.terms.ack_timeout / 2;
        if waited > self.terms.wait_max && !may_wait {
            self.hand_back();
        }
        let mut starts = self.continue_lanes(now);
        self.assign_waiting(&mut starts, now);
        let is_idle = self.phase != Phase::Open && self.lanes.is_empty();
        if is_idle || silence + self.terms.wait_max > self.terms.ack_timeout {
            self.leave();
        } else {
            if is_check_due && self.can_extend {
                self.extend(now);
            }
            self.request(!starts.is_empty(), now);
        }
        starts
    }

    fn report(&mut self, lane: &Lane, settlement: Settlement, now: Instant) {
        let took = now - lane.began;
        self.acks_in_a_row = self.acks_in_a_row.saturating_add(1);
        let samples = self.acks_in_a_row.min(HANDLER_SAMPLES);
        self.handler_mean = (self.handler_mean * (samples - 1) + took) / samples;
        self.prefetch_pause = self.prefetch_pause.saturating_sub(1);
        self.held -= lane.running.len();
        if took >= ACK_DELAY {
            self.acks_due = now;
        }
        let ids = lane.running.iter().map(|it| it.id);
        let mut settle = v1::Settle::default();
        match settlement {
            Settlement::Ack => return self.acks.extend(ids),
            Settlement::Skip => settle.skip.extend(ids),
            failure => failure.add_to(&mut settle, lane.running[0].id),
        }
        self.settle(settle);
    }

    fn give_up_hanging(&mut self, now: Instant) {
        let hanging = self.lanes.values().filter(|lane| now - lane.began >= lane.run_max);
        let mut hanging: Vec<_> = hanging.map(|it| (it.running[0].clone(), it.run_max)).collect();
        hanging.sort_unstable_by_key(|(first, _)| first.id);
        for (first, run_max) in hanging {
            let reason = format!("the handler did not end within {} ms", run_max.as_millis());
            self.finish(key_of(&first), Settlement::retry(&reason), now);
            self.hung.push((first, reason));
        }
    }

    fn continue_lanes(&mut self, now: Instant) -> Vec<String> {
        let mut starts = Vec::new();
        for (key, mut behind) in take(&mut self.finished) {
            while behind.front().is_some_and(|next| self.is_revoked(next)) {
                behind.pop_front();
                self.held -= 1;
            }
            if self.free_handlers() > 0
                && let Some(next) = behind.pop_front()
            {
                starts.push(key.clone());
                self.lanes.insert(key, Lane { behind, ..Lane::new(next, &self.terms, now) });
            } else {
                let since = self.waiting.front().map_or(now, |(_, since)| *since);
                self.put_back(behind, since);
            }
        }
        starts
    }

    /// Keeps the order of arrival, so that a sole handler sees the order of the store.
    fn assign_waiting(&mut self, starts: &mut Vec<String>, now: Instant) {
        while let Some((delivery, since)) = self.waiting.pop_front() {
            let key = key_of(&delivery);
            if self.handling.batch_max == 1
                && let Some(lane) = self.lanes.get_mut(key)
            {
                self.held -= lane.push(delivery);
                continue;
            }
            if self.is_revoked(&delivery) {
                self.held -= 1;
                continue;
            }
            if self.free_handlers() > 0 {
                starts.push(key.to_owned());
                self.lanes.insert(key.to_owned(), Lane::new(delivery, &self.terms, now));
            } else if let Some(first) = starts.first()
                && self.fits_batch(first, &delivery)
                && let Some(lane) = self.lanes.get_mut(first)
            {
                lane.running.push(delivery);
            } else {
                self.waiting.push_front((delivery, since));
                break;
            }
        }
    }

    fn put_back(&mut self, deliveries: VecDeque<v1::Delivery>, since: Instant) {
        for delivery in deliveries.into_iter().rev() {
            self.waiting.push_front((delivery, since));
        }
    }

    /// A new call would wait for the slowest handler, and no other consumer could take the events.
    fn keeps_waiting(&self) -> bool {
        self.can_extend && self.handling.concurrency > 1 && self.terms.pool_size == 1
    }

    fn free_handlers(&self) -> usize {
        let handlers = if self.phase < Phase::Stopping { self.handling.concurrency } else { 0 };
        handlers.min(self.events_left).saturating_sub(self.lanes.len())
    }

    fn batch_size(&self) -> usize {
        if self.prefetch_pause > 0 { 1 } else { self.handling.batch_max.min(self.events_left) }
    }

    /// A retried event runs alone, because it may fail again.
    fn fits_batch(&self, key: &str, delivery: &v1::Delivery) -> bool {
        let batch = self.batch_of(key);
        self.phase < Phase::Stopping
            && batch.len() < self.batch_size()
            && batch[0].attempt.max(delivery.attempt) <= 1
    }

    /// Hands all events back if only the store knows the answer.
    fn is_revoked(&mut self, delivery: &v1::Delivery) -> bool {
        let key = key_of(delivery);
        let Some(&revoked) = self.revocations.get(key) else { return false };
        if delivery.epoch > revoked.epoch || delivery.id > revoked.last_id {
            self.revocations.remove(key);
            return false;
        }
        if !revoked.is_certain {
            self.hand_back();
        }
        revoked.is_certain
    }
}
