//! Limits of client connections, requests and proposals.

use std::time::Duration;

use reckon_api::connect::{KeepAlive, limits as connection};

use super::{
    APPEND_BYTES_MAX, APPEND_EVENTS_MAX, EVENT_BYTES_MAX, READ_PAGE_BYTES_MAX,
    READ_PAGE_EVENTS_MAX, STREAM_ID_BYTES_MAX,
};

// ---- Client connections ----

/// Largest message from or to a client. The largest append is larger in protobuf than in records, by at most
/// a few hundred bytes an event: ids are text, and content types are not abbreviated.
pub const CLIENT_MESSAGE_BYTES_MAX: usize = 16 << 20;

const _: () = {
    assert!(CLIENT_MESSAGE_BYTES_MAX >= APPEND_BYTES_MAX + APPEND_EVENTS_MAX * 256);
    // A page of events fits a message even if its last event is the largest possible.
    assert!(
        CLIENT_MESSAGE_BYTES_MAX
            >= READ_PAGE_BYTES_MAX
                + EVENT_BYTES_MAX
                + READ_PAGE_EVENTS_MAX * (STREAM_ID_BYTES_MAX + 256)
    );
};

// ---- Requests ----

/// Commands that may wait for the proposer.
pub const PROPOSALS_QUEUED_MAX: usize = 16_384;
/// Bytes of commands that may wait for the proposer or for the answer of their group. The number of requests
/// is limited too, but a few thousand of the largest would exhaust the memory.
pub const PROPOSALS_BYTES_MAX: usize = 64 * 1024 * 1024;
/// Bytes of disk that are reserved in addition to the next log file. Parts of the reserve are for the log and
/// the catalogue, for entries on followers, and for removals; see the levels in `raft/intake.rs`.
pub const DISK_MARGIN_BYTES: u64 = 32 * 1024 * 1024;
/// A log file takes at most one part in this many of a small disk, since two log files always exist.
pub const LOG_FILE_DISK_PART: u64 = 16;
/// Smallest size to which log files are reduced on a small disk, in bytes.
pub const LOG_FILE_BYTES_MIN: u64 = 16 * 1024 * 1024;
/// How often the free disk space is measured: far more often than appends could fill the reserve.
pub const DISK_SAMPLE_INTERVAL: Duration = Duration::from_millis(500);
/// Concurrent appends of one `AppendBatch` stream: enough to fill several groups while the last ones are
/// synced.
pub const APPEND_BATCH_IN_FLIGHT_MAX: usize = 1024;
/// Appends of one `AppendBatch` stream that are checked, proposed and answered together if they arrive
/// together. A few such chunks form a group, so that one chunk is synced while the next one is read.
pub const APPEND_CHUNK_MAX: usize = 256;
/// Bytes of the commands in such a chunk. A larger append is a chunk of its own.
pub const APPEND_CHUNK_BYTES_MAX: usize = 256 * 1024;
/// Longest time that a small append waits for others on a saturated node.
pub const GATHERING_WAIT_MAX: Duration = Duration::from_millis(5);
/// The threads that serve clients are saturated if they work for this part of the time.
pub const SATURATED_PERCENT: u128 = 70;
/// The time over which that part is measured.
pub const GATHERING_SAMPLE_INTERVAL: Duration = Duration::from_millis(10);
/// Appends begin to wait only if groups have this size without a wait.
pub const GATHERED_MIN: usize = 4;
/// They wait for at most this size. A larger group saves little more.
pub const GATHERED_MAX: usize = 32;
/// Retried calls whose earlier attempts a node refuses. They take less than 3 MiB.
pub const RETRIED_CALLS_MAX: usize = 50_000;
/// Single appends that a follower forwards in one call.
pub const RELAYED_APPENDS_MAX: usize = 64;
/// Bytes of an append that waits for others, or is forwarded with them. Beside a larger one, a call costs little.
pub const SMALL_APPEND_BYTES_MAX: usize = APPEND_CHUNK_BYTES_MAX / RELAYED_APPENDS_MAX;
/// Bytes of concurrent appends of one `AppendBatch` stream after which no more are read: two of the largest
/// appends.
pub const APPEND_BATCH_IN_FLIGHT_BYTES_MAX: usize = 2 * APPEND_BYTES_MAX;
/// A stream without an end sends a message after one to two of these intervals without one. Load balancers end streams
/// that are silent for a minute, and do not count pings.
pub const STREAM_SILENCE_INTERVAL: Duration = Duration::from_secs(25);
/// Concurrent requests on one client connection.
pub const CONNECTION_STREAMS_MAX: u32 = connection::CALLS_MAX;
/// Unread bytes of requests on one client connection: the windows of four calls, so that a call that the node has
/// stopped reading blocks no other.
pub const CLIENT_WINDOW_BYTES: u32 = 4 << 20;
/// Unread bytes of the answers to one forwarded call. Each consumer on a follower takes a share of this size.
pub const FORWARD_WINDOW_BYTES: u32 = 128 << 10;
/// Time that a client has to receive a message that takes memory. After it, the call may be ended.
pub const READ_STALL_MAX: Duration = Duration::from_secs(30);
/// Time after which a long scan reports its position: by a part of a count, or by a batch without events.
pub const SCAN_REPORT_INTERVAL: Duration = Duration::from_secs(1);
/// Positions that each of two threads examines at a time, in a count whose filter parses every event.
pub const SCAN_SLICE_POSITIONS_MAX: u64 = 16 * 1024;
/// Such slices begin small, and double while one takes less time than this.
pub const SCAN_SLICE_TIME: Duration = Duration::from_millis(25);
/// A count by type may end a part after this many positions for which the index has no tallies.
pub const SCAN_UNBROKEN_POSITIONS: u64 = 1 << 20;
/// Slowest supported link to a peer, in bytes per second. The timeout of a replication request grows with its
/// size accordingly. It is only a share of the slowest line: after a timeout, the data of the old connection still
/// compete with their repetition, which would time out too.
pub const PEER_LINK_BYTES_PER_SECOND_MIN: u64 = connection::LINE_BYTES_PER_SECOND_MIN / 4;
/// Time for which a command is held during an election or a leadership transfer before it is refused.
pub const PROPOSAL_HOLD: Duration = Duration::from_secs(1);
/// Time that a request waits until there is a leader.
pub const LEADER_WAIT: Duration = Duration::from_secs(1);
/// Linearizable reads that may wait for one confirmation of leadership.
pub const READ_INDEXES_QUEUED_MAX: usize = 16_384;
/// Detects a client that hangs or was disconnected from the network.
pub const CLIENT_KEEP_ALIVE: KeepAlive =
    KeepAlive { interval: Duration::from_secs(10), timeout: Duration::from_secs(20) };
