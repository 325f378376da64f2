//! Installs snapshots: fetches the missing files of a checkpoint that the leader offers, and then lets Raft install it.
//!
//! Fetching may take hours, and runs beside Raft. Raft's core waits only for the installation itself, which is a rename
//! and a transaction.

use std::sync::Arc;

use openraft::async_runtime::watch::WatchReceiver as _;
use reckon_api::v1;
use reckon_log::types::{TypeConfig, Vote};
use tokio::sync::Semaphore;
use tokio::time::Instant;

use super::fetcher::{FetchError, Fetcher, SourceMember};
use super::intake::Intake;
use super::snapshot::UnreadableCheckpoint;
use super::{RaftCore, snapshot};
use crate::history;

/// Why a checkpoint was not installed. The leader offers one again.
#[derive(Debug, thiserror::Error)]
pub enum InstallError {
    #[error("another snapshot installation is in progress")]
    Busy,
    #[error("the checkpoint has another history than this member")]
    OtherHistory,
    #[error("the checkpoint of the leader cannot be read: {0}")]
    Unreadable(#[from] UnreadableCheckpoint),
    #[error(transparent)]
    Fetch(#[from] FetchError),
    #[error("the snapshot installation panicked: {0}")]
    Panicked(tokio::task::JoinError),
    #[error("raft has stopped: {0}")]
    Stopped(#[from] openraft::errors::Fatal<TypeConfig>),
}

impl InstallError {
    /// Whether the same offer may succeed later.
    pub fn retryable(&self) -> bool {
        match self {
            Self::Busy => true,
            Self::Fetch(error) => error.retryable(),
            Self::OtherHistory | Self::Unreadable(_) | Self::Panicked(_) | Self::Stopped(_) => {
                false
            }
        }
    }
}

/// Installs one checkpoint at a time.
#[derive(Debug)]
pub struct Installer {
    raft: RaftCore,
    fetcher: Fetcher,
    intake: Arc<Intake>,
    turn: Semaphore,
}

impl Installer {
    pub fn new(raft: RaftCore, fetcher: Fetcher, intake: Arc<Intake>) -> Arc<Self> {
        Arc::new(Self { raft, fetcher, intake, turn: Semaphore::new(1) })
    }

    /// Whether a snapshot installation is in progress.
    pub fn busy(&self) -> bool {
        self.turn.available_permits() == 0
    }

    /// Installs the checkpoint of an offer. Returns the vote of this member afterwards.
    pub async fn install(
        &self,
        vote: Vote,
        offer: v1::InstallSnapshotRequest,
        source: SourceMember,
        mut progress: impl FnMut(u64) + Send,
    ) -> Result<Vote, InstallError> {
        let _turn = self.turn.try_acquire().map_err(|_taken| InstallError::Busy)?;
        let encoded = match &offer.checkpoint_file {
            None => offer.checkpoint,
            Some(file) => self.fetcher.fetch_checkpoint(file, &source, &mut progress).await?,
        };
        let decoding = self.fetcher.offload.run(move || snapshot::decode(&encoded));
        let checkpoint = Arc::new(decoding.await?);
        tracing::info!(
            seal = checkpoint.seal,
            bytes = checkpoint.file_bytes(),
            from = source.address,
            "installing a checkpoint"
        );
        let alone = self.fetcher.take_turn_from_merge().await;
        self.fetcher.fetch(&checkpoint, &source, progress).await?;
        self.intake.set_state_bytes(checkpoint.state_bytes());
        let snapshot = snapshot::snapshot(checkpoint).map_err(UnreadableCheckpoint::Membership)?;
        // Another leader may have sent entries during the transfer.
        let own = self.raft.metrics().borrow_watched().vote;
        if own.leader_id.term > vote.leader_id.term {
            return Ok(own);
        }
        if !history::adopt(&self.fetcher.store, &offer.history) {
            return Err(InstallError::OtherHistory);
        }
        let raft = self.raft.clone();
        let begun = Instant::now();
        // Raft finishes the installation even if the leader cancels its call.
        let installing = tokio::spawn(async move {
            let _alone = alone;
            raft.install_full_snapshot(vote, snapshot).await
        });
        let answer = installing.await.map_err(InstallError::Panicked)??;
        tracing::info!(took = ?begun.elapsed(), "the checkpoint is installed");
        Ok(answer.vote)
    }
}
