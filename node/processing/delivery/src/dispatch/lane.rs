//! A lane is the queue of the unfinished events of one key, in order.

use std::collections::VecDeque;

use super::consumer::ConsumerId;

/// The events of a key. The first `sent` of them are pending at one consumer. As long as there are any, the key is
/// bound to that consumer.
#[derive(Debug)]
pub(super) struct Lane {
    /// The positions of the events. Replayed events are before all events that are not sent.
    pub queue: VecDeque<u64>,
    /// The number of events at the front that are in flight.
    pub sent: usize,
    /// The consumer that has them; `None` if no event is in flight.
    pub bound: Option<ConsumerId>,
    /// Rises whenever events in flight are taken back from their consumer.
    pub epoch: u64,
    /// The epoch of the events in flight.
    pub sent_epoch: u64,
    /// Failed events by position, each with the earliest time of its retry.
    pub not_before: Vec<(u64, u64)>,
    /// The time under which the lane is in `Dispatch::waiting`; `None` if it is not in there.
    pub waiting: Option<u64>,
    /// When the first event in flight was delivered, or the event before it was finished. The ack timeout starts here.
    pub since: u64,
    /// The highest ack timeout that an update has replaced since then. The consumer may rely on it.
    pub granted_ms: u64,
    /// Whether `Dispatch::leases` has an entry for the lane.
    pub leased: bool,
    /// The position that is in a set of ready events, and the consumer that owns the set; `None`: the set of unbound
    /// keys.
    pub ready: Option<(u64, Option<ConsumerId>)>,
}

impl Lane {
    pub const fn new(epoch: u64) -> Self {
        Self {
            queue: VecDeque::new(),
            sent: 0,
            bound: None,
            epoch,
            sent_epoch: epoch,
            not_before: Vec::new(),
            waiting: None,
            since: 0,
            granted_ms: 0,
            leased: false,
            ready: None,
        }
    }

    /// Whether another event may be sent in addition to those in flight. If events were taken back, the next delivery
    /// has a higher epoch, which makes all pending events of the key void for the consumer. So it must first settle
    /// those that it may keep.
    pub const fn takes_more(&self) -> bool {
        self.sent == 0 || self.sent_epoch == self.epoch
    }

    pub const fn restart_timeout(&mut self, now_ms: u64) {
        self.since = now_ms;
        self.granted_ms = 0;
    }

    /// The next event to be sent.
    pub fn next(&self) -> Option<u64> {
        self.queue.get(self.sent).copied()
    }

    /// When the next event may be sent; `None` if that is possible now.
    pub fn next_waits_until(&self, now_ms: u64) -> Option<u64> {
        let next = self.next()?;
        let (_, until) = self.not_before.iter().find(|(position, _)| *position == next)?;
        Some(*until).filter(|until| *until > now_ms)
    }

    /// Sets the earliest time at which an event may be sent again.
    pub fn delay_until(&mut self, position: u64, until_ms: u64) {
        self.not_before.retain(|(at, _)| *at != position);
        self.not_before.push((position, until_ms));
    }

    pub fn index_of(&self, position: u64) -> Option<usize> {
        // Usually it is the first one.
        self.queue.iter().position(|&at| at == position)
    }

    /// Makes an event in flight the last of those, so that it can be taken back alone.
    pub fn move_behind_sent(&mut self, position: u64) {
        if let Some(index) = self.index_of(position).filter(|index| *index < self.sent) {
            self.queue.remove(index);
            self.queue.insert(self.sent - 1, position);
        }
    }

    /// Moves the next event behind earlier ones that wait for their retries.
    pub fn sort_retries(&mut self) {
        let mut index = self.sent;
        while let Some((one, next)) = self.queue.get(index).zip(self.queue.get(index + 1))
            && next < one
        {
            self.queue.swap(index, index + 1);
            index += 1;
        }
    }

    /// Removes a position. Returns whether it was the first in the queue.
    pub fn remove(&mut self, position: u64) -> bool {
        let Some(index) = self.index_of(position) else { return false };
        self.queue.remove(index);
        self.not_before.retain(|(at, _)| *at != position);
        if index < self.sent {
            self.sent -= 1;
            if self.sent == 0 {
                self.bound = None;
            }
        }
        index == 0
    }

    /// Inserts a replayed event before all events that are not sent, except for replayed events with lower positions.
    pub fn insert_replayed(&mut self, position: u64, is_replayed: impl Fn(u64) -> bool) {
        let unsent = self.queue.iter().skip(self.sent);
        let before = unsent.take_while(|&&at| at < position && is_replayed(at)).count();
        self.queue.insert(self.sent + before, position);
    }
}
