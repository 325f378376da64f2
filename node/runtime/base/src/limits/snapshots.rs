//! Limits of the snapshots of streams.

use super::{
    CLIENT_MESSAGE_BYTES_MAX, CONTENT_TYPE_BYTES_MAX, SNAPSHOT_BYTES_MAX,
    SNAPSHOT_METADATA_BYTES_MAX, SNAPSHOT_SOURCE_BYTES_MAX, STREAM_ID_BYTES_MAX,
};

/// Deletions of snapshots are checked one at a time for each of this many groups of streams.
pub const SNAPSHOT_DELETION_LOCKS: usize = 32;
/// Most snapshots on a page of a list; also the default.
pub const SNAPSHOTS_PAGE_MAX: usize = 100;
/// Bytes of metadata after which such a page ends. By default, clients accept messages of up to 4 MiB.
pub const SNAPSHOTS_PAGE_BYTES: usize = 2 << 20;
/// Pages of events that a save reads for their keys. If it includes more new events, the pages are spread evenly.
pub const SNAPSHOT_KEY_PAGES_MAX: u64 = 500;

const _: () = {
    let texts = 2 * STREAM_ID_BYTES_MAX + CONTENT_TYPE_BYTES_MAX + SNAPSHOT_SOURCE_BYTES_MAX;
    let rest = SNAPSHOT_METADATA_BYTES_MAX + texts + 1_024;
    assert!(CLIENT_MESSAGE_BYTES_MAX >= SNAPSHOT_BYTES_MAX + rest);
};
