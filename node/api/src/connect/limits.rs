//! The limits of HTTP/2 connections on which clients, proxies and nodes agree.

use std::time::Duration;

/// The first size of the buffer for a single message. With tonic's 8 KiB, many open calls exceed the processor's cache.
pub(crate) const MESSAGE_BUFFER_BYTES_MIN: usize = 256;

/// The largest message that a client accepts: twice the 8 MiB of events in an append, to include their other fields.
pub(crate) const ANSWER_BYTES_MAX: usize = 16 << 20;

/// Concurrent calls on one connection. HTTP/2 delays further calls without an answer, so the limits of a node for each
/// kind of call must apply first.
pub const CALLS_MAX: u32 = 40_000;
/// Calls of one connection that may be cancelled before the server has begun them, as during a pause of its process.
/// More count as a flood of resets (CVE-2023-44487), and end the connection.
pub const EARLY_CANCELS_MAX: usize = 2_048;
/// The largest window of HTTP/2. With it as the window of a connection, unread calls block no other call.
pub const WINDOW_BYTES_MAX: u32 = i32::MAX.cast_unsigned();
/// The payload of the slowest supported line: 1 Mbit/s, less a fifth for headers and other calls.
pub const LINE_BYTES_PER_SECOND_MIN: u64 = 100_000;

/// The receiver of a long transfer pings the sender at most this often.
pub(super) const RECEIPT_INTERVAL: Duration = Duration::from_millis(250);
/// It does so only if it has received this many bytes since it last sent any.
pub(super) const RECEIPT_BYTES_MIN: usize = 4 << 10;
/// The bytes that the keep-alive reads and holds while a write is blocked.
pub(super) const READ_AHEAD_BYTES_MAX: usize = 64 << 10;

/// The time that these bytes take on the slowest supported line.
pub(crate) const fn transfer_time(bytes: usize) -> Duration {
    Duration::from_millis(bytes as u64 * 1000 / LINE_BYTES_PER_SECOND_MIN)
}
