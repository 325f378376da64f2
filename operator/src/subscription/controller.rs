//! The controller of `Subscription`: what triggers a reconcile, the order of its steps, and when the next one follows.

use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::jiff::Timestamp;
use kube::api::Api;
use kube::core::DeserializeGuard;
use kube::runtime::Controller;
use kube::runtime::controller::Action;
use kube::runtime::reflector::ObjectRef;
use kube::{Client, ResourceExt};
use reckon_crds::{EventStore, Subscription, condition};

use super::observe::Observation;
use super::plan::{Outcome, plan, reason};
use super::sink::LABEL_SUBSCRIPTION;
use super::store_changes::StoreChanges;
use super::stores::Stores;
use super::{act, observe, report};
use crate::reconcile::{
    self, AFTER_ACTION, ActionError as _, BACKOFF_MAX, Reconciles, SETTLED, WORKING, api,
    count_conditions, has_condition,
};
use crate::requests;
use crate::store::act::Applied;
use crate::store::context::Context as Operator;
use crate::unreadable;

/// The kind of the resource, in metrics.
pub const KIND: &str = "Subscription";

/// The conditions by which metrics count subscriptions.
const COUNTED_CONDITIONS: [&str; 6] = [
    condition::READY,
    condition::RECONCILING,
    condition::STALLED,
    condition::REGISTERED,
    condition::SINK_READY,
    condition::DELIVERING,
];

/// The maximum random delay, in percent of an interval. It spreads the reconciles of subscriptions that were created
/// together.
const JITTER_PERCENT: u64 = 20;

/// The most refreshes per second. With more subscriptions, the interval grows: each refresh can write to the API server.
const REFRESH_RATE_MAX: u64 = 20;

/// How long the subscriptions of a store share its pods and the answers that identify its nodes.
const STORE_AGE_MAX: Duration = Duration::from_secs(2);

/// Why a reconcile failed.
pub type Error = reconcile::Error<act::Error>;

/// What all reconciles share.
pub struct Context {
    /// The clients, the lease and the metrics, shared with the reconciles of stores.
    pub operator: Arc<Operator>,
    /// The shortest interval at which the numbers in the status are refreshed.
    pub refresh: Duration,
    /// How long subscriptions share the result of locating their store.
    pub store_age_max: Duration,
    pub(super) stores: Stores,
    /// The sink deployments that were last applied, by subscription.
    pub sinks: Applied<Deployment>,
    /// Apart from those of stores, so that a store that does not answer cannot delay the reconciles of stores.
    reconciles: Reconciles,
}

impl std::fmt::Debug for Context {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_struct("Context").field("refresh", &self.refresh).finish_non_exhaustive()
    }
}

impl Context {
    /// Creates the shared context.
    pub fn new(operator: Arc<Operator>, refresh: Duration) -> Self {
        let reconciles = Reconciles::new(KIND, Arc::clone(&operator.metrics));
        let (stores, sinks) = Default::default();
        Self { operator, refresh, store_age_max: STORE_AGE_MAX, stores, sinks, reconciles }
    }

    /// The interval at which the numbers in the status are refreshed.
    pub(super) fn refresh_interval(&self) -> Duration {
        self.limit_rate(self.refresh)
    }

    /// Extends an interval at which all subscriptions may be reconciled.
    fn limit_rate(&self, interval: Duration) -> Duration {
        let count = self.operator.subscriptions.count() as u64;
        interval.max(Duration::from_secs(count / REFRESH_RATE_MAX))
    }
}

/// Reconciles a subscription once: observes, plans, acts and reports. Returns when the next reconcile follows.
pub fn reconcile(
    cached: Arc<Subscription>,
    context: Arc<Context>,
) -> BoxFuture<'static, Result<Action, Error>> {
    Box::pin(async move {
        let uid = cached.uid().unwrap_or_default();
        context.reconciles.run_once(&uid, || run_once(&cached, &context)).await
    })
}

async fn reconcile_if_readable(
    watched: Arc<DeserializeGuard<Subscription>>,
    context: Arc<Context>,
) -> Result<Action, Error> {
    match &watched.0 {
        Ok(subscription) => reconcile(Arc::new(subscription.clone()), context).await,
        Err(invalid) => {
            Ok(unreadable::report::<Subscription>(&context.operator, &invalid.metadata).await)
        }
    }
}

async fn run_once(cached: &Subscription, context: &Context) -> Result<Action, Error> {
    let uid = cached.uid().unwrap_or_default();
    let observation = Box::pin(observe_as_needed(context, cached)).await;
    let Some(mut seen) = observation.map_err(Error::Observe)? else {
        context.sinks.forget(&uid);
        return Ok(Action::await_change());
    };
    if seen.subscription.metadata.uid != cached.metadata.uid {
        // The watch lacks this resource, and so perhaps an older one for the same subscription.
        return Ok(Action::requeue(SETTLED));
    }
    let mut plan = plan(&seen.observed);
    let acted = act::act(context, &mut seen, &plan).await;
    if acted.as_ref().is_ok_and(|done| done.gone) {
        context.sinks.forget(&uid);
        return Ok(Action::await_change());
    }
    if acted.as_ref().is_ok_and(|done| done.reshaped) {
        plan.verdict = plan.verdict.of_changed_deployment();
    }
    if acted.is_ok() && seen.subscription.status.is_none() && plan.verdict.sink.is_none() {
        // A new subscription is complete now. Its first status says so, which saves a write and a wait in the queue.
        let again = Box::pin(observe::observe_with(context, seen.subscription, None)).await;
        seen = again.map_err(Error::Observe)?;
        plan = super::plan::plan(&seen.observed);
    }
    let failure = acted.as_ref().err().filter(|error| !error.conflict());
    match report::report(context, &mut seen, &plan, failure).await {
        // The watch triggers a reconcile when it has the change. Until then, each refresh would conflict again.
        Err(error) if error.conflict() && plan.actions.is_empty() => {
            return Ok(Action::requeue(context.refresh_interval()));
        }
        reported => reported.map_err(Error::Report)?,
    }
    let done = acted.map_err(Error::Act)?;
    let summary = plan.verdict.summary();
    Ok(Action::requeue(match summary.outcome {
        _ if done.count > 0 || done.reshaped => AFTER_ACTION,
        // Changes of the `EventStore` trigger a reconcile. This delay is for changes that do not show there.
        Outcome::Unknown => context.limit_rate(SETTLED),
        Outcome::Working if summary.reason == reason::DELETING => SETTLED,
        Outcome::Working if summary.reason == reason::SINK_STARTING => WORKING,
        Outcome::Working | Outcome::Settled | Outcome::Stalled => {
            add_jitter(context.refresh_interval(), &uid, seen.observed.now)
        }
    }))
}

/// Refreshes a subscription without a sink from the watched resource. Actions follow only from a live one.
async fn observe_as_needed(
    context: &Context,
    cached: &Subscription,
) -> Result<Option<Observation>, requests::Error> {
    let is_applied = cached.status.as_ref().is_some_and(|status| {
        status.observed_generation == cached.metadata.generation
            && !has_condition(&status.conditions, condition::REGISTERED, "False")
    });
    if is_applied && !cached.spec.has_sink() {
        let seen = Box::pin(observe::observe_with(context, cached.clone(), None)).await?;
        if plan(&seen.observed).actions.is_empty() {
            return Ok(Some(seen));
        }
    }
    let namespace = cached.namespace().unwrap_or_default();
    observe::observe(context, &namespace, &cached.name_any()).await
}

/// An interval with a random addition of up to [`JITTER_PERCENT`].
fn add_jitter(interval: Duration, uid: &str, now: Timestamp) -> Duration {
    let moment = now.as_microsecond().to_le_bytes();
    let share = u64::from(crc32c::crc32c_append(crc32c::crc32c(uid.as_bytes()), &moment));
    let most_ms = u64::try_from(interval.as_millis()).unwrap_or(u64::MAX) / 100 * JITTER_PERCENT;
    interval + Duration::from_millis(share % most_ms.max(1))
}

/// Reconciles the subscriptions of one namespace, or of all, until the future is dropped. `watching` is a client for
/// long-lived requests.
pub(crate) async fn run(watching: Client, namespace: Option<&str>, context: Arc<Context>) {
    let subscriptions: Api<DeserializeGuard<Subscription>> = api(&watching, namespace);
    let deployments: Api<Deployment> = api(&watching, namespace);
    let stores: Api<DeserializeGuard<EventStore>> = api(&watching, namespace);
    let all = reconcile::watch_config();
    let ours = all.clone().labels(LABEL_SUBSCRIPTION);
    let controller = Controller::new(subscriptions, all.clone()).owns(deployments, ours);
    let known = controller.store();
    let (watched, shared) = (known.clone(), Arc::clone(&context));
    let changes = StoreChanges::default();
    let controller = controller.watches(stores, all, move |store| {
        let (name, namespace) = (store.name_any(), store.namespace());
        if store.0.is_ok_and(|store| !changes.affects_subscriptions(store)) {
            return Vec::new();
        }
        shared.stores.forget(namespace.as_deref().unwrap_or_default(), &name);
        let mut own = watched.state();
        let is_own = |one: &Subscription| {
            one.metadata.namespace == namespace && one.spec.store_ref.name == name
        };
        own.retain(|one| one.0.as_ref().is_ok_and(is_own));
        own.iter().map(|one| ObjectRef::from_obj(one.as_ref())).collect()
    });
    let missed = reconcile::while_any_is_new(known.clone(), |one| {
        one.0.as_ref().is_ok_and(|it| it.status.is_none())
    });
    let reconciles = controller.reconcile_all_on(missed).run(
        reconcile_if_readable,
        |subscription, error, context| context.reconciles.retry(&*subscription, error, BACKOFF_MAX),
        Arc::clone(&context),
    );
    let of_unreadable = unreadable::counted_conditions();
    let count = |subscriptions: &[Arc<DeserializeGuard<Subscription>>]| {
        let conditions = subscriptions.iter().filter_map(|one| match &one.0 {
            Ok(one) => Some(one.status.as_ref()?.conditions.as_slice()),
            Err(_) => Some(of_unreadable.as_slice()),
        });
        count_conditions(&COUNTED_CONDITIONS, &conditions)
    };
    let cache = Arc::new(known.clone());
    let synced = || context.operator.subscriptions.register(namespace, &cache);
    context.reconciles.drive(namespace, known, reconciles, synced, count).await;
}
