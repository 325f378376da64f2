//! The third step of a reconcile: carries out the plan in its order. A failure stops only its [`Duty`].
//!
//! This module decides nothing. Every action carries the state that it was planned for (a UID, a resource version or a
//! membership), and its receiver refuses it if that state has changed. Before each action the lease is checked.

mod applied;
mod backups;
mod claims;
mod error;
mod node;
mod objects;

use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use kube::ResourceExt;
use reckon_crds::EventStoreStatus;
use serde_json::json;
use tracing::{info, warn};

use crate::failpoint;
use crate::ownership;
use crate::reconcile::ActionError as _;
use crate::requests::{self, Namespaced};
use crate::store::context::{Context, KIND};
use crate::store::observe::Observation;
use crate::store::plan::{
    Action, Duty, Failures, Finding, ManagementMode, Plan, ReplicasPlan, give_up_lowered_size,
    recent_growths, whole_seconds,
};
use crate::store::report::{self, approve_remediation, complete_remediation};
use crate::store::resources::{ANNOTATION_CLUSTER_ID, FINALIZER, LABEL_ROLE};
use crate::store::security;

pub use applied::Applied;
use backups::{handle_backup_action, unsupported};
pub use error::Error;
pub(super) use error::with_action_name;
use objects::{apply_objects, delete_owned, shape_read_replicas};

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

/// Carries out a plan.
pub(crate) async fn act(
    context: &Context,
    seen: &mut Observation,
    plan: &Plan,
) -> Result<Done, Error> {
    let mut done = Done::default();
    // Certificates are renewed also while the objects must stay unchanged. For a store without a `StatefulSet` they are
    // created together with the objects.
    let desired = &seen.observed.desired;
    let is_managed = desired.finalizer && !ownership::is_deleted(&seen.store);
    let mut failed = Failed::default();
    if is_managed && desired.mode != ManagementMode::Paused {
        failed.note(Duty::ClaimMetadata, Box::pin(claims::update_metadata(context, seen)).await)?;
        Box::pin(annotate_store(context, seen)).await;
        Box::pin(annotate_inherited_pods(context, seen)).await;
    }
    if is_managed && seen.observed.set.is_some() {
        failed.note(Duty::Certificates, secure(context, seen).await)?;
    }
    // New pods cannot start without their Secret.
    let has_files = !failed.duties.has(Duty::Certificates)
        || seen.observed.status.security.as_ref().is_some_and(|it| it.tls);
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
pub(crate) async fn act_on_read_replicas(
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
            let plan = plan.clone();
            record_fact(context, seen, name, |status| approve_remediation(status, plan)).await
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
        Action::RecordGrowth { size, .. } => record_growth(context, seen, name, size).await,
        Action::RecordVacated { claim } => {
            let claim = Some(claim.clone());
            record_fact(context, seen, name, |status| {
                status.storage.get_or_insert_default().vacated_claim = claim;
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
        Action::ReplaceSet { name: set, uid } => {
            let namespace = namespace(seen);
            let left =
                requests::delete_and_orphan::<StatefulSet>(&context.client, &namespace, set, uid);
            with_action_name(name, left.await)
        }
        Action::DeleteSet => {
            let uid = seen.observed.set.as_ref().map(|set| set.uid.clone());
            delete::<StatefulSet>(context, seen, name, &seen.store.name_any(), uid.as_ref()).await
        }
        Action::DeleteOwned => delete_owned(context, seen, name).await,
    }
}

async fn record_growth(
    context: &Context,
    seen: &mut Observation,
    name: &'static str,
    size: &Quantity,
) -> Result<(), Error> {
    let (grown_to, grown_at) = (Some(size.clone()), whole_seconds(seen.observed.now));
    let mut growths = recent_growths(&seen.observed);
    growths.push(grown_at.clone());
    let specified = seen.observed.desired.storage_size.clone();
    record_fact(context, seen, name, |status| {
        let storage = status.storage.get_or_insert_default();
        (storage.grown_to, storage.grown_at) = (grown_to, Some(grown_at));
        storage.recent_growths = growths;
        give_up_lowered_size(storage, specified);
    })
    .await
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

/// Gives the pods of an earlier operator their revision. A failure delays no other work.
async fn annotate_inherited_pods(context: &Context, seen: &Observation) {
    for metadata in seen.inherited_pods.iter().filter(|_| context.leadership.holds()) {
        let name = metadata.name.as_deref().unwrap_or_default();
        let patch = json!({ "metadata": metadata });
        if let Err(error) = merge::<Pod>(context, seen, "Annotate", name, patch).await {
            warn!(%error, pod = name, "a pod could not be annotated");
        }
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
