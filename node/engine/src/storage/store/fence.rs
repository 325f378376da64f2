//! Fences damaged files until they are replaced by intact files from a peer.
//!
//! A fenced file is damaged. Its intact blocks can still be read, if its end is intact too, and if the reader can
//! prove that they belong to it.

use std::collections::BTreeSet;
use std::io;
use std::sync::atomic::Ordering;

use super::super::catalogue::Catalogue;
use super::super::checkpoint::{Checkpoint, FileMeta};
use super::super::names::{self, DAMAGED_FOLDER, RECORDS_FOLDER, RUNS_FOLDER};
use super::super::table::DigestChecks;
use super::super::volume::Volume as _;
use super::output::Output;
use super::parts::Parts;
use super::staging::move_staged;
use super::view::View;
use super::{Changes, Shared, Store, StoreError};

impl Store {
    /// Fences a damaged file of the state: it is not merged and not sent whole until it is replaced. It can still
    /// be read, since every block has its own checksum. Returns whether the file is part of the state.
    pub fn fence(&self, name: &str) -> bool {
        self.fence_unchanged(&self.shared.changes.lock(), name)
    }

    pub(super) fn fence_unchanged(&self, _no_change: &Changes, name: &str) -> bool {
        let checkpoint = self.checkpoint();
        let mut files = checkpoint.iter().flat_map(|checkpoint| checkpoint.files());
        let Some(file) = files.find(|file| file.name == name) else { return false };
        self.shared.fenced.lock().insert(name.to_owned(), file.clone());
        true
    }

    /// Fences a damaged file and moves it to another folder. So the next start finds the file missing and
    /// fences it again. The damaged file is kept until it is replaced. Returns whether the file is part of
    /// the state.
    pub fn set_aside(&self, name: &str) -> Result<bool, StoreError> {
        if !self.fence(name) {
            return Ok(false);
        }
        let volume = &self.shared.volume;
        let aside = names::damaged_path(name);
        match volume.rename(name, &aside) {
            Ok(()) => {}
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(true),
            Err(error) => return Err(StoreError::io(&aside)(error)),
        }
        for folder in [DAMAGED_FOLDER, names::folder_of(name)] {
            volume.sync_folder(folder).map_err(StoreError::io(folder))?;
        }
        Ok(true)
    }

    /// Fences the files that readers have reported as damaged since the last call.
    pub fn fence_reported(&self) {
        let reports = self.shared.files.reports();
        if reports.is_empty() {
            return;
        }
        // No file may be replaced between taking its report and fencing it.
        let no_change = self.shared.changes.lock();
        for name in reports.take() {
            self.fence_unchanged(&no_change, &name);
        }
    }

    /// The files of older releases that are in use, and not compared with their digests yet.
    pub fn digest_checks(&self) -> &DigestChecks {
        self.shared.files.digest_checks()
    }

    /// The fenced files, including those that were missing when the store was opened.
    pub fn fenced(&self) -> Vec<FileMeta> {
        self.shared.fenced.lock().values().cloned().collect()
    }

    /// The sorted names of the fenced files, and of the reported ones that are not fenced yet. Does not wait for the disk.
    pub fn damaged_files(&self) -> Vec<String> {
        let mut names = self.shared.files.reports().list();
        if !names.is_empty() {
            let now = self.checkpoint();
            let parts = Parts::of(now.as_deref());
            names.retain(|name| parts.named(name).is_some());
        }
        names.extend(self.shared.fenced.lock().keys().cloned());
        names.into_iter().collect()
    }

    /// Replaces the list of files by that of a peer whose checkpoint has the same contents: the peer may have
    /// merged a file that is damaged here. All its files must be received, or part of the state and intact.
    /// The result of `lock` is held while readers get the new state, and then returned.
    pub fn replace_files<G>(
        &self,
        offered: &Checkpoint,
        lock: impl FnOnce() -> G,
    ) -> Result<G, StoreError> {
        let shared = &*self.shared;
        let _no_seal = shared.sealing.lock();
        let _no_merge = shared.rewriting.write();
        let same = |now: Option<&Checkpoint>| {
            now.is_some_and(|now| (now.seal, now.digest) == (offered.seal, offered.digest))
        };
        let now = self.checkpoint();
        if !same(now.as_deref()) {
            return Err(StoreError::Superseded);
        }
        let mut moved = BTreeSet::new();
        {
            let parts = Parts::of(now.as_deref());
            let mut changes = shared.changes.lock();
            for file in offered.files() {
                if shared.is_fenced(&file.name) || !parts.has(file) {
                    move_staged(shared, &mut changes, file)?;
                    moved.insert(file.name.clone());
                }
            }
        }
        for folder in [RECORDS_FOLDER, RUNS_FOLDER] {
            shared.volume.sync_folder(folder).map_err(StoreError::io(folder))?;
        }
        let next = |now: Option<&Checkpoint>| {
            let now = now.filter(|now| same(Some(now))).ok_or(StoreError::Superseded)?;
            let (records, runs) = (offered.records.clone(), offered.runs.clone());
            // The engine's local state depends on the files.
            let local_state = offered.local_state.clone();
            let (key_runs, traces) = (offered.key_runs.clone(), offered.traces.clone());
            Ok(Checkpoint { local_state, records, runs, key_runs, traces, ..now.clone() })
        };
        let write = Catalogue::set_checkpoint;
        shared.replacements.fetch_add(1, Ordering::Relaxed);
        let (_, held) = shared.commit_by(Output::new(shared), &moved, next, write, lock)?;
        Ok(held)
    }
}

impl Shared {
    pub(super) fn is_fenced(&self, name: &str) -> bool {
        self.fenced.lock().contains_key(name)
    }

    /// Lifts the fence of a file that was replaced. Returns whether it had one.
    pub(super) fn lift_fence(&self, _no_change: &Changes, name: &str) -> bool {
        let was_fenced = self.fenced.lock().remove(name).is_some();
        self.repairs.fetch_add(was_fenced.into(), Ordering::Relaxed);
        was_fenced
    }

    /// Finishes the replacement of files after a commit: `received` files are not fenced any more, and the
    /// readers in `before` with the same names are retired.
    pub(super) fn finish_received(
        &self,
        changes: &mut Changes,
        received: &BTreeSet<String>,
        before: &View,
    ) {
        if received.is_empty() {
            return;
        }
        for name in received {
            changes.staged.remove(name);
            // Apply may have set the new file aside, because it still read the old one.
            if self.lift_fence(changes, name) && self.volume.open(name).is_ok() {
                // The next start removes a file that cannot be removed here.
                let _ = self.volume.remove(&names::damaged_path(name));
            }
        }
        for run in before.sealed.runs().filter(|run| received.contains(run.path())) {
            run.retire();
        }
        for records in before.sealed.records().filter(|file| received.contains(file.path())) {
            records.retire();
        }
        self.files.reports().remove(received);
    }
}
