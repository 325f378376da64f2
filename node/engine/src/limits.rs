//! The limits of events, commands, reads and files, with their reasons. Names state the units.
//!
//! Conditions between limits are checked at compile time, at the end of each section. Limits that apply
//! depends on are in `engine/level.rs`: they may change only with the feature level.

use std::time::Duration;

// ---- Events and appends: limits of requests, which the API documents ----

/// Largest event, in bytes of its record: data, metadata and all other fields. A larger event would delay the
/// replication of others for too long.
pub const EVENT_BYTES_MAX: usize = 1 << 20;

/// Largest append, in bytes over the records of all its streams. A larger one would stall the log's group
/// commit.
pub const APPEND_BYTES_MAX: usize = 8 << 20;

/// Most events in one append.
pub const APPEND_EVENTS_MAX: usize = 10_000;

/// Most streams in one append.
pub const APPEND_STREAMS_MAX: usize = 100;

/// Longest stream id, in bytes of UTF-8. The shortest is one byte.
pub const STREAM_ID_BYTES_MAX: usize = 512;

/// Longest event type, in bytes of UTF-8. The shortest is one byte.
pub const EVENT_TYPE_BYTES_MAX: usize = 512;

/// Most distinct tags of one event. Each tag is an index entry.
pub const TAGS_MAX: usize = 64;

/// Longest tag, in bytes of UTF-8. The shortest is one byte.
pub const TAG_BYTES_MAX: usize = 256;

/// Longest causation, correlation or actor id, in bytes of UTF-8. These ids are index keys, like stream ids.
pub const REFERENCE_ID_BYTES_MAX: usize = 512;

/// Longest content type, in bytes: 127 + 1 + 127 by RFC 6838, and the rest for parameters.
pub const CONTENT_TYPE_BYTES_MAX: usize = 320;

/// Most items of a query. Each item needs its own iteration over the indexes.
pub const QUERY_ITEMS_MAX: usize = 100;

/// Most types of a query item.
pub const QUERY_ITEM_TYPES_MAX: usize = 64;

/// Most tags of a query item: the most tags that an event can have.
pub const QUERY_ITEM_TAGS_MAX: usize = TAGS_MAX;

/// Most types and tags over all items of a query. Apply looks up each of them in every run.
pub const QUERY_TERMS_MAX: usize = 1_024;

/// Largest encoded append condition: each type and tag with its length prefix, and the headers of the items.
pub const CONDITION_BYTES_MAX: usize =
    QUERY_TERMS_MAX * (EVENT_TYPE_BYTES_MAX + 2) + QUERY_ITEMS_MAX * 4 + 16;

const _: () = {
    assert!(EVENT_BYTES_MAX <= APPEND_BYTES_MAX);
    assert!(APPEND_STREAMS_MAX <= APPEND_EVENTS_MAX);
    // An event at all other limits still has most of its size for data.
    assert!(
        TAGS_MAX * TAG_BYTES_MAX
            + EVENT_TYPE_BYTES_MAX
            + 3 * REFERENCE_ID_BYTES_MAX
            + 2 * CONTENT_TYPE_BYTES_MAX
            < EVENT_BYTES_MAX / 32
    );
    // Offsets inside a record are u32.
    assert!(COMMAND_BYTES_MAX < u32::MAX as usize);
};

// ---- Snapshots of streams ----

/// Largest data of a snapshot, in bytes. It is one log entry, like the largest append.
pub const SNAPSHOT_BYTES_MAX: usize = 8 << 20;

/// Data above this size, in bytes, are accepted with a warning: they delay the replication of events.
pub const SNAPSHOT_LARGE_BYTES: usize = 1 << 20;

/// Largest metadata of a snapshot, in bytes. Lists of snapshots contain them.
pub const SNAPSHOT_METADATA_BYTES_MAX: usize = 64 << 10;

/// Longest source of a snapshot, in bytes of UTF-8.
pub const SNAPSHOT_SOURCE_BYTES_MAX: usize = 512;

/// Bytes of a snapshot whose reading takes about as long as the examination of one record. Reads of all events
/// skip snapshots, but may have to read the block with their data.
pub const SNAPSHOT_BYTES_PER_WORK: usize = 1 << 10;

/// Bytes of a snapshot that count as much as one event when the removed part of a file is computed.
pub const SNAPSHOT_BYTES_PER_EVENT: u64 = 1 << 10;

const _: () = {
    // A command has the texts twice, and JSON may double their length.
    let texts = STREAM_ID_BYTES_MAX + CONTENT_TYPE_BYTES_MAX + SNAPSHOT_SOURCE_BYTES_MAX;
    let rest = SNAPSHOT_METADATA_BYTES_MAX + 3 * texts + 1_024;
    assert!(SNAPSHOT_BYTES_MAX + rest <= COMMAND_BYTES_MAX);
};

// ---- Scavenges ----

/// Most streams from which one command removes events. Apply looks up each of them.
pub const SCAVENGE_STREAMS_MAX: usize = 1_000;

/// Bytes of stream names after which a scavenge is split into several commands. Its notice is an event with these
/// names, and JSON may double their length.
pub const SCAVENGE_NAMES_BYTES_MAX: usize = 256 << 10;

const _: () = {
    let numbers = SCAVENGE_STREAMS_MAX * 256;
    assert!(2 * (SCAVENGE_NAMES_BYTES_MAX + STREAM_ID_BYTES_MAX) + numbers <= EVENT_BYTES_MAX);
};

// ---- Encryption ----

/// Bytes by which encrypted data are longer than plain data: the nonce and the tag.
pub const CIPHERTEXT_EXTRA_BYTES: usize = 12 + 16;

/// Most bytes by which encryption enlarges an event in its record: also flags, the key id, and a longer length prefix.
/// The limits of events and appends apply before encryption.
pub const ENCRYPTED_EVENT_EXTRA_BYTES: usize = CIPHERTEXT_EXTRA_BYTES + 2 + 8 + 1;

/// Most unwrapped data keys that a node caches. Each takes about 1 KiB.
pub const UNWRAPPED_KEYS_MAX: usize = 10_000;

// ---- Commands: contents of log entries ----

/// Largest encoded command: the largest append after encryption, its stamp, the header of each record, and the append
/// condition.
pub const COMMAND_BYTES_MAX: usize = APPEND_BYTES_MAX
    + APPEND_EVENTS_MAX * ENCRYPTED_EVENT_EXTRA_BYTES
    + 32 * (APPEND_STREAMS_MAX + 2)
    + CONDITION_BYTES_MAX;

/// Bytes of the header of a group of commands.
pub const GROUP_HEADER_BYTES: usize = 1 + 4 + 8 + 4;
/// Bytes of the header of each command in a group.
pub const GROUP_COMMAND_HEADER_BYTES: usize = 4;

// ---- Storage: sealed files ----

/// Largest block of a sealed file before compression, in bytes. It bounds the memory that a damaged length
/// can allocate. A record fits one block, and the events that one append adds to one stream are one record.
pub const BLOCK_BYTES_MAX: usize = 2 * APPEND_BYTES_MAX;
/// The seals for which a member remembers the times of the changes.
pub const DATED_SEALS_MAX: usize = 4_096;
/// The number of runs, and of record files, that a start compares with their names. It also compares all large runs.
pub const START_CHECK_FILES_MAX: usize = 128;
/// Each start compares a run of release 0.2.4 or older with its digest, if it has at most so many bytes. A larger one is
/// compared once, and its checksums are saved.
pub const UNSTAMPED_RUN_CHECK_BYTES_MAX: u64 = 16 << 20;
/// They may take the free space of the disk divided by this number. The log needs the rest.
pub const SAVED_CHECKSUMS_FREE_SPACE_PART: u64 = 16;
/// Such a record file is compared on first use, if it has at most so many bytes. One read may use many of them.
pub const UNSTAMPED_RECORDS_CHECK_BYTES_MAX: u64 = 1 << 20;
/// A larger one is compared in the background, in steps of so many bytes.
pub const DIGEST_CHECK_STEP_BYTES: usize = 2 << 20;
/// So is any file, if one of its blocks cannot be read so many times in a row. A run then counts as damaged.
pub const DIGEST_CHECK_QUICK_ATTEMPTS: u32 = 3;
/// If a block cannot be read in so many steps, its file counts as damaged. They take at least half a minute.
pub const DIGEST_CHECK_READ_ATTEMPTS: u32 = 300;
/// A store keeps the checksums of all compared runs in memory, and those of record files while it has at most so many.
/// These take 32 MiB, and cover 8 GiB in blocks of 2 KiB.
pub const KEPT_CHECKSUMS_MAX: usize = 4 << 20;
/// The unit in which a disk fails, and the alignment of direct reads, in bytes.
pub const DISK_PAGE_BYTES: usize = 4 << 10;
/// Bytes of one read of the scrubber. Their hash takes at most a millisecond.
pub const SCRUB_STEP_BYTES: usize = 64 * DISK_PAGE_BYTES;
/// If a read of the scrubber fails so many times in a row, its file counts as damaged.
pub const SCRUB_READ_ATTEMPTS: u32 = 5;
/// Bytes of a damaged file that one step of its rebuild checks.
pub const REBUILD_STEP_BYTES: u64 = 4 << 20;
/// Most bytes that a rebuild requests from another member in one call.
pub const REBUILD_REQUEST_BYTES_MAX: u64 = 1 << 20;

/// Adjacent small record files are merged up to this size, in bytes. It keeps the number of files low in a large
/// store, and each file small enough to be rewritten or fetched quickly.
pub const RECORDS_FILE_BYTES: u64 = 64 << 20;

/// A record file of this size is not merged: that would copy all its events to save few files.
pub const RECORDS_JOINED_BYTES_END: u64 = RECORDS_FILE_BYTES / 4;

/// Most positions of a run whose removed events are in memory at once, with two bits each: 32 MiB. To remove the
/// keys of more events, the run is read several times.
pub const RECLAIMED_POSITIONS_MAX: u64 = 1 << 27;

const _: () = {
    // Lengths and offsets inside a block are u32.
    assert!(BLOCK_BYTES_MAX < u32::MAX as usize / 2);
    assert!(COMMAND_BYTES_MAX < BLOCK_BYTES_MAX);
};

// ---- Reads: limits of one access to the engine ----

/// Most events on one page of a read. The page is read under the engine's lock.
pub const READ_PAGE_EVENTS_MAX: usize = 1_000;

/// Bytes of events after which a page ends. The last event may exceed this limit, so every page has at least
/// one event.
pub const READ_PAGE_BYTES_MAX: usize = 1 << 20;

/// The [work](crate::engine::PageWork) after which a page of any scan ends, in steps of expressions. They take about
/// 50 ms. The last event of the page may exceed this limit.
pub const PAGE_STEPS_MAX: u64 = 500_000;

/// The examination of a small record or an index entry counts as this many steps.
pub const RECORD_STEPS: u64 = 50;

/// The decryption of an event counts as this many steps, besides its bytes.
pub const DECRYPTION_STEPS: u64 = 10;

/// Bytes of JSON that are parsed in the time of one step.
pub const PARSED_BYTES_PER_STEP: usize = 8;

/// The small records and index entries that use up the work of a page.
pub const READ_PAGE_WORK_MAX: usize = (PAGE_STEPS_MAX / RECORD_STEPS) as usize;

/// Most records that a read takes from a layer at once. Apply waits while a read holds the engine's lock on
/// the active overlay; this many records take well under a millisecond.
pub const READ_BATCH_RECORDS_MAX: usize = 256;

/// Bytes of records after which such a batch ends.
pub const READ_BATCH_BYTES_MAX: usize = 2 * READ_PAGE_BYTES_MAX;

/// Bytes of records after which a batch of a read of all streams ends. They stay in the processor's cache until the
/// filter has examined them.
pub const WALK_BATCH_BYTES_MAX: usize = 128 << 10;

/// A filtered read copies an event if the rest of its record is larger than this.
pub const SHARED_RECORD_BYTES_MAX: usize = 8 << 10;

/// This many events of a record count as one record towards the work of a filtered read.
pub const READ_EVENTS_PER_WORK: usize = 8;

/// Most records and index entries that are examined for such a batch.
pub const READ_BATCH_WORK_MAX: usize = 1_000;

/// Most stored bytes that a read decodes on a thread that serves requests. They take about a millisecond.
pub const READ_IN_PLACE_BYTES_MAX: usize = 256 << 10;

/// How long such a read waits for apply before it is passed to another thread. Most groups are applied in less time.
pub const READ_IN_PLACE_LOCK_WAIT: Duration = Duration::from_micros(300);

/// Memory of the cached records of one stream, in bytes. Each addition copies them. Further records use the cache of
/// blocks.
pub const CACHED_STREAM_BYTES_MAX: usize = 64 << 10;

/// A paced seal or merge syncs its file after this many bytes, so that a sync of the log never waits behind more.
pub const PACED_SYNC_BYTES: u64 = 2 << 20;

/// How long a thread waits for the engine before it passes on its other duties. Most reads hold the lock for less time.
pub const HAND_OVER_LOCK_WAIT: Duration = Duration::from_millis(5);

/// Bytes of a block of a run before compression. A look-up reads, decompresses and caches one block.
pub const RUN_BLOCK_BYTES: usize = 4 << 10;

/// Most stored bytes of an index that are read to list the records of streams with a common prefix. Each batch lists
/// them again, which takes about as long as reading its records.
pub const PREFIX_LIST_BYTES_MAX: u64 = 1 << 20;

/// Streams with at least one part in this many of a layer are found faster by reading all records than by an index.
pub const DENSE_STREAMS_PART: u64 = 16;

/// Most tasks that may read files at once. Each one occupies a thread; waiting tasks occupy none. Fewer tasks
/// already keep a disk busy.
pub const OFFLOADED_WORK_MAX: usize = 32;

/// Pages that are prepared ahead of a slow reader.
pub const READ_PAGES_AHEAD_MAX: usize = 2;

/// Time between two index reads of a watch. Each read covers all commands applied since the last one.
pub const WATCH_PAUSE: Duration = Duration::from_millis(20);

/// Most events that apply checks against an append condition itself, after the position up to which it was
/// checked before. This takes well under a millisecond.
pub const CONDITION_TAIL_MAX: u64 = 4_096;

/// Most index entries and records that one step of checking a condition may examine. The step releases its
/// thread after some tens of milliseconds.
pub const CONDITION_STEP_WORK_MAX: usize = 20_000;

/// Conditions for which a leader stores the position up to which they were checked.
pub const CONDITIONS_KEPT_MAX: usize = 32;

/// Most streams on a page of a list; also the default.
pub const LIST_PAGE_STREAMS_MAX: usize = 1_000;

/// Most pages in which a call that reads no events searches for a removed one, or for the last remaining one.
pub const HIDDEN_SEARCH_PAGES_MAX: usize = 16;

/// This many bytes of a record count as one record towards the work of a page, or of the survey.
pub const SEARCH_BYTES_PER_WORK: usize = 2 << 10;

/// Most removed streams and records that one step of the survey reads.
pub const SURVEY_STEP_WORK_MAX: usize = 2_000;

/// Most streams, types or tags that the survey tells apart, for each kind of removal.
pub const OUTLINE_KEYS_MAX: usize = 1_024;

/// Most ranges of positions that the survey keeps for each of them.
pub const OUTLINE_RANGES_MAX: usize = 64;

/// The number of traces at which a reclaim writes them to a file. They take about 10 MiB.
pub const TRACES_IN_MEMORY_MAX: usize = 64 << 10;

/// Most traces of a run that a read passes before it reports a doubt, unless it selects only by types, tags or ids. They
/// take about 50 ms.
pub const TRACE_SEARCH_WORK_MAX: usize = 2_000_000;

/// A further look-up in the run counts as this many traces.
pub const TRACE_LOOK_UP_WORK: usize = 20;

/// The look-up of a stream's head counts as this many traces.
pub const TRACE_HEAD_WORK: usize = 500;

/// Most names that are examined for a page of a list.
pub const LIST_PAGE_NAMES_MAX: usize = 2_000;

/// Most notices that are examined for a page of notices.
pub const NOTICES_PAGE_MAX: usize = 1_000;

const _: () = assert!(LIST_PAGE_NAMES_MAX > LIST_PAGE_STREAMS_MAX);

// ---- Filters: conditions that a read checks on every event ----

/// Most terms of one filter. Each term is checked on every event that the indexes do not exclude.
pub const FILTER_TERMS_MAX: usize = 16;

/// A filter that names more fields of the data decodes all of them, which is then faster than a search for each name.
pub const FILTER_DATA_FIELDS_MAX: usize = 16;

/// Most event types of one term or of one query item. Each type is an index list to iterate over.
pub const FILTER_TYPES_MAX: usize = 100;

/// Most tags of one term or of one query item. It may exceed `TAGS_MAX`, the most tags of an event, since a
/// term can name alternatives.
pub const FILTER_TAGS_MAX: usize = 100;

/// Longest stream pattern, in bytes: the longest stream id with every byte escaped.
pub const STREAM_PATTERN_BYTES_MAX: usize = 2 * STREAM_ID_BYTES_MAX;

/// Longest regular expression, in bytes.
pub const REGEX_BYTES_MAX: usize = 1024;

/// Deepest nesting of groups in a regular expression. The compiler recurses over them.
pub const REGEX_NESTING_MAX: u32 = 32;

/// Largest compiled regular expression, in bytes. Repetitions multiply its size, as in `(a{100}){100}`, and
/// the worst-case time of a search is this size times the length of the text.
pub const REGEX_PROGRAM_BYTES_MAX: usize = 128 << 10;

/// Longest CEL expression, in bytes.
pub const EXPRESSION_BYTES_MAX: usize = 4096;

/// Deepest nesting of brackets and conditionals in an expression. The parser recurses over them, with large
/// stack frames.
pub const EXPRESSION_NESTING_MAX: u16 = 32;

/// Stack of the thread that parses an expression, in bytes. In a debug build, the deepest nesting needs 6
/// MiB, and the longest chain of operators within `EXPRESSION_BYTES_MAX` needs 4 MiB.
pub const EXPRESSION_PARSE_STACK_BYTES: usize = 16 << 20;

/// Deepest tree of an expression after macros are expanded. Evaluation recurses over the tree, on the stacks
/// of the threads that read.
pub const EXPRESSION_DEPTH_MAX: usize = 64;

/// Most nodes in the tree of an expression after macros are expanded.
pub const EXPRESSION_NODES_MAX: usize = 1_000;

/// Most regular expressions in one CEL expression. Each is compiled and kept in memory.
pub const EXPRESSION_REGEXES_MAX: usize = 8;

/// Most steps to evaluate an expression on any event. A step is the evaluation of one node, or access to 64
/// bytes of data. It takes about a tenth of a microsecond.
pub const EXPRESSION_STEPS_MAX: u64 = 20_000;

/// Additional steps for each byte of the event. They suffice for expressions that read the data a few times,
/// but not for nested loops over large data.
pub const EXPRESSION_STEPS_PER_EVENT_BYTE: u64 = 8;

// ---- Selectors: the events of a follower stream or a subscription ----

/// Most conditions on the data of an event. Each is checked on every event that the rest of the selector
/// accepts.
pub const PAYLOAD_CONDITIONS_MAX: usize = 16;

/// Longest path to a field of the data, in bytes.
pub const PAYLOAD_FIELD_BYTES_MAX: usize = 512;

/// Longest JSON in a selector, in bytes: a value to compare with, or an object that events must contain.
pub const SELECTOR_JSON_BYTES_MAX: usize = 4096;

/// Deepest nesting of this JSON, and most names in a path.
pub const SELECTOR_NESTING_MAX: usize = 16;

/// Most values in this JSON. A comparison takes at most this number times the number of values in the event.
pub const SELECTOR_VALUES_MAX: usize = 100;

/// Longest ordering key, in bytes. Events with the same key are delivered in order. Longer keys are cut, so
/// events whose keys differ only after the cut are delivered in order too.
pub const DELIVERY_KEY_BYTES_MAX: usize = 512;

// ---- Subscriptions: their part of the replicated state ----

/// Largest definition of a subscription, in bytes as stored.
pub const SUBSCRIPTION_DEFINITION_BYTES_MAX: usize = 64 << 10;

/// Longest name of a subscription, in bytes of UTF-8. The stream id of its journal contains the name.
pub const SUBSCRIPTION_NAME_BYTES_MAX: usize = 256;

const _: () = assert!(SUBSCRIPTION_NAME_BYTES_MAX + 64 < STREAM_ID_BYTES_MAX);

// ---- Checkpoints and the catalogue ----

/// Largest encoded checkpoint that is fetched. It bounds the memory that a wrong length can allocate.
/// Definitions of subscriptions take up to 640 MiB of it.
pub const CHECKPOINT_BYTES_MAX: u64 = 2 << 30;

/// Members for which the highest log index seen is stored: all current members and many replaced ones.
pub const HIGH_WATER_MARKS_MAX: usize = 64;
/// Terms of the log whose first and last committed entry are stored.
pub const TERMS_REMEMBERED_MAX: usize = 1_024;

// ---- Open files: files and connections share one limit of the process ----

/// Highest limit of open files that a node requests: the default maximum of Linux.
/// macOS reports no hard limit, but accepts only its `OPEN_MAX` with certainty.
pub const OPEN_FILES_MAX: u64 = if cfg!(target_os = "macos") { 10_240 } else { 1 << 20 };
/// File descriptors that are reserved for the log, the catalogue, a seal, a merge, and connections to other
/// members and to backup repositories.
pub const OWN_FILES: u64 = 80;
/// Connections to the peer port: about eight from each other voter of the largest store, and six from each read
/// replica.
pub const PEER_CONNECTIONS_MAX: usize = 112;
/// Connections to the HTTP port: probes of the kubelet, Prometheus, and administrators.
pub const HTTP_CONNECTIONS_MAX: usize = 16;

/// Connections to the client port of a process with this limit of open files. Clients get half of the
/// descriptors that the node does not need itself. The other half is for sealed files, whose number grows
/// with the store.
pub const fn client_connections_max(open_files: u64) -> usize {
    let kept = OWN_FILES + PEER_CONNECTIONS_MAX as u64 + HTTP_CONNECTIONS_MAX as u64;
    let half = open_files.saturating_sub(kept) / 2;
    if half < CLIENT_CONNECTIONS_MIN { CLIENT_CONNECTIONS_MIN as usize } else { half as usize }
}

/// Client connections that are accepted even with a very low limit of open files.
const CLIENT_CONNECTIONS_MIN: u64 = 16;

/// Client connections that may send requests for events. The rest is reserved for the operator, for other
/// members, for connections without a request yet, and to refuse further clients with a reason code.
pub const fn admitted_connections_max(client_connections: usize) -> usize {
    client_connections - client_connections / 4
}

/// Sealed files that stay open: the other half of the descriptors. A closed file is opened again when it is
/// read.
pub const fn sealed_files_open_max(open_files: u64) -> usize {
    client_connections_max(open_files)
}

/// Shortest idle time of a client connection before it may be closed for a new one. A client sends its first
/// bytes when it connects; this time lets it send them again.
pub const IDLE_MIN: Duration = Duration::from_millis(250);
/// Time between two attempts to accept a connection after the system refused one.
pub const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(100);
/// Time that opening a file waits for a free file descriptor before it fails.
pub const DESCRIPTOR_WAIT: Duration = Duration::from_secs(10);
/// Time between two such attempts to open the file.
pub const DESCRIPTOR_RETRY_DELAY: Duration = Duration::from_millis(20);

const _: () = {
    // Everything fits into 256 open files, the lowest limit that is supported.
    let clients = client_connections_max(256) + sealed_files_open_max(256);
    let others = OWN_FILES as usize + PEER_CONNECTIONS_MAX + HTTP_CONNECTIONS_MAX;
    assert!(clients + others <= 256);
};
