//! Reads the selected events page by page and aggregates them. While one page is aggregated, the next one is read,
//! unless memory is short. Then a page exists only on the thread that reads and aggregates it, and needs no share.

use std::sync::Arc;

use reckon_api::{Reason, v1};
use reckon_base::budget::{Budget, Part, Share};
use reckon_base::limits;
use reckon_base::metrics::Metrics;
use reckon_base::offload::Lane;
use reckon_data::aggregate::{Aggregate, StreamSet};
use reckon_data::schemas::upcast::{Converted, Upcaster};
use reckon_engine::engine::{Direction, Page, RecordedEvent, Snapshot, SnapshotInfo, StateReader};
use reckon_raft::Member;
use reckon_requests::budgeted::KeptState;
use reckon_requests::deadline::StepDeadline;
use reckon_requests::{admission, wire};
use tonic::Status;

use super::selection::{Events, Selection};
use super::snapshot::FoldStart;
use super::versions::{SeenVersions, SnapshotForms};

/// An aggregation for one request.
#[derive(Debug)]
pub(super) struct Run<'a> {
    pub member: &'a Member,
    pub metrics: &'a Metrics,
    pub deadline: StepDeadline,
    pub budget: &'a Budget,
    /// `None`: events are aggregated as they are stored.
    pub upcaster: Option<Upcaster>,
    /// Empty. `None`: schema versions are not compared.
    pub versions: Option<SeenVersions>,
}

/// The result of all selected events.
#[derive(Debug)]
pub(super) struct Aggregated<A> {
    pub aggregate: A,
    pub covered: v1::CoveredEvents,
    pub kept: KeptState,
}

/// The result of the events that were read so far.
#[derive(Debug)]
struct Partial<A> {
    aggregate: A,
    kept: KeptState,
    covered: v1::CoveredEvents,
    /// The streams of the events. `None`: there is only one.
    streams: Option<StreamSet>,
    versions: Option<SeenVersions>,
    direction: Direction,
}

/// A page without its erased events, and upcast if that is requested.
#[derive(Debug)]
struct ConvertedPage {
    page: Page,
    erased: u64,
    not_upcast: Option<v1::UpcastFailures>,
}

impl Run<'_> {
    /// Aggregates the selected events. Starts again if some of them were removed meanwhile: the result would contain a
    /// part of the removed events, and belong to no state that the store ever had. `start` returns the state before
    /// the first event.
    pub async fn aggregate<A: Aggregate>(
        &self,
        selection: Selection,
        start: impl Fn(Option<Snapshot>) -> Result<A, Status> + Send + Sync + 'static,
    ) -> Result<Aggregated<A>, Status> {
        let mut selection = Arc::new(selection);
        let start = Arc::new(start);
        let mut ignored: Option<String> = None;
        let mut turn = None;
        for _attempt in 0..limits::AGGREGATION_ATTEMPTS_MAX {
            let start = Arc::clone(&start);
            let kept = KeptState::new(self.budget).covered_by(turn.clone());
            let reading = async {
                let (events, base, partial) =
                    self.begin(&selection, kept, move |it| start(it)).await?;
                let (partial, outcome) = self.aggregate_pages(&events, partial).await?;
                Ok((events, base, partial, outcome))
            };
            let (events, base, mut partial, mut outcome) = match reading.await {
                Err(status) if lacks_room(&status) => {
                    turn = Some(Arc::new(self.wait_for_turn().await?));
                    continue;
                }
                read => read?,
            };
            if let Some(notice) = &ignored {
                partial.covered.snapshot_notice.clone_from(notice);
            }
            partial.covered.filter_failures = events.take_filter_failures();
            partial.covered.erased_events += events.hidden_by_erasure();
            if let Some(seen) = partial.versions.take().filter(|_| outcome.is_ok()) {
                let field = partial.aggregate.only_field().map(Arc::from);
                if let Some(base) = &base {
                    let forms = self.check_versions_since_start(&selection, base, seen).await;
                    if matches!(forms, Ok(SnapshotForms::Unknown)) {
                        selection = Arc::new(selection.without_snapshot());
                        ignored = Some(format!(
                            "the snapshot at version {} is ignored: it does not record whether it was folded with upcasts",
                            base.entry.version
                        ));
                        continue;
                    }
                    outcome = forms.map(drop);
                } else {
                    outcome = self.check_versions(&events, seen, field).await;
                }
            }
            self.metrics.aggregates().count_events(partial.covered.events);
            let checked = self.look(move |reader| {
                let gap = events.gap(reader).map_err(wire::read_failed);
                let are_complete = events.are_complete(reader, partial.streams.as_ref());
                (partial, gap, are_complete.map_err(wire::read_failed))
            });
            let (mut partial, gap, are_complete) = checked.await?;
            if are_complete? {
                let gap = gap?;
                selection.check_gap(gap)?;
                selection.check_erased(partial.covered.erased_events)?;
                selection.check_filter(partial.covered.filter_failures)?;
                (partial.covered.removed, partial.covered.doubt) = (gap.removed, gap.doubt);
                // Without removals, an error cannot be their consequence.
                let Partial { aggregate, covered, kept, .. } = partial;
                return outcome.map(|()| Aggregated { aggregate, covered, kept });
            }
            self.metrics.aggregates().count_restart();
        }
        Err(wire::events_removed(limits::AGGREGATION_ATTEMPTS_MAX))
    }

    /// Waits, without a state, until the budget has room for the largest one.
    async fn wait_for_turn(&self) -> Result<Share, Status> {
        let holder = self.budget.holder(None);
        let turn =
            holder.take(limits::AGGREGATE_STATE_BYTES_MAX + limits::AGGREGATED_STREAMS_BYTES);
        admission::wait_for_turn(self.deadline.next(), turn).await
    }

    /// Returns the selected events, the snapshot before them, and its state.
    async fn begin<A: Aggregate>(
        &self,
        selection: &Arc<Selection>,
        kept: KeptState,
        start: impl FnOnce(Option<Snapshot>) -> Result<A, Status> + Send + 'static,
    ) -> Result<(Arc<Events>, Option<SnapshotInfo>, Partial<A>), Status> {
        let selection = Arc::clone(selection);
        let upcaster = self.upcaster.clone();
        let versions = self.versions.clone();
        self.look(move |reader| {
            let mut events = selection.open(reader, upcaster.as_ref())?;
            let FoldStart { snapshot, notice } = std::mem::take(&mut events.base);
            let base = snapshot.as_ref().map(|it| it.info.clone());
            let mut partial = Partial {
                aggregate: start(snapshot)?,
                kept,
                covered: v1::CoveredEvents {
                    next_position: events.next_position,
                    snapshot_version: base.as_ref().map(|it| it.entry.version),
                    snapshot_notice: notice,
                    ..v1::CoveredEvents::default()
                },
                streams: events.streams(),
                versions,
                direction: selection.direction,
            };
            partial.count_bytes()?;
            Ok((Arc::new(events), base, partial))
        })
        .await?
    }

    /// Aggregates all pages, until an error. The outer error means that the deadline has passed, or that the state has no room.
    async fn aggregate_pages<A: Aggregate>(
        &self,
        events: &Arc<Events>,
        mut partial: Partial<A>,
    ) -> Result<(Partial<A>, Result<(), Status>), Status> {
        let mut next = events.first;
        let mut ahead = None;
        while let Some(from) = next {
            let added;
            if let Some((page, _share)) = ahead.take() {
                let following =
                    Result::as_ref(&page).ok().and_then(|it: &ConvertedPage| it.page.next);
                let adding = self.look(move |_reader| (partial.add_page(page), partial));
                let reading = self.read_ahead(events, following);
                ((added, partial), ahead) = tokio::try_join!(adding, reading)?;
            } else {
                let read = self.page_reader(events, from);
                let adding = self.look(move |reader| (partial.add_page(read(reader)), partial));
                (added, partial) = adding.await?;
                ahead = self.read_ahead(events, added.clone().unwrap_or_default()).await?;
            }
            next = match added {
                Ok(next) => next,
                // The state has no share, so it must not wait for the final checks.
                Err(status) if lacks_room(&status) => return Err(status),
                Err(status) => return Ok((partial, Err(status))),
            };
            if next.is_some() && ahead.is_none() {
                self.pause_for_memory().await?;
            }
        }
        Ok((partial, Ok(())))
    }

    /// `None`: there is no further page, or memory is short.
    async fn read_ahead(
        &self,
        events: &Arc<Events>,
        from: Option<u64>,
    ) -> Result<Option<(Result<ConvertedPage, Status>, Share)>, Status> {
        if let Some(from) = from
            && self.member.intake().memory().pressure().reads_ahead()
            && let Some(share) = self.budget.try_take(Part::Ahead, limits::READ_PAGE_BYTES_MAX)
        {
            return Ok(Some((self.look(self.page_reader(events, from)).await?, share)));
        }
        Ok(None)
    }

    /// Pauses while memory is critical, at most until the deadline.
    pub async fn pause_for_memory(&self) -> Result<(), Status> {
        let pause = self.member.intake().memory().pause_read();
        tokio::time::timeout_at(self.deadline.next(), pause).await.map_err(|_elapsed| {
            Reason::DeadlineExceeded.plain(
                "the deadline passed while critical memory slowed the aggregation; retry later or use another node",
            )
        })
    }

    fn page_reader(
        &self,
        events: &Arc<Events>,
        from: u64,
    ) -> impl FnOnce(&StateReader) -> Result<ConvertedPage, Status> + use<> {
        let (events, upcaster) = (Arc::clone(events), self.upcaster.clone());
        move |reader| {
            let mut page = events.page(reader, from)?;
            let erased = page.events.extract_if(.., |event| event.is_erased()).count() as u64;
            let Some(upcaster) = upcaster else {
                return Ok(ConvertedPage { page, erased, not_upcast: None });
            };
            let upcast = upcaster.upcast_page(&page, |event| events.number(event));
            let (converted, next) = upcast.map_err(|failure| wire::upcast_failed(&failure))?;
            let not_upcast = upcast_failures(&converted);
            let page = Page { events: converted.into_iter().map(|it| it.event).collect(), next };
            Ok(ConvertedPage { page, erased, not_upcast })
        }
    }

    /// Runs work on another thread, at most until the deadline.
    pub async fn look<T, F>(&self, work: F) -> Result<T, Status>
    where
        F: FnOnce(&StateReader) -> T + Send + 'static,
        T: Send + 'static,
    {
        admission::read_in(Lane::Scans, self.member, self.deadline.next(), move |reader| {
            Ok(work(reader))
        })
        .await
    }
}

fn lacks_room(status: &Status) -> bool {
    Reason::of(status) == Some(Reason::TooManyRequests)
}

fn upcast_failures(page: &[Converted]) -> Option<v1::UpcastFailures> {
    let mut failed = page.iter().filter_map(|it| Some((it.event.position, it.error.as_ref()?)));
    let (first_position, error) = failed.next()?;
    let events = 1 + failed.count() as u64;
    Some(v1::UpcastFailures { events, first_position, first_error: error.to_string() })
}

impl<A: Aggregate> Partial<A> {
    /// Returns where the next page begins.
    fn add_page(&mut self, read: Result<ConvertedPage, Status>) -> Result<Option<u64>, Status> {
        let ConvertedPage { page, erased, not_upcast } = read?;
        self.covered.erased_events += erased;
        match &mut self.covered.upcast_failures {
            Some(earlier) => earlier.events += not_upcast.map_or(0, |failures| failures.events),
            none => *none = not_upcast,
        }
        self.add(&page.events)?;
        self.count_bytes()?;
        Ok(page.next)
    }

    fn count_bytes(&mut self) -> Result<(), Status> {
        let of_streams = self.streams.as_ref().map_or(0, |_| limits::AGGREGATED_STREAMS_BYTES);
        self.kept.resize(self.aggregate.bytes() + of_streams)
    }

    fn add(&mut self, events: &[RecordedEvent]) -> Result<(), Status> {
        for recorded in events {
            if let Some(streams) = &mut self.streams {
                streams.add(recorded.stream_id());
            }
            let event = recorded.event();
            if let Some(versions) = &mut self.versions {
                versions.add(&event);
            }
            self.aggregate
                .add_event(&event)
                .map_err(|problem| wire::not_aggregatable(&problem, recorded))?;
        }
        let (Some(first), Some(last)) = (events.first(), events.last()) else { return Ok(()) };
        let covered = &mut self.covered;
        covered.events += events.len() as u64;
        let (begin, end) = match self.direction {
            Direction::Forward => (&mut covered.first, &mut covered.last),
            Direction::Backward => (&mut covered.last, &mut covered.first),
        };
        begin.get_or_insert_with(|| wire::event_reference(first));
        *end = Some(wire::event_reference(last));
        Ok(())
    }
}
