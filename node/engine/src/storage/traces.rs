//! Traces: what a reclaim leaves of removed events, so that a read can tell whether it would have selected one.
//!
//! | key in a trace run | value | events |
//! |---|---|---|
//! | `O` kind | [`Trace`] | all of the run |
//! | `P` life | stream `00` first version | names a life |
//! | `Y` kind, hash, life, type hash, hash of all tags | [`Trace`] | with a type, tag, causation id or correlation id |
//! | `Z` kind, stream `00` first version | [`Trace`] | of one life of a stream |
//!
//! A *life* is a stream from its creation to its deletion. Merges join the traces of equal keys, so their space grows
//! with the number of distinct keys, not with that of events.
//!
//! Only the key of a tag of truncated events ends with the hash of all tags: see [`TraceDetail::TagSets`].

use std::ops::Range;

use ring::digest;
use twox_hash::XxHash3_64;

use super::checkpoint::FileMeta;
use super::keys::Posting;
use crate::event::codec::{Reader, put_varint};

pub(super) const ALL: u8 = b'O';
pub(super) const LIFE: u8 = b'P';
pub(super) const OF_KEY: u8 = b'Y';
pub(super) const OF_STREAM: u8 = b'Z';
/// The length of a [`key_prefix`].
pub(super) const KEY_PREFIX_BYTES: usize = 10;

/// The trace runs of a checkpoint.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Traces {
    /// Oldest first.
    pub runs: Vec<FileMeta>,
    /// Contains all events that were reclaimed without a trace.
    pub untraced: Range<u64>,
}

/// How events were removed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RemovalKind {
    /// By a truncation or scavenge. Their stream may be deleted later.
    Truncated = 0,
    /// Together with their stream.
    Deleted = 1,
}

/// What the traces of a reclaim tell apart.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TraceDetail {
    /// Each tag on its own, so it stays unknown whether one event had two tags.
    Tags,
    /// Also the sets of tags. Two keys with the same end then describe the same events, which have both tags.
    TagSets,
}

/// The hash of a life. The keys of deleted events only tell system streams from others, which saves most of them.
pub type Life = [u8; 8];

/// Describes one or more reclaimed events.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Trace {
    /// Of the first and the last event.
    pub positions: [u64; 2],
    /// Of these two events, in microseconds since 1970 UTC; `None`: not kept.
    pub epochs_us: Option<[u64; 2]>,
    /// The position of the newest notice of their removal.
    pub removed_at: u64,
}

impl RemovalKind {
    pub const ALL: [Self; 2] = [Self::Truncated, Self::Deleted];

    /// The kind of a removed version, in a stream whose current life begins at `life_start`.
    pub const fn of(version: u64, life_start: u64) -> Self {
        if version < life_start { Self::Deleted } else { Self::Truncated }
    }
}

impl Trace {
    pub(super) fn join(self, other: Self) -> Self {
        let join =
            |(one, other): ([u64; 2], [u64; 2])| [one[0].min(other[0]), one[1].max(other[1])];
        Self {
            positions: join((self.positions, other.positions)),
            epochs_us: self.epochs_us.zip(other.epochs_us).map(join),
            removed_at: self.removed_at.max(other.removed_at),
        }
    }

    pub(super) fn encode(self) -> Vec<u8> {
        let mut value = Vec::new();
        put_varint(&mut value, self.removed_at);
        for [first, last] in [self.positions].into_iter().chain(self.epochs_us) {
            put_varint(&mut value, last - first);
            put_varint(&mut value, first);
        }
        value
    }

    /// `None`: the value is invalid.
    pub fn decode(value: &[u8]) -> Option<Self> {
        let pair = |reader: &mut Reader<'_>| {
            let (distance, first) = (reader.varint().ok()?, reader.varint().ok()?);
            Some([first, first.checked_add(distance)?])
        };
        let mut reader = Reader::new(value);
        let (removed_at, positions) = (reader.varint().ok()?, pair(&mut reader)?);
        let epochs_us = if reader.at() < value.len() { Some(pair(&mut reader)?) } else { None };
        reader.finish().ok().map(|()| Self { positions, epochs_us, removed_at })
    }
}

pub const fn all_key(kind: RemovalKind) -> [u8; 2] {
    [ALL, kind as u8]
}

/// The beginning of the keys of all streams with a prefix.
pub fn stream_prefix(kind: RemovalKind, prefix: &str) -> Vec<u8> {
    [&[OF_STREAM, kind as u8], prefix.as_bytes()].concat()
}

/// The rest of such a key, and the value of a [`life_key`].
pub(super) fn encode_life(stream: &str, life_start: u64) -> Vec<u8> {
    [stream.as_bytes(), &[0], &life_start.to_be_bytes()].concat()
}

/// The stream and the first version of a life.
pub fn decode_life(bytes: &[u8]) -> Option<(&str, u64)> {
    let (stream, life_start) = bytes.split_last_chunk()?;
    Some((std::str::from_utf8(stream.strip_suffix(&[0])?).ok()?, u64::from_be_bytes(*life_start)))
}

pub fn life_key(life: Life) -> Vec<u8> {
    [&[LIFE], life.as_slice()].concat()
}

/// The life in the keys of deleted events.
pub fn deleted_life(is_system: bool) -> Life {
    [u8::from(is_system); _]
}

/// The beginning of the keys for the events with a type, tag or id.
pub fn key_prefix(kind: RemovalKind, posting: Posting, text: &str) -> Vec<u8> {
    [[OF_KEY, kind as u8].as_slice(), &hash(&[&[posting as u8], text.as_bytes()])].concat()
}

/// Follows the life in the keys of types and tags.
pub fn type_hash(event_type: &str) -> [u8; 4] {
    (XxHash3_64::oneshot(event_type.as_bytes()) as u32).to_be_bytes()
}

/// The hash of all tags of an event.
pub(super) fn tag_set_hash<'a>(tags: impl Iterator<Item = &'a str>) -> [u8; 8] {
    // Tags have no control characters.
    let parts: Vec<&[u8]> = tags.flat_map(|tag| [tag.as_bytes(), &[0]]).collect();
    hash(&parts)
}

/// Whether the value of a key is a [`Trace`].
pub(super) const fn is_trace(key: &[u8]) -> bool {
    matches!(key, [ALL | OF_KEY | OF_STREAM, ..])
}

/// A one-way hash: no removed text stays readable.
pub(super) fn hash(parts: &[&[u8]]) -> [u8; 8] {
    let mut context = digest::Context::new(&digest::SHA256);
    for part in parts {
        context.update(part);
    }
    *context.finish().as_ref().first_chunk().expect("SHA-256 has 32 bytes")
}
