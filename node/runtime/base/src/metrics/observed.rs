//! Measurements of single requests, from their arrival to their end.

use reckon_api::{Reason, v1};
use tokio::time::Instant;
use tonic::{Code, Status};

use super::{Metrics, reason};

pub(super) const OK: &str = "ok";
const REFUSED: &str = "refused";
const FAILED: &str = "failed";
pub(super) const CANCELLED: &str = "cancelled";

/// The value of the label `outcome` for an error: did the client cause it, the store, or the end of the call?
pub(super) fn outcome(status: &Status) -> &'static str {
    match status.code() {
        Code::InvalidArgument
        | Code::NotFound
        | Code::AlreadyExists
        | Code::PermissionDenied
        | Code::FailedPrecondition
        | Code::OutOfRange
        | Code::Unauthenticated => REFUSED,
        Code::Cancelled => CANCELLED,
        _ if Reason::of(status) == Some(Reason::StoreReplaced) => REFUSED,
        _ => FAILED,
    }
}

/// The measurement of one append.
#[derive(Debug)]
pub struct AppendObserved {
    metrics: Metrics,
    since: Instant,
    events: u64,
    bytes: u64,
    outcome: &'static str,
}

impl AppendObserved {
    pub(super) fn begin(metrics: Metrics, appends: &[v1::StreamAppend]) -> Self {
        let events = || appends.iter().flat_map(|append| &append.events);
        let bytes = events().map(|event| event.data.len() + event.metadata.len()).sum::<usize>();
        metrics.0.appends_in_flight.inc();
        Self {
            metrics,
            since: Instant::now(),
            events: events().count() as u64,
            bytes: bytes as u64,
            outcome: CANCELLED,
        }
    }

    /// Finishes the measurement with the answer to the append.
    pub fn finish<T>(mut self, answer: &Result<T, Status>) {
        let inner = &self.metrics.0;
        match answer {
            Ok(_) => {
                inner.append_events.inc_by(self.events);
                inner.append_bytes.inc_by(self.bytes);
                self.outcome = OK;
            }
            Err(status) => {
                inner.append_failures.with([reason(status)]).inc();
                self.metrics.count_refusal(status);
                self.outcome = outcome(status);
            }
        }
    }
}

impl Metrics {
    /// Ascending durations in seconds, each with the number of successful appends that took at most that long.
    pub fn append_durations(&self) -> Vec<(f64, u64)> {
        let metric = prometheus::core::Metric::metric(&self.0.append_duration_ok);
        let histogram = metric.get_histogram();
        let mut buckets: Vec<_> = histogram
            .get_bucket()
            .iter()
            .map(|it| (it.upper_bound(), it.cumulative_count()))
            .collect();
        // The last bucket has no bound.
        buckets
            .extend(buckets.last().map(|(bound, _)| (2.0 * bound, histogram.get_sample_count())));
        buckets
    }
}

impl Drop for AppendObserved {
    fn drop(&mut self) {
        let inner = &self.metrics.0;
        inner.appends_in_flight.dec();
        let seconds = self.since.elapsed().as_secs_f64();
        if self.outcome == OK {
            inner.append_duration_ok.observe(seconds);
        } else {
            inner.append_duration.with([self.outcome]).observe(seconds);
        }
    }
}

/// The kind of a read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ReadKind {
    /// The events of one stream.
    Stream,
    /// The events of all streams.
    All,
    /// The information about one stream.
    StreamInfo,
    /// The list of streams.
    StreamList,
    /// The version of a stream at an earlier time.
    VersionAt,
    /// One event by its id.
    Event,
    /// The number of events.
    Count,
    /// Whether an event matches a filter.
    Any,
    /// Whether the store has any event.
    HasEvents,
    /// The event that caused an event.
    Cause,
    /// An event with all its causes.
    Chain,
    /// The events of a correlation.
    Correlated,
    /// The events that an event caused.
    Effects,
    /// A graph of causes and effects.
    Graph,
    /// A fold of events into one state.
    Aggregate,
    /// The sum of a field of events.
    Sum,
    /// The counts of events by type and field.
    Statistics,
}

impl ReadKind {
    const fn label(self) -> &'static str {
        match self {
            Self::Stream => "stream",
            Self::All => "all",
            Self::StreamInfo => "stream_info",
            Self::StreamList => "stream_list",
            Self::VersionAt => "version_at",
            Self::Event => "event",
            Self::Count => "count",
            Self::Any => "any",
            Self::HasEvents => "has_events",
            Self::Cause => "cause",
            Self::Chain => "chain",
            Self::Correlated => "correlated",
            Self::Effects => "effects",
            Self::Graph => "graph",
            Self::Aggregate => "aggregate",
            Self::Sum => "sum",
            Self::Statistics => "statistics",
        }
    }
}

/// How fresh a read must be.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ReadConsistency {
    /// The answer includes every event that was acknowledged before the read.
    Linearizable,
    /// The answer includes the events that this node has applied.
    Stale,
    /// The answer includes at least the events up to a position.
    AtLeast,
}

impl ReadConsistency {
    /// The consistency that a request asks for; linearizable if it does not set one.
    pub fn of(requested: Option<&v1::Consistency>) -> Self {
        match requested.and_then(|requested| requested.kind.as_ref()) {
            Some(v1::consistency::Kind::Stale(true)) => Self::Stale,
            Some(v1::consistency::Kind::AtLeastPosition(_)) => Self::AtLeast,
            _ => Self::Linearizable,
        }
    }

    const fn label(self) -> &'static str {
        match self {
            Self::Linearizable => "linearizable",
            Self::Stale => "stale",
            Self::AtLeast => "at_least",
        }
    }
}

/// The measurement of one read. The caller may move it into the task that sends the answer.
#[derive(Debug)]
pub struct ReadObserved {
    metrics: Metrics,
    since: Instant,
    kind: ReadKind,
    consistency: ReadConsistency,
    /// `None`: the read does not count.
    outcome: Option<&'static str>,
}

impl ReadObserved {
    pub(super) fn begin(metrics: Metrics, kind: ReadKind, consistency: ReadConsistency) -> Self {
        metrics.0.reads_in_flight.with([kind.label()]).inc();
        Self { metrics, since: Instant::now(), kind, consistency, outcome: Some(CANCELLED) }
    }

    /// Counts events that were sent to the client.
    pub fn events(&self, number: usize) {
        self.metrics.0.read_events.with([self.kind.label()]).inc_by(number as u64);
    }

    /// Finishes the measurement: the whole answer was sent, or the read ended with this error.
    pub fn finish<T>(mut self, answer: &Result<T, Status>) {
        match answer {
            Ok(_) => self.outcome = Some(OK),
            Err(status) => {
                let labels = [self.kind.label(), reason(status)];
                self.metrics.0.read_failures.with(labels).inc();
                self.metrics.count_refusal(status);
                self.outcome = Some(outcome(status));
            }
        }
    }

    /// Ends the measurement of a read that the client repeats in another call.
    pub fn discard(mut self) {
        self.outcome = None;
    }
}

impl Drop for ReadObserved {
    fn drop(&mut self) {
        let inner = &self.metrics.0;
        let kind = self.kind.label();
        inner.reads_in_flight.with([kind]).dec();
        let Some(outcome) = self.outcome else { return };
        let labels = [kind, self.consistency.label(), outcome];
        inner.read_duration.with(labels).observe(self.since.elapsed().as_secs_f64());
    }
}
