//! The log's state in memory, shared by the store, its readers and the writer.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

use parking_lot::Mutex;

use crate::cache::Cache;
use crate::files::{FileNumber, LogFile};
use crate::index::{Index, Location};
use crate::receipt::Receipt;
use crate::types::{Entry, LogId, Vote};
use crate::{ENTRY_BYTES_MAX, entry};

/// An open file, with the data that is needed to read its frames.
#[derive(Debug, Clone)]
pub struct OpenFile {
    pub number: FileNumber,
    pub nonce: u64,
    /// The size, including preallocated space.
    pub bytes: u64,
    /// The file's name for messages.
    pub name: Arc<str>,
    pub file: Arc<dyn LogFile>,
}

/// The state with its lock, which is never held during a read, a write or a sync.
pub type Shared = Mutex<State>;

/// The log as it is when everything queued is written.
#[derive(Debug)]
pub struct State {
    pub purged: Option<LogId>,
    pub index: Index,
    pub cache: Cache,
    /// The last vote that is on stable storage.
    pub vote: Option<Vote>,
    /// The last commit mark that openraft saved. It may be ahead of the durable entries.
    pub committed: Option<LogId>,
    /// The receipt of the last sync.
    pub receipt: Receipt,
    pub files: BTreeMap<FileNumber, OpenFile>,
    /// Entries beyond this index stay in the cache. `None` until apply reports for the first time: until then only
    /// unflushed entries must stay.
    applied: Option<u64>,
    cache_bytes_max: u64,
    failed: Option<Arc<str>>,
}

impl State {
    pub fn new(cache_bytes_max: u64) -> Self {
        Self {
            purged: None,
            index: Index::default(),
            cache: Cache::default(),
            vote: None,
            committed: None,
            receipt: Receipt::default(),
            files: BTreeMap::new(),
            applied: None,
            cache_bytes_max,
            failed: None,
        }
    }

    /// The last entry, or the purge mark when there is none.
    pub fn last_log_id(&self) -> Option<LogId> {
        self.index.last_log_id().or(self.purged)
    }

    /// Returns an error once a write or a sync has failed: the durable state is unknown then.
    pub fn check(&self) -> io::Result<()> {
        match &self.failed {
            None => Ok(()),
            Some(reason) => Err(io::Error::other(format!(
                "the log has failed and the node must restart: {reason}"
            ))),
        }
    }

    /// Records the first failure permanently.
    pub fn fail(&mut self, error: &io::Error) {
        self.failed.get_or_insert_with(|| error.to_string().into());
    }

    /// Adds entries. They can be read at once.
    pub fn append(&mut self, entries: &[Entry]) -> io::Result<()> {
        let mut last = self.last_log_id();
        for entry in entries {
            if let Some(last) = last.filter(|last| last.index + 1 != entry.log_id.index) {
                return Err(io::Error::other(format!(
                    "entry {} cannot follow {last}: the log must not have gaps",
                    entry.log_id
                )));
            }
            last = Some(entry.log_id);
        }
        let sizes: Vec<u64> = entries.iter().map(entry::encoded_bytes).collect();
        if let Some(bytes) = sizes.iter().find(|bytes| **bytes > ENTRY_BYTES_MAX) {
            return Err(io::Error::other(format!(
                "an entry has {bytes} bytes, the maximum is {ENTRY_BYTES_MAX}"
            )));
        }
        for (entry, bytes) in entries.iter().zip(sizes) {
            self.index.push(entry.log_id, bytes);
            self.cache.push(entry.clone(), bytes);
        }
        self.evict();
        Ok(())
    }

    /// Drops the entries after `after`.
    pub fn truncate_after(&mut self, after: Option<LogId>) {
        let index = after.map_or(0, |after| after.index + 1);
        self.index.truncate_from(index);
        self.cache.truncate_from(index);
    }

    /// Drops the entries up to `upto` and sets the purge mark.
    pub fn purge(&mut self, upto: LogId) {
        self.purged = Some(upto);
        self.index.purge_to(upto.index);
        self.cache.purge_to(upto.index);
    }

    /// Records the locations of durable entries.
    pub fn locate(&mut self, located: impl IntoIterator<Item = (LogId, Location)>) {
        for (log_id, location) in located {
            self.index.locate(log_id, location);
        }
        self.evict();
    }

    /// Allows the cache to evict entries up to `index`.
    pub fn set_applied(&mut self, index: u64) {
        self.applied = self.applied.max(Some(index));
        self.evict();
    }

    /// Changes the limit of the cache, in bytes, and evicts entries beyond it.
    pub fn set_cache_bytes_max(&mut self, bytes: u64) {
        self.cache_bytes_max = bytes;
        self.evict();
    }

    fn evict(&mut self) {
        let Self { cache, index, applied, .. } = self;
        cache.evict(self.cache_bytes_max, |oldest| {
            index.location(oldest).is_some() && applied.is_none_or(|applied| oldest <= applied)
        });
    }
}
