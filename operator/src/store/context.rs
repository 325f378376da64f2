//! The clients, settings and caches that all reconciles of stores share.

use std::sync::Arc;
use std::time::Duration;

use kube::runtime::events::{Recorder, Reporter};
use kube::{Client, ResourceExt};
use reckon_crds::EventStore;

use super::backups::Jobs;
use super::resources::{Objects, PodDefaults, ReplicaObjects};
use super::security::IssuerCache;
use super::turns::Turns;
use super::{act, definitions};
use crate::applier::Applier;
use crate::lease::Leadership;
use crate::metrics::Metrics;
use crate::nodes::Nodes;
use crate::reconcile::Reconciles;
use crate::requests::FIELD_MANAGER;
use crate::subscription::watched::Watched;

/// The kind of the resource, in metrics.
pub const KIND: &str = "EventStore";

/// How long removals wait after a change of a resource, for the `Subscription`s that are applied with it.
const COMMIT_DELAY: Duration = Duration::from_secs(5);

/// What all reconciles share.
pub struct Context {
    /// The client for requests with a short timeout.
    pub client: Client,
    pub nodes: Nodes,
    pub leadership: Leadership,
    pub recorder: Recorder,
    pub metrics: Arc<Metrics>,
    /// The operator's settings for all pods that it creates.
    pub pods: PodDefaults,
    /// Whether new stores require TLS and credentials from clients by default.
    pub secure_new_stores: bool,
    /// How long removals wait after a change of a resource.
    pub commit_delay: Duration,
    /// The keys that sign the tokens of service accounts.
    pub(crate) issuer: IssuerCache,
    /// The objects that were last applied, by store.
    pub applied: act::Applied<Objects>,
    pub applied_replicas: act::Applied<ReplicaObjects>,
    /// The running backup and restore jobs, by store.
    pub(crate) jobs: Jobs,
    /// The answers to changes of definitions, by store.
    pub(crate) attempts: definitions::Attempts,
    pub turns: Turns,
    pub(crate) applier: Applier,
    pub(crate) subscriptions: Watched,
    pub(super) reconciles: Reconciles,
}

impl std::fmt::Debug for Context {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_struct("Context").field("pods", &self.pods).finish_non_exhaustive()
    }
}

impl Context {
    /// Creates the shared context. `identity` names this replica in events.
    pub fn new(
        client: Client,
        nodes: Nodes,
        leadership: Leadership,
        metrics: Arc<Metrics>,
        pods: PodDefaults,
        identity: String,
    ) -> Self {
        let reporter = Reporter { controller: FIELD_MANAGER.to_owned(), instance: Some(identity) };
        Self {
            recorder: Recorder::new(client.clone(), reporter),
            reconciles: Reconciles::new(KIND, Arc::clone(&metrics)),
            client,
            nodes,
            leadership,
            metrics,
            pods,
            secure_new_stores: true,
            commit_delay: COMMIT_DELAY,
            issuer: IssuerCache::default(),
            applied: act::Applied::default(),
            applied_replicas: act::Applied::default(),
            jobs: Jobs::default(),
            attempts: definitions::Attempts::default(),
            applier: Applier::default(),
            subscriptions: Watched::default(),
            turns: Turns::default(),
        }
    }

    /// Removes all data about a deleted store, and stops its job.
    pub(super) fn forget(&self, store: &EventStore) {
        let uid = store.uid().unwrap_or_default();
        self.applied.forget(&uid);
        self.applied_replicas.forget(&uid);
        self.jobs.forget(&uid);
        self.attempts.forget(&uid);
        self.turns.end(&uid);
    }
}
