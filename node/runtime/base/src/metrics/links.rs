//! Metrics of links. No label contains the name of a link.

use std::time::Duration;

use prometheus::Registry;

use super::definition::Definition;
use super::{CounterFamily, Gauge64, GaugeFamily};

const LINKS: Definition = Definition::gauge(
    "reckon_links",
    &["status"],
    "Links by status: running, stopped or error; 0 on followers",
);
const EVENTS: Definition = Definition::counter(
    "reckon_link_events_total",
    &["outcome"],
    "Source events that links processed on this node as the leader; outcome is derived, skipped or failed (also counted \
     as skipped)",
);
const LAG: Definition = Definition::gauge(
    "reckon_link_lag_seconds",
    &[],
    "The longest time since a started link was last at the end of its source, under this leader; 0 on followers",
);

/// These metrics in the order of the reference.
pub(super) const ALL: [&Definition; 3] = [&LINKS, &EVENTS, &LAG];

/// Metrics of links. Cheap to clone; clones share the same metrics.
#[derive(Debug, Clone)]
pub struct LinkMetrics {
    links: GaugeFamily<1>,
    events: CounterFamily<1>,
    lag: Gauge64,
}

impl LinkMetrics {
    pub(super) fn new(registry: &Registry) -> Self {
        Self {
            links: LINKS.register(registry),
            events: EVENTS.register(registry),
            lag: LAG.register(registry),
        }
    }

    /// Sets the number of links with each status.
    pub fn set_links(&self, running: usize, stopped: usize, error: usize) {
        for (status, links) in [("running", running), ("stopped", stopped), ("error", error)] {
            self.links.with([status]).set(links as u64);
        }
    }

    /// Sets the longest time for which a started link is behind its source.
    pub fn set_lag(&self, lag: Duration) {
        self.lag.set(lag.as_secs());
    }

    /// Counts the events of a committed batch.
    pub fn count_events(&self, derived: u64, skipped: u64, failed: u64) {
        for (outcome, events) in [("derived", derived), ("skipped", skipped), ("failed", failed)] {
            self.events.with([outcome]).inc_by(events);
        }
    }
}
