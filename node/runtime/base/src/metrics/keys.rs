//! Metrics of the keys of encrypted streams.

use prometheus::Registry;
use reckon_engine::engine::keys::Keys;

use super::Gauge64;
use super::definition::Definition;

const LIVE: Definition =
    Definition::gauge("reckon_keys", &[], "Encryption keys that are not erased");
const ERASED: Definition = Definition::gauge("reckon_keys_erased", &[], "Erased encryption keys");
const SINCE_ROTATION: Definition = Definition::gauge(
    "reckon_erasures_since_rotation",
    &[],
    "Keys that were erased since the master key was last replaced",
);
const MISSING: Definition = Definition::gauge(
    "reckon_master_keys_missing",
    &[],
    "Master keys that the store uses and this node does not have",
);
const FAILED: Definition = Definition::gauge(
    "reckon_key_locations_failed",
    &[],
    "Backup locations at which this node's last update of the key table failed",
);

/// These metrics in the order of the reference.
pub(super) const ALL: [&Definition; 5] = [&LIVE, &ERASED, &SINCE_ROTATION, &MISSING, &FAILED];

/// Metrics of keys. Cheap to clone; clones share the same metrics.
#[derive(Debug, Clone)]
pub struct KeyMetrics {
    live: Gauge64,
    erased: Gauge64,
    since_rotation: Gauge64,
    missing: Gauge64,
    failed: Gauge64,
}

impl KeyMetrics {
    pub(super) fn new(registry: &Registry) -> Self {
        Self {
            live: LIVE.register(registry),
            erased: ERASED.register(registry),
            since_rotation: SINCE_ROTATION.register(registry),
            missing: MISSING.register(registry),
            failed: FAILED.register(registry),
        }
    }

    /// Records the keys of the store, and how many of their master keys this node lacks.
    pub fn set_keys(&self, keys: &Keys, missing_masters: usize) {
        self.live.set(keys.live());
        self.erased.set(keys.erased());
        self.since_rotation.set(keys.erasures_since_rotation());
        self.missing.set(missing_masters as u64);
    }

    pub fn set_failed_locations(&self, count: usize) {
        self.failed.set(count as u64);
    }
}
