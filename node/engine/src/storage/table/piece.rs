//! Identifies the footer and the blocks of a table in bytes of any origin, by the [chain of checksums](super::file).
//!
//! In a file of release 0.2.4 or older, the intact block of another file can pass. Only the digest reveals it.

use std::ops::Range;

use bytes::Bytes;

use super::super::block::{self, BlockKind, Header};
use super::super::checkpoint::FileMeta;
use super::super::entries::Entries;
use super::super::names::{self, Label, RECORDS_FOLDER};
use super::footer::{FOOTER_BYTES, Footer, Kind, Root};
use super::index::read_address;

/// The footer or a block of a table. The footer leads to all other pieces, and together they cover the file.
#[derive(Debug, Clone, Copy)]
pub(in super::super) struct Piece(Part);

#[derive(Debug, Clone, Copy)]
enum Part {
    Footer,
    /// The top block of a tree with this kind of leaves.
    Block(Root, BlockKind),
}

impl Piece {
    pub const FOOTER: Self = Self(Part::Footer);

    /// Its bytes in the file.
    pub fn range(self, file: &FileMeta) -> Range<u64> {
        match self.0 {
            Part::Footer => file.bytes.saturating_sub(FOOTER_BYTES as u64)..file.bytes,
            Part::Block(Root { handle, .. }, _) => {
                handle.offset..handle.offset.saturating_add(u64::from(handle.bytes))
            }
        }
    }

    /// Returns the pieces that this one refers to; `None` if `stored` is not this piece.
    pub fn check(self, file: &FileMeta, stored: &Bytes) -> Option<Vec<Self>> {
        let below = match self.0 {
            Part::Footer => check_footer(file, stored)?,
            Part::Block(root, leaves) => check_block(root, leaves, stored)?,
        };
        let blocks_end = Self::FOOTER.range(file).start;
        let fits = |piece: &Self| {
            let range = piece.range(file);
            range.end <= blocks_end && range.end - range.start <= block::STORED_BYTES_MAX as u64
        };
        below.iter().all(fits).then_some(below)
    }
}

fn check_footer(file: &FileMeta, stored: &[u8]) -> Option<Vec<Piece>> {
    if Label::of(&file.name).stamp.is_some_and(|stamp| !stored.ends_with(&stamp)) {
        return None;
    }
    let has_records = names::folder_of(&file.name) == RECORDS_FOLDER;
    let kind = if has_records { Kind::Records } else { Kind::Run };
    let footer = Footer::read(stored.try_into().ok()?, kind, file.bytes).ok()?;
    let entries = footer.entries_root.map(|root| Piece(Part::Block(root, BlockKind::Entries)));
    let filter = footer.filter_root.map(|root| Piece(Part::Block(root, BlockKind::Filter)));
    Some(entries.into_iter().chain(filter).collect())
}

fn check_block(root: Root, leaves: BlockKind, stored: &Bytes) -> Option<Vec<Piece>> {
    let Root { handle, depth } = root;
    let found = Header::read(stored).ok()?.crc;
    if handle.checksum.is_some_and(|expected| expected != found) {
        return None;
    }
    let kind = if depth == 0 { leaves } else { BlockKind::Index };
    let raw = block::decode(kind, handle.offset, stored).ok()?;
    let Some(depth) = depth.checked_sub(1) else { return Some(Vec::new()) };
    let index = Entries::parse(raw).ok()?;
    let piece_at = |slot| {
        let (handle, _note) = read_address(index.entry(slot).1, handle)?;
        Some(Piece(Part::Block(Root { handle, depth }, leaves)))
    };
    (0..index.len()).map(piece_at).collect()
}
