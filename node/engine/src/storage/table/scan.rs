//! Reads a table from front to back in large pieces, without the cache: for merging, copying and checking.
//!
//! In a file of an older release, only the digest may reveal wrong entries. Use no result before the scan has ended.

use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use ring::digest;

use super::super::block::{BlockKind, HEADER_BYTES, Handle, Header};
use super::super::entries::{Entries, Spans};
use super::super::error::ReadError;
use super::super::volume::VolumeFile;
use super::file::{End, OTHER_FILE, TableFile};
use super::footer::{FOOTER_BYTES, Root};
use super::writer::Digest;

/// Bytes of one read from the disk.
const READ_BYTES: u64 = 512 << 10;
const NOT_IN_INDEX: &str = "the blocks do not match the index";

#[derive(Debug)]
pub(in super::super) struct Scan {
    file: Arc<dyn VolumeFile>,
    table: Arc<TableFile>,
    proof: Proof,
    /// The offset of the next block.
    offset: u64,
    /// Bytes that were read ahead, from `offset` on.
    ahead: Bytes,
    /// The last key of the blocks so far.
    last_key: Option<Bytes>,
    /// The current block.
    entries: Option<Entries>,
    /// The index of the current entry in the block.
    slot: usize,
    /// The offsets of its key and value in the block.
    spans: Spans,
}

/// What shows that the entries belong to the file.
#[derive(Debug)]
enum Proof {
    /// The parts of the index whose leaves are still to come, the next one last.
    Index(Vec<Root>),
    Digest(Box<PartialDigest>),
}

#[derive(Debug)]
struct PartialDigest {
    /// Covers the blocks so far.
    blocks: Digest,
    footer: [u8; FOOTER_BYTES],
    /// The first bytes of the digest of the file.
    expected: [u8; 8],
}

/// A block that was read and checked.
pub(super) struct ReadBlock {
    pub header: Header,
    /// The block as stored in the file, including its header.
    pub stored: Bytes,
    pub at: Handle,
    /// The decompressed contents.
    raw: Bytes,
}

impl Scan {
    pub(super) fn new(table: &Arc<TableFile>, end: &End) -> Result<Self, ReadError> {
        let proof = match end.needed_digest {
            Some(expected) => {
                let blocks = Digest(digest::Context::new(&digest::SHA256));
                Proof::Digest(Box::new(PartialDigest { blocks, footer: end.stored, expected }))
            }
            None => Proof::Index(end.footer.entries_root.into_iter().collect()),
        };
        Ok(Self {
            file: table.open().map_err(|source| table.io(0, source))?,
            table: Arc::clone(table),
            proof,
            offset: 0,
            ahead: Bytes::new(),
            last_key: None,
            entries: None,
            slot: 0,
            spans: Spans::NONE,
        })
    }

    pub(super) const fn table(&self) -> &Arc<TableFile> {
        &self.table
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
            if block.header.kind == BlockKind::Entries && !block.raw.is_empty() {
                let entries = self.table.parse(BlockKind::Entries, block.at, block.raw)?;
                // A merge would fail at such a key, before the digest can name the damaged file.
                let previous = self.last_key.replace(entries.shared(entries.len() - 1).0);
                if previous.is_some_and(|key| &*key >= entries.entry(0).0) {
                    return Err(self.table.damaged(block.at.offset, OTHER_FILE));
                }
                return Ok(Some((entries, block.stored)));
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

    /// The next block of any kind, checked. A call that the disk has failed can be repeated.
    pub(super) fn next_block(&mut self) -> Result<Option<ReadBlock>, ReadError> {
        let offset = self.offset;
        if offset == self.table.blocks_end() {
            return self.check_end().map(|()| None);
        }
        self.read_ahead(HEADER_BYTES)?;
        let header = Header::read(&self.ahead).map_err(|what| self.damaged(what))?;
        let bytes = HEADER_BYTES + header.stored_bytes;
        self.read_ahead(bytes)?;
        let stored = self.ahead.slice(..bytes);
        let mut at = Handle::at(offset, bytes as u32);
        match &mut self.proof {
            Proof::Index(coming) => {
                let leaf = next_leaf(coming, &self.table, &*self.file)?;
                let leaf = leaf.filter(|leaf| leaf.offset <= offset);
                match (header.kind, leaf) {
                    (BlockKind::Entries, Some(leaf)) if leaf.offset == offset => {
                        at = leaf;
                        coming.pop();
                    }
                    (BlockKind::Index | BlockKind::Filter, None) => {}
                    _ => return Err(self.damaged(NOT_IN_INDEX)),
                }
            }
            Proof::Digest(digest) => digest.blocks.0.update(&stored),
        }
        let raw = self.table.decode(header.kind, at, &stored)?;
        self.ahead = self.ahead.slice(bytes..);
        self.offset += bytes as u64;
        Ok(Some(ReadBlock { header, stored, at, raw }))
    }

    fn check_end(&self) -> Result<(), ReadError> {
        match &self.proof {
            Proof::Index(coming) if coming.is_empty() => Ok(()),
            Proof::Index(_) => Err(self.damaged(NOT_IN_INDEX)),
            Proof::Digest(digest) => {
                let mut whole = digest.blocks.0.clone();
                whole.update(&digest.footer);
                if whole.finish().as_ref().starts_with(&digest.expected) {
                    return Ok(());
                }
                self.table.findings.set_other_file();
                Err(self.table.damaged(0, OTHER_FILE))
            }
        }
    }

    /// Checks all remaining blocks, and counts their entries.
    pub(super) fn count_entries(mut self) -> Result<u64, ReadError> {
        let mut count = 0;
        while let Some((entries, _)) = self.next_entries()? {
            count += entries.len() as u64;
        }
        Ok(count)
    }

    /// Reads until at least `bytes` bytes from the next block on are in memory.
    fn read_ahead(&mut self, bytes: usize) -> Result<(), ReadError> {
        if self.ahead.len() >= bytes {
            return Ok(());
        }
        let left = self.table.blocks_end() - self.offset;
        if bytes as u64 > left {
            return Err(self.damaged("a block extends into the footer"));
        }
        let wanted = left.min(READ_BYTES.max(bytes as u64)) as usize;
        let mut ahead = BytesMut::zeroed(wanted);
        let have = self.ahead.len();
        ahead[..have].copy_from_slice(&self.ahead);
        let start = self.offset + have as u64;
        self.file.read_at(start, &mut ahead[have..]).map_err(|it| self.table.io(start, it))?;
        self.ahead = ahead.freeze();
        Ok(())
    }

    fn damaged(&self, what: impl Into<String>) -> ReadError {
        self.table.damaged(self.offset, what)
    }
}

/// Reads index blocks until the last part of `coming` is a leaf, and returns its address.
fn next_leaf(
    coming: &mut Vec<Root>,
    table: &TableFile,
    file: &dyn VolumeFile,
) -> Result<Option<Handle>, ReadError> {
    while let Some(&Root { handle, depth }) = coming.last() {
        let Some(depth) = depth.checked_sub(1) else { return Ok(Some(handle)) };
        let read = |buffer: &mut [u8]| file.read_at(handle.offset, buffer);
        let raw = table.read_block_with(BlockKind::Index, handle, &read)?;
        let index = table.parse(BlockKind::Index, handle, raw)?;
        coming.pop();
        for slot in (0..index.len()).rev() {
            coming.push(Root { handle: table.address(&index, slot, handle)?, depth });
        }
    }
    Ok(None)
}
