//! Follower streams: the stored events from any point on, then new events as they are stored.
//!
//! If the call breaks, the client reopens it on any node that answers, and continues with the first event that it has
//! not received. So no event is lost or received twice. The client continues by version if it follows one stream, and
//! by position otherwise. It fails if the store then has another history, or if it lacks events.

use tonic::{Response, Status, Streaming};

use super::call::read_request;
use super::channel::NodeChannel;
use super::error::Error;
use super::history::ReceivedEvent;
use super::incomplete::Lack;
use super::reopen::{Reopen, Reopened};
use super::unreported::Unreported;
use super::{Client, subscriptions};
use crate::v1::{self, follow_response::Message, read_from, selector};

/// A `stream` selector with this name selects all events.
const EVERY_STREAM: &str = "$all";

impl Client {
    /// Returns the stored events that the request selects, then new ones as they are stored.
    pub fn follow(&self, mut request: v1::FollowRequest) -> Following {
        if let Some(v1::Selector { kind: Some(kind) }) = &mut request.selector
            && matches!(kind, selector::Kind::Stream(stream) if stream == EVERY_STREAM)
        {
            *kind = selector::Kind::All(true);
        }
        let unreported = Unreported::default();
        let since_us = match request.from.and_then(|from| from.kind) {
            Some(read_from::Kind::TimeUs(time_us)) => time_us,
            _ => 0,
        };
        let follow = Follow {
            request,
            since_us,
            last: None,
            deleted_since: None,
            caught_up: false,
            unreported: unreported.clone(),
        };
        let mut following = Reopened::new(self.clone(), follow);
        following.unreported = unreported;
        following
    }
}

/// An item of a follower stream.
#[derive(Debug, Clone, PartialEq)]
pub enum Followed {
    /// The next events in the order of positions, at least one.
    Events(Vec<v1::Event>),
    /// All stored events have been received. Sent each time that this is true after further events, and once at the
    /// start if there are none.
    CaughtUp {
        /// All events below this position have been checked.
        next_position: u64,
    },
}

/// A follower stream. It ends only after a permanent error. After any other error it continues from the same point when
/// it is polled again.
pub type Following = Reopened<Followed>;

impl Following {
    /// Returns the events for which the filter could not be evaluated, as far as they were reported since the last call.
    /// After a broken connection, some may count twice.
    pub fn take_filter_failures(&self) -> Option<v1::FilterFailures> {
        self.unreported.lock().filter_failures.take()
    }

    /// Returns what the stream does not deliver, if that was reported since the last call. The store reports it before
    /// the first item, and after a broken connection.
    pub fn take_left_out(&self) -> Option<v1::LeftOut> {
        self.unreported.lock().left_out.take()
    }

    /// Whether events were removed before they were delivered, as far as that was reported since the last call.
    pub fn take_overtaken(&self) -> bool {
        std::mem::take(&mut self.unreported.lock().overtaken)
    }

    /// Whether the store could not tell if a removed event was selected, as far as that was reported since the last call.
    pub fn take_doubt(&self) -> bool {
        std::mem::take(&mut self.unreported.lock().doubt)
    }
}

#[derive(Debug, Clone)]
struct Follow {
    request: v1::FollowRequest,
    /// The time of the start, or 0. A call that continues at a position can return earlier events.
    since_us: u64,
    last: Option<ReceivedEvent>,
    /// From the last header.
    deleted_since: Option<u64>,
    /// `CaughtUp` was sent, and no event has arrived since.
    caught_up: bool,
    unreported: Unreported,
}

impl Reopen for Follow {
    type Message = v1::FollowResponse;
    type Item = Followed;

    /// Replaces `end` by the next version of the stream before the first call. The end moves with each event, so that a
    /// reopened call could otherwise miss events.
    async fn prepare(mut self, client: Client) -> Result<Self, Error> {
        let from = self.request.from.as_ref().and_then(|from| from.kind.as_ref());
        let (Some(stream), Some(read_from::Kind::End(_))) = (self.stream(), from) else {
            return Ok(self);
        };
        let first = client.call_by(self.request.clone(), |channel, request| async move {
            let mut messages = subscriptions(channel).follow(request).await?.into_inner();
            messages.message().await.map(Response::new)
        });
        let next = if let Some(Message::Header(header)) = first.await?.and_then(|it| it.message)
            && let Some(version) = header.from_version
        {
            version
        } else {
            // Nodes before version 0.2.3 report the version only to callers that may read the stream.
            let request = v1::GetStreamRequest { stream_id: stream.to_owned(), consistency: None };
            u64::try_from(client.get_stream(request).await?.last_version).map_or(0, |last| last + 1)
        };
        self.resume_at(next);
        Ok(self)
    }

    async fn send(channel: NodeChannel, follow: Self) -> Result<Streaming<Self::Message>, Status> {
        subscriptions(channel)
            .follow(read_request(follow.request, follow.deleted_since))
            .await
            .map(Response::into_inner)
    }

    async fn check_opened(&self, client: &Client) -> Result<(), Error> {
        let Some(last) = &self.last else { return Ok(()) };
        last.check_history(client, &self.request).await
    }

    fn lack_in(&self, message: &Self::Message) -> Option<Lack> {
        match message.message.as_ref()? {
            Message::Header(header) => {
                let v1::LeftOut { removed, future_positions, future_versions } = header.left_out?;
                let future =
                    (future_positions > 0 || future_versions > 0).then_some(Lack::FutureStart);
                Lack::of_start(removed, self.request.from).or(future)
            }
            Message::Events(batch) => Lack::of_batch(batch),
            Message::CaughtUp(caught_up) => caught_up.filter_failures.map(Lack::FilterFailed),
        }
    }

    fn handle_message(&mut self, message: Self::Message) -> Option<Followed> {
        match message.message? {
            Message::Header(header) => {
                self.deleted_since = Some(header.deleted_since);
                self.resume_at_position(header.from_position);
                // A reopened call must not report the removals before this version. A time may be in the future.
                let from = self.request.from.and_then(|from| from.kind);
                if let Some(version) = header.from_version
                    && self.stream().is_some()
                    && !matches!(from, Some(read_from::Kind::TimeUs(_)))
                {
                    self.resume_at(version);
                }
                if let Some(new) = header.left_out {
                    let left_out = &mut self.unreported.lock().left_out;
                    let removed = new.removed.or(left_out.and_then(|it| it.removed));
                    *left_out = Some(v1::LeftOut { removed, ..new });
                }
                None
            }
            Message::Events(batch) => {
                self.unreported.add_batch(&batch);
                // The caller asks for the report after an item, so the next `CaughtUp` must be one.
                self.caught_up &= !batch.overtaken && !batch.doubt;
                let mut events = batch.events;
                let last = events.last()?;
                let next = if self.stream().is_some() { last.version } else { last.position } + 1;
                self.resume_at(next);
                self.last = Some(ReceivedEvent::of(last));
                events.retain(|event| event.epoch_us >= self.since_us);
                self.caught_up &= events.is_empty();
                (!events.is_empty()).then_some(Followed::Events(events))
            }
            Message::CaughtUp(v1::CaughtUp { next_position, filter_failures }) => {
                self.unreported.add_failures(filter_failures);
                self.resume_at_position(next_position);
                let said = std::mem::replace(&mut self.caught_up, true);
                (!said).then_some(Followed::CaughtUp { next_position })
            }
        }
    }
}

impl Follow {
    /// Returns the stream id if the request selects one stream.
    fn stream(&self) -> Option<&str> {
        match self.request.selector.as_ref()?.kind.as_ref()? {
            selector::Kind::Stream(stream) => Some(stream),
            _ => None,
        }
    }

    fn resume_at(&mut self, next: u64) {
        self.request.from = Some(v1::ReadFrom { kind: Some(read_from::Kind::At(next)) });
    }

    /// Records a position at which to continue. Ignored if the request selects one stream, because such a request
    /// continues by version.
    fn resume_at_position(&mut self, position: u64) {
        if self.stream().is_none() {
            self.resume_at(position);
        }
    }
}
