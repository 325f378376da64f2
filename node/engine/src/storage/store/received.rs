//! Checks received files before they become part of the state.

use std::collections::BTreeSet;

use super::super::checkpoint::{Checkpoint, FileMeta, RecordsMeta};
use super::super::names;
use super::super::records::RecordsReader;
use super::super::run::RunReader;
use super::{Store, StoreError};

impl Store {
    /// Opens every received file of a checkpoint. Their digests are already checked; this detects files in a
    /// format that this version does not support. It changes nothing.
    pub fn check_received(&self, checkpoint: &Checkpoint) -> Result<(), StoreError> {
        let received: BTreeSet<String> = self.shared.changes.lock().staged.clone();
        let path =
            |file: &FileMeta| received.contains(&file.name).then(|| names::staged_path(&file.name));
        let files = &self.shared.files;
        for file in checkpoint.all_runs() {
            if let Some(path) = path(file) {
                RunReader::new(files, path, file.bytes).len()?;
            }
        }
        for RecordsMeta { file, .. } in &checkpoint.records {
            if let Some(path) = path(file) {
                RecordsReader::new(files, path, file.bytes).len()?;
            }
        }
        Ok(())
    }
}
