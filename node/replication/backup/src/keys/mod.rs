//! The keys beside the backups of a store. Backups contain no key, so replacing a key table erases keys in all of them.
//!
//! ```text
//! keys/{version}                                   all keys, for backups of a store with keys in its small state
//! key-pages/{generation}-{epoch}/{page}/{version}  one page of the keys, for the backups of one lineage
//! erased-names/{generation}                        what a successor has erased; see `erased_names.rs`
//! ```
//!
//! A store writes its own keys only to the table of its lineage. In all other tables it only erases and rewraps keys.

mod check;
mod erased_names;
mod growing;
mod holders;
mod older;
mod pages;
mod single;
#[cfg(test)]
mod tests;
mod versions;

use std::collections::BTreeSet;

pub(crate) use check::{check_keys, check_pages, restore_keys};
use futures::{StreamExt as _, stream};
pub(crate) use growing::GrowingPages;
pub use holders::OriginKey;
use reckon_base::limits;
use reckon_engine::encryption::{Keyring, MasterKeyId};
use reckon_engine::engine::StateReader;
use reckon_engine::engine::keys::KeyTableError;

use crate::error::BackupError;
use crate::owner::Lineage;
use crate::repository::Folder;

/// The name of the table in messages.
const TABLE: &str = "the key table";

/// The store whose keys are written to a folder.
#[derive(Debug, Clone)]
pub struct KeySource {
    pub reader: StateReader,
    pub keyring: Keyring,
    pub lineage: Lineage,
}

impl Folder {
    /// Applies the erasures and rewraps of the store to all tables. Returns the master keys that the tables may need
    /// besides those of the store. `done`: the revision up to which an earlier call has done this in the same lineage.
    pub async fn update_keys(
        &self,
        source: &KeySource,
        done: Option<u64>,
    ) -> Result<BTreeSet<MasterKeyId>, BackupError> {
        if !source.reader.keys().are_sealed() {
            return self.write_single_table(source).await;
        }
        match self.update_pages(source, done).await {
            Err(error @ BackupError::OtherHistory { .. }) => Err(error),
            updated => updated.and(self.update_older_tables(source).await),
        }
    }
}

/// Updates several tables at the same time. One that fails stops no other, unless the folder is of another history.
async fn update_all<T>(
    updates: impl IntoIterator<Item = impl Future<Output = Result<T, BackupError>>>,
) -> Result<Vec<T>, BackupError> {
    let mut updates = stream::iter(updates).buffer_unordered(limits::KEY_PAGES_IN_FLIGHT_MAX);
    let mut results = Vec::new();
    while let Some(result) = updates.next().await {
        if let Err(error @ (BackupError::OtherHistory { .. } | BackupError::Cancelled)) = result {
            return Err(error);
        }
        results.push(result);
    }
    results.into_iter().collect()
}

fn damaged(error: KeyTableError) -> BackupError {
    BackupError::damaged(TABLE, error.to_string())
}

fn failed(why: impl Into<String>) -> BackupError {
    BackupError::Repository { what: format!("{TABLE} cannot be used"), why: why.into() }
}
