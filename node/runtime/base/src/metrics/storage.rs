//! Metrics of the sealed files.

use std::time::Duration;

use prometheus::{Histogram, Registry};

use super::Gauge64;
use super::definition::Definition;

/// Upper bound of the first bucket of seals, in seconds. Merges take longer.
const SEAL_SECONDS_MIN: f64 = 0.002;

const SEAL_DURATION: Definition = Definition::histogram(
    "reckon_seal_duration_seconds",
    &[],
    SEAL_SECONDS_MIN,
    "Time to write the events in memory to sealed files",
);
const MERGE_DURATION: Definition = Definition::histogram(
    "reckon_merge_duration_seconds",
    &[],
    10.0 * SEAL_SECONDS_MIN,
    "Time to merge index files",
);
const SEALED_BYTES: Definition =
    Definition::gauge("reckon_sealed_bytes", &[], "Size of the sealed files on disk, in bytes");
const CACHE_BYTES: Definition = Definition::gauge(
    "reckon_block_cache_bytes",
    &[],
    "Memory of the cache for blocks of sealed files, in bytes",
);

/// These metrics in the order of the reference.
pub(super) const ALL: [&Definition; 4] =
    [&SEAL_DURATION, &MERGE_DURATION, &SEALED_BYTES, &CACHE_BYTES];

/// Metrics of the sealed files. Cheap to clone; clones share the same metrics.
#[derive(Debug, Clone)]
pub struct StorageMetrics {
    seals: Histogram,
    merges: Histogram,
    sealed_bytes: Gauge64,
    cache_bytes: Gauge64,
}

/// Metrics that no scrape shows.
impl Default for StorageMetrics {
    fn default() -> Self {
        Self::new(&Registry::new())
    }
}

impl StorageMetrics {
    pub(super) fn new(registry: &Registry) -> Self {
        Self {
            seals: SEAL_DURATION.register(registry),
            merges: MERGE_DURATION.register(registry),
            sealed_bytes: SEALED_BYTES.register(registry),
            cache_bytes: CACHE_BYTES.register(registry),
        }
    }

    pub fn observe_seal(&self, took: Duration) {
        self.seals.observe(took.as_secs_f64());
    }

    pub fn observe_merge(&self, took: Duration) {
        self.merges.observe(took.as_secs_f64());
    }

    pub fn set_bytes(&self, sealed: u64, cache: u64) {
        self.sealed_bytes.set(sealed);
        self.cache_bytes.set(cache);
    }
}
