//! Watches the changes of streams and subscriptions.
//!
//! If a watch breaks, the client reopens it on any node that answers, after the last notice that it has received. Every
//! notice has a position, so none is lost or received twice.

use tonic::{Response, Status, Streaming};

use super::channel::NodeChannel;
use super::reopen::{Reopen, Reopened};
use super::{Client, streams};
use crate::v1::{self, watch_response::Message};

impl Client {
    /// Returns the notices from a position on, then new ones as they are stored. Without a position: only new ones,
    /// beginning at the end of the store when the first node answers.
    pub fn watch(&self, request: v1::WatchRequest) -> Watching {
        Reopened::new(self.clone(), request)
    }
}

/// An item of a watch.
#[derive(Debug, Clone, PartialEq)]
pub enum Watched {
    /// A stream or subscription has changed.
    Notice(Box<v1::Notice>),
    /// All stored notices have been received.
    CaughtUp {
        /// All notices below this position have been received.
        next_position: u64,
    },
}

/// A watch. It ends only after a permanent error. After any other error it continues from the same point when it is
/// polled again.
pub type Watching = Reopened<Watched>;

impl Reopen for v1::WatchRequest {
    type Message = v1::WatchResponse;
    type Item = Watched;

    async fn send(channel: NodeChannel, request: Self) -> Result<Streaming<Self::Message>, Status> {
        streams(channel).watch(request).await.map(Response::into_inner)
    }

    fn handle_message(&mut self, message: Self::Message) -> Option<Watched> {
        let (next_position, item) = match message.message? {
            // A watch without a position gets one here, so that a reopened call continues at it.
            Message::Header(header) => (header.from_position, None),
            Message::Notice(notice) => {
                (notice.position + 1, Some(Watched::Notice(Box::new(notice))))
            }
            Message::CaughtUp(v1::CaughtUp { next_position, .. }) => {
                (next_position, Some(Watched::CaughtUp { next_position }))
            }
        };
        self.from_position = Some(next_position);
        item
    }
}
