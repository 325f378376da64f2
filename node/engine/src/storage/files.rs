//! The resources that all readers of a store share: the volume, its open files, the block cache and the
//! damage reports.

use std::sync::Arc;

use super::cache::BlockCache;
use super::handles::Handles;
use super::reports::DamageReports;
use super::table::{DigestChecks, Kind, TableReader};
use super::volume::Volume;

/// Access to the sealed files of a volume. Clones share the open files, the block cache and the damage reports.
#[derive(Debug, Clone)]
pub struct Files {
    volume: Arc<dyn Volume>,
    cache: Arc<BlockCache>,
    handles: Arc<Handles>,
    reports: Arc<DamageReports>,
    digest_checks: Arc<DigestChecks>,
}

impl Files {
    /// Creates a cache of `cache_bytes` for the files of a volume.
    pub fn new(volume: Arc<dyn Volume>, cache_bytes: u64) -> Self {
        let cache = Arc::new(BlockCache::new(cache_bytes));
        let handles = Arc::new(Handles::new(volume.open_files_max()));
        Self { volume, cache, handles, reports: Arc::default(), digest_checks: Arc::default() }
    }

    pub(super) fn file_handles(&self) -> &Handles {
        &self.handles
    }

    pub(super) fn digest_checks(&self) -> &DigestChecks {
        &self.digest_checks
    }

    /// The volume.
    pub fn volume(&self) -> &dyn Volume {
        &*self.volume
    }

    /// The cache.
    pub fn cache(&self) -> &BlockCache {
        &self.cache
    }

    /// Damage that readers of these files have found.
    pub(super) fn reports(&self) -> &DamageReports {
        &self.reports
    }

    pub(super) fn table(&self, path: String, kind: Kind, bytes: u64) -> TableReader {
        TableReader::new(self, path, kind, bytes)
    }
}
