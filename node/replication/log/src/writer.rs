//! The writer: writes the frames of a group of operations, syncs once, and then completes the operations.
//!
//! It is synchronous, and owns the end of the newest file. A thread runs it in production, and a task in a simulation.
//! It completes operations only after the sync. After the first failure every operation fails.

use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};

use openraft::storage::IOFlushed;
use reckon_base::limits;

use crate::entry::{encode_into, encoded_bytes};
use crate::files::{Disk, FileNumber};
use crate::frame::{
    CONTINUED, FILE_HEADER_BYTES, FRAME_HEADER_BYTES, FileHeader, Kind, Stamp, VOTE_BYTES,
    frame_bytes, write_frame, write_vote,
};
use crate::index::Location;
use crate::queue::Op;
use crate::receipt::{Receipt, ReceiptFile, Slot};
use crate::state::{OpenFile, Shared};
use crate::types::{Entry, LogId, TypeConfig, Vote};
use crate::{FILE_BYTES_MIN, FsyncObserver};

/// A larger group is written in parts, with one sync at the end, so that the buffer stays small.
const WRITE_BYTES_MAX: usize = 4 << 20;
/// Every file reserves space for the mark of a clean end, which must not need a new file.
pub const MARK_BYTES: u64 = FRAME_HEADER_BYTES as u64;

/// The end of the log, as recovery has found it.
#[derive(Debug)]
pub struct Tail {
    pub file: OpenFile,
    /// The offset of the next frame.
    pub offset: u64,
    /// The sequence of the next frame. All frames before it are durable.
    pub next_sequence: u64,
    /// The last log id, the purge mark and the vote of all frames so far.
    pub last: Option<LogId>,
    pub purged: Option<LogId>,
    pub vote: Option<Vote>,
}

impl Tail {
    /// Records that the next file is durable, so that recovery detects its loss. Needs no sync: a log without the mark
    /// is valid.
    pub fn mark_continued(&self) -> io::Result<()> {
        if self.offset + MARK_BYTES > self.file.bytes {
            return Ok(());
        }
        let stamp = Stamp {
            sequence: CONTINUED,
            durable: CONTINUED,
            kind: Kind::Mark,
            log_id: None,
            committed: None,
        };
        let mut mark = Vec::new();
        write_frame(&mut mark, self.file.nonce, &stamp, |_| ());
        self.file.file.write_at(self.offset, &mark)
    }
}

/// Writes operations to the log's files.
pub struct Writer {
    disk: Arc<dyn Disk>,
    shared: Arc<Shared>,
    receipts: ReceiptFile,
    file_bytes: u64,
    on_fsync: FsyncObserver,
    /// The end of the log, including frames in the buffer.
    tail: Tail,
    /// Frames that are not written yet. They start at `tail.offset` of the file.
    buffer: Vec<u8>,
    /// Whether data was written since the last sync.
    dirty: bool,
    /// The highest durable sequence.
    durable: u64,
    /// The commit mark for the frames of this group.
    committed: Option<LogId>,
    /// The locations of this group's entries.
    located: Vec<(LogId, Location)>,
    last_sync: Duration,
    has_prepared: bool,
}

impl Writer {
    pub fn new(
        disk: Arc<dyn Disk>,
        shared: Arc<Shared>,
        file_bytes: u64,
        on_fsync: FsyncObserver,
        tail: Tail,
        receipts: ReceiptFile,
    ) -> Self {
        Self {
            disk,
            shared,
            receipts,
            file_bytes: file_bytes.max(FILE_BYTES_MIN),
            on_fsync,
            durable: tail.next_sequence - 1,
            tail,
            buffer: Vec::new(),
            dirty: false,
            committed: None,
            located: Vec::new(),
            last_sync: Duration::MAX,
            has_prepared: false,
        }
    }

    /// Makes a group durable in order and completes it. An error is final: this group and all later ones fail.
    pub fn run(&mut self, group: Vec<Op>) {
        let result = self.write_group(&group);
        if let Err(error) = &result {
            self.shared.lock().fail(error);
            tracing::error!(%error, "the log has failed; the node must stop");
        }
        answer_callers(group, &result);
    }

    /// The duration of the last sync.
    pub const fn last_sync(&self) -> Duration {
        self.last_sync
    }

    /// Writes a final mark: everything before it is durable. So recovery can tell later damage of the last group from a
    /// torn write. The mark also contains the newest commit mark.
    pub fn close(&mut self) {
        if self.end() + MARK_BYTES > self.tail.file.bytes || self.shared.lock().check().is_err() {
            return;
        }
        self.committed = self.shared.lock().committed;
        self.push_frame(Kind::Mark, None, |_| ());
        if let Err(error) = self.flush().and_then(|()| self.sync()) {
            // Everything that was acknowledged is durable without the mark.
            tracing::warn!(%error, file = %self.tail.file.name, "the log could not be marked as closed cleanly");
        }
    }

    fn write_group(&mut self, group: &[Op]) -> io::Result<()> {
        {
            let state = self.shared.lock();
            state.check()?;
            self.committed = state.committed;
        }
        self.located.clear();
        for op in group {
            match op {
                Op::Append { entries, .. } => {
                    for entry in entries {
                        self.put_entry(entry)?;
                    }
                }
                Op::Vote { vote, .. } => {
                    self.put(Kind::Vote, None, VOTE_BYTES, |bytes| write_vote(bytes, vote))?;
                    self.tail.vote = Some(*vote);
                }
                Op::Truncate { after, .. } => {
                    self.put(Kind::Truncate, *after, 0, |_| ())?;
                    self.tail.last = *after;
                }
                Op::Purge { upto, .. } => self.put_purge(*upto)?,
            }
        }
        let started = Instant::now();
        self.flush()?;
        let are_writes_cached = started.elapsed() <= limits::CACHED_WRITE_MAX;
        self.sync()?;

        let mut state = self.shared.lock();
        let receipt = Receipt::new(state.receipt.owner, &self.tail, state.committed);
        state.receipt = receipt;
        state.vote = self.tail.vote;
        state.locate(self.located.drain(..));
        drop(state);
        if are_writes_cached {
            // The group is durable without it. `LogStore::write_receipt` repeats the write, and returns its error.
            let _ = self.receipts.write(Slot::Writer, &receipt);
        }
        if group.iter().any(|op| matches!(op, Op::Purge { .. })) {
            self.remove_purged_files()?;
        }
        Ok(())
    }

    fn put_entry(&mut self, entry: &Entry) -> io::Result<()> {
        let offset = self.put(Kind::Entry, Some(entry.log_id), encoded_bytes(entry), |bytes| {
            encode_into(entry, bytes);
        })?;
        if offset > self.tail.file.bytes / 2 && !std::mem::replace(&mut self.has_prepared, true) {
            // After a restart, no earlier creation has prepared the next file.
            self.disk.prepare(self.file_bytes);
        }
        self.located.push((entry.log_id, Location { file: self.tail.file.number, offset }));
        self.tail.last = Some(entry.log_id);
        Ok(())
    }

    /// Writes a purge mark. If entries remain, the mark is a frame, and the header of every later file repeats it.
    /// Otherwise a new file with the mark in its header replaces all others.
    fn put_purge(&mut self, upto: LogId) -> io::Result<()> {
        #[cfg(feature = "planted-bugs")]
        if reckon_base::planted::has(reckon_base::planted::Planted::PurgeMarkLost) {
            return Ok(());
        }
        if self.tail.last.is_some_and(|last| last.index > upto.index) {
            // The field is set after the frame is written: if that starts a new file, its header must not have the
            // mark.
            self.put(Kind::Purge, Some(upto), 0, |_| ())?;
            self.tail.purged = Some(upto);
        } else {
            self.tail.purged = Some(upto);
            self.tail.last = Some(upto);
            self.start_next_file(0)?;
            // With a frame in the file, recovery never takes a damaged header for an interrupted creation.
            self.put(Kind::Mark, None, 0, |_| ())?;
        }
        Ok(())
    }

    /// Adds a frame to the buffer, in a new file if it does not fit. Returns its offset in the file.
    fn put(
        &mut self,
        kind: Kind,
        log_id: Option<LogId>,
        body_bytes: u64,
        write_body: impl FnOnce(&mut Vec<u8>),
    ) -> io::Result<u64> {
        let needed = frame_bytes(body_bytes);
        if self.end() + needed + MARK_BYTES > self.tail.file.bytes {
            self.start_next_file(needed)?;
        }
        let offset = self.end();
        self.push_frame(kind, log_id, write_body);
        if self.buffer.len() > WRITE_BYTES_MAX {
            self.flush()?;
        }
        Ok(offset)
    }

    fn push_frame(
        &mut self,
        kind: Kind,
        log_id: Option<LogId>,
        write_body: impl FnOnce(&mut Vec<u8>),
    ) {
        let stamp = Stamp {
            sequence: self.tail.next_sequence,
            durable: self.durable,
            kind,
            log_id,
            committed: self.committed,
        };
        write_frame(&mut self.buffer, self.tail.file.nonce, &stamp, write_body);
        self.tail.next_sequence += 1;
    }

    /// The offset of the next frame in the file, in bytes.
    fn end(&self) -> u64 {
        self.tail.offset + self.buffer.len() as u64
    }

    fn flush(&mut self) -> io::Result<()> {
        if !self.buffer.is_empty() {
            self.dirty = true;
            self.tail.file.file.write_at(self.tail.offset, &self.buffer)?;
            self.tail.offset = self.end();
            self.buffer.clear();
            self.buffer.shrink_to(WRITE_BYTES_MAX);
        }
        Ok(())
    }

    fn sync(&mut self) -> io::Result<()> {
        if self.dirty {
            let started = Instant::now();
            self.tail.file.file.sync_data()?;
            self.last_sync = started.elapsed();
            (self.on_fsync)(self.last_sync);
            self.dirty = false;
            self.durable = self.tail.next_sequence - 1;
        }
        Ok(())
    }

    /// Starts a new file with space for a frame of `needed` bytes. The old file is durable before the new one exists,
    /// so only the newest file can have a torn end.
    fn start_next_file(&mut self, needed: u64) -> io::Result<()> {
        self.flush()?;
        self.sync()?;
        let header = FileHeader {
            number: self.tail.file.number + 1,
            nonce: self.disk.nonce(),
            first_sequence: self.tail.next_sequence,
            previous: self.tail.last,
            purged: self.tail.purged,
            vote: self.tail.vote,
            committed: self.committed,
        };
        let bytes = self.file_bytes.max(FILE_HEADER_BYTES + needed + MARK_BYTES);
        let next = create_file(&*self.disk, bytes, &header)?;
        self.tail.mark_continued()?;
        self.tail.file = next;
        self.tail.offset = FILE_HEADER_BYTES;
        self.shared.lock().files.insert(header.number, self.tail.file.clone());
        Ok(())
    }

    /// Removes the files before the one with the first entry. Removes them in order and syncs each removal, so that a
    /// crash never leaves a gap between files.
    fn remove_purged_files(&self) -> io::Result<()> {
        let state = self.shared.lock();
        // A first entry that is not written yet will be in the newest file or a later one.
        let first = state.index.location(state.index.first()).map(|location| location.file);
        let keep_from = first.unwrap_or(self.tail.file.number);
        let purged: Vec<FileNumber> =
            state.files.range(..keep_from).map(|(number, _)| *number).collect();
        drop(state);
        let mut removed = Vec::new();
        for number in purged {
            self.disk.remove(number)?;
            self.disk.sync()?;
            removed.extend(self.shared.lock().files.remove(&number).map(|open| open.file));
        }
        self.disk.close(removed);
        Ok(())
    }
}

/// Creates a durable file with its header.
pub fn create_file(disk: &dyn Disk, bytes: u64, header: &FileHeader) -> io::Result<OpenFile> {
    let file = disk.create(header.number, bytes)?;
    file.write_at(0, &header.write())?;
    file.sync_data()?;
    disk.sync()?;
    let name = disk.name(header.number).into();
    Ok(OpenFile { number: header.number, nonce: header.nonce, bytes, name, file })
}

/// Reports the result of a group. Of openraft's callbacks only the newest is completed: each includes all before it,
/// and openraft's forwarder pauses between two that follow each other closely.
fn answer_callers(group: Vec<Op>, result: &io::Result<()>) {
    let result = || match result {
        Ok(()) => Ok(()),
        Err(error) => Err(io::Error::new(error.kind(), error.to_string())),
    };
    let mut newest: IOFlushed<TypeConfig> = IOFlushed::noop();
    for op in group {
        match op {
            Op::Append { done: notify @ IOFlushed::Notify(_), .. } => newest = notify,
            Op::Append { done, .. } => done.io_completed(result()),
            Op::Vote { done, .. } | Op::Truncate { done, .. } | Op::Purge { done, .. } => {
                // The caller may have given up; the operation takes effect anyway.
                let _ = done.send(result());
            }
        }
    }
    newest.io_completed(result());
}
