//! New files that are not part of the state yet.

use std::collections::BTreeSet;
use std::io;

use ring::digest;

use super::super::checkpoint::FileMeta;
use super::super::names::{self, Stamp};
use super::super::pauses;
use super::super::table::Summary;
use super::super::volume::{Volume as _, VolumeFile};
use super::parts::Parts;
use super::{Shared, StoreError};

/// Bytes of one read when a file is read back.
const READ_BYTES: usize = 1 << 20;

/// Files that were written and are not part of the state yet. They are removed on drop, unless [`Self::keep`]
/// is called.
#[derive(Debug)]
pub(super) struct Output<'a> {
    shared: &'a Shared,
    paths: BTreeSet<String>,
    /// The path of a file with a name.
    path_of: fn(&str) -> String,
}

impl<'a> Output<'a> {
    pub const fn new(shared: &'a Shared) -> Self {
        Self { shared, paths: BTreeSet::new(), path_of: str::to_owned }
    }

    /// Writes the files as received ones.
    pub const fn in_staging(shared: &'a Shared) -> Self {
        Self { shared, paths: BTreeSet::new(), path_of: names::staged_path }
    }

    /// Writes a file whose name begins with `prefix`. `write` gets the path to write to, and returns when the
    /// file is synced. The file is read back and checked before it gets its final name.
    pub fn write<T>(
        &mut self,
        prefix: &str,
        write: impl FnOnce(&str) -> Result<(Summary, T), StoreError>,
    ) -> Result<(FileMeta, T), StoreError> {
        let volume = &self.shared.volume;
        let unfinished = (self.path_of)(&names::unfinished_name(prefix));
        match volume.remove(&unfinished) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => {
                return Err(StoreError::io(&unfinished)(error));
            }
            _ => {}
        }
        self.paths.insert(unfinished.clone());
        let (Summary { bytes, digest, quick_digest, .. }, written) = write(&unfinished)?;
        let (mut found, mut stamp) = (blake3::Hasher::new(), Stamp::default());
        self.shared.read_whole(&unfinished, bytes, |piece| {
            found.update(piece);
            stamp = last_bytes(stamp, piece);
        })?;
        if found.finalize() != quick_digest {
            return Err(StoreError::Contents { file: unfinished });
        }
        self.shared.recent_files.lock().add(digest, quick_digest);
        let name = names::finished_name(prefix, stamp, &digest);
        let path = (self.path_of)(&name);
        self.shared.changes.lock().revive(&path);
        volume.rename(&unfinished, &path).map_err(StoreError::io(&path))?;
        self.paths.remove(&unfinished);
        self.paths.insert(path);
        Ok((FileMeta { name, bytes, digest }, written))
    }

    /// Makes the names of the files durable.
    pub fn sync_folders(&self) -> Result<(), StoreError> {
        let folders: BTreeSet<_> = self.paths.iter().map(|path| names::folder_of(path)).collect();
        for folder in folders {
            self.shared.volume.sync_folder(folder).map_err(StoreError::io(folder))?;
        }
        Ok(())
    }

    /// Takes over the files of another output.
    pub fn append(&mut self, mut other: Output<'_>) {
        self.paths.append(&mut other.paths);
    }

    /// Keeps the files.
    pub fn keep(mut self) {
        self.paths.clear();
    }
}

/// The last bytes of a file after another piece, which can be shorter than a stamp.
fn last_bytes(before: Stamp, piece: &[u8]) -> Stamp {
    let from_end = piece.iter().rev().chain(before.iter().rev());
    let mut last = Stamp::default();
    for (place, byte) in last.iter_mut().rev().zip(from_end) {
        *place = *byte;
    }
    last
}

impl Drop for Output<'_> {
    fn drop(&mut self) {
        if self.paths.is_empty() {
            return;
        }
        // An earlier commit with an unknown result may have written a checkpoint with the same file names.
        let in_catalogue = self.shared.catalogue.checkpoint();
        let in_view = self.shared.view.read().checkpoint.clone();
        let parts = [Parts::of(in_catalogue.as_deref()), Parts::of(in_view.as_deref())];
        let named = |path: &str| parts.iter().any(|parts| parts.named(path).is_some());
        for path in self.paths.iter().filter(|path| !named(path)) {
            // The next start removes files that cannot be removed here.
            let _ = self.shared.volume.remove(path);
        }
    }
}

impl Shared {
    /// The SHA-256 of a file, as read from the disk. Fails if the file has another size than `bytes`.
    pub(super) fn digest_of(&self, path: &str, bytes: u64) -> Result<[u8; 32], StoreError> {
        let mut digest = digest::Context::new(&digest::SHA256);
        self.read_whole(path, bytes, |piece| digest.update(piece))?;
        Ok(digest.finish().as_ref().try_into().expect("SHA-256 has 32 bytes"))
    }

    /// Passes a file to `take` in pieces. Fails if the file has another size than `bytes`.
    fn read_whole(
        &self,
        path: &str,
        bytes: u64,
        mut take: impl FnMut(&[u8]),
    ) -> Result<(), StoreError> {
        let failed = || StoreError::io(path);
        let file = self.volume.open(path).map_err(failed())?;
        if file.bytes().map_err(failed())? != bytes {
            return Err(StoreError::Contents { file: path.to_owned() });
        }
        self.read_pieces(&*file, path, bytes, |_offset, piece| {
            take(piece);
            Ok(())
        })
    }

    /// Reads the first `bytes` bytes of a file in pieces. `take` gets each piece and its offset.
    pub(super) fn read_pieces(
        &self,
        file: &dyn VolumeFile,
        path: &str,
        bytes: u64,
        mut take: impl FnMut(u64, &[u8]) -> io::Result<()>,
    ) -> Result<(), StoreError> {
        let mut buffer = vec![0; READ_BYTES];
        let mut offset = 0;
        while offset < bytes {
            self.check_running()?;
            pauses::offer();
            let length = buffer.len().min(usize::try_from(bytes - offset).unwrap_or(usize::MAX));
            let piece = &mut buffer[..length];
            let taken = file.read_at(offset, piece).and_then(|()| take(offset, piece));
            taken.map_err(StoreError::io(path))?;
            offset += length as u64;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stamp_may_span_pieces() {
        for size in 1..=12 {
            let stamp = b"abcdefghijkl".chunks(size).fold(Stamp::default(), last_bytes);
            assert_eq!(&stamp, b"efghijkl");
        }
    }
}
