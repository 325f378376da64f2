//! Restores a backup: selects it, fetches and checks its files, and initialises a new store with them.

use bytes::Bytes;
use reckon_base::limits;
use reckon_engine::encryption::Keyring;
use reckon_engine::engine::{CheckpointState, CorruptState, OpenError};
use reckon_engine::storage::{Checkpoint, FileMeta, Store, StoreError};

use crate::error::BackupError;
use crate::job::{Job, Phase};
use crate::keys::{check_keys, restore_keys};
use crate::manifest::{File, Manifest};
use crate::repository::Folder;
use crate::verify::{label, read};

/// Selects the backup to restore. Only whole backups can be restored, not states between two backups.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Point {
    /// The newest backup.
    Latest,
    /// The newest backup with only positions below this one.
    Position(u64),
    /// The newest backup without events after this time, in microseconds since 1970 UTC.
    Time(u64),
    /// The backup with this id.
    Id(String),
}

/// Returns the id and the manifest of the selected backup. A manifest that cannot be read is an error. It is
/// not skipped, since that could restore an older state than requested.
pub async fn choose(folder: &Folder, point: &Point) -> Result<(String, Manifest), BackupError> {
    folder.check_owner().await?;
    if let Point::Id(id) = point {
        return Ok((id.clone(), folder.manifest(id).await?));
    }
    let ids = folder.ids().await?;
    for id in ids.iter().rev() {
        let manifest = folder.manifest(id).await?;
        let matches_point = match *point {
            Point::Position(position) => manifest.position <= position,
            Point::Time(time_us) => manifest.last_event_us <= time_us,
            Point::Latest | Point::Id(_) => true,
        };
        if matches_point {
            return Ok((id.clone(), manifest));
        }
    }
    let what = if ids.is_empty() {
        format!("the repository has no backups of the store {}", folder.cluster_id())
    } else {
        "all backups have events after the requested point".to_owned()
    };
    Err(BackupError::NotFound(what))
}

/// Fetches the files of a backup into the staging folder of a volume. It does not fetch files again that an
/// earlier attempt has fetched. A backup that this version cannot read is refused before any file is fetched.
pub async fn fetch(
    folder: &Folder,
    manifest: &Manifest,
    store: &Store,
    keyring: &Keyring,
    job: &mut Job,
) -> Result<Checkpoint, BackupError> {
    job.begin_phase(Phase::Fetching, manifest.bytes());
    let mut checkpoint = fetch_checkpoint(folder, manifest, job).await?;
    if manifest.needs_keys {
        check_keys(folder, manifest, &checkpoint.state, Some(keyring), None, job).await?;
    }
    let missing = store.missing_files(&checkpoint);
    let missing_bytes: u64 = missing.iter().map(|file| file.bytes).sum();
    check_free_space(store, missing_bytes)?;
    job.add_skipped(checkpoint.file_bytes().saturating_sub(missing_bytes));
    for meta in missing {
        fetch_file(folder, &meta, store, job).await?;
    }
    store.check_received(&checkpoint)?;
    // The table is read again: keys may have been erased while the files were fetched.
    if manifest.needs_keys {
        restore_keys(folder, manifest, &mut checkpoint, store, keyring, job).await?;
    }
    Ok(checkpoint)
}

/// Fetches the checkpoint in pieces, since its state may be large.
pub(super) async fn fetch_checkpoint(
    folder: &Folder,
    manifest: &Manifest,
    job: &mut Job,
) -> Result<Checkpoint, BackupError> {
    let file = &manifest.checkpoint;
    let mut encoded = Vec::new();
    read(folder, file, job, |piece| encoded.extend_from_slice(piece)).await?;
    let checkpoint =
        Checkpoint::decode(&Bytes::from(encoded)).map_err(BackupError::checkpoint(&label(file)))?;
    let Checkpoint { state, local_state, end_position, .. } = &checkpoint;
    CheckpointState::read(state, local_state, *end_position)
        .map_err(|error| unreadable(&label(file), &error))?;
    let named = checkpoint.files().map(File::of);
    let consistent = named.eq(manifest.files.iter().cloned())
        && checkpoint.end_position == manifest.position
        && checkpoint.seal == manifest.seal;
    if consistent {
        Ok(checkpoint)
    } else {
        Err(BackupError::damaged(&label(file), "it does not match the manifest"))
    }
}

/// The error for a backup whose state cannot be used.
fn unreadable(object: &str, error: &OpenError) -> BackupError {
    match error {
        OpenError::State(CorruptState::UnknownLevel { level, known }) => {
            BackupError::Level { object: object.to_owned(), needed: *level, known: *known }
        }
        _ => BackupError::damaged(object, error.to_string()),
    }
}

fn check_free_space(store: &Store, missing_bytes: u64) -> Result<(), BackupError> {
    let available = store.available_bytes()?;
    let needed = missing_bytes.saturating_add(limits::DISK_MARGIN_BYTES);
    if available < needed { Err(BackupError::NoSpace { needed, available }) } else { Ok(()) }
}

/// Fetches a file into the staging folder. Runs on a thread that may wait for the disk.
async fn fetch_file(
    folder: &Folder,
    meta: &FileMeta,
    store: &Store,
    job: &mut Job,
) -> Result<(), BackupError> {
    let file = File::of(meta);
    let path = folder.file_path(&file.digest);
    let mut staged = store.stage(meta)?;
    job.add_skipped(staged.received());
    while staged.received() < meta.bytes {
        let end = meta.bytes.min(staged.received() + limits::BACKUP_PART_BYTES);
        let piece = folder.get_range(&path, staged.received()..end).await?;
        if piece.is_empty() {
            return Err(BackupError::damaged(&label(&file), "the file ends too early"));
        }
        staged.write(&piece)?;
        job.add_transferred(piece.len()).await?;
    }
    match staged.finish() {
        Err(StoreError::Contents { .. }) => {
            Err(BackupError::damaged(&label(&file), "its contents do not match its digest"))
        }
        finished => Ok(finished?),
    }
}
