//! Verifies the files of backups in the repository.

use futures::future::try_join_all;
use reckon_base::limits;
use reckon_engine::encryption::Keyring;
use reckon_engine::engine::StateReader;

use crate::digest;
use crate::error::BackupError;
use crate::job::{Job, Phase};
use crate::keys::check_keys;
use crate::manifest::{File, Manifest};
use crate::repository::Folder;
use crate::restore::fetch_checkpoint;

/// How thoroughly files are verified.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Thoroughness {
    /// Reads every byte and checks the digest.
    #[default]
    Contents,
    /// Checks that each file has the right size, and that its first byte can be read.
    Sizes,
}

/// Verifies a backup: its manifest, all its files, and that this node can restore each of its live keys. `store`: the
/// store that was backed up, if this node is its member.
pub async fn verify(
    folder: &Folder,
    id: &str,
    thoroughness: Thoroughness,
    keyring: &Keyring,
    store: Option<&StateReader>,
    job: &mut Job,
) -> Result<Manifest, BackupError> {
    folder.check_owner().await?;
    let mut manifest = folder.manifest(id).await?;
    if manifest.uses_archives.is_none() {
        manifest.uses_archives = store.map(StateReader::uses_archives).transpose()?;
    }
    let objects: Vec<File> = manifest.objects().cloned().collect();
    verify_files(folder, &objects, thoroughness, job).await?;
    verify_keys(folder, &manifest, Some(keyring), store, job).await?;
    Ok(manifest)
}

/// Verifies that the folder has the keys of a backup; see [`check_keys`].
pub(super) async fn verify_keys(
    folder: &Folder,
    manifest: &Manifest,
    keyring: Option<&Keyring>,
    store: Option<&StateReader>,
    job: &mut Job,
) -> Result<(), BackupError> {
    if !manifest.needs_keys {
        return Ok(());
    }
    job.begin_phase(Phase::Verifying, manifest.checkpoint.bytes);
    let checkpoint = fetch_checkpoint(folder, manifest, job).await?;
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
            Some(_) => match read(folder, file, job, |_piece| ()).await {
                Ok(()) => continue,
                Err(damage @ BackupError::Damaged { .. }) => {
                    let mark = folder.damage_mark_path(&file.digest);
                    if let Err(error) = folder.put(&mark, Vec::new()).await {
                        tracing::warn!(%error, "a damaged file of a backup is not marked");
                    }
                    damage
                }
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

/// The description of a file in messages.
pub fn label(file: &File) -> String {
    format!("the file {} of the backup ({})", file.digest, file.name)
}

/// Reads a file in pieces. Fails if the data does not match its digest.
pub async fn read(
    folder: &Folder,
    file: &File,
    job: &mut Job,
    mut take: impl FnMut(&[u8]),
) -> Result<(), BackupError> {
    let path = folder.file_path(&file.digest);
    let mut digest = digest::begin();
    let mut offset = 0;
    while offset < file.bytes {
        let end = file.bytes.min(offset + limits::BACKUP_PART_BYTES);
        let piece = folder.get_range(&path, offset..end).await?;
        if piece.is_empty() {
            return Err(BackupError::damaged(&label(file), "the file ends too early"));
        }
        digest.update(&piece);
        take(&piece);
        offset += piece.len() as u64;
        job.add_transferred(piece.len()).await?;
    }
    if digest::hex(&digest::finish(digest)) == file.digest {
        return Ok(());
    }
    Err(BackupError::damaged(&label(file), "its contents do not match its digest"))
}
