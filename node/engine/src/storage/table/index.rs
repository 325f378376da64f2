//! Builds a tree of index blocks while the blocks below it are written.
//!
//! An entry of an index block consists of the first key of a lower block, the address of that block, and a
//! note about its first entry. The kind of table defines the note: for records, it is their time. The checksum of the
//! lower block follows the note, where releases up to 0.2.4 ignore it.

use super::super::block::{BlockKind, Handle};
use super::super::entries::EntriesBuilder;
use super::super::error::WriteError;
use super::footer::Root;
use super::writer::BlockWriter;
use crate::event::codec::{Reader, put_varint};

/// Bytes of an index block before compression. Each one refers to a few hundred lower blocks.
const INDEX_BLOCK_BYTES: usize = 8 << 10;

#[derive(Debug, Default)]
pub(super) struct IndexBuilder {
    /// The levels, from the lowest one above the leaves to the top.
    levels: Vec<Level>,
}

#[derive(Debug, Default)]
struct Level {
    pending: EntriesBuilder,
    /// The note of the first pending entry.
    note: Vec<u8>,
    /// The number of lower blocks that were added.
    blocks: u64,
    last: Option<Handle>,
}

impl IndexBuilder {
    /// Adds a leaf. Leaves must be added in the order of their keys.
    pub fn push(
        &mut self,
        writer: &mut BlockWriter,
        first_key: &[u8],
        handle: Handle,
        note: &[u8],
    ) -> Result<(), WriteError> {
        self.push_at(0, writer, first_key, handle, note)
    }

    /// Writes the pending blocks and returns the root; `None` without leaves.
    pub fn finish(mut self, writer: &mut BlockWriter) -> Result<Option<Root>, WriteError> {
        for depth in 0.. {
            let is_top = depth + 1 == self.levels.len();
            let Some(level) = self.levels.get(depth) else { break };
            if let (true, 1, Some(handle)) = (is_top, level.blocks, level.last) {
                return Ok(Some(Root { handle, depth: depth as u8 }));
            }
            self.write_level(depth, writer)?;
        }
        Ok(None)
    }

    fn push_at(
        &mut self,
        depth: usize,
        writer: &mut BlockWriter,
        first_key: &[u8],
        handle: Handle,
        note: &[u8],
    ) -> Result<(), WriteError> {
        if depth == self.levels.len() {
            self.levels.push(Level::default());
        }
        let level = &mut self.levels[depth];
        if level.pending.is_empty() {
            level.note.clear();
            level.note.extend_from_slice(note);
        }
        let mut address = Vec::with_capacity(16);
        put_varint(&mut address, handle.offset);
        put_varint(&mut address, u64::from(handle.bytes));
        let checksum = handle.checksum.expect("a written block has a checksum");
        level.pending.push(first_key, &[&address, note, &checksum.to_le_bytes()]);
        level.blocks += 1;
        level.last = Some(handle);
        if level.pending.bytes() >= INDEX_BLOCK_BYTES {
            self.write_level(depth, writer)?;
        }
        Ok(())
    }

    fn write_level(&mut self, depth: usize, writer: &mut BlockWriter) -> Result<(), WriteError> {
        let level = &mut self.levels[depth];
        if level.pending.is_empty() {
            return Ok(());
        }
        let pending = std::mem::take(&mut level.pending);
        let note = std::mem::take(&mut level.note);
        let handle = writer.write(BlockKind::Index, pending.raw())?;
        self.push_at(depth + 1, writer, pending.first_key(), handle, &note)
    }
}

/// Decodes the value of an entry of the index block at `index` into address and note; `None` if it is invalid.
pub(super) fn read_address(value: &[u8], index: Handle) -> Option<(Handle, &[u8])> {
    let mut reader = Reader::new(value);
    let offset = reader.varint().ok()?;
    let bytes = reader.varint_u32().ok()?;
    // Either all addresses of a tree have checksums, or none.
    if index.checksum.is_none() {
        return Some((Handle::at(offset, bytes), reader.rest()));
    }
    let (note, checksum) = reader.rest().split_last_chunk()?;
    Some((
        Handle { checksum: Some(u32::from_le_bytes(*checksum)), ..Handle::at(offset, bytes) },
        note,
    ))
}
