//! Converts checkpoints of the storage to openraft's snapshots and back. Pure, apart from [`install`].

use std::io;
use std::sync::Arc;

use bytes::Bytes;
use openraft::EntryPayload;
use openraft::type_config::alias::{SnapshotMetaOf, SnapshotOf};
use reckon_engine::engine::{self, CheckpointState, Engine, FeatureLevel};
use reckon_engine::storage::{Checkpoint, CorruptCheckpoint, LogPosition, Store, StoreError};
use reckon_log::entry;
use reckon_log::types::{Entry, LogId, StoredMembership, TypeConfig};

/// openraft's snapshot data: the list of files, and the state that is in no file.
pub type SnapshotData = Arc<Checkpoint>;

/// Converts a log id to the form that the storage saves.
pub fn log_position(log_id: &LogId) -> LogPosition {
    LogPosition { term: log_id.committed_leader_id().term, index: log_id.index() }
}

/// Converts a saved log position to openraft's log id.
pub fn log_id(position: LogPosition) -> LogId {
    entry::log_id(position.term, position.index)
}

/// Encodes a membership and its log id like a log entry. Empty: there has been none.
pub fn encode_membership(stored: &StoredMembership) -> Bytes {
    let Some(log_id) = stored.log_id() else { return Bytes::new() };
    let payload = EntryPayload::Membership(stored.membership().clone());
    entry::encode(&Entry { log_id: *log_id, payload })
}

/// Decodes the output of [`encode_membership`]. Returns an error for other bytes.
pub fn decode_membership(bytes: &Bytes) -> io::Result<StoredMembership> {
    if bytes.is_empty() {
        return Ok(StoredMembership::default());
    }
    let invalid = |what: String| io::Error::new(io::ErrorKind::InvalidData, what);
    let decoded = entry::decode(bytes.clone())
        .map_err(|error| invalid(format!("the membership of a checkpoint is damaged: {error}")))?;
    match decoded.payload {
        EntryPayload::Membership(membership) => {
            Ok(StoredMembership::new(Some(decoded.log_id), membership))
        }
        _ => {
            Err(invalid("the membership of a checkpoint is a log entry of another kind".to_owned()))
        }
    }
}

/// Why this program cannot use another member's checkpoint. Such a checkpoint is never installed.
#[derive(Debug, thiserror::Error)]
pub enum UnreadableCheckpoint {
    #[error(transparent)]
    Corrupt(#[from] CorruptCheckpoint),
    #[error(transparent)]
    State(#[from] engine::OpenError),
    #[error("the membership of the checkpoint cannot be read: {0}")]
    Membership(io::Error),
}

/// Decodes all of a checkpoint that another member sent: with an unreadable state a member would fail at every start.
/// May take long.
pub fn decode(encoded: &Bytes) -> Result<Checkpoint, UnreadableCheckpoint> {
    let checkpoint = Checkpoint::decode(encoded)?;
    state_of(&checkpoint)?;
    decode_membership(&checkpoint.membership).map_err(UnreadableCheckpoint::Membership)?;
    Ok(checkpoint)
}

/// Why a received checkpoint did not become the state of this member.
#[derive(Debug, thiserror::Error)]
pub enum NotInstalled {
    #[error(transparent)]
    State(#[from] engine::OpenError),
    #[error(transparent)]
    Store(#[from] StoreError),
}

impl NotInstalled {
    /// Whether the disk was full or no file descriptor was left: the same call may succeed later.
    pub fn is_temporary(&self) -> bool {
        matches!(self, Self::Store(error) if error.is_temporary())
    }
}

fn state_of(checkpoint: &Checkpoint) -> Result<CheckpointState, engine::OpenError> {
    let Checkpoint { state, local_state, end_position, .. } = checkpoint;
    CheckpointState::read(state, local_state, *end_position)
}

/// Installs a checkpoint whose files are all present or staged, and returns the engine with its state. An unreadable
/// checkpoint is refused before anything changes.
pub fn install(
    store: &Store,
    checkpoint: &Checkpoint,
    level_max: FeatureLevel,
) -> Result<(Arc<Checkpoint>, Engine), NotInstalled> {
    let state = state_of(checkpoint)?;
    state.check_level(level_max)?;
    let installed = store.install(checkpoint)?;
    let engine = state.into_engine(store.sealed())?.with_level_max(level_max)?;
    Ok((installed, engine))
}

/// Returns the engine with the state of the store's checkpoint; the log behind it is applied next.
pub fn engine(store: &Store) -> Result<Engine, engine::OpenError> {
    match store.checkpoint_and_sealed() {
        (None, _) => Ok(Engine::default()),
        (Some(last), sealed) => Engine::from_checkpoint(&last.state, &last.local_state, sealed),
    }
}

/// Converts a checkpoint to openraft's snapshot.
pub fn snapshot(checkpoint: SnapshotData) -> io::Result<SnapshotOf<TypeConfig, SnapshotData>> {
    let meta = SnapshotMetaOf::<TypeConfig> {
        last_log_id: Some(log_id(checkpoint.applied)),
        last_membership: decode_membership(&checkpoint.membership)?,
    };
    Ok(SnapshotOf::<TypeConfig, SnapshotData> { meta, snapshot: checkpoint })
}

#[cfg(test)]
mod tests {
    use reckon_engine::storage::Options;
    use uuid::Uuid;

    use super::*;

    #[test]
    fn unreadable_checkpoint_is_refused_and_changes_nothing() {
        let folder = tempfile::tempdir().unwrap();
        let open = || Store::open_folder(folder.path(), &Options::default(), Uuid::new_v4).unwrap();
        let store = open();
        let state = Engine::default().encoded_state();
        let whole = Checkpoint {
            seal: 1,
            end_position: 0,
            applied: LogPosition { term: 1, index: 5 },
            membership: Bytes::new(),
            state: state.clone(),
            local_state: Bytes::new(),
            digest: [1; 32],
            records: Vec::new(),
            runs: Vec::new(),
            key_runs: Vec::new(),
            traces: None,
        };
        let newest = FeatureLevel::NEWEST;
        install(&store, &decode(&whole.encode()).unwrap(), newest).unwrap();
        let newer = Checkpoint { seal: 2, applied: LogPosition { term: 1, index: 9 }, ..whole };
        let mut unknown = state.to_vec();
        unknown[0] = 99;
        for (unreadable, why) in [
            (Checkpoint { state: unknown.into(), ..newer.clone() }, "format version 99"),
            (Checkpoint { state: state.slice(1..), ..newer.clone() }, "state"),
            (Checkpoint { local_state: state, ..newer.clone() }, "state"),
        ] {
            let refused = decode(&unreadable.encode()).unwrap_err();
            assert!(refused.to_string().contains(why), "{refused}");
            assert!(install(&store, &unreadable, newest).is_err());
            assert_eq!(store.checkpoint().unwrap().seal, 1);
        }
        drop(store);
        engine(&open()).unwrap();
    }
}
