//! The third step of a reconcile: carries out the plan in its order. A failure stops only its [`Duty`].
//!
//! This module decides nothing. Every action carries the state that it was planned for (a UID, a resource version or a
//! membership), and its receiver refuses it if that state has changed. Before each action the lease is checked.

mod claims;
mod node;
mod objects;

use std::collections::HashMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod};
use kube::ResourceExt;
use reckon_api::{Reason, v1};
use reckon_crds::{BackupRunning, EventStoreStatus};
use reckon_security::authority::AuthorityError;
use serde_json::json;
use tokio::time::Instant;
use tracing::{info, warn};

use crate::failpoint;
use crate::ownership;
use crate::reconcile::ActionError;
use crate::requests::{self, Namespaced};
use crate::store::backups::Work;
use crate::store::context::{Context, KIND};
use crate::store::observe::{self, Observation};
use crate::store::plan::{
    Action, Duty, Failures, Finding, ManagementMode, Plan, ReplicasPlan, reason, recent_growths,
    whole_seconds,
};
use crate::store::report::{self, complete_remediation};
use crate::store::resources::{self, ANNOTATION_CLUSTER_ID, FINALIZER, LABEL_ROLE};
use crate::store::security;

use objects::{apply_objects, delete_owned, shape_read_replicas};

/// Objects are read again after this time, to revert changes by other clients.
const REAPPLY_AFTER: Duration = Duration::from_mins(1);

/// Why an action failed.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The API server refused or did not answer.
    #[error("{action}: {source}")]
    Kubernetes { action: &'static str, source: observe::Error },
    /// The namespace of the store is being deleted.
    #[error(
        "{action}: the namespace of this store is being deleted, so the API server accepts no new \
         objects in it"
    )]
    NamespaceDeleted { action: &'static str },
    /// The node refused or did not answer.
    #[error("{action}: {} ({})", source.message(), Reason::of(source).map_or("no reason", Reason::as_str))]
    Node { action: &'static str, source: Box<tonic::Status> },
    /// The pod of the node does not exist or is not running.
    #[error("{action}: the pod does not exist or is not running, so its node cannot be called")]
    NoNode { action: &'static str },
    /// This replica does not hold the lease.
    #[error("this replica of the operator does not hold the lease")]
    NotLeading,
    /// The objects cannot be built from the specification.
    #[error(transparent)]
    Objects(#[from] resources::Error),
    /// A certificate cannot be created.
    #[error(transparent)]
    Certificate(#[from] AuthorityError),
    /// An object with a name that the store needs belongs to another owner.
    #[error(transparent)]
    Foreign(#[from] ownership::Foreign),
}

impl Error {
    /// The reason in the store's conditions.
    pub const fn reason(&self) -> &'static str {
        match self {
            Self::Foreign(_) => reason::NAME_TAKEN,
            Self::NamespaceDeleted { .. } => reason::NAMESPACE_DELETING,
            _ => reason::RECONCILE_FAILED,
        }
    }
}

impl ActionError for Error {
    fn retryable(&self) -> bool {
        match self {
            Self::Kubernetes {
                source: observe::Error::Kubernetes(kube::Error::Api(status)),
                ..
            } => !status.is_forbidden() && !status.is_invalid(),
            // Kubernetes deletes the store together with its namespace.
            Self::Kubernetes { .. }
            | Self::NamespaceDeleted { .. }
            | Self::NoNode { .. }
            | Self::NotLeading => true,
            // Most refusals depend on the state of the node, which may change.
            Self::Node { source, .. } => {
                let reason = Reason::of(source);
                !matches!(reason, Some(Reason::Fenced | Reason::Damaged | Reason::FeatureLevel))
            }
            Self::Objects(_) | Self::Certificate(_) | Self::Foreign(_) => false,
        }
    }

    fn conflict(&self) -> bool {
        match self {
            Self::Kubernetes {
                source: observe::Error::Kubernetes(kube::Error::Api(status)),
                ..
            } => status.is_conflict() || status.is_not_found(),
            Self::Node { source, .. } => Reason::of(source) == Some(Reason::MembershipChanged),
            Self::NoNode { .. } | Self::NotLeading => true,
            Self::Kubernetes { .. }
            | Self::NamespaceDeleted { .. }
            | Self::Objects(_)
            | Self::Certificate(_)
            | Self::Foreign(_) => false,
        }
    }
}

/// The result of a plan.
#[derive(Debug, Default)]
pub struct Done {
    /// The number of completed actions.
    pub count: usize,
    /// The `StatefulSet` was changed.
    pub reshaped: bool,
    /// The finalizer was removed, so the store is deleted.
    pub gone: bool,
}

/// The objects that were last applied, with the time, by the UID of their resource. They save requests to the API
/// server while nothing changes.
#[derive(Debug)]
pub struct Applied<O> {
    objects: Mutex<HashMap<String, (O, Instant)>>,
}

impl<O> Default for Applied<O> {
    fn default() -> Self {
        Self { objects: Mutex::default() }
    }
}

impl<O: PartialEq> Applied<O> {
    /// Removes the entry of a deleted resource.
    pub fn forget(&self, uid: &str) {
        self.lock().remove(uid);
    }

    /// Whether the same objects were applied recently, so that they need not be applied again.
    pub fn fresh(&self, uid: &str, objects: &O) -> bool {
        self.lock()
            .get(uid)
            .is_some_and(|(applied, when)| applied == objects && when.elapsed() < REAPPLY_AFTER)
    }

    /// Records objects that were just applied.
    pub fn note(&self, uid: String, objects: O) {
        self.lock().insert(uid, (objects, Instant::now()));
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<String, (O, Instant)>> {
        self.objects.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Carries out a plan.
pub async fn act(context: &Context, seen: &mut Observation, plan: &Plan) -> Result<Done, Error> {
    let mut done = Done::default();
    // Certificates are renewed also while the objects must stay unchanged. For a store without a `StatefulSet` they are
    // created together with the objects.
    let desired = &seen.observed.desired;
    let is_managed = desired.finalizer && !ownership::is_deleted(&seen.store);
    if is_managed && desired.mode != ManagementMode::Paused {
        Box::pin(claims::annotate(context, seen)).await;
        Box::pin(annotate_store(context, seen)).await;
    }
    let mut failed = Failed::default();
    if is_managed && seen.observed.set.is_some() {
        failed.note(Duty::Certificates, secure(context, seen).await)?;
    }
    // New pods cannot start without their Secret.
    let has_files =
        failed.first.is_none() || seen.observed.status.security.as_ref().is_some_and(|it| it.tls);
    if let Some(shape) = plan.shape.filter(|_| has_files) {
        done.reshaped = match Box::pin(apply_objects(context, seen, shape)).await {
            // The pods of a new store may belong to the owner of a taken name.
            Err(error) if seen.observed.status.cluster_id.is_none() => return Err(error),
            applied => failed.note(Duty::Objects, applied)?.unwrap_or(false),
        };
    }
    for action in &plan.actions {
        if !context.leadership.holds() {
            return Err(Error::NotLeading);
        }
        if failed.duties.allow(action, &seen.observed) {
            let outcome = carry_out_and_announce(context, seen, action).await;
            if failed.note(action.duty(), outcome)?.is_some() {
                done.count += 1;
                done.gone |= matches!(action, Action::RemoveFinalizer);
            }
        }
    }
    failed.first.map_or(Ok(done), Err)
}

/// The failures of a reconcile.
#[derive(Default)]
struct Failed {
    duties: Failures,
    /// The conditions report this one.
    first: Option<Error>,
}

impl Failed {
    /// Records a failure. Fails after a conflict, which shows that the whole plan is outdated.
    fn note<T>(&mut self, duty: Duty, outcome: Result<T, Error>) -> Result<Option<T>, Error> {
        match outcome {
            Ok(value) => Ok(Some(value)),
            Err(error) if error.conflict() && duty != Duty::Certificates => {
                Err(self.first.take().unwrap_or(error))
            }
            Err(error) => {
                self.duties.add(duty);
                self.first.get_or_insert(error);
                Ok(None)
            }
        }
    }
}

/// Carries out the plan for the read replicas. A failure replaces its finding, and affects nothing else.
pub async fn act_on_read_replicas(
    context: &Context,
    seen: &mut Observation,
    plan: &mut ReplicasPlan,
) {
    let acting = async {
        if !context.leadership.holds() {
            return Err(Error::NotLeading);
        }
        shape_read_replicas(context, seen, plan.shape).await?;
        for action in &plan.actions {
            carry_out_and_announce(context, seen, action).await?;
        }
        Ok(())
    };
    if let Some(error) = acting.await.err().filter(|error| !error.conflict()) {
        let message = error.to_string();
        plan.finding = Finding { status: Some(false), reason: error.reason(), message };
    }
}

async fn carry_out_and_announce(
    context: &Context,
    seen: &mut Observation,
    action: &Action,
) -> Result<(), Error> {
    let outcome = carry_out_action(context, seen, action).await;
    if outcome.is_ok() {
        failpoint::reach(KIND, action.name());
    }
    context.metrics.acted(KIND, action.name(), outcome.is_ok());
    outcome?;
    info!(store = seen.store.name_any(), namespace = seen.store.namespace(), ?action, "done");
    report::announce(context, &seen.store, action).await;
    Ok(())
}

/// Applies the certificates and the grants. A paused store gets only new signing keys of the cluster, and its
/// certificates are only checked.
async fn secure(context: &Context, seen: &mut Observation) -> Result<(), Error> {
    let report = if seen.observed.desired.mode == ManagementMode::Paused {
        Box::pin(security::refresh_signing_keys(context, &seen.store)).await?;
        Box::pin(security::check_expiry(&context.client, seen)).await?
    } else {
        Some(Box::pin(security::apply(context, seen)).await?)
    };
    seen.security.report = report;
    Ok(())
}

/// Carries out one action of a plan.
async fn carry_out_action(
    context: &Context,
    seen: &mut Observation,
    action: &Action,
) -> Result<(), Error> {
    let name = action.name();
    match action {
        Action::RecordIntent(intent) => {
            let intent = Some(intent.clone());
            record_fact(context, seen, name, |status| status.initialisation = intent).await
        }
        Action::Latch { cluster_id } => {
            let cluster_id = Some(cluster_id.clone());
            record_fact(context, seen, name, |status| status.cluster_id = cluster_id).await?;
            context.jobs.forget(&uid(seen));
            Ok(())
        }
        Action::LatchEpoch { epoch } => {
            let epoch = Some(*epoch);
            record_fact(context, seen, name, |status| status.epoch = epoch).await
        }
        Action::Approve(plan) => {
            let plan = Some(plan.clone());
            record_fact(context, seen, name, |status| status.remediation = plan).await
        }
        Action::CompleteRemediation { epoch } => {
            let (epoch, now) = (*epoch, seen.observed.now);
            record_fact(context, seen, name, |it| complete_remediation(it, epoch, now)).await
        }
        Action::LockOperation(operation) => {
            let operation = Some(operation.clone());
            record_fact(context, seen, name, |status| status.operation = operation).await
        }
        Action::Initialise { .. }
        | Action::PromoteStandby { .. }
        | Action::Activate { .. }
        | Action::Join { .. }
        | Action::AddLearner { .. }
        | Action::Promote { .. }
        | Action::Remove { .. }
        | Action::TransferLeader { .. }
        | Action::Fence { .. }
        | Action::Recover { .. }
        | Action::SetAside { .. } => send_to_node(context, seen, action).await,
        Action::RaiseFeatureLevel { to } => {
            // The level is recorded first: from now on the store may have it, even if this process crashes, and no
            // version that does not support it may start.
            let level = Some(*to);
            record_fact(context, seen, name, |status| status.feature_level = level).await?;
            send_to_node(context, seen, action).await
        }
        Action::SetRetention { .. } => set_retention(context, seen, action).await,
        Action::Restore { .. }
        | Action::Follow { .. }
        | Action::LookUpBackups { .. }
        | Action::BackUp { .. }
        | Action::RecordBackup { .. }
        | Action::ForgetJob => handle_backup_action(context, seen, action).await,
        Action::AddFinalizer | Action::RemoveFinalizer => {
            let mut finalizers = seen.store.finalizers().to_vec();
            finalizers.retain(|finalizer| finalizer != FINALIZER);
            finalizers.extend((*action == Action::AddFinalizer).then(|| FINALIZER.to_owned()));
            set_finalizers(context, seen, name, finalizers).await
        }
        Action::Label { pod, uid, role } => {
            let patch =
                json!({ "metadata": { "uid": uid, "labels": { LABEL_ROLE: role.label() } } });
            merge::<Pod>(context, seen, name, pod, patch).await.map(drop)
        }
        Action::RestartPod { pod, uid } => delete::<Pod>(context, seen, name, pod, Some(uid)).await,
        Action::RecordGrowth { size, .. } => {
            let (grown_to, grown_at) = (Some(size.clone()), whole_seconds(seen.observed.now));
            let mut growths = recent_growths(&seen.observed);
            growths.push(grown_at.clone());
            record_fact(context, seen, name, |status| {
                let storage = status.storage.get_or_insert_default();
                (storage.grown_to, storage.grown_at) = (grown_to, Some(grown_at));
                storage.recent_growths = growths;
            })
            .await
        }
        Action::GrowClaim { claim, uid, size } => {
            let patch = json!({
                "metadata": { "uid": uid },
                "spec": { "resources": { "requests": { "storage": size } } },
            });
            merge::<PersistentVolumeClaim>(context, seen, name, claim, patch).await.map(drop)
        }
        Action::DeleteClaim { claim, uid } => {
            delete::<PersistentVolumeClaim>(context, seen, name, claim, Some(uid)).await
        }
        Action::ReplaceSet { uid } => {
            let (set, namespace) = (seen.store.name_any(), namespace(seen));
            let left =
                requests::delete_and_orphan::<StatefulSet>(&context.client, &namespace, &set, uid);
            with_action_name(name, left.await)
        }
        Action::DeleteSet => {
            let uid = seen.observed.set.as_ref().map(|set| set.uid.clone());
            delete::<StatefulSet>(context, seen, name, &seen.store.name_any(), uid.as_ref()).await
        }
        Action::DeleteOwned => delete_owned(context, seen, name).await,
    }
}

/// Calls a node to carry out an action.
async fn send_to_node(context: &Context, seen: &Observation, action: &Action) -> Result<(), Error> {
    let name = action.name();
    node::send_to_node(context, seen, action).await.map_err(|failure| match failure {
        Some(source) => Error::Node { action: name, source: Box::new(source) },
        None => Error::NoNode { action: name },
    })
}

/// Replaces the retention rules of the store. The operator removes only rules that the status shows as its own, so the
/// status comes first.
async fn set_retention(
    context: &Context,
    seen: &mut Observation,
    action: &Action,
) -> Result<(), Error> {
    record_fact(context, seen, action.name(), |status| {
        status.retention.get_or_insert_default();
    })
    .await?;
    send_to_node(context, seen, action).await
}

/// Starts a backup or restore job of a node, or records its result.
async fn handle_backup_action(
    context: &Context,
    seen: &mut Observation,
    action: &Action,
) -> Result<(), Error> {
    let name = action.name();
    match action {
        Action::Restore { pod, cluster_id, volume_id, from } => {
            let (cluster_id, volume_id) = (cluster_id.clone(), volume_id.clone());
            begin_job(
                context,
                seen,
                name,
                pod,
                Work::Restore { from: from.clone(), cluster_id, volume_id },
            )
        }
        Action::Follow { pod, cluster_id, volume_id, from } => {
            let request = v1::FollowBackupsRequest {
                url: from.url.clone(),
                from_cluster_id: from.cluster_id.clone().unwrap_or_default(),
                cluster_id: cluster_id.clone(),
                volume_id: volume_id.clone(),
            };
            begin_job(context, seen, name, pod, Work::Follow(request))
        }
        Action::LookUpBackups { pod, url } => {
            begin_job(context, seen, name, pod, Work::LookUp { url: url.clone() })
        }
        Action::BackUp { pod, url, keep, window } => {
            let running =
                BackupRunning { pod: pod.clone(), started_at: whole_seconds(seen.observed.now) };
            record_fact(context, seen, name, |status| {
                status.backup.get_or_insert_default().running = Some(running);
            })
            .await?;
            begin_job(
                context,
                seen,
                name,
                pod,
                Work::BackUp { url: url.clone(), keep: keep.clone(), window: *window },
            )
        }
        Action::RecordBackup { status: backup, outcome } => {
            let backup = Some(backup.clone());
            record_fact(context, seen, name, |status| status.backup = backup).await?;
            context.jobs.forget(&uid(seen));
            context.metrics.backed_up(outcome.name());
            Ok(())
        }
        Action::ForgetJob => {
            context.jobs.forget(&uid(seen));
            Ok(())
        }
        _ => Err(Error::Node { action: name, source: Box::new(unsupported(action)) }),
    }
}

/// The error for an action that [`carry_out_action`] passed to the wrong function.
fn unsupported(action: &Action) -> tonic::Status {
    tonic::Status::unimplemented(format!("{} is not supported here", action.name()))
}

/// Starts a job of a node and returns without waiting for it.
fn begin_job(
    context: &Context,
    seen: &Observation,
    action: &'static str,
    pod: &str,
    work: Work,
) -> Result<(), Error> {
    let address = seen.address(pod).ok_or(Error::NoNode { action })?;
    context.jobs.begin(&uid(seen), pod, context.nodes.channel(address), work);
    Ok(())
}

/// Changes a recorded fact in the status, if the store has not changed since it was observed.
async fn record_fact(
    context: &Context,
    seen: &mut Observation,
    action: &'static str,
    change: impl FnOnce(&mut EventStoreStatus),
) -> Result<(), Error> {
    let mut status = seen.store.status.clone().unwrap_or_default();
    change(&mut status);
    let written = report::write(context, &seen.store, &status).await;
    seen.store = with_action_name(action, written)?;
    Ok(())
}

/// Copies the cluster id to an annotation. A failure delays no other work: the next reconcile repeats the request.
async fn annotate_store(context: &Context, seen: &mut Observation) {
    let Some(id) = &seen.observed.status.cluster_id else { return };
    if seen.store.annotations().get(ANNOTATION_CLUSTER_ID) == Some(id)
        || !context.leadership.holds()
    {
        return;
    }
    let (name, version) = (seen.store.name_any(), seen.store.resource_version());
    let patch = json!({
        "metadata": { "resourceVersion": version, "annotations": { ANNOTATION_CLUSTER_ID: id } },
    });
    match merge(context, seen, "Annotate", &name, patch).await {
        Ok(store) => seen.store = store,
        Err(error) => warn!(%error, store = name, "a store could not be annotated"),
    }
}

async fn set_finalizers(
    context: &Context,
    seen: &mut Observation,
    action: &'static str,
    finalizers: Vec<String>,
) -> Result<(), Error> {
    let changed = requests::set_finalizers(&context.client, &seen.store, finalizers).await;
    seen.store = with_action_name(action, changed)?;
    Ok(())
}

/// Patches an object. A UID or a resource version in the patch is a precondition.
async fn merge<K: Namespaced>(
    context: &Context,
    seen: &Observation,
    action: &'static str,
    name: &str,
    patch: serde_json::Value,
) -> Result<K, Error> {
    let merged = requests::merge(&context.client, &namespace(seen), name, patch).await;
    with_action_name(action, merged)
}

/// Deletes an object, if it has this UID.
async fn delete<K: Namespaced>(
    context: &Context,
    seen: &Observation,
    action: &'static str,
    name: &str,
    uid: Option<&String>,
) -> Result<(), Error> {
    let deleted = requests::delete::<K>(&context.client, &namespace(seen), name, uid).await;
    with_action_name(action, deleted)
}

fn uid(seen: &Observation) -> String {
    seen.store.uid().unwrap_or_default()
}

fn namespace(seen: &Observation) -> String {
    seen.store.namespace().unwrap_or_default()
}

/// Adds the name of the failed action to an error of the API server.
pub(super) fn with_action_name<T>(
    action: &'static str,
    outcome: Result<T, observe::Error>,
) -> Result<T, Error> {
    outcome.map_err(|source| {
        if source.of_deleted_namespace() {
            Error::NamespaceDeleted { action }
        } else {
            Error::Kubernetes { action, source }
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn deleted_namespace_has_its_own_reason() {
        let refusal = |cause: &str| {
            let status = serde_json::from_value(json!({
                "status": "Failure", "code": 403, "reason": "Forbidden",
                "message": "services \"orders\" is forbidden: unable to create new content",
                "details": { "causes": [{ "reason": cause, "field": "metadata.namespace" }] },
            }));
            let source = kube::Error::Api(status.expect("a status"));
            with_action_name::<()>("Apply", Err(source.into())).expect_err("a refusal")
        };
        let deleted = refusal("NamespaceTerminating");
        assert_eq!(deleted.reason(), reason::NAMESPACE_DELETING);
        assert!(deleted.retryable(), "no person needs to act");
        assert!(deleted.to_string().contains("is being deleted"), "{deleted}");
        assert_eq!(refusal("Another").reason(), reason::RECONCILE_FAILED);
        assert!(refusal("Another").to_string().ends_with("unable to create new content"));
    }
}
