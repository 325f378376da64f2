//! Deliveries of a run: subscriptions with misbehaving consumers, and followers. Ledgers record their requests and
//! answers for `checks`.
//!
//! Each subscription has its own simulated host, which runs its consumers and its keeper. The followers share one host.
//! A keeper creates its subscription, reads its checkpoint, replays and discards parked events, and checks at the end
//! whether all events are processed. Consumers behave correctly after the faults of the run have ended.

pub mod ledger;
pub mod plan;

mod consumer;
mod follower;
mod keeper;

use std::cell::{Cell, RefCell};
use std::rc::Rc;

use futures::future;
use serde::{Deserialize, Serialize};
use turmoil::Sim;

use crate::history::{History, Seen};
use crate::scenario::Scenario;
use ledger::{FollowerLedger, FollowerNote, Ledger, Note};
use plan::{FollowerPlan, Plan, SubscriptionPlan};

/// One subscription of a run, with the requests and answers of its consumers and keeper.
#[derive(Debug, Clone)]
pub struct SubscriptionRun {
    pub planned: SubscriptionPlan,
    pub ledger: Ledger,
    /// The condition that the keeper waits for. Empty when it has finished.
    pub stage: Rc<RefCell<String>>,
}

/// One follower of a run, with its answers.
#[derive(Debug, Clone)]
pub struct FollowerRun {
    pub planned: FollowerPlan,
    pub ledger: FollowerLedger,
    pub stage: Rc<RefCell<String>>,
}

/// The state of the run that consumers, keepers and followers share.
#[derive(Debug, Clone)]
struct SharedState {
    nodes: Rc<RefCell<Vec<String>>>,
    history: History,
    /// Whether the faults have ended and clients must stop.
    ending: Rc<Cell<bool>>,
}

/// Numbers of deliveries in a run.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
pub struct Counts {
    /// Accepted calls of `Consume`.
    pub consumers: usize,
    pub delivered: usize,
    /// Deliveries that are not the first attempt.
    pub redelivered: usize,
    /// Deliveries of replayed events.
    pub replayed: usize,
    pub resets: usize,
    /// Events that followers received.
    pub followed: usize,
}

impl Counts {
    /// Adds the numbers of another run.
    pub const fn add(&mut self, other: &Self) {
        self.consumers += other.consumers;
        self.delivered += other.delivered;
        self.redelivered += other.redelivered;
        self.replayed += other.replayed;
        self.resets += other.resets;
        self.followed += other.followed;
    }
}

/// All deliveries of a run.
#[derive(Debug, Clone, Default)]
pub struct Deliveries {
    pub subscriptions: Vec<SubscriptionRun>,
    pub followers: Vec<FollowerRun>,
    /// The number of subscriptions and followers that have not finished.
    open: Rc<Cell<usize>>,
}

impl Deliveries {
    /// Starts the subscriptions and followers of the scenario.
    pub fn start(
        sim: &mut Sim<'_>,
        scenario: &Scenario,
        nodes: &Rc<RefCell<Vec<String>>>,
        history: &History,
        ending: &Rc<Cell<bool>>,
    ) -> Self {
        let shared = SharedState {
            nodes: Rc::clone(nodes),
            history: history.clone(),
            ending: Rc::clone(ending),
        };
        let Plan { subscriptions, followers } = &scenario.deliveries;
        let mut all = Self::default();
        for (number, planned) in subscriptions.iter().enumerate() {
            let consumed = SubscriptionRun {
                planned: planned.clone(),
                ledger: Ledger::default(),
                stage: Rc::default(),
            };
            all.subscriptions.push(consumed.clone());
            all.open.update(|open| open + 1);
            all.start_subscription(sim, scenario, number as u64, consumed, &shared);
        }
        let mut following = Vec::new();
        for (number, planned) in followers.iter().enumerate() {
            let followed = FollowerRun {
                planned: planned.clone(),
                ledger: FollowerLedger::default(),
                stage: Rc::default(),
            };
            all.followers.push(followed.clone());
            all.open.update(|open| open + 1);
            let rng = scenario.generator_for(300 + number as u64);
            let open = Rc::clone(&all.open);
            let following_one = follower::run(followed, shared.clone(), rng);
            following.push(async move {
                following_one.await;
                open.update(|open| open - 1);
            });
        }
        if !following.is_empty() {
            sim.client("followers", async move {
                future::join_all(following).await;
                Ok(())
            });
        }
        all
    }

    fn start_subscription(
        &self,
        sim: &mut Sim<'_>,
        scenario: &Scenario,
        number: u64,
        consumed: SubscriptionRun,
        shared: &SharedState,
    ) {
        let host = format!("subscription-{number}");
        let done = Rc::new(Cell::new(false));
        let first_part = 400 + 100 * number;
        let consumers = (0_u64..).zip(consumed.planned.consumers.clone());
        let consumers: Vec<_> = consumers
            .map(|(consumer, planned)| {
                let rng = scenario.generator_for(first_part + 1 + consumer);
                consumer::run(
                    host.clone(),
                    (consumer, planned),
                    consumed.clone(),
                    shared.clone(),
                    Rc::clone(&done),
                    rng,
                )
            })
            .collect();
        let keeping =
            keeper::run(host.clone(), consumed, shared.clone(), scenario.generator_for(first_part));
        let open = Rc::clone(&self.open);
        sim.client(host.as_str(), async move {
            let keeping = async {
                keeping.await;
                done.set(true);
            };
            Box::pin(future::join(keeping, future::join_all(consumers))).await;
            open.update(|open| open - 1);
            Ok(())
        });
    }

    /// Whether all subscriptions and followers have finished.
    pub fn is_done(&self) -> bool {
        self.open.get() == 0
    }

    /// All events that consumers and followers received.
    pub fn seen(&self) -> Vec<Seen> {
        let mut all = Vec::new();
        for consumed in &self.subscriptions {
            all.extend(consumed.ledger.notes().iter().filter_map(|note| match note {
                Note::Delivered { delivery, .. } => Some(delivery.seen.clone()),
                _ => None,
            }));
        }
        for followed in &self.followers {
            all.extend(followed.ledger.notes().iter().filter_map(|note| match note {
                FollowerNote::Received(seen) => Some(seen.clone()),
                _ => None,
            }));
        }
        all
    }

    /// Prints the ledgers of all subscriptions as trace messages (`RUST_LOG=simulation=trace`).
    pub fn trace_ledgers(&self) {
        for SubscriptionRun { planned, ledger, .. } in &self.subscriptions {
            for (place, note) in ledger.notes().iter().enumerate() {
                tracing::trace!(subscription = planned.name, place, ?note);
            }
        }
    }

    /// Counts the deliveries of the run.
    pub fn counts(&self) -> Counts {
        let mut counts = Counts::default();
        for consumed in &self.subscriptions {
            for note in consumed.ledger.notes().iter() {
                match note {
                    Note::Opened { .. } => counts.consumers += 1,
                    Note::Delivered { delivery, .. } => {
                        counts.delivered += 1;
                        counts.redelivered += usize::from(delivery.attempt > 1);
                        counts.replayed += usize::from(delivery.replayed);
                    }
                    Note::Reset { .. } => counts.resets += 1,
                    _ => {}
                }
            }
        }
        let is_event = |note: &&FollowerNote| matches!(note, FollowerNote::Received(_));
        for followed in &self.followers {
            counts.followed += followed.ledger.notes().iter().filter(is_event).count();
        }
        counts
    }

    /// The conditions that keepers and followers wait for.
    pub fn unmet_conditions(&self) -> Vec<String> {
        let consumed = self.subscriptions.iter().map(|it| &it.stage);
        let stages = consumed.chain(self.followers.iter().map(|it| &it.stage));
        let stages = stages.map(|stage| stage.borrow().clone());
        stages.filter(|stage| !stage.is_empty()).collect()
    }
}
