//! Creates an object only if it does not exist. The lock depends on this.
//!
//! Some repositories cannot refuse to replace an object: object stores that lack or ignore conditional writes, and
//! shared folders without hard links. So [`Folder::create`] always checks first whether the object exists, and
//! [`crate::lock`] ensures that only one of two concurrent writers continues.

use std::error::Error;
use std::io::{self, ErrorKind};
use std::sync::atomic::Ordering;

use object_store::path::Path;
use object_store::{ObjectStoreExt as _, PutMode, PutPayload};

use crate::error::{BackupError, full_message};
use crate::repository::Folder;

impl Folder {
    /// Creates an object. Returns `false` if it exists already.
    pub async fn create(&self, path: &Path, object: Vec<u8>) -> Result<bool, BackupError> {
        if self.has(path).await? {
            return Ok(false);
        }
        let object = PutPayload::from(object);
        if let Some(is_created) = self.put_if_absent(path, object.clone()).await? {
            return Ok(is_created);
        }
        // The refused write may have taken longer than the lock waits for concurrent writers.
        if self.has(path).await? {
            return Ok(false);
        }
        self.objects.put(path, object).await.map(|_| true).map_err(not_written(path))
    }

    /// Sends the write of [`Self::create`] for an empty JSON object, also if the object exists.
    pub(crate) async fn check_may_create(&self, path: &Path) -> Result<(), BackupError> {
        match self.put_if_absent(path, "{}".into()).await? {
            Some(_) => Ok(()),
            None => self.put(path, "{}".into()).await,
        }
    }

    /// Whether the repository refuses to replace an object that was just created. Some object stores accept
    /// the condition, but ignore it.
    pub async fn refuses_to_replace(
        &self,
        path: &Path,
        object: Vec<u8>,
    ) -> Result<bool, BackupError> {
        Ok(self.put_if_absent(path, object.into()).await? == Some(false))
    }

    /// Whether a conditional write was accepted. `None`: the repository has no such writes.
    async fn put_if_absent(
        &self,
        path: &Path,
        object: PutPayload,
    ) -> Result<Option<bool>, BackupError> {
        if self.lacks_conditions.load(Ordering::Relaxed) {
            return Ok(None);
        }
        match self.objects.put_opts(path, object, PutMode::Create.into()).await {
            Ok(_) => Ok(Some(true)),
            Err(object_store::Error::AlreadyExists { .. }) => Ok(Some(false)),
            Err(error) if is_unsupported(&error) => {
                let why = full_message(&error);
                tracing::info!(why, "the backup repository does not support conditional writes");
                self.lacks_conditions.store(true, Ordering::Relaxed);
                Ok(None)
            }
            Err(error) => Err(not_written(path)(error)),
        }
    }
}

fn not_written(path: &Path) -> impl FnOnce(object_store::Error) -> BackupError {
    BackupError::repository(format!("{path} cannot be written"))
}

/// Whether an error means that the object store or file system cannot create objects exclusively.
fn is_unsupported(error: &object_store::Error) -> bool {
    if matches!(
        error,
        object_store::Error::NotImplemented { .. } | object_store::Error::NotSupported { .. }
    ) {
        return true;
    }
    let mut causes = std::iter::successors(error.source(), |cause| (*cause).source());
    let by_file_system = causes.any(|cause| {
        let cause = cause.downcast_ref::<io::Error>().map(io::Error::kind);
        // Shared folders without hard links return one of these errors.
        matches!(cause, Some(ErrorKind::Unsupported | ErrorKind::PermissionDenied))
    });
    by_file_system || full_message(error).contains("501 Not Implemented")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn missing_features_are_distinguished_from_failures() {
        let generic = |source: Box<dyn Error + Send + Sync>| object_store::Error::Generic {
            store: "test",
            source,
        };
        let by_server = |status: &str| generic(format!("Server returned {status}").into());
        let by_system = |kind: ErrorKind| generic(io::Error::from(kind).into());
        assert!(is_unsupported(&by_server("501 Not Implemented: NotImplemented")));
        assert!(!is_unsupported(&by_server("503 Service Unavailable")));
        assert!(is_unsupported(&by_system(ErrorKind::Unsupported)));
        assert!(!is_unsupported(&by_system(ErrorKind::StorageFull)));
    }
}
