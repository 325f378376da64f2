//! The definition of a metric: its name, type, labels, buckets and help text. Creates the metric, and writes the
//! reference page from all definitions.

use std::fmt::Write as _;

use prometheus::core::{
    Atomic, Collector, Desc, GenericGauge, GenericGaugeVec, MetricVec, MetricVecBuilder,
};
use prometheus::proto::MetricFamily;
use prometheus::{
    Error, Histogram, HistogramOpts, HistogramVec, IntCounter, IntCounterVec, Opts, Registry,
    exponential_buckets,
};

#[derive(Debug, Clone, Copy)]
enum Kind {
    Counter,
    Gauge,
    /// The upper bound of the first bucket, in seconds. Each further bucket is twice as wide.
    Histogram {
        first_bucket_seconds: f64,
    },
}

/// The number of buckets of a histogram, without the bucket that has no upper bound.
const BUCKETS: usize = 16;

/// A metric as the reference page describes it.
#[derive(Debug)]
pub(super) struct Definition {
    pub(super) name: &'static str,
    kind: Kind,
    labels: &'static [&'static str],
    /// Help text without the final full stop.
    help: &'static str,
}

impl Definition {
    /// A metric that only grows. Its name ends in `_total`.
    pub(super) const fn counter(
        name: &'static str,
        labels: &'static [&'static str],
        help: &'static str,
    ) -> Self {
        Self { name, kind: Kind::Counter, labels, help }
    }

    /// A metric that rises and falls.
    pub(super) const fn gauge(
        name: &'static str,
        labels: &'static [&'static str],
        help: &'static str,
    ) -> Self {
        Self { name, kind: Kind::Gauge, labels, help }
    }

    /// A metric that counts observations in buckets. The first bucket ends at `first_bucket_seconds`, each further
    /// bucket is twice as wide.
    pub(super) const fn histogram(
        name: &'static str,
        labels: &'static [&'static str],
        first_bucket_seconds: f64,
        help: &'static str,
    ) -> Self {
        Self { name, kind: Kind::Histogram { first_bucket_seconds }, labels, help }
    }

    /// Creates the metric, at zero.
    pub(super) fn create<M: Defined>(&self) -> M {
        M::create(self).unwrap_or_else(|error| panic!("{} is not valid: {error}", self.name))
    }

    /// Creates the metric and adds it to the registry.
    pub(super) fn register<M: Defined>(&self, registry: &Registry) -> M {
        let metric: M = self.create();
        registry.register(Box::new(metric.clone())).expect("each metric is registered once");
        metric
    }

    /// The help text as the scrape shows it.
    pub(super) fn help(&self) -> String {
        format!("{}.", self.help)
    }

    /// The type as the scrape and the reference page show it.
    pub(super) const fn type_name(&self) -> &'static str {
        match self.kind {
            Kind::Counter => "counter",
            Kind::Gauge => "gauge",
            Kind::Histogram { .. } => "histogram",
        }
    }

    fn options(&self) -> Opts {
        let labels = self.labels.iter().map(|label| (*label).to_owned()).collect();
        Opts::new(self.name, self.help()).variable_labels(labels)
    }

    fn histogram_options(&self) -> prometheus::Result<HistogramOpts> {
        let Kind::Histogram { first_bucket_seconds } = self.kind else {
            return Err(Error::Msg(format!("it is a {}, not a histogram", self.type_name())));
        };
        let buckets = exponential_buckets(first_bucket_seconds, 2.0, BUCKETS)?;
        Ok(HistogramOpts::from(self.options()).buckets(buckets))
    }
}

/// A metric that can be created from its definition. The number of labels must match.
pub(super) trait Defined: Collector + Clone + 'static {
    fn create(definition: &Definition) -> prometheus::Result<Self>;
}

impl Defined for IntCounter {
    fn create(definition: &Definition) -> prometheus::Result<Self> {
        Self::with_opts(definition.options())
    }
}

impl<P: Atomic + 'static> Defined for GenericGauge<P> {
    fn create(definition: &Definition) -> prometheus::Result<Self> {
        Self::with_opts(definition.options())
    }
}

impl Defined for Histogram {
    fn create(definition: &Definition) -> prometheus::Result<Self> {
        Self::with_opts(definition.histogram_options()?)
    }
}

impl Defined for IntCounterVec {
    fn create(definition: &Definition) -> prometheus::Result<Self> {
        Self::new(definition.options(), definition.labels)
    }
}

impl<P: Atomic + 'static> Defined for GenericGaugeVec<P> {
    fn create(definition: &Definition) -> prometheus::Result<Self> {
        Self::new(definition.options(), definition.labels)
    }
}

impl Defined for HistogramVec {
    fn create(definition: &Definition) -> prometheus::Result<Self> {
        Self::new(definition.histogram_options()?, definition.labels)
    }
}

/// Metrics with one name and `N` labels: one metric for each combination of label values.
#[derive(Debug, Clone)]
pub(super) struct Family<V, const N: usize>(V);

impl<B: MetricVecBuilder, const N: usize> Family<MetricVec<B>, N> {
    /// The metric with these label values, which are in the order of the definition. Values are constants of the
    /// program, so that no text of a client becomes a label.
    pub(super) fn with(&self, values: [&'static str; N]) -> B::M {
        self.0.with_label_values(&values)
    }
}

impl<V: Collector, const N: usize> Collector for Family<V, N> {
    fn desc(&self) -> Vec<&Desc> {
        self.0.desc()
    }

    fn collect(&self) -> Vec<MetricFamily> {
        self.0.collect()
    }
}

impl<V: Defined, const N: usize> Defined for Family<V, N> {
    fn create(definition: &Definition) -> prometheus::Result<Self> {
        let labels = definition.labels.len();
        if labels != N {
            return Err(Error::InconsistentCardinality { expect: labels, got: N });
        }
        V::create(definition).map(Self)
    }
}

const PREAMBLE: &str = "# Metrics of the store node\n\n\
    Generated from the definitions in `node/runtime/base/src/metrics.rs`; do not edit. Each node serves these metrics at `/metrics` on\n\
    its HTTP port, in the text format of Prometheus. Every metric also has the label `store`: the store's name.\n\n\
    | metric | type | labels | meaning |\n|---|---|---|---|\n";

/// The reference page of these metrics, as Markdown.
pub(super) fn reference(all: &[&Definition]) -> String {
    let mut text = String::from(PREAMBLE);
    for definition in all {
        let Definition { name, labels, .. } = definition;
        let labels: Vec<String> = labels.iter().map(|label| format!("`{label}`")).collect();
        let (kind, labels, help) = (definition.type_name(), labels.join(" "), definition.help());
        let _ = writeln!(text, "| `{name}` | {kind} | {labels} | {help} |");
    }
    text
}
