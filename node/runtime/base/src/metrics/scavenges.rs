//! Metrics of scavenges: on request, and by the retention rules.

use std::time::Duration;

use prometheus::{IntCounter, Registry};
use tokio::time::Instant;
use tonic::Status;

use super::definition::Definition;
use super::observed::{OK, outcome};
use super::{CounterFamily, Gauge64, HistogramFamily, REQUEST_SECONDS_MIN, reason};

const EVENTS: Definition = Definition::counter(
    "reckon_scavenged_events_total",
    &["cause"],
    "Events that this node removed from streams as the leader; cause is request or retention",
);
const STREAMS: Definition = Definition::counter(
    "reckon_scavenged_streams_total",
    &["cause"],
    "Streams from which this node removed events as the leader, counted each time; cause is request or retention",
);
const DURATION: Definition = Definition::histogram(
    "reckon_scavenge_duration_seconds",
    &["outcome"],
    REQUEST_SECONDS_MIN,
    "Time from the arrival of a request to scavenge a page of streams to its answer; outcome is ok, refused or failed",
);
const FAILURES: Definition = Definition::counter(
    "reckon_scavenge_failures_total",
    &["reason"],
    "Requests to scavenge that ended with an error, by reason code; OTHER is an error without a reason code",
);
const FAILED_PASSES: Definition = Definition::counter(
    "reckon_retention_failures_total",
    &[],
    "Passes of the retention rules that ended with an error; the next one begins again",
);
const HELD_BACK: Definition = Definition::gauge(
    "reckon_retention_holding_idle_seconds",
    &[],
    "Time since the last progress of the subscription that holds back the oldest event which is removed, or due for \
     removal; 0 if no subscription holds events back, and on followers",
);

/// These metrics in the order of the reference.
pub(super) const ALL: [&Definition; 6] =
    [&EVENTS, &STREAMS, &DURATION, &FAILURES, &FAILED_PASSES, &HELD_BACK];

/// Why events are removed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ScavengeCause {
    Request,
    Retention,
}

impl ScavengeCause {
    const fn label(self) -> &'static str {
        match self {
            Self::Request => "request",
            Self::Retention => "retention",
        }
    }
}

/// What the pages of a scavenge have removed.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Tally {
    /// Number of removed events.
    pub events: u64,
    /// Number of streams from which events were removed.
    pub streams: u64,
    /// Number of streams of which events remain because no snapshot includes them.
    pub streams_without_snapshot: u64,
    /// Number of streams of which events remain because subscriptions have still to deliver them.
    pub streams_held: u64,
}

/// Metrics of scavenges. Cheap to clone; clones share the same metrics.
#[derive(Debug, Clone)]
pub struct ScavengeMetrics {
    events: CounterFamily<1>,
    streams: CounterFamily<1>,
    duration: HistogramFamily<1>,
    failures: CounterFamily<1>,
    failed_passes: IntCounter,
    held_back: Gauge64,
}

impl ScavengeMetrics {
    pub(super) fn new(registry: &Registry) -> Self {
        Self {
            events: EVENTS.register(registry),
            streams: STREAMS.register(registry),
            duration: DURATION.register(registry),
            failures: FAILURES.register(registry),
            failed_passes: FAILED_PASSES.register(registry),
            held_back: HELD_BACK.register(registry),
        }
    }

    /// Counts what was removed.
    pub fn count(&self, cause: ScavengeCause, tally: &Tally) {
        self.events.with([cause.label()]).inc_by(tally.events);
        self.streams.with([cause.label()]).inc_by(tally.streams);
    }

    /// Records the answer to a request that arrived at `since`.
    pub fn record_answer<T>(&self, since: Instant, answer: &Result<T, Status>) {
        let outcome = match answer {
            Ok(_) => OK,
            Err(status) => {
                self.failures.with([reason(status)]).inc();
                outcome(status)
            }
        };
        self.duration.with([outcome]).observe(since.elapsed().as_secs_f64());
    }

    /// Counts a pass of the retention rules that failed.
    pub fn count_failed_pass(&self) {
        self.failed_passes.inc();
    }

    /// Sets how long the subscription that holds back the oldest event has made no progress.
    pub fn set_held_back(&self, idle: Duration) {
        self.held_back.set(idle.as_secs());
    }
}
