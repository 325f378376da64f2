//! `Ack`: acknowledges all events up to and including one.

use reckon_api::{Reason, v1};
use reckon_delivery::emitter::Order;
use reckon_engine::engine::holds::Claim;
use reckon_engine::engine::{Direction, StreamRead};
use reckon_requests::forward::deadline_exceeded;
use reckon_requests::refusals::OrStatus as _;
use reckon_requests::{admission, wire};
use tokio::sync::oneshot;
use tonic::Status;

use super::SubscriptionsService;
use super::definitions::find;
use super::on_leader::Leading;

impl SubscriptionsService {
    /// Sends the ack to the subscription's emitter, which is the only owner of the subscription's progress. This also
    /// works without consumers.
    pub(crate) async fn ack_here(
        &self,
        leading: Leading,
        request: v1::AckRequest,
    ) -> Result<v1::AckResponse, Status> {
        let found = find(&leading.member.reader(), request.subscription.as_ref())?;
        let position = position(&leading, request.upto).await?;
        let next_position = leading.member.reader().next_position();
        if position >= next_position {
            return Err(Reason::InvalidArgument.status(
                format!(
                    "position is {position}, must be less than the store's next position {next_position}"
                ),
                [("field", "position".to_owned()), ("value", position.to_string())],
            ));
        }
        let emitter = self.emitter(&leading, &found.name).await?;
        let (answer, written) = oneshot::channel();
        let moved = || Reason::NotLeader.plain("the leader has changed; retry");
        let told = emitter.tell(Order::AckUpto { position, answer }).await;
        told.map_err(|_ended| moved())?;
        tokio::time::timeout_at(leading.deadline, written)
            .await
            .map_err(|_elapsed| deadline_exceeded())?
            .map_err(|_ended| moved())?
            .or_status()?;
        let found = find(&leading.member.reader(), request.subscription.as_ref())?;
        let checkpoint = Some(wire::subscription_checkpoint(&found.state));
        Ok(v1::AckResponse { checkpoint })
    }
}

/// Returns the position of the requested event.
async fn position(leading: &Leading, upto: Option<v1::ack_request::Upto>) -> Result<u64, Status> {
    use v1::ack_request::Upto;
    match upto {
        None => Err(Reason::InvalidArgument.status(
            "upto is empty; set a position, or a stream and a version",
            [("field", "upto"), ("value", "")],
        )),
        Some(Upto::Position(position)) => Ok(position),
        Some(Upto::StreamVersion(v1::StreamVersion { stream_id, version })) => {
            wire::check_stream_id(&stream_id)?;
            admission::read_state(&leading.member, leading.deadline, move |reader| {
                let state = reader.stream(&stream_id)?;
                let page = reader.without_decryption().with_claim(Claim::ALL).read_stream(
                    &StreamRead {
                        from: version,
                        direction: Direction::Backward,
                        events_max: 1,
                        ..StreamRead::of(&stream_id)
                    },
                )?;
                let found = page.events.first().filter(|event| event.version == version);
                if let (None, Err(status)) = (found, wire::require_live_stream(&stream_id, &state))
                {
                    return Ok(Err(status));
                }
                Ok(found.map(|event| event.position).ok_or_else(|| {
                    Reason::EventNotFound.status(
                        format!(
                            "stream {stream_id:?} has no readable event with version {version}"
                        ),
                        [("stream", stream_id.clone()), ("version", version.to_string())],
                    )
                }))
            })
            .await
            .flatten()
        }
    }
}
