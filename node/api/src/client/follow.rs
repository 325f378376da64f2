//! Follower streams: the stored events from any point on, then new events as they are stored.
//!
//! If the call breaks, the client reopens it on any node that answers, and continues with the first event that it has
//! not received. So no event is lost or received twice. The client continues by version if it follows one stream, and
//! by position otherwise.

use tonic::{Response, Status, Streaming};

use super::channel::NodeChannel;
use super::error::Error;
use super::filter_failures::Unreported;
use super::reopen::{Reopen, Reopened};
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
        let filter_failures = Unreported::default();
        let follow = Follow { request, caught_up: false, filter_failures: filter_failures.clone() };
        let mut following = Reopened::new(self.clone(), follow);
        following.filter_failures = filter_failures;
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
        self.filter_failures.take()
    }
}

#[derive(Debug, Clone)]
struct Follow {
    request: v1::FollowRequest,
    /// `CaughtUp` was sent, and no event has arrived since.
    caught_up: bool,
    filter_failures: Unreported,
}

impl Reopen for Follow {
    type Message = v1::FollowResponse;
    type Item = Followed;

    /// Replaces `end` by the next version of the stream before the first call. The answers do not contain this version,
    /// and the end moves with each event, so that a reopened call could otherwise miss events.
    async fn prepare(mut self, client: Client) -> Result<Self, Error> {
        let from = self.request.from.as_ref().and_then(|from| from.kind.as_ref());
        if let (Some(stream), Some(read_from::Kind::End(_))) = (self.stream(), from) {
            let request = v1::GetStreamRequest { stream_id: stream.to_owned(), consistency: None };
            let last_version = client.get_stream(request).await?.last_version;
            self.resume_at(u64::try_from(last_version).map_or(0, |last| last + 1));
        }
        Ok(self)
    }

    async fn send(channel: NodeChannel, follow: Self) -> Result<Streaming<Self::Message>, Status> {
        subscriptions(channel).follow(follow.request).await.map(Response::into_inner)
    }

    fn handle_message(&mut self, message: Self::Message) -> Option<Followed> {
        match message.message? {
            Message::Header(header) => {
                self.resume_at_position(header.from_position);
                None
            }
            Message::Events(v1::EventBatch { events, filter_failures }) => {
                self.filter_failures.add(filter_failures);
                let last = events.last()?;
                let next = if self.stream().is_some() { last.version } else { last.position } + 1;
                self.resume_at(next);
                self.caught_up = false;
                Some(Followed::Events(events))
            }
            Message::CaughtUp(v1::CaughtUp { next_position, filter_failures }) => {
                self.filter_failures.add(filter_failures);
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
