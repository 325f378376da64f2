//! Finds the other stores at a location whose tables have a key.

use reckon_engine::encryption::KeyId;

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
    /// The location has no folder at all, so it may not be mounted, or the URL leads elsewhere now.
    LocationEmpty,
    /// The bucket keeps deleted objects.
    InOldVersions,
}

impl Repository {
    /// Looks for a key in all folders but those of the `known` stores. The folders of the `origins` must be readable.
    /// Others are skipped without that right: the stores of one bucket often have rights only on their own.
    pub async fn find_key(
        &self,
        key: KeyId,
        known: &[String],
        origins: &[String],
        soft_deletion: SoftDeletion,
    ) -> Result<Option<OriginKey>, BackupError> {
        let mut keeps_versions = false;
        let mut has_origin = false;
        for cluster_id in origins {
            let folder = self.folder(cluster_id);
            has_origin |= folder.check_owner().await?;
            if folder.has_live_key(key).await? {
                return Ok(Some(OriginKey::Live { cluster_id: cluster_id.clone() }));
            }
            keeps_versions |= folder.shows_old_versions(soft_deletion).await?;
        }
        let folders = unless_denied(self.unnamed_folders().await)?;
        if folders.is_empty() && !has_origin && !origins.is_empty() {
            return Ok(Some(OriginKey::LocationEmpty));
        }
        for folder in folders {
            let is_known =
                known.iter().chain(origins).any(|id| self.folder(id).path == folder.path);
            if !is_known && unless_denied(folder.has_live_key(key).await)? {
                let name = folder.path.filename().unwrap_or_default().to_owned();
                let cluster_id = folder.read_owner().await?.map_or(name, |owner| owner.cluster_id);
                return Ok(Some(OriginKey::Live { cluster_id }));
            }
        }
        Ok(keeps_versions.then_some(OriginKey::InOldVersions))
    }
}

impl Folder {
    async fn has_live_key(&self, id: KeyId) -> Result<bool, BackupError> {
        let tables = self.all_tables().await?;
        let found = update_all(tables.into_iter().map(|table| has_live_key(table, id))).await?;
        Ok(found.contains(&true))
    }
}

/// No restore can use a damaged table.
async fn has_live_key(versions: Versions<'_>, id: KeyId) -> Result<bool, BackupError> {
    let Some((_, Ok(table))) = versions.newest().await? else { return Ok(false) };
    Ok(table.keys.iter().any(|key| key.id == id && !key.is_erased()))
}

fn unless_denied<T: Default>(result: Result<T, BackupError>) -> Result<T, BackupError> {
    result.or_else(|error| if error.lacks_right() { Ok(T::default()) } else { Err(error) })
}
