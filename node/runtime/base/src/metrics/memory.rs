//! Metrics of the node's memory usage.

use prometheus::{Gauge, Registry};

use super::definition::Definition;
use super::{CounterFamily, GaugeFamily};
use crate::memory::{MemoryLevel, MemoryUsage};

const RATIO: Definition = Definition::gauge(
    "reckon_memory_usage_ratio",
    &[],
    "Memory in use divided by the container's memory limit, or by the machine's memory if there is no limit; from 0 to \
     1, 0 until it is first read; clean file cache does not count as used",
);
const LEVEL: Definition = Definition::gauge(
    "reckon_memory_level",
    &["level"],
    "1 for the node's memory level (normal, elevated or critical), 0 for the other levels",
);

const LEVEL_CHANGES: Definition = Definition::counter(
    "reckon_memory_level_changes_total",
    &["to"],
    "Changes of the memory level, by the new level",
);

/// These metrics in the order of the reference.
pub(super) const ALL: [&Definition; 3] = [&RATIO, &LEVEL, &LEVEL_CHANGES];

const LEVELS: [(MemoryLevel, &str); 3] = [
    (MemoryLevel::Normal, "normal"),
    (MemoryLevel::Elevated, "elevated"),
    (MemoryLevel::Critical, "critical"),
];

/// Metrics of the memory usage. Cheap to clone; clones share the same metrics.
#[derive(Debug, Clone)]
pub struct MemoryMetrics {
    ratio: Gauge,
    level: GaugeFamily<1>,
    level_changes: CounterFamily<1>,
}

impl MemoryMetrics {
    pub(super) fn new(registry: &Registry) -> Self {
        let metrics = Self {
            ratio: RATIO.register(registry),
            level: LEVEL.register(registry),
            level_changes: LEVEL_CHANGES.register(registry),
        };
        metrics.set_level(MemoryLevel::Normal);
        for (_, label) in LEVELS {
            metrics.level_changes.with([label]).reset();
        }
        metrics
    }

    /// Records the result of a check.
    pub fn record(&self, usage: MemoryUsage, level: MemoryLevel) {
        self.ratio.set(usage.ratio());
        for (one, label) in LEVELS {
            let is_new = one == level && self.level.with([label]).get() == 0;
            self.level_changes.with([label]).inc_by(is_new.into());
        }
        self.set_level(level);
    }

    fn set_level(&self, level: MemoryLevel) {
        for (one, label) in LEVELS {
            self.level.with([label]).set(u64::from(one == level));
        }
    }
}
