//! Sends files to peers and receives files from them. Missing files are received into the staging folder. A
//! checkpoint is installed when all its files are there.
//!
//! A fenced file is damaged and is not read.

use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use super::super::catalogue::{Catalogue, NotCommitted};
use super::super::checkpoint::{Checkpoint, FileMeta};
use super::super::identity::{Identity, Origin};
use super::super::names::{self, RECORDS_FOLDER, RUNS_FOLDER, STAGING_FOLDER};
use super::super::table::check_received_run;
use super::super::volume::{Volume as _, VolumeFile};
use super::output::Output;
use super::parts::Parts;
use super::{Changes, Shared, Store, StoreError};

/// A file of the state, open to be sent to a peer. It stays readable while a [`super::Pin`] or a view of the
/// sealed files keeps it.
#[derive(Debug)]
pub struct SealedFile {
    meta: FileMeta,
    file: Arc<dyn VolumeFile>,
}

impl SealedFile {
    /// The name, size and digest of the file.
    pub const fn meta(&self) -> &FileMeta {
        &self.meta
    }

    /// Reads from `offset` until `buffer` is full.
    pub fn read_at(&self, offset: u64, buffer: &mut [u8]) -> Result<(), StoreError> {
        self.file.read_at(offset, buffer).map_err(StoreError::io(&self.meta.name))
    }
}

/// A file that is being received.
#[derive(Debug)]
pub struct Staged {
    shared: Arc<Shared>,
    meta: FileMeta,
    path: String,
    file: Arc<dyn VolumeFile>,
    received: u64,
}

impl Staged {
    /// The number of bytes received so far, including earlier attempts. The next bytes must follow them.
    pub const fn received(&self) -> u64 {
        self.received
    }

    /// Adds the next bytes.
    pub fn write(&mut self, bytes: &[u8]) -> Result<(), StoreError> {
        let end = self.received + bytes.len() as u64;
        if end > self.meta.bytes {
            return Err(StoreError::Contents { file: self.meta.name.clone() });
        }
        self.file.write_at(self.received, bytes).map_err(StoreError::io(&self.path))?;
        self.received = end;
        Ok(())
    }

    /// Syncs and checks the file. A file with a wrong digest is removed.
    pub fn finish(self) -> Result<(), StoreError> {
        let volume = &self.shared.volume;
        if self.received < self.meta.bytes {
            return Err(StoreError::NotStaged { file: self.meta.name });
        }
        self.file.sync_data().map_err(StoreError::io(&self.path))?;
        if self.shared.digest_of(&self.path, self.meta.bytes)? != self.meta.digest {
            volume.remove(&self.path).map_err(StoreError::io(&self.path))?;
            return Err(StoreError::Contents { file: self.meta.name });
        }
        volume.sync_folder(STAGING_FOLDER).map_err(StoreError::io(STAGING_FOLDER))?;
        check_received_run(&self.shared.files, &self.meta, self.path);
        self.shared.changes.lock().staged.insert(self.meta.name);
        Ok(())
    }
}

impl Store {
    /// The files of a checkpoint that are neither part of the state nor received.
    pub fn missing_files(&self, checkpoint: &Checkpoint) -> Vec<FileMeta> {
        let changes = self.shared.changes.lock();
        let now = self.checkpoint();
        let parts = Parts::of(now.as_deref());
        let files = checkpoint.files();
        let missing = files.filter(|file| {
            !changes.staged.contains(&file.name)
                && (self.shared.is_fenced(&file.name) || !parts.has(file))
        });
        missing.cloned().collect()
    }

    /// Begins to receive a file, or continues an earlier attempt, also one before a restart.
    pub fn stage(&self, meta: &FileMeta) -> Result<Staged, StoreError> {
        let volume = self.volume();
        let path = names::staged_path(&meta.name);
        let failed = || StoreError::io(&path);
        self.shared.changes.lock().staged.remove(&meta.name);
        let file = match volume.open(&path) {
            Ok(file) => file,
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                volume.create(&path).map_err(failed())?
            }
            Err(error) => return Err(failed()(error)),
        };
        let mut received = file.bytes().map_err(failed())?;
        if received > meta.bytes {
            file.set_bytes(0).map_err(failed())?;
            received = 0;
        }
        let is_inherited = self.shared.changes.lock().inherited.contains(&path);
        if is_inherited {
            // If a sync of the earlier process has failed, these bytes can be read although the disk does not
            // have them, and the next sync would skip them. So they are written again.
            let write_again = |offset, piece: &[u8]| file.write_at(offset, piece);
            self.shared.read_pieces(&*file, &path, received, write_again)?;
            self.shared.changes.lock().inherited.remove(&path);
        }
        let (shared, meta) = (Arc::clone(&self.shared), meta.clone());
        Ok(Staged { shared, meta, path, file, received })
    }

    /// Installs the checkpoint of a peer as the state. All its files must be received or part of the state
    /// already. They are only renamed, so this is fast. A checkpoint that is older than the current one is
    /// refused.
    pub fn install(&self, checkpoint: &Checkpoint) -> Result<Arc<Checkpoint>, StoreError> {
        self.replace_by(checkpoint, Catalogue::set_checkpoint)
    }

    /// As [`Store::install`], on an empty volume, which also gets an identity. After a crash, the volume has
    /// either the identity and the whole state, or neither.
    pub fn install_with_identity(
        &self,
        checkpoint: &Checkpoint,
        identity: &Identity,
        origin: &Origin,
    ) -> Result<Arc<Checkpoint>, StoreError> {
        self.replace_by(checkpoint, |catalogue, checkpoint| {
            catalogue.initialise(checkpoint, identity, origin)
        })
    }

    pub(super) fn replace_by(
        &self,
        checkpoint: &Checkpoint,
        write: impl FnOnce(&Catalogue, &Arc<Checkpoint>) -> Result<(), NotCommitted>,
    ) -> Result<Arc<Checkpoint>, StoreError> {
        self.shared.replacements.fetch_add(1, Ordering::Relaxed);
        self.install_by(checkpoint, |_now| Ok(checkpoint.clone()), write)
    }

    /// `received` lists the received files. `complete` makes the new checkpoint of the current one.
    pub(super) fn install_by(
        &self,
        received: &Checkpoint,
        complete: impl FnOnce(Option<&Checkpoint>) -> Result<Checkpoint, StoreError>,
        write: impl FnOnce(&Catalogue, &Arc<Checkpoint>) -> Result<(), NotCommitted>,
    ) -> Result<Arc<Checkpoint>, StoreError> {
        let shared = &*self.shared;
        // No seal may commit between the check of the existing files and the commit.
        let _no_seal = shared.sealing.lock();
        let now = self.checkpoint();
        let moved = {
            let parts = Parts::of(now.as_deref());
            let mut changes = shared.changes.lock();
            let mut moved = BTreeSet::new();
            for file in received.files() {
                // A fenced file is repaired if it was received again. A file that was fenced after that stays
                // fenced.
                let repaired =
                    self.shared.is_fenced(&file.name) && changes.staged.contains(&file.name);
                if repaired || !parts.has(file) {
                    move_staged(shared, &mut changes, file)?;
                    moved.insert(file.name.clone());
                }
            }
            moved
        };
        for folder in [RECORDS_FOLDER, RUNS_FOLDER] {
            if moved.iter().any(|name| names::folder_of(name) == folder) {
                shared.volume.sync_folder(folder).map_err(StoreError::io(folder))?;
            }
        }
        let next = |now: Option<&Checkpoint>| {
            let checkpoint = complete(now)?;
            let (last_seal, end_position) = now.map_or((0, 0), |now| (now.seal, now.end_position));
            if now.is_some_and(|now| checkpoint.applied < now.applied) {
                let (seal, position) = (checkpoint.seal, checkpoint.end_position);
                return Err(StoreError::OutOfOrder { seal, position, last_seal, end_position });
            }
            // A merge may have replaced files since the first check.
            let parts = Parts::of(now);
            let there = |file: &FileMeta| parts.has(file) || moved.contains(&file.name);
            if checkpoint.files().all(there) { Ok(checkpoint) } else { Err(StoreError::Superseded) }
        };
        let (installed, ()) = shared.commit_by(Output::new(shared), &moved, next, write, || ())?;
        // The other received files belong to older checkpoints, which will not be installed. Files that
        // cannot be removed are tried again with the next installation.
        let _ = self.clear_staging();
        Ok(installed)
    }

    /// Removes all received files that were not installed.
    pub fn clear_staging(&self) -> Result<(), StoreError> {
        self.clear_staging_except(&BTreeSet::new())
    }

    /// Removes received files that do not belong to this checkpoint. They could take the space that its files
    /// need.
    pub fn clear_staging_for(&self, checkpoint: &Checkpoint) -> Result<(), StoreError> {
        self.clear_staging_except(
            &checkpoint.files().map(|file| names::staged_path(&file.name)).collect(),
        )
    }

    fn clear_staging_except(&self, wanted: &BTreeSet<String>) -> Result<(), StoreError> {
        let volume = &self.shared.volume;
        let mut changes = self.shared.changes.lock();
        changes.staged.retain(|name| wanted.contains(&names::staged_path(name)));
        changes.inherited.retain(|path| wanted.contains(path));
        drop(changes);
        for name in volume.list(STAGING_FOLDER).map_err(StoreError::io(STAGING_FOLDER))? {
            let path = format!("{STAGING_FOLDER}/{name}");
            if !wanted.contains(&path) {
                volume.remove(&path).map_err(StoreError::io(&path))?;
            }
        }
        Ok(())
    }

    /// Opens a file to send it to a peer. Returns `None` if the file is fenced, or if it is neither part of
    /// the state nor kept by a pin or a view. Fences a file that is missing or has another size: its readers may not
    /// notice that, because they keep it open.
    pub fn open_for_sending(&self, wanted: &FileMeta) -> Result<Option<SealedFile>, StoreError> {
        let changes = self.shared.changes.lock();
        let kept = changes.obsolete.iter().any(|obsolete| obsolete.path() == wanted.name);
        let now = self.checkpoint();
        let part = now.is_some_and(|now| now.files().any(|part| part == wanted));
        if self.shared.is_fenced(&wanted.name) || !(kept || part) {
            return Ok(None);
        }
        let opened = self.shared.volume.open(&wanted.name).and_then(|it| Ok((it.bytes()?, it)));
        match opened {
            Ok((bytes, file)) if bytes == wanted.bytes => {
                Ok(Some(SealedFile { meta: wanted.clone(), file }))
            }
            Err(error) if error.kind() != io::ErrorKind::NotFound => {
                Err(StoreError::io(&wanted.name)(error))
            }
            _ => {
                self.fence_unchanged(&changes, &wanted.name);
                Ok(None)
            }
        }
    }
}

/// Moves a received file to its final path. An earlier attempt may have moved it already.
pub(super) fn move_staged(
    shared: &Shared,
    changes: &mut Changes,
    file: &FileMeta,
) -> Result<(), StoreError> {
    let not_staged = || StoreError::NotStaged { file: file.name.clone() };
    if !changes.staged.contains(&file.name) {
        return Err(not_staged());
    }
    changes.revive(&file.name);
    match shared.volume.rename(&names::staged_path(&file.name), &file.name) {
        Ok(()) => Ok(()),
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            let there = shared.volume.open(&file.name).and_then(|file| file.bytes());
            if there.is_ok_and(|bytes| bytes == file.bytes) { Ok(()) } else { Err(not_staged()) }
        }
        Err(error) => Err(StoreError::io(&file.name)(error)),
    }
}
