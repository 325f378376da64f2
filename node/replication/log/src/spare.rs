//! Creates the next log file ahead: filling it with zeroes takes longer than an append may.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, JoinHandle};

use crate::files;

/// The next log file, finished or in progress. At most one exists.
#[derive(Debug)]
pub(super) struct Spare {
    path: PathBuf,
    /// The size of an ordinary file. A file for a single large entry is larger.
    bytes: u64,
    making: Option<JoinHandle<io::Result<(File, u64)>>>,
    /// The log waits for the file.
    is_awaited: Arc<AtomicBool>,
}

impl Spare {
    /// Starts without a file. Removes the spare file of an earlier process, which may be incomplete.
    pub fn new(path: PathBuf) -> Self {
        remove(&path);
        Self { path, bytes: u64::MAX, making: None, is_awaited: Arc::default() }
    }

    pub fn path(&self) -> &Path {
        &self.path
    }

    pub const fn has_begun(&self) -> bool {
        self.making.is_some()
    }

    /// Returns the file at [`Self::path`] if it has this size. Waits while it is being created.
    pub fn take(&mut self, bytes: u64) -> Option<File> {
        match self.wait()? {
            Ok(Ok((file, made_bytes))) if made_bytes == bytes => return Some(file),
            Ok(Ok(_of_another_size)) => {}
            Ok(Err(error)) => {
                tracing::warn!(%error, path = %self.path.display(), "the next log file could not be created ahead");
            }
            Err(_panic) => tracing::error!("creating a log file ahead panicked"),
        }
        remove(&self.path);
        None
    }

    /// Starts to create the next file after one with this size. [`Self::take`] returns the result.
    pub fn make(&mut self, bytes: u64) {
        self.bytes = self.bytes.min(bytes);
        let (path, bytes) = (self.path.clone(), self.bytes);
        let is_awaited = Arc::clone(&self.is_awaited);
        let has_time = move || !is_awaited.load(Ordering::Relaxed);
        let making = move || {
            // On a full disk an incomplete file would take the remaining space.
            let file = files::make(&path, bytes, has_time).inspect_err(|_| remove(&path))?;
            // Otherwise the first sync of an append would write all zeroes.
            file.sync_data()?;
            Ok((file, bytes))
        };
        // If no thread can start, the next file is created when it is needed.
        self.making = thread::Builder::new().name("log-spare".to_owned()).spawn(making).ok();
    }

    fn wait(&mut self) -> Option<thread::Result<io::Result<(File, u64)>>> {
        std::mem::take(&mut self.is_awaited).store(true, Ordering::Relaxed);
        self.making.take().map(JoinHandle::join)
    }
}

impl Drop for Spare {
    fn drop(&mut self) {
        drop(self.wait());
        remove(&self.path);
    }
}

fn remove(path: &Path) {
    match fs::remove_file(path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => {
            tracing::warn!(%error, path = %path.display(), "an unused log file cannot be removed");
        }
        _ => {}
    }
}
