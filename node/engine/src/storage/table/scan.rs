//! Reads a table from front to back in large pieces, without the cache: for merging, copying and checking.

use std::sync::Arc;

use bytes::{Bytes, BytesMut};

use super::super::block::{self, BlockKind, HEADER_BYTES, Header};
use super::super::entries::{Entries, Spans};
use super::super::error::ReadError;
use super::super::names::Label;
use super::super::volume::VolumeFile;
use super::footer::FOOTER_BYTES;
use super::label::{Fingerprint, OVERWRITTEN, read_stamp};

/// Bytes of one read from the disk.
const READ_BYTES: u64 = 512 << 10;

#[derive(Debug)]
pub(in super::super) struct Scan {
    file: Arc<dyn VolumeFile>,
    path: String,
    label: Label,
    fingerprint: Fingerprint,
    /// The offset of the next block.
    offset: u64,
    /// The end of the last block.
    end: u64,
    /// Bytes that were read ahead, from `offset` on.
    ahead: Bytes,
    /// The current block.
    entries: Option<Entries>,
    /// The index of the current entry in the block.
    slot: usize,
    /// The offsets of its key and value in the block.
    spans: Spans,
}

/// A block that was read and checked.
struct ReadBlock {
    kind: BlockKind,
    /// The decompressed contents.
    raw: Bytes,
    /// The block as stored in the file, including its header.
    stored: Bytes,
}

impl Scan {
    pub(super) fn new(
        file: Arc<dyn VolumeFile>,
        path: String,
        bytes: u64,
        fingerprint: Fingerprint,
    ) -> Self {
        Self {
            file,
            label: Label::of(&path),
            path,
            fingerprint,
            offset: 0,
            end: bytes - FOOTER_BYTES as u64,
            ahead: Bytes::new(),
            entries: None,
            slot: 0,
            spans: Spans::NONE,
        }
    }

    /// Moves to the next entry, or to the first one at the start. Returns `false` if there is none.
    pub fn advance(&mut self) -> Result<bool, ReadError> {
        if let Some(entries) = &self.entries
            && self.slot + 1 < entries.len()
        {
            self.slot += 1;
            self.spans = entries.spans(self.slot);
            return Ok(true);
        }
        self.slot = 0;
        self.entries = self.next_entries()?.map(|(entries, _block)| entries);
        self.spans = self.entries.as_ref().map_or(Spans::NONE, |entries| entries.spans(0));
        Ok(self.entries.is_some())
    }

    /// The next block of entries, decoded and as stored in the file; `None` if there is none. It skips the
    /// remaining entries of the block that [`Self::advance`] has reached.
    pub fn next_entries(&mut self) -> Result<Option<(Entries, Bytes)>, ReadError> {
        while let Some(block) = self.next_block()? {
            // A valid block of entries has at least one entry.
            if block.kind == BlockKind::Entries && !block.raw.is_empty() {
                return Ok(Some((self.parse(block.raw)?, block.stored)));
            }
        }
        Ok(None)
    }

    /// The current key and value; `None` before the first entry and after the last.
    pub fn entry(&self) -> Option<(&[u8], &[u8])> {
        self.entries.as_ref().map(|entries| entries.at(self.spans))
    }

    /// The current key and value, sharing the block's memory.
    pub fn shared(&self) -> Option<(Bytes, Bytes)> {
        self.entries.as_ref().map(|entries| entries.shared(self.slot))
    }

    /// The next entry, sharing the block's memory.
    pub fn next_shared(&mut self) -> Result<Option<(Bytes, Bytes)>, ReadError> {
        Ok(if self.advance()? { self.shared() } else { None })
    }

    /// The next block of any kind, checked.
    fn next_block(&mut self) -> Result<Option<ReadBlock>, ReadError> {
        if self.offset == self.end {
            return Ok(None);
        }
        self.read_ahead(HEADER_BYTES)?;
        let header = Header::read(&self.ahead).map_err(|what| self.damaged(what))?;
        let bytes = HEADER_BYTES + header.stored_bytes;
        self.read_ahead(bytes)?;
        let stored = self.ahead.slice(..bytes);
        let raw =
            block::decode(header.kind, self.offset, &stored).map_err(|what| self.damaged(what))?;
        if !self.fingerprint.may_have(&stored) {
            return Err(self.damaged(OVERWRITTEN));
        }
        self.ahead = self.ahead.slice(bytes..);
        self.offset += bytes as u64;
        Ok(Some(ReadBlock { kind: header.kind, raw, stored }))
    }

    /// Checks all remaining blocks, and counts their entries.
    pub(super) fn count_entries(mut self) -> Result<u64, ReadError> {
        let mut count = 0;
        while let Some((entries, _)) = self.next_entries()? {
            count += entries.len() as u64;
        }
        Ok(count)
    }

    /// Decodes the entries of the block that was read last.
    fn parse(&self, raw: Bytes) -> Result<Entries, ReadError> {
        self.label.parse_block(raw).map_err(|what| self.damaged(what))
    }

    /// Reads until at least `bytes` bytes from the next block on are in memory.
    fn read_ahead(&mut self, bytes: usize) -> Result<(), ReadError> {
        if self.ahead.len() >= bytes {
            return Ok(());
        }
        let left = self.end - self.offset;
        if bytes as u64 > left {
            return Err(self.damaged("a block extends into the footer"));
        }
        let wanted = left.min(READ_BYTES.max(bytes as u64)) as usize;
        let mut ahead = BytesMut::zeroed(wanted);
        let have = self.ahead.len();
        ahead[..have].copy_from_slice(&self.ahead);
        let start = self.offset + have as u64;
        let stamp = self
            .file
            .read_at(start, &mut ahead[have..])
            .and_then(|()| read_stamp(&*self.file, self.end + FOOTER_BYTES as u64))
            .map_err(|source| ReadError::io(&self.path, start, source))?;
        if stamp != self.fingerprint.stamp {
            return Err(self.damaged(OVERWRITTEN));
        }
        self.ahead = ahead.freeze();
        Ok(())
    }

    fn damaged(&self, what: impl Into<String>) -> ReadError {
        ReadError::damaged(&self.path, self.offset, what)
    }
}
