//! The events that a request selects for an aggregation, and whether all of them still exist after they were read.

use std::sync::Arc;

use reckon_api::v1;
use reckon_base::limits;
use reckon_data::aggregate::StreamSet;
use reckon_data::schemas::upcast::Upcaster;
use reckon_engine::engine::links::{LINK_STREAM_PREFIX, LinkState, link_stream};
use reckon_engine::engine::{Direction, Page, ReadError, RecordedEvent, Select as _, StateReader};
use reckon_engine::filter::Filter;
use reckon_requests::admission::Admission;
use reckon_requests::wire::{self, Positions, Start, Times, Versions};
use tonic::Status;
use v1::event_selection::Source;

use super::snapshot::{FoldStart, FromSnapshot};
use crate::gaps::{Coverage, EVERYWHERE, Gap, Gaps};
use crate::streams::scan::Scan;
use crate::streams::stream_part::StreamPart;

/// The events that a request selects.
#[derive(Debug, Clone)]
pub(super) struct Selection {
    pub source: Selected,
    pub times: Times,
    pub direction: Direction,
    /// Only for a left fold of one stream without a lower bound.
    pub from_snapshot: Option<FromSnapshot>,
    pub accept_incomplete: bool,
}

/// The streams of the events, with the bounds and filters for them.
#[derive(Debug, Clone)]
pub(super) enum Selected {
    Stream { stream_id: String, versions: Versions },
    Store { positions: Positions, filter: Option<Arc<Filter>>, include_system: bool },
}

/// The selected events at one moment. Events that are appended later are not included.
#[derive(Debug)]
pub(super) struct Events {
    range: Range,
    /// The version or position at which to begin. `None`: there are no events.
    pub first: Option<u64>,
    pub next_position: u64,
    /// The selected events of a single stream that were removed earlier.
    removed: Option<v1::RemovedEvents>,
    pub base: FoldStart,
}

#[derive(Debug)]
enum Range {
    Stream(StreamPart),
    Store {
        scan: Scan,
        gaps: Gaps,
        /// The number of removals from streams before the events were read.
        removals: u64,
    },
}

impl Selection {
    /// Checks the selection of a request.
    pub async fn of_request(
        events: Option<v1::EventSelection>,
        direction: Direction,
        from_snapshot: Option<FromSnapshot>,
        admission: &Admission,
    ) -> Result<Self, Status> {
        let events = events.ok_or_else(wire::no_source)?;
        let times = wire::times(events.since_us, events.until_us)?;
        let source = match events.source.ok_or_else(wire::no_source)? {
            Source::Stream(stream) => {
                wire::check_stream_id(&stream.stream_id)?;
                let versions = wire::versions(stream.from_version, stream.to_version)?;
                Selected::Stream { stream_id: stream.stream_id, versions }
            }
            Source::All(all) => Selected::Store {
                positions: wire::positions(all.from_position, all.to_position)?,
                filter: admission.compile_filter(all.filter).await?,
                include_system: all.include_system,
            },
        };
        let accept_incomplete = events.accept_incomplete;
        Ok(Self { source, times, direction, from_snapshot, accept_incomplete })
    }

    /// Whether the aggregation may need events that a link has not derived yet. May read files.
    pub fn reaches_beyond(
        &self,
        reader: &StateReader,
        name: &str,
        link: &LinkState,
    ) -> Result<bool, ReadError> {
        let stream = link_stream(name);
        let ends_later = match &self.source {
            Selected::Stream { stream_id, .. } if *stream_id != stream => false,
            Selected::Stream { versions, .. } => {
                let last = reader.stream(&stream)?.summary().and_then(|it| it.last_version);
                versions.to.is_none_or(|to| Some(to) > last)
            }
            Selected::Store { positions, filter, include_system } => {
                *include_system
                    && filter.as_ref().is_none_or(|it| !it.rules_out_stream(&stream))
                    && positions.to.is_none_or(|to| Some(to) >= link.next_position)
            }
        };
        Ok(ends_later && self.times.until_us.is_none_or(|until_us| until_us > link.progress_at_us))
    }

    /// Whether an event of a link may be selected, and its absence fails the aggregation.
    pub fn needs_links(&self) -> bool {
        let has_link = match &self.source {
            Selected::Stream { stream_id, .. } => stream_id.starts_with(LINK_STREAM_PREFIX),
            Selected::Store { include_system, .. } => *include_system,
        };
        has_link && !self.accept_incomplete
    }

    /// Also selects the remaining events that a snapshot includes.
    pub fn without_snapshot(&self) -> Self {
        Self { source: self.source.clone(), from_snapshot: None, ..*self }
    }

    /// Refuses an aggregation that lacks removed events or may lack some, unless the request accepts that.
    pub fn check_gap(&self, gap: Gap) -> Result<(), Status> {
        if gap.is_empty() || self.accept_incomplete {
            return Ok(());
        }
        Err(wire::aggregate_incomplete(gap.removed))
    }

    /// Refuses an aggregation that has skipped events with erased data, unless the request accepts that.
    pub fn check_erased(&self, events: u64) -> Result<(), Status> {
        if events == 0 || self.accept_incomplete {
            return Ok(());
        }
        Err(wire::aggregate_of_erased(events))
    }

    /// Refuses an aggregation whose filter cannot use the values of some events, unless the request accepts that.
    pub fn check_filter(&self, failures: Option<v1::FilterFailures>) -> Result<(), Status> {
        let unusable = failures.filter(|it| it.unusable_values() > 0 && !self.accept_incomplete);
        unusable.map_or(Ok(()), |failures| Err(wire::aggregate_of_failed_filter(failures)))
    }

    /// Finds the first and the last selected event.
    pub fn open(
        &self,
        reader: &StateReader,
        upcaster: Option<&Upcaster>,
    ) -> Result<Events, Status> {
        let (times, direction) = (self.times, self.direction);
        let start = match direction {
            Direction::Forward => Start::First,
            Direction::Backward => Start::Last,
        };
        // Must be read first, so that the following reads include all events below this position.
        let next_position = reader.next_position();
        match &self.source {
            Selected::Stream { stream_id, versions } => {
                let state = reader.stream(stream_id).map_err(wire::read_failed)?;
                let summary = wire::require_live_stream(stream_id, &state)?;
                let part = StreamPart::new(reader, stream_id.clone(), direction, summary, times);
                let mut part = part.map_err(wire::read_failed)?;
                let base = match self.from_snapshot {
                    Some(wanted) => {
                        wanted.load(reader, stream_id, versions.to, times.until_us, upcaster)?
                    }
                    None => FoldStart::default(),
                };
                let after_snapshot = base.snapshot.as_ref().map(|it| it.info.entry.version + 1);
                part.limit_versions(Versions {
                    from: after_snapshot.or(versions.from),
                    to: versions.to,
                });
                let first = part.begin(reader, start).map_err(wire::read_failed)?;
                let removed = part.removed(reader, start, u64::MAX).map_err(wire::read_failed)?;
                self.check_gap(Gap { removed, doubt: false })?;
                Ok(Events { range: Range::Stream(part), first, next_position, removed, base })
            }
            Selected::Store { positions, filter, include_system } => {
                let removals = reader.removals().map_err(wire::read_failed)?;
                let scan = Scan::new(reader, next_position, *positions, times);
                let mut scan = scan.map_err(wire::read_failed)?;
                scan.direction = direction;
                scan.filter.clone_from(filter);
                scan.include_system = *include_system;
                let first = scan.begin(reader, start).map_err(wire::read_failed)?;
                // A stream that is deleted before it is read is not a part of the aggregated state.
                let gaps = scan.gaps(start, u64::MAX);
                Ok(Events {
                    range: Range::Store { scan, gaps, removals },
                    removed: None,
                    first,
                    next_position,
                    base: FoldStart::default(),
                })
            }
        }
    }
}

impl Events {
    /// Returns an empty set for the streams whose events are read. `None`: there is only one.
    pub fn streams(&self) -> Option<StreamSet> {
        matches!(self.range, Range::Store { .. }).then(StreamSet::default)
    }

    /// Whether the first events of a single stream are removed, other than by its deletion.
    pub fn lacks_beginning(&self) -> bool {
        self.removed.is_some_and(|removed| !removed.deleted)
    }

    /// The version or position from which a page begins with this event.
    pub const fn number(&self, event: &RecordedEvent) -> u64 {
        match self.range {
            Range::Stream(_) => event.version,
            Range::Store { .. } => event.position,
        }
    }

    /// The events for which the filter could not be evaluated.
    pub fn take_filter_failures(&self) -> Option<v1::FilterFailures> {
        match &self.range {
            Range::Stream(_) => None,
            Range::Store { scan, .. } => scan.take_failures(),
        }
    }

    /// The number of events that the filter may have selected before their data was erased.
    pub fn hidden_by_erasure(&self) -> u64 {
        match &self.range {
            Range::Stream(_) => 0,
            Range::Store { scan, .. } => scan.filter.as_deref().map_or(0, Filter::erased_failures),
        }
    }

    /// Reads a page from a version or position on.
    pub fn page(&self, reader: &StateReader, from: u64) -> Result<Page, Status> {
        match &self.range {
            Range::Stream(part) => part.page(reader, from, limits::READ_PAGE_EVENTS_MAX),
            Range::Store { scan, gaps, .. } => {
                scan.page(&gaps.watch(reader), from, limits::READ_PAGE_EVENTS_MAX)
            }
        }
    }

    /// The removed events that the aggregate lacks, after all pages were read.
    pub fn gap(&self, reader: &StateReader) -> Result<Gap, ReadError> {
        match &self.range {
            Range::Stream(_) => Ok(Gap { removed: self.removed, doubt: false }),
            Range::Store { gaps, .. } => gaps.check(reader, EVERYWHERE, Coverage::Read),
        }
    }

    /// Whether no selected event was removed since the selection was opened. `read` contains the streams whose events
    /// were read. Removals from other streams do not matter: none of their events is in the aggregate.
    pub fn are_complete(
        &self,
        reader: &StateReader,
        read: Option<&StreamSet>,
    ) -> Result<bool, ReadError> {
        let (scan, removals) = match &self.range {
            Range::Stream(part) => return part.is_complete(reader),
            Range::Store { scan, removals, .. } => (scan, *removals),
        };
        let Some(first_position) = scan.first() else { return Ok(true) };
        let was_removed = reader.was_removed_since(removals, &mut |stream| {
            let stream_id = &stream.stream_id;
            if read.is_some_and(|read| !read.may_contain(stream_id)) {
                return Ok(false);
            }
            // All removed events are before the first remaining one. If that is below the range, so are they.
            let first_in_range = reader.first_version_from(stream_id, first_position)?;
            Ok(first_in_range <= stream.first_version)
        })?;
        Ok(!was_removed)
    }
}
