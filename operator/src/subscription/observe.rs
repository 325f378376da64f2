//! The first step of a reconcile: reads Kubernetes and the store, and returns plain data. It decides nothing.

use futures::future::BoxFuture;
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::core::v1::{Pod, PodSpec};
use k8s_openapi::jiff::Timestamp;
use kube::ResourceExt;
use kube::api::ObjectMeta;
use reckon_crds::pods::NODE_CONTAINER;
use reckon_crds::{DeletionPolicy, EventStore, Subscription};

use super::controller::Context;
use super::definition::{self, definition};
use super::plan::{Desired, Observed, SinkNeeds, SinkView, Successors};
use super::secrets::{Secrets, read_secrets};
use super::sink::{self, Destination};
use super::sink_failure::sink_failure;
use crate::nodes::Address;
use crate::ownership;
use crate::requests::api;
use crate::requests::{Error, bounded};
use crate::store::plan::is_same_image;

/// The finalizer of a `Subscription`.
pub const FINALIZER: &str = "reckon.dev/subscription";

/// The observation of a subscription: the planner's input, and the objects that the other steps need.
#[derive(Debug)]
pub struct Observation {
    pub subscription: Subscription,
    pub observed: Observed,
    /// The node that answered for the store.
    pub address: Option<Address>,
    /// The store, if it exists.
    pub store: Option<EventStore>,
    /// The image for a sink that specifies none: that of the store's nodes.
    pub node_image: String,
    /// A digest that changes with the values of the sink's secrets, but does not reveal them.
    pub secrets_digest: String,
    /// The metadata of the existing deployment.
    pub deployment: Option<ObjectMeta>,
}

/// Observes a subscription; `None` if it does not exist.
pub fn observe<'a>(
    context: &'a Context,
    namespace: &'a str,
    resource: &'a str,
) -> BoxFuture<'a, Result<Option<Observation>, Error>> {
    Box::pin(async move {
        let client = &context.operator.client;
        let (subscriptions, deployments) = (api(client, namespace), api(client, namespace));
        let Some(subscription) = bounded(subscriptions.get_opt(resource)).await? else {
            return Ok(None);
        };
        let deployment = bounded(deployments.get_opt(&sink::name(resource))).await?;
        Box::pin(observe_with(context, subscription, deployment)).await.map(Some)
    })
}

/// Observes a subscription whose resource and deployment are known.
pub(crate) async fn observe_with(
    context: &Context,
    subscription: Subscription,
    deployment: Option<Deployment>,
) -> Result<Observation, Error> {
    let (operator, client) = (&context.operator, &context.operator.client);
    let namespace = subscription.namespace().unwrap_or_default();
    let store = &subscription.spec.store_ref.name;
    let (located, mut secrets) = tokio::try_join!(
        context.stores.locate(operator, &namespace, store, context.store_age_max),
        read_secrets(context, &subscription, deployment.is_some()),
    )?;
    let store = located.store.clone();
    let mut desired = desired(&subscription, &secrets);
    if let Some(store) = store.as_ref().filter(|_| desired.sink.is_some()) {
        Box::pin(secrets.add_credentials_of_collector(client, store)).await?;
    }
    let status = store.as_ref().and_then(|store| store.status.as_ref());
    let level = status.and_then(|status| status.feature_level).unwrap_or_default();
    if let Ok(definition) = &mut desired.definition {
        definition.reset_settings_above(level);
    }
    let (store_view, address) = located.ask(&operator.nodes, &desired.name).await;
    let status = subscription.status.clone().unwrap_or_default();
    let others = find_others(context, &subscription).await?;
    let now = Timestamp::now();
    let rival = find_rival(&subscription, &others);
    let successors = find_successors(context, &subscription, &others, now).await?;
    let mut sink = deployment.as_ref().map(|found| sink_view(found, &subscription));
    if let Some(view) = sink
        .as_mut()
        .filter(|view| view.ours && (view.available < view.replicas || !view.rolled_out))
        && let Ok(Some(destination)) =
            desired.definition.as_ref().map(|it| Destination::of(&subscription.spec, it))
        && let Some(failure) = sink_failure(client, &subscription, destination).await?
    {
        view.stuck = Some(failure.message);
        if let Some(needs) = &mut desired.sink {
            needs.gone |= failure.gone;
        }
    }
    let specified = store.as_ref().and_then(|store| store.spec.image.as_deref());
    let specified = specified.unwrap_or(&context.operator.pods.node_image);
    let node_image = node_image(&located.pods, deployment.as_ref(), specified);
    let observed = Observed { now, status, sink, store: store_view, desired, rival, successors };
    Ok(Observation {
        observed,
        address,
        store,
        node_image,
        secrets_digest: secrets.digest,
        deployment: deployment.map(|found| found.metadata),
        subscription,
    })
}

fn desired(subscription: &Subscription, secrets: &Secrets) -> Desired {
    let gone_generation = subscription.status.as_ref().and_then(|it| it.sink_gone_generation);
    let gone = gone_generation.is_some() && gone_generation == subscription.metadata.generation;
    let spec = &subscription.spec;
    let replicas =
        spec.postgres.as_ref().map(|it| it.replicas).or(spec.sink.as_ref().map(|it| it.replicas));
    let needs = |replicas| SinkNeeds {
        replicas: if gone { 0 } else { replicas },
        reports: spec.postgres.is_some(),
        missing: secrets.missing.clone(),
        gone,
    };
    Desired {
        store: subscription.spec.store_ref.name.clone(),
        name: definition::name(subscription),
        definition: definition(subscription),
        accepts_incomplete: subscription.spec.accepts_incomplete(),
        sink: replicas.map(needs),
        deleting: subscription.metadata.deletion_timestamp.is_some(),
        deleted_alone: ownership::is_deleted_alone(&subscription.metadata),
        finalizer: subscription.finalizers().iter().any(|finalizer| finalizer == FINALIZER),
        policy: subscription.spec.deletion_policy,
    }
}

/// The image for the sink: the one that is specified for the store's nodes, as soon as all of them run it. Until then the
/// sink keeps its image, so that it is not upgraded before its store.
fn node_image(nodes: &[Pod], sink: Option<&Deployment>, specified: &str) -> String {
    let running =
        nodes.iter().filter_map(|pod| container_image(pod.spec.as_ref()?, NODE_CONTAINER));
    let running: Vec<&str> = running.collect();
    if running.iter().all(|image| is_same_image(image, specified)) {
        return specified.to_owned();
    }
    let current = sink.and_then(|sink| sink.spec.as_ref()?.template.spec.as_ref());
    let current = current.and_then(|pod| container_image(pod, sink::CONTAINER));
    let kept = current.filter(|current| running.iter().any(|image| is_same_image(image, current)));
    kept.or_else(|| running.first().copied()).unwrap_or(specified).to_owned()
}

fn container_image<'a>(pod: &'a PodSpec, container: &str) -> Option<&'a str> {
    pod.containers.iter().find(|one| one.name == container)?.image.as_deref()
}

/// The other resources that specify the same subscription of the same store.
async fn find_others(
    context: &Context,
    subscription: &Subscription,
) -> Result<Vec<Subscription>, Error> {
    let name = definition::name(subscription);
    let is_other = |other: &Subscription| {
        other.spec.store_ref == subscription.spec.store_ref
            && other.metadata.name != subscription.metadata.name
            && definition::name(other) == name
    };
    let namespace = subscription.namespace().unwrap_or_default();
    context.operator.subscriptions.find(&context.operator.client, &namespace, is_other).await
}

/// The oldest of the other resources, if it is older than this one.
fn find_rival(subscription: &Subscription, others: &[Subscription]) -> Option<String> {
    let age = |one: &Subscription| {
        let created = one.metadata.creation_timestamp.as_ref().map(|time| time.0);
        (created, one.uid())
    };
    // If both are deleted, the older one may have left the subscription to this one.
    let deregisters = |one: &Subscription| {
        one.metadata.deletion_timestamp.is_some()
            && one.spec.deletion_policy == DeletionPolicy::Delete
            && !ownership::is_deleted_alone(&one.metadata)
    };
    let rivals = others.iter().filter(|other| !(deregisters(other) && deregisters(subscription)));
    let oldest = rivals.min_by_key(|other| age(other))?;
    (age(oldest) < age(subscription)).then(|| oldest.name_any())
}

async fn find_successors(
    context: &Context,
    subscription: &Subscription,
    others: &[Subscription],
    now: Timestamp,
) -> Result<Successors, Error> {
    let Some(deleted) = &subscription.metadata.deletion_timestamp else {
        return Ok(Successors::default());
    };
    let operator = &context.operator;
    let namespace = subscription.namespace().unwrap_or_default();
    let store = &subscription.spec.store_ref.name;
    let unreadable =
        operator.subscriptions.find_unreadable(&operator.client, &namespace, store).await?;
    let name = definition::name(subscription);
    let awaited = match unreadable.iter().find(|other| other.subscription() == name) {
        Some(other) => Some(format!("the correction of Subscription {}", other.name_any())),
        None if now.duration_since(deleted.0).unsigned_abs() < operator.commit_delay => {
            Some("a Subscription of the same commit".to_owned())
        }
        None => None,
    };
    let staying = others.iter().filter(|other| other.metadata.deletion_timestamp.is_none());
    let definitions = staying.filter_map(|other| definition(other).ok()).collect();
    Ok(Successors { definitions, awaited })
}

/// Whether a deployment belongs to a subscription: the subscription controls it, or it was created for a subscription of
/// this name and has no owner. The latter is adopted, but never deleted, because it may be kept on purpose.
fn is_own(deployment: &Deployment, subscription: &Subscription) -> bool {
    let is_orphan = deployment.owner_references().is_empty();
    let adopts = subscription.spec.has_sink() && subscription.metadata.deletion_timestamp.is_none();
    sink::is_own(&deployment.metadata, &subscription.metadata) && (adopts || !is_orphan)
}

fn sink_view(deployment: &Deployment, subscription: &Subscription) -> SinkView {
    let count = |number: Option<i32>| u32::try_from(number.unwrap_or(0)).unwrap_or(0);
    let replicas = deployment.spec.as_ref().and_then(|spec| spec.replicas);
    let status = deployment.status.clone().unwrap_or_default();
    let newest = status.observed_generation == deployment.metadata.generation;
    let updated = count(status.updated_replicas);
    let problems = status.conditions.iter().flatten().filter(|condition| {
        // A refused pod shows at once, and a rollout without progress after ten minutes.
        let state = (condition.type_.as_str(), condition.status.as_str());
        newest && matches!(state, ("ReplicaFailure", "True") | ("Progressing", "False"))
    });
    let stuck = problems.max_by_key(|condition| condition.type_ == "ReplicaFailure");
    SinkView {
        ours: is_own(deployment, subscription),
        deleting: deployment.metadata.deletion_timestamp.is_some(),
        replicas: count(replicas.or(Some(1))),
        available: count(status.available_replicas).min(updated),
        rolled_out: newest && count(status.replicas) == updated,
        stuck: stuck.map(|condition| condition.message.clone().unwrap_or_default()),
    }
}
