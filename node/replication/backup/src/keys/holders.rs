//! Finds the other stores at a location whose tables have a key.

use reckon_engine::engine::keys::Key;

use super::update_all;
use super::versions::Versions;
use crate::error::BackupError;
use crate::old_versions::SoftDeletion;
use crate::repository::{Folder, Repository};

/// Why a location may have a key that a restored store has erased.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum OriginKey {
    /// The tables of this store have it.
    Live { cluster_id: String },
    /// The folder of this origin is missing. It may be moved or not mounted, or stay in old versions.
    FolderMissing { cluster_id: String },
    /// The bucket keeps deleted objects.
    InOldVersions,
}

impl Repository {
    /// Looks for a key in all folders but those of the `known` stores. The folders of the `origins` must be readable.
    /// Others are skipped without that right: the stores of one bucket often have rights only on their own.
    pub async fn find_key(
        &self,
        key: &Key,
        known: &[String],
        origins: &[String],
        soft_deletion: SoftDeletion,
    ) -> Result<Option<OriginKey>, BackupError> {
        let mut keeps_versions = false;
        for cluster_id in origins {
            let folder = self.folder(cluster_id);
            let cluster_id = cluster_id.clone();
            if !folder.check_owner().await? {
                return Ok(Some(OriginKey::FolderMissing { cluster_id }));
            }
            // The origin may have created a key of this name after the restored point.
            if folder.has_live_key(|it| it.name == key.name).await? {
                return Ok(Some(OriginKey::Live { cluster_id }));
            }
            keeps_versions |= folder.shows_old_versions(soft_deletion).await?;
        }
        for folder in unless_denied(self.unnamed_folders().await)? {
            let is_known =
                known.iter().chain(origins).any(|id| self.folder(id).path == folder.path);
            if !is_known && unless_denied(folder.has_live_key(|it| it.id == key.id).await)? {
                let name = folder.path.filename().unwrap_or_default().to_owned();
                let cluster_id = folder.read_owner().await?.map_or(name, |owner| owner.cluster_id);
                return Ok(Some(OriginKey::Live { cluster_id }));
            }
        }
        Ok(keeps_versions.then_some(OriginKey::InOldVersions))
    }
}

impl Folder {
    async fn has_live_key(&self, is_wanted: impl Fn(&Key) -> bool) -> Result<bool, BackupError> {
        let tables = self.all_tables().await?;
        let found =
            update_all(tables.into_iter().map(|table| has_live_key(table, &is_wanted))).await?;
        Ok(found.contains(&true))
    }
}

/// No restore can use a damaged table.
async fn has_live_key(
    versions: Versions<'_>,
    is_wanted: &impl Fn(&Key) -> bool,
) -> Result<bool, BackupError> {
    let Some((_, Ok(table))) = versions.newest().await? else { return Ok(false) };
    Ok(table.keys.iter().any(|key| is_wanted(key) && !key.is_erased()))
}

fn unless_denied<T: Default>(result: Result<T, BackupError>) -> Result<T, BackupError> {
    result.or_else(|error| if error.lacks_right() { Ok(T::default()) } else { Err(error) })
}
