//! The dispatch of a subscription decides which consumer receives which event, and when an event is finished. Its
//! inputs are events, demand, settlements and the time. Its outputs are deliveries and reports of the progress.
//!
//! Pure: it has no clock, network or store. Callers pass the time in milliseconds since any fixed moment. Of an event,
//! it only uses the position, the key and the size.
//!
//! Events with the same key are delivered in order, to one consumer at a time. The `key_window` of a consumer is the
//! number of pending events with the same key that it accepts. With a window of 1, it receives the next event of a key
//! only after the previous one is finished. With a larger window, it receives the next events ahead.
//!
//! If an event fails or times out, all pending events of its key behind it are taken back: the epoch of the key rises,
//! and the events are redelivered, possibly to another consumer. The settlement of a delivery that was taken back has
//! no effect. Only a [group](Settings::group) takes back the failed event alone.
//!
//! A parked event is excluded from delivery, for example after too many failures, until it is replayed or
//! discarded.

#![deny(clippy::disallowed_methods)]

mod consumer;
#[cfg(test)]
mod group_tests;
mod hand_out;
mod holds;
mod lane;
mod outage;
mod overdue;
mod pins;
mod progress;
mod settings;
mod settle;
mod status;
#[cfg(test)]
mod tests;
mod timers;
mod withhold;

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, BinaryHeap, HashMap};
use std::sync::Arc;

use consumer::{Consumer, Liveness};
pub use consumer::{ConsumerId, Demand, Role};
use foldhash::quality::RandomState;
pub use hand_out::Delivery;
pub use holds::KEY_IS_HELD;
use lane::Lane;
use pins::Pins;
pub use progress::{ParkedEvent, Reported};
use reckon_base::metrics::Counters;
use reckon_engine::engine::Dropped;
pub use settings::{Overflow, Settings};
pub use settle::Settlement;
pub use status::EventFailure;

use crate::group::GroupStrategy;
use crate::quotes::OwnReason;

/// The key of an event: the stream id, or the result of the subscription's key expression.
pub type Key = Arc<str>;

/// An event that is offered to the dispatch.
#[derive(Debug, Clone)]
pub struct Offered<E> {
    pub position: u64,
    pub key: Key,
    /// Size in bytes.
    pub weight: usize,
    pub event: E,
    /// The number of times that it failed before.
    pub failures: u32,
    /// Whether the event was parked and is being replayed.
    pub replayed: bool,
}

impl<E> Offered<E> {
    /// The same offer with another form of its event.
    pub fn map<F>(self, convert: impl FnOnce(E) -> F) -> Offered<F> {
        let Self { position, key, weight, event, failures, replayed } = self;
        Offered { position, key, weight, event: convert(event), failures, replayed }
    }
}

/// The buffer is full, and the overflow strategy is [`Overflow::Error`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct BufferFull;

/// An unfinished event.
#[derive(Debug)]
struct Entry<E> {
    key: Key,
    weight: usize,
    event: E,
    failures: u32,
    /// The number of failures that were outages of a service, and are not in `failures`.
    outages: u32,
    /// The number of consumers that were lost while the event was pending at them.
    losses: u32,
    /// A delivery was extended or has timed out.
    is_slow: bool,
    deliveries: u32,
    /// The deliveries, except those that were taken back while they waited behind another event of the key.
    attempts: u32,
    replayed: bool,
    /// The consumer at which the event is pending, and the id of the delivery.
    flight: Option<(ConsumerId, u64)>,
    /// The time of its last delivery or extension.
    leased_ms: u64,
    failure: Option<Box<EventFailure>>,
}

/// The unfinished events of a subscription, and its consumers.
#[derive(Debug)]
pub struct Dispatch<E> {
    settings: Settings,
    consumers: BTreeMap<ConsumerId, Consumer>,
    /// The consumer that received the last delivery. The next delivery goes to a consumer after it in the order of ids,
    /// if one has demand.
    last_receiver: ConsumerId,
    pins: Pins,
    entries: BTreeMap<u64, Entry<E>>,
    lanes: HashMap<Key, Lane, RandomState>,
    /// The next events of the keys that are not bound to a consumer.
    ready: BTreeSet<u64>,
    /// Keys whose next event waits for its retry, ordered by the time of the retry.
    waiting: BTreeSet<(u64, Key)>,
    /// When to check the ack timeout of keys that are bound to a consumer. The timeout may have restarted in the
    /// meantime.
    leases: BinaryHeap<Reverse<(u64, Key)>>,
    in_flight: usize,
    /// The number of unfinished events that were pending at a consumer when it was lost.
    suspects: usize,
    /// The number of unfinished events that are replayed.
    replays: usize,
    /// Size of all unfinished events, in bytes.
    weight: usize,
    /// The highest epoch of any key.
    epoch: u64,
    /// The time as of the last call that passed it.
    now_ms: u64,
    /// Every unfinished event below this position was delivered at least once, except for replayed ones.
    undelivered_from: u64,
    /// All events below this position have been offered.
    read_to: u64,
    /// The position after the highest finished one.
    done_to: u64,
    /// Held keys, with the number of parked events of each: new events of these keys are parked at once.
    held: BTreeMap<Key, u64>,
    /// Held keys whose events from this position on wait in their lanes: see [`Self::resume`].
    resuming: BTreeMap<Key, u64>,
    parked: Vec<ParkedEvent<E>>,
    dropped: Vec<Dropped>,
    /// Whether the next dropped event extends the last range in `dropped`.
    dropping: bool,
    replayed: BTreeSet<u64>,
    counters: Counters,
    /// No event was processed or parked since the last slow or repeated failure.
    has_failed_last: bool,
    /// The position of the last event whose handler was slow and has then failed. It may hang again.
    last_slow_failure: Option<u64>,
    /// The latest time of a delivery that was acknowledged.
    accepted_ms: Option<u64>,
    /// See [`Self::outage`].
    outage: Option<(E, String)>,
    /// The number of events that were finished since the last report.
    finished: u64,
}

impl<E: Clone> Dispatch<E> {
    /// A dispatch without events and consumers. Everything below `read_to` counts as finished, except for events that
    /// are offered later.
    pub fn new(settings: Settings, read_to: u64) -> Self {
        Self {
            settings,
            consumers: BTreeMap::new(),
            last_receiver: ConsumerId(0),
            pins: Pins::default(),
            entries: BTreeMap::new(),
            lanes: HashMap::default(),
            ready: BTreeSet::new(),
            waiting: BTreeSet::new(),
            leases: BinaryHeap::new(),
            in_flight: 0,
            suspects: 0,
            replays: 0,
            weight: 0,
            epoch: 0,
            now_ms: 0,
            undelivered_from: 0,
            read_to,
            done_to: read_to,
            held: BTreeMap::new(),
            resuming: BTreeMap::new(),
            parked: Vec::new(),
            dropped: Vec::new(),
            dropping: false,
            replayed: BTreeSet::new(),
            counters: Counters::default(),
            has_failed_last: false,
            last_slow_failure: None,
            accepted_ms: None,
            outage: None,
            finished: 0,
        }
    }

    pub const fn settings(&self) -> &Settings {
        &self.settings
    }

    /// Changes the settings. Consumers that go on standby keep their pending events. No running ack timeout becomes
    /// shorter.
    pub fn set_settings(&mut self, settings: Settings) {
        for lane in self.lanes.values_mut() {
            lane.granted_ms = lane.granted_ms.max(self.settings.ack_timeout_ms);
        }
        if settings.ack_timeout_ms < self.settings.ack_timeout_ms {
            let keys = self.leases.drain().map(|Reverse((_, key))| key);
            self.leases = keys.map(|key| Reverse((self.now_ms, key))).collect();
        }
        self.settings = settings;
        self.continue_released_keys();
        self.choose_served();
    }

    /// Adds a consumer. `key_window` is the maximum number of pending events with the same key, at least 1.
    pub fn attach(&mut self, id: ConsumerId, demand: Demand, key_window: usize) {
        self.consumers.insert(id, Consumer::new(demand, key_window.max(1)));
        self.choose_served();
    }

    /// Limits the number of pending events of a consumer.
    pub fn limit_pending(&mut self, id: ConsumerId, pending_max: usize) {
        if let Some(consumer) = self.consumers.get_mut(&id) {
            consumer.pending_max = pending_max;
        }
    }

    /// Removes a consumer. Its pending events are redelivered at once, and do not count as failed.
    pub fn detach(&mut self, id: ConsumerId) {
        let Some(consumer) = self.consumers.remove(&id) else { return };
        let mut keys = BTreeSet::new();
        for position in consumer.in_flight.into_values() {
            let Some(entry) = self.entries.get_mut(&position) else { continue };
            entry.flight = None;
            self.in_flight -= 1;
            // Ids ascend in the order of a key, so only its first pending event has reached a handler.
            let has_waited = !keys.insert(Arc::clone(&entry.key)) && self.settings.group.is_none();
            if has_waited || consumer.handles_no_more {
                entry.attempts -= 1;
            }
        }
        for key in keys {
            self.epoch += 1;
            let Some(lane) = self.lanes.get_mut(&key) else { continue };
            (lane.sent, lane.bound, lane.epoch) = (0, None, self.epoch);
            // The set of ready events of the consumer is removed with it.
            lane.ready = lane.ready.filter(|(_, of)| of.is_none());
            self.update_ready(&key);
        }
        self.choose_served();
    }

    /// Removes a consumer whose connection broke. One of its pending events may have crashed it, so from now on each of
    /// them is delivered alone: the next loss shows which event is the cause. An event is parked after more than
    /// `losses_max` losses.
    pub fn detach_lost(&mut self, id: ConsumerId, now_ms: u64) {
        let held = self.consumers.get(&id).map(|consumer| &consumer.in_flight);
        let held: Vec<u64> = held.into_iter().flat_map(BTreeMap::values).copied().collect();
        self.detach(id);
        for position in held {
            let Some(entry) = self.entries.get_mut(&position) else { continue };
            self.suspects += usize::from(entry.losses == 0);
            entry.losses += 1;
            let losses = entry.losses;
            let reason = OwnReason::CONSUMERS_LOST.with(losses);
            if losses > 1 {
                entry.record_failure(&reason, now_ms);
            }
            if losses > self.settings.losses_max {
                self.park(position, reason, now_ms);
            }
        }
    }

    /// Changes the demand of a consumer.
    pub fn demand(&mut self, id: ConsumerId, change: impl FnOnce(&mut Demand)) {
        if let Some(consumer) = self.consumers.get_mut(&id) {
            change(&mut consumer.demand);
        }
    }

    pub fn role(&self, id: ConsumerId) -> Role {
        self.consumers.get(&id).map_or(Role::Standby, Consumer::role)
    }

    /// All consumers, each with whether it is active.
    pub fn consumers(&self) -> impl Iterator<Item = (ConsumerId, bool)> {
        self.consumers.iter().map(|(&id, consumer)| (id, consumer.served))
    }

    /// The unmet demand of all active consumers; `None`: unlimited.
    pub fn wanted(&self) -> Option<u64> {
        let served = self.consumers.values().filter(|consumer| consumer.served);
        served.map(|consumer| consumer.demand).try_fold(0_u64, |sum, demand| match demand {
            Demand::Events(events) => Some(sum.saturating_add(events)),
            Demand::Unlimited => None,
        })
    }

    /// The number of events that wait for delivery.
    pub fn buffered(&self) -> usize {
        self.entries.len() - self.in_flight
    }

    /// The number of events that fit into the buffer before the overflow strategy applies. Replays take no slots, so
    /// they do not block other keys.
    pub fn free_slots(&self) -> usize {
        self.settings.buffer_size.saturating_sub(self.buffered().saturating_sub(self.replays))
    }

    /// Size of all unfinished events, in bytes.
    pub const fn weight(&self) -> usize {
        self.weight
    }

    /// Replaces all events with those of `other`, a dispatch without consumers. The consumers stay connected, and their
    /// pending events become void.
    pub fn restart_with(&mut self, other: Self) {
        let mut consumers = std::mem::take(&mut self.consumers);
        for consumer in consumers.values_mut() {
            consumer.in_flight.clear();
            consumer.ready.clear();
        }
        // The epoch of a key must never be lower than one that a consumer has seen.
        let epoch = self.epoch + 1;
        let (last_receiver, counters) = (self.last_receiver, self.counters);
        *self = Self { consumers, last_receiver, epoch, counters, ..other };
        for lane in self.lanes.values_mut() {
            lane.epoch = epoch;
        }
        self.choose_served();
    }

    pub const fn in_flight(&self) -> usize {
        self.in_flight
    }

    pub const fn counters(&self) -> &Counters {
        &self.counters
    }

    /// All events below this position have been offered.
    pub const fn read_to(&self) -> u64 {
        self.read_to
    }

    /// Records that all events below the position have been offered.
    pub fn set_read_to(&mut self, position: u64) {
        self.read_to = self.read_to.max(position);
    }

    /// Adds an event. Positions must ascend, except for events that are replayed or were pending before.
    pub fn offer(&mut self, offered: Offered<E>) -> Result<(), BufferFull> {
        let Offered { position, key, weight, event, failures, replayed } = offered;
        if let Some(entry) = self.entries.get_mut(&position) {
            // After a reset, an event may be offered both as a new event and as a replay. One delivery is enough for
            // both.
            self.replays += usize::from(replayed && !entry.replayed);
            entry.replayed |= replayed;
            return Ok(());
        }
        if !replayed && self.parks_new_events(&key) {
            self.done_to = self.done_to.max(position + 1);
            self.hold(position, key, event);
            return Ok(());
        }
        let restored = failures > 0 || replayed || position < self.done_to;
        if !restored && self.free_slots() == 0 {
            let strategy = self.settings.strategy;
            match strategy {
                // The caller limits what it offers with [`Self::free_slots`].
                Overflow::Block => {}
                Overflow::Error => return Err(BufferFull),
                Overflow::DropOldest if self.drop_oldest() => {}
                // All waiting events were delivered before, so none of them may be dropped: drop the new event.
                Overflow::DropNewest | Overflow::DropOldest => {
                    self.done_to = self.done_to.max(position + 1);
                    self.note_dropped(position);
                    return Ok(());
                }
            }
        }
        let entry = Entry {
            key: Arc::clone(&key),
            weight,
            event,
            failures,
            outages: 0,
            losses: 0,
            is_slow: false,
            deliveries: failures,
            attempts: failures,
            replayed,
            flight: None,
            leased_ms: 0,
            failure: None,
        };
        self.weight += weight;
        self.replays += usize::from(replayed);
        self.entries.insert(position, entry);
        let epoch = self.epoch;
        let lane = self.lanes.entry(Arc::clone(&key)).or_insert_with(|| Lane::new(epoch));
        let last = lane.queue.back().is_none_or(|&last| last < position);
        if replayed || !last {
            let entries = &self.entries;
            let keeps_order = self.settings.hold_key;
            lane.insert_replayed(position, |at| {
                keeps_order || entries.get(&at).is_some_and(|entry| entry.replayed || !replayed)
            });
        } else {
            lane.queue.push_back(position);
        }
        self.update_ready(&key);
        Ok(())
    }

    /// Drops the oldest event that was never delivered. Returns false if there is none.
    fn drop_oldest(&mut self) -> bool {
        let undelivered = self.entries.range(self.undelivered_from..);
        let oldest =
            undelivered.into_iter().find(|(_, entry)| entry.deliveries == 0 && !entry.replayed);
        let Some(position) = oldest.map(|(&position, _)| position) else { return false };
        self.undelivered_from = position + 1;
        self.finish(position);
        self.note_dropped(position);
        true
    }

    fn note_dropped(&mut self, position: u64) {
        self.counters.dropped += 1;
        match self.dropped.last_mut() {
            Some(last) if self.dropping => {
                last.last_position = position;
                last.events += 1;
            }
            _ => self.dropped.push(Dropped {
                first_position: position,
                last_position: position,
                events: 1,
            }),
        }
        self.dropping = true;
    }

    /// Removes an event that is finished with any outcome.
    fn finish(&mut self, position: u64) -> Option<Entry<E>> {
        let entry = self.entries.remove(&position)?;
        self.weight -= entry.weight;
        self.replays -= usize::from(entry.replayed);
        self.suspects -= usize::from(entry.losses > 0);
        self.finished += 1;
        if let Some((consumer, id)) = entry.flight {
            self.in_flight -= 1;
            if let Some(consumer) = self.consumers.get_mut(&consumer) {
                consumer.in_flight.remove(&id);
            }
        }
        if entry.replayed {
            // After a reset, a replayed event may be after the read position. So its end does not finish the events
            // before it.
            self.replayed.insert(position);
        } else {
            self.done_to = self.done_to.max(position + 1);
        }
        if let Some(lane) = self.lanes.get_mut(&entry.key) {
            lane.remove(position);
            self.update_ready(&entry.key);
        }
        Some(entry)
    }

    /// Updates the sets in which the next event of a key belongs: the ready events of all consumers, or of the consumer
    /// to which the key is bound, or the events that wait for a retry. Removes a key without events.
    fn update_ready(&mut self, key: &Key) {
        let Some(lane) = self.lanes.get_mut(key) else { return };
        let waits_until = lane.next_waits_until(self.now_ms);
        if lane.waiting != waits_until {
            let before = std::mem::replace(&mut lane.waiting, waits_until);
            if let Some(before) = before {
                self.waiting.remove(&(before, Arc::clone(key)));
            }
            if let Some(until) = waits_until {
                self.waiting.insert((until, Arc::clone(key)));
            }
        }
        let ready = match (lane.next(), lane.bound) {
            _ if waits_until.is_some() => None,
            (Some(next), _) if self.resuming.get(key).is_some_and(|from| next >= *from) => None,
            (Some(next), None) => Some((next, self.pins.consumer_of(key))),
            // The key moves to its new consumer when its pending events are settled.
            (Some(_), Some(bound)) if self.pins.consumer_of(key).is_some_and(|it| it != bound) => {
                None
            }
            (Some(next), Some(bound)) => {
                let window = self.consumers.get(&bound).map_or(0, |consumer| consumer.key_window);
                (lane.sent < window && lane.takes_more()).then_some((next, Some(bound)))
            }
            (None, _) => None,
        };
        if lane.ready != ready {
            let before = std::mem::replace(&mut lane.ready, ready);
            if let Some((position, of)) = before {
                match of {
                    None => self.ready.remove(&position),
                    Some(of) => self
                        .consumers
                        .get_mut(&of)
                        .is_some_and(|consumer| consumer.ready.remove(&position)),
                };
            }
            if let Some((position, of)) = ready {
                match of {
                    None => self.ready.insert(position),
                    Some(of) => self
                        .consumers
                        .get_mut(&of)
                        .is_some_and(|consumer| consumer.ready.insert(position)),
                };
            }
        }
        if lane.queue.is_empty() {
            self.lanes.remove(key);
        }
    }

    /// Makes the consumers that connected first the active ones, unless they are frozen.
    fn choose_served(&mut self) {
        let mut places = self.settings.pool_size;
        for consumer in self.consumers.values_mut() {
            consumer.served = places > 0 && consumer.liveness != Liveness::Frozen;
            places -= usize::from(consumer.served);
        }
        let is_pinned = self.settings.group.is_some_and(GroupStrategy::is_pinned);
        let served = self.consumers.iter().filter(|(_, consumer)| is_pinned && consumer.served);
        if self.pins.share_among(served.map(|(id, _)| *id)) {
            for key in self.entries.values().map(|it| Arc::clone(&it.key)).collect::<Vec<_>>() {
                self.update_ready(&key);
            }
        }
    }
}
