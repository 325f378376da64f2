//! The limits of the work and size of a page. `node/docs/console.md` lists them.

use std::time::Duration;

pub const PAGE_ROWS: u32 = 100;
pub const OVERVIEW_ROWS: u32 = 15;
pub const TAIL_ROWS_MAX: u32 = 500;
/// A list of events ends early when it has read this much data and metadata.
pub const PAGE_BYTES_MAX: usize = 4 << 20;
/// Longer than the default deadline of a client, whose error names the cause.
pub const PAGE_TIMEOUT: Duration = Duration::from_secs(30);
/// How often a call without the retries of the client tries each endpoint.
pub const CALL_ROUNDS: usize = 3;
/// The largest answer of a node, as in the client.
pub const MESSAGE_BYTES_MAX: usize = 16 << 20;

/// The data that a folded row, an unfolded row and the page of an event show.
pub const FOLDED_BYTES_MAX: usize = 160;
pub const UNFOLDED_BYTES_MAX: usize = 2 << 10;
pub const DATA_BYTES_MAX: usize = 64 << 10;
/// Without a limit, the indentation of nested JSON would grow with the square of its size.
pub const INDENT_LEVELS_MAX: usize = 16;

pub const GRAPH_EVENTS_MAX: u32 = 60;

/// How long a search scans for its first page, and for each further one.
pub const SCAN_TIME: Duration = Duration::from_millis(100);
pub const FURTHER_SCAN_TIME: Duration = Duration::from_secs(5);
/// The positions in one step of a scan. Steps double from the minimum.
pub const SCAN_STEP_MIN: u64 = 1 << 12;
pub const SCAN_STEP_MAX: u64 = 1 << 18;

/// How long a page waits for lags at first, and on request.
pub const LAG_WAIT_MS: u64 = 100;
pub const FURTHER_LAG_WAIT_MS: u64 = 10_000;
/// The lags that the leader counts at once for all pages.
pub const LAGS_IN_FLIGHT: usize = 2;
/// How long the overview waits for the health of all subscriptions at first.
pub const OVERVIEW_LAG_WAIT_MS: u64 = 500;
/// How long it waits for a part that needs a quorum.
pub const OVERVIEW_PART_TIMEOUT: Duration = Duration::from_secs(3);
/// How long it waits for the status of all members. A node that is cut off answers after 3 s.
pub const OVERVIEW_TIMEOUT: Duration = Duration::from_secs(5);
/// The subscriptions, and the links, that it names. It counts the others.
pub const FINDINGS_MAX: usize = 10;
/// A disk needs attention from this usage on, a backup or standby from this lag, and a certificate from this rest.
pub const DISK_PERCENT_MAX: u64 = 90;
pub const BACKUP_LAG_MS_MAX: u64 = 60_000;
pub const CERTIFICATE_REST_US_MIN: u64 = 3_600_000_000;

pub const SNAPSHOT_ROWS: u32 = 10;
/// The list by last change lets the store skip this many streams, each with at least that many events on a page.
pub const BUSY_STREAMS_MAX: usize = 14;
pub const BUSY_STREAM_EVENTS: usize = 10;
/// The streams that it looks up at once.
pub const LOOK_UPS_IN_FLIGHT: usize = 16;
