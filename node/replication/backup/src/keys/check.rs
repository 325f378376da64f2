//! Reads the keys of one backup, to check or to restore them.

use std::pin::pin;

use futures::stream::{self, Stream};
use futures::{StreamExt as _, TryStreamExt as _};
use reckon_base::limits;
use reckon_engine::encryption::{KeyUnavailable, Keyring};
use reckon_engine::engine::StateReader;
use reckon_engine::engine::keys::{
    KEY_PAGE_KEYS, Key, KeyLookUp as _, KeyRestore, Keys, split_keys, with_keys,
};
use reckon_engine::storage::{Checkpoint, Store};
use tokio::time::{Instant, sleep};

use super::{TABLE, damaged};
use crate::error::BackupError;
use crate::job::Job;
use crate::manifest::Manifest;
use crate::owner::Lineage;
use crate::plan::share::Share;
use crate::repository::Folder;

/// Checks that each live key of a backup can be restored. `store`: the store that was backed up, if this node is its
/// member. A key that is live there must not be erased in the table.
pub async fn check_keys(
    folder: &Folder,
    manifest: &Manifest,
    state: &[u8],
    keyring: Option<&Keyring>,
    store: Option<&StateReader>,
    job: &Job,
) -> Result<(), BackupError> {
    let mut pages = pin!(read_pages(folder, manifest, state)?);
    while let Some(keys) = pages.try_next().await? {
        job.check()?;
        check_wrappings(&keys, keyring)?;
        let Some(store) = store else { continue };
        let give_up = Instant::now() + limits::KEY_CATCH_UP_MAX;
        'keys: for key in keys.iter().filter(|key| key.is_erased()) {
            // This member may not have applied the erasure yet.
            while store.is_live_key(key.id)? {
                // A successor erases in this table too.
                if folder.replacement().await?.is_some() {
                    break 'keys;
                }
                if Instant::now() >= give_up {
                    let what =
                        format!("the key {:?} is erased in it, but not in the store", key.name);
                    return Err(BackupError::damaged(TABLE, what));
                }
                sleep(limits::ERASURE_POLL_INTERVAL).await;
            }
        }
    }
    Ok(())
}

/// Checks that a share of the pages that the state of a backup needs is intact.
pub async fn check_pages(
    folder: &Folder,
    lineage: Lineage,
    state: &[u8],
    share: Share,
    job: &Job,
) -> Result<(), BackupError> {
    let pages = Keys::of_state(state).map_err(unreadable)?.pages();
    let named = (0..pages).map(|page| (format!("key page {page}"), page));
    for (_, page) in share.select(named, |(name, _)| (name, 0)) {
        job.check()?;
        folder.page(lineage, page).require().await?;
    }
    Ok(())
}

/// Adds the keys of the newest table to the checkpoint of a backup. Fails if the `keyring` cannot unwrap one of them.
pub async fn restore_keys(
    folder: &Folder,
    manifest: &Manifest,
    checkpoint: &mut Checkpoint,
    store: &Store,
    keyring: Option<&Keyring>,
    job: &Job,
) -> Result<(), BackupError> {
    let state = checkpoint.state.clone();
    if !Keys::of_state(&state).map_err(unreadable)?.are_sealed() {
        let (_, table) = folder.single_table().require().await?;
        checkpoint.state = with_keys(&state, &table).map_err(damaged)?;
        let (_, own) = split_keys(&checkpoint.state).map_err(unreadable)?;
        return check_wrappings(&own.keys, keyring);
    }
    let mut restore = KeyRestore::new(&state).map_err(unreadable)?;
    let mut runs =
        pin!(read_pages(folder, manifest, &state)?.chunks(limits::RESTORED_RUN_KEY_PAGES));
    while let Some(pages) = runs.next().await {
        job.check()?;
        for keys in pages {
            let keys = keys?;
            check_wrappings(&keys, keyring)?;
            restore.add(&keys);
        }
        checkpoint.key_runs.push(store.stage_key_run(&restore.take_entries())?);
    }
    checkpoint.state = restore.finish();
    Ok(())
}

/// The keys that the state of a backup has, each as the newest table has it.
fn read_pages<'a>(
    folder: &'a Folder,
    manifest: &'a Manifest,
    state: &'a [u8],
) -> Result<impl Stream<Item = Result<Vec<Key>, BackupError>> + 'a, BackupError> {
    let summary = Keys::of_state(state).map_err(unreadable)?;
    let (count, pages) = (summary.count(), if summary.are_sealed() { summary.pages() } else { 1 });
    let reading = stream::iter(0..pages).map(move |page| async move {
        let Some(lineage) = manifest.key_pages() else {
            let (_, table) = folder.single_table().require().await?;
            let completed = with_keys(state, &table).map_err(damaged)?;
            return Ok(split_keys(&completed).map_err(unreadable)?.1.keys);
        };
        let mut keys = folder.page(lineage, page).require().await?.1.keys;
        let wanted = (count - page * KEY_PAGE_KEYS).min(KEY_PAGE_KEYS) as usize;
        if keys.len() < wanted {
            let what =
                format!("its page {page} has {} keys, and the backup needs {wanted}", keys.len());
            return Err(BackupError::damaged(TABLE, what));
        }
        keys.truncate(wanted);
        Ok(keys)
    });
    Ok(reading.buffered(limits::KEY_PAGES_IN_FLIGHT_MAX))
}

fn check_wrappings(keys: &[Key], keyring: Option<&Keyring>) -> Result<(), BackupError> {
    let Some(keyring) = keyring else { return Ok(()) };
    let mut live = keys.iter().filter_map(|key| Some((key.id, key.wrapped.as_ref()?)));
    live.try_for_each(|(id, wrapped)| keyring.check(id, wrapped)).map_err(|error| match error {
        KeyUnavailable::MasterKeyMissing(_) => BackupError::MasterKey(error),
        _ => BackupError::damaged(TABLE, error.to_string()),
    })
}

fn unreadable(error: impl std::fmt::Display) -> BackupError {
    BackupError::damaged("the state of the backup", error.to_string())
}
