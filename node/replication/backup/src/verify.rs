//! Verifies the files of backups in the repository.

use futures::future::try_join_all;
use reckon_base::limits;
use reckon_engine::encryption::Keyring;
use reckon_engine::engine::StateReader;

use crate::error::BackupError;
use crate::increments::{Files, Opened};
use crate::job::{Job, Phase};
use crate::keys::{check_keys, check_pages};
use crate::manifest::{File, Manifest};
use crate::object::{Object, label};
use crate::repository::Folder;
use crate::restore::{fetch_checkpoint, fetch_last_checkpoint};
use crate::select::Selection;

/// How thoroughly files are verified.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Thoroughness {
    /// Reads every byte and checks the digest.
    #[default]
    Contents,
    /// Checks that each file has the right size, and that its first byte can be read.
    Sizes,
}

/// Verifies a point: the files of its backup and its increments, and that this node can restore each of its live keys.
/// `store`: the store that was backed up, if this node is its member.
pub async fn verify(
    folder: &Folder,
    selection: &Selection,
    thoroughness: Thoroughness,
    keyring: &Keyring,
    store: Option<&StateReader>,
    job: &mut Job,
) -> Result<Manifest, BackupError> {
    let mut manifest = selection.manifest.clone();
    if manifest.uses_archives.is_none() {
        manifest.uses_archives = store.and_then(|store| store.uses_archives().ok());
    }
    let objects: Vec<File> = selection.backup.objects().cloned().collect();
    verify_files(folder, &objects, thoroughness, job).await?;
    // A restore also refuses intact files if the checkpoint is unusable, or needs other ones.
    job.begin_phase(Phase::Verifying, selection.backup.checkpoint.bytes);
    let checkpoint = fetch_checkpoint(folder, &selection.backup, job).await?;
    if !selection.increments.is_empty() {
        job.begin_phase(Phase::Verifying, selection.bytes() - selection.backup.bytes());
        selection.add_increments(folder, checkpoint, Files::Verify(thoroughness), job).await?;
    }
    verify_keys(folder, selection, Some(keyring), store, job).await?;
    folder.verify_revocations(&manifest).await?;
    Ok(manifest)
}

/// Verifies the share of the files, increments and key pages of a point that is due. The caller owns the folder.
pub async fn verify_share(
    folder: &Folder,
    selection: &Selection,
    now_us: u64,
    job: &mut Job,
) -> Result<(), BackupError> {
    let share = folder.due_share(now_us).await;
    let files = share.select(selection.backup.objects().cloned(), |it| (&it.digest, it.bytes));
    verify_files(folder, &files, Thoroughness::Contents, job).await?;
    for listed in share.select(&selection.increments, |it| (&it.id, it.bytes)) {
        Opened::open(folder, listed).await?.verify(job).await?;
    }
    if let Some(lineage) = selection.manifest.key_pages() {
        let state = fetch_last_checkpoint(folder, selection, job).await?.state;
        check_pages(folder, lineage, &state, share, job).await?;
    }
    folder.record_share(share).await;
    Ok(())
}

/// Verifies that the folder has the keys of a point; see [`check_keys`].
pub(super) async fn verify_keys(
    folder: &Folder,
    selection: &Selection,
    keyring: Option<&Keyring>,
    store: Option<&StateReader>,
    job: &mut Job,
) -> Result<(), BackupError> {
    let manifest = &selection.manifest;
    if !manifest.needs_keys {
        return Ok(());
    }
    job.begin_phase(Phase::Verifying, manifest.checkpoint.bytes);
    let checkpoint = fetch_last_checkpoint(folder, selection, job).await?;
    check_keys(folder, manifest, &checkpoint.state, keyring, store, job).await
}

/// Verifies files, and marks each with wrong contents. Fails with the first damage.
pub async fn verify_files(
    folder: &Folder,
    files: &[File],
    thoroughness: Thoroughness,
    job: &mut Job,
) -> Result<(), BackupError> {
    job.begin_phase(Phase::Verifying, files.iter().map(|file| file.bytes).sum());
    let existing = folder.files().await?;
    let mut first_damage = None;
    for file in files {
        let damage = match existing.get(&file.digest) {
            None => BackupError::damaged(&label(file), "the file is missing"),
            Some(bytes) if *bytes != file.bytes => {
                let what = format!("the file has {bytes} bytes instead of {}", file.bytes);
                BackupError::damaged(&label(file), what)
            }
            Some(_) if thoroughness == Thoroughness::Sizes => {
                job.add_skipped(file.bytes);
                job.check()?;
                continue;
            }
            Some(_) => match verify_contents(folder, file, job).await {
                Ok(()) => continue,
                Err(damage @ BackupError::Damaged { .. }) => damage,
                Err(error) => return Err(first_damage.unwrap_or(error)),
            },
        };
        first_damage.get_or_insert(damage);
    }
    match first_damage {
        Some(damage) => Err(damage),
        None if thoroughness == Thoroughness::Sizes => probe_files(folder, files, job).await,
        None => Ok(()),
    }
}

/// Reads a file, and marks it if its contents are wrong.
pub(super) async fn verify_contents(
    folder: &Folder,
    file: &File,
    job: &mut Job,
) -> Result<(), BackupError> {
    let read = Object::of_file(folder, file).read(file, job, |_piece| ()).await;
    if matches!(read, Err(BackupError::Damaged { .. }))
        && let Err(error) = folder.put(&folder.damage_mark_path(&file.digest), Vec::new()).await
    {
        tracing::warn!(%error, "a damaged file of a backup is not marked");
    }
    read
}

/// Fails unless the first byte of each file can be read.
pub(super) async fn probe_files(
    folder: &Folder,
    files: &[File],
    job: &Job,
) -> Result<(), BackupError> {
    for files in files.chunks(limits::BACKUP_PROBES_IN_FLIGHT_MAX) {
        job.check()?;
        try_join_all(files.iter().map(|file| folder.probe_file(file))).await?;
    }
    Ok(())
}
