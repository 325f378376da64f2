//! Applies commands about snapshots. The work depends only on the stream's list of snapshots, which has a limit.

use std::sync::Arc;

use super::command::{DeletedSnapshots, SaveSnapshot, SnapshotCommand, deletion_record};
use super::list::{SnapshotEntry, SnapshotList};
use super::refusal::SnapshotRefusal;
use crate::engine::Engine;
use crate::engine::error::ReadError;
use crate::engine::head::{Head, StreamStatus};
use crate::engine::level::FeatureLevel;
use crate::engine::outcome::{Outcome, SnapshotSaved};
use crate::engine::refusal::Refusal;
use crate::event::{RecordView, StoredRecord, has_control};

impl Engine {
    pub(in crate::engine) fn apply_snapshot(
        &mut self,
        command: SnapshotCommand,
    ) -> Result<Outcome, ReadError> {
        match command {
            SnapshotCommand::Save(save) => self.save_snapshot(save),
            SnapshotCommand::Delete { stream_id, which, force } => {
                self.delete_snapshots(&stream_id, which, force)
            }
        }
    }

    fn save_snapshot(&mut self, save: SaveSnapshot) -> Result<Outcome, ReadError> {
        let stream_id = save.stream_id.as_str();
        if has_control(stream_id) {
            let name = stream_id.to_owned();
            return Ok(Outcome::Refused(Refusal::InvalidName { name }));
        }
        if !self.follows_key_rule(stream_id, &save.data)? {
            return Ok(Outcome::Refused(Refusal::Outdated));
        }
        let head = match self.live_head(stream_id)? {
            Ok(head) => head,
            Err(refusal) => return Ok(Outcome::Refused(refusal)),
        };
        if save.version >= head.next_version {
            return Ok(refused(SnapshotRefusal::BeyondEnd {
                stream_id: stream_id.to_owned(),
                version: save.version,
                next_version: head.next_version,
            }));
        }
        let mut snapshots = Arc::unwrap_or_clone(self.snapshots_of(stream_id)?);
        if save.version < snapshots.first_version() {
            return Ok(refused(SnapshotRefusal::OfDeleted {
                stream_id: stream_id.to_owned(),
                version: save.version,
                first_version: snapshots.first_version(),
            }));
        }
        let position = self.state.next_position;
        let version_at_us = self.time_of_version(stream_id, &head, save.version, &snapshots)?;
        let replaced = snapshots.insert(SnapshotEntry {
            version: save.version,
            position,
            data_bytes: save.data_bytes(),
            schema_version: save.schema_version,
            saved_at_us: self.state.epoch_us,
            version_at_us,
        });
        let expired = save.keep.map_or_else(Vec::new, |keep| snapshots.keep_newest(keep as usize));
        let maximum = self.state.level.rules().stream_snapshots_max;
        if snapshots.len() > maximum {
            let stream_id = stream_id.to_owned();
            return Ok(refused(SnapshotRefusal::TooMany { stream_id, maximum }));
        }
        let saved = SnapshotSaved {
            saved_at_us: self.state.epoch_us,
            replaced: replaced.is_some(),
            deleted: expired.len() as u64,
        };
        let removed: Vec<_> = replaced.into_iter().chain(expired).collect();
        self.set_snapshots(stream_id, snapshots, &removed);
        self.create_offered_key(stream_id, &save.data);
        self.push_snapshot_record(save.description);
        self.push_snapshot_record(save.data);
        Ok(Outcome::SnapshotSaved(saved))
    }

    fn delete_snapshots(
        &mut self,
        stream_id: &str,
        which: DeletedSnapshots,
        force: bool,
    ) -> Result<Outcome, ReadError> {
        let before = self.snapshots_of(stream_id)?;
        let mut snapshots = SnapshotList::clone(&before);
        let removed = match which {
            DeletedSnapshots::All => snapshots.keep_newest(0),
            DeletedSnapshots::AllButNewest(kept) => snapshots.keep_newest(kept as usize),
            DeletedSnapshots::Version(version) => {
                let Some(removed) = snapshots.remove(version) else {
                    let stream_id = stream_id.to_owned();
                    return Ok(refused(SnapshotRefusal::NotFound { stream_id, version }));
                };
                vec![removed]
            }
        };
        if removed.is_empty() {
            return Ok(Outcome::SnapshotsDeleted { snapshots: 0 });
        }
        // Without a snapshot that includes them, the removed events of the stream are lost for its state.
        let first_version = self.first_readable(stream_id)?;
        if let Some(last_removed) = first_version.checked_sub(1)
            && before.reaches(last_removed)
            && !snapshots.reaches(last_removed)
            && !force
        {
            let stream_id = stream_id.to_owned();
            return Ok(refused(SnapshotRefusal::Required { stream_id, first_version }));
        }
        let versions = removed.iter().map(|entry| entry.version).collect();
        let record = deletion_record(stream_id, versions);
        self.active.add_record_bytes(record.bytes().len());
        self.set_snapshots(stream_id, snapshots, &removed);
        self.push_snapshot_record(record);
        Ok(Outcome::SnapshotsDeleted { snapshots: removed.len() as u64 })
    }

    /// The snapshots of a stream that is about to be deleted; `None` below the level of snapshots.
    pub(in crate::engine) fn snapshots_to_delete(
        &self,
        stream_id: &str,
    ) -> Result<Option<Arc<SnapshotList>>, ReadError> {
        if self.state.level < FeatureLevel::SNAPSHOTS {
            return Ok(None);
        }
        self.snapshots_of(stream_id).map(Some)
    }

    /// Deletes all snapshots of a stream together with the stream. `next_version` is the version with which an append
    /// opens the stream again.
    pub(in crate::engine) fn delete_snapshots_of_stream(
        &mut self,
        stream_id: &str,
        snapshots: &SnapshotList,
        next_version: u64,
    ) {
        let none = SnapshotList::of_deleted_stream(next_version);
        self.set_snapshots(stream_id, none, snapshots.entries());
    }

    /// The current list of a stream's snapshots.
    pub(in crate::engine) fn snapshots_of(
        &self,
        stream_id: &str,
    ) -> Result<Arc<SnapshotList>, ReadError> {
        match self.active.snapshots_here(stream_id) {
            Some(snapshots) => Ok(Arc::clone(snapshots)),
            None => self.layers.snapshots(stream_id),
        }
    }

    /// Replaces the list of a stream, and notes the `removed` snapshots, whose space can be reclaimed.
    fn set_snapshots(
        &mut self,
        stream_id: &str,
        snapshots: SnapshotList,
        removed: &[SnapshotEntry],
    ) {
        self.active.set_snapshots(stream_id, Arc::new(snapshots));
        for entry in removed {
            self.active.add_removed_snapshot(entry);
        }
    }

    /// Appends a record of a snapshot. It has a position, but no stream and no event id.
    fn push_snapshot_record(&mut self, record: RecordView) {
        let position = self.state.next_position;
        let stored = StoredRecord {
            first_position: position,
            first_version: position,
            epoch_us: self.state.epoch_us,
            removed: 0,
            record,
        };
        self.state.next_position = stored.end_position();
        self.active.push_snapshot_record(stored);
    }

    /// The head of an existing stream, or the refusal of a command about another stream.
    fn live_head(&self, stream_id: &str) -> Result<Result<Head, Refusal>, ReadError> {
        let found = self.head(stream_id)?;
        let stream_id = stream_id.to_owned();
        Ok(match found {
            None => Err(Refusal::StreamNotFound { stream_id }),
            Some(head) => match head.status {
                StreamStatus::Live => Ok(head),
                StreamStatus::Deleted => Err(Refusal::StreamDeleted { stream_id }),
                StreamStatus::Tombstoned => Err(Refusal::StreamTombstoned { stream_id }),
            },
        })
    }

    /// The time of the event with this version. If the event is removed: the time in the snapshot that is replaced, or
    /// else the earliest known time at which the stream had this version.
    fn time_of_version(
        &self,
        stream_id: &str,
        head: &Head,
        version: u64,
        snapshots: &SnapshotList,
    ) -> Result<u64, ReadError> {
        if version >= head.first_version {
            return self.epoch_of_version(stream_id, head, version);
        }
        Ok(match snapshots.get(version) {
            Some(replaced) => replaced.version_at_us,
            None if head.events() > 0 => head.first_epoch_us,
            None => head.last_epoch_us,
        })
    }
}

fn refused(refusal: SnapshotRefusal) -> Outcome {
    Outcome::Refused(refusal.into())
}
