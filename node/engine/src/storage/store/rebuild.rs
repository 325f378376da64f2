//! Rebuilds a damaged file from the intact blocks of its own copy, and those that other members supply.
//!
//! The rebuild follows the chain of checksums from the footer down, so it identifies each block on its own. It writes a
//! new file, because files of a checkpoint never change. That file has only the supplied blocks until none is lacking.

use std::collections::BTreeSet;
use std::io;
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;

use super::super::checkpoint::{Checkpoint, FileMeta};
use super::super::names;
use super::super::table::{Piece, check_received_run};
use super::super::volume::{Volume as _, VolumeFile};
use super::local_copy::LocalCopy;
use super::output::Output;
use super::{Store, StoreError};
use crate::limits::{REBUILD_REQUEST_BYTES_MAX, REBUILD_STEP_BYTES};

/// The rebuild of one file. Dropping it removes the new file.
#[derive(Debug)]
pub struct Rebuild {
    store: Store,
    meta: FileMeta,
    /// The pieces that are still to be checked, the next one last.
    pending: Vec<Piece>,
    /// Pieces that are damaged in the own copy, in the order of their offsets.
    lacking: Vec<Piece>,
    /// The supplied ranges, which the new file has.
    supplied: Vec<Range<u64>>,
    /// The path of the new file.
    path: String,
    /// `None` until the first write.
    output: Option<Arc<dyn VolumeFile>>,
}

/// What a rebuild needs next.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RebuildStep {
    /// Another call of [`Rebuild::advance`].
    Advance,
    /// The range [`Rebuild::lacking`] of another copy.
    Supply,
    /// The call of [`Rebuild::finish`].
    Finish,
}

/// A new file that is synced, and has the digest of the damaged one.
#[derive(Debug)]
pub struct Rebuilt(Rebuild);

impl Store {
    /// Begins to rebuild a file of the state. Only one rebuild of a file may exist at a time.
    pub fn begin_rebuild(&self, meta: FileMeta) -> Rebuild {
        Rebuild {
            store: self.clone(),
            pending: vec![Piece::FOOTER],
            lacking: Vec::new(),
            supplied: Vec::new(),
            path: names::unfinished_name(&meta.name),
            output: None,
            meta,
        }
    }
}

impl Rebuild {
    /// Checks the own copy up to its next damage, for at most about [`REBUILD_STEP_BYTES`].
    pub fn advance(&mut self) -> RebuildStep {
        // A sector may be readable again, or an administrator may have put an intact copy back.
        self.pending.extend(self.lacking.drain(..).rev());
        let copy = self.open_copy();
        let mut checked_bytes = 0;
        while let Some(&piece) = self.pending.last() {
            let range = piece.range(&self.meta);
            let fits_request = |lacking: &Range<u64>| {
                range.start == lacking.end && range.end - lacking.start <= REBUILD_REQUEST_BYTES_MAX
            };
            match self.lacking() {
                Some(lacking) if !fits_request(&lacking) => break,
                None if checked_bytes >= REBUILD_STEP_BYTES => return RebuildStep::Advance,
                _ => {}
            }
            self.pending.pop();
            checked_bytes += range.end - range.start;
            match copy.as_ref().and_then(|copy| piece.check(&self.meta, &copy.read(range))) {
                Some(below) => self.pending.extend(below.into_iter().rev()),
                None => self.lacking.push(piece),
            }
        }
        if self.lacking.is_empty() { RebuildStep::Finish } else { RebuildStep::Supply }
    }

    /// The range of the file that has the lacking blocks; `None` if there are none at the moment.
    pub fn lacking(&self) -> Option<Range<u64>> {
        let first = self.lacking.first()?.range(&self.meta);
        let last = self.lacking.last()?.range(&self.meta);
        Some(first.start..last.end)
    }

    /// Takes the intact blocks from the range [`Self::lacking`] of another copy. The others are still lacking.
    pub fn supply(&mut self, copy: &Bytes) -> Result<(), StoreError> {
        let Some(lacking) = self.lacking() else { return Ok(()) };
        if copy.len() as u64 != lacking.end - lacking.start {
            return Ok(());
        }
        let mut still_lacking = Vec::new();
        for piece in self.lacking.clone() {
            let range = piece.range(&self.meta);
            let in_copy = |offset: u64| (offset - lacking.start) as usize;
            let stored = copy.slice(in_copy(range.start)..in_copy(range.end));
            let Some(below) = piece.check(&self.meta, &stored) else {
                still_lacking.push(piece);
                continue;
            };
            self.write(range.start, &stored)?;
            self.pending.extend(below.into_iter().rev());
            match self.supplied.last_mut() {
                Some(last) if last.end == range.start => last.end = range.end,
                _ => self.supplied.push(range),
            }
        }
        self.lacking = still_lacking;
        Ok(())
    }

    /// The size of the blocks that other copies have supplied.
    pub fn supplied_bytes(&self) -> u64 {
        self.supplied.iter().map(|range| range.end - range.start).sum()
    }

    /// Adds the blocks of the own copy to the new file, syncs it, and compares it with the digest.
    pub fn finish(mut self) -> Result<Rebuilt, StoreError> {
        self.check_free_space()?;
        let shared = Arc::clone(&self.store.shared);
        let wrong_contents = |meta: &FileMeta| StoreError::Contents { file: meta.name.clone() };
        let copy = self.open_copy();
        let mut supplied = self.supplied.clone();
        supplied.push(self.meta.bytes..self.meta.bytes);
        supplied.sort_unstable_by_key(|range| range.start);
        let mut offset = 0;
        for next in supplied {
            while offset < next.start {
                shared.check_running()?;
                let end = next.start.min(offset + REBUILD_STEP_BYTES);
                let copy = copy.as_ref().ok_or_else(|| wrong_contents(&self.meta))?;
                self.write(offset, &copy.read(offset..end))?;
                offset = end;
            }
            offset = next.end;
        }
        let output = self.output.as_ref().ok_or_else(|| wrong_contents(&self.meta))?;
        output.sync_data().map_err(StoreError::io(&self.path))?;
        if shared.digest_of(&self.path, self.meta.bytes)? != self.meta.digest {
            return Err(wrong_contents(&self.meta));
        }
        check_received_run(&shared.files, &self.meta, self.path.clone());
        Ok(Rebuilt(self))
    }

    /// A copy that cannot fit would only take the space of appends for a while.
    fn check_free_space(&self) -> Result<(), StoreError> {
        let needed = self.meta.bytes.saturating_sub(self.supplied_bytes());
        let usable = self.store.available_bytes()?.saturating_sub(self.store.reserved_bytes);
        if usable >= needed {
            return Ok(());
        }
        let why = format!("the rebuild needs {needed} bytes, and {usable} are free");
        Err(StoreError::io(&self.path)(io::Error::new(io::ErrorKind::StorageFull, why)))
    }

    fn open_copy(&self) -> Option<LocalCopy> {
        LocalCopy::open(&self.store.shared.volume, &self.meta.name)
    }

    fn write(&mut self, offset: u64, bytes: &[u8]) -> Result<(), StoreError> {
        let output = if let Some(output) = &self.output {
            output
        } else {
            let volume = self.store.volume();
            // If an earlier one remains, the creation fails.
            let _ = volume.remove(&self.path);
            self.output.insert(volume.create(&self.path).map_err(StoreError::io(&self.path))?)
        };
        output.write_at(offset, bytes).map_err(StoreError::io(&self.path))
    }
}

impl Drop for Rebuild {
    fn drop(&mut self) {
        if self.output.is_some() {
            // The next start removes a file that cannot be removed here.
            let _ = self.store.shared.volume.remove(&self.path);
        }
    }
}

impl Rebuilt {
    /// Replaces the damaged file, and lifts its fence. The checkpoint stays the same. No other task may receive files
    /// meanwhile. The result of `lock` is held while readers get the new file, and then returned.
    pub fn install<G>(self, lock: impl FnOnce() -> G) -> Result<G, StoreError> {
        let Rebuild { store, meta, path, .. } = &self.0;
        let shared = &*store.shared;
        let replace = |now: Option<&Checkpoint>| {
            let now = now.filter(|now| now.files().any(|file| file == meta));
            let now = now.ok_or(StoreError::Superseded)?;
            shared.volume.rename(path, &meta.name).map_err(StoreError::io(&meta.name))?;
            let folder = names::folder_of(&meta.name);
            shared.volume.sync_folder(folder).map_err(StoreError::io(folder))?;
            // A failed transfer of the whole file may have left it.
            let _ = shared.volume.remove(&names::staged_path(&meta.name));
            Ok(now.clone())
        };
        let received = BTreeSet::from([meta.name.clone()]);
        let output = Output::new(shared);
        let (_, held) = shared.commit_by(output, &received, replace, |_, _| Ok(()), lock)?;
        Ok(held)
    }
}
