//! Encodes event drafts as a record, in one allocation.

use bytes::BufMut as _;
use uuid::Uuid;

use super::codec::{Malformed, prefixed_len, put_prefixed, put_varint, varint_len};
use super::record::{RECORD_FORMAT_VERSION, has_control};
use super::view::{
    EVENT_ID_BYTES, HAS_ACTOR_ID, HAS_CAUSATION_ID, HAS_CORRELATION_ID, HAS_DATA_CONTENT_TYPE,
    HAS_METADATA_CONTENT_TYPE, HAS_OCCURRED_AT, HAS_SCHEMA_VERSION, HAS_TAGS, key_field_len,
    put_key_field,
};
use super::{
    CorruptRecord, DEFAULT_CONTENT_TYPE, DEFAULT_SCHEMA_VERSION, EventView, KeyId, RecordView,
};

/// An event to be encoded. The service that accepts it from a client must check the limits.
#[derive(Debug, Clone)]
pub struct EventDraft<'a> {
    pub event_id: Uuid,
    pub event_type: &'a str,
    pub data: &'a [u8],
    /// Empty means the default.
    pub data_content_type: &'a str,
    pub metadata: &'a [u8],
    /// Empty means the default.
    pub metadata_content_type: &'a str,
    tags: Vec<&'a str>,
    pub causation_id: Option<&'a str>,
    pub correlation_id: Option<&'a str>,
    pub actor_id: Option<&'a str>,
    pub schema_version: u32,
    pub occurred_at_us: Option<i64>,
    /// The key with which `data` is already encrypted; `None`: it is plain.
    pub key_id: Option<KeyId>,
}

impl<'a> From<&EventView<'a>> for EventDraft<'a> {
    fn from(event: &EventView<'a>) -> Self {
        Self {
            event_id: event.event_id,
            event_type: event.event_type,
            data: event.data,
            data_content_type: event.data_content_type,
            metadata: event.metadata,
            metadata_content_type: event.metadata_content_type,
            tags: event.tags.iter().collect(),
            causation_id: event.causation_id,
            correlation_id: event.correlation_id,
            actor_id: event.actor_id,
            schema_version: event.schema_version,
            occurred_at_us: event.occurred_at_us,
            key_id: event.key_id,
        }
    }
}

impl<'a> EventDraft<'a> {
    /// An event with defaults for all optional fields.
    pub fn new(event_id: Uuid, event_type: &'a str, data: &'a [u8]) -> Self {
        Self {
            event_id,
            event_type,
            data,
            data_content_type: DEFAULT_CONTENT_TYPE,
            metadata: &[],
            metadata_content_type: DEFAULT_CONTENT_TYPE,
            tags: Vec::new(),
            causation_id: None,
            correlation_id: None,
            actor_id: None,
            schema_version: DEFAULT_SCHEMA_VERSION,
            occurred_at_us: None,
            key_id: None,
        }
    }

    /// Sets the tags. They are a set: order and repetition do not matter.
    pub fn set_tags(&mut self, tags: impl IntoIterator<Item = &'a str>) {
        self.tags = tags.into_iter().collect();
        self.tags.sort_unstable();
        self.tags.dedup();
    }

    /// The tags, sorted and distinct.
    pub fn tags(&self) -> &[&'a str] {
        &self.tags
    }

    /// Size of the event in a record, in bytes, without its length prefix. Size limits apply to this value.
    pub fn encoded_len(&self) -> usize {
        let text = |text: Option<&str>| text.map_or(0, |text| prefixed_len(text.len()));
        let tags = if self.tags.is_empty() {
            0
        } else {
            varint_len(self.tags.len() as u64)
                + self.tags.iter().map(|tag| prefixed_len(tag.len())).sum::<usize>()
        };
        let schema_version = match self.schema_version {
            DEFAULT_SCHEMA_VERSION => 0,
            version => varint_len(u64::from(version)),
        };
        EVENT_ID_BYTES
            + size_of::<u8>()
            + key_field_len(self.key_id)
            + prefixed_len(self.event_type.len())
            + text(explicit_content_type(self.data_content_type))
            + text(explicit_content_type(self.metadata_content_type))
            + text(self.causation_id)
            + text(self.correlation_id)
            + text(self.actor_id)
            + schema_version
            + self.occurred_at_us.map_or(0, |_| size_of::<i64>())
            + tags
            + prefixed_len(self.metadata.len())
            + self.data.len()
    }

    /// The strings that become keys of indexes.
    fn names(&self) -> impl Iterator<Item = &'a str> + '_ {
        let references = [self.causation_id, self.correlation_id];
        references.into_iter().flatten().chain([self.event_type]).chain(self.tags.iter().copied())
    }

    fn flags(&self) -> u8 {
        [
            (explicit_content_type(self.data_content_type).is_some(), HAS_DATA_CONTENT_TYPE),
            (
                explicit_content_type(self.metadata_content_type).is_some(),
                HAS_METADATA_CONTENT_TYPE,
            ),
            (self.causation_id.is_some(), HAS_CAUSATION_ID),
            (self.correlation_id.is_some(), HAS_CORRELATION_ID),
            (self.actor_id.is_some(), HAS_ACTOR_ID),
            (self.schema_version != DEFAULT_SCHEMA_VERSION, HAS_SCHEMA_VERSION),
            (self.occurred_at_us.is_some(), HAS_OCCURRED_AT),
            (!self.tags.is_empty(), HAS_TAGS),
        ]
        .into_iter()
        .filter_map(|(set, flag)| set.then_some(flag))
        .sum()
    }

    fn put(&self, buf: &mut Vec<u8>) {
        buf.put_slice(self.event_id.as_bytes());
        buf.put_u8(self.flags());
        put_key_field(buf, self.key_id);
        put_prefixed(buf, self.event_type.as_bytes());
        let texts = [
            explicit_content_type(self.data_content_type),
            explicit_content_type(self.metadata_content_type),
            self.causation_id,
            self.correlation_id,
            self.actor_id,
        ];
        for text in texts.into_iter().flatten() {
            put_prefixed(buf, text.as_bytes());
        }
        if self.schema_version != DEFAULT_SCHEMA_VERSION {
            put_varint(buf, u64::from(self.schema_version));
        }
        if let Some(occurred_at_us) = self.occurred_at_us {
            buf.put_i64_le(occurred_at_us);
        }
        if !self.tags.is_empty() {
            put_varint(buf, self.tags.len() as u64);
            for tag in &self.tags {
                put_prefixed(buf, tag.as_bytes());
            }
        }
        put_prefixed(buf, self.metadata);
        buf.put_slice(self.data);
    }
}

/// The content type, if the record must contain it.
fn explicit_content_type(content_type: &str) -> Option<&str> {
    (!content_type.is_empty() && content_type != DEFAULT_CONTENT_TYPE).then_some(content_type)
}

/// Encodes the events of one append to one stream. Refuses an empty stream id, an append without events, and more
/// than 4 GiB, which no reader could decode.
pub fn encode_record(
    stream_id: &str,
    events: &[EventDraft<'_>],
) -> Result<RecordView, CorruptRecord> {
    let lens: Vec<usize> = events.iter().map(EventDraft::encoded_len).collect();
    let record_bytes = size_of::<u8>()
        + prefixed_len(stream_id.len())
        + varint_len(events.len() as u64)
        + lens.iter().copied().map(prefixed_len).sum::<usize>();
    let mut buf = Vec::with_capacity(record_bytes);
    buf.put_u8(RECORD_FORMAT_VERSION);
    put_prefixed(&mut buf, stream_id.as_bytes());
    put_varint(&mut buf, events.len() as u64);
    for (event, len) in events.iter().zip(lens) {
        put_varint(&mut buf, len as u64);
        let start = buf.len();
        event.put(&mut buf);
        debug_assert_eq!(buf.len() - start, len, "`encoded_len` is the size of the encoded event");
    }
    debug_assert_eq!(buf.len(), record_bytes, "a record is made in one allocation");
    if stream_id.is_empty() {
        return Err(CorruptRecord::NoStream);
    }
    if events.is_empty() {
        return Err(CorruptRecord::NoEvents);
    }
    if u32::try_from(record_bytes).is_err() {
        return Err(Malformed::NumberTooLarge.into());
    }
    let plain_names =
        !has_control(stream_id) && !events.iter().any(|event| event.names().any(has_control));
    Ok(RecordView::from_encoded(buf.into(), stream_id.len(), events.len(), plain_names))
}
