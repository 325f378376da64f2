//! Key runs: the sealed files with the encryption keys. They are apart from the other runs, because backups must not
//! contain them. Each member merges them at its own times, so members may have different files with equal contents.

use std::collections::BTreeMap;

use super::super::checkpoint::FileMeta;
use super::super::{keys, names};
use super::merge::{replace, write_merged};
use super::output::Output;
use super::seal::write_run;
use super::{Store, StoreError};

/// The entries of a key run, in memory; see [`keys`].
pub type KeyEntries = BTreeMap<Box<[u8]>, Box<[u8]>>;

/// A key run is merged with the newer ones once these have this many times its size.
const GROWTH: u64 = 3;

impl Store {
    /// The key runs that are due for a merge, oldest first; empty if there are none. With `purge`, these are all runs
    /// if one of them may have the wrapping of a key that was erased or rewrapped since.
    pub fn key_merge_due(&self, purge: bool) -> Result<Vec<FileMeta>, StoreError> {
        let (Some(checkpoint), sealed) = self.checkpoint_and_sealed() else {
            return Ok(Vec::new());
        };
        let sizes: Vec<_> = checkpoint.key_runs.iter().map(|run| run.bytes).collect();
        let mut first = first_to_merge(&sizes, GROWTH);
        for run in sealed.key_runs.iter().skip(1).filter(|_| purge) {
            if run.seek(&keys::encryption_key_change(0, 0))?.is_some() {
                first = 0;
            }
        }
        Ok(self.unless_fenced(&checkpoint.key_runs[first..]))
    }

    pub(super) fn unless_fenced(&self, due: &[FileMeta]) -> Vec<FileMeta> {
        let is_fenced = due.iter().any(|run| self.shared.is_fenced(&run.name));
        if is_fenced { Vec::new() } else { due.to_vec() }
    }

    /// Merges adjacent key runs. After an error the state is unchanged.
    pub fn merge_key_runs(&self, runs: &[FileMeta]) -> Result<(), StoreError> {
        let shared = &*self.shared;
        let _one_at_a_time = shared.rewriting.write();
        let (mut output, prefix) = (Output::new(shared), names::key_run_prefix("merged"));
        let merged = write_merged(shared, &self.volume(), &mut output, &prefix, runs, 0)?;
        shared.commit(output, |now| {
            let mut next = now.ok_or(StoreError::Superseded)?.clone();
            replace(&mut next.key_runs, runs, vec![merged])?;
            Ok(next)
        })?;
        Ok(())
    }

    /// Writes a key run to the staging folder, for the first checkpoint of a restored store.
    pub fn stage_key_run(&self, entries: &KeyEntries) -> Result<FileMeta, StoreError> {
        let shared = &*self.shared;
        let (mut output, prefix) = (Output::in_staging(shared), names::key_run_prefix("restored"));
        let file = write_run(shared, &self.volume(), &mut output, &prefix, entries)?;
        output.sync_folders()?;
        output.keep();
        shared.changes.lock().staged.insert(file.name.clone());
        Ok(file)
    }
}

/// The index of the oldest run that the newer ones have outgrown; the number of runs if there is none.
pub(super) fn first_to_merge(sizes: &[u64], growth: u64) -> usize {
    let mut newer: u64 = sizes.iter().sum();
    let outgrown = sizes.iter().position(|bytes| {
        newer -= bytes;
        newer >= bytes * growth
    });
    outgrown.unwrap_or(sizes.len())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn runs_and_rewrites_grow_logarithmically() {
        let (mut sizes, mut written) = (Vec::new(), 0);
        for _ in 0..4_096 {
            sizes.push(1);
            let merged: u64 = sizes.drain(first_to_merge(&sizes, GROWTH)..).sum();
            sizes.extend((merged > 0).then_some(merged));
            written += merged;
            assert!(sizes.len() <= 18, "{sizes:?}");
        }
        assert!(written <= 6 * 4_096, "{written}");
    }
}
