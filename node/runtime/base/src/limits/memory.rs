//! Limits of the measures against memory pressure.

use std::time::Duration;

/// Shortest time between two checks of the memory usage, in milliseconds. A check takes well under a millisecond.
pub const MEMORY_INTERVAL_MS_MIN: u64 = 100;
/// Longest time between two checks of the memory usage, in milliseconds. Memory can fill up in less.
pub const MEMORY_INTERVAL_MS_MAX: u64 = 60_000;
/// The memory usage is also checked when the entries since the last check would fill one part in this many of
/// the memory limit.
pub const MEMORY_CHECK_PART: u64 = 16;
/// Lowest threshold of the level `elevated`, in percent of the memory limit.
pub const MEMORY_ELEVATED_PERCENT_MIN: u32 = 10;
/// Highest threshold of the level `elevated`, in percent of the memory limit.
pub const MEMORY_ELEVATED_PERCENT_MAX: u32 = 90;
/// Lowest threshold of the level `critical`, in percent of the memory limit.
pub const MEMORY_CRITICAL_PERCENT_MIN: u32 = MEMORY_ELEVATED_PERCENT_MIN + 1;
/// Highest threshold of the level `critical`, in percent of the memory limit. Above it, appends would be refused too
/// late to prevent that the kernel ends the node.
pub const MEMORY_CRITICAL_PERCENT_MAX: u32 = 95;
/// How far the usage must fall below a threshold before the level falls, in percent of the memory limit.
pub const MEMORY_HYSTERESIS_PERCENT: u64 = 5;
/// Size to which a cache shrinks at the level `critical`, in bytes, unless it is configured smaller.
pub const CACHE_BYTES_MIN: u64 = 8 * 1024 * 1024;
/// Smallest overlay that is sealed only because memory is short, in bytes. Smaller seals would cost more memory for
/// their runs than they free.
pub const SEAL_BYTES_MIN: u64 = 1024 * 1024;
/// Rate at which the leader admits appends while memory is short, in bytes per second. Seals free memory faster.
pub const SLOWED_BYTES_PER_SECOND: u64 = 1024 * 1024;
/// Bytes of appends that may wait for their turn meanwhile, because waiting requests take memory too.
pub const SLOWED_BYTES_WAITING_MAX: u64 = 1024 * 1024;
/// Bytes that even the smallest append counts as. It limits the number of appends per second.
pub const SLOWED_BYTES_MIN: u64 = 1024;
/// Longest pause after one append, so that a large one does not stop all others until their deadlines.
pub const SLOWED_PAUSE_MAX: Duration = Duration::from_secs(1);
/// Longest pause of a read before its next page while memory is critical. Its client waits, so it is only slowed down.
pub const MEMORY_READ_PAUSE_MAX: Duration = Duration::from_secs(1);
/// Longest time that merges, reclaiming and backups pause while memory is critical. If it stays critical for longer,
/// the pause does not help.
pub const MEMORY_PAUSE_MAX: Duration = Duration::from_mins(10);
/// Time for which the leader considers the memory pressure that a follower has reported: several of the longest
/// heartbeat intervals.
pub const FOLLOWER_PRESSURE_AGE_MAX: Duration = Duration::from_secs(30);

const _: () = {
    assert!(MEMORY_CRITICAL_PERCENT_MAX > MEMORY_ELEVATED_PERCENT_MAX);
    assert!(MEMORY_ELEVATED_PERCENT_MIN as u64 > MEMORY_HYSTERESIS_PERCENT);
};
