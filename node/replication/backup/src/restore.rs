//! Restores a point: fetches and checks the files of its backup and its increments.

use reckon_base::limits;
use reckon_engine::encryption::Keyring;
use reckon_engine::engine::{CheckpointState, CorruptState, OpenError};
use reckon_engine::storage::{Checkpoint, Store};

use crate::error::BackupError;
use crate::increments::{Files, Opened};
use crate::job::{Job, Phase};
use crate::keys::{check_keys, restore_keys};
use crate::manifest::{File, Manifest};
use crate::object::{Object, label};
use crate::repository::Folder;
use crate::select::Selection;

/// Fetches the files of a point into the staging folder of a volume. It does not fetch files of the backup again that
/// an earlier attempt has fetched. A point that this node cannot read is refused before any file is fetched.
///
/// If a file of the backup is damaged, it begins again at an earlier backup whose increments reach the same point.
/// Without a `keyring`, the keys are restored whatever master key they need.
pub async fn fetch(
    folder: &Folder,
    selection: &Selection,
    store: &Store,
    keyring: Option<&Keyring>,
    job: &mut Job,
) -> Result<Checkpoint, BackupError> {
    let damage = match attempt(folder, selection, store, keyring, job).await? {
        Attempt::Fetched(checkpoint) => return Ok(*checkpoint),
        Attempt::BackupDamaged(damage) => damage,
    };
    let detours = async {
        let mut route = selection.clone();
        while let Some(earlier) = route.through_earlier_backup(folder).await? {
            tracing::warn!(%damage, backup = earlier.backup_id, "the restore begins at an earlier backup");
            match attempt(folder, &earlier, store, keyring, job).await? {
                Attempt::Fetched(checkpoint) => return Ok(Some(*checkpoint)),
                Attempt::BackupDamaged(_) => route = earlier,
            }
        }
        Ok(None)
    };
    match detours.await {
        // Only the first damage is in the backup that the caller has selected.
        Err(BackupError::Damaged { .. }) => Err(damage),
        fetched => fetched?.ok_or(damage),
    }
}

/// Fails where [`fetch`] would, as far as that shows without fetching the files. Returns the bytes to fetch.
pub async fn check_fetch(
    folder: &Folder,
    selection: &Selection,
    keyring: Option<&Keyring>,
    job: &mut Job,
) -> Result<u64, BackupError> {
    let damage = match folder.lost_files(&selection.backup).await?.first() {
        Some(lost) => Some(BackupError::damaged(&label(lost), "the file is missing or damaged")),
        None => match fetch_checkpoint(folder, &selection.backup, job).await {
            Ok(_) => None,
            Err(damage @ BackupError::Damaged { .. }) => Some(damage),
            Err(error) => return Err(error),
        },
    };
    let route = match damage {
        Some(damage) => selection.through_earlier_backup(folder).await?.ok_or(damage)?,
        None => selection.clone(),
    };
    route.check_joints(folder).await?;
    check_point(folder, &route, keyring, job).await?;
    Ok(route.bytes())
}

/// The result of a fetch from one backup.
enum Attempt {
    Fetched(Box<Checkpoint>),
    BackupDamaged(BackupError),
}

async fn attempt(
    folder: &Folder,
    selection: &Selection,
    store: &Store,
    keyring: Option<&Keyring>,
    job: &mut Job,
) -> Result<Attempt, BackupError> {
    let Selection { manifest, backup, increments, .. } = selection;
    if manifest.needs_keys || !increments.is_empty() {
        match check_point(folder, selection, keyring, job).await {
            Err(damage @ BackupError::Damaged { .. }) if increments.is_empty() => {
                return Ok(Attempt::BackupDamaged(damage));
            }
            checked => checked?,
        }
    }
    job.begin_phase(Phase::Fetching, selection.bytes());
    // The checkpoints in the increments take no space, and have about the size of the last one.
    let added = increments.iter().map(|it| it.bytes.saturating_sub(manifest.checkpoint.bytes));
    let mut checkpoint = match stage_backup(folder, backup, store, added.sum(), job).await {
        Err(damage @ BackupError::Damaged { .. }) => return Ok(Attempt::BackupDamaged(damage)),
        staged => staged?,
    };
    checkpoint = selection.add_increments(folder, checkpoint, Files::Write(store), job).await?;
    for meta in store.missing_files(&checkpoint) {
        store.stage(&meta)?.finish()?;
    }
    store.check_received(&checkpoint)?;
    // The table is read again: keys may have been erased while the files were fetched.
    if manifest.needs_keys {
        restore_keys(folder, manifest, &mut checkpoint, store, keyring, job).await?;
    }
    Ok(Attempt::Fetched(Box::new(checkpoint)))
}

/// Fails if this node cannot read the state of a point, or unwrap its keys.
pub async fn check_point(
    folder: &Folder,
    selection: &Selection,
    keyring: Option<&Keyring>,
    job: &mut Job,
) -> Result<(), BackupError> {
    let state = fetch_last_checkpoint(folder, selection, job).await?.state;
    if selection.manifest.needs_keys {
        check_keys(folder, &selection.manifest, &state, keyring, None, job).await?;
    }
    Ok(())
}

/// Fetches the files of a backup that the volume lacks. `added_bytes`: the space that must stay free besides.
pub(super) async fn stage_backup(
    folder: &Folder,
    backup: &Manifest,
    store: &Store,
    added_bytes: u64,
    job: &mut Job,
) -> Result<Checkpoint, BackupError> {
    let checkpoint = fetch_checkpoint(folder, backup, job).await?;
    // The files of an interrupted attempt with an earlier backup could take the space.
    store.clear_staging_for(&checkpoint)?;
    let missing = store.missing_files(&checkpoint);
    let missing_bytes: u64 = missing.iter().map(|file| file.bytes).sum();
    check_free_space(store, missing_bytes + added_bytes)?;
    job.add_skipped(checkpoint.file_bytes().saturating_sub(missing_bytes));
    for meta in missing {
        Object::of_file(folder, &File::of(&meta)).stage(&meta, store, job).await?;
    }
    Ok(checkpoint)
}

/// The checkpoint of a point. That of an increment lacks the older files.
pub(super) async fn fetch_last_checkpoint(
    folder: &Folder,
    selection: &Selection,
    job: &mut Job,
) -> Result<Checkpoint, BackupError> {
    let Some(last) = selection.increments.last() else {
        return fetch_checkpoint(folder, &selection.backup, job).await;
    };
    let reading = async { Opened::open(folder, last).await?.read_increment(job).await };
    let before = selection.increments.len() - 1;
    let increment = reading.await.map_err(|error| selection.with_point_before(before, error))?;
    check_state(&selection.id, increment.partial())?;
    Ok(increment.partial().clone())
}

/// Fetches the checkpoint in pieces, since its state may be large.
pub(super) async fn fetch_checkpoint(
    folder: &Folder,
    manifest: &Manifest,
    job: &mut Job,
) -> Result<Checkpoint, BackupError> {
    let (file, label) = (&manifest.checkpoint, label(&manifest.checkpoint));
    let encoded = Object::of_file(folder, file).read_whole(file, job).await?;
    let checkpoint = Checkpoint::decode(&encoded).map_err(BackupError::checkpoint(&label))?;
    check_state(&label, &checkpoint)?;
    manifest.check_describes(&label, &checkpoint)?;
    Ok(checkpoint)
}

/// Fails if this version cannot use the state of a checkpoint.
pub(super) fn check_state(object: &str, checkpoint: &Checkpoint) -> Result<(), BackupError> {
    let Checkpoint { state, local_state, end_position, .. } = checkpoint;
    CheckpointState::read(state, local_state, *end_position).map(drop).map_err(
        |error| match error {
            OpenError::State(CorruptState::UnknownLevel { level, known }) => {
                BackupError::Level { object: object.to_owned(), needed: level, known }
            }
            _ => BackupError::damaged(object, error.to_string()),
        },
    )
}

pub(super) fn check_free_space(store: &Store, missing_bytes: u64) -> Result<(), BackupError> {
    let available = store.available_bytes()?;
    let needed = missing_bytes.saturating_add(limits::DISK_MARGIN_BYTES);
    if available < needed { Err(BackupError::NoSpace { needed, available }) } else { Ok(()) }
}
