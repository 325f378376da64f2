//! Limits of master keys, and of the work on the keys of encrypted streams.

use std::time::Duration;

use reckon_engine::engine::keys::{KEY_BATCH_MAX, KEY_LOCATION_BYTES_MAX, KEY_PAGE_KEYS};

/// Most files in the folder of master keys. A rotation needs two.
pub const MASTER_KEY_FILES_MAX: usize = 64;
/// Largest file of a master key. The largest ciphertext of AWS KMS fits, also as base64 in UTF-16.
pub const MASTER_KEY_FILE_BYTES_MAX: u64 = 32 * 1024;
/// Time between two reads of the folder of master keys, and between two checks for a rotation or an outdated copy.
pub const KEYS_LOOK_INTERVAL: Duration = Duration::from_secs(1);
/// Longest wait for AWS KMS: of one call, and of a node that starts.
pub const KMS_TIMEOUT: Duration = Duration::from_secs(10);
/// Time after which a failed call to AWS KMS or to a backup location is repeated.
pub const KEYS_RETRY_DELAY: Duration = Duration::from_secs(3);
/// Time after which a backup location is checked without a cause. A writer that crashed may have left an old table.
pub const KEY_COPY_CHECK_INTERVAL: Duration = Duration::from_hours(1);
/// Longest update of one backup location.
pub const KEY_COPY_TIMEOUT: Duration = Duration::from_mins(5);
/// Time between two checks whether an erasure has reached all backup locations.
pub const ERASURE_POLL_INTERVAL: Duration = Duration::from_millis(25);
/// Longest wait for a call between members about keys, or for a command of a rotation.
pub const KEY_CALL_TIMEOUT: Duration = Duration::from_secs(3);
/// Keys in one command. Appends wait while it is applied.
pub const KEY_COMMAND_KEYS_MAX: usize = 1_000;
/// Keys or rules on one page of a list: about 1 MiB at most.
pub const KEYS_PAGE_MAX: usize = 1_000;
/// Names of keys in the refusal of a take-over. A status must fit into the headers of an answer.
pub const LOST_ERASURES_SHOWN_MAX: usize = 10;
/// Pages of a key table that are read or written at the same time.
pub const KEY_PAGES_IN_FLIGHT_MAX: usize = 8;
/// Pages of a key table that a restore keeps in memory, and writes as one key run.
pub const RESTORED_RUN_KEY_PAGES: usize = 32;
/// Longest wait for a member to apply a change of keys that another member has written to a backup location.
pub const KEY_CATCH_UP_MAX: Duration = Duration::from_secs(3);
/// Keys that the leader keeps in memory for appends.
pub const CACHED_KEYS_MAX: usize = 10_000;
/// Streams that a bounded search examines for data that a rule or an erasure does not cover, and a page of any other.
pub const EXAMINED_STREAMS_MAX: usize = 1_000;
/// Events that are examined for the same purpose, in these streams and in links.
pub const EXAMINED_EVENTS_MAX: usize = 500_000;
/// Places with such data that an answer names.
pub const UNCOVERED_PLACES_MAX: usize = 20;
/// Searches of erasures that continue after their calls. A further one ends with its call.
pub const CONTINUED_SEARCHES_MAX: usize = 16;
/// Longest time for such a search.
pub const CONTINUED_SEARCH_TIMEOUT: Duration = Duration::from_hours(24);
/// How long its result waits for a repetition of the erasure.
pub const CONTINUED_SEARCH_KEPT: Duration = Duration::from_mins(10);

const _: () = {
    assert!(KEY_COMMAND_KEYS_MAX <= KEY_BATCH_MAX && KEY_PAGE_KEYS <= KEY_BATCH_MAX as u64);
    assert!(super::BACKUP_URL_BYTES_MAX <= KEY_LOCATION_BYTES_MAX);
};
