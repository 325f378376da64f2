//! Open calls of `Peer.Confirm`. A message on an open call costs a fraction of a new call.

use reckon_api::v1;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::sync::CancellationToken;
use tonic::{Status, Streaming};

use crate::network::Connections;

/// A call without an unanswered request. A request owns its line until the answer, so a late answer is never taken for
/// that of a later request.
#[derive(Debug)]
pub struct Line {
    requests: mpsc::Sender<v1::ConfirmRequest>,
    answers: Streaming<v1::ConfirmResponse>,
    retirement: Option<CancellationToken>,
}

/// Sends a request on an open line, or on a new one to `address`.
pub async fn ask(
    open: Option<Line>,
    connections: &Connections,
    address: &str,
    request: v1::ConfirmRequest,
) -> Result<(Line, v1::ConfirmResponse), Status> {
    let closed = || Status::unavailable("the peer closed the stream");
    let is_current = |line: &Line| line.retirement.as_ref().is_none_or(|it| !it.is_cancelled());
    let mut line = if let Some(line) = open.filter(is_current) {
        line.requests.try_send(request).map_err(|_ended| closed())?;
        line
    } else {
        let (requests, outgoing) = mpsc::channel(1);
        requests.try_send(request).expect("the channel is new");
        let retirement = connections.retirement();
        let mut client =
            connections.control(address).map_err(|error| Status::unavailable(error.to_string()))?;
        let answers = Box::pin(client.confirm(ReceiverStream::new(outgoing))).await?.into_inner();
        Line { requests, answers, retirement }
    };
    let answer = line.answers.message().await?.ok_or_else(closed)?;
    Ok((line, answer))
}
