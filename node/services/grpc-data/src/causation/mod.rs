//! `reckon.v1.Causation`: causes and effects of events. Every node answers from its own state, like other reads.

mod chain;

use std::sync::Arc;
use std::time::Duration;

use reckon_api::v1;
use reckon_base::limits;
use reckon_base::metrics::ReadKind;
use reckon_base::offload::Lane;
use reckon_data::causation::{Explorer, Start};
use reckon_engine::engine::{
    AllRead, Direction, LossWatch, Page, ReadError, RecordedEvent, Referrers, StateReader,
};
use reckon_raft::Member;
use reckon_requests::admission::Admission;
use reckon_requests::budgeted::KeptState;
use reckon_requests::pipeline::Pipeline;
use reckon_requests::{admission, serve, wire};
use tokio::time::Instant;
use tonic::{Request, Status};

use crate::gaps::{EVERYWHERE, Gap};

/// The causation service of one node.
#[derive(Debug, Clone)]
pub struct CausationService {
    admission: Arc<Admission>,
}

serve!(Causation for CausationService, data);

/// A page of the events that name an id.
struct Asked {
    referrers: Referrers,
    include_system: bool,
    events_max: usize,
    from: u64,
}

impl CausationService {
    pub fn new(pipeline: &Pipeline) -> Self {
        Self { admission: pipeline.admission.clone() }
    }

    /// Executes one read after this node has applied the state that it requires. `read` returns the answer and the number
    /// of its events.
    async fn answer<T, A>(
        &self,
        kind: ReadKind,
        consistency: Option<v1::Consistency>,
        deadline: Instant,
        read: impl FnOnce(Arc<Member>) -> A,
    ) -> Result<T, Status>
    where
        A: Future<Output = Result<(T, usize), Status>>,
    {
        let observed = self.admission.observe_read(kind, consistency.as_ref());
        let answering = async {
            let (_slot, member) = self.admission.admit_read(consistency, deadline).await?;
            let holder = self.admission.budget().holder(None);
            let turn = holder.take(limits::READ_PAGE_BYTES_MAX);
            let _page = admission::wait_for_turn(deadline, turn).await?;
            read(member).await
        };
        let answer = answering.await;
        if let Ok((_, events)) = &answer {
            observed.events(*events);
        }
        observed.finish(&answer);
        answer.map(|(answer, _)| answer)
    }

    async fn effects(
        &self,
        request: Request<v1::EffectsRequest>,
    ) -> Result<v1::EffectsResponse, Status> {
        let deadline = self.admission.deadline(&request);
        let v1::EffectsRequest { event_id, page_size, page_token, include_system, consistency } =
            request.into_inner();
        wire::check_reference_id("event_id", &event_id)?;
        let (events_max, from) = wire::event_page(page_size, &page_token)?;
        let referrers = Referrers::of_cause(&event_id);
        let asked = Asked { referrers, include_system, events_max, from };
        self.answer(ReadKind::Effects, consistency, deadline, move |member| async move {
            let (mut page, Gap { removed, doubt }) = asked.page(&member, deadline).await?;
            page.events.retain(|event| named_cause(event).is_some());
            let has_none = page.events.is_empty() && page.next.is_none() && page_token.is_empty();
            if has_none && removed.is_none() {
                let id = event_id.clone();
                let event = admission::read_in(Lane::Reads, &member, deadline, move |reader| {
                    find_event(reader, &id, include_system)
                });
                event.await?.ok_or_else(|| wire::unknown_event(&event_id))?;
            }
            let (events, next_page_token) = converted(&page);
            let count = events.len();
            Ok((v1::EffectsResponse { events, next_page_token, removed, doubt }, count))
        })
        .await
    }

    async fn cause(&self, request: Request<v1::CauseRequest>) -> Result<v1::CauseResponse, Status> {
        let deadline = self.admission.deadline(&request);
        let v1::CauseRequest { event_id, include_system, consistency } = request.into_inner();
        wire::check_reference_id("event_id", &event_id)?;
        self.answer(ReadKind::Cause, consistency, deadline, move |member| async move {
            let found = admission::read_in(Lane::Reads, &member, deadline, move |reader| {
                Ok(cause_of(reader, &event_id, include_system))
            });
            let cause = found.await??;
            Ok((v1::CauseResponse { event: Some(wire::event(&cause)) }, 1))
        })
        .await
    }

    async fn chain(&self, request: Request<v1::ChainRequest>) -> Result<v1::ChainResponse, Status> {
        let deadline = self.admission.deadline(&request);
        let v1::ChainRequest { event_id, include_system, consistency } = request.into_inner();
        wire::check_reference_id("event_id", &event_id)?;
        let kept = KeptState::new(self.admission.budget());
        self.answer(ReadKind::Chain, consistency, deadline, move |member| async move {
            let chain = chain::find(&member, &event_id, include_system, kept, deadline).await?;
            let count = chain.events.len();
            Ok((chain, count))
        })
        .await
    }

    async fn correlated(
        &self,
        request: Request<v1::CorrelatedRequest>,
    ) -> Result<v1::CorrelatedResponse, Status> {
        let deadline = self.admission.deadline(&request);
        let v1::CorrelatedRequest {
            correlation_id,
            page_size,
            page_token,
            include_system,
            consistency,
        } = request.into_inner();
        wire::check_reference_id("correlation_id", &correlation_id)?;
        let (events_max, from) = wire::event_page(page_size, &page_token)?;
        let referrers = Referrers::of_correlation(&correlation_id);
        let asked = Asked { referrers, include_system, events_max, from };
        self.answer(ReadKind::Correlated, consistency, deadline, move |member| async move {
            let (page, Gap { removed, doubt }) = asked.page(&member, deadline).await?;
            let (events, next_page_token) = converted(&page);
            let count = events.len();
            Ok((v1::CorrelatedResponse { events, next_page_token, removed, doubt }, count))
        })
        .await
    }

    async fn graph(&self, request: Request<v1::GraphRequest>) -> Result<v1::GraphResponse, Status> {
        let deadline = self.admission.deadline(&request);
        let request = request.into_inner();
        let start = wire::graph_start(request.start)?;
        let event_id = match &start {
            Start::Event(id) => Some(id.clone()),
            Start::Correlation(_) => None,
        };
        let times = wire::times(request.since_us, request.until_us)?;
        let nodes_max = wire::graph_nodes_max(request.nodes_max)?;
        let format = wire::graph_format(request.format, request.types_only)?;
        let include_system = request.include_system;
        self.answer(ReadKind::Graph, request.consistency, deadline, move |member| async move {
            let start_losses = watch_losses();
            let watch = Arc::clone(&start_losses);
            let begun = admission::read_in(Lane::Reads, &member, deadline, move |reader| {
                // This event belongs to the graph regardless of the times.
                if let Start::Event(id) = &start {
                    find_event(&reader.with_watch(&watch), id, include_system)?;
                }
                let bounds = positions_within(reader, times)?;
                Ok(Explorer::new(start, bounds, include_system, nodes_max))
            });
            let mut explorer = begun.await?;
            let asked_us = times.since_us.unwrap_or(0)..=times.until_us.unwrap_or(u64::MAX);
            let losses = LossWatch::new(asked_us, u64::MAX);
            loop {
                let watch = Arc::clone(&losses);
                let stepping = admission::read_in(Lane::Reads, &member, deadline, move |reader| {
                    let is_complete = explorer.step(&reader.with_watch(&watch))?;
                    Ok((explorer, is_complete))
                });
                let (stepped, is_complete) = stepping.await?;
                explorer = stepped;
                if is_complete {
                    break;
                }
            }
            let graph = explorer.finish();
            if let Some(id) = event_id.filter(|_| graph.nodes().is_empty()) {
                return Err(wire::unknown_event(&id));
            }
            let [of_start, of_others] = [start_losses, losses].map(|it| Gap::from(it.take()));
            let removed = of_start.removed.or(of_others.removed);
            let doubt = of_start.doubt || of_others.doubt;
            let answer =
                v1::GraphResponse { doubt, ..wire::graph_response(&graph, format, removed) };
            Ok((answer, graph.nodes().len()))
        })
        .await
    }
}

impl Asked {
    /// Returns the next events. Skips removed ones until the deadline. The page can then be empty, but contains the point
    /// at which to continue.
    async fn page(self, member: &Member, deadline: Instant) -> Result<(Page, Gap), Status> {
        let Self { referrers, include_system, events_max, mut from } = self;
        let (referrers, losses) = (Arc::new(referrers), watch_losses());
        loop {
            let (referrers, watch) = (Arc::clone(&referrers), Arc::clone(&losses));
            let reading = admission::read_in(Lane::Reads, member, deadline, move |reader| {
                let read = AllRead { from, include_system, events_max, ..AllRead::default() };
                reader.with_watch(&watch).referrers(&referrers, &read)
            });
            let page = reading.await?;
            match page.next {
                Some(next) if page.events.is_empty() && Instant::now() + ANSWER_TIME < deadline => {
                    from = next;
                }
                _ => return Ok((page, losses.take().into())),
            }
        }
    }
}

/// The part of the deadline that is reserved for sending the answer.
const ANSWER_TIME: Duration = Duration::from_millis(200);

/// Notes the removed events that the look-ups of one call miss. Deleted streams are gone.
fn watch_losses() -> Arc<LossWatch> {
    LossWatch::new(EVERYWHERE, u64::MAX)
}

/// Converts a page to its events and the token of the next page.
fn converted(page: &Page) -> (Vec<v1::Event>, String) {
    let events = page.events.iter().map(wire::event).collect();
    (events, page.next.map_or_default(|next| next.to_string()))
}

/// Finds an event by its id, or by the id that its id was made from.
fn find_event(
    reader: &StateReader,
    id: &str,
    include_system: bool,
) -> Result<Option<RecordedEvent>, ReadError> {
    let found = reader.event(reckon_api::event_id(id))?;
    Ok(found.filter(|event| include_system || !event.is_system()))
}

fn cause_of(reader: &StateReader, id: &str, include_system: bool) -> Result<RecordedEvent, Status> {
    let find = |id: &str| find_event(reader, id, include_system).map_err(wire::read_failed);
    let effect = find(id)?.ok_or_else(|| wire::unknown_event(id))?;
    let event_id = effect.event().event_id;
    let causation_id = named_cause(&effect).ok_or_else(|| wire::no_cause(event_id))?;
    find(causation_id)?.ok_or_else(|| wire::cause_not_in_store(event_id, causation_id))
}

/// The id of an event's cause. An event that names itself is a first event.
fn named_cause(recorded: &RecordedEvent) -> Option<&str> {
    let event = recorded.event();
    event.causation_id.filter(|id| reckon_api::event_id(id) != event.event_id)
}

/// Returns the first and the last position within the times. If there is none, the first is above the last.
fn positions_within(reader: &StateReader, times: wire::Times) -> Result<(u64, u64), ReadError> {
    let first = match times.since_us {
        None => 0,
        Some(since_us) => skip_removed_backward(reader, reader.first_position_at(since_us)?)?,
    };
    let last = match times.until_us {
        None => Some(u64::MAX),
        Some(until_us) => reader.last_position_at(until_us)?,
    };
    Ok(last.map_or((1, 0), |last| (first, last)))
}

/// The position after the last remaining event below `position`. The reclaimed events in between may be within the times.
fn skip_removed_backward(reader: &StateReader, position: u64) -> Result<u64, ReadError> {
    let reader = reader.without_decryption();
    let mut next = position.checked_sub(1);
    while let Some(from) = next {
        let direction = Direction::Backward;
        let read =
            AllRead { from, direction, include_system: true, events_max: 1, ..AllRead::default() };
        let page = reader.read_all(&read)?;
        if let Some(event) = page.events.first() {
            return Ok(event.position + 1);
        }
        next = page.next;
    }
    Ok(0)
}
