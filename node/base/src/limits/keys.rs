//! Limits of master keys, and of the work on the keys of encrypted streams.

use std::time::Duration;

use reckon_engine::engine::keys::{KEY_BATCH_MAX, KEY_LOCATION_BYTES_MAX};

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
/// Streams of a new rule that are examined for plain events.
pub const KEY_RULE_EXAMINED_STREAMS_MAX: usize = 100;

const _: () = {
    assert!(KEY_COMMAND_KEYS_MAX <= KEY_BATCH_MAX);
    assert!(super::BACKUP_URL_BYTES_MAX <= KEY_LOCATION_BYTES_MAX);
};
