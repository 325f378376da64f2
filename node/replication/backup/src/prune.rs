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
use crate::owner::Lineage;
use crate::plan::removal::{self, Keep, Plan};
use crate::promotion::Replacement;
use crate::repository::Folder;
use crate::select::Selection;
use crate::verify::{probe_files, verify_keys};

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

/// What a tidying does if the folder has events that the promotion has lost.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LostEvents {
    /// It fails, and removes nothing.
    Keep,
    Discard,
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
    let usable = folder.usable_files().await?;
    let is_lost = |file: &&File| usable.get(&file.digest) != Some(&file.bytes);
    let is_intact = |backup: &Manifest| backup.objects().find(is_lost).is_none();
    let Plan { expired, bases } = removal::plan(&backups, keep, now_us, &is_intact);
    backups.retain(|(id, _)| !expired.contains(id));
    let removal = Removal::plan(folder, expired, backups, &bases).await?;
    let removes_points = !removal.ids.is_empty() || !removal.increments.is_empty();
    if let Some((id, newest)) = removal.remaining.last().filter(|_| removes_points) {
        if let Some(File { name, .. }) = newest.objects().find(is_lost) {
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
        let bases: Vec<_> = remaining.iter().map(|(_, it)| (it.lineage(), it.seal)).collect();
        let removal = Removal::plan(folder, vec![id.to_owned()], remaining, &bases).await?;
        folder.delete_on_purpose(removal.execute(folder, &lock, job)).await
    }
    .await;
    lock.release(removed).await
}

/// Removes all points and keys of a store that a promotion has replaced. That store can then add no others.
pub async fn tidy(
    folder: &Folder,
    volume_id: &str,
    replacement: &Replacement,
    lost_events: LostEvents,
    dry_run: bool,
    job: &Job,
) -> Result<Removed, BackupError> {
    let planning = async { Removal::plan(folder, folder.ids().await?, Vec::new(), &[]).await };
    if dry_run {
        return Ok(planning.await?.summary());
    }
    let lock = Lock::acquire(folder, volume_id, "tidying", job).await?;
    let removed = async {
        // A backup of the source may have held the lock.
        if lost_events == LostEvents::Keep
            && folder.describe_loss(&replacement.promotion).await?.is_some()
        {
            return Err(BackupError::Busy("backup".to_owned()));
        }
        folder.mark_tidied(replacement).await?;
        let removed = planning.await?.execute(folder, &lock, job).await?;
        folder.delete_all_keys().await?;
        folder.delete_erased_names(replacement.generation).await?;
        folder.delete_revocations().await?;
        Ok(removed)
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
    /// Lists the objects that the remaining backups and the chains after `bases` do not need. Changes nothing.
    async fn plan(
        folder: &Folder,
        ids: Vec<String>,
        remaining: Vec<(String, Manifest)>,
        bases: &[(Lineage, u64)],
    ) -> Result<Self, BackupError> {
        let mut files = folder.files().await?;
        for needed in remaining.iter().flat_map(|(_, manifest)| manifest.objects()) {
            files.remove(&needed.digest);
        }
        let increments = folder.increments_except_after(bases).await?;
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
