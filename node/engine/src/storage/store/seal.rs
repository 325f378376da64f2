//! Seals an overlay: writes its records and its index to a record file and a run.
//!
//! A run is a sealed index file. The small state is the part of the state that is not events, such as
//! subscriptions.

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;

use super::super::checkpoint::{Checkpoint, FileMeta, LogPosition, RecordsMeta, RunMeta};
use super::super::guard::GuardedVolume;
use super::super::names;
use super::super::records::RecordsWriter;
use super::super::run::RunWriter;
use super::content_digest::{ContentDigest, SealHash};
use super::output::Output;
use super::{KeyEntries, Shared, Store, StoreError};
use crate::event::StoredRecord;
use crate::storage::keys;

/// The number of entries that are written between two checks whether the store is stopping.
pub(super) const ENTRIES_BETWEEN_STOP_CHECKS: usize = 4096;

/// The input of a seal.
#[derive(Debug)]
pub struct SealInput<L, R, I> {
    /// The number of the seal. It must be above that of the last seal.
    pub seal: u64,
    /// The positions of the records. They begin at the end of the last seal, and are empty if only the small
    /// state has changed.
    pub positions: Range<u64>,
    /// The last log entry that the seal includes.
    pub applied: LogPosition,
    /// The membership at that entry, encoded by the Raft module.
    pub membership: Bytes,
    /// The engine's small state: subscriptions, members, streams' settings, and other state that is not
    /// events.
    pub state: Bytes,
    /// Returns the engine's state that depends on this member's files, and may differ between replicas. It is
    /// called when no other operation can replace these files any more.
    pub local_state: L,
    /// The records, in ascending order of positions.
    pub records: R,
    /// Keys and values of the run, in ascending order of keys; see [`super::super::keys`].
    pub index: I,
    /// The entries of the key run; empty if no encryption key has changed.
    pub keys: Arc<KeyEntries>,
    /// The hash function for the digest of the checkpoint.
    pub hash: SealHash,
}

impl Store {
    /// Adds a seal to the state. It is on stable storage when this returns. After an error the state is
    /// unchanged. A retryable error, such as a full disk, can be tried again with the same input.
    pub fn seal<L, R, I, K, V>(
        &self,
        input: SealInput<L, R, I>,
    ) -> Result<Arc<Checkpoint>, StoreError>
    where
        L: FnOnce() -> Bytes,
        R: IntoIterator<Item = StoredRecord>,
        I: IntoIterator<Item = (K, V)>,
        K: AsRef<[u8]>,
        V: AsRef<[u8]>,
    {
        if self.digest_checks().has_salvaged() {
            return Err(StoreError::Salvaged);
        }
        let shared = &*self.shared;
        let _one_at_a_time = shared.sealing.lock();
        let SealInput { seal, positions, applied, membership, state, local_state, .. } = input;
        let local_state = local_state();
        let before = self.checkpoint();
        check_order(before.as_deref(), seal, &positions)?;

        let mut digest = ContentDigest::after(before.as_deref(), input.hash);
        let (mut output, volume) = (Output::new(shared), self.volume());
        let files = if positions.is_empty() {
            None
        } else {
            let records = write_records(
                shared,
                &volume,
                &mut output,
                &positions,
                input.records,
                &mut digest,
            )?;
            let (level, seals) = (0, seal..=seal);
            let prefix = names::run_prefix(level, &seals);
            let has_heads = input.hash == SealHash::Blake3WithHeads;
            let index = input.index.into_iter().inspect(|(key, value)| {
                if has_heads && keys::head_stream(key.as_ref()).is_some() {
                    digest.add_entry(key.as_ref(), value.as_ref());
                }
            });
            let file = write_run(shared, &volume, &mut output, &prefix, index)?;
            Some((records, RunMeta { file, level, seals, positions: positions.clone() }))
        };
        let mut key_run = None;
        if !input.keys.is_empty() {
            let entries = input.keys.iter().inspect(|(key, value)| digest.add_entry(key, value));
            let prefix = names::key_run_prefix("sealed");
            key_run = Some(write_run(shared, &volume, &mut output, &prefix, entries)?);
        }
        let digest = digest.finish(&state);
        shared.commit(output, |now| {
            check_order(now, seal, &positions)?;
            let (mut records, mut runs) =
                now.map_or_else(Default::default, |now| (now.records.clone(), now.runs.clone()));
            if let Some((new_records, new_run)) = files {
                records.push(new_records);
                runs.push(new_run);
            }
            let mut key_runs = now.map_or_default(|now| now.key_runs.clone());
            key_runs.extend(key_run);
            let end_position = positions.end;
            Ok(Checkpoint {
                seal,
                end_position,
                applied,
                membership,
                state,
                local_state,
                digest,
                records,
                runs,
                key_runs,
                traces: now.and_then(|now| now.traces.clone()),
            })
        })
    }
}

fn check_order(
    now: Option<&Checkpoint>,
    seal: u64,
    positions: &Range<u64>,
) -> Result<(), StoreError> {
    let (last_seal, end_position) = now.map_or((0, 0), |now| (now.seal, now.end_position));
    if seal > last_seal && positions.start == end_position && positions.end >= end_position {
        return Ok(());
    }
    Err(StoreError::OutOfOrder { seal, position: positions.start, last_seal, end_position })
}

fn write_records(
    shared: &Shared,
    volume: &GuardedVolume,
    output: &mut Output<'_>,
    positions: &Range<u64>,
    records: impl IntoIterator<Item = StoredRecord>,
    digest: &mut ContentDigest,
) -> Result<RecordsMeta, StoreError> {
    let (file, summary) = output.write(&names::records_prefix(positions), |path| {
        let mut writer = RecordsWriter::create(volume, path)?;
        for (count, stored) in records.into_iter().enumerate() {
            if count % ENTRIES_BETWEEN_STOP_CHECKS == 0 {
                shared.check_running()?;
            }
            digest.add(&stored);
            writer.push(&stored)?;
        }
        let summary = writer.finish()?;
        Ok((summary.file.clone(), summary))
    })?;
    if summary.positions != *positions {
        let (expected, found) = (positions.clone(), summary.positions);
        return Err(StoreError::Incomplete { expected, found });
    }
    Ok(RecordsMeta {
        file,
        positions: summary.positions,
        epochs_us: summary.epochs_us.0..=summary.epochs_us.1,
    })
}

pub(super) fn write_run(
    shared: &Shared,
    volume: &GuardedVolume,
    output: &mut Output<'_>,
    prefix: &str,
    index: impl IntoIterator<Item = (impl AsRef<[u8]>, impl AsRef<[u8]>)>,
) -> Result<FileMeta, StoreError> {
    let (file, ()) = output.write(prefix, |path| {
        let mut writer = RunWriter::create(volume, path)?;
        for (count, (key, value)) in index.into_iter().enumerate() {
            if count % ENTRIES_BETWEEN_STOP_CHECKS == 0 {
                shared.check_running()?;
            }
            writer.push(key.as_ref(), value.as_ref())?;
        }
        Ok((writer.finish()?, ()))
    })?;
    Ok(file)
}
