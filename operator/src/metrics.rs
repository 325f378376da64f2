//! All metrics of the operator.

use std::marker::PhantomData;
use std::time::Duration;

use prometheus::core::{Collector, MetricVec, MetricVecBuilder};
use prometheus::{
    Histogram, HistogramOpts, IntCounterVec, IntGauge, IntGaugeVec, Opts, Registry, TextEncoder,
    exponential_buckets,
};

/// The metrics of one operator process.
#[derive(Debug)]
pub struct Metrics {
    registry: Registry,
    reconciles: Family<Result, IntCounterVec>,
    errors: Family<Reason, IntCounterVec>,
    actions: Family<Step, IntCounterVec>,
    backups: Family<BackupOutcome, IntCounterVec>,
    reconcile_seconds: Histogram,
    stores: Family<Condition, IntGaugeVec>,
    subscriptions: Family<Condition, IntGaugeVec>,
    leading: IntGauge,
}

/// The labels of a family of metrics.
trait Labels {
    const NAMES: &'static [&'static str];

    /// The values in the order of the names.
    fn values(&self) -> Vec<&'static str>;
}

/// Defines a struct whose fields are the labels of a family.
macro_rules! labels {
    ($labels:ident { $($name:ident),+ }) => {
        #[derive(Debug)]
        struct $labels {
            $($name: &'static str),+
        }

        impl Labels for $labels {
            const NAMES: &'static [&'static str] = &[$(stringify!($name)),+];

            fn values(&self) -> Vec<&'static str> {
                vec![$(self.$name),+]
            }
        }
    };
}

labels!(Result { kind, result });
labels!(Reason { kind, reason });
labels!(Step { kind, action, result });
labels!(BackupOutcome { outcome });
labels!(Condition { condition, status });

/// Metrics with one name: one metric for each combination of values of the labels `L`.
#[derive(Debug)]
struct Family<L, V> {
    metrics: V,
    labels: PhantomData<L>,
}

impl<L: Labels, V: Collector + Clone + 'static> Family<L, V> {
    /// Creates the family with `new` and adds it to the registry.
    fn register(
        registry: &Registry,
        new: impl FnOnce(Opts, &[&str]) -> prometheus::Result<V>,
        name: &str,
        help: &str,
    ) -> prometheus::Result<Self> {
        let metrics = add(registry, new(options(name, help), L::NAMES)?)?;
        Ok(Self { metrics, labels: PhantomData })
    }
}

impl<L: Labels, B: MetricVecBuilder> Family<L, MetricVec<B>> {
    /// The metric with these labels.
    fn with(&self, labels: &L) -> B::M {
        self.metrics.with_label_values(&labels.values())
    }
}

/// The options of the metric `reckon_operator_{name}`.
fn options(name: &str, help: &str) -> Opts {
    Opts::new(name, help).namespace("reckon_operator")
}

/// Adds a metric to the registry and returns it.
fn add<M: Collector + Clone + 'static>(registry: &Registry, metric: M) -> prometheus::Result<M> {
    registry.register(Box::new(metric.clone()))?;
    Ok(metric)
}

impl Default for Metrics {
    fn default() -> Self {
        Self::register().expect("the names of the metrics are valid and unique")
    }
}

impl Metrics {
    fn register() -> prometheus::Result<Self> {
        let registry = Registry::new();
        #[cfg(target_os = "linux")]
        registry.register(Box::new(prometheus::process_collector::ProcessCollector::for_self()))?;
        let build = options("build_info", "Version of the running operator.");
        let build = build.const_label("version", env!("CARGO_PKG_VERSION"));
        add(&registry, IntGauge::with_opts(build)?)?.set(1);
        let seconds = options("reconcile_seconds", "Duration of reconciles in seconds.");
        let seconds = HistogramOpts::from(seconds).buckets(exponential_buckets(0.005, 2.0, 13)?);
        let leading = options("leading", "1 if this replica holds the lease, otherwise 0.");
        Ok(Self {
            reconciles: Family::register(
                &registry,
                IntCounterVec::new,
                "reconciles_total",
                "Completed reconciles, by kind of resource and result.",
            )?,
            errors: Family::register(
                &registry,
                IntCounterVec::new,
                "errors_total",
                "Failed reconciles, by kind of resource and reason.",
            )?,
            actions: Family::register(
                &registry,
                IntCounterVec::new,
                "actions_total",
                "Actions carried out, by kind of resource, action and result.",
            )?,
            backups: Family::register(
                &registry,
                IntCounterVec::new,
                "backups_total",
                "Finished backup jobs, by outcome: made (a new backup), found (existing backups were \
                 listed) or failed.",
            )?,
            reconcile_seconds: add(&registry, Histogram::with_opts(seconds)?)?,
            stores: Family::register(
                &registry,
                IntGaugeVec::new,
                "stores",
                "Number of EventStores, by condition and its status.",
            )?,
            subscriptions: Family::register(
                &registry,
                IntGaugeVec::new,
                "subscriptions",
                "Number of Subscriptions, by condition and its status.",
            )?,
            leading: add(&registry, IntGauge::with_opts(leading)?)?,
            registry,
        })
    }

    /// Counts a reconcile, with the reason if it failed.
    pub fn reconciled(&self, kind: &'static str, took: Duration, failed: Option<&'static str>) {
        let result = if failed.is_some() { "error" } else { "ok" };
        self.reconciles.with(&Result { kind, result }).inc();
        self.reconcile_seconds.observe(took.as_secs_f64());
        if let Some(reason) = failed {
            self.errors.with(&Reason { kind, reason }).inc();
        }
    }

    /// Counts an action.
    pub fn acted(&self, kind: &'static str, action: &'static str, done: bool) {
        let result = if done { "ok" } else { "error" };
        self.actions.with(&Step { kind, action, result }).inc();
    }

    /// Counts a finished backup job.
    pub fn backed_up(&self, outcome: &'static str) {
        self.backups.with(&BackupOutcome { outcome }).inc();
    }

    /// Sets the number of stores with a condition in a status.
    pub fn set_stores(&self, condition: &'static str, status: &'static str, stores: usize) {
        let stores = i64::try_from(stores).unwrap_or(i64::MAX);
        self.stores.with(&Condition { condition, status }).set(stores);
    }

    /// Sets the number of subscriptions with a condition in a status.
    pub fn set_subscriptions(&self, condition: &'static str, status: &'static str, count: usize) {
        let count = i64::try_from(count).unwrap_or(i64::MAX);
        self.subscriptions.with(&Condition { condition, status }).set(count);
    }

    /// Sets whether this replica holds the lease.
    pub fn set_leading(&self, leading: bool) {
        self.leading.set(i64::from(leading));
    }

    /// All metrics in the text format of Prometheus, [`prometheus::TEXT_FORMAT`].
    pub fn text(&self) -> String {
        let metrics = self.registry.gather();
        TextEncoder::new().encode_to_string(&metrics).expect("writing to a string does not fail")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[cfg_attr(not(target_os = "linux"), ignore = "the metrics of the process need Linux")]
    fn scrape_describes_every_metric() {
        let metrics = Metrics::default();
        metrics.reconciled("EventStore", Duration::from_millis(1), Some("Unreachable"));
        metrics.acted("EventStore", "initialize", true);
        metrics.backed_up("made");
        metrics.set_stores("Ready", "True", 2);
        metrics.set_subscriptions("Ready", "False", 1);
        metrics.set_leading(true);
        let text = metrics.text();
        for (kind, name, value) in [
            (
                "counter",
                "reckon_operator_reconciles_total",
                "{kind=\"EventStore\",result=\"error\"} 1",
            ),
            (
                "counter",
                "reckon_operator_errors_total",
                "{kind=\"EventStore\",reason=\"Unreachable\"} 1",
            ),
            (
                "counter",
                "reckon_operator_actions_total",
                "{action=\"initialize\",kind=\"EventStore\",result=\"ok\"} 1",
            ),
            ("counter", "reckon_operator_backups_total", "{outcome=\"made\"} 1"),
            ("histogram", "reckon_operator_reconcile_seconds", "_bucket{le=\"0.005\"} 1"),
            ("gauge", "reckon_operator_stores", "{condition=\"Ready\",status=\"True\"} 2"),
            ("gauge", "reckon_operator_subscriptions", "{condition=\"Ready\",status=\"False\"} 1"),
            ("gauge", "reckon_operator_leading", " 1"),
            ("gauge", "reckon_operator_build_info", "{version=\""),
            ("gauge", "process_resident_memory_bytes", " "),
            ("counter", "process_cpu_seconds_total", " "),
        ] {
            for line in [
                format!("# HELP {name} "),
                format!("# TYPE {name} {kind}"),
                format!("{name}{value}"),
            ] {
                assert!(
                    text.lines().any(|found| found.starts_with(&line)),
                    "no {line} in:\n{text}"
                );
            }
        }
    }
}
