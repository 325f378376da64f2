//! Metrics of subscriptions. The label is the type of the subscription, never its name.

use std::sync::Arc;

use parking_lot::Mutex;
use prometheus::Registry;
use reckon_engine::filter::selector::SelectorKind;

use super::definition::Definition;
use super::{CounterFamily, Gauge64, GaugeFamily};

const SUBSCRIPTIONS: Definition = Definition::gauge(
    "reckon_subscriptions",
    &["type"],
    "Registered subscriptions; only the leader reports the gauges of subscriptions, on other nodes they are 0",
);
const CONSUMERS: Definition = Definition::gauge(
    "reckon_subscription_consumers",
    &["type"],
    "Connected consumers, including standby consumers",
);
const EVENTS: Definition = Definition::counter(
    "reckon_subscription_events_total",
    &["type", "outcome"],
    "Events of subscriptions by outcome: delivered, redelivered (also counted as delivered), acknowledged, skipped, \
     retried, parked, dropped (the buffer was full), timed_out (not settled within the ack timeout) or late (settled \
     when the delivery was already settled or taken back from the consumer)",
);
const LAG_EVENTS: Definition = Definition::gauge(
    "reckon_subscription_lag_events",
    &["type"],
    "Events that subscriptions have not finished processing, summed over all subscriptions of the type",
);
const LAG_SECONDS: Definition = Definition::gauge(
    "reckon_subscription_lag_seconds_max",
    &["type"],
    "Age of the oldest event that is not finished, of the subscription with the highest lag",
);
const IN_FLIGHT: Definition = Definition::gauge(
    "reckon_subscription_in_flight",
    &["type"],
    "Pending events: delivered to a consumer but not settled",
);
const BUFFERED: Definition = Definition::gauge(
    "reckon_subscription_buffered",
    &["type"],
    "Events that are read and wait in memory for delivery",
);
const BUFFER_WARNINGS: Definition = Definition::gauge(
    "reckon_subscription_buffer_warnings",
    &["type"],
    "Subscriptions whose buffer has reached their buffer_warning_percent",
);
const PARKED: Definition = Definition::gauge(
    "reckon_subscription_parked",
    &["type"],
    "Parked events: they are not delivered again until they are replayed",
);
const STALLED: Definition = Definition::gauge(
    "reckon_subscriptions_stalled",
    &["type"],
    "Subscriptions with events to process that make no progress",
);
const FAILURES: Definition = Definition::counter(
    "reckon_subscription_failures_total",
    &["type"],
    "Failures that stopped the delivery of a subscription; delivery starts again when the next consumer connects",
);

const FOLLOWERS: Definition =
    Definition::gauge("reckon_followers", &[], "Open Follow calls on this node, leader or not");
const KURRENTDB_SKIPS: Definition = Definition::counter(
    "reckon_kurrentdb_skips_total",
    &["certainty"],
    "Catch-up subscriptions of KurrentDB clients that skipped removed events: certain, or possible (their filter may \
     not select these events)",
);

/// These metrics in the order of the reference.
pub(super) const ALL: [&Definition; 13] = [
    &SUBSCRIPTIONS,
    &CONSUMERS,
    &EVENTS,
    &LAG_EVENTS,
    &LAG_SECONDS,
    &IN_FLIGHT,
    &BUFFERED,
    &BUFFER_WARNINGS,
    &PARKED,
    &STALLED,
    &FAILURES,
    &FOLLOWERS,
    &KURRENTDB_SKIPS,
];

type ByType = GaugeFamily<1>;

/// The number of events by outcome since the start of the emitter.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Counters {
    pub delivered: u64,
    /// Deliveries of events that had been delivered before; also counted in `delivered`.
    pub redelivered: u64,
    pub acknowledged: u64,
    pub skipped: u64,
    pub retried: u64,
    pub parked: u64,
    pub dropped: u64,
    /// Deliveries that were not settled within the ack timeout.
    pub timed_out: u64,
    /// Settlements of deliveries that were already settled or taken back from the consumer.
    pub late: u64,
    /// When a consumer last settled an event.
    pub settled_at_ms: Option<u64>,
    /// The same without retries. An extension counts unless it follows a failure.
    pub processed_at_ms: Option<u64>,
}

/// Metrics of subscriptions. Cheap to clone; clones share the same metrics.
#[derive(Debug, Clone)]
pub struct SubscriptionMetrics {
    subscriptions: ByType,
    consumers: ByType,
    events: CounterFamily<2>,
    lag_events: ByType,
    lag_seconds: ByType,
    in_flight: ByType,
    buffered: ByType,
    buffer_warnings: ByType,
    parked: ByType,
    stalled: ByType,
    failures: CounterFamily<1>,
    followers: Gauge64,
    kurrentdb_skips: CounterFamily<1>,
    total_lag: Arc<Mutex<Option<u64>>>,
}

/// Totals of all subscriptions of one type at one moment.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct SubscriptionsView {
    pub subscriptions: u64,
    pub consumers: u64,
    pub lag_events: u64,
    pub lag_seconds_max: u64,
    pub in_flight: u64,
    pub buffered: u64,
    pub buffer_warnings: u64,
    pub parked: u64,
    pub stalled: u64,
}

impl SubscriptionMetrics {
    pub(super) fn new(registry: &Registry) -> Self {
        let kurrentdb_skips: CounterFamily<1> = KURRENTDB_SKIPS.register(registry);
        // An alert sees the first increase only if the series exists before it.
        kurrentdb_skips.with(["certain"]).reset();
        Self {
            subscriptions: SUBSCRIPTIONS.register(registry),
            consumers: CONSUMERS.register(registry),
            events: EVENTS.register(registry),
            lag_events: LAG_EVENTS.register(registry),
            lag_seconds: LAG_SECONDS.register(registry),
            in_flight: IN_FLIGHT.register(registry),
            buffered: BUFFERED.register(registry),
            buffer_warnings: BUFFER_WARNINGS.register(registry),
            parked: PARKED.register(registry),
            stalled: STALLED.register(registry),
            failures: FAILURES.register(registry),
            followers: FOLLOWERS.register(registry),
            kurrentdb_skips,
            total_lag: Arc::default(),
        }
    }

    /// The lag of all subscriptions at their last check, in events. `None`: this node was not the leader.
    pub fn total_lag(&self) -> Option<u64> {
        *self.total_lag.lock()
    }

    pub fn set_total_lag(&self, events: Option<u64>) {
        *self.total_lag.lock() = events;
    }

    /// Sets the gauges of the subscriptions of a type.
    pub fn set_subscriptions(&self, kind: SelectorKind, view: SubscriptionsView) {
        for (family, value) in [
            (&self.subscriptions, view.subscriptions),
            (&self.consumers, view.consumers),
            (&self.lag_events, view.lag_events),
            (&self.lag_seconds, view.lag_seconds_max),
            (&self.in_flight, view.in_flight),
            (&self.buffered, view.buffered),
            (&self.buffer_warnings, view.buffer_warnings),
            (&self.parked, view.parked),
            (&self.stalled, view.stalled),
        ] {
            family.with([kind.as_str()]).set(value);
        }
    }

    /// Adds the difference between two readings of a subscription's counters.
    pub fn count_deliveries(&self, kind: SelectorKind, before: &Counters, now: &Counters) {
        for (outcome, before, now) in [
            ("delivered", before.delivered, now.delivered),
            ("redelivered", before.redelivered, now.redelivered),
            ("acknowledged", before.acknowledged, now.acknowledged),
            ("skipped", before.skipped, now.skipped),
            ("retried", before.retried, now.retried),
            ("parked", before.parked, now.parked),
            ("dropped", before.dropped, now.dropped),
            ("timed_out", before.timed_out, now.timed_out),
            ("late", before.late, now.late),
        ] {
            if now > before {
                self.events.with([kind.as_str(), outcome]).inc_by(now - before);
            }
        }
    }

    /// Counts a follower until the returned value is dropped.
    pub fn count_follower(&self) -> FollowerObserved {
        self.followers.inc();
        FollowerObserved(self.followers.clone())
    }

    /// Counts a catch-up subscription of a KurrentDB client that skips removed events.
    pub fn count_kurrentdb_skip(&self, is_certain: bool) {
        self.kurrentdb_skips.with([if is_certain { "certain" } else { "possible" }]).inc();
    }

    /// Counts a failure that stopped the delivery of a subscription.
    pub fn count_failure(&self, kind: SelectorKind) {
        self.failures.with([kind.as_str()]).inc();
    }
}

/// Counts a follower as long as this value exists.
#[derive(Debug)]
pub struct FollowerObserved(Gauge64);

impl Drop for FollowerObserved {
    fn drop(&mut self) {
        self.0.dec();
    }
}
