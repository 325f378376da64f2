//! The reconcile loop that both resources share: how many reconciles run at once, their metrics, and the backoff after
//! failures.

use std::collections::{BTreeMap, HashMap};
use std::fmt::Display;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use futures::{Stream, StreamExt as _};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::ResourceExt;
use kube::api::Api;
use kube::runtime::controller::Action;
use kube::runtime::reflector::{self, Store};
use kube::runtime::watcher;
use tokio::sync::Semaphore;
use tokio::time::Instant;
use tracing::{debug, info, warn};

use crate::metrics::{Metrics, Summary};
use crate::requests;

/// The maximum number of concurrent reconciles of one kind.
const RECONCILES_MAX: usize = 4;

/// How long a watch lasts before it is renewed, in seconds. A dead connection is detected shortly after.
const WATCH_SECONDS: u32 = 30;

/// The delay after an action: the next step waits for its effect.
pub const AFTER_ACTION: Duration = Duration::from_millis(100);
/// The delay while an operation is in progress.
pub const WORKING: Duration = Duration::from_secs(1);
/// The delay for a resource that matches its specification.
pub const SETTLED: Duration = Duration::from_secs(5);

/// The backoff after the first failure. It doubles with each further failure.
const BACKOFF_MIN: Duration = Duration::from_millis(500);
/// The maximum backoff.
pub const BACKOFF_MAX: Duration = Duration::from_mins(1);

/// Why a reconcile failed. `A` is the error of the resource's actions.
#[derive(Debug, thiserror::Error)]
pub enum Error<A> {
    /// The resource could not be observed.
    #[error("observing the resource: {0}")]
    Observe(requests::Error),
    /// An action failed.
    #[error("{0}")]
    Act(A),
    /// The status could not be written.
    #[error("writing the status: {0}")]
    Report(requests::Error),
}

/// What the loop decides by the error of an action.
pub trait ActionError: Display {
    /// Whether a retry may succeed without a change by a person.
    fn retryable(&self) -> bool;

    /// Whether another client changed an object meanwhile.
    fn conflict(&self) -> bool;
}

impl<A: ActionError> Error<A> {
    /// Whether a retry may succeed without a change by a person.
    pub fn retryable(&self) -> bool {
        match self {
            Self::Act(error) => error.retryable(),
            Self::Observe(error) | Self::Report(error) => error.retryable(),
        }
    }

    /// The reason in metrics.
    const fn reason(&self) -> &'static str {
        match self {
            Self::Observe(_) => "observe",
            Self::Act(_) => "act",
            Self::Report(_) => "report",
        }
    }

    /// Whether another client changed an object meanwhile. This is not a failure: the reconcile is repeated.
    fn conflict(&self) -> bool {
        match self {
            Self::Act(error) => error.conflict(),
            Self::Report(error) => error.conflict(),
            Self::Observe(_) => false,
        }
    }
}

/// The state that all reconciles of one kind share.
#[derive(Debug)]
pub struct Reconciles {
    kind: &'static str,
    metrics: Arc<Metrics>,
    permits: Semaphore,
    /// The number of failures since the last success, by UID.
    failures: Mutex<HashMap<String, u32>>,
    /// Since when a resource has waited for a reconcile that writes its status, by UID.
    waiting: Mutex<HashMap<String, Instant>>,
}

impl Reconciles {
    /// `kind` is the resource's kind, as in metrics.
    pub fn new(kind: &'static str, metrics: Arc<Metrics>) -> Self {
        let permits = Semaphore::new(RECONCILES_MAX);
        Self { kind, metrics, permits, failures: Mutex::default(), waiting: Mutex::default() }
    }

    /// Runs the steps of one reconcile as soon as fewer than [`RECONCILES_MAX`] others run.
    pub async fn run_once<A: ActionError, F: Future<Output = Result<Action, Error<A>>>>(
        &self,
        uid: &str,
        steps: impl FnOnce() -> F,
    ) -> Result<Action, Error<A>> {
        let waiting = || self.waiting.lock().unwrap_or_else(PoisonError::into_inner);
        waiting().entry(uid.to_owned()).or_insert_with(Instant::now);
        let _permit = self.permits.acquire().await.expect("the semaphore is never closed");
        let begun = Instant::now();
        // The steps are large, and thousands of reconciles can wait.
        let result = Box::pin(steps()).await;
        let failed = result.as_ref().err().map(Error::reason);
        self.metrics.reconciled(self.kind, begun.elapsed(), failed);
        // The conditions name a failed action.
        if matches!(result, Ok(_) | Err(Error::Act(_))) {
            waiting().remove(uid);
        }
        match result {
            Ok(action) => {
                self.failures.lock().unwrap_or_else(PoisonError::into_inner).remove(uid);
                Ok(action)
            }
            Err(error) if error.conflict() => {
                debug!(%error, "another client changed an object; the reconcile is repeated");
                Ok(Action::requeue(AFTER_ACTION))
            }
            Err(error) => Err(error),
        }
    }

    /// Logs a failed reconcile, and returns when it is retried.
    pub fn retry<A: ActionError>(
        &self,
        resource: &impl ResourceExt,
        error: &Error<A>,
        delay_max: Duration,
    ) -> Action {
        let delay = self.backoff(&resource.uid().unwrap_or_default()).min(delay_max);
        warn!(
            kind = self.kind, name = resource.name_any(), namespace = resource.namespace(), %error,
            retryable = error.retryable(), "the reconcile failed; it is retried in {delay:?}"
        );
        Action::requeue(delay)
    }

    /// Counts a failure of the resource with this UID, and returns the backoff.
    fn backoff(&self, uid: &str) -> Duration {
        let mut failures = self.failures.lock().unwrap_or_else(PoisonError::into_inner);
        let count = failures.entry(uid.to_owned()).or_default();
        let delay = BACKOFF_MIN.saturating_mul(1 << (*count).min(10));
        *count += 1;
        delay
    }

    /// Drives a controller until the future is dropped. `synced` is called when the initial lists are complete, `count`
    /// at a steady interval for the metrics.
    pub async fn drive<K, T, E>(
        &self,
        namespace: Option<&str>,
        known: Store<K>,
        controller: impl Stream<Item = Result<T, E>>,
        synced: impl FnOnce() + Send,
        count: impl Fn(&[Arc<K>]) -> ConditionCounts,
    ) where
        K: reflector::Lookup<DynamicType = ()> + Clone + 'static,
        E: Display,
    {
        let reconciles = controller.for_each(|result| {
            if let Err(error) = result {
                debug!(%error, "the controller reported an error");
            }
            std::future::ready(())
        });
        let counting = async {
            let begun = Instant::now();
            while tokio::time::timeout(SETTLED, known.wait_until_ready()).await.is_err() {
                let summary = Summary { unreconciled: begun.elapsed(), ..Summary::default() };
                self.metrics.set_summary(self.kind, namespace, summary);
            }
            info!(namespace, kind = self.kind, count = known.len(), "watching resources");
            synced();
            loop {
                let resources = known.state();
                let summary = Summary {
                    conditions: count(&resources),
                    unreconciled: self.longest_wait(&resources),
                };
                drop(resources);
                self.metrics.set_summary(self.kind, namespace, summary);
                tokio::time::sleep(SETTLED).await;
            }
        };
        tokio::select! {
            () = reconciles => {}
            () = counting => {}
        }
    }

    fn longest_wait<K: reflector::Lookup>(&self, resources: &[Arc<K>]) -> Duration {
        let waiting = self.waiting.lock().unwrap_or_else(PoisonError::into_inner);
        let since =
            resources.iter().filter_map(|it| waiting.get(&*reflector::Lookup::uid(&**it)?)).min();
        since.map_or_default(Instant::elapsed)
    }
}

/// The settings of all watches.
pub fn watch_config() -> watcher::Config {
    watcher::Config::default().timeout(WATCH_SECONDS).page_size(requests::PAGE_OBJECTS)
}

/// Triggers at intervals while a resource is new. When a watch lists again, its cache has a new resource only after the
/// last page, and `kube` drops a reconcile that is due before.
pub fn while_any_is_new<K>(known: Store<K>, is_new: fn(&K) -> bool) -> impl Stream<Item = ()>
where
    K: reflector::Lookup<DynamicType = ()> + Clone + 'static,
{
    let interval = Duration::from_secs(WATCH_SECONDS.into());
    let ticks = futures::stream::repeat(interval).then(tokio::time::sleep);
    ticks.filter(move |()| std::future::ready(known.find(is_new).is_some()))
}

/// The objects of one namespace, or of all.
pub fn api<K>(client: &kube::Client, namespace: Option<&str>) -> Api<K>
where
    K: kube::Resource<Scope = k8s_openapi::NamespaceResourceScope, DynamicType = ()>,
{
    match namespace {
        Some(namespace) => Api::namespaced(client.clone(), namespace),
        None => Api::all(client.clone()),
    }
}

/// Numbers of resources, by condition and status.
pub type ConditionCounts = BTreeMap<(&'static str, &'static str), usize>;

/// Counts resources by the status of each of these conditions.
pub fn count_conditions<'a>(
    names: &[&'static str],
    resources: &(impl Iterator<Item = &'a [Condition]> + Clone),
) -> ConditionCounts {
    let all =
        names.iter().flat_map(|name| ["True", "False", "Unknown"].map(|status| (*name, status)));
    let count =
        |(name, status)| resources.clone().filter(|seen| has_condition(seen, name, status)).count();
    all.map(|state| (state, count(state))).collect()
}

/// Whether a condition has a status.
pub fn has_condition(conditions: &[Condition], type_: &str, status: &str) -> bool {
    conditions.iter().any(|one| one.type_ == type_ && one.status == status)
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;
    use k8s_openapi::api::core::v1::ConfigMap;
    use kube::runtime::watcher::Event;

    use super::*;

    fn resource() -> ConfigMap {
        let metadata = serde_json::json!({ "metadata": { "name": "orders", "uid": "1" } });
        serde_json::from_value(metadata).unwrap()
    }

    #[tokio::test(start_paused = true)]
    async fn failing_list_and_observation_raise_the_gauge() {
        let metrics = Arc::new(Metrics::default());
        let reconciles = Reconciles::new("EventStore", Arc::clone(&metrics));
        let (known, mut writer) = reflector::store::<ConfigMap>();
        let controller = futures::stream::pending::<Result<(), String>>();
        let mut driving =
            Box::pin(reconciles.drive(None, known, controller, || {}, |_| BTreeMap::new()));
        let mut gauge_after_a_minute = async || {
            let _ = tokio::time::timeout(Duration::from_secs(61), &mut driving).await;
            let text = metrics.text();
            let line =
                text.lines().find(|it| it.starts_with("reckon_operator_unreconciled_seconds"));
            line.unwrap().rsplit(' ').next().unwrap().parse::<u64>().unwrap()
        };
        assert_eq!(gauge_after_a_minute().await, 60);
        for event in [Event::Init, Event::InitApply(resource()), Event::InitDone] {
            writer.apply_watcher_event(&event);
        }
        assert_eq!(gauge_after_a_minute().await, 0);
        let run = async |result: Result<Action, crate::store::controller::Error>| {
            drop(reconciles.run_once("1", || async { result }).await);
        };
        run(Err(Error::Observe(requests::Error::Timeout))).await;
        assert!(gauge_after_a_minute().await >= 55);
        run(Ok(Action::await_change())).await;
        assert_eq!(gauge_after_a_minute().await, 0);
    }

    #[tokio::test(start_paused = true)]
    async fn resource_of_a_new_list_triggers_a_reconcile() {
        let (known, mut writer) = reflector::store::<ConfigMap>();
        let mut triggers = Box::pin(while_any_is_new(known, |_| true));
        writer.apply_watcher_event(&Event::Init);
        writer.apply_watcher_event(&Event::InitApply(resource()));
        let interval = Duration::from_secs(WATCH_SECONDS.into());
        assert!(tokio::time::timeout(interval * 3 / 2, triggers.next()).await.is_err());
        writer.apply_watcher_event(&Event::InitDone);
        tokio::time::advance(interval).await;
        assert_eq!(triggers.next().now_or_never(), Some(Some(())));
    }
}
