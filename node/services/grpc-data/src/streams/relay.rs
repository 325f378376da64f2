//! Forwards several appends to the leader in one call of `AppendBatch`. A call costs more than an append, on both nodes.
//!
//! The leader reads such a call to its end, and proposes its appends together and in order.

use std::sync::atomic::{AtomicBool, Ordering};

use futures::{TryStreamExt as _, stream};
use parking_lot::Mutex;
use prost::Message as _;
use reckon_api::attempt::Attempt;
use reckon_api::trace::TraceParent;
use reckon_api::v1::append_batch_response::Outcome as Answered;
use reckon_api::{Reason, v1};
use reckon_base::gathering::Gathering;
use reckon_base::{limits, pace, task};
use reckon_engine::engine::FeatureLevel;
use reckon_raft::Member;
use reckon_requests::answer::Pages;
use reckon_requests::decide::Arrival;
use reckon_requests::forward::{Route, deadline_exceeded};
use reckon_requests::guard::Permit;
use reckon_requests::prepare::Results;
use reckon_requests::wire::{self, Dialect};
use tokio::sync::{OwnedSemaphorePermit, oneshot};
use tokio::time::{Instant, timeout_at};
use tonic::{Request, Response, Status, Streaming};

use super::StreamsService;

/// The single appends that a follower forwards next.
#[derive(Debug, Default)]
pub(super) struct Relay {
    waiting: Mutex<Vec<Waiting>>,
    gathering: Gathering,
    /// Remembers the feature level, which needs the lock of the engine.
    is_supported: AtomicBool,
}

#[derive(Debug)]
struct Waiting {
    request: v1::AppendBatchRequest,
    deadline: Instant,
    slot: OwnedSemaphorePermit,
    /// Dropped if the append was not forwarded.
    answer: oneshot::Sender<Result<v1::AppendResponse, Status>>,
}

impl StreamsService {
    /// Whether every member executes forwarded appends in their order.
    pub fn forwards_in_order(&self) -> bool {
        let known = &self.relay.is_supported;
        let level = || self.admission.node().member().map(|member| member.engine_summary().level);
        if !known.load(Ordering::Relaxed) && level() >= Some(FeatureLevel::HOLDS) {
            known.store(true, Ordering::Relaxed);
        }
        known.load(Ordering::Relaxed)
    }

    /// Whether this node forwards a checked append together with others. Their callers must not wait for its size, its
    /// condition, its validation or its key.
    pub(super) fn relays(&self, request: &v1::AppendRequest, arrival: Arrival) -> bool {
        !arrival.forwarded
            && request.condition.is_none()
            && self.admission.node().member().is_some_and(|member| {
                member.other_leader().is_some() && !self.preparer.has_work(&member)
            })
            && request.encoded_len() <= limits::SMALL_APPEND_BYTES_MAX
            && self.forwards_in_order()
    }

    /// Forwards an append with those that arrive at the same time. `None`: it was not forwarded.
    pub(super) async fn relay(
        &self,
        request: &v1::AppendRequest,
        Arrival { deadline, trace, attempt, .. }: Arrival,
    ) -> Result<Option<v1::AppendResponse>, Status> {
        let slot = self.admission.appends().enter()?;
        let (answer, answered) = oneshot::channel();
        let request = batch_request(request.clone(), trace, attempt);
        {
            let mut waiting = self.relay.waiting.lock();
            if waiting.is_empty() {
                task::spawn(self.clone().relay_waiting());
            }
            waiting.push(Waiting { request, deadline, slot, answer });
            self.relay.gathering.add();
        }
        let answer = timeout_at(deadline, answered).await;
        answer.map_err(|_elapsed| deadline_exceeded())?.ok().transpose()
    }

    async fn relay_waiting(self) {
        pace::after_ready_tasks().await;
        self.relay.gathering.wait().await;
        let mut waiting = std::mem::take(&mut *self.relay.waiting.lock());
        while waiting.len() > limits::RELAYED_APPENDS_MAX {
            let part = waiting.drain(..limits::RELAYED_APPENDS_MAX).collect();
            task::spawn(self.clone().relay_part(part));
        }
        self.relay_part(waiting).await;
    }

    async fn relay_part(self, mut part: Vec<Waiting>) {
        part.retain(|append| !append.answer.is_closed());
        let latest = part.iter().map(|append| append.deadline).max();
        let (Some(deadline), Ok(member)) = (latest, self.admission.open_store()) else { return };
        let (requests, slots, mut answers): (Vec<_>, Vec<_>, Vec<_>) =
            part.into_iter().map(|append| (append.request, append.slot, append.answer)).collect();
        let arrival = Arrival::until(deadline);
        let abandoned = async {
            for answer in &mut answers {
                answer.closed().await;
            }
        };
        let results = tokio::select! {
            biased;
            results = self.forward_together(&member, requests, arrival) => results,
            () = abandoned => return,
        };
        drop(slots);
        for (answer, result) in answers.into_iter().zip(results.unwrap_or_default()) {
            // The caller may have given up.
            let _ = answer.send(result);
        }
    }

    /// Returns the result of each append. `None`: this node is the leader, and must execute them.
    pub(super) async fn forward_together(
        &self,
        member: &Member,
        requests: Vec<v1::AppendBatchRequest>,
        arrival: Arrival,
    ) -> Option<Results<v1::AppendResponse>> {
        let call = |leader, request: Request<Vec<v1::AppendBatchRequest>>| async move {
            let answers = super::client(leader).append_batch(request.map(stream::iter)).await?;
            answers.into_inner().map_ok(result_of).try_collect().await.map(Response::new)
        };
        let route = Route::new(self.router.forwarder(), member, arrival);
        let mut results = match route.forward_by(&requests, Reason::OutcomeUnknown, &call).await {
            Ok(answered) => answered?,
            Err(refused) => vec![Err(refused); requests.len()],
        };
        results.resize_with(requests.len(), || {
            Err(Reason::OutcomeUnknown.plain("the leader has ended the call before its answer"))
        });
        Some(results)
    }

    /// Answers the call of a follower, which has checked each append in the dialect of its client.
    pub(super) async fn answer_relayed(
        &self,
        request: Request<Streaming<v1::AppendBatchRequest>>,
    ) -> Result<Pages<v1::AppendBatchResponse>, Status> {
        let arrival = self.admission.arrival(&request);
        let permit = request.extensions().get::<Permit>().cloned();
        let receiving = timeout_at(arrival.deadline, receive(request.into_inner()));
        let requests = receiving.await.map_err(|_elapsed| deadline_exceeded())??;
        let chunks = self.chunks(requests, permit.as_ref(), arrival, Dialect::KurrentDb);
        let answers = self.answer_in_order(chunks).await;
        Ok(Box::pin(stream::iter(answers.into_iter().map(Ok))))
    }
}

async fn receive(
    mut messages: Streaming<v1::AppendBatchRequest>,
) -> Result<Vec<v1::AppendBatchRequest>, Status> {
    let (count_max, bytes_max) =
        (limits::APPEND_CHUNK_MAX, limits::APPEND_BATCH_IN_FLIGHT_BYTES_MAX);
    let (mut requests, mut bytes) = (Vec::new(), 0);
    while let Some(request) = messages.message().await? {
        bytes += request.encoded_len();
        if requests.len() == count_max || bytes > bytes_max {
            return Err(Reason::LimitExceeded.plain(format!(
                "a forwarded call has more than {count_max} appends or {bytes_max} bytes"
            )));
        }
        requests.push(request);
    }
    Ok(requests)
}

pub(super) fn batch_request(
    append: v1::AppendRequest,
    trace: Option<TraceParent>,
    attempt: Option<Attempt>,
) -> v1::AppendBatchRequest {
    v1::AppendBatchRequest {
        append: Some(append),
        timeout_ms: 0,
        traceparent: trace.map_or_default(|context| context.to_string()),
        attempt: attempt.map_or_default(|attempt| attempt.to_string()),
    }
}

pub(super) fn result_of(answer: v1::AppendBatchResponse) -> Result<v1::AppendResponse, Status> {
    match answer.outcome {
        Some(Answered::Appended(appended)) => Ok(appended),
        Some(Answered::Failed(failure)) => Err(failure.into()),
        None => Err(wire::outcome_mismatch()),
    }
}
