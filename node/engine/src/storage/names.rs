//! The names of sealed files. A name states the positions or seals of the file and ends with the first bytes
//! of its digest, so that files with different contents have different names.

use std::fmt::Write as _;
use std::ops::{Range, RangeInclusive};

/// The folder of the Raft log in a data folder.
pub const LOG_FOLDER: &str = "log";
pub(super) const RECORDS_FOLDER: &str = "records";
pub(super) const RUNS_FOLDER: &str = "runs";
/// Files that were received from a peer and are not part of the state yet.
pub(super) const STAGING_FOLDER: &str = "staging";

/// Damaged files of the state, until they are replaced.
pub(super) const DAMAGED_FOLDER: &str = "damaged";

/// The suffix of a file that is being written.
const UNFINISHED: &str = ".new";
/// Bytes of the digest in a name. The checkpoint has the whole digest.
const DIGEST_BYTES: usize = 8;
/// The longest name without its folder, in bytes.
const NAME_BYTES_MAX: usize = 120;

/// The prefix of a record file's name.
pub(super) fn records_prefix(positions: &Range<u64>) -> String {
    format!("{RECORDS_FOLDER}/{:020}-{:020}", positions.start, positions.end)
}

/// The prefix of a run's name.
pub(super) fn run_prefix(level: u32, seals: &RangeInclusive<u64>) -> String {
    format!("{RUNS_FOLDER}/{level}-{:010}-{:010}", seals.start(), seals.end())
}

/// The prefix of a key run's name. `origin` separates the files that are written at the same time.
pub(super) fn key_run_prefix(origin: &str) -> String {
    format!("{RUNS_FOLDER}/keys-{origin}")
}

/// The prefix of a trace run's name.
pub(super) fn trace_run_prefix() -> String {
    format!("{RUNS_FOLDER}/traces")
}

/// The name of a file while it is written.
pub(super) fn unfinished_name(prefix: &str) -> String {
    format!("{prefix}{UNFINISHED}")
}

/// The name of a file once its digest is known.
pub(super) fn finished_name(prefix: &str, digest: &[u8; 32]) -> String {
    let mut name = format!("{prefix}-");
    for byte in &digest[..DIGEST_BYTES] {
        write!(name, "{byte:02x}").expect("writing to a string does not fail");
    }
    name
}

/// The path of a file in the staging folder.
pub(super) fn staged_path(name: &str) -> String {
    path_in(STAGING_FOLDER, name)
}

/// The path of a damaged file in the folder for damaged files.
pub(super) fn damaged_path(name: &str) -> String {
    path_in(DAMAGED_FOLDER, name)
}

fn path_in(folder: &str, name: &str) -> String {
    format!("{folder}/{}", name.replace('/', "."))
}

/// Whether `path` is a file directly in `folder` whose name has only the characters of sealed files' names.
pub(super) fn is_file_of(folder: &str, path: &str) -> bool {
    let rest = path.strip_prefix(folder).and_then(|rest| rest.strip_prefix('/'));
    rest.is_some_and(|name| {
        !name.is_empty()
            && name.len() <= NAME_BYTES_MAX
            && name.bytes().all(|byte| byte == b'-' || byte.is_ascii_alphanumeric())
    })
}

/// The folder of a path.
pub(super) fn folder_of(path: &str) -> &str {
    path.rsplit_once('/').map_or("", |(folder, _)| folder)
}
