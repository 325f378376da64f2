//! The metrics of a sink.

use prometheus::{IntCounter, IntCounterVec, IntGauge, Opts, Registry};

/// Why a request did not deliver its events.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Class {
    /// The connection failed or was closed.
    Transport,
    /// The sink did not answer in time.
    Timeout,
    /// The sink answered with a server error: 5xx.
    Server,
    /// The sink asked for a retry (408, 425, 429), redirected the request (3xx), or refused it for a reason that can be
    /// fixed (other 4xx).
    Deferred,
    /// The sink refused the event (400, 413, 415, 422) or is gone (410).
    Refused,
}

impl Class {
    const fn label(self) -> &'static str {
        match self {
            Self::Transport => "Transport",
            Self::Timeout => "Timeout",
            Self::Server => "Server",
            Self::Deferred => "Deferred",
            Self::Refused => "Refused",
        }
    }
}

/// The metrics of a sink. Clones share their values.
#[derive(Debug, Clone)]
pub struct Metrics {
    pub registry: Registry,
    delivered: IntCounter,
    failed: IntCounterVec,
    in_flight: IntGauge,
}

impl Default for Metrics {
    fn default() -> Self {
        Self::register().expect("the names of the metrics are valid and unique")
    }
}

/// Counts a request as in progress until it is dropped.
#[derive(Debug)]
pub struct InFlight(IntGauge);

impl Drop for InFlight {
    fn drop(&mut self) {
        self.0.dec();
    }
}

impl Metrics {
    fn register() -> prometheus::Result<Self> {
        let failed = Opts::new("reckon_sink_failed_total", "Requests that failed, by class.");
        let metrics = Self {
            registry: Registry::new(),
            delivered: IntCounter::new(
                "reckon_sink_delivered_total",
                "Events that the sink accepted.",
            )?,
            failed: IntCounterVec::new(failed, &["class"])?,
            in_flight: IntGauge::new("reckon_sink_in_flight", "Requests in progress.")?,
        };
        metrics.registry.register(Box::new(metrics.delivered.clone()))?;
        metrics.registry.register(Box::new(metrics.failed.clone()))?;
        metrics.registry.register(Box::new(metrics.in_flight.clone()))?;
        Ok(metrics)
    }

    pub fn delivered(&self, events: usize) {
        self.delivered.inc_by(events as u64);
    }

    pub fn failed(&self, class: Class) {
        self.failed.with_label_values(&[class.label()]).inc();
    }

    pub fn in_flight(&self) -> InFlight {
        self.in_flight.inc();
        InFlight(self.in_flight.clone())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn metrics_have_their_names_and_labels() {
        let metrics = Metrics::default();
        metrics.delivered(3);
        metrics.failed(Class::Timeout);
        let under_way = metrics.in_flight();
        let text = reckon_program::probe::to_text(&metrics.registry);
        for line in [
            "# HELP reckon_sink_delivered_total Events that the sink accepted.",
            "# TYPE reckon_sink_delivered_total counter",
            "reckon_sink_delivered_total 3",
            "# HELP reckon_sink_failed_total Requests that failed, by class.",
            "# TYPE reckon_sink_failed_total counter",
            "reckon_sink_failed_total{class=\"Timeout\"} 1",
            "# HELP reckon_sink_in_flight Requests in progress.",
            "# TYPE reckon_sink_in_flight gauge",
            "reckon_sink_in_flight 1",
        ] {
            assert!(text.lines().any(|found| found == line), "{line} is not in\n{text}");
        }
        drop(under_way);
        assert_eq!(metrics.in_flight.get(), 0);
    }
}
