//! Reads the footer and the blocks of a table, and proves that they belong to it. A block's own checksum does not: it
//! accepts the intact block of another file.
//!
//! The checkpoint has the name of the file, and the name has the [`Stamp`] of the footer. The footer has the checksums of
//! the roots, and each index block has those of the blocks below it. Files of releases up to 0.2.4 lack this chain, and are
//! [compared with their digests](super::digest_check) instead. In their record files, the time of the first record of each
//! block forms such a chain from the checkpoint on.

use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Once, OnceLock};

use bytes::Bytes;

use super::super::block::{self, BlockKind, HEADER_BYTES, Handle, Header};
use super::super::checkpoint::FileMeta;
use super::super::entries::Entries;
use super::super::error::ReadError;
use super::super::files::Files;
use super::super::names::{self, Label, RUNS_FOLDER, Stamp};
use super::super::volume::VolumeFile;
use super::super::{blocking, records, waiting};
use super::digest_check::{DigestCheck, Findings, PlacedChecksum};
use super::footer::{FOOTER_BYTES, Footer, Kind, Root};
use super::index::read_address;
use crate::limits;

pub(super) const OTHER_FILE: &str = "it has the contents of another file";
const UNCOMPARED: &str = "a bad block prevents the comparison with its digest; if no other member and no backup \
                          has the file, see the setting storage.salvage_older_indexes";

/// The file of a table. It is opened on first use, so damage does not prevent a store from opening.
#[derive(Debug)]
pub(super) struct TableFile {
    pub files: Files,
    pub path: String,
    pub kind: Kind,
    /// The size with which the file was written.
    pub bytes: u64,
    /// The number of the file in the cache and among the open handles.
    pub number: u64,
    pub findings: Findings,
    /// The time of the first record, according to the checkpoint.
    pub first_epoch_us: OnceLock<u64>,
    label: Label,
    end: OnceLock<End>,
    check_requested: Once,
    /// Set when its name may belong to an intact replacement.
    is_retired: AtomicBool,
}

/// The end of a file, as it was on first use.
#[derive(Debug)]
pub(super) struct End {
    pub footer: Footer,
    pub stored: [u8; FOOTER_BYTES],
    /// The first bytes of the digest, if no chain of checksums leads from the name to the blocks.
    pub needed_digest: Option<[u8; 8]>,
}

/// Saves the checksums of a file that was received at `path`, if it is a large run of an older release. Otherwise apply
/// would wait for them.
pub(in super::super) fn check_received_run(files: &Files, file: &FileMeta, path: String) {
    let label = Label::of(&file.name);
    if label.stamp.is_some() || names::folder_of(&file.name) != RUNS_FOLDER {
        return;
    }
    let table = TableFile::with_label(files, path, label, Kind::Run, file.bytes);
    if table.is_large_run() {
        // The first use repeats a check that has failed.
        let _ = table.end();
    }
}

impl TableFile {
    pub fn new(files: &Files, path: String, kind: Kind, bytes: u64) -> Arc<Self> {
        let label = Label::of(&path);
        Self::with_label(files, path, label, kind, bytes)
    }

    fn with_label(files: &Files, path: String, label: Label, kind: Kind, bytes: u64) -> Arc<Self> {
        Arc::new(Self {
            files: files.clone(),
            label,
            path,
            kind,
            bytes,
            number: files.cache().file_number(),
            findings: Findings::default(),
            first_epoch_us: OnceLock::new(),
            end: OnceLock::new(),
            check_requested: Once::new(),
            is_retired: AtomicBool::new(false),
        })
    }

    /// Every read begins here, also one from the cache.
    #[inline]
    pub fn end(self: &Arc<Self>) -> Result<&End, ReadError> {
        let end = self.end_for_check()?;
        if self.is_uncompared_run(end) && !self.files.digest_checks().try_salvage() {
            return Err(self.damaged(0, UNCOMPARED));
        }
        Ok(end)
    }

    /// Like [`Self::end`], also for a run that could not be compared with its digest.
    #[inline]
    pub fn end_for_check(self: &Arc<Self>) -> Result<&End, ReadError> {
        match self.end.get() {
            Some(end) if !self.findings.is_other_file() => Ok(end),
            _ => self.identify(),
        }
    }

    /// Fails if a run of an older release is not known to have its digest, also during a salvage.
    pub fn confirm_digest(self: &Arc<Self>) -> Result<(), ReadError> {
        if self.label.stamp.is_some() {
            return Ok(());
        }
        if self.is_uncompared_run(self.end()?) {
            return Err(self.damaged(0, UNCOMPARED));
        }
        Ok(())
    }

    /// The checked and decompressed contents of a block.
    pub fn read_block(self: &Arc<Self>, kind: BlockKind, at: Handle) -> Result<Bytes, ReadError> {
        let end = self.end()?;
        let raw = self.read_block_with(kind, at, &|buffer| self.read_at(at.offset, buffer))?;
        if end.needed_digest.is_some() && !self.findings.has_checksums() {
            // Not on first use, because some calls read the footers of all record files.
            if !self.findings.is_checked() {
                self.request_digest_check();
            }
            self.check_same_stamp(end)?;
        }
        Ok(raw)
    }

    /// Like [`Self::read_block`], where `read` fills a buffer from the offset of the block.
    pub fn read_block_with(
        &self,
        kind: BlockKind,
        at: Handle,
        read: &dyn Fn(&mut [u8]) -> io::Result<()>,
    ) -> Result<Bytes, ReadError> {
        let end = at.offset.checked_add(u64::from(at.bytes));
        let bytes = at.bytes as usize;
        if !(HEADER_BYTES..=block::STORED_BYTES_MAX).contains(&bytes)
            || end.is_none_or(|end| end > self.blocks_end())
        {
            return Err(
                self.damaged(at.offset, "an index entry refers to a block outside the file")
            );
        }
        let failed = |source| self.io(at.offset, source);
        waiting::check_may_load(bytes).map_err(failed)?;
        let mut stored = vec![0; bytes];
        read(&mut stored).map_err(failed)?;
        self.decode(kind, at, &stored.into())
    }

    /// Checks and decompresses the block that was read at this address.
    pub fn decode(&self, kind: BlockKind, at: Handle, stored: &Bytes) -> Result<Bytes, ReadError> {
        let damaged = |what| self.damaged(at.offset, what);
        let raw = block::decode(kind, at.offset, stored).map_err(damaged)?;
        let found = Header::read(stored).map_err(damaged)?.crc;
        if at.checksum.is_some_and(|expected| expected != found)
            || !self.findings.may_have(PlacedChecksum::new(at.offset, found))
        {
            return Err(damaged(OTHER_FILE));
        }
        Ok(raw)
    }

    /// Decodes a block of entries or of the index.
    pub fn parse(&self, kind: BlockKind, at: Handle, raw: Bytes) -> Result<Entries, ReadError> {
        let entries = Entries::parse(raw).map_err(|what| self.damaged(at.offset, what))?;
        let Some(last) = entries.len().checked_sub(1) else { return Ok(entries) };
        let has_positions = self.label.positions.as_ref().is_none_or(|positions| {
            [0, last].into_iter().all(|slot| {
                let key = entries.entry(slot).0.try_into();
                key.is_ok_and(|key| positions.contains(&u64::from_be_bytes(key)))
            })
        });
        let first_epoch_us = match kind {
            _ if at.first_epoch_us.is_none() => None,
            BlockKind::Index => self.address(&entries, 0, at)?.first_epoch_us,
            BlockKind::Entries | BlockKind::Filter => records::read_epoch_us(entries.entry(0).1),
        };
        if !has_positions || first_epoch_us != at.first_epoch_us {
            return Err(self.damaged(at.offset, OTHER_FILE));
        }
        Ok(entries)
    }

    /// The address in an entry of the index block at `at`.
    pub fn address(&self, index: &Entries, slot: usize, at: Handle) -> Result<Handle, ReadError> {
        let (handle, note) = read_address(index.entry(slot).1, at)
            .ok_or_else(|| self.damaged(at.offset, "an index entry has an invalid address"))?;
        let first_epoch_us = at.first_epoch_us.and_then(|_| records::read_note(note));
        Ok(Handle { first_epoch_us, ..handle })
    }

    /// The offset of the footer, which must have been read.
    pub const fn blocks_end(&self) -> u64 {
        self.bytes - FOOTER_BYTES as u64
    }

    pub fn retire(&self) {
        self.is_retired.store(true, Ordering::Relaxed);
    }

    pub fn is_retired(&self) -> bool {
        self.is_retired.load(Ordering::Relaxed)
    }

    /// Reports the file as damaged.
    pub fn report(&self) {
        if !self.is_retired() {
            self.files.reports().add(&self.path);
        }
    }

    pub fn damaged(&self, offset: u64, what: impl Into<String>) -> ReadError {
        self.report();
        ReadError::damaged(&self.path, offset, what)
    }

    pub fn io(&self, offset: u64, source: io::Error) -> ReadError {
        let error = ReadError::io(&self.path, offset, source);
        if matches!(error, ReadError::Damaged { .. }) {
            self.report();
        }
        error
    }

    pub fn open(&self) -> io::Result<Arc<dyn VolumeFile>> {
        self.files.file_handles().get(self.number, || {
            waiting::check_may_wait()?;
            blocking::run(|| self.files.volume().open(&self.path))
        })
    }

    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        let file = self.open()?;
        if file.read_from_memory(offset, buffer) {
            return Ok(());
        }
        waiting::check_may_wait()?;
        self.files.cache().count_disk_read();
        blocking::run(|| file.read_at(offset, buffer))
    }

    /// Reads the footer, and compares the file with its name.
    #[cold]
    fn identify(self: &Arc<Self>) -> Result<&End, ReadError> {
        self.refuse_other_file()?;
        let end = self.read_end()?;
        if end.needed_digest.is_some() {
            self.check_root(&end.footer)?;
            if self.is_checked_on_first_use() {
                blocking::run(|| DigestCheck::finish_now(self, &end))?;
                self.refuse_other_file()?;
            }
        }
        // Another thread may have read the same footer first.
        Ok(self.end.get_or_init(|| end))
    }

    /// Only the digest identifies the blocks of a run of an older release.
    fn is_uncompared_run(&self, end: &End) -> bool {
        end.needed_digest.is_some() && self.kind == Kind::Run && !self.findings.has_digest()
    }

    fn refuse_other_file(&self) -> Result<(), ReadError> {
        if self.findings.is_other_file() { Err(self.damaged(0, OTHER_FILE)) } else { Ok(()) }
    }

    /// A large record file is identified by the positions and times of its blocks until its check. A run has none.
    pub fn is_checked_on_first_use(&self) -> bool {
        self.kind == Kind::Run || self.bytes <= limits::UNSTAMPED_RECORDS_CHECK_BYTES_MAX
    }

    pub fn is_large_run(&self) -> bool {
        self.kind == Kind::Run && self.bytes > limits::UNSTAMPED_RUN_CHECK_BYTES_MAX
    }

    pub fn request_digest_check(self: &Arc<Self>) {
        self.check_requested.call_once(|| self.files.digest_checks().request(self));
    }

    /// Reads the root of a record file, because some reads need only the footer.
    fn check_root(&self, footer: &Footer) -> Result<(), ReadError> {
        if let (Kind::Records, Some(Root { handle, depth })) = (self.kind, footer.entries_root) {
            let kind = if depth == 0 { BlockKind::Entries } else { BlockKind::Index };
            let raw = self.read_block_with(kind, handle, &|it| self.read_at(handle.offset, it))?;
            self.parse(kind, handle, raw)?;
        }
        Ok(())
    }

    fn check_same_stamp(&self, end: &End) -> Result<(), ReadError> {
        let mut stamp = Stamp::default();
        let offset = self.bytes - stamp.len() as u64;
        self.read_at(offset, &mut stamp).map_err(|source| self.io(offset, source))?;
        if !end.stored.ends_with(&stamp) {
            return Err(self.damaged(offset, "the file was overwritten"));
        }
        Ok(())
    }

    fn read_end(&self) -> Result<End, ReadError> {
        let failed = |source| self.io(0, source);
        let file = waiting::check_may_wait().and_then(|()| self.open()).map_err(failed)?;
        let bytes = file.bytes().map_err(failed)?;
        if bytes != self.bytes {
            let what = format!("the file has {bytes} bytes instead of {}", self.bytes);
            return Err(self.damaged(0, what));
        }
        let Some(offset) = bytes.checked_sub(FOOTER_BYTES as u64) else {
            return Err(self.damaged(0, "the file is too short for a table"));
        };
        let mut stored = [0; FOOTER_BYTES];
        blocking::run(|| file.read_at(offset, &mut stored))
            .map_err(|source| self.io(offset, source))?;
        let mut footer =
            Footer::read(&stored, self.kind, bytes).map_err(|what| self.damaged(offset, what))?;
        let needed_digest = match self.label.stamp {
            Some(stamp) if !stored.ends_with(&stamp) => return Err(self.damaged(0, OTHER_FILE)),
            Some(_) if footer.has_checksums() => None,
            _ => self.label.digest,
        };
        if let Some(root) = footer.entries_root.as_mut().filter(|_| needed_digest.is_some()) {
            root.handle.first_epoch_us = self.first_epoch_us.get().copied();
        }
        Ok(End { footer, stored, needed_digest })
    }
}

impl Drop for TableFile {
    fn drop(&mut self) {
        self.files.digest_checks().release(&self.findings);
        self.files.file_handles().close(self.number);
    }
}
