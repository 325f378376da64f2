//! `AppendBatch`: independent appends over one stream, with many in flight at once and answers in their order.
//!
//! A unary call costs more than an append. Here one call is enough for all appends. The number and the bytes of the
//! appends in flight are limited: at the limit no further request is read, and the connection's flow control makes the
//! caller wait. These appends also count towards the node's limit of concurrent appends, and are refused above it.

use std::collections::VecDeque;
use std::time::Duration;

use futures::stream::{self, FuturesOrdered};
use futures::{FutureExt as _, Stream, StreamExt as _};
use prost::Message as _;
use reckon_api::v1;
use reckon_base::{limits, task};
use reckon_requests::answer::Pages;
use reckon_requests::budgeted::{Requests, UnansweredAppends};
use reckon_requests::decide::Arrival;
use reckon_requests::guard::{Permit, Somewhere};
use reckon_requests::turn::Turns;
use reckon_requests::wire::Dialect;
use reckon_requests::{forward, leader_hint, stall};
use reckon_security::right::Action;
use tokio::sync::mpsc;
use tokio::time::Instant;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Status, Streaming};

use super::StreamsService;
use super::chunk::Chunk;

impl StreamsService {
    /// Answers the appends of one stream until the caller closes it or stops reading, its permit lapses, or the node
    /// stops.
    pub(super) async fn append_batch(
        &self,
        request: Request<Streaming<v1::AppendBatchRequest>>,
    ) -> Result<Pages<v1::AppendBatchResponse>, Status> {
        if super::append::is_checked(&request) {
            return self.answer_relayed(request).await;
        }
        let forwarded = forward::was_forwarded(request.metadata());
        let hides_leader =
            leader_hint::hides_leader(self.admission.node(), request.metadata().as_ref());
        let permit = request.extensions().get::<Permit>().cloned();
        let requests = Requests::of(&request, limits::CLIENT_MESSAGE_BYTES_MAX);
        let (answers, receiver) = mpsc::channel(limits::APPEND_BATCH_IN_FLIGHT_MAX);
        let batch = Batch {
            service: self.clone(),
            forwarded,
            permit,
            answers,
            open: true,
            end: Ok(()),
            in_flight: 0,
            unanswered: UnansweredAppends::new(self.admission.budget()),
        };
        task::spawn(batch.run(requests));
        let answers = ReceiverStream::new(receiver).flat_map(stream::iter);
        if hides_leader {
            let without_leader =
                |answer| v1::AppendBatchResponse { leader: String::new(), ..answer };
            return Ok(Box::pin(answers.map(move |answer| answer.map(without_leader))));
        }
        Ok(Box::pin(answers))
    }
}

type Answers = Vec<Result<v1::AppendBatchResponse, Status>>;

/// The answers to a chunk, and the size of its requests in bytes.
type Finished = (Vec<v1::AppendBatchResponse>, usize);

/// One stream of appends.
struct Batch {
    service: StreamsService,
    forwarded: bool,
    /// `None`: the node checks no rights.
    permit: Option<Permit>,
    answers: mpsc::Sender<Answers>,
    /// Whether more requests can arrive.
    open: bool,
    /// How the stream ends after all received appends are answered.
    end: Result<(), Status>,
    /// The number and the bytes of the appends that are received but not answered.
    in_flight: usize,
    unanswered: UnansweredAppends,
}

impl Batch {
    async fn run(mut self, mut requests: Requests<v1::AppendBatchRequest>) {
        let mut chunks = FuturesOrdered::new();
        let mut turns = Turns::default();
        let node = self.service.admission.node().clone();
        let mut ended = std::pin::pin!(stall::end_of_appends(&node));
        let mut renewals: Pages<Permit> = match self.permit.clone() {
            Some(permit) => permit.renewals(Somewhere(Action::StreamAppend)),
            None => Box::pin(stream::pending()),
        };
        while self.open || !chunks.is_empty() {
            tokio::select! {
                biased;
                Some(finished) = chunks.next(), if !chunks.is_empty() => {
                    if !self.send_finished(finished, &mut chunks).await {
                        // The appends in flight may still take effect. A retry with the same event ids returns their
                        // results.
                        return;
                    }
                }
                Some(renewed) = renewals.next(), if self.open => match renewed {
                    Ok(permit) => self.permit = Some(permit),
                    Err(lapsed) => (self.open, self.end) = (false, Err(lapsed)),
                },
                request = requests.message(), if self.open && self.has_capacity() => {
                    let checked = match &self.permit {
                        Some(permit) => permit.check_revocations().await,
                        None => Ok(()),
                    };
                    if let Some(first) = self.accept_request(checked.and(request)) {
                        for (chunk, bytes) in self.gather(first, &mut requests) {
                            let (service, turn) = (self.service.clone(), turns.enqueue());
                            chunks.push_back(
                                async move { (service.answer_chunk(chunk, turn).await, bytes) },
                            );
                        }
                    }
                }
                status = &mut ended, if self.open => (self.open, self.end) = (false, Err(status)),
            }
        }
        if let Err(status) = std::mem::replace(&mut self.end, Ok(())) {
            self.send_answers(vec![Err(status)]).await;
        }
    }

    fn has_capacity(&self) -> bool {
        self.in_flight < limits::APPEND_BATCH_IN_FLIGHT_MAX && self.unanswered.has_room()
    }

    /// Returns a received request, or records the end of the stream.
    fn accept_request(
        &mut self,
        request: Result<Option<v1::AppendBatchRequest>, Status>,
    ) -> Option<v1::AppendBatchRequest> {
        match request {
            Ok(Some(request)) => return Some(request),
            Ok(None) => self.open = false,
            Err(broken) => (self.open, self.end) = (false, Err(broken)),
        }
        None
    }

    /// Returns the request and all others that have already arrived, up to the limits, as chunks with their sizes in
    /// bytes. Their timeouts begin now.
    fn gather(
        &mut self,
        first: v1::AppendBatchRequest,
        requests: &mut Requests<v1::AppendBatchRequest>,
    ) -> Vec<(Chunk, usize)> {
        let mut chunks: Vec<(Chunk, usize)> = Vec::new();
        let now = Instant::now();
        let mut next = Some(first);
        let mut timeout_ms = None;
        while let Some(request) = next {
            let bytes = request.encoded_len();
            self.in_flight += 1;
            self.unanswered.add(bytes);
            let asked_ms = request.timeout_ms;
            let checked = self.service.check_append(request, self.permit.as_ref(), Dialect::Reckon);
            let joins = |chunk: &Chunk| timeout_ms == Some(asked_ms) && chunk.fits(&checked);
            match chunks.last_mut() {
                Some((chunk, chunk_bytes)) if joins(chunk) => {
                    chunk.add(checked);
                    *chunk_bytes += bytes;
                }
                _ => {
                    let mut chunk = Chunk::new(self.arrival(now, asked_ms));
                    chunk.add(checked);
                    chunks.push((chunk, bytes));
                    timeout_ms = Some(asked_ms);
                }
            }
            let waiting =
                if self.has_capacity() { requests.message().now_or_never() } else { None };
            next = waiting.and_then(|request| self.accept_request(request));
        }
        chunks
    }

    fn arrival(&self, now: Instant, timeout_ms: u32) -> Arrival {
        let timeout = match timeout_ms {
            0 => self.service.admission.request_timeout(),
            asked => Duration::from_millis(asked.into()),
        };
        Arrival { forwarded: self.forwarded, ..Arrival::until(now + timeout) }
    }

    /// Sends the answers to a chunk. While the caller does not read, the other chunks continue: a suspended chunk could
    /// keep a slot that other callers need.
    async fn send_finished(
        &mut self,
        first: Finished,
        chunks: &mut (impl Stream<Item = Finished> + Unpin),
    ) -> bool {
        let (mut next, mut later) = (Some(first), VecDeque::new());
        while let Some((answers, bytes)) = next {
            self.in_flight -= answers.len();
            self.unanswered.remove(bytes);
            let sending = self.send_answers(answers.into_iter().map(Ok).collect());
            if !collect_during(sending, chunks, &mut later).await {
                return false;
            }
            next = later.pop_front();
        }
        true
    }

    /// Sends answers. Returns false if the caller does not read them.
    async fn send_answers(&self, answers: Answers) -> bool {
        self.answers.send_timeout(answers, limits::READ_STALL_MAX).await.is_ok()
    }
}

/// Waits for `work`, and collects the items that arrive meanwhile.
async fn collect_during<T, I>(
    work: impl Future<Output = T>,
    items: &mut (impl Stream<Item = I> + Unpin),
    collected: &mut VecDeque<I>,
) -> T {
    tokio::pin!(work);
    loop {
        tokio::select! {
            biased;
            result = &mut work => return result,
            Some(item) = items.next() => collected.push_back(item),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn chunks_continue_while_answers_wait() {
        let mut finished = VecDeque::new();
        let mut chunks = stream::iter([1, 2]);
        let stalled = collect_during(std::future::pending::<()>(), &mut chunks, &mut finished);
        assert!(stalled.now_or_never().is_none());
        assert_eq!(finished, [1, 2]);
    }
}
