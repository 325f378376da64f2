//! Sends requests with the client library, and opens a consumer that the test controls.

use std::collections::VecDeque;
use std::time::Duration;

use rand::RngExt as _;
use reckon_api::client::{Consumed, Consumption, Error, Expect};
use reckon_api::v1::{self, demand, selector};
use reckon_api::{Client, Reason};
use reckon_testkit::DEADLINE;

/// How long a test waits before it concludes that no event is delivered.
const QUIET_PERIOD: Duration = Duration::from_millis(300);

/// Appends one event to each of these streams, in this order. `n` in their data counts from 0.
pub async fn append(client: &Client, streams: &[&str]) {
    for (number, stream) in streams.iter().enumerate() {
        let event = event("Tested", &format!("{{\"n\":{number}}}"));
        client.append_to(*stream, Expect::Any, vec![event]).await.expect("an append");
    }
}

/// Appends events to a stream.
pub async fn append_events(client: &Client, stream: &str, events: usize) -> v1::AppendResponse {
    let event = v1::NewEvent { event_type: "Tested".to_owned(), ..v1::NewEvent::default() };
    client.append_to(stream, Expect::Any, vec![event; events]).await.expect("an append")
}

/// Data that no compression makes smaller.
pub fn random(bytes: usize) -> Vec<u8> {
    let mut data = vec![0; bytes];
    rand::rng().fill(&mut data[..]);
    data
}

pub fn event(event_type: &str, data: &str) -> v1::NewEvent {
    v1::NewEvent {
        event_type: event_type.to_owned(),
        data: data.to_owned().into(),
        ..v1::NewEvent::default()
    }
}

#[allow(clippy::unnecessary_wraps, reason = "the field is an option")]
pub fn selects(kind: selector::Kind) -> Option<v1::Selector> {
    Some(v1::Selector { kind: Some(kind) })
}

/// A subscription to all events, that retries after 1 ms at first.
pub fn all_events(name: &str) -> v1::SubscriptionDefinition {
    v1::SubscriptionDefinition {
        name: name.to_owned(),
        selector: selects(selector::Kind::All(true)),
        retry_backoff_ms_min: 1,
        ..v1::SubscriptionDefinition::default()
    }
}

pub fn reason_of(error: &Error) -> Option<Reason> {
    match error {
        Error::Refused { reason, .. } => *reason,
        _ => None,
    }
}

pub async fn create(
    client: &Client,
    definition: v1::SubscriptionDefinition,
) -> Result<v1::CreateSubscriptionResponse, Error> {
    let definition = Some(definition);
    client
        .create_subscription(v1::CreateSubscriptionRequest {
            definition,
            accept_incomplete: true,
            ..Default::default()
        })
        .await
}

pub async fn update(
    client: &Client,
    definition: v1::SubscriptionDefinition,
) -> Result<v1::UpdateSubscriptionResponse, Error> {
    let definition = Some(definition);
    client
        .update_subscription(v1::UpdateSubscriptionRequest { definition, expected_revision: 0 })
        .await
}

pub async fn get(
    client: &Client,
    subscription: impl Into<v1::SubscriptionRef>,
) -> Result<v1::Subscription, Error> {
    let subscription = Some(subscription.into());
    client.get_subscription(v1::GetSubscriptionRequest { subscription }).await
}

pub async fn delete(
    client: &Client,
    subscription: impl Into<v1::SubscriptionRef>,
    type_name: &str,
) -> Result<v1::DeleteSubscriptionResponse, Error> {
    let (subscription, r#type) = (Some(subscription.into()), type_name.to_owned());
    client.delete_subscription(v1::DeleteSubscriptionRequest { subscription, r#type }).await
}

pub async fn exists(client: &Client, name: &str) -> bool {
    let subscription = Some(name.into());
    let request = v1::ExistsSubscriptionRequest { subscription };
    client.subscription_exists(request).await.expect("an answer").exists
}

pub async fn reset(client: &Client, name: &str, kind: v1::start_from::Kind) {
    let to = Some(v1::StartFrom { kind: Some(kind) });
    let request = v1::ResetSubscriptionRequest {
        subscription: Some(name.into()),
        to,
        accept_incomplete: true,
    };
    client.reset_subscription(request).await.expect("a reset");
}

/// Acknowledges up to `upto`. Returns the next position of the new checkpoint.
pub async fn ack_upto(client: &Client, name: &str, upto: v1::ack_request::Upto) -> u64 {
    let request = v1::AckRequest { subscription: Some(name.into()), upto: Some(upto) };
    let answer = client.ack_subscription(request).await.expect("an ack");
    answer.checkpoint.expect("a checkpoint").next_position
}

pub async fn health(client: &Client) -> Vec<v1::SubscriptionHealth> {
    let request = v1::SubscriptionHealthRequest::default();
    client.subscription_health(request).await.expect("an answer").subscriptions
}

/// A consumer that returns one delivery at a time.
pub struct TestConsumer {
    pub consumption: Consumption,
    buffered: VecDeque<v1::Delivery>,
    pub caught_up: Option<u64>,
    pub standby: bool,
}

impl TestConsumer {
    pub async fn open(client: &Client, open: v1::OpenConsumer) -> Self {
        let consumption = client.consume(open).await.expect("a consumer");
        let standby = consumption.opened().standby;
        Self { consumption, buffered: VecDeque::new(), caught_up: None, standby }
    }

    /// Opens a push consumer that has one pending event per key.
    pub async fn connect(client: &Client, name: &str) -> Self {
        Self::open(client, open_request(name)).await
    }

    /// The next delivery. Fails the test after [`DEADLINE`].
    pub async fn next(&mut self) -> v1::Delivery {
        let next = tokio::time::timeout(DEADLINE, self.try_next());
        next.await.expect("a delivery in time").expect("the consumer is open")
    }

    pub async fn try_next(&mut self) -> Result<v1::Delivery, Error> {
        loop {
            if let Some(delivery) = self.buffered.pop_front() {
                return Ok(delivery);
            }
            match self.consumption.next().await? {
                Some(Consumed::Deliveries(deliveries)) => self.buffered.extend(deliveries),
                Some(Consumed::CaughtUp { next_position }) => self.caught_up = Some(next_position),
                Some(Consumed::Standby(standby)) => self.standby = standby,
                None => panic!("the server ended the consumer"),
            }
        }
    }

    /// Receives messages until the condition holds. Keeps deliveries for [`Self::next`].
    pub async fn wait_until(&mut self, mut condition: impl FnMut(&Self) -> bool) {
        while !condition(self) {
            match self.consumption.next().await.expect("the consumer is open") {
                Some(Consumed::Deliveries(deliveries)) => self.buffered.extend(deliveries),
                Some(Consumed::CaughtUp { next_position }) => self.caught_up = Some(next_position),
                Some(Consumed::Standby(standby)) => self.standby = standby,
                None => panic!("the server ended the consumer"),
            }
        }
    }

    /// Receives and acknowledges this number of events. Returns the stream and version of each.
    pub async fn take(&mut self, events: usize) -> Vec<(String, u64)> {
        let mut taken = Vec::new();
        for _ in 0..events {
            let delivery = self.next().await;
            self.ack(&delivery);
            taken.push(stream_version(&delivery));
        }
        taken
    }

    /// Asserts that no event is delivered.
    pub async fn expect_no_delivery(&mut self) {
        let next = tokio::time::timeout(QUIET_PERIOD, self.try_next());
        if let Ok(Ok(delivery)) = next.await {
            panic!("{:?} was delivered", stream_version(&delivery));
        }
    }

    pub fn ack(&self, delivery: &v1::Delivery) {
        self.consumption.settle(v1::Settle { ack: vec![delivery.id], ..v1::Settle::default() });
    }

    pub fn retry(&self, delivery: &v1::Delivery, reason: &str, after_ms: Option<u64>) {
        let retry = vec![v1::Retry {
            id: delivery.id,
            reason: reason.to_owned(),
            after_ms,
            ..v1::Retry::default()
        }];
        self.consumption.settle(v1::Settle { retry, ..v1::Settle::default() });
    }

    pub fn park(&self, delivery: &v1::Delivery, reason: &str) {
        let park = vec![v1::Park { id: delivery.id, reason: reason.to_owned() }];
        self.consumption.settle(v1::Settle { park, ..v1::Settle::default() });
    }

    pub fn settle(&self, settle: v1::Settle) {
        self.consumption.settle(settle);
    }

    pub fn demand(&self, kind: demand::Kind) {
        self.consumption.demand(kind);
    }

    /// Closes the consumer. When this returns, its acknowledgements are in the subscription checkpoint.
    pub async fn close(mut self) {
        self.consumption.finish();
        let ending = async { while self.consumption.next().await.expect("no error").is_some() {} };
        tokio::time::timeout(DEADLINE, ending).await.expect("an end in time");
    }
}

pub fn open_request(name: &str) -> v1::OpenConsumer {
    v1::OpenConsumer {
        subscription: Some(v1::SubscriptionRef::named(name)),
        ..v1::OpenConsumer::default()
    }
}

/// The stream and the version of the delivered event.
pub fn stream_version(delivery: &v1::Delivery) -> (String, u64) {
    let event = delivery.event.as_ref().expect("a delivery has an event");
    (event.stream_id.clone(), event.version)
}

pub fn events(list: &[(&str, u64)]) -> Vec<(String, u64)> {
    list.iter().map(|(stream, version)| ((*stream).to_owned(), *version)).collect()
}

pub async fn read_stream(client: &Client, stream_id: &str) -> Vec<v1::Event> {
    let stream_id = stream_id.to_owned();
    let request = v1::ReadRequest { stream_id, ..v1::ReadRequest::default() };
    let read = client.read(request).await.expect("a read");
    futures::TryStreamExt::try_collect(read).await.expect("events")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn peer_port_is_named_as_the_mistake() {
    let (store, client) = reckon_testkit::one_node(&[]).await;
    let error = client.status(&format!("127.0.0.1:{}", store.nodes[0].peer)).await.unwrap_err();
    assert!(error.to_string().contains("peer port"), "{error}");
}
