//! Checks a sealed file while it is sent. A file that this process has just written is compared with its BLAKE3, which
//! costs a fraction of its SHA-256.

use std::collections::VecDeque;
use std::fmt;

use ring::digest;

use super::super::checkpoint::FileMeta;
use super::Store;

/// Covers the seals that wait for their upload, and the merges between them.
const RECENT_FILES_MAX: usize = 64;

/// Compares the pieces of a file, from its beginning on, with the bytes that were written.
pub struct FileCheck(Hash);

/// A hash of the pieces so far, and that of the intact file.
enum Hash {
    Sha256(Box<digest::Context>, [u8; 32]),
    Blake3(Box<blake3::Hasher>, blake3::Hash),
}

/// The SHA-256 and the BLAKE3 of the files that were written last.
#[derive(Debug, Default)]
pub(super) struct RecentFiles(VecDeque<([u8; 32], blake3::Hash)>);

impl Store {
    pub fn begin_check(&self, file: &FileMeta) -> FileCheck {
        self.shared.recent_files.lock().begin_check(file.digest)
    }
}

impl FileCheck {
    pub fn add(&mut self, piece: &[u8]) {
        match &mut self.0 {
            Hash::Sha256(context, _) => context.update(piece),
            Hash::Blake3(hasher, _) => _ = hasher.update(piece),
        }
    }

    /// Whether the pieces are the whole file, unchanged.
    pub fn is_intact(&self) -> bool {
        match &self.0 {
            Hash::Sha256(context, expected) => context.clone().finish().as_ref() == expected,
            Hash::Blake3(hasher, expected) => hasher.finalize() == *expected,
        }
    }
}

impl fmt::Debug for FileCheck {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self.0 {
            Hash::Sha256(..) => "SHA-256",
            Hash::Blake3(..) => "BLAKE3",
        })
    }
}

impl RecentFiles {
    pub fn add(&mut self, digest: [u8; 32], quick_digest: blake3::Hash) {
        self.0.push_front((digest, quick_digest));
        self.0.truncate(RECENT_FILES_MAX);
    }

    fn begin_check(&self, digest: [u8; 32]) -> FileCheck {
        FileCheck(match self.0.iter().find(|file| file.0 == digest) {
            Some((_, quick_digest)) => Hash::Blake3(Box::default(), *quick_digest),
            None => Hash::Sha256(Box::new(digest::Context::new(&digest::SHA256)), digest),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn damage_is_found_in_recent_and_older_files() {
        let digest = digest::digest(&digest::SHA256, b"ab").as_ref().try_into().unwrap();
        for (later_files, hash) in [(RECENT_FILES_MAX - 1, "BLAKE3"), (RECENT_FILES_MAX, "SHA-256")]
        {
            let mut files = RecentFiles::default();
            files.add(digest, blake3::hash(b"ab"));
            (0..later_files).for_each(|_| files.add([0; 32], blake3::hash(b"")));
            for (rest, is_intact) in [("b", true), ("c", false), ("", false)] {
                let mut check = files.begin_check(digest);
                check.add(b"a");
                check.add(rest.as_bytes());
                assert_eq!((format!("{check:?}").as_str(), check.is_intact()), (hash, is_intact));
            }
        }
    }
}
