//! Limits of multiplexed calls. The packages have the same values.

use std::time::Duration;

/// A client opens a multiplexed call in each period in which it has this many short requests. A new call has the current
/// token, and proxies choose its node anew.
pub const PERIOD: Duration = Duration::from_secs(1);
pub const PERIOD_REQUESTS_MIN: u32 = 16;
/// A call without a successor takes items for this time.
pub const LIFETIME: Duration = Duration::from_secs(2);
/// After a failure, the client makes only single calls for a time that doubles with each further failure.
pub const PAUSE_FIRST: Duration = Duration::from_secs(2);
pub const PAUSE_MAX: Duration = Duration::from_mins(1);
/// A larger request has its own call, so that its transfer delays no other.
pub const ITEM_BYTES_MAX: usize = 8 << 10;
/// The items of one message. A node accepts twice their bytes.
pub const MESSAGE_ITEMS_MAX: usize = 64;
/// The unanswered items of a call. A node would read no further one.
pub const IN_FLIGHT_MAX: usize = 1024;
/// A call takes no more reads when the node has declined this many more than it has recently answered.
pub const DECLINED_READS_MAX: u32 = 8;
