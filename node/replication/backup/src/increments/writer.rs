//! Writes the objects of increments, on connections of their own. The signed name of an increment has the digest of its
//! contents, so a checksum suffices for the transfer, where the server compares it.

use object_store::path::Path;
use reckon_engine::storage::Store;

use crate::connection::{Purpose, may_use_checksums};
use crate::error::BackupError;
use crate::job::Job;
use crate::repository::Folder;
use crate::upload::{Contents, upload};

#[derive(Debug)]
pub struct IncrementWriter {
    /// Signs the SHA-256 of the contents.
    pub folder: Folder,
    /// Is preferred, until it fails for the first time.
    with_checksums: Option<Folder>,
}

impl IncrementWriter {
    pub async fn open(folder: &Folder) -> Result<Self, BackupError> {
        let mut with_checksums = None;
        if folder.remote.as_ref().is_some_and(|remote| may_use_checksums(&remote.0)) {
            let folder = folder.connect_for(Purpose::IncrementsWithChecksums)?;
            // A server that ignores checksums must not get an increment that nothing protects.
            match folder.put(&folder.probe_path(), b"{}".to_vec()).await {
                Ok(()) => with_checksums = Some(folder),
                Err(error) => tracing::debug!(%error, "the location accepts no checksums"),
            }
        }
        Ok(Self { folder: folder.connect_for(Purpose::Increments)?, with_checksums })
    }

    /// Returns the size of the object in bytes.
    pub async fn write(
        &mut self,
        path: &Path,
        store: &Store,
        contents: Vec<Contents<'_>>,
        job: &mut Job,
    ) -> Result<u64, BackupError> {
        if let Some(folder) = &self.with_checksums {
            match upload(folder, path, store, contents.clone(), job).await {
                // A server may support checksums only for objects of one part.
                Err(error @ BackupError::Repository { .. }) => {
                    tracing::info!(%error, "an increment is sent again, signed with its SHA-256");
                    self.with_checksums = None;
                }
                ended => return ended,
            }
        }
        upload(&self.folder, path, store, contents, job).await
    }
}
