//! A simulated `Subscriptions` service of the nodes in [`super::nodes`], with the calls that the operator uses.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};

use reckon_api::Reason;
use reckon_api::testing::partial::subscriptions_server::Subscriptions;
use reckon_api::v1::subscription_ref::Kind;
use reckon_api::v1::*;
use reckon_operator::subscription::definition::{difference, filled};
use tonic::{Request, Response, Status};

/// The subscriptions of a store, shared by its nodes.
#[derive(Clone, Default)]
pub struct FakeSubscriptions {
    state: Arc<Mutex<State>>,
}

#[derive(Default)]
struct State {
    unreachable: bool,
    refuses: bool,
    /// Refuses a creation without `accept_incomplete`.
    lack: Option<Status>,
    forces_pool_size_one: bool,
    subscriptions: BTreeMap<String, Subscription>,
    health: BTreeMap<String, SubscriptionHealth>,
    /// The names of the calls that change a subscription, in order.
    changes: Vec<&'static str>,
}

impl FakeSubscriptions {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("no test panics with the lock")
    }

    /// Sets whether the service answers no calls.
    pub fn set_unreachable(&self, unreachable: bool) {
        self.lock().unreachable = unreachable;
    }

    /// Sets whether the service refuses all definitions.
    pub fn set_refuses(&self, refuses: bool) {
        self.lock().refuses = refuses;
    }

    /// From now on every new subscription would lack events.
    pub fn remove_events(&self) {
        self.lock().lack = Some(Reason::EventsMissing.plain("The subscription would lack events."));
    }

    /// From now on stores every definition with a pool size of 1.
    pub fn force_pool_size_one(&self) {
        self.lock().forces_pool_size_one = true;
    }

    /// Adds or replaces a subscription without the operator.
    pub fn put(&self, definition: SubscriptionDefinition) {
        self.lock().put(definition);
    }

    /// Deletes a subscription without the operator.
    pub fn forget(&self, name: &str) {
        self.lock().subscriptions.remove(name);
    }

    pub fn definition(&self, name: &str) -> Option<SubscriptionDefinition> {
        self.lock().subscriptions.get(name).and_then(|one| one.definition.clone())
    }

    /// Sets the health of a subscription.
    pub fn set_health(&self, health: SubscriptionHealth) {
        self.lock().health.insert(health.name.clone(), health);
    }

    /// The requested changes, in order.
    pub fn changes(&self) -> Vec<&'static str> {
        self.lock().changes.clone()
    }

    fn answering(&self) -> Result<MutexGuard<'_, State>, Status> {
        let state = self.lock();
        if state.unreachable {
            return Err(Reason::NoQuorum.plain("No leader is known."));
        }
        Ok(state)
    }

    fn changing(&self, change: &'static str) -> Result<MutexGuard<'_, State>, Status> {
        let mut state = self.answering()?;
        state.changes.push(change);
        if state.refuses && change != "Delete" {
            return Err(Reason::InvalidExpression.plain("keyExpression is not a valid expression."));
        }
        Ok(state)
    }
}

impl State {
    fn put(&mut self, mut definition: SubscriptionDefinition) -> Subscription {
        if self.forces_pool_size_one {
            definition.pool_size = 1;
        }
        let name = definition.name.clone();
        let existing = self.subscriptions.get(&name).and_then(|it| it.definition.as_ref());
        definition.hold_key.get_or_insert(existing.is_none_or(SubscriptionDefinition::hold_key));
        let subscription = Subscription {
            key: format!("key-of-{name}"),
            definition: Some(filled(definition)),
            checkpoint: Some(SubscriptionCheckpoint { next_position: 7, ..Default::default() }),
            ..Subscription::default()
        };
        self.subscriptions.insert(name, subscription.clone());
        subscription
    }

    fn find(&self, subscription: Option<SubscriptionRef>) -> Result<&Subscription, Status> {
        let Some(Kind::Name(name)) = subscription.and_then(|one| one.kind) else {
            panic!("the operator must send a name")
        };
        let gone = || Reason::SubscriptionNotFound.plain("There is no such subscription.");
        self.subscriptions.get(&name).ok_or_else(gone)
    }
}

#[tonic::async_trait]
impl Subscriptions for FakeSubscriptions {
    async fn create(
        &self,
        request: Request<CreateSubscriptionRequest>,
    ) -> Result<Response<CreateSubscriptionResponse>, Status> {
        let request = request.into_inner();
        let definition = request.definition.expect("a definition");
        let mut state = self.changing("Create")?;
        if let Some(existing) = state.subscriptions.get(&definition.name) {
            let stored = existing.definition.clone().unwrap_or_default();
            if !difference(&definition, &stored).is_none() {
                return Err(Reason::SubscriptionExists.plain("Another subscription has this name."));
            }
            let subscription = Some(existing.clone());
            return Ok(Response::new(CreateSubscriptionResponse {
                subscription,
                ..Default::default()
            }));
        }
        if let Some(lack) = state.lack.clone().filter(|_| !request.accept_incomplete) {
            return Err(lack);
        }
        let subscription = Some(state.put(definition));
        Ok(Response::new(CreateSubscriptionResponse {
            doubt: false,
            subscription,
            created: true,
            left_out: None,
        }))
    }

    async fn update(
        &self,
        request: Request<UpdateSubscriptionRequest>,
    ) -> Result<Response<UpdateSubscriptionResponse>, Status> {
        let definition = request.into_inner().definition.expect("a definition");
        let mut state = self.changing("Update")?;
        let name = SubscriptionRef { kind: Some(Kind::Name(definition.name.clone())) };
        let stored = state.find(Some(name))?.definition.clone().unwrap_or_default();
        if !difference(&definition, &stored).fixed.is_empty() {
            return Err(Reason::InvalidArgument.plain("This field cannot change."));
        }
        let subscription = Some(state.put(definition));
        Ok(Response::new(UpdateSubscriptionResponse { subscription, changed: true }))
    }

    async fn get(
        &self,
        request: Request<GetSubscriptionRequest>,
    ) -> Result<Response<GetSubscriptionResponse>, Status> {
        let state = self.answering()?;
        let subscription = Some(state.find(request.into_inner().subscription)?.clone());
        Ok(Response::new(GetSubscriptionResponse { subscription }))
    }

    async fn delete(
        &self,
        request: Request<DeleteSubscriptionRequest>,
    ) -> Result<Response<DeleteSubscriptionResponse>, Status> {
        let mut state = self.changing("Delete")?;
        let found = state.find(request.into_inner().subscription)?.definition.clone();
        state.subscriptions.remove(&found.expect("a definition").name);
        Ok(Response::new(DeleteSubscriptionResponse {}))
    }

    async fn health(
        &self,
        request: Request<SubscriptionHealthRequest>,
    ) -> Result<Response<SubscriptionHealthResponse>, Status> {
        let state = self.answering()?;
        let definition = state.find(request.into_inner().subscription)?.definition.clone();
        let name = definition.expect("a definition").name;
        let idle = SubscriptionHealth {
            name: name.clone(),
            mode: SubscriptionMode::Idle.into(),
            ..SubscriptionHealth::default()
        };
        let health = state.health.get(&name).cloned().unwrap_or(idle);
        Ok(Response::new(SubscriptionHealthResponse { subscriptions: vec![health] }))
    }
}
