//! Errors of the store.
//!
//! A seal writes the overlay, the part of the state in memory, to immutable files.

use std::io;

use super::super::catalogue::CatalogueError;
use super::super::error::{ReadError, WriteError, is_temporary};
use super::super::records::JoinError;
use super::super::volume::VolumeError;

/// Why a store could not be opened.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// The folder cannot be opened, or another process uses it.
    #[error(transparent)]
    Volume(#[from] VolumeError),
    /// The catalogue is damaged, has another format version, or cannot be read.
    #[error(transparent)]
    Catalogue(#[from] CatalogueError),
    /// The disk returned an error.
    #[error("{path} cannot be accessed: {source}")]
    Io {
        /// The file or folder.
        path: String,
        /// The error of the system.
        source: io::Error,
    },
}

impl OpenError {
    /// Whether opening again may succeed: when another process may still release the volume, the disk was
    /// full, or no file descriptor was free.
    pub fn retryable(&self) -> bool {
        match self {
            Self::Volume(error) => error.retryable(),
            Self::Catalogue(error) => error.retryable(),
            Self::Io { source, .. } => is_temporary(source),
        }
    }
}

/// Why an operation of the store failed. The state is unchanged.
#[derive(Debug, thiserror::Error)]
pub enum StoreError {
    /// A new file could not be written.
    #[error(transparent)]
    Write(#[from] WriteError),
    /// A file of the state could not be read.
    #[error(transparent)]
    Read(#[from] ReadError),
    /// The catalogue could not be written.
    #[error(transparent)]
    Catalogue(#[from] CatalogueError),
    /// Another disk operation failed.
    #[error("{path} cannot be accessed: {source}")]
    Io {
        /// The file or folder.
        path: String,
        /// The error of the system.
        source: io::Error,
    },
    /// A seal, or an installed checkpoint, does not follow the current state.
    #[error(
        "seal {seal} from position {position} does not follow seal {last_seal}, which ends at position {end_position}"
    )]
    OutOfOrder {
        /// The number of the refused seal.
        seal: u64,
        /// The position at which it begins.
        position: u64,
        /// The number of the last seal.
        last_seal: u64,
        /// The position at which the state ends.
        end_position: u64,
    },
    /// The records of a seal do not cover its positions.
    #[error("the records of the seal cover positions {found:?}, must cover {expected:?}")]
    Incomplete {
        /// The positions of the seal.
        expected: std::ops::Range<u64>,
        /// The positions of the records.
        found: std::ops::Range<u64>,
    },
    /// A file that was written or received has other contents than expected.
    #[error("{file} does not match the data that was written or sent")]
    Contents {
        /// The file.
        file: String,
    },
    /// A file of the checkpoint to install is not completely received and checked.
    #[error("{file} has not been received completely")]
    NotStaged {
        /// The file.
        file: String,
    },
    /// Another operation has replaced the checkpoint that this one was based on.
    #[error("the checkpoint was replaced during the operation")]
    Superseded,
    /// A repair or a snapshot installation has to replace files first.
    #[error("the merge is interrupted for a repair or a snapshot installation")]
    Interrupted,
    /// The state may be wrong, so it must not reach files, backups or other members. The log keeps its commands.
    /// It counts as retryable, because the node must keep running for the export.
    #[error(
        "nothing is sealed or reclaimed after storage.salvage_older_indexes has allowed the read of a damaged index"
    )]
    Salvaged,
    /// The store is stopping.
    #[error("the store is stopping")]
    Stopped,
}

impl StoreError {
    /// Whether the same operation may succeed later without a restart, for example when there is free space
    /// again.
    pub fn retryable(&self) -> bool {
        match self {
            Self::Write(error) => error.retryable(),
            Self::Catalogue(error) => error.retryable(),
            Self::Io { source, .. } => is_temporary(source),
            Self::Contents { .. }
            | Self::NotStaged { .. }
            | Self::Superseded
            | Self::Interrupted
            | Self::Salvaged => true,
            Self::Read(error) => error.retryable(),
            Self::OutOfOrder { .. } | Self::Incomplete { .. } | Self::Stopped => false,
        }
    }

    /// Whether the disk was full or no file descriptor was left: the same call may succeed later.
    pub fn is_temporary(&self) -> bool {
        match self {
            Self::Write(error) => error.retryable(),
            Self::Catalogue(error) => error.retryable(),
            Self::Io { source, .. } | Self::Read(ReadError::Io { source, .. }) => {
                is_temporary(source)
            }
            _ => false,
        }
    }

    /// The damaged file, if damage is the cause. It must be fenced and fetched again.
    pub fn damaged_file(&self) -> Option<&str> {
        match self {
            Self::Read(error @ ReadError::Damaged { .. }) => Some(error.file()),
            _ => None,
        }
    }

    pub(super) fn io(path: &str) -> impl FnOnce(io::Error) -> Self + use<> {
        let path = path.to_owned();
        move |source| Self::Io { path, source }
    }
}

impl From<JoinError> for StoreError {
    fn from(error: JoinError) -> Self {
        match error {
            JoinError::Read(error) => error.into(),
            JoinError::Write(error) => error.into(),
        }
    }
}
