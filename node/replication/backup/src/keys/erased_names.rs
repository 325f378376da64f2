//! The names whose keys a store has erased. A successor leaves them in the folder of the store that it has replaced:
//! that store may return, and upload a key that the promotion has lost.

use std::collections::BTreeMap;

use object_store::path::Path;
use reckon_engine::engine::keys::Key;
use serde::{Deserialize, Serialize};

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
        let is_later = |known: &Erasure| known.is_renewed && known.erased_us <= erased_us;
        if self.0.get(&key.name).is_none_or(is_later) {
            self.0.insert(key.name.clone(), Erasure { erased_us, is_renewed: key.renewed });
        }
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
        if self.erased_names(generation).await.is_ok_and(|written| written == *names) {
            return Ok(());
        }
        let object = serde_json::to_vec(names).expect("names and numbers are plain data");
        self.put(&self.erased_names_path(generation), object).await
    }

    pub(crate) async fn delete_erased_names(&self, generation: u64) -> Result<(), BackupError> {
        self.delete(&self.erased_names_path(generation)).await
    }
}
