//! Limits of the bytes that a node spends on its clients.

use std::time::Duration;

/// The budget is so many eighths of the memory limit. Caches and unsealed events take up to half of that limit.
pub const BUDGET_MEMORY_EIGHTHS: u64 = 3;
/// The share of a follower stream or a consumer: its state, and the bytes that HTTP/2 keeps while its client stalls.
pub const STREAM_SHARE_BYTES: usize = 32 << 10;
/// The share of any other read, without its pages.
pub const READ_SHARE_BYTES: usize = 4 << 10;
/// A page or an answer up to this size needs no share of its own, so its reader never waits.
pub const SMALL_PAGE_BYTES_MAX: usize = 8 << 10;
/// Events on a page while the budget is short.
pub const SMALL_PAGE_EVENTS_MAX: usize = 32;
/// What an event takes in a message besides its stored bytes: ids as text, its stream, and its numbers.
pub const PAGE_EVENT_EXTRA_BYTES: usize = 128;
/// A large answer is passed to HTTP/2 in pieces of its usual frame size, so that the rest can still be dropped.
pub const ANSWER_PIECE_BYTES: usize = 16 << 10;
/// A call is ended if its client has received nothing for so long while other readers wait for its share.
pub const STALL_BESIDE_LINE_MAX: Duration = Duration::from_secs(5);
/// Time between two searches for such calls.
pub const STALL_SEARCH_INTERVAL: Duration = Duration::from_millis(500);
/// The memory usage is checked after clients have used a sixth of the budget, but at least so many bytes.
pub const TURNOVER_BYTES_MIN: usize = 4 << 20;
/// Requests of one call that take no share. The limit of concurrent appends bounds them, like the state of their call.
pub const UNCOUNTED_REQUEST_BYTES: usize = 4 << 10;
/// The share of a call with many appends changes in such steps, so that most appends need no lock.
pub const UNANSWERED_STEP_BYTES: usize = 16 << 10;
/// A request above this size is measured before it is decoded.
pub const SMALL_REQUEST_BYTES_MAX: usize = 64 << 10;
/// Most memory for the structures of one decoded request. The largest append with 64 tags on each event needs 23 MB.
pub const DECODED_BYTES_MAX: usize = 32 << 20;
/// Memory for each thread that reads pages for clients: it decodes blocks that can be as large as an append.
pub const READER_THREAD_MEMORY_BYTES: u64 = 64 << 20;
/// Events that a subscription may buffer while the budget has no room for more.
pub const SCARCE_BUFFER_EVENTS_MAX: usize = 32;
/// Data and metadata that such an event keeps in memory, each. Larger ones are read again for each delivery.
pub const OUTLINE_FIELD_BYTES_MAX: usize = 512;
