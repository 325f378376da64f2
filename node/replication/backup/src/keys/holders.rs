//! Finds the other stores at a location whose tables have a key.

use reckon_engine::encryption::KeyId;

use super::update_all;
use super::versions::Versions;
use crate::error::BackupError;
use crate::repository::{Folder, Repository};

impl Repository {
    /// Returns the id of a store that has this key, and not as erased. Skips the `known` stores, and folders without a
    /// right to read: the stores of one bucket often have rights only on their own.
    pub async fn find_key_holder(
        &self,
        key: KeyId,
        known: &[String],
    ) -> Result<Option<String>, BackupError> {
        for folder in unless_denied(self.unnamed_folders().await)? {
            let is_known = known.iter().any(|id| self.folder(id).path == folder.path);
            if !is_known && unless_denied(folder.has_live_key(key).await)? {
                return Ok(folder.read_owner().await?.map(|owner| owner.cluster_id));
            }
        }
        Ok(None)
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
