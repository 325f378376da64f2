//! Draws the subscriptions, consumers and followers of a run.

use std::time::Duration;

use rand::RngExt as _;
use rand::rngs::StdRng;
use reckon_api::v1;
use uuid::Uuid;

use crate::client::{EVENT_TYPES, type_of};
use crate::history::Seen;

/// The subscriptions and followers of a run.
#[derive(Debug, Clone, Default)]
pub struct Plan {
    pub subscriptions: Vec<SubscriptionPlan>,
    pub followers: Vec<FollowerPlan>,
}

/// One subscription.
#[derive(Debug, Clone)]
pub struct SubscriptionPlan {
    pub name: String,
    pub choice: Choice,
    pub order: Order,
    /// The first position that the subscription delivers.
    pub start: u64,
    pub pool_size: u32,
    pub hold_key: bool,
    pub ack_timeout: Duration,
    pub max_retries: u32,
    pub max_in_flight: u32,
    pub buffer_size: u32,
    pub consumers: Vec<ConsumerPlan>,
    /// The delay between the start of clients and the creation of the subscription.
    pub create_after: Duration,
    /// Whether the keeper sometimes moves the checkpoint back.
    pub resets: bool,
}

/// One consumer.
#[derive(Debug, Clone)]
pub struct ConsumerPlan {
    pub key_window: u32,
    pub pull: bool,
}

/// One follower.
#[derive(Debug, Clone)]
pub struct FollowerPlan {
    pub choice: Choice,
    /// A position, or for one stream a version.
    pub from: u64,
}

/// The selected events.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Choice {
    All,
    Stream(String),
    Type(&'static str),
}

/// The key of the subscription. Events of one key are delivered in order.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Order {
    OfStreams,
    OfTypes,
}

impl Choice {
    /// Whether the event is selected.
    pub fn selects(&self, seen: &Seen) -> bool {
        self.selects_event(seen.id, &seen.stream)
    }

    /// Whether an event with this id in this stream is selected.
    pub fn selects_event(&self, id: Uuid, stream: &str) -> bool {
        let chosen = match self {
            Self::All => true,
            Self::Stream(name) => stream == name,
            Self::Type(name) => type_of(id) == *name,
        };
        chosen && !stream.starts_with('$')
    }

    /// The selector in the protocol.
    pub fn selector(&self) -> v1::Selector {
        use v1::selector::Kind;
        let kind = match self {
            Self::All => Kind::All(true),
            Self::Stream(stream) => Kind::Stream(stream.clone()),
            Self::Type(name) => Kind::EventType((*name).to_owned()),
        };
        v1::Selector { kind: Some(kind) }
    }
}

impl Order {
    /// The key of an event.
    pub fn key(self, seen: &Seen) -> &str {
        match self {
            Self::OfStreams => &seen.stream,
            Self::OfTypes => type_of(seen.id),
        }
    }
}

impl SubscriptionPlan {
    /// Whether the subscription delivers the event.
    pub fn selects(&self, seen: &Seen) -> bool {
        seen.position >= self.start && self.choice.selects(seen)
    }

    /// The definition in the protocol.
    pub fn definition(&self) -> v1::SubscriptionDefinition {
        let start = v1::StartFrom { kind: Some(v1::start_from::Kind::Position(self.start)) };
        v1::SubscriptionDefinition {
            name: self.name.clone(),
            selector: Some(self.choice.selector()),
            start_from: (self.start > 0).then_some(start),
            pool_size: self.pool_size,
            key_expression: match self.order {
                Order::OfStreams => String::new(),
                Order::OfTypes => "event.event_type".to_owned(),
            },
            ack_timeout_ms: self.ack_timeout.as_millis() as u64,
            max_retries: Some(self.max_retries),
            retry_backoff_ms_min: 10,
            retry_backoff_ms_max: 60,
            max_in_flight: self.max_in_flight,
            buffer_size: self.buffer_size,
            hold_key: Some(self.hold_key),
            ..v1::SubscriptionDefinition::default()
        }
    }
}

impl FollowerPlan {
    /// Whether the follower receives the event.
    pub fn selects(&self, seen: &Seen) -> bool {
        let place =
            if matches!(self.choice, Choice::Stream(_)) { seen.version } else { seen.position };
        place >= self.from && self.choice.selects(seen)
    }
}

impl Plan {
    /// Draws the plan of a run with this number of streams.
    pub fn draw(rng: &mut StdRng, streams: usize) -> Self {
        let stream = format!("stream-{}", rng.random_range(0..streams));
        let kinds = [
            ("all", Choice::All, Order::OfStreams, false),
            ("one", Choice::Stream(stream.clone()), Order::OfStreams, false),
            ("typed", Choice::Type(EVENT_TYPES[1]), Order::OfTypes, false),
            ("held", Choice::All, Order::OfStreams, true),
        ];
        let mut subscriptions: Vec<_> = kinds
            .into_iter()
            .map(|(name, choice, order, hold_key)| {
                let pool_size = if rng.random() { 1 } else { 3 };
                SubscriptionPlan {
                    name: format!("{name}-{}", rng.random_range(0..100)),
                    choice,
                    order,
                    start: if rng.random_ratio(1, 4) { rng.random_range(1..60) } else { 0 },
                    pool_size,
                    hold_key,
                    ack_timeout: Duration::from_millis(rng.random_range(200..=800)),
                    max_retries: rng.random_range(2..=3),
                    max_in_flight: if rng.random_ratio(1, 3) { 4 } else { 1_000 },
                    buffer_size: if rng.random_ratio(1, 3) { 4 } else { 1_000 },
                    consumers: (0..rng.random_range(1..=pool_size + 1))
                        .map(|_| ConsumerPlan {
                            key_window: if rng.random() { 1 } else { rng.random_range(2..=4) },
                            pull: rng.random_ratio(1, 3),
                        })
                        .collect(),
                    create_after: Duration::from_millis(rng.random_range(0..6_000)),
                    resets: rng.random_ratio(1, 4),
                }
            })
            .collect();
        // Two subscriptions per run, to limit its duration.
        while subscriptions.len() > 2 {
            subscriptions.remove(rng.random_range(0..subscriptions.len()));
        }
        let mut followers = vec![FollowerPlan { choice: Choice::All, from: 0 }];
        let from = rng.random_range(1..40);
        followers.push(match rng.random_range(0..3) {
            0 => FollowerPlan { choice: Choice::Stream(stream), from: from / 4 },
            1 => FollowerPlan { choice: Choice::Type(EVENT_TYPES[0]), from },
            _ => FollowerPlan { choice: Choice::All, from },
        });
        Self { subscriptions, followers }
    }
}
