//! Limits of folds, sums and statistics over events.

use super::CLIENT_MESSAGE_BYTES_MAX;

/// Largest state of a fold, in bytes of its names and values; each field counts 100 bytes more. The state is in
/// memory while the events are read, and in one message afterwards.
pub const AGGREGATE_STATE_BYTES_MAX: usize = 8 << 20;
/// Most event types, and most names of fields, that statistics count.
pub const STATISTICS_NAMES_MAX: usize = 10_000;
/// Bytes of such names after which no further names are counted.
pub const STATISTICS_NAME_BYTES_MAX: usize = 4 << 20;
/// How often an aggregation starts, if events are removed each time that it reads them.
pub const AGGREGATION_ATTEMPTS_MAX: usize = 5;
/// Memory in which an aggregation over all streams records which streams it has read, in bytes.
pub const AGGREGATED_STREAMS_BYTES: usize = 1 << 20;

const _: () = {
    // Requests and answers contain a state.
    assert!(AGGREGATE_STATE_BYTES_MAX <= CLIENT_MESSAGE_BYTES_MAX / 2);
    assert!(2 * STATISTICS_NAME_BYTES_MAX <= AGGREGATE_STATE_BYTES_MAX);
};

/// Most event types on a page. Each costs one search in each run.
pub const LIST_PAGE_TYPES_MAX: usize = 100;
