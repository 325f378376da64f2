//! Metrics of imports.

use prometheus::{IntCounter, Registry};

use super::definition::Definition;

const IMPORTED: Definition = Definition::counter(
    "reckon_imported_events_total",
    &[],
    "Events that imports and restores of archives have stored while this node was the leader",
);
const SKIPPED: Definition = Definition::counter(
    "reckon_import_skipped_events_total",
    &[],
    "Events of imports and restores of archives that were already stored",
);

/// These metrics in the order of the reference.
pub(super) const ALL: [&Definition; 2] = [&IMPORTED, &SKIPPED];

/// Metrics of imports. Cheap to clone; clones share the same metrics.
#[derive(Debug, Clone)]
pub struct ImportMetrics {
    imported: IntCounter,
    skipped: IntCounter,
}

impl ImportMetrics {
    pub(super) fn new(registry: &Registry) -> Self {
        Self { imported: IMPORTED.register(registry), skipped: SKIPPED.register(registry) }
    }

    /// Counts the events of one import.
    pub fn count_events(&self, imported: u64, skipped: u64) {
        self.imported.inc_by(imported);
        self.skipped.inc_by(skipped);
    }
}
