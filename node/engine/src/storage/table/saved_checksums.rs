//! Saves the checksums of a large run of release 0.2.4 or older, so that only the first start reads the whole run.
//!
//! ```text
//! checksum and offset of a block (8) … | BLAKE3 (32) of the run's digest, its footer and these checksums
//! ```
//!
//! The file is a cache. It is not synced, and a missing or invalid one only repeats the comparison with the digest.

use std::collections::BTreeSet;
use std::io;

use super::super::checkpoint::FileMeta;
use super::super::names::{self, CHECKSUMS_FOLDER, Label};
use super::super::volume::Volume;
use super::digest_check::PlacedChecksum;
use super::file::{End, TableFile};
use crate::limits::{DIGEST_CHECK_STEP_BYTES, SAVED_CHECKSUMS_FREE_SPACE_PART};

const CHECKSUM_BYTES: usize = size_of::<PlacedChecksum>();
/// The checksums of one read or write.
const PIECE: usize = DIGEST_CHECK_STEP_BYTES / CHECKSUM_BYTES;

/// The file for the checksums of one run.
pub(super) struct SavedChecksums<'a> {
    table: &'a TableFile,
    path: String,
    /// The hash of the digest and the footer. The footer answers some reads alone.
    identity: blake3::Hash,
}

/// Removes the checksums of all other files than these. The next start repeats a failed removal.
pub(in super::super) fn retain_saved_checksums<'a>(
    volume: &dyn Volume,
    files: impl Iterator<Item = &'a FileMeta>,
) {
    let Ok(saved) = volume.list(CHECKSUMS_FOLDER) else { return };
    let digests = files.filter_map(|file| Label::of(&file.name).digest);
    let needed: BTreeSet<String> = digests.map(names::checksums_path).collect();
    for name in saved {
        let path = format!("{CHECKSUMS_FOLDER}/{name}");
        if !needed.contains(&path) {
            let _ = volume.remove(&path);
        }
    }
}

impl<'a> SavedChecksums<'a> {
    /// `None`: the table needs no such file.
    pub fn of(table: &'a TableFile, end: &End) -> Option<Self> {
        let digest = end.needed_digest.filter(|_| table.is_large_run())?;
        let identity = blake3::Hasher::new().update(&digest).update(&end.stored).finalize();
        Some(Self { table, path: names::checksums_path(digest), identity })
    }

    pub fn load(&self) -> Option<Vec<PlacedChecksum>> {
        let file = self.table.files.volume().open(&self.path).ok()?;
        let bytes = file.bytes().ok().filter(|bytes| *bytes < self.table.bytes)?;
        let count = (bytes as usize).checked_sub(blake3::OUT_LEN)? / CHECKSUM_BYTES;
        let mut checksums = vec![PlacedChecksum(0); count];
        let mut offset = 0;
        for piece in checksums.chunks_mut(PIECE) {
            let mut stored = vec![[0; CHECKSUM_BYTES]; piece.len()];
            file.read_at(offset, stored.as_flattened_mut()).ok()?;
            offset += size_of_val(piece) as u64;
            for (checksum, stored) in piece.iter_mut().zip(stored) {
                *checksum = PlacedChecksum(u64::from_le_bytes(stored));
            }
        }
        let mut expected = [0; blake3::OUT_LEN];
        file.read_at(offset, &mut expected).ok()?;
        (self.hash(&checksums) == expected).then_some(checksums)
    }

    pub fn save(&self, checksums: &[PlacedChecksum]) {
        let volume = self.table.files.volume();
        let _ = volume.remove(&self.path);
        if let Err(error) = self.write(checksums) {
            let _ = volume.remove(&self.path);
            tracing::warn!(
                target: crate::LOG_TARGET,
                file = self.table.path,
                %error,
                "the checksums of an index are not saved, so the next start reads it again"
            );
        }
    }

    fn write(&self, checksums: &[PlacedChecksum]) -> io::Result<()> {
        let volume = self.table.files.volume();
        let bytes_max = volume.available_bytes()? / SAVED_CHECKSUMS_FREE_SPACE_PART;
        if size_of_val(checksums) as u64 > bytes_max {
            return Err(io::ErrorKind::StorageFull.into());
        }
        volume.make_folder(CHECKSUMS_FOLDER)?;
        let file = volume.create(&self.path)?;
        let mut offset = 0;
        for piece in encode(checksums) {
            file.write_at(offset, &piece)?;
            offset += piece.len() as u64;
        }
        file.write_at(offset, self.hash(checksums).as_bytes())
    }

    fn hash(&self, checksums: &[PlacedChecksum]) -> blake3::Hash {
        let mut hasher = blake3::Hasher::new_keyed(self.identity.as_bytes());
        for piece in encode(checksums) {
            hasher.update(&piece);
        }
        hasher.finalize()
    }
}

fn encode(checksums: &[PlacedChecksum]) -> impl Iterator<Item = Vec<u8>> {
    checksums.chunks(PIECE).map(|piece| piece.iter().flat_map(|it| it.0.to_le_bytes()).collect())
}
