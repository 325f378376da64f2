//! Metrics of the sealed files.

use std::time::Duration;

use prometheus::{Histogram, Registry};
use reckon_api::v1;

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
const DAMAGED_FILES: Definition = Definition::gauge(
    "reckon_damaged_files",
    &[],
    "Sealed files that are damaged and not repaired yet",
);
const LAST_DAMAGE: Definition = Definition::gauge(
    "reckon_last_damage_timestamp_seconds",
    &[],
    "When a damaged file was last found or repaired on this volume, in seconds since 1970-01-01 UTC; 0: never",
);
const SCRUB_AGE: Definition = Definition::gauge(
    "reckon_scrub_age_seconds",
    &[],
    "Time since the scrubber last completed a pass over all sealed files, or else since its first pass began",
);
const SCRUB_INTERVAL: Definition = Definition::gauge(
    "reckon_scrub_interval_seconds",
    &[],
    "Time within which the scrubber should read each sealed file",
);

/// These metrics in the order of the reference.
pub(super) const ALL: [&Definition; 8] = [
    &SEAL_DURATION,
    &MERGE_DURATION,
    &SEALED_BYTES,
    &CACHE_BYTES,
    &DAMAGED_FILES,
    &LAST_DAMAGE,
    &SCRUB_AGE,
    &SCRUB_INTERVAL,
];

/// Metrics of the sealed files. Cheap to clone; clones share the same metrics.
#[derive(Debug, Clone)]
pub struct StorageMetrics {
    seals: Histogram,
    merges: Histogram,
    sealed_bytes: Gauge64,
    cache_bytes: Gauge64,
    damaged_files: Gauge64,
    last_damage: Gauge64,
    scrub_age: Gauge64,
    scrub_interval: Gauge64,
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
            damaged_files: DAMAGED_FILES.register(registry),
            last_damage: LAST_DAMAGE.register(registry),
            scrub_age: SCRUB_AGE.register(registry),
            scrub_interval: SCRUB_INTERVAL.register(registry),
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

    pub fn set_scrub(&self, scrub: &v1::ScrubStatus, damaged_files: usize) {
        self.damaged_files.set(damaged_files as u64);
        self.last_damage.set(scrub.damage_us / 1_000_000);
        self.scrub_age.set(scrub.age_ms / 1_000);
        self.scrub_interval.set(scrub.interval_ms / 1_000);
    }
}
