//! The limits of a consumer. The packages in `node/clients` have the same values.

use std::time::Duration;

/// A consumer prefetches the events that its handlers process in this time, which is many round trips.
pub const PREFETCH_WORK: Duration = Duration::from_millis(20);
/// It hands events back that have waited for a free handler for this time, or for this part of their ack timeout.
pub const PREFETCH_WAIT_MAX: Duration = Duration::from_secs(1);
pub const ACK_TIMEOUT_DIVISOR: u32 = 8;
/// After an ack timeout, it handles this many events without prefetching.
pub const PREFETCH_PAUSE_EVENTS: usize = 1000;
/// The mean time of a handler reflects about this many events.
pub const HANDLER_SAMPLES: u32 = 16;
/// The acks of faster handlers share a message.
pub const ACK_DELAY: Duration = Duration::from_millis(5);
/// A handler that outlasts its call by more may have overlapped the redelivery.
pub const OVERRUN_GRACE: Duration = Duration::from_millis(100);
/// The longest time between two checks of the deadlines.
pub const TICK_MAX: Duration = Duration::from_millis(100);
/// A consumer remembers this many keys with a failed event. Then it opens a new call.
pub const REVOKED_KEYS_MAX: usize = 10_000;
/// The store keeps this much of a reason. A reason names at most this many errors.
pub const REASON_BYTES_MAX: usize = 1024;
pub const REASON_ERRORS_MAX: usize = 8;
