//! Notices that a follower has reconnected to a store with another history, such as a restored one.

use std::collections::HashMap;

use tonic::{Code, Response, Status, Streaming};

use super::call::read_request;
use super::error::Error;
use super::{Client, subscriptions};
use crate::v1::{self, consistency, follow_response::Message, read_from, selector};

/// Identifies an event that a follower has received.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct ReceivedEvent {
    event_id: String,
    stream_id: String,
    version: u64,
    position: u64,
}

impl ReceivedEvent {
    pub fn of(event: &v1::Event) -> Self {
        let (event_id, stream_id) = (event.event_id.clone(), event.stream_id.clone());
        Self { event_id, stream_id, version: event.version, position: event.position }
    }

    /// Fails unless the store has this event, or has removed it. Uses `Follow`, because other calls need further rights.
    pub async fn check_history(
        &self,
        client: &Client,
        follower: &v1::FollowRequest,
    ) -> Result<(), Error> {
        let kind = match follower.consistency.and_then(|it| it.kind) {
            None | Some(consistency::Kind::Linearizable(_)) => {
                consistency::Kind::Linearizable(true)
            }
            // Such a follower must work without a leader, and its node may lag.
            Some(_) => consistency::Kind::AtLeastPosition(self.position),
        };
        let request = v1::FollowRequest {
            selector: Some(v1::Selector {
                kind: Some(selector::Kind::Stream(self.stream_id.clone())),
            }),
            from: Some(v1::ReadFrom { kind: Some(read_from::Kind::At(self.version)) }),
            include_system: follower.include_system,
            consistency: Some(v1::Consistency { kind: Some(kind) }),
            ..Default::default()
        };
        // The first page can be large.
        let fits = client.call_long_by(request, |channel, request| async move {
            let call =
                subscriptions(channel).follow(read_request(request.into_inner(), Some(0))).await?;
            self.fits_answer(call.into_inner()).await.map(Response::new)
        });
        if fits.await? {
            return Ok(());
        }
        let Self { event_id, stream_id, version, .. } = self;
        let message = format!(
            "the history of the store has changed, for example by a restore: it lacks the received event \
             {stream_id}@{version} with the id {event_id}; rebuild the state of this follower"
        );
        Err(Error::Refused {
            code: Code::DataLoss,
            reason: None,
            message,
            metadata: HashMap::new(),
            retry_after: None,
        })
    }

    async fn fits_answer(&self, mut call: Streaming<v1::FollowResponse>) -> Result<bool, Status> {
        // A node before version 0.2.3 does not report removals, so a missing version proves nothing.
        let mut is_older_node = true;
        while let Some(answer) = call.message().await? {
            match answer.message {
                Some(Message::Header(header)) => {
                    if header.left_out.is_some_and(|it| it.removed.is_some()) {
                        return Ok(true);
                    }
                    is_older_node = header.from_version.is_none();
                }
                Some(Message::Events(batch)) if batch.overtaken => return Ok(true),
                Some(Message::Events(batch)) => {
                    if let Some(first) = batch.events.first().map(Self::of) {
                        return Ok(
                            first == *self || (is_older_node && first.version != self.version)
                        );
                    }
                }
                Some(Message::CaughtUp(_)) => return Ok(is_older_node),
                None => {}
            }
        }
        Err(Status::unavailable("the server ended the call"))
    }
}
