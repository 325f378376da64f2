//! The calls of the service `Changes`.

use tonic::{Response, Status, Streaming};

use super::Client;
use super::call::calls;
use super::channel::NodeChannel;
use super::error::Error;
use super::reopen::{Reopen, Reopened};
use crate::v1::{self, changes_client::ChangesClient};

calls! {
    /// Returns a page of the erasures after a checkpoint.
    call list_erased_keys(ListErasedKeysRequest) -> ListErasedKeysResponse;
    /// Acknowledges a saved checkpoint, and shows the reader in the health of its subscription. Call it every second.
    call report_reader(ReportReaderRequest) -> ReportReaderResponse;
}

impl Client {
    /// Returns the events, removals and erasures of a subscription after a checkpoint.
    pub fn follow_changes(&self, request: v1::FollowChangesRequest) -> Changes {
        Reopened::new(self.clone(), FollowChanges { request, is_open: false })
    }
}

/// An item of [`Changes`].
#[derive(Debug, Clone, PartialEq)]
pub enum Changed {
    /// The first batch of a call, which has no changes. Discard all changes since the last checkpoint: they come again.
    Opened(v1::ChangeBatch),
    Batch(v1::ChangeBatch),
}

/// It ends only after a permanent error. After any other error it continues at the last checkpoint when it is polled
/// again.
pub type Changes = Reopened<Changed>;

#[derive(Debug, Clone)]
struct FollowChanges {
    request: v1::FollowChangesRequest,
    is_open: bool,
}

impl Reopen for FollowChanges {
    type Message = v1::ChangeBatch;
    type Item = Changed;

    async fn prepare(self, _client: Client) -> Result<Self, Error> {
        Ok(Self { is_open: false, ..self })
    }

    async fn send(channel: NodeChannel, call: Self) -> Result<Streaming<Self::Message>, Status> {
        changes(channel).follow(call.request).await.map(Response::into_inner)
    }

    fn handle_message(&mut self, batch: Self::Message) -> Option<Changed> {
        if !batch.checkpoint.is_empty() {
            self.request.checkpoint.clone_from(&batch.checkpoint);
        }
        let was_open = std::mem::replace(&mut self.is_open, true);
        Some(if was_open { Changed::Batch(batch) } else { Changed::Opened(batch) })
    }
}

fn changes(channel: NodeChannel) -> ChangesClient<NodeChannel> {
    ChangesClient::new(channel).max_decoding_message_size(super::ANSWER_BYTES_MAX)
}
