//! The limits of the KurrentDB protocol.

use std::time::Duration;

/// Largest message, as in its clients. A larger one would end a call with many appends, instead of one append.
pub const KURRENTDB_MESSAGE_BYTES_MAX: usize = 17 << 20;
/// Longest time that a node repeats an append whose answer was lost. Clients send deadlines of centuries.
pub const KURRENTDB_APPEND_TIMEOUT_MAX: Duration = Duration::from_secs(10);
/// Most appends of one `BatchAppend` call whose last message has not arrived.
pub const KURRENTDB_OPEN_APPENDS_MAX: usize = 1024;
/// Most prefixes of a filter. Each needs a check of rights, and a comparison with each event.
pub const KURRENTDB_PREFIXES_MAX: usize = 256;
/// Longest regular expression of a filter. Clients join all event types of a projection to one expression.
pub const KURRENTDB_REGEX_BYTES_MAX: usize = 16 << 10;
/// Largest compiled form of such an expression.
pub const KURRENTDB_REGEX_PROGRAM_BYTES_MAX: usize = 1 << 20;
/// Number of compiled expressions that a node keeps.
pub const KURRENTDB_REGEXES_CACHED: usize = 16;
/// Most groups whose progress a list requests from the leader at the same time.
pub const KURRENTDB_DESCRIPTIONS_MAX: usize = 16;
/// Fewest events that a read requests from the store while it filters them itself.
pub const KURRENTDB_FILTERED_EVENTS_MIN: u64 = 32;
/// Most pending events of a persistent subscription. Each of its checkpoints lists them.
pub const KURRENTDB_PENDING_MAX: u32 = 10_000;
/// Shortest timeout of a delivery. KurrentDB checks them once a second, and clients delay their acks accordingly.
pub const KURRENTDB_ACK_TIMEOUT_MS_MIN: u32 = 1_000;
/// Links that are resolved together. Each needs a search, and may decode a block.
pub const KURRENTDB_TARGETS_MAX: usize = 64;
/// How long a consumer waits for a new leader before its call ends.
pub const KURRENTDB_REATTACH_TIMEOUT: Duration = Duration::from_secs(15);
/// The pause between two attempts to append, or to attach a consumer.
pub const KURRENTDB_RETRY_PAUSE: Duration = Duration::from_millis(50);
/// The number of buckets of keys that a pinned group assigns to its consumers.
pub const KURRENTDB_PINS: u64 = 1_024;
/// The number of settlements whose durations the leader keeps for each consumer of a group.
pub const KURRENTDB_MEASUREMENTS_MAX: usize = 100;
/// How long a node searches for the last event of a view, only to report it. Then it names an upper bound.
pub const KURRENTDB_LAST_EVENT_TIMEOUT: Duration = Duration::from_secs(1);
/// Most bytes in the name of a group, without its stream.
pub const KURRENTDB_GROUP_BYTES_MAX: usize = 512;
/// Most violated checks that a refusal of `AppendRecords` lists, in bytes. Clients limit the size of trailers.
pub const KURRENTDB_VIOLATIONS_BYTES_MAX: usize = 4 << 10;
