//! The format of a log file: a header, then frames without gaps, then zeroes.
//!
//! A frame is 72 bytes of header and a body, padded with zeroes to a multiple of 8:
//!
//! | at | bytes | what |
//! |---|---|---|
//! | 0 | 4 | magic, mixed with the file's nonce |
//! | 4 | 4 | CRC-32C of the file's nonce and the rest of the frame's header |
//! | 8 | 8 | sequence: frames are numbered over all files, from 1 |
//! | 16 | 8 | durable: all frames up to this sequence were durable when this frame was written |
//! | 24 | 4 | bytes of the body, without the padding |
//! | 28 | 4 | CRC-32C of the body with the padding |
//! | 32 | 1 | kind |
//! | 33 | 1 | flags: 1 has a log id, 2 has a commit mark |
//! | 34 | 6 | zeroes |
//! | 40 | 16 | log id (term, index): of the entry, or the last one to keep or to purge |
//! | 56 | 16 | commit mark (term, index) |
//!
//! Durability is recorded by sequence and not by the index of entries. So recovery can also tell a damaged vote from a
//! torn one, and a truncation, which lowers the index, does not lower the sequence. Sequence and nonce, which is unique
//! to the file, prevent that stale bytes are read as frames.

use bytes::{Buf, BufMut};

use crate::entry::log_id;
use crate::files::FileNumber;
use crate::types::{LogId, Vote};

/// The size of a file's header. It fits into one sector, so it is written completely or not at all.
pub const FILE_HEADER_BYTES: u64 = 512;
/// The size of a frame's header.
pub const FRAME_HEADER_BYTES: usize = 72;
/// The newest file format that this version reads.
pub const FORMAT_VERSION: u32 = 1;

const FILE_MAGIC: &[u8; 8] = b"RECKONLG";
const FRAME_MAGIC: u32 = 0x4652_4d31;
/// Frames start at multiples of this, in bytes.
pub const ALIGNMENT: usize = 8;

const HAS_LOG_ID: u8 = 1;
const HAS_COMMITTED: u8 = 2;
const KNOWN_FLAGS: u8 = HAS_LOG_ID | HAS_COMMITTED;

const HAS_PREVIOUS: u8 = 1;
const HAS_PURGED: u8 = 2;
const HAS_VOTE: u8 = 4;
const VOTE_COMMITTED: u8 = 8;
const HAS_FILE_COMMITTED: u8 = 16;
const KNOWN_FILE_FLAGS: u8 =
    HAS_PREVIOUS | HAS_PURGED | HAS_VOTE | VOTE_COMMITTED | HAS_FILE_COMMITTED;

/// The purpose of a frame.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u8)]
pub enum Kind {
    /// The body is an encoded entry.
    Entry = 1,
    /// The body is a vote.
    Vote = 2,
    /// Removes all entries after the log id, or all entries without one.
    Truncate = 3,
    /// Removes all entries up to the log id.
    Purge = 4,
    /// Only records the data of every frame: the durable sequence and the commit mark.
    Mark = 5,
}

impl Kind {
    const fn from_byte(byte: u8) -> Option<Self> {
        Some(match byte {
            1 => Self::Entry,
            2 => Self::Vote,
            3 => Self::Truncate,
            4 => Self::Purge,
            5 => Self::Mark,
            _ => return None,
        })
    }
}

/// A part of an intact header that only a newer version supports.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Unknown {
    /// An unsupported kind of frame.
    #[error("has kind {0}, which this version does not support")]
    Kind(u8),
    /// Unsupported flags.
    #[error("has flags that this version does not support ({0:#x})")]
    Flags(u64),
    /// Bytes that must be zero in this format.
    #[error("has fields that this version does not support")]
    Fields,
}

/// The header of a frame, without magic and checksum.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FrameHeader {
    /// The frame's number, counted over all files.
    pub sequence: u64,
    /// The highest durable sequence when this frame was written; 0: none.
    pub durable: u64,
    /// The purpose of the frame, or why only a newer version can read it.
    pub kind: Result<Kind, Unknown>,
    /// The log id that the frame refers to.
    pub log_id: Option<LogId>,
    /// The newest commit mark when this frame was written. It may be beyond the entries on disk.
    pub committed: Option<LogId>,
    /// Bytes of the body without the padding.
    pub body_bytes: u32,
    body_crc: u32,
}

impl FrameHeader {
    /// Reads a header. Returns `None` if it is damaged or does not belong to this file.
    pub fn read(mut bytes: &[u8], nonce: u64) -> Option<Self> {
        if bytes.len() < FRAME_HEADER_BYTES || (&bytes[..4]).get_u32_le() != magic(nonce) {
            return None;
        }
        if (&bytes[4..8]).get_u32_le() != header_crc(nonce, &bytes[8..FRAME_HEADER_BYTES]) {
            return None;
        }
        bytes.advance(8);
        let sequence = bytes.get_u64_le();
        let durable = bytes.get_u64_le();
        let body_bytes = bytes.get_u32_le();
        let body_crc = bytes.get_u32_le();
        let kind = bytes.get_u8();
        let flags = bytes.get_u8();
        let fields = bytes.get_uint_le(6);
        let kind = match Kind::from_byte(kind) {
            None => Err(Unknown::Kind(kind)),
            Some(_) if flags & !KNOWN_FLAGS != 0 => Err(Unknown::Flags(flags.into())),
            Some(_) if fields != 0 => Err(Unknown::Fields),
            Some(kind) => Ok(kind),
        };
        let log_id = get_log_id(&mut bytes, flags & HAS_LOG_ID != 0);
        let committed = get_log_id(&mut bytes, flags & HAS_COMMITTED != 0);
        Some(Self { sequence, durable, kind, log_id, committed, body_bytes, body_crc })
    }

    /// Bytes of the body with the padding.
    pub const fn filled_bytes(&self) -> u64 {
        (self.body_bytes as u64).next_multiple_of(ALIGNMENT as u64)
    }

    /// Bytes from the start of this frame to the start of the next one.
    pub const fn frame_bytes(&self) -> u64 {
        FRAME_HEADER_BYTES as u64 + self.filled_bytes()
    }

    /// Whether the padded body matches its checksum.
    pub fn matches(&self, filled_body: &[u8]) -> bool {
        crc32c::crc32c(filled_body) == self.body_crc
    }
}

/// The fields of a frame's header that do not depend on its body.
#[derive(Debug, Clone, Copy)]
pub struct Stamp {
    /// The frame's number, counted over all files.
    pub sequence: u64,
    /// The highest durable sequence.
    pub durable: u64,
    /// The purpose of the frame.
    pub kind: Kind,
    /// The log id that the frame refers to.
    pub log_id: Option<LogId>,
    /// The newest commit mark.
    pub committed: Option<LogId>,
}

/// Appends a frame. `write_body` appends its body.
pub fn write_frame(
    bytes: &mut Vec<u8>,
    nonce: u64,
    stamp: &Stamp,
    write_body: impl FnOnce(&mut Vec<u8>),
) {
    let start = bytes.len();
    bytes.resize(start + FRAME_HEADER_BYTES, 0);
    let body_start = bytes.len();
    write_body(bytes);
    let body_bytes = bytes.len() - body_start;
    bytes.resize(body_start + body_bytes.next_multiple_of(ALIGNMENT), 0);
    let body_crc = crc32c::crc32c(&bytes[body_start..]);

    let mut header = Vec::with_capacity(FRAME_HEADER_BYTES);
    header.put_u32_le(magic(nonce));
    header.put_u32_le(0);
    header.put_u64_le(stamp.sequence);
    header.put_u64_le(stamp.durable);
    header.put_u32_le(u32::try_from(body_bytes).expect("entries are checked against their limit"));
    header.put_u32_le(body_crc);
    header.put_u8(stamp.kind as u8);
    let mut flags = 0;
    flags |= if stamp.log_id.is_some() { HAS_LOG_ID } else { 0 };
    flags |= if stamp.committed.is_some() { HAS_COMMITTED } else { 0 };
    header.put_u8(flags);
    header.put_bytes(0, 6);
    put_log_id(&mut header, stamp.log_id);
    put_log_id(&mut header, stamp.committed);
    let crc = header_crc(nonce, &header[8..]);
    header[4..8].copy_from_slice(&crc.to_le_bytes());
    bytes[start..body_start].copy_from_slice(&header);
}

/// The sequence of the mark behind the last frame of a file whose successor is durable. Replay never reaches this
/// sequence, so releases without the mark ignore it.
pub const CONTINUED: u64 = u64::MAX;

/// The size of a frame whose body has `body_bytes` bytes.
pub const fn frame_bytes(body_bytes: u64) -> u64 {
    FRAME_HEADER_BYTES as u64 + body_bytes.next_multiple_of(ALIGNMENT as u64)
}

/// Bytes of an encoded vote.
pub const VOTE_BYTES: u64 = 17;

/// Appends a vote.
pub fn write_vote(bytes: &mut Vec<u8>, vote: &Vote) {
    bytes.put_u64_le(vote.leader_id.term);
    bytes.put_u64_le(vote.leader_id.voted_for);
    bytes.put_u8(u8::from(vote.committed));
}

/// Decodes a vote. Returns `None` if the length or the last byte is not valid.
pub fn read_vote(mut bytes: &[u8]) -> Option<Vote> {
    if bytes.len() as u64 != VOTE_BYTES {
        return None;
    }
    let (term, node_id) = (bytes.get_u64_le(), bytes.get_u64_le());
    match bytes.get_u8() {
        0 => Some(Vote::new(term, node_id)),
        1 => Some(Vote::new_committed(term, node_id)),
        _ => None,
    }
}

/// The header of a file: where the file continues the log, and the data that is lost when the earlier files are
/// removed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FileHeader {
    /// The file's number. Detects files that were renamed.
    pub number: FileNumber,
    /// Part of the checksum and magic of every frame of the file.
    pub nonce: u64,
    /// The sequence of the file's first frame. All frames before it are durable.
    pub first_sequence: u64,
    /// The last log id before this file.
    pub previous: Option<LogId>,
    /// The purge mark: entries up to it are removed.
    pub purged: Option<LogId>,
    /// The last vote before this file.
    pub vote: Option<Vote>,
    /// The newest commit mark before this file.
    pub committed: Option<LogId>,
}

/// Why bytes are not a valid file header.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum HeaderError {
    /// The checksum or the magic does not match.
    Damaged,
    /// Intact, but with another format version.
    Version(u32),
    /// Intact and with a known format version, but with unsupported contents.
    Unknown(Unknown),
}

impl FileHeader {
    /// Encodes the header.
    pub fn write(&self) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(FILE_HEADER_BYTES as usize);
        bytes.extend_from_slice(FILE_MAGIC);
        bytes.put_u32_le(FORMAT_VERSION);
        bytes.put_u32_le(self.number);
        bytes.put_u64_le(self.nonce);
        bytes.put_u64_le(self.first_sequence);
        let mut flags = 0;
        flags |= if self.previous.is_some() { HAS_PREVIOUS } else { 0 };
        flags |= if self.purged.is_some() { HAS_PURGED } else { 0 };
        flags |= if self.vote.is_some() { HAS_VOTE } else { 0 };
        flags |= if self.vote.is_some_and(|vote| vote.committed) { VOTE_COMMITTED } else { 0 };
        flags |= if self.committed.is_some() { HAS_FILE_COMMITTED } else { 0 };
        bytes.put_u64_le(u64::from(flags));
        put_log_id(&mut bytes, self.previous);
        put_log_id(&mut bytes, self.purged);
        let leader = self.vote.map(|vote| vote.leader_id);
        bytes.put_u64_le(leader.map_or(0, |leader| leader.term));
        bytes.put_u64_le(leader.map_or(0, |leader| leader.voted_for));
        put_log_id(&mut bytes, self.committed);
        bytes.resize(FILE_HEADER_BYTES as usize - 4, 0);
        let crc = crc32c::crc32c(&bytes);
        bytes.put_u32_le(crc);
        bytes
    }

    /// The nonce of a header that may be damaged. The checksum of each frame confirms it.
    pub fn unchecked_nonce(bytes: &[u8]) -> u64 {
        (&bytes[16..]).get_u64_le()
    }

    /// Decodes a header of [`FILE_HEADER_BYTES`] bytes.
    pub fn read(bytes: &[u8]) -> Result<Self, HeaderError> {
        let body_bytes = FILE_HEADER_BYTES as usize - 4;
        if bytes.len() != FILE_HEADER_BYTES as usize
            || &bytes[..8] != FILE_MAGIC
            || crc32c::crc32c(&bytes[..body_bytes]) != (&bytes[body_bytes..]).get_u32_le()
        {
            return Err(HeaderError::Damaged);
        }
        let mut bytes = &bytes[8..body_bytes];
        let version = bytes.get_u32_le();
        if version != FORMAT_VERSION {
            return Err(HeaderError::Version(version));
        }
        let number = bytes.get_u32_le();
        let nonce = bytes.get_u64_le();
        let first_sequence = bytes.get_u64_le();
        let all_flags = bytes.get_u64_le();
        let flags = u8::try_from(all_flags).ok().filter(|flags| flags & !KNOWN_FILE_FLAGS == 0);
        let flags = flags.ok_or(HeaderError::Unknown(Unknown::Flags(all_flags)))?;
        let previous = get_log_id(&mut bytes, flags & HAS_PREVIOUS != 0);
        let purged = get_log_id(&mut bytes, flags & HAS_PURGED != 0);
        let (term, node_id) = (bytes.get_u64_le(), bytes.get_u64_le());
        let vote = (flags & HAS_VOTE != 0).then(|| {
            if flags & VOTE_COMMITTED == 0 {
                Vote::new(term, node_id)
            } else {
                Vote::new_committed(term, node_id)
            }
        });
        let committed = get_log_id(&mut bytes, flags & HAS_FILE_COMMITTED != 0);
        if bytes.iter().any(|byte| *byte != 0) {
            return Err(HeaderError::Unknown(Unknown::Fields));
        }
        Ok(Self { number, nonce, first_sequence, previous, purged, vote, committed })
    }
}

/// Half of the nonce suffices to tell files apart quickly; the checksum covers all of it.
const fn magic(nonce: u64) -> u32 {
    FRAME_MAGIC ^ nonce as u32
}

fn header_crc(nonce: u64, checked: &[u8]) -> u32 {
    crc32c::crc32c_append(crc32c::crc32c(&nonce.to_le_bytes()), checked)
}

fn put_log_id(bytes: &mut Vec<u8>, log_id: Option<LogId>) {
    bytes.put_u64_le(log_id.map_or(0, |log_id| log_id.committed_leader_id().term));
    bytes.put_u64_le(log_id.map_or(0, |log_id| log_id.index));
}

fn get_log_id(bytes: &mut &[u8], present: bool) -> Option<LogId> {
    let (term, index) = (bytes.get_u64_le(), bytes.get_u64_le());
    present.then(|| log_id(term, index))
}
