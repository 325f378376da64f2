//! Reads the selected events page by page and aggregates them. While one page is aggregated, the next one is read,
//! unless memory is short.

use std::sync::Arc;

use reckon_api::{Reason, v1};
use reckon_base::budget::{Holder, Part};
use reckon_base::limits;
use reckon_base::metrics::Metrics;
use reckon_base::offload::Lane;
use reckon_data::aggregate::{Aggregate, StreamSet};
use reckon_data::schemas::upcast::{Converted, Upcaster};
use reckon_engine::engine::{Direction, Page, RecordedEvent, Snapshot, StateReader};
use reckon_raft::Member;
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
    pub holder: Holder,
    /// `None`: events are aggregated as they are stored.
    pub upcaster: Option<Upcaster>,
    /// Empty. `None`: schema versions are not compared.
    pub versions: Option<SeenVersions>,
}

/// The result of the events that were read so far.
#[derive(Debug)]
struct Partial<A> {
    aggregate: A,
    covered: v1::CoveredEvents,
    /// The streams of the events. `None`: there is only one.
    streams: Option<StreamSet>,
    versions: Option<SeenVersions>,
    direction: Direction,
}

/// The events of a page that are not aggregated as they were appended.
#[derive(Debug)]
struct Lacks {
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
    ) -> Result<(A, v1::CoveredEvents), Status> {
        let mut selection = Arc::new(selection);
        let start = Arc::new(start);
        let mut ignored = None;
        for _attempt in 0..limits::AGGREGATION_ATTEMPTS_MAX {
            let opened = Arc::clone(&selection);
            let upcaster = self.upcaster.clone();
            let mut events =
                self.look(move |reader| opened.open(reader, upcaster.as_ref())).await??;
            let FoldStart { snapshot, notice } = std::mem::take(&mut events.base);
            let base = snapshot.as_ref().map(|it| it.info.clone());
            let (events, start) = (Arc::new(events), Arc::clone(&start));
            let aggregate = self.look(move |_reader| start(snapshot)).await??;
            let partial = Partial {
                aggregate,
                covered: v1::CoveredEvents {
                    next_position: events.next_position,
                    snapshot_version: base.as_ref().map(|it| it.entry.version),
                    snapshot_notice: ignored.clone().unwrap_or(notice),
                    ..v1::CoveredEvents::default()
                },
                streams: events.streams(),
                versions: self.versions.clone(),
                direction: selection.direction,
            };
            let (mut partial, mut outcome) = self.aggregate_pages(&events, partial).await?;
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
                return outcome.map(|()| (partial.aggregate, partial.covered));
            }
            self.metrics.aggregates().count_restart();
        }
        Err(wire::events_removed(limits::AGGREGATION_ATTEMPTS_MAX))
    }

    /// Aggregates all pages, until an error. The outer error means that the deadline has passed.
    async fn aggregate_pages<A: Aggregate>(
        &self,
        events: &Arc<Events>,
        mut partial: Partial<A>,
    ) -> Result<(Partial<A>, Result<(), Status>), Status> {
        let Some(first) = events.first else { return Ok((partial, Ok(()))) };
        let mut read = self.read_page(events, first).await?;
        let mut share = None;
        loop {
            let (Page { events: found, next }, lacks) = match read {
                Ok(page) => page,
                Err(status) => return Ok((partial, Err(status))),
            };
            partial.count_lacks(lacks);
            let adding = self.look(move |_reader| {
                let added = partial.add(&found);
                (partial, added)
            });
            let Some(next) = next else { return adding.await };
            let memory = self.member.intake().memory();
            let ahead = self.holder.try_take(Part::Ahead, limits::READ_PAGE_BYTES_MAX);
            let ahead = ahead.filter(|_| memory.pressure().reads_ahead());
            let (added, following) = if ahead.is_some() {
                let (added, following) = tokio::join!(adding, self.read_page(events, next));
                (added, Some(following))
            } else {
                (adding.await, None)
            };
            let (updated, outcome) = added?;
            partial = updated;
            drop(std::mem::replace(&mut share, ahead));
            if outcome.is_err() {
                return Ok((partial, outcome));
            }
            read = if let Some(following) = following {
                following?
            } else {
                self.pause_for_memory().await?;
                let turn = self.holder.take(limits::READ_PAGE_BYTES_MAX);
                share = Some(admission::wait_for_turn(self.deadline.next(), turn).await?);
                self.read_page(events, next).await?
            };
        }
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

    async fn read_page(
        &self,
        events: &Arc<Events>,
        from: u64,
    ) -> Result<Result<(Page, Lacks), Status>, Status> {
        let (events, upcaster) = (Arc::clone(events), self.upcaster.clone());
        self.look(move |reader| {
            let mut page = events.page(reader, from)?;
            let erased = page.events.extract_if(.., |event| event.is_erased()).count() as u64;
            let Some(upcaster) = upcaster else {
                return Ok((page, Lacks { erased, not_upcast: None }));
            };
            let upcast = upcaster.upcast_page(&page, |event| events.number(event));
            let (converted, next) = upcast.map_err(|failure| wire::upcast_failed(&failure))?;
            let lacks = Lacks { erased, not_upcast: upcast_failures(&converted) };
            Ok((Page { events: converted.into_iter().map(|it| it.event).collect(), next }, lacks))
        })
        .await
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

fn upcast_failures(page: &[Converted]) -> Option<v1::UpcastFailures> {
    let mut failed = page.iter().filter_map(|it| Some((it.event.position, it.error.as_ref()?)));
    let (first_position, error) = failed.next()?;
    let events = 1 + failed.count() as u64;
    Some(v1::UpcastFailures { events, first_position, first_error: error.to_string() })
}

impl<A: Aggregate> Partial<A> {
    fn count_lacks(&mut self, Lacks { erased, not_upcast: of_page }: Lacks) {
        self.covered.erased_events += erased;
        match &mut self.covered.upcast_failures {
            Some(earlier) => earlier.events += of_page.map_or(0, |failures| failures.events),
            none => *none = of_page,
        }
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
