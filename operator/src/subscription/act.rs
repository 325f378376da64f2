//! The third step of a reconcile: carries out the plan in its order, and stops at the first failure.
//!
//! This module decides nothing. Before each action the lease is checked.

use k8s_openapi::api::core::v1::ServiceAccount;
use kube::ResourceExt;
use reckon_api::{Reason, v1};
use reckon_crds::Subscription;
use tracing::info;

use super::controller::{Context, KIND};
use super::definition::{Difference, difference};
use super::observe::{FINALIZER, Observation};
use super::plan::{Action, Plan};
use super::report;
use super::service::Service;
use super::sink::{self, Destination, Inputs};
use crate::reconcile::ActionError;
use crate::{failpoint, requests};

/// The name in errors of the action that applies the sink's deployment.
const APPLY_SINK: &str = "ApplySink";

/// Why an action failed.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The API server refused or did not answer.
    #[error("{action}: {source}")]
    Kubernetes { action: &'static str, source: requests::Error },
    /// The store refused or did not answer.
    #[error("{action}: {} ({})", source.message(), Reason::of(source).map_or("no reason", Reason::as_str))]
    Store { action: &'static str, source: Box<tonic::Status> },
    /// The store accepted a definition but stores different values. Without this error the operator would repeat the
    /// update for ever.
    #[error("{action}: the store did not take over the specified values of {}", fields.join(", "))]
    NotAccepted { action: &'static str, fields: Vec<String> },
    /// The name of the sink's `ServiceAccount` is in use.
    #[error(
        "ServiceAccount {name} exists but does not belong to this subscription. The operator does not change it. \
         Delete it, or choose another name for the subscription"
    )]
    ForeignAccount { name: String },
    /// No node of the store answered the observation.
    #[error("{action}: no node of the store answers")]
    NoNode { action: &'static str },
    /// This replica does not hold the lease.
    #[error("this replica of the operator does not hold the lease")]
    NotLeading,
}

impl Error {
    /// Whether the store did not accept a definition.
    pub fn of_store(&self) -> bool {
        matches!(self, Self::Store { .. } | Self::NotAccepted { .. })
    }

    /// Whether the failed action concerned the deployment of the sink.
    pub fn of_sink(&self) -> bool {
        match self {
            Self::Kubernetes { action, .. } => {
                *action == APPLY_SINK || *action == Action::DeleteSink.name()
            }
            Self::ForeignAccount { .. } => true,
            _ => false,
        }
    }
}

impl ActionError for Error {
    fn retryable(&self) -> bool {
        match self {
            Self::Kubernetes { source, .. } => match source {
                requests::Error::Kubernetes(kube::Error::Api(status)) => {
                    !status.is_forbidden() && !status.is_invalid()
                }
                _ => true,
            },
            // An invalid definition stays invalid, and removed events stay removed.
            Self::Store { source, .. } => {
                source.code() != tonic::Code::InvalidArgument
                    && Reason::of(source) != Some(Reason::EventsMissing)
            }
            Self::ForeignAccount { .. } => false,
            Self::NotAccepted { .. } | Self::NoNode { .. } | Self::NotLeading => true,
        }
    }

    fn conflict(&self) -> bool {
        match self {
            Self::Kubernetes { source, .. } => source.conflict(),
            // These use the backoff, even if the state of the store has changed.
            Self::Store { .. } | Self::NotAccepted { .. } | Self::ForeignAccount { .. } => false,
            Self::NoNode { .. } | Self::NotLeading => true,
        }
    }
}

/// The result of a plan.
#[derive(Debug, Default)]
pub struct Done {
    /// The number of completed actions.
    pub count: usize,
    /// The deployment of the sink was changed.
    pub reshaped: bool,
    /// The finalizer was removed, so the resource is deleted.
    pub gone: bool,
}

/// Carries out a plan.
pub(crate) async fn act(
    context: &Context,
    seen: &mut Observation,
    plan: &Plan,
) -> Result<Done, Error> {
    let mut done = Done::default();
    for action in &plan.actions {
        if !context.operator.leadership.holds() {
            return Err(Error::NotLeading);
        }
        let outcome = one(context, seen, action).await;
        if outcome.is_ok() {
            failpoint::reach(KIND, action.name());
        }
        context.operator.metrics.acted(KIND, action.name(), outcome.is_ok());
        outcome?;
        let subscription = &seen.subscription;
        let (name, namespace) = (subscription.name_any(), subscription.namespace());
        info!(subscription = name, namespace, ?action, "done");
        report::announce(context, seen, action).await;
        done.count += 1;
        done.gone |= matches!(action, Action::RemoveFinalizer);
    }
    if plan.apply_sink {
        done.reshaped = apply_sink(context, seen).await?;
    }
    Ok(done)
}

async fn one(context: &Context, seen: &mut Observation, action: &Action) -> Result<(), Error> {
    let name = action.name();
    match action {
        Action::AddFinalizer => {
            let mut finalizers = seen.subscription.finalizers().to_vec();
            finalizers.push(FINALIZER.to_owned());
            set_finalizers(context, seen, name, finalizers).await
        }
        Action::RemoveFinalizer => {
            let mut finalizers = seen.subscription.finalizers().to_vec();
            finalizers.retain(|finalizer| finalizer != FINALIZER);
            set_finalizers(context, seen, name, finalizers).await
        }
        Action::Register { .. } => {
            let definition = definition(seen, name)?;
            let accepts = seen.subscription.spec.accepts_incomplete();
            let answer = service(context, seen, name)?.create(definition.clone(), accepts).await;
            check_accepted(name, &definition, store(name, answer)?)
        }
        Action::Update { .. } => {
            let definition = definition(seen, name)?;
            let answer = service(context, seen, name)?.update(definition.clone()).await;
            check_accepted(name, &definition, store(name, answer)?)
        }
        Action::Deregister => {
            let subscription = &seen.observed.desired.name;
            store(name, service(context, seen, name)?.delete(subscription).await)
        }
        Action::DeleteSink => {
            let client = &context.operator.client;
            let namespace = seen.subscription.namespace().unwrap_or_default();
            let deployment = sink::name(&seen.subscription.name_any());
            let uid = seen.deployment.as_ref().and_then(|found| found.uid.as_ref());
            let deleted = requests::delete::<k8s_openapi::api::apps::v1::Deployment>(
                client,
                &namespace,
                &deployment,
                uid,
            );
            context.sinks.forget(&seen.subscription.uid().unwrap_or_default());
            kubernetes(name, deleted.await)
        }
    }
}

/// Applies the deployment of the sink. Returns whether it changed.
async fn apply_sink(context: &Context, seen: &Observation) -> Result<bool, Error> {
    let subscription = &seen.subscription;
    let definition = seen.observed.desired.definition.as_ref().ok();
    let destination = definition.and_then(|it| Destination::of(&subscription.spec, it));
    let needs = seen.observed.desired.sink.as_ref();
    let (Some(destination), Some(needs)) = (destination, needs) else {
        return Ok(false);
    };
    let inputs = Inputs {
        subscription,
        destination,
        replicas: needs.replicas,
        store: seen.store.as_ref(),
        node_image: &seen.node_image,
        pods: &context.operator.pods,
        secrets_digest: &seen.secrets_digest,
    };
    let awaits_grant = sink::awaits_grant(inputs);
    let deployment = sink::deployment(inputs);
    let uid = subscription.uid().unwrap_or_default();
    let exists = seen.observed.sink.as_ref().is_some_and(|found| found.replicas == needs.replicas);
    if exists && !awaits_grant && context.sinks.fresh(&uid, &deployment) {
        return Ok(false);
    }
    if !context.operator.leadership.holds() {
        return Err(Error::NotLeading);
    }
    if let Some(account) = sink::service_account(inputs) {
        apply_account(context, subscription, &account).await?;
    }
    // The store grants rights only to an account that exists.
    if awaits_grant {
        return Ok(false);
    }
    let namespace = subscription.namespace().unwrap_or_default();
    let (client, found) = (&context.operator.client, seen.deployment.as_ref());
    let applied = context.operator.applier.apply(client, &namespace, &deployment, found).await;
    let applied = kubernetes(APPLY_SINK, applied)?;
    context.sinks.note(uid, deployment);
    Ok(applied.generation != found.and_then(|found| found.generation))
}

/// Applies the `ServiceAccount` of the sink. Kubernetes deletes it with the subscription.
async fn apply_account(
    context: &Context,
    subscription: &Subscription,
    account: &ServiceAccount,
) -> Result<(), Error> {
    let client = &context.operator.client;
    let (namespace, name) = (subscription.namespace().unwrap_or_default(), account.name_any());
    let found = requests::metadata::<ServiceAccount>(client, &namespace, &name).await;
    let found = kubernetes(APPLY_SINK, found)?;
    if found.as_ref().is_some_and(|found| !sink::is_own(found, &subscription.metadata)) {
        return Err(Error::ForeignAccount { name });
    }
    let applied = context.operator.applier.apply(client, &namespace, account, found.as_ref()).await;
    kubernetes(APPLY_SINK, applied).map(drop)
}

fn service<'a>(
    context: &'a Context,
    seen: &'a Observation,
    action: &'static str,
) -> Result<Service<'a>, Error> {
    let address = seen.address.as_ref().ok_or(Error::NoNode { action })?;
    Ok(Service::new(&context.operator.nodes, address))
}

/// The specified definition. Plans that need a definition are made only if it is valid.
fn definition(
    seen: &Observation,
    action: &'static str,
) -> Result<v1::SubscriptionDefinition, Error> {
    let definition = seen.observed.desired.definition.clone();
    definition.map_err(|error| Error::Store {
        action,
        source: Box::new(tonic::Status::invalid_argument(error.to_string())),
    })
}

async fn set_finalizers(
    context: &Context,
    seen: &mut Observation,
    action: &'static str,
    finalizers: Vec<String>,
) -> Result<(), Error> {
    let client = &context.operator.client;
    let changed = requests::set_finalizers(client, &seen.subscription, finalizers).await;
    let changed: Subscription = kubernetes(action, changed)?;
    seen.subscription = changed;
    Ok(())
}

fn kubernetes<T>(action: &'static str, outcome: Result<T, requests::Error>) -> Result<T, Error> {
    outcome.map_err(|source| Error::Kubernetes { action, source })
}

fn store<T>(action: &'static str, outcome: Result<T, tonic::Status>) -> Result<T, Error> {
    outcome.map_err(|source| Error::Store { action, source: Box::new(source) })
}

/// Checks that the store has the definition that was sent.
fn check_accepted(
    action: &'static str,
    sent: &v1::SubscriptionDefinition,
    answer: Option<v1::Subscription>,
) -> Result<(), Error> {
    let stored = answer.and_then(|subscription| subscription.definition).unwrap_or_default();
    let Difference { fixed, changeable } = difference(sent, &stored);
    let fields: Vec<_> = fixed.into_iter().chain(changeable).collect();
    if fields.is_empty() { Ok(()) } else { Err(Error::NotAccepted { action, fields }) }
}
