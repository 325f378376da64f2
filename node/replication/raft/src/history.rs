//! The marks of committed entries, by which a member recognises that another one has a different history.

use std::io;

use openraft::storage::{RaftLogReader as _, RaftLogStorage as _};
use reckon_api::v1;
use reckon_engine::engine::checksum_of;
use reckon_engine::storage::{EntryMark, LogPosition, Store};
use reckon_log::LogStore;
use reckon_log::types::{Entry, Payload};

use crate::snapshot::{log_id, log_position};

pub fn mark_of(entry: &Entry) -> EntryMark {
    let checksum = match &entry.payload {
        Payload::Normal(group) => checksum_of(&group.0),
        Payload::Blank | Payload::Membership(_) => None,
    };
    EntryMark { position: log_position(&entry.log_id), checksum }
}

/// The history of this member up to a committed entry.
pub fn to_wire(store: &Store, last: LogPosition) -> Vec<v1::EntryMark> {
    let marks = store.history_up_to(last.index).into_iter().chain([last.into()]);
    marks
        .map(|it| v1::EntryMark {
            term: it.position.term,
            index: it.position.index,
            checksum: it.checksum,
        })
        .collect()
}

pub fn from_wire(history: &[v1::EntryMark]) -> impl Iterator<Item = EntryMark> {
    history.iter().map(|it| EntryMark {
        position: LogPosition { term: it.term, index: it.index },
        checksum: it.checksum,
    })
}

/// Records the history of a checkpoint that is about to be installed. Returns false if this member has another one.
pub(crate) fn adopt(store: &Store, history: &[v1::EntryMark]) -> bool {
    let fits = !from_wire(history).any(|mark| store.contradicts_history(mark));
    #[cfg(feature = "planted-bugs")]
    let fits = fits || reckon_base::planted::has(reckon_base::planted::Planted::HistoryOverwritten);
    if fits {
        from_wire(history).for_each(|mark| store.record_committed(mark));
    }
    fits
}

/// The first mark of each term whose log id the log has too. Raft would keep the entry of the log without a comparison.
pub fn repeated_in(log: &LogStore, sent: impl Iterator<Item = EntryMark>) -> Vec<EntryMark> {
    let is_logged =
        |mark: &EntryMark| log.log_id_at(mark.position.index) == Some(log_id(mark.position));
    let mut repeated: Vec<_> =
        sent.filter(|mark| mark.checksum.is_some() && is_logged(mark)).collect();
    repeated.dedup_by_key(|mark| mark.position.term);
    repeated
}

/// Whether the log has another entry with the log id of the mark.
pub async fn differs_in(log: &LogStore, mark: EntryMark) -> bool {
    let index = mark.position.index;
    let read = log.clone().get_log_reader().await.try_get_log_entries(index..=index).await;
    // Apply reports an entry that cannot be read.
    read.iter().flatten().map(mark_of).any(|own| own.position == mark.position && own != mark)
}

/// Records the committed entries that apply has yet to record, for a comparison before Raft starts.
pub(crate) async fn record_log(store: &Store, log: &LogStore) -> io::Result<()> {
    // Releases up to 0.2.4 store no history with a checkpoint.
    let sealed = store.checkpoint().map(|it| it.applied);
    if let Some(sealed) = sealed {
        store.record_committed(sealed.into());
    }
    let Some(committed) = log.committed() else { return Ok(()) };
    store.record_committed(log_position(&committed).into());
    let mut reader = log.clone().get_log_reader().await;
    let mut next = sealed.map_or(0, |it| it.index + 1);
    while next <= committed.index && log.log_id_at(next).is_some() {
        let entries = reader.limited_get_log_entries(next, committed.index + 1).await?;
        let Some(last) = entries.last() else { break };
        next = last.log_id.index + 1;
        for entry in &entries {
            store.record_committed(mark_of(entry));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use openraft::storage::RaftLogStorageExt as _;
    use reckon_engine::engine::{Command, encode_group};
    use reckon_engine::storage;
    use reckon_log::files::Directory;
    use reckon_log::types::Group;
    use tempfile::TempDir;

    use super::*;

    #[test]
    fn other_history_is_not_adopted() {
        let folder = TempDir::new().unwrap();
        let store =
            Store::open_folder(folder.path(), &storage::Options::default(), uuid::Uuid::new_v4)
                .unwrap();
        let mark = |term, index| v1::EntryMark { term, index, checksum: None };
        assert!(adopt(&store, &[mark(1, 1), mark(1, 5)]));
        assert!(!adopt(&store, &[mark(1, 1), mark(2, 4), mark(2, 9)]));
        assert!(adopt(&store, &[mark(1, 9)]), "the refused history has left no mark");
    }

    #[tokio::test]
    async fn equal_log_ids_differ_by_checksum() {
        let folder = TempDir::new().unwrap();
        let disk = Arc::new(Directory::open(folder.path()).unwrap());
        let mut log = LogStore::open(disk, reckon_log::Options::default()).unwrap();
        let entry = |term, at_us| Entry {
            log_id: log_id(LogPosition { term, index: 0 }),
            payload: Payload::Normal(Group(encode_group(at_us, &[Command::Activate.encode()]))),
        };
        log.blocking_append([entry(1, 10)]).await.unwrap();
        for (sent, differs) in [(entry(1, 10), false), (entry(1, 11), true), (entry(2, 11), false)]
        {
            assert_eq!(differs_in(&log, mark_of(&sent)).await, differs);
        }
    }
}
