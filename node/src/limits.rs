//! All other limits of the node for queues, batches, frames and names, with their reasons. Names state the units.
//!
//! Conditions between limits are checked at compile time, at the end of each section.

mod upcasts;

mod archives;

mod keys;
mod links;

mod schemas;

use std::time::Duration;

pub use archives::*;
pub use keys::*;
pub use links::*;
pub use reckon_engine::limits::*;
pub use schemas::*;
pub use upcasts::*;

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

// ---- TLS and the security folder ----

/// Largest size of all files in the security folder. A Secret of Kubernetes holds a quarter of it.
pub const SECURITY_FOLDER_BYTES_MAX: u64 = 4 * 1024 * 1024;
/// Time for which changed security files must stay the same before they are loaded. They may be partly written.
pub const SECURITY_FILES_UNCHANGED_MIN: Duration = Duration::from_millis(100);
/// Time that a caller has for its first byte and its TLS handshake.
pub const TLS_HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
/// Shortest time between two log lines about failed handshakes on one port. A metric counts all of them.
pub const TLS_FAILURE_LOG_INTERVAL: Duration = Duration::from_secs(1);
/// Read buffer of a connection: one TLS record. Without it, rustls makes a system call for every 4 KiB.
pub const TLS_READ_BUFFER_BYTES: usize = 16 * 1024;
/// Timeout to connect to a peer and to finish the TLS handshake.
pub const PEER_TLS_CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
/// Connections of members that the peer port never closes for newer ones. The rest is for handshakes.
pub const PEER_CONNECTIONS_ADMITTED_MAX: usize = PEER_CONNECTIONS_MAX - 16;
/// Longest time that calls on a retired transport delay the report of new security files. Longer calls, such as
/// forwarded consumers and file transfers, resume after a lost connection.
pub const TRANSPORT_RETIREMENT_MAX: Duration = Duration::from_secs(15);

const _: () = assert!(PEER_TLS_CONNECT_TIMEOUT.as_millis() > PEER_CONNECT_TIMEOUT.as_millis());

// ---- Tokens and revocations ----

/// The memory of the cache of valid tokens.
pub const TOKEN_CACHE_BYTES: u64 = 16 * 1024 * 1024;
/// The memory of the cache of refused tokens.
pub const REFUSED_TOKEN_CACHE_BYTES: u64 = 1024 * 1024;
/// How long the refusal of a token is repeated without a new check.
pub const TOKEN_REFUSAL_LIFETIME: Duration = Duration::from_secs(1);
/// The most tokens whose signatures are checked at the same time.
pub const TOKEN_CHECKS_MAX: usize = 2;
/// The most calls that wait for such a check, or for the keys of one OIDC issuer.
pub const TOKEN_CHECKS_WAITING_MAX: usize = 4096;
/// An open call compares the expiry of its token with the wall clock at least this often.
pub const LEASE_CHECK_INTERVAL: Duration = Duration::from_secs(10);
/// The keys of an OIDC issuer are fetched again after this time.
pub const OIDC_KEYS_INTERVAL: Duration = Duration::from_mins(5);
/// The shortest time between two fetches of the keys of an OIDC issuer.
pub const OIDC_FETCH_PAUSE: Duration = Duration::from_secs(5);
/// The timeout of one request to an OIDC issuer.
pub const OIDC_FETCH_TIMEOUT: Duration = Duration::from_secs(5);
/// The largest answer of an OIDC issuer.
pub const OIDC_ANSWER_BYTES_MAX: usize = 256 * 1024;
/// The shortest time between two reads of new revocations.
pub const REVOCATIONS_READ_PAUSE: Duration = Duration::from_millis(100);
/// How long a member that has started waits for a leader before it counts as without quorum.
pub const REVOCATIONS_LEADER_WAIT: Duration = Duration::from_secs(2);
/// How long a call with a token waits for the revocations after a start.
pub const REVOCATIONS_WAIT: Duration = Duration::from_secs(3);
/// The most revocations that are in force.
pub const REVOCATIONS_MAX: usize = 10_000;
/// The most revocations in one answer.
pub const REVOCATIONS_PAGE_MAX: usize = 1000;
/// The longest reason or issuer in a revocation.
pub const REVOCATION_TEXT_BYTES_MAX: usize = 512;

// ---- The audit log, and consumers with expired tokens ----

/// Most lines of the audit log that wait to be written. Further lines are dropped and counted.
pub const AUDIT_LINES_WAITING_MAX: usize = 4096;
/// Most refusals that the audit log records in a second. Further ones are only counted.
pub const AUDIT_REFUSALS_PER_SECOND_MAX: u32 = 100;
/// Longest text of a request in the audit log and in the refusal of a right, in bytes.
pub const AUDIT_TEXT_BYTES_MAX: usize = 1024;
/// How long a consumer may still settle deliveries after its token has expired.
pub const EXPIRED_CONSUMER_GRACE: Duration = Duration::from_mins(1);
/// This time ends early if the consumer sends no message for so long.
pub const EXPIRED_CONSUMER_IDLE: Duration = Duration::from_secs(10);
/// Most unsettled deliveries of a consumer that are remembered for that. The oldest ones are forgotten.
pub const CONSUMER_TRACKED_DELIVERIES_MAX: usize = 100_000;

// ---- Causes and effects ----

/// Events on a page of effects or of a correlation, if the request sets no number.
pub const CAUSATION_PAGE_DEFAULT: usize = 100;

/// Most events in a chain of causes. A client can create a chain of any length, and the answer begins with the first
/// cause.
pub const CAUSATION_CHAIN_EVENTS_MAX: usize = 10_000;

/// Bytes of events after which a chain ends. The last event may exceed this limit.
pub const CAUSATION_CHAIN_BYTES_MAX: usize = 8 << 20;

/// Events in a graph, if the request sets no number. Larger pictures are hard to read.
pub const CAUSATION_GRAPH_NODES_DEFAULT: usize = 1_000;

/// Most events in a graph.
pub const CAUSATION_GRAPH_NODES_MAX: usize = 5_000;

/// Look-ups for a chain or a graph that run without a pause, so that other reads get a turn.
pub const CAUSATION_STEP_SEARCHES: usize = 32;

const _: () = {
    // Names and ids of an event in a graph, its edge, and its id in the lists of a graph.
    let node = STREAM_ID_BYTES_MAX + EVENT_TYPE_BYTES_MAX + 2 * REFERENCE_ID_BYTES_MAX + 512;
    assert!(CAUSATION_GRAPH_NODES_MAX * node <= CLIENT_MESSAGE_BYTES_MAX);
    assert!(CAUSATION_CHAIN_BYTES_MAX + 2 * EVENT_BYTES_MAX <= CLIENT_MESSAGE_BYTES_MAX);
};

// ---- Aggregations: folds, sums and statistics over events ----

/// Largest state of a fold, in bytes of its names and values; each field counts 100 bytes more. The state is in
/// memory while the events are read, and in one message afterwards.
pub const AGGREGATE_STATE_BYTES_MAX: usize = 8 << 20;
/// Most event types, and most names of fields, that statistics count.
pub const STATISTICS_NAMES_MAX: usize = 10_000;
/// Bytes of such names after which no further names are counted.
pub const STATISTICS_NAME_BYTES_MAX: usize = 4 << 20;
/// Concurrent aggregations on one node. They may need 8 MiB each, and read as fast as the disk allows.
pub const AGGREGATIONS_MAX: usize = 32;
/// How often an aggregation starts, if events are removed each time that it reads them.
pub const AGGREGATION_ATTEMPTS_MAX: usize = 5;
/// Memory in which an aggregation over all streams records which streams it has read, in bytes.
pub const AGGREGATED_STREAMS_BYTES: usize = 1 << 20;

const _: () = {
    // Requests and answers contain a state.
    assert!(AGGREGATE_STATE_BYTES_MAX <= CLIENT_MESSAGE_BYTES_MAX / 2);
    assert!(2 * STATISTICS_NAME_BYTES_MAX <= AGGREGATE_STATE_BYTES_MAX);
};

// ---- Delivery: to follower streams and to consumers ----

/// New records that are read under the engine's lock to find the follower streams and subscriptions to
/// notify.
pub const NOTIFY_RECORDS_MAX: usize = 256;

/// Follower streams on one node. An idle one takes some tens of KiB, most of it for its HTTP/2 stream.
pub const FOLLOWERS_MAX: usize = 20_000;

/// Most events on a page that is read on a request thread instead of a blocking thread. Also how far a reader
/// of all events may be behind for that. Such a page takes well under a millisecond.
pub const LIVE_PAGE_EVENTS_MAX: usize = 256;

/// Time between two checks for new events. Under load, each notified reader finds several events at once;
/// without load, an event is not delayed. It is too short for a user or a service to notice.
pub const NOTIFY_PAUSE: Duration = Duration::from_millis(2);

const _: () = {
    // The key may be a stream id.
    assert!(DELIVERY_KEY_BYTES_MAX >= STREAM_ID_BYTES_MAX);
    // A selector can name the longest values that an event can have.
    assert!(SELECTOR_JSON_BYTES_MAX >= 2 * STREAM_ID_BYTES_MAX);
};

const _: () = {
    assert!(FILTER_TAGS_MAX >= TAGS_MAX);
    // One event takes a reader at most about a second.
    assert!(
        EXPRESSION_STEPS_MAX + EXPRESSION_STEPS_PER_EVENT_BYTE * EVENT_BYTES_MAX as u64
            <= 10_000_000
    );
    assert!(EXPRESSION_NODES_MAX as u64 <= EXPRESSION_STEPS_MAX / 10);
};

// ---- Subscriptions: their stored state and their delivery; `reckon_api::definition` has the limits of settings ----

/// Ordering keys that are blocked by parked events. At this number the subscription stops reading until some
/// keys are released, since every checkpoint contains them. It equals the most events that can be replayed at
/// once.
pub const SUBSCRIPTION_HELD_KEYS_MAX: usize = 10_000;

/// An event is not parked before this many of its consumers were lost, even if the subscription allows fewer
/// retries: connections can break for other reasons than the event.
pub const SUBSCRIPTION_LOSSES_MIN: u32 = 3;

/// Most unprocessed events that a subscription checkpoint lists below processed ones. Processed events after
/// the last listed one are delivered again after a change of the leader.
pub const SUBSCRIPTION_PENDING_MAX: usize = 4_096;

/// Consumers of all subscriptions on one node.
pub const NODE_CONSUMERS_MAX: usize = 10_000;

/// Bytes of pending events and of events read ahead, after which a subscription reads no more.
pub const SUBSCRIPTION_BYTES_MAX: usize = 32 << 20;

/// Longest stored reason for a retry or for parking, in bytes. Longer ones are cut.
pub const PARK_REASON_BYTES_MAX: usize = 1_024;

/// Time between two log entries with the progress of a subscription. Progress since the last one is lost when
/// the leader changes: its events are delivered again.
pub const SUBSCRIPTION_REPORT_INTERVAL: Duration = Duration::from_millis(100);

/// Processed events after which the progress is written at once.
pub const SUBSCRIPTION_REPORT_EVENTS: u64 = 10_000;

/// Positions without a matching event after which the progress is written.
pub const SUBSCRIPTION_UNWRITTEN_POSITIONS_MAX: u64 = 100_000;

/// Parked events after which a subscription reads no more until they are in the log.
pub const SUBSCRIPTION_UNREPORTED_MAX: usize = 1_000;

/// Most progress reports of subscriptions in one command.
pub const SUBSCRIPTION_REPORTS_MAX: usize = 1_000;

/// Bytes of reports after which a command gets no more of them.
pub const SUBSCRIPTION_REPORTS_BYTES: usize = 1 << 20;

/// Most deliveries in one message to a consumer.
pub const DELIVERIES_MAX: usize = 256;

/// Bytes of events after which such a message gets no more deliveries.
pub const DELIVERIES_BYTES: usize = 256 << 10;

/// Most requests of a subscription's consumers that wait in its queue.
pub const CONSUMER_ORDERS_MAX: usize = 1_024;

/// Idle timeout after which a subscription without consumers is stopped.
pub const SUBSCRIPTION_IDLE: Duration = Duration::from_secs(5);

/// Default number of subscriptions on a page of a list.
pub const SUBSCRIPTIONS_PAGE_DEFAULT: u32 = 100;
/// Most subscriptions, or parked events, on a page.
pub const SUBSCRIPTIONS_PAGE_MAX: u32 = 1_000;
/// Bytes of definitions after which such a page ends. By default, clients accept messages of up to 4 MiB.
pub const SUBSCRIPTIONS_PAGE_BYTES: usize = 2 << 20;

/// Longest URL of a sink, in bytes.
pub const SINK_URL_BYTES_MAX: usize = 2_048;
/// Most headers that a definition adds to the requests to its sink.
pub const SINK_HEADERS_MAX: usize = 64;
/// Longest name or value of such a header, in bytes.
pub const SINK_HEADER_BYTES_MAX: usize = 4_096;

// ---- Snapshots of streams ----

/// Most snapshots on a page of a list; also the default.
pub const SNAPSHOTS_PAGE_MAX: usize = 100;
/// Bytes of metadata after which such a page ends. By default, clients accept messages of up to 4 MiB.
pub const SNAPSHOTS_PAGE_BYTES: usize = 2 << 20;

const _: () = {
    let texts = 2 * STREAM_ID_BYTES_MAX + CONTENT_TYPE_BYTES_MAX + SNAPSHOT_SOURCE_BYTES_MAX;
    let rest = SNAPSHOT_METADATA_BYTES_MAX + texts + 1_024;
    assert!(CLIENT_MESSAGE_BYTES_MAX >= SNAPSHOT_BYTES_MAX + rest);
};

// ---- Scavenges and retention ----

/// Streams whose cuts are chosen without a pause, so that other reads get a turn.
pub const SCAVENGE_STEP_STREAMS: usize = 32;
/// How often the cuts of a page are chosen, if subscriptions change each time before the events are removed.
pub const SCAVENGE_ATTEMPTS_MAX: usize = 10;
/// Pending, parked and replayed events of all subscriptions that a scavenge remembers one by one. With more, it keeps
/// every event from the first of the others on.
pub const SCAVENGE_NEEDED_EVENTS_MAX: usize = 50_000;
/// Pages that are read to find the first event that a subscription needs. Each covers a bounded number of records. If
/// they do not suffice, the scavenge keeps the events after them.
pub const SCAVENGE_NEEDS_PAGES_MAX: usize = 20;
/// Concurrent scavenges on one node.
pub const SCAVENGES_MAX: usize = 4;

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
/// Longest time for one page of such a pass.
pub const RETENTION_PAGE_TIMEOUT: Duration = Duration::from_secs(30);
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

// ---- Raft and the connections between members ----

/// Timeout to connect to a peer, including the DNS lookup. It is well below an election timeout, so that one
/// unreachable address does not cost a vote.
pub const PEER_CONNECT_TIMEOUT: Duration = Duration::from_millis(400);
/// Time between two keep-alive pings on an idle connection. They detect a peer that was disconnected from the
/// network.
pub const PEER_KEEP_ALIVE_INTERVAL: Duration = Duration::from_millis(500);
/// Time that a peer has to answer such a ping.
pub const PEER_KEEP_ALIVE_TIMEOUT: Duration = Duration::from_secs(1);
/// Time between two attempts to reach a peer that does not answer.
pub const PEER_RETRY_DELAY: Duration = Duration::from_millis(100);
/// Timeout of calls between members for which openraft sets none.
pub const PEER_CALL_TIMEOUT: Duration = Duration::from_secs(1);
/// Largest message between peers: one entry with the largest append, and its frame.
pub const PEER_MESSAGE_BYTES_MAX: usize = 2 * APPEND_BYTES_MAX;
/// HTTP/2 window of peer connections. It is large enough that pipelined requests do not wait for window
/// updates.
pub const PEER_WINDOW_BYTES: u32 = 4 * 1024 * 1024;
/// Bytes of entries that may be sent to one peer before it answers.
pub const REPLICATION_IN_FLIGHT_BYTES_MAX: usize = 16 * 1024 * 1024;
/// Requests that may wait to be written to the stream of one peer.
pub const REPLICATION_REQUESTS_QUEUED_MAX: usize = 64;
/// Entries in one replication request. The log reader limits its bytes.
pub const REPLICATION_ENTRIES_MAX: u64 = 512;
/// Apply commands that Raft's core may queue. While the queue is full, the core is blocked and sends no
/// heartbeats.
pub const APPLY_CHANNEL_SIZE: u64 = 65_536;
/// Longest wait for the engine's lock in tasks that also carry heartbeats. It is far below an election
/// timeout.
pub const ENGINE_LOCK_WAIT: Duration = Duration::from_millis(5);
/// How often the leader checks whether all members support the next feature level. An administrator waits at
/// most this long for it after an upgrade.
pub const LEVEL_LOOK_INTERVAL: Duration = Duration::from_millis(500);
/// Most entries that are sent to the apply thread at once. Only entries that are ready are sent, so no append
/// waits for others.
pub const APPLY_ENTRIES_MAX: usize = 64;
/// Largest group that is applied without the apply thread, if apply needs no file for it. A larger group
/// takes longer than a change of threads, which costs a store of three members a seventh of the unary appends
/// of 64 clients.
pub const APPLY_IN_PLACE_BYTES_MAX: usize = 64 * 1024;
/// Most log bytes that a learner may lack to become a voter.
pub const PROMOTION_LAG_BYTES_MAX: u64 = 1024 * 1024;
/// Most log bytes that a voter may lack to receive the leadership: the contents of one request.
pub const TRANSFER_LAG_BYTES_MAX: u64 = 512 * 1024;
/// Time that a leadership transfer waits for the new leader.
pub const TRANSFER_TIMEOUT: Duration = Duration::from_secs(3);
/// Time that Raft's core has to answer the liveness probe.
pub const RAFT_CORE_ANSWER_TIMEOUT: Duration = Duration::from_secs(5);

// ---- Sealing, compaction and repair of sealed files ----

/// Shortest time between two updates of the log's cache with the applied index.
pub const APPLIED_LOOK_INTERVAL: Duration = Duration::from_millis(5);
/// Shortest time between two checks of the leader whether to seal.
pub const SEAL_LOOK_INTERVAL: Duration = Duration::from_millis(20);
/// Time between two seals while appends are refused, if there are new events. A seal frees memory and log
/// files.
pub const REFUSED_SEAL_INTERVAL: Duration = Duration::from_secs(1);
/// The same without new events. Progress of subscriptions fills the log too, and only a seal lets the log be
/// cut.
pub const ROOM_SEAL_INTERVAL_IDLE: Duration = Duration::from_secs(10);
/// Time between two attempts to seal while the disk is full.
pub const SEAL_RETRY_DELAY: Duration = Duration::from_millis(500);

/// Attempts to install a checkpoint while the disk is full, [`SEAL_RETRY_DELAY`] apart. No file is merged meanwhile, and
/// Raft answers only until its queue of commands is full, so the wait has to end.
pub const INSTALL_ATTEMPTS_MAX: u32 = 60;
/// Time after which a postponed merge or reclaim is tried again.
pub const COMPACTION_RETRY_DELAY: Duration = Duration::from_secs(5);
/// After each file, a reclaim pauses as long as the file took, but at most this long: merges wait during the pause.
pub const RECLAIM_PAUSE_MAX: Duration = Duration::from_secs(2);
/// Time between two attempts to remove obsolete files that a reader or a transfer to another member still
/// uses.
pub const OBSOLETE_RETRY_DELAY: Duration = Duration::from_secs(1);
/// While the disk is short of free space, removed events are reclaimed early. After each early reclaim, the
/// next one waits for this many times its duration.
pub const EARLY_RECLAIM_TIME_PART: u32 = 10;
/// Time that Raft has to register a new checkpoint.
pub const SNAPSHOT_KNOWN_TIMEOUT: Duration = Duration::from_secs(10);
/// How often a member checks for reports of damaged files.
pub const REPAIR_LOOK_INTERVAL: Duration = Duration::from_millis(500);
/// Time between two attempts to repair a damaged file.
pub const REPAIR_RETRY_DELAY: Duration = Duration::from_secs(1);
/// Time that a starting member tries to repair damaged files before it starts Raft without them. The limit
/// prevents a deadlock with another member that waits for this one to repair its own files.
pub const REPAIR_BEFORE_START_MAX: Duration = Duration::from_secs(20);
/// Groups whose blocks are read ahead after a group needed blocks that were not in memory.
pub const PREFETCHED_GROUPS: u64 = 16;
/// Blocks are read ahead if a group had at most this many commands for each missing block. This estimates how
/// many commands can be looked up while a disk reads one block.
pub const PREFETCH_COMMANDS_PER_BLOCK: u64 = 32;
/// Groups that may wait to have their blocks read ahead. Apply reads the blocks of further groups itself.
pub const PREFETCH_QUEUED_MAX: usize = 64;
/// Bytes of a file in one message: small enough to be sent between two pages for a client, and large enough
/// to cost little.
pub const FETCH_CHUNK_BYTES: u64 = 256 * 1024;
/// Longest time without a message from the member that sends a file.
pub const FETCH_STALL_MAX: Duration = Duration::from_secs(10);
/// Longest time without a message from a member that installs a checkpoint. It is above `FETCH_STALL_MAX`,
/// since that member may itself wait for a chunk.
pub const INSTALL_STALL_MAX: Duration = Duration::from_secs(20);

/// Largest checkpoint that is sent to another member in one message; a larger one is fetched in chunks. The
/// rest of the message is for the envelope and an address.
pub const CHECKPOINT_MESSAGE_BYTES_MAX: usize = PEER_MESSAGE_BYTES_MAX - 4 * 1024;
/// Time for which a checkpoint can be fetched after the answer that offered it.
pub const CHECKPOINT_KEPT: Duration = Duration::from_secs(10);

const _: () = {
    assert!(FETCH_CHUNK_BYTES < PEER_MESSAGE_BYTES_MAX as u64);
};

// ---- Backups ----

/// Bytes of a file that are read, sent and fetched at once. Object stores require parts of at least 5 MiB and
/// of equal size.
pub const BACKUP_PART_BYTES: u64 = 8 * 1024 * 1024;
/// Parts of one file that are sent at once. Each part is held in memory.
pub const BACKUP_PARTS_IN_FLIGHT_MAX: usize = 2;
/// Most parts of one file; object stores accept 10000. Larger files have larger parts.
pub const BACKUP_PARTS_MAX: u64 = 9_000;
/// Retries of a request to an object store.
pub const BACKUP_CALL_RETRIES_MAX: usize = 5;
/// Timeout of such a request, including all retries.
pub const BACKUP_CALL_TIMEOUT: Duration = Duration::from_mins(1);
/// Longest URL of a backup repository, in bytes.
pub const BACKUP_URL_BYTES_MAX: usize = 2_048;
/// How often the holder of the repository lock renews it.
pub const BACKUP_LOCK_RENEWAL: Duration = Duration::from_secs(10);
/// Time without a renewal after which another node may take the lock. It is well above the timeout of a
/// request.
pub const BACKUP_LOCK_STALE: Duration = Duration::from_mins(3);
/// Time that a node waits after it took the lock in a repository without conditional writes. Another node may
/// have written the lock at the same moment; the last writer holds it.
pub const BACKUP_LOCK_SETTLE: Duration = Duration::from_secs(5);
/// Time that a member waits for the seal that it backs up.
pub const BACKUP_SEAL_TIMEOUT: Duration = Duration::from_mins(1);
/// Backup jobs that one node runs at once.
pub const BACKUP_JOBS_MAX: usize = 1;

const _: () = {
    assert!(BACKUP_PART_BYTES >= 5 * 1024 * 1024);
    assert!(BACKUP_LOCK_STALE.as_secs() > 2 * BACKUP_CALL_TIMEOUT.as_secs());
    assert!(BACKUP_LOCK_RENEWAL.as_secs() < BACKUP_CALL_TIMEOUT.as_secs());
};

// ---- Health: probes and consistency checks ----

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
/// Seals whose digests a member keeps. Replicas that are a few seals apart can still be compared.
pub const SEALS_REMEMBERED: usize = 16;
/// Concurrent requests to probe or check at once. Each sends a request to every member.
pub const HEALTH_REQUESTS_MAX: usize = 16;
/// Watches of health and consistency on one node.
pub const HEALTH_WATCHES_MAX: usize = 256;
/// Clients that watch a node for failed members, in addition to those watches. Each takes a task and a few
/// buffers. A refused client detects failures by itself.
pub const HEALTH_CLIENTS_MAX: usize = 1_024;

const _: () = assert!(SEALS_REMEMBERED >= 2);

// ---- Memory pressure ----

/// Shortest time between two checks of the memory usage, in milliseconds. A check takes well under a millisecond.
pub const MEMORY_INTERVAL_MS_MIN: u64 = 100;
/// Longest time between two checks of the memory usage, in milliseconds. Memory can fill up in less.
pub const MEMORY_INTERVAL_MS_MAX: u64 = 60_000;
/// The memory usage is also checked when the entries and pages since the last check would fill one part in this many of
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

// ---- Remediation ----

/// Time that a sole voter waits for the other nodes of its store that discovery finds, before it may lead.
/// Only nodes that do not respond take this long: a refused connection fails at once, and a store of one
/// member has no other nodes.
pub const NEWER_STATE_TIMEOUT: Duration = Duration::from_secs(10);

/// Longest nonce of a decision about fenced members, in bytes. It is part of a folder name.
pub const NONCE_BYTES_MAX: usize = 64;

// ---- Discovery by multicast: messages between nodes that have no connection yet ----

/// Time between two announcements of a node: a delay that an administrator who starts nodes can accept.
pub const MULTICAST_INTERVAL: Duration = Duration::from_secs(1);
/// Time for which a node is kept after its last message. Several announcements in a row may be lost.
pub const MULTICAST_PEER_LIFETIME: Duration = Duration::from_secs(15);
/// Largest difference between the time in a message and this node's clock, in both directions. Clocks in one
/// network differ by less, and a recorded message cannot be replayed after this time.
pub const MULTICAST_AGE_MAX: Duration = Duration::from_secs(30);
/// Shortest time between two queries of a node, and between two answers. An answer reaches all nodes,
/// whichever node sent the query.
pub const MULTICAST_ANSWER_INTERVAL: Duration = Duration::from_millis(250);
/// Time that a node waits for answers to its query: many times the latency of a network.
pub const MULTICAST_ANSWER_WAIT: Duration = Duration::from_millis(300);
/// Most nodes that are kept: many more than a store has members, and few enough for formation to contact them
/// all.
pub const MULTICAST_PEERS_MAX: usize = 64;
/// Most nonces that are kept: as many messages as that number of nodes can send while a message is valid.
pub const MULTICAST_NONCES_MAX: usize = 65_536;
/// Largest message, in bytes. Every network carries it in one packet.
pub const MULTICAST_DATAGRAM_BYTES_MAX: usize = 640;
/// Longest name of a store in a message, in bytes: the longest that can be configured, in ASCII.
pub const MULTICAST_STORE_BYTES_MAX: usize = 253;
/// Longest `host:port` in a message, in bytes. A DNS name has at most 253 bytes, an address in brackets
/// fewer.
pub const MULTICAST_ADDRESS_BYTES_MAX: usize = 253 + 6;
/// Shortest shared secret, in bytes. A shorter one could be guessed from a recorded message.
pub const MULTICAST_SECRET_BYTES_MIN: usize = 16;
/// Longest shared secret, in bytes. A longer file is probably the wrong file.
pub const MULTICAST_SECRET_BYTES_MAX: usize = 4_096;

const _: () = {
    assert!(MULTICAST_PEER_LIFETIME.as_millis() >= 5 * MULTICAST_INTERVAL.as_millis());
    // Announcements, queries and answers.
    let counts_ms = 2 * MULTICAST_AGE_MAX.as_millis();
    let said = counts_ms / MULTICAST_INTERVAL.as_millis()
        + 2 * counts_ms / MULTICAST_ANSWER_INTERVAL.as_millis();
    assert!(MULTICAST_NONCES_MAX as u128 >= MULTICAST_PEERS_MAX as u128 * said);
    assert!(MULTICAST_ANSWER_WAIT.as_millis() > MULTICAST_ANSWER_INTERVAL.as_millis());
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
/// Bytes of concurrent appends of one `AppendBatch` stream after which no more are read: two of the largest
/// appends.
pub const APPEND_BATCH_IN_FLIGHT_BYTES_MAX: usize = 2 * APPEND_BYTES_MAX;
/// Concurrent requests on one client connection.
pub const CONNECTION_STREAMS_MAX: u32 = 1024;
/// Time that a client has to receive a page of a read. After it, the read is cancelled and its slot is
/// released.
pub const READ_STALL_MAX: Duration = Duration::from_secs(30);
/// Slowest supported link to a peer, in bytes per second. The timeout of a replication request grows with its
/// size accordingly.
pub const PEER_LINK_BYTES_PER_SECOND_MIN: u64 = 1_000_000;
/// Time for which a command is held during an election or a leadership transfer before it is refused.
pub const PROPOSAL_HOLD: Duration = Duration::from_secs(1);
/// Time that a request waits until there is a leader.
pub const LEADER_WAIT: Duration = Duration::from_secs(1);
/// Linearizable reads that may wait for one confirmation of leadership.
pub const READ_INDEXES_QUEUED_MAX: usize = 16_384;
/// Time between two keep-alive pings on an idle client connection.
pub const CLIENT_KEEP_ALIVE_INTERVAL: Duration = Duration::from_secs(10);

// ---- The process ----

/// Threads for Raft, its peers and the proposer.
pub const CONSENSUS_THREADS: usize = 2;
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

const _: () = assert!(APPEND_CHUNK_MAX <= APPEND_BATCH_IN_FLIGHT_MAX);
const _: () = assert!(APPEND_CHUNK_BYTES_MAX <= COMMAND_BYTES_MAX);
const _: () = assert!(REPLICATION_IN_FLIGHT_BYTES_MAX >= PEER_MESSAGE_BYTES_MAX);
const _: () = assert!(PROMOTION_LAG_BYTES_MAX >= TRANSFER_LAG_BYTES_MAX);
const _: () =
    assert!(PROPOSALS_BYTES_MAX >= COMMAND_BYTES_MAX && PROPOSALS_BYTES_MAX <= u32::MAX as usize);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn documented_limits_match_the_code() {
        let page = include_str!("../docs/limits.md");
        let mebibytes = |bytes: usize| format!("{} MiB", bytes >> 20);
        let bytes = |bytes: usize| format!("{bytes} bytes");
        let thousands = |number: usize| format!("{},{:03}", number / 1_000, number % 1_000);
        assert_eq!(STREAM_ID_BYTES_MAX, EVENT_TYPE_BYTES_MAX);
        assert_eq!(STREAM_ID_BYTES_MAX, REFERENCE_ID_BYTES_MAX);
        for (name, maximum) in [
            ("event: data, metadata and all other fields", mebibytes(EVENT_BYTES_MAX)),
            ("append", mebibytes(APPEND_BYTES_MAX)),
            ("events in an append", thousands(APPEND_EVENTS_MAX)),
            ("streams in an append", APPEND_STREAMS_MAX.to_string()),
            (
                "stream id, event type, causation, correlation or actor id",
                bytes(STREAM_ID_BYTES_MAX),
            ),
            ("tags of an event", TAGS_MAX.to_string()),
            ("tag", bytes(TAG_BYTES_MAX)),
            ("data of a snapshot", mebibytes(SNAPSHOT_BYTES_MAX)),
            ("metadata of a snapshot", format!("{} KiB", SNAPSHOT_METADATA_BYTES_MAX >> 10)),
            ("follower streams on a node", thousands(FOLLOWERS_MAX)),
            ("watches on a node", thousands(WATCHES_MAX)),
        ] {
            let row = format!("\n| {name} | {maximum} |\n");
            assert!(page.contains(&row), "limits.md does not contain {row}");
        }
    }
}
