//! Counts the writes and syncs of a volume, so that an observer with a clock can tell a hanging disk from a slow one.

use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::SeqCst;

/// The state of a volume on which a write or sync is running.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RunningWrites {
    /// How many writes and syncs have ended before.
    pub ended: u64,
    /// Written bytes of all files that are not synced yet. A sync of any file may have to wait for them.
    pub unsynced_bytes: u64,
}

#[derive(Debug, Default)]
pub(super) struct VolumeActivity {
    begun: AtomicU64,
    ended: AtomicU64,
    unsynced_bytes: AtomicU64,
}

/// The share of one open file in the activity of its volume.
#[derive(Debug)]
pub(super) struct FileActivity {
    volume: Arc<VolumeActivity>,
    unsynced_bytes: AtomicU64,
}

impl VolumeActivity {
    pub fn running(&self) -> Option<RunningWrites> {
        let (ended, unsynced_bytes) = (self.ended.load(SeqCst), self.unsynced_bytes.load(SeqCst));
        (self.begun.load(SeqCst) > ended).then_some(RunningWrites { ended, unsynced_bytes })
    }

    pub fn count<T>(&self, operation: impl FnOnce() -> T) -> T {
        self.begun.fetch_add(1, SeqCst);
        let result = operation();
        self.ended.fetch_add(1, SeqCst);
        result
    }

    pub fn open_file(self: &Arc<Self>) -> FileActivity {
        FileActivity { volume: Arc::clone(self), unsynced_bytes: AtomicU64::new(0) }
    }
}

impl FileActivity {
    pub fn count_write<T>(&self, bytes: usize, write: impl FnOnce() -> T) -> T {
        self.volume.unsynced_bytes.fetch_add(bytes as u64, SeqCst);
        self.unsynced_bytes.fetch_add(bytes as u64, SeqCst);
        self.volume.count(write)
    }

    pub fn count_sync<T>(&self, sync: impl FnOnce() -> T) -> T {
        let result = self.volume.count(sync);
        self.release_bytes();
        result
    }

    fn release_bytes(&self) {
        self.volume.unsynced_bytes.fetch_sub(self.unsynced_bytes.swap(0, SeqCst), SeqCst);
    }
}

impl Drop for FileActivity {
    fn drop(&mut self) {
        self.release_bytes();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn running_sync_has_bytes_of_all_open_files() {
        let volume = Arc::new(VolumeActivity::default());
        let (first, second) = (volume.open_file(), volume.open_file());
        first.count_write(10, || ());
        second.count_write(5, || ());
        assert_eq!(volume.running(), None);
        let running = |ended, unsynced_bytes| Some(RunningWrites { ended, unsynced_bytes });
        assert_eq!(first.count_sync(|| volume.running()), running(2, 15));
        assert_eq!(first.count_sync(|| volume.running()), running(3, 5));
        drop(second);
        assert_eq!(volume.count(|| volume.running()), running(4, 0));
    }
}
