//! One append in an appender.

use std::time::Duration;

use bytes::Bytes;
use tokio::sync::oneshot;
use tokio::time::Instant;

use crate::client::attempts::{Attempts, UnansweredCalls};
use crate::client::backoff::Backoff;
use crate::client::call::late_from;
use crate::client::error::Error;
use crate::client::options::Options;
use crate::client::telling::Telling;
use crate::trace::TraceParent;
use crate::v1;

/// An `AppendBatchRequest` whose append is already encoded. The caller's task encodes an append once, and retries do
/// not copy it. On the wire, an embedded message and its encoded bytes are identical.
#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct EncodedRequest {
    #[prost(bytes = "bytes", tag = "1")]
    append: Bytes,
    #[prost(uint32, tag = "2")]
    timeout_ms: u32,
    #[prost(string, tag = "3")]
    traceparent: String,
    #[prost(string, tag = "4")]
    attempt: String,
}

/// An append and the channel for its answer.
#[derive(Debug)]
pub(super) struct Job {
    request: Bytes,
    trace: Option<TraceParent>,
    deadline: Instant,
    attempts: Attempts,
    /// Doubles with each attempt that runs out of time.
    timeout_factor: u32,
    /// From when the running attempt is out of time.
    late_at: Option<Instant>,
    backoff: Option<Backoff>,
    telling: Telling,
    /// `None` once the job is answered. The job can remain in a queue after that.
    answer: Option<oneshot::Sender<Result<v1::AppendResponse, Error>>>,
}

impl Job {
    pub fn new(
        request: &v1::AppendRequest,
        unanswered: &UnansweredCalls,
        deadline: Instant,
        answer: oneshot::Sender<Result<v1::AppendResponse, Error>>,
    ) -> Self {
        let attempts = unanswered.begin_append(request);
        let request = prost::Message::encode_to_vec(request).into();
        let telling = Telling::default();
        Self {
            request,
            trace: TraceParent::current(),
            deadline,
            attempts,
            timeout_factor: 1,
            late_at: None,
            backoff: None,
            telling,
            answer: Some(answer),
        }
    }

    /// The size of the encoded append.
    pub fn bytes(&self) -> usize {
        self.request.len()
    }

    pub fn deadline(&self) -> Instant {
        self.deadline
    }

    /// Whether the job is answered, or its caller has dropped the future.
    pub fn is_finished(&self) -> bool {
        self.answer.as_ref().is_none_or(oneshot::Sender::is_closed)
    }

    /// The timeout of the next attempt, if that of the first one is `first`.
    pub fn attempt_timeout(&self, first: Duration) -> Duration {
        first.saturating_mul(self.timeout_factor)
    }

    /// Returns the message for the next attempt, with the attempt's timeout.
    pub fn next_request(&mut self, now: Instant, timeout: Duration) -> EncodedRequest {
        self.late_at = Some(late_from(now, timeout));
        EncodedRequest {
            append: self.request.clone(),
            // 0 would select the server's default.
            timeout_ms: u32::try_from(timeout.as_millis()).unwrap_or(u32::MAX).max(1),
            traceparent: self.trace.map_or_default(|context| context.to_string()),
            attempt: self.attempts.begin_next().to_string(),
        }
    }

    pub fn finish(&mut self, answer: Result<v1::AppendResponse, Error>) {
        self.attempts.finish(&answer);
        if let Some(waiting) = self.answer.take() {
            // The caller may have dropped the future.
            let _ = waiting.send(answer);
        }
    }

    /// Returns when to retry after a retryable error. `None`: the deadline does not allow a retry, and the caller has
    /// received the error.
    pub fn retry_at(
        &mut self,
        endpoint: &str,
        error: &Error,
        options: &Options,
    ) -> Option<Instant> {
        let backoff = self
            .backoff
            .get_or_insert_with(|| Backoff::new(options.backoff_first, options.backoff_max));
        let at = Instant::now() + backoff.next_delay().max(error.retry_after().unwrap_or_default());
        self.record_failure(endpoint, error, at, options);
        (at < self.deadline).then_some(at)
    }

    /// Records a retryable error. Answers the job with [`Error::GaveUp`] if the time of the next attempt is not before
    /// the deadline.
    pub fn record_failure(
        &mut self,
        endpoint: &str,
        error: &Error,
        next: Instant,
        options: &Options,
    ) {
        if self.late_at.take().is_some_and(|late_at| Instant::now() >= late_at) {
            self.timeout_factor = self.timeout_factor.saturating_mul(2);
        }
        let reported = self.telling.record(endpoint, error, self.deadline <= Instant::now());
        if self.deadline <= next {
            let (attempts, last) = (self.attempts.count(), Box::new(reported.clone()));
            self.finish(Err(Error::GaveUp { deadline: options.deadline, attempts, last }));
        }
    }
}

#[cfg(test)]
mod tests {
    use prost::Message as _;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn only_late_failure_doubles_the_timeout() {
        let options = Options::new(["node"]);
        let first = Duration::from_secs(2);
        let error = Error::Protocol { message: String::new() };
        let mut job = Job::new(
            &v1::AppendRequest::default(),
            &UnansweredCalls::default(),
            Instant::now() + options.deadline,
            oneshot::channel().0,
        );
        for (failed_after_ms, factor) in [(100, 1), (1_950, 2), (1_950, 2)] {
            job.next_request(Instant::now(), job.attempt_timeout(first));
            tokio::time::advance(Duration::from_millis(failed_after_ms)).await;
            job.retry_at("node", &error, &options);
            assert_eq!(job.attempt_timeout(first), first * factor);
        }
    }

    #[test]
    fn encoded_append_equals_embedded_message() {
        let events = vec![v1::NewEvent { event_type: "T".to_owned(), ..Default::default() }];
        let append = v1::StreamAppend { stream_id: "s".to_owned(), events, ..Default::default() };
        let request = v1::AppendRequest { appends: vec![append], condition: None, history: None };
        let (answer, _answered) = oneshot::channel();
        let mut job = Job::new(&request, &UnansweredCalls::default(), Instant::now(), answer);
        let sent = job.next_request(Instant::now(), Duration::from_millis(70));
        let plain = v1::AppendBatchRequest {
            append: Some(request),
            timeout_ms: 70,
            attempt: sent.attempt.clone(),
            ..Default::default()
        };
        assert_eq!(v1::AppendBatchRequest::decode(&*sent.encode_to_vec()).unwrap(), plain);
    }
}
