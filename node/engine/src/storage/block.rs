//! A block: the unit of compression, checksums and caching in a sealed file.
//!
//! ```text
//! raw bytes (4) | stored bytes (4) | kind (1) | codec (1) | crc32c (4) | stored bytes …
//! ```
//!
//! The checksum also covers the offset of the block in its file. So a block that was written to a wrong
//! offset is detected. Memory is allocated only after the lengths are checked.

use std::cell::RefCell;
use std::io;

use bytes::{Buf as _, BufMut as _, Bytes};
use lz4_flex::block::{
    CompressTable, compress_into_with_table, decompress, get_maximum_output_size,
};

use crate::limits;

/// Bytes of a block's header.
pub(super) const HEADER_BYTES: usize = 4 + 4 + 1 + 1 + 4;
/// The largest block in a file, including the header. Contents that compress poorly are stored uncompressed.
pub(super) const STORED_BYTES_MAX: usize = HEADER_BYTES + limits::BLOCK_BYTES_MAX;
/// The part of the header that the checksum covers: everything before the checksum.
const CHECKED_HEADER_BYTES: usize = HEADER_BYTES - 4;

const CODEC_PLAIN: u8 = 0;
/// Older builds wrote it. It is still read.
const CODEC_ZSTD: u8 = 1;
/// The codec of new blocks. Measured on blocks from `reckon bench`, against zstd at level -3: it compresses
/// 1.4 to 1.7 times and decompresses about twice as fast. Records take 21 to 22 % of their raw size instead
/// of 19 to 20 %.
const CODEC_LZ4: u8 = 2;

/// A block is compressed only if that saves its size divided by this number. Random ids and encrypted data save less.
const SAVING_DIVISOR: usize = 8;
/// After entries that did not compress, the encoder does not try the next ones: up to the size of the former divided by
/// this number, and at most [`UNTRIED_BYTES_MAX`]. That bounds the loss if kinds of data alternate.
const UNTRIED_DIVISOR: usize = 4;
const UNTRIED_BYTES_MAX: usize = 256 << 10;

/// The contents of a block.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum BlockKind {
    /// Entries of a table.
    Entries = 1,
    /// Addresses of blocks.
    Index = 2,
    /// A page of a filter.
    Filter = 3,
}

impl BlockKind {
    const fn from_byte(byte: u8) -> Option<Self> {
        match byte {
            1 => Some(Self::Entries),
            2 => Some(Self::Index),
            3 => Some(Self::Filter),
            _ => None,
        }
    }
}

/// The address of a block in its file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Handle {
    pub offset: u64,
    /// Size, including the header.
    pub bytes: u32,
    /// The checksum that the block must have. The addresses of releases up to 0.2.4 have none.
    pub checksum: Option<u32>,
    /// The time that its first record must have instead, in microseconds since 1970 UTC.
    pub first_epoch_us: Option<u64>,
}

impl Handle {
    /// An address that accepts any intact block.
    pub const fn at(offset: u64, bytes: u32) -> Self {
        Self { offset, bytes, checksum: None, first_epoch_us: None }
    }
}

/// The header of a block. Its lengths are within the limits.
#[derive(Debug, Clone, Copy)]
pub(super) struct Header {
    pub kind: BlockKind,
    pub stored_bytes: usize,
    raw_bytes: usize,
    codec: u8,
    pub crc: u32,
}

impl Header {
    /// Decodes a header, or returns the reason why it is invalid.
    pub fn read(bytes: &[u8]) -> Result<Self, &'static str> {
        let mut fields = bytes.get(..HEADER_BYTES).ok_or("the block is shorter than its header")?;
        let raw_bytes = fields.get_u32_le() as usize;
        let stored_bytes = fields.get_u32_le() as usize;
        let kind = BlockKind::from_byte(fields.get_u8()).ok_or("unknown kind of block")?;
        let codec = fields.get_u8();
        let crc = fields.get_u32_le();
        if raw_bytes > limits::BLOCK_BYTES_MAX || stored_bytes > raw_bytes {
            return Err("the block header has an invalid size");
        }
        match codec {
            CODEC_PLAIN if stored_bytes != raw_bytes => {
                Err("an uncompressed block has two different sizes")
            }
            CODEC_PLAIN | CODEC_ZSTD | CODEC_LZ4 => {
                Ok(Self { kind, stored_bytes, raw_bytes, codec, crc })
            }
            _ => Err("unknown codec of a block"),
        }
    }
}

/// Encodes blocks. It reuses the memory of the compressor.
#[derive(Default)]
pub(super) struct Encoder {
    table: CompressTable,
    /// The buffer for a compressed block.
    buffer: Vec<u8>,
    /// The bytes of entries since the last compressed block, and since the last attempt.
    plain_bytes: usize,
    untried_bytes: usize,
}

impl Encoder {
    /// Appends the block of `raw` to `out`. The block will be written at `offset` in the file. `raw` is at
    /// most as large as a block.
    pub fn encode(
        &mut self,
        kind: BlockKind,
        offset: u64,
        raw: &[u8],
        out: &mut Vec<u8>,
    ) -> io::Result<Handle> {
        debug_assert!(raw.len() <= limits::BLOCK_BYTES_MAX, "the writer limits the size of blocks");
        let compressed = match kind {
            BlockKind::Entries => self.compress_entries(raw)?,
            BlockKind::Index => self.compress(raw)?,
            // Filter bits are random, so compression would not reduce them.
            BlockKind::Filter => None,
        };
        let (codec, stored) =
            compressed.map_or((CODEC_PLAIN, raw), |bytes| (CODEC_LZ4, &self.buffer[..bytes]));
        let start = out.len();
        out.put_u32_le(raw.len() as u32);
        out.put_u32_le(stored.len() as u32);
        out.put_u8(kind as u8);
        out.put_u8(codec);
        let crc = checksum(offset, &out[start..], stored);
        out.put_u32_le(crc);
        out.extend_from_slice(stored);
        Ok(Handle { checksum: Some(crc), ..Handle::at(offset, (out.len() - start) as u32) })
    }

    fn compress_entries(&mut self, raw: &[u8]) -> io::Result<Option<usize>> {
        self.untried_bytes += raw.len();
        let mut compressed = None;
        if self.untried_bytes > UNTRIED_BYTES_MAX.min(self.plain_bytes / UNTRIED_DIVISOR) {
            (compressed, self.untried_bytes) = (self.compress(raw)?, 0);
        }
        self.plain_bytes = if compressed.is_some() { 0 } else { self.plain_bytes + raw.len() };
        Ok(compressed)
    }

    /// Compresses into the buffer, and returns the size. `None`: it saves too little.
    fn compress(&mut self, raw: &[u8]) -> io::Result<Option<usize>> {
        let bytes_max = get_maximum_output_size(raw.len());
        if self.buffer.len() < bytes_max {
            self.buffer.resize(bytes_max, 0);
        }
        let bytes = compress_into_with_table(raw, &mut self.buffer, &mut self.table);
        let bytes = bytes.map_err(io::Error::other)?;
        Ok((bytes < raw.len() - raw.len() / SAVING_DIVISOR).then_some(bytes))
    }
}

/// Appends a checked block, including its header, to `out`, with a new checksum for `offset` in another file.
pub(super) fn copy(block: &[u8], offset: u64, out: &mut Vec<u8>) -> Handle {
    let (header, stored) = block.split_at(HEADER_BYTES);
    let checked_header = &header[..CHECKED_HEADER_BYTES];
    out.extend_from_slice(checked_header);
    let crc = checksum(offset, checked_header, stored);
    out.put_u32_le(crc);
    out.extend_from_slice(stored);
    Handle { checksum: Some(crc), ..Handle::at(offset, block.len() as u32) }
}

impl std::fmt::Debug for Encoder {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Encoder").finish_non_exhaustive()
    }
}

/// Decodes the block in `bytes`, which was read at `offset`, or returns the reason why it is damaged.
pub(super) fn decode(kind: BlockKind, offset: u64, bytes: &Bytes) -> Result<Bytes, &'static str> {
    let header = Header::read(bytes)?;
    let stored = &bytes[HEADER_BYTES..];
    if stored.len() != header.stored_bytes {
        return Err("the size of the block differs from its header");
    }
    if checksum(offset, &bytes[..CHECKED_HEADER_BYTES], stored) != header.crc {
        return Err("the block does not match its checksum");
    }
    if header.kind != kind {
        return Err("unexpected kind of block");
    }
    if header.codec == CODEC_PLAIN {
        return Ok(bytes.slice(HEADER_BYTES..));
    }
    let raw = match header.codec {
        CODEC_ZSTD => decompress_zstd(stored, header.raw_bytes).ok(),
        _ => decompress(stored, header.raw_bytes).ok(),
    };
    match raw.ok_or("the block cannot be decompressed")? {
        raw if raw.len() == header.raw_bytes => Ok(raw.into()),
        _ => Err("the decompressed size differs from the block header"),
    }
}

/// Fails if the result is larger than `bytes_max`.
fn decompress_zstd(stored: &[u8], bytes_max: usize) -> io::Result<Vec<u8>> {
    thread_local! {
        /// It is reused, because creating a decompressor costs more than decompressing a block.
        static DECOMPRESSOR: RefCell<Option<zstd::bulk::Decompressor<'static>>> =
            const { RefCell::new(None) };
    }
    DECOMPRESSOR.with_borrow_mut(|kept| {
        let decompressor = match kept {
            Some(decompressor) => decompressor,
            None => kept.insert(zstd::bulk::Decompressor::new()?),
        };
        decompressor.decompress(stored, bytes_max)
    })
}

fn checksum(offset: u64, header: &[u8], stored: &[u8]) -> u32 {
    let crc = crc32c::crc32c(&offset.to_le_bytes());
    crc32c::crc32c_append(crc32c::crc32c_append(crc, header), stored)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn encoded(raw: &[u8]) -> Bytes {
        let mut out = Vec::new();
        Encoder::default().encode(BlockKind::Entries, 7, raw, &mut out).unwrap();
        out.into()
    }

    #[test]
    fn blocks_decode_to_their_contents() {
        let text = b"{\"amount\":12}".repeat(10_000);
        let noise: Vec<u8> =
            (0..50_000_u64).map(|n| (n.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 56) as u8).collect();
        for raw in [&b""[..], b"x", &text, &noise] {
            let block = encoded(raw);
            assert!(block.len() <= raw.len() + HEADER_BYTES);
            assert_eq!(decode(BlockKind::Entries, 7, &block).unwrap(), raw);
            decode(BlockKind::Entries, 8, &block).unwrap_err();
            let mut moved = Vec::new();
            copy(&block, 8, &mut moved);
            assert_eq!(decode(BlockKind::Entries, 8, &moved.into()).unwrap(), raw);
        }
        assert!(encoded(&text).len() < text.len() / 10);
    }

    #[test]
    fn compression_pauses_for_noise_and_resumes() {
        let (text, mut noise) = (b"{\"amount\":12}".repeat(300), [0; 4096]);
        blake3::Hasher::new().finalize_xof().fill(&mut noise);
        let mut encoder = Encoder::default();
        let mut is_compressed = |raw: &[u8]| {
            let handle = encoder.encode(BlockKind::Entries, 7, raw, &mut Vec::new()).unwrap();
            (handle.bytes as usize) < raw.len()
        };
        assert!((0..3).all(|_| !is_compressed(&noise)) && is_compressed(&text));
        assert!((0..1_000).all(|_| !is_compressed(&noise)));
        assert!(is_compressed(&text.repeat(100)), "a large block is always tried");
        assert!((0..1_000).all(|_| !is_compressed(&noise)));
        let untried = (0..1_000).position(|_| is_compressed(&text)).unwrap();
        assert!((1..=UNTRIED_BYTES_MAX / text.len()).contains(&untried), "{untried}");
        assert!(is_compressed(&text));
    }

    #[test]
    fn wrong_size_in_the_header_is_refused() {
        let raw = b"{\"amount\":12}".repeat(100);
        for claimed in [raw.len() / 2, raw.len() - 1, raw.len() + 1] {
            let (mut block, mut checked) = (encoded(&raw).to_vec(), Vec::new());
            block[..4].copy_from_slice(&(claimed as u32).to_le_bytes());
            copy(&block, 7, &mut checked);
            let error = decode(BlockKind::Entries, 7, &checked.into()).unwrap_err();
            assert!(error.contains("decompressed"), "{claimed}: {error}");
        }
    }

    #[test]
    fn zstd_blocks_of_older_builds_are_read() {
        let raw = b"{\"amount\":12}".repeat(100);
        let stored = zstd::bulk::compress(&raw, 1).unwrap();
        let mut block = Vec::new();
        block.put_u32_le(raw.len() as u32);
        block.put_u32_le(stored.len() as u32);
        block.put_u8(BlockKind::Entries as u8);
        block.put_u8(CODEC_ZSTD);
        let crc = checksum(7, &block, &stored);
        block.put_u32_le(crc);
        block.extend_from_slice(&stored);
        assert_eq!(decode(BlockKind::Entries, 7, &block.into()).unwrap(), raw);
    }
}
