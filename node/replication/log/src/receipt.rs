//! The receipt: a small file that records how far the log was durable, and which volume it belongs to.
//!
//! The frames alone cannot tell a damaged or zeroed end from a write that a crash has interrupted. A receipt is written
//! only after the sync of its frames, so it needs no sync to be true. A missing or invalid receipt proves nothing.

use std::io;
use std::sync::Arc;

use bytes::{Buf as _, BufMut as _};

use crate::files::{FileNumber, LogFile};
use crate::frame::{FRAME_HEADER_BYTES, FrameHeader, Kind, Stamp, write_frame};
use crate::types::LogId;
use crate::writer::Tail;

/// The size of the file.
pub const RECEIPT_FILE_BYTES: u64 = SLOT_BYTES * Slot::ALL.len() as u64;
/// One sector.
const SLOT_BYTES: u64 = 512;
const NONCE: u64 = 0;

/// The state of a log after a sync.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Receipt {
    /// See [`crate::Options::owner`].
    pub owner: u128,
    /// The newest file, and its nonce.
    pub file: FileNumber,
    pub nonce: u64,
    /// All frames up to this one are durable.
    pub sequence: u64,
    pub committed: Option<LogId>,
}

/// A part of the file with one receipt. Each has one writing thread, so neither waits for the other.
#[derive(Debug, Clone, Copy)]
pub enum Slot {
    Writer = 0,
    Background = 1,
}

impl Slot {
    pub const ALL: [Self; 2] = [Self::Writer, Self::Background];

    const fn offset(self) -> u64 {
        self as u64 * SLOT_BYTES
    }
}

/// The open file.
#[derive(Debug, Clone)]
pub struct ReceiptFile(pub Arc<dyn LogFile>);

impl ReceiptFile {
    /// The valid receipts.
    pub fn read(&self) -> io::Result<Vec<Receipt>> {
        let mut bytes = vec![0; self.0.bytes()?.min(RECEIPT_FILE_BYTES) as usize];
        self.0.read_at(0, &mut bytes)?;
        Ok(bytes.chunks(SLOT_BYTES as usize).filter_map(Receipt::decode).collect())
    }

    pub fn write(&self, slot: Slot, receipt: &Receipt) -> io::Result<()> {
        self.0.write_at(slot.offset(), &receipt.encode())
    }

    pub fn sync(&self) -> io::Result<()> {
        self.0.sync_data()
    }
}

impl Receipt {
    /// The receipt for a log that is durable up to `tail`.
    pub const fn new(owner: u128, tail: &Tail, committed: Option<LogId>) -> Self {
        Self {
            owner,
            file: tail.file.number,
            nonce: tail.file.nonce,
            sequence: tail.next_sequence - 1,
            committed,
        }
    }

    /// A frame, for its checksums.
    fn encode(&self) -> Vec<u8> {
        let stamp = Stamp {
            sequence: 0,
            durable: self.sequence,
            kind: Kind::Mark,
            log_id: None,
            committed: self.committed,
        };
        let mut bytes = Vec::with_capacity(SLOT_BYTES as usize);
        write_frame(&mut bytes, NONCE, &stamp, |body| {
            body.put_u128_le(self.owner);
            body.put_u32_le(self.file);
            body.put_u64_le(self.nonce);
        });
        bytes
    }

    fn decode(bytes: &[u8]) -> Option<Self> {
        let frame = FrameHeader::read(bytes, NONCE)?;
        let mut body = bytes
            .get(FRAME_HEADER_BYTES..frame.frame_bytes() as usize)
            .filter(|body| frame.matches(body))?;
        Some(Self {
            owner: body.try_get_u128_le().ok()?,
            file: body.try_get_u32_le().ok()?,
            nonce: body.try_get_u64_le().ok()?,
            sequence: frame.durable,
            committed: frame.committed,
        })
    }
}
