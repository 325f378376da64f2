//! Writes a run.
//!
//! A run is a sealed index file.

use super::super::error::WriteError;
use super::super::keys;
use super::super::table::{Kind, Summary, TableWriter};
use super::super::volume::Volume;
use super::MISSING_EVENTS;
use super::ids::IdBounds;
use crate::limits::RUN_BLOCK_BYTES;

/// Writes a run, one key at a time.
#[derive(Debug)]
pub struct RunWriter {
    table: TableWriter,
    ids: IdBounds,
    missing: u64,
}

impl RunWriter {
    /// Creates the file. It must not exist yet.
    pub fn create(volume: &dyn Volume, path: &str) -> Result<Self, WriteError> {
        let table = TableWriter::create(volume, path, Kind::Run, RUN_BLOCK_BYTES)?;
        Ok(Self { table, ids: IdBounds::default(), missing: 0 })
    }

    /// Adds a key. It must be above all keys before it.
    pub fn push(&mut self, key: &[u8], value: &[u8]) -> Result<(), WriteError> {
        self.table.push(key, &[value], &[])?;
        if let Some(id) = keys::id_of(key) {
            self.ids.add(id);
        }
        self.table.push_filter_key(keys::filter_key(key))
    }

    /// Sets the number of events in the positions of the run that have no keys, because they were removed.
    pub const fn set_missing(&mut self, events: u64) {
        self.missing = events;
    }

    /// Writes the rest and syncs the file. The caller must sync its folder.
    pub fn finish(self) -> Result<Summary, WriteError> {
        let mut properties = self.ids.to_properties();
        properties[MISSING_EVENTS].copy_from_slice(&self.missing.to_le_bytes());
        self.table.finish(properties)
    }
}
