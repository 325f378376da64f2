//! Deletes the backups of a store that this one has replaced, once these have nothing that would be missed.

use reckon_api::v1;
use reckon_backup::{
    self as backup, BackupError, Folder, Job, Point, Removed, Replacement, Repository, Stage,
    Thoroughness,
};
use reckon_raft::Member;
use tokio::sync::watch;
use tonic::Status;

use super::{BackupsService, invalid};

impl BackupsService {
    pub(super) async fn tidy_location(
        &self,
        request: v1::TidyBackupsRequest,
    ) -> Result<v1::TidyBackupsResponse, Status> {
        let v1::TidyBackupsRequest { url, cluster_id, dry_run, discard_lost_events } = request;
        let member = self.member()?;
        let succession = member.reader().succession();
        let source = succession.predecessors.last().map(|it| it.cluster_id.clone());
        let source = source.or_else(|| Some(member.origin()?.cluster_id.clone()));
        let cluster_id = Some(cluster_id).filter(|it| !it.is_empty()).or(source);
        let cluster_id = cluster_id.ok_or_else(|| {
            invalid("cluster_id", "is needed: this node knows no store that its own has replaced")
        })?;
        let has_own_backup = self.check_own_backup(&member, &url).await;
        let own_id = member.identity().cluster_id.clone();
        let volume_id = self.node.volume_id();
        let is_own = move |id: &str| id == own_id || succession.has_replaced(id);
        let tidying = move |repository: Repository, job: Job| async move {
            let folder = repository.folder(&cluster_id);
            let replacement = folder.replacement().await?;
            let Some(replacement) = replacement.filter(|it| is_own(&it.promotion.cluster_id))
            else {
                let what = format!(
                    "is {cluster_id}, but the location has no promotion by which this store has replaced it"
                );
                return Ok(Err(invalid("cluster_id", &what)));
            };
            if let Err(refusal) = has_own_backup {
                return Ok(Err(refusal));
            }
            if !discard_lost_events && let Some(loss) = describe_loss(&folder, &replacement).await?
            {
                let what = format!(
                    "is needed: the backups of {cluster_id} {loss}; restore and export these first"
                );
                return Ok(Err(invalid("discard_lost_events", &what)));
            }
            let Removed { ids, files, bytes, .. } =
                backup::tidy(&folder, &volume_id, &replacement, dry_run, &job).await?;
            Ok(Ok(v1::TidyBackupsResponse {
                cluster_id,
                removed: ids,
                removed_files: files,
                removed_bytes: bytes,
                has_versions: folder.has_versions(),
            }))
        };
        self.run_job(url, watch::Sender::default(), tidying).await?
    }

    /// Verifies the newest point of this store, at the location of its continuous backup or else at `url`.
    async fn check_own_backup(&self, member: &Member, url: &str) -> Result<(), Status> {
        let url = self.node.options().continuous_backup_url.as_deref().unwrap_or(url);
        self.own_lineage(member, url, false).await?;
        let cluster_id = member.identity().cluster_id.clone();
        let keyring = self.node.environment().keyring.clone();
        self.run_job(
            url.to_owned(),
            watch::Sender::default(),
            move |repository, mut job| async move {
                let folder = repository.folder(&cluster_id);
                let newest = match backup::choose_intact(&folder, &Point::Latest).await {
                    Err(BackupError::NotFound(what)) => {
                        return Err(BackupError::NotFound(format!(
                            "this store needs a backup of its own first: {what}"
                        )));
                    }
                    chosen => chosen?,
                };
                backup::verify(&folder, &newest, Thoroughness::Sizes, &keyring, None, &mut job)
                    .await
                    .map(drop)
            },
        )
        .await
    }
}

/// `None`: the successor has all events of the folder, or an interrupted call has given them up already.
async fn describe_loss(
    folder: &Folder,
    replacement: &Replacement,
) -> Result<Option<String>, BackupError> {
    let newest =
        folder.newest_point().await?.filter(|_| replacement.promotion.stage != Stage::Tidied);
    Ok(newest.and_then(|newest| match replacement.promotion.position.zip(newest.manifest) {
        Some((kept, newest)) if newest.position <= kept => None,
        Some((kept, newest)) => Some(format!(
            "have the events at the positions {kept} to {}, which the promotion has lost",
            newest.position - 1
        )),
        None => Some("may have events that the promotion has lost".to_owned()),
    }))
}
