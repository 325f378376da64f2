//! Linearizable reads by read index (Raft dissertation, §6.4). The leader names its last commit, and a quorum of the
//! voters shows afterwards that it has no newer vote. One such round serves all reads that waited for it on a member.
//!
//! Leases are not used: they rely on clocks. Only voters up to 0.2.3 are asked by a heartbeat, which passes their core of
//! Raft.

mod lines;
mod rounds;
mod source;

use std::sync::{Arc, OnceLock};

use reckon_base::{limits, task};
use reckon_log::types::Vote;
use tokio::sync::{mpsc, oneshot};
use tonic::Status;

use self::rounds::Rounds;
pub(crate) use self::source::IndexSource;
use crate::Member;
use crate::network::Connections;

/// Why there is no read index.
#[derive(Debug, Clone, thiserror::Error)]
pub enum ReadIndexError {
    #[error("this node is not the leader")]
    NotLeader,
    #[error("no leader is known")]
    NoLeader,
    #[error(
        "too few voters answer to confirm that this node is the leader; stale reads still work"
    )]
    NoQuorum,
    #[error("the leader cannot be reached from this node")]
    Unreachable,
    /// The refusal of the leader, with its reason.
    #[error(transparent)]
    Refused(Status),
    #[error("too many linearizable reads are waiting on this node")]
    TooManyRequests,
    #[error("the node is stopping")]
    Stopped,
}

/// Provides read indexes. Its task and connections use the runtime of the first caller, so a read changes no thread.
/// Cheap to clone.
#[derive(Debug, Clone)]
pub struct ReadIndexes {
    source: Arc<IndexSource>,
    connections: Connections,
    queue: Arc<OnceLock<mpsc::Sender<Waiting>>>,
}

/// The result of a round.
#[derive(Debug, Clone, Copy)]
struct ReadIndex {
    index: u64,
    /// This member was the leader.
    is_own: bool,
}

type Waiting = oneshot::Sender<Result<ReadIndex, ReadIndexError>>;

impl ReadIndexes {
    pub(crate) fn new(source: &Arc<IndexSource>, connections: Connections) -> Self {
        Self { source: Arc::clone(source), connections, queue: Arc::default() }
    }

    /// Returns the log index that must be applied before a read, so that the read reflects everything acknowledged or
    /// read before this call. A follower requests it from the leader.
    pub async fn next(&self) -> Result<u64, ReadIndexError> {
        match self.source.index_without_round(None) {
            Some(index) => Ok(index),
            None => Ok(self.join_round().await?.index),
        }
    }

    /// Like [`Self::next`], but fails unless this member is the leader.
    pub async fn next_as_leader(&self) -> Result<u64, ReadIndexError> {
        self.source.leadership().ok_or(ReadIndexError::NotLeader)?;
        match self.join_round().await {
            Ok(ReadIndex { index, is_own: true }) => Ok(index),
            Err(error) if self.source.leadership().is_some() => Err(error),
            _ => Err(ReadIndexError::NotLeader),
        }
    }

    /// Answers another member, which had `vote` after its reads had arrived. In a store of three voters, this vote and
    /// that of the leader are a quorum.
    pub async fn next_for(&self, member: u64, vote: Option<Vote>) -> Result<u64, ReadIndexError> {
        let index = match self.source.index_without_round(vote.map(|vote| (member, vote))) {
            Some(index) => index,
            None => self.next_as_leader().await?,
        };
        self.source.commits.record_reader(member, index);
        Ok(index)
    }

    async fn join_round(&self) -> Result<ReadIndex, ReadIndexError> {
        let queue = self.queue.get_or_init(|| {
            let (queue, waiting) = mpsc::channel(limits::READ_INDEXES_QUEUED_MAX);
            let rounds = Rounds::new(Arc::clone(&self.source), self.connections.clone());
            task::spawn(rounds.run(waiting));
            queue
        });
        let (answer, index) = oneshot::channel();
        queue.try_send(answer).map_err(|error| match error {
            mpsc::error::TrySendError::Full(_) => ReadIndexError::TooManyRequests,
            mpsc::error::TrySendError::Closed(_) => ReadIndexError::Stopped,
        })?;
        index.await.unwrap_or(Err(ReadIndexError::Stopped))
    }
}

/// Waits until this member has caught up with the store after its start. It requests the read index once, and retries
/// until a leader answers. Then it waits until it has applied this index. Later commands do not prolong the wait.
pub async fn wait_until_caught_up(member: &Member) {
    let index = loop {
        match member.raft_reads().next().await {
            Ok(index) => break index,
            Err(_none_yet) => tokio::time::sleep(limits::PEER_RETRY_DELAY).await,
        }
    };
    // This fails only when the node stops.
    let _ = member.applied().wait_for(|applied| applied.next_index > index).await;
}
