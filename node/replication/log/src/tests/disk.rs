//! A disk that loses unsynced data, that can fail at any operation, and whose syncs can be held.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::{Condvar, Mutex};
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use reckon_engine::testing::Contents;

use crate::files::{Disk, FileNumber, LogFile, Space};

/// The timeout after which a broken test fails.
const TIMEOUT: Duration = Duration::from_secs(20);

/// The number under which this disk keeps the receipt.
pub const RECEIPT: FileNumber = 0;

/// The unsynced data that survives a crash.
#[derive(Debug, Clone, Copy)]
pub enum Survival {
    /// None: the minimum that a disk guarantees.
    Nothing,
    /// All: the system had written it back.
    Everything,
    /// All, but it is still unsynced: the process ended, but not the machine. Data that a failed sync lost can still be
    /// read.
    Process,
    /// Random sectors and files.
    Some(u64),
}

/// A folder in memory. Clones share it.
#[derive(Debug, Clone, Default)]
pub struct ForgetfulDisk {
    shared: Arc<Shared>,
}

#[derive(Debug, Default)]
struct Shared {
    state: Mutex<State>,
    changed: Condvar,
}

#[derive(Debug, Default)]
struct State {
    live: BTreeMap<FileNumber, Arc<Mutex<Contents>>>,
    durable: BTreeMap<FileNumber, Arc<Mutex<Contents>>>,
    nonce: u64,
    operations: u64,
    written_bytes: u64,
    syncs: u64,
    /// The number of the first operation that fails; all later ones fail too.
    fail_from: Option<u64>,
    /// A bug: syncs succeed but do nothing.
    ignores_syncs: bool,
    /// Whether syncs of file data wait.
    held: bool,
    waiting: usize,
}

#[derive(Debug)]
struct ForgetfulFile {
    shared: Arc<Shared>,
    contents: Arc<Mutex<Contents>>,
}

impl ForgetfulDisk {
    /// Makes all changing operations (creation, write, sync, removal) fail from the `n`-th one on, counted from 0.
    pub fn fail_from(&self, n: u64) {
        self.shared.state.lock().fail_from = Some(n);
    }

    /// The number of changing operations.
    pub fn operations(&self) -> u64 {
        self.shared.state.lock().operations
    }

    /// The number of bytes written to files.
    pub fn written_bytes(&self) -> u64 {
        self.shared.state.lock().written_bytes
    }

    /// The number of successful syncs of file data.
    pub fn syncs(&self) -> u64 {
        self.shared.state.lock().syncs
    }

    pub fn hold_syncs(&self) {
        self.shared.state.lock().held = true;
    }

    pub fn release_syncs(&self) {
        self.shared.state.lock().held = false;
        self.shared.changed.notify_all();
    }

    /// Blocks until a sync is held.
    pub fn wait_for_held_sync(&self) {
        let mut state = self.shared.state.lock();
        while state.waiting == 0 {
            let timed_out = self.shared.changed.wait_for(&mut state, TIMEOUT).timed_out();
            assert!(!timed_out, "no sync has started");
        }
    }

    /// Returns the disk after a crash at this moment. The disk itself stays unchanged, and later writes to it do not
    /// affect the returned one.
    pub fn crash(&self, survival: Survival) -> Self {
        let state = self.shared.state.lock();
        let mut chance = StdRng::seed_from_u64(match survival {
            Survival::Some(seed) => seed,
            _ => 0,
        });
        let mut keep = || match survival {
            Survival::Nothing => false,
            Survival::Everything | Survival::Process => true,
            Survival::Some(_) => chance.random(),
        };
        if let Survival::Process = survival {
            return state.copy();
        }
        let mut files = BTreeMap::new();
        let numbers: std::collections::BTreeSet<_> =
            state.live.keys().chain(state.durable.keys()).copied().collect();
        for number in numbers {
            let file = match (state.live.get(&number), state.durable.get(&number)) {
                (Some(file), Some(_)) => file,
                (Some(file), None) | (None, Some(file)) => {
                    let created = state.live.contains_key(&number);
                    if keep() != created {
                        continue;
                    }
                    file
                }
                (None, None) => unreachable!("each number is from one of the two maps"),
            };
            let contents = Contents::synced(file.lock().survivors(&mut keep));
            files.insert(number, Arc::new(Mutex::new(contents)));
        }
        State { live: files.clone(), durable: files, nonce: state.nonce, ..State::default() }.into()
    }

    /// The numbers of the files and their sizes.
    pub fn files(&self) -> Vec<(FileNumber, usize)> {
        let state = self.shared.state.lock();
        state.live.range(1..).map(|(number, file)| (*number, file.lock().live().len())).collect()
    }

    /// Changes one byte of a file on the disk.
    pub fn damage(&self, number: FileNumber, offset: usize, xor: u8) {
        let byte = self.bytes(number)[offset];
        self.overwrite(number, offset, &[byte ^ xor]);
    }

    /// Replaces bytes of a file on the disk.
    pub fn overwrite(&self, number: FileNumber, offset: usize, bytes: &[u8]) {
        self.shared.state.lock().live[&number].lock().damage(offset, bytes);
    }

    /// Shortens a file.
    pub fn cut(&self, number: FileNumber, bytes: usize) {
        self.shared.state.lock().live[&number].lock().resize(bytes);
    }

    /// The bytes of a file.
    pub fn bytes(&self, number: FileNumber) -> Vec<u8> {
        self.shared.state.lock().live[&number].lock().live().to_vec()
    }

    /// Makes all later syncs succeed without doing anything.
    pub fn ignore_syncs(&self) {
        self.shared.state.lock().ignores_syncs = true;
    }
}

impl State {
    /// Copies all files with their durable contents. A file that is in both folders is copied once.
    fn copy(&self) -> ForgetfulDisk {
        let copy = |file: &Arc<Mutex<Contents>>| Arc::new(Mutex::new(file.lock().clone()));
        let live: BTreeMap<_, _> =
            self.live.iter().map(|(number, file)| (*number, copy(file))).collect();
        let durable = self.durable.iter().map(|(number, file)| {
            (*number, live.get(number).map_or_else(|| copy(file), Arc::clone))
        });
        let durable = durable.collect();
        Self { live, durable, nonce: self.nonce, ..Self::default() }.into()
    }
}

impl From<State> for ForgetfulDisk {
    fn from(state: State) -> Self {
        // After the crash, nonces must differ from those that it may have lost.
        let state = State { nonce: state.nonce + 1000, ..state };
        Self { shared: Arc::new(Shared { state: Mutex::new(state), changed: Condvar::new() }) }
    }
}

impl Shared {
    fn operation(&self) -> io::Result<()> {
        let mut state = self.state.lock();
        let number = state.operations;
        state.operations += 1;
        match state.fail_from {
            Some(from) if number >= from => Err(io::Error::other("the disk has failed")),
            _ => Ok(()),
        }
    }
}

impl Disk for ForgetfulDisk {
    fn create(&self, number: FileNumber, bytes: u64) -> io::Result<Arc<dyn LogFile>> {
        self.shared.operation()?;
        let mut contents = Contents::default();
        contents.resize(bytes as usize);
        let contents = Arc::new(Mutex::new(contents));
        let before = self.shared.state.lock().live.insert(number, Arc::clone(&contents));
        assert!(before.is_none(), "file {number} was there already");
        Ok(Arc::new(ForgetfulFile { shared: Arc::clone(&self.shared), contents }))
    }

    fn open(&self, number: FileNumber) -> io::Result<Arc<dyn LogFile>> {
        let contents = Arc::clone(&self.shared.state.lock().live[&number]);
        Ok(Arc::new(ForgetfulFile { shared: Arc::clone(&self.shared), contents }))
    }

    fn open_receipt(&self) -> io::Result<Arc<dyn LogFile>> {
        let exists = self.shared.state.lock().live.contains_key(&RECEIPT);
        let file = if exists { self.open(RECEIPT)? } else { self.create(RECEIPT, 0)? };
        self.cut(RECEIPT, crate::RECEIPT_FILE_BYTES as usize);
        Ok(file)
    }

    fn set_aside(&self, _name: &str) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }

    fn list(&self) -> io::Result<Vec<FileNumber>> {
        Ok(self.files().into_iter().map(|(number, _)| number).collect())
    }

    fn remove(&self, number: FileNumber) -> io::Result<()> {
        self.shared.operation()?;
        self.shared.state.lock().live.remove(&number).expect("the file is there");
        Ok(())
    }

    fn sync(&self) -> io::Result<()> {
        self.shared.operation()?;
        let mut state = self.shared.state.lock();
        state.durable = state.live.clone();
        Ok(())
    }

    fn nonce(&self) -> u64 {
        let mut state = self.shared.state.lock();
        state.nonce += 1;
        state.nonce.wrapping_mul(0x9e37_79b9_7f4a_7c15)
    }

    fn space(&self) -> io::Result<Space> {
        Ok(Space { total_bytes: u64::MAX, available_bytes: u64::MAX })
    }

    fn name(&self, number: FileNumber) -> String {
        format!("log/{number}")
    }
}

impl LogFile for ForgetfulFile {
    fn bytes(&self) -> io::Result<u64> {
        Ok(self.contents.lock().live().len() as u64)
    }

    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        let offset = offset as usize;
        let contents = self.contents.lock();
        let bytes = contents.live().get(offset..offset + buffer.len());
        buffer.copy_from_slice(bytes.ok_or(io::ErrorKind::UnexpectedEof)?);
        Ok(())
    }

    fn write_at(&self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        self.shared.operation()?;
        self.shared.state.lock().written_bytes += bytes.len() as u64;
        let offset = offset as usize;
        let mut contents = self.contents.lock();
        let within = offset + bytes.len() <= contents.live().len();
        assert!(within, "a write beyond the preallocated space");
        contents.write(offset, bytes);
        Ok(())
    }

    fn sync_data(&self) -> io::Result<()> {
        if let Err(error) = self.shared.operation() {
            self.contents.lock().lose();
            return Err(error);
        }
        let mut state = self.shared.state.lock();
        state.waiting += 1;
        self.shared.changed.notify_all();
        while state.held {
            if self.shared.changed.wait_for(&mut state, TIMEOUT).timed_out() {
                return Err(io::Error::other("the sync was held for too long"));
            }
        }
        state.waiting -= 1;
        state.syncs += 1;
        if !state.ignores_syncs {
            self.contents.lock().sync();
        }
        Ok(())
    }
}
