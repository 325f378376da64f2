//! Reads the files in an object from front to back, in pieces, and checks their digests.

use bytes::{Buf as _, Bytes};
use object_store::path::Path;
use reckon_base::limits;
use reckon_engine::storage::{FileMeta, Store, StoreError};

use crate::digest;
use crate::error::BackupError;
use crate::job::Job;
use crate::manifest::File;
use crate::repository::Folder;

const WRONG_DIGEST: &str = "its contents do not match its digest";

/// An object that is being read.
#[derive(Debug)]
pub struct Object<'a> {
    folder: &'a Folder,
    path: Path,
    /// Names the object in messages.
    label: String,
    bytes: u64,
    /// The offset of the next byte.
    offset: u64,
    /// Fetched bytes from `offset` on.
    ahead: Bytes,
}

/// The description of a file in messages.
pub fn label(file: &File) -> String {
    format!("the file {} of the backup ({})", file.digest, file.name)
}

impl<'a> Object<'a> {
    pub const fn new(folder: &'a Folder, path: Path, label: String, bytes: u64) -> Self {
        Self { folder, path, label, bytes, offset: 0, ahead: Bytes::new() }
    }

    /// The object that is one file of a backup.
    pub fn of_file(folder: &'a Folder, file: &File) -> Self {
        Self::new(folder, folder.file_path(&file.digest), label(file), file.bytes)
    }

    pub fn label(&self) -> &str {
        &self.label
    }

    pub fn damaged(&self, what: impl Into<String>) -> BackupError {
        BackupError::damaged(&self.label, what)
    }

    /// The number of bytes that were not read yet.
    pub const fn remaining(&self) -> u64 {
        self.bytes.saturating_sub(self.offset)
    }

    /// Fetches up to so many bytes, unless some are left from the last request.
    pub async fn fetch_ahead(&mut self, bytes_max: u64) -> Result<(), BackupError> {
        if self.ahead.is_empty() && self.remaining() > 0 {
            let end = self.offset + self.remaining().min(bytes_max);
            self.ahead = match self.folder.get_range(&self.path, self.offset..end).await {
                // Object stores report a range behind the end like any other failure.
                Err(BackupError::Repository { .. })
                    if self.folder.size(&self.path).await.is_some_and(|it| it < end) =>
                {
                    Bytes::new()
                }
                read => read?,
            };
        }
        if self.ahead.is_empty() { Err(self.damaged("the file ends too early")) } else { Ok(()) }
    }

    /// Reads so many bytes, which must be few.
    pub async fn take(&mut self, bytes: u64) -> Result<Vec<u8>, BackupError> {
        let mut taken = Vec::new();
        while (taken.len() as u64) < bytes {
            taken.extend(self.next_piece(bytes - taken.len() as u64).await?);
        }
        Ok(taken)
    }

    pub fn skip(&mut self, bytes: u64, job: &Job) {
        self.ahead.advance(self.length_ahead(bytes));
        self.offset += bytes;
        job.add_skipped(bytes);
    }

    /// Reads the next file in pieces. Fails if the data does not match its digest.
    pub async fn read(
        &mut self,
        file: &File,
        job: &mut Job,
        mut take: impl FnMut(&[u8]),
    ) -> Result<(), BackupError> {
        let (mut digest, end) = (digest::begin(), self.offset + file.bytes);
        while self.offset < end {
            let piece = self.next_piece(end - self.offset).await?;
            digest.update(&piece);
            take(&piece);
            job.add_transferred(piece.len()).await?;
        }
        let is_intact = digest::hex(&digest::finish(digest)) == file.digest;
        if is_intact { Ok(()) } else { Err(self.damaged(WRONG_DIGEST)) }
    }

    /// Reads the next file into memory.
    pub async fn read_whole(&mut self, file: &File, job: &mut Job) -> Result<Bytes, BackupError> {
        let mut whole = Vec::new();
        self.read(file, job, |piece| whole.extend_from_slice(piece)).await?;
        Ok(whole.into())
    }

    /// Reads the next file into the staging folder. Runs on a thread that may wait for the disk.
    pub async fn stage(
        &mut self,
        meta: &FileMeta,
        store: &Store,
        job: &mut Job,
    ) -> Result<(), BackupError> {
        let mut staged = store.stage(meta)?;
        self.skip(staged.received(), job);
        while staged.received() < meta.bytes {
            let piece = self.next_piece(meta.bytes - staged.received()).await?;
            staged.write(&piece)?;
            job.add_transferred(piece.len()).await?;
        }
        match staged.finish() {
            Err(StoreError::Contents { .. }) => Err(self.damaged(WRONG_DIGEST)),
            finished => Ok(finished?),
        }
    }

    async fn next_piece(&mut self, bytes_max: u64) -> Result<Bytes, BackupError> {
        self.fetch_ahead(limits::BACKUP_PART_BYTES).await?;
        let piece = self.ahead.split_to(self.length_ahead(bytes_max));
        self.offset += piece.len() as u64;
        Ok(piece)
    }

    fn length_ahead(&self, bytes_max: u64) -> usize {
        self.ahead.len().min(usize::try_from(bytes_max).unwrap_or(usize::MAX))
    }
}
