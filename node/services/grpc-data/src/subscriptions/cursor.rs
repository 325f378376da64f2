//! Reads the pages of a follower stream, and finds out whether a removal has taken events from them.

use std::sync::Arc;

use reckon_api::v1;
use reckon_base::budget::{Fitted, Room};
use reckon_delivery::source::{Source, SourcePage, Start};
use reckon_engine::engine::{ReadError, RecordedEvent, StateReader, StreamState};
use reckon_engine::filter::selector::Selector;
use reckon_requests::wire;

use crate::gaps::{Coverage, Gap, Gaps, first_version, left_out};

/// The read position of a follower stream.
pub(super) struct Cursor {
    pub source: Source,
    gaps: Gaps,
    /// With a single stream: its removed versions below this one are reported.
    checked_version: u64,
    /// All further events were appended while the follower was connected.
    has_caught_up: bool,
}

/// Events in the form of the protocol.
pub(super) struct WirePage {
    pub events: Vec<v1::Event>,
    /// Instead of `events`, if the stream upcasts them.
    pub to_upcast: Vec<RecordedEvent>,
    pub caught_up: bool,
    pub gap: Gap,
    pub next_position: u64,
    pub fitted: Fitted,
}

impl Cursor {
    /// Also returns the gap for the first batch.
    pub fn open(
        reader: &StateReader,
        selector: Arc<Selector>,
        start: Start,
        resumed_since: Option<u64>,
    ) -> Result<(Self, v1::FollowHeader, Gap), ReadError> {
        let end = reader.next_position();
        let stream = selector.stream().map(|stream_id| reader.stream(stream_id)).transpose()?;
        let versions = stream
            .as_ref()
            .and_then(StreamState::summary)
            .map_or(0..0, |it| it.first_version..it.first_version + it.events);
        // A follower with a saved position can have earlier events of a stream that is deleted now.
        let deleted_since =
            resumed_since.unwrap_or(if matches!(start, Start::Position(1..)) { 0 } else { end });
        let (gaps, mut gap) =
            Gaps::from_start(reader, &selector, start, deleted_since, Coverage::Ahead)?;
        let in_header = match resumed_since {
            None => gap.removed.take(),
            Some(_) => gap.removed.filter(|_| stream.is_some()),
        };
        let version = if let Start::Version(version) = start { version } else { 0 };
        let left_out = left_out(reader, start, in_header, version.saturating_sub(versions.end));
        let mut source = Source::new(selector, start);
        let from_position = source.begin(reader)?;
        let from_version = source.next_version().map(|it| it.max(versions.start));
        // A start at a removed version is also at the end, but must not get that version.
        let has_caught_up = from_position >= end && left_out.is_none() && resumed_since.is_none();
        let header = v1::FollowHeader { from_position, left_out, from_version, deleted_since };
        Ok((Self { source, gaps, checked_version: versions.start, has_caught_up }, header, gap))
    }

    /// The reader that knows where the events of the next page are.
    pub fn locator(&self, reader: &StateReader) -> StateReader {
        if self.has_caught_up {
            reader.with_removed_from(self.source.next_position())
        } else {
            reader.clone()
        }
    }

    /// Whether the next page may be read on any thread.
    pub fn is_cheap(&self, reader: &StateReader) -> bool {
        !self.source.selector().is_costly()
            && self.source.is_short_and_in_memory(&self.locator(reader))
    }

    pub fn read(
        &mut self,
        reader: &StateReader,
        room: &Room,
        upcast: bool,
    ) -> Result<WirePage, ReadError> {
        let (selector, position) =
            (Arc::clone(self.source.selector()), self.source.next_position());
        let ((page, fitted), gap) = if let Some(stream_id) = selector.stream() {
            self.read_stream(reader, stream_id, room)?
        } else {
            let watched = self.gaps.watch(&self.locator(reader));
            let page = self.source.page_within(&watched, room)?;
            (page, self.gaps.check(reader, position..=u64::MAX, Coverage::Read)?)
        };
        self.has_caught_up |= page.caught_up;
        let (events, to_upcast) = if upcast {
            (Vec::new(), page.events)
        } else {
            (page.events.iter().map(wire::event).collect(), Vec::new())
        };
        Ok(WirePage {
            events,
            to_upcast,
            gap,
            caught_up: page.caught_up,
            next_position: self.source.next_position(),
            fitted,
        })
    }

    /// The next page of a follower of one stream, whose versions show whether an event is missing.
    fn read_stream(
        &mut self,
        reader: &StateReader,
        stream_id: &str,
        room: &Room,
    ) -> Result<((SourcePage, Fitted), Gap), ReadError> {
        let position = self.source.next_position();
        let expected = self.checked_version.max(self.source.next_version().unwrap_or(0));
        if self.has_caught_up {
            let (with_removed, mut source) = (self.locator(reader), self.source.clone());
            // Fails or has a gap if a reclaim has reached the position.
            if let Ok(page) = source.page_within(&with_removed, room)
                && first_version(&with_removed, stream_id)? <= expected
            {
                self.source = source;
                return Ok((page, Gap::default()));
            }
        }
        let page = self.source.page_within(reader, room)?;
        self.checked_version = first_version(reader, stream_id)?;
        let gap = (self.checked_version > expected)
            .then(|| self.gaps.check_versions(reader, stream_id, position));
        Ok((page, gap.transpose()?.unwrap_or_default()))
    }
}
