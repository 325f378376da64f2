//! Snapshots in the model: a map of each stream, from version to snapshot.

use std::collections::BTreeMap;

use proptest::prelude::*;
use proptest::sample::Index;
use reckon_engine::engine::{
    DeletedSnapshots, FeatureLevel, Outcome, Refusal, SNAPSHOTS_STREAM, SaveSnapshot, SnapshotAt,
    SnapshotCommand, SnapshotDraft, SnapshotRefusal, SnapshotSaved, StateReader, StreamStatus,
};

use super::model::{Content, Model, STREAMS, Stored, Stream};

/// A random change of the snapshots of a stream.
#[derive(Debug, Clone)]
pub enum SnapshotPlan {
    Save { stream: Index, version: Index, data_bytes: usize, schema_version: u32, keep: u32 },
    DeleteVersion { stream: Index, version: Index, force: bool },
    DeleteAllBut { stream: Index, kept: u32, force: bool },
}

/// A saved snapshot.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StoredSnapshot {
    data: Vec<u8>,
    schema_version: u32,
    saved_at_us: u64,
    version_at_us: u64,
}

pub type Snapshots = BTreeMap<String, BTreeMap<u64, StoredSnapshot>>;

pub fn snapshot() -> impl Strategy<Value = SnapshotPlan> {
    let index = any::<Index>;
    prop_oneof![
        6 => (index(), index(), 0_usize..3_000, 1_u32..3, 0_u32..4).prop_map(
            |(stream, version, data_bytes, schema_version, keep)| SnapshotPlan::Save {
                stream,
                version,
                data_bytes,
                schema_version,
                keep,
            },
        ),
        1 => (index(), index(), any::<bool>()).prop_map(|(stream, version, force)| {
            SnapshotPlan::DeleteVersion { stream, version, force }
        }),
        1 => (index(), 0_u32..3, any::<bool>()).prop_map(|(stream, kept, force)| {
            SnapshotPlan::DeleteAllBut { stream, kept, force }
        }),
    ]
}

impl Model {
    /// Converts the plan to a command with the expected outcome. `None`: the store has a lower feature level, at which
    /// services refuse the request.
    pub fn snapshot(
        &mut self,
        plan: &SnapshotPlan,
        number: u128,
    ) -> Option<(SnapshotCommand, Outcome)> {
        if self.level < FeatureLevel::SNAPSHOTS {
            return None;
        }
        Some(match plan {
            SnapshotPlan::Save { stream, version, data_bytes, schema_version, keep } => {
                let stream = STREAMS[stream.index(STREAMS.len())];
                let version = self.some_version(stream, *version);
                let mut data = number.to_le_bytes().to_vec();
                data.resize(16 + data_bytes, b's');
                let keep = (*keep > 0).then_some(*keep);
                let draft = SnapshotDraft {
                    stream_id: stream,
                    version,
                    schema_version: *schema_version,
                    data: &data,
                    content_type: "text/plain",
                    metadata: &data[..4],
                    source: "model",
                };
                let command = SnapshotCommand::Save(SaveSnapshot::new(&draft, keep));
                (command, self.save(stream, version, *schema_version, data, keep))
            }
            SnapshotPlan::DeleteVersion { stream, version, force } => {
                let stream = STREAMS[stream.index(STREAMS.len())];
                let version = self.some_version(stream, *version);
                self.delete_snapshots(stream, DeletedSnapshots::Version(version), *force)
            }
            SnapshotPlan::DeleteAllBut { stream, kept, force } => {
                let stream = STREAMS[stream.index(STREAMS.len())];
                let which = match kept {
                    0 => DeletedSnapshots::All,
                    kept => DeletedSnapshots::AllButNewest(*kept),
                };
                self.delete_snapshots(stream, which, *force)
            }
        })
    }

    /// A version of the stream, or the one after its last.
    fn some_version(&self, stream: &str, version: Index) -> u64 {
        let versions = usize::try_from(self.last_version(stream) + 2).unwrap();
        version.index(versions) as u64
    }

    fn save(
        &mut self,
        stream: &str,
        version: u64,
        schema_version: u32,
        data: Vec<u8>,
        keep: Option<u32>,
    ) -> Outcome {
        let stream_id = stream.to_owned();
        let Some(known) = self.streams.get(stream) else {
            return Outcome::Refused(Refusal::StreamNotFound { stream_id });
        };
        match known.status {
            StreamStatus::Live => {}
            StreamStatus::Deleted => {
                return Outcome::Refused(Refusal::StreamDeleted { stream_id });
            }
            StreamStatus::Tombstoned => {
                return Outcome::Refused(Refusal::StreamTombstoned { stream_id });
            }
        }
        if version >= known.next_version {
            let next_version = known.next_version;
            let beyond = SnapshotRefusal::BeyondEnd { stream_id, version, next_version };
            return Outcome::Refused(beyond.into());
        }
        if let Some(&first_version) = self.deleted_before.get(stream)
            && version < first_version
        {
            let deleted = SnapshotRefusal::OfDeleted { stream_id, version, first_version };
            return Outcome::Refused(deleted.into());
        }
        let version_at_us = self.time_of_version(stream, known, version);
        let saved_at_us = self.epoch_us;
        let saved = StoredSnapshot { data, schema_version, saved_at_us, version_at_us };
        let snapshots = self.snapshots.entry(stream_id).or_default();
        let replaced = snapshots.insert(version, saved).is_some();
        let mut deleted = 0;
        while keep.is_some_and(|keep| snapshots.len() > keep as usize) {
            snapshots.pop_first();
            deleted += 1;
        }
        self.push_hidden();
        self.push_hidden();
        Outcome::SnapshotSaved(SnapshotSaved { saved_at_us, replaced, deleted })
    }

    /// When the stream reached a version, as far as it is known when the snapshot is saved.
    fn time_of_version(&self, stream: &str, known: &Stream, version: u64) -> u64 {
        let mut events = self.events.iter().filter(|stored| stored.stream == stream);
        if version >= known.first_version {
            return events.find(|stored| stored.version == version).unwrap().epoch_us;
        }
        let replaced = self.snapshots.get(stream).and_then(|snapshots| snapshots.get(&version));
        if let Some(replaced) = replaced {
            return replaced.version_at_us;
        }
        let last = events.clone().next_back().unwrap().epoch_us;
        events.find(|stored| stored.version == known.first_version).map_or(last, |it| it.epoch_us)
    }

    fn delete_snapshots(
        &mut self,
        stream: &str,
        which: DeletedSnapshots,
        force: bool,
    ) -> (SnapshotCommand, Outcome) {
        let stream_id = stream.to_owned();
        let command = SnapshotCommand::Delete { stream_id: stream_id.clone(), which, force };
        let before = self.snapshots.get(stream).cloned().unwrap_or_default();
        let mut after = before.clone();
        match which {
            DeletedSnapshots::All => after.clear(),
            DeletedSnapshots::AllButNewest(kept) => {
                while after.len() > kept as usize {
                    after.pop_first();
                }
            }
            DeletedSnapshots::Version(version) => {
                if after.remove(&version).is_none() {
                    let refusal = SnapshotRefusal::NotFound { stream_id, version };
                    return (command, Outcome::Refused(refusal.into()));
                }
            }
        }
        let snapshots = (before.len() - after.len()) as u64;
        if snapshots == 0 {
            return (command, Outcome::SnapshotsDeleted { snapshots });
        }
        let first_version = self.streams[stream].first_version;
        let includes_removed = |snapshots: &BTreeMap<u64, StoredSnapshot>| {
            snapshots.keys().any(|it| it + 1 >= first_version)
        };
        let is_required =
            first_version > 0 && includes_removed(&before) && !includes_removed(&after);
        if is_required && !force {
            let refusal = SnapshotRefusal::Required { stream_id, first_version };
            return (command, Outcome::Refused(refusal.into()));
        }
        self.snapshots.insert(stream_id, after);
        self.push_hidden();
        (command, Outcome::SnapshotsDeleted { snapshots })
    }

    /// A record that no read of events returns takes the next position.
    fn push_hidden(&mut self) {
        let position = self.next_position();
        self.events.push(Stored {
            stream: SNAPSHOTS_STREAM.to_owned(),
            version: position,
            position,
            epoch_us: self.epoch_us,
            content: Content::Hidden,
        });
    }
}

/// Compares all snapshots of the engine with the model.
pub fn check_snapshots(reader: &StateReader, model: &Model) -> Result<(), TestCaseError> {
    for stream in STREAMS {
        let expected = model.snapshots.get(stream).cloned().unwrap_or_default();
        let mut listed = Vec::new();
        let mut below = None;
        loop {
            let page = reader.list_snapshots(stream, below, 2, usize::MAX).unwrap();
            prop_assert!(page.snapshots.len() <= 2);
            listed.extend(page.snapshots);
            below = page.next_below;
            if below.is_none() {
                break;
            }
        }
        prop_assert_eq!(listed.len(), expected.len());
        for (info, (version, saved)) in listed.iter().zip(expected.iter().rev()) {
            let entry = info.entry;
            prop_assert_eq!(entry.version, *version);
            prop_assert_eq!(entry.schema_version, saved.schema_version);
            prop_assert_eq!(entry.saved_at_us, saved.saved_at_us);
            prop_assert_eq!(entry.version_at_us, saved.version_at_us);
            prop_assert_eq!(&info.metadata, &saved.data[..4]);
            let at = SnapshotAt::Version(*version);
            let loaded = reader.load_snapshot(stream, at, None).unwrap().unwrap();
            prop_assert_eq!(&loaded.data, &saved.data);
            prop_assert_eq!(&loaded.info, info);
        }
        for schema_version in [1, 2] {
            let of_schema =
                |(_, saved): &(&u64, &StoredSnapshot)| saved.schema_version == schema_version;
            let latest = expected.iter().rev().find(of_schema).map(|(version, _)| *version);
            let loaded = reader.load_snapshot(stream, SnapshotAt::Latest, Some(schema_version));
            let loaded = loaded.unwrap().map(|snapshot| snapshot.info.entry.version);
            prop_assert_eq!(loaded, latest);
        }
    }
    Ok(())
}
