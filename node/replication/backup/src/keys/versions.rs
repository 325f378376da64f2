//! The versions of one key table. Readers use the highest name, and writers delete all lower ones. So writers need no
//! lock, and a late writer cannot bring an erased key back.

use std::collections::BTreeSet;

use object_store::path::Path;
use reckon_base::limits;
use reckon_engine::encryption::MasterKeyId;
use reckon_engine::engine::keys::{Key, KeyTable, KeyTableError};

use super::{TABLE, damaged, failed};
use crate::error::BackupError;
use crate::repository::Folder;

/// How often a reader lists the versions. A writer may replace the table during a listing, or after it.
const READ_ATTEMPTS: usize = 3;
/// How often a table is read while other members replace it.
const WRITE_ATTEMPTS: usize = 8;

/// Epoch, revision, and a number that orders versions with the same revision.
pub(super) type Version = (u64, u64, u64);

/// A version as it was read.
pub(super) type FoundTable = (Version, Result<KeyTable, KeyTableError>);

/// The versions of a table.
#[derive(Debug)]
pub(super) struct Versions<'a> {
    pub folder: &'a Folder,
    pub path: Path,
}

impl Versions<'_> {
    /// The version with the highest name.
    pub async fn newest(&self) -> Result<Option<FoundTable>, BackupError> {
        let mut listed = false;
        for _ in 0..READ_ATTEMPTS {
            let Some(version) = self.list().await?.pop_last() else { continue };
            listed = true;
            if let Some(bytes) = self.folder.get(&self.path_of(version)).await? {
                return match KeyTable::decode(&bytes) {
                    Err(error @ KeyTableError::UnknownVersion(_)) => Err(damaged(error)),
                    table => Ok(Some((version, table))),
                };
            }
        }
        if listed { Err(failed("it was replaced during each read")) } else { Ok(None) }
    }

    /// Like [`Self::newest`], for a table that must exist and be intact.
    pub async fn require(&self) -> Result<(Version, KeyTable), BackupError> {
        let missing = || BackupError::damaged(TABLE, format!("{} has no file", self.path));
        let (version, table) = self.newest().await?.ok_or_else(missing)?;
        Ok((version, table.map_err(damaged)?))
    }

    /// Writes a version, and returns the newest one as it is read back.
    pub async fn write(
        &self,
        own: Version,
        table: &KeyTable,
    ) -> Result<(Version, KeyTable), BackupError> {
        self.folder.put(&self.path_of(own), table.encode().into()).await?;
        self.read_back(own).await
    }

    /// The newest version, after `own` was written.
    pub async fn read_back(&self, own: Version) -> Result<(Version, KeyTable), BackupError> {
        let (version, table) = self.require().await?;
        if version < own {
            return Err(failed("the repository does not list the new table"));
        }
        Ok((version, table))
    }

    /// Deletes the versions of a page below `kept`, which has `table`. An erasure that only they have is written again
    /// first: a successor may have made it between the read and the write of this store.
    pub async fn supersede(&self, kept: Version, table: &KeyTable) -> Result<(), BackupError> {
        let mut earlier = self.list().await?;
        earlier.retain(|version| *version < kept);
        let mut merged = table.clone();
        // The last number of a version stands for its erasures.
        for version in earlier.iter().filter(|version| version.2 != kept.2) {
            let bytes = self.folder.get(&self.path_of(*version)).await?;
            let Some(Ok(older)) = bytes.map(|bytes| KeyTable::decode(&bytes)) else { continue };
            for (key, old) in merged.keys.iter_mut().zip(older.keys) {
                if key.id == old.id && old.is_erased() && !key.is_erased() {
                    *key = old;
                }
            }
        }
        if merged != *table {
            let next = (kept.0, kept.1, kept.2 + 1);
            self.folder.create(&self.path_of(next), merged.encode().into()).await?;
            let (newest, _) = self.read_back(next).await?;
            return self.delete_below(newest).await;
        }
        for version in earlier {
            self.delete(&self.path_of(version)).await?;
        }
        Ok(())
    }

    /// `change` returns whether it has changed a key. Only one writer can create the successor of a version, so no erasure
    /// of another writer is lost. Returns the master keys that the table needs afterwards.
    pub async fn change_live_keys(
        &self,
        change: impl Fn(&mut Key) -> Result<bool, BackupError>,
    ) -> Result<BTreeSet<MasterKeyId>, BackupError> {
        for _ in 0..WRITE_ATTEMPTS {
            let Some((version, table)) = self.newest().await? else { return Ok(BTreeSet::new()) };
            let mut table = table.map_err(damaged)?;
            let mut has_changed = false;
            for key in table.keys.iter_mut().filter(|key| !key.is_erased()) {
                has_changed |= change(key)?;
            }
            if !has_changed {
                return self.delete_below(version).await.map(|()| table.masters());
            }
            let next = self.path_of((version.0, version.1, version.2 + 1));
            self.folder.create(&next, table.encode().into()).await?;
        }
        Err(failed("it was replaced during each update"))
    }

    /// Deletes the earlier versions, and checks the result: they may have erased keys.
    pub async fn delete_below(&self, kept: Version) -> Result<(), BackupError> {
        for version in self.list().await?.into_iter().filter(|version| *version < kept) {
            self.delete(&self.path_of(version)).await?;
        }
        Ok(())
    }

    pub async fn delete_all(&self) -> Result<(), BackupError> {
        self.delete_below((u64::MAX, 0, 0)).await
    }

    async fn delete(&self, path: &Path) -> Result<(), BackupError> {
        for _ in 0..limits::OBJECT_DELETIONS_MAX {
            self.folder.delete(path).await?;
            if !self.folder.has(path).await? {
                return Ok(());
            }
        }
        Err(BackupError::not_removed(path))
    }

    pub async fn list(&self) -> Result<BTreeSet<Version>, BackupError> {
        let names = self.folder.names(&self.path, "the key tables cannot be listed").await?;
        Ok(names.keys().map(String::as_str).filter_map(parse_name).collect())
    }

    pub fn path_of(&self, version: Version) -> Path {
        self.path.clone().join(name_of(version))
    }
}

pub(super) fn name_of((epoch, revision, changes): Version) -> String {
    format!("{epoch:06}-{revision:012}-{changes:08}")
}

pub(super) fn parse_name(name: &str) -> Option<Version> {
    let mut numbers = name.split('-').map_while(|part| part.parse::<u64>().ok());
    let version = (numbers.next()?, numbers.next()?, numbers.next()?);
    (name_of(version) == name).then_some(version)
}
