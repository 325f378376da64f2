//! The scan of a `Count` or `Any`, in bounded steps. A caller that accepts parts gets an answer about once a second.

use std::ops::{Range, RangeInclusive};
use std::sync::Arc;

use futures::future::try_join;
use reckon_api::proxy::{FIRST_PART, PARTS_HEADER};
use reckon_api::{Reason, v1};
use reckon_base::budget::Share;
use reckon_base::limits;
use reckon_base::offload::Lane;
use reckon_engine::engine::{AllRead, Counted, ReadError, Select as _, StateReader, Tallied};
use reckon_engine::filter::Filter;
use reckon_raft::Member;
use reckon_requests::admission::{self, Admission};
use reckon_requests::deadline::StepDeadline;
use reckon_requests::wire::{Positions, Start, Times};
use tokio::time::Instant;
use tonic::Status;
use tonic::metadata::MetadataMap;

use super::scan::Scan;
use crate::gaps::{Coverage, EVERYWHERE, Gap, Gaps};

/// The parameters that `Count` and `Any` have in common.
pub(super) struct Asked {
    pub positions: Positions,
    pub times: Times,
    pub filter: Option<v1::Filter>,
    pub include_system: bool,
    pub consistency: Option<v1::Consistency>,
    pub deadline: StepDeadline,
    pub part: Part,
}

/// The part of an answer that a call requests.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Part {
    Whole,
    First,
    /// The first part has reflected the writes below this position.
    Later(u64),
}

impl Part {
    pub fn of(metadata: &MetadataMap) -> Result<Self, Status> {
        let Some(value) = metadata.get(PARTS_HEADER) else { return Ok(Self::Whole) };
        match &*String::from_utf8_lossy(value.as_bytes()) {
            FIRST_PART => Ok(Self::First),
            value => value.parse().map(Self::Later).map_err(|_| {
                let message = format!(
                    "the header {PARTS_HEADER} is {value:?}, must be `{FIRST_PART}` or a position"
                );
                Reason::InvalidArgument.status(message, [("field", PARTS_HEADER)])
            }),
        }
    }
}

/// A scan in progress.
pub(super) struct Search<'a> {
    admission: &'a Admission,
    _slot: Share,
    member: Arc<Member>,
    deadline: StepDeadline,
    /// When a part ends. `None`: the caller needs the whole answer.
    part_end: Option<Instant>,
    /// For a second scan, if the filter has to parse every event.
    costly_filter: Option<v1::Filter>,
    second: Option<Arc<Scan>>,
    /// The positions that each of two scans examines next.
    slice: u64,
    opened: Opened,
}

/// The state of the store at the beginning of a scan.
struct Opened {
    scan: Arc<Scan>,
    next_position: u64,
    /// The number of events, if the engine can return it without a scan.
    known: Option<u64>,
    gaps: Arc<Gaps>,
}

impl<'a> Search<'a> {
    pub async fn begin(admission: &'a Admission, asked: Asked) -> Result<Self, Status> {
        let Asked { positions, times, include_system, deadline, part, .. } = asked;
        let filter = admission.compile_filter(asked.filter.clone()).await?;
        let is_costly = |it: &Filter| {
            it.parses_json() && it.candidates().is_none() && it.stream_prefix().is_empty()
        };
        let costly_filter = asked.filter.filter(|_| filter.as_deref().is_some_and(is_costly));
        let (slot, member) = admission.admit_read(asked.consistency, deadline.next()).await?;
        let opening = admission::read_state(&member, deadline.next(), move |reader| {
            let totals = reader.totals();
            let everything = filter.is_none()
                && positions == Positions::default()
                && times == Times::default()
                && !include_system;
            let mut scan = Scan::new(reader, totals.next_position, positions, times)?;
            scan.include_system = include_system;
            scan.filter = filter;
            let began_at =
                if let Part::Later(position) = part { position } else { totals.next_position };
            Ok(Opened {
                gaps: Arc::new(scan.gaps(Start::First, began_at)),
                scan: Arc::new(scan),
                next_position: totals.next_position,
                known: everything.then_some(totals.events),
            })
        });
        let opened = opening.await?;
        let left = deadline.next().saturating_duration_since(Instant::now());
        let part_end = (part != Part::Whole)
            .then(|| Instant::now() + limits::SCAN_REPORT_INTERVAL.min(left / 4));
        Ok(Self {
            admission,
            _slot: slot,
            member,
            deadline,
            part_end,
            costly_filter,
            second: None,
            slice: 1,
            opened,
        })
    }

    pub async fn count(mut self) -> Result<v1::CountResponse, Status> {
        let Opened { next_position, known, .. } = self.opened;
        let mut answer = v1::CountResponse { next_position, ..Default::default() };
        if let Some(events) = known {
            let Gap { removed, doubt } = self.gap(EVERYWHERE, Coverage::Unread).await?;
            return Ok(v1::CountResponse { events, removed, doubt, ..answer });
        }
        let scan = Arc::clone(&self.opened.scan);
        let in_parts = self.part_end.is_some();
        let (Tallied { events, rest }, end) =
            self.step(&scan, move |scan, it| tally(scan, it, in_parts)).await?;
        (answer.events, answer.continue_at) = (events, (end < scan.positions().end).then_some(end));
        for range in rest {
            let may_stop = range.end == end;
            self.count_range(range, may_stop, &mut answer).await?;
        }
        let Gap { removed, doubt } = self.gap(EVERYWHERE, Coverage::Read).await?;
        Ok(v1::CountResponse { removed, doubt, ..answer })
    }

    pub async fn find(self) -> Result<v1::AnyResponse, Status> {
        let (scan, next_position) = (Arc::clone(&self.opened.scan), self.opened.next_position);
        let (mut position, mut continue_at) = (None, scan.first());
        while let Some(from) = continue_at {
            let found =
                self.step(&scan, move |scan, reader| reader.any(&scan.read(from, 1))).await?;
            (position, continue_at) = (found.position, found.next);
            if self.is_part_complete() {
                break;
            }
        }
        let (any, filter_failures) = (position.is_some(), scan.take_failures());
        let Gap { removed, doubt } =
            self.gap(scan.between(None, position.or(continue_at)), Coverage::Part).await?;
        Ok(v1::AnyResponse {
            any,
            position,
            removed,
            next_position,
            filter_failures,
            continue_at,
            doubt,
        })
    }

    /// Adds the events of a range to the answer. With `may_stop`, the end of the part leaves the rest to the next one.
    async fn count_range(
        &mut self,
        mut range: Range<u64>,
        may_stop: bool,
        answer: &mut v1::CountResponse,
    ) -> Result<(), Status> {
        let first = Arc::clone(&self.opened.scan);
        while !range.is_empty() {
            let second = self.second_scan(&range).await?;
            let counted = match &second {
                Some(second) => self.count_slices(&first, second, range.clone()).await?,
                None => self.count_step(&first, range.clone()).await?,
            };
            answer.events += counted.events;
            let failures = [&first].into_iter().chain(&second).map(|it| it.take_failures());
            answer.filter_failures = failures.fold(answer.filter_failures, v1::FilterFailures::sum);
            range.start = counted.next.unwrap_or(range.end);
            if may_stop && !range.is_empty() && self.is_part_complete() {
                answer.continue_at = Some(range.start);
                break;
            }
        }
        Ok(())
    }

    /// The scan for a second thread. It begins with the first long range, if the filter is costly.
    async fn second_scan(&mut self, range: &Range<u64>) -> Result<Option<Arc<Scan>>, Status> {
        let is_long = range.end - range.start > 2 * limits::SCAN_SLICE_POSITIONS_MAX;
        if let Some(filter) = self.costly_filter.take_if(|_| is_long) {
            let mut second = Scan::clone(&self.opened.scan);
            second.filter = self.admission.compile_filter(Some(filter)).await?;
            self.second = Some(Arc::new(second));
        }
        Ok(self.second.clone())
    }

    /// Counts the first two slices of a range on two threads. Each has its own filter, which records its failures.
    async fn count_slices(
        &mut self,
        first: &Arc<Scan>,
        second: &Arc<Scan>,
        range: Range<u64>,
    ) -> Result<Counted, Status> {
        let border = |slices: u64| range.end.min(range.start + slices * self.slice);
        let (middle, end) = (border(1), border(2));
        let both = try_join(
            self.count_all(first, range.start..middle),
            self.count_all(second, middle..end),
        );
        let started = Instant::now();
        let (first, second) = both.await?;
        if started.elapsed() < limits::SCAN_SLICE_TIME {
            self.slice = limits::SCAN_SLICE_POSITIONS_MAX.min(2 * self.slice);
        }
        Ok(Counted { events: first + second, next: Some(end) })
    }

    async fn count_all(&self, scan: &Arc<Scan>, mut range: Range<u64>) -> Result<u64, Status> {
        let mut events = 0;
        while !range.is_empty() {
            let counted = self.count_step(scan, range.clone()).await?;
            events += counted.events;
            range.start = counted.next.unwrap_or(range.end);
        }
        Ok(events)
    }

    async fn count_step(&self, scan: &Arc<Scan>, range: Range<u64>) -> Result<Counted, Status> {
        self.step(scan, move |scan, reader| {
            let read = scan.read(range.start, limits::READ_PAGE_EVENTS_MAX);
            reader.count(&AllRead { last: range.end - 1, ..read })
        })
        .await
    }

    async fn gap(&self, within: RangeInclusive<u64>, coverage: Coverage) -> Result<Gap, Status> {
        let gaps = Arc::clone(&self.opened.gaps);
        self.step(&self.opened.scan, move |_, reader| gaps.check(reader, within, coverage)).await
    }

    fn is_part_complete(&self) -> bool {
        self.part_end.is_some_and(|end| end <= Instant::now())
    }

    async fn step<T: Send + 'static>(
        &self,
        scan: &Arc<Scan>,
        read: impl FnOnce(&Scan, &StateReader) -> Result<T, ReadError> + Send + 'static,
    ) -> Result<T, Status> {
        let (scan, gaps) = (Arc::clone(scan), Arc::clone(&self.opened.gaps));
        admission::read_in(Lane::Scans, &self.member, self.deadline.next(), move |it| {
            read(&scan, &gaps.watch(it))
        })
        .await
    }
}

/// Counts by the index, up to the returned position. A part can only end where the index has counted nothing after it,
/// so it goes no further than the range with which the scan becomes long.
fn tally(scan: &Scan, reader: &StateReader, in_parts: bool) -> Result<(Tallied, u64), ReadError> {
    let end = scan.positions().end;
    let all = scan.tally(reader, end)?;
    let mut positions = 0;
    let exceeds_limit = |range: &&Range<u64>| {
        positions += range.end - range.start;
        positions > limits::SCAN_UNBROKEN_POSITIONS
    };
    match all.rest.iter().find(exceeds_limit) {
        Some(long) if in_parts && long.end < end => Ok((scan.tally(reader, long.end)?, long.end)),
        _ => Ok((all, end)),
    }
}
