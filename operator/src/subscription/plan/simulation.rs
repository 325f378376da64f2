//! A simulated subscription for property tests of the planner: a resource, a store and a deployment. They carry out the
//! plans, may change or disappear at any moment, and panic if a plan breaks an invariant.
//!
//! A crash of the operator is simulated by a plan of which only the first effects are carried out.

use k8s_openapi::jiff::Timestamp;
use proptest::prelude::*;
use reckon_api::v1;
use reckon_crds::SubscriptionStatus;

use super::*;
use crate::subscription::definition::filled;

/// One input of the simulation.
#[derive(Debug, Clone)]
enum Input {
    /// The operator observes, plans and carries out so many effects before it crashes.
    Reconcile(usize),
    /// The specification changes.
    SpecChange(SpecChange),
    /// The store changes without the operator.
    Store(StoreChange),
    Delete,
    DeploymentReady,
    DeploymentVanishes,
    SecretAppears,
    SecretDisappears,
    RivalAppears,
    RivalDisappears,
}

#[derive(Debug, Clone)]
enum SpecChange {
    PoolSize(u32),
    Policy(DeletionPolicy),
    Sink(Option<u32>),
}

#[derive(Debug, Clone)]
enum StoreChange {
    Serve,
    Disconnect,
    Delete,
    Vanish,
    ReturnEmpty,
    Change(u32),
    Forget,
    /// Another subscription replaces the registered one under the same name.
    Replace,
}

#[derive(Debug, Clone, Copy, PartialEq)]
enum StoreState {
    Serving,
    Unreachable,
    Deleting,
    Gone,
}

#[allow(clippy::struct_excessive_bools, reason = "each changes on its own")]
#[derive(Debug, Clone)]
struct World {
    pool_size: u32,
    policy: DeletionPolicy,
    sink: Option<u32>,
    secret: bool,
    rival: bool,
    deleting: bool,
    finalizer: bool,
    /// The resource exists.
    present: bool,
    key: Option<String>,
    store: StoreState,
    stored: Option<v1::SubscriptionDefinition>,
    /// The specified number of pods of the deployment, and whether they are up.
    deployment: Option<(u32, bool)>,
}

fn definition(pool_size: u32, key_expression: &str, sink: bool) -> v1::SubscriptionDefinition {
    filled(v1::SubscriptionDefinition {
        name: "billing".to_owned(),
        selector: Some(v1::Selector { kind: Some(v1::selector::Kind::All(true)) }),
        key_expression: key_expression.to_owned(),
        pool_size,
        sink: sink.then(|| v1::Sink { url: "http://a".to_owned(), ..v1::Sink::default() }),
        ..v1::SubscriptionDefinition::default()
    })
}

impl World {
    fn new() -> Self {
        Self {
            pool_size: 1,
            policy: DeletionPolicy::Delete,
            sink: None,
            secret: true,
            rival: false,
            deleting: false,
            finalizer: false,
            present: true,
            key: None,
            store: StoreState::Serving,
            stored: None,
            deployment: None,
        }
    }

    fn wanted(&self) -> v1::SubscriptionDefinition {
        definition(self.pool_size, "", self.sink.is_some())
    }

    /// Whether the store has a different subscription under this name.
    fn foreign(&self) -> bool {
        self.stored.as_ref().is_some_and(|stored| !stored.key_expression.is_empty())
    }

    fn observe(&self) -> Observed {
        let missing = if self.secret { Vec::new() } else { vec!["Secret billing".to_owned()] };
        Observed {
            now: Timestamp::UNIX_EPOCH,
            desired: Desired {
                store: "orders".to_owned(),
                name: "billing".to_owned(),
                definition: Ok(self.wanted()),
                sink: self.sink.map(|replicas| SinkNeeds {
                    replicas,
                    missing,
                    ..SinkNeeds::default()
                }),
                deleting: self.deleting,
                deleted_alone: false,
                accepts_incomplete: false,
                finalizer: self.finalizer,
                policy: self.policy,
            },
            status: SubscriptionStatus { key: self.key.clone(), ..SubscriptionStatus::default() },
            store: match (self.store, &self.stored) {
                (StoreState::Gone, _) => StoreView::Missing,
                (StoreState::Deleting, _) => StoreView::Deleting,
                (StoreState::Unreachable, _) => StoreView::Unreachable("no answer".to_owned()),
                (StoreState::Serving, None) => StoreView::Without,
                (StoreState::Serving, Some(stored)) => StoreView::With(Box::new(Registration {
                    subscription: v1::Subscription {
                        definition: Some(stored.clone()),
                        ..v1::Subscription::default()
                    },
                    health: None,
                })),
            },
            rival: self.rival.then(|| "older".to_owned()),
            successors: super::Successors::default(),
            sink: self.deployment.map(|(replicas, up)| SinkView {
                ours: true,
                replicas,
                available: if up { replicas } else { 0 },
                rolled_out: true,
                ..SinkView::default()
            }),
        }
    }

    /// One reconcile, of which `budget` effects are carried out. Returns whether it changed anything.
    fn reconcile(&mut self, budget: usize) -> bool {
        if !self.present {
            return false;
        }
        let observed = self.observe();
        let plan = plan(&observed);
        self.check(&observed, &plan);
        let mut left = budget;
        let mut changed = false;
        for action in &plan.actions {
            if left == 0 {
                return changed;
            }
            left -= 1;
            changed = true;
            self.carry_out(action);
        }
        if plan.apply_sink && left > 0 {
            let replicas = self.sink.expect("a sink is kept only if it is specified");
            assert!(self.secret, "pods are started without their secrets");
            assert!(self.stored.is_some(), "a sink is deployed without a subscription");
            if self.deployment.is_none_or(|(existing, _)| existing != replicas) {
                self.deployment = Some((replicas, false));
                changed = true;
            }
        }
        if plan.verdict.registered.outcome == Outcome::Settled {
            self.key = Some("key".to_owned());
        }
        changed
    }

    /// Checks the invariants of a plan.
    fn check(&self, observed: &Observed, plan: &Plan) {
        let names: Vec<&str> = plan.actions.iter().map(Action::name).collect();
        let deregisters = names.contains(&"Deregister");
        assert!(!deregisters || self.deleting, "deregistered without a deletion");
        assert!(
            !deregisters || self.policy == DeletionPolicy::Delete,
            "deregistered despite Retain"
        );
        assert!(!deregisters || !self.foreign(), "a foreign subscription is deregistered");
        assert!(
            !deregisters || !self.rival,
            "the subscription of an older resource is deregistered"
        );
        let writes = names.iter().any(|name| ["Register", "Update"].contains(name));
        assert!(!writes || !self.deleting, "a deleted resource is registered");
        assert!(!writes || !self.rival, "two resources write the same subscription");
        assert!(
            !(self.deleting && names.contains(&"AddFinalizer")),
            "a deleted resource gets a finalizer"
        );
        if self.deleting && self.finalizer {
            let blocked = !names.contains(&"RemoveFinalizer");
            let may_block = self.store == StoreState::Unreachable
                && self.policy == DeletionPolicy::Delete
                && !self.rival;
            assert!(!blocked || may_block, "the deletion is blocked: {observed:#?}");
            assert!(plan.verdict.registered.outcome == Outcome::Working);
        }
        let calls_store = deregisters || writes;
        assert!(
            !calls_store || self.store == StoreState::Serving,
            "a store that does not answer is called"
        );
    }

    fn carry_out(&mut self, action: &Action) {
        match action {
            Action::AddFinalizer => self.finalizer = true,
            Action::Register { .. } => {
                assert!(self.finalizer, "registered before the finalizer was added");
                assert_eq!(self.stored, None);
                self.stored = Some(self.wanted());
            }
            Action::Update { .. } => {
                assert!(!self.foreign(), "a foreign subscription is changed");
                self.stored = Some(self.wanted());
            }
            Action::DeleteSink => self.deployment = None,
            Action::Deregister => self.stored = None,
            Action::RemoveFinalizer => {
                self.finalizer = false;
                self.present = false;
                // The garbage collector deletes the deployment.
                self.deployment = None;
            }
        }
    }

    fn handle(&mut self, input: &Input) {
        match input {
            Input::Reconcile(budget) => {
                self.reconcile(*budget);
            }
            Input::SpecChange(SpecChange::PoolSize(size)) => self.pool_size = *size,
            Input::SpecChange(SpecChange::Policy(policy)) => self.policy = *policy,
            Input::SpecChange(SpecChange::Sink(replicas)) => self.sink = *replicas,
            Input::Store(change) => self.change_store(change),
            Input::Delete => {
                self.deleting = true;
                if !self.finalizer {
                    self.present = false;
                    self.deployment = None;
                }
            }
            Input::DeploymentReady => {
                self.deployment = self.deployment.map(|(replicas, _)| (replicas, true));
            }
            Input::DeploymentVanishes => self.deployment = None,
            Input::SecretAppears => self.secret = true,
            Input::SecretDisappears => self.secret = false,
            Input::RivalAppears => self.rival = true,
            Input::RivalDisappears => self.rival = false,
        }
    }

    fn change_store(&mut self, change: &StoreChange) {
        match change {
            StoreChange::Serve if self.store == StoreState::Unreachable => {
                self.store = StoreState::Serving;
            }
            StoreChange::Disconnect if self.store == StoreState::Serving => {
                self.store = StoreState::Unreachable;
            }
            StoreChange::Delete if self.store != StoreState::Gone => {
                self.store = StoreState::Deleting;
            }
            StoreChange::Vanish if self.store == StoreState::Deleting => {
                self.store = StoreState::Gone;
                self.stored = None;
            }
            StoreChange::ReturnEmpty if self.store == StoreState::Gone => {
                self.store = StoreState::Unreachable;
            }
            StoreChange::Change(size) => {
                if let Some(stored) = &mut self.stored {
                    stored.pool_size = *size;
                }
            }
            StoreChange::Forget => self.stored = None,
            StoreChange::Replace if self.stored.is_some() => {
                self.stored = Some(definition(1, "event.id", false));
            }
            _ => {}
        }
    }

    /// Makes the store and the sink available, and reconciles until nothing changes.
    fn run_until_settled(&mut self) {
        (self.secret, self.rival) = (true, false);
        if self.store != StoreState::Serving {
            if [StoreState::Deleting, StoreState::Gone].contains(&self.store) {
                self.stored = None;
            }
            self.store = StoreState::Serving;
        }
        for _ in 0..20 {
            self.handle(&Input::DeploymentReady);
            if !self.reconcile(usize::MAX) {
                return;
            }
        }
        panic!("the subscription does not settle: {self:#?}");
    }

    /// Checks the invariants of a settled subscription.
    fn check_settled(&self) {
        if !self.present {
            assert_eq!(self.deployment, None);
            return;
        }
        assert!(!self.deleting, "a deletion is blocked");
        let plan = plan(&self.observe());
        if self.foreign() {
            assert_eq!(plan.verdict.summary().reason, reason::CONFLICT);
            return;
        }
        assert_eq!(plan.verdict.summary().outcome, Outcome::Settled, "{plan:#?}");
        assert_eq!(self.stored, Some(self.wanted()));
        assert_eq!(self.deployment.map(|(replicas, _)| replicas), self.sink);
    }
}

fn input() -> impl Strategy<Value = Input> {
    let spec_change = prop_oneof![
        (1..4_u32).prop_map(SpecChange::PoolSize),
        prop_oneof![Just(DeletionPolicy::Delete), Just(DeletionPolicy::Retain)]
            .prop_map(SpecChange::Policy),
        proptest::option::of(0..3_u32).prop_map(SpecChange::Sink),
    ];
    let store_change = prop_oneof![
        4 => Just(StoreChange::Serve),
        2 => Just(StoreChange::Disconnect),
        1 => Just(StoreChange::Delete),
        1 => Just(StoreChange::Vanish),
        2 => Just(StoreChange::ReturnEmpty),
        2 => (1..4_u32).prop_map(StoreChange::Change),
        1 => Just(StoreChange::Forget),
        1 => Just(StoreChange::Replace),
    ];
    prop_oneof![
        8 => (0..4_usize).prop_map(Input::Reconcile),
        6 => Just(Input::Reconcile(usize::MAX)),
        4 => spec_change.prop_map(Input::SpecChange),
        5 => store_change.prop_map(Input::Store),
        1 => Just(Input::Delete),
        3 => Just(Input::DeploymentReady),
        1 => Just(Input::DeploymentVanishes),
        1 => Just(Input::SecretAppears),
        1 => Just(Input::SecretDisappears),
        1 => Just(Input::RivalAppears),
        2 => Just(Input::RivalDisappears),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 2_000, failure_persistence: None, ..ProptestConfig::default() })]

    /// For all inputs and all crashes of the operator: retained subscriptions are kept, foreign subscriptions are not
    /// changed, and no deletion waits for a store that will never answer. In the end the store has the specified
    /// subscription.
    #[test]
    fn invariants_hold_for_all_failures_and_crashes(
        inputs in proptest::collection::vec(input(), 0..100),
    ) {
        let mut world = World::new();
        for input in &inputs {
            world.handle(input);
        }
        world.run_until_settled();
        world.check_settled();
    }
}

#[test]
fn retained_subscription_is_adopted_by_the_next_resource() {
    let mut world = World { policy: DeletionPolicy::Retain, ..World::new() };
    world.run_until_settled();
    world.handle(&Input::Delete);
    world.run_until_settled();
    assert!(!world.present);
    let kept = world.stored.clone().expect("a retained subscription");
    let mut next = World { stored: Some(kept.clone()), ..World::new() };
    next.run_until_settled();
    next.check_settled();
    assert_eq!(next.stored, Some(kept));
}
