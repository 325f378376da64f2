//! `Follow`: the stored events from any point on, then new events, without a subscription.
//!
//! A follower stream reads events only when it is polled, that is when the client can receive more. There is no
//! channel. For a slow client, the node keeps only the page that the client has not received yet and, while the stream
//! catches up, the next page. Both have a share of the budget. While memory is critical, a stream that catches up pauses.

use std::sync::Arc;

use futures::stream;
use reckon_api::v1;
use reckon_base::budget::{Fitted, Holder, Room, Share};
use reckon_base::limits;
use reckon_base::metrics::FollowerObserved;
use reckon_base::offload::Lane;
use reckon_delivery::interests::Registered;
use reckon_delivery::source::Start;
use reckon_engine::engine::{Direction, RecordedEvent, Select as _, StreamStatus};
use reckon_engine::filter::selector::{Interest, Selector, SelectorKind};
use reckon_member::node::Node;
use reckon_raft::Member;
use reckon_requests::answer::Pages;
use reckon_requests::silence::{silence_ticks, with_repetitions};
use reckon_requests::upcast::{Upcasting, upcast_message};
use reckon_requests::{admission, consistency, wire};
use tokio::time::Interval;
use tonic::{Request, Status};
use v1::follow_response::Message;

use super::SubscriptionsService;
use super::cursor::{Cursor, WirePage};
use crate::gaps::{Gap, resumed_since};
use crate::read_ahead::{self, ReadAhead, wait_for_room};
use crate::stall_guard::StallGuard;

impl SubscriptionsService {
    /// Waits until this node has applied the tombstone of a stream, and returns the position of its notice.
    pub async fn wait_for_tombstone(&self, stream_id: String) -> Result<u64, Status> {
        let registered = self.interests.register(Interest::Tombstone(stream_id.clone()));
        loop {
            let (member, name) = (self.admission.open_store()?, stream_id.clone());
            let reader = member.reader();
            let found = member.offload().run(move || reader.deletion(&name)).await;
            if let Some((StreamStatus::Tombstoned, position)) = found.map_err(wire::read_failed)? {
                return Ok(position);
            }
            registered.notified().await;
        }
    }

    pub async fn follow(
        &self,
        request: Request<v1::FollowRequest>,
    ) -> Result<Pages<v1::FollowResponse>, Status> {
        let deadline = self.admission.deadline(&request);
        let resumed_since = resumed_since(request.metadata());
        let holder = self.admission.holder(&request);
        let request = request.into_inner();
        let slot = self.admission.count_refusal(self.admission.enter_stream(&holder))?;
        let from = wire::start(request.from, Direction::Forward)?;
        let v1::FollowRequest { selector, filter, include_system, .. } = request;
        let offload = &self.admission.node().environment().offload;
        let compiled = offload
            .run_in(Lane::Reads, move || {
                Selector::check_constants(selector.as_ref())?;
                Selector::compile("", selector.as_ref(), None, filter.as_ref())
            })
            .await
            .map_err(wire::selector_refused)?;
        let selector = Arc::new(compiled.including_system(include_system));
        let member = self.admission.open_store()?;
        let stalls = StallGuard::admit(&member, request.consistency, deadline).await?;
        consistency::ensure(&member, request.consistency, deadline).await?;
        admission::check_activated(&member)?;
        let upcasts = self
            .upcasts
            .admit(request.upcast, request.accept_unconverted, &member, deadline)
            .await?;

        // Register before the first read, so that no event is missed between the last page and the first wait.
        let registered = self.interests.register(selector.interest());
        let start = begin(from, &selector);
        let selecting = Arc::clone(&selector);
        let opened = admission::read_in(Lane::Reads, &member, deadline, move |reader| {
            Cursor::open(reader, selecting, start, resumed_since)
        });
        let (source, header, gap) = opened.await?;
        let follower = Follower {
            node: self.admission.node().clone(),
            member,
            source: Some(SourceState::Idle(source)),
            selector,
            registered,
            upcasts,
            to_upcast: Vec::new(),
            is_caught_up: false,
            gap,
            reported_position: 0,
            progress_ticks: silence_ticks(),
            next: Step::Header(header),
            holder,
            fitted: Fitted::default(),
            _slot: slot,
            _observed: self.admission.metrics().subscriptions().count_follower(),
        };
        let answers = Box::pin(stream::unfold(follower, Follower::next_message));
        Ok(stalls.guard(with_repetitions(answers)))
    }
}

/// Returns where a follower stream begins. `at` is a version if the selector names one stream, otherwise a position.
fn begin(from: wire::Start, selector: &Selector) -> Start {
    match from {
        wire::Start::First => Start::Beginning,
        wire::Start::Last => Start::End,
        wire::Start::At(version) if selector.kind() == SelectorKind::Stream => {
            Start::Version(version)
        }
        wire::Start::At(position) => Start::Position(position),
        wire::Start::Time(time_us) => Start::Time(time_us),
    }
}

/// An open follower stream.
struct Follower {
    node: Node,
    member: Arc<Member>,
    /// `None` while a page is being read.
    source: Option<SourceState>,
    selector: Arc<Selector>,
    registered: Registered,
    upcasts: Option<Upcasting>,
    /// Events of the last page that are not sent yet. Upcast events can need several messages.
    to_upcast: Vec<RecordedEvent>,
    /// `CaughtUp` was sent, and no event since.
    is_caught_up: bool,
    /// The gap that no message has reported yet.
    gap: Gap,
    /// The position in the last `CaughtUp`.
    reported_position: u64,
    progress_ticks: Interval,
    next: Step,
    holder: Holder,
    /// Those of the last page.
    fitted: Fitted,
    _slot: Share,
    _observed: FollowerObserved,
}

/// The state of the source between two pages.
enum SourceState {
    Idle(Cursor),
    /// The next page is being read while the previous one is sent.
    ReadsAhead(ReadAhead<(Cursor, Result<WirePage, Status>)>),
}

/// The next step of a follower stream when it is polled.
#[derive(Debug, Clone, Copy)]
enum Step {
    Header(v1::FollowHeader),
    Read,
    TellCaughtUp { next_position: u64 },
    Wait { next_position: u64 },
    End,
}

impl Follower {
    /// Waits for the next message. Returns `None` when the stream has ended.
    async fn next_message(mut self) -> Option<(Result<v1::FollowResponse, Status>, Self)> {
        let message = match self.step().await {
            Ok(Some(message)) => Ok(v1::FollowResponse { message: Some(message) }),
            Ok(None) => return None,
            Err(status) => {
                self.next = Step::End;
                self.to_upcast.clear();
                Err(status)
            }
        };
        if self.to_upcast.is_empty() {
            self.fitted = self.fitted.released();
        }
        Some((message, self))
    }

    async fn step(&mut self) -> Result<Option<Message>, Status> {
        loop {
            if let Some(upcasts) = &self.upcasts
                && !self.to_upcast.is_empty()
            {
                let converted = upcasts.convert_first(self.to_upcast.clone()).await;
                let converted = converted.map_err(|failure| wire::upcast_failed(&failure))?;
                self.to_upcast.drain(..converted.len());
                self.is_caught_up = false;
                let events = converted.into_iter().map(upcast_message).collect();
                return Ok(Some(self.batch(events)));
            }
            match self.next {
                Step::Header(header) => {
                    self.next = Step::Read;
                    return Ok(Some(Message::Header(header)));
                }
                Step::Wait { next_position } => {
                    tokio::select! {
                        biased;
                        status = admission::interruption(&self.node) => return Err(status),
                        () = self.registered.notified() => self.next = Step::Read,
                        _ = self.progress_ticks.tick(), if self.selector.stream().is_none() => {
                            self.report_progress(next_position);
                        }
                    }
                }
                Step::Read if !self.gap.is_empty() => return Ok(Some(self.batch(Vec::new()))),
                Step::Read => {
                    admission::check_serving(&self.node)?;
                    let WirePage { events, to_upcast, caught_up, gap, next_position, fitted } =
                        self.page().await?;
                    (self.to_upcast, self.gap) = (to_upcast, gap);
                    self.fitted = fitted;
                    if caught_up {
                        self.next = Step::TellCaughtUp { next_position };
                    }
                    if !gap.is_empty() || !events.is_empty() {
                        self.is_caught_up = false;
                        return Ok(Some(self.batch(events)));
                    }
                    if !caught_up {
                        // No event of the page is selected. Other tasks must be able to run in between.
                        tokio::task::yield_now().await;
                    }
                }
                Step::TellCaughtUp { next_position } => {
                    self.next = Step::Wait { next_position };
                    if !self.is_caught_up {
                        (self.is_caught_up, self.reported_position) = (true, next_position);
                        let filter_failures = self.selector.take_failures();
                        return Ok(Some(Message::CaughtUp(v1::CaughtUp {
                            next_position,
                            filter_failures,
                        })));
                    }
                }
                Step::End => return Ok(None),
            }
        }
    }

    /// Moves the client's position past the events that are not selected. Otherwise a reopened call would read them
    /// again. A selector of types or tags is not notified about other events, and skips them through its index.
    fn report_progress(&mut self, next_position: u64) {
        if self.selector.candidates().is_some()
            && next_position < self.member.reader().next_position()
        {
            (self.is_caught_up, self.next) = (false, Step::Read);
        } else if self.reported_position < next_position {
            (self.is_caught_up, self.next) = (false, Step::TellCaughtUp { next_position });
        }
    }

    fn batch(&mut self, events: Vec<v1::Event>) -> Message {
        let notes = std::mem::take(&mut self.gap).to_batch(self.selector.take_failures());
        Message::Events(v1::EventBatch { events, ..notes })
    }

    /// Reads a page: new events in memory directly, everything else on another thread. In the second case it also
    /// starts to read the next page.
    async fn page(&mut self) -> Result<WirePage, Status> {
        let last = std::mem::take(&mut self.fitted);
        let reading = match self.source.take().expect("every page puts the source back") {
            SourceState::ReadsAhead(reading) => reading,
            SourceState::Idle(mut cursor) => {
                let mut room = wait_for_room(&self.node, &self.holder, last).await?;
                let (reader, source) = (self.member.reader(), &cursor.source);
                if cursor.is_cheap(&reader) {
                    room.events_max = room.events_max.min(limits::LIVE_PAGE_EVENTS_MAX);
                    let page = cursor.read(&reader, &room, self.upcasts.is_some());
                    self.source = Some(SourceState::Idle(cursor));
                    return page.map_err(wire::read_failed);
                }
                if !source.is_in_memory(&cursor.locator(&reader)) {
                    wait_for_memory(&self.node, &self.member).await?;
                }
                self.read_elsewhere(cursor, room)
            }
        };
        let (source, page) = reading.finish().await;
        self.source = Some(match &page {
            Ok(page) if !page.caught_up && read_ahead::is_worth_it(&self.member, &page.fitted) => {
                SourceState::ReadsAhead(self.read_elsewhere(source, self.holder.room()))
            }
            _ => SourceState::Idle(source),
        });
        page
    }

    /// Starts to read a page on another thread.
    fn read_elsewhere(
        &self,
        mut cursor: Cursor,
        room: Room,
    ) -> ReadAhead<(Cursor, Result<WirePage, Status>)> {
        let upcast = self.upcasts.is_some();
        let is_lookup = self.selector.stream().is_some() && !self.selector.is_costly();
        let lane = if is_lookup { Lane::Reads } else { Lane::Scans };
        ReadAhead::start(&self.member, lane, move |reader| {
            let page = cursor.read(reader, &room, upcast);
            (cursor, page.map_err(wire::read_failed))
        })
    }
}

/// Waits while memory is critical. Only events in files wait: new ones are in memory already.
pub(crate) async fn wait_for_memory(node: &Node, member: &Member) -> Result<(), Status> {
    tokio::select! {
        biased;
        () = member.intake().memory().wait_for_relief() => Ok(()),
        () = node.wait_for_drain() => Err(admission::stopping_status()),
    }
}
