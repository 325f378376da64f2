//! Limits of scavenges and retention.

use std::time::Duration;

/// Most streams whose cuts are chosen without a pause, so that other reads get a turn.
pub const SCAVENGE_STEP_STREAMS: usize = 32;
/// How often the cuts of a page are chosen, if subscriptions change each time before the events are removed.
pub const SCAVENGE_ATTEMPTS_MAX: usize = 10;
/// Pending, parked and replayed events of all subscriptions that a scavenge remembers one by one. With more, it keeps
/// every event from the first of the others on.
pub const SCAVENGE_NEEDED_EVENTS_MAX: usize = 50_000;
/// Pages of one search for the events that a subscription needs. If they do not suffice, the scavenge keeps the events
/// after them.
pub const SCAVENGE_NEEDS_PAGES_MAX: usize = 20;
/// Concurrent scavenges on one node.
pub const SCAVENGES_MAX: usize = 4;

/// The time between two searches for held events that are delivered.
pub const RELEASE_INTERVAL: Duration = Duration::from_secs(2);
/// A new hold is a part of this many searches in any case.
pub const RELEASE_RECENT_ROUNDS: usize = 3;
/// Older holds wait this many times as long as their last search took. A forgotten subscription can hold millions.
pub const RELEASE_PAUSE_PARTS: u32 = 20;
/// The longest such pause. A search also takes long if it has waited for a quorum.
pub const RELEASE_INTERVAL_MAX: Duration = Duration::from_mins(10);
/// Holds that are examined in one step.
pub const RELEASE_STREAMS_MAX: usize = 256;
/// Skips in one command, about. Each has the name of a subscription, and adds an event to its journal.
pub const RELEASE_SKIPS_MAX: usize = 1_000;

/// Most retention rules of a store. Each is compared with the names of all streams.
pub const RETENTION_RULES_MAX: usize = 100;
/// Shortest time in a retention rule, in milliseconds. The leader applies the rules in intervals of this order.
pub const RETENTION_MS_MIN: u64 = 60_000;
/// How long retention rules keep every event, unless the leader applies them more often. Without the event, the store
/// would append it again when a client retries. Clients retry for 10 seconds by default.
pub const RETENTION_RETRIES: Duration = Duration::from_mins(1);
/// Longest time in a retention rule, in milliseconds: about 100 years.
pub const RETENTION_MS_MAX: u64 = 100 * 366 * 24 * 3_600_000;
/// The part of the time that a pass of the retention rules waits: after each page, this many times as long as the page
/// took. The wait leaves the disk to other work.
pub const RETENTION_PAUSE_PARTS: u32 = 2;
/// Longest time for one page of such a pass, without the transfer of its archive.
pub const RETENTION_PAGE_TIMEOUT: Duration = Duration::from_secs(30);
/// How far the clock of the leader may be ahead of the other voters, or jump forward between two passes, before the
/// retention rules stop using it. The shortest age in a rule has this length.
pub const RETENTION_CLOCK_ERROR_MAX: Duration = Duration::from_mins(1);
/// The longest time since the last write of a store with one member that does not count as a jump at its start.
pub const RETENTION_DOWNTIME_MAX: Duration = Duration::from_hours(24);
/// How long the retention rules ignore a jump of the clock, so that a wrong clock can be corrected.
pub const RETENTION_CLOCK_JUMP_WAIT: Duration = Duration::from_hours(6);
/// How long the leader waits for the clock of another voter.
pub const RETENTION_CLOCK_TIMEOUT: Duration = Duration::from_secs(1);
/// A subscription that holds back events and makes no progress for this long is reported: it may be forgotten, and the
/// disk fills up meanwhile.
pub const RETENTION_IDLE_MAX: Duration = Duration::from_hours(1);
/// How long the notices about removed events are kept in the stream `$streams`, in microseconds: 7 days.
pub const STREAM_NOTICES_AGE_US_MAX: u64 = 7 * 24 * 3_600 * 1_000_000;
/// The newest notices that are kept longer.
pub const STREAM_NOTICES_KEPT: u64 = 1_000;
/// Notices above that number from which on old ones are removed. Each removal writes a notice itself.
pub const STREAM_NOTICES_EXCESS_MIN: u64 = 100;
/// Least time between two removals of old notices, in microseconds: a day.
pub const STREAM_NOTICES_REMOVAL_US: u64 = 24 * 3_600 * 1_000_000;
