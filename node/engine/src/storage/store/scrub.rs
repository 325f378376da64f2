//! One pass of the scrubber: it reads each sealed file from the disk, and fences those that differ from their digests.
//!
//! The digest covers every byte, in the files of all releases. A pass has the files of the moment at which it begins or
//! continues, so it ends also while the store grows. It keeps no file open, and no replaced file on the disk.

use std::io;
use std::sync::atomic::Ordering;

use sha2::digest::common::hazmat::{SerializableState as _, SerializedState};
use sha2::{Digest as _, Sha256};

use super::super::checkpoint::FileMeta;
use super::super::error::ReadError;
use super::super::scrub_record::{ScrubCursor, ScrubRecord};
use super::super::volume::Volume as _;
use super::{Store, StoreError};
use crate::limits::{SCRUB_READ_ATTEMPTS, SCRUB_STEP_BYTES};
use crate::open_files;

/// A pass over all sealed files. The caller paces its steps.
#[derive(Debug)]
pub struct ScrubPass {
    store: Store,
    /// The files that are not finished, the current one last.
    files: Vec<FileMeta>,
    reading: Reading,
    bytes_total: u64,
    /// The size of the finished files.
    bytes_finished: u64,
}

/// The result of [`ScrubPass::step`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ScrubStep {
    /// So many bytes were read.
    Read(usize),
    /// The read has failed. The next step repeats it.
    Failed,
    /// All files are read.
    Complete,
}

/// The progress in the current file.
#[derive(Debug)]
struct Reading {
    offset: u64,
    hash: Sha256,
    /// [`Store::repairs`] before the first read; `None` if an earlier process has begun the file.
    repairs: Option<u64>,
    /// Since the last read that succeeded.
    failed_reads: u32,
}

impl Store {
    /// Begins a pass, or continues the one of the cursor.
    pub fn begin_scrub(&self, cursor: Option<&ScrubCursor>) -> ScrubPass {
        let checkpoint = self.checkpoint();
        let all = checkpoint.iter().flat_map(|checkpoint| checkpoint.files());
        let is_left = |file: &&FileMeta| cursor.is_none_or(|cursor| file.name >= cursor.file);
        let mut files: Vec<FileMeta> = all.filter(is_left).cloned().collect();
        files.sort_unstable_by(|one, other| other.name.cmp(&one.name));
        let bytes_total = checkpoint.map_or(0, |checkpoint| checkpoint.file_bytes());
        let bytes_left: u64 = files.iter().map(|file| file.bytes).sum();
        let begun = cursor.filter(|it| files.last().is_some_and(|file| file.name == it.file));
        ScrubPass {
            store: self.clone(),
            files,
            reading: begun.and_then(Reading::resume).unwrap_or_else(|| Reading::begin(self)),
            bytes_total,
            bytes_finished: bytes_total - bytes_left,
        }
    }

    /// The last record of the scrubber, also of an earlier process. Does not wait for the disk.
    pub fn scrub_record(&self) -> ScrubRecord {
        self.shared.scrub_record.lock().clone()
    }

    /// Replaces that record. After an error, it lasts only until the next start.
    pub fn save_scrub_record(&self, record: &ScrubRecord) -> Result<(), StoreError> {
        self.shared.scrub_record.lock().clone_from(record);
        record.save(&self.shared.volume).map_err(StoreError::io("scrub"))
    }

    /// The number of damaged files that were replaced since the store was opened.
    pub fn repairs(&self) -> u64 {
        self.shared.repairs.load(Ordering::Relaxed)
    }
}

impl ScrubPass {
    /// Reads up to [`SCRUB_STEP_BYTES`].
    pub fn step(&mut self) -> ScrubStep {
        let Some(file) = self.files.last().cloned() else { return ScrubStep::Complete };
        let shared = &self.store.shared;
        if shared.is_fenced(&file.name) {
            self.finish_file();
            return ScrubStep::Read(0);
        }
        match shared.volume.read_uncached(&file.name, self.reading.offset, SCRUB_STEP_BYTES) {
            Ok(piece) => {
                self.add(&file, &piece);
                ScrubStep::Read(piece.len())
            }
            Err(error) => self.count_failure(&file, error),
        }
    }

    /// Where a later process continues this pass; `None` if it is complete.
    pub fn cursor(&self) -> Option<ScrubCursor> {
        Some(ScrubCursor {
            file: self.files.last()?.name.clone(),
            offset: self.reading.offset,
            hash_state: self.reading.hash.serialize().to_vec(),
        })
    }

    /// The size of all files of the pass.
    pub const fn bytes_total(&self) -> u64 {
        self.bytes_total
    }

    /// The part of [`Self::bytes_total`] that is behind the cursor.
    pub fn bytes_done(&self) -> u64 {
        self.bytes_finished.saturating_add(self.reading.offset).min(self.bytes_total)
    }

    fn add(&mut self, file: &FileMeta, piece: &[u8]) {
        let reading = &mut self.reading;
        reading.hash.update(piece);
        reading.offset = reading.offset.saturating_add(piece.len() as u64);
        reading.failed_reads = 0;
        if piece.len() == SCRUB_STEP_BYTES && reading.offset <= file.bytes {
            return;
        }
        if reading.hash.clone().finalize()[..] == file.digest {
            self.finish_file();
        } else {
            self.fence(file, "it does not match its digest");
        }
    }

    fn count_failure(&mut self, file: &FileMeta, error: io::Error) -> ScrubStep {
        if open_files::none_left(&error) || error.kind() == io::ErrorKind::OutOfMemory {
            return ScrubStep::Failed;
        }
        let error = ReadError::io(&file.name, self.reading.offset, error);
        self.reading.failed_reads += 1;
        if error.retryable() && self.reading.failed_reads < SCRUB_READ_ATTEMPTS {
            return ScrubStep::Failed;
        }
        self.fence(file, &error.to_string());
        ScrubStep::Read(0)
    }

    /// Fences the current file. Reads it again instead, if it may have been replaced since its first read.
    fn fence(&mut self, file: &FileMeta, why: &str) {
        let no_change = self.store.shared.changes.lock();
        if self.reading.repairs != Some(self.store.repairs()) {
            self.reading = Reading::begin(&self.store);
            return;
        }
        // A merge may have removed it from the state.
        let is_fenced = self.store.fence_unchanged(&no_change, &file.name);
        drop(no_change);
        if is_fenced {
            tracing::error!(
                target: crate::LOG_TARGET,
                file = file.name,
                why,
                "the scrubber has found a damaged file"
            );
        }
        self.finish_file();
    }

    fn finish_file(&mut self) {
        self.bytes_finished += self.files.pop().map_or(0, |file| file.bytes);
        self.reading = Reading::begin(&self.store);
    }
}

impl Reading {
    fn begin(store: &Store) -> Self {
        Self { offset: 0, hash: Sha256::new(), repairs: Some(store.repairs()), failed_reads: 0 }
    }

    /// A wrong state only causes a second reading of the file.
    fn resume(cursor: &ScrubCursor) -> Option<Self> {
        let state = SerializedState::<Sha256>::try_from(cursor.hash_state.as_slice()).ok()?;
        let hash = Sha256::deserialize(&state).ok()?;
        Some(Self { offset: cursor.offset, hash, repairs: None, failed_reads: 0 })
    }
}
