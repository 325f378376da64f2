//! The names whose keys a store has erased. A successor leaves them in the folder of the store that it has replaced:
//! that store may return, and upload a key that the promotion has lost. It reads the names after each write of a page, and
//! the successor writes them before it reads the pages. So one of them erases that key.

use std::collections::BTreeMap;

use object_store::path::Path;
use reckon_engine::engine::keys::{Key, KeyTable};
use serde::{Deserialize, Serialize};

use super::versions::Versions;
use crate::error::BackupError;
use crate::promotion::absent_if_refused;
use crate::repository::Folder;

const ERASED_NAMES: &str = "erased-names";

/// The last erasure of each name.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct ErasedNames(BTreeMap<String, Erasure>);

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
struct Erasure {
    erased_us: u64,
    /// The name may have a later key.
    is_renewed: bool,
}

impl ErasedNames {
    pub fn add(&mut self, key: &Key) {
        let Some(erased_us) = key.erased_us else { return };
        self.keep_later(&key.name, Erasure { erased_us, is_renewed: key.renewed });
    }

    fn keep_later(&mut self, name: &str, erasure: Erasure) {
        let order = |it: &Erasure| (it.erased_us, !it.is_renewed);
        if self.0.get(name).is_none_or(|known| order(known) < order(&erasure)) {
            self.0.insert(name.to_owned(), erasure);
        }
    }

    /// Erases the keys of these names in a page, if the version that was just written has any.
    pub async fn erase_in(
        &self,
        versions: &Versions<'_>,
        written: &KeyTable,
    ) -> Result<(), BackupError> {
        let time_of = |key: &Key| self.time_of(key).filter(|_| !key.is_erased());
        if written.keys.iter().all(|key| time_of(key).is_none()) {
            return Ok(());
        }
        let erase = |key: &mut Key| {
            Ok(time_of(key).map(|erased_us| *key = key.erased_at(erased_us)).is_some())
        };
        versions.change_live_keys(erase).await.map(drop)
    }

    /// When the name of a key was erased that the erasing store has never had.
    pub fn time_of(&self, key: &Key) -> Option<u64> {
        let erasure = self.0.get(&key.name)?;
        (!erasure.is_renewed || erasure.erased_us > key.created_us).then_some(erasure.erased_us)
    }

    pub fn since(&self, time_us: u64) -> Self {
        let later = self.0.iter().filter(|(_, erasure)| erasure.erased_us >= time_us);
        Self(later.map(|(name, erasure)| (name.clone(), *erasure)).collect())
    }
}

impl Folder {
    /// A take-over begins another generation, so these names no longer apply.
    fn erased_names_path(&self, generation: u64) -> Path {
        self.path.clone().join(ERASED_NAMES).join(generation.to_string())
    }

    /// The names that a successor has erased.
    pub(super) async fn erased_names(&self, generation: u64) -> Result<ErasedNames, BackupError> {
        let read = self.get_json(&self.erased_names_path(generation)).await;
        Ok(absent_if_refused(read)?.unwrap_or_default())
    }

    pub(super) async fn write_erased_names(
        &self,
        generation: u64,
        names: &ErasedNames,
    ) -> Result<(), BackupError> {
        // A member that lags, or an earlier successor, knows fewer names. A damaged list is replaced.
        let written = match self.erased_names(generation).await {
            Err(BackupError::Damaged { .. }) => None,
            read => Some(read?),
        };
        let mut merged = written.clone().unwrap_or_default();
        names.0.iter().for_each(|(name, erasure)| merged.keep_later(name, *erasure));
        if written.as_ref() == Some(&merged) {
            return Ok(());
        }
        let object = serde_json::to_vec(&merged).expect("names and numbers are plain data");
        self.put(&self.erased_names_path(generation), object).await
    }

    pub(crate) async fn delete_erased_names(&self, generation: u64) -> Result<(), BackupError> {
        self.delete(&self.erased_names_path(generation)).await
    }
}
