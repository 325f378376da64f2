//! Limits of archives.

use std::time::Duration;

/// An object is complete once its events have this size before compression. Its last event may exceed it.
pub const ARCHIVE_BATCH_BYTES: usize = 4 << 20;
/// A page of a scavenge chooses no further streams once it has this many events to archive.
pub const ARCHIVE_BATCH_EVENTS: u64 = 20_000;
/// The largest frame that a node decompresses.
pub const ARCHIVE_FRAME_BYTES_MAX: u64 = 2 * ARCHIVE_BATCH_BYTES as u64;
/// Entries of the index or of the journal that are listed, deleted or swept at once.
pub const ARCHIVES_PAGE_MAX: usize = 500;
/// Deleted objects that a node remembers. The sweep may be several pages behind a deletion.
pub const DELETED_OBJECTS_REMEMBERED: usize = 16 * ARCHIVES_PAGE_MAX;
/// Objects that cannot be read or deleted, after which a sweep ends. The next one begins behind them.
pub const SWEEP_FAILURES_MAX: usize = 8;
/// Archived ranges in the description of a stream.
pub const ARCHIVED_RANGES_MAX: usize = 100;
/// The longest time for one step of a sweep, and for one download of a streamed read without its transfer.
pub const ARCHIVE_CALL_TIMEOUT: Duration = Duration::from_secs(30);

const _: () = assert!(2 * super::EVENT_BYTES_MAX <= ARCHIVE_BATCH_BYTES);
/// Longest wait for a member that looks for a new object in its `file://` folder.
pub const ARCHIVE_FIND_TIMEOUT: Duration = Duration::from_secs(1);
