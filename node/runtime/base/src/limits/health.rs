//! Limits of probes and consistency checks.

use std::time::Duration;

use super::REPLICATION_IN_FLIGHT_BYTES_MAX;

/// Shortest time between two probes of a member, in milliseconds. An election takes longer, so more probes
/// would add load and no information.
pub const PROBE_INTERVAL_MS_MIN: u64 = 200;
/// Longest time between two probes of a member, in milliseconds. Longer ones would report a failure too late.
pub const PROBE_INTERVAL_MS_MAX: u64 = 3_600_000;
/// Shortest timeout of a probe, in milliseconds. A busy machine needs at least this long to answer.
pub const PROBE_TIMEOUT_MS_MIN: u64 = 10;
/// Longest timeout of a probe, in milliseconds.
pub const PROBE_TIMEOUT_MS_MAX: u64 = 60_000;
/// Fewest failed probes in a row after which a member counts as failed.
pub const PROBE_FAILURES_MIN: u32 = 1;
/// Most failed probes in a row after which a member counts as failed.
pub const PROBE_FAILURES_MAX: u32 = 100;
/// Shortest time between two consistency checks, in milliseconds. Each check sends a request to every member.
pub const CONSISTENCY_INTERVAL_MS_MIN: u64 = 1_000;
/// Longest time between two consistency checks, in milliseconds.
pub const CONSISTENCY_INTERVAL_MS_MAX: u64 = 3_600_000;
/// Time that a member has to report its state before a check continues without it.
pub const CONSISTENCY_ANSWER_TIMEOUT: Duration = Duration::from_secs(1);
/// Time for which a leader must be unreachable for clients before it hands over. A follower's report of an outage that
/// has ended is gone by then.
pub const UNREACHABLE_LEADER_WAIT: Duration = CONSISTENCY_ANSWER_TIMEOUT.saturating_mul(3);
/// Shortest time between two such hand-overs of one member. A flood of connections may follow the leadership.
pub const UNREACHABLE_LEADER_PAUSE: Duration = Duration::from_secs(30);
/// Most log bytes that a voter may lack before a check reports it as behind: the bytes that may be in flight
/// under load.
pub const CONSISTENCY_LAG_BYTES_MAX: u64 = REPLICATION_IN_FLIGHT_BYTES_MAX as u64;
/// How far the time of the newest event may be ahead of a node's clock before a check reports it.
/// Synchronised clocks differ by less.
pub const CLOCK_AHEAD_MAX: Duration = Duration::from_secs(10);
/// Changes of members' health that are kept for watches that start later or read slowly.
pub const HEALTH_NOTICES_MAX: usize = 64;
/// Longest stored reason of a failed probe, in bytes. Longer ones are cut.
pub const PROBE_ERROR_BYTES_MAX: usize = 512;
/// Seals whose digests a member reports. Replicas that are a few seals apart can still be compared.
pub const SEALS_REPORTED: usize = 16;
/// Concurrent requests to probe or check at once. Each sends a request to every member.
pub const HEALTH_REQUESTS_MAX: usize = 16;
/// Watches of health and consistency on one node.
pub const HEALTH_WATCHES_MAX: usize = 256;
/// Clients that watch a node for failed members, in addition to those watches. Each takes a task and a few
/// buffers. A refused client detects failures by itself.
pub const HEALTH_CLIENTS_MAX: usize = 1_024;

const _: () = assert!(SEALS_REPORTED >= 2);

/// The time between two samples of a node's activity, and the number of samples that it keeps.
pub const ACTIVITY_INTERVAL: Duration = Duration::from_secs(10);
pub const ACTIVITY_SAMPLES_MAX: usize = 360;
/// How long a node waits for the overview of the leader, which waits for the other members.
pub const OVERVIEW_FORWARD_TIMEOUT: Duration = CONSISTENCY_ANSWER_TIMEOUT.saturating_mul(2);
