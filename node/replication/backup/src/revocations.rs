//! The revocations in force, beside the backups. A restore of an earlier point adds them, as it applies later erasures.
//!
//! ```text
//! revocations/{generation}-{epoch}-{version}-{digest of the object}
//! ```
//!
//! Readers use the highest name of each lineage, so a late writer needs no lock. The caller encodes the contents.

use std::collections::BTreeMap;

use bytes::Bytes;
use object_store::path::Path;
use reckon_api::v1::StandbyStatus;

use crate::error::BackupError;
use crate::manifest::{Manifest, name_digest};
use crate::owner::Lineage;
use crate::repository::Folder;
use crate::timeline::time;

const REVOCATIONS: &str = "revocations";

/// The revocations in force in a store.
#[derive(Debug)]
pub struct RevocationList {
    /// Grows with each change within a lineage.
    pub version: u64,
    pub contents: Vec<u8>,
}

/// The revocations that a folder has for the restore of a point.
#[derive(Debug, Clone, Default)]
pub struct SavedRevocations {
    /// The list of each lineage from that of the point on, with the position below which the point has its entries.
    pub lists: Vec<(Bytes, u64)>,
    /// Says that later revocations may be missing.
    pub notice: Option<String>,
    /// The folder has lost its newest list, or that is damaged.
    pub is_damaged: bool,
}

/// The newest list of each lineage that can be read.
#[derive(Debug, Default)]
struct NewestLists {
    intact: BTreeMap<Lineage, Bytes>,
    /// The folder has a list, and none that is newer than these.
    is_whole: bool,
}

impl NewestLists {
    fn for_point(self, point: &Manifest) -> Vec<(Bytes, u64)> {
        let known_below = |lineage| if lineage == point.lineage() { point.position } else { 0 };
        self.intact.into_iter().map(|(lineage, list)| (list, known_below(lineage))).collect()
    }
}

impl Folder {
    /// The highest version of a lineage.
    pub async fn revocations_version(&self, lineage: Lineage) -> Result<Option<u64>, BackupError> {
        Ok(self.list_revocations().await?.get(&lineage).and_then(|it| it.last()).map(|it| it.0))
    }

    /// Must precede each point.
    pub async fn write_revocations(
        &self,
        lineage: Lineage,
        list: RevocationList,
    ) -> Result<(), BackupError> {
        let RevocationList { version, contents } = list;
        let Lineage { generation, epoch } = lineage;
        let name = format!("{generation:04}-{epoch:06}-{version:012}-{}", name_digest(&contents));
        let path = self.revocations_path().join(name);
        let ((), mut listed) =
            futures::try_join!(self.put(&path, contents), self.list_revocations())?;
        let others = listed.remove(&lineage).unwrap_or_default();
        // The last of them stays for a reader that has listed it. A refused deletion only leaves a small object.
        for (_, outdated) in
            others.iter().rev().filter(|it| it.0 <= version && it.1 != path).skip(1)
        {
            if self.delete(outdated).await.is_err() {
                break;
            }
        }
        Ok(())
    }

    /// Also reads those of the stores that have replaced this one. A missing or unreadable list gives a notice instead of
    /// an error, so that the caller can accept it.
    pub async fn read_revocations(
        &self,
        point: &Manifest,
        now_us: u64,
    ) -> Result<SavedRevocations, BackupError> {
        // Before the lists, which precede each point.
        let mut until_us = self.revocations_known_until(point, now_us).await?;
        let own = self.newest_lists(point.lineage()).await?;
        let is_whole = own.is_whole;
        let mut lists = own.for_point(point);
        let (later_folders, knows_successors) = self.later_folders(point.generation).await;
        let mut is_readable = is_whole && knows_successors;
        for folder in later_folders {
            // Its successor has inherited its revocations.
            if folder.is_tidied().await {
                continue;
            }
            // The rights of a node may end at the folder of its source.
            let known_us = folder.revocations_known_until(point, now_us).await;
            let known_us = known_us.unwrap_or(Some(sealed_us(point)));
            until_us = until_us.into_iter().chain(known_us).min();
            let later = folder.newest_lists(Lineage::default()).await.unwrap_or_default();
            is_readable &= later.is_whole;
            lists.extend(later.intact.into_values().map(|list| (list, 0)));
        }
        let cause = if !is_readable && has_list(point) {
            "a list is missing or unreadable, so "
        } else {
            ""
        };
        if !is_readable {
            until_us = Some(sealed_us(point));
        }
        let notice = until_us.map(|it| {
            format!(
                "{cause}the location has the revocations of tokens only up to {}: repeat any later ones",
                time(it)
            )
        });
        Ok(SavedRevocations { lists, notice, is_damaged: !is_whole && has_list(point) })
    }

    /// The [lists](SavedRevocations::lists) of this folder alone, for a promotion.
    pub async fn read_own_revocations(
        &self,
        point: &Manifest,
    ) -> Result<Vec<(Bytes, u64)>, BackupError> {
        Ok(self.newest_lists(point.lineage()).await?.for_point(point))
    }

    /// Fails if a restore of the point would lack revocations because of damage.
    pub(crate) async fn verify_revocations(&self, point: &Manifest) -> Result<(), BackupError> {
        let is_whole = async || self.newest_lists(point.lineage()).await.map(|it| it.is_whole);
        // The leader may replace the listed versions before they are read.
        if !has_list(point) || is_whole().await? || is_whole().await? {
            return Ok(());
        }
        let what = "its newest list is missing or has other contents";
        Err(BackupError::damaged(self.revocations_path().as_ref(), what))
    }

    async fn newest_lists(&self, first: Lineage) -> Result<NewestLists, BackupError> {
        let listed = self.list_revocations().await?.split_off(&first);
        let mut lists = NewestLists { intact: BTreeMap::new(), is_whole: !listed.is_empty() };
        for (lineage, versions) in listed {
            let mut intact_version = None;
            for (version, path) in versions.iter().rev() {
                let contents = match self.get(path).await {
                    Err(error) if error.is_refusal() => None,
                    read => read?,
                };
                if let Some(list) = contents.filter(|it| path.as_ref().ends_with(&name_digest(it)))
                {
                    lists.intact.insert(lineage, list);
                    intact_version = Some(*version);
                    break;
                }
            }
            lists.is_whole &= intact_version == versions.last().map(|newest| newest.0);
        }
        Ok(lists)
    }

    pub(crate) async fn delete_revocations(&self) -> Result<(), BackupError> {
        for (_, path) in self.list_revocations().await?.into_values().flatten() {
            self.delete(&path).await?;
        }
        Ok(())
    }

    /// `None`: a continuous backup keeps them current, or a successor has continued them.
    async fn revocations_known_until(
        &self,
        point: &Manifest,
        now_us: u64,
    ) -> Result<Option<u64>, BackupError> {
        if self.successor().await.is_some() {
            return Ok(None);
        }
        let newest = self.newest_point().await?;
        let is_increment = newest.as_ref().is_some_and(|it| it.is_increment);
        let Some(newest) = newest.and_then(|it| it.manifest).filter(has_list) else {
            return Ok(Some(sealed_us(point)));
        };
        let confirmed_us = self.unchanged_until(&newest.id_prefix()).await?;
        let until_us = newest.created_us.max(confirmed_us.unwrap_or(0));
        let is_continuous = is_increment || confirmed_us.is_some();
        let is_recent =
            now_us.saturating_sub(until_us) / 1_000 <= StandbyStatus::SOURCE_SILENCE_MS_MAX;
        Ok((!is_continuous || !is_recent).then_some(until_us))
    }

    /// The versions of each lineage, in ascending order.
    async fn list_revocations(&self) -> Result<BTreeMap<Lineage, Vec<(u64, Path)>>, BackupError> {
        let folder = self.revocations_path();
        let mut listed: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for name in self.names(&folder, "the revocations cannot be listed").await?.into_keys() {
            let numbers: Vec<u64> =
                name.split('-').take(3).map_while(|it| it.parse().ok()).collect();
            if let [generation, epoch, version] = numbers[..] {
                listed
                    .entry(Lineage { generation, epoch })
                    .or_default()
                    .push((version, folder.clone().join(name)));
            }
        }
        Ok(listed)
    }

    fn revocations_path(&self) -> Path {
        self.path.clone().join(REVOCATIONS)
    }
}

/// Whether a list has preceded the point. Release 0.2.4 saves neither times nor revocations.
const fn has_list(point: &Manifest) -> bool {
    point.times.sealed_us.is_some()
}

/// A point has all revocations up to this time.
fn sealed_us(point: &Manifest) -> u64 {
    point.times.sealed_us.unwrap_or(point.last_event_us)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use object_store::memory::InMemory;
    use reckon_engine::engine::Incarnation;

    use crate::manifest::tests::manifest;
    use crate::{Promotion, Repository, RevocationList, Stage};

    #[tokio::test]
    async fn newest_intact_list_of_each_lineage_is_read() {
        let folder = Repository::of(Arc::new(InMemory::new())).folder("c");
        let mut point = manifest(1, 1);
        folder.verify_revocations(&point).await.unwrap();
        point.times.sealed_us = Some(1);
        folder.verify_revocations(&point).await.unwrap_err();
        for (epoch, version) in [(0, 11), (1, 1), (1, 2), (1, 3), (1, 10), (1, 4), (2, 0), (2, 5)] {
            let lineage = crate::Lineage { generation: 0, epoch };
            let list = RevocationList { version: version.into(), contents: vec![version] };
            folder.write_revocations(lineage, list).await.unwrap();
        }
        let read = async || {
            let lists = folder.read_revocations(&point, 0).await.unwrap().lists;
            lists
                .into_iter()
                .map(|(contents, known_below)| (contents[0], known_below))
                .collect::<Vec<_>>()
        };
        assert_eq!(read().await, [(10, point.position), (5, 0)]);

        let versions = folder.list_revocations().await.unwrap().remove(&point.lineage()).unwrap();
        assert!(versions.iter().map(|it| it.0).eq([3, 4, 10]));
        folder.verify_revocations(&point).await.unwrap();
        folder.put(&versions[2].1, vec![11]).await.unwrap();
        assert_eq!(read().await, [(4, point.position), (5, 0)]);
        folder.verify_revocations(&point).await.unwrap_err();

        let repaired = RevocationList { version: 10, contents: vec![12] };
        folder.write_revocations(point.lineage(), repaired).await.unwrap();
        folder.verify_revocations(&point).await.unwrap();
    }

    #[tokio::test(start_paused = true)]
    async fn lists_of_all_successors_are_added() {
        let repository = Repository::of(Arc::new(InMemory::new()));
        let point = manifest(1, 1);
        for (list, id, successor) in [(1, "a", "b"), (2, "b", "c"), (3, "c", "a")] {
            let folder = repository.folder(id);
            folder.claim(None).await.unwrap();
            let list = RevocationList { version: 1, contents: vec![list] };
            folder.write_revocations(point.lineage(), list).await.unwrap();
            let promotion = Promotion {
                cluster_id: successor.to_owned(),
                volume_id: String::new(),
                node_name: String::new(),
                stage: Stage::Final,
                position: None,
            };
            folder.announce(0, &promotion, false).await.unwrap();
        }
        let reopened = Incarnation { id: 1, is_copy: false };
        repository.folder("a").take_over(reopened).await.unwrap();
        let lists = repository.folder("a").read_revocations(&point, 0).await.unwrap().lists;
        let read: Vec<_> =
            lists.iter().map(|(list, known_below)| (list[0], *known_below)).collect();
        assert_eq!(read, [(1, point.position), (2, 0), (3, 0)]);
    }

    #[tokio::test(start_paused = true)]
    async fn unreadable_promotion_gives_a_notice() {
        let folder = Repository::of(Arc::new(InMemory::new())).folder("c");
        let mut point = manifest(1, 1);
        point.times.sealed_us = Some(1);
        folder.claim(None).await.unwrap();
        let list = RevocationList { version: 1, contents: vec![1] };
        folder.write_revocations(point.lineage(), list).await.unwrap();
        let notice = async || folder.read_revocations(&point, 0).await.unwrap().notice.unwrap();
        assert!(!notice().await.contains("unreadable"));
        folder.put(&folder.path.clone().join("promoted.json"), b"damage".into()).await.unwrap();
        assert!(notice().await.contains("unreadable"));
        folder.check_not_tidied().await.unwrap_err();
    }
}
