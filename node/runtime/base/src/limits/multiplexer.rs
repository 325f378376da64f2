//! Limits of the multiplexed call.

use super::{CLIENT_MESSAGE_BYTES_MAX, READ_PAGE_BYTES_MAX};

/// Bytes of the request of an item, and of the stored events of its answer. A larger item needs a call of its own, so
/// that its transfer delays no other item.
pub const MULTIPLEXED_BYTES_MAX: usize = 64 << 10;
/// Bytes of a request with several items.
pub const MULTIPLEXED_REQUEST_BYTES_MAX: usize = 1 << 20;
/// Bytes after which a response takes no further answer.
pub const MULTIPLEXED_RESPONSE_BYTES: usize = 128 << 10;
/// Items of one call that run, or whose answers have not left. At this number, the node reads no further request. It is
/// also the limit for the items of one request.
pub const MULTIPLEXED_IN_FLIGHT_MAX: usize = 1024;
/// Bytes of the reads of one call that may wait for the client. Further reads are declined.
pub const MULTIPLEXED_UNSENT_BYTES_MAX: usize = 4 << 20;
/// Items that share a task. A larger request uses several threads.
pub const MULTIPLEXED_ITEMS_PER_TASK: usize = 64;

const _: () = {
    assert!(MULTIPLEXED_BYTES_MAX <= READ_PAGE_BYTES_MAX);
    assert!(MULTIPLEXED_ITEMS_PER_TASK <= MULTIPLEXED_IN_FLIGHT_MAX);
    assert!(MULTIPLEXED_RESPONSE_BYTES + MULTIPLEXED_UNSENT_BYTES_MAX <= CLIENT_MESSAGE_BYTES_MAX);
};
