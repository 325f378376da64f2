//! Limits of the threads, the memory and the shutdown of the process.

use std::time::Duration;

use super::{
    APPEND_BATCH_IN_FLIGHT_MAX, APPEND_CHUNK_BYTES_MAX, APPEND_CHUNK_MAX, COMMAND_BYTES_MAX,
    PEER_MESSAGE_BYTES_MAX, PROMOTION_LAG_BYTES_MAX, PROPOSALS_BYTES_MAX,
    REPLICATION_IN_FLIGHT_BYTES_MAX, TRANSFER_LAG_BYTES_MAX,
};

/// The stack of a thread that may evaluate an expression. Without optimisation, each of its levels needs 50 KiB.
pub const THREAD_STACK_BYTES: usize = if cfg!(debug_assertions) { 16 << 20 } else { 2 << 20 };

/// Threads for the background tasks of a member.
pub const UPKEEP_THREADS: usize = 2;
/// A busy thread runs this many tasks before it looks for new messages and due timers. With tokio's 61, a saturated
/// node needs a tenth more processor time for each request.
pub const TASKS_BETWEEN_POLLS: u32 = 255;
/// Most threads for Raft, its peers and the proposer.
pub const RAFT_THREADS_MAX: usize = 2;
/// Most threads for client requests. The node uses one thread for two processors, up to this number.
pub const CLIENT_THREADS_MAX: usize = 8;
/// Unsealed events may fill one part in this many of the node's memory limit.
pub const UNSEALED_MEMORY_PART: u64 = 4;
/// One overlay may fill one part in this many of the memory limit before it is sealed.
pub const SEAL_MEMORY_PART: u64 = 8;
/// Cached blocks, filters and indexes of sealed files may fill one part in this many of the memory limit.
pub const BLOCK_CACHE_MEMORY_PART: u64 = 8;
/// The log's cache may fill one part in this many of the memory limit.
pub const LOG_CACHE_MEMORY_PART: u64 = 8;
/// Time that a starting node waits for a volume that another process still uses: the grace period of a
/// deleted pod.
pub const VOLUME_WAIT: Duration = Duration::from_secs(30);
/// Requests to the HTTP port wait for the start of the node, but at most so long.
pub const PROBES_WAIT_FOR_START: Duration = Duration::from_mins(1);
/// `/livez` fails if a start takes longer. A slow disk delivers 200 GB in this time.
pub const START_TIME_MAX: Duration = Duration::from_hours(2);
/// How often the node checks whether Raft has stopped. It is short enough that Kubernetes restarts the node
/// within an election timeout.
pub const RAFT_LOOK_INTERVAL: Duration = Duration::from_millis(100);
/// How often Raft's state is read for metrics and liveness.
pub const RAFT_OBSERVATION_INTERVAL: Duration = Duration::from_secs(1);
/// How often `grpc.health.v1` is updated with the readiness of the node.
pub const HEALTH_REPORT_INTERVAL: Duration = Duration::from_millis(100);
/// Time that a stopping node waits until the events in memory are sealed.
pub const LAST_SEAL_TIMEOUT: Duration = Duration::from_secs(5);
/// Time that connections have to close after the last answer was sent.
pub const CONNECTIONS_CLOSE_TIMEOUT: Duration = Duration::from_secs(1);

/// The longest log level in a request, in bytes.
pub const LOG_LEVEL_BYTES_MAX: usize = 1024;
/// How often a node reads the file in `monitoring.file`.
pub const MONITORING_LOOK_INTERVAL: Duration = Duration::from_millis(500);

const _: () = assert!(APPEND_CHUNK_MAX <= APPEND_BATCH_IN_FLIGHT_MAX);
const _: () = assert!(APPEND_CHUNK_BYTES_MAX <= COMMAND_BYTES_MAX);
const _: () = assert!(REPLICATION_IN_FLIGHT_BYTES_MAX >= PEER_MESSAGE_BYTES_MAX);
const _: () = assert!(PROMOTION_LAG_BYTES_MAX >= TRANSFER_LAG_BYTES_MAX);
const _: () =
    assert!(PROPOSALS_BYTES_MAX >= COMMAND_BYTES_MAX && PROPOSALS_BYTES_MAX <= u32::MAX as usize);
