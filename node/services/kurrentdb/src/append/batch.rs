//! `BatchAppend`: all appends of a client over one call.
//!
//! Appends that have arrived together are proposed together, in their order. A client need not wait for its answers, so
//! an append waits while earlier appends to its stream are in flight. That keeps their order also on a follower, and
//! during a change of the leader.

mod answer;
mod order;
mod parts;

use std::slice;

use futures::future::BoxFuture;
use futures::stream::{self, FuturesUnordered};
use futures::{FutureExt as _, StreamExt as _};
use reckon_base::{limits, task};
use reckon_kurrentdb_api as api;
use reckon_requests::answer::Pages;
use reckon_requests::budgeted::UnansweredAppends;
use reckon_requests::decide::Arrival;
use reckon_requests::guard::{Permit, Somewhere};
use reckon_requests::stall;
use reckon_requests::wire::Dialect;
use reckon_security::right::Action;
use tokio::sync::mpsc;
use tokio::time::Instant;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Status, Streaming};

use self::order::StreamOrder;
use self::parts::{Append, Assembled, Parts};
use super::single::Upload;
use super::{Appended, Failure, is_leaderless, request_of};
use crate::Store;
use crate::refusal::flatten;

type Finished = Vec<(Append, Result<Appended, Failure>)>;
type Answers = Result<Vec<api::BatchResponse>, Status>;

/// One call.
struct Batch {
    store: Store,
    upload: Upload<api::BatchRequest>,
    parts: Parts,
    order: StreamOrder<Append>,
    /// The number and the bytes of all complete appends without an answer.
    in_flight: usize,
    unanswered: UnansweredAppends,
    unsent: Vec<api::BatchResponse>,
    /// How the call ends after all received appends are answered. `None`: more requests can arrive.
    end: Option<Result<(), Status>>,
}

impl Store {
    pub(crate) async fn answer_batch(
        &self,
        path: &'static str,
        request: Request<Streaming<api::BatchRequest>>,
    ) -> Result<Pages<api::BatchResponse>, Status> {
        let batch = Batch {
            store: self.clone(),
            upload: Upload::admit(self, path, request).await?,
            parts: Parts::default(),
            order: StreamOrder::default(),
            in_flight: 0,
            unanswered: UnansweredAppends::new(self.admission.budget()),
            unsent: Vec::new(),
            end: None,
        };
        let (answers, receiver) = mpsc::channel(limits::READ_PAGES_AHEAD_MAX);
        task::spawn(batch.run(answers));
        Ok(flatten(ReceiverStream::new(receiver).boxed()))
    }

    /// Executes ordinary appends, and repeats them in their order. An attempt has the latest of their deadlines.
    async fn append_group(self, appends: Vec<Append>) -> Finished {
        let deadline =
            appends.iter().map(|append| append.deadline).max().unwrap_or_else(Instant::now);
        let arrival = Arrival::until(deadline);
        let proposals: Vec<_> =
            appends.iter().map(|it| (slice::from_ref(&it.proposal), it.deadline)).collect();
        let requests = proposals.iter().map(|(proposals, _)| request_of(proposals)).collect();
        let mut answers = self.streams.append_many(requests, arrival, Dialect::KurrentDb).await;
        self.repeat(&proposals, &mut answers, arrival).await;
        let mut finished = Vec::with_capacity(appends.len());
        for (append, answer) in appends.into_iter().zip(answers) {
            let result =
                self.finish_append(slice::from_ref(&append.proposal), answer, arrival).await;
            finished.push((append, result));
        }
        finished
    }

    async fn append_alone(self, permit: Option<Permit>, append: Append) -> Finished {
        let arrival = Arrival::until(append.deadline);
        let result = self
            .append_permitted(permit.as_ref(), slice::from_ref(&append.proposal), arrival)
            .await;
        vec![(append, result)]
    }
}

impl Batch {
    async fn run(mut self, answers: mpsc::Sender<Answers>) {
        let mut running: FuturesUnordered<BoxFuture<'static, Finished>> = FuturesUnordered::new();
        let node = self.store.admission.node().clone();
        let mut ended = std::pin::pin!(stall::end_of_appends(&node));
        let mut renewals: Pages<Permit> = match self.upload.permit.clone() {
            Some(permit) => permit.renewals(Somewhere(Action::StreamAppend)),
            None => stream::pending().boxed(),
        };
        while self.end.is_none() || self.in_flight + self.unsent.len() > 0 {
            let is_open = self.end.is_none();
            let takes_more = is_open && self.has_capacity();
            tokio::select! {
                biased;
                space = answers.reserve(), if !self.unsent.is_empty() => match space {
                    Ok(space) => space.send(Ok(std::mem::take(&mut self.unsent))),
                    Err(_closed) => return,
                },
                Some(finished) = running.next() => self.finish(finished),
                Some(renewed) = renewals.next(), if is_open => match renewed {
                    Ok(permit) => self.upload.permit = Some(permit),
                    Err(lapsed) => self.end = Some(Err(lapsed)),
                },
                status = &mut ended, if is_open => self.end = Some(Err(status)),
                received = self.upload.messages.message(), if takes_more => {
                    let checked = match &self.upload.permit {
                        Some(permit) => permit.check_revocations().await,
                        None => Ok(()),
                    };
                    self.gather(checked.and(received));
                }
            }
            self.start_ready(&running);
        }
        if let Some(Err(status)) = self.end {
            let _ = answers.send_timeout(Err(status), limits::READ_STALL_MAX).await;
        }
    }

    fn has_capacity(&self) -> bool {
        self.in_flight + self.unsent.len() < limits::APPEND_BATCH_IN_FLIGHT_MAX
            && self.unanswered.has_room()
    }

    /// Takes a request, and all others that have already arrived.
    fn gather(&mut self, first: Result<Option<api::BatchRequest>, Status>) {
        let mut next = Some(first);
        while let Some(received) = next {
            let added = received.and_then(|it| {
                it.map(|it| self.parts.add(it, &self.store, &self.upload)).transpose()
            });
            match added {
                Ok(Some(Assembled::Incomplete)) => {}
                Ok(Some(Assembled::Complete(append))) => self.enqueue(append),
                Ok(Some(Assembled::Refused(answer))) => self.unsent.push(answer),
                Ok(None) => return self.end = Some(Ok(())),
                Err(status) => return self.end = Some(Err(status)),
            }
            next = self
                .has_capacity()
                .then(|| self.upload.messages.message().now_or_never())
                .flatten();
        }
    }

    fn enqueue(&mut self, append: Append) {
        self.in_flight += 1;
        self.unanswered.add(append.proposal.bytes);
        self.order.push(append.proposal.stream_id.clone(), append);
    }

    fn start_ready(&mut self, running: &FuturesUnordered<BoxFuture<'static, Finished>>) {
        let streams = &self.store.streams;
        let mut ready = self.order.start(|first, next| {
            next.proposal.can_join(&first.proposal) && streams.forwards_in_order()
        });
        for append in ready.extract_if(.., |append| !append.proposal.is_ordinary()) {
            running
                .push(self.store.clone().append_alone(self.upload.permit.clone(), append).boxed());
        }
        if !ready.is_empty() {
            running.push(self.store.clone().append_group(ready).boxed());
        }
    }

    fn finish(&mut self, finished: Finished) {
        for (append, result) in finished {
            self.in_flight -= 1;
            self.unanswered.remove(append.proposal.bytes);
            self.order.finish(&append.proposal.stream_id);
            // Clients move to another node only if the whole call fails.
            if matches!(&result, Err(Failure::Refused(status)) if is_leaderless(status))
                && let Err(stalled) = stall::check_worth_waiting(self.store.admission.node())
            {
                self.end = Some(Err(stalled));
                continue;
            }
            self.unsent.push(answer::of(append.correlation_id, append.target, result));
        }
    }
}
