//! A scan over all streams: the range of positions and the filter of `ReadAll`, `Count`, `Any` and aggregations.

use std::ops::{Range, RangeInclusive};
use std::sync::Arc;

use reckon_api::v1;
use reckon_base::limits;
use reckon_engine::engine::{AllRead, Direction, Page, ReadError, Select, StateReader, Tallied};
use reckon_engine::filter::Filter;
use reckon_requests::wire::{self, Positions, Start, Times};
use tonic::Status;

use crate::gaps::{Gaps, Scope};

/// The events that a scan over all streams selects.
#[derive(Debug, Clone)]
pub(crate) struct Scan {
    /// The first and the last position of the range. `None`: the range is empty.
    bounds: Option<(u64, u64)>,
    /// The positions and times as they were requested. Removed events may be outside of `bounds`.
    requested: RangeInclusive<u64>,
    times: RangeInclusive<u64>,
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
        let last = positions.to.unwrap_or(u64::MAX).min(next_position.saturating_sub(1));
        Ok(Self {
            bounds,
            requested: positions.from.unwrap_or(0)..=last,
            times: times.since_us.unwrap_or(0)..=times.until_us.unwrap_or(u64::MAX),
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

    /// The gaps of the scan from `start` on. For `deleted_since`, see [`Scope`].
    pub fn gaps(&self, start: Start, deleted_since: u64) -> Gaps {
        let narrow = |range: &mut RangeInclusive<u64>, from: u64| {
            *range = match self.direction {
                Direction::Forward => from.max(*range.start())..=*range.end(),
                Direction::Backward => *range.start()..=from.min(*range.end()),
            };
        };
        let (mut positions, mut times) = (self.requested.clone(), self.times.clone());
        match start {
            Start::First => narrow(&mut positions, 0),
            Start::Last => narrow(&mut positions, u64::MAX),
            Start::At(position) => narrow(&mut positions, position),
            Start::Time(time_us) => narrow(&mut times, time_us),
        }
        let select = self.filter.clone().map(|filter| filter as Arc<dyn Select>);
        Gaps::new(Scope {
            select,
            include_system: self.include_system,
            positions,
            times,
            deleted_since,
        })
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

    /// The positions from one to another in the direction of the scan. `None`: from its beginning, or to its end.
    pub fn between(&self, from: Option<u64>, to: Option<u64>) -> RangeInclusive<u64> {
        let (first, last) =
            if self.direction == Direction::Forward { (from, to) } else { (to, from) };
        first.unwrap_or(0)..=last.unwrap_or(u64::MAX)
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
