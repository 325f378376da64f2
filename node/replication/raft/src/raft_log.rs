//! The log as Raft's core uses it. The core sends and answers no heartbeat while it waits for an operation. So a purge
//! does not wait for the disk, and the time of a vote extends the [`ElectionPause`].

use std::io;
use std::sync::Arc;

use futures::future::BoxFuture;
use openraft::storage::{IOFlushed, LogState, RaftLogStorage};
use parking_lot::Mutex;
use reckon_log::types::{Entry, LogId, TypeConfig, Vote};
use reckon_log::{LogReader, LogStore};
use tokio::time::Instant;

use crate::election_pause::ElectionPause;

pub struct RaftLog {
    log: LogStore,
    pause: Arc<ElectionPause>,
    /// A queued purge. The mutex only makes it `Sync`.
    purge: Mutex<Option<BoxFuture<'static, io::Result<()>>>>,
}

impl RaftLog {
    pub fn new(log: LogStore, pause: Arc<ElectionPause>) -> Self {
        // Until the first commit, only elections since this start count as failed.
        pause.record_commit(log.vote_term());
        Self { log, pause, purge: Mutex::default() }
    }

    /// A purge removes all files before the first entry, so no other operation may remove entries meanwhile.
    async fn finish_purge(&mut self) -> io::Result<()> {
        match self.purge.get_mut().take() {
            Some(purge) => purge.await,
            None => Ok(()),
        }
    }
}

impl RaftLogStorage<TypeConfig> for RaftLog {
    type LogReader = LogReader;

    async fn get_log_state(&mut self) -> io::Result<LogState<TypeConfig>> {
        self.log.get_log_state().await
    }

    async fn get_log_reader(&mut self) -> LogReader {
        self.log.get_log_reader().await
    }

    async fn save_vote(&mut self, vote: &Vote) -> io::Result<()> {
        let started = Instant::now();
        self.log.save_vote(vote).await?;
        self.pause.record_vote(vote.leader_id.term, started.elapsed());
        Ok(())
    }

    async fn save_committed(&mut self, committed: Option<LogId>) -> io::Result<()> {
        self.pause.record_commit(committed.map_or(0, |it| it.committed_leader_id().term));
        self.log.save_committed(committed).await
    }

    async fn read_committed(&mut self) -> io::Result<Option<LogId>> {
        self.log.read_committed().await
    }

    async fn append<I>(&mut self, entries: I, callback: IOFlushed<TypeConfig>) -> io::Result<()>
    where
        I: IntoIterator<Item = Entry> + Send,
        I::IntoIter: Send,
    {
        self.log.append(entries, callback).await
    }

    async fn truncate_after(&mut self, last_log_id: Option<LogId>) -> io::Result<()> {
        self.finish_purge().await?;
        self.log.truncate_after(last_log_id).await
    }

    async fn purge(&mut self, log_id: LogId) -> io::Result<()> {
        self.finish_purge().await?;
        let is_in_log = self.log.log_id_at(log_id.index) == Some(log_id);
        *self.purge.get_mut() = Some(Box::pin(self.log.begin_purge(log_id)));
        // After a snapshot installation, the purge moves the end of the log.
        if is_in_log { Ok(()) } else { self.finish_purge().await }
    }
}
