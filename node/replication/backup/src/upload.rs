//! Writes an object from sealed files and bytes in memory. It exists only if each file has matched its digest.

use std::collections::VecDeque;

use bytes::Bytes;
use futures::stream::{FuturesUnordered, StreamExt as _};
use object_store::path::Path;
use object_store::{ObjectStoreExt as _, PutPayload};
use reckon_base::limits;
use reckon_engine::storage::{FileCheck, FileMeta, Store};

use crate::error::BackupError;
use crate::job::Job;
use crate::repository::Folder;

/// A part of an object.
#[derive(Debug, Clone)]
pub enum Contents<'a> {
    /// A file that a pin or a view keeps.
    Sealed(&'a FileMeta),
    /// It may be as large as a sealed file.
    Encoded(Bytes),
}

/// Reads contents one after the other.
struct Reader<'a> {
    store: &'a Store,
    contents: VecDeque<Contents<'a>>,
    /// The offset in the first of the contents, and its check up to there.
    offset: u64,
    check: Option<FileCheck>,
}

/// Writes the contents to one object, and returns its size in bytes. Runs on a thread that may wait for the disk.
pub async fn upload(
    folder: &Folder,
    path: &Path,
    store: &Store,
    contents: Vec<Contents<'_>>,
    job: &mut Job,
) -> Result<u64, BackupError> {
    let failed = || BackupError::repository(format!("{path} cannot be written"));
    let bytes: u64 = contents.iter().map(Contents::bytes).sum();
    let mut reader = Reader { store, contents: contents.into(), offset: 0, check: None };
    if bytes <= limits::BACKUP_PART_BYTES {
        let whole = reader.read(bytes)?;
        let length = whole.content_length();
        folder.objects.put(path, whole).await.map_err(failed())?;
        return job.add_transferred(length).await.map(|()| bytes);
    }
    let mut upload = folder.objects.put_multipart(path).await.map_err(failed())?;
    let sent = async {
        let part_bytes = limits::BACKUP_PART_BYTES.max(bytes.div_ceil(limits::BACKUP_PARTS_MAX));
        let mut parts = FuturesUnordered::new();
        while !reader.contents.is_empty() {
            let part = reader.read(part_bytes)?;
            let length = part.content_length();
            parts.push(upload.put_part(part));
            if parts.len() >= limits::BACKUP_PARTS_IN_FLIGHT_MAX {
                parts.next().await.transpose().map_err(failed())?;
            }
            job.add_transferred(length).await?;
        }
        while let Some(part) = parts.next().await {
            part.map_err(failed())?;
        }
        upload.complete().await.map_err(failed())?;
        Ok(bytes)
    };
    let sent: Result<_, BackupError> = sent.await;
    if sent.is_err()
        && let Err(error) = upload.abort().await
    {
        // An object store removes incomplete uploads after some days, if it is configured to.
        tracing::warn!(%path, error = %failed()(error), "an incomplete upload could not be removed");
    }
    sent
}

impl Contents<'_> {
    const fn bytes(&self) -> u64 {
        match self {
            Self::Sealed(meta) => meta.bytes,
            Self::Encoded(encoded) => encoded.len() as u64,
        }
    }
}

impl Reader<'_> {
    /// The next bytes; fewer only at the end.
    fn read(&mut self, mut bytes: u64) -> Result<PutPayload, BackupError> {
        let mut pieces = Vec::new();
        while let Some(contents) = self.contents.front().filter(|_| bytes > 0) {
            let (total, length) = (contents.bytes(), bytes.min(contents.bytes() - self.offset));
            pieces.push(match contents {
                Contents::Sealed(meta) => self.read_file(meta, length)?,
                Contents::Encoded(all) => {
                    all.slice(self.offset as usize..(self.offset + length) as usize)
                }
            });
            (self.offset, bytes) = (self.offset + length, bytes - length);
            if self.offset == total {
                self.contents.pop_front();
                self.offset = 0;
            }
        }
        Ok(pieces.into_iter().collect())
    }

    fn read_file(&mut self, meta: &FileMeta, bytes: u64) -> Result<Bytes, BackupError> {
        let own_file = || BackupError::OwnFile { file: meta.name.clone() };
        let mut piece = vec![0; bytes as usize];
        self.store
            .open_for_sending(meta)?
            .ok_or_else(own_file)?
            .read_at(self.offset, &mut piece)?;
        self.check.get_or_insert_with(|| self.store.begin_check(meta)).add(&piece);
        let is_last = self.offset + bytes == meta.bytes;
        if is_last && self.check.take().is_some_and(|check| !check.is_intact()) {
            self.store.fence(&meta.name);
            return Err(own_file());
        }
        Ok(piece.into())
    }
}
