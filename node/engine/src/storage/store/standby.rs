//! The files of a standby: the state of another store, without an identity. Its checkpoints have the log position 0,
//! because the store that it founds or joins has a log of its own.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use super::super::catalogue::{Catalogue, CatalogueError, NotCommitted};
use super::super::checkpoint::{Checkpoint, LogPosition};
use super::super::increment::Increment;
use super::super::names;
use super::super::standby::Standby;
use super::super::volume::Volume as _;
use super::view::View;
use super::{Store, StoreError};

impl Store {
    /// The record of a standby. The founder of a promoted store keeps it.
    pub fn standby(&self) -> Option<Standby> {
        self.shared.catalogue.standby()
    }

    /// Changes that record. It is on stable storage when this returns.
    pub fn change_standby(
        &self,
        change: impl FnOnce(&mut Option<Standby>),
    ) -> Result<(), CatalogueError> {
        Ok(self.shared.catalogue.change_standby(None, change)?)
    }

    /// Makes a backup the state of a standby, as [`Store::install`] does. `point`: see [`Standby::point`].
    pub fn install_backup(&self, backup: Checkpoint, point: String) -> Result<(), StoreError> {
        let checkpoint = Checkpoint { applied: LogPosition::default(), ..backup };
        self.replace_by(&checkpoint, with_point(point)).map(drop)
    }

    /// Adds an increment whose files are received to the state of a standby. Merges and reclaims may run meanwhile,
    /// unless it [replaces files](Increment::replaces_files).
    pub fn add_increment(&self, increment: &Increment, point: String) -> Result<(), StoreError> {
        if self.checkpoint().is_some_and(|now| increment.replaces_files(&now)) {
            self.shared.replacements.fetch_add(1, Ordering::Relaxed);
        }
        let complete = |now: Option<&Checkpoint>| {
            let now = now.ok_or(StoreError::Superseded)?.clone();
            let later = increment.clone().complete(now).or(Err(StoreError::Superseded))?;
            Ok(Checkpoint { applied: LogPosition::default(), ..later })
        };
        self.install_by(increment.partial(), complete, with_point(point)).map(drop)
    }

    /// Empties a standby, so that it can join a store. Its files count as received: the member fetches only those
    /// that differ. No other change may run.
    pub fn leave_standby(&self) -> Result<(), StoreError> {
        let shared = &*self.shared;
        let _one_at_a_time = shared.committing.lock();
        shared.catalogue.remove_standby()?;
        let empty = View::new(&shared.files, None, None, &BTreeSet::new());
        let before = std::mem::replace(&mut *shared.view.write(), empty);
        let mut changes = shared.changes.lock();
        let fenced = std::mem::take(&mut *shared.fenced.lock());
        for file in before.checkpoint.iter().flat_map(|checkpoint| checkpoint.files()) {
            let staged = names::staged_path(&file.name);
            if !fenced.contains_key(&file.name) && shared.volume.rename(&file.name, &staged).is_ok()
            {
                changes.staged.insert(file.name.clone());
            } else {
                // The next start removes a file that cannot be removed here.
                let _ = shared.volume.remove(&file.name);
            }
        }
        Ok(())
    }
}

fn with_point(
    point: String,
) -> impl FnOnce(&Catalogue, &Arc<Checkpoint>) -> Result<(), NotCommitted> {
    |catalogue, checkpoint| {
        catalogue.change_standby(Some(checkpoint), |standby| {
            if let Some(standby) = standby {
                standby.point = Some(point);
            }
        })
    }
}
