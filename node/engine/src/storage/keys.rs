//! The keys and values of a run.
//!
//! | key | value | finds |
//! |---|---|---|
//! | `H` stream `00` | encoded by the engine | the head of a stream |
//! | `V` stream `00` first version | position | the records of a stream |
//! | `T` type `00` position | | records that have an event with a type |
//! | `G` tag `00` position | | records that have an event with a tag |
//! | `I` event id | position, index | the event with an id |
//! | `C` id `00` position | | records that have an event with causation id `id` |
//! | `R` id `00` position | | records that have an event with correlation id `id` |
//! | `L` `00` position | | records that create or reopen a stream |
//! | `D` stream `00` | encoded by the engine | the removed events of a stream |
//! | `B` position stream | | the streams whose hold began at the position |
//! | `S` stream `00` | encoded by the engine | the snapshots of a stream |
//! | `X` `00` position | encoded by the engine | the snapshot whose first record is at the position, if it is removed |
//! | `A` category `00` position | | the records of the streams in a [`category`] |
//! | `U` type `00` position | number | how many events of a type the seal that begins at the position had |
//! | `W` `00` position | end position | the positions of a seal that has written the keys `A` and `U` |
//!
//! A key run has other keys. They describe the encryption keys of the store, each of which has a number.
//!
//! | key | value | finds |
//! |---|---|---|
//! | `J` id | number | the encryption key with an id |
//! | `K` number | encoded by the engine | an encryption key |
//! | `N` name | number | the newest encryption key with a name |
//! | `Q` revision page | | the pages in which an encryption key was erased or rewrapped at a revision |
//!
//! A position is always that of the record's first event, even if that event was removed. Positions and
//! versions are big-endian in keys, so that they sort as numbers, and variable-length in values. Texts
//! contain no control characters: a zero byte ends them, so the keys of one text are never between those of
//! another.

use bytes::BufMut as _;

use super::traces;
use crate::event::EventView;
use crate::event::codec::{Reader, put_varint};

const HEAD: u8 = b'H';
const VERSION: u8 = b'V';
const EVENT_ID: u8 = b'I';
const CREATED: u8 = b'L';
const REMOVED: u8 = b'D';
const HOLD: u8 = b'B';
const SNAPSHOTS: u8 = b'S';
const REMOVED_SNAPSHOT: u8 = b'X';
const KEY_OF_ID: u8 = b'J';
const KEY: u8 = b'K';
const KEY_OF_NAME: u8 = b'N';
const KEY_CHANGE: u8 = b'Q';
const TALLY: u8 = b'U';
const TALLIED_SEAL: u8 = b'W';
const CATEGORY: u8 = Posting::Category as u8;
const TYPE: u8 = Posting::Type as u8;
const TAG: u8 = Posting::Tag as u8;
const CAUSATION: u8 = Posting::Causation as u8;
const CORRELATION: u8 = Posting::Correlation as u8;

/// The end of a text.
const END: u8 = 0;
/// Bytes of the number at the end of a key.
const NUMBER_BYTES: usize = size_of::<u64>();

/// The property of events that a posting indexes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum Posting {
    /// Events of a type.
    Type = b'T' as isize,
    /// Events with a tag.
    Tag = b'G' as isize,
    /// Events with a causation id.
    Causation = b'C' as isize,
    /// Events with a correlation id.
    Correlation = b'R' as isize,
    /// Events of the streams in a [`category`].
    Category = b'A' as isize,
}

/// The location of the event with an id.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct EventLocation {
    /// The position of its record.
    pub position: u64,
    /// The index of the event in its record, from 0. Removed events are counted.
    pub index: u32,
}

/// The key of a stream's head.
pub fn head(stream: &str) -> Vec<u8> {
    text_key(HEAD, stream)
}

/// The stream of a head's key; `None` for other keys.
pub fn head_stream(key: &[u8]) -> Option<&str> {
    stream_of(HEAD, key)
}

/// The key of a stream's removed events.
pub fn removed(stream: &str) -> Vec<u8> {
    text_key(REMOVED, stream)
}

/// The stream of a key of removed events; `None` for other keys.
pub fn removed_stream(key: &[u8]) -> Option<&str> {
    stream_of(REMOVED, key)
}

/// The key of a hold that began at a position.
pub fn hold(position: u64, stream: &str) -> Vec<u8> {
    [&with_number(vec![HOLD], position), stream.as_bytes()].concat()
}

/// The position and the stream of such a key; `None` for other keys.
pub fn read_hold(key: &[u8]) -> Option<(u64, String)> {
    let (position, stream) = key.strip_prefix(&[HOLD])?.split_first_chunk()?;
    Some((u64::from_be_bytes(*position), std::str::from_utf8(stream).ok()?.to_owned()))
}

/// The key of a stream's snapshots.
pub fn snapshots(stream: &str) -> Vec<u8> {
    text_key(SNAPSHOTS, stream)
}

/// The key of a removed snapshot. `position`: that of its first record.
pub fn removed_snapshot(position: u64) -> Vec<u8> {
    with_number(text_key(REMOVED_SNAPSHOT, ""), position)
}

/// The position in the key of a removed snapshot; `None` for other keys.
pub fn removed_snapshot_position(key: &[u8]) -> Option<u64> {
    key.strip_prefix(&[REMOVED_SNAPSHOT, END])?.try_into().ok().map(u64::from_be_bytes)
}

/// The key of a stream's record that begins with `first_version`.
pub fn version(stream: &str, first_version: u64) -> Vec<u8> {
    with_number(text_key(VERSION, stream), first_version)
}

/// The bounds of the keys of all records whose streams begin with a text.
pub fn versions_with_prefix(prefix: &str) -> (Vec<u8>, Vec<u8>) {
    let first = [&[VERSION], prefix.as_bytes()].concat();
    // UTF-8 has no such byte.
    let last = [first.as_slice(), &[u8::MAX]].concat();
    (first, last)
}

/// The category of a stream: its name before the first hyphen. `None`: it has no hyphen.
pub fn category(stream: &str) -> Option<&str> {
    stream.split_once('-').map(|(category, _)| category)
}

/// The key of the number of events with a type in the seal that begins at the position.
pub fn tally(event_type: &str, position: u64) -> Vec<u8> {
    with_number(text_key(TALLY, event_type), position)
}

/// The key of a seal that begins at the position, and has categories and tallies.
pub fn tallied_seal(position: u64) -> Vec<u8> {
    with_number(text_key(TALLIED_SEAL, ""), position)
}

/// The key of a posting.
pub fn posting(kind: Posting, value: &str, position: u64) -> Vec<u8> {
    with_number(text_key(kind as u8, value), position)
}

/// The event type in the key of a posting; `None` for other keys.
pub fn posted_type(key: &[u8]) -> Option<&str> {
    str::from_utf8(filter_key(key).strip_prefix(&[TYPE])?.strip_suffix(&[END])?).ok()
}

/// The postings that an event gives to its record.
pub(super) fn postings_of<'a>(
    event: &'a EventView<'_>,
) -> impl Iterator<Item = (Posting, &'a str)> {
    let tags = event.tags.iter().map(|tag| (Posting::Tag, tag));
    tags.chain([(Posting::Type, event.event_type)])
        .chain(event.causation_id.map(|id| (Posting::Causation, id)))
        .chain(event.correlation_id.map(|id| (Posting::Correlation, id)))
}

/// Whether a key is that of such a posting.
pub(super) const fn is_of_event(key: &[u8]) -> bool {
    matches!(key, [TYPE | TAG | CAUSATION | CORRELATION, ..])
}

/// The key of an event's id.
pub fn event_id(id: &[u8; 16]) -> [u8; 17] {
    let mut key = [EVENT_ID; 17];
    key[1..].copy_from_slice(id);
    key
}

/// The key of a record that creates or reopens a stream.
pub fn created(position: u64) -> Vec<u8> {
    with_number(text_key(CREATED, ""), position)
}

/// The key of the encryption key with a number.
pub fn encryption_key(number: u64) -> Vec<u8> {
    with_number(vec![KEY], number)
}

/// The key that leads from the id of an encryption key to its number.
pub fn encryption_key_id(id: [u8; 8]) -> Vec<u8> {
    with_number(vec![KEY_OF_ID], u64::from_be_bytes(id))
}

/// The key that leads from the name of an encryption key to its number.
pub fn encryption_key_name(name: &str) -> Vec<u8> {
    text_key(KEY_OF_NAME, name)
}

/// The name in such a key; `None` for other keys.
pub fn named_encryption_key(key: &[u8]) -> Option<&str> {
    stream_of(KEY_OF_NAME, key)
}

/// The key of an erasure or a rewrap in a page of encryption keys.
pub fn encryption_key_change(revision: u64, page: u64) -> Vec<u8> {
    with_number(with_number(vec![KEY_CHANGE], revision), page)
}

/// The revision and the page of such a key; `None` for other keys.
pub fn read_encryption_key_change(key: &[u8]) -> Option<(u64, u64)> {
    let (revision, page) = key.strip_prefix(&[KEY_CHANGE])?.split_first_chunk()?;
    Some((u64::from_be_bytes(*revision), u64::from_be_bytes(page.try_into().ok()?)))
}

/// The part of a key that the filter contains: the key without its trailing number. Keys without a number are
/// unchanged.
pub fn filter_key(key: &[u8]) -> &[u8] {
    match key.first() {
        None | Some(&(HEAD | EVENT_ID | REMOVED | SNAPSHOTS | KEY_OF_ID | KEY | KEY_OF_NAME)) => {
            key
        }
        // No look-up of these asks the filter.
        Some(&(HOLD | traces::ALL | traces::LIFE | traces::OF_STREAM)) => &key[..1],
        Some(&traces::OF_KEY) => key.get(..traces::KEY_PREFIX_BYTES).unwrap_or(key),
        Some(_) => &key[..key.len().saturating_sub(NUMBER_BYTES)],
    }
}

/// The number at the end of a key; `None` if the key is too short.
pub fn trailing_number(key: &[u8]) -> Option<u64> {
    key.last_chunk::<NUMBER_BYTES>().map(|bytes| u64::from_be_bytes(*bytes))
}

/// What an entry of a run refers to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Target {
    /// The record that begins at the position.
    Record(u64),
    /// The event at the position.
    Event(u64),
    /// The removed snapshot that begins at the position, which may be below those of the run.
    RemovedSnapshot(u64),
    /// Something that is not reclaimed, such as a stream.
    Other,
}

impl Target {
    /// The target of a valid entry; `None` for an invalid one.
    pub fn of(key: &[u8], value: &[u8]) -> Option<Self> {
        Some(match *key.first()? {
            EVENT_ID => {
                let EventLocation { position, index } = read_location(value)?;
                Self::Event(position.checked_add(u64::from(index))?)
            }
            VERSION => Self::Record(read_position(value)?),
            TYPE | TAG | CAUSATION | CORRELATION | CATEGORY | CREATED => {
                Self::Record(trailing_number(key)?)
            }
            REMOVED_SNAPSHOT => Self::RemovedSnapshot(trailing_number(key)?),
            _ => Self::Other,
        })
    }
}

/// The event id of a key; `None` for other keys.
pub(super) fn id_of(key: &[u8]) -> Option<&[u8; 16]> {
    let (kind, id) = key.split_first()?;
    if *kind == EVENT_ID { id.try_into().ok() } else { None }
}

/// The value for the key of a version, a tally or a seal.
pub fn position_value(position: u64) -> Vec<u8> {
    let mut value = Vec::with_capacity(NUMBER_BYTES);
    put_varint(&mut value, position);
    value
}

/// Decodes such a value; `None` if it is invalid.
pub fn read_position(value: &[u8]) -> Option<u64> {
    let mut reader = Reader::new(value);
    let position = reader.varint().ok()?;
    reader.finish().ok().map(|()| position)
}

/// The value for the key of an event id.
pub fn location_value(place: EventLocation) -> Vec<u8> {
    let mut value = position_value(place.position);
    put_varint(&mut value, u64::from(place.index));
    value
}

/// Decodes the value for the key of an event id; `None` if it is invalid.
pub fn read_location(value: &[u8]) -> Option<EventLocation> {
    let mut reader = Reader::new(value);
    let position = reader.varint().ok()?;
    let index = reader.varint_u32().ok()?;
    reader.finish().ok().map(|()| EventLocation { position, index })
}

fn stream_of(kind: u8, key: &[u8]) -> Option<&str> {
    let stream = key.strip_prefix(&[kind])?.strip_suffix(&[END])?;
    std::str::from_utf8(stream).ok()
}

fn text_key(kind: u8, text: &str) -> Vec<u8> {
    let mut key = Vec::with_capacity(1 + text.len() + 1 + NUMBER_BYTES);
    key.push(kind);
    key.extend_from_slice(text.as_bytes());
    key.push(END);
    key
}

fn with_number(mut key: Vec<u8>, number: u64) -> Vec<u8> {
    key.put_u64(number);
    key
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_sort_by_text_and_then_by_number() {
        let keys = [
            created(1),
            posting(Posting::Type, "a", 1),
            posting(Posting::Type, "a", 256),
            posting(Posting::Type, "a b", 0),
            posting(Posting::Type, "ab", 0),
            version("s", 2),
            version("s", u64::MAX),
            version("s1", 0),
        ];
        assert!(keys.is_sorted(), "{keys:?}");
    }

    #[test]
    fn filter_keys_have_no_trailing_number() {
        assert_eq!(filter_key(&version("s", 7)), filter_key(&version("s", 9)));
        assert_eq!(filter_key(&version("s", 7)), b"Vs\0");
        assert_eq!(filter_key(&head("12345678")), head("12345678"));
        assert_eq!(filter_key(&removed("12345678")), removed("12345678"));
        assert_eq!(filter_key(&event_id(&[9; 16])), event_id(&[9; 16]));
        assert_eq!(filter_key(&created(3)), b"L\0");
        assert_eq!(filter_key(&snapshots("12345678")), snapshots("12345678"));
        assert_eq!(filter_key(&removed_snapshot(3)), b"X\0");
        assert_eq!(filter_key(b""), b"");
        assert_eq!(filter_key(b"T"), b"");
    }

    #[test]
    fn keys_and_values_decode_to_their_parts() {
        assert_eq!(head_stream(&head("orders-1")), Some("orders-1"));
        assert_eq!(head_stream(&version("orders-1", 0)), None);
        assert_eq!(removed_stream(&removed("orders-1")), Some("orders-1"));
        assert_eq!(removed_stream(&head("orders-1")), None);
        assert_eq!(removed_snapshot_position(&removed_snapshot(77)), Some(77));
        assert_eq!(removed_snapshot_position(&created(77)), None);
        assert_eq!(trailing_number(&posting(Posting::Tag, "t", 77)), Some(77));
        assert_eq!(id_of(&event_id(&[3; 16])), Some(&[3; 16]));
        assert_eq!(read_position(&position_value(1 << 40)), Some(1 << 40));
        let place = EventLocation { position: 300, index: 9_999 };
        assert_eq!(read_location(&location_value(place)), Some(place));
        assert_eq!(read_location(b""), None);
        let targets = [
            (removed("s"), Vec::new(), Some(Target::Other)),
            (snapshots("s"), Vec::new(), Some(Target::Other)),
            (removed_snapshot(60), Vec::new(), Some(Target::RemovedSnapshot(60))),
            (version("s", 3), position_value(70), Some(Target::Record(70))),
            (posting(Posting::Tag, "t", 80), Vec::new(), Some(Target::Record(80))),
            (event_id(&[3; 16]).to_vec(), location_value(place), Some(Target::Event(10_299))),
            (event_id(&[3; 16]).to_vec(), Vec::new(), None),
        ];
        for (key, value, target) in targets {
            assert_eq!(Target::of(&key, &value), target, "{key:?}");
        }
    }
}
