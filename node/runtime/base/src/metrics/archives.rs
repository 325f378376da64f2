//! Metrics of archives.

use prometheus::{IntCounter, Registry};
use reckon_engine::engine::archives::Archive;

use super::definition::Definition;

const EVENTS: Definition = Definition::counter(
    "reckon_archived_events_total",
    &[],
    "Events that this node archived as the leader",
);
const BYTES: Definition = Definition::counter(
    "reckon_archived_bytes_total",
    &[],
    "Compressed size of the events that this node archived as the leader",
);
const FAILURES: Definition = Definition::counter(
    "reckon_archive_failures_total",
    &[],
    "Uploads, downloads and sweeps of archives that failed, or found a damaged object",
);
const SWEPT: Definition = Definition::counter(
    "reckon_archive_swept_objects_total",
    &[],
    "Objects without an archive that this node deleted as the leader",
);

/// These metrics in the order of the reference.
pub(super) const ALL: [&Definition; 4] = [&EVENTS, &BYTES, &FAILURES, &SWEPT];

/// Metrics of archives. Cheap to clone; clones share the same metrics.
#[derive(Debug, Clone)]
pub struct ArchiveMetrics {
    events: IntCounter,
    bytes: IntCounter,
    failures: IntCounter,
    swept: IntCounter,
}

impl ArchiveMetrics {
    pub(super) fn new(registry: &Registry) -> Self {
        Self {
            events: EVENTS.register(registry),
            bytes: BYTES.register(registry),
            failures: FAILURES.register(registry),
            swept: SWEPT.register(registry),
        }
    }

    /// Counts an archive that was added to the index.
    pub fn count_archive(&self, archive: &Archive) {
        self.events.inc_by(archive.last_version + 1 - archive.first_version);
        self.bytes.inc_by(archive.frame.compressed_bytes);
    }

    pub fn count_failure(&self) {
        self.failures.inc();
    }

    pub fn count_swept_object(&self) {
        self.swept.inc();
    }
}
