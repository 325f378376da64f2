//! Stops all writes after a disk error: after a failed sync, or a failed write with another cause than a full
//! disk, nothing more is written and the node must stop.
//!
//! After a failed sync, the system may have dropped the unwritten data, and the next sync can succeed without
//! it (Rebello et al., "Can Applications Recover from fsync Failures?", 2020). So a second try proves
//! nothing. A write that fails because the disk is full loses no data, and can be tried again when there is
//! free space.
//!
//! A volume can also reserve free space: its files then cannot use all of the disk. The log needs the
//! reserve.

use std::io;
use std::sync::{Arc, OnceLock};

use bytes::Bytes;

use super::activity::{FileActivity, RunningWrites, VolumeActivity};
use super::error::is_full;
use super::volume::{Volume, VolumeFile};
use crate::open_files;

/// Why writing has stopped.
#[derive(Debug, Clone, thiserror::Error)]
#[error(
    "{path} could not be {what} ({reason}): the disk may have lost data and the node must stop"
)]
pub struct Poison {
    /// The full path of the file or folder.
    pub path: String,
    /// What failed, as the message says it: `written` or `synced`.
    pub what: &'static str,
    /// The error of the system.
    pub reason: String,
}

/// A volume that stops all writes after a disk error.
#[derive(Debug, Clone)]
pub(super) struct GuardedVolume {
    inner: Arc<dyn Volume>,
    poison: Arc<OnceLock<Poison>>,
    activity: Arc<VolumeActivity>,
    /// Free space that new data must leave, in bytes; 0 for no reserve.
    reserved_bytes: u64,
}

#[derive(Debug)]
struct GuardedFile {
    inner: Arc<dyn VolumeFile>,
    path: String,
    poison: Arc<OnceLock<Poison>>,
    activity: FileActivity,
    volume: Arc<dyn Volume>,
    reserved_bytes: u64,
}

impl GuardedVolume {
    pub fn new(inner: Arc<dyn Volume>) -> Self {
        Self { inner, poison: Arc::default(), activity: Arc::default(), reserved_bytes: 0 }
    }

    /// The same volume, with a reserve of `bytes` of free space.
    pub fn with_reserve(&self, bytes: u64) -> Self {
        Self { reserved_bytes: bytes, ..self.clone() }
    }

    /// Why writing has stopped; `None` if there was no disk error.
    pub fn poison(&self) -> Option<&Poison> {
        self.poison.get()
    }

    pub fn running_writes(&self) -> Option<RunningWrites> {
        self.activity.running()
    }

    fn guard_file(&self, path: &str, file: Arc<dyn VolumeFile>) -> Arc<dyn VolumeFile> {
        Arc::new(GuardedFile {
            inner: file,
            path: self.inner.name(path),
            poison: Arc::clone(&self.poison),
            activity: self.activity.open_file(),
            volume: Arc::clone(&self.inner),
            reserved_bytes: self.reserved_bytes,
        })
    }
}

fn check_poison(poison: &OnceLock<Poison>) -> io::Result<()> {
    poison.get().map_or(Ok(()), |poison| Err(io::Error::other(poison.clone())))
}

/// Stops all writes and returns the cause. The first cause is kept.
fn stop_writes(
    poison: &OnceLock<Poison>,
    path: &str,
    what: &'static str,
    error: &io::Error,
) -> io::Error {
    let reason = error.to_string();
    io::Error::other(poison.get_or_init(|| Poison { path: path.to_owned(), what, reason }).clone())
}

impl Volume for GuardedVolume {
    fn create(&self, path: &str) -> io::Result<Arc<dyn VolumeFile>> {
        check_poison(&self.poison)?;
        Ok(self.guard_file(path, self.activity.count(|| self.inner.create(path))?))
    }

    fn open(&self, path: &str) -> io::Result<Arc<dyn VolumeFile>> {
        Ok(self.guard_file(path, self.inner.open(path)?))
    }

    fn read_uncached(&self, path: &str, offset: u64, bytes_max: usize) -> io::Result<Bytes> {
        self.inner.read_uncached(path, offset, bytes_max)
    }

    fn list(&self, folder: &str) -> io::Result<Vec<String>> {
        self.inner.list(folder)
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        check_poison(&self.poison)?;
        self.activity.count(|| self.inner.rename(from, to))
    }

    fn remove(&self, path: &str) -> io::Result<()> {
        check_poison(&self.poison)?;
        self.inner.remove(path)
    }

    fn remove_folder(&self, path: &str) -> io::Result<()> {
        check_poison(&self.poison)?;
        self.inner.remove_folder(path)
    }

    fn make_folder(&self, path: &str) -> io::Result<()> {
        check_poison(&self.poison)?;
        self.inner.make_folder(path)
    }

    fn sync_folder(&self, path: &str) -> io::Result<()> {
        check_poison(&self.poison)?;
        self.activity.count(|| self.inner.sync_folder(path)).map_err(|error| {
            // The folder could not be opened for lack of a file descriptor. Nothing was synced, so nothing is
            // lost.
            if open_files::none_left(&error) {
                return error;
            }
            stop_writes(&self.poison, &self.inner.name(path), "synced", &error)
        })
    }

    fn available_bytes(&self) -> io::Result<u64> {
        self.inner.available_bytes()
    }

    fn open_files_max(&self) -> usize {
        self.inner.open_files_max()
    }

    fn name(&self, path: &str) -> String {
        self.inner.name(path)
    }
}

impl GuardedFile {
    fn check_free_space(&self, bytes: usize) -> io::Result<()> {
        if self.reserved_bytes == 0 {
            return Ok(());
        }
        // If the free space is unknown, the write is tried.
        let available = self.volume.available_bytes().unwrap_or(u64::MAX);
        if available.saturating_sub(bytes as u64) < self.reserved_bytes {
            let why = format!(
                "{available} bytes are free, of which {} are reserved",
                self.reserved_bytes
            );
            return Err(io::Error::new(io::ErrorKind::StorageFull, why));
        }
        Ok(())
    }

    fn stop_writes_on_error(&self, result: io::Result<()>) -> io::Result<()> {
        result.map_err(|error| {
            if is_full(&error) {
                return error;
            }
            stop_writes(&self.poison, &self.path, "written", &error)
        })
    }
}

impl VolumeFile for GuardedFile {
    fn bytes(&self) -> io::Result<u64> {
        self.inner.bytes()
    }

    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        self.inner.read_at(offset, buffer)
    }

    fn read_from_memory(&self, offset: u64, buffer: &mut [u8]) -> bool {
        self.inner.read_from_memory(offset, buffer)
    }

    fn write_at(&self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        check_poison(&self.poison)?;
        self.check_free_space(bytes.len())?;
        let written = self.activity.count_write(bytes.len(), || self.inner.write_at(offset, bytes));
        self.stop_writes_on_error(written)
    }

    fn set_bytes(&self, bytes: u64) -> io::Result<()> {
        check_poison(&self.poison)?;
        self.stop_writes_on_error(self.inner.set_bytes(bytes))
    }

    fn sync_data(&self) -> io::Result<()> {
        check_poison(&self.poison)?;
        let synced = self.activity.count_sync(|| self.inner.sync_data());
        synced.map_err(|error| stop_writes(&self.poison, &self.path, "synced", &error))
    }
}
