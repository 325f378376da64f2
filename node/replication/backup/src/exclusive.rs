//! Creates an object only if it does not exist. The lock depends on this.
//!
//! Some repositories cannot refuse to replace an object: object stores without conditional writes, and shared
//! folders without hard links. For these, [`Folder::create`] checks first whether the object exists, and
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
        let object = PutPayload::from(object);
        let failed = || BackupError::repository(format!("{path} cannot be written"));
        if !self.lacks_conditions.load(Ordering::Relaxed) {
            let put = self.objects.put_opts(path, object.clone(), PutMode::Create.into()).await;
            match put {
                Ok(_) => return Ok(true),
                Err(object_store::Error::AlreadyExists { .. }) => return Ok(false),
                Err(error) if !is_unsupported(&error) => return Err(failed()(error)),
                Err(error) => {
                    let why = full_message(&error);
                    tracing::info!(
                        why,
                        "the backup repository does not support conditional writes"
                    );
                    self.lacks_conditions.store(true, Ordering::Relaxed);
                }
            }
        }
        if self.get(path).await?.is_some() {
            return Ok(false);
        }
        self.objects.put(path, object).await.map(|_| true).map_err(failed())
    }

    /// Whether the repository refuses to replace an object that was just created. Some object stores accept
    /// the condition, but ignore it.
    pub async fn refuses_to_replace(
        &self,
        path: &Path,
        object: Vec<u8>,
    ) -> Result<bool, BackupError> {
        Ok(!self.create(path, object).await? && !self.lacks_conditions.load(Ordering::Relaxed))
    }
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
