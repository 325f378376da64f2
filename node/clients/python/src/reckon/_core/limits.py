"""Limits and defaults."""

PORT_DEFAULT = 7430
# Several times longer than the slowest failover.
TIMEOUT_DEFAULT_S = 10.0
# A node delays an append by up to a second during an election. The timeout doubles each time that it passes, so that a
# large append over a slow connection succeeds too.
ATTEMPT_TIMEOUT_FIRST_S = 2.0
# A shorter last attempt would time out before its connection is refused, and leave the outcome of an append unknown.
ATTEMPT_TIMEOUT_MIN_S = 0.1
BACKOFF_FIRST_S = 0.02
# A node that has returned is found within a second.
BACKOFF_MAX_S = 0.8
# A connection is pinged after the interval without a received byte, and closed after the timeout without an answer.
KEEP_ALIVE_INTERVAL_MS = 2000
KEEP_ALIVE_TIMEOUT_MS = 3000
# The shortest time between two attempts to move to the leader.
LEADER_PROBE_INTERVAL_S = 10.0
# A client opens a multiplexed call in each period in which it has this many short requests. A new call has the current
# token, and proxies choose its node anew.
MULTIPLEX_PERIOD_S = 1.0
MULTIPLEX_REQUESTS_MIN = 16
# A call without a successor takes items for this time.
MULTIPLEX_LIFETIME_S = 2.0
# Before a fork, the client waits at most this long for the end of such a call.
MULTIPLEX_END_S = 1.0
# After a failure, the client makes only single calls for a time that doubles with each further failure.
MULTIPLEX_PAUSE_FIRST_S = 2.0
MULTIPLEX_PAUSE_MAX_S = 60.0
# A larger request has its own call, so that its transfer delays no other.
ITEM_BYTES_MAX = 8 << 10
# The items of one message. A node accepts twice their bytes.
MESSAGE_ITEMS_MAX = 64
# The unanswered items of a call. A node would read no further one.
ITEMS_IN_FLIGHT_MAX = 1024
# A call takes no more reads when the node has declined this many more than it has recently answered.
DECLINED_READS_MAX = 8
# A thread cannot wait for a message and for a `threading.Event` at once.
STOP_POLL_S = 0.1
# A reader of changes pauses for the interval between two reports, and waits for each at most for the timeout.
REPORT_INTERVAL_S = 1.0
REPORT_TIMEOUT_S = 1.0

# A consumer prefetches the events that its handlers process in this time, which is many round trips.
PREFETCH_WORK_S = 0.02
PREFETCH_EVENTS_MAX = 256
# It hands events back that have waited for a free handler for this time, or for this part of their ack timeout.
PREFETCH_WAIT_MAX_S = 1.0
ACK_TIMEOUT_DIVISOR = 8
# After an ack timeout, it handles this many events without prefetching.
PREFETCH_PAUSE_EVENTS = 1000
# The mean time of a handler reflects about this many events.
HANDLER_SAMPLES = 16
# The acks of faster handlers share a message.
ACK_DELAY_S = 0.005
# A consumer remembers this many keys with a failed event. Then it opens a new call.
REVOKED_KEYS_MAX = 10_000
# gRPC needs several iterations of an event loop to send a message.
SEND_LOOP_ITERATIONS = 8

# The bytes of one call that a node may send ahead.
WINDOW_BYTES = 4 << 20
# Twice the size of the largest append or snapshot.
MESSAGE_BYTES_MAX = 16 << 20
# The store keeps this much of the reason for a retry or a parked event. It names at most this many errors.
REASON_BYTES_MAX = 1024
REASON_ERRORS_MAX = 8
# The store shortens a longer delay.
RETRY_DELAY_MAX_S = 24 * 3600
# A handler may run for this time beyond the ack timeout.
EXTEND_DEFAULT_S = 600.0
# A cancelled handler that runs for longer has overlapped its retry under the default backoff.
CANCELLATION_GRACE_S = 0.1
# An update of a subscription begins again after a concurrent one.
UPDATE_ATTEMPTS_MAX = 10
# An interrupted handler has this time to return before a stand-in consumes. It doubles after each error there.
STAND_IN_DELAY_FIRST_S = 1.0
STAND_IN_DELAY_MAX_S = 30.0
BATCH_EVENTS_DEFAULT = 100
# `snapshot_every` keeps this many snapshots of a stream.
SNAPSHOTS_KEPT = 3
# Half of the metadata of a snapshot.
REVISIONS_BYTES_MAX = 32 << 10
STATE_DIGEST_DIGITS = 16
SALT_BITS = 128
# `save_snapshot` knows the upcasts of this many states. A decision has up to two.
FOLDS_REMEMBERED = 2000
# It knows `from_snapshot` of this many streams. Each function can keep other objects alive.
CONVERSIONS_REMEMBERED = 128
VERIFIED_SNAPSHOTS_REMEMBERED = 10_000
# The repetition of this many calls without an answer continues the numbers of their attempts.
UNANSWERED_CALLS_REMEMBERED = 10_000
# An equal warning is repeated after this time, or after this many other ones.
WARNING_INTERVAL_S = 60.0
WARNINGS_REMEMBERED = 1000
# A node for tests gets other ports if its ports are in use.
NODE_START_ATTEMPTS = 10
NODE_START_TIMEOUT_S = 60.0
# Below the ports of outgoing connections, which stay in use for a minute after their end.
NODE_PORTS = range(20_000, 30_000)
NODE_POLL_S = 0.02
# The highest `max_in_flight` of a subscription.
CONCURRENCY_MAX = 100_000
DECIDE_ATTEMPTS_DEFAULT = 10
INT64_MAX = 2**63 - 1
UINT32_MAX = 2**32 - 1
