//! Runs a consumer: opens calls one after the other, and runs the handlers for their events.

use std::panic::AssertUnwindSafe;
use std::pin::{Pin, pin};

use futures::future::OptionFuture;
use futures::stream::FuturesUnordered;
use futures::{FutureExt as _, StreamExt as _};
use tokio::time::{Duration, Instant};

use super::consumption::{Consumed, Consumption};
use super::options::ConsumerOptions;
use super::order::{KeyOrder, Ticket};
use super::pace::Pace;
use super::settlement::Settlement;
use super::{Consumer, Progress};
use crate::client::backoff::Backoff;
use crate::client::{Client, Error};
use crate::v1::{self, demand};

/// The maximum number of handlers that are started before results are sent and messages are received.
const BURST_EVENTS_MAX: usize = 256;

/// The maximum time for which results wait while handlers are started that end immediately.
const BURST_TIME_MAX: Duration = Duration::from_millis(2);

/// More events are requested only when the free part of the window is at least the window divided by this number. So
/// one message requests many events.
const WINDOW_FREE_DIVISOR: usize = 4;

/// The result of a handler and its delivery. `None`: the handler stops the consumer.
type Done = (Ticket, Option<Settlement>);

/// A running handler. If it ends immediately, its memory is reused for the next handler.
type Slot<W> = Pin<Box<OptionFuture<W>>>;

/// Runs the handler for one delivery. A panic becomes a retry.
pub(super) async fn work<H, F>(handler: &H, ticket: Ticket, delivery: v1::Delivery) -> Done
where
    H: Fn(v1::Delivery) -> F,
    F: Future<Output = Option<Settlement>>,
{
    let handling = async { handler(delivery).await };
    // Unwind safety: the handler shares state only with the caller's code, not with the consumer.
    let settlement = AssertUnwindSafe(handling).catch_unwind().await;
    (ticket, settlement.unwrap_or_else(|panic| Some(Settlement::of_panic(&*panic))))
}

/// A running consumer.
pub(super) struct Run<M, W: Future<Output = Done>> {
    client: Client,
    subscription: v1::SubscriptionRef,
    options: ConsumerOptions,
    upcast: bool,
    observe: Box<dyn FnMut(Progress) + Send>,
    /// Creates the future that handles a delivery.
    work: M,
    order: KeyOrder,
    running: FuturesUnordered<Slot<W>>,
    /// Memory for the next handler.
    spare: Option<Slot<W>>,
    /// Results that are not sent yet.
    results: v1::Settle,
    results_count: usize,
    /// The number of events that are requested but have not arrived.
    requested: usize,
    pace: Pace,
    settled: u64,
    /// In the current call, all stored events have been delivered.
    caught_up: bool,
    /// A handler has stopped the consumer.
    stopped: bool,
    /// The backoff between calls that break before they deliver an event.
    backoff: Backoff,
}

/// Why a call ends.
enum End {
    /// The caller or a handler requested a shutdown, or a condition in the options is met.
    Finished,
    Broken(Error),
}

impl<M, W> Run<M, W>
where
    M: Fn(Ticket, v1::Delivery) -> W,
    W: Future<Output = Done>,
{
    pub fn new(consumer: Consumer, work: M) -> Self {
        let Consumer { client, subscription, mut options, upcast, observe } = consumer;
        options.concurrency = options.concurrency.max(1);
        options.window = options.window.max(1);
        options.key_window = options.key_window.max(1);
        Self {
            order: KeyOrder::new(options.window),
            running: FuturesUnordered::new(),
            spare: None,
            results: v1::Settle::default(),
            results_count: 0,
            requested: 0,
            pace: Pace::new(options.concurrency, options.window, Instant::now()),
            settled: 0,
            caught_up: false,
            stopped: false,
            backoff: new_backoff(&client),
            client,
            subscription,
            options,
            upcast,
            observe,
            work,
        }
    }

    pub async fn run(mut self, shutdown: impl Future<Output = ()>) -> Result<(), Error> {
        let mut shutdown = pin!(shutdown.fuse());
        let (mut wait, mut has_begun) = (Duration::ZERO, false);
        while !self.is_finished() {
            let Some(opened) = self.open(wait, shutdown.as_mut()).await else { break };
            let was_open = opened.is_ok();
            has_begun |= was_open;
            let error = match opened {
                Ok(mut call) => {
                    self.handle_opened(call.opened());
                    match self.run_call(&mut call, shutdown.as_mut()).await {
                        End::Finished => {
                            self.drain(Some(call)).await;
                            return Ok(());
                        }
                        End::Broken(error) => error,
                    }
                }
                Err(error) => error,
            };
            self.discard_call_state();
            // A file or function can supply the next token late.
            let awaits_token =
                has_begun && self.client.shared.endpoints.discard_expired_token(&error);
            if was_open && awaits_token {
                wait = self.client.delay_after_expiry();
                continue;
            }
            if !error.retryable() && !awaits_token {
                self.drain(None).await;
                return Err(error);
            }
            tracing::debug!(%error, "a consumer was interrupted");
            wait = self.backoff.next_delay().max(error.retry_after().unwrap_or_default());
            (self.observe)(Progress::Interrupted(error));
        }
        self.drain(None).await;
        Ok(())
    }

    /// Waits for `wait`, then opens a call. Meanwhile handlers of the previous call can end. Returns `None` on
    /// shutdown.
    async fn open<S>(
        &mut self,
        wait: Duration,
        mut shutdown: Pin<&mut S>,
    ) -> Option<Result<Consumption, Error>>
    where
        S: Future<Output = ()>,
    {
        let client = self.client.clone();
        let open = v1::OpenConsumer {
            subscription: Some(self.subscription.clone()),
            consumer: self.options.name.clone(),
            key_window: self.options.key_window,
            pull: true,
            upcast: self.upcast,
            ..v1::OpenConsumer::default()
        };
        let mut opening = pin!(async move {
            tokio::time::sleep(wait).await;
            client.consume(open).await
        });
        loop {
            tokio::select! {
                biased;
                () = shutdown.as_mut() => return None,
                opened = opening.as_mut() => return Some(opened),
                Some(done) = self.running.next(), if !self.running.is_empty() => self.record_result(done),
            }
        }
    }

    fn handle_opened(&mut self, opened: &v1::ConsumerOpened) {
        let definition = opened.subscription.as_ref().and_then(|one| one.definition.as_ref());
        let ack_timeout_ms = definition.map_or(0, |definition| definition.ack_timeout_ms);
        self.pace.set_ack_timeout(Duration::from_millis(ack_timeout_ms));
        (self.observe)(Progress::Opened(Box::new(opened.clone())));
    }

    /// Handles the messages of a call and sends results until the call ends.
    async fn run_call<S>(&mut self, call: &mut Consumption, mut shutdown: Pin<&mut S>) -> End
    where
        S: Future<Output = ()>,
    {
        loop {
            let more = self.start_handlers();
            self.send_results(call);
            if self.is_finished() {
                return End::Finished;
            }
            self.request_events(call);
            tokio::select! {
                biased;
                () = shutdown.as_mut() => return End::Finished,
                message = call.next() => {
                    let mut next = Some(message);
                    while let Some(message) = next {
                        match message {
                            Ok(Some(consumed)) => self.handle_message(consumed),
                            Ok(None) => unreachable!("a call that was not finished ends with an error"),
                            Err(error) => return End::Broken(error),
                        }
                        next = call.next().now_or_never();
                    }
                }
                Some(done) = self.running.next(), if !self.running.is_empty() => {
                    let mut next = Some(done);
                    while let Some(done) = next {
                        self.record_result(done);
                        next = self.running.next().now_or_never().flatten();
                    }
                }
                () = tokio::task::yield_now(), if more => {}
            }
        }
    }

    /// Whether a handler has stopped the consumer, or a condition in the options for its end is met.
    fn is_finished(&self) -> bool {
        self.stopped
            || self.options.limit.is_some_and(|limit| self.settled >= limit)
            || self.options.until_caught_up && self.caught_up && self.order.held() == 0
    }

    /// Starts handlers up to the limit. Returns true if more deliveries are ready and handlers are free.
    fn start_handlers(&mut self) -> bool {
        let mut started = 0;
        let began = Instant::now();
        while !self.stopped && self.running.len() < self.options.concurrency {
            if started == BURST_EVENTS_MAX || began.elapsed() > BURST_TIME_MAX {
                return self.order.is_ready();
            }
            let Some((ticket, delivery)) = self.order.take() else { return false };
            started += 1;
            let mut slot = self.spare.take().unwrap_or_else(|| Box::pin(None.into()));
            slot.as_mut().set(Some((self.work)(ticket, delivery)).into());
            // Many short handlers end immediately. They are not added to `running`.
            match slot.as_mut().now_or_never() {
                Some(done) => {
                    slot.as_mut().set(None.into());
                    self.spare = Some(slot);
                    self.record_result(done);
                }
                None => self.running.push(slot),
            }
        }
        false
    }

    /// Records the result of a handler.
    fn record_result(&mut self, done: Option<Done>) {
        let (ticket, settlement) = done.expect("a slot with a handler ends with its result");
        self.pace.record_end();
        let Some(settlement) = settlement else {
            // The event stays unsettled. The server releases it when the call ends.
            self.stopped = true;
            return;
        };
        let retry = matches!(settlement, Settlement::Retry { .. });
        if self.order.finish(ticket, retry) {
            settlement.add_to(&mut self.results, ticket.id);
            self.results_count += 1;
            self.settled += 1;
        }
    }

    fn send_results(&mut self, call: &Consumption) {
        if self.results_count > 0 {
            self.results_count = 0;
            call.settle(std::mem::take(&mut self.results));
        }
    }

    /// Requests more events when enough of the window is free. Must be called after the results are sent, so that the
    /// server has received every retry before it delivers these events.
    fn request_events(&mut self, call: &Consumption) {
        let left = self.options.limit.map_or(u64::MAX, |limit| limit.saturating_sub(self.settled));
        let hold = self.pace.events_to_hold(self.order.held(), Instant::now());
        let window = hold.min(usize::try_from(left).unwrap_or(usize::MAX));
        let free = window.saturating_sub(self.order.held() + self.requested);
        if free > 0 && free >= window / WINDOW_FREE_DIVISOR {
            self.requested += free;
            call.demand(demand::Kind::Add(free as u64));
        }
    }

    fn handle_message(&mut self, consumed: Consumed) {
        match consumed {
            Consumed::Deliveries(deliveries) => {
                self.backoff = new_backoff(&self.client);
                self.requested = self.requested.saturating_sub(deliveries.len());
                for delivery in deliveries {
                    self.order.push(delivery);
                }
            }
            Consumed::CaughtUp { next_position } => {
                self.caught_up = true;
                (self.observe)(Progress::CaughtUp { next_position });
            }
            Consumed::Standby(standby) => (self.observe)(Progress::Standby(standby)),
        }
    }

    /// Discards the state of a broken call. The server ignores results for its events.
    fn discard_call_state(&mut self) {
        self.order.discard_waiting();
        self.results = v1::Settle::default();
        self.results_count = 0;
        self.requested = 0;
        self.caught_up = false;
    }

    /// Waits for the running handlers, at most for the drain timeout, and sends their results.
    async fn drain(&mut self, mut call: Option<Consumption>) {
        let over_at = Instant::now() + self.options.drain_timeout;
        if let Some(call) = &call {
            call.demand(demand::Kind::Set(0));
        }
        while !self.running.is_empty() {
            tokio::select! {
                biased;
                () = tokio::time::sleep_until(over_at) => break,
                // Further deliveries are not handled, but they show which events have become invalid.
                message = next_message(&mut call) => if let Ok(Some(consumed)) = message {
                    self.handle_message(consumed);
                } else {
                    call = None;
                    self.discard_call_state();
                },
                Some(done) = self.running.next() => self.record_result(done),
            }
            if let Some(call) = &call {
                self.send_results(call);
            }
        }
        let Some(mut call) = call else { return };
        self.send_results(&call);
        if self.running.is_empty() && !self.stopped {
            call.settle(v1::Settle { rest_is_unhandled: true, ..v1::Settle::default() });
        }
        call.finish();
        let ended = async { while let Ok(Some(_)) = call.next().await {} };
        // Even if the server does not end the call in time, it has received the results.
        let _ = tokio::time::timeout(self.client.options().attempt_timeout, ended).await;
    }
}

/// Returns the next message of a call. Waits forever without a call.
async fn next_message(call: &mut Option<Consumption>) -> Result<Option<Consumed>, Error> {
    match call {
        Some(call) => call.next().await,
        None => std::future::pending().await,
    }
}

fn new_backoff(client: &Client) -> Backoff {
    let options = client.options();
    Backoff::new(options.backoff_first, options.backoff_max)
}
