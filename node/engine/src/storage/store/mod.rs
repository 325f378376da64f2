//! The store: the sealed files that form the state, and all changes to this set of files.
//!
//! A change writes new files, syncs them and their folders, reads them back, and then replaces the checkpoint
//! in the catalogue. A crash before the replacement leaves new files that no checkpoint contains; a crash
//! after it leaves the old ones. The next start removes both. Files of a checkpoint are never written to.
//!
//! A seal writes the overlay, the part of the state in memory, to immutable files. A fenced file is damaged and is
//! not read.

mod commit;
mod content_digest;
mod error;
mod fence;
mod file_check;
mod key_runs;
mod local_copy;
mod merge;
mod obsolete;
mod output;
mod parts;
mod present;
mod rebuild;
mod received;
mod received_merge;
mod reclaim;
mod scrub;
mod seal;
mod staging;
mod standby;
mod trace_runs;
mod view;

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use parking_lot::{Mutex, RwLock};
use uuid::Uuid;

use super::activity::RunningWrites;
use super::aside::{self, SetAside};
use super::catalogue::{Catalogue, CatalogueError, FILE_NAME};
use super::checkpoint::{Checkpoint, FileMeta};
use super::fence::Fence;
use super::files::Files;
use super::guard::{GuardedVolume, Poison};
use super::identity::{Identity, Origin};
use super::names::{DAMAGED_FOLDER, RECORDS_FOLDER, RUNS_FOLDER, STAGING_FOLDER};
use super::recovery::Recovery;
use super::scrub_record::ScrubRecord;
use super::sealed::Sealed;
use super::table::retain_saved_checksums;
use super::terms::EntryMark;
use super::volume::{DirectoryVolume, Volume};
pub use content_digest::SealHash;
pub use error::{OpenError, StoreError};
pub use file_check::FileCheck;
use file_check::RecentFiles;
pub use key_runs::KeyEntries;
pub use merge::{Interruption, MergePlan};
use obsolete::Obsolete;
pub use obsolete::Pin;
pub use rebuild::{Rebuild, RebuildStep, Rebuilt};
pub use reclaim::{Reclaimed, RemovedPart, RemovedPartOf, Share};
pub use scrub::{ScrubPass, ScrubStep};
pub use seal::SealInput;
pub use staging::{SealedFile, Staged};
use view::View;

/// Default size of the block cache, in bytes.
pub const CACHE_BYTES_DEFAULT: u64 = 64 << 20;

/// Options for opening a store.
#[derive(Debug, Clone)]
pub struct Options {
    /// The limit of the block cache, in bytes. It covers blocks of all files, including their indexes and
    /// filters.
    pub cache_bytes: u64,
}

impl Default for Options {
    fn default() -> Self {
        Self { cache_bytes: CACHE_BYTES_DEFAULT }
    }
}

/// The sealed state of one volume. Clones refer to the same store.
///
/// All methods may wait for the disk. Only one seal runs at a time, and only one merge or reclaim. A seal
/// does not wait for a merge, and readers wait for neither.
#[derive(Debug, Clone)]
pub struct Store {
    shared: Arc<Shared>,
    /// Free space that new files must leave, in bytes.
    reserved_bytes: u64,
}

#[derive(Debug)]
struct Shared {
    volume: GuardedVolume,
    files: Files,
    catalogue: Catalogue,
    view: RwLock<View>,
    /// Allows one change of the checkpoint at a time. It is held while the catalogue is written, which may
    /// take a second, so readers and pins must not wait for it. It is locked before `changes`.
    committing: Mutex<()>,
    changes: Mutex<Changes>,
    /// Damaged files of the state. They change only under the lock of `changes`. That lock is also held while files are
    /// removed, and a status must not wait for the disk.
    fenced: Mutex<BTreeMap<String, FileMeta>>,
    /// The number of files that have left `fenced`. It changes only under the lock of `changes`.
    repairs: AtomicU64,
    scrub_record: Mutex<ScrubRecord>,
    recent_files: Mutex<RecentFiles>,
    /// Allows one seal at a time.
    sealing: Mutex<()>,
    /// Merges of different seals share it. Reclaims and other replacements of files run alone.
    rewriting: RwLock<()>,
    /// Shared with each [`Interruption`].
    interruptions: Arc<()>,
    pins: Arc<()>,
    /// Incremented when the files of another member become the state.
    replacements: AtomicU64,
    stopped: AtomicBool,
}

/// Data that only changes of the state use. It is never locked during a write.
#[derive(Debug, Default)]
struct Changes {
    /// Files that are no longer part of the state, but not removed yet.
    obsolete: Vec<Obsolete>,
    /// Files in the staging folder that are complete and have the right digest.
    staged: BTreeSet<String>,
    /// Files in the staging folder from an earlier process. They can be readable and yet not be on the disk.
    inherited: BTreeSet<String>,
}

impl Store {
    /// Opens the store on a volume that this process has locked. A volume without an id gets the one that
    /// `new_volume_id` returns. Files from an interrupted change are removed. A damaged catalogue is an
    /// error. Missing and short files are fenced, recent ones that cannot be identified, and those that the scrubber
    /// has recorded as damaged. Other damage is reported when it is read.
    pub fn open(
        volume: Arc<dyn Volume>,
        options: &Options,
        new_volume_id: impl FnOnce() -> Uuid,
    ) -> Result<Self, OpenError> {
        let store = Self::open_with_all_files(volume, options, new_volume_id)?;
        store.remove_unlisted_files()?;
        Ok(store)
    }

    /// Removes the files of an interrupted change. Call it before the first change, and only if the catalogue is
    /// current: an older one lacks files with acknowledged events.
    pub fn remove_unlisted_files(&self) -> Result<(), OpenError> {
        let (volume, checkpoint) = (&self.shared.volume, self.checkpoint());
        let listed: BTreeSet<_> =
            checkpoint.iter().flat_map(|it| it.files()).map(|it| &it.name).collect();
        let failed = |path: &str, source| OpenError::Io { path: volume.name(path), source };
        for folder in [RECORDS_FOLDER, RUNS_FOLDER] {
            for name in volume.list(folder).map_err(|it| failed(folder, it))? {
                let path = format!("{folder}/{name}");
                if !listed.contains(&path) {
                    volume.remove(&path).map_err(|it| failed(&path, it))?;
                }
            }
        }
        retain_saved_checksums(volume, checkpoint.iter().flat_map(|it| it.files()));
        Ok(())
    }

    fn open_with_all_files(
        volume: Arc<dyn Volume>,
        options: &Options,
        new_volume_id: impl FnOnce() -> Uuid,
    ) -> Result<Self, OpenError> {
        let aside = aside::execute_request(&*volume)
            .map_err(|source| OpenError::Io { path: volume.name(""), source })?;
        if let Some(folder) = aside {
            tracing::warn!(
                target: crate::LOG_TARGET,
                folder,
                "the data of the volume was set aside; the node starts with an empty volume"
            );
        }
        let volume = GuardedVolume::new(volume);
        let shared: Arc<dyn Volume> = Arc::new(volume.clone());
        let files = Files::new(Arc::clone(&shared), options.cache_bytes);
        let catalogue = Catalogue::open(shared, new_volume_id)?;
        let io = |path: &str| {
            let path = volume.name(path);
            move |source| OpenError::Io { path, source }
        };
        for folder in [RECORDS_FOLDER, RUNS_FOLDER, STAGING_FOLDER, DAMAGED_FOLDER] {
            volume.make_folder(folder).map_err(io(folder))?;
        }
        volume.sync_folder("").map_err(io(""))?;

        let checkpoint = catalogue.checkpoint();
        let view = View::new(&files, checkpoint.clone(), None, &BTreeSet::new());
        view.sealed.identify_recent_files();
        let scrub_record = ScrubRecord::load(&volume).unwrap_or_default();
        let mut reported = files.reports().take();
        reported.extend(scrub_record.damaged_files.iter().cloned());
        let mut missing: BTreeMap<String, FileMeta> = checkpoint
            .iter()
            .flat_map(|checkpoint| checkpoint.files())
            .map(|file| (file.name.clone(), file.clone()))
            .collect();
        for folder in [RECORDS_FOLDER, RUNS_FOLDER] {
            for name in volume.list(folder).map_err(io(folder))? {
                let path = format!("{folder}/{name}");
                let Some(listed) = missing.get(&path) else { continue };
                let bytes = volume.open(&path).and_then(|file| file.bytes());
                if !reported.contains(&path) && !bytes.is_ok_and(|bytes| bytes < listed.bytes) {
                    missing.remove(&path);
                }
            }
        }
        // Any damaged file may have the remains of a missing one.
        if missing.is_empty() {
            for name in volume.list(DAMAGED_FOLDER).map_err(io(DAMAGED_FOLDER))? {
                let path = format!("{DAMAGED_FOLDER}/{name}");
                volume.remove(&path).map_err(io(&path))?;
            }
        }
        let staging = volume.list(STAGING_FOLDER).map_err(io(STAGING_FOLDER))?.into_iter();
        let inherited = staging.map(|name| format!("{STAGING_FOLDER}/{name}")).collect();
        let shared = Shared {
            volume,
            files,
            catalogue,
            view: RwLock::new(view),
            committing: Mutex::default(),
            changes: Mutex::new(Changes { inherited, ..Changes::default() }),
            fenced: Mutex::new(missing),
            repairs: AtomicU64::new(0),
            scrub_record: Mutex::new(scrub_record),
            recent_files: Mutex::default(),
            sealing: Mutex::default(),
            rewriting: RwLock::default(),
            interruptions: Arc::default(),
            pins: Arc::default(),
            replacements: AtomicU64::new(0),
            stopped: AtomicBool::new(false),
        };
        Ok(Self { shared: Arc::new(shared), reserved_bytes: 0 })
    }

    /// The same store, whose new files leave `bytes` bytes of the disk free. A write that would use them
    /// fails as on a full disk, and can be tried again.
    #[must_use]
    pub fn with_reserve(&self, bytes: u64) -> Self {
        Self { shared: Arc::clone(&self.shared), reserved_bytes: bytes }
    }

    /// The same store, whose new files leave so many more bytes of the disk free.
    #[must_use]
    pub fn with_added_reserve(&self, bytes: u64) -> Self {
        self.with_reserve(self.reserved_bytes.saturating_add(bytes))
    }

    /// The volume for new files.
    fn volume(&self) -> GuardedVolume {
        self.shared.volume.with_reserve(self.reserved_bytes)
    }

    /// Opens the store in a folder. Creates the folder if needed, and locks it.
    /// Keeps all files until [`Self::remove_unlisted_files`].
    pub fn open_folder(
        path: &Path,
        options: &Options,
        new_volume_id: impl FnOnce() -> Uuid,
    ) -> Result<Self, OpenError> {
        Self::open_with_all_files(Arc::new(DirectoryVolume::open(path)?), options, new_volume_id)
    }

    /// Like [`Self::set_aside_all`], for a folder that cannot be opened as a store.
    pub fn set_aside_folder(path: &Path, name: &str) -> std::io::Result<()> {
        aside::request_set_aside(&DirectoryVolume::open(path).map_err(std::io::Error::other)?, name)
    }

    /// The full path of the volume's folder, for messages.
    pub fn folder(&self) -> String {
        self.shared.volume.name("")
    }

    /// The id of this volume. It is created with the volume and never changed.
    pub fn volume_id(&self) -> Uuid {
        self.shared.catalogue.volume_id()
    }

    /// The member that the volume belongs to; `None` before a node is initialised or joins a store.
    pub fn identity(&self) -> Option<Identity> {
        self.shared.catalogue.identity()
    }

    /// The backup that the store was restored from on this volume, if any.
    pub fn origin(&self) -> Option<Origin> {
        self.shared.catalogue.origin()
    }

    /// The fence of this volume's member, if it is fenced.
    pub fn member_fence(&self) -> Option<Fence> {
        self.shared.catalogue.fence()
    }

    /// The recovery with which the current epoch began, if this volume's member continued the store.
    pub fn recovery(&self) -> Option<Recovery> {
        self.shared.catalogue.recovery()
    }

    /// Fences the member of this volume. The fence is on stable storage when this returns.
    pub fn fence_member(&self, fence: Fence) -> Result<(), CatalogueError> {
        self.shared.catalogue.set_fence(fence)
    }

    /// The damage by which the log has lost data, until other members have replaced that data.
    pub fn log_damage(&self) -> Option<String> {
        self.shared.catalogue.log_damage()
    }

    /// Changes [`Self::log_damage`] durably.
    pub fn set_log_damage(&self, damage: Option<String>) -> Result<(), CatalogueError> {
        self.shared.catalogue.set_log_damage(damage)
    }

    /// Records that a log entry is committed. This is stored with the checkpoint that covers it.
    pub fn record_committed(&self, mark: EntryMark) {
        self.shared.catalogue.record_committed(mark);
    }

    /// Whether an entry cannot be in one log with the recorded ones.
    pub fn contradicts_history(&self, mark: EntryMark) -> bool {
        self.shared.catalogue.contradicts_history(mark)
    }

    /// A few recorded entries of each term, up to a log index.
    pub fn history_up_to(&self, index: u64) -> Vec<EntryMark> {
        self.shared.catalogue.terms_up_to(index).marks().collect()
    }

    /// Records that another member has the log up to a committed entry on stable storage. This is stored with
    /// the next checkpoint.
    pub fn raise_high_water(&self, node_id: u64, log_index: u64) {
        self.shared.catalogue.raise_high_water(node_id, log_index);
    }

    /// The highest committed log index seen on another member; 0 if there was none.
    pub fn high_water(&self, node_id: u64) -> u64 {
        self.shared.catalogue.high_water(node_id)
    }

    /// Moves the member of this volume to another epoch and removes its fence, in one transaction.
    pub fn recover(&self, identity: Identity, recovery: Recovery) -> Result<(), CatalogueError> {
        self.shared.catalogue.recover(identity, recovery)
    }

    /// Requests that the next start sets aside all data of the volume and begins with an empty one. The
    /// request is durable when this returns.
    pub fn set_aside_all(&self, name: &str) -> Result<(), StoreError> {
        aside::request_set_aside(&self.shared.volume, name).map_err(StoreError::io(""))
    }

    /// All folders with set-aside data on the volume.
    pub fn list_set_aside(&self) -> Result<Vec<SetAside>, StoreError> {
        aside::list(&self.shared.volume).map_err(StoreError::io(aside::FOLDER))
    }

    /// Deletes a folder with set-aside data and returns its size in bytes; `None` if it does not exist.
    pub fn delete_set_aside(&self, name: &str) -> Result<Option<u64>, StoreError> {
        aside::delete(&self.shared.volume, name).map_err(StoreError::io(aside::FOLDER))
    }

    /// Assigns an identity to the volume. It is on stable storage when this returns. Assigning the same
    /// identity again changes nothing; another one is refused.
    pub fn assign(&self, offered: Identity) -> Result<(), CatalogueError> {
        self.shared.catalogue.assign(offered)
    }

    /// The current checkpoint; `None` before the first seal.
    pub fn checkpoint(&self) -> Option<Arc<Checkpoint>> {
        self.shared.view.read().checkpoint.clone()
    }

    /// The current sealed files, for reading. They are not removed while the view is in use.
    pub fn sealed(&self) -> Arc<Sealed> {
        Arc::clone(&self.shared.view.read().sealed)
    }

    /// The current checkpoint and its files.
    pub fn checkpoint_and_sealed(&self) -> (Option<Arc<Checkpoint>>, Arc<Sealed>) {
        let view = self.shared.view.read();
        (view.checkpoint.clone(), Arc::clone(&view.sealed))
    }

    /// How often the files of another member became the state since the store was opened.
    pub fn replacements(&self) -> u64 {
        self.shared.replacements.load(Ordering::Relaxed)
    }

    /// The number of blocks that were read from files since the store was opened, because they were not in
    /// the cache.
    pub fn blocks_read(&self) -> u64 {
        self.shared.files.cache().missed()
    }

    /// How many of [`Self::blocks_read`] had to wait for the disk.
    pub fn disk_reads(&self) -> u64 {
        self.shared.files.cache().disk_reads()
    }

    /// Memory of the block cache, in bytes.
    pub fn cache_bytes(&self) -> u64 {
        self.shared.files.cache().bytes()
    }

    /// The limit of the block cache, in bytes.
    pub fn cache_bytes_max(&self) -> u64 {
        self.shared.files.cache().capacity()
    }

    /// Changes the limit of the block cache, in bytes, and evicts blocks beyond it.
    pub fn set_cache_bytes_max(&self, bytes: u64) {
        if bytes < self.cache_bytes_max() {
            self.sealed().runs().for_each(|run| run.release_filter());
        }
        self.shared.files.cache().set_capacity(bytes);
    }

    /// The free space of the volume, in bytes.
    pub fn available_bytes(&self) -> Result<u64, StoreError> {
        self.shared.volume.available_bytes().map_err(StoreError::io(""))
    }

    /// Why writing has stopped, after a failed sync or write. The node must then stop.
    pub fn poison(&self) -> Option<Poison> {
        self.shared.volume.poison().cloned()
    }

    /// The progress of writes and syncs; `None`: none is running. Never waits.
    pub fn running_writes(&self) -> Option<RunningWrites> {
        self.shared.volume.running_writes()
    }

    /// Stops the store: long operations end early with [`StoreError::Stopped`].
    pub fn stop(&self) {
        self.shared.stopped.store(true, Ordering::Relaxed);
    }

    /// Bytes on disk by part: `records`, `runs`, `staging`, `catalogue`, and `obsolete` for replaced files
    /// that a reader or a [`Pin`] still uses.
    pub fn bytes(&self) -> Result<BTreeMap<&'static str, u64>, StoreError> {
        let mut parts = BTreeMap::new();
        if let Some(checkpoint) = self.checkpoint() {
            let records: u64 = checkpoint.records.iter().map(|records| records.file.bytes).sum();
            parts.insert(RECORDS_FOLDER, records);
            parts.insert(RUNS_FOLDER, checkpoint.file_bytes() - records);
        }
        let volume = &self.shared.volume;
        let size = |path: &str| volume.open(path).and_then(|file| file.bytes());
        let mut staging = 0;
        for name in volume.list(STAGING_FOLDER).map_err(StoreError::io(STAGING_FOLDER))? {
            // A file that was installed in the meantime is counted in its new folder.
            staging += size(&format!("{STAGING_FOLDER}/{name}")).unwrap_or(0);
        }
        parts.insert(STAGING_FOLDER, staging);
        parts.insert("catalogue", size(FILE_NAME).map_err(StoreError::io(FILE_NAME))?);
        let changes = self.shared.changes.lock();
        parts.insert("obsolete", changes.obsolete.iter().map(Obsolete::bytes).sum());
        Ok(parts)
    }
}

impl Shared {
    fn check_running(&self) -> Result<(), StoreError> {
        if self.stopped.load(Ordering::Relaxed) { Err(StoreError::Stopped) } else { Ok(()) }
    }
}
