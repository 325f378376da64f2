//! The operations that the log needs from a disk, and their implementation with real files.
//!
//! The traits are small, so that simulations and tests can replace the disk by one that loses data, fails or hangs.
//! They deal with file numbers and bytes, and do not depend on frames or entries.

use std::fs::{self, File, OpenOptions};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::{fmt, io};

use parking_lot::Mutex;
use rand::RngExt as _;
use reckon_engine::open_files::open_when_possible;
use reckon_engine::storage::ASIDE_FOLDER;
use rustix::fs::{CWD, FlockOperation, RenameFlags};

use crate::OpenError;
use crate::spare::Spare;

/// The number of a log file. The first is 1, and numbers are never reused.
pub type FileNumber = u32;

/// The most bytes that are written at once when a file is filled with zeroes. Linux may keep each write as one
/// large page, and then visits all its blocks at each later write and sync.
const ZEROES_BYTES: usize = 64 << 10;
/// The zeroes between two syncs. A network disk writes them in about ten milliseconds.
const ZEROES_SYNC_BYTES: u64 = 2 << 20;

/// The first spare file after a restart takes at most this part of the free space: a full disk needs it for a seal.
const SPARE_SPACE_PART: u64 = 8;

/// The name of the file that becomes the next log file. It is not a number, so it is never taken for a log file.
const SPARE_NAME: &str = "spare";
const RECEIPT_NAME: &str = "receipt";

/// The space of a disk, in bytes. The system may reserve a part that is neither available nor used.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Space {
    pub total_bytes: u64,
    pub available_bytes: u64,
}

/// A folder of log files.
pub trait Disk: fmt::Debug + Send + Sync + 'static {
    /// Creates a file of `bytes` zeroes with allocated space. A crash may remove it until [`Disk::sync`] has returned.
    fn create(&self, number: FileNumber, bytes: u64) -> io::Result<Arc<dyn LogFile>>;
    /// Announces a call of [`Disk::create`] with this size.
    fn prepare(&self, _bytes: u64) {}
    /// Opens a file for reading and writing.
    fn open(&self, number: FileNumber) -> io::Result<Arc<dyn LogFile>>;
    /// Opens the file of the receipt, which needs up to [`crate::RECEIPT_FILE_BYTES`]. Creates it if it is missing.
    fn open_receipt(&self) -> io::Result<Arc<dyn LogFile>>;
    /// Moves all numbered files durably into a new set-aside folder of the volume.
    fn set_aside(&self, name: &str) -> io::Result<()>;
    /// The numbers of all files, ascending.
    fn list(&self) -> io::Result<Vec<FileNumber>>;
    /// Removes a file. A crash may restore it until [`Disk::sync`] has returned. Open handles stay readable.
    fn remove(&self, number: FileNumber) -> io::Result<()>;
    /// Closes removed files.
    fn close(&self, _files: Vec<Arc<dyn LogFile>>) {}
    /// Makes all creations and removals durable.
    fn sync(&self) -> io::Result<()>;
    /// Returns a number that no earlier file had, so that stale bytes are never taken for frames of a new file.
    fn nonce(&self) -> u64;
    /// The size and the free space of the disk.
    fn space(&self) -> io::Result<Space>;
    /// The file's name for messages.
    fn name(&self, number: FileNumber) -> String;
}

/// One log file.
pub trait LogFile: fmt::Debug + Send + Sync + 'static {
    /// The size, including preallocated space.
    fn bytes(&self) -> io::Result<u64>;
    /// Fills `buffer` with the bytes from `offset` on. Returns an error if the file ends before.
    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()>;
    /// Writes all of `bytes` at `offset`.
    fn write_at(&self, offset: u64, bytes: &[u8]) -> io::Result<()>;
    /// Makes everything written so far durable.
    fn sync_data(&self) -> io::Result<()>;
}

/// A real folder, locked against other processes.
#[derive(Debug)]
pub struct Directory {
    path: PathBuf,
    /// The open folder, for syncs. It also holds the lock.
    handle: File,
    spare: Mutex<Spare>,
}

impl Directory {
    /// Opens and locks the folder. Creates it if needed.
    pub fn open(path: &Path) -> Result<Self, OpenError> {
        let failed = |what: &str| OpenError::io(format!("{what} {}", path.display()));
        if !path.is_dir() {
            fs::create_dir_all(path).map_err(failed("creating the folder"))?;
            if let Some(parent) = path.parent().filter(|parent| !parent.as_os_str().is_empty()) {
                let synced = File::open(parent).and_then(|parent| parent.sync_all());
                synced.map_err(failed("syncing the parent of"))?;
            }
        }
        let handle = File::open(path).map_err(failed("opening the folder"))?;
        match rustix::fs::flock(&handle, FlockOperation::NonBlockingLockExclusive) {
            Ok(()) => {
                let spare = Mutex::new(Spare::new(path.join(SPARE_NAME)));
                Ok(Self { path: path.to_owned(), handle, spare })
            }
            Err(rustix::io::Errno::WOULDBLOCK) => {
                Err(OpenError::Locked(path.display().to_string()))
            }
            Err(errno) => Err(failed("locking the folder")(errno.into())),
        }
    }

    fn path_of(&self, number: FileNumber) -> PathBuf {
        self.path.join(format!("{number:010}"))
    }
}

impl Disk for Directory {
    fn create(&self, number: FileNumber, bytes: u64) -> io::Result<Arc<dyn LogFile>> {
        let path = self.path_of(number);
        let mut spare = self.spare.lock();
        let file = match spare.take(bytes) {
            Some(file) => {
                rustix::fs::renameat_with(CWD, spare.path(), CWD, &path, RenameFlags::NOREPLACE)?;
                file
            }
            None => make(&path, bytes, || false)?,
        };
        spare.make(bytes);
        Ok(Arc::new(RealFile(file)))
    }

    fn prepare(&self, bytes: u64) {
        let mut spare = self.spare.lock();
        let is_ample = |space: Space| space.available_bytes / SPARE_SPACE_PART > bytes;
        if !spare.has_begun() && self.space().is_ok_and(is_ample) {
            spare.make(bytes);
        }
    }

    fn open(&self, number: FileNumber) -> io::Result<Arc<dyn LogFile>> {
        let path = self.path_of(number);
        let file = open_when_possible(|| OpenOptions::new().read(true).write(true).open(&path))?;
        Ok(Arc::new(RealFile(file)))
    }

    fn open_receipt(&self) -> io::Result<Arc<dyn LogFile>> {
        let mut options = OpenOptions::new();
        options.read(true).write(true).create(true).truncate(false);
        Ok(Arc::new(RealFile(open_when_possible(|| options.open(self.path.join(RECEIPT_NAME)))?)))
    }

    fn set_aside(&self, name: &str) -> io::Result<()> {
        let folder = std::path::absolute(self.path.with_file_name(ASIDE_FOLDER).join(name))?;
        fs::create_dir_all(&folder)?;
        for path in self.list()?.into_iter().rev().map(|number| self.path_of(number)) {
            fs::rename(&path, folder.join(path.file_name().expect("it ends with a number")))?;
        }
        // The folder, the parent of all set-aside folders, and the data folder.
        for changed in folder.ancestors().take(3) {
            File::open(changed)?.sync_all()?;
        }
        self.sync()
    }

    fn list(&self) -> io::Result<Vec<FileNumber>> {
        let mut numbers = Vec::new();
        for item in fs::read_dir(&self.path)? {
            // Files with other names are not part of the log (`lost+found` on a separate volume).
            let name = item?.file_name();
            let number = name.to_str().and_then(|name| name.parse().ok());
            if let Some(number) = number.filter(|number| self.path_of(*number).ends_with(&name)) {
                numbers.push(number);
            }
        }
        numbers.sort_unstable();
        Ok(numbers)
    }

    fn remove(&self, number: FileNumber) -> io::Result<()> {
        fs::remove_file(self.path_of(number))
    }

    fn close(&self, files: Vec<Arc<dyn LogFile>>) {
        // The system frees their pages and blocks now, which takes as long as many syncs. If no thread can start, they
        // are closed here.
        let _ = std::thread::Builder::new().name("log-close".to_owned()).spawn(|| drop(files));
    }

    fn sync(&self) -> io::Result<()> {
        self.handle.sync_all()
    }

    fn nonce(&self) -> u64 {
        rand::rng().random()
    }

    fn space(&self) -> io::Result<Space> {
        let medium = rustix::fs::fstatvfs(&self.handle)?;
        Ok(Space {
            total_bytes: medium.f_blocks.saturating_mul(medium.f_frsize),
            available_bytes: medium.f_bavail.saturating_mul(medium.f_frsize),
        })
    }

    fn name(&self, number: FileNumber) -> String {
        self.path_of(number).display().to_string()
    }
}

/// Creates a file of zeroes. Allocates its space at once, so that a full disk causes an error when a file is created,
/// and never between two frames. The zeroes are written: with space that is only reserved, the file system would have
/// to record with every sync which part is in use, in an additional write.
///
/// While `has_time`, it syncs in parts, so that no sync of the log waits behind the whole file.
pub(super) fn make(path: &Path, bytes: u64, has_time: impl Fn() -> bool) -> io::Result<File> {
    // The log cannot continue without its next file, so this waits for a free file descriptor.
    let mut options = OpenOptions::new();
    options.read(true).write(true).create_new(true);
    let file = open_when_possible(|| options.open(path))?;
    #[cfg(target_os = "linux")]
    match rustix::fs::fallocate(&file, rustix::fs::FallocateFlags::empty(), 0, bytes) {
        Ok(()) | Err(rustix::io::Errno::OPNOTSUPP) => {}
        Err(error) => return Err(error.into()),
    }
    let zeroes = vec![0; ZEROES_BYTES];
    let mut offset = 0;
    while offset < bytes {
        let length = zeroes.len().min(usize::try_from(bytes - offset).unwrap_or(usize::MAX));
        file.write_all_at(&zeroes[..length], offset)?;
        offset += length as u64;
        if offset.is_multiple_of(ZEROES_SYNC_BYTES) && has_time() {
            file.sync_data()?;
        }
    }
    Ok(file)
}

#[derive(Debug)]
struct RealFile(File);

impl LogFile for RealFile {
    fn bytes(&self) -> io::Result<u64> {
        Ok(self.0.metadata()?.len())
    }

    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        self.0.read_exact_at(buffer, offset)
    }

    fn write_at(&self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        self.0.write_all_at(bytes, offset)
    }

    fn sync_data(&self) -> io::Result<()> {
        // `fdatasync` on Linux. On macOS `F_FULLFSYNC`, because `fsync` leaves the data in the cache of the drive.
        self.0.sync_data()
    }
}
