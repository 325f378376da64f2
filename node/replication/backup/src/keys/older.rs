//! The tables that only older backups use: those of earlier lineages and of predecessors, and the single table.
//! They may have keys that the store has lost, in any page. So an update reads all of them, until a prune removes them.

use std::collections::{BTreeMap, BTreeSet};

use object_store::path::Path;
use reckon_base::limits;
use reckon_engine::encryption::{KeyId, MasterKeyId};
use reckon_engine::engine::keys::{Key, KeyLookUp as _, Keys};
use reckon_engine::engine::{ReadError, StateReader};

use super::erased_names::ErasedNames;
use super::versions::Versions;
use super::{KeySource, update_all};
use crate::error::BackupError;
use crate::manifest::Manifest;
use crate::promotion::Stage;
use crate::repository::Folder;

const SUCCESSORS: &str = "successors";

/// The erasures of a store.
#[derive(Debug, Default)]
struct Erasures {
    /// The time of each erasure.
    by_id: BTreeMap<KeyId, u64>,
    by_name: ErasedNames,
}

impl Folder {
    /// Returns the master keys that the older tables need afterwards.
    pub(super) async fn update_older_tables(
        &self,
        source: &KeySource,
    ) -> Result<BTreeSet<MasterKeyId>, BackupError> {
        let mut lineages = self.list_lineages().await?;
        if lineages.iter().any(|lineage| *lineage > source.lineage) {
            return Err(self.other_history("a newer epoch"));
        }
        lineages.retain(|lineage| *lineage < source.lineage);
        self.update_tables(lineages, source).await
    }

    /// Whether this location has the folder of a store that this one has replaced, and never had one of this store.
    pub async fn has_only_predecessors(&self, store: &StateReader) -> Result<bool, BackupError> {
        let folders = self.find_predecessors(store).await?;
        for folder in &folders {
            if folder.has(&self.mark_path(folder, store)).await? {
                return Ok(false);
            }
        }
        Ok(!folders.is_empty())
    }

    /// Records in the folders of predecessors that this folder exists, so that they cannot hide its loss.
    pub async fn mark_in_predecessors(&self, store: &StateReader) -> Result<(), BackupError> {
        for folder in self.find_predecessors(store).await? {
            folder.create(&self.mark_path(&folder, store), b"{}".to_vec()).await?;
        }
        Ok(())
    }

    /// The time tells two promotions with the same cluster id apart.
    fn mark_path(&self, predecessor: &Self, store: &StateReader) -> Path {
        let name = format!("{}-{}", self.cluster_id(), store.restored_us());
        predecessor.path.clone().join(SUCCESSORS).join(name)
    }

    /// The folders at this location of the stores that this one has replaced.
    async fn find_predecessors(&self, store: &StateReader) -> Result<Vec<Self>, BackupError> {
        let mut folders = Vec::new();
        for predecessor in &store.succession().predecessors {
            let folder = self.neighbour(&predecessor.cluster_id);
            if folder.check_owner().await? {
                folders.push(folder);
            }
        }
        Ok(folders)
    }

    /// Applies the erasures and rewraps of a store to the folders of the stores that it has replaced at this location.
    /// Returns the master keys that their tables need afterwards.
    pub async fn update_predecessors(
        &self,
        source: &KeySource,
    ) -> Result<BTreeSet<MasterKeyId>, BackupError> {
        let succession = source.reader.succession();
        let mut needed = BTreeSet::new();
        for predecessor in &succession.predecessors {
            let folder = self.neighbour(&predecessor.cluster_id);
            match folder.replacement().await? {
                // After a take-over, that store is open again, and keeps its own keys.
                None if !folder.successors_since(0).await?.is_empty() => continue,
                // The names come first, so that no key slips in behind the update of the tables.
                Some(replacement) if replacement.promotion.stage != Stage::Tidied => {
                    let names = Erasures::of(&source.reader)?.by_name.since(predecessor.sealed_us);
                    folder.write_erased_names(replacement.generation, &names).await?;
                }
                _ => {}
            }
            needed.extend(folder.update_tables(folder.list_lineages().await?, source).await?);
        }
        Ok(needed)
    }

    /// Updates the pages of these lineages, and the single table.
    async fn update_tables(
        &self,
        lineages: impl IntoIterator<Item = crate::Lineage>,
        source: &KeySource,
    ) -> Result<BTreeSet<MasterKeyId>, BackupError> {
        let mut tables = Vec::new();
        for lineage in lineages {
            let pages = self.list_pages(lineage).await?.into_keys();
            tables.extend(pages.map(|page| self.page(lineage, page)));
        }
        if !self.single_table().list().await?.is_empty() {
            tables.push(self.single_table());
        }
        if tables.is_empty() {
            return Ok(BTreeSet::new());
        }
        let erasures = &Erasures::of(&source.reader)?;
        let needed =
            update_all(tables.into_iter().map(|table| update_table(table, source, erasures)))
                .await?;
        Ok(needed.into_iter().flatten().collect())
    }

    /// Refuses a store that can read a key which a table has as erased: it was copied before that erasure.
    pub async fn check_erasures(&self, store: &StateReader) -> Result<(), BackupError> {
        let tables = self.all_tables().await?;
        let found = update_all(tables.into_iter().map(|table| lost_erasures(table, store))).await?;
        let lost: BTreeSet<String> = found.into_iter().flatten().collect();
        if lost.is_empty() {
            return Ok(());
        }
        let count = lost.len();
        let names = lost.into_iter().take(limits::LOST_ERASURES_SHOWN_MAX).collect();
        Err(BackupError::LostErasures { count, names })
    }

    pub(super) async fn all_tables(&self) -> Result<Vec<Versions<'_>>, BackupError> {
        let mut tables = vec![self.single_table()];
        for lineage in self.list_lineages().await? {
            let pages = self.list_pages(lineage).await?.into_keys();
            tables.extend(pages.map(|page| self.page(lineage, page)));
        }
        Ok(tables)
    }

    /// Removes the older tables that none of these backups uses.
    pub(crate) async fn delete_unused_keys(
        &self,
        backups: &[&Manifest],
    ) -> Result<(), BackupError> {
        let used: BTreeSet<_> =
            backups.iter().filter(|it| it.needs_keys).map(|it| it.key_pages()).collect();
        let Some(&Some(newest)) = used.last() else { return Ok(()) };
        if !used.contains(&None) {
            self.single_table().delete_all().await?;
        }
        for lineage in self.list_lineages().await? {
            // The increments after a backup without keys may have some.
            if lineage < newest && backups.iter().all(|backup| backup.lineage() != lineage) {
                self.delete_pages(lineage).await?;
            }
        }
        Ok(())
    }

    pub(crate) async fn delete_all_keys(&self) -> Result<(), BackupError> {
        for lineage in self.list_lineages().await? {
            self.delete_pages(lineage).await?;
        }
        self.single_table().delete_all().await
    }

    async fn delete_pages(&self, lineage: crate::Lineage) -> Result<(), BackupError> {
        let pages = self.list_pages(lineage).await?.into_keys();
        update_all(pages.map(|page| async move { self.page(lineage, page).delete_all().await }))
            .await
            .map(drop)
    }
}

async fn lost_erasures(
    versions: Versions<'_>,
    store: &StateReader,
) -> Result<Vec<String>, BackupError> {
    let mut names = Vec::new();
    // The update after the take-over reports a damaged table.
    if let Some((_, Ok(table))) = versions.newest().await? {
        for key in table.keys {
            if key.is_erased() && store.is_live_key(key.id)? {
                names.push(key.name);
            }
        }
    }
    Ok(names)
}

/// Returns the master keys that the table needs afterwards.
async fn update_table(
    versions: Versions<'_>,
    source: &KeySource,
    erasures: &Erasures,
) -> Result<BTreeSet<MasterKeyId>, BackupError> {
    let keys = source.reader.keys();
    let update = |key: &mut Key| {
        let Some(erased_us) = erasures.time_of(key, &source.reader)? else {
            return Ok(source.rewrap(&keys, key));
        };
        *key = key.erased_at(erased_us);
        Ok(true)
    };
    versions.change_live_keys(update).await
}

impl Erasures {
    fn of(reader: &StateReader) -> Result<Self, ReadError> {
        let mut erasures = Self::default();
        for page in reader.changed_key_pages(0)?.into_keys() {
            for key in reader.key_page(page)?.keys {
                let Some(erased_us) = key.erased_us else { continue };
                erasures.by_id.insert(key.id, erased_us);
                erasures.by_name.add(&key);
            }
        }
        Ok(erasures)
    }

    /// When the store erased a key. A key that the store has lost is erased with its name.
    fn time_of(&self, key: &Key, reader: &StateReader) -> Result<Option<u64>, ReadError> {
        if let Some(erased_us) = self.by_id.get(&key.id) {
            return Ok(Some(*erased_us));
        }
        match self.by_name.time_of(key) {
            Some(erased_us) if reader.key_with_id(key.id)?.is_none() => Ok(Some(erased_us)),
            _ => Ok(None),
        }
    }
}

impl KeySource {
    /// Wraps a key with the master key of the store, if it has an earlier one. Returns whether it did.
    pub(super) fn rewrap(&self, keys: &Keys, key: &mut Key) -> bool {
        let Some((old, current)) = key.wrapped.as_ref().zip(keys.master()) else { return false };
        if old.master == current {
            return false;
        }
        let masters = self.keyring.master_keys();
        // A member that lags must not undo a rotation.
        let is_earlier = keys.is_retired(old.master)
            || masters.ids().into_iter().take_while(|id| *id != current).any(|id| id == old.master);
        let master = masters.get(current).filter(|_| is_earlier);
        let wrapped = master.and_then(|master| self.keyring.rewrap(key.id, old, master).ok());
        wrapped.map(|wrapped| key.wrapped = Some(wrapped)).is_some()
    }
}
