//! Consumers of a subscription: they run a handler for each event.
//!
//! A consumer requests events, runs the handler and reports the result of each event. Handlers run concurrently for
//! different keys and in order for each key. When a call breaks, the consumer opens another one, possibly on another
//! node. Every event is delivered at least once: events that were not settled when a call broke are redelivered.
//!
//! ```no_run
//! use std::time::Duration;
//!
//! use reckon_api::client::{ConsumerOptions, Options, Settlement};
//! use reckon_api::{Client, v1};
//!
//! async fn handle(delivery: v1::Delivery) -> Result<Settlement, std::io::Error> {
//!     let Some(event) = delivery.event else { return Ok(Settlement::Skip) };
//!     if event.data.is_empty() {
//!         // A retry cannot succeed: park the event until an operator replays or discards it.
//!         return Ok(Settlement::park("the order is empty"));
//!     }
//!     // An error causes a retry after the subscription's backoff.
//!     let known = tokio::fs::try_exists(format!("/orders/{}", event.stream_id)).await?;
//!     if !known {
//!         let after = Some(Duration::from_secs(5));
//!         return Ok(Settlement::Retry { reason: "the order is unknown".to_owned(), after });
//!     }
//!     Ok(Settlement::Ack)
//! }
//!
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! let client = Client::new(Options::new(["orders.shop.svc:7430"]))?;
//! let options = ConsumerOptions { concurrency: 32, ..ConsumerOptions::default() };
//! let shutdown = async {
//!     let _ = tokio::signal::ctrl_c().await;
//! };
//! client.consumer("orders-to-billing").options(options).run(handle, shutdown).await?;
//! # Ok(())
//! # }
//! ```

mod consumption;
mod limits;
mod options;
mod run;
mod settlement;
mod window;

use std::time::Duration;

pub use consumption::{Consumed, Consumption};
pub use options::ConsumerOptions;
pub use settlement::{IntoSettlement, Settlement};

use super::Client;
use super::error::Error;
use crate::v1;
use run::{Run, work};

/// A consumer of one subscription. [`Consumer::run`] starts it.
pub struct Consumer {
    client: Client,
    subscription: v1::SubscriptionRef,
    options: ConsumerOptions,
    upcast: bool,
    accept_unconverted: bool,
    extend_for: Duration,
    waits_for_retries: bool,
    observe: Box<dyn FnMut(Progress) + Send>,
}

/// A report of a running consumer.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub enum Progress {
    /// A call is open: the first one, or another one after an interruption or a return of prefetched events.
    Opened(Box<v1::ConsumerOpened>),
    /// True: the consumer is on standby, because the subscription already has `pool_size` active consumers. False: it
    /// is active now.
    Standby(bool),
    /// All stored events have been delivered, to this or to other consumers.
    CaughtUp {
        /// All events below this position have been delivered.
        next_position: u64,
    },
    /// A call broke, or could not be opened within the client's deadline. The consumer retries.
    Interrupted(Error),
    /// The subscription has a new definition, which the consumer follows.
    Updated(Box<v1::SubscriptionDefinition>),
    /// A handler has returned an error or a retry without a delay, or has panicked.
    Failed {
        /// The first delivery of the handler.
        delivery: Box<v1::Delivery>,
        reason: String,
    },
    /// The handler of this delivery has ended after its call or its ack timeout. Its event is delivered again, and another
    /// consumer may have continued its key meanwhile.
    Outlasted(Box<v1::Delivery>),
    /// A handler was dropped at the limit of [`Consumer::extend_for`], which counts as a failure.
    Hung {
        /// The first delivery of the handler.
        delivery: Box<v1::Delivery>,
        reason: String,
    },
}

impl std::fmt::Debug for Consumer {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Consumer")
            .field("subscription", &self.subscription)
            .field("options", &self.options)
            .finish_non_exhaustive()
    }
}

impl Client {
    /// Creates a consumer of a subscription. `subscription` is a name or a reference.
    pub fn consumer(&self, subscription: impl Into<v1::SubscriptionRef>) -> Consumer {
        Consumer {
            client: self.clone(),
            subscription: subscription.into(),
            options: ConsumerOptions::default(),
            upcast: false,
            accept_unconverted: false,
            extend_for: ConsumerOptions::EXTEND_FOR_DEFAULT,
            waits_for_retries: false,
            observe: Box::new(|_| {}),
        }
    }
}

impl Consumer {
    /// Replaces the default options.
    #[must_use]
    pub fn options(mut self, options: ConsumerOptions) -> Self {
        self.options = options;
        self
    }

    /// Sets whether the store converts events to the current schema version of their type. It parks an event whose
    /// upcast fails. Default: false.
    #[must_use]
    pub fn upcast(mut self, upcast: bool) -> Self {
        self.upcast = upcast;
        self
    }

    /// Sets whether an event whose upcast fails is delivered in its older version, with `upcast_error`. Needs
    /// [`Self::upcast`]. Default: false.
    #[must_use]
    pub fn accept_unconverted(mut self, accept: bool) -> Self {
        self.accept_unconverted = accept;
        self
    }

    /// Sets how long a handler may run beyond the subscription's ack timeout. Then it is dropped, and its event is
    /// retried. Default: 10 minutes.
    #[must_use]
    pub fn extend_for(mut self, time: Duration) -> Self {
        self.extend_for = time;
        self
    }

    /// Sets whether [`ConsumerOptions::until_caught_up`] also waits for the retries of the handlers. Default: false.
    #[must_use]
    pub fn wait_for_retries(mut self, waits: bool) -> Self {
        self.waits_for_retries = waits;
        self
    }

    /// Sets a callback for the consumer's reports. It is called between events and must return quickly.
    #[must_use]
    pub fn observe(mut self, observe: impl FnMut(Progress) + Send + 'static) -> Self {
        self.observe = Box::new(observe);
        self
    }

    /// Runs `handler` for every event until `shutdown` completes or a condition in the options is met. Then waits for
    /// the running handlers, at most for the options' drain timeout, and sends their results.
    ///
    /// Handlers run inside this future: concurrently, but on one thread. A handler with a long computation should start
    /// its own task, and end that task when it is dropped. A handler that returns an error or panics causes a retry of
    /// its event.
    ///
    /// Returns an error only after a permanent refusal, for example because the subscription does not exist. If no node
    /// can be reached, the consumer retries until `shutdown` completes.
    pub async fn run<H, F>(
        self,
        handler: H,
        shutdown: impl Future<Output = ()>,
    ) -> Result<(), Error>
    where
        H: Fn(v1::Delivery) -> F,
        F: Future<Output: IntoSettlement>,
    {
        let settle = move |delivery| {
            let handling = handler(delivery);
            async move { Some(handling.await.into_settlement()) }
        };
        self.run_while(settle, shutdown).await
    }

    /// Like [`Self::run`], but a handler can return `None` if it fails for a reason other than its event. The consumer
    /// then ends as on a shutdown, and the event is redelivered without counting as a retry.
    pub async fn run_while<H, F>(
        self,
        handler: H,
        shutdown: impl Future<Output = ()>,
    ) -> Result<(), Error>
    where
        H: Fn(v1::Delivery) -> F,
        F: Future<Output = Option<Settlement>>,
    {
        let single = &|mut batch: Vec<v1::Delivery>| handler(batch.swap_remove(0));
        Run::new(self, 1, |key, batch| work(single, key, batch)).run(shutdown).await
    }

    /// Like [`Self::run`], with one list of up to `events_max` available events at a time. After a retry or a park, the
    /// list runs again event by event; only these runs use up retries or park events.
    pub async fn run_batches<H, F>(
        mut self,
        events_max: usize,
        handler: H,
        shutdown: impl Future<Output = ()>,
    ) -> Result<(), Error>
    where
        H: Fn(Vec<v1::Delivery>) -> F,
        F: Future<Output: IntoSettlement>,
    {
        self.options.concurrency = 1;
        let settle = &|batch| {
            let handling = handler(batch);
            async move { Some(handling.await.into_settlement()) }
        };
        Run::new(self, events_max, |key, batch| work(settle, key, batch)).run(shutdown).await
    }
}
