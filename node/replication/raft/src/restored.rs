//! Starts the log of a store that is made from a checkpoint of another store.
//!
//! The log of a new store starts with an entry at index 0. The log of a restored store is purged up to its checkpoint
//! at (term 1, index 1). So every later member must install a checkpoint: no log entry leads to that state. A log must
//! not hold an entry of a later term than its vote. So the founder has the vote of a restarted member that led in term
//! 1, and is elected in term 2.
//!
//! Identity and checkpoint are written in one transaction of the catalogue. Each start then writes the vote if it is
//! missing. A volume on which restoring was interrupted has an empty log, and may found or join any store.

use std::collections::{BTreeMap, BTreeSet};
use std::io;

use openraft::EntryPayload;
use openraft::storage::{RaftLogReader as _, RaftLogStorage as _, RaftLogStorageExt as _};
use reckon_engine::engine::{self, CorruptState};
use reckon_engine::storage::{Checkpoint, Identity, LogPosition, Store};
use reckon_log::LogStore;
use reckon_log::types::{Entry, Group, Membership, PeerNode, StoredMembership, Vote};

use super::snapshot::{encode_membership, log_id};

/// The last log entry that the checkpoint of a restored store covers.
const BEGINNING: LogPosition = LogPosition { term: 1, index: 1 };

/// Why a store cannot start from a checkpoint.
#[derive(Debug, thiserror::Error)]
pub enum RestoredError {
    #[error("the state of the checkpoint cannot be read: {0}")]
    State(#[from] CorruptState),
    #[error("the founder cannot be its only member: {0}")]
    Membership(String),
}

/// Makes the first checkpoint of a new store from that of another store. The founder is the only member. `activated`
/// says whether the new store is open to clients.
pub fn checkpoint(
    backed_up: &Checkpoint,
    founder: u64,
    node: PeerNode,
    activated: bool,
) -> Result<Checkpoint, RestoredError> {
    let voters = vec![BTreeSet::from([founder])];
    let membership = Membership::new(voters, BTreeMap::from([(founder, node)]))
        .map_err(|error| RestoredError::Membership(error.to_string()))?;
    let membership = StoredMembership::new(Some(log_id(BEGINNING)), membership);
    Ok(Checkpoint {
        applied: BEGINNING,
        membership: encode_membership(&membership),
        state: engine::restored_state(&backed_up.state, activated)?,
        ..backed_up.clone()
    })
}

/// Writes the founder's vote, purges its log up to the first checkpoint, and adds the first group, before Raft starts.
/// Skips steps that an earlier start has completed, and does nothing for any other member.
pub async fn begin_log(identity: &Identity, store: &Store, log: &LogStore) -> io::Result<()> {
    let Some(checkpoint) = store.checkpoint() else { return Ok(()) };
    let Some(origin) = store.origin().filter(|_| checkpoint.applied == BEGINNING) else {
        return Ok(());
    };
    let mut log = log.clone();
    if log.get_log_reader().await.read_vote().await?.is_none() {
        log.save_vote(&Vote::new_committed(BEGINNING.term, identity.node_id)).await?;
    }
    if log.last_log_id().is_none() {
        log.purge(log_id(BEGINNING)).await?;
    }
    if log.last_log_id() == Some(log_id(BEGINNING)) && !origin.first_group.is_empty() {
        let log_id = log_id(LogPosition { index: BEGINNING.index + 1, ..BEGINNING });
        let payload = EntryPayload::Normal(Group(origin.first_group));
        log.blocking_append([Entry { log_id, payload }]).await.map_err(io::Error::other)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::path::Path;
    use std::sync::Arc;

    use bytes::Bytes;
    use reckon_engine::engine::Engine;
    use reckon_engine::storage;
    use reckon_engine::storage::{FORMAT_VERSION, Origin};
    use reckon_log::files::Directory;
    use reckon_log::types::LogId;
    use reckon_log::{Options, entry};
    use tempfile::TempDir;
    use uuid::Uuid;

    use super::*;

    fn identity(node_id: u64) -> Identity {
        Identity { node_id, cluster_id: "new".to_owned(), epoch: 2, format_version: FORMAT_VERSION }
    }

    fn backed_up() -> Checkpoint {
        let state = Engine::default().encoded_state();
        Checkpoint {
            seal: 4,
            end_position: 0,
            applied: LogPosition { term: 7, index: 90 },
            membership: Bytes::new(),
            state,
            local_state: Bytes::new(),
            digest: [3; 32],
            records: Vec::new(),
            runs: Vec::new(),
            key_runs: Vec::new(),
            traces: None,
        }
    }

    fn store(folder: &Path) -> Store {
        Store::open_folder(folder, &storage::Options::default(), Uuid::new_v4).unwrap()
    }

    fn log(folder: &Path, must_exist: bool) -> LogStore {
        let disk = Directory::open(&folder.join("log")).unwrap();
        LogStore::open(Arc::new(disk), Options { must_exist, ..Options::default() }).unwrap()
    }

    async fn vote_and_end(log: &LogStore) -> (Option<Vote>, Option<LogId>) {
        let vote = log.clone().get_log_reader().await.read_vote().await.unwrap();
        (vote, log.last_log_id())
    }

    fn founded(folder: &Path, first_group: &'static str) -> Store {
        let store = store(folder);
        let checkpoint = checkpoint(&backed_up(), 1, PeerNode::default(), true).unwrap();
        let origin = Origin {
            cluster_id: "old".to_owned(),
            backup_id: "b".to_owned(),
            position: 0,
            last_event_us: 0,
            notices: Vec::new(),
            first_group: first_group.into(),
        };
        store.install_with_identity(&checkpoint, &identity(1), &origin).unwrap();
        store
    }

    #[tokio::test]
    async fn restored_log_starts_behind_checkpoint() {
        let folder = TempDir::new().unwrap();
        let store = founded(folder.path(), "commands");
        let beginning = (Some(Vote::new_committed(1, 1)), Some(entry::log_id(1, 2)));
        // How many steps an earlier start had completed.
        for done in 0..3 {
            let log = log(folder.path(), done > 0);
            if done == 1 {
                assert_eq!(vote_and_end(&log).await, beginning, "it was durable");
            }
            begin_log(&identity(1), &store, &log).await.unwrap();
            assert_eq!(vote_and_end(&log).await, beginning);
            log.shutdown();
        }
    }

    #[tokio::test]
    async fn later_vote_is_kept() {
        let folder = TempDir::new().unwrap();
        let store = founded(folder.path(), "");
        let log = log(folder.path(), false);
        log.clone().save_vote(&Vote::new(5, 3)).await.unwrap();
        begin_log(&identity(1), &store, &log).await.unwrap();
        assert_eq!(vote_and_end(&log).await, (Some(Vote::new(5, 3)), Some(entry::log_id(1, 1))));
    }

    #[tokio::test]
    async fn member_that_installed_checkpoint_gets_no_vote() {
        let folder = TempDir::new().unwrap();
        let store = store(folder.path());
        let checkpoint = checkpoint(&backed_up(), 1, PeerNode::default(), true).unwrap();
        store.install(&checkpoint).unwrap();
        let log = log(folder.path(), false);
        begin_log(&identity(2), &store, &log).await.unwrap();
        assert_eq!(vote_and_end(&log).await, (None, None));
    }
}
