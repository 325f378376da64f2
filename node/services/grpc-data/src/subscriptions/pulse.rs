//! Empty messages in a forwarded `Consume` call. Without them, the consumers of a node that is cut off would keep their
//! events until the leader closes the connection.

use std::task::Poll;

use futures::{Stream, StreamExt as _, stream};
use reckon_api::{Reason, v1};
use reckon_base::limits::{FORWARDED_PULSE_INTERVAL, FORWARDED_SILENCE_MAX};
use tokio::time::{MissedTickBehavior, interval, timeout};
use tonic::Status;

/// Adds an empty message at once, and then periodically, until the requests end.
pub fn with_pulses(
    requests: impl Stream<Item = v1::ConsumeRequest>,
) -> impl Stream<Item = v1::ConsumeRequest> {
    let (mut requests, mut ticks) = (Box::pin(requests), interval(FORWARDED_PULSE_INTERVAL));
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    stream::poll_fn(move |context| match requests.poll_next_unpin(context) {
        Poll::Pending => ticks.poll_tick(context).map(|_| Some(v1::ConsumeRequest::default())),
        next @ Poll::Ready(_) => next,
    })
}

/// Waits for the next message of a call that has pulses.
pub async fn before_silence<T>(next: impl Future<Output = T>) -> Result<T, Status> {
    let silent = "the leader receives no messages from the node that forwards this consumer; retry";
    timeout(FORWARDED_SILENCE_MAX, next).await.map_err(|_elapsed| Reason::NotLeader.plain(silent))
}
