//! Reads the events of a selector in order, both existing and new ones.
//!
//! A source keeps only its read position, and reads every page from the store. So there is no transition between
//! existing and new events at which an event could be lost or read twice. A selector of a single stream is read through
//! the index of that stream, all others by position.

#[cfg(test)]
pub(crate) mod tests;

use std::sync::Arc;

use reckon_base::budget::{Fitted, Room};
use reckon_base::limits;
use reckon_engine::engine::holds::Claim;
use reckon_engine::engine::{
    AllRead, PageWork, ReadError, RecentStream, RecordedEvent, Select, SelectError, StateReader,
    StreamRead,
};
use reckon_engine::filter::selector::Selector;

/// Where to start reading; inclusive.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Start {
    #[default]
    Beginning,
    /// After the last event.
    End,
    Position(u64),
    /// A version in the stream of the selector. Works like `Beginning` if the selector does not select a single stream.
    Version(u64),
    /// The first event at or after this time, in microseconds since 1970 UTC.
    Time(u64),
}

/// Some events of a selector in order.
#[derive(Debug, Clone, Default)]
pub struct SourcePage {
    /// May be empty although more events follow: the page covered only events that are not selected.
    pub events: Vec<RecordedEvent>,
    /// Whether the page reaches the end of the store as it was when the page was requested.
    pub caught_up: bool,
}

/// Reads the events of a selector, page by page.
#[derive(Debug, Clone)]
pub struct Source {
    selector: Arc<Selector>,
    start: Start,
    /// `None` before the first read.
    cursor: Option<Cursor>,
}

/// The read position of a source.
#[derive(Debug, Clone, Copy)]
struct Cursor {
    /// All selected events below this position are returned.
    position: u64,
    /// All selected events of the stream below this version are returned. Not used without a stream.
    version: u64,
}

impl Source {
    /// A source that starts reading at `start`, with the first page or with [`Self::begin`].
    pub const fn new(selector: Arc<Selector>, start: Start) -> Self {
        Self { selector, start, cursor: None }
    }

    pub const fn selector(&self) -> &Arc<Selector> {
        &self.selector
    }

    /// Finds the position at which to start, if it is not known yet, and returns it. The source returns every selected
    /// event from there on. May read files.
    pub fn begin(&mut self, reader: &StateReader) -> Result<u64, ReadError> {
        Ok(self.cursor(reader)?.position)
    }

    /// All selected events below this position are returned. 0 before the first read.
    pub fn next_position(&self) -> u64 {
        self.cursor.map_or(0, |cursor| cursor.position)
    }

    /// The next version of the stream. `None`: the selector has no single stream, or nothing was read yet.
    pub fn next_version(&self) -> Option<u64> {
        self.selector.stream().and(self.cursor).map(|cursor| cursor.version)
    }

    /// Whether the next page can be read from memory. A seal may move it into a file right afterwards, which is then in
    /// the page cache.
    pub fn is_in_memory(&self, reader: &StateReader) -> bool {
        let Some(cursor) = self.cursor else { return false };
        match self.selector.stream() {
            None => cursor.position >= reader.memory_start(),
            Some(stream_id) => {
                let recent = reader.recent_stream(stream_id, cursor.version, cursor.position);
                recent != RecentStream::InFiles
            }
        }
    }

    /// Whether the next page is in memory and so small that it may be read on any thread.
    pub fn is_short_and_in_memory(&self, reader: &StateReader) -> bool {
        let remaining = reader.next_position().saturating_sub(self.next_position());
        let is_short = self.selector.stream().is_some()
            || self.selector.candidates().is_some()
            || remaining <= limits::LIVE_PAGE_EVENTS_MAX as u64;
        is_short && self.is_in_memory(reader)
    }

    /// Reads the next events: at most `events_max`, and about `bytes_max` bytes. Does the work of one page at most;
    /// may read files. If the selector cannot decide about an event, the pages before it are returned first, and then
    /// an error. To continue without the event, start a new source after its position.
    pub fn page(
        &mut self,
        reader: &StateReader,
        events_max: usize,
        bytes_max: usize,
    ) -> Result<SourcePage, ReadError> {
        let cursor = self.cursor(reader)?;
        let selector = Arc::clone(&self.selector);
        let (mut page, next) = match selector.stream() {
            None => page_of_store(&selector, reader, cursor, events_max, bytes_max)?,
            Some(stream_id) => {
                page_of_stream(&selector, stream_id, reader, cursor, events_max, bytes_max)?
            }
        };
        // If the start is after the end of the store, the page may include events before the start.
        match self.start {
            Start::Time(time_us) => page.events.retain(|event| event.epoch_us >= time_us),
            Start::Position(position) => page.events.retain(|event| event.position >= position),
            Start::Beginning | Start::End | Start::Version(_) => {}
        }
        #[cfg(feature = "planted-bugs")]
        if reckon_base::planted::has(reckon_base::planted::Planted::SourceSkips) {
            page.events.retain(|event| !event.position.is_multiple_of(7));
        }
        self.cursor = Some(next);
        Ok(page)
    }

    /// Like [`Self::page`], with the events that fit into a room.
    pub fn page_within(
        &mut self,
        reader: &StateReader,
        room: &Room,
    ) -> Result<(SourcePage, Fitted), ReadError> {
        let mut page = self.page(reader, room.events_max, room.bytes_max)?;
        let (count, fitted) = room.fit(page.events.iter().map(RecordedEvent::bytes));
        if let Some(next) = page.events.get(count) {
            self.cursor = Some(Cursor { position: next.position, version: next.version });
            page.caught_up = false;
            page.events.truncate(count);
        }
        Ok((page, fitted))
    }

    /// The event at a position, selected or not, also if it is held; `None` if it is gone.
    pub fn event_at(
        reader: &StateReader,
        position: u64,
    ) -> Result<Option<RecordedEvent>, ReadError> {
        reader.with_claim(Claim::ALL).event_at(position)
    }

    fn cursor(&mut self, reader: &StateReader) -> Result<Cursor, ReadError> {
        if let Some(cursor) = self.cursor {
            return Ok(cursor);
        }
        let cursor = match self.selector.stream() {
            None => Cursor { position: find_in_store(reader, self.start)?, version: 0 },
            Some(stream_id) => find_in_stream(reader, stream_id, self.start)?,
        };
        self.cursor = Some(cursor);
        Ok(cursor)
    }
}

fn find_in_store(reader: &StateReader, start: Start) -> Result<u64, ReadError> {
    Ok(match start {
        Start::Beginning | Start::Version(_) => 0,
        Start::End => reader.next_position(),
        Start::Position(position) => position,
        Start::Time(time_us) => reader.first_position_at(time_us)?,
    })
}

fn find_in_stream(
    reader: &StateReader,
    stream_id: &str,
    start: Start,
) -> Result<Cursor, ReadError> {
    Ok(match start {
        Start::Beginning => Cursor { position: 0, version: 0 },
        Start::End => {
            let position = reader.next_position();
            Cursor { position, version: reader.first_version_from(stream_id, position)? }
        }
        Start::Position(position) => {
            Cursor { position, version: reader.first_version_from(stream_id, position)? }
        }
        Start::Time(time_us) => {
            // All events of the stream before that time are below this position.
            let position = reader.first_position_at(time_us)?;
            Cursor { position, version: reader.first_version_at(stream_id, time_us)? }
        }
        Start::Version(version) => {
            // Read this before the stream: if the version does not exist yet, its event will get this position or a
            // later one.
            let next_position = reader.next_position();
            let first = StreamRead { from: version, events_max: 1, ..StreamRead::of(stream_id) };
            let first = reader.read_stream(&first)?.events.pop();
            Cursor { position: first.map_or(next_position, |event| event.position), version }
        }
    })
}

fn page_of_store(
    selector: &Selector,
    reader: &StateReader,
    cursor: Cursor,
    events_max: usize,
    bytes_max: usize,
) -> Result<(SourcePage, Cursor), ReadError> {
    let next_position = reader.next_position();
    if cursor.position >= next_position {
        return Ok((SourcePage { events: Vec::new(), caught_up: true }, cursor));
    }
    let mut read = AllRead {
        from: cursor.position,
        last: next_position - 1,
        include_system: selector.includes_system(),
        select: (!selector.selects_every_event()).then_some(selector as &dyn Select),
        events_max,
        bytes_max,
        ..AllRead::default()
    };
    let page = match reader.read_all(&read) {
        // Return the events before the undecidable one. The next page then begins with that event and fails.
        Err(error) => {
            match undecidable_position(&error).filter(|&position| position > cursor.position) {
                Some(position) => {
                    read.last = position - 1;
                    reader.read_all(&read)?
                }
                None => return Err(error),
            }
        }
        Ok(page) => page,
    };
    let position = page.next.unwrap_or(read.last + 1);
    let caught_up = position == next_position;
    Ok((SourcePage { events: page.events, caught_up }, Cursor { position, ..cursor }))
}

/// The position of the event about which the selector could not decide.
const fn undecidable_position(error: &ReadError) -> Option<u64> {
    match error {
        ReadError::Select(SelectError::TooCostly { position, .. }) => Some(*position),
        _ => None,
    }
}

fn page_of_stream(
    selector: &Selector,
    stream_id: &str,
    reader: &StateReader,
    cursor: Cursor,
    events_max: usize,
    bytes_max: usize,
) -> Result<(SourcePage, Cursor), ReadError> {
    let next_position = reader.next_position();
    let caught_up = |version| Cursor { position: cursor.position.max(next_position), version };
    let recent = reader.recent_stream(stream_id, cursor.version, cursor.position);
    if recent == RecentStream::Unchanged {
        let page = SourcePage { events: Vec::new(), caught_up: true };
        return Ok((page, caught_up(cursor.version)));
    }
    let read =
        StreamRead { from: cursor.version, events_max, bytes_max, ..StreamRead::of(stream_id) };
    let page = reader.read_stream(&read)?;
    let last = page.events.last().map(|event| (event.version, event.position));
    // A removal during the read ends the page early; the events that were read before count.
    let version = page.next.or(last.map(|(version, _)| version + 1)).unwrap_or(cursor.version);
    let mut next = match page.next {
        None => caught_up(version),
        Some(_) => Cursor { version, ..cursor },
    };
    if let Some((_, position)) = last {
        next.position = next.position.max(position + 1);
    }
    let caught_up = page.next.is_none();
    if selector.selects_every_event() {
        return Ok((SourcePage { events: page.events, caught_up }, next));
    }
    let mut events = Vec::with_capacity(page.events.len());
    let mut work = PageWork::default();
    for event in page.events {
        if selector.rules_out(event.encoded()) {
            continue;
        }
        match (!work.is_spent()).then(|| selector.evaluate(&event, &mut work)) {
            Some(Ok(true)) => events.push(event),
            Some(Ok(false)) => {}
            Some(Err(undecidable)) if event.version <= cursor.version => {
                return Err(undecidable.into());
            }
            // Return the events before an undecidable one too, as for the whole store.
            None | Some(Err(_)) => {
                let next = Cursor {
                    version: event.version,
                    position: cursor.position.max(event.position),
                };
                return Ok((SourcePage { events, caught_up: false }, next));
            }
        }
    }
    Ok((SourcePage { events, caught_up }, next))
}
