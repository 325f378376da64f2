//! One stream of appends that is reopened whenever it breaks.

use std::collections::VecDeque;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt as _;
use http::uri::PathAndQuery;
use tokio::sync::mpsc;
use tokio::time::{Instant, Sleep};
use tokio_stream::wrappers::ReceiverStream;
use tonic::client::Grpc;
use tonic::{Request, Response, Status, Streaming};

use super::job::{EncodedRequest, Job};
use crate::calls::codec::WireCodec;
use crate::client::backoff::Backoff;
use crate::client::call::{breaks_connection, is_retried, is_starting, within};
use crate::client::channel::NodeChannel;
use crate::client::endpoints::Target;
use crate::client::error::Error;
use crate::client::{ANSWER_BYTES_MAX, Client};
use crate::connect::limits::transfer_time;
use crate::v1::append_batch_response::Outcome;
use crate::{Reason, v1};

/// The maximum number of appends in flight on one stream. It equals the number at which a node stops reading requests.
const IN_FLIGHT_MAX: usize = 1024;

/// The number of bytes in flight at which no further append is sent: two appends of the maximum size.
const IN_FLIGHT_BYTES_MAX: usize = 16 * 1024 * 1024;

/// The maximum number of jobs that are taken from the queue at once.
const JOBS_TAKEN_MAX: usize = 64;

/// How long after its deadline an answer may arrive before the stream counts as broken.
const ANSWER_GRACE: Duration = Duration::from_secs(1);

/// One stream of an appender with its queues. Each lane runs in its own task.
pub(super) struct Lane {
    client: Client,
    queue: mpsc::Receiver<Job>,
    /// All appenders are dropped, so no further jobs arrive.
    closed: bool,
    /// Jobs to send, in this order.
    ready: VecDeque<Job>,
    /// Jobs to retry, each with the earliest time for it, in the order in which they failed.
    delayed: VecDeque<(Instant, Job)>,
    /// Jobs that are sent but not answered, in the order in which they were sent, each with the time at which its
    /// answer is due.
    sent: VecDeque<(Instant, Job)>,
    sent_bytes: usize,
    /// Another node is the leader. Once all sent jobs are answered, the stream is closed and reopened to the leader.
    moving: bool,
    /// The backoff between streams that break before their first answer.
    backoff: Backoff,
    /// How many endpoints may still be tried before the next backoff.
    untried: usize,
}

/// An open stream.
struct Open {
    target: Target,
    requests: mpsc::Sender<EncodedRequest>,
    answers: Streaming<v1::AppendBatchResponse>,
}

impl Lane {
    pub fn new(client: Client, queue: mpsc::Receiver<Job>) -> Self {
        let options = client.options();
        let backoff = Backoff::new(options.backoff_first, options.backoff_max);
        Self {
            queue,
            closed: false,
            ready: VecDeque::new(),
            delayed: VecDeque::new(),
            sent: VecDeque::new(),
            sent_bytes: 0,
            moving: false,
            backoff,
            untried: client.shared.endpoints.usable_count(),
            client,
        }
    }

    /// Runs until the last appender is dropped and every job is answered.
    pub async fn run(mut self) {
        while self.wait_for_work().await {
            let shared = Arc::clone(&self.client.shared);
            shared.notices.start_watch(&shared.options, &shared.endpoints);
            let target = shared.endpoints.current();
            let error = match self.open(&target).await {
                Ok(mut open) => {
                    shared.endpoints.record_answer(&target);
                    self.exchange_messages(&mut open).await
                }
                Err(error) => Some(error),
            };
            if let Some(error) = error {
                self.handle_break(&target, &error).await;
            }
        }
    }

    /// Waits until there is a job to send. Returns false if no further job will arrive.
    async fn wait_for_work(&mut self) -> bool {
        if self.ready.is_empty() && self.delayed.is_empty() && !self.closed {
            match self.queue.recv().await {
                Some(job) => self.ready.push_back(job),
                None => self.closed = true,
            }
        }
        !(self.ready.is_empty() && self.delayed.is_empty())
    }

    async fn open(&self, target: &Target) -> Result<Open, Error> {
        let (requests, outgoing) = mpsc::channel(IN_FLIGHT_MAX);
        let opening = append_batch(target.channel.clone(), ReceiverStream::new(outgoing));
        let timeout = self.client.options().attempt_timeout;
        let answers = within(&target.address, timeout, opening).await?.into_inner();
        Ok(Open { target: target.clone(), requests, answers })
    }

    /// Sends jobs and handles their answers. Returns the error when the stream breaks. Returns `None` when all sent
    /// jobs are answered and either no further job will arrive or another node is the leader.
    async fn exchange_messages(&mut self, open: &mut Open) -> Option<Error> {
        let mut jobs = Vec::with_capacity(JOBS_TAKEN_MAX);
        // The timer is reset only when it has fired, because setting a timer costs more than sending an append.
        let mut due: Pin<Box<Sleep>> = Box::pin(tokio::time::sleep(ANSWER_GRACE));
        loop {
            self.send(open);
            if self.sent.is_empty() && (self.moving || self.closed && self.delayed.is_empty()) {
                self.moving = false;
                return None;
            }
            let has_capacity = self.has_capacity();
            let taken = JOBS_TAKEN_MAX.min(IN_FLIGHT_MAX - self.sent.len());
            tokio::select! {
                biased;
                answer = open.answers.message() => {
                    let mut next = Some(answer);
                    while let Some(answer) = next {
                        if let Some(error) = self.handle_message(&open.target, answer) {
                            return Some(error);
                        }
                        next = open.answers.message().now_or_never();
                    }
                }
                count = self.queue.recv_many(&mut jobs, taken), if has_capacity && !self.closed => {
                    self.closed = count == 0;
                    self.ready.extend(jobs.drain(..));
                }
                () = sleep_until(self.delayed.front().map(|(at, _)| *at)), if has_capacity => {
                    let (_, job) = self.delayed.pop_front().expect("a delayed job is due");
                    self.ready.push_back(job);
                }
                () = &mut due => {
                    let now = Instant::now();
                    match self.sent.front() {
                        Some(&(first, _)) if first <= now => return Some(Error::TimedOut {
                            endpoint: open.target.address.clone(),
                            timeout: self.client.options().attempt_timeout,
                        }),
                        // The answers to later jobs can be due earlier, but not before ANSWER_GRACE has passed.
                        Some(&(first, _)) => due.as_mut().reset(first.min(now + ANSWER_GRACE)),
                        None => due.as_mut().reset(now + ANSWER_GRACE),
                    }
                }
            }
        }
    }

    /// Handles a message or the end of the stream. Returns an error if the stream cannot be used any more.
    fn handle_message(
        &mut self,
        target: &Target,
        message: Result<Option<v1::AppendBatchResponse>, Status>,
    ) -> Option<Error> {
        match message {
            Ok(Some(answer)) => self.handle_answer(target, answer),
            Ok(None) => Some(Error::Unreachable {
                endpoint: target.address.clone(),
                message: "the stream of appends was closed".to_owned(),
            }),
            Err(status) => Some(Error::of_status(&target.address, &status)),
        }
    }

    fn has_capacity(&self) -> bool {
        !self.moving && self.sent.len() < IN_FLIGHT_MAX && self.sent_bytes < IN_FLIGHT_BYTES_MAX
    }

    /// Sends ready jobs up to the limits of the stream.
    fn send(&mut self, open: &Open) {
        let now = Instant::now();
        while self.has_capacity()
            && let Some(mut job) = self.ready.pop_front()
        {
            if job.is_finished() {
                continue;
            }
            let left = job.deadline().saturating_duration_since(now);
            let timeout = job
                .attempt_timeout(self.client.options().attempt_timeout)
                .saturating_add(transfer_time(job.bytes()));
            let message = job.next_request(now, left.min(timeout));
            // The job may wait on the line behind all unanswered ones.
            let timeout = left.min(timeout.saturating_add(transfer_time(self.sent_bytes)));
            self.sent_bytes += job.bytes();
            // If this fails, the stream has broken. The next message reports it, and the job is sent again with the
            // others.
            let _ = open.requests.try_send(message);
            self.sent.push_back((now + timeout + ANSWER_GRACE, job));
        }
    }

    /// Handles the answer to the oldest job in flight. Returns an error if another node must be used.
    fn handle_answer(&mut self, target: &Target, answer: v1::AppendBatchResponse) -> Option<Error> {
        let Some((_, mut job)) = self.sent.pop_front() else {
            return Some(Error::Protocol {
                message: "an answer has no matching append".to_owned(),
            });
        };
        self.sent_bytes -= job.bytes();
        if !answer.leader.is_empty() {
            self.moving = self.client.try_named_leader(target, &answer.leader);
        }
        let error = match answer.outcome {
            Some(Outcome::Appended(appended)) => {
                self.reset_backoff();
                job.finish(Ok(appended));
                return None;
            }
            Some(Outcome::Failed(failure)) => {
                Error::of_status(&target.address, &Status::from(failure))
            }
            None => Error::Protocol { message: "an answer to an append is empty".to_owned() },
        };
        if error.reason() == Some(Reason::Expired) {
            // The token belongs to the stream, so the job needs a new stream.
            self.sent.push_front((Instant::now(), job));
            return Some(error);
        }
        if !is_retried(&error) {
            self.reset_backoff();
            job.finish(Err(error));
            return None;
        }
        if let Some(at) = job.retry_at(&target.address, &error, self.client.options()) {
            self.delayed.push_back((at, job));
        }
        (breaks_connection(&error) || is_starting(&error)).then_some(error)
    }

    fn reset_backoff(&mut self) {
        let options = self.client.options();
        self.backoff = Backoff::new(options.backoff_first, options.backoff_max);
        self.untried = self.client.shared.endpoints.usable_count();
    }

    /// Handles a broken stream. Unanswered jobs are queued again in their order, before all other jobs. The next stream
    /// uses the next endpoint, after a backoff if all endpoints have been tried.
    async fn handle_break(&mut self, target: &Target, error: &Error) {
        tracing::debug!(endpoint = target.address, %error, "a stream of appends broke");
        self.client.shared.endpoints.choose_next(target, error);
        self.sent_bytes = 0;
        self.moving = false;
        for (_, job) in self.sent.drain(..).rev() {
            self.ready.push_front(job);
        }
        self.untried = self.untried.saturating_sub(1);
        let wait = if self.untried > 0 {
            Duration::ZERO
        } else {
            self.untried = self.client.shared.endpoints.usable_count();
            self.backoff.next_delay().max(error.retry_after().unwrap_or_default())
        };
        let options = self.client.options();
        let go_on = Instant::now() + wait;
        let retried =
            self.client.shared.endpoints.discard_expired_token(error) || is_retried(error);
        let gives_up = |job: &mut Job| {
            if retried {
                job.record_failure(&target.address, error, go_on, options);
            } else {
                job.finish(Err(error.clone()));
            }
            job.is_finished()
        };
        self.ready.retain_mut(|job| !gives_up(job));
        self.delayed.retain_mut(|(_, job)| !gives_up(job));
        tokio::time::sleep_until(go_on).await;
    }
}

crate::wire_messages!(EncodedRequest,);

/// Opens an `AppendBatch` call whose appends are already encoded. Otherwise it does the same as the generated client.
async fn append_batch(
    channel: NodeChannel,
    requests: ReceiverStream<EncodedRequest>,
) -> Result<Response<Streaming<v1::AppendBatchResponse>>, Status> {
    let mut grpc = Grpc::new(channel).max_decoding_message_size(ANSWER_BYTES_MAX);
    grpc.ready().await.map_err(|error| Status::unavailable(error.to_string()))?;
    let path = PathAndQuery::from_static("/reckon.v1.Streams/AppendBatch");
    grpc.streaming(Request::new(requests), path, WireCodec::default()).await
}

/// Waits until a time; with `None`, forever.
async fn sleep_until(moment: Option<Instant>) {
    match moment {
        Some(moment) => tokio::time::sleep_until(moment).await,
        None => std::future::pending().await,
    }
}
