//! The bytes of an object. Numbers are little-endian.
//!
//! ```text
//! object:     one zstd frame per archive | directory | offset of the directory (8) | "RECKONA1"
//! archive:    per event: position (8) | time (8) | length (4) | a record with this event, as stored
//! directory:  a zstd frame with a JSON list of the archives
//! ```
//!
//! Nodes take offsets from the index. The end of an object makes it readable without its store.

use bytes::{Buf as _, BufMut as _, Bytes};
use reckon_backup::digest;
use reckon_base::limits;
use reckon_engine::engine::RecordedEvent;
use reckon_engine::engine::archives::{Archive, Frame};
use reckon_engine::event::{EventDraft, EventView, RecordView, encode_record};
use serde::{Deserialize, Serialize};

pub(super) const MAGIC: &[u8] = b"RECKONA1";
const EVENT_HEADER_BYTES: usize = 20;

/// How an object differs from its entry in the index.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Damage {
    #[error(
        "is missing: all members need the same archive.url, and must reach the same objects by it"
    )]
    Missing,
    #[error("has another SHA-256 digest than its entry in the index")]
    Digest,
    #[error("has invalid contents")]
    Contents,
}

/// The events of an archive as they were stored: encrypted ones are not decrypted.
#[derive(Clone)]
pub struct Events {
    rest: Bytes,
    version: u64,
}

/// An archive in the directory of its object.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Listed {
    pub stream_id: String,
    pub first_version: u64,
    pub last_version: u64,
    pub frame: Frame,
}

impl Events {
    /// Decompresses the frame of an archive, and checks its digest and each event.
    pub(super) fn decode(archive: &Archive, compressed: &[u8]) -> Result<Self, Damage> {
        let rest = decompress(&archive.frame, compressed)?.into();
        let events = Self { rest, version: archive.first_version };
        let mut checked = events.clone();
        let is_complete = (archive.first_version..=archive.last_version).all(|_| {
            checked.take_event().is_some_and(|event| event.stream_id() == archive.stream_id)
        });
        if is_complete && checked.is_finished() { Ok(events) } else { Err(Damage::Contents) }
    }

    /// Whether all events were taken.
    pub fn is_finished(&self) -> bool {
        self.rest.is_empty()
    }

    /// The version after that of the last event that was taken.
    pub const fn next_version(&self) -> u64 {
        self.version
    }

    /// Takes as many events as a page of a read has.
    pub fn take_page(&mut self) -> Vec<RecordedEvent> {
        let (mut page, before) = (Vec::new(), self.rest.len());
        while page.len() < limits::READ_PAGE_EVENTS_MAX
            && before - self.rest.len() < limits::READ_PAGE_BYTES_MAX
            && let Some(event) = self.take_event()
        {
            page.push(event);
        }
        page
    }

    /// Drops the events below a version.
    pub(super) fn starting_at(mut self, version: u64) -> Self {
        while self.version < version && self.take_event().is_some() {}
        self
    }

    fn take_event(&mut self) -> Option<RecordedEvent> {
        let mut header = self.rest.get(..EVENT_HEADER_BYTES)?;
        let (position, epoch_us) = (header.get_u64_le(), header.get_u64_le());
        let bytes = header.get_u32_le() as usize;
        self.rest.advance(EVENT_HEADER_BYTES);
        if bytes > self.rest.len() {
            return None;
        }
        let record = RecordView::new(self.rest.split_to(bytes)).ok()?;
        let version = self.version;
        self.version += 1;
        (record.events_len() == 1)
            .then(|| RecordedEvent::from_record(record, version, position, epoch_us))
    }
}

impl std::fmt::Debug for Events {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Events").field("version", &self.version).finish_non_exhaustive()
    }
}

pub(super) fn put_event(buf: &mut Vec<u8>, event: &RecordedEvent) {
    let stored = EventView::parse(event.stored()).expect("stored events were checked");
    let record = encode_record(event.stream_id(), &[EventDraft::from(&stored)])
        .expect("a stream name and one event make a record")
        .with_trace(event.record().trace());
    buf.put_u64_le(event.position);
    buf.put_u64_le(event.epoch_us);
    buf.put_u32_le(record.bytes().len() as u32);
    buf.put_slice(record.bytes());
}

/// Compresses bytes and appends them to an object.
pub(super) fn put_frame(object: &mut Vec<u8>, original: &[u8]) -> std::io::Result<Frame> {
    let compressed = zstd::bulk::compress(original, zstd::DEFAULT_COMPRESSION_LEVEL)?;
    let frame = Frame {
        offset: object.len() as u64,
        compressed_bytes: compressed.len() as u64,
        original_bytes: original.len() as u64,
        sha256: digest::hex(&digest::of(&compressed)),
    };
    object.extend_from_slice(&compressed);
    Ok(frame)
}

pub(super) fn decode_directory(frame: &Frame, compressed: &[u8]) -> Result<Vec<Listed>, Damage> {
    serde_json::from_slice(&decompress(frame, compressed)?).map_err(|_invalid| Damage::Contents)
}

/// Checks all frames of a whole object.
pub(super) fn verify(object: &[u8], directory: &Frame, archives: &[Archive]) -> Result<(), Damage> {
    let part = |frame: &Frame| {
        let end = frame.offset + frame.compressed_bytes;
        object.get(frame.offset as usize..end as usize).ok_or(Damage::Digest)
    };
    decode_directory(directory, part(directory)?)?;
    archives.iter().try_for_each(|archive| Events::decode(archive, part(&archive.frame)?).map(drop))
}

fn decompress(frame: &Frame, compressed: &[u8]) -> Result<Vec<u8>, Damage> {
    if digest::parse(&frame.sha256) != Some(digest::of(compressed)) {
        return Err(Damage::Digest);
    }
    let bytes_max = frame.original_bytes.min(limits::ARCHIVE_FRAME_BYTES_MAX) as usize;
    zstd::bulk::decompress(compressed, bytes_max).map_err(|_invalid| Damage::Contents)
}
