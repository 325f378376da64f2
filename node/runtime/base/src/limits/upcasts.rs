//! Limits of upcasts.

use std::time::Duration;

/// A page ends when its upcast events have this many bytes. With one more event, it is below the 4 MiB that gRPC clients
/// accept by default.
pub const UPCAST_PAGE_BYTES: usize = 3 << 19;

/// A page ends after this many transforms, so that long chains do not occupy a thread for long.
pub const UPCAST_PAGE_TRANSFORMS: usize = 4_000;

/// The upcast of one event fails if it needs another transform after this many steps of expressions.
pub const UPCAST_EVENT_STEPS_MAX: u64 = 5_000_000;

/// A node logs at most one failed upcast in this time.
pub const UPCAST_LOG_INTERVAL: Duration = Duration::from_secs(10);

/// The event types in `revisions_of` of a read. The metadata of a snapshot has no room for more.
pub const UPCAST_REVISIONS_MAX: usize = 10_000;
