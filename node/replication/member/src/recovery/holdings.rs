//! What a store would contain if it continued with one member: that member's whole log, including uncommitted entries.

use std::io;

use openraft::EntryPayload;
use openraft::storage::{RaftLogReader as _, RaftLogStorage as _};
use reckon_engine::engine::{self, ApplyError, Engine};
use reckon_engine::storage::{LogPosition, Store};
use reckon_log::LogStore;
use reckon_log::types::Group;
use ring::digest;

use reckon_raft::new_epoch;
use reckon_raft::snapshot;

/// SHA-256 of the commands of an entry.
pub type GroupDigest = [u8; digest::SHA256_OUTPUT_LEN];

/// The contents of a member if its whole log counts as committed.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Holdings {
    /// The last entry of the log.
    pub end: LogPosition,
    /// The last entry with commands. A member that has it has all commands of this member.
    pub last_group: LogPosition,
    /// The digest of that entry; `None` if the log is purged there.
    pub last_group_digest: Option<GroupDigest>,
    pub next_position: u64,
    pub events: u64,
    pub streams: u64,
    /// The time of the last group, microseconds since 1970 UTC; 0 without any.
    pub last_us: u64,
}

/// Why a member's holdings cannot be determined.
#[derive(Debug, thiserror::Error)]
pub enum HoldingsError {
    #[error("the sealed state cannot be read: {0}")]
    Sealed(#[from] engine::OpenError),
    #[error("the log cannot be read: {0}")]
    Log(#[from] io::Error),
    #[error("the log cannot be replayed: {0}")]
    Replay(#[from] ApplyError),
}

impl Holdings {
    /// Replays the log in memory, for a member that is fenced or has no leader. Changes nothing.
    pub async fn replay(store: &Store, log: &LogStore) -> Result<Self, HoldingsError> {
        let end = new_epoch::last_entry(store, log);
        let (engine, last_group) = replay_log(store, log, end).await?;
        Ok(Self {
            end,
            last_group,
            last_group_digest: digest_at(log, last_group).await?,
            next_position: engine.next_position(),
            events: engine.events(),
            streams: engine.streams(),
            last_us: engine.epoch_us(),
        })
    }
}

/// Returns the state after the entry at `end`, and the last entry with commands.
pub(super) async fn replay_log(
    store: &Store,
    log: &LogStore,
    end: LogPosition,
) -> Result<(Engine, LogPosition), HoldingsError> {
    let applied = store.checkpoint().map_or_default(|checkpoint| checkpoint.applied);
    let mut engine = snapshot::engine(store)?;
    let mut last_group = applied;
    let mut reader = log.clone().get_log_reader().await;
    let mut next = applied.index + 1;
    while next <= end.index {
        let entries = reader.limited_get_log_entries(next, end.index + 1).await?;
        let Some(last) = entries.last() else {
            let what = format!("log entry {next} is missing");
            return Err(io::Error::new(io::ErrorKind::InvalidData, what).into());
        };
        next = last.log_id.index + 1;
        for entry in entries {
            let EntryPayload::Normal(group) = entry.payload else { continue };
            last_group = snapshot::log_position(&entry.log_id);
            engine.apply_group(&group.0, last_group)?;
        }
    }
    Ok((engine, last_group))
}

/// Checks whether a log holds the entry at `at` with digest `says`, and so everything before it. Term and index do not
/// suffice: a leader on a stale volume may have written another entry with the same term and index.
pub async fn log_holds_entry(log: &LogStore, at: LogPosition, says: &[u8]) -> io::Result<bool> {
    // There are no commands before this position.
    Ok(at.index == 0 || digest_at(log, at).await?.is_some_and(|digest| digest == *says))
}

/// Returns the digest of the log entry at `at`, if it has commands and is not purged.
async fn digest_at(log: &LogStore, at: LogPosition) -> io::Result<Option<GroupDigest>> {
    let mut reader = log.clone().get_log_reader().await;
    let found = reader.try_get_log_entries(at.index..=at.index).await?;
    let entry = found.first().filter(|entry| snapshot::log_position(&entry.log_id) == at);
    let Some(EntryPayload::Normal(Group(group))) = entry.map(|entry| &entry.payload) else {
        return Ok(None);
    };
    Ok(digest::digest(&digest::SHA256, group).as_ref().try_into().ok())
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use bytes::Bytes;
    use openraft::storage::IOFlushed;
    use reckon_log::files::Directory;
    use reckon_log::types::{Entry, Vote};
    use reckon_log::{Options, entry};
    use tempfile::TempDir;

    use super::*;

    #[tokio::test]
    async fn log_holds_entry_only_with_same_digest() {
        let folder = TempDir::new().unwrap();
        let disk = Directory::open(folder.path()).unwrap();
        let mut log = LogStore::open(Arc::new(disk), Options::default()).unwrap();
        log.save_vote(&Vote::new(3, 1)).await.unwrap();
        let group = |index: u64| Bytes::from(format!("group {index}"));
        let entries = (1..=4).map(|index| Entry {
            log_id: entry::log_id(3, index),
            payload: EntryPayload::Normal(Group(group(index))),
        });
        log.append(entries, IOFlushed::noop()).await.unwrap();
        // Returns when the entries before it are durable too.
        log.save_vote(&Vote::new(3, 1)).await.unwrap();
        log.purge(entry::log_id(3, 2)).await.unwrap();
        let at = |term, index| LogPosition { term, index };
        for (asked, says, held) in [
            (at(0, 0), 0, true),
            (at(3, 4), 4, true),
            (at(3, 4), 3, false),
            (at(2, 3), 3, false),
            (at(3, 5), 5, false),
            (at(3, 2), 2, false),
        ] {
            let says = digest::digest(&digest::SHA256, &group(says));
            assert_eq!(
                log_holds_entry(&log, asked, says.as_ref()).await.unwrap(),
                held,
                "{asked:?}"
            );
        }
        assert!(
            !log_holds_entry(&log, at(3, 4), &[]).await.unwrap(),
            "an empty digest matches no entry"
        );
    }
}
