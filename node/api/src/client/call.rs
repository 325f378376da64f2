//! One call: sequential attempts until an answer, a permanent refusal or the deadline.

use std::time::Duration;

use futures::future::BoxFuture;
use futures::{FutureExt as _, TryFutureExt as _};
use tokio::time::Instant;
use tonic::metadata::MetadataValue;
use tonic::{Code, Request, Response, Status};

use super::attempts::Attempts;
use super::backoff::Backoff;
use super::channel::NodeChannel;
use super::endpoints::Target;
use super::error::Error;
use super::telling::Telling;
use super::{Client, Options, Shared};
use crate::attempt::Attempt;
use crate::calls::unary::{EncodedCall, UnaryRequest};
use crate::connect::limits::transfer_time;
use crate::erased::{Erased, ErasedCall, erase_call};
use crate::proxy::RESUMED_HEADER;
use crate::{CLIENT_CONNECTIONS, Reason, v1};

/// No attempt starts with less time than this, because it would fail anyway.
const ATTEMPT_TIME_MIN: Duration = Duration::from_millis(1);

/// From when the failure of an attempt counts as a timeout: a node refuses shortly before the deadline.
pub(super) fn late_from(start: Instant, timeout: Duration) -> Instant {
    start + timeout / 4 * 3
}

/// How long one attempt may take.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum AttemptTimeout {
    /// The timeout of an attempt, and the time to send the request.
    Short,
    /// The deadline of the call.
    Long,
    /// No limit, unless the application has set a deadline.
    WhileAdvancing,
}

impl Client {
    /// Sends `message` until a server answers or refuses it permanently, or the deadline passes. Only for messages that
    /// are safe to send twice.
    pub(super) async fn call<M: UnaryRequest>(&self, message: M) -> Result<M::Answer, Error> {
        Ok(self.send_encoded(encode(message), AttemptTimeout::Short).await?.restore())
    }

    /// Like [`Client::call`], for an append whose events have ids.
    pub(super) async fn call_append(
        &self,
        request: v1::AppendRequest,
    ) -> Result<v1::AppendResponse, Error> {
        let attempts = self.shared.unanswered.begin_append(&request);
        Ok(self
            .send_with_attempts(encode(request), attempts, AttemptTimeout::Short)
            .await?
            .restore())
    }

    /// Like [`Client::call`], for calls that read much data and may take long: one attempt may use the whole deadline.
    pub(super) async fn call_long<M: UnaryRequest>(&self, message: M) -> Result<M::Answer, Error> {
        Ok(self.send_encoded(encode(message), AttemptTimeout::Long).await?.restore())
    }

    /// Like [`Client::call_long`], and also returns the number of attempts.
    pub(super) async fn call_long_counting<M: UnaryRequest>(
        &self,
        message: M,
    ) -> Result<(M::Answer, u32), Error> {
        let call = encode(message);
        let attempt = |target: Target, attempt, timeout| {
            let answer = call.clone().send(target.channel, numbered(attempt, timeout));
            async move { within(&target.address, timeout, answer).await }
        };
        let attempts = self.attempts_of(&call);
        let counted = self.until_answered_counting(attempts, self.shared.options.deadline, attempt);
        let (answer, attempts) = counted.await?;
        Ok((answer.restore(), attempts))
    }

    /// Like [`Client::call_long`], but the default deadline does not end an attempt. The node ends work that does not
    /// advance, and pings detect a node that is gone.
    pub(super) async fn call_while_advancing<M: UnaryRequest>(
        &self,
        message: M,
    ) -> Result<M::Answer, Error> {
        Ok(self.send_encoded(encode(message), AttemptTimeout::WhileAdvancing).await?.restore())
    }

    /// Like [`Client::call`] for a small message, but `send` makes each attempt.
    pub(super) async fn call_by<M, T, S, A>(&self, message: M, send: S) -> Result<T, Error>
    where
        M: Clone + Send + Sync,
        T: Send + 'static,
        S: Fn(NodeChannel, Request<M>) -> A + Send + Sync,
        A: Future<Output = Result<Response<T>, Status>> + Send,
    {
        let attempt_timeout = self.shared.options.attempt_timeout;
        Ok(self.send_with_timeouts(attempt_timeout, &erase_call(&message, &send)).await?.restore())
    }

    /// Like [`Client::call_long`], but `send` makes each attempt.
    pub(super) async fn call_long_by<M, T, S, A>(&self, message: M, send: S) -> Result<T, Error>
    where
        M: Clone + Send + Sync,
        T: Send + 'static,
        S: Fn(NodeChannel, Request<M>) -> A + Send + Sync,
        A: Future<Output = Result<Response<T>, Status>> + Send,
    {
        let attempt_timeout = self.shared.options.deadline;
        Ok(self.send_with_timeouts(attempt_timeout, &erase_call(&message, &send)).await?.restore())
    }

    /// Boxed, so that this crate compiles the attempts, and not each crate that awaits them.
    fn send_encoded(
        &self,
        call: EncodedCall,
        timeout: AttemptTimeout,
    ) -> BoxFuture<'_, Result<Erased, Error>> {
        let attempts = self.attempts_of(&call);
        self.send_with_attempts(call, attempts, timeout)
    }

    fn send_with_attempts(
        &self,
        call: EncodedCall,
        attempts: Attempts,
        timeout: AttemptTimeout,
    ) -> BoxFuture<'_, Result<Erased, Error>> {
        let options = &self.shared.options;
        if timeout == AttemptTimeout::WhileAdvancing
            && options.deadline == Options::DEADLINE_DEFAULT
        {
            return self.send_while_advancing(call, attempts);
        }
        let attempt_timeout = match timeout {
            AttemptTimeout::Short => {
                options.attempt_timeout.saturating_add(transfer_time(call.request_bytes()))
            }
            AttemptTimeout::Long | AttemptTimeout::WhileAdvancing => options.deadline,
        };
        self.send_numbered(attempts, attempt_timeout, move |target, attempt, timeout| {
            let call = call.clone();
            async move {
                let began = Instant::now();
                if let (Some(multiplexer), Some(item)) = (&self.multiplexer, call.as_item())
                    && let Some(result) =
                        multiplexer.exchange(&target, item, Some(attempt), timeout).await?
                {
                    return call
                        .decode(result)
                        .map_err(|it| Error::of_status(&target.address, &it));
                }
                let timeout = timeout.saturating_sub(began.elapsed());
                let answer = call.send(target.channel, numbered(attempt, timeout));
                within(&target.address, timeout, answer).await
            }
        })
    }

    pub(super) fn send_with_timeouts<'a>(
        &'a self,
        attempt_timeout: Duration,
        send: &'a ErasedCall<'_, NodeChannel>,
    ) -> BoxFuture<'a, Result<Erased, Error>> {
        self.send_numbered(Attempts::new(), attempt_timeout, move |target, attempt, timeout| {
            let answer = send(target.channel, numbered(attempt, timeout));
            async move { within(&target.address, timeout, answer).await }
        })
    }

    fn send_while_advancing(
        &self,
        call: EncodedCall,
        attempts: Attempts,
    ) -> BoxFuture<'_, Result<Erased, Error>> {
        let attempt_timeout = self.shared.options.attempt_timeout;
        self.send_numbered(attempts, attempt_timeout, move |target, attempt, timeout| {
            let call = call.clone();
            let mut request = Request::new(());
            attempt.add_to(request.metadata_mut());
            async move {
                if let Some(token) = &target.channel.token {
                    // Pings do not cover a source of tokens that hangs. The call reports its errors.
                    within(&target.address, timeout, token.header().map(Ok)).await.map(drop)?;
                }
                let answer = call.send(target.channel, request).await;
                answer.map_err(|it| Error::of_status(&target.address, &it))
            }
        })
    }

    fn attempts_of(&self, call: &EncodedCall) -> Attempts {
        self.shared.unanswered.begin(call.path(), call.request())
    }

    fn send_numbered<'a, A: Future<Output = Result<Erased, Error>> + Send + 'a>(
        &'a self,
        attempts: Attempts,
        attempt_timeout: Duration,
        send: impl Fn(Target, Attempt, Duration) -> A + Send + Sync + 'a,
    ) -> BoxFuture<'a, Result<Erased, Error>> {
        let counted = self.until_answered_counting(attempts, attempt_timeout, send);
        Box::pin(counted.map_ok(|(answer, _attempts)| answer))
    }

    /// Like [`Self::until_answered_each`], with a number for each attempt. Also returns their count.
    async fn until_answered_counting<A: Future<Output = Result<Erased, Error>>>(
        &self,
        mut attempts: Attempts,
        attempt_timeout: Duration,
        send: impl Fn(Target, Attempt, Duration) -> A,
    ) -> Result<(Erased, u32), Error> {
        let attempt = |target, timeout| send(target, attempts.begin_next(), timeout);
        let answer = self.until_answered_each(attempt_timeout, attempt).await;
        attempts.finish(&answer);
        Ok((answer?, attempts.count()))
    }

    /// Runs `attempt` on one endpoint after the other. `attempt` receives the endpoint and its timeout.
    pub(super) async fn until_answered<T, F, A>(&self, attempt: F) -> Result<T, Error>
    where
        F: Fn(Target, Duration) -> A,
        A: Future<Output = Result<T, Error>>,
    {
        self.until_answered_each(self.shared.options.attempt_timeout, attempt).await
    }

    /// Prepares to reopen a streaming call that broke: chooses another endpoint, then waits. Without the wait, a node
    /// that accepts such calls but ends them immediately would receive them in a tight loop. Returns the error if a
    /// retry cannot succeed.
    pub(super) async fn prepare_reopen(&self, target: &Target, error: Error) -> Result<(), Error> {
        if self.shared.endpoints.discard_expired_token(&error) {
            tokio::time::sleep(self.delay_after_expiry()).await;
            return Ok(());
        }
        self.shared.endpoints.choose_next(target, &error);
        if !error.retryable() {
            return Err(error);
        }
        tracing::debug!(%error, "a streaming call broke and will be reopened");
        tokio::time::sleep(self.shared.options.backoff_first).await;
        Ok(())
    }

    /// A random delay before a call is reopened with a new token. The tokens of many clients can expire together.
    pub(super) fn delay_after_expiry(&self) -> Duration {
        self.shared.options.backoff_max.mul_f64(rand::random())
    }

    async fn until_answered_each<T, F, A>(
        &self,
        mut attempt_timeout: Duration,
        attempt: F,
    ) -> Result<T, Error>
    where
        F: Fn(Target, Duration) -> A,
        A: Future<Output = Result<T, Error>>,
    {
        let Shared { options, endpoints, notices, .. } = &*self.shared;
        notices.start_watch(options, endpoints);
        let deadline = Instant::now() + options.deadline;
        let mut backoff = Backoff::new(options.backoff_first, options.backoff_max);
        let mut attempts: u32 = 0;
        // How many endpoints may still be tried before the next backoff.
        let mut untried = endpoints.usable_count();
        let mut renewed = false;
        let mut telling = Telling::default();
        loop {
            let target = endpoints.current();
            let left = deadline.saturating_duration_since(Instant::now());
            attempts += 1;
            let late_at = late_from(Instant::now(), left.min(attempt_timeout));
            let error = match attempt(target.clone(), left.min(attempt_timeout)).await {
                Ok(answer) => {
                    endpoints.record_answer(&target);
                    return Ok(answer);
                }
                Err(error) if !renewed && endpoints.discard_expired_token(&error) => {
                    renewed = true;
                    continue;
                }
                Err(error) if !is_retried(&error) => {
                    endpoints.record_answer(&target);
                    return Err(error);
                }
                Err(error) => error,
            };
            tracing::debug!(endpoint = target.address, %error, "an attempt failed");
            let is_cut_short = left < attempt_timeout.min(options.deadline / 2);
            let reported = telling.record(&target.address, &error, is_cut_short);
            untried = untried.saturating_sub(1);
            if matches!(error, Error::TimedOut { .. }) || Instant::now() >= late_at {
                // A slow line or a slow store may need more time.
                attempt_timeout = attempt_timeout.saturating_mul(2);
            }

            // An overloaded node asks for a backoff. Another endpoint would not help, because the whole store is
            // affected, unless only the number of connections to this node is too high.
            let busy = matches!(&error, Error::Refused { code: Code::ResourceExhausted, .. })
                && error.value("limit") != Some(CLIENT_CONNECTIONS);
            if let Some(leader) = error.leader_hint().filter(|it| !self.is_configured(it))
                && let Some(check) = self.start_leader_check(&target, leader)
            {
                let _ = tokio::time::timeout_at(deadline, check).await;
            }
            if !busy {
                endpoints.choose_next(&target, &error);
            }
            let wait = if untried > 0 && !busy {
                Duration::ZERO
            } else {
                untried = endpoints.usable_count();
                backoff.next_delay().max(error.retry_after().unwrap_or_default())
            };
            if Instant::now() + wait + ATTEMPT_TIME_MIN >= deadline {
                return Err(Error::GaveUp {
                    deadline: options.deadline,
                    attempts,
                    last: Box::new(reported.clone()),
                });
            }
            tokio::time::sleep(wait).await;
        }
    }
}

/// Frees the message at once. After the wait, its memory would no longer be in the processor's cache.
#[expect(clippy::needless_pass_by_value, reason = "the message is dropped here")]
fn encode(message: impl UnaryRequest) -> EncodedCall {
    message.encode_call()
}

/// Defines methods of the client for unary calls that are safe to send twice.
macro_rules! calls {
    ($($(#[doc = $doc:literal])+ $via:ident $method:ident($request:ident) -> $response:ident;)+) => {
        impl Client {
            $(
                $(#[doc = $doc])+
                pub async fn $method(
                    &self,
                    request: v1::$request,
                ) -> Result<v1::$response, Error> {
                    self.$via(request).await
                }
            )+
        }
    };
}
pub(super) use calls;

/// Creates a request that contains its timeout, so that the server also stops after it.
pub(super) fn timed<M>(message: M, timeout: Duration) -> Request<M> {
    let mut request = Request::new(message);
    request.set_timeout(timeout);
    request
}

/// Creates the request of an attempt, which the store refuses if it arrives after a later one.
fn numbered(attempt: Attempt, timeout: Duration) -> Request<()> {
    let mut request = timed((), timeout);
    attempt.add_to(request.metadata_mut());
    request
}

/// Creates the request of a read, which may continue a broken call.
pub(super) fn read_request<M>(message: M, resumed_since: Option<u64>) -> Request<M> {
    let mut request = Request::new(message);
    if let Some(position) = resumed_since {
        request.metadata_mut().insert(RESUMED_HEADER, MetadataValue::from(position));
    }
    request
}

/// Waits for an answer, at most for `timeout`.
pub(super) async fn within<T>(
    endpoint: &str,
    timeout: Duration,
    answer: impl Future<Output = Result<T, Status>>,
) -> Result<T, Error> {
    let started = Instant::now();
    match tokio::time::timeout(timeout, answer).await {
        Ok(Ok(answer)) => Ok(answer),
        // The transport has the same timeout, may fire first, and then reports a cancellation.
        Ok(Err(status)) if status.code() == Code::Cancelled && started.elapsed() >= timeout => {
            Err(Error::TimedOut { endpoint: endpoint.to_owned(), timeout })
        }
        Ok(Err(status)) => Err(Error::of_status(endpoint, &status)),
        Err(_) => Err(Error::TimedOut { endpoint: endpoint.to_owned(), timeout }),
    }
}

/// Whether the client repeats a call after this error, within the call's deadline.
pub(super) fn is_retried(error: &Error) -> bool {
    error.retryable() || is_starting(error)
}

/// Whether the store may still be starting: a node that is forming a store refuses calls with this reason.
pub(super) fn is_starting(error: &Error) -> bool {
    error.reason() == Some(Reason::NotInitialised)
}

/// Whether a node may only need more time to start, or its store to open.
pub(super) fn is_not_up(error: &Error) -> bool {
    matches!(error, Error::Unreachable { .. })
        || matches!(
            error.reason(),
            Some(
                Reason::NotInitialised
                    | Reason::NotReady
                    | Reason::NotActivated
                    | Reason::NotLeader
                    | Reason::NoQuorum
            )
        )
}

/// Whether the next attempt should use another connection or node. The endpoints may also be those of a standby.
pub(super) fn breaks_connection(error: &Error) -> bool {
    match error {
        Error::Unreachable { .. } | Error::TimedOut { .. } => true,
        Error::Refused { reason, .. } => {
            matches!(
                reason,
                Some(
                    Reason::NoQuorum
                        | Reason::NotReady
                        | Reason::NotLeader
                        | Reason::Fenced
                        | Reason::StoreReplaced
                        | Reason::NotActivated
                )
            )
        }
        _ => false,
    }
}
