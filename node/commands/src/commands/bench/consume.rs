//! The workloads `consume`, `follow` and `deliver`: the rate and the latency of deliveries.

use std::num::NonZeroU32;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use futures::StreamExt as _;
use reckon_api::client::{Appender, Consumed, Consumption, Error, Followed, Following};
use reckon_api::{Client, v1};
use tokio::sync::{Mutex, OnceCell, watch};
use tokio::time::Instant;

use super::load::{Since, Workload};
use super::payload::{Payload, PayloadArgs};
use super::pick;
use crate::failure::Failure;

/// Options of consumers.
#[derive(Debug, clap::Args)]
pub struct ConsumeArgs {
    /// The subscription to consume. It must exist.
    #[arg(long, default_value = "bench")]
    subscription: String,
    /// How many events each consumer requests in advance.
    #[arg(long, default_value = "1000")]
    window: NonZeroU32,
    /// How many events of one key each consumer accepts in advance.
    #[arg(long, default_value = "64")]
    key_window: NonZeroU32,
    /// Use a separate subscription for each consumer. Its name ends with the number of the consumer, from 0.
    #[arg(long)]
    numbered: bool,
}

impl ConsumeArgs {
    /// Creates the workload. There is one consumer per client of the load.
    pub fn workload(self, clients: Vec<Client>, consumers: u32) -> Consumes {
        let consumers = (0..consumers).map(|_| Mutex::new(None)).collect();
        Consumes { args: self, clients, consumers }
    }
}

/// Consumers that acknowledge every event. One operation is one message of deliveries.
pub struct Consumes {
    args: ConsumeArgs,
    clients: Vec<Client>,
    consumers: Vec<Mutex<Option<Consumption>>>,
}

impl Workload for Consumes {
    const KINDS: &'static [&'static str] = &["deliveries"];

    async fn operate(
        &self,
        client: u64,
        _number: u64,
        events: &AtomicU64,
    ) -> (usize, Result<Since, Error>) {
        let mut slot = self.consumers[client as usize % self.consumers.len()].lock().await;
        let ended = self.take(&mut slot, client, events).await;
        if ended.is_err() {
            *slot = None;
        }
        (0, ended.map(|()| Since::Due))
    }
}

impl Consumes {
    async fn take(
        &self,
        slot: &mut Option<Consumption>,
        client: u64,
        events: &AtomicU64,
    ) -> Result<(), Error> {
        let consumption = match slot {
            Some(consumption) => consumption,
            slot @ None => {
                let mut name = self.args.subscription.clone();
                if self.args.numbered {
                    name.push_str(&client.to_string());
                }
                let open = v1::OpenConsumer {
                    subscription: Some(name.into()),
                    consumer: format!("bench-{client}"),
                    key_window: self.args.key_window.get(),
                    pull: true,
                    upcast: false,
                    ..v1::OpenConsumer::default()
                };
                let consumption = pick(&self.clients, client).consume(open).await?;
                consumption.demand(v1::demand::Kind::Add(self.args.window.get().into()));
                slot.insert(consumption)
            }
        };
        loop {
            match consumption.next().await? {
                Some(Consumed::Deliveries(deliveries)) => {
                    let ack: Vec<u64> = deliveries.iter().map(|delivery| delivery.id).collect();
                    let number = ack.len() as u64;
                    consumption.settle(v1::Settle { ack, ..v1::Settle::default() });
                    consumption.demand(v1::demand::Kind::Add(number));
                    events.fetch_add(number, Ordering::Relaxed);
                    return Ok(());
                }
                Some(Consumed::CaughtUp { .. } | Consumed::Standby(_)) => {}
                None => return Ok(()),
            }
        }
    }
}

/// Options of followers.
#[derive(Debug, clap::Args)]
pub struct FollowArgs {
    /// Follow one stream per follower, out of this many that `append` has filled, instead of the whole store.
    #[arg(long, value_parser = clap::value_parser!(u64).range(1..))]
    streams: Option<u64>,
    /// The prefix of the stream names.
    #[arg(long, default_value = "bench")]
    prefix: String,
    /// Start at the end, with new events only.
    #[arg(long)]
    end: bool,
}

impl FollowArgs {
    /// Creates the workload. There is one follower per client of the load.
    pub fn workload(self, clients: Vec<Client>, followers: u32) -> Follows {
        let followers = (0..followers).map(|_| Mutex::new(None)).collect();
        Follows { args: self, clients, followers }
    }
}

/// Followers of new events. One operation is one message of events.
pub struct Follows {
    args: FollowArgs,
    clients: Vec<Client>,
    followers: Vec<Mutex<Option<Following>>>,
}

impl Workload for Follows {
    const KINDS: &'static [&'static str] = &["events"];

    async fn operate(
        &self,
        client: u64,
        _number: u64,
        events: &AtomicU64,
    ) -> (usize, Result<Since, Error>) {
        let mut slot = self.followers[client as usize % self.followers.len()].lock().await;
        let following = slot.get_or_insert_with(|| {
            let stream = |streams| super::payload::stream(&self.args.prefix, client, streams);
            let kind = self.args.streams.map(stream).map(v1::selector::Kind::Stream);
            let from = self.args.end.then_some(v1::read_from::Kind::End(true));
            pick(&self.clients, client).follow(v1::FollowRequest {
                selector: kind.map(|kind| v1::Selector { kind: Some(kind) }),
                from: from.map(|kind| v1::ReadFrom { kind: Some(kind) }),
                ..v1::FollowRequest::default()
            })
        });
        loop {
            match following.next().await {
                Some(Ok(Followed::Events(arrived))) => {
                    events.fetch_add(arrived.len() as u64, Ordering::Relaxed);
                    return (0, Ok(Since::Due));
                }
                Some(Ok(Followed::CaughtUp { .. })) => {}
                Some(Err(error)) => {
                    // An error ends the stream.
                    *slot = None;
                    return (0, Err(error));
                }
                None => return (0, Ok(Since::Due)),
            }
        }
    }
}

/// Options of deliveries.
#[derive(Debug, clap::Args)]
pub struct DeliverArgs {
    #[command(flatten)]
    payload: PayloadArgs,
    /// Deliver the events to a consumer of this subscription, which acknowledges them, instead of to a follower.
    #[arg(long)]
    subscription: Option<String>,
}

impl DeliverArgs {
    pub fn workload(self, clients: Vec<Client>) -> Result<Delivers, Failure> {
        Ok(Delivers {
            appenders: clients.iter().map(Client::appender).collect(),
            subscription: self.subscription,
            payload: Payload::new(self.payload)?,
            clients,
            arrived: OnceCell::new(),
        })
    }
}

/// Appends events and waits until they are delivered. The latency of an operation is the time from the acknowledgement
/// of the append to the delivery of its event.
pub struct Delivers {
    clients: Vec<Client>,
    appenders: Vec<Appender>,
    subscription: Option<String>,
    payload: Payload,
    /// All events below this position have been delivered.
    arrived: OnceCell<watch::Receiver<u64>>,
}

impl Workload for Delivers {
    const KINDS: &'static [&'static str] = &["delivery"];

    async fn operate(
        &self,
        client: u64,
        number: u64,
        events: &AtomicU64,
    ) -> (usize, Result<Since, Error>) {
        let mut arrived = match self.arrived.get_or_try_init(|| self.listen()).await {
            Ok(arrived) => arrived.clone(),
            Err(error) => return (0, Err(error)),
        };
        let append = v1::StreamAppend {
            stream_id: self.payload.stream(number),
            expectation: None,
            events: vec![self.payload.event(number)],
        };
        let request = v1::AppendRequest { appends: vec![append], condition: None, history: None };
        let appended = match pick(&self.appenders, client).append(request).await {
            Ok(appended) => appended,
            Err(error) => return (0, Err(error)),
        };
        let acknowledged = Instant::now();
        // The receiving task ends only with the process.
        let _ = arrived.wait_for(|arrived| *arrived > appended.last_position).await;
        events.fetch_add(1, Ordering::Relaxed);
        (0, Ok(Since::At(acknowledged)))
    }
}

impl Delivers {
    /// Starts to receive new events.
    async fn listen(&self) -> Result<watch::Receiver<u64>, Error> {
        let (sender, arrived) = watch::channel(0);
        let sender = Arc::new(sender);
        let client = &self.clients[0];
        let end = Some(v1::ReadFrom { kind: Some(v1::read_from::Kind::End(true)) });
        match &self.subscription {
            None => {
                let mut following =
                    client.follow(v1::FollowRequest { from: end, ..v1::FollowRequest::default() });
                // The first message confirms that the follower has started at the end.
                let first = following.next().await;
                first.transpose()?;
                tokio::spawn(async move {
                    while let Some(Ok(followed)) = following.next().await {
                        if let Followed::Events(events) = followed
                            && let Some(last) = events.last()
                        {
                            sender.send_replace(last.position + 1);
                        }
                    }
                });
            }
            Some(subscription) => {
                let open = v1::OpenConsumer {
                    subscription: Some(subscription.as_str().into()),
                    key_window: 64,
                    ..v1::OpenConsumer::default()
                };
                let mut consumption = client.consume(open).await?;
                tokio::spawn(async move {
                    while let Ok(Some(consumed)) = consumption.next().await {
                        let Consumed::Deliveries(deliveries) = consumed else { continue };
                        let ack = deliveries.iter().map(|delivery| delivery.id).collect();
                        consumption.settle(v1::Settle { ack, ..v1::Settle::default() });
                        let positions = deliveries.iter().filter_map(|it| it.event.as_ref());
                        if let Some(last) = positions.map(|event| event.position).max() {
                            sender.send_if_modified(|arrived| {
                                let further = last + 1 > *arrived;
                                *arrived = (*arrived).max(last + 1);
                                further
                            });
                        }
                    }
                });
            }
        }
        Ok(arrived)
    }
}
