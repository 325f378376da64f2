//! The files by which a standby closes its source.
//!
//! ```text
//! promoted.json, promoted-{generation}.json  the standby that replaces the store
//! ../{cluster id}.replaced.json              the tombstone: a copy of the promotion, in case the folder is deleted
//! ```
//!
//! Each generation has at most one promotion. So a take-over cancels it, without a deletion.

use std::collections::BTreeSet;

use futures::try_join;
use object_store::ObjectStoreExt as _;
use object_store::path::Path;
use reckon_base::limits;
use serde::{Deserialize, Serialize};

use crate::connection::Purpose;
use crate::error::BackupError;
use crate::repository::Folder;

/// The node that founds the successor of a store.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Promotion {
    /// The id of the successor.
    pub cluster_id: String,
    pub volume_id: String,
    pub node_name: String,
    #[serde(default)]
    pub stage: Stage,
    /// The successor has the events of the store below this position. `None`: that is not decided, or not recorded.
    #[serde(default)]
    pub position: Option<u64>,
}

/// How far a promotion has come. It never returns to an earlier stage.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Stage {
    /// The successor waits for the last state, so the store closes only if it can upload that.
    Planned,
    /// The successor may serve, so the store closes in any case. Release 0.2.4 knows only this stage.
    #[default]
    Final,
    /// The backups of the store are deleted, and it may add no others: these could have keys that its successor erased.
    Tidied,
}

/// The promotion in force for a store.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Replacement {
    pub generation: u64,
    pub promotion: Promotion,
}

impl Promotion {
    /// The name of a node may change.
    pub fn is_of_same_node(&self, other: &Self) -> bool {
        self.cluster_id == other.cluster_id && self.volume_id == other.volume_id
    }

    fn into_successor(self) -> Option<String> {
        (self.stage > Stage::Planned).then_some(self.cluster_id)
    }
}

impl Folder {
    pub async fn promotion(&self, generation: u64) -> Result<Option<Promotion>, BackupError> {
        self.get_json(&self.promotion_path(generation)).await
    }

    /// The promotion of the current generation. It applies to all stores with this cluster id, also to copies.
    pub async fn replacement(&self) -> Result<Option<Replacement>, BackupError> {
        // A starting node waits only briefly, and most folders were never taken over.
        let (owned, first) = try_join!(self.generation(), self.promotion(0))?;
        if owned.is_none()
            && let Some(mut replacement) = self.tombstone().await?
        {
            replacement.promotion.stage = Stage::Tidied;
            return Ok(Some(replacement));
        }
        let generation = owned.unwrap_or(0);
        let promotion = if generation == 0 { first } else { self.promotion(generation).await? };
        Ok(promotion.map(|promotion| Replacement { generation, promotion }))
    }

    /// The id of the store that has replaced this one, for messages. `None`: there is none, or that is unknown.
    pub async fn successor(&self) -> Option<String> {
        self.replacement().await.ok()??.promotion.into_successor()
    }

    /// The ids of the stores that have replaced this one from a generation on, also if a take-over has opened it again.
    pub async fn successors_since(
        &self,
        first_generation: u64,
    ) -> Result<BTreeSet<String>, BackupError> {
        let replacement = absent_if_refused(self.replacement().await)?;
        let mut promotions = Vec::from_iter(replacement.map(|it| it.promotion));
        let current = absent_if_refused(self.generation().await)?.unwrap_or(0);
        for generation in first_generation..current {
            promotions.extend(absent_if_refused(self.promotion(generation).await)?);
        }
        Ok(promotions.into_iter().filter_map(Promotion::into_successor).collect())
    }

    /// The folders of those stores in this repository, of their successors, and so on. Also returns whether all
    /// promotions could be read.
    pub(crate) async fn later_folders(&self, first_generation: u64) -> (Vec<Self>, bool) {
        let mut folders: Vec<Self> = Vec::new();
        let Ok(mut ids) = self.successors_since(first_generation).await else {
            return (folders, false);
        };
        let mut is_whole = true;
        while let Some(id) = ids.pop_first() {
            if folders.iter().chain([self]).all(|known| known.cluster_id() != id) {
                let folder = self.repository().folder(&id);
                match folder.successors_since(0).await {
                    Ok(mut later) => ids.append(&mut later),
                    Err(_) => is_whole = false,
                }
                folders.push(folder);
            }
        }
        (folders, is_whole)
    }

    /// Whether it is certain that a successor has deleted the backups.
    pub(crate) async fn is_tidied(&self) -> bool {
        matches!(self.check_not_tidied().await, Err(BackupError::Tidied { .. }))
    }

    /// Must precede each write of points or keys. Also fails if the promotion cannot be read.
    pub async fn check_not_tidied(&self) -> Result<(), BackupError> {
        match absent_if_refused(self.replacement().await)? {
            Some(Replacement { promotion, .. }) if promotion.stage == Stage::Tidied => {
                Err(BackupError::Tidied {
                    store: self.cluster_id().to_owned(),
                    successor: promotion.cluster_id,
                })
            }
            _ => Ok(()),
        }
    }

    /// `None`: the successor has all events of the folder, or an interrupted tidying has given them up already.
    pub async fn describe_loss(
        &self,
        promotion: &Promotion,
    ) -> Result<Option<String>, BackupError> {
        let newest = self.newest_point().await?.filter(|_| promotion.stage != Stage::Tidied);
        Ok(newest.and_then(|newest| match promotion.position.zip(newest.manifest) {
            Some((kept, newest)) if newest.position <= kept => None,
            Some((kept, newest)) => Some(format!(
                "have the events at the positions {kept} to {}, which the promotion has lost",
                newest.position - 1
            )),
            None => Some("may have events that the promotion has lost".to_owned()),
        }))
    }

    /// Fails if a take-over has cancelled the promotion.
    pub(crate) async fn mark_tidied(&self, known: &Replacement) -> Result<(), BackupError> {
        if self.replacement().await?.is_none_or(|now| now.generation != known.generation) {
            return Err(BackupError::Busy("take-over".to_owned()));
        }
        let tidied = Promotion { stage: Stage::Tidied, ..known.promotion.clone() };
        self.announce(known.generation, &tidied, false).await
    }

    /// The rights of a node may end at the folder, so a refusal counts as no tombstone.
    pub(crate) async fn tombstone(&self) -> Result<Option<Replacement>, BackupError> {
        use object_store::Error::{NotFound, PermissionDenied};
        let path = self.tombstone_path();
        match self.objects.head(&path).await {
            Err(NotFound { .. } | PermissionDenied { .. }) => Ok(None),
            _ => self.get_json(&path).await,
        }
    }

    pub(crate) fn tombstone_path(&self) -> Path {
        self.path.parent().unwrap_or_default().join(format!("{}.replaced.json", self.cluster_id()))
    }

    /// Writes a promotion, or its next stage. Fails if another node was first, unless that is of the same standby and
    /// `replaces_own` is set.
    pub async fn announce(
        &self,
        generation: u64,
        own: &Promotion,
        replaces_own: bool,
    ) -> Result<(), BackupError> {
        let path = self.promotion_path(generation);
        let object = encode(own);
        if self.create(&path, object.clone()).await?
            && !self.refuses_to_replace(&path, object).await?
        {
            // Several nodes may have written it at the same moment. The last writer wins.
            tokio::time::sleep(limits::BACKUP_LOCK_SETTLE).await;
        }
        let lost = || BackupError::damaged(path.as_ref(), "it is missing after it was written");
        let first = self.promotion(generation).await?.ok_or_else(lost)?;
        if !(first.is_of_same_node(own) || (replaces_own && first.cluster_id == own.cluster_id)) {
            return Err(self.promoted(generation, first, own));
        }
        let promotion = Promotion { stage: own.stage.max(first.stage), ..own.clone() };
        if promotion != first {
            self.put(&path, encode(&promotion)).await?;
        }
        if promotion.stage > Stage::Planned {
            let tombstone = encode(&Replacement { generation, promotion });
            if let Err(error) = self.put(&self.tombstone_path(), tombstone).await {
                tracing::warn!(%error, "the source would serve again if its folder were deleted");
            }
        }
        Ok(())
    }

    /// Fails if this node could not write a promotion.
    pub async fn check_may_announce(&self) -> Result<(), BackupError> {
        // The standby waits for this write, so it is repeated if it stalls.
        let folder = self.connect_for(Purpose::Increments)?;
        folder.check_may_create(&self.probe_path()).await.map_err(|error| match error {
            BackupError::Repository { what, why } => {
                let what = format!("a promotion must write to the location, but {what}");
                BackupError::Repository { what, why }
            }
            other => other,
        })
    }

    /// The error for a node that finds the promotion of another one.
    pub fn promoted(&self, generation: u64, promotion: Promotion, own: &Promotion) -> BackupError {
        let is_same_standby = promotion.cluster_id == own.cluster_id;
        let file = self.promotion_path(generation).to_string();
        BackupError::Promoted { promotion: Box::new(promotion), is_same_standby, file }
    }

    fn promotion_path(&self, generation: u64) -> Path {
        let suffix = if generation == 0 { String::new() } else { format!("-{generation}") };
        self.path.clone().join(format!("promoted{suffix}.json"))
    }
}

/// Without the right to list the whole bucket, S3 refuses the read of a missing object.
pub(crate) fn absent_if_refused<T>(
    read: Result<Option<T>, BackupError>,
) -> Result<Option<T>, BackupError> {
    match read {
        Err(error) if error.is_refusal() => Ok(None),
        read => read,
    }
}

fn encode(contents: &impl Serialize) -> Vec<u8> {
    serde_json::to_vec(contents).expect("these files are plain data")
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use object_store::memory::InMemory;

    use super::*;
    use crate::Repository;

    #[tokio::test]
    async fn each_generation_has_one_founder() {
        let folder = Repository::of(Arc::new(InMemory::new())).folder("source");
        for (generation, cluster_id, volume_id, replaces_own, refusal) in [
            (0, "b", "1", false, None),
            (0, "b", "1", false, None),
            (0, "c", "2", true, Some("the store b replaces the source")),
            (0, "b", "3", false, Some("delete backups/source/promoted.json")),
            (0, "b", "3", true, None),
            (0, "b", "1", false, Some("the node node-3 of this standby")),
            (1, "c", "2", false, None),
        ] {
            let own = Promotion {
                cluster_id: cluster_id.to_owned(),
                volume_id: volume_id.to_owned(),
                node_name: format!("node-{volume_id}"),
                stage: Stage::Planned,
                position: None,
            };
            let announced = folder.announce(generation, &own, replaces_own).await;
            match refusal {
                None => assert_eq!(folder.promotion(generation).await.unwrap(), Some(own)),
                Some(text) => assert!(announced.unwrap_err().to_string().contains(text), "{text}"),
            }
        }
    }
}
