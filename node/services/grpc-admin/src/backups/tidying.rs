//! Deletes the backups of a store that this one has replaced, once these have nothing that would be missed.

use reckon_api::v1;
use reckon_backup::{
    self as backup, BackupError, Job, LostEvents, Point, Removed, Replacement, Repository,
    Thoroughness,
};
use reckon_raft::Member;
use tokio::sync::watch;
use tonic::Status;

use super::{BackupsService, invalid};

/// A request to delete the backups of a store.
#[derive(Debug, Clone)]
struct Tidying {
    cluster_id: String,
    /// Those of this store and of its predecessors.
    own_ids: Vec<String>,
    lost_events: LostEvents,
    /// The time of the request, in microseconds since 1970 UTC.
    asked_us: u64,
}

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
        let predecessors = succession.predecessors.into_iter().map(|it| it.cluster_id);
        let own_ids = predecessors.chain([member.identity().cluster_id.clone()]).collect();
        let lost_events = if discard_lost_events { LostEvents::Discard } else { LostEvents::Keep };
        let asked_us = (self.node.environment().clock)();
        let tidying = Tidying { cluster_id, own_ids, lost_events, asked_us };
        // First the quick refusals. They are repeated, because the source may upload lost events meanwhile.
        let early = tidying.clone();
        let checking =
            move |repository: Repository, _| async move { early.check(&repository).await };
        self.run_job(url.clone(), watch::Sender::default(), checking).await??;
        self.check_own_backup(&member, &url).await?;
        let volume_id = self.node.volume_id();
        let removing = move |repository: Repository, job: Job| async move {
            let replacement = match tidying.check(&repository).await? {
                Ok(replacement) => replacement,
                Err(refusal) => return Ok(Err(refusal)),
            };
            let folder = repository.folder(&tidying.cluster_id);
            let Removed { ids, files, bytes, .. } =
                backup::tidy(&folder, &volume_id, &replacement, lost_events, dry_run, &job).await?;
            Ok(Ok(v1::TidyBackupsResponse {
                cluster_id: tidying.cluster_id,
                removed: ids,
                removed_files: files,
                removed_bytes: bytes,
                has_versions: folder.has_versions(),
            }))
        };
        self.run_job(url, watch::Sender::default(), removing).await?
    }

    /// Reads the whole newest point of this store, at the location of its continuous backup or else at `url`.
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
                backup::verify(&folder, &newest, Thoroughness::Contents, &keyring, None, &mut job)
                    .await
                    .map(drop)
            },
        )
        .await
    }
}

impl Tidying {
    /// Returns the promotion that permits it, or the refusal.
    async fn check(
        &self,
        repository: &Repository,
    ) -> Result<Result<Replacement, Status>, BackupError> {
        let Self { cluster_id, own_ids, lost_events, asked_us } = self;
        let folder = repository.folder(cluster_id);
        let replacement = folder.replacement().await?;
        let Some(replacement) = replacement.filter(|it| own_ids.contains(&it.promotion.cluster_id))
        else {
            let what =
                format!("has no promotion by which this store has replaced the store {cluster_id}");
            return Ok(Err(invalid("url", &what)));
        };
        if folder.has_running_old_release(*asked_us).await? {
            let minutes = v1::StandbyStatus::SOURCE_SILENCE_MS_MAX / 60_000;
            let what = format!(
                "is still used by the store {cluster_id}, whose release 0.2.4 would write its backups again; delete \
                 that store, and repeat this after {minutes} minutes"
            );
            return Ok(Err(invalid("url", &what)));
        }
        if *lost_events == LostEvents::Keep
            && let Some(loss) = folder.describe_loss(&replacement.promotion).await?
        {
            let what = format!(
                "(--discard-lost-events) is needed: the backups of {cluster_id} {loss}; restore and export these first"
            );
            return Ok(Err(invalid("discard_lost_events", &what)));
        }
        Ok(Ok(replacement))
    }
}
