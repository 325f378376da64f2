//! Chooses the next event to deliver, and the consumer that receives it.

use std::cmp::Reverse;
use std::sync::Arc;

use super::consumer::Consumer;
use super::{ConsumerId, Dispatch, Key};
use crate::group::GroupStrategy;

/// The delivery of an event to a consumer.
#[derive(Debug, Clone)]
pub struct Delivery<E> {
    pub consumer: ConsumerId,
    /// The id of the delivery. Ids ascend for each consumer, from 1.
    pub id: u64,
    pub position: u64,
    pub event: E,
    /// The number of times that the event has reached a handler, including this one.
    pub attempt: u32,
    pub replayed: bool,
    pub key: Key,
    /// The epoch of the key. It rises when pending events of the key are taken back.
    pub epoch: u64,
}

impl<E: Clone> Dispatch<E> {
    /// The next delivery; `None` if no event is ready, or no consumer has demand for one.
    pub fn next(&mut self, now_ms: u64) -> Option<Delivery<E>> {
        self.now_ms = now_ms;
        if self.in_flight >= self.settings.max_in_flight {
            return None;
        }
        let unbound = self.ready.first().copied();
        let (consumer, position) = self.choose_next(unbound)?;
        self.last_receiver = consumer;
        Some(self.deliver(consumer, position, now_ms))
    }

    /// Chooses the next consumer in turn that has demand and an event to receive. Returns it with the position of the
    /// event.
    fn choose_next(&self, unbound: Option<u64>) -> Option<(ConsumerId, u64)> {
        let rotates = self.settings.group != Some(GroupStrategy::DispatchToSingle);
        let first = ConsumerId(self.last_receiver.0 + u64::from(rotates));
        let around = self.consumers.range(first..).chain(self.consumers.range(..first));
        around.filter(|(_, consumer)| consumer.wants()).find_map(|(&id, consumer)| {
            let own = consumer.ready.first().copied();
            let position = own.into_iter().chain(unbound).min()?;
            self.may_receive(consumer, position).then_some((id, position))
        })
    }

    /// Whether a consumer may receive the event. An event whose consumer was lost is only delivered to a consumer
    /// without other pending events, which then receives no others.
    fn may_receive(&self, consumer: &Consumer, position: u64) -> bool {
        // A consumer of a group may acknowledge only full batches, so only the last attempt is alone.
        let losses_min = if self.settings.group.is_some() { self.settings.losses_max } else { 1 };
        let is_suspect = |position: &u64| {
            self.entries.get(position).is_some_and(|entry| entry.losses >= losses_min)
        };
        let Some(held) = consumer.in_flight.values().next().filter(|_| self.suspects > 0) else {
            return true;
        };
        !is_suspect(&position) && !is_suspect(held)
    }

    fn deliver(&mut self, to: ConsumerId, position: u64, now_ms: u64) -> Delivery<E> {
        let entry = self.entries.get_mut(&position).expect("a ready event is not finished");
        let consumer = self.consumers.get_mut(&to).expect("the chosen consumer is connected");
        let id = consumer.record_delivery(position);
        entry.flight = Some((to, id));
        entry.leased_ms = now_ms;
        entry.deliveries += 1;
        entry.attempts += 1;
        self.in_flight += 1;
        self.dropping = false;
        self.counters.delivered += 1;
        self.counters.redelivered += u64::from(entry.deliveries > 1);
        let (key, event) = (Arc::clone(&entry.key), entry.event.clone());
        let (attempt, replayed) = (entry.attempts, entry.replayed);
        let lane = self.lanes.get_mut(&key).expect("every event has a lane");
        lane.sent += 1;
        lane.bound = Some(to);
        lane.sent_epoch = lane.epoch;
        if lane.sent == 1 {
            lane.restart_timeout(now_ms);
            if !lane.leased {
                lane.leased = true;
                let check_at = now_ms.saturating_add(self.settings.ack_timeout_ms);
                self.leases.push(Reverse((check_at, Arc::clone(&key))));
            }
        }
        let epoch = lane.epoch;
        self.update_ready(&key);
        Delivery { consumer: to, id, position, event, attempt, replayed, key, epoch }
    }
}
