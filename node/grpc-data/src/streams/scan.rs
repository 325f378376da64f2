//! A scan over all streams: the range of positions and the filter of `ReadAll`, `Count`, `Any` and aggregations.

use std::ops::Range;
use std::sync::Arc;

use reckon_api::v1;
use reckon_base::limits;
use reckon_engine::engine::{AllRead, Direction, Page, ReadError, Select, StateReader, Tallied};
use reckon_engine::event::is_system_stream;
use reckon_engine::filter::Filter;
use reckon_requests::wire::{self, Positions, Start, Times};
use tonic::Status;

use crate::overtaking::Overtaking;

/// The events that a scan over all streams selects.
#[derive(Debug, Clone)]
pub(crate) struct Scan {
    /// The first and the last position of the range. `None`: the range is empty.
    bounds: Option<(u64, u64)>,
    /// The lower bounds as they were requested. Removed events may be outside of `bounds`.
    from_position: u64,
    since_us: u64,
    pub direction: Direction,
    pub include_system: bool,
    /// `None`: all events.
    pub filter: Option<Arc<Filter>>,
}

impl Scan {
    /// Creates a scan of all events within the bounds and below `next_position`.
    pub fn new(
        reader: &StateReader,
        next_position: u64,
        positions: Positions,
        times: Times,
    ) -> Result<Self, ReadError> {
        let bounds = bounds(reader, next_position, positions, times)?;
        let (from_position, since_us) = (positions.from.unwrap_or(0), times.since_us.unwrap_or(0));
        Ok(Self {
            bounds,
            from_position,
            since_us,
            direction: Direction::Forward,
            include_system: false,
            filter: None,
        })
    }

    /// Returns the position at which to begin. `None`: there are no events to read.
    pub fn begin(&self, reader: &StateReader, start: Start) -> Result<Option<u64>, ReadError> {
        let Some((first, last)) = self.bounds else { return Ok(None) };
        let forward = self.direction == Direction::Forward;
        let from = match start {
            Start::First => Some(first),
            Start::Last => (!forward).then_some(last),
            Start::At(position) => Some(position),
            Start::Time(time_us) if forward => Some(reader.first_position_at(time_us)?),
            Start::Time(time_us) => reader.last_position_at(time_us)?,
        };
        Ok(from.filter(|&from| if forward { from <= last } else { from >= first }))
    }

    /// Reports removed events that the scan may have selected from `start` on. `limited_at` is the position at which
    /// the limit of a read ends it, if that is known.
    pub fn removed(
        &self,
        reader: &StateReader,
        start: Start,
        limited_at: Option<u64>,
    ) -> Result<Option<v1::RemovedEvents>, ReadError> {
        let (position, since_us) = match (self.direction, start) {
            (Direction::Backward, _) => (limited_at.unwrap_or(0), 0),
            (Direction::Forward, Start::First) => (0, 0),
            (Direction::Forward, Start::At(position)) => (position, 0),
            (Direction::Forward, Start::Time(time_us)) => (0, time_us),
            (Direction::Forward, Start::Last) => return Ok(None),
        };
        let (position, since_us) = (position.max(self.from_position), since_us.max(self.since_us));
        let may_lack =
            reader.may_lack_events_from(position, since_us, &|it| self.may_select(it))?;
        Ok(may_lack.then(v1::RemovedEvents::default))
    }

    /// After a page from a position on: whether a removal may have taken events that the scan had not read before.
    pub fn is_overtaken(
        &self,
        reader: &StateReader,
        from: u64,
        overtaking: &mut Overtaking,
    ) -> Result<bool, ReadError> {
        overtaking.check_store(reader, self.unread_from(from), &|it| self.may_select(it), None)
    }

    /// The lowest position that the scan has not read when it is at `position`.
    pub fn unread_from(&self, position: u64) -> u64 {
        if self.direction == Direction::Forward { position } else { self.first().unwrap_or(0) }
    }

    fn may_select(&self, stream_id: &str) -> bool {
        (self.include_system || !is_system_stream(stream_id))
            && self.filter.as_ref().is_none_or(|filter| !filter.rules_out_stream(stream_id))
    }

    /// Returns the first position of the range, for a forward scan.
    pub fn first(&self) -> Option<u64> {
        self.bounds.map(|(first, _)| first)
    }

    /// Returns the parameters for the engine to read from a position on.
    pub fn read(&self, from: u64, events_max: usize) -> AllRead<'_> {
        let (first, last) = self.bounds.unwrap_or((1, 0));
        AllRead {
            from,
            first,
            last,
            direction: self.direction,
            include_system: self.include_system,
            select: self.filter.as_deref().map(|filter| filter as &dyn Select),
            events_max,
            bytes_max: limits::READ_PAGE_BYTES_MAX,
        }
    }

    /// The positions of the range.
    pub fn positions(&self) -> Range<u64> {
        self.bounds.map_or(0..0, |(first, last)| first..last + 1)
    }

    /// Counts the events of the scan below a position, as far as the index can.
    pub fn tally(&self, reader: &StateReader, end: u64) -> Result<Tallied, ReadError> {
        let Some(first) = self.first() else { return Ok(Tallied::default()) };
        let positions = first..end;
        match self.filter.as_deref().and_then(Filter::only_types) {
            Some(types) if !self.include_system => reader.count_by_tallies(types, positions),
            _ => Ok(Tallied { events: 0, rest: vec![positions] }),
        }
    }

    /// The events since the last call for which the filter could not be evaluated.
    pub fn take_failures(&self) -> Option<v1::FilterFailures> {
        self.filter.as_ref()?.take_failures()
    }

    /// Reads a page from a position on.
    pub fn page(&self, reader: &StateReader, from: u64, events_max: usize) -> Result<Page, Status> {
        reader.read_all(&self.read(from, events_max)).map_err(wire::read_failed)
    }
}

fn bounds(
    reader: &StateReader,
    next_position: u64,
    positions: Positions,
    times: Times,
) -> Result<Option<(u64, u64)>, ReadError> {
    let Some(mut last) = next_position.checked_sub(1) else { return Ok(None) };
    let mut first = positions.from.unwrap_or(0);
    if let Some(to) = positions.to {
        last = last.min(to);
    }
    if let Some(since_us) = times.since_us {
        first = first.max(reader.first_position_at(since_us)?);
    }
    if let Some(until_us) = times.until_us {
        match reader.last_position_at(until_us)? {
            Some(until) => last = last.min(until),
            None => return Ok(None),
        }
    }
    Ok((first <= last).then_some((first, last)))
}
