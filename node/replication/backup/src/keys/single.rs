//! The single table with all keys, of a store that has them in its small state. Version 0.2.2 reads and writes it too.
//!
//! Its third number counts creations and erasures. A store that is restored twice with the same cluster id repeats epoch
//! and revisions. So writers also compare the contents, and that number grows when they add to a table with a higher
//! revision.

use std::collections::BTreeSet;

use reckon_engine::encryption::MasterKeyId;
use reckon_engine::engine::keys::KeyTable;

use super::versions::Versions;
use super::{KeySource, failed};
use crate::error::BackupError;
use crate::repository::Folder;

const KEYS: &str = "keys";

impl Folder {
    pub(super) fn single_table(&self) -> Versions<'_> {
        Versions { folder: self, path: self.path.clone().join(KEYS) }
    }

    /// Ensures that the table is at least as new as the store. Returns the master keys that it needs.
    pub(crate) async fn write_single_table(
        &self,
        source: &KeySource,
    ) -> Result<BTreeSet<MasterKeyId>, BackupError> {
        let (versions, own, epoch) =
            (self.single_table(), source.reader.key_table()?, source.lineage.epoch);
        let (mut revision, mut table) = (own.revision(), own.clone());
        if let Some((version, found)) = versions.newest().await? {
            if version.0 > epoch {
                return Err(failed(format!(
                    "it has epoch {}, and this member has {epoch}",
                    version.0
                )));
            }
            let is_recent = version >= (epoch, revision, 0);
            match found {
                Ok(found) if is_recent && includes(&found, &own) => {
                    return versions.delete_below(version).await.map(|()| found.masters());
                }
                // A new epoch or a restored store may lack keys that older backups need.
                Ok(found) => {
                    table.merge(&found);
                    if is_recent {
                        revision = version.1;
                    }
                }
                Err(error) => tracing::warn!(%error, "a damaged key table is replaced"),
            }
        }
        // Merged keys are not in the state, so no command rewraps them.
        let keys = source.reader.keys();
        for key in table.keys.iter_mut().filter(|key| own.get(key.id).is_none()) {
            source.rewrap(&keys, key);
        }
        let changes = table.keys.iter().map(|key| 1 + u64::from(key.is_erased())).sum::<u64>();
        let (version, table) = versions.write((epoch, revision, changes), &table).await?;
        if !includes(&table, &own) {
            return Err(failed("another store with this cluster id has replaced it"));
        }
        versions.delete_below(version).await.map(|()| table.masters())
    }
}

/// Whether a table has all keys and all erasures of a store.
fn includes(table: &KeyTable, own: &KeyTable) -> bool {
    own.keys
        .iter()
        .all(|key| table.get(key.id).is_some_and(|it| it.is_erased() || !key.is_erased()))
}
