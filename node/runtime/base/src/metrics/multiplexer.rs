//! Metrics of multiplexed calls.

use prometheus::{IntCounter, IntCounterVec, Registry};

use super::definition::{Definition, Family};

const ITEMS: Definition = Definition::counter(
    "reckon_multiplexed_items_total",
    &["outcome"],
    "Reads and appends that arrived in a multiplexed call: `executed`, or `declined` and left to a single call",
);

/// These metrics in the order of the reference.
pub(super) const ALL: [&Definition; 1] = [&ITEMS];

/// Metrics of multiplexed calls.
#[derive(Debug)]
pub struct MultiplexerMetrics {
    executed: IntCounter,
    declined: IntCounter,
}

impl MultiplexerMetrics {
    pub(super) fn new(registry: &Registry) -> Self {
        let items: Family<IntCounterVec, 1> = ITEMS.register(registry);
        Self { executed: items.with(["executed"]), declined: items.with(["declined"]) }
    }

    /// Counts an item with a result or a refusal.
    pub fn count_executed(&self) {
        self.executed.inc();
    }

    pub fn count_declined(&self) {
        self.declined.inc();
    }
}
