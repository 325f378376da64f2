//! The Raft log: entries and votes in preallocated files, with one synchronous writer and one cache.
//!
//! The log does not depend on peers, on metrics or on `reckon-raft`, which uses it. [`types`] and [`runtime`] contain
//! what openraft is instantiated with, for both crates. The other parts, in the order in which an entry passes them:
//!
//! - `storage`: the interface for openraft. `append` adds entries to the cache and the index, and queues them.
//! - `queue`: operations that wait for the writer, in the order in which they must reach the disk.
//! - `writer`: writes all queued operations as a group, syncs once, and completes the newest callback.
//! - `frame` and [`entry`]: the bytes of a file and of an entry.
//! - [`files`]: the operations that the log needs from a disk; simulations and tests replace the disk here.
//! - `state`, `index` and `cache`: the log's state in memory, the location of each entry, and the newest entries.
//! - `reader`: reads for replication and apply, from the cache or, for older entries, from the files.
//! - `receipt`: records apart from the frames how far they are durable.
//! - `recovery`: restores the state from the files, after a clean end or a crash.
//! - [`salvage`]: copies the usable entries of a log that recovery refuses.
//!
//! # Assumptions about the disk
//!
//! Data that was written before a successful `fdatasync` survives a loss of power. Of later writes any combination of
//! sectors may survive. Creating or removing a file may be undone until its folder is synced. A sector (512 bytes) is
//! written completely or not at all. Stored bits may change: if synced data does not match its checksum, the log is
//! refused with an error that names the file and the offset.
//!
//! After a failed sync the contents of the disk are unknown, so this process never retries one. Linux reports the
//! failure once and marks the pages as written: a later process on the same machine reads them, and its syncs skip
//! them. So recovery rewrites all data that no frame and no file proves to be durable. File names are not lost in this
//! way: a file system that cannot write its journal refuses all further changes.

pub mod entry;
pub mod files;
pub mod runtime;
pub mod salvage;
pub mod types;

mod alignment;
mod cache;
mod frame;
mod index;
mod queue;
mod reader;
mod receipt;
mod recovery;
mod spare;
mod state;
mod storage;
mod writer;

#[cfg(test)]
mod tests;

use std::sync::Arc;
use std::time::Duration;
use std::{fmt, io};

pub use reader::LogReader;
pub use receipt::RECEIPT_FILE_BYTES;
use reckon_base::offload::Offload;
pub use storage::{Driver, LogStore};

/// The default size of a log file. Large enough that new files are rare, and small enough that a purge frees space
/// soon.
pub const FILE_BYTES_DEFAULT: u64 = 64 << 20;
/// The smallest size of a log file. With smaller files, headers and new files would be most of the work.
pub const FILE_BYTES_MIN: u64 = 4 << 10;
/// The default size of the cache for the newest entries.
pub const CACHE_BYTES_DEFAULT: u64 = 64 << 20;
/// The most bytes that `limited_get_log_entries` returns, unless its first entry alone is larger: one request to a
/// peer.
pub const READ_BYTES_MAX: u64 = 512 << 10;
/// The largest encoded entry. A frame stores its length in 32 bits, and groups are much smaller.
pub const ENTRY_BYTES_MAX: u64 = 1 << 30;

/// Called after each `fdatasync` of a group with the time that it took.
pub type FsyncObserver = Arc<dyn Fn(Duration) + Send + Sync>;

/// The settings of a log.
#[derive(Clone)]
pub struct Options {
    /// Size of a file in bytes, at least [`FILE_BYTES_MIN`]. An entry that does not fit gets a file of its own size.
    pub file_bytes: u64,
    /// Bytes of the newest entries that stay in memory, besides entries that are not flushed or not applied yet.
    pub cache_bytes: u64,
    /// Whether the log must exist: a member whose log is lost must not start an empty one and vote again.
    pub must_exist: bool,
    /// The id of the volume. The log of another volume is refused. `None`: any log opens, and keeps its owner.
    pub owner: Option<u128>,
    /// Whether the files were copied. The receipt may have been copied later than the frames, so it is ignored.
    pub is_copy: bool,
    /// Receives the duration of each sync. Called on the writer's thread, so it must not block.
    pub on_fsync: FsyncObserver,
    /// Runs reads of files. If it uses the caller's thread, the writer is a task instead of a thread.
    pub offload: Offload,
}

impl Default for Options {
    /// The default sizes, without an observer of syncs.
    fn default() -> Self {
        Self {
            file_bytes: FILE_BYTES_DEFAULT,
            cache_bytes: CACHE_BYTES_DEFAULT,
            must_exist: false,
            owner: None,
            is_copy: false,
            on_fsync: Arc::new(|_| ()),
            offload: Offload::pool(),
        }
    }
}

impl fmt::Debug for Options {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Options")
            .field("file_bytes", &self.file_bytes)
            .field("cache_bytes", &self.cache_bytes)
            .finish_non_exhaustive()
    }
}

/// Why a log could not be opened.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// Another process, or another handle of this one, has the log open.
    #[error("the log in {0} is in use by another process")]
    Locked(String),
    /// An operation of the disk failed.
    #[error("{what}: {source}")]
    Io {
        /// The operation and its file.
        what: String,
        /// The error of the disk.
        source: io::Error,
    },
    /// The log does not exist, but `must_exist` is set.
    #[error("there is no log, although this volume belongs to a member")]
    Missing,
    /// The receipt names another owner, or another file with the same number.
    #[error("the log has files of another volume than store.redb")]
    Foreign,
    /// Durable data does not match its checksum or contradicts itself. The node must not continue with this log.
    #[error("the log is damaged: {file} at byte {offset}: {what}")]
    Damaged {
        /// The file, as the disk names it.
        file: String,
        /// The offset of the damage in the file, in bytes.
        offset: u64,
        /// The kind of damage.
        what: String,
    },
    /// A newer version has written the file in another format.
    #[error(
        "{file} has format {found}, but this version reads formats up to {known}: run the version that wrote it"
    )]
    Version {
        /// The file, as the disk names it.
        file: String,
        /// The format of the file.
        found: u32,
        /// The newest format that this version reads.
        known: u32,
    },
    /// The data is intact, but only a newer version can read it.
    #[error("{file} at byte {offset}: {what}: run the version that wrote it")]
    Unknown {
        /// The file, as the disk names it.
        file: String,
        /// The offset in the file, in bytes.
        offset: u64,
        /// The part that this version does not support.
        what: String,
    },
}

impl OpenError {
    /// Whether durable data is lost.
    pub const fn is_damage(&self) -> bool {
        matches!(self, Self::Missing | Self::Foreign | Self::Damaged { .. })
    }

    pub(crate) fn io(what: impl Into<String>) -> impl FnOnce(io::Error) -> Self {
        let what = what.into();
        move |source| Self::Io { what, source }
    }
}
