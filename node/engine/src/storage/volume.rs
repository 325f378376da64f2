//! The disk operations that storage needs, and their implementation on a real disk.
//!
//! The traits are small, so that tests and simulations can replace the disk by one that loses writes, fails
//! or is full. They handle paths and bytes; they do not depend on the formats of files.

use std::collections::HashMap;
use std::fmt;
use std::fs::{self, File, OpenOptions};
use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use parking_lot::Mutex;
use rustix::fs::FlockOperation;

use crate::limits;
use crate::open_files::{self, open_when_possible};

/// A folder with subfolders. Paths are relative, with `/` between their parts; the empty path is the folder
/// itself.
pub trait Volume: fmt::Debug + Send + Sync + 'static {
    /// Creates a file that does not exist yet. A crash may remove it until its folder is synced.
    fn create(&self, path: &str) -> io::Result<Arc<dyn VolumeFile>>;
    /// Opens a file for reading and writing.
    fn open(&self, path: &str) -> io::Result<Arc<dyn VolumeFile>>;
    /// Reads from the disk itself: it neither uses nor fills the page cache. Returns fewer than `bytes_max` bytes only
    /// at the end of the file. Both numbers are multiples of [`limits::DISK_PAGE_BYTES`].
    fn read_uncached(&self, path: &str, offset: u64, bytes_max: usize) -> io::Result<Bytes> {
        read_up_to(&*self.open(path)?, offset, bytes_max)
    }
    /// The sorted names of the files and folders in a folder. Fails with `NotADirectory` for a file.
    fn list(&self, folder: &str) -> io::Result<Vec<String>>;
    /// Renames a file and replaces an existing one. Durable once both folders are synced.
    fn rename(&self, from: &str, to: &str) -> io::Result<()>;
    /// Removes a file. A crash may restore it until its folder is synced. Open handles stay readable.
    fn remove(&self, path: &str) -> io::Result<()>;
    /// Removes an empty folder. A crash may restore it until its parent folder is synced.
    fn remove_folder(&self, path: &str) -> io::Result<()>;
    /// Creates a folder if it does not exist. Durable once its parent folder is synced.
    fn make_folder(&self, path: &str) -> io::Result<()>;
    /// Makes all earlier creations, renames and removals in a folder durable.
    fn sync_folder(&self, path: &str) -> io::Result<()>;
    /// The free space, in bytes.
    fn available_bytes(&self) -> io::Result<u64>;
    /// How many sealed files may stay open between two reads.
    fn open_files_max(&self) -> usize {
        limits::sealed_files_open_max(limits::OPEN_FILES_MAX)
    }
    /// The path for messages: for a real folder, its full path.
    fn name(&self, path: &str) -> String;
}

/// One file of a volume.
pub trait VolumeFile: fmt::Debug + Send + Sync + 'static {
    /// The size of the file, in bytes.
    fn bytes(&self) -> io::Result<u64>;
    /// Reads from `offset` until `buffer` is full. Fails with `UnexpectedEof` if the file ends before.
    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()>;
    /// Like [`Self::read_at`], if the system has these bytes in memory. Returns false otherwise, and after an error.
    fn read_from_memory(&self, _offset: u64, _buffer: &mut [u8]) -> bool {
        false
    }
    /// Writes all of `bytes` at `offset`. The file grows as needed.
    fn write_at(&self, offset: u64, bytes: &[u8]) -> io::Result<()>;
    /// Sets the size of the file. It is cut, or extended with zeroes.
    fn set_bytes(&self, bytes: u64) -> io::Result<()>;
    /// Makes everything written so far, and the size, durable.
    fn sync_data(&self) -> io::Result<()>;
}

/// Why a folder cannot be opened as a volume.
#[derive(Debug, thiserror::Error)]
pub enum VolumeError {
    /// The folder cannot be created or opened.
    #[error("the data folder {} cannot be used: {source}", path.display())]
    Folder {
        /// The folder.
        path: PathBuf,
        /// The error of the system.
        source: io::Error,
    },
    /// Another process, or another handle in this process, has the folder open.
    #[error("{} is in use by another process: two nodes cannot share a data folder", path.display())]
    InUse {
        /// The folder.
        path: PathBuf,
    },
}

impl VolumeError {
    /// Whether opening again may succeed: when another process may still release the folder, or no file
    /// descriptor was free.
    pub fn retryable(&self) -> bool {
        match self {
            Self::Folder { source, .. } => open_files::none_left(source),
            Self::InUse { .. } => true,
        }
    }
}

/// A folder on a real disk. It is locked: no other process can open it as a volume.
#[derive(Debug)]
pub struct DirectoryVolume {
    path: PathBuf,
    /// The open folder. It holds the lock.
    lock: File,
    /// Open handles of the created folders, by path. With them, a sync does not fail for lack of a file
    /// descriptor. Such a failure would be fatal: the files that were renamed into the folder may already be
    /// part of the state.
    folders: Mutex<HashMap<String, Arc<File>>>,
}

impl DirectoryVolume {
    /// Opens and locks the folder. Creates it if needed.
    pub fn open(path: &Path) -> Result<Self, VolumeError> {
        let folder = |source| VolumeError::Folder { path: path.to_owned(), source };
        if !path.is_dir() {
            fs::create_dir_all(path).map_err(folder)?;
            if let Some(parent) = path.parent().filter(|parent| !parent.as_os_str().is_empty()) {
                File::open(parent).and_then(|parent| parent.sync_all()).map_err(folder)?;
            }
        }
        let lock = open_when_possible(|| File::open(path)).map_err(folder)?;
        match rustix::fs::flock(&lock, FlockOperation::NonBlockingLockExclusive) {
            Ok(()) => Ok(Self { path: path.to_owned(), lock, folders: Mutex::default() }),
            Err(rustix::io::Errno::WOULDBLOCK) => Err(VolumeError::InUse { path: path.to_owned() }),
            Err(errno) => Err(folder(errno.into())),
        }
    }

    fn path_of(&self, path: &str) -> PathBuf {
        if path.is_empty() { self.path.clone() } else { self.path.join(path) }
    }
}

impl Volume for DirectoryVolume {
    fn create(&self, path: &str) -> io::Result<Arc<dyn VolumeFile>> {
        let path = self.path_of(path);
        let mut options = OpenOptions::new();
        options.read(true).write(true).create_new(true);
        Ok(Arc::new(RealFile(open_when_possible(|| options.open(&path))?)))
    }

    fn open(&self, path: &str) -> io::Result<Arc<dyn VolumeFile>> {
        let path = self.path_of(path);
        let mut options = OpenOptions::new();
        options.read(true).write(true);
        Ok(Arc::new(RealFile(open_when_possible(|| options.open(&path))?)))
    }

    #[cfg(target_os = "linux")]
    fn read_uncached(&self, path: &str, offset: u64, bytes_max: usize) -> io::Result<Bytes> {
        match read_direct(&self.path_of(path), offset, bytes_max) {
            // The file system has no direct I/O.
            Err(error) if error.kind() == io::ErrorKind::InvalidInput => {
                read_up_to(&*self.open(path)?, offset, bytes_max)
            }
            read => read,
        }
    }

    fn list(&self, folder: &str) -> io::Result<Vec<String>> {
        let mut names = Vec::new();
        let folder = self.path_of(folder);
        for item in open_when_possible(|| fs::read_dir(&folder))? {
            // All names of the storage are ASCII, so other files do not belong to it.
            if let Ok(name) = item?.file_name().into_string() {
                names.push(name);
            }
        }
        names.sort_unstable();
        Ok(names)
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        self.folders.lock().remove(from);
        fs::rename(self.path_of(from), self.path_of(to))
    }

    fn remove(&self, path: &str) -> io::Result<()> {
        fs::remove_file(self.path_of(path))
    }

    fn remove_folder(&self, path: &str) -> io::Result<()> {
        self.folders.lock().remove(path);
        fs::remove_dir(self.path_of(path))
    }

    fn make_folder(&self, path: &str) -> io::Result<()> {
        let folder = self.path_of(path);
        fs::create_dir_all(&folder)?;
        let folder = open_when_possible(|| File::open(&folder))?;
        self.folders.lock().insert(path.to_owned(), Arc::new(folder));
        Ok(())
    }

    fn sync_folder(&self, path: &str) -> io::Result<()> {
        if path.is_empty() {
            return self.lock.sync_all();
        }
        let made = self.folders.lock().get(path).cloned();
        match made {
            Some(folder) => folder.sync_all(),
            None => open_when_possible(|| File::open(self.path_of(path)))?.sync_all(),
        }
    }

    fn available_bytes(&self) -> io::Result<u64> {
        let known = rustix::fs::fstatvfs(&self.lock)?;
        Ok(known.f_bavail.saturating_mul(known.f_frsize))
    }

    fn open_files_max(&self) -> usize {
        limits::sealed_files_open_max(open_files::limit())
    }

    fn name(&self, path: &str) -> String {
        self.path_of(path).display().to_string()
    }
}

fn read_up_to(file: &dyn VolumeFile, offset: u64, bytes_max: usize) -> io::Result<Bytes> {
    let left = file.bytes()?.saturating_sub(offset);
    let mut buffer = vec![0; left.min(bytes_max as u64) as usize];
    file.read_at(offset, &mut buffer)?;
    Ok(buffer.into())
}

#[cfg(target_os = "linux")]
fn read_direct(path: &Path, offset: u64, bytes_max: usize) -> io::Result<Bytes> {
    use rustix::fs::{Mode, OFlags};

    use crate::limits::DISK_PAGE_BYTES;

    let flags = OFlags::RDONLY | OFlags::DIRECT | OFlags::CLOEXEC;
    let file = File::from(rustix::fs::open(path, flags, Mode::empty())?);
    let mut buffer = vec![0; bytes_max + DISK_PAGE_BYTES];
    let address = buffer.as_ptr().addr();
    let start = address.next_multiple_of(DISK_PAGE_BYTES) - address;
    let aligned = &mut buffer[start..start + bytes_max];
    let mut filled = 0;
    while filled < bytes_max {
        let read = file.read_at(&mut aligned[filled..], offset + filled as u64)?;
        filled += read;
        // Only the last page of a file can be incomplete.
        if read == 0 || !read.is_multiple_of(DISK_PAGE_BYTES) {
            break;
        }
    }
    Ok(Bytes::from(buffer).slice(start..start + filled))
}

#[derive(Debug)]
struct RealFile(File);

impl VolumeFile for RealFile {
    fn bytes(&self) -> io::Result<u64> {
        Ok(self.0.metadata()?.len())
    }

    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        self.0.read_exact_at(buffer, offset)
    }

    #[cfg(target_os = "linux")]
    fn read_from_memory(&self, offset: u64, buffer: &mut [u8]) -> bool {
        let (bytes, buffers) = (buffer.len(), &mut [io::IoSliceMut::new(buffer)]);
        rustix::io::preadv2(&self.0, buffers, offset, rustix::io::ReadWriteFlags::NOWAIT)
            == Ok(bytes)
    }

    fn write_at(&self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        self.0.write_all_at(bytes, offset)
    }

    fn set_bytes(&self, bytes: u64) -> io::Result<()> {
        self.0.set_len(bytes)
    }

    fn sync_data(&self) -> io::Result<()> {
        // `fdatasync` on Linux. On macOS `F_FULLFSYNC`, because `fsync` leaves the data in the cache of the drive.
        self.0.sync_data()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::limits::DISK_PAGE_BYTES as PAGE;

    #[test]
    fn uncached_read_ends_with_the_file() {
        let folder = tempfile::tempdir().unwrap();
        let volume = DirectoryVolume::open(folder.path()).unwrap();
        for bytes in [1, PAGE, 2 * PAGE, 3 * PAGE + 7] {
            let path = bytes.to_string();
            let contents: Vec<u8> = (0..bytes).map(|at| (at % 251) as u8).collect();
            volume.create(&path).unwrap().write_at(0, &contents).unwrap();
            for offset in [0, PAGE, 2 * PAGE, 4 * PAGE] {
                let read = volume.read_uncached(&path, offset as u64, 2 * PAGE).unwrap();
                let expected = &contents[offset.min(bytes)..(offset + 2 * PAGE).min(bytes)];
                assert!(read == expected, "{bytes} bytes from {offset}");
            }
        }
        let missing = volume.read_uncached("missing", 0, PAGE).unwrap_err();
        assert_eq!(missing.kind(), io::ErrorKind::NotFound);
    }
}
