//! The command of a scavenge, and its binary form.
//!
//! ```text
//! subscription changes + 1 (0: not compared) | cut count, then per cut:
//!   stream id | first version | before version | flags (1) | has first time (1) | [first time]
//! ```

use bytes::{BufMut as _, BytesMut};

use crate::engine::command::CorruptCommand;
use crate::engine::level::SCAVENGED_STREAMS_MAX;
use crate::event::Malformed;
use crate::event::codec::{Reader, prefixed_len, put_prefixed, put_varint, varint_len};

/// Removes the oldest events of streams. Streams that have changed since the leader chose the cuts stay as they are.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Scavenge {
    /// The counter of the changes of subscriptions when the leader chose the cuts. The command is refused if it has
    /// changed. `None`: subscriptions hold nothing back.
    pub subscription_changes: Option<u64>,
    /// At most 1,000.
    pub cuts: Vec<StreamCut>,
}

/// The events to remove from one stream.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StreamCut {
    pub stream_id: String,
    /// The first readable version when the leader chose the cut.
    pub first_version: u64,
    /// The first version to keep.
    pub before_version: u64,
    /// Time of the event with that version, in microseconds since 1970 UTC, so that apply need not read it. `None`: the
    /// stream did not have this event yet.
    pub first_epoch_us: Option<u64>,
    /// Whether the stream must have a snapshot that includes all removed events.
    pub needs_snapshot: bool,
    /// Whether the events are held, so that their release counts the skips. Needs the feature level of holds.
    pub holds: bool,
}

/// The result of one cut.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CutOutcome {
    /// The events are removed.
    Removed,
    /// The stream was truncated, deleted or opened again since the leader chose the cut. Nothing was removed.
    Changed,
    /// No snapshot includes all events to remove. Nothing was removed.
    NoSnapshot,
}

impl Scavenge {
    /// Size of the encoded command without its header, in bytes.
    pub(in crate::engine) fn encoded_len(&self) -> usize {
        let cuts = self.cuts.iter().map(StreamCut::encoded_len).sum::<usize>();
        varint_len(self.encoded_changes()) + varint_len(self.cuts.len() as u64) + cuts
    }

    /// Writes the command after the header that all commands have.
    pub(in crate::engine) fn put(&self, buf: &mut BytesMut) {
        put_varint(buf, self.encoded_changes());
        put_varint(buf, self.cuts.len() as u64);
        for cut in &self.cuts {
            cut.put(buf);
        }
    }

    pub(in crate::engine) fn read(reader: &mut Reader<'_>) -> Result<Self, CorruptCommand> {
        let subscription_changes = reader.varint()?.checked_sub(1);
        let count = reader.varint()?;
        if count > SCAVENGED_STREAMS_MAX as u64 {
            return Err(CorruptCommand::TooManyCuts { maximum: SCAVENGED_STREAMS_MAX });
        }
        // The list grows as cuts are read, because the count is untrusted.
        let mut cuts = Vec::new();
        for _ in 0..count {
            cuts.push(StreamCut::read(reader)?);
        }
        Ok(Self { subscription_changes, cuts })
    }

    fn encoded_changes(&self) -> u64 {
        self.subscription_changes.map_or(0, |changes| changes.saturating_add(1))
    }
}

impl StreamCut {
    fn encoded_len(&self) -> usize {
        prefixed_len(self.stream_id.len())
            + varint_len(self.first_version)
            + varint_len(self.before_version)
            + 2
            + self.first_epoch_us.map_or(0, varint_len)
    }

    fn put(&self, buf: &mut BytesMut) {
        put_prefixed(buf, self.stream_id.as_bytes());
        put_varint(buf, self.first_version);
        put_varint(buf, self.before_version);
        buf.put_u8(u8::from(self.needs_snapshot) | u8::from(self.holds) << 1);
        buf.put_u8(u8::from(self.first_epoch_us.is_some()));
        if let Some(epoch_us) = self.first_epoch_us {
            put_varint(buf, epoch_us);
        }
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, Malformed> {
        let stream_id = reader.text()?.to_owned();
        let (first_version, before_version) = (reader.varint()?, reader.varint()?);
        let flags @ 0..4 = reader.u8()? else { return Err(Malformed::NumberTooLarge) };
        Ok(Self {
            stream_id,
            first_version,
            before_version,
            needs_snapshot: flags & 1 != 0,
            holds: flags & 2 != 0,
            first_epoch_us: if flag(reader)? { Some(reader.varint()?) } else { None },
        })
    }
}

fn flag(reader: &mut Reader<'_>) -> Result<bool, Malformed> {
    match reader.u8()? {
        0 => Ok(false),
        1 => Ok(true),
        _ => Err(Malformed::NumberTooLarge),
    }
}
