//! The workloads `orders` and `commands`: the load of an ordinary service. It awaits each operation, has
//! random event ids, names its streams by UUID, and reads a stream before it appends to it.

use std::sync::atomic::{AtomicU64, Ordering};

use futures::TryStreamExt as _;
use reckon_api::client::Error;
use reckon_api::{Client, v1};
use uuid::Uuid;

use super::load::{Since, Workload};
use super::payload::{Payload, PayloadArgs};
use super::pick;
use crate::failure::Failure;

/// The size of a new order, and the number of orders in one append.
const EVENTS_PER_ORDER: u64 = 10;
const ORDERS_PER_APPEND: u64 = 10;
/// The expected version of a stream without events.
const NO_STREAM: i64 = -1;

/// Options of new orders.
#[derive(Debug, clap::Args)]
pub struct OrdersArgs {
    /// The number of orders that exist already.
    #[arg(long, default_value_t = 0)]
    existing: u32,
    /// The prefix of the stream names.
    #[arg(long, default_value = "bench")]
    prefix: String,
}

/// Options of commands.
#[derive(Debug, clap::Args)]
pub struct CommandsArgs {
    /// The number of orders that `bench orders` has created: ten for each of its operations.
    #[arg(long)]
    orders: u32,
    /// The prefix of the stream names.
    #[arg(long, default_value = "bench")]
    prefix: String,
}

impl OrdersArgs {
    pub fn workload(self, connections: Vec<Client>) -> Result<NewOrders, Failure> {
        Ok(NewOrders { shop: Shop::new(connections, self.prefix)?, existing: self.existing.into() })
    }
}

impl CommandsArgs {
    pub fn workload(self, connections: Vec<Client>, clients: u32) -> Result<Commands, Failure> {
        let Self { orders, prefix } = self;
        if orders < clients {
            let message = format!("--orders is {orders}, must be at least --clients ({clients})");
            return Err(Failure::usage(message));
        }
        let (shop, orders_per_client) = (Shop::new(connections, prefix)?, orders / clients);
        Ok(Commands { shop, orders_per_client: orders_per_client.into() })
    }
}

/// Creates orders.
pub struct NewOrders {
    shop: Shop,
    existing: u64,
}

impl Workload for NewOrders {
    const KINDS: &'static [&'static str] = &["append"];

    async fn operate(
        &self,
        client: u64,
        number: u64,
        events: &AtomicU64,
    ) -> (usize, Result<Since, Error>) {
        let first = self.existing + number * ORDERS_PER_APPEND;
        let appends = (first..first + ORDERS_PER_APPEND).map(|order| {
            let numbers = order * EVENTS_PER_ORDER..(order + 1) * EVENTS_PER_ORDER;
            self.shop.change(self.shop.stream(order), NO_STREAM, numbers)
        });
        (0, self.shop.append(client, appends.collect(), events).await)
    }
}

/// Reads an order, and appends an event with its version. No two clients use the same order.
pub struct Commands {
    shop: Shop,
    orders_per_client: u64,
}

impl Workload for Commands {
    const KINDS: &'static [&'static str] = &["command"];

    async fn operate(
        &self,
        client: u64,
        number: u64,
        events: &AtomicU64,
    ) -> (usize, Result<Since, Error>) {
        let Self { shop, orders_per_client } = self;
        let random = Uuid::new_v4().as_u64_pair().1;
        let stream_id = shop.stream(client * orders_per_client + random % orders_per_client);
        let handling = async {
            let request = v1::ReadRequest { stream_id: stream_id.clone(), ..Default::default() };
            let mut order = pick(&shop.connections, client).read(request).await?;
            while order.try_next().await?.is_some() {}
            let change = shop.change(stream_id, order.header().last_version, number..number + 1);
            shop.append(client, vec![change], events).await
        };
        (0, handling.await)
    }
}

struct Shop {
    connections: Vec<Client>,
    prefix: String,
    payload: Payload,
}

impl Shop {
    fn new(connections: Vec<Client>, prefix: String) -> Result<Self, Failure> {
        Ok(Self { connections, prefix, payload: Payload::new(PayloadArgs::realistic())? })
    }

    fn stream(&self, order: u64) -> String {
        format!("{}-{}", self.prefix, Uuid::new_v5(&Uuid::NAMESPACE_OID, &order.to_le_bytes()))
    }

    fn change(
        &self,
        stream_id: String,
        version: i64,
        numbers: std::ops::Range<u64>,
    ) -> v1::StreamAppend {
        let kind = Some(v1::expectation::Kind::Version(version));
        let events = numbers.map(|number| self.payload.event(number)).collect();
        v1::StreamAppend { stream_id, expectation: Some(v1::Expectation { kind }), events }
    }

    async fn append(
        &self,
        client: u64,
        appends: Vec<v1::StreamAppend>,
        events: &AtomicU64,
    ) -> Result<Since, Error> {
        let appended: usize = appends.iter().map(|append| append.events.len()).sum();
        let request = v1::AppendRequest { appends, condition: None, history: None };
        pick(&self.connections, client).append(request).await?;
        events.fetch_add(appended as u64, Ordering::Relaxed);
        Ok(Since::Due)
    }
}
