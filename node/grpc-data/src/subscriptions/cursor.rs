//! Reads the pages of a follower stream, and finds out whether a removal has taken events from them.

use std::sync::Arc;

use reckon_api::v1;
use reckon_base::limits;
use reckon_delivery::source::{Source, SourcePage, Start};
use reckon_engine::engine::{ReadError, RecordedEvent, Select as _, StateReader};
use reckon_engine::filter::selector::Selector;
use reckon_requests::wire;

use crate::left_out::left_out_by_follower;
use crate::overtaking::Overtaking;

/// The read position of a follower stream.
pub(super) struct Cursor {
    pub source: Source,
    overtaking: Overtaking,
    /// All further events were appended while the follower was connected.
    has_caught_up: bool,
}

/// Events in the form of the protocol.
pub(super) struct WirePage {
    pub events: Vec<v1::Event>,
    /// Instead of `events`, if the stream upcasts them.
    pub to_upcast: Vec<RecordedEvent>,
    pub caught_up: bool,
    pub overtaken: bool,
    pub next_position: u64,
}

impl Cursor {
    pub fn open(
        reader: &StateReader,
        selector: Arc<Selector>,
        start: Start,
        is_resumed: bool,
    ) -> Result<(Self, v1::FollowHeader), ReadError> {
        let end = reader.next_position();
        let mut overtaking = Overtaking::begin(reader, selector.stream())?;
        let left_out = left_out_by_follower(reader, &selector, start, is_resumed)?;
        let mut source = Source::new(selector, start);
        let from_position = source.begin(reader)?;
        if is_resumed {
            overtaking = Overtaking::resume(reader, from_position)?;
            if let (Some(stream), Start::Time(time_us)) = (source.selector().stream(), start) {
                overtaking.check_time(reader, stream, time_us)?;
            }
        }
        let from_version = source.next_version().map(|it| it.max(overtaking.first_version()));
        // A start at a removed version is also at the end, and its first page must report the loss.
        let has_caught_up = from_position >= end && left_out.is_none() && !is_resumed;
        let header = v1::FollowHeader { from_position, left_out, from_version };
        Ok((Self { source, overtaking, has_caught_up }, header))
    }

    /// The reader that knows where the events of the next page are.
    pub fn locator(&self, reader: &StateReader) -> StateReader {
        if self.has_caught_up {
            reader.with_removed_from(self.source.next_position())
        } else {
            reader.clone()
        }
    }

    /// Whether the next page may be read on any thread. After a removal, many records can need a comparison.
    pub fn is_cheap(&self, reader: &StateReader) -> bool {
        let selector = self.source.selector();
        let compares_records = selector.stream().is_none() && selector.candidates().is_some();
        !selector.is_costly()
            && self.source.is_short_and_in_memory(&self.locator(reader))
            && (!compares_records || self.overtaking.is_current(reader))
    }

    pub fn read(
        &mut self,
        reader: &StateReader,
        events_max: usize,
        upcast: bool,
    ) -> Result<WirePage, ReadError> {
        let (page, overtaken) = match self.read_with_removed(reader, events_max)? {
            Some(page) => (page, false),
            None => self.read_without_removed(reader, events_max)?,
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
            overtaken,
            caught_up: page.caught_up,
            next_position: self.source.next_position(),
        })
    }

    /// The next page of a follower that has caught up. `None`: it has not, or a reclaim has reached its position since.
    fn read_with_removed(
        &mut self,
        reader: &StateReader,
        events_max: usize,
    ) -> Result<Option<SourcePage>, ReadError> {
        let (position, version) = (self.source.next_position(), self.source.next_version());
        // An idle follower of one stream has an old position, but its versions show whether an event is missing.
        let is_stored =
            || Ok::<_, ReadError>(version.is_some() || reader.has_all_events_from(position)?);
        if !self.has_caught_up || !is_stored()? {
            return Ok(None);
        }
        let mut source = self.source.clone();
        let so_far = version.is_none().then(|| Overtaking::begin(reader, None)).transpose()?;
        let reader = &reader.with_removed_from(position);
        let page = source.page(reader, events_max, limits::READ_PAGE_BYTES_MAX);
        let has_gap = match source.selector().stream().zip(version) {
            Some((stream, version)) => {
                page.is_err() || self.overtaking.clone().check_stream(reader, stream, version)?
            }
            None => !is_stored()?,
        };
        if has_gap {
            return Ok(None);
        }
        let page = page?;
        self.source = source;
        if let Some(so_far) = so_far.filter(|_| page.caught_up) {
            self.overtaking = so_far;
        }
        Ok(Some(page))
    }

    /// The next page, and whether a removal may have taken events from it or after it.
    fn read_without_removed(
        &mut self,
        reader: &StateReader,
        events_max: usize,
    ) -> Result<(SourcePage, bool), ReadError> {
        let Self { source, overtaking, .. } = self;
        let (position, version) = (source.next_position(), source.next_version());
        let page = source.page(reader, events_max, limits::READ_PAGE_BYTES_MAX)?;
        let selector = source.selector();
        let is_selected = |stream: &str| !selector.rules_out_stream(stream);
        let overtaken = match selector.stream().zip(version) {
            Some((stream, version)) => overtaking.check_stream(reader, stream, version)?,
            None => {
                overtaking.check_store(reader, position, &is_selected, selector.candidates())?
            }
        };
        Ok((page, overtaken))
    }
}
