//! Limits of consensus, sealing and remediation.

use std::time::Duration;

use reckon_api::connect::KeepAlive;

use super::APPEND_BYTES_MAX;

// ---- Raft and the connections between members ----

/// Timeout to connect to a peer, including the DNS lookup.
pub const PEER_CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
/// Detects a peer that hangs or was disconnected from the network.
pub const PEER_KEEP_ALIVE: KeepAlive =
    KeepAlive { interval: Duration::from_millis(500), timeout: Duration::from_secs(1) };
/// Time between two attempts to reach a peer that does not answer.
pub const PEER_RETRY_DELAY: Duration = Duration::from_millis(100);
/// Timeout of calls between members for which openraft sets none.
pub const PEER_CALL_TIMEOUT: Duration = Duration::from_secs(1);
/// Round trips of the first call on a connection: TCP, TLS and the call itself.
pub const FIRST_CALL_ROUND_TRIPS: u32 = 3;
/// Time for which a call continues after its caller has stopped waiting, so that its connection can open.
pub const LATE_ANSWER_WAIT: Duration = Duration::from_secs(2);
/// Timeout of the calls of a joining node, which wait for a commit. Keep-alives detect a dead member much earlier.
pub const JOINING_CALL_TIMEOUT: Duration = Duration::from_secs(7);
/// Time that a follower waits for a read index. With five voters it takes up to three round trips, because the
/// leader first ends its running round. A new connection needs two more.
pub const READ_INDEX_TIMEOUT: Duration = Duration::from_secs(3);
/// Timeout of the probes before a change of the voters or a hand-over. A learner makes them within one such call.
pub const VOTER_PROBE_TIMEOUT: Duration = Duration::from_millis(700);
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
/// Longest time that a busy leader waits for entries that carry its last commit. Timers add up to a millisecond.
pub const COMMIT_DELAY_MAX: Duration = Duration::from_millis(2);
/// Time after which a leader asks all voters to confirm a read, if those of the last round have not answered.
pub const CONFIRM_OTHERS_DELAY: Duration = Duration::from_millis(5);
/// An idle call of `Peer.Confirm` ends after this time, because a peer that stops waits for it.
pub const CONFIRM_IDLE_MAX: Duration = Duration::from_millis(200);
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

/// Largest append that a sole voter writes to its log without the log's thread.
pub const WRITE_IN_PLACE_BYTES_MAX: usize = 64 * 1024;
/// It does so only if the last sync took at most this long. Beside a longer one, a change of threads costs little.
pub const IN_PLACE_SYNC_MAX: Duration = Duration::from_millis(1);
/// Most log bytes that a learner may lack to become a voter.
pub const PROMOTION_LAG_BYTES_MAX: u64 = 1024 * 1024;
/// Most log bytes that a voter may lack to receive the leadership: the contents of one request.
pub const TRANSFER_LAG_BYTES_MAX: u64 = 512 * 1024;
/// Longest pause of proposals while the next leader stores the last entries. They may wait for two slow syncs.
pub const TRANSFER_CATCH_UP_WAIT: Duration = Duration::from_millis(4_500);
/// Time that a leadership transfer waits for the new leader.
pub const TRANSFER_TIMEOUT: Duration = Duration::from_secs(3);
/// The same for a caller that needs the result. The leader learns it after four syncs, which may be slow.
pub const REQUESTED_TRANSFER_TIMEOUT: Duration = Duration::from_secs(9);
/// Time that Raft's core has to answer the liveness probe.
pub const RAFT_CORE_ANSWER_TIMEOUT: Duration = Duration::from_secs(5);

// ---- Members that cannot vouch for their log ----

/// Shortest time between two writes of the commit mark to the receipt of the log.
pub const RECEIPT_WRITE_INTERVAL: Duration = Duration::from_millis(25);
/// Shortest time between two syncs of the receipt.
pub const RECEIPT_SYNC_INTERVAL: Duration = Duration::from_secs(1);
/// A write that takes longer has not only filled the page cache. Then no append waits for a write of the receipt.
pub const CACHED_WRITE_MAX: Duration = Duration::from_millis(200);
/// Time between two polls of the other members by a member that abstains.
pub const ABSTENTION_POLL_INTERVAL: Duration = Duration::from_millis(250);
/// Time that such a poll waits for discovery, and for each member.
pub const ABSTENTION_POLL_TIMEOUT: Duration = Duration::from_secs(2);
/// Time that a node without a usable catalogue waits for the other voters to serve. It covers an election.
pub const LOST_CATALOGUE_WAIT: Duration = Duration::from_secs(4);

// ---- Members that cannot advance ----

/// The times below count periods. A period is `raft.election_timeout_ms_max`, but at least this long.
pub const STALL_PERIOD_MIN: Duration = Duration::from_secs(1);
/// Periods after which a leader is stalled that no quorum answers. The other voters elect a leader at about this time.
pub const QUORUM_SILENCE_PERIODS: u32 = 2;
/// Periods without contact or without new entries after which any member is stalled. An election takes less.
pub const CONTACT_SILENCE_PERIODS: u32 = 5;
/// Periods without contact after which a member assumes that silent voters serve. The operator usually reports the
/// truth earlier.
pub const ASSUMED_MAJORITY_PERIODS: u32 = 7;
/// Periods after which an operation on the disk hangs. Network disks pause for some seconds without a failure.
pub const DISK_HANG_PERIODS: u32 = 10;
/// Periods for which a leader waits for the answer to a heartbeat. It sends no other one to that member meanwhile.
pub const HEARTBEAT_ANSWER_PERIODS: u32 = 2;
/// Most periods for which a voter waits after its vote, before it begins another election.
pub const ELECTION_PAUSE_PERIODS_MAX: u32 = 8;
/// Periods after which a leader with a full disk hands over. A seal may free space before.
pub const FULL_LEADER_PERIODS: u32 = 2;
/// The lowest rate of a disk that does not hang. A sync of sealed files also has the time for their bytes at this rate.
pub const DISK_BYTES_PER_SECOND_MIN: u64 = 2 << 20;
/// Periods for which a leader in turn sends and is muted, while voters answer it but acknowledge nothing.
pub const MUTE_PHASE_PERIODS: u32 = 4;
/// Time for which a report of the operator about the majority is valid. It covers a change of the operator's pod.
pub const MAJORITY_REPORT_VALIDITY: Duration = Duration::from_secs(30);
/// A request waits this long before it also waits for a stall, so that fast requests do not pay for that.
pub const STALL_WATCH_DELAY: Duration = Duration::from_millis(250);
/// How often a stalled member asks its clients to connect again, while other members serve.
pub const CONNECTION_RENEWAL_INTERVAL: Duration = Duration::from_secs(1);
/// Time that a status waits for the sizes of files. It is below the timeout of the operator.
pub const STATUS_SIZES_TIMEOUT: Duration = Duration::from_millis(700);

const _: () = assert!(
    QUORUM_SILENCE_PERIODS < CONTACT_SILENCE_PERIODS
        && CONTACT_SILENCE_PERIODS <= ASSUMED_MAJORITY_PERIODS
);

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
/// A seal that begins this long after the previous one has a low priority: memory fills slowly then.
pub const CALM_SEAL_INTERVAL: Duration = Duration::from_secs(3);
/// Beside appends, such a seal and each merge run for one slice, and then pause. So they take about four times as long.
pub const PACED_SLICE: Duration = Duration::from_micros(500);
pub const PACED_PAUSE: Duration = Duration::from_micros(1_500);
/// They run without pauses after this time without an append.
pub const PACED_IDLE_AFTER: Duration = Duration::from_millis(100);
/// Voters begin in this many turns. A turn lasts as long as paced work of that size, up to a limit.
pub const PACED_TURNS: usize = 3;
pub const PACED_BYTES_PER_SECOND: u64 = 48 << 20;
pub const PACED_TURN_MAX: Duration = Duration::from_secs(2);
/// A seal runs without pauses after this time, because a backup or a checkpoint may wait for it.
pub const PACED_SEAL_MAX: Duration = Duration::from_secs(8);
/// A merge runs without pauses once it lags by this many seals. Each further run slows down appends and reads.
pub const PACED_MERGE_LAG_SEALS: u64 = 2;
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
/// How often a member surveys new removals.
pub const SURVEY_INTERVAL: Duration = Duration::from_millis(100);
/// Time between two steps of a digest check in the background. So it reads at most 20 MiB per second.
pub const DIGEST_CHECK_PAUSE: Duration = Duration::from_millis(100);
/// How often a member checks for reports of damaged files.
pub const REPAIR_LOOK_INTERVAL: Duration = Duration::from_millis(500);
/// Time between two attempts to repair a damaged file.
pub const REPAIR_RETRY_DELAY: Duration = Duration::from_secs(1);
/// A rebuild that has failed may have copied its whole file. So that time doubles with each failure, up to this one.
pub const REBUILD_RETRY_DELAY_MAX: Duration = Duration::from_mins(10);
/// Attempts to repair the same damage that interrupt a merge. Later ones wait for it: otherwise a repair that cannot
/// succeed would prevent all long merges.
pub const REPAIR_INTERRUPTIONS_MAX: u32 = 10;
/// Time that a starting member tries to repair damaged files before it starts Raft without them. The other members
/// may need its vote or its checkpoint, and may lack the blocks too.
pub const REPAIR_BEFORE_START_MAX: Duration = Duration::from_secs(20);
/// Time from the start of a node to the first read of its scrubber.
pub const SCRUB_START_DELAY: Duration = Duration::from_secs(1);
/// The lowest rate of the scrubber, so that a small store is read soon. It takes less than 1 % of a processor.
pub const SCRUB_BYTES_PER_SECOND_MIN: u64 = 2 << 20;
/// A smaller read of the scrubber counts as so many bytes, because it costs the disk about as much.
pub const SCRUB_COUNTED_BYTES_MIN: usize = 16 << 10;
/// Time between two saves of the scrubber's cursor.
pub const SCRUB_SAVE_INTERVAL: Duration = Duration::from_secs(5);
/// How often an idle scrubber records the damage that other tasks have found. A failed read is repeated after this time.
pub const SCRUB_LOOK_INTERVAL: Duration = Duration::from_secs(1);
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
/// Sealed files that a member fetches at the same time.
pub const FETCH_FILES_AT_ONCE: usize = 4;
/// The flow-control window of the connection for one file, in bytes. It is full whenever the rate is limited.
pub const FETCH_WINDOW_BYTES: u32 = 2 * 1024 * 1024;
/// How often the leader checks whether a transfer keeps space that its disk needs. Each transfer lasts at least this
/// long, so that it makes progress.
pub const TRANSFER_SPACE_LOOK_INTERVAL: Duration = Duration::from_secs(10);
/// Longest time without a message from the member that sends a file.
pub const FETCH_STALL_MAX: Duration = Duration::from_secs(10);
/// Longest time without a message from a member that installs a checkpoint. It is above `FETCH_STALL_MAX`,
/// since that member may itself wait for a chunk.
pub const INSTALL_STALL_MAX: Duration = Duration::from_secs(20);
/// A member that checks a fetched file repeats its progress at this interval.
pub const INSTALL_HEARTBEAT_INTERVAL: Duration = Duration::from_secs(5);

/// Largest checkpoint that is sent to another member in one message; a larger one is fetched in chunks. The
/// rest of the message is for the envelope and an address.
pub const CHECKPOINT_MESSAGE_BYTES_MAX: usize = PEER_MESSAGE_BYTES_MAX - 4 * 1024;
/// Time for which a checkpoint can be fetched after the answer that offered it.
pub const CHECKPOINT_KEPT: Duration = Duration::from_secs(10);

const _: () = {
    assert!(FETCH_CHUNK_BYTES < PEER_MESSAGE_BYTES_MAX as u64);
    assert!(super::REBUILD_REQUEST_BYTES_MAX < PEER_MESSAGE_BYTES_MAX as u64);
};

// ---- Read replicas ----

/// The most read replicas of a store. The leader sends its whole log to each.
pub const READ_REPLICAS_MAX: usize = 8;
/// How often a read replica measures its lag.
pub const REPLICA_LOOK_INTERVAL: Duration = Duration::from_millis(500);
/// A read replica that has not reached the state of the leader within this time checks whether it is still a member.
pub const REPLICA_CATCH_UP_WAIT: Duration = Duration::from_secs(2);
/// The leader removes a read replica that has not answered for this time, because it holds back the feature level.
pub const REPLICA_SILENCE_MAX: Duration = Duration::from_mins(10);

// ---- Remediation ----

/// Time that a sole voter waits for the other nodes of its store that discovery finds, before it may lead.
/// Only nodes that do not respond take this long: a refused connection fails at once, and a store of one
/// member has no other nodes.
pub const NEWER_STATE_TIMEOUT: Duration = Duration::from_secs(10);

/// Longest nonce of a decision about fenced members, in bytes. It is part of a folder name.
pub const NONCE_BYTES_MAX: usize = 64;
