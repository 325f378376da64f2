//! A volume in memory that loses unsynced changes at a crash. Tests can make its calls fail, and can fill, damage or
//! freeze it. Clones share the volume.

mod contents;
mod image;

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;

use parking_lot::Mutex;

pub use self::contents::Contents;
use crate::storage::volume::{Volume, VolumeFile};

/// Which unsynced changes survive a crash.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Survival {
    /// None: the minimum that a disk guarantees.
    Nothing,
    /// All: the system wrote them back before the crash.
    Everything,
    /// A random part of the sectors, sizes, names and removals. The number is the seed.
    Some(u64),
    /// All but a random part of the last write. The number is the seed.
    Torn(u64),
    /// All, since only the process ended. A later crash can still lose unsynced changes, and reads still return the
    /// sectors that a failed sync has lost.
    Process,
}

/// The error of a failed call.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fault {
    /// The disk is broken.
    Eio,
    /// The disk is full. Half of the bytes of a failed write are written.
    Enospc,
    /// The process has no file descriptor left.
    Emfile,
}

/// The kind of calls that fail or are recorded.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Calls {
    /// All changes of the volume, including syncs.
    Changes,
    /// Changes that take space: creations, writes, growth, renames and folders.
    Growth,
    /// Syncs of files and folders.
    Syncs,
    /// Reads and openings.
    Reads,
    /// Calls that need a file descriptor.
    Opens,
}

#[derive(Debug, Clone, Copy)]
struct FaultPlan {
    calls: Calls,
    /// The number of calls that succeed before the first failure.
    after: u64,
    /// The number of calls that fail after that.
    times: u64,
    refused: u64,
    fault: Fault,
}

/// The state of the volume before one call. Tests can simulate a crash at that time.
#[derive(Debug, Clone)]
pub struct Image {
    state: State,
    /// The last value that the test had set with [`FaultyVolume::mark`].
    pub mark: u64,
}

#[derive(Debug, Clone, Default)]
pub struct FaultyVolume {
    state: Arc<Mutex<State>>,
}

type FileId = u64;

#[derive(Debug, Clone, Default)]
struct State {
    files: BTreeMap<FileId, Contents>,
    live: Names,
    durable: Names,
    next_file: FileId,
    last_write: Option<LastWrite>,
    capacity: Option<u64>,
    frozen: bool,
    plan: Option<FaultPlan>,
    /// Outlives the plan that a later one replaces.
    has_failed: bool,
    changes: u64,
    recording: Option<Recording>,
    mark: u64,
}

#[derive(Debug, Clone)]
struct Recording {
    calls: Calls,
    images: Vec<Image>,
}

#[derive(Debug, Clone, Default)]
struct Names {
    files: BTreeMap<String, FileId>,
    folders: BTreeSet<String>,
}

#[derive(Debug, Clone)]
struct LastWrite {
    file: FileId,
    offset: usize,
    before: Arc<Vec<u8>>,
    bytes: usize,
}

#[derive(Debug)]
struct FaultyFile {
    state: Arc<Mutex<State>>,
    file: FileId,
}

impl FaultyVolume {
    /// Lets `after` calls of this kind succeed, and the next `times` calls fail.
    pub fn fail(&self, calls: Calls, after: u64, times: u64, fault: Fault) {
        self.state.lock().plan = Some(FaultPlan { calls, after, times, refused: 0, fault });
    }

    /// Cancels the plan of [`Self::fail`]. Returns the number of calls that have failed.
    pub fn heal(&self) -> u64 {
        let mut state = self.state.lock();
        state.has_failed = false;
        state.plan.take().map_or(0, |plan| plan.refused)
    }

    /// Whether a call has failed because of [`Self::fail`], since the last crash or [`Self::heal`].
    pub fn has_failed(&self) -> bool {
        self.state.lock().has_failed
    }

    /// Sets the maximum total size of all files. `None`: no limit.
    pub fn set_capacity(&self, bytes: Option<u64>) {
        self.state.lock().capacity = bytes;
    }

    /// The total size of all files.
    pub fn used_bytes(&self) -> u64 {
        self.state.lock().used()
    }

    /// Makes all later calls fail without an effect, so that destructors cannot change the volume after a crash.
    pub fn freeze(&self) {
        self.state.lock().frozen = true;
    }

    /// The number of calls that have changed the volume.
    pub fn changes(&self) -> u64 {
        self.state.lock().changes
    }

    /// Starts to keep an image before every change.
    pub fn record(&self) {
        self.record_before(Calls::Changes);
    }

    /// Starts to keep an image before every call of this kind.
    pub fn record_before(&self, calls: Calls) {
        self.state.lock().recording = Some(Recording { calls, images: Vec::new() });
    }

    /// Sets the mark of all later images.
    pub fn mark(&self, mark: u64) {
        self.state.lock().mark = mark;
    }

    /// Returns the images, and stops keeping them.
    pub fn take_images(&self) -> Vec<Image> {
        self.state.lock().recording.take().map_or_default(|recording| recording.images)
    }

    /// An image of the current volume.
    pub fn image(&self) -> Image {
        self.state.lock().image()
    }

    /// The volume after a crash at this moment. The original does not change.
    #[must_use]
    pub fn crash(&self, survival: Survival) -> Self {
        self.image().crash(survival)
    }

    /// The paths of all files and their sizes.
    pub fn files(&self) -> Vec<(String, usize)> {
        let state = self.state.lock();
        let size = |file: &FileId| state.files[file].live().len();
        state.live.files.iter().map(|(path, file)| (path.clone(), size(file))).collect()
    }

    /// The bytes of a file.
    pub fn contents(&self, path: &str) -> Vec<u8> {
        let state = self.state.lock();
        state.files[&state.live.files[path]].live().to_vec()
    }

    /// Damages a file: replaces bytes, also on the medium. Does not extend the file.
    pub fn overwrite(&self, path: &str, offset: usize, bytes: &[u8]) {
        let mut state = self.state.lock();
        let file = state.live.files[path];
        state.files.get_mut(&file).expect("a name has a file").damage(offset, bytes);
    }
}

fn parent(path: &str) -> &str {
    path.rsplit_once('/').map_or("", |(folder, _)| folder)
}

impl State {
    fn image(&self) -> Image {
        let state = Self { recording: None, plan: None, has_failed: false, ..self.clone() };
        Image { state, mark: self.mark }
    }

    fn used(&self) -> u64 {
        self.live.files.values().map(|file| self.files[file].live().len() as u64).sum()
    }

    /// Counts a call of these kinds. Returns an error if the call must fail.
    fn call(&mut self, kinds: &[Calls]) -> io::Result<()> {
        if self.frozen {
            return Err(io::Error::other("the volume is frozen"));
        }
        if kinds.contains(&Calls::Changes) {
            self.changes += 1;
        }
        if self.recording.as_ref().is_some_and(|recording| kinds.contains(&recording.calls)) {
            let image = self.image();
            self.recording.as_mut().expect("recording is on").images.push(image);
        }
        match &mut self.plan {
            Some(plan) if kinds.contains(&plan.calls) => {
                if plan.after > 0 {
                    plan.after -= 1;
                } else if plan.refused < plan.times {
                    plan.refused += 1;
                    self.has_failed = true;
                    return Err(plan.fault.into());
                }
                Ok(())
            }
            _ => Ok(()),
        }
    }

    fn file(&self, path: &str) -> io::Result<FileId> {
        self.live.files.get(path).copied().ok_or_else(|| io::ErrorKind::NotFound.into())
    }

    fn in_folder(&self, path: &str) -> io::Result<()> {
        let folder = parent(path);
        if folder.is_empty() || self.live.folders.contains(folder) {
            return Ok(());
        }
        Err(io::ErrorKind::NotFound.into())
    }
}

impl From<Fault> for io::Error {
    fn from(fault: Fault) -> Self {
        match fault {
            Fault::Eio => Self::from_raw_os_error(5),
            Fault::Enospc => Self::from_raw_os_error(28),
            Fault::Emfile => Self::from_raw_os_error(24),
        }
    }
}

impl Volume for FaultyVolume {
    fn create(&self, path: &str) -> io::Result<Arc<dyn VolumeFile>> {
        let mut state = self.state.lock();
        state.call(&[Calls::Changes, Calls::Growth, Calls::Opens])?;
        state.in_folder(path)?;
        if state.live.files.contains_key(path) {
            return Err(io::ErrorKind::AlreadyExists.into());
        }
        let file = state.next_file;
        state.next_file += 1;
        state.files.insert(file, Contents::default());
        state.live.files.insert(path.to_owned(), file);
        Ok(Arc::new(FaultyFile { state: Arc::clone(&self.state), file }))
    }

    fn open(&self, path: &str) -> io::Result<Arc<dyn VolumeFile>> {
        let mut state = self.state.lock();
        state.call(&[Calls::Reads, Calls::Opens])?;
        let file = state.file(path)?;
        Ok(Arc::new(FaultyFile { state: Arc::clone(&self.state), file }))
    }

    fn list(&self, folder: &str) -> io::Result<Vec<String>> {
        let mut state = self.state.lock();
        state.call(&[Calls::Reads, Calls::Opens])?;
        if state.live.files.contains_key(folder) {
            return Err(io::ErrorKind::NotADirectory.into());
        }
        if !folder.is_empty() && !state.live.folders.contains(folder) {
            return Err(io::ErrorKind::NotFound.into());
        }
        let paths = state.live.files.keys().chain(&state.live.folders);
        let mut names: Vec<_> = paths
            .filter(|path| parent(path) == folder)
            .map(|path| path.rsplit('/').next().unwrap_or(path).to_owned())
            .collect();
        names.sort_unstable();
        Ok(names)
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        let mut state = self.state.lock();
        state.call(&[Calls::Changes, Calls::Growth])?;
        state.in_folder(to)?;
        let file = state.file(from)?;
        state.live.files.remove(from);
        state.live.files.insert(to.to_owned(), file);
        Ok(())
    }

    fn remove(&self, path: &str) -> io::Result<()> {
        let mut state = self.state.lock();
        state.call(&[Calls::Changes])?;
        state.file(path)?;
        state.live.files.remove(path);
        Ok(())
    }

    fn remove_folder(&self, path: &str) -> io::Result<()> {
        let mut state = self.state.lock();
        state.call(&[Calls::Changes])?;
        let inside = state.live.files.keys().chain(&state.live.folders);
        if inside.into_iter().any(|name| parent(name) == path) {
            return Err(io::ErrorKind::DirectoryNotEmpty.into());
        }
        let removed = state.live.folders.remove(path);
        removed.then_some(()).ok_or_else(|| io::ErrorKind::NotFound.into())
    }

    fn make_folder(&self, path: &str) -> io::Result<()> {
        let mut state = self.state.lock();
        state.call(&[Calls::Changes, Calls::Growth])?;
        state.in_folder(path)?;
        state.live.folders.insert(path.to_owned());
        Ok(())
    }

    fn sync_folder(&self, path: &str) -> io::Result<()> {
        let mut state = self.state.lock();
        state.call(&[Calls::Changes, Calls::Syncs, Calls::Opens])?;
        let State { live, durable, .. } = &mut *state;
        durable.files.retain(|name, _| parent(name) != path);
        durable.folders.retain(|name| parent(name) != path);
        let files = live.files.iter().filter(|(name, _)| parent(name) == path);
        durable.files.extend(files.map(|(name, file)| (name.clone(), *file)));
        let folders = live.folders.iter().filter(|name| parent(name) == path);
        durable.folders.extend(folders.cloned());
        Ok(())
    }

    fn available_bytes(&self) -> io::Result<u64> {
        let state = self.state.lock();
        Ok(state.capacity.map_or(u64::MAX, |capacity| capacity.saturating_sub(state.used())))
    }

    fn name(&self, path: &str) -> String {
        path.to_owned()
    }
}

impl FaultyFile {
    fn resize(state: &mut State, file: FileId, bytes: u64) -> io::Result<()> {
        let now = state.files[&file].live().len() as u64;
        let capacity = state.capacity.unwrap_or(u64::MAX);
        if bytes > now && state.used() + (bytes - now) > capacity {
            return Err(Fault::Enospc.into());
        }
        state.files.get_mut(&file).expect("a handle has a file").resize(bytes as usize);
        Ok(())
    }

    fn put(state: &mut State, file: FileId, offset: u64, bytes: &[u8]) -> io::Result<()> {
        let before = Arc::clone(state.files[&file].live());
        let end = offset + bytes.len() as u64;
        if end > before.len() as u64 {
            Self::resize(state, file, end)?;
        }
        let offset = offset as usize;
        state.last_write = Some(LastWrite { file, offset, before, bytes: bytes.len() });
        state.files.get_mut(&file).expect("a handle has a file").write(offset, bytes);
        Ok(())
    }
}

impl VolumeFile for FaultyFile {
    fn bytes(&self) -> io::Result<u64> {
        let mut state = self.state.lock();
        state.call(&[Calls::Reads])?;
        Ok(state.files[&self.file].live().len() as u64)
    }

    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        let mut state = self.state.lock();
        state.call(&[Calls::Reads])?;
        let offset = offset as usize;
        let bytes = state.files[&self.file].live().get(offset..offset + buffer.len());
        buffer.copy_from_slice(bytes.ok_or(io::ErrorKind::UnexpectedEof)?);
        Ok(())
    }

    fn write_at(&self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        let mut state = self.state.lock();
        let called = state.call(&[Calls::Changes, Calls::Growth]);
        if let Err(error) = called {
            if error.kind() == io::ErrorKind::StorageFull {
                Self::put(&mut state, self.file, offset, &bytes[..bytes.len() / 2])?;
            }
            return Err(error);
        }
        Self::put(&mut state, self.file, offset, bytes)
    }

    fn set_bytes(&self, bytes: u64) -> io::Result<()> {
        let mut state = self.state.lock();
        state.call(&[Calls::Changes, Calls::Growth])?;
        Self::resize(&mut state, self.file, bytes)
    }

    fn sync_data(&self) -> io::Result<()> {
        let mut state = self.state.lock();
        let called = state.call(&[Calls::Changes, Calls::Syncs]);
        if state.frozen {
            return called;
        }
        if state.last_write.as_ref().is_some_and(|last| last.file == self.file) {
            // A synced write cannot be torn.
            state.last_write = None;
        }
        let contents = state.files.get_mut(&self.file).expect("a handle has a file");
        if called.is_ok() {
            contents.sync();
        } else {
            contents.lose();
        }
        called
    }
}
