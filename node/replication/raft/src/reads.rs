//! Linearizable reads by read index (Raft dissertation, §6.4). One heartbeat round proves that this node is still the
//! leader, and serves all reads that waited for it. Leases are not used: a restarted voter forgets its lease.

use openraft::ReadPolicy;
use openraft::errors::{LinearizableReadError, RaftError};
use reckon_base::limits;
use tokio::sync::{mpsc, oneshot};

use super::RaftCore;

/// Why there is no read index.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum ReadIndexError {
    /// Another node is the leader, or there is none.
    #[error("this node is not the leader")]
    NotLeader,
    /// Too few voters answered the heartbeat.
    #[error("too few voters answered")]
    NoQuorum,
    /// The queue of waiting reads is full.
    #[error("too many reads are waiting")]
    TooManyRequests,
    /// Raft has stopped.
    #[error("raft has stopped")]
    Stopped,
}

type Waiting = oneshot::Sender<Result<u64, ReadIndexError>>;

/// A handle to the task that confirms the leadership for all waiting reads at once. Cheap to clone.
#[derive(Debug, Clone)]
pub struct ReadIndexes {
    queue: mpsc::Sender<Waiting>,
}

impl ReadIndexes {
    /// Starts the task on the current runtime; it ends when the last handle is dropped.
    pub fn start(raft: RaftCore) -> Self {
        let (queue, waiting) = mpsc::channel(limits::READ_INDEXES_QUEUED_MAX);
        tokio::spawn(run(raft, waiting));
        Self { queue }
    }

    /// Returns the log index that must be applied before a read, so that the read reflects everything acknowledged
    /// before this call.
    pub async fn next(&self) -> Result<u64, ReadIndexError> {
        let (answer, index) = oneshot::channel();
        self.queue.try_send(answer).map_err(|error| match error {
            mpsc::error::TrySendError::Full(_) => ReadIndexError::TooManyRequests,
            mpsc::error::TrySendError::Closed(_) => ReadIndexError::Stopped,
        })?;
        index.await.unwrap_or(Err(ReadIndexError::Stopped))
    }
}

async fn run(raft: RaftCore, mut waiting: mpsc::Receiver<Waiting>) {
    let mut round = Vec::new();
    // A read that arrives during a round waits for the next one: only heartbeats that are sent after its arrival count.
    while waiting.recv_many(&mut round, limits::READ_INDEXES_QUEUED_MAX).await > 0 {
        let answer = confirm(&raft).await;
        for reader in round.drain(..) {
            // The reader may have given up.
            let _ = reader.send(answer);
        }
    }
}

async fn confirm(raft: &RaftCore) -> Result<u64, ReadIndexError> {
    #[cfg(feature = "planted-bugs")]
    if reckon_base::planted::has(reckon_base::planted::Planted::ReadWithoutReadIndex) {
        use openraft::async_runtime::watch::WatchReceiver as _;
        let applied = raft.metrics().borrow_watched().last_applied;
        return applied.map(|applied| applied.index()).ok_or(ReadIndexError::NotLeader);
    }
    match raft.get_read_linearizer(ReadPolicy::ReadIndex).await {
        Ok(linearizer) => Ok(linearizer.read_log_id().index()),
        Err(RaftError::APIError(LinearizableReadError::ForwardToLeader(_))) => {
            Err(ReadIndexError::NotLeader)
        }
        Err(RaftError::APIError(LinearizableReadError::QuorumNotEnough(_))) => {
            Err(ReadIndexError::NoQuorum)
        }
        Err(RaftError::Fatal(_)) => Err(ReadIndexError::Stopped),
    }
}
