//! Ends the call of a consumer when its permit lapses.
//!
//! After the expiry of its token a consumer receives no more events, but may settle those that it has. So it receives
//! none of them again in its next call. Every other lapse ends the call at once.

use std::collections::BTreeSet;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use futures::future::{BoxFuture, Shared};
use futures::{FutureExt as _, Stream, StreamExt as _, stream};
use parking_lot::Mutex;
use reckon_api::v1;
use reckon_base::limits;
use reckon_requests::answer::Pages;
use reckon_requests::guard::is_expiry;
use tokio::time::{Instant, timeout_at};
use tonic::Status;
use v1::consume_request::Message as FromConsumer;
use v1::consume_response::Message as ToConsumer;

/// The state that both directions of a call share.
#[derive(Clone)]
pub(super) struct ConsumerLease {
    lapse: Shared<BoxFuture<'static, Status>>,
    /// The ids of the deliveries that the consumer has not settled.
    pending: Arc<Mutex<BTreeSet<u64>>>,
}

/// The messages of a consumer after `open`.
pub(super) struct Messages(Pages<v1::ConsumeRequest>);

type Received = Result<v1::ConsumeRequest, Status>;

impl Messages {
    pub fn new(messages: impl Stream<Item = Received> + Send + 'static) -> Self {
        Self(messages.boxed())
    }
}

impl Stream for Messages {
    type Item = Received;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Received>> {
        self.0.poll_next_unpin(context)
    }
}

impl ConsumerLease {
    pub fn new(lapse: BoxFuture<'static, Status>) -> Self {
        Self { lapse: lapse.shared(), pending: Arc::default() }
    }

    /// Ends the requests after the lapse, as if the consumer had closed them.
    pub fn limit_requests(&self, messages: Messages) -> Messages {
        let requests = LimitedRequests { lease: self.clone(), messages, grace_end: None };
        Messages::new(stream::unfold(requests, next_request).fuse())
    }

    /// Ends the answers with the reason of the lapse.
    pub fn limit_answers(self, answers: Pages<v1::ConsumeResponse>) -> Pages<v1::ConsumeResponse> {
        stream::unfold(Some(LimitedAnswers { lease: self, answers }), next_answer).boxed()
    }

    fn record_deliveries(&self, deliveries: &[v1::Delivery]) {
        let mut pending = self.pending.lock();
        pending.extend(deliveries.iter().map(|delivery| delivery.id));
        // Consumers do not settle deliveries that have become invalid.
        while pending.len() > limits::CONSUMER_TRACKED_DELIVERIES_MAX {
            pending.pop_first();
        }
    }

    fn record_settlement(&self, settle: &v1::Settle) {
        let mut pending = self.pending.lock();
        let retried = settle.retry.iter().map(|retry| &retry.id);
        let parked = settle.park.iter().map(|park| &park.id);
        for id in settle.ack.iter().chain(&settle.skip).chain(retried).chain(parked) {
            pending.remove(id);
        }
        while pending.first().is_some_and(|id| *id <= settle.ack_upto) {
            pending.pop_first();
        }
    }

    fn is_settled(&self) -> bool {
        self.pending.lock().is_empty()
    }
}

struct LimitedRequests {
    lease: ConsumerLease,
    messages: Messages,
    /// `Some`: the token has expired, and deliveries may be settled until this time.
    grace_end: Option<Instant>,
}

async fn next_request(mut call: LimitedRequests) -> Option<(Received, LimitedRequests)> {
    let mut received = if let Some(grace_end) = call.grace_end {
        let now = Instant::now();
        if call.lease.is_settled() || now >= grace_end {
            return None;
        }
        let deadline = grace_end.min(now + limits::EXPIRED_CONSUMER_IDLE);
        timeout_at(deadline, call.messages.next()).await.ok()??
    } else {
        tokio::select! {
            biased;
            status = &mut call.lease.lapse => {
                if !is_expiry(&status) {
                    return None;
                }
                call.grace_end = Some(Instant::now() + limits::EXPIRED_CONSUMER_GRACE);
                Ok(v1::ConsumeRequest { message: Some(FromConsumer::Demand(NO_DEMAND)) })
            }
            received = call.messages.next() => received?,
        }
    };
    match received.as_mut().ok().and_then(|request| request.message.as_mut()) {
        Some(FromConsumer::Settle(settle)) => call.lease.record_settlement(settle),
        Some(FromConsumer::Demand(demand)) if call.grace_end.is_some() => *demand = NO_DEMAND,
        _ => {}
    }
    Some((received, call))
}

const NO_DEMAND: v1::Demand = v1::Demand { kind: Some(v1::demand::Kind::Set(0)) };

struct LimitedAnswers {
    lease: ConsumerLease,
    answers: Pages<v1::ConsumeResponse>,
}

async fn next_answer(
    call: Option<LimitedAnswers>,
) -> Option<(Result<v1::ConsumeResponse, Status>, Option<LimitedAnswers>)> {
    let mut call = call?;
    let answer = tokio::select! {
        biased;
        status = &mut call.lease.lapse => {
            if is_expiry(&status) {
                // The emitter ends its answers after the requests, once it has stored the checkpoint.
                while let Some(Ok(_)) = call.answers.next().await {}
            }
            return Some((Err(status), None));
        }
        answer = call.answers.next() => answer?,
    };
    if let Ok(v1::ConsumeResponse { message: Some(ToConsumer::Deliveries(sent)), .. }) = &answer {
        call.lease.record_deliveries(&sent.deliveries);
    }
    Some((answer, Some(call)))
}

#[cfg(test)]
mod tests {
    use futures::channel::{mpsc, oneshot};
    use reckon_api::Reason;

    use super::*;

    struct Call {
        consumer: mpsc::UnboundedSender<Received>,
        emitter: mpsc::UnboundedSender<Result<v1::ConsumeResponse, Status>>,
        requests: Messages,
        answers: Pages<v1::ConsumeResponse>,
    }

    /// A call whose permit lapses while delivery 1 is at the consumer and delivery 2 is not sent yet.
    async fn lapsed_call(reason: Reason) -> Call {
        let (end, ended) = oneshot::channel::<Status>();
        let lease = ConsumerLease::new(Box::pin(async move { ended.await.unwrap() }));
        let (consumer, requests) = mpsc::unbounded::<Received>();
        let (emitter, answers) = mpsc::unbounded::<Result<v1::ConsumeResponse, Status>>();
        let requests = lease.limit_requests(Messages::new(requests));
        let mut answers = lease.limit_answers(answers.boxed());
        for id in [1, 2] {
            let deliveries = vec![v1::Delivery { id, ..Default::default() }];
            let message = Some(ToConsumer::Deliveries(v1::Deliveries { deliveries }));
            emitter.unbounded_send(Ok(v1::ConsumeResponse { message, definition: None })).unwrap();
        }
        answers.next().await.unwrap().unwrap();
        end.send(reason.plain("lapsed")).unwrap();
        Call { consumer, emitter, requests, answers }
    }

    fn ack() -> v1::ConsumeRequest {
        let settle = v1::Settle { ack: vec![1], ..Default::default() };
        v1::ConsumeRequest { message: Some(FromConsumer::Settle(settle)) }
    }

    #[tokio::test]
    async fn expired_consumer_settles_but_receives_nothing() {
        let mut call = lapsed_call(Reason::Expired).await;
        assert!(call.answers.next().now_or_never().is_none());
        let stop = call.requests.next().await.unwrap().unwrap();
        assert_eq!(stop.message, Some(FromConsumer::Demand(NO_DEMAND)));
        call.consumer.unbounded_send(Ok(ack())).unwrap();
        assert_eq!(call.requests.next().await.unwrap().unwrap(), ack());
        assert!(matches!(call.requests.next().now_or_never(), Some(None)));
        call.emitter.close_channel();
        assert!(is_expiry(&call.answers.next().await.unwrap().unwrap_err()));
    }

    #[tokio::test(start_paused = true)]
    async fn idle_expired_consumer_is_disconnected() {
        let mut call = lapsed_call(Reason::Expired).await;
        call.requests.next().await.unwrap().unwrap();
        assert!(call.requests.next().await.is_none());
    }

    #[tokio::test]
    async fn revoked_consumer_cannot_settle() {
        let mut call = lapsed_call(Reason::Revoked).await;
        call.consumer.unbounded_send(Ok(ack())).unwrap();
        assert!(call.requests.next().await.is_none());
        let end = call.answers.next().await.unwrap().unwrap_err();
        assert_eq!(Reason::of(&end), Some(Reason::Revoked));
    }
}
