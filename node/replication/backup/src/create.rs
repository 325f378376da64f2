//! Creates a backup: sends missing files to the repository, reads them back, and then writes the manifest.

use std::collections::BTreeSet;

use futures::future::join_all;
use reckon_base::limits;
use reckon_engine::engine::keys::{Keys, split_keys};
use reckon_engine::engine::{StateSummary, time_of_state};
use reckon_engine::storage::{Checkpoint, Identity, Pin, Store};

use crate::digest;
use crate::error::BackupError;
use crate::increments::Listed;
use crate::job::{Job, Phase};
use crate::keys::{KeySource, check_keys};
use crate::lock::{self, Lock};
use crate::manifest::{
    FORMAT_VERSION, File, FirstChange, FirstEvent, LastLog, Manifest, Times, state_of,
};
use crate::repository::Folder;
use crate::revocations::RevocationList;
use crate::upload::{Contents, upload};
use crate::verify::{Thoroughness, verify_contents, verify_files};

/// The state to back up, and the properties of its store.
#[derive(Debug)]
pub struct Source {
    pub store: Store,
    pub identity: Identity,
    pub store_name: String,
    pub node_name: String,
    /// The start time of the backup, in microseconds since 1970 UTC.
    pub created_us: u64,
    pub thoroughness: Thoroughness,
    /// If there is a key, the location must be registered in the log.
    pub keys: KeySource,
}

/// A completed backup.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Created {
    pub id: String,
    pub manifest: Manifest,
    /// Bytes that were sent. The repository had all other files already.
    pub uploaded_bytes: u64,
    pub uploaded_files: u64,
}

/// The point before a new one.
#[derive(Debug, Clone, Copy)]
pub(super) struct Previous {
    pub seal: u64,
    pub position: u64,
}

/// Backs up the checkpoint that `pin` keeps, to a folder that the store has [claimed](Folder::claim).
pub async fn create(
    folder: &Folder,
    source: &Source,
    pin: Pin,
    revocations: RevocationList,
    job: &mut Job,
) -> Result<Created, BackupError> {
    let checkpoint = pin.checkpoint().cloned().ok_or(BackupError::Empty)?;
    let volume_id = source.store.volume_id().to_string();
    let lock = Lock::acquire(folder, &volume_id, lock::BACKUP, job).await?;
    let created = async {
        // A tidying may have held the lock.
        folder.check_not_tidied().await?;
        folder.write_revocations(source.keys.lineage, revocations).await?;
        write(folder, source, &checkpoint, &lock, job).await
    }
    .await;
    drop(pin);
    lock.release(created).await
}

async fn write(
    folder: &Folder,
    source: &Source,
    checkpoint: &Checkpoint,
    lock: &Lock,
    job: &mut Job,
) -> Result<Created, BackupError> {
    let (checkpoint, keys) = &without_keys(checkpoint)?;
    let encoded = checkpoint.encode();
    let previous = previous_point(folder, checkpoint.seal).await?;
    let manifest = create_manifest(source, checkpoint, &encoded, keys, previous)?;
    if manifest.has_key_pages {
        folder.write_pages(&source.keys, job).await?;
    } else if manifest.needs_keys {
        let KeySource { reader, keyring, .. } = &source.keys;
        let needed = folder.write_single_table(&source.keys).await?;
        // A node that lacks the master keys of its store can still back it up.
        let keyring = (!needed.iter().eq(reader.keys().masters().keys())).then_some(keyring);
        check_keys(folder, &manifest, &checkpoint.state, keyring, Some(reader), job).await?;
    }
    let mut missing = find_unusable_files(folder, &manifest, lock, job).await?;
    let share = match source.thoroughness {
        Thoroughness::Contents => Some(folder.due_share(source.created_us).await),
        Thoroughness::Sizes => None,
    };
    if let Some(share) = share {
        let reused = manifest.objects().filter(|file| !missing.contains(&file.digest));
        let due = share.select(reused, |file| (&file.digest, file.bytes));
        missing.extend(find_damaged_files(folder, due, job).await?);
    }
    let is_missing = |file: &File| missing.contains(&file.digest);

    job.begin_phase(Phase::Uploading, manifest.bytes());
    let mut uploaded = Vec::new();
    for (meta, file) in checkpoint.files().zip(&manifest.files) {
        if !is_missing(file) {
            job.add_skipped(file.bytes);
            continue;
        }
        job.wait_for_memory().await?;
        let path = folder.file_path(&file.digest);
        upload(folder, &path, &source.store, vec![Contents::Sealed(meta)], job).await?;
        uploaded.push(file.clone());
    }
    if is_missing(&manifest.checkpoint) {
        let path = folder.file_path(&manifest.checkpoint.digest);
        upload(folder, &path, &source.store, vec![Contents::Encoded(encoded)], job).await?;
        uploaded.push(manifest.checkpoint.clone());
    } else {
        job.add_skipped(manifest.checkpoint.bytes);
    }

    verify_files(folder, &uploaded, source.thoroughness, job).await?;
    for repaired in folder.damaged_files().await?.iter().filter(|it| missing.contains(it)) {
        folder.delete(&folder.damage_mark_path(repaired)).await?;
    }
    let (id, object) = manifest.encode();
    lock.check().await?;
    folder.put_manifest(&id, object).await?;
    if folder.manifest(&id).await? != manifest {
        return Err(BackupError::damaged(
            &id,
            "the manifest read back differs from the one written",
        ));
    }
    if let Some(lost) = folder.lost_files(&manifest).await?.first() {
        // Another process has removed a file without the lock, so the backup is incomplete.
        folder.delete_manifest(&id).await?;
        return Err(BackupError::damaged(&lost.digest, "it was lost during the backup"));
    }
    if let Err(lost @ BackupError::LockLost) = lock.check().await {
        // A prune may have listed the manifests before this one arrived.
        folder.delete_manifest(&id).await?;
        return Err(lost);
    }
    if let Some(share) = share {
        folder.record_share(share).await;
    }
    let uploaded_bytes = uploaded.iter().map(|file| file.bytes).sum();
    Ok(Created { id, manifest, uploaded_bytes, uploaded_files: uploaded.len() as u64 })
}

/// The last increment, unless the increments have reached `seal`. Otherwise the last backup.
async fn previous_point(folder: &Folder, seal: u64) -> Result<Option<Previous>, BackupError> {
    let Some(id) = folder.ids().await?.pop() else { return Ok(None) };
    let is_between = |it: &Listed| it.seal < seal && Some((it.lineage, it.seal)) > state_of(&id);
    if let Some(Listed { seal, position, .. }) = folder.newest_increment().await?.filter(is_between)
    {
        return Ok(Some(Previous { seal, position }));
    }
    // A damaged backup must not prevent the next one.
    let last = folder.manifest(&id).await.ok();
    Ok(last.map(|Manifest { seal, position, .. }| Previous { seal, position }))
}

/// The digests of the files that the folder lacks, or cannot return.
async fn find_unusable_files<'a>(
    folder: &Folder,
    manifest: &'a Manifest,
    lock: &Lock,
    job: &Job,
) -> Result<BTreeSet<&'a String>, BackupError> {
    let mut unusable: BTreeSet<_> =
        folder.lost_files(manifest).await?.into_iter().map(|file| &file.digest).collect();
    let listed: Vec<_> = manifest.objects().filter(|it| !unusable.contains(&it.digest)).collect();
    for files in listed.chunks(limits::BACKUP_PROBES_IN_FLIGHT_MAX) {
        job.check()?;
        // The caller ends a job that reports no progress.
        job.add_skipped(0);
        let probes = join_all(files.iter().map(|file| folder.probe_file(file))).await;
        if probes.iter().any(Result::is_err) {
            // An outage must end the backup, instead of causing an upload of all files.
            lock.check().await?;
        }
        for (file, probe) in files.iter().zip(probes) {
            if let Err(error) = probe {
                tracing::warn!(%error, "an unreadable file of earlier backups is written again");
                unusable.insert(&file.digest);
            }
        }
    }
    Ok(unusable)
}

/// The digests of those files whose contents are wrong.
async fn find_damaged_files<'a>(
    folder: &Folder,
    files: Vec<&'a File>,
    job: &mut Job,
) -> Result<Vec<&'a String>, BackupError> {
    if !files.is_empty() {
        job.begin_phase(Phase::Verifying, files.iter().map(|file| file.bytes).sum());
    }
    let mut damaged = Vec::new();
    for file in files {
        match verify_contents(folder, file, job).await {
            Err(error @ BackupError::Damaged { .. }) => {
                tracing::warn!(%error, "a damaged file of earlier backups is written again");
                damaged.push(&file.digest);
            }
            verified => verified?,
        }
    }
    Ok(damaged)
}

/// A checkpoint without any wrapped key, and the summary of its keys.
pub(super) fn without_keys(checkpoint: &Checkpoint) -> Result<(Checkpoint, Keys), BackupError> {
    let keys = Keys::of_state(&checkpoint.state).map_err(unreadable)?;
    let (state, _table) = split_keys(&checkpoint.state).map_err(unreadable)?;
    Ok((Checkpoint { state, key_runs: Vec::new(), ..checkpoint.clone() }, keys))
}

fn unreadable(error: impl std::fmt::Display) -> BackupError {
    BackupError::damaged("the checkpoint of this node", error.to_string())
}

pub(super) fn create_manifest(
    source: &Source,
    checkpoint: &Checkpoint,
    encoded: &[u8],
    keys: &Keys,
    previous: Option<Previous>,
) -> Result<Manifest, BackupError> {
    let summary = StateSummary::of(&checkpoint.state).map_err(unreadable)?;
    let Identity { cluster_id, epoch, node_id, .. } = source.identity.clone();
    let changes_of = |seal| source.keys.reader.change_times_us(seal);
    Ok(Manifest {
        format_version: FORMAT_VERSION,
        cluster_id,
        store_name: source.store_name.clone(),
        epoch,
        node_id,
        node_name: source.node_name.clone(),
        seal: checkpoint.seal,
        position: checkpoint.end_position,
        events: summary.events,
        streams: summary.streams,
        needs_keys: keys.has_keys(),
        has_key_pages: keys.has_keys() && keys.are_sealed(),
        // A damaged index must not prevent a backup: the location may have that file already.
        uses_archives: source.keys.reader.uses_archives().ok(),
        generation: source.keys.lineage.generation,
        last_log: LastLog { term: checkpoint.applied.term, index: checkpoint.applied.index },
        created_us: source.created_us,
        last_event_us: checkpoint.records.last().map_or(0, |last| *last.epochs_us.end()),
        times: Times {
            sealed_us: Some(time_of_state(&checkpoint.state).map_err(unreadable)?),
            changed_us: changes_of(checkpoint.seal).map(|times| *times.end()),
            first_event: previous
                .and_then(|it| FirstEvent::at(it.position, &source.store.sealed())),
            first_change: previous.and_then(|it| {
                Some(FirstChange {
                    after_seal: it.seal,
                    time_us: *changes_of(it.seal + 1)?.start(),
                })
            }),
        },
        digest: digest::hex(&checkpoint.digest),
        checkpoint: File {
            name: "checkpoint".to_owned(),
            digest: digest::hex(&digest::of(encoded)),
            bytes: encoded.len() as u64,
        },
        files: checkpoint.files().map(File::of).collect(),
    })
}
