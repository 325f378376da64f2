//! All metrics of the operator.

use std::collections::BTreeMap;
use std::marker::PhantomData;
use std::sync::{Mutex, PoisonError};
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
    unreconciled_seconds: Family<Kind, IntGaugeVec>,
    leading: IntGauge,
    /// By kind and namespace: each watched namespace has its own controllers.
    summaries: Mutex<BTreeMap<(&'static str, Option<String>), Summary>>,
}

/// The state of the resources of one controller.
#[derive(Debug, Default)]
pub struct Summary {
    /// The number of resources, by condition and status.
    pub conditions: BTreeMap<(&'static str, &'static str), usize>,
    /// The longest time for which a resource has waited for a complete reconcile.
    pub unreconciled: Duration,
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

labels!(Kind { kind });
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
            unreconciled_seconds: Family::register(
                &registry,
                IntGaugeVec::new,
                "unreconciled_seconds",
                "Longest time for which a resource could not be listed, observed or given a status, by kind.",
            )?,
            summaries: Mutex::default(),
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

    /// Replaces the share of one controller in the gauges of a kind.
    pub fn set_summary(&self, kind: &'static str, namespace: Option<&str>, summary: Summary) {
        let mut summaries = self.summaries.lock().unwrap_or_else(PoisonError::into_inner);
        let conditions: Vec<_> = summary.conditions.keys().copied().collect();
        summaries.insert((kind, namespace.map(str::to_owned)), summary);
        let of_kind = || summaries.iter().filter(|((of, _), _)| *of == kind).map(|(_, it)| it);
        let family =
            if kind == crate::store::controller::KIND { &self.stores } else { &self.subscriptions };
        for (condition, status) in conditions {
            let count: usize =
                of_kind().filter_map(|it| it.conditions.get(&(condition, status))).sum();
            family
                .with(&Condition { condition, status })
                .set(i64::try_from(count).unwrap_or(i64::MAX));
        }
        let longest = of_kind().map(|it| it.unreconciled.as_secs()).max().unwrap_or(0);
        self.unreconciled_seconds
            .with(&Kind { kind })
            .set(i64::try_from(longest).unwrap_or(i64::MAX));
    }

    /// Sets whether this replica holds the lease. Without it, the replica knows nothing about the resources.
    pub fn set_leading(&self, leading: bool) {
        self.leading.set(i64::from(leading));
        if !leading {
            self.summaries.lock().unwrap_or_else(PoisonError::into_inner).clear();
            self.stores.metrics.reset();
            self.subscriptions.metrics.reset();
            self.unreconciled_seconds.metrics.reset();
        }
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
        let summary = |status, seconds| Summary {
            conditions: [(("Ready", status), 1)].into(),
            unreconciled: Duration::from_secs(seconds),
        };
        metrics.set_summary("EventStore", Some("shop"), summary("True", 7));
        metrics.set_summary("EventStore", Some("bank"), summary("True", 0));
        metrics.set_summary("Subscription", None, summary("False", 0));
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
            ("gauge", "reckon_operator_unreconciled_seconds", "{kind=\"EventStore\"} 7"),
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
        metrics.set_leading(false);
        assert!(!metrics.text().contains("reckon_operator_stores"));
    }
}
