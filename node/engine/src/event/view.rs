//! One event in its record. All fields borrow the record's bytes.
//!
//! ```text
//! id (16) | flags (1) | type | [data content type] | [metadata content type] | [causation id]
//! | [correlation id] | [actor id] | [schema version] | [occurred at (8)] | [tag count, tags]
//! | metadata | data (the rest)
//! ```
//!
//! An event with further flags has a 0 where its type would begin:
//!
//! ```text
//! id (16) | flags (1) | 0 | more flags (1) | [key id (8)] | type | as above
//! ```
//!
//! An event with a key id has encrypted data. Each further flag needs a feature level, because older releases refuse or
//! misread such an event.
//!
//! Fields in brackets are present if their flag is set. Strings, tags and metadata have a length prefix. The encoding
//! is canonical: default values are omitted, tags are sorted and distinct, and numbers have their shortest form. So
//! two events are equal exactly if their bytes are equal.

use bytes::BufMut;
use uuid::Uuid;

use super::codec::Reader;
use super::{CorruptRecord, DEFAULT_CONTENT_TYPE, DEFAULT_SCHEMA_VERSION, KeyId};

pub(super) const HAS_DATA_CONTENT_TYPE: u8 = 1 << 0;
pub(super) const HAS_METADATA_CONTENT_TYPE: u8 = 1 << 1;
pub(super) const HAS_CAUSATION_ID: u8 = 1 << 2;
pub(super) const HAS_CORRELATION_ID: u8 = 1 << 3;
pub(super) const HAS_ACTOR_ID: u8 = 1 << 4;
pub(super) const HAS_SCHEMA_VERSION: u8 = 1 << 5;
pub(super) const HAS_OCCURRED_AT: u8 = 1 << 6;
pub(super) const HAS_TAGS: u8 = 1 << 7;

/// Length of the event id, with which an event begins.
pub(super) const EVENT_ID_BYTES: usize = 16;
/// Offset of the byte after the flags.
pub(super) const FLAGS_END: usize = EVENT_ID_BYTES + 1;

/// The first of the further flags.
const HAS_KEY_ID: u8 = 1 << 0;
/// The bytes between the flags and the key id.
pub(super) const KEY_MARK: [u8; 2] = [0, HAS_KEY_ID];

/// An event that borrows the bytes of its record.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EventView<'a> {
    pub event_id: Uuid,
    pub event_type: &'a str,
    pub data: &'a [u8],
    pub data_content_type: &'a str,
    pub metadata: &'a [u8],
    pub metadata_content_type: &'a str,
    pub tags: Tags<'a>,
    pub causation_id: Option<&'a str>,
    pub correlation_id: Option<&'a str>,
    pub actor_id: Option<&'a str>,
    pub schema_version: u32,
    /// The time that the client set, in microseconds since 1970 UTC.
    pub occurred_at_us: Option<i64>,
    /// The key with which `data` is encrypted; `None`: it is plain.
    pub key_id: Option<KeyId>,
}

impl<'a> EventView<'a> {
    /// Decodes an event from exactly its bytes.
    pub fn parse(bytes: &'a [u8]) -> Result<Self, CorruptRecord> {
        let mut reader = Reader::new(bytes);
        let event_id = Uuid::from_bytes(reader.byte_array()?);
        let flags = reader.u8()?;
        let has = |flag: u8| flags & flag != 0;
        let (key_id, event_type) = match reader.text()? {
            "" => match reader.u8()? {
                HAS_KEY_ID => (Some(KeyId(reader.byte_array()?)), reader.text()?),
                unknown => return Err(CorruptRecord::UnknownFlags(unknown)),
            },
            event_type => (None, event_type),
        };
        if event_type.is_empty() {
            return Err(CorruptRecord::NoType);
        }
        let data_content_type = content_type(&mut reader, has(HAS_DATA_CONTENT_TYPE))?;
        let metadata_content_type = content_type(&mut reader, has(HAS_METADATA_CONTENT_TYPE))?;
        let causation_id = has(HAS_CAUSATION_ID).then(|| reader.text()).transpose()?;
        let correlation_id = has(HAS_CORRELATION_ID).then(|| reader.text()).transpose()?;
        let actor_id = has(HAS_ACTOR_ID).then(|| reader.text()).transpose()?;
        let schema_version = if has(HAS_SCHEMA_VERSION) {
            match reader.varint_u32()? {
                DEFAULT_SCHEMA_VERSION => return Err(CorruptRecord::DefaultWrittenOut),
                version => version,
            }
        } else {
            DEFAULT_SCHEMA_VERSION
        };
        let occurred_at_us = if has(HAS_OCCURRED_AT) {
            Some(i64::from_le_bytes(reader.byte_array()?))
        } else {
            None
        };
        let tags = if has(HAS_TAGS) { Tags::parse(bytes, &mut reader)? } else { Tags::default() };
        let metadata = reader.prefixed()?;
        let data = reader.rest();
        Ok(Self {
            event_id,
            event_type,
            data,
            data_content_type,
            metadata,
            metadata_content_type,
            tags,
            causation_id,
            correlation_id,
            actor_id,
            schema_version,
            occurred_at_us,
            key_id,
        })
    }
}

impl<'a> EventView<'a> {
    /// The strings that become keys of indexes.
    pub fn names(&self) -> impl Iterator<Item = &'a str> + use<'a> {
        let references = [self.causation_id, self.correlation_id];
        references.into_iter().flatten().chain([self.event_type]).chain(self.tags.iter())
    }
}

/// Bytes between the flags and the type of an event.
pub(super) const fn key_field_len(key_id: Option<KeyId>) -> usize {
    if key_id.is_some() { KEY_MARK.len() + size_of::<KeyId>() } else { 0 }
}

pub(super) fn put_key_field(buf: &mut impl BufMut, key_id: Option<KeyId>) {
    if let Some(key_id) = key_id {
        buf.put_slice(&KEY_MARK);
        buf.put_slice(&key_id.0);
    }
}

/// The data of an encoded event that has no key id. Skips the other fields without checking them.
pub(super) fn plain_data(event: &[u8]) -> Result<&[u8], CorruptRecord> {
    const TEXTS: u8 = HAS_DATA_CONTENT_TYPE
        | HAS_METADATA_CONTENT_TYPE
        | HAS_CAUSATION_ID
        | HAS_CORRELATION_ID
        | HAS_ACTOR_ID;
    let mut reader = Reader::starting_at(event, EVENT_ID_BYTES);
    let flags = reader.u8()?;
    // The type, and the optional texts.
    for _ in 0..=(flags & TEXTS).count_ones() {
        reader.prefixed()?;
    }
    if flags & HAS_SCHEMA_VERSION != 0 {
        reader.varint()?;
    }
    if flags & HAS_OCCURRED_AT != 0 {
        reader.byte_array::<{ size_of::<i64>() }>()?;
    }
    let tags = if flags & HAS_TAGS == 0 { 0 } else { reader.varint()? };
    // The tags, and the metadata.
    for _ in 0..=tags {
        reader.prefixed()?;
    }
    Ok(reader.rest())
}

fn content_type<'a>(reader: &mut Reader<'a>, written: bool) -> Result<&'a str, CorruptRecord> {
    if !written {
        return Ok(DEFAULT_CONTENT_TYPE);
    }
    match reader.text()? {
        "" | DEFAULT_CONTENT_TYPE => Err(CorruptRecord::DefaultWrittenOut),
        other => Ok(other),
    }
}

/// The tags of an event, in byte order and distinct.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Tags<'a> {
    count: u32,
    encoded: &'a [u8],
}

impl<'a> Tags<'a> {
    fn parse(event: &'a [u8], reader: &mut Reader<'a>) -> Result<Self, CorruptRecord> {
        let count = reader.varint_u32()?;
        if count == 0 {
            return Err(CorruptRecord::DefaultWrittenOut);
        }
        let start = reader.at();
        let mut previous = None;
        for _ in 0..count {
            let tag = reader.text()?;
            if previous.is_some_and(|previous| previous >= tag) {
                return Err(CorruptRecord::TagsOutOfOrder);
            }
            previous = Some(tag);
        }
        Ok(Self { count, encoded: &event[start..reader.at()] })
    }

    /// Number of tags.
    pub const fn len(&self) -> usize {
        self.count as usize
    }

    pub const fn is_empty(&self) -> bool {
        self.count == 0
    }

    /// Every tag in order.
    pub fn iter(&self) -> impl Iterator<Item = &'a str> + use<'a> {
        let mut reader = Reader::new(self.encoded);
        // `parse` has read the same strings, so none of them can fail here.
        (0..self.count).map_while(move |_| reader.text().ok())
    }
}
