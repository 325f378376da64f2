//! Removals: the streams whose removed events may still be in the files. Reads of the whole store skip these events.
//!
//! The head of a stream alone determines which of its events are removed. To look it up for every record would take
//! long, so this list excludes most streams that have no removed events. It is a filter of bounded size: beyond 12 million
//! removals it excludes fewer streams, and reads look up more heads. Until the removals in the files are read, it
//! excludes none, so a node starts without reading them.
//!
//! Every layer contains the removals that were applied within its positions. No decision of apply depends on the list.

use std::ops::ControlFlow;
use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use parking_lot::RwLock;

use super::head::Head;
use crate::event::codec::{Malformed, Reader, put_varint, varint_len};
use crate::storage::{FixedFilter, ReadError, RunReader, Sealed, keys};

/// The streams that may have removed events. The engine adds removals; reads use them.
#[derive(Debug)]
pub(super) struct Removals {
    /// In ascending order of `end`. The last part receives new removals.
    parts: Vec<Part>,
}

#[derive(Debug, Clone)]
struct Part {
    /// The part has only removals whose notices are below this position.
    end: u64,
    streams: Arc<RwLock<Streams>>,
}

#[derive(Debug)]
enum Streams {
    /// The removals must be read from the files.
    Unread,
    /// A file with removals could not be read. They are read again when the files change.
    Unreadable,
    Known(FixedFilter),
}

/// Removals that must be read from files. This may take long, so it must not happen under the engine's lock.
#[derive(Debug)]
pub struct UnreadRemovals {
    streams: Arc<RwLock<Streams>>,
    sealed: Arc<Sealed>,
}

/// The streams that have removed events in the files up to a position, after a reclaim of these files.
#[derive(Debug)]
pub struct RemainingRemovals {
    /// The end of the files.
    pub(crate) end: u64,
    pub(crate) streams: FixedFilter,
}

/// The removal of a stream's events.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Removal {
    /// The events below this version may be reclaimed.
    pub first_version: u64,
    /// Every removed event is below this position, which is that of the removal's notice.
    pub before_position: u64,
    /// Whether further events are removed, but held.
    pub has_hold: bool,
}

impl Removal {
    /// The removal in a stream's head; `None` if nothing was removed.
    pub(super) fn of_head(head: &Head) -> Option<Self> {
        let before_position = head.noticed_at?;
        let first_version = head.hold.map_or(head.first_version, |hold| hold.first_version);
        (head.first_version > 0).then_some(Self {
            first_version,
            before_position,
            has_hold: head.hold.is_some(),
        })
    }

    /// Encodes the removal, as a run contains it.
    pub(super) fn encode(self) -> Bytes {
        let mut buf = BytesMut::with_capacity(2 * varint_len(u64::MAX));
        put_varint(&mut buf, self.first_version);
        put_varint(&mut buf, self.before_position);
        if self.has_hold {
            put_varint(&mut buf, 1);
        }
        buf.freeze()
    }

    /// Decodes a removal from exactly its bytes.
    pub(super) fn decode(bytes: &[u8]) -> Result<Self, Malformed> {
        let mut reader = Reader::new(bytes);
        let (first_version, before_position) = (reader.varint()?, reader.varint()?);
        let has_hold = reader.at() < bytes.len() && reader.varint()? == 1;
        reader.finish()?;
        Ok(Self { first_version, before_position, has_hold })
    }
}

impl Default for Removals {
    /// The list of an empty store.
    fn default() -> Self {
        Self { parts: vec![Part::new(u64::MAX, Streams::Known(FixedFilter::default()))] }
    }
}

impl Part {
    fn new(end: u64, streams: Streams) -> Self {
        Self { end, streams: Arc::new(RwLock::new(streams)) }
    }

    fn may_include(&self, stream_id: &str) -> bool {
        match &*self.streams.read() {
            Streams::Unread | Streams::Unreadable => true,
            Streams::Known(streams) => streams.may_contain(stream_id.as_bytes()),
        }
    }

    fn is_unread(&self) -> bool {
        matches!(&*self.streams.read(), Streams::Unread)
    }
}

impl Removals {
    /// The list of a store whose sealed files end at the position. The removals in them must still be read.
    pub fn unread(sealed_end: u64) -> Self {
        Self::default().replaced_until(sealed_end, Streams::Unread)
    }

    /// Adds a removal that apply has just executed.
    pub fn add(&self, stream_id: &str) {
        if let Some(last) = self.parts.last()
            && let Streams::Known(streams) = &mut *last.streams.write()
        {
            streams.insert(stream_id.as_bytes());
        }
    }

    /// Whether a stream may have removed events. `false` is certain.
    pub fn may_include(&self, stream_id: &str) -> bool {
        self.parts.iter().any(|part| part.may_include(stream_id))
    }

    /// Handles a change of the files: removals that could not be read from the old files are read again.
    pub fn files_changed(&self) {
        for part in &self.parts {
            let mut streams = part.streams.write();
            if matches!(*streams, Streams::Unreadable) {
                *streams = Streams::Unread;
            }
        }
    }

    /// The list for files of another member that end at the position. They may have events that this member had
    /// reclaimed.
    pub fn with_other_files(&self, sealed_end: u64) -> Self {
        self.replaced_until(sealed_end, Streams::Unread)
    }

    /// The list after a reclaim. `next_position` is that of the next removal at the earliest.
    pub fn reclaimed(&self, remaining: RemainingRemovals, next_position: u64) -> Self {
        let mut removals = self.replaced_until(remaining.end, Streams::Known(remaining.streams));
        // The removals until now are dropped after a later reclaim, so new ones need a part of their own.
        if let Some(last) = removals.parts.last_mut() {
            last.end = next_position;
        }
        removals.parts.push(Part::new(u64::MAX, Streams::Known(FixedFilter::default())));
        removals
    }

    /// Replaces all removals with notices below the position. Parts that may have later ones stay.
    fn replaced_until(&self, end: u64, streams: Streams) -> Self {
        let later = self.parts.iter().filter(|part| part.end > end).cloned();
        Self { parts: std::iter::once(Part::new(end, streams)).chain(later).collect() }
    }

    /// The removals that must be read from these files; `None` if there are none.
    pub fn unread_in(&self, sealed: &Arc<Sealed>) -> Option<UnreadRemovals> {
        let part = self.parts.iter().find(|part| part.is_unread())?;
        Some(UnreadRemovals { streams: Arc::clone(&part.streams), sealed: Arc::clone(sealed) })
    }
}

impl UnreadRemovals {
    /// Reads the removals. Until then, reads of the whole store take longer.
    pub fn read(&self) {
        let mut found = FixedFilter::default();
        let mut read = Ok(());
        for layer in &self.sealed.layers {
            read = visit_removals(&layer.run, &mut |stream_id, _removal| {
                found.insert(stream_id.as_bytes());
                Ok(())
            });
            if read.is_err() {
                break;
            }
        }
        let mut streams = self.streams.write();
        if matches!(*streams, Streams::Unread) {
            *streams = match read {
                Ok(()) => Streams::Known(found),
                Err(error) => {
                    tracing::warn!(target: crate::LOG_TARGET, %error, "the streams with removed events cannot be read");
                    Streams::Unreadable
                }
            };
        }
    }
}

/// Visits the removals that a run contains, with one look-up per block. Ends at the first error.
pub(super) fn visit_removals(
    run: &RunReader,
    visit: &mut dyn FnMut(&str, Removal) -> Result<(), ReadError>,
) -> Result<(), ReadError> {
    let mut visited = Ok(());
    run.visit_from(&keys::removed(""), &mut |key, value| {
        let Some(stream_id) = keys::removed_stream(key) else { return ControlFlow::Break(()) };
        visited = decode_removal(run, value).and_then(|removal| visit(stream_id, removal));
        if visited.is_ok() { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
    })?;
    visited
}

/// Decodes a removal of a run, or returns an error that names the run as damaged.
fn decode_removal(run: &RunReader, value: &[u8]) -> Result<Removal, ReadError> {
    Removal::decode(value).map_err(|_malformed| invalid_entry(run, "removal"))
}

/// The error for an entry that is invalid although the checksum of its block is correct.
pub(super) fn invalid_entry(run: &RunReader, what: &str) -> ReadError {
    let (file, what) = (run.path().to_owned(), format!("invalid index entry ({what})"));
    ReadError::Damaged { file, offset: 0, what }
}

/// Encodes the position up to which removals are reclaimed, for a checkpoint. Release 0.1.0 reads only the removals
/// from there on, and the files may contain removed events of any age. So it is always 0.
pub(super) fn encode_mark() -> Bytes {
    Bytes::from_static(&[0])
}

/// Checks the position in another member's checkpoint, or in an older one.
pub(super) fn check_mark(bytes: &[u8]) -> Result<(), Malformed> {
    if bytes.is_empty() {
        return Ok(());
    }
    let mut reader = Reader::new(bytes);
    reader.varint()?;
    reader.finish()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn removed(removals: &Removals) -> Vec<&'static str> {
        ["a", "b", "c", "d"].into_iter().filter(|stream| removals.may_include(stream)).collect()
    }

    #[test]
    fn removals_until_now_are_dropped_after_second_reclaim() {
        let mut removals = Removals::default();
        let remaining = |end, stream: &str| {
            let mut streams = FixedFilter::default();
            streams.insert(stream.as_bytes());
            RemainingRemovals { end, streams }
        };
        removals.add("a");
        removals.add("b");
        // The reclaim ends at position 10. The removals may have notices from there on.
        removals = removals.reclaimed(remaining(10, "c"), 20);
        removals.add("d");
        assert_eq!(removed(&removals), ["a", "b", "c", "d"]);
        removals = removals.reclaimed(remaining(20, "b"), 30);
        assert_eq!(removed(&removals), ["b", "d"]);
        removals = removals.reclaimed(remaining(30, "a"), 40);
        assert_eq!(removed(&removals), ["a"]);
        assert!(removals.parts.len() <= 3);
    }

    #[test]
    fn unread_removals_may_include_every_stream() {
        let removals = Removals::unread(5);
        assert_eq!(removed(&removals), ["a", "b", "c", "d"]);
        removals.add("c");
        removals.unread_in(&Arc::default()).unwrap().read();
        assert!(removals.unread_in(&Arc::default()).is_none());
        assert_eq!(removed(&removals), ["c"]);
    }
}
