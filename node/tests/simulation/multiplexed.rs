//! Sends appends and reads of a stream as items of a multiplexed call, which stays open between them.

use prost::Message as _;
use reckon_api::v1;
use reckon_testkit::multiplexed_call::{
    MultiplexedCall, append_item, decode_short_read, read_item,
};
use tonic::transport::Channel;
use tonic::{Request, Status};

use crate::client::{self, ATTEMPT, Answer};
use crate::history::{Action, Freshness};

/// Makes one attempt. `open` is the call to the node of `channel`; it stays there only if it has answered.
pub async fn send(open: &mut Option<MultiplexedCall>, channel: Channel, action: &Action) -> Answer {
    let item = match action {
        Action::Append { parts, condition } => {
            append_item(&client::append_request(parts, condition.as_ref()))
        }
        Action::ReadStream { stream, freshness } => {
            read_item(&client::read_request(stream, *freshness))
        }
        _ => return client::send(channel, action).await,
    };
    let mut call = match open.take() {
        Some(call) => call,
        None => match MultiplexedCall::open(channel.clone(), Request::new(())).await {
            Ok(call) => call,
            Err(_) => return Answer::Retry(false),
        },
    };
    // The neighbours share the task of the item. Their answers can come before it, with it or after it.
    let neighbour = |freshness| read_item(&client::read_request("stream-0", freshness));
    let mut items = vec![item, neighbour(Freshness::Stale), neighbour(Freshness::Linearizable)];
    for item in &mut items {
        item.timeout_ms = ATTEMPT.as_millis() as u32;
    }
    let number = call.send(items);
    let Ok(answer) = call.answer_to(number).await else { return Answer::Retry(true) };
    let Some(answer) = answer.transpose() else { return client::send(channel, action).await };
    *open = Some(call);
    let outcome = answer.and_then(|result| {
        if matches!(action, Action::Append { .. }) {
            let appended = v1::AppendResponse::decode(result);
            return Ok(client::appended(&appended.map_err(|it| Status::internal(it.to_string()))?));
        }
        let read = decode_short_read(result);
        client::stream_outcome(read.header, &read.events.unwrap_or_default().events)
    });
    outcome.map_or_else(|status| client::refused(&status), Answer::Certain)
}
