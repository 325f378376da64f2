//! Metrics of upcasts in reads, follower streams, consumers and aggregations.

use std::sync::Arc;

use parking_lot::Mutex;
use prometheus::{Histogram, IntCounter, Registry};
use tokio::time::Instant;

use super::definition::Definition;
use crate::limits;

const EVENTS: Definition = Definition::counter(
    "reckon_upcast_events_total",
    &[],
    "Events that were converted to a newer schema version when they were read",
);
const FAILURES: Definition = Definition::counter(
    "reckon_upcast_failures_total",
    &[],
    "Failed upcasts. Each has ended a call or parked an event, unless the reader accepts unconverted events",
);
const DURATION: Definition = Definition::histogram(
    "reckon_upcast_duration_seconds",
    &[],
    0.000_002,
    "Time of the upcast of one event",
);

/// These metrics in the order of the reference.
pub(super) const ALL: [&Definition; 3] = [&EVENTS, &FAILURES, &DURATION];

/// Metrics of upcasts. Cheap to clone; clones share the same metrics.
#[derive(Debug, Clone)]
pub struct UpcastMetrics {
    events: IntCounter,
    failures: IntCounter,
    duration: Histogram,
    logged_at: Arc<Mutex<Option<Instant>>>,
}

impl UpcastMetrics {
    pub(super) fn new(registry: &Registry) -> Self {
        Self {
            events: EVENTS.register(registry),
            failures: FAILURES.register(registry),
            duration: DURATION.register(registry),
            logged_at: Arc::default(),
        }
    }

    /// Measures the upcast of one event.
    pub fn time<T>(&self, upcast: impl FnOnce() -> T) -> T {
        self.duration.observe_closure_duration(upcast)
    }

    /// Counts a converted event.
    pub fn count_event(&self) {
        self.events.inc();
    }

    /// Counts a failed upcast. Returns whether the caller should log it.
    pub fn count_failure(&self) -> bool {
        self.failures.inc();
        let mut logged_at = self.logged_at.lock();
        let is_due = logged_at.is_none_or(|at| at.elapsed() >= limits::UPCAST_LOG_INTERVAL);
        if is_due {
            *logged_at = Some(Instant::now());
        }
        is_due
    }
}
