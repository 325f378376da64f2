//! The identity of the member that a volume belongs to. It is written once, read at every start, and never
//! changed.
//!
//! A node that has lost its volume must get a new identity, and a node that has kept it must keep its
//! identity. So the identity is stored only on the volume.

use serde::{Deserialize, Serialize};

/// The version of the data folder's format that this program reads and writes.
pub const FORMAT_VERSION: u32 = 2;

/// The identity that a volume gets when its node is initialised or joins a store.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Identity {
    /// The node's id in Raft, from 1. It is never reused for another volume.
    pub node_id: u64,
    /// The store the volume belongs to.
    pub cluster_id: String,
    /// The epoch of the store, from 1. It grows when the store is restored, or recovered without its quorum.
    pub epoch: u64,
    /// The format of the data folder when the identity was written: [`FORMAT_VERSION`] or older.
    pub format_version: u32,
}

impl std::fmt::Display for Identity {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Self { node_id, cluster_id, epoch, .. } = self;
        write!(f, "node {node_id} of store {cluster_id} in epoch {epoch}")
    }
}

/// The backup that a store was restored from. It is written with the identity of the store's first member,
/// and never changed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Origin {
    /// The id of the store that was backed up.
    pub cluster_id: String,
    /// The id of the backup.
    pub backup_id: String,
    /// All positions below it were restored.
    pub position: u64,
    /// The time of the last event, in microseconds since 1970 UTC; 0 without events.
    pub last_event_us: u64,
    /// How the point differs from the requested state. It has a row of its own, because release 0.2.4 refuses new fields.
    #[serde(skip)]
    pub notices: Vec<String>,
    /// The encoded group of commands with which the log of the new store begins; empty: none. It has its own row too.
    #[serde(skip)]
    pub first_group: bytes::Bytes,
}
