//! The limits of links. Their number is limited by [`reckon_engine::engine::links::LINKS_MAX`].

use std::time::Duration;

use reckon_engine::engine::links::LINK_STREAM_PREFIX;

use super::{APPEND_BYTES_MAX, EVENT_BYTES_MAX, READ_PAGE_EVENTS_MAX, STREAM_ID_BYTES_MAX};

/// Longest name of a link. The name of its stream contains it.
pub const LINK_NAME_BYTES_MAX: usize = 256;

/// Largest derived event: the largest source event, and the metadata that names the source.
pub const LINK_EVENT_BYTES_MAX: usize = EVENT_BYTES_MAX + (4 << 10);

/// A batch ends with the derived event that reaches this size. Appends of clients wait behind a batch in the log.
pub const LINK_BATCH_BYTES: usize = 512 << 10;

/// Most derived events in one record. A read of one event loads its whole record.
pub const LINK_RECORD_EVENTS_MAX: usize = 100;

/// Most batches of all links that are being derived or replicated. It bounds their memory.
pub const LINK_BATCHES_MAX: usize = 8;

/// Most threads that compile and evaluate the expressions of links. With two, one costly link does not block the others.
pub const LINK_THREADS_MAX: usize = 2;

/// Most requests to create or update a link that a node works on. Each compiles expressions.
pub const LINK_CREATIONS_MAX: usize = 8;

/// The pause of a link that has reached the end of its source. Events that arrive meanwhile share one batch.
pub const LINK_PAUSE: Duration = Duration::from_millis(10);

/// The shortest time before a log entry of a link that has no derived event.
pub const LINK_PROGRESS_INTERVAL: Duration = Duration::from_secs(1);

/// After this many positions without a source event, a link writes its checkpoint. A new leader reads them again.
pub const LINK_UNWRITTEN_POSITIONS_MAX: u64 = 100_000;

/// The pause before a batch is proposed again to a leader that had no capacity for it.
pub const LINK_BUSY_PAUSE: Duration = Duration::from_millis(50);

/// The pause after an error, before a link continues at its checkpoint.
pub const LINK_RETRY_PAUSE: Duration = Duration::from_secs(1);

/// The interval at which the leader compares its tasks with the started links.
pub const LINK_CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// The longest time that a call waits for the first page of a new task, which shows whether its link has failed.
pub const LINK_STATUS_WAIT_MAX: Duration = Duration::from_secs(1);

/// The interval at which such a call checks the task.
pub const LINK_STATUS_INTERVAL: Duration = Duration::from_millis(5);

/// Most pages that are read to count the lag of a link. They cover its unwritten positions, if the events are small.
pub const LINK_LAG_PAGES_MAX: usize = 20;

/// Longest error of a link in the replicated state.
pub const LINK_ERROR_CHARS_MAX: usize = 512;

const _: () = {
    assert!(LINK_STREAM_PREFIX.len() + LINK_NAME_BYTES_MAX <= STREAM_ID_BYTES_MAX);
    // A batch fits a command even if each event has its own record.
    let headers = READ_PAGE_EVENTS_MAX * 2 * STREAM_ID_BYTES_MAX;
    assert!(LINK_BATCH_BYTES + LINK_EVENT_BYTES_MAX + headers <= APPEND_BYTES_MAX);
};
