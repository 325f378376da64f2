//! Removes backups, and the files that no other backup uses.
//!
//! The manifests are removed first, which ends the existence of the backups. Then all files that no remaining
//! manifest lists are removed, and the increments that follow no remaining backup. After a crash in between, the next
//! removal finds the rest. If a manifest cannot be read, no file is removed, since the files of that backup are
//! unknown.

use std::collections::BTreeSet;

use crate::error::BackupError;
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

/// Removes all backups that are not to be kept. With `dry_run`, it removes nothing and returns the backups
/// that it would remove.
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
        let (ids, kept) = choose(folder, keep, now_us, job).await?;
        return Ok(Removed { ids, kept, ..Removed::default() });
    }
    let lock = Lock::acquire(folder, volume_id, "prune", job).await?;
    let removed = async {
        let (ids, _) = choose(folder, keep, now_us, job).await?;
        remove(folder, ids, keep.window_start_us(now_us), &lock, job).await
    }
    .await;
    lock.release(removed).await
}

/// The ids of the backups to remove, and the number of the others. Fails if the backup that a restore would use is known
/// to be incomplete.
async fn choose(
    folder: &Folder,
    keep: Keep,
    now_us: u64,
    job: &mut Job,
) -> Result<(Vec<String>, u64), BackupError> {
    let backups = read_manifests(folder, &BTreeSet::new(), job).await?;
    let ids = expired(&backups, keep, now_us);
    if let Some((id, newest)) = backups.last().filter(|_| !ids.is_empty()) {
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
    let kept = (backups.len() - ids.len()) as u64;
    Ok((ids, kept))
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
        remove(folder, vec![id.to_owned()], None, &lock, job).await
    }
    .await;
    lock.release(removed).await
}

async fn remove(
    folder: &Folder,
    ids: Vec<String>,
    window_start_us: Option<u64>,
    lock: &Lock,
    job: &Job,
) -> Result<Removed, BackupError> {
    // All remaining manifests are read before anything is removed. If one cannot be read, nothing is removed.
    let removing: BTreeSet<&str> = ids.iter().map(String::as_str).collect();
    let remaining = read_manifests(folder, &removing, job).await?;
    let needed: BTreeSet<&str> = remaining
        .iter()
        .flat_map(|(_, manifest)| manifest.objects())
        .map(|file| file.digest.as_str())
        .collect();
    for id in &ids {
        lock.check().await?;
        folder.delete_manifest(id).await?;
    }
    let mut removed = Removed { kept: remaining.len() as u64, ..Removed::default() };
    let mut failure = None;
    for (digest, bytes) in folder.files().await? {
        if needed.contains(digest.as_str()) {
            continue;
        }
        job.check()?;
        lock.check().await?;
        // An object lock may protect one file, and not the others.
        if let Err(error) = folder.delete_file(&digest).await {
            failure.get_or_insert(error);
            continue;
        }
        removed.files += 1;
        removed.bytes += bytes;
    }
    lock.check().await?;
    let bases =
        &remaining[window_start_us.map_or(0, |start_us| first_of_window(&remaining, start_us))..];
    let bases: Vec<_> = bases.iter().map(|(_, backup)| (backup.lineage(), backup.seal)).collect();
    match folder.delete_increments_except_after(&bases, job).await {
        Ok(increments) => {
            removed.files += increments.len() as u64;
            removed.bytes += increments.iter().map(|increment| increment.bytes).sum::<u64>();
        }
        Err(error) => _ = failure.get_or_insert(error),
    }
    folder
        .delete_unused_keys(&remaining.iter().map(|(_, manifest)| manifest).collect::<Vec<_>>())
        .await?;
    removed.ids = ids;
    failure.map_or(Ok(removed), Err)
}

/// The manifests of all backups except `without`, oldest first.
async fn read_manifests(
    folder: &Folder,
    without: &BTreeSet<&str>,
    job: &Job,
) -> Result<Vec<(String, Manifest)>, BackupError> {
    let mut manifests = Vec::new();
    for id in folder.ids().await? {
        job.check()?;
        if !without.contains(id.as_str()) {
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
    use crate::manifest::{FORMAT_VERSION, LastLog};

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
