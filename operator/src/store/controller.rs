//! The controller of `EventStore`: what triggers a reconcile, the order of its steps, and when the next one follows.

use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::Pod;
use kube::api::Api;
use kube::core::DeserializeGuard;
use kube::runtime::Controller;
use kube::runtime::controller::Action;
use kube::runtime::reflector::ObjectRef;
use kube::{Client, ResourceExt};
use reckon_crds::{EventStore, Subscription, condition};

pub use super::context::{Context, KIND};
use super::observe::Observation;
use super::plan::{Outcome, Plan, plan};
use super::resources::LABEL_STORE;
use super::{act, definitions, observe, report, turns};
use crate::reconcile::{
    self, AFTER_ACTION, ActionError as _, BACKOFF_MAX, SETTLED, WORKING, api, count_conditions,
    has_condition,
};
use crate::unreadable;

/// The conditions by which metrics count stores.
const COUNTED_CONDITIONS: [&str; 16] = [
    condition::READY,
    condition::RECONCILING,
    condition::STALLED,
    condition::INITIALISED,
    condition::QUORUM,
    condition::CONSISTENT,
    condition::FILES_INTACT,
    condition::STORAGE_READY,
    condition::FEATURE_LEVEL_RAISED,
    condition::BACKED_UP,
    condition::RETENTION_APPLIED,
    condition::ARCHIVE_CONFIGURED,
    condition::READ_REPLICAS_READY,
    condition::DEFINITIONS_APPLIED,
    condition::LINKS_RUNNING,
    condition::SECURED,
];

/// The delay during an election: the leader label depends on its result.
const WITHOUT_LEADER: Duration = Duration::from_millis(500);
/// The delay for a paused store.
const PAUSED: Duration = Duration::from_secs(15);

/// Why a reconcile failed.
pub type Error = reconcile::Error<act::Error>;

/// Reconciles a store once: observes, plans, acts and reports. Returns when the next reconcile follows.
pub fn reconcile(
    cached: Arc<EventStore>,
    context: Arc<Context>,
) -> BoxFuture<'static, Result<Action, Error>> {
    Box::pin(async move {
        let uid = cached.uid().unwrap_or_default();
        context.reconciles.run_once(&uid, || run_once(&cached, &context)).await
    })
}

async fn reconcile_if_readable(
    watched: Arc<DeserializeGuard<EventStore>>,
    context: Arc<Context>,
) -> Result<Action, Error> {
    match &watched.0 {
        Ok(store) => reconcile(Arc::new(store.clone()), context).await,
        Err(invalid) => {
            // It must not keep other stores from their upgrade.
            context.turns.end(&watched.uid().unwrap_or_default());
            Ok(unreadable::report::<EventStore>(&context, &invalid.metadata).await)
        }
    }
}

async fn run_once(cached: &EventStore, context: &Context) -> Result<Action, Error> {
    let namespace = cached.namespace().unwrap_or_default();
    let observation = observe::observe(context, &namespace, &cached.name_any()).await;
    let Some(mut seen) = observation.map_err(Error::Observe)? else {
        context.forget(cached);
        return Ok(Action::await_change());
    };
    Box::pin(plan_definitions(context, &mut seen)).await.map_err(Error::Observe)?;
    let mut plan = plan_one_upgrade_at_a_time(context, &mut seen);
    if let Some(next) = &seen.definitions {
        next.restrict(&mut plan.verdict);
    }
    if seen.store.status.is_none() && !seen.observed.desired.deleting {
        // Users see conditions before the first action, which may take long.
        report::report(context, &mut seen, &plan, None).await.map_err(Error::Report)?;
    }
    let acted = act::act(context, &mut seen, &plan).await;
    if acted.as_ref().is_ok_and(|done| done.gone) {
        context.forget(cached);
        return Ok(Action::await_change());
    }
    if acted.as_ref().is_ok_and(|done| done.reshaped) {
        plan.verdict = plan.verdict.of_changed_objects();
    }
    if let Some(replicas) = &mut plan.read_replicas {
        Box::pin(act::act_on_read_replicas(context, &mut seen, replicas)).await;
    }
    let failure = acted.as_ref().err().filter(|error| !error.conflict());
    report::report(context, &mut seen, &plan, failure).await.map_err(Error::Report)?;
    Box::pin(definitions::apply(context, &seen)).await;
    let done = acted.map_err(Error::Act)?;
    let delay = requeue_delay(&plan, done.count > 0 || done.reshaped);
    let is_loading = seen.security.report.as_ref().is_some_and(|report| report.is_loading);
    // One refused definition stalls the store, but must not delay the others.
    let is_defining = seen.definitions.as_ref().is_some_and(|next| !next.changes.is_empty());
    let is_working = is_loading || is_defining;
    Ok(Action::requeue(if is_working { delay.min(WORKING) } else { delay }))
}

/// Plans the definitions, and adds to the observation what changed retention rules must wait for.
async fn plan_definitions(context: &Context, seen: &mut Observation) -> Result<(), observe::Error> {
    let subscriptions = definitions::awaited_subscriptions(context, seen).await?;
    let found = definitions::observe(context, seen, subscriptions.clone()).await?;
    seen.definitions = found.map(|it| definitions::plan(&seen.store, &it));
    if let Some(retention) = &mut seen.observed.retention {
        retention.awaited =
            seen.definitions.as_ref().and_then(definitions::Plan::awaited).or(subscriptions);
    }
    Ok(())
}

/// Plans, but delays the operator's new image for a store while another store is getting it.
fn plan_one_upgrade_at_a_time(context: &Context, seen: &mut Observation) -> Plan {
    let decided = plan(&seen.observed);
    let (uid, turns) = (seen.store.uid().unwrap_or_default(), &context.turns);
    if !turns::is_needed(turns.has(&uid), &seen.observed, &decided.verdict) {
        turns.end(&uid);
        return decided;
    }
    let store = format!("{}/{}", seen.store.namespace().unwrap_or_default(), seen.store.name_any());
    match turns.take(&uid, store) {
        Ok(()) => decided,
        Err(first) => {
            seen.observed.upgraded_first = Some(first);
            plan(&seen.observed)
        }
    }
}

/// The delay until the next reconcile.
fn requeue_delay(plan: &Plan, changed: bool) -> Duration {
    match plan.verdict.outcome {
        _ if changed => AFTER_ACTION,
        Outcome::Working if plan.verdict.quorum == Some(false) => WITHOUT_LEADER,
        Outcome::Working => WORKING,
        Outcome::Settled | Outcome::Stalled => SETTLED,
        Outcome::Paused => PAUSED,
    }
}

/// The other duties of a store go on after a failed action, so they must not wait for a long backoff.
const fn backoff_max(error: &Error) -> Duration {
    if matches!(error, Error::Act(_)) { SETTLED } else { BACKOFF_MAX }
}

/// Reconciles the stores of one namespace, or of all, until the future is dropped. `watching` is a client for
/// long-lived requests; `synced` is called when the initial lists are complete.
pub(crate) async fn run(
    watching: Client,
    namespace: Option<&str>,
    context: Arc<Context>,
    synced: impl FnOnce() + Send,
) {
    let stores: Api<DeserializeGuard<EventStore>> = api(&watching, namespace);
    let sets: Api<StatefulSet> = api(&watching, namespace);
    let pods: Api<Pod> = api(&watching, namespace);
    let all = reconcile::watch_config();
    let ours = all.clone().labels(LABEL_STORE);
    let controller = Controller::new(stores, all.clone()).owns(sets, ours.clone()).watches(
        pods,
        ours,
        |pod: Pod| {
            let store = pod.labels().get(LABEL_STORE).cloned();
            store.map(|name| ObjectRef::new(&name).within(&pod.namespace().unwrap_or_default()))
        },
    );
    // A new sink waits for its grant.
    let subscriptions: Api<DeserializeGuard<Subscription>> = api(&watching, namespace);
    let controller = controller.watches(subscriptions, all, |watched| {
        let one = watched.0.ok()?;
        let status = one.status.as_ref();
        let is_ready =
            status.is_some_and(|it| has_condition(&it.conditions, condition::SINK_READY, "True"));
        let is_new = one.spec.has_sink() && !is_ready;
        let namespace = one.namespace().unwrap_or_default();
        is_new.then(|| ObjectRef::new(&one.spec.store_ref.name).within(&namespace))
    });
    let known = controller.store();
    let missed = reconcile::while_any_is_new(known.clone(), |one| {
        one.0.as_ref().is_ok_and(|it| it.status.is_none())
    });
    let reconciles = controller.reconcile_all_on(missed).run(
        reconcile_if_readable,
        |store, error, context| context.reconciles.retry(&*store, error, backoff_max(error)),
        Arc::clone(&context),
    );
    let of_unreadable = unreadable::counted_conditions();
    let count = |stores: &[Arc<DeserializeGuard<EventStore>>]| {
        let conditions = stores.iter().filter_map(|store| match &store.0 {
            Ok(store) => Some(store.status.as_ref()?.conditions.as_slice()),
            Err(_) => Some(of_unreadable.as_slice()),
        });
        count_conditions(&COUNTED_CONDITIONS, &conditions)
    };
    context.reconciles.drive(namespace, known, reconciles, synced, count).await;
}
