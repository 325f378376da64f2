//! A consumer that calls `Consume` on any node, and starts the next call after one has ended.
//!
//! It misbehaves on purpose: it disconnects without a settlement, pauses for longer than the ack timeout, settles
//! deliveries late, twice or not at all, and has events retried, parked and skipped.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use rand::RngExt as _;
use rand::rngs::StdRng;
use reckon_api::v1;
use tokio::sync::mpsc;
use tokio::time::Instant;
use tokio_stream::wrappers::UnboundedReceiverStream;
use tonic::Streaming;
use tonic::transport::Channel;
use v1::consume_request::Message as RequestMessage;
use v1::consume_response::Message as ResponseMessage;
use v1::subscriptions_client::SubscriptionsClient;

use super::ledger::{Checkpoint, Delivered, Ledger, Note, Settlement};
use super::plan::{ConsumerPlan, SubscriptionPlan};
use super::{SharedState, SubscriptionRun};
use crate::client::seen;
use crate::clock::now;
use crate::network::SimulatedDial;
use crate::trace::{self, Kind};

/// The timeout for the start of a call.
const OPEN_TIMEOUT: Duration = Duration::from_secs(3);
/// How often an idle consumer checks whether the run is over.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Consumes until all events are processed.
pub async fn run(
    host: String,
    (number, own): (u64, ConsumerPlan),
    of: SubscriptionRun,
    shared: SharedState,
    done: Rc<Cell<bool>>,
    rng: StdRng,
) {
    let SubscriptionRun { planned, ledger, .. } = of;
    let dial = SimulatedDial::new(&host);
    let channels = BTreeMap::new();
    let mut consumer = Consumer {
        host,
        number,
        own,
        planned,
        ledger,
        shared,
        done,
        rng,
        dial,
        channels,
        calls: 0,
    };
    // A consumer is refused as long as its subscription does not exist.
    tokio::time::sleep(consumer.planned.create_after).await;
    while !consumer.done.get() {
        consumer.open_call().await;
        let pause = if consumer.behaves_correctly() { 20..100 } else { 0..500 };
        let pause = consumer.rng.random_range(pause);
        tokio::time::sleep(Duration::from_millis(pause)).await;
    }
}

struct Consumer {
    host: String,
    number: u64,
    own: ConsumerPlan,
    planned: SubscriptionPlan,
    ledger: Ledger,
    shared: SharedState,
    done: Rc<Cell<bool>>,
    rng: StdRng,
    dial: SimulatedDial,
    channels: BTreeMap<String, Channel>,
    calls: usize,
}

/// A reaction of the consumer to a delivery.
#[derive(Debug, Clone, Copy)]
enum Reaction {
    Settle(Settlement),
    /// The consumer ends the call without a settlement.
    Crash,
    /// The consumer neither reads nor sends messages for this time.
    Pause(Duration),
}

/// An open call of `Consume`.
struct Call {
    number: usize,
    requests: mpsc::UnboundedSender<v1::ConsumeRequest>,
    /// Scheduled reactions by time and number, each with the id of its delivery.
    reactions: BTreeMap<(Instant, u64), (u64, Reaction)>,
    last_reaction: u64,
    /// Requested events that are not delivered yet.
    wanted: u64,
}

impl Consumer {
    /// Whether the consumer behaves correctly: after the faults have ended.
    fn behaves_correctly(&self) -> bool {
        self.shared.ending.get()
    }

    async fn open_call(&mut self) {
        // The index of a note is unique among all consumers of the subscription.
        let number = self.ledger.notes().len();
        self.calls += 1;
        let open = v1::OpenConsumer {
            subscription: Some(v1::SubscriptionRef::named(&self.planned.name)),
            consumer: format!("{}-{}-{}", self.host, self.number, self.calls),
            key_window: Some(self.own.key_window).filter(|&window| window > 1).unwrap_or_default(),
            pull: self.own.pull,
            upcast: false,
            ..v1::OpenConsumer::default()
        };
        self.ledger.note(Note::Opening {
            call: number,
            consumer: open.consumer.clone(),
            key_window: self.own.key_window,
            pull: self.own.pull,
        });
        let (requests, outgoing) = mpsc::unbounded_channel();
        let _ = requests.send(to_request(RequestMessage::Open(open)));
        let mut call =
            Call { number, requests, reactions: BTreeMap::new(), last_reaction: 0, wanted: 0 };
        let mut client = self.choose_node();
        let opening = client.consume(UnboundedReceiverStream::new(outgoing));
        if let Ok(Ok(answer)) = tokio::time::timeout(OPEN_TIMEOUT, opening).await {
            self.run_call(&mut call, answer.into_inner()).await;
        }
    }

    fn choose_node(&mut self) -> SubscriptionsClient<Channel> {
        let nodes = self.shared.nodes.borrow();
        let node = nodes[self.rng.random_range(0..nodes.len())].clone();
        if self.rng.random_ratio(1, 4) {
            self.channels.remove(&node);
        }
        let dial = &self.dial;
        let channel =
            self.channels.entry(node).or_insert_with_key(|node| dial.keep_alive_channel(node));
        SubscriptionsClient::new(channel.clone())
    }

    /// Receives messages and runs due reactions until the call ends.
    async fn run_call(&mut self, call: &mut Call, mut response: Streaming<v1::ConsumeResponse>) {
        loop {
            if self.own.pull && call.wanted == 0 {
                self.request_events(call);
            }
            let due = call.reactions.first_key_value().map(|((at, _), _)| *at);
            let next_poll = Instant::now() + POLL_INTERVAL;
            tokio::select! {
                biased;
                () = tokio::time::sleep_until(due.unwrap_or(next_poll).min(next_poll)) => {
                    if self.done.get() {
                        return;
                    }
                    if due.is_some_and(|due| due <= Instant::now()) && !self.run_next_reaction(call).await {
                        return;
                    }
                }
                message = response.message() => match message {
                    Ok(Some(message)) => self.handle_response(call, message.message),
                    Ok(None) => return,
                    Err(status) => {
                        tracing::debug!(host = self.host, %status, "a consumer's call ended");
                        return;
                    }
                },
            }
        }
    }

    fn handle_response(&mut self, call: &mut Call, response: Option<ResponseMessage>) {
        match response {
            Some(ResponseMessage::Opened(opened)) => {
                let done = Checkpoint::of(opened.subscription.as_ref());
                self.ledger.note(Note::Opened { call: call.number, done });
            }
            Some(ResponseMessage::Deliveries(deliveries)) => {
                for delivery in deliveries.deliveries {
                    self.handle_delivery(call, &delivery);
                }
            }
            Some(ResponseMessage::CaughtUp(_) | ResponseMessage::Role(_)) | None => {}
        }
    }

    fn handle_delivery(&mut self, call: &mut Call, delivery: &v1::Delivery) {
        let Some(event) = &delivery.event else { return };
        let detail = event.position << 16 | u64::from(delivery.attempt);
        trace::record(now(), &self.host, Kind::Delivered, detail);
        let delivered = Delivered {
            seen: seen(event),
            id: delivery.id,
            attempt: delivery.attempt,
            replayed: delivery.replayed,
            key: if delivery.key.is_empty() { &event.stream_id } else { &delivery.key }.clone(),
            epoch: delivery.epoch,
        };
        self.ledger.note(Note::Delivered {
            call: call.number,
            at: now(),
            delivery: Box::new(delivered),
        });
        call.wanted = call.wanted.saturating_sub(1);
        for (after, reaction) in self.choose_reactions() {
            call.last_reaction += 1;
            call.reactions
                .insert((Instant::now() + after, call.last_reaction), (delivery.id, reaction));
        }
    }

    /// Chooses the reactions to a delivery, and their delays.
    fn choose_reactions(&mut self) -> Vec<(Duration, Reaction)> {
        let timeout = self.planned.ack_timeout;
        let soon = Duration::from_millis(self.rng.random_range(0..20));
        if self.behaves_correctly() {
            return vec![(soon, Reaction::Settle(Settlement::Ack))];
        }
        let late = timeout.mul_f64(self.rng.random_range(1.0..2.5));
        let settle = |after, how| (after, Reaction::Settle(how));
        match self.rng.random_range(0..100) {
            0..52 => vec![settle(soon, Settlement::Ack)],
            52..60 => {
                vec![settle(timeout.mul_f64(self.rng.random_range(0.1..0.9)), Settlement::Ack)]
            }
            60..66 => vec![settle(soon, Settlement::AckUpto)],
            66..72 => vec![settle(late, Settlement::Ack)],
            72..76 => vec![settle(soon, Settlement::Ack), settle(late, Settlement::Ack)],
            76..84 => vec![settle(soon, Settlement::Retry)],
            84..87 => vec![settle(soon, Settlement::Retry), settle(2 * soon, Settlement::Ack)],
            87..90 => vec![settle(soon, Settlement::Park)],
            90..93 => vec![settle(soon, Settlement::Skip)],
            93..96 => vec![(soon, Reaction::Crash)],
            96..98 => vec![(soon, Reaction::Pause(late)), settle(soon, Settlement::Ack)],
            _ => Vec::new(),
        }
    }

    /// Runs the next reaction. Returns false when it ends the call.
    async fn run_next_reaction(&mut self, call: &mut Call) -> bool {
        let Some((_, (id, reaction))) = call.reactions.pop_first() else { return true };
        match reaction {
            Reaction::Crash => return false,
            Reaction::Pause(length) => tokio::time::sleep(length).await,
            Reaction::Settle(how) => {
                self.ledger.note(Note::Settled { call: call.number, id, how });
                let _ = call
                    .requests
                    .send(to_request(RequestMessage::Settle(self.settlement(id, how))));
            }
        }
        true
    }

    fn settlement(&mut self, id: u64, how: Settlement) -> v1::Settle {
        let none = v1::Settle::default();
        let reason = "chosen by the test consumer".to_owned();
        match how {
            Settlement::Ack => v1::Settle { ack: vec![id], ..none },
            Settlement::AckUpto => v1::Settle { ack_upto: id, ..none },
            Settlement::Skip => v1::Settle { skip: vec![id], ..none },
            Settlement::Park => v1::Settle { park: vec![v1::Park { id, reason }], ..none },
            Settlement::Retry => {
                let after_ms = self.rng.random_ratio(1, 2).then(|| self.rng.random_range(0..200));
                v1::Settle {
                    retry: vec![v1::Retry { id, reason, after_ms, ..v1::Retry::default() }],
                    ..none
                }
            }
        }
    }

    fn request_events(&mut self, call: &mut Call) {
        let events = self.rng.random_range(1..=8);
        call.wanted += events;
        self.ledger.note(Note::Demanded { call: call.number, events });
        let kind = Some(v1::demand::Kind::Add(events));
        let _ = call.requests.send(to_request(RequestMessage::Demand(v1::Demand { kind })));
    }
}

fn to_request(message: RequestMessage) -> v1::ConsumeRequest {
    v1::ConsumeRequest { message: Some(message) }
}
