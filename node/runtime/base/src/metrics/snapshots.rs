//! Metrics of snapshots that clients save.

use prometheus::{IntCounter, Registry};
use tokio::time::Instant;
use tonic::Status;

use super::definition::Definition;
use super::observed::{CANCELLED, OK, outcome};
use super::{CounterFamily, HistogramFamily, REQUEST_SECONDS_MIN, reason};

const DURATION: Definition = Definition::histogram(
    "reckon_snapshot_duration_seconds",
    &["operation", "outcome"],
    REQUEST_SECONDS_MIN,
    "Time from the arrival of a request about snapshots of streams to its answer; operation is save, load, list, \
     exists or delete; outcome as for appends",
);
const BYTES: Definition = Definition::counter(
    "reckon_snapshot_bytes_total",
    &["operation"],
    "Bytes of data of the snapshots that clients saved or loaded; operation is save or load",
);
const LARGE: Definition = Definition::counter(
    "reckon_snapshots_large_total",
    &[],
    "Saved snapshots with more than 1 MiB of data; they delay the replication of events",
);
const FAILURES: Definition = Definition::counter(
    "reckon_snapshot_failures_total",
    &["operation", "reason"],
    "Requests about snapshots that ended with an error, by operation and reason code; OTHER is an error without a \
     reason code",
);

/// These metrics in the order of the reference.
pub(super) const ALL: [&Definition; 4] = [&DURATION, &BYTES, &LARGE, &FAILURES];

/// A request about snapshots.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SnapshotOperation {
    Save,
    Load,
    List,
    Exists,
    Delete,
}

impl SnapshotOperation {
    const fn label(self) -> &'static str {
        match self {
            Self::Save => "save",
            Self::Load => "load",
            Self::List => "list",
            Self::Exists => "exists",
            Self::Delete => "delete",
        }
    }
}

/// Metrics of snapshots. Cheap to clone; clones share the same metrics.
#[derive(Debug, Clone)]
pub struct SnapshotMetrics {
    duration: HistogramFamily<2>,
    bytes: CounterFamily<1>,
    large: IntCounter,
    failures: CounterFamily<2>,
}

impl SnapshotMetrics {
    pub(super) fn new(registry: &Registry) -> Self {
        Self {
            duration: DURATION.register(registry),
            bytes: BYTES.register(registry),
            large: LARGE.register(registry),
            failures: FAILURES.register(registry),
        }
    }

    /// Starts to measure a request that has arrived. If the returned value is dropped before it is finished, the
    /// request counts as cancelled.
    pub fn observe(&self, operation: SnapshotOperation) -> SnapshotObserved {
        SnapshotObserved {
            metrics: self.clone(),
            since: Instant::now(),
            operation,
            outcome: CANCELLED,
        }
    }

    /// Counts a saved snapshot with this size of its data.
    pub fn count_saved(&self, bytes: usize) {
        self.bytes.with([SnapshotOperation::Save.label()]).inc_by(bytes as u64);
        if bytes > crate::limits::SNAPSHOT_LARGE_BYTES {
            self.large.inc();
        }
    }

    /// Counts a loaded snapshot with this size of its data.
    pub fn count_loaded(&self, bytes: usize) {
        self.bytes.with([SnapshotOperation::Load.label()]).inc_by(bytes as u64);
    }
}

/// The measurement of one request about snapshots.
#[derive(Debug)]
pub struct SnapshotObserved {
    metrics: SnapshotMetrics,
    since: Instant,
    operation: SnapshotOperation,
    outcome: &'static str,
}

impl SnapshotObserved {
    /// Finishes the measurement with the answer to the request.
    pub fn finish<T>(mut self, answer: &Result<T, Status>) {
        self.outcome = match answer {
            Ok(_) => OK,
            Err(status) => {
                self.metrics.failures.with([self.operation.label(), reason(status)]).inc();
                outcome(status)
            }
        };
    }
}

impl Drop for SnapshotObserved {
    fn drop(&mut self) {
        let labels = [self.operation.label(), self.outcome];
        self.metrics.duration.with(labels).observe(self.since.elapsed().as_secs_f64());
    }
}
