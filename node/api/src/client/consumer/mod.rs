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
mod options;
mod order;
mod pace;
mod run;
mod settlement;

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
    observe: Box<dyn FnMut(Progress) + Send>,
}

/// A report of a running consumer.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub enum Progress {
    /// A call is open: the first one, or another one after an interruption.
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

    /// Sets whether the store converts events to the current schema version of their type. Default: false.
    #[must_use]
    pub fn upcast(mut self, upcast: bool) -> Self {
        self.upcast = upcast;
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
    /// its own task. A handler that returns an error or panics causes a retry of its event.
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
        let handler = &handler;
        Run::new(self, |ticket, delivery| work(handler, ticket, delivery)).run(shutdown).await
    }
}
