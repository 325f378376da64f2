//! The actions for backups and restores. Their jobs run beside the reconciles.

use reckon_api::v1;
use reckon_crds::BackupRunning;

use super::{Error, record_fact, uid};
use crate::store::backups::Work;
use crate::store::context::Context;
use crate::store::observe::Observation;
use crate::store::plan::{Action, whole_seconds};

/// Starts a backup or restore job of a node, or records its result.
pub(super) async fn handle_backup_action(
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
            let running = BackupRunning {
                pod: pod.clone(),
                started_at: whole_seconds(seen.observed.now),
                request: seen.observed.desired.backup.as_ref().and_then(|it| it.request.clone()),
            };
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

/// The error for an action that [`super::carry_out_action`] passed to the wrong function.
pub(super) fn unsupported(action: &Action) -> tonic::Status {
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
