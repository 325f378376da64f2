//! Errors of reads and of apply. Refusals are not errors: see [`super::Refusal`].

use super::group::CorruptGroup;
use super::level::FeatureLevel;
use super::select::SelectError;
use crate::encryption::KeyUnavailable;
use crate::storage;

/// Why a read failed.
#[derive(Debug, thiserror::Error)]
pub enum ReadError {
    /// An index lists a version that no layer contains.
    #[error("stream {stream_id:?}: version {version} is neither in memory nor in a sealed file")]
    VersionMissing { stream_id: String, version: u64 },
    /// A sealed file is damaged, or the disk did not return its bytes.
    #[error(transparent)]
    File(#[from] storage::ReadError),
    /// An index entry is invalid although the checksum of its block is correct.
    #[error("{file}: invalid index entry ({what})")]
    Index { file: String, what: &'static str },
    /// The entries about keys contradict each other although the checksums of their blocks are correct.
    #[error("the index of the encryption keys has an invalid entry")]
    KeyIndex,
    /// A read [without waiting](storage::without_waiting) has met a running apply. Its caller discards this error.
    #[error("the state is being changed")]
    Locked,
    /// The read's filter cannot evaluate an event.
    #[error(transparent)]
    Select(#[from] SelectError),
    /// An event cannot be decrypted on this node. It is not erased, and no file is damaged. Apply never has this error.
    #[error(transparent)]
    KeyUnavailable(#[from] KeyUnavailable),
}

impl ReadError {
    /// The damaged sealed file, if damage is the cause. It must be fetched from another member.
    pub fn damaged_file(&self) -> Option<&str> {
        match self {
            Self::File(error @ storage::ReadError::Damaged { .. }) => Some(error.file()),
            Self::Index { file, .. } => Some(file),
            _ => None,
        }
    }
}

/// Why a committed group could not be applied. The engine must not apply any further group.
#[derive(Debug, thiserror::Error)]
pub enum ApplyError {
    /// The group cannot be decoded. Nothing was changed.
    #[error(transparent)]
    Group(#[from] CorruptGroup),
    /// Data that a command needs could not be read. The commands before it took effect.
    #[error("command {index} of the log entry cannot be applied: {source}")]
    Read { index: usize, source: ReadError },
    /// The command raises the feature level above the highest that this program supports. It had no effect.
    #[error(
        "the store has feature level {level}, this program supports levels up to {known}: run a newer version"
    )]
    Level { level: FeatureLevel, known: FeatureLevel },
    /// An earlier group was applied only in part, so that the state differs from the log.
    #[error("an earlier log entry could not be applied: the node must restart")]
    Poisoned,
}

impl ApplyError {
    /// The damaged sealed file, if damage is the cause.
    pub fn damaged_file(&self) -> Option<&str> {
        match self {
            Self::Read { source, .. } => source.damaged_file(),
            Self::Group(_) | Self::Level { .. } | Self::Poisoned => None,
        }
    }
}
