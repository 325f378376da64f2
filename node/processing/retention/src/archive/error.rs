//! Errors of writing, reading and deleting archives.

use reckon_backup::BackupError;
use reckon_engine::engine::ReadError;
use reckon_engine::engine::archives::ArchiveObject;
use reckon_raft::proposer::ProposeError;

use super::Damage;

/// Why work on archives failed. No event was removed without an archive.
#[derive(Debug, thiserror::Error)]
pub enum ArchiveError {
    #[error("the setting archive.url is empty; set it on all members")]
    NotConfigured,
    #[error(transparent)]
    ObjectStore(#[from] BackupError),
    #[error(
        "the archive operation did not finish in time; check the object store, or set a longer deadline"
    )]
    Timeout,
    #[error(
        "this store runs on copied volumes, and its original may need the archives; \
         use `reckon backup take-over` if this store has replaced it"
    )]
    Copy,
    #[error(
        "another store with this cluster id owns the archives, and may need them; \
         use `reckon backup take-over` if this store has replaced it"
    )]
    Replaced,
    #[error(
        "archive.url has no archives of this store; check the setting, and whether its volume is mounted"
    )]
    NoLocation,
    #[error(
        "the member {member} does not see the new archive, so one disk would have its only copy; no event was removed; \
         mount one shared volume at archive.url on all members, or use a bucket"
    )]
    NotShared { member: String },
    #[error("the archive object {object} {damage}")]
    Damaged { object: String, damage: Damage },
    #[error("the new archive object {object} {damage}; no event was removed")]
    Unverified { object: String, damage: Damage },
    #[error("the events cannot be compressed: {0}")]
    Compress(#[from] std::io::Error),
    #[error("another operation changed the archives at the same time; retry")]
    Superseded,
    #[error(transparent)]
    Read(#[from] ReadError),
    #[error(transparent)]
    Propose(#[from] ProposeError),
    /// Apply returned the outcome of another command.
    #[error("the archive command has an unexpected outcome")]
    Outcome,
}

impl ArchiveError {
    pub(super) fn damaged(object: &ArchiveObject, damage: Damage) -> Self {
        Self::Damaged { object: object.to_string(), damage }
    }
}
