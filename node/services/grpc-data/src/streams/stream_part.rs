//! The part of a stream that `Read` returns, or that an aggregation covers.

use reckon_api::v1;
use reckon_base::limits;
use reckon_engine::engine::{
    Direction, Page, ReadError, StateReader, StreamRead, StreamState, StreamSummary,
};
use reckon_requests::wire::{self, Start, Times, Versions};
use tonic::Status;

use crate::gaps::Gap;

/// A range of versions in an existing stream.
#[derive(Debug, Clone)]
pub(crate) struct StreamPart {
    stream_id: String,
    direction: Direction,
    /// The first and last version of the whole stream when the read began.
    first_version: u64,
    last_version: u64,
    /// The first and the last version of the range. `None`: the range is empty.
    bounds: Option<(u64, u64)>,
    times: Times,
    /// Whether the range includes removed versions, as far as the times do not exclude them.
    has_removed: bool,
    /// Whether a deletion counts as a removal: a bound is a removed version, or the call continues a broken one.
    pub with_deleted: bool,
}

impl StreamPart {
    /// Selects the events of the stream within the time bounds. Events that are appended later are not included,
    /// because the header has already announced the last version.
    pub fn new(
        reader: &StateReader,
        stream_id: String,
        direction: Direction,
        summary: &StreamSummary,
        times: Times,
    ) -> Result<Self, ReadError> {
        // An existing stream always has a last version.
        let last_version = summary.last_version.unwrap_or(0);
        let bounds = bounds(reader, &stream_id, (summary.first_version, last_version), times)?;
        let first_version = summary.first_version;
        let has_removed = first_version > 0;
        Ok(Self {
            stream_id,
            direction,
            first_version,
            last_version,
            bounds,
            times,
            has_removed,
            with_deleted: false,
        })
    }

    /// Excludes events outside of these versions.
    pub fn limit_versions(&mut self, versions: Versions) {
        let (first_version, from) = (self.first_version, versions.from.unwrap_or(0));
        if from >= first_version || versions.to.is_some_and(|to| to < from) {
            self.has_removed = false;
        }
        self.with_deleted =
            versions.from.or(versions.to).is_some_and(|version| version < first_version);
        self.bounds = self.bounds.and_then(|(first, last)| {
            let first = versions.from.map_or(first, |from| first.max(from));
            let last = versions.to.map_or(last, |to| last.min(to));
            (first <= last).then_some((first, last))
        });
    }

    /// Whether none of the selected events was removed since this part was created.
    pub fn is_complete(&self, reader: &StateReader) -> Result<bool, ReadError> {
        let Some((first, _)) = self.bounds else { return Ok(true) };
        let state = reader.stream(&self.stream_id)?;
        Ok(matches!(state, StreamState::Live(summary) if summary.first_version <= first))
    }

    /// Reports removed events that a read of at most `limit` events would have returned.
    pub fn removed(
        &self,
        reader: &StateReader,
        start: Start,
        limit: u64,
    ) -> Result<Option<v1::RemovedEvents>, ReadError> {
        if !self.has_removed {
            return Ok(None);
        }
        let first_version = self.first_version;
        let is_reached = match (self.direction, start) {
            (Direction::Forward, Start::First | Start::Time(_)) => true,
            (Direction::Forward, Start::At(version)) => version < first_version,
            (Direction::Forward, Start::Last) => false,
            (Direction::Backward, _) => {
                self.begin(reader, start)?.is_none_or(|from| from - first_version + 1 < limit)
            }
        };
        let (since_us, until_us) =
            (self.times.since_us.unwrap_or(0), self.times.until_us.unwrap_or(u64::MAX));
        let times = match (self.direction, start) {
            _ if !is_reached => return Ok(None),
            (Direction::Forward, Start::Time(time_us)) => since_us.max(time_us)..=until_us,
            (Direction::Backward, Start::Time(time_us)) => since_us..=until_us.min(time_us),
            _ => since_us..=until_us,
        };
        let with_deleted =
            self.with_deleted || matches!(start, Start::At(version) if version < first_version);
        Ok(Gap::in_times(reader, &self.stream_id, times, with_deleted)?.removed)
    }

    pub fn header(&self, next_position: u64, removed: Option<v1::RemovedEvents>) -> v1::ReadHeader {
        v1::ReadHeader {
            removed,
            first_version: self.first_version.cast_signed(),
            last_version: self.last_version.cast_signed(),
            next_position,
        }
    }

    /// Returns the version at which to begin. `None`: there are no events to read.
    pub fn begin(&self, reader: &StateReader, start: Start) -> Result<Option<u64>, ReadError> {
        let Some((first, last)) = self.bounds else { return Ok(None) };
        let from = match (start, self.direction) {
            (Start::First, _) => Some(first),
            (Start::At(version), Direction::Forward) => Some(version.max(first)),
            (Start::Time(time_us), Direction::Forward) => {
                Some(reader.first_version_at(&self.stream_id, time_us)?.max(first))
            }
            (Start::Last, Direction::Forward) => None,
            (Start::At(version), Direction::Backward) => Some(version.min(last)),
            (Start::Time(time_us), Direction::Backward) => {
                reader.version_at(&self.stream_id, time_us)?.map(|version| version.min(last))
            }
            (Start::Last, Direction::Backward) => Some(last),
        };
        Ok(from.filter(|from| (first..=last).contains(from)))
    }

    /// Reads a page from a version on. Returns an error if the stream was deleted meanwhile, so that an incomplete read
    /// is not treated as complete.
    pub fn page(&self, reader: &StateReader, from: u64, events_max: usize) -> Result<Page, Status> {
        self.page_up_to(reader, from, events_max, limits::READ_PAGE_BYTES_MAX)
    }

    pub fn page_up_to(
        &self,
        reader: &StateReader,
        from: u64,
        events_max: usize,
        bytes_max: usize,
    ) -> Result<Page, Status> {
        let Some((first, last)) = self.bounds else { return Ok(Page::default()) };
        let direction = self.direction;
        let read = StreamRead {
            stream_id: &self.stream_id,
            from,
            first,
            last,
            direction,
            events_max,
            bytes_max,
        };
        let page = reader.read_stream(&read).map_err(wire::read_failed)?;
        let end = if direction == Direction::Forward { last } else { first };
        let ends_early =
            page.next.is_none() && page.events.last().is_none_or(|event| event.version != end);
        if ends_early {
            let state = reader.stream(&self.stream_id).map_err(wire::read_failed)?;
            wire::require_live_stream(&self.stream_id, &state)?;
        }
        Ok(page)
    }
}

fn bounds(
    reader: &StateReader,
    stream_id: &str,
    (mut first, mut last): (u64, u64),
    times: Times,
) -> Result<Option<(u64, u64)>, ReadError> {
    if let Some(since_us) = times.since_us {
        first = first.max(reader.first_version_at(stream_id, since_us)?);
    }
    if let Some(until_us) = times.until_us {
        match reader.version_at(stream_id, until_us)? {
            Some(until) => last = last.min(until),
            None => return Ok(None),
        }
    }
    Ok((first <= last).then_some((first, last)))
}
