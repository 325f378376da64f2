//! Describes the consumers and the failing events of a dispatch.

use reckon_api::v1;
use reckon_base::limits::PARK_REASON_BYTES_MAX;

use super::{ConsumerId, Dispatch, Entry};

/// The failures of an unfinished event.
#[derive(Debug)]
pub struct EventFailure {
    /// The time of the first one.
    pub since_ms: u64,
    /// The time of the last one.
    pub last_ms: u64,
    /// The reason of the last one.
    pub reason: String,
}

impl<E> Entry<E> {
    pub(super) fn record_failure(&mut self, reason: &str, now_ms: u64) {
        let since_ms = self.failure.as_ref().map_or(now_ms, |failure| failure.since_ms);
        let reason = reason[..reason.floor_char_boundary(PARK_REASON_BYTES_MAX)].to_owned();
        self.failure = Some(Box::new(EventFailure { since_ms, last_ms: now_ms, reason }));
    }
}

impl<E> Dispatch<E> {
    /// The unfinished events that have failed, each with its attempts, the oldest first.
    pub fn failing(&self) -> impl Iterator<Item = (&E, u32, &EventFailure)> + Clone {
        self.entries
            .values()
            .filter_map(|it| Some((&it.event, it.attempts, it.failure.as_deref()?)))
    }

    /// The deliveries of each consumer, in the order of their connections.
    pub fn consumer_statuses(&self) -> impl Iterator<Item = (ConsumerId, v1::ConsumerStatus)> {
        self.consumers.iter().map(|(id, consumer)| {
            let status = v1::ConsumerStatus {
                pending_max: consumer.pending_max.try_into().unwrap_or(0),
                delivered: consumer.last_id,
                in_flight: consumer.in_flight.len() as u64,
                settlement_ms: consumer.settlement_ms.iter().copied().collect(),
                ..v1::ConsumerStatus::default()
            };
            (*id, status)
        })
    }
}
