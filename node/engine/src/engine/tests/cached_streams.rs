//! Reads of streams whose sealed records are in the cache of streams.

use super::files::{open, reclaim, seal};
use super::*;
use crate::limits::CACHED_STREAM_BYTES_MAX;
use crate::storage::Store;

/// Two such events do not share a block.
const FILLER_BYTES: usize = 6 << 10;

/// Appends each event at its own time, and puts a block of other events after it.
fn grow(tested: &mut Tested, ids: std::ops::Range<u128>, data: &str) {
    let filler = "x".repeat(FILLER_BYTES);
    for id in ids {
        let parts = vec![
            part(Expectation::Any, "order", &[(id, data)]),
            part(Expectation::Any, "other", &[(1_000 + id, &filler)]),
        ];
        tested.append_at(10_000 + id as u64, parts);
    }
}

/// The ids of the stream, and the number of blocks that were read from files.
fn read(tested: &Tested, store: &Store) -> (Vec<u128>, u64) {
    let before = store.blocks_read();
    (tested.stream_ids("order"), store.blocks_read() - before)
}

#[test]
fn scattered_records_are_cached_without_their_blocks() {
    let folder = tempfile::tempdir().unwrap();
    let store = open(&folder);
    let mut tested = Tested::default();
    grow(&mut tested, 0..40, "1");
    seal(&mut tested, &store);
    let empty_bytes = store.cache_bytes();
    assert!(read(&tested, &store).1 >= 40);
    assert!(store.cache_bytes() - empty_bytes < 10 * FILLER_BYTES as u64);
    assert_eq!(read(&tested, &store), ((0..40).collect(), 0));

    grow(&mut tested, 40..42, "1");
    seal(&mut tested, &store);
    grow(&mut tested, 42..43, "1");
    assert!(read(&tested, &store).1 < 10, "a seal keeps the earlier records");
    assert_eq!(read(&tested, &store), ((0..43).collect(), 0));
}

#[test]
fn removed_events_leave_cached_reads() {
    let folder = tempfile::tempdir().unwrap();
    let store = open(&folder);
    let mut tested = Tested::default();
    grow(&mut tested, 0..4, "1");
    seal(&mut tested, &store);
    assert_eq!(tested.stream_ids("order"), [0, 1, 2, 3]);
    tested.truncate("order", 2);
    assert_eq!(tested.stream_ids("order"), [2, 3]);
    tested.delete("order");
    assert_eq!(tested.stream_ids("order"), [0; 0]);
    grow(&mut tested, 4..6, "1");
    seal(&mut tested, &store);
    assert_eq!(tested.stream_ids("order"), [4, 5]);
    reclaim(&tested, &store);
    assert_eq!(tested.stream_ids("order"), [4, 5]);
}

#[test]
fn records_beyond_the_limit_use_cached_blocks() {
    let folder = tempfile::tempdir().unwrap();
    let store = open(&folder);
    let mut tested = Tested::default();
    grow(&mut tested, 0..30, &"x".repeat(CACHED_STREAM_BYTES_MAX / 10));
    seal(&mut tested, &store);
    assert_eq!(read(&tested, &store).0, (0..30).collect::<Vec<_>>());
    assert_eq!(read(&tested, &store), ((0..30).collect(), 0));
}
