//! The key table beside the backups of a store. Backups contain no key, so replacing the table erases keys in all of
//! them.
//!
//! A table is named by epoch, revision, and its number of creations and erasures. Readers use the highest name, and
//! writers delete all lower ones. So writers need no lock, and a late writer cannot bring an erased key back.
//!
//! A store that is restored twice with the same cluster id repeats epoch and revisions. So writers also compare the
//! contents, and the third number grows when they add to a table with a higher revision.

use std::collections::BTreeSet;

use bytes::Bytes;
use object_store::path::Path;
use reckon_engine::encryption::{Keyring, MasterKeyId};
use reckon_engine::engine::keys::{KeyTable, KeyTableError, Keys, with_keys};

use crate::error::BackupError;
use crate::repository::{Folder, owner_of};

const KEYS: &str = "keys";
/// The name of the table in messages.
pub(super) const TABLE: &str = "the key table";
/// How often a reader lists the tables. A writer may replace the table during a listing, or after it.
const READ_ATTEMPTS: usize = 3;

/// Epoch, revision, and the number of creations and erasures.
type Version = (u64, u64, u64);

/// The table with the highest name.
struct Newest {
    version: Version,
    table: Result<KeyTable, KeyTableError>,
}

impl Folder {
    /// Whether the folder exists and belongs to this store.
    pub async fn is_claimed(&self) -> Result<bool, BackupError> {
        let owner = owner_of(&*self.objects, &self.path).await?;
        Ok(owner.as_deref() == Some(self.cluster_id()))
    }

    /// Ensures that the only table is at least as new as `keys`. Returns the master keys that it needs.
    pub async fn write_keys(
        &self,
        epoch: u64,
        keys: &Keys,
        keyring: &Keyring,
    ) -> Result<BTreeSet<MasterKeyId>, BackupError> {
        let (mut revision, mut table) = (keys.revision(), keys.table());
        if let Some(Newest { version, table: found }) = self.read_newest().await? {
            if version.0 > epoch {
                return Err(failed(format!(
                    "it has epoch {}, and this member has {epoch}",
                    version.0
                )));
            }
            let is_recent = version >= (epoch, revision, 0);
            match found {
                Ok(found) if is_recent && includes(&found, keys) => {
                    return self.delete_tables_below(version).await.map(|()| found.masters());
                }
                // A new epoch or a restored store may lack keys that older backups need.
                Ok(found) => {
                    table.merge(&found);
                    if is_recent {
                        revision = version.1;
                    }
                }
                Err(error @ KeyTableError::UnknownVersion(_)) => return Err(damaged(error)),
                Err(error) => tracing::warn!(%error, "a damaged key table is replaced"),
            }
        }
        let masters = keyring.master_keys();
        if let Some(master) = keys.master().and_then(|id| masters.get(id)) {
            table.rewrap(|id, old| {
                let is_due = old.master != master.id() && keys.by_id(id).is_none();
                if is_due { keyring.rewrap(id, old, master).ok() } else { None }
            });
        }
        let changes = table.keys().map(|key| 1 + u64::from(key.is_erased())).sum::<u64>();
        let own = (epoch, revision, changes);
        self.put(&self.table_path(own), table.encode().into()).await?;
        // The old table is deleted only after the new one was read back.
        let (version, table) = self.require_table().await?;
        if version < own {
            return Err(failed("the repository does not list the new table".to_owned()));
        }
        if !includes(&table, keys) {
            return Err(failed("another store with this cluster id has replaced it".to_owned()));
        }
        self.delete_tables_below(version).await.map(|()| table.masters())
    }

    /// Adds the keys of the newest table to the state of a backup.
    pub(super) async fn complete_state(&self, state: &[u8]) -> Result<Bytes, BackupError> {
        let (_, table) = self.require_table().await?;
        with_keys(state, &table).map_err(damaged)
    }

    async fn require_table(&self) -> Result<(Version, KeyTable), BackupError> {
        let missing = || BackupError::damaged(TABLE, format!("{}/{KEYS} has no file", self.path));
        let Newest { version, table } = self.read_newest().await?.ok_or_else(missing)?;
        Ok((version, table.map_err(damaged)?))
    }

    async fn read_newest(&self) -> Result<Option<Newest>, BackupError> {
        let mut listed = false;
        for _ in 0..READ_ATTEMPTS {
            let Some(version) = self.list_tables().await?.pop_last() else { continue };
            listed = true;
            if let Some(bytes) = self.get(&self.table_path(version)).await? {
                return Ok(Some(Newest { version, table: KeyTable::decode(&bytes) }));
            }
        }
        if listed { Err(failed("it was replaced during each read".to_owned())) } else { Ok(None) }
    }

    async fn delete_tables_below(&self, kept: Version) -> Result<(), BackupError> {
        for version in self.list_tables().await? {
            if version < kept {
                self.delete(&self.table_path(version)).await?;
            }
        }
        Ok(())
    }

    async fn list_tables(&self) -> Result<BTreeSet<Version>, BackupError> {
        let names =
            self.names(&self.path.clone().join(KEYS), "the key tables cannot be listed").await?;
        Ok(names.keys().map(String::as_str).filter_map(parse_name).collect())
    }

    fn table_path(&self, version: Version) -> Path {
        self.path.clone().join(KEYS).join(name_of(version))
    }
}

fn name_of((epoch, revision, changes): Version) -> String {
    format!("{epoch:06}-{revision:012}-{changes:08}")
}

fn parse_name(name: &str) -> Option<Version> {
    let mut numbers = name.split('-').map_while(|part| part.parse::<u64>().ok());
    let version = (numbers.next()?, numbers.next()?, numbers.next()?);
    (name_of(version) == name).then_some(version)
}

/// Whether a table has all keys and all erasures of a store.
fn includes(table: &KeyTable, keys: &Keys) -> bool {
    let own = keys.table();
    own.keys().all(|key| table.get(key.id).is_some_and(|it| it.is_erased() || !key.is_erased()))
}

fn damaged(error: KeyTableError) -> BackupError {
    BackupError::damaged(TABLE, error.to_string())
}

fn failed(why: String) -> BackupError {
    BackupError::Repository { what: format!("{TABLE} cannot be used"), why }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use object_store::memory::InMemory;
    use reckon_engine::encryption::{KeyId, MasterKey, MasterKeys};
    use reckon_engine::engine::keys::{KeyCommand, NewKey};
    use reckon_engine::engine::{Command, Engine, FeatureLevel, encode_group};
    use reckon_engine::storage::LogPosition;

    use super::*;
    use crate::Repository;

    fn master(number: u8) -> MasterKey {
        MasterKey::new(&[number; 32])
    }

    fn create(number: u8, master: &MasterKey) -> KeyCommand {
        let id = KeyId([number; 8]);
        KeyCommand::Create(vec![NewKey {
            name: number.to_string(),
            id,
            wrapped: master.wrap(id, &[9; 32]),
        }])
    }

    fn keys_after(changes: &[KeyCommand]) -> Keys {
        let levels = (2..=FeatureLevel::DATA.number()).map(FeatureLevel::from_number);
        let commands =
            levels.map(Command::RaiseLevel).chain(changes.iter().cloned().map(Command::Key));
        let mut engine = Engine::default();
        for (command, index) in commands.zip(1..) {
            engine
                .apply_group(&encode_group(1, &[command.encode()]), LogPosition { term: 1, index })
                .unwrap();
        }
        engine.keys().clone()
    }

    fn folder() -> Folder {
        Repository::of(Arc::new(InMemory::new())).folder("store")
    }

    #[tokio::test]
    async fn late_writer_does_not_bring_key_back() {
        let (folder, keyring, id) = (folder(), Keyring::default(), KeyId([1; 8]));
        let changes = [create(1, &master(1)), KeyCommand::Erase { name: "1".to_owned(), id }];
        folder.write_keys(1, &keys_after(&changes), &keyring).await.unwrap();
        let old = keys_after(&changes[..1]);
        folder.put(&folder.table_path((1, 1, 1)), old.table().encode().into()).await.unwrap();
        assert!(folder.require_table().await.unwrap().1.get(id).unwrap().is_erased());
        folder.write_keys(1, &old, &keyring).await.unwrap();
        assert_eq!(folder.list_tables().await.unwrap(), BTreeSet::from([(1, 2, 2)]));
    }

    #[tokio::test]
    async fn reused_cluster_id_writes_keys_and_erasures() {
        let (folder, keyring, id) = (folder(), Keyring::default(), KeyId([1; 8]));
        let first = [1, 2, 3].map(|number| create(number, &master(1)));
        folder.write_keys(2, &keys_after(&first), &keyring).await.unwrap();
        let erase = KeyCommand::Erase { name: "1".to_owned(), id };
        let second = [create(1, &master(1)), create(4, &master(1)), erase];
        // The last writer is late.
        for (applied, erased) in [(2, false), (3, true), (2, true)] {
            folder.write_keys(2, &keys_after(&second[..applied]), &keyring).await.unwrap();
            let (_, table) = folder.require_table().await.unwrap();
            let found: Vec<_> = table.keys().map(|key| key.is_erased()).collect();
            assert_eq!(found, [erased, false, false, false]);
            assert_eq!(folder.list_tables().await.unwrap().len(), 1);
        }
    }

    #[test]
    fn other_files_are_not_tables() {
        assert_eq!(parse_name(&name_of((1, 2, 3))), Some((1, 2, 3)));
        for name in ["", "2026-01-31", "000001-000000000002-00000003-copy"] {
            assert_eq!(parse_name(name), None, "{name}");
        }
    }

    #[tokio::test]
    async fn new_epoch_keeps_and_rewraps_lost_keys() {
        let (folder, keyring) =
            (folder(), Keyring::new(MasterKeys::new(vec![master(1), master(2)])));
        let old = keys_after(&[create(1, &master(1)), create(2, &master(1))]);
        folder.write_keys(1, &old, &keyring).await.unwrap();
        let needed = folder.write_keys(2, &keys_after(&[create(3, &master(2))]), &keyring).await;
        assert_eq!(needed.unwrap(), BTreeSet::from([master(2).id()]));
        assert_eq!(folder.require_table().await.unwrap().1.keys().count(), 3);
        assert!(folder.write_keys(1, &old, &keyring).await.is_err());
    }
}
