//! Writes a table from front to back. The memory it needs does not depend on the size of the table.

use std::sync::Arc;

use ring::digest;

use super::super::block::{self, BlockKind, Encoder, Handle};
use super::super::entries::{Entries, EntriesBuilder};
use super::super::error::WriteError;
use super::super::filter::FilterBuilder;
use super::super::pauses;
use super::super::volume::{Volume, VolumeFile};
use super::footer::{FOOTER_BYTES, Footer, Kind, PROPERTIES_BYTES};
use super::index::IndexBuilder;
use crate::limits;

/// Bytes that are collected before they are written to the disk.
const WRITE_BYTES: usize = 1 << 20;

/// The properties of a file that was written and synced.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Summary {
    /// The size of the file.
    pub bytes: u64,
    /// The SHA-256 of the file.
    pub digest: [u8; 32],
    /// The BLAKE3 of the file. Checking it costs a fraction of the SHA-256.
    pub quick_digest: blake3::Hash,
    /// The number of entries in the file.
    pub entries: u64,
}

#[derive(Debug)]
pub(in super::super) struct TableWriter {
    kind: Kind,
    writer: BlockWriter,
    /// Approximate bytes of a block of entries before compression.
    block_bytes: usize,
    block: EntriesBuilder,
    /// The note of the block's first entry.
    note: Vec<u8>,
    index: IndexBuilder,
    filter: FilterBuilder,
    filter_index: IndexBuilder,
    last_key: Vec<u8>,
    entries: u64,
}

impl TableWriter {
    /// Creates the file. Blocks of entries have about `block_bytes` before compression.
    pub fn create(
        volume: &dyn Volume,
        path: &str,
        kind: Kind,
        block_bytes: usize,
    ) -> Result<Self, WriteError> {
        Ok(Self {
            kind,
            writer: BlockWriter::create(volume, path)?,
            block_bytes,
            block: EntriesBuilder::default(),
            note: Vec::new(),
            index: IndexBuilder::default(),
            filter: FilterBuilder::default(),
            filter_index: IndexBuilder::default(),
            last_key: Vec::new(),
            entries: 0,
        })
    }

    /// Adds an entry. Its key must be above all keys before it. The note is used only for the first entry of
    /// a block.
    pub fn push(
        &mut self,
        key: &[u8],
        value_parts: &[&[u8]],
        note: &[u8],
    ) -> Result<(), WriteError> {
        if self.entries > 0 && key <= self.last_key.as_slice() {
            return Err(WriteError::Unordered { file: self.writer.path.clone() });
        }
        let value_bytes = value_parts.iter().map(|part| part.len()).sum();
        let bytes = EntriesBuilder::entry_bytes(key.len(), value_bytes);
        if bytes > limits::BLOCK_BYTES_MAX {
            return Err(WriteError::TooLarge { file: self.writer.path.clone(), bytes });
        }
        if !self.block.is_empty() && self.block.bytes() + bytes > self.block_bytes {
            self.write_block()?;
        }
        if self.block.is_empty() {
            self.note.clear();
            self.note.extend_from_slice(note);
        }
        self.block.push(key, value_parts);
        self.last_key.clear();
        self.last_key.extend_from_slice(key);
        self.entries += 1;
        Ok(())
    }

    /// Adds a block of entries of another table in its stored form. Its first key must be above all keys
    /// before it.
    pub fn push_block(
        &mut self,
        entries: &Entries,
        stored: &[u8],
        note: &[u8],
    ) -> Result<(), WriteError> {
        self.write_block()?;
        let Some(last) = entries.len().checked_sub(1) else { return Ok(()) };
        let ((first_key, _), (last_key, _)) = (entries.entry(0), entries.entry(last));
        if self.entries > 0 && first_key <= self.last_key.as_slice() {
            return Err(WriteError::Unordered { file: self.writer.path.clone() });
        }
        let handle = self.writer.copy(stored)?;
        self.index.push(&mut self.writer, first_key, handle, note)?;
        self.last_key.clear();
        self.last_key.extend_from_slice(last_key);
        self.entries += entries.len() as u64;
        Ok(())
    }

    /// Adds a key to the filter. Keys must be added in ascending order; equal keys are allowed.
    pub fn push_filter_key(&mut self, filter_key: &[u8]) -> Result<(), WriteError> {
        if let Some(page) = self.filter.push(filter_key) {
            let handle = self.writer.write(BlockKind::Filter, &page.bits)?;
            self.filter_index.push(&mut self.writer, &page.first_key, handle, &[])?;
        }
        Ok(())
    }

    /// Approximate size of the file so far, in bytes. It does not include buffered entries.
    pub const fn bytes(&self) -> u64 {
        self.writer.offset
    }

    /// Writes the rest and syncs the file. The caller must sync its folder.
    pub fn finish(mut self, properties: [u8; PROPERTIES_BYTES]) -> Result<Summary, WriteError> {
        self.write_block()?;
        if let Some(page) = self.filter.finish() {
            let handle = self.writer.write(BlockKind::Filter, &page.bits)?;
            self.filter_index.push(&mut self.writer, &page.first_key, handle, &[])?;
        }
        let entries_root = self.index.finish(&mut self.writer)?;
        let filter_root = self.filter_index.finish(&mut self.writer)?;
        let footer = Footer {
            kind: self.kind,
            entries: self.entries,
            file_bytes: self.writer.offset + FOOTER_BYTES as u64,
            entries_root,
            filter_root,
            properties,
        };
        self.writer.finish(&footer)
    }

    fn write_block(&mut self) -> Result<(), WriteError> {
        if self.block.is_empty() {
            return Ok(());
        }
        let handle = self.writer.write(BlockKind::Entries, self.block.raw())?;
        self.index.push(&mut self.writer, self.block.first_key(), handle, &self.note)?;
        self.block.clear();
        Ok(())
    }
}

/// Writes blocks one after the other, and computes the digest of the file.
#[derive(Debug)]
pub(super) struct BlockWriter {
    path: String,
    file: Arc<dyn VolumeFile>,
    encoder: Encoder,
    /// Bytes that are not written to the file yet.
    pending: Vec<u8>,
    /// The size of the file, including pending bytes.
    offset: u64,
    /// The size at the last sync.
    synced: u64,
    digest: Digest,
    quick_digest: blake3::Hasher,
}

impl BlockWriter {
    fn create(volume: &dyn Volume, path: &str) -> Result<Self, WriteError> {
        let failed = WriteError::io(path);
        Ok(Self {
            path: path.to_owned(),
            file: volume.create(path).map_err(failed)?,
            encoder: Encoder::default(),
            pending: Vec::with_capacity(WRITE_BYTES + WRITE_BYTES / 4),
            offset: 0,
            synced: 0,
            digest: Digest(digest::Context::new(&digest::SHA256)),
            quick_digest: blake3::Hasher::new(),
        })
    }

    /// Writes a block at the end of the file and returns its address.
    pub fn write(&mut self, kind: BlockKind, raw: &[u8]) -> Result<Handle, WriteError> {
        let handle = self
            .encoder
            .encode(kind, self.offset, raw, &mut self.pending)
            .map_err(WriteError::io(&self.path))?;
        self.add_block(handle)
    }

    /// Writes a block of another file, including its header, at the end of the file and returns its new
    /// address.
    fn copy(&mut self, block: &[u8]) -> Result<Handle, WriteError> {
        let handle = block::copy(block, self.offset, &mut self.pending);
        self.add_block(handle)
    }

    fn add_block(&mut self, handle: Handle) -> Result<Handle, WriteError> {
        self.offset += u64::from(handle.bytes);
        let is_paced = pauses::offer();
        if self.pending.len() >= WRITE_BYTES {
            self.flush()?;
            if is_paced && self.offset - self.synced >= limits::PACED_SYNC_BYTES {
                self.file.sync_data().map_err(WriteError::io(&self.path))?;
                self.synced = self.offset;
            }
        }
        Ok(handle)
    }

    fn finish(mut self, footer: &Footer) -> Result<Summary, WriteError> {
        self.flush()?;
        self.pending = footer.write(&self.quick_digest.finalize());
        self.offset += FOOTER_BYTES as u64;
        self.flush()?;
        self.file.sync_data().map_err(WriteError::io(&self.path))?;
        let digest = self.digest.0.finish().as_ref().try_into().expect("SHA-256 has 32 bytes");
        Ok(Summary {
            bytes: self.offset,
            digest,
            quick_digest: self.quick_digest.finalize(),
            entries: footer.entries,
        })
    }

    fn flush(&mut self) -> Result<(), WriteError> {
        let start = self.offset - self.pending.len() as u64;
        self.file.write_at(start, &self.pending).map_err(WriteError::io(&self.path))?;
        self.digest.0.update(&self.pending);
        self.quick_digest.update(&self.pending);
        self.pending.clear();
        Ok(())
    }
}

pub(super) struct Digest(pub digest::Context);

impl std::fmt::Debug for Digest {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Digest")
    }
}
