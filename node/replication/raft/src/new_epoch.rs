//! Starts a new epoch: a store that lost its quorum continues with one member, after a person has approved it.
//!
//! The member keeps its whole log, including entries of which it does not know whether they were committed: other
//! members may lack entries that were acknowledged. A membership entry with this member as sole voter follows, in a
//! term that no member has voted in. So the member elects itself, and thereby commits its whole log. Peers of the old
//! epoch are refused by their epoch, and a node that joins becomes a new member.
//!
//! The catalogue records the new epoch first. Each start then completes the log if needed, so that a crash never leaves
//! a member of the old epoch with a membership of the new one.

use std::collections::{BTreeMap, BTreeSet};
use std::io;

use openraft::storage::{IOFlushed, RaftLogReader as _, RaftLogStorage as _};
use reckon_engine::storage::{Identity, LogPosition, Store};
use reckon_log::types::{Entry, Membership, Payload, PeerNode, Vote};
use reckon_log::{LogStore, entry};

use crate::snapshot::{log_id, log_position};

/// Returns the epoch that follows `epoch`.
pub const fn next_epoch(epoch: u64) -> u64 {
    epoch + 1
}

/// Adds the first entry of the new epoch to the log, before Raft starts. Does nothing if an earlier start has added it,
/// or if the store did not continue with this member.
pub async fn begin_log(
    identity: &Identity,
    node: PeerNode,
    store: &Store,
    log: &LogStore,
) -> io::Result<()> {
    let Some(recovery) = store.recovery() else { return Ok(()) };
    let ours = next_epoch(recovery.from_epoch) == identity.epoch;
    let last = last_entry(store, log);
    // The first entry of the epoch directly follows the last entry of the old epoch. It is never truncated: only this
    // member can become leader, and commits it.
    if !ours || last.index > recovery.end.index {
        return Ok(());
    }
    let mut log = log.clone();
    // After a crash during a snapshot installation the checkpoint may be ahead of the log.
    if log.last_log_id().is_none_or(|own| own.index < last.index) && last.index > 0 {
        log.purge(log_id(last)).await?;
    }
    let voted = log.get_log_reader().await.read_vote().await?;
    let voted = voted.map_or(0, |vote| vote.leader_id.term);
    let term = voted.max(last.term) + 1;
    // A log must not hold an entry of a later term than its vote.
    log.save_vote(&Vote::new_committed(term, identity.node_id)).await?;
    let voters = vec![BTreeSet::from([identity.node_id])];
    let node = PeerNode { read_replica: false, ..node };
    let membership = Membership::new(voters, BTreeMap::from([(identity.node_id, node)]))
        .map_err(io::Error::other)?;
    let entry = Entry {
        log_id: entry::log_id(term, last.index + 1),
        payload: Payload::Membership(membership),
    };
    log.append([entry], IOFlushed::noop()).await?;
    // Returns when the append before it is durable too.
    log.save_vote(&Vote::new_committed(term, identity.node_id)).await
}

/// Returns the last entry of a member, from its log or, if that is newer, from its checkpoint.
pub fn last_entry(store: &Store, log: &LogStore) -> LogPosition {
    let sealed = store.checkpoint().map_or_default(|checkpoint| checkpoint.applied);
    let logged = log.last_log_id().as_ref().map_or_default(log_position);
    if logged.index < sealed.index { sealed } else { logged }
}

#[cfg(test)]
mod tests {
    use std::path::Path;
    use std::sync::Arc;

    use reckon_engine::storage;
    use reckon_engine::storage::{FORMAT_VERSION, Fence, Recovery};
    use reckon_log::Options;
    use reckon_log::files::Directory;
    use reckon_log::types::LogId;
    use tempfile::TempDir;
    use uuid::Uuid;

    use super::*;

    const END: LogPosition = LogPosition { term: 3, index: 4 };

    fn identity(epoch: u64) -> Identity {
        Identity { node_id: 2, cluster_id: "c".to_owned(), epoch, format_version: FORMAT_VERSION }
    }

    fn fence() -> Fence {
        Fence {
            nonce: "n".to_owned(),
            reason: "lost quorum".to_owned(),
            at_us: 1,
            older_copy: false,
        }
    }

    fn recovery() -> Recovery {
        Recovery { nonce: "n".to_owned(), from_epoch: 1, end: END, next_position: 0, at_us: 2 }
    }

    fn store(folder: &Path) -> Store {
        Store::open_folder(folder, &storage::Options::default(), Uuid::new_v4).unwrap()
    }

    fn log(folder: &Path) -> LogStore {
        let disk = Directory::open(&folder.join("log")).unwrap();
        LogStore::open(Arc::new(disk), Options::default()).unwrap()
    }

    /// A member of epoch 1 whose log ends at [`END`] and that voted in term 5.
    async fn survivor(folder: &Path) -> (Store, LogStore) {
        let (store, mut log) = (store(folder), log(folder));
        store.assign(identity(1)).unwrap();
        let entries = (1..=END.index)
            .map(|index| Entry { log_id: entry::log_id(END.term, index), payload: Payload::Blank });
        log.save_vote(&Vote::new(5, 3)).await.unwrap();
        log.append(entries, IOFlushed::noop()).await.unwrap();
        log.save_vote(&Vote::new(5, 3)).await.unwrap();
        (store, log)
    }

    async fn ends(log: &LogStore) -> (Option<Vote>, Option<LogId>) {
        let vote = log.clone().get_log_reader().await.read_vote().await.unwrap();
        (vote, log.last_log_id())
    }

    #[tokio::test]
    async fn new_epoch_keeps_log_and_appends_membership() {
        let folder = TempDir::new().unwrap();
        let (store, log) = survivor(folder.path()).await;
        store.fence_member(fence()).unwrap();
        store.recover(identity(2), recovery()).unwrap();
        assert_eq!((store.identity(), store.member_fence()), (Some(identity(2)), None));

        let begun = (Some(Vote::new_committed(6, 2)), Some(entry::log_id(6, 5)));
        for _start in 0..3 {
            begin_log(&identity(2), PeerNode::default(), &store, &log).await.unwrap();
            assert_eq!(ends(&log).await, begun);
        }
        let entries = log.clone().get_log_reader().await.try_get_log_entries(1..9).await.unwrap();
        assert_eq!(entries.len(), 5);
        let Payload::Membership(membership) = &entries[4].payload else { panic!("{entries:?}") };
        assert_eq!(membership.voter_ids().collect::<Vec<_>>(), [2]);
    }

    #[tokio::test]
    async fn log_is_completed_after_crash() {
        let folder = TempDir::new().unwrap();
        {
            let (store, log) = survivor(folder.path()).await;
            store.recover(identity(2), recovery()).unwrap();
            // The vote was durable, but not the entry.
            log.clone().save_vote(&Vote::new_committed(6, 2)).await.unwrap();
            log.shutdown();
        }
        let (store, log) = (store(folder.path()), log(folder.path()));
        begin_log(&identity(2), PeerNode::default(), &store, &log).await.unwrap();
        assert_eq!(ends(&log).await, (Some(Vote::new_committed(7, 2)), Some(entry::log_id(7, 5))));
    }

    #[tokio::test]
    async fn fence_survives_restart_and_keeps_log() {
        let folder = TempDir::new().unwrap();
        let before = {
            let (store, log) = survivor(folder.path()).await;
            store.fence_member(fence()).unwrap();
            let before = ends(&log).await;
            log.shutdown();
            before
        };
        let (store, log) = (store(folder.path()), log(folder.path()));
        assert_eq!(store.member_fence(), Some(fence()));
        begin_log(&identity(1), PeerNode::default(), &store, &log).await.unwrap();
        assert_eq!(ends(&log).await, before);
    }
}
