//! A record: the events of one append to one stream, in one shared buffer.
//!
//! ```text
//! format version (1) | stream id | event count | events
//! format version (2) | trace context (25) | stream id | event count | events
//! ```
//!
//! The stream id and each event have a length prefix. Version 2 needs feature level 7.

use std::fmt;

use bytes::Bytes;
use reckon_api::trace::TraceParent;

use super::codec::{Malformed, Reader, put_prefixed, put_varint, varint_len};
use super::view::{EVENT_ID_BYTES, FLAGS_END, KEY_MARK, plain_data};
use super::{EventView, KeyId, SNAPSHOTS_STREAM, SYSTEM_PREFIX};
use crate::limits::CIPHERTEXT_EXTRA_BYTES;

/// The version of records without a trace context.
pub(super) const RECORD_FORMAT_VERSION: u8 = 1;
/// The version of records with one.
const TRACED_FORMAT_VERSION: u8 = 2;

/// Why bytes cannot be decoded as a record.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum CorruptRecord {
    #[error("the record has format version {0}, this build supports up to {TRACED_FORMAT_VERSION}")]
    UnknownVersion(u8),
    #[error("the record is malformed: {0}")]
    Malformed(#[from] Malformed),
    #[error("the record has no stream id")]
    NoStream,
    #[error("the record has no event")]
    NoEvents,
    #[error("an event has no type")]
    NoType,
    #[error("the tags of an event must be sorted and distinct, but are not")]
    TagsOutOfOrder,
    #[error("the record contains a default value, which must be omitted")]
    DefaultWrittenOut,
    #[error(
        "an event has the unknown flags {0:#x}: a newer version of Reckon wrote it, run that version"
    )]
    UnknownFlags(u8),
}

/// A checked record. Cheap to clone, because clones share the bytes.
#[derive(Clone, PartialEq, Eq)]
pub struct RecordView {
    bytes: Bytes,
    stream_start: u32,
    events_start: u32,
    events: u32,
    stream_len: u32,
    plain_names: bool,
}

/// The bytes of an event in its record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct EventSpan {
    pub start: u32,
    pub end: u32,
}

impl EventSpan {
    /// Size of the event in bytes.
    pub const fn bytes(self) -> usize {
        (self.end - self.start) as usize
    }
}

impl RecordView {
    /// Checks every event, so that later reads of the record cannot fail. Copies nothing.
    pub fn new(bytes: Bytes) -> Result<Self, CorruptRecord> {
        if u32::try_from(bytes.len()).is_err() {
            return Err(Malformed::NumberTooLarge.into());
        }
        let mut reader = after_prefix(&bytes)?;
        let stream_id = reader.text()?;
        let stream_len = stream_id.len();
        if stream_len == 0 {
            return Err(CorruptRecord::NoStream);
        }
        let stream_start = reader.at() - stream_len;
        let events = reader.varint_u32()?;
        if events == 0 {
            return Err(CorruptRecord::NoEvents);
        }
        let events_start = reader.at();
        let mut plain_names = !has_control(stream_id);
        for _ in 0..events {
            let event = EventView::parse(reader.prefixed()?)?;
            plain_names &= !event.names().any(has_control);
        }
        reader.finish()?;
        Ok(Self {
            stream_start: stream_start as u32,
            stream_len: stream_len as u32,
            events_start: events_start as u32,
            events,
            plain_names,
            bytes,
        })
    }

    /// Decodes a record from a file without checking its events. They were checked when the record was applied, and
    /// the file's checksums prove that they have not changed. Another check would take most of the time of a read.
    pub fn from_stored(bytes: Bytes) -> Result<Self, CorruptRecord> {
        let mut reader = after_prefix(&bytes)?;
        let stream_len = reader.prefixed()?.len();
        let stream_start = reader.at() - stream_len;
        let events = reader.varint_u32()?;
        let record = Self {
            stream_start: stream_start as u32,
            stream_len: stream_len as u32,
            events_start: reader.at() as u32,
            events,
            plain_names: true,
            bytes,
        };
        debug_assert_eq!(Self::new(record.bytes.clone()).as_ref(), Ok(&record));
        Ok(record)
    }

    /// A record that was just encoded. `stream_len` is the length of its stream id, `events` the number of its
    /// events. It is not checked, because that would read all of its bytes again.
    pub(super) fn from_encoded(
        bytes: Bytes,
        stream_len: usize,
        events: usize,
        plain_names: bool,
    ) -> Self {
        let stream_start = prefix_len(bytes[0]) + varint_len(stream_len as u64);
        let events_start = stream_start + stream_len + varint_len(events as u64);
        let record = Self {
            stream_start: stream_start as u32,
            stream_len: stream_len as u32,
            events_start: events_start as u32,
            events: events as u32,
            plain_names,
            bytes,
        };
        debug_assert_eq!(Self::new(record.bytes.clone()).as_ref(), Ok(&record));
        record
    }

    /// The encoded record.
    pub const fn bytes(&self) -> &Bytes {
        &self.bytes
    }

    /// The trace context of the append. It is not a part of any event, so a retry may have another one.
    pub fn trace(&self) -> Option<TraceParent> {
        self.prefix()[1..].try_into().ok().map(TraceParent::from_bytes)
    }

    /// A copy of the record with this trace context; without one, the record itself.
    #[must_use]
    pub fn with_trace(self, trace: Option<TraceParent>) -> Self {
        let Some(trace) = trace else { return self };
        let rest = &self.bytes[self.prefix().len()..];
        let bytes = [&[TRACED_FORMAT_VERSION][..], &trace.to_bytes(), rest].concat().into();
        Self::from_encoded(bytes, self.stream_len as usize, self.events as usize, self.plain_names)
    }

    /// The stream that the events were appended to.
    pub fn stream_id(&self) -> &str {
        std::str::from_utf8(self.stream_bytes()).expect("`new` read the stream id as UTF-8")
    }

    /// Whether all names in the record are free of control characters. Names are the stream id, event types, tags,
    /// and causation and correlation ids. A zero byte ends a name in index keys, so other names are refused.
    pub const fn has_plain_names(&self) -> bool {
        self.plain_names
    }

    /// Whether the stream is a system stream.
    pub fn is_system(&self) -> bool {
        self.stream_bytes().first() == Some(&(SYSTEM_PREFIX as u8))
    }

    /// Whether the record belongs to a snapshot of a stream. No read of events returns such a record.
    pub fn is_snapshot(&self) -> bool {
        self.stream_bytes() == SNAPSHOTS_STREAM.as_bytes()
    }

    /// Size of the snapshot's data in this record before encryption, in bytes; 0 for events.
    pub fn snapshot_bytes(&self) -> u64 {
        if !self.is_snapshot() {
            return 0;
        }
        let plain_len = |event: EventView<'_>| {
            event.data.len().saturating_sub(event.key_id.map_or(0, |_| CIPHERTEXT_EXTRA_BYTES))
        };
        self.events().map(|event| plain_len(event) as u64).sum()
    }

    /// Number of events, at least one.
    pub const fn events_len(&self) -> u32 {
        self.events
    }

    /// The span of each event, in order.
    pub fn spans(&self) -> impl Iterator<Item = EventSpan> + '_ {
        let mut reader = Reader::starting_at(&self.bytes, self.events_start as usize);
        (0..self.events).map(move |_| {
            let len = reader.prefixed().expect("`new` walked over every event").len();
            let end = reader.at() as u32;
            EventSpan { start: end - len as u32, end }
        })
    }

    /// The span of the first event.
    pub fn first_span(&self) -> EventSpan {
        self.spans().next().expect("a record has at least one event")
    }

    /// Every event, in order.
    pub fn events(&self) -> impl Iterator<Item = EventView<'_>> {
        self.spans().map(|span| self.event(span))
    }

    /// The event at a span that [`RecordView::spans`] of this record returned.
    pub fn event(&self, span: EventSpan) -> EventView<'_> {
        EventView::parse(self.event_bytes(span)).expect("`new` parsed the event at this span")
    }

    /// The data of an event, without decoding the rest; `None` if it is encrypted or erased.
    pub(crate) fn plain_data(&self, span: EventSpan) -> Option<&[u8]> {
        if self.key_id(span).is_some() {
            return None;
        }
        let data = plain_data(self.event_bytes(span)).expect("`new` parsed the event at this span");
        debug_assert_eq!(data, self.event(span).data);
        Some(data)
    }

    /// The encoded event. Two events are equal if their bytes are equal.
    pub fn event_bytes(&self, span: EventSpan) -> &[u8] {
        &self.bytes[span.start as usize..span.end as usize]
    }

    /// A copy of the record without its first events; `None` if none would remain.
    pub fn without_first_events(&self, events: u32) -> Option<Self> {
        let left = self.events.checked_sub(events).filter(|left| *left > 0)?;
        let buf = self.encode_with(self.spans().skip(events as usize), left, self.bytes.len());
        Some(Self::new(buf).expect("events that `new` checked make a record"))
    }

    /// A copy of the record with only the event at this span.
    pub(crate) fn with_only(&self, span: EventSpan) -> Self {
        let capacity = self.events_start as usize + span.bytes() + size_of::<u32>();
        let buf = self.encode_with([span], 1, capacity);
        Self::from_encoded(buf, self.stream_len as usize, 1, self.plain_names)
    }

    /// Encodes the record with some of its events.
    fn encode_with(
        &self,
        spans: impl IntoIterator<Item = EventSpan>,
        events: u32,
        capacity: usize,
    ) -> Bytes {
        let mut buf = Vec::with_capacity(capacity);
        buf.extend_from_slice(self.prefix());
        put_prefixed(&mut buf, self.stream_bytes());
        put_varint(&mut buf, u64::from(events));
        for span in spans {
            put_prefixed(&mut buf, self.event_bytes(span));
        }
        buf.into()
    }

    /// The id of an event, without decoding the rest.
    pub fn event_id(&self, span: EventSpan) -> [u8; EVENT_ID_BYTES] {
        self.event_bytes(span).first_chunk().copied().expect("`new` read the id of every event")
    }

    /// The key id of an event, without decoding the rest.
    #[inline]
    pub fn key_id(&self, span: EventSpan) -> Option<KeyId> {
        let rest = self.event_bytes(span)[FLAGS_END..].strip_prefix(&KEY_MARK)?;
        rest.first_chunk().copied().map(KeyId)
    }

    /// The bytes before the stream id.
    pub(super) fn prefix(&self) -> &[u8] {
        &self.bytes[..prefix_len(self.bytes[0])]
    }

    pub(super) fn stream_bytes(&self) -> &[u8] {
        let start = self.stream_start as usize;
        &self.bytes[start..start + self.stream_len as usize]
    }
}

const fn prefix_len(version: u8) -> usize {
    size_of::<u8>() + if version == TRACED_FORMAT_VERSION { TraceParent::BYTES } else { 0 }
}

/// A reader at the stream id of a record.
fn after_prefix(bytes: &[u8]) -> Result<Reader<'_>, CorruptRecord> {
    let mut reader = Reader::new(bytes);
    match reader.u8()? {
        RECORD_FORMAT_VERSION => {}
        TRACED_FORMAT_VERSION => _ = reader.take(TraceParent::BYTES)?,
        unknown => return Err(CorruptRecord::UnknownVersion(unknown)),
    }
    Ok(reader)
}

/// Whether a name has a control character, which ends names in index keys.
pub fn has_control(name: &str) -> bool {
    name.bytes().any(|byte| byte < b' ')
}

impl fmt::Debug for RecordView {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RecordView")
            .field("stream_id", &self.stream_id())
            .field("events", &self.events)
            .field("bytes", &self.bytes.len())
            .finish_non_exhaustive()
    }
}
