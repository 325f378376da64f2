//! Pages: the results of one bounded read. Between two pages, the reader keeps only the version or position at which
//! the next page starts.

use std::sync::Arc;

use super::head::StreamStatus;
use super::reader::WatchedKey;
use crate::event::{
    EventDraft, EventSpan, EventView, KeyId, RecordView, StoredRecord, encode_record,
};
use crate::limits::SHARED_RECORD_BYTES_MAX;

/// The direction of a read.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Direction {
    #[default]
    Forward,
    Backward,
}

impl Direction {
    /// Whether `a` comes before `b` in this direction.
    pub(super) const fn before(self, a: u64, b: u64) -> bool {
        match self {
            Self::Forward => a < b,
            Self::Backward => a > b,
        }
    }

    /// Returns `a` or `b`: the first of them in this direction.
    pub(super) const fn nearer(self, a: u64, b: u64) -> u64 {
        if self.before(b, a) { b } else { a }
    }

    /// The next number in this direction; `None` if there is none.
    pub(super) const fn after(self, at: u64) -> Option<u64> {
        match self {
            Self::Forward => at.checked_add(1),
            Self::Backward => at.checked_sub(1),
        }
    }
}

/// An event with its position and version. Cheap to clone, because it shares the bytes of the log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RecordedEvent {
    record: RecordView,
    span: EventSpan,
    /// Present if `record` is a decrypted copy.
    encrypted: Option<Arc<Encrypted>>,
    /// The version in the stream, from 0 and without gaps.
    pub version: u64,
    /// The position in the store, from 0 and without gaps.
    pub position: u64,
    /// Time that the leader assigned to the append, in microseconds since 1970 UTC.
    pub epoch_us: u64,
}

/// The stored form of a decrypted event, and its key.
#[derive(Debug, PartialEq, Eq)]
struct Encrypted {
    record: RecordView,
    span: EventSpan,
    key: Arc<WatchedKey>,
}

impl RecordedEvent {
    /// The first event of a record that is not in the store. It is not decrypted.
    pub fn from_record(record: RecordView, version: u64, position: u64, epoch_us: u64) -> Self {
        let span = record.first_span();
        Self { record, span, encrypted: None, version, position, epoch_us }
    }

    /// The time that clients see. Notices before the first event of a store are stored with 0, so that an import can still
    /// keep its earlier times.
    pub fn shown_epoch_us(&self) -> u64 {
        let is_undated = self.epoch_us == 0 && crate::event::is_system_stream(self.stream_id());
        if is_undated { self.time_of_change_us() } else { self.epoch_us }
    }

    /// For a notice: when its change has happened. During an import, `epoch_us` is that of the last imported event.
    pub(super) fn time_of_change_us(&self) -> u64 {
        let occurred_at_us = self.event().occurred_at_us.and_then(|it| it.try_into().ok());
        occurred_at_us.unwrap_or(self.epoch_us)
    }

    /// The event at a span of the record. `index` is its index in the record; removed events count.
    pub(crate) fn new(stored: &StoredRecord, index: u32, span: EventSpan) -> Self {
        let index = u64::from(index);
        Self {
            record: stored.record.clone(),
            span,
            encrypted: None,
            version: stored.first_version + index,
            position: stored.first_position + index,
            epoch_us: stored.epoch_us,
        }
    }

    /// The remaining events of a record, in order. They are not decrypted.
    pub fn of(stored: &StoredRecord) -> impl Iterator<Item = Self> + '_ {
        stored.spans().map(|(index, span)| Self::new(stored, index, span))
    }

    /// Whether the event is in a system stream.
    pub fn is_system(&self) -> bool {
        self.record.is_system()
    }

    pub fn stream_id(&self) -> &str {
        self.record.stream_id()
    }

    /// The event as it was appended. If it was erased before the read, it has no data and the key id [`KeyId::ERASED`].
    pub fn event(&self) -> EventView<'_> {
        self.record.event(self.span)
    }

    /// The record that contains the event.
    pub const fn record(&self) -> &RecordView {
        &self.record
    }

    /// The encoded event, as its record contains it.
    pub fn encoded(&self) -> &[u8] {
        self.record.event_bytes(self.span)
    }

    /// Size of the event in its record, in bytes.
    pub const fn bytes(&self) -> usize {
        self.span.bytes()
    }

    /// Whether the event is erased now. If its key was erased after the read, [`Self::event`] still has the data, and
    /// they must not be sent.
    #[inline]
    pub fn is_erased(&self) -> bool {
        match &self.encrypted {
            Some(encrypted) => encrypted.key.is_erased(),
            None => self.key_id() == Some(KeyId::ERASED),
        }
    }

    /// Whether the event was read with its data, and is erased now. Texts that were derived from it must not be sent.
    pub fn has_lost_data(&self) -> bool {
        self.is_erased() && self.record.key_id(self.span) != Some(KeyId::ERASED)
    }

    /// The key id of the stored event; `None` if it is stored plain.
    #[inline]
    pub fn key_id(&self) -> Option<KeyId> {
        match &self.encrypted {
            Some(encrypted) => Some(encrypted.key.key.id),
            None => self.record.key_id(self.span),
        }
    }

    /// The name of the event's key, live or erased. An event that was copied as erased has none.
    #[inline]
    pub fn key_name(&self) -> Option<&str> {
        self.encrypted.as_ref().map(|encrypted| encrypted.key.key.name.as_str())
    }

    /// The encoded event before decryption.
    pub fn stored(&self) -> &[u8] {
        match &self.encrypted {
            Some(encrypted) => encrypted.record.event_bytes(encrypted.span),
            None => self.encoded(),
        }
    }

    /// The event with other data and another schema version.
    #[must_use]
    pub fn with_data(&self, data: &[u8], schema_version: u32) -> Self {
        let mut draft = EventDraft::from(&self.event());
        draft.data = data;
        draft.schema_version = schema_version;
        self.with_draft(&draft)
    }

    /// The event with other contents. Stream, version, position, time and key stay.
    #[must_use]
    pub fn with_draft(&self, draft: &EventDraft<'_>) -> Self {
        let record = encode_record(self.stream_id(), std::slice::from_ref(draft))
            .expect("a stream name and one event make a record")
            .with_trace(self.record.trace());
        let changed = Self::from_record(record, self.version, self.position, self.epoch_us);
        Self { encrypted: self.encrypted.clone(), ..changed }
    }

    /// A copy that keeps no record in memory. It lacks the data and the metadata that exceed a number of bytes.
    #[must_use]
    pub fn outline(&self, field_bytes_max: usize) -> Self {
        let mut draft = EventDraft::from(&self.event());
        for field in [&mut draft.data, &mut draft.metadata] {
            if field.len() > field_bytes_max {
                *field = &[];
            }
        }
        let mut outline = self.with_draft(&draft);
        outline.encrypted = self.encrypted.as_ref().map(|stored| {
            let record = outline.record.clone();
            Arc::new(Encrypted { record, span: outline.span, key: Arc::clone(&stored.key) })
        });
        outline
    }

    /// Copies a plain event out of a much larger record. A page of single events would keep all their records in memory.
    pub(super) fn detached(self) -> Self {
        let is_small_part =
            self.record.bytes().len() > self.bytes().saturating_add(SHARED_RECORD_BYTES_MAX);
        if !is_small_part || self.key_id().is_some() {
            return self;
        }
        Self::from_record(
            self.record.with_only(self.span),
            self.version,
            self.position,
            self.epoch_us,
        )
    }

    pub(super) const fn span(&self) -> EventSpan {
        self.span
    }

    /// Replaces the stored event by the only event of `plain`.
    pub(super) fn into_decrypted(self, plain: RecordView, key: Arc<WatchedKey>) -> Self {
        let decrypted = Self::from_record(plain, self.version, self.position, self.epoch_us);
        let encrypted = Encrypted { record: self.record, span: self.span, key };
        Self { encrypted: Some(Arc::new(encrypted)), ..decrypted }
    }
}

/// Some events, and where the next page starts.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Page {
    /// In the direction of the read. May be empty although more events follow, because excluded events were skipped.
    pub events: Vec<RecordedEvent>,
    /// The version or position at which the next page starts; `None` if no event follows.
    pub next: Option<u64>,
}

/// A summary of a stream.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StreamSummary {
    pub stream_id: String,
    pub status: StreamStatus,
    /// The first readable version; one past the last version if no event is readable.
    pub first_version: u64,
    /// The version of the stream's last event, readable or not; `None` if it never had one.
    pub last_version: Option<u64>,
    /// Number of readable events.
    pub events: u64,
    /// Time of the first readable event, in microseconds since 1970 UTC; 0 if no event is readable.
    pub first_epoch_us: u64,
    /// Time of the stream's last event, readable or not; 0 if it never had one.
    pub last_epoch_us: u64,
}

impl StreamSummary {
    /// Whether the stream has had an event and is neither deleted nor tombstoned. A stream without events after a
    /// truncation exists.
    pub const fn exists(&self) -> bool {
        matches!(self.status, StreamStatus::Live) && self.last_version.is_some()
    }
}

/// Some streams in the byte order of their names, and where the next page starts.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct StreamPage {
    /// May have few streams or none although more follow, because other names were skipped.
    pub streams: Vec<StreamSummary>,
    /// The next page starts after this name; `None` if no stream follows.
    pub next_after: Option<String>,
}

/// Collects events until a page is full.
#[derive(Debug)]
pub(super) struct PageBuilder {
    events: Vec<RecordedEvent>,
    events_max: usize,
    bytes_max: usize,
    bytes: usize,
}

impl PageBuilder {
    /// A page accepts at least one event. Otherwise a read would make no progress.
    pub fn new(events_max: usize, bytes_max: usize) -> Self {
        Self { events: Vec::new(), events_max: events_max.max(1), bytes_max, bytes: 0 }
    }

    /// How many more events the page accepts, regardless of their bytes.
    pub fn events_left(&self) -> usize {
        self.events_max - self.events.len()
    }

    /// Adds an event. Returns false if the page is full; the event is not added then.
    pub fn offer(&mut self, event: RecordedEvent) -> bool {
        // The stored size counts, because an erased event keeps its ciphertext in memory.
        let bytes =
            self.bytes + event.encrypted.as_ref().map_or(event.span, |stored| stored.span).bytes();
        let full = self.events.len() >= self.events_max || bytes > self.bytes_max;
        if full && !self.events.is_empty() {
            return false;
        }
        self.bytes = bytes;
        self.events.push(event);
        true
    }

    pub fn finish(self, next: Option<u64>) -> Page {
        Page { events: self.events, next }
    }
}
