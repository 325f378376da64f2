//! Reports of damage that readers found. Readers only report it; the repairer fences the files and fetches
//! them again.

use std::collections::BTreeSet;

use parking_lot::Mutex;

/// The files that were found damaged since the last call of [`Self::take`].
#[derive(Debug, Default)]
pub struct DamageReports {
    paths: Mutex<BTreeSet<String>>,
}

impl DamageReports {
    pub fn add(&self, path: &str) {
        let mut paths = self.paths.lock();
        if !paths.contains(path) {
            paths.insert(path.to_owned());
        }
    }

    /// Forgets the damage of files that are replaced.
    pub fn remove(&self, replaced: &BTreeSet<String>) {
        self.paths.lock().retain(|path| !replaced.contains(path));
    }

    pub fn is_empty(&self) -> bool {
        self.paths.lock().is_empty()
    }

    pub fn list(&self) -> BTreeSet<String> {
        self.paths.lock().clone()
    }

    pub fn take(&self) -> BTreeSet<String> {
        std::mem::take(&mut self.paths.lock())
    }
}
