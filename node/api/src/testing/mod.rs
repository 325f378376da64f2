//! In-memory servers for tests: [`Broker`] has one subscription, for tests of consumers; [`Checkup`] has the service
//! `Health`.
//!
//! [`Broker`] follows the rules of `reckon.v1.Subscriptions.Consume`: the order within keys, the key window, epochs and
//! demand. It differs from a store in one point, so that tests do not have to wait: it redelivers failed events
//! immediately and ignores the requested delay.

mod calls;
mod checkup;
mod stock;

use std::collections::VecDeque;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio_stream::wrappers::TcpListenerStream;

use crate::v1::subscriptions_server::SubscriptionsServer;
use crate::{Reason, v1};
pub use checkup::{Checkup, Said};
use stock::Stock;
pub use stock::{Outcome, Settled};

/// Servers whose methods answer `UNIMPLEMENTED` by default. A test implements only those that it calls.
#[allow(clippy::pedantic, missing_debug_implementations)]
pub mod partial {
    include!("../../generated/partial/reckon.v1.rs");
}

/// A server with one subscription. Clones refer to the same server; [`Self::replica`] starts another one.
#[derive(Debug, Clone)]
pub struct Broker {
    /// The address on which the server listens.
    pub address: SocketAddr,
    shared: Arc<Shared>,
    refusals: Arc<Mutex<VecDeque<Refusal>>>,
}

/// A reason and its metadata.
type Refusal = (Reason, Vec<(&'static str, String)>);

#[derive(Debug)]
struct Shared {
    stock: Mutex<Stock>,
    /// The number of changes of the stock. Notifies waiting tasks.
    changed: watch::Sender<u64>,
}

impl Broker {
    /// Starts a server with this subscription. [`Self::offer`] adds its events.
    pub async fn start(definition: v1::SubscriptionDefinition) -> Self {
        let shared =
            Shared { stock: Mutex::new(Stock::new(definition)), changed: watch::Sender::new(0) };
        Self::listen(Arc::new(shared)).await
    }

    /// Starts another server with the same subscription.
    pub async fn replica(&self) -> Self {
        Self::listen(self.shared.clone()).await
    }

    async fn listen(shared: Arc<Shared>) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("loopback has a free port");
        let address = listener.local_addr().expect("it listens");
        let broker = Self { address, shared, refusals: Arc::default() };
        tokio::spawn(
            tonic::transport::Server::builder()
                .add_service(SubscriptionsServer::new(broker.clone()))
                .serve_with_incoming(TcpListenerStream::new(listener)),
        );
        broker
    }

    /// Adds an event. Its position is the number of events before it. If `key` equals its stream id, deliveries have an
    /// empty key, like those of a store.
    pub fn offer(&self, key: &str, event: v1::Event) {
        self.stock().offer(key, event);
        self.tell();
    }

    /// Refuses the next call to this server with this reason and metadata.
    pub fn refuse(&self, reason: Reason, values: impl IntoIterator<Item = (&'static str, String)>) {
        let refusal = (reason, values.into_iter().collect());
        self.refusals.lock().unwrap_or_else(PoisonError::into_inner).push_back(refusal);
    }

    /// Breaks the current call.
    pub fn break_off(&self) {
        self.stock().close();
        self.tell();
    }

    /// Invalidates the pending deliveries of a key, as after an ack timeout.
    pub fn take_back(&self, key: &str) {
        self.stock().take_back(key);
        self.tell();
    }

    /// Returns the results of deliveries in the order in which the server received them.
    pub fn settled(&self) -> Vec<Settled> {
        self.stock().settled.clone()
    }

    /// Returns the number of `Settle` messages.
    pub fn settle_messages(&self) -> usize {
        self.stock().settle_messages
    }

    /// Returns the number of ids in `Settle` messages that were ignored because the delivery had become invalid.
    pub fn passed_over(&self) -> usize {
        self.stock().passed_over
    }

    /// Returns the number of `Demand` messages.
    pub fn demand_messages(&self) -> usize {
        self.stock().demand_messages
    }

    /// Returns the number of deliveries.
    pub fn delivered(&self) -> u64 {
        self.stock().delivered
    }

    /// Returns the number of opened calls, and how many of them the consumer ended.
    pub fn calls(&self) -> (u64, u64) {
        let stock = self.stock();
        (stock.opened, stock.finished)
    }

    /// Waits until `count` events are processed: acknowledged, skipped or parked.
    pub async fn until_done(&self, count: usize) {
        self.until(|stock| stock.done >= count).await;
    }

    /// Waits until the server has made `count` deliveries.
    pub async fn until_delivered(&self, count: u64) {
        self.until(|stock| stock.delivered >= count).await;
    }

    async fn until(&self, holds: impl Fn(&Stock) -> bool) {
        let mut changes = self.shared.changed.subscribe();
        while !holds(&self.stock()) {
            changes.changed().await.expect("the server exists");
        }
    }

    fn stock(&self) -> MutexGuard<'_, Stock> {
        self.shared.stock.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn tell(&self) {
        self.shared.changed.send_modify(|changes| *changes += 1);
    }
}
