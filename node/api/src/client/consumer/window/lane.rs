//! A key that occupies a handler.

use std::collections::VecDeque;
use std::time::Duration;

use tokio::time::Instant;

use super::terms::Terms;
use crate::v1;

#[derive(Debug)]
pub struct Lane {
    /// The events of the handler, at least one.
    pub running: Vec<v1::Delivery>,
    /// Later events of the key. Their ack timeouts have not begun.
    pub behind: VecDeque<v1::Delivery>,
    pub began: Instant,
    /// When the ack timeout last began.
    pub renewed: Instant,
    pub run_max: Duration,
    pub lease: Lease,
}

/// Whether the store accepts the result of a handler.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Lease {
    Valid,
    /// The ack timeout may have passed.
    Doubtful,
    Expired,
    /// The call has ended. Its ids mean other deliveries in the next call.
    Disconnected,
}

impl Lane {
    pub fn new(first: v1::Delivery, terms: &Terms, now: Instant) -> Self {
        Self {
            running: vec![first],
            behind: VecDeque::new(),
            began: now,
            renewed: now,
            run_max: terms.run_max,
            lease: Lease::Valid,
        }
    }

    pub fn renew(&mut self, terms: &Terms, now: Instant) {
        let silence = now - self.renewed;
        if silence > terms.ack_timeout {
            self.lease = self.lease.max(Lease::Expired);
        } else if silence + 2 * terms.wait_max >= terms.ack_timeout {
            self.lease = self.lease.max(Lease::Doubtful);
        }
        self.renewed = now;
    }

    /// Queues a delivery. A higher epoch invalidates the queued ones; returns their number.
    pub fn push(&mut self, delivery: v1::Delivery) -> usize {
        let mut invalid = 0;
        if self.behind.back().is_some_and(|last| last.epoch < delivery.epoch) {
            invalid = self.behind.len();
            self.behind.clear();
        }
        self.behind.push_back(delivery);
        invalid
    }

    /// The next delivery, if the store has taken back the handler's event. Its ack timeout is running.
    pub fn redelivery(&self) -> Option<&v1::Delivery> {
        let is_disconnected = self.lease == Lease::Disconnected;
        self.behind.front().filter(|next| is_disconnected || next.epoch > self.running[0].epoch)
    }
}

pub fn key_of(delivery: &v1::Delivery) -> &str {
    match &delivery.event {
        Some(event) if delivery.key.is_empty() => &event.stream_id,
        _ => &delivery.key,
    }
}
