//! The versions of one key table. Readers use the highest name, and writers delete all lower ones. So writers need no
//! lock, and a late writer cannot bring an erased key back.

use std::collections::BTreeSet;

use object_store::path::Path;
use reckon_base::limits;
use reckon_engine::engine::keys::{KeyTable, KeyTableError};

use super::{TABLE, damaged, failed};
use crate::error::BackupError;
use crate::repository::Folder;

/// How often a reader lists the versions. A writer may replace the table during a listing, or after it.
const READ_ATTEMPTS: usize = 3;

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
