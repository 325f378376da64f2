//! The names of sealed files. A name states the positions or seals of the file and its stamp. It ends with the first
//! bytes of the digest, so that files with different contents have different names.

use std::ops::{Range, RangeInclusive};

/// The folder of the Raft log in a data folder.
pub const LOG_FOLDER: &str = "log";
pub(super) const RECORDS_FOLDER: &str = "records";
pub(super) const RUNS_FOLDER: &str = "runs";
/// Files that were received from a peer and are not part of the state yet.
pub(super) const STAGING_FOLDER: &str = "staging";

/// Damaged files of the state, until they are replaced.
pub(super) const DAMAGED_FOLDER: &str = "damaged";
/// The checksums of large runs of older releases.
pub(super) const CHECKSUMS_FOLDER: &str = "checksums";

/// The suffix of a file that is being written.
const UNFINISHED: &str = ".new";
/// Precedes the stamp in a name.
const STAMP_MARK: char = 's';
/// The longest name without its folder, in bytes.
const NAME_BYTES_MAX: usize = 120;

/// The last bytes of a sealed file. From release 0.2.5 on, they depend on all its other bytes.
pub(super) type Stamp = [u8; 8];

/// What a name states about the contents of its file.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Label {
    /// They contain the positions of all records in a record file.
    pub positions: Option<Range<u64>>,
    pub stamp: Option<Stamp>,
    /// The first bytes of the digest. The checkpoint has all of them.
    pub digest: Option<[u8; 8]>,
}

impl Label {
    /// Empty outside the folders of the state. Received files are compared with their whole digests.
    pub fn of(path: &str) -> Self {
        let Some((folder @ (RECORDS_FOLDER | RUNS_FOLDER), name)) = path.split_once('/') else {
            return Self::default();
        };
        let mut parts = name.split('-');
        let Some(digest) = parts.next_back().and_then(from_hex) else { return Self::default() };
        let stamp = parts.clone().next_back().and_then(|it| from_hex(it.strip_prefix(STAMP_MARK)?));
        let mut number = || parts.next()?.parse().ok();
        let bounds = number().zip(number()).filter(|_| folder == RECORDS_FOLDER);
        Self { positions: bounds.map(|(start, end)| start..end), stamp, digest: Some(digest) }
    }
}

fn from_hex(text: &str) -> Option<[u8; 8]> {
    let bytes = u64::from_str_radix(text, 16).ok()?.to_be_bytes();
    (text.len() == 2 * bytes.len()).then_some(bytes)
}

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
pub(super) fn finished_name(prefix: &str, stamp: Stamp, digest: &[u8; 32]) -> String {
    let [stamp, digest] = [stamp, std::array::from_fn(|at| digest[at])].map(u64::from_be_bytes);
    format!("{prefix}-{STAMP_MARK}{stamp:016x}-{digest:016x}")
}

/// The path of a file in the staging folder.
pub(super) fn staged_path(name: &str) -> String {
    path_in(STAGING_FOLDER, name)
}

/// The path of a damaged file in the folder for damaged files.
pub(super) fn damaged_path(name: &str) -> String {
    path_in(DAMAGED_FOLDER, name)
}

/// The path of the saved checksums of a run whose digest begins with these bytes.
pub(super) fn checksums_path(digest: [u8; 8]) -> String {
    format!("{CHECKSUMS_FOLDER}/{:016x}", u64::from_be_bytes(digest))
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_of_all_releases_have_labels() {
        let (stamp, digest) = ([1; 8], Some([2; 8]));
        for (prefix, positions) in [
            (records_prefix(&(7..u64::MAX)), Some(7..u64::MAX)),
            (run_prefix(1, &(1..=8)), None),
            (key_run_prefix("sealed"), None),
            (trace_run_prefix(), None),
        ] {
            let older = Label { positions, stamp: None, digest };
            assert_eq!(Label::of(&format!("{prefix}-0202020202020202")), older);
            let name = finished_name(&prefix, stamp, &[2; 32]);
            assert!(is_file_of(folder_of(&name), &name));
            assert_eq!(Label::of(&name), Label { stamp: Some(stamp), ..older });
            assert_eq!(Label::of(&unfinished_name(&prefix)), Label::default());
        }
    }
}
