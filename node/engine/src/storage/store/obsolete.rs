//! Obsolete files: files that are no longer part of the state. They are removed when no view and no pin uses
//! them.

use std::sync::Arc;

use super::super::checkpoint::Checkpoint;
use super::super::records::RecordsReader;
use super::super::run::RunReader;
use super::super::volume::Volume as _;
use super::parts::Parts;
use super::{Changes, Shared, Store, View};

/// Keeps all files of a checkpoint, and all files that are replaced later, until it is dropped.
#[derive(Debug)]
pub struct Pin {
    checkpoint: Option<Arc<Checkpoint>>,
    _held: Arc<()>,
}

impl Pin {
    /// The checkpoint whose files are kept.
    pub const fn checkpoint(&self) -> Option<&Arc<Checkpoint>> {
        self.checkpoint.as_ref()
    }
}

#[derive(Debug)]
pub(super) struct Obsolete {
    bytes: u64,
    reader: Reader,
}

#[derive(Debug)]
enum Reader {
    Run(Arc<RunReader>),
    Records(Arc<RecordsReader>),
}

impl Obsolete {
    pub const fn bytes(&self) -> u64 {
        self.bytes
    }

    pub fn path(&self) -> &str {
        match &self.reader {
            Reader::Run(reader) => reader.path(),
            Reader::Records(reader) => reader.path(),
        }
    }

    /// Whether a view still uses the file.
    fn is_held(&self) -> bool {
        let holders = match &self.reader {
            Reader::Run(reader) => Arc::strong_count(reader),
            Reader::Records(reader) => Arc::strong_count(reader),
        };
        holders > 1
    }

    fn retire(&self) {
        match &self.reader {
            Reader::Run(reader) => reader.retire(),
            Reader::Records(reader) => reader.retire(),
        }
    }
}

impl Store {
    /// Keeps the files of the current checkpoint, even when it is replaced.
    pub fn pin(&self) -> Pin {
        let _no_change = self.shared.changes.lock();
        Pin { checkpoint: self.checkpoint(), _held: Arc::clone(&self.shared.pins) }
    }

    /// The size of all obsolete files, in bytes.
    pub fn obsolete_bytes(&self) -> u64 {
        self.shared.changes.lock().obsolete.iter().map(Obsolete::bytes).sum()
    }

    /// Removes obsolete files that are not in use, and returns how many are left. Every change of the state
    /// does the same.
    pub fn remove_obsolete(&self) -> usize {
        let mut changes = self.shared.changes.lock();
        self.shared.remove_unused(&mut changes);
        changes.obsolete.len()
    }
}

impl Changes {
    /// Precedes the creation of a file. An obsolete one may have the same path, and must not be removed before the
    /// commit.
    pub(super) fn revive(&mut self, path: &str) {
        self.obsolete.retain(|obsolete| obsolete.path() != path);
    }
}

impl Shared {
    /// Adds the files that are in the view `before`, but not in the current one, to the obsolete files, and
    /// removes unused ones.
    pub(super) fn mark_obsolete(&self, changes: &mut Changes, before: View) {
        let now = self.view.read().checkpoint.clone();
        let parts = Parts::of(now.as_deref());
        let parts_before = Parts::of(before.checkpoint.as_deref());
        // An obsolete file can be part of the state again: the same name means the same contents.
        changes.obsolete.retain(|obsolete| parts.named(obsolete.path()).is_none());
        let records = before.sealed.records().cloned().map(Reader::Records);
        for reader in records.chain(before.sealed.runs().cloned().map(Reader::Run)) {
            let mut obsolete = Obsolete { bytes: 0, reader };
            if parts.named(obsolete.path()).is_none() {
                let file = parts_before.named(obsolete.path());
                obsolete.bytes = file.map_or(0, |file| file.bytes);
                self.lift_fence(changes, obsolete.path());
                changes.obsolete.push(obsolete);
            }
        }
        drop(before);
        self.remove_unused(changes);
    }

    fn remove_unused(&self, changes: &mut Changes) {
        // One reference belongs to the store. New pins need the lock on `changes`, which is held here.
        if Arc::strong_count(&self.pins) > 1 {
            return;
        }
        changes.obsolete.retain(|obsolete| {
            if obsolete.is_held() {
                return true;
            }
            obsolete.retire();
            // A file that cannot be removed is tried again. The next start removes it at the latest.
            self.volume.remove(obsolete.path()).is_err()
        });
    }
}
