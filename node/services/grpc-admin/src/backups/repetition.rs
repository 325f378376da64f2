//! Distinguishes the repetition of a restore from a request for another backup, which the node cannot fulfil any more.

use reckon_api::{Reason, v1};
use reckon_backup::{BackupError, Point, Repository, Selection, choose};
use reckon_raft::Member;
use tonic::Status;

/// A request to a node that has restored a backup already.
#[derive(Debug)]
pub struct Repetition {
    restored: v1::RestoredStore,
    /// When the node restored it, in microseconds since 1970 UTC.
    restored_us: u64,
    from_cluster_id: String,
    point: Point,
}

impl Repetition {
    pub fn new(
        member: &Member,
        restored: &v1::RestoredStore,
        from_cluster_id: String,
        point: Point,
    ) -> Self {
        Self {
            restored: restored.clone(),
            restored_us: member.reader().restored_us(),
            from_cluster_id,
            point,
        }
    }

    /// Whether the request is a repetition, whatever the location has now.
    pub fn names_its_backup(&self) -> bool {
        self.point == Point::Id(self.restored.backup_id.clone())
            && ["", &self.restored.from_cluster_id].contains(&self.from_cluster_id.as_str())
    }

    /// Refuses a request that selects another backup. The first request could not select one that was made after it.
    pub async fn check(self, repository: Repository) -> Result<Result<(), Status>, BackupError> {
        let v1::RestoredStore { backup_id, from_cluster_id, .. } = &self.restored;
        // The new store may have backups at the location too.
        let from =
            if self.from_cluster_id.is_empty() { from_cluster_id } else { &self.from_cluster_id };
        let Selection { id: chosen, manifest, .. } =
            choose(&repository.folder_of(from).await?, &self.point).await?;
        let is_later =
            !matches!(self.point, Point::Id(_)) && manifest.created_us > self.restored_us;
        if from == from_cluster_id && (chosen == *backup_id || is_later) {
            return Ok(Ok(()));
        }
        Ok(Err(Reason::AlreadyInitialised.plain(format!(
            "this node has restored the backup {backup_id} of the store {from_cluster_id}, and the request selects \
             {chosen}: name the first one to continue with it, or restore on an empty node"
        ))))
    }
}
