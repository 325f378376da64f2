//! The entries of the index and of the journal. Their JSON is replicated: a change needs a feature level.

use std::fmt;

use serde::{Deserialize, Serialize};
use uuid::Uuid;

/// Consecutive events of one stream in an object.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Archive {
    pub stream_id: String,
    pub first_version: u64,
    pub last_version: u64,
    /// The stream was archived without a gap from this version to `last_version`.
    pub contiguous_from: u64,
    pub object: ArchiveObject,
    pub frame: Frame,
}

/// An object with the archives of one or more streams.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ArchiveObject {
    /// The store that wrote the object.
    pub cluster_id: String,
    /// The epoch of that store at the time.
    pub epoch: u64,
    pub id: Uuid,
    /// The list of the object's archives.
    pub directory: Frame,
}

/// A compressed part of an object.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Frame {
    pub offset: u64,
    pub compressed_bytes: u64,
    pub original_bytes: u64,
    /// Of the compressed bytes, in hexadecimal digits.
    pub sha256: String,
}

/// An entry of the journal.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum JournalEntry {
    /// The leader is about to write this object.
    Upload(ArchiveObject),
    /// An archive in this object was deleted.
    Deletion(ArchiveObject),
    /// The leader is about to delete unused objects of earlier entries.
    Sweep,
}

/// An entry with the version and the time of its event.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Indexed<T> {
    pub version: u64,
    /// In microseconds since 1970 UTC.
    pub epoch_us: u64,
    pub entry: T,
}

impl Archive {
    /// The name of the archive for clients. Versions alone can repeat after a restore and in a new epoch.
    pub fn key(&self) -> String {
        format!("{}-{}-{}", self.first_version, self.last_version, self.object.id.simple())
    }

    /// The first version of the archive with this key; `None`: no archive can have the key.
    pub fn first_version_of(key: &str) -> Option<u64> {
        key.split_once('-')?.0.parse().ok()
    }
}

/// The path of the object below the archive URL.
impl fmt::Display for ArchiveObject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/archives/{}/{}", self.cluster_id, self.epoch, self.id)
    }
}

pub(super) fn to_json(value: &impl Serialize) -> Vec<u8> {
    serde_json::to_vec(value).expect("texts and numbers are always JSON")
}
