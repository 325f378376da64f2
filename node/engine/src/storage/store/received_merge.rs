//! Merges received files before they are installed. A day of increments has thousands of runs, and a store with so many
//! could hardly serve until its own merges had caught up.

use super::super::checkpoint::{Checkpoint, FileMeta};
use super::super::names;
use super::super::volume::Volume as _;
use super::merge::{FAN_IN, MergePlan};
use super::output::Output;
use super::{Store, StoreError};

/// The level that these merges create. Skipping one halves the writes. The larger merges can run while the store
/// serves.
const LEVEL: u32 = 2;
const SEALS: u64 = FAN_IN.pow(LEVEL);

impl Store {
    /// Executes the merges that are due in a checkpoint whose files are all received, and removes the replaced files.
    pub fn merge_received(&self, checkpoint: &mut Checkpoint) -> Result<(), StoreError> {
        let shared = &*self.shared;
        while let Some(plan) = next_merge(checkpoint) {
            let mut output = Output::in_staging(shared);
            let merged = with_staged_paths(&plan).write(shared, &self.volume(), &mut output)?;
            output.sync_folders()?;
            output.keep();
            shared.changes.lock().staged.extend(merged.files().map(|file| file.name.clone()));
            merged.replace_in(checkpoint, &plan)?;
            for FileMeta { name, .. } in plan.input_files() {
                shared.changes.lock().staged.remove(name);
                let path = names::staged_path(name);
                shared.volume.remove(&path).map_err(StoreError::io(&path))?;
            }
        }
        Ok(())
    }
}

fn next_merge(checkpoint: &Checkpoint) -> Option<MergePlan> {
    let pairs = checkpoint.runs.windows(2);
    let (_, end) = pairs
        .map(|pair| (*pair[0].seals.start(), pair[1].seals.end().next_multiple_of(SEALS)))
        .find(|(start, end)| *end <= checkpoint.seal && *start > end - SEALS)?;
    MergePlan::of_seals(checkpoint, LEVEL, end - SEALS + 1..=end)
}

fn with_staged_paths(plan: &MergePlan) -> MergePlan {
    let mut plan = plan.clone();
    let records = plan.joins.iter_mut().flatten().map(|records| &mut records.file);
    for file in records.chain(plan.runs.iter_mut().map(|run| &mut run.file)) {
        file.name = names::staged_path(&file.name);
    }
    plan
}
