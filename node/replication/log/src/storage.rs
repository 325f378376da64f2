//! The log's interface for openraft.
//!
//! Each operation changes the state and is queued under one short lock. The writer makes operations durable later, in
//! the same order. In a sole voter with a fast disk, the caller runs an idle writer itself: two changes of threads take
//! longer than the sync.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Weak};
use std::thread::{self, JoinHandle};
use std::{fmt, io};

use futures::channel::oneshot;
use openraft::storage::{IOFlushed, LogState, RaftLogReader as _, RaftLogStorage};
use parking_lot::Mutex;
use reckon_base::offload::Offload;
use reckon_base::{limits, task};

use crate::entry::encoded_bytes;
use crate::files::Disk;
use crate::queue::{Done, Op, Queue};
use crate::reader::LogReader;
use crate::receipt::{Receipt, ReceiptFile, Slot};
use crate::recovery::recover;
use crate::state::{Shared, State};
use crate::types::{Entry, LogId, Membership, Payload, TypeConfig, Vote};
use crate::writer::Writer;
use crate::{OpenError, Options, queue};

/// A handle to the open log. Cheap to clone. The log closes with [`LogStore::shutdown`] or with the last handle.
#[derive(Clone)]
pub struct LogStore {
    shared: Arc<Shared>,
    inner: Arc<Inner>,
}

struct Inner {
    queue: Arc<Queue>,
    receipts: ReceiptFile,
    /// The driver owns it, so that a closed log releases its disk.
    writer: Weak<Mutex<Writer>>,
    in_place_bytes_max: AtomicUsize,
    thread: Mutex<Option<JoinHandle<()>>>,
    offload: Offload,
}

impl LogStore {
    /// Opens the log or creates it, and starts the writer. Blocks while it reads every file.
    pub fn open(disk: Arc<dyn Disk>, options: Options) -> Result<Self, OpenError> {
        let offload = options.offload.clone();
        let (store, driver) = Self::open_driven(disk, options)?;
        if offload.is_in_place() {
            task::spawn(driver.run_as_task(offload));
            return Ok(store);
        }
        let thread = thread::Builder::new().name("log".to_owned()).spawn(move || driver.run());
        *store.inner.thread.lock() =
            Some(thread.map_err(OpenError::io("starting the log's thread"))?);
        Ok(store)
    }

    /// Opens the log without a thread for the writer: operations reach the disk only when the caller runs the driver.
    pub fn open_driven(disk: Arc<dyn Disk>, options: Options) -> Result<(Self, Driver), OpenError> {
        let mut state = State::new(options.cache_bytes);
        let (tail, receipts) = recover(&*disk, &options, &mut state)?;
        let shared = Arc::new(Mutex::new(state));
        let queue = Arc::new(Queue::default());
        let writer = Writer::new(
            disk,
            Arc::clone(&shared),
            options.file_bytes,
            options.on_fsync,
            tail,
            receipts.clone(),
        );
        let driver = Driver { writer: Arc::new(Mutex::new(writer)), queue: Arc::clone(&queue) };
        let inner = Inner {
            queue,
            receipts,
            writer: Arc::downgrade(&driver.writer),
            in_place_bytes_max: AtomicUsize::new(0),
            thread: Mutex::new(None),
            offload: options.offload,
        };
        Ok((Self { shared, inner: Arc::new(inner) }, driver))
    }

    /// The last entry, or the purge mark when there is none.
    pub fn last_log_id(&self) -> Option<LogId> {
        self.shared.lock().last_log_id()
    }

    /// The last membership among the entries after an index, committed or not. Reads all these entries.
    pub async fn last_membership_after(&self, index: u64) -> io::Result<Option<Membership>> {
        let mut reader = self.clone().get_log_reader().await;
        let end = self.last_log_id().map_or(0, |last| last.index + 1);
        let mut next = index + 1;
        let mut found = None;
        while next < end && self.log_id_at(next).is_some() {
            let entries = reader.limited_get_log_entries(next, end).await?;
            let Some(last) = entries.last() else { break };
            next = last.log_id.index + 1;
            for entry in entries {
                if let Payload::Membership(membership) = entry.payload {
                    found = Some(membership);
                }
            }
        }
        Ok(found)
    }

    /// The newest term that this member has voted or followed in; 0: none.
    pub fn vote_term(&self) -> u64 {
        self.shared.lock().vote.map_or(0, |vote| vote.leader_id.term)
    }

    /// The vote on stable storage. No answer of this member rests on a newer one.
    pub fn vote(&self) -> Option<Vote> {
        self.shared.lock().vote
    }

    /// The last entry that Raft has passed on to apply.
    pub fn committed(&self) -> Option<LogId> {
        self.shared.lock().committed
    }

    /// The log id of the entry at an index, while the log has it.
    pub fn log_id_at(&self, index: u64) -> Option<LogId> {
        self.shared.lock().index.log_id(index)
    }

    /// The last index up to `index` that is known to be durable; 0: none.
    pub fn durable_up_to(&self, index: u64) -> u64 {
        let state = self.shared.lock();
        let purged = state.purged.map_or(0, |purged| purged.index.min(index));
        state.index.last_durable(index).unwrap_or_default().max(purged)
    }

    /// The size of all files in bytes, including preallocated space.
    pub fn bytes_on_disk(&self) -> u64 {
        self.shared.lock().files.values().map(|file| file.bytes).sum()
    }

    /// Encoded bytes of the entries after `index`, or of all entries: the lag of a member that has the entries up to
    /// `index`.
    pub fn bytes_behind(&self, index: impl Into<Option<u64>>) -> u64 {
        self.shared.lock().index.bytes_after(index.into())
    }

    /// The last index that can be purged if `retain_bytes` of the newest entries must stay.
    pub fn purgeable(&self, retain_bytes: u64) -> Option<u64> {
        self.shared.lock().index.last_before(retain_bytes)
    }

    /// Encoded bytes of the cached entries.
    pub fn cached_bytes(&self) -> u64 {
        self.shared.lock().cache.bytes()
    }

    /// Changes the limit of the cache, in bytes, and evicts entries beyond it.
    pub fn set_cache_bytes_max(&self, bytes: u64) {
        self.shared.lock().set_cache_bytes_max(bytes);
    }

    /// Allows the cache to evict entries up to `index`. From the first call on, later entries stay in it.
    pub fn set_applied(&self, index: u64) {
        self.shared.lock().set_applied(index);
    }

    /// Lets appends of up to this many bytes block their caller for a sync. Only for a member whose heartbeats and votes
    /// no other voter waits for.
    pub fn set_in_place_bytes_max(&self, bytes: usize) {
        self.inner.in_place_bytes_max.store(bytes, Ordering::Relaxed);
    }

    /// A value that changes whenever [`Self::write_receipt`] has something new to record.
    pub fn receipt_version(&self) -> (u64, Option<LogId>) {
        let state = self.shared.lock();
        (state.receipt.sequence, state.committed)
    }

    /// Records the last sync and the commit mark, which the frames record only with the next write. May block.
    pub fn write_receipt(&self) -> io::Result<()> {
        let state = self.shared.lock();
        let receipt = Receipt { committed: state.committed, ..state.receipt };
        drop(state);
        self.inner.receipts.write(Slot::Background, &receipt)
    }

    /// Lets the receipt survive a loss of power. Blocks.
    pub fn sync_receipt(&self) -> io::Result<()> {
        self.inner.receipts.sync()
    }

    /// Writes all queued operations and closes the log. Blocks until that is done. A second call does nothing.
    pub fn shutdown(&self) {
        self.inner.shutdown();
    }

    /// Queues a purge at once. No other purge and no truncation may begin before the future has completed.
    pub fn begin_purge(&self, upto: LogId) -> impl Future<Output = io::Result<()>> + use<> {
        self.queue_and_wait(&|state, done| {
            if state.purged.is_some_and(|purged| purged.index >= upto.index) {
                return None;
            }
            state.purge(upto);
            Some(Op::Purge { upto, done })
        })
    }

    /// Queues the operation that `prepare` returns after changing the state. The future waits until it is durable. `None`
    /// from `prepare`: there is nothing to do.
    fn queue_and_wait(
        &self,
        prepare: &(dyn Fn(&mut State, Done) -> Option<Op> + Sync),
    ) -> impl Future<Output = io::Result<()>> + use<> {
        let (done, durable) = oneshot::channel();
        let mut state = self.shared.lock();
        let queued = state.check().and_then(|()| {
            prepare(&mut state, done).map(|op| self.inner.queue.push(op)).transpose()
        });
        drop(state);
        async move {
            match queued? {
                Some(()) => durable.await.unwrap_or_else(|_| Err(queue::closed())),
                None => Ok(()),
            }
        }
    }
}

impl Inner {
    /// The writer, if the caller may write these entries itself.
    fn writer_for(&self, entries: &[Entry]) -> Option<Arc<Mutex<Writer>>> {
        let bytes: u64 = entries.iter().map(encoded_bytes).sum();
        let is_small = bytes <= self.in_place_bytes_max.load(Ordering::Relaxed) as u64;
        (is_small && self.queue.is_idle()).then(|| self.writer.upgrade())?
    }

    fn shutdown(&self) {
        self.queue.close();
        if let Some(thread) = self.thread.lock().take()
            && thread.join().is_err()
        {
            tracing::error!("the log's thread panicked");
        }
    }
}

impl Drop for Inner {
    fn drop(&mut self) {
        self.shutdown();
    }
}

impl fmt::Debug for LogStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("LogStore").field("last_log_id", &self.last_log_id()).finish_non_exhaustive()
    }
}

impl RaftLogStorage<TypeConfig> for LogStore {
    type LogReader = LogReader;

    async fn get_log_state(&mut self) -> Result<LogState<TypeConfig>, io::Error> {
        let state = self.shared.lock();
        state.check()?;
        Ok(LogState { last_purged_log_id: state.purged, last_log_id: state.last_log_id() })
    }

    async fn get_log_reader(&mut self) -> LogReader {
        LogReader::new(Arc::clone(&self.shared), self.inner.offload.clone())
    }

    /// Returns when the vote and every earlier append are durable. openraft regards every earlier append as flushed
    /// then. This holds because the vote is a frame in the same files.
    async fn save_vote(&mut self, vote: &Vote) -> Result<(), io::Error> {
        self.queue_and_wait(&|_, done| Some(Op::Vote { vote: *vote, done })).await
    }

    /// Saves the commit mark in memory. The next frame makes it durable.
    async fn save_committed(&mut self, committed: Option<LogId>) -> Result<(), io::Error> {
        let mut state = self.shared.lock();
        state.check()?;
        state.committed = committed;
        Ok(())
    }

    /// Returns the commit mark, but at most the last entry. The mark may be durable before its entries, and openraft
    /// refuses to start with a mark beyond its log.
    async fn read_committed(&mut self) -> Result<Option<LogId>, io::Error> {
        let state = self.shared.lock();
        state.check()?;
        let last = state.last_log_id();
        let beyond = state.committed.map(|mark| mark.index) > last.map(|last| last.index);
        Ok(if beyond { last } else { state.committed })
    }

    async fn append<I>(
        &mut self,
        entries: I,
        callback: IOFlushed<TypeConfig>,
    ) -> Result<(), io::Error>
    where
        I: IntoIterator<Item = Entry> + Send,
        I::IntoIter: Send,
    {
        let entries: Vec<Entry> = entries.into_iter().collect();
        let mut state = self.shared.lock();
        state.check()?;
        state.append(&entries)?;
        let writer = self.inner.writer_for(&entries);
        let op = Op::Append { entries, done: callback };
        // The writer is locked before the state is released, so no later operation is written first.
        let writer = writer.as_ref().and_then(|writer| writer.try_lock());
        match writer.filter(|writer| writer.last_sync() <= limits::IN_PLACE_SYNC_MAX) {
            Some(mut writer) => {
                drop(state);
                writer.run(vec![op]);
                Ok(())
            }
            None => self.inner.queue.push(op),
        }
    }

    async fn truncate_after(&mut self, last_log_id: Option<LogId>) -> Result<(), io::Error> {
        self.queue_and_wait(&|state, done| {
            let after = last_log_id.max(state.purged);
            let last = state.last_log_id()?;
            if after.is_some_and(|after| after.index >= last.index) {
                return None;
            }
            state.truncate_after(after);
            Some(Op::Truncate { after, done })
        })
        .await
    }

    async fn purge(&mut self, log_id: LogId) -> Result<(), io::Error> {
        self.begin_purge(log_id).await
    }
}

/// Runs the writer for queued operations.
pub struct Driver {
    writer: Arc<Mutex<Writer>>,
    queue: Arc<Queue>,
}

impl Driver {
    /// Runs until the log is closed, as a thread.
    pub fn run(self) {
        while let Some(group) = self.queue.wait() {
            self.writer.lock().run(group);
        }
        self.writer.lock().close();
    }

    /// Runs until the log is closed, as a task of a simulation, whose disk does not block. Each group is written after
    /// a pause that `offload` determines.
    pub async fn run_as_task(self, offload: Offload) {
        while let Some(group) = self.queue.next().await {
            offload.pause().await;
            self.writer.lock().run(group);
        }
        self.writer.lock().close();
    }

    /// Writes all queued operations as one group. Returns false if there were none.
    pub fn step(&mut self) -> bool {
        let group = self.queue.take();
        let waiting = !group.is_empty();
        if waiting {
            self.writer.lock().run(group);
        }
        waiting
    }
}

impl Drop for Driver {
    /// Closes the queue, and drops its operations: their callers receive an error.
    fn drop(&mut self) {
        self.queue.close();
        drop(self.queue.take());
    }
}

impl fmt::Debug for Driver {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Driver").finish_non_exhaustive()
    }
}
