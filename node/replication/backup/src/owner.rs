//! The owner of a folder: a store, and one incarnation of it. Only the owner changes the folder. So neither a copy of
//! the store nor another store with its cluster id can harm the backups.

use object_store::ObjectStoreExt as _;
use object_store::path::Path;
use reckon_engine::engine::Incarnation;
use serde::{Deserialize, Serialize};

use crate::error::BackupError;
use crate::repository::Folder;

const OWNER: &str = "owner.json";
/// Has the incarnation that took the archives over. Absent: they belong to the owner of the backups in the same
/// folder, or else to the store that is no copy.
const ARCHIVES_OWNER: &str = "archives-owner";

/// A part of the history of a folder in which its backups and keys follow each other without a loss.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Lineage {
    /// How often the folder was taken over.
    pub generation: u64,
    /// The epoch of the store.
    pub epoch: u64,
}

impl Lineage {
    /// That of a store that was never restored, recovered or taken over.
    pub(crate) const FIRST: Self = Self { generation: 0, epoch: 1 };
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Owner {
    pub cluster_id: String,
    /// Absent: the store had no incarnation yet. The first one that is no copy adopts the folder.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    incarnation: Option<String>,
    #[serde(default)]
    generation: u64,
}

impl Folder {
    /// Fails if the folder belongs to a store with another cluster id. Returns whether it has an owner.
    pub async fn check_owner(&self) -> Result<bool, BackupError> {
        Ok(self.owner().await?.is_some())
    }

    /// How often the folder was taken over; `None` if it has no owner.
    pub async fn generation(&self) -> Result<Option<u64>, BackupError> {
        Ok(self.owner().await?.map(|owner| owner.generation))
    }

    /// Like [`Self::generation_for`], but a folder without an owner gets this one.
    pub async fn claim(&self, own: Option<Incarnation>) -> Result<u64, BackupError> {
        self.check_not_tidied().await?;
        self.create(&self.owner_path(), self.encode_owner(own, 0)).await?;
        self.close_to_other_users();
        Ok(self.generation_for(own).await?.unwrap_or_default())
    }

    /// Has an effect only on an existing folder of this machine. Blocks.
    pub fn close_to_other_users(&self) {
        if let Some(folder) = self.local.as_ref().filter(|it| it.exists()) {
            reckon_base::private_folder::close(folder);
        }
    }

    /// The generation of the folder; `None` if it has no owner. Fails unless this incarnation may change the folder.
    pub async fn generation_for(
        &self,
        own: Option<Incarnation>,
    ) -> Result<Option<u64>, BackupError> {
        let Some(Owner { incarnation, generation, .. }) = self.owner().await? else {
            return Ok(None);
        };
        let is_copy = own.is_some_and(|own| own.is_copy);
        if incarnation.is_none() && own.is_some() && !is_copy {
            self.put(&self.owner_path(), self.encode_owner(own, generation)).await?;
        } else if incarnation != own.map(text_of) {
            let what = if is_copy {
                "belongs to the store from whose volumes this one was copied"
            } else {
                "belongs to another store with the same cluster id"
            };
            return Err(BackupError::OtherHistory {
                folder: self.path.to_string(),
                what: what.to_owned(),
            });
        }
        Ok(Some(generation))
    }

    /// Makes this incarnation the owner, and begins a generation. The earlier backups stay, and become the older ones.
    pub async fn take_over(&self, own: Incarnation) -> Result<(), BackupError> {
        let missing = || BackupError::NotFound(format!("{} has no backups", self.path));
        let replaced_in = self.tombstone().await?.map(|it| it.generation);
        let generation = self.generation().await?.or(replaced_in).ok_or_else(missing)? + 1;
        self.put(&self.owner_path(), self.encode_owner(Some(own), generation)).await?;
        if replaced_in.is_some()
            && let Err(error) = self.delete(&self.tombstone_path()).await
        {
            tracing::warn!(%error, "the store would close again if its folder were deleted");
        }
        Ok(())
    }

    /// Makes this incarnation the only one that deletes archives.
    pub async fn take_archives(&self, own: Incarnation) -> Result<(), BackupError> {
        self.put(&self.path.clone().join(ARCHIVES_OWNER), text_of(own).into_bytes()).await
    }

    /// Whether a store has taken the archives over after a time, in microseconds since 1970 UTC.
    pub async fn has_taken_archives_since(&self, time_us: u64) -> Result<bool, BackupError> {
        let path = self.path.clone().join(ARCHIVES_OWNER);
        match self.objects.head(&path).await {
            // Object stores record whole seconds.
            Ok(object) => {
                Ok(object.last_modified.timestamp() >= (time_us / 1_000_000).cast_signed())
            }
            Err(object_store::Error::NotFound { .. }) => Ok(false),
            Err(error) => {
                Err(BackupError::repository(format!("{path} cannot be looked up"))(error))
            }
        }
    }

    /// Whether the archives belong to another incarnation.
    pub async fn has_lost_archives(&self, own: Option<Incarnation>) -> Result<bool, BackupError> {
        let owner = match self.get(&self.path.clone().join(ARCHIVES_OWNER)).await? {
            None => self.owner().await?.and_then(|owner| owner.incarnation).map(Into::into),
            taken => taken,
        };
        Ok(owner.is_some_and(|owner| own.is_none_or(|own| owner != text_of(own))))
    }

    /// The error for a folder that has something that the history of this store lacks.
    pub fn other_history(&self, found: &str) -> BackupError {
        let what = format!("was written by another history of this store: it has {found}");
        BackupError::OtherHistory { folder: self.path.to_string(), what }
    }

    pub(super) async fn read_owner(&self) -> Result<Option<Owner>, BackupError> {
        self.get_json(&self.owner_path()).await
    }

    async fn owner(&self) -> Result<Option<Owner>, BackupError> {
        match self.read_owner().await? {
            Some(owner) if owner.cluster_id != self.cluster_id() => Err(BackupError::Foreign {
                folder: self.path.to_string(),
                owner: owner.cluster_id,
                own: self.cluster_id().to_owned(),
            }),
            owner => Ok(owner),
        }
    }

    fn encode_owner(&self, own: Option<Incarnation>, generation: u64) -> Vec<u8> {
        let owner = Owner {
            cluster_id: self.cluster_id().to_owned(),
            incarnation: own.map(text_of),
            generation,
        };
        serde_json::to_vec(&owner).expect("an owner is plain data")
    }

    fn owner_path(&self) -> Path {
        self.path.clone().join(OWNER)
    }
}

fn text_of(incarnation: Incarnation) -> String {
    format!("{:016x}", incarnation.id)
}
