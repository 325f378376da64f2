//! Removes backups, and the files that no other backup uses.
//!
//! The manifests are removed first, which ends the existence of the backups. Then all files that no remaining
//! manifest lists are removed, and the increments that follow no remaining backup. After a crash in between, the next
//! removal finds the rest. If a manifest cannot be read, no file is removed, since the files of that backup are
//! unknown.

use std::collections::BTreeMap;

use crate::error::BackupError;
use crate::increments::Listed;
use crate::job::Job;
use crate::lock::Lock;
use crate::manifest::{File, Manifest};
use crate::repository::Folder;
use crate::select::Selection;
use crate::verify::{probe_files, verify_keys};

/// The backups to keep. A backup is kept if one of the rules applies. The newest backup is always kept.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Keep {
    /// The number of newest backups to keep.
    pub last: u64,
    /// The highest age of backups to keep, in microseconds.
    pub within_us: u64,
    /// All points of this time stay, in microseconds. Increments before the last backup before it are removed. 0: none.
    pub window_us: u64,
}

impl Keep {
    fn window_start_us(self, now_us: u64) -> Option<u64> {
        (self.window_us > 0).then(|| now_us.saturating_sub(self.window_us))
    }
}

/// The result of a removal.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Removed {
    /// The ids of the removed backups, oldest first.
    pub ids: Vec<String>,
    pub kept: u64,
    /// The number of removed files that no backup used any more, and of removed increments.
    pub files: u64,
    pub bytes: u64,
}

/// Removes all backups that are not to be kept. With `dry_run`, it returns the same result but removes nothing.
pub async fn prune(
    folder: &Folder,
    volume_id: &str,
    keep: Keep,
    now_us: u64,
    dry_run: bool,
    job: &mut Job,
) -> Result<Removed, BackupError> {
    folder.check_owner().await?;
    if dry_run {
        return Ok(plan_prune(folder, keep, now_us, job).await?.summary());
    }
    let lock = Lock::acquire(folder, volume_id, "prune", job).await?;
    let removed = async {
        let removal = plan_prune(folder, keep, now_us, job).await?;
        removal.execute(folder, &lock, job).await
    }
    .await;
    lock.release(removed).await
}

/// Fails if points would be removed while the newest backup is known to be incomplete: a restore may need them instead.
async fn plan_prune(
    folder: &Folder,
    keep: Keep,
    now_us: u64,
    job: &mut Job,
) -> Result<Removal, BackupError> {
    let mut backups = read_manifests(folder, None, job).await?;
    let ids = expired(&backups, keep, now_us);
    backups.retain(|(id, _)| !ids.contains(id));
    let removal = Removal::plan(folder, ids, backups, keep.window_start_us(now_us)).await?;
    let removes_points = !removal.ids.is_empty() || !removal.increments.is_empty();
    if let Some((id, newest)) = removal.remaining.last().filter(|_| removes_points) {
        if let Some(File { name, .. }) = folder.lost_files(newest).await?.first() {
            let why = format!(
                "the file {name} of the newest backup is missing or damaged; make a new one before a prune"
            );
            return Err(BackupError::damaged(id, why));
        }
        probe_files(folder, &newest.objects().cloned().collect::<Vec<_>>(), job).await?;
        verify_keys(folder, &Selection::of_backup(id.clone(), newest.clone()), None, None, job)
            .await?;
    }
    Ok(removal)
}

/// Removes one backup, even if its manifest cannot be read.
pub async fn delete(
    folder: &Folder,
    volume_id: &str,
    id: &str,
    job: &Job,
) -> Result<Removed, BackupError> {
    folder.check_owner().await?;
    let lock = Lock::acquire(folder, volume_id, "deletion", job).await?;
    let removed = async {
        if !folder.ids().await?.iter().any(|known| known == id) {
            return Err(BackupError::NotFound(format!("there is no backup {id}")));
        }
        let remaining = read_manifests(folder, Some(id), job).await?;
        let removal = Removal::plan(folder, vec![id.to_owned()], remaining, None).await?;
        removal.execute(folder, &lock, job).await
    }
    .await;
    lock.release(removed).await
}

/// The objects that a prune or a deletion removes.
#[derive(Debug)]
struct Removal {
    /// The ids of the backups, oldest first.
    ids: Vec<String>,
    /// The sizes of the files in bytes, by digest.
    files: BTreeMap<String, u64>,
    increments: Vec<Listed>,
    /// The backups that stay, oldest first.
    remaining: Vec<(String, Manifest)>,
}

impl Removal {
    /// Lists the objects that the remaining backups do not need. Changes nothing.
    async fn plan(
        folder: &Folder,
        ids: Vec<String>,
        remaining: Vec<(String, Manifest)>,
        window_start_us: Option<u64>,
    ) -> Result<Self, BackupError> {
        let mut files = folder.files().await?;
        for needed in remaining.iter().flat_map(|(_, manifest)| manifest.objects()) {
            files.remove(&needed.digest);
        }
        let first = window_start_us.map_or(0, |start_us| first_of_window(&remaining, start_us));
        let bases: Vec<_> =
            remaining[first..].iter().map(|(_, backup)| (backup.lineage(), backup.seal)).collect();
        let increments = folder.increments_except_after(&bases).await?;
        Ok(Self { ids, files, increments, remaining })
    }

    fn summary(&self) -> Removed {
        let increment_sizes = self.increments.iter().map(|increment| &increment.bytes);
        Removed {
            ids: self.ids.clone(),
            kept: self.remaining.len() as u64,
            files: (self.files.len() + self.increments.len()) as u64,
            bytes: self.files.values().chain(increment_sizes).sum(),
        }
    }

    async fn execute(
        &self,
        folder: &Folder,
        lock: &Lock,
        job: &Job,
    ) -> Result<Removed, BackupError> {
        for id in &self.ids {
            lock.check().await?;
            folder.delete_manifest(id).await?;
        }
        // An object lock may protect one object, and not the others.
        let mut deleted = Ok(());
        for digest in self.files.keys() {
            job.check()?;
            lock.check().await?;
            deleted = deleted.and(folder.delete_file(digest).await);
        }
        lock.check().await?;
        deleted = deleted.and(folder.delete_increments(&self.increments, job).await);
        let manifests: Vec<_> = self.remaining.iter().map(|(_, manifest)| manifest).collect();
        folder.delete_unused_keys(&manifests).await?;
        deleted.map(|()| self.summary())
    }
}

/// The manifests of all backups except `without`, oldest first.
async fn read_manifests(
    folder: &Folder,
    without: Option<&str>,
    job: &Job,
) -> Result<Vec<(String, Manifest)>, BackupError> {
    let mut manifests = Vec::new();
    for id in folder.ids().await? {
        job.check()?;
        if without != Some(id.as_str()) {
            let manifest = folder.manifest(&id).await?;
            manifests.push((id, manifest));
        }
    }
    Ok(manifests)
}

/// The ids of the backups that are not to be kept. `backups` is in order, oldest first.
fn expired(backups: &[(String, Manifest)], keep: Keep, now_us: u64) -> Vec<String> {
    let counted = usize::try_from(keep.last.max(1)).unwrap_or(usize::MAX);
    let in_window = keep.window_start_us(now_us).map(|start_us| first_of_window(backups, start_us));
    let old = backups.len().saturating_sub(counted).min(in_window.unwrap_or(usize::MAX));
    let too_old = |manifest: &Manifest| now_us.saturating_sub(manifest.created_us) > keep.within_us;
    // In a folder that two stores have shared, the backup that was made last may have the lower seal.
    let last_made =
        backups.iter().max_by_key(|(_, manifest)| manifest.created_us).map(|(id, _)| id);
    let removing =
        backups[..old].iter().filter(|(id, manifest)| too_old(manifest) && Some(id) != last_made);
    removing.map(|(id, _)| id.clone()).collect()
}

/// The index of the first backup that a point from `start_us` on needs.
fn first_of_window(backups: &[(String, Manifest)], start_us: u64) -> usize {
    let before = backups.iter().take_while(|(_, manifest)| manifest.created_us <= start_us);
    before.count().saturating_sub(1)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::manifest::{FORMAT_VERSION, LastLog, Times};

    fn backup(created_us: u64) -> (String, Manifest) {
        let file = File { name: String::new(), digest: "0".repeat(64), bytes: 1 };
        let manifest = Manifest {
            format_version: FORMAT_VERSION,
            cluster_id: String::new(),
            store_name: String::new(),
            epoch: 1,
            node_id: 1,
            node_name: String::new(),
            seal: created_us,
            position: 0,
            events: 0,
            streams: 0,
            needs_keys: false,
            has_key_pages: false,
            uses_archives: None,
            generation: 0,
            last_log: LastLog { term: 1, index: 1 },
            created_us,
            last_event_us: 0,
            times: Times::default(),
            digest: String::new(),
            checkpoint: file,
            files: Vec::new(),
        };
        (created_us.to_string(), manifest)
    }

    #[test]
    fn last_made_backup_stays_despite_its_seal() {
        let backups: Vec<_> = [10, 40, 20, 30].map(backup).into();
        assert_eq!(
            expired(&backups, Keep { last: 1, within_us: 0, window_us: 0 }, 50),
            ["10", "20"]
        );
    }

    #[test]
    fn window_keeps_the_last_backup_before_it() {
        let backups: Vec<_> = [10, 20, 30, 40].map(backup).into();
        for (window_us, removed) in [(5, 3), (20, 2), (21, 1), (45, 0)] {
            let removing = expired(&backups, Keep { last: 0, within_us: 0, window_us }, 50);
            assert_eq!(removing, ["10", "20", "30"][..removed], "a window of {window_us}");
        }
    }

    #[test]
    fn backups_are_kept_by_either_rule() {
        let backups: Vec<_> = [10, 20, 30, 40].map(backup).into();
        for (last, within_us, expected) in [
            (0, 0, vec!["10", "20", "30"]),
            (1, 0, vec!["10", "20", "30"]),
            (3, 0, vec!["10"]),
            (9, 0, vec![]),
            (0, 25, vec!["10", "20"]),
            (1, 30, vec!["10"]),
            (3, 15, vec!["10"]),
        ] {
            let removing = expired(&backups, Keep { last, within_us, window_us: 0 }, 50);
            assert_eq!(removing, expected, "the last {last}, within {within_us}");
        }
    }
}
