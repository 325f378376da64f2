//! Commits a new checkpoint: its new files become part of the state.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::super::catalogue::{Catalogue, NotCommitted};
use super::super::checkpoint::Checkpoint;
use super::output::Output;
use super::view::View;
use super::{Shared, StoreError};

impl Shared {
    /// Replaces the current checkpoint by the result of `next`. On success the files of `output` become part
    /// of the state; otherwise they are removed.
    pub(super) fn commit(
        &self,
        output: Output<'_>,
        next: impl FnOnce(Option<&Checkpoint>) -> Result<Checkpoint, StoreError>,
    ) -> Result<Arc<Checkpoint>, StoreError> {
        let received = BTreeSet::new();
        let write = Catalogue::set_checkpoint;
        self.commit_by(output, &received, next, write, || ()).map(|(checkpoint, ())| checkpoint)
    }

    /// As [`Shared::commit`], with a transaction of the catalogue in `write`, and with the `received` files
    /// that were moved to their final paths. `lock` is called after the catalogue is written. Its result is
    /// held while readers get the new state, and then returned.
    pub(super) fn commit_by<G>(
        &self,
        output: Output<'_>,
        received: &BTreeSet<String>,
        next: impl FnOnce(Option<&Checkpoint>) -> Result<Checkpoint, StoreError>,
        write: impl FnOnce(&Catalogue, &Arc<Checkpoint>) -> Result<(), NotCommitted>,
        lock: impl FnOnce() -> G,
    ) -> Result<(Arc<Checkpoint>, G), StoreError> {
        output.sync_folders()?;
        let _one_at_a_time = self.committing.lock();
        let before = self.view.read().clone();
        let checkpoint = Arc::new(next(before.checkpoint.as_deref())?);
        match write(&self.catalogue, &checkpoint) {
            Ok(()) => output.keep(),
            Err(NotCommitted::Unchanged(error)) => return Err(error.into()),
            Err(NotCommitted::Unknown(error)) => {
                output.keep();
                return Err(error.into());
            }
        }
        let view = View::new(&self.files, Some(Arc::clone(&checkpoint)), Some(&before), received);
        let held = lock();
        let mut changes = self.changes.lock();
        *self.view.write() = view;
        self.finish_received(&mut changes, received, &before);
        self.mark_obsolete(&mut changes, before);
        Ok((checkpoint, held))
    }
}

#[cfg(test)]
mod tests {
    use uuid::Uuid;

    use super::*;
    use crate::storage::{LogPosition, Options, SealInput, Store};

    #[test]
    fn readers_do_not_wait_for_checkpoint_writes() {
        let folder = tempfile::tempdir().unwrap();
        let store = Store::open_folder(folder.path(), &Options::default(), Uuid::new_v4).unwrap();
        let sealed = store.seal(SealInput {
            seal: 1,
            positions: 0..0,
            applied: LogPosition::default(),
            membership: bytes::Bytes::new(),
            state: bytes::Bytes::new(),
            local_state: bytes::Bytes::new,
            records: Vec::new(),
            index: Vec::<(Vec<u8>, Vec<u8>)>::new(),
            keys: Arc::default(),
            hash: crate::storage::SealHash::Blake3,
        });
        let shared = &*store.shared;
        let write = |catalogue: &Catalogue, checkpoint: &Arc<Checkpoint>| {
            assert!(shared.changes.try_lock().is_some(), "a pin would wait for the disk");
            assert!(shared.view.try_read().is_some(), "a reader would wait for the disk");
            catalogue.set_checkpoint(checkpoint)
        };
        let next = |now: Option<&Checkpoint>| Ok(Checkpoint { seal: 2, ..now.unwrap().clone() });
        let received = BTreeSet::new();
        let (written, ()) =
            shared.commit_by(Output::new(shared), &received, next, write, || ()).unwrap();
        assert_eq!((sealed.unwrap().seal, written.seal), (1, 2));
        assert_eq!(store.checkpoint(), Some(written));
    }
}
