//! Failures of the service to which a consumer passes its events. They use up no retries, unless the success of other
//! events shows that the event is the cause.

use std::sync::Arc;

use reckon_base::limits;

use super::lane::Lane;
use super::{Dispatch, Overflow};

impl<E: Clone> Dispatch<E> {
    /// The event and the reason of the last outage, unless an event was acknowledged since.
    pub const fn outage(&self) -> Option<&(E, String)> {
        self.outage.as_ref()
    }

    /// Whether to read beyond a full buffer. Otherwise the events behind a few failing ones would block all other keys.
    pub fn seeks_other_keys(&self) -> bool {
        let is_waiting = |lane: &Lane| {
            lane.queue.front().and_then(|at| self.entries.get(at)).is_some_and(|it| it.outages > 0)
        };
        self.settings.strategy == Overflow::Block
            && self.lanes.len() <= limits::SUBSCRIPTION_SUSPECT_KEYS_MAX
            && self.lanes.values().all(is_waiting)
    }

    /// Schedules the retry of an event after an outage.
    pub(super) fn retry_after_outage(
        &mut self,
        position: u64,
        reason: String,
        after_ms: Option<u64>,
        is_certain: bool,
        now_ms: u64,
    ) {
        if self.settings.group.is_some() || self.is_cause(position, is_certain) {
            self.retry_or_park(position, reason, after_ms, now_ms);
            return;
        }
        let Some(entry) = self.entries.get_mut(&position) else { return };
        entry.outages = entry.outages.saturating_add(1);
        entry.record_failure(&reason, now_ms);
        let backoff_ms = self.settings.backoff_ms(entry.outages);
        let key = Arc::clone(&entry.key);
        self.outage = entry.failure.as_ref().map(|it| (entry.event.clone(), it.reason.clone()));
        self.has_failed_last = true;
        self.now_ms = now_ms;
        self.counters.retried += 1;
        self.revoke_from(&key, position);
        if let Some(lane) = self.lanes.get_mut(&key) {
            let pause_ms = backoff_ms.max(after_ms.unwrap_or(0));
            lane.delay_until(position, now_ms.saturating_add(pause_ms));
        }
        self.update_ready(&key);
    }

    /// Whether the service has accepted another event since this one has failed.
    fn is_cause(&self, position: u64, is_certain: bool) -> bool {
        let Some(failure) = self.entries.get(&position).and_then(|it| it.failure.as_deref()) else {
            return false;
        };
        // No further key can be read, so only parking lets the others continue.
        if self.weight >= limits::SUBSCRIPTION_BYTES_MAX && self.seeks_other_keys() {
            return self.accepted_ms > Some(failure.since_ms);
        }
        !is_certain && self.accepted_ms > Some(failure.last_ms)
    }
}
