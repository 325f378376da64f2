//! Correct clients whose progress the liveness phase measures: a writer, a reader, followers and consumers.
//!
//! An open stream has no idle timeout. Its client moves to the next node only when the node ends the stream or does
//! not answer keep-alive pings.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::time::Duration;

use futures::{FutureExt as _, future};
use rand::rngs::StdRng;
use reckon_api::v1;
use tokio::sync::mpsc;
use tokio::time::{sleep, timeout};
use tokio_stream::wrappers::UnboundedReceiverStream;
use tonic::transport::Channel;
use turmoil::Sim;
use v1::links_client::LinksClient;
use v1::subscriptions_client::SubscriptionsClient;

use crate::client::{Answer, send};
use crate::clock::now;
use crate::delivery::plan::Choice;
use crate::history::{Action, Expected, Freshness, History, Outcome, Part};
use crate::machine::random_id;
use crate::network::SimulatedDial;

pub const HOST: &str = "probes";
/// The name of the writer's stream, and of the link that copies it.
const STREAM: &str = "probe";
const LINK_STREAM: &str = "$link:probe";
/// The number of the writer and the reader in the history.
const CLIENT: usize = 800;
/// The timeout of a call, and of the start of a stream.
const ATTEMPT: Duration = Duration::from_secs(1);
/// The pause between two appends or reads.
const CALL_PAUSE: Duration = Duration::from_millis(400);
const RETRY_PAUSE: Duration = Duration::from_millis(100);

/// The work of a probe.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Role {
    Writer,
    Reader,
    Follower,
    Consumer,
    /// Follows the stream of the link.
    Link,
}

/// One client.
#[derive(Debug)]
pub struct Probe {
    pub role: Role,
    /// The start of the last successful call, or of the append of the last received event.
    pub reached: Cell<Duration>,
    /// The nodes in the order of their use. The first one is in use.
    nodes: RefCell<Vec<String>>,
    next_version: Cell<usize>,
    last_error: RefCell<String>,
}

impl Probe {
    pub fn new(role: Role, nodes: Vec<String>) -> Self {
        Self {
            role,
            reached: Cell::default(),
            nodes: RefCell::new(nodes),
            next_version: Cell::default(),
            last_error: RefCell::default(),
        }
    }

    pub fn describe(&self) -> String {
        let (role, reached, error) = (self.role, self.reached.get(), self.last_error.borrow());
        format!("{role:?} on {} has reached {reached:?} (last error: {error})", self.node())
    }

    fn node(&self) -> String {
        self.nodes.borrow()[0].clone()
    }

    fn connect(&self) -> Channel {
        SimulatedDial::new(HOST).keep_alive_channel(&self.node())
    }
}

/// All probes of a run.
#[derive(Debug, Default)]
pub struct Probes {
    pub all: Vec<Probe>,
    /// Whether a probe moves to the next node after an error. Before the faults it stays on its first node.
    pub may_move: Cell<bool>,
    /// Whether the writer and the reader start no calls.
    pub is_idle: Cell<bool>,
    history: History,
    /// The start of the last attempt to append each version.
    sent: RefCell<Vec<Duration>>,
}

impl Probes {
    pub fn start(sim: &mut Sim<'_>, all: Vec<Probe>, history: History, rng: StdRng) -> Rc<Self> {
        let probes = Rc::new(Self { all, history, ..Self::default() });
        let (own, rng) = (Rc::clone(&probes), RefCell::new(rng));
        sim.client(HOST, async move {
            let running = own.all.iter().map(|probe| match probe.role {
                Role::Writer => own.write(probe, &rng).boxed_local(),
                Role::Reader => own.read(probe).boxed_local(),
                Role::Follower | Role::Consumer | Role::Link => own.receive(probe).boxed_local(),
            });
            future::join_all(running).await;
            Ok(())
        });
        probes
    }

    /// A follower or consumer that has not received all events.
    pub fn find_lagging(&self) -> Option<&Probe> {
        let mut streams =
            self.all.iter().filter(|it| !matches!(it.role, Role::Writer | Role::Reader));
        streams.find(|probe| probe.next_version.get() < self.sent.borrow().len())
    }

    async fn write(&self, probe: &Probe, rng: &RefCell<StdRng>) {
        let mut channel = probe.connect();
        loop {
            self.pause().await;
            let (stream, events) = (STREAM.to_owned(), vec![random_id(&mut rng.borrow_mut())]);
            let parts = vec![Part { stream, expected: Expected::Any, events, tag: None }];
            self.sent.borrow_mut().push(now());
            self.perform(probe, &mut channel, Action::Append { parts, condition: None }).await;
            *self.sent.borrow_mut().last_mut().expect("added above") = probe.reached.get();
        }
    }

    async fn read(&self, probe: &Probe) {
        let (mut channel, mut from) = (probe.connect(), 0);
        loop {
            self.pause().await;
            let action = Action::ReadAll { from, freshness: Freshness::Linearizable };
            if let Outcome::All { next_position, .. } =
                self.perform(probe, &mut channel, action).await
            {
                from = next_position;
            }
        }
    }

    async fn pause(&self) {
        sleep(CALL_PAUSE).await;
        while self.is_idle.get() {
            sleep(RETRY_PAUSE).await;
        }
    }

    /// Repeats a request until it succeeds, and records it in the history.
    async fn perform(&self, probe: &Probe, channel: &mut Channel, action: Action) -> Outcome {
        let place = self.history.invoke(CLIENT, now(), action.clone());
        let mut repeated = false;
        loop {
            let start = now();
            match timeout(ATTEMPT, Box::pin(send(channel.clone(), &action))).await {
                Ok(Answer::Certain(outcome)) if !matches!(outcome, Outcome::Refused { .. }) => {
                    probe.reached.set(start);
                    self.history.complete(place, now(), outcome.clone(), repeated);
                    return outcome;
                }
                failed => self.handle_error(probe, format!("{failed:?}")).await,
            }
            repeated = true;
            *channel = probe.connect();
        }
    }

    async fn receive(&self, probe: &Probe) {
        let subscription = format!("probe-{}", probe.node());
        while let Err(error) = create_source(probe, &subscription).await {
            self.handle_error(probe, error.to_string()).await;
        }
        loop {
            let ended = match probe.role {
                Role::Consumer => self.consume(probe, &subscription).await,
                Role::Link => self.follow(probe, LINK_STREAM).await,
                _ => self.follow(probe, STREAM).await,
            };
            let why = ended.map_or_else(|it| it.to_string(), |()| "the stream ended".to_owned());
            self.handle_error(probe, why).await;
        }
    }

    async fn follow(&self, probe: &Probe, stream: &str) -> anyhow::Result<()> {
        let kind = Some(v1::read_from::Kind::At(probe.next_version.get() as u64));
        let request = v1::FollowRequest {
            selector: Some(Choice::Stream(stream.to_owned()).selector()),
            from: Some(v1::ReadFrom { kind }),
            ..v1::FollowRequest::default()
        };
        let mut client = SubscriptionsClient::new(probe.connect());
        let mut answers = timeout(ATTEMPT, client.follow(request)).await??.into_inner();
        while let Some(answer) = answers.message().await? {
            if let Some(v1::follow_response::Message::Events(batch)) = answer.message {
                for event in &batch.events {
                    self.record_event(probe, event);
                }
            }
        }
        Ok(())
    }

    async fn consume(&self, probe: &Probe, subscription: &str) -> anyhow::Result<()> {
        use v1::consume_request::Message;
        let (requests, outgoing) = mpsc::unbounded_channel();
        let request = |message| {
            requests.send(v1::ConsumeRequest { message: Some(message) }).map_err(Box::new)
        };
        request(Message::Open(v1::OpenConsumer {
            subscription: Some(v1::SubscriptionRef::named(subscription)),
            ..v1::OpenConsumer::default()
        }))?;
        let mut client = SubscriptionsClient::new(probe.connect());
        let opening = client.consume(UnboundedReceiverStream::new(outgoing));
        let mut answers = timeout(ATTEMPT, opening).await??.into_inner();
        while let Some(answer) = answers.message().await? {
            if let Some(v1::consume_response::Message::Deliveries(batch)) = answer.message {
                for event in batch.deliveries.iter().filter_map(|it| it.event.as_ref()) {
                    self.record_event(probe, event);
                }
                let ack = batch.deliveries.iter().map(|delivery| delivery.id).collect();
                request(Message::Settle(v1::Settle { ack, ..v1::Settle::default() }))?;
            }
        }
        Ok(())
    }

    /// Only the next event is progress, so a probe stalls at a missing one.
    fn record_event(&self, probe: &Probe, event: &v1::Event) {
        let version = probe.next_version.get();
        if event.version == version as u64 {
            probe.reached.set(*self.sent.borrow().get(version).expect("no event is stored twice"));
            probe.next_version.set(version + 1);
        }
    }

    async fn handle_error(&self, probe: &Probe, error: String) {
        tracing::debug!(role = ?probe.role, node = probe.node(), error, "a probe failed");
        probe.last_error.replace(format!("at {:?} on {}: {error}", now(), probe.node()));
        if self.may_move.get() {
            probe.nodes.borrow_mut().rotate_left(1);
        }
        sleep(RETRY_PAUSE).await;
    }
}

/// Creates the subscription or the link of a probe.
async fn create_source(probe: &Probe, subscription: &str) -> anyhow::Result<()> {
    if probe.role == Role::Consumer {
        let definition = Some(v1::SubscriptionDefinition {
            name: subscription.to_owned(),
            selector: Some(Choice::Stream(STREAM.to_owned()).selector()),
            ..v1::SubscriptionDefinition::default()
        });
        let request = v1::CreateSubscriptionRequest {
            definition,
            accept_incomplete: true,
            ..Default::default()
        };
        timeout(ATTEMPT, SubscriptionsClient::new(probe.connect()).create(request)).await??;
    } else if probe.role == Role::Link {
        let definition = Some(v1::LinkDefinition {
            name: STREAM.to_owned(),
            source: Some(v1::link_definition::Source::Pattern(format!("{STREAM}*"))),
            backfill: true,
            ..v1::LinkDefinition::default()
        });
        let request = v1::CreateLinkRequest { definition, start: true, accept_incomplete: false };
        timeout(ATTEMPT, LinksClient::new(probe.connect()).create(request)).await??;
    }
    Ok(())
}
