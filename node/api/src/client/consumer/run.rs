//! Runs a consumer: opens calls one after the other, and runs the handlers for their events.

use std::collections::HashMap;
use std::future::pending;
use std::panic::AssertUnwindSafe;
use std::pin::{Pin, pin};

use futures::future::{AbortHandle, Abortable, abortable};
use futures::stream::FuturesUnordered;
use futures::{FutureExt as _, StreamExt as _};
use tokio::time::{Duration, Instant, sleep, timeout};

use super::consumption::{Consumed, Consumption, Received};
use super::limits::OVERRUN_GRACE;
use super::settlement::Settlement;
use super::window::{Handling, Leftover, Request, Window, key_of};
use super::{Consumer, Progress};
use crate::client::backoff::Backoff;
use crate::client::{Client, Error};
use crate::v1;

/// The key and the result of a handler. `None`: the handler stops the consumer.
type Done = (String, Option<Settlement>);

/// Runs the handler once. A panic becomes a retry.
pub(super) async fn work<H, F>(handler: &H, key: String, batch: Vec<v1::Delivery>) -> Done
where
    H: Fn(Vec<v1::Delivery>) -> F,
    F: Future<Output = Option<Settlement>>,
{
    let handling = async { handler(batch).await };
    // Unwind safety: the handler shares state only with the caller's code, not with the consumer.
    let settlement = AssertUnwindSafe(handling).catch_unwind().await;
    (key, settlement.unwrap_or_else(|panic| Some(Settlement::of_panic(&*panic))))
}

/// A running consumer.
pub(super) struct Run<M, W> {
    consumer: Consumer,
    /// Creates the future of a handler.
    work: M,
    window: Window,
    call: Option<Consumption>,
    /// When a call last broke.
    broke: Option<Instant>,
    running: FuturesUnordered<Abortable<W>>,
    cancellations: HashMap<String, AbortHandle>,
    /// The caller or a handler has stopped the consumer.
    is_stopped: bool,
    /// The backoff between calls that break before they deliver an event.
    backoff: Backoff,
}

impl<M, W> Run<M, W>
where
    M: Fn(String, Vec<v1::Delivery>) -> W,
    W: Future<Output = Done>,
{
    pub fn new(consumer: Consumer, batch_max: usize, work: M) -> Self {
        let options = &consumer.options;
        let handling = Handling {
            concurrency: options.concurrency.max(1),
            batch_max: batch_max.max(1),
            events_max: options.window.max(1),
            key_window_max: options.key_window.max(1),
            extend_for: consumer.extend_for,
        };
        let limit = options.limit.and_then(|it| it.try_into().ok()).unwrap_or(usize::MAX);
        Self {
            window: Window::new(handling, limit, Instant::now()),
            call: None,
            broke: None,
            running: FuturesUnordered::new(),
            cancellations: HashMap::new(),
            is_stopped: false,
            backoff: new_backoff(&consumer.client),
            consumer,
            work,
        }
    }

    pub async fn run(mut self, shutdown: impl Future<Output = ()>) -> Result<(), Error> {
        let result = self.run_calls(pin!(shutdown.fuse())).await;
        self.drain().await;
        result
    }

    async fn run_calls(
        &mut self,
        mut shutdown: Pin<&mut impl Future<Output = ()>>,
    ) -> Result<(), Error> {
        let client = self.consumer.client.clone();
        let mut wait = Duration::ZERO;
        let mut has_begun = false;
        while !self.is_stopped && self.window.events_left > 0 {
            let Some(opened) = self.open(wait, shutdown.as_mut()).await else { break };
            let was_open = opened.is_ok();
            has_begun |= was_open;
            let ended = match opened {
                Ok(call) => self.run_call(call, shutdown.as_mut()).await,
                Err(error) => Err(error),
            };
            let Err(error) = ended else {
                if self.is_stopped || !self.needs_new_call() {
                    break;
                }
                self.close_call().await;
                wait = Duration::ZERO;
                continue;
            };
            // A file or function can supply the next token late.
            let awaits_token = has_begun && client.shared.endpoints.discard_expired_token(&error);
            if was_open && awaits_token {
                wait = client.delay_after_expiry();
                continue;
            }
            if !error.retryable() && !awaits_token {
                return Err(error);
            }
            tracing::debug!(%error, "a consumer was interrupted");
            wait = self.backoff.next_delay().max(error.retry_after().unwrap_or_default());
            (self.consumer.observe)(Progress::Interrupted(error));
        }
        Ok(())
    }

    fn needs_new_call(&self) -> bool {
        match self.window.leftover {
            Leftover::None => false,
            Leftover::Retries => self.consumer.waits_for_retries,
            Leftover::HandedBack => true,
        }
    }

    /// Waits for `wait`, then opens a call. Meanwhile handlers of the previous call can end. Returns `None` if the
    /// consumer is stopped.
    async fn open(
        &mut self,
        wait: Duration,
        mut shutdown: Pin<&mut impl Future<Output = ()>>,
    ) -> Option<Result<Consumption, Error>> {
        let client = self.consumer.client.clone();
        let open = v1::OpenConsumer {
            subscription: Some(self.consumer.subscription.clone()),
            consumer: self.consumer.options.name.clone(),
            key_window: self.window.terms.key_window,
            pull: true,
            extends_timeouts: true,
            upcast: self.consumer.upcast,
            accept_unconverted: self.consumer.accept_unconverted,
            ..v1::OpenConsumer::default()
        };
        let mut opening = Box::pin(async move {
            sleep(wait).await;
            client.consume(open).await
        });
        while !self.is_stopped {
            tokio::select! {
                biased;
                () = shutdown.as_mut() => break,
                opened = opening.as_mut() => return Some(opened),
                _ = self.wait_for_change(false) => {}
            }
            self.advance();
        }
        None
    }

    /// Returns when the window has left the call, or the consumer is stopped.
    async fn run_call(
        &mut self,
        call: Consumption,
        mut shutdown: Pin<&mut impl Future<Output = ()>>,
    ) -> Result<(), Error> {
        let key_window = self.window.terms.key_window;
        self.window.connect(call.opened(), Instant::now());
        if self.window.terms.key_window != key_window {
            self.window.hand_back();
        }
        (self.consumer.observe)(Progress::Opened(Box::new(call.opened().clone())));
        self.call = Some(call);
        while !self.is_stopped {
            let has_sent = self.advance();
            if self.window.has_left() {
                break;
            }
            tokio::select! {
                biased;
                () = shutdown.as_mut() => self.is_stopped = true,
                changed = self.wait_for_change(has_sent) => changed?,
            }
        }
        Ok(())
    }

    /// Cancels and starts handlers, and sends requests. Returns whether it has sent one.
    fn advance(&mut self) -> bool {
        let starts = self.window.advance(Instant::now());
        for (delivery, reason) in self.window.hung.drain(..) {
            if let Some(cancellation) = self.cancellations.remove(key_of(&delivery)) {
                cancellation.abort();
            }
            tracing::warn!(
                subscription = ?self.consumer.subscription.kind,
                position = delivery.event.as_ref().map(|event| event.position),
                reason,
                "a handler is dropped; a task that it has started runs beside later events of its key"
            );
            (self.consumer.observe)(Progress::Hung { delivery: Box::new(delivery), reason });
        }
        for key in starts {
            let batch = self.window.batch_of(&key).to_vec();
            let (handler, cancellation) = abortable((self.work)(key.clone(), batch));
            self.cancellations.insert(key, cancellation);
            self.running.push(handler);
        }
        let Some(call) = &mut self.call else { return false };
        let has_requests = !self.window.requests.is_empty();
        for request in self.window.requests.drain(..) {
            match request {
                Request::Demand(demand) => call.demand(demand),
                Request::Settle(settle) => call.settle(settle),
                Request::End => call.finish(),
            }
        }
        has_requests
    }

    /// Waits for a message, the end of a handler or a tick. Dropping the future loses none of them.
    async fn wait_for_change(&mut self, has_sent: bool) -> Result<(), Error> {
        if has_sent {
            // Handlers that never wait would keep the connection from sending.
            tokio::task::yield_now().await;
        }
        let tick = self.window.terms.tick;
        tokio::select! {
            biased;
            message = receive(self.call.as_mut()) => match message {
                Ok(Some(received)) => self.handle_message(received),
                end => {
                    self.call = None;
                    self.broke = Some(Instant::now());
                    self.window.disconnect();
                    end?;
                }
            },
            Some(done) = self.running.next() => {
                let mut next = Some(done);
                while let Some(done) = next {
                    if let Ok(done) = done {
                        self.record_result(done);
                    }
                    next = self.running.next().now_or_never().flatten();
                }
            }
            // The block creates no timer if a handler ends at once.
            () = async { sleep(tick).await } => {}
        }
        Ok(())
    }

    fn record_result(&mut self, (key, settlement): Done) {
        self.cancellations.remove(&key);
        let Some(settlement) = settlement else {
            self.window.abandon(&key);
            self.is_stopped = true;
            return;
        };
        if let Settlement::Retry { reason, after: None } = &settlement {
            let delivery = Box::new(self.window.batch_of(&key)[0].clone());
            (self.consumer.observe)(Progress::Failed { delivery, reason: reason.clone() });
        }
        let now = Instant::now();
        let has_outlasted_call = self.window.is_disconnected(&key)
            && self.broke.is_some_and(|broke| now - broke > OVERRUN_GRACE);
        if has_outlasted_call || self.window.has_expired(&key, now) {
            let delivery = Box::new(self.window.batch_of(&key)[0].clone());
            (self.consumer.observe)(Progress::Outlasted(delivery));
        }
        self.window.finish(&key, settlement, now);
    }

    fn handle_message(&mut self, received: Received) {
        let now = Instant::now();
        let progress = match received {
            Received::Consumed(Consumed::Deliveries(deliveries)) => {
                self.backoff = new_backoff(&self.consumer.client);
                for delivery in deliveries {
                    self.window.receive(delivery, now);
                }
                return;
            }
            Received::Consumed(Consumed::CaughtUp { next_position }) => {
                if self.consumer.options.until_caught_up {
                    self.window.drain();
                }
                Progress::CaughtUp { next_position }
            }
            Received::Consumed(Consumed::Standby(standby)) => {
                if standby {
                    self.window.answer_standby();
                }
                Progress::Standby(standby)
            }
            Received::Definition(definition) => {
                self.window.update(&definition, now);
                Progress::Updated(definition)
            }
        };
        (self.consumer.observe)(progress);
    }

    /// Waits for the running handlers, at most for the drain timeout, and sends their results.
    async fn drain(&mut self) {
        self.window.stop();
        let drain_timeout = self.consumer.options.drain_timeout;
        let handlers = async {
            while !self.running.is_empty() {
                let has_sent = self.advance();
                // The handlers also get their time after the call has broken.
                let _ = self.wait_for_change(has_sent).await;
            }
        };
        let _ = timeout(drain_timeout, handlers).await;
        self.running.clear();
        self.window.leave();
        self.advance();
        self.close_call().await;
    }

    /// Waits until the store has processed the results of a call that the window has left.
    async fn close_call(&mut self) {
        let Some(mut call) = self.call.take() else { return };
        let attempt_timeout = self.consumer.client.options().attempt_timeout;
        let ended = async {
            loop {
                tokio::select! {
                    biased;
                    // A cancelled handler is dropped only when it is polled.
                    Some(done) = self.running.next() => if let Ok(done) = done {
                        self.record_result(done);
                    },
                    message = call.next() => if !matches!(message, Ok(Some(_))) {
                        break;
                    },
                }
            }
        };
        // Even if the server does not end the call in time, it has received the results.
        let _ = timeout(attempt_timeout, ended).await;
    }
}

/// Returns the next message of a call. Waits forever without a call.
async fn receive(call: Option<&mut Consumption>) -> Result<Option<Received>, Error> {
    match call {
        Some(call) => call.receive().await,
        None => pending().await,
    }
}

fn new_backoff(client: &Client) -> Backoff {
    let options = client.options();
    Backoff::new(options.backoff_first, options.backoff_max)
}
