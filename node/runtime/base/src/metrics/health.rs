//! Metrics of health probes and consistency checks.

use std::time::Duration;

use prometheus::{Histogram, IntCounter, Registry};
use reckon_api::v1::{ConsistencyResult, HealthState};

use super::definition::Definition;
use super::{CounterFamily, Gauge64, GaugeFamily, HistogramFamily, REQUEST_SECONDS_MIN};

const PROBE_DURATION: Definition = Definition::histogram(
    "reckon_probe_duration_seconds",
    &["outcome"],
    REQUEST_SECONDS_MIN,
    "Duration of a health probe of another member; outcome is answered or failed",
);
const PROBED_MEMBERS: Definition = Definition::gauge(
    "reckon_probed_members",
    &["state"],
    "Other members by the state that this node's probes found: healthy, suspect (some probes in a row failed), failed \
     (probe_failures probes in a row failed) or unknown (not probed yet)",
);
const STATE_CHANGES: Definition = Definition::counter(
    "reckon_member_state_changes_total",
    &["state"],
    "Changes of another member's state that this node's probes found, by the new state",
);
const CONSISTENCY: Definition = Definition::gauge(
    "reckon_consistency",
    &["result"],
    "1 for the result of this node's last consistency check (healthy, degraded, no_quorum or split_brain), 0 for the \
     other results",
);
const CONSISTENCY_CHANGES: Definition = Definition::counter(
    "reckon_consistency_changes_total",
    &["to"],
    "Changes of the result of this node's consistency checks, by the new result; the first result counts as one",
);
const CHECK_DURATION: Definition = Definition::histogram(
    "reckon_consistency_check_duration_seconds",
    &[],
    REQUEST_SECONDS_MIN,
    "Duration of a consistency check: until each member has answered or timed out",
);
const SPLIT_BRAINS: Definition = Definition::counter(
    "reckon_split_brains_total",
    &[],
    "How often this node's consistency check changed to split_brain; any value above 0 needs manual action",
);
const CLOCK_AHEAD: Definition = Definition::gauge(
    "reckon_clock_ahead_seconds",
    &[],
    "Seconds by which the time of the newest event is ahead of this node's clock; until the clock catches up, new \
     events get the same time as the newest event",
);

/// These metrics in the order of the reference.
pub(super) const ALL: [&Definition; 8] = [
    &PROBE_DURATION,
    &PROBED_MEMBERS,
    &STATE_CHANGES,
    &CONSISTENCY,
    &CONSISTENCY_CHANGES,
    &CHECK_DURATION,
    &SPLIT_BRAINS,
    &CLOCK_AHEAD,
];

/// Metrics of health and consistency. Cheap to clone; clones share the same metrics.
#[derive(Debug, Clone)]
pub struct HealthMetrics {
    probe_duration: HistogramFamily<1>,
    probed_members: GaugeFamily<1>,
    state_changes: CounterFamily<1>,
    consistency: GaugeFamily<1>,
    consistency_changes: CounterFamily<1>,
    check_duration: Histogram,
    split_brains: IntCounter,
    clock_ahead: Gauge64,
}

impl HealthMetrics {
    pub(super) fn new(registry: &Registry) -> Self {
        Self {
            probe_duration: PROBE_DURATION.register(registry),
            probed_members: PROBED_MEMBERS.register(registry),
            state_changes: STATE_CHANGES.register(registry),
            consistency: CONSISTENCY.register(registry),
            consistency_changes: CONSISTENCY_CHANGES.register(registry),
            check_duration: CHECK_DURATION.register(registry),
            split_brains: SPLIT_BRAINS.register(registry),
            clock_ahead: CLOCK_AHEAD.register(registry),
        }
    }

    /// Records a finished probe.
    pub fn record_probe(&self, answered: bool, took_us: u64) {
        let outcome = if answered { "answered" } else { "failed" };
        let took = Duration::from_micros(took_us).as_secs_f64();
        self.probe_duration.with([outcome]).observe(took);
    }

    /// Sets the number of members in a state.
    pub fn set_members(&self, state: HealthState, number: usize) {
        self.probed_members.with([state_label(state)]).set(number as u64);
    }

    /// Counts a member's change to a state.
    pub fn state_changed(&self, to: HealthState) {
        self.state_changes.with([state_label(to)]).inc();
    }

    /// Records a finished consistency check. `time_ahead` is how far the time of the newest event is ahead of this
    /// node's clock.
    pub fn record_check(&self, result: ConsistencyResult, took: Duration, time_ahead: Duration) {
        for (one, label) in RESULTS {
            let is_new = one == result && self.consistency.with([label]).get() == 0;
            self.consistency_changes.with([label]).inc_by(is_new.into());
            self.consistency.with([label]).set(u64::from(one == result));
        }
        self.check_duration.observe(took.as_secs_f64());
        self.clock_ahead.set(time_ahead.as_secs());
    }

    /// Counts a change of the check's result to split brain.
    pub fn count_split_brain(&self) {
        self.split_brains.inc();
    }

    /// The number of changes of the check's result to split brain.
    pub fn split_brains(&self) -> u64 {
        self.split_brains.get()
    }
}

const fn state_label(state: HealthState) -> &'static str {
    match state {
        HealthState::Unknown => "unknown",
        HealthState::Healthy => "healthy",
        HealthState::Suspect => "suspect",
        HealthState::Failed => "failed",
    }
}

const RESULTS: [(ConsistencyResult, &str); 4] = [
    (ConsistencyResult::Healthy, "healthy"),
    (ConsistencyResult::Degraded, "degraded"),
    (ConsistencyResult::NoQuorum, "no_quorum"),
    (ConsistencyResult::SplitBrain, "split_brain"),
];
