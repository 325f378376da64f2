// All limits and defaults of the package.

export const PORT_DEFAULT = 7430;
/** Several times the slowest failover. */
export const TIMEOUT_MS_DEFAULT = 10_000;
/** A longer timer of Node fires immediately. */
export const TIMEOUT_MS_MAX = 2 ** 31 - 1;
/** An election delays an append by up to a second. The time doubles after each attempt that exceeds it. */
export const ATTEMPT_MS_FIRST = 2_000;
/** Enough to keep one thread busy. Streaming calls count only until their first answer. */
export const CALLS_IN_FLIGHT_MAX = 128;
export const BACKOFF_MS_FIRST = 50;
/** The client finds a restarted node within a second. */
export const BACKOFF_MS_MAX = 800;
/** The shortest time between two attempts to move to the leader. */
export const LEADER_PROBE_INTERVAL_MS = 10_000;
/**
 * A client opens a multiplexed call in each period in which it has this many short requests. A new call has the current
 * token, and proxies choose its node anew.
 */
export const MULTIPLEX_PERIOD_MS = 1_000;
export const MULTIPLEX_REQUESTS_MIN = 16;
/** A call without a successor takes items for this time, unless none arrives for the second one. */
export const MULTIPLEX_LIFETIME_MS = 2_000;
export const MULTIPLEX_IDLE_MS = 100;
/** After a failure, the client makes only single calls for a time that doubles with each further failure. */
export const MULTIPLEX_PAUSE_MS_FIRST = 2_000;
export const MULTIPLEX_PAUSE_MS_MAX = 60_000;
/** A larger request has its own call, so that its transfer delays no other. */
export const ITEM_BYTES_MAX = 8 << 10;
/** The items of one message. A node accepts twice their bytes. */
export const MESSAGE_ITEMS_MAX = 64;
/** The answers that reach their callers in one iteration of the event loop. */
export const ANSWERS_PER_ITERATION = 16;
/** The unanswered items of a call. A node would read no further one. */
export const ITEMS_IN_FLIGHT_MAX = 1_024;
/** A call takes no more reads when the node has declined this many more than it has recently answered. */
export const DECLINED_READS_MAX = 8;
export const KEEPALIVE_INTERVAL_MS = 1_000;
/** The answer to a ping also waits while the event loop is busy. */
export const KEEPALIVE_TIMEOUT_MS = 4_000;
/** Two seconds at 1 Mbit/s. A ping behind a larger request may miss its timeout. */
export const PINGED_REQUEST_BYTES_MAX = 256 << 10;
/** A reader of changes pauses for the interval between two reports, and waits for each at most for the timeout. */
export const REPORT_INTERVAL_MS = 1_000;
export const REPORT_TIMEOUT_MS = 1_000;
export const TOKEN_AGE_MS_MAX = 1_000;
/** The limit of the nodes. */
export const MESSAGE_BYTES_MAX = 16 << 20;
export const DECIDE_ATTEMPTS_DEFAULT = 10;
export const DECIDE_ATTEMPTS_MAX = 1_000;
/** The highest `maxInFlight` of a subscription. */
export const CONCURRENCY_MAX = 100_000;
/** A consumer prefetches the events that its handlers process in this time, which is many round trips. */
export const PREFETCH_WORK_MS = 20;
export const PREFETCH_EVENTS_MAX = 256;
/** It hands events back that have waited for a free handler for this time, or for this part of their ack timeout. */
export const PREFETCH_WAIT_MS_MAX = 1_000;
export const ACK_TIMEOUT_DIVISOR = 8;
export const CONSUMER_TICK_MS_MAX = 100;
/** After an ack timeout, it handles this many events without prefetching. */
export const PREFETCH_PAUSE_EVENTS = 1_000;
/** The mean time of a handler reflects about this many events. */
export const HANDLER_SAMPLES = 16;
/** The acks of faster handlers share a message. */
export const ACK_DELAY_MS = 5;
/** A consumer remembers this many keys with a failed event. Then it opens a new call. */
export const REVOKED_KEYS_MAX = 10_000;
/** gRPC needs several iterations of the event loop to send a message. */
export const SEND_LOOP_ITERATIONS = 3;
/** The store keeps this much of the reason for a retry or a parked event. It names at most this many errors. */
export const REASON_BYTES_MAX = 1_024;
export const REASON_ERRORS_MAX = 8;
/** The store shortens a longer delay. */
export const RETRY_DELAY_MS_MAX = 24 * 3_600_000;
/** A cancelled handler that runs for longer has overlapped its retry under the default backoff. */
export const CANCELLATION_GRACE_MS = 100;
/** An update of a subscription begins again after a concurrent one. */
export const UPDATE_ATTEMPTS_MAX = 10;
/** A handler may run for this time beyond the ack timeout. */
export const EXTEND_MS_DEFAULT = 600_000;
export const BATCH_EVENTS_DEFAULT = 100;
/** `snapshotEvery` keeps this many snapshots of a stream. */
export const SNAPSHOTS_KEPT = 3;
/** Half of the metadata of a snapshot. */
export const REVISIONS_BYTES_MAX = 32 << 10;
/** Most of the other half. */
export const UNDEFINED_PROPERTIES_BYTES_MAX = 30 << 10;
export const STATE_DIGEST_DIGITS = 16;
export const SALT_BITS = 128;
/** `saveSnapshot` knows the upcasts of this many states. A decision has up to two. */
export const FOLDS_REMEMBERED = 2000;
/** It knows `snapshot.restore` of this many streams. Each function can keep other objects alive. */
export const CONVERSIONS_REMEMBERED = 128;
export const VERIFIED_SNAPSHOTS_REMEMBERED = 10_000;
/** The repetition of this many calls without an answer continues the numbers of their attempts. */
export const UNANSWERED_CALLS_REMEMBERED = 10_000;
/** Each of these four may grow by this factor before its oldest entries are removed. */
export const REMEMBERED_EXCESS_FACTOR = 1.125;
/** An equal warning is repeated after this time, or after this many other ones. */
export const WARNING_INTERVAL_MS = 60_000;
export const WARNINGS_REMEMBERED = 1_000;
/** A node for tests gets other ports if its ports are in use. */
export const NODE_START_ATTEMPTS = 10;
export const NODE_START_TIMEOUT_MS = 60_000;
/** Below the ports of outgoing connections, which stay in use for a minute after their end. */
export const NODE_PORTS = { first: 20_000, end: 30_000 };
export const NODE_POLL_MS = 20;
/** How much of an invalid value an error shows. */
export const SHOWN_CHARS_MAX = 120;
/** An expected version is signed in the protocol. */
export const VERSION_MAX = 2n ** 63n - 1n;
