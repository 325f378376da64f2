//! Writes the objects of increments, on a connection of their own. The signed name of an increment has the digest of its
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
    folder: Folder,
    uses_checksums: bool,
}

impl IncrementWriter {
    pub async fn open(folder: &Folder) -> Result<Self, BackupError> {
        if folder.remote.as_ref().is_some_and(|remote| may_use_checksums(&remote.0)) {
            let folder = folder.connect_for(Purpose::IncrementsWithChecksums)?;
            // A server that ignores checksums must not get an increment that nothing protects.
            match folder.put(&folder.probe_path(), b"{}".to_vec()).await {
                Ok(()) => return Ok(Self { folder, uses_checksums: true }),
                Err(error) => tracing::debug!(%error, "the location accepts no checksums"),
            }
        }
        Self::without_checksums(folder)
    }

    /// Returns the size of the object in bytes.
    pub async fn write(
        &mut self,
        path: &Path,
        store: &Store,
        contents: Vec<Contents<'_>>,
        job: &mut Job,
    ) -> Result<u64, BackupError> {
        loop {
            match upload(&self.folder, path, store, contents.clone(), job).await {
                // Some servers support checksums only for objects of one part.
                Err(error @ BackupError::Repository { .. }) if self.uses_checksums => {
                    tracing::info!(%error, "an increment is sent again, signed with its SHA-256");
                    *self = Self::without_checksums(&self.folder)?;
                }
                ended => return ended,
            }
        }
    }

    fn without_checksums(folder: &Folder) -> Result<Self, BackupError> {
        Ok(Self { folder: folder.connect_for(Purpose::Increments)?, uses_checksums: false })
    }
}
