//! Metrics of aggregations. Their durations and failures are in the metrics of reads.

use prometheus::{IntCounter, Registry};

use super::definition::Definition;

const EVENTS: Definition = Definition::counter(
    "reckon_aggregated_events_total",
    &[],
    "Events that folds, sums and statistics have processed; if one of them starts again, its events count again",
);
const RESTARTS: Definition = Definition::counter(
    "reckon_aggregation_restarts_total",
    &[],
    "Folds, sums and statistics that started again because some of their events were removed meanwhile",
);

/// These metrics in the order of the reference.
pub(super) const ALL: [&Definition; 2] = [&EVENTS, &RESTARTS];

/// Metrics of aggregations. Cheap to clone; clones share the same metrics.
#[derive(Debug, Clone)]
pub struct AggregateMetrics {
    events: IntCounter,
    restarts: IntCounter,
}

impl AggregateMetrics {
    pub(super) fn new(registry: &Registry) -> Self {
        Self { events: EVENTS.register(registry), restarts: RESTARTS.register(registry) }
    }

    /// Counts processed events.
    pub fn count_events(&self, events: u64) {
        self.events.inc_by(events);
    }

    /// Counts an aggregation that starts again.
    pub fn count_restart(&self) {
        self.restarts.inc();
    }
}
