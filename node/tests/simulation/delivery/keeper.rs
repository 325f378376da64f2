//! The keeper of a subscription. It creates the subscription, reads its checkpoint, replays and discards parked events,
//! moves the checkpoint back, and waits at the end until all events are processed.
//!
//! A *parked event* is not delivered again until a replay, because its deliveries failed too often or a consumer parked
//! it.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;

use rand::RngExt as _;
use rand::rngs::StdRng;
use reckon_api::v1;
use reckon_node::delivery::dispatch::KEY_IS_HELD;
use tonic::transport::Channel;
use tonic::{Request, Response, Status};
use v1::streams_client::StreamsClient;
use v1::subscriptions_client::SubscriptionsClient;

use super::ledger::{Checkpoint, Ledger, Note, Settlement};
use super::plan::SubscriptionPlan;
use super::{SharedState, SubscriptionRun};
use crate::client::read_all;
use crate::history::{Outcome, Seen};
use crate::network::SimulatedDial;

/// The timeout of one call.
const CALL_TIMEOUT: Duration = Duration::from_secs(2);
/// The timeouts of the last reset, in milliseconds. Some end while the leader waits for the commit.
const HURRIED_MS: Range<u64> = 1..40;
/// The pause before a request is repeated.
const RETRY_PAUSE: Duration = Duration::from_millis(200);

/// Runs the keeper of one subscription until all events are processed.
pub async fn run(host: String, consumed: SubscriptionRun, shared: SharedState, rng: StdRng) {
    let SubscriptionRun { planned, ledger, stage } = consumed;
    let dial = SimulatedDial::new(&host);
    let mut keeper = Keeper { host, planned, ledger, shared, rng, dial };
    tokio::time::sleep(keeper.planned.create_after).await;
    stage.replace(format!("{} is not created", keeper.planned.name));
    keeper.create_subscription().await;
    while !keeper.shared.ending.get() {
        let pause = keeper.rng.random_range(100..1_200);
        tokio::time::sleep(Duration::from_millis(pause)).await;
        // Failed requests are not repeated: the next round chooses another one.
        let _ = keeper.send_random_request().await;
    }
    // This comes first, because the ledger accepts a checkpoint that moves back after a reset without an answer.
    keeper.wait_until_processed(&stage).await;
    // Delivery must learn of a change whose caller has gone. Any later change would tell it anyway.
    if keeper.planned.resets {
        let timeout = Duration::from_millis(keeper.rng.random_range(HURRIED_MS));
        let _ = keeper.reset_checkpoint(timeout).await;
        tokio::time::sleep(RETRY_PAUSE).await;
        keeper.wait_until_processed(&stage).await;
    }
    stage.borrow_mut().clear();
}

struct Keeper {
    host: String,
    planned: SubscriptionPlan,
    ledger: Ledger,
    shared: SharedState,
    rng: StdRng,
    dial: SimulatedDial,
}

impl Keeper {
    /// `stage` says meanwhile what the subscription waits for.
    async fn wait_until_processed(&mut self, stage: &RefCell<String>) {
        loop {
            let waiting = match self.describe_unprocessed().await {
                Ok(unprocessed) if unprocessed.is_empty() => return,
                Ok(unprocessed) => unprocessed,
                Err(status) => status.to_string(),
            };
            stage.replace(format!("{}: {waiting}", self.planned.name));
            tokio::time::sleep(RETRY_PAUSE).await;
        }
    }

    async fn create_subscription(&mut self) {
        loop {
            let request = v1::CreateSubscriptionRequest {
                definition: Some(self.planned.definition()),
                accept_incomplete: true,
                ..Default::default()
            };
            let created = self.call_any_node(|mut node| {
                let request = with_timeout(request.clone());
                async move { node.create(request).await }
            });
            match created.await {
                Ok(_) => return,
                Err(status) => tracing::debug!(host = self.host, %status, "not created"),
            }
            tokio::time::sleep(RETRY_PAUSE).await;
        }
    }

    async fn send_random_request(&mut self) -> Result<(), Status> {
        match self.rng.random_range(0..10) {
            0..4 => self.read_checkpoint().await.map(drop),
            4..6 => {
                let positions = self.choose_parked_events().await?;
                if positions.is_empty() { Ok(()) } else { self.replay_parked(positions).await }
            }
            6 => {
                let positions = self.choose_parked_events().await?;
                if positions.is_empty() { Ok(()) } else { self.discard_parked(positions).await }
            }
            7 if self.planned.resets => self.reset_checkpoint(CALL_TIMEOUT).await,
            _ => self.list_parked_events().await.map(drop),
        }
    }

    /// Reads the subscription checkpoint.
    async fn read_checkpoint(&mut self) -> Result<Checkpoint, Status> {
        let since = self.ledger.note(Note::Reading);
        let request = v1::GetSubscriptionRequest { subscription: self.subscription_ref() };
        let got = self.call_any_node(|mut node| {
            let request = with_timeout(request.clone());
            async move { node.get(request).await }
        });
        let done = Checkpoint::of(got.await?.subscription.as_ref());
        self.ledger.note(Note::CheckpointRead { since, done: done.clone() });
        Ok(done)
    }

    /// Lists the positions and keys of parked events.
    async fn list_parked_events(&mut self) -> Result<Vec<(u64, String)>, Status> {
        let since = self.ledger.note(Note::Reading);
        let mut parked = Vec::new();
        let mut held = Vec::new();
        let mut page_token = String::new();
        loop {
            let request = v1::ListParkedRequest {
                subscription: self.subscription_ref(),
                page_token: page_token.clone(),
                ..v1::ListParkedRequest::default()
            };
            let page = self.call_any_node(|mut node| {
                let request = with_timeout(request.clone());
                async move { node.list_parked(request).await }
            });
            let page = page.await?;
            let waiting = page.events.iter().filter(|event| event.reason == KEY_IS_HELD);
            held.extend(waiting.map(|event| event.position));
            parked.extend(page.events.into_iter().map(|event| (event.position, event.key)));
            page_token = page.next_page_token;
            if page_token.is_empty() {
                break;
            }
        }
        self.ledger.note(Note::ParkedRead { since, parked: parked.clone(), held });
        Ok(parked)
    }

    async fn choose_parked_events(&mut self) -> Result<Vec<u64>, Status> {
        let mut positions: Vec<_> =
            self.list_parked_events().await?.into_iter().map(|(at, _)| at).collect();
        positions.retain(|_| self.rng.random());
        Ok(positions)
    }

    async fn replay_parked(&mut self, positions: Vec<u64>) -> Result<(), Status> {
        self.ledger.note(Note::Replaying { positions: positions.clone() });
        let request = v1::ReplayParkedRequest { subscription: self.subscription_ref(), positions };
        let replayed = self.call_any_node(|mut node| {
            let request = with_timeout(request.clone());
            async move { node.replay_parked(request).await }
        });
        replayed.await.map(drop)
    }

    async fn discard_parked(&mut self, positions: Vec<u64>) -> Result<(), Status> {
        self.ledger.note(Note::Discarding { positions: positions.clone() });
        let request = v1::DiscardParkedRequest {
            subscription: self.subscription_ref(),
            positions,
            all: false,
        };
        let discarded = self.call_any_node(|mut node| {
            let request = with_timeout(request.clone());
            async move { node.discard_parked(request).await }
        });
        discarded.await.map(drop)
    }

    /// Moves the checkpoint back. It never moves past a pending event, which would then not be delivered.
    async fn reset_checkpoint(&mut self, timeout: Duration) -> Result<(), Status> {
        let Checkpoint { next_position, pending } = self.read_checkpoint().await?;
        let now = pending.first().copied().unwrap_or(next_position);
        if now < self.planned.start {
            // A reset may also go below the start of the subscription, but the checks do not support that.
            return Ok(());
        }
        let to = self.rng.random_range(self.planned.start..=now);
        let since = self.ledger.note(Note::Resetting { to });
        let to = Some(v1::StartFrom { kind: Some(v1::start_from::Kind::Position(to)) });
        let request = v1::ResetSubscriptionRequest {
            subscription: self.subscription_ref(),
            to,
            accept_incomplete: true,
        };
        let reset = self.call_any_node(|mut node| {
            let mut request = Request::new(request);
            request.set_timeout(timeout);
            async move { node.reset(request).await }
        });
        reset.await?;
        self.ledger.note(Note::Reset { since });
        Ok(())
    }

    /// Describes what is not processed yet in the idle store. Empty when all events are processed.
    async fn describe_unprocessed(&mut self) -> Result<String, Status> {
        if self.shared.history.has_open_requests() {
            return Ok("clients have not ended".to_owned());
        }
        let Some((head, events)) = read_contents(&self.shared, &self.host, &mut self.rng).await
        else {
            return Ok("the store cannot be read".to_owned());
        };
        let done = self.read_checkpoint().await?;
        let there: BTreeSet<_> =
            events.iter().filter(|seen| self.planned.selects(seen)).map(|it| it.position).collect();
        let undone: Vec<_> = there.iter().filter(|&&position| !done.has(position)).collect();
        if !undone.is_empty() {
            return Ok(format!("{undone:?} of {} events are not processed", there.len()));
        }
        let parked: BTreeSet<_> =
            self.list_parked_events().await?.into_iter().map(|(at, _)| at).collect();
        let mut replaying = self.unsettled_replays();
        replaying.retain(|position| there.contains(position) && !parked.contains(position));
        if !replaying.is_empty() {
            return Ok(format!("{replaying:?} are replayed but not settled"));
        }
        // The contents lack the held events.
        let request = v1::SubscriptionHealthRequest { subscription: self.subscription_ref() };
        let health = self.call_any_node(|mut node| {
            let request = with_timeout(request.clone());
            async move { node.health(request).await }
        });
        if let Some(lagging) = health.await?.subscriptions.iter().find(|it| it.lag_events > 0) {
            return Ok(format!("{} held events are not processed", lagging.lag_events));
        }
        // The store releases held events by itself.
        if self.planned.hold_key {
            let now = self.list_parked_events().await?;
            if now.into_iter().map(|(at, _)| at).collect::<BTreeSet<_>>() != parked {
                return Ok("the parked events have changed".to_owned());
            }
        }
        self.ledger.note(Note::Idle { head });
        Ok(String::new())
    }

    /// Replayed events that no consumer has settled since.
    fn unsettled_replays(&self) -> BTreeSet<u64> {
        let mut replaying = BTreeSet::new();
        let mut deliveries = BTreeMap::new();
        for note in self.ledger.notes().iter() {
            match note {
                Note::Replaying { positions } => replaying.extend(positions),
                Note::Discarding { positions } => {
                    replaying.retain(|position| !positions.contains(position));
                }
                Note::Delivered { call, delivery, .. } => {
                    deliveries.insert((*call, delivery.id), delivery.seen.position);
                }
                Note::Settled {
                    call,
                    id,
                    how: Settlement::Ack | Settlement::Skip | Settlement::Park,
                } => {
                    if let Some(position) = deliveries.get(&(*call, *id)) {
                        replaying.remove(position);
                    }
                }
                Note::Settled { call, id, how: Settlement::AckUpto } => {
                    for (_, position) in deliveries.range((*call, 0)..=(*call, *id)) {
                        replaying.remove(position);
                    }
                }
                _ => {}
            }
        }
        replaying
    }

    #[allow(clippy::unnecessary_wraps, reason = "the field is an option")]
    fn subscription_ref(&self) -> Option<v1::SubscriptionRef> {
        Some(v1::SubscriptionRef::named(&self.planned.name))
    }

    /// Sends a request once, to a random node.
    async fn call_any_node<T, F>(
        &mut self,
        call: impl FnOnce(SubscriptionsClient<Channel>) -> F,
    ) -> Result<T, Status>
    where
        F: Future<Output = Result<Response<T>, Status>>,
    {
        let channel = random_channel(&self.shared, &self.dial, &mut self.rng);
        await_answer(call(SubscriptionsClient::new(channel))).await
    }
}

/// The next position and all readable events, from a random node. `None` when it does not answer.
pub async fn read_contents(
    shared: &SharedState,
    host: &str,
    rng: &mut StdRng,
) -> Option<(u64, Vec<Seen>)> {
    let mut client = StreamsClient::new(random_channel(shared, &SimulatedDial::new(host), rng));
    let reading = async {
        let pages = client.read_all(with_timeout(v1::ReadAllRequest::default())).await?;
        read_all(pages.into_inner()).await
    };
    match tokio::time::timeout(CALL_TIMEOUT, reading).await {
        Ok(Ok(Outcome::All { next_position, events })) => Some((next_position, events)),
        _ => None,
    }
}

/// A channel to a random node.
fn random_channel(shared: &SharedState, dial: &SimulatedDial, rng: &mut StdRng) -> Channel {
    let nodes = shared.nodes.borrow();
    dial.client_port(&nodes[rng.random_range(0..nodes.len())])
}

async fn await_answer<T>(
    call: impl Future<Output = Result<Response<T>, Status>>,
) -> Result<T, Status> {
    match tokio::time::timeout(CALL_TIMEOUT, call).await {
        Ok(answer) => answer.map(Response::into_inner),
        Err(_elapsed) => Err(Status::deadline_exceeded("no answer in time")),
    }
}

fn with_timeout<T>(message: T) -> Request<T> {
    let mut request = Request::new(message);
    request.set_timeout(CALL_TIMEOUT);
    request
}
