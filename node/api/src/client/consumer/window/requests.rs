//! The requests of a window: demand, extensions and results.

use std::mem::take;

use tokio::time::Instant;

use super::lane::Lease;
use super::{Phase, Window};
use crate::client::consumer::limits::{ACK_DELAY, PREFETCH_WORK};
use crate::v1::{self, demand};

#[derive(Debug)]
pub enum Request {
    Demand(demand::Kind),
    Settle(v1::Settle),
    End,
}

impl Window {
    /// Ends the requests. The results of running handlers are lost.
    pub fn leave(&mut self) {
        if !self.has_left() {
            let rest_is_unhandled = self.lanes.is_empty() && !self.has_abandoned;
            self.settle(v1::Settle { rest_is_unhandled, ..v1::Settle::default() });
            self.requests.push(Request::End);
            self.disconnect();
        }
    }

    /// Answers the message that the consumer is on standby. After an ack timeout, the store waits for a request.
    pub fn answer_standby(&mut self) {
        if !self.has_left() {
            self.requests.push(Request::Demand(demand::Kind::Add(0)));
        }
    }

    /// Restarts the ack timeouts of slow handlers, and of the events that wait for them.
    pub(super) fn extend(&mut self, now: Instant) {
        let mut extend = Vec::new();
        let mut has_slow_handler = false;
        for lane in self.lanes.values_mut() {
            if now - lane.began >= self.terms.wait_max {
                has_slow_handler = true;
                lane.renew(&self.terms, now);
                if lane.lease != Lease::Disconnected {
                    extend.extend(lane.running.iter().map(|it| it.id));
                }
            }
            extend.extend(lane.redelivery().map(|it| it.id));
        }
        if has_slow_handler {
            self.waiting_renewed = now;
            extend.extend(self.waiting.iter().map(|(it, _)| it.id));
        }
        if !extend.is_empty() {
            extend.sort_unstable();
            self.settle(v1::Settle { extend, ..v1::Settle::default() });
        }
    }

    /// Requests events only for a free handler. Between two batches, other consumers can take over the keys.
    pub(super) fn request(&mut self, has_started: bool, now: Instant) {
        if !self.acks.is_empty() && (!has_started || now >= self.acks_due) {
            self.settle(v1::Settle::default());
            self.acks_due = now + ACK_DELAY;
        }
        let free_handlers = if self.phase == Phase::Open { self.free_handlers() } else { 0 };
        let capacity = free_handlers * self.batch_size();
        if self.demand < capacity {
            let events = (capacity - self.demand).saturating_add(self.prefetch()).min(self.room());
            if events > 0 {
                self.requests.push(Request::Demand(demand::Kind::Add(events as u64)));
                self.demand += events;
                self.demand_sum += events as u64;
                self.demanded = now;
            }
        } else if self.demand > capacity && now - self.demanded >= self.terms.tick {
            // With unmet demand, further events would wait here for a slow handler.
            self.requests.push(Request::Demand(demand::Kind::Set(capacity as u64)));
            self.demand = capacity;
            self.demand_sum += capacity as u64;
        }
    }

    pub(super) fn settle(&mut self, mut settle: v1::Settle) {
        settle.ack = take(&mut self.acks);
        if settle != v1::Settle::default() {
            self.requests.push(Request::Settle(settle));
        }
    }

    fn prefetch(&self) -> usize {
        if self.prefetch_pause > 0 {
            return 0;
        }
        let work_ns = PREFETCH_WORK.as_nanos() * self.handling.concurrency as u128;
        let affordable = work_ns / self.handler_mean.as_nanos().max(1);
        (affordable.min(self.acks_in_a_row.into()) as usize).min(self.terms.prefetch_max)
    }

    /// The number of further events that the options allow.
    fn room(&self) -> usize {
        let events_max = self.handling.events_max.min(self.events_left);
        events_max.saturating_sub(self.held + self.demand)
    }
}
