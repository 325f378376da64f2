//! Reads snapshots of streams.

use std::sync::Arc;

use bytes::Bytes;

use super::StateReader;
use crate::engine::error::ReadError;
use crate::engine::keys::KeyLookUp as _;
use crate::engine::layer::{Layer as _, record_at};
use crate::engine::page::Direction;
use crate::engine::snapshots::{
    SNAPSHOTS_STREAM, SnapshotAt, SnapshotDescription, SnapshotEntry, SnapshotList,
};
use crate::event::{KeyId, RecordView};

/// A snapshot without its data.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SnapshotInfo {
    pub entry: SnapshotEntry,
    pub content_type: String,
    pub metadata: Bytes,
    /// The program that made the snapshot; empty if unknown.
    pub source: String,
}

/// A snapshot with its data.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Snapshot {
    pub info: SnapshotInfo,
    pub data: Bytes,
}

/// Some snapshots of a stream, newest first.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct SnapshotPage {
    pub snapshots: Vec<SnapshotInfo>,
    /// The next page has the snapshots below this version; `None` if there are none.
    pub next_below: Option<u64>,
}

impl StateReader {
    /// The list of a stream's snapshots. It is empty if the stream is unknown or deleted.
    pub fn snapshots(&self, stream_id: &str) -> Result<Arc<SnapshotList>, ReadError> {
        let engine = self.lock()?;
        if let Some(snapshots) = engine.active.snapshots_here(stream_id) {
            return Ok(Arc::clone(snapshots));
        }
        let view = engine.view();
        drop(engine);
        view.layers.snapshots(stream_id)
    }

    /// Loads a snapshot of a stream; `None` if none matches, or the matching one is erased. `schema_version`:
    /// considers only snapshots with this schema version.
    pub fn load_snapshot(
        &self,
        stream_id: &str,
        at: SnapshotAt,
        schema_version: Option<u32>,
    ) -> Result<Option<Snapshot>, ReadError> {
        loop {
            let snapshots = self.snapshots(stream_id)?;
            let Some(entry) = snapshots.find(at, schema_version) else { return Ok(None) };
            if let Some(info) = self.snapshot_info(entry)?
                && let Some(record) = self.snapshot_record(entry.position + 1)?
            {
                if self.has_erased_event_key(entry, record.key_id(record.first_span()))? {
                    return Ok(None);
                }
                let Some(record) = self.decrypt_record(record)? else { return Ok(None) };
                let data = record.events().next().map(|event| record.bytes().slice_ref(event.data));
                return Ok(data.map(|data| Snapshot { info, data }));
            }
            self.check_removed(stream_id, entry)?;
        }
    }

    /// Whether the data of a snapshot can be loaded: `None` if they are erased or removed, otherwise their key.
    #[allow(clippy::option_option, reason = "data are unreadable, plain or encrypted")]
    pub fn snapshot_key(&self, entry: &SnapshotEntry) -> Result<Option<Option<KeyId>>, ReadError> {
        match self.stored_snapshot_key(entry)? {
            Some(own_key) if self.has_erased_event_key(entry, own_key)? => Ok(None),
            found => Ok(found),
        }
    }

    /// Like [`Self::snapshot_key`], for the data in the files. Only the erasure of their own key destroys them.
    #[allow(clippy::option_option, reason = "data are unreadable, plain or encrypted")]
    pub fn stored_snapshot_key(
        &self,
        entry: &SnapshotEntry,
    ) -> Result<Option<Option<KeyId>>, ReadError> {
        let Some(record) = self.snapshot_record(entry.position + 1)? else { return Ok(None) };
        match record.key_id(record.first_span()) {
            Some(id) if !self.is_live_key(id)? => Ok(None),
            key_id => Ok(Some(key_id)),
        }
    }

    /// The keys of the events that a snapshot includes; `None` if it has no record of them, or is removed.
    pub fn snapshot_event_keys(
        &self,
        entry: &SnapshotEntry,
    ) -> Result<Option<Vec<KeyId>>, ReadError> {
        let Some(record) = self.snapshot_record(entry.position)? else { return Ok(None) };
        Ok(SnapshotDescription::of(&record).ok_or_else(|| missing(entry))?.event_keys())
    }

    /// A page of a stream's snapshots without their data, newest first. `below`: only versions below this one. A page
    /// ends after `snapshots_max` snapshots, or when their metadata reach `bytes_max`.
    pub fn list_snapshots(
        &self,
        stream_id: &str,
        below: Option<u64>,
        snapshots_max: usize,
        bytes_max: usize,
    ) -> Result<SnapshotPage, ReadError> {
        let saved = self.snapshots(stream_id)?;
        let mut page = SnapshotPage::default();
        let (mut last, mut bytes) = (None, 0);
        for entry in saved.entries().iter().rev() {
            if below.is_some_and(|below| entry.version >= below) {
                continue;
            }
            if page.snapshots.len() >= snapshots_max || bytes >= bytes_max {
                page.next_below = last;
                break;
            }
            last = Some(entry.version);
            match self.snapshot_info(entry)? {
                Some(info) => {
                    bytes += info.metadata.len();
                    page.snapshots.push(info);
                }
                None => self.check_removed(stream_id, entry)?,
            }
        }
        Ok(page)
    }

    /// Whether a snapshot includes an event with an erased key other than its own.
    fn has_erased_event_key(
        &self,
        entry: &SnapshotEntry,
        own_key: Option<KeyId>,
    ) -> Result<bool, ReadError> {
        for id in self.snapshot_event_keys(entry)?.unwrap_or_default() {
            if Some(id) != own_key && !self.is_live_key(id)? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Reads the description of a snapshot; `None` if its record was reclaimed.
    fn snapshot_info(&self, entry: &SnapshotEntry) -> Result<Option<SnapshotInfo>, ReadError> {
        let Some(record) = self.snapshot_record(entry.position)? else { return Ok(None) };
        let Some(description) = SnapshotDescription::of(&record) else {
            return Err(missing(entry));
        };
        let metadata = record.events().next().map(|event| record.bytes().slice_ref(event.metadata));
        Ok(Some(SnapshotInfo {
            entry: *entry,
            content_type: description.content_type,
            metadata: metadata.unwrap_or_default(),
            source: description.source,
        }))
    }

    /// The record of a snapshot at a position; `None` if it was reclaimed.
    fn snapshot_record(&self, position: u64) -> Result<Option<RecordView>, ReadError> {
        let engine = self.lock()?;
        if engine.active.positions().start <= position {
            return Ok(record_at(&engine.active, position)?.map(|stored| stored.record));
        }
        let view = engine.view();
        drop(engine);
        let Some(layer) = view.layers.at(position, Direction::Forward) else { return Ok(None) };
        Ok(record_at(layer, position)?.map(|stored| stored.record))
    }

    /// Returns an error if a snapshot without a record is still in the list. Otherwise it was removed meanwhile.
    fn check_removed(&self, stream_id: &str, entry: &SnapshotEntry) -> Result<(), ReadError> {
        match self.snapshots(stream_id)?.get(entry.version) {
            Some(listed) if listed == entry => Err(missing(entry)),
            _ => Ok(()),
        }
    }
}

fn missing(entry: &SnapshotEntry) -> ReadError {
    ReadError::VersionMissing { stream_id: SNAPSHOTS_STREAM.to_owned(), version: entry.position }
}
