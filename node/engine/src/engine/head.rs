//! The head of a stream: its status, versions and times. Each layer in which a stream changed has the stream's head
//! at the end of that layer. The head in the newest layer is the current one.
//!
//! ```text
//! flags (1) | next version | [first version] | [last position | last epoch_us | epoch_us between first and last]
//! | [position of the last notice] | [hold]
//! ```
//!
//! A run has one head per changed stream, so the encoding is short: fields in brackets are present only if they have
//! a value.

use bytes::{BufMut as _, Bytes, BytesMut};

use super::holds::Hold;
use super::page::StreamSummary;
use crate::event::Malformed;
use crate::event::codec::{Reader, put_varint, varint_len};

const STATUS_MASK: u8 = 0b11;
const STATUS_LIVE: u8 = 0;
const STATUS_DELETED: u8 = 1;
const STATUS_TOMBSTONED: u8 = 2;
const HAS_FIRST_VERSION: u8 = 1 << 2;
const HAS_EVENTS: u8 = 1 << 3;
const HAS_NOTICE: u8 = 1 << 4;
const HAS_HOLD: u8 = 1 << 5;
const FLAGS: u8 = STATUS_MASK | HAS_FIRST_VERSION | HAS_EVENTS | HAS_NOTICE | HAS_HOLD;

/// The life-cycle status of a stream.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StreamStatus {
    Live,
    /// All events are removed; an append opens the stream again.
    Deleted,
    /// All events are removed, and the name can never be used again.
    Tombstoned,
}

/// The state of a stream.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Head {
    pub status: StreamStatus,
    /// The first readable version; `next_version` if no event is readable.
    pub first_version: u64,
    /// The version of the next event; 0 if the stream never had one.
    pub next_version: u64,
    /// The position of the stream's last event, readable or not; 0 if it never had one.
    pub last_position: u64,
    /// Time of the first readable event, in microseconds since 1970 UTC; 0 if no event is readable.
    pub first_epoch_us: u64,
    /// Time of the stream's last event, readable or not; 0 if it never had one.
    pub last_epoch_us: u64,
    /// The position of the last notice of a deletion, tombstone or truncation.
    pub noticed_at: Option<u64>,
    pub hold: Option<Hold>,
}

impl Head {
    /// The head of a stream that never had an event.
    pub(super) const fn unused() -> Self {
        Self {
            status: StreamStatus::Live,
            first_version: 0,
            next_version: 0,
            last_position: 0,
            first_epoch_us: 0,
            last_epoch_us: 0,
            noticed_at: None,
            hold: None,
        }
    }

    /// The version of the stream's last event, readable or not.
    pub const fn last_version(&self) -> Option<u64> {
        self.next_version.checked_sub(1)
    }

    /// Number of readable events.
    pub const fn events(&self) -> u64 {
        self.next_version - self.first_version
    }

    /// A summary of the stream.
    pub fn summary(&self, stream_id: &str) -> StreamSummary {
        StreamSummary {
            stream_id: stream_id.to_owned(),
            status: self.status,
            first_version: self.first_version,
            last_version: self.last_version(),
            events: self.events(),
            first_epoch_us: self.first_epoch_us,
            last_epoch_us: self.last_epoch_us,
        }
    }

    /// Encodes the head, as a run contains it.
    pub fn encode(&self) -> Bytes {
        let has_events = self.next_version > 0;
        let mut flags = match self.status {
            StreamStatus::Live => STATUS_LIVE,
            StreamStatus::Deleted => STATUS_DELETED,
            StreamStatus::Tombstoned => STATUS_TOMBSTONED,
        };
        flags |= if self.first_version > 0 { HAS_FIRST_VERSION } else { 0 };
        flags |= if has_events { HAS_EVENTS } else { 0 };
        flags |= if self.noticed_at.is_some() { HAS_NOTICE } else { 0 };
        flags |= if self.hold.is_some() { HAS_HOLD } else { 0 };

        let mut buf = BytesMut::with_capacity(1 + 6 * varint_len(u64::MAX));
        buf.put_u8(flags);
        put_varint(&mut buf, self.next_version);
        if self.first_version > 0 {
            put_varint(&mut buf, self.first_version);
        }
        if has_events {
            put_varint(&mut buf, self.last_position);
            put_varint(&mut buf, self.last_epoch_us);
            // Without a readable event, the first time is 0 and the difference is the last time.
            put_varint(&mut buf, self.last_epoch_us - self.first_epoch_us);
        }
        if let Some(position) = self.noticed_at {
            put_varint(&mut buf, position);
        }
        if let Some(hold) = self.hold {
            hold.put(&mut buf);
        }
        buf.freeze()
    }

    /// Decodes a head from exactly its bytes.
    pub fn decode(bytes: &[u8]) -> Result<Self, Malformed> {
        let mut reader = Reader::new(bytes);
        let flags = reader.u8()?;
        let status = match flags & STATUS_MASK {
            STATUS_LIVE => StreamStatus::Live,
            STATUS_DELETED => StreamStatus::Deleted,
            STATUS_TOMBSTONED => StreamStatus::Tombstoned,
            _ => return Err(Malformed::NumberTooLarge),
        };
        if flags & !FLAGS != 0 {
            return Err(Malformed::NumberTooLarge);
        }
        let mut head = Self { status, ..Self::unused() };
        head.next_version = reader.varint()?;
        if flags & HAS_FIRST_VERSION != 0 {
            head.first_version = reader.varint()?;
        }
        if flags & HAS_EVENTS != 0 {
            head.last_position = reader.varint()?;
            head.last_epoch_us = reader.varint()?;
            head.first_epoch_us = head
                .last_epoch_us
                .checked_sub(reader.varint()?)
                .ok_or(Malformed::NumberTooLarge)?;
        }
        if flags & HAS_NOTICE != 0 {
            head.noticed_at = Some(reader.varint()?);
        }
        if flags & HAS_HOLD != 0 {
            head.hold = Some(Hold::read(&mut reader)?);
        }
        reader.finish()?;
        if head.first_version > head.next_version {
            return Err(Malformed::NumberTooLarge);
        }
        Ok(head)
    }
}
