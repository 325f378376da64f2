//! The peer network: sends Raft's messages to other members.
//!
//! Each peer has two connections: one for the ordered replication stream, one for votes and heartbeats. So a large
//! batch never delays the heartbeats of a leader. Each new connection resolves the name again, and a failed connection
//! is dropped: pods keep their name and change their address.
//!
//! An epoch is a generation of the store's history. A new one begins when a store continues after a lost quorum, or
//! is restored.

mod commits;
mod connections;
mod replication;

use std::fmt::Display;
use std::sync::Arc;
use std::time::Duration;

use futures::stream::{self, BoxStream, StreamExt as _};
use openraft::errors::{NetworkError, RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::{
    Backoff, NetBackoff, NetSnapshot, NetStreamAppend, NetTransferLeader, NetVote, RPCOption,
};
use openraft::raft::{
    AppendEntriesRequest, SnapshotResponse, TransferLeaderError, TransferLeaderRequest,
    TransferLeaderResponse, VoteRequest, VoteResponse,
};
use openraft::type_config::alias::SnapshotOf;
use openraft::{OptionalSend, RaftNetworkFactory};
use reckon_api::v1::peer_client::PeerClient;
use reckon_api::{Reason, v1};
use reckon_base::limits;
use reckon_engine::storage::{Identity, Store};
use reckon_log::types::{PeerNode, TypeConfig, Vote};
use tokio::sync::watch;
use tonic::transport::Channel;
use tonic::{Code, Status};
use tonic_types::StatusExt as _;

pub use self::commits::Commits;
pub use self::connections::{Connections, InvalidAddress, client};
use super::advance::Advance;
use super::intake::Intake;
use super::offers::Offers;
use super::sends::{self, SnapshotSends};
use super::snapshot::SnapshotData;
use super::wire::{self, InvalidMessage, StreamAppendResult};
use crate::abstention::Abstention;
use crate::election_pause::ElectionPause;
use crate::history;

/// Makes a client per peer for openraft.
#[derive(Debug, Clone)]
pub struct PeerNetwork {
    identity: Identity,
    connections: Connections,
    restraints: Restraints,
    commits: Arc<Commits>,
    intake: Arc<Intake>,
    source: Arc<CheckpointSource>,
    period: Duration,
    superseded: watch::Sender<u64>,
}

/// What can keep a member from sending.
#[derive(Debug, Clone)]
pub struct Restraints {
    pub advance: Arc<Advance>,
    pub abstention: Arc<Abstention>,
    pub(crate) election_pause: Arc<ElectionPause>,
}

impl Restraints {
    pub fn new(period: Duration) -> Self {
        Self {
            advance: Arc::default(),
            abstention: Arc::default(),
            election_pause: Arc::new(ElectionPause::new(period)),
        }
    }
}

/// The checkpoints that this member offers, and what keeps them available.
#[derive(Debug)]
pub struct CheckpointSource {
    pub store: Store,
    pub sends: SnapshotSends,
    pub offers: Offers,
    /// The address at which peers reach this member, `host:port`.
    pub own_address: String,
}

impl PeerNetwork {
    pub fn new(
        identity: Identity,
        connections: Connections,
        restraints: Restraints,
        intake: Arc<Intake>,
        source: Arc<CheckpointSource>,
        period: Duration,
        superseded: watch::Sender<u64>,
    ) -> Self {
        let commits = Arc::default();
        Self { identity, connections, restraints, commits, intake, source, period, superseded }
    }

    pub fn commits(&self) -> Arc<Commits> {
        Arc::clone(&self.commits)
    }

    fn peer(&self, target: u64, node: &PeerNode, lane: Lane) -> PeerLink {
        PeerLink {
            envelope: wire::envelope(&self.identity, target),
            address: node.peer_address.clone(),
            connections: self.connections.clone(),
            restraints: self.restraints.clone(),
            commits: self.commits(),
            intake: Arc::clone(&self.intake),
            source: Arc::clone(&self.source),
            lane,
            period: self.period,
            superseded: self.superseded.clone(),
        }
    }
}

impl RaftNetworkFactory<TypeConfig> for PeerNetwork {
    type Network = PeerLink;

    async fn new_client(&mut self, target: u64, node: &PeerNode) -> PeerLink {
        self.peer(target, node, Lane::Replication)
    }

    async fn new_heartbeat_client(&mut self, target: u64, node: &PeerNode) -> PeerLink {
        self.peer(target, node, Lane::Control)
    }
}

/// Which of the two connections a client uses for appends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Lane {
    Replication,
    Control,
}

/// One peer as openraft reaches it.
#[derive(Debug)]
pub struct PeerLink {
    envelope: v1::Envelope,
    address: String,
    connections: Connections,
    restraints: Restraints,
    commits: Arc<Commits>,
    /// Receives the peer's reports about its free space.
    intake: Arc<Intake>,
    source: Arc<CheckpointSource>,
    lane: Lane,
    /// The unit of timeouts.
    period: Duration,
    /// Receives the newer epoch of a peer, if it is in one.
    superseded: watch::Sender<u64>,
}

type Answers<'s> = BoxStream<'s, Result<StreamAppendResult, RPCError<TypeConfig>>>;

impl PeerLink {
    /// The sender, the receiver, and the highest log index that the receiver was seen to hold.
    fn envelope(&self) -> v1::Envelope {
        let held_index = self.source.store.high_water(self.envelope.to_node_id);
        v1::Envelope { held_index, ..self.envelope.clone() }
    }

    /// Records the last committed entry that the follower has acknowledged: each heartbeat of a leader names it.
    fn remember_acknowledged(&self, heartbeat: &AppendEntriesRequest<TypeConfig>) {
        let committed = heartbeat.prev_log_id.min(heartbeat.leader_commit);
        if let Some(held) = committed {
            self.source.store.raise_high_water(self.envelope.to_node_id, held.index());
        }
    }

    /// The timeout of requests that wait for the peer's disk. Keep-alives detect a dead peer much earlier.
    fn sync_timeout(&self) -> Duration {
        self.period * limits::DISK_HANG_PERIODS
    }

    /// Makes one unary call on the control connection. openraft also counts answers that come after its own timeout.
    async fn call_unary<T, F>(
        &self,
        timeout: Duration,
        call: impl FnOnce(PeerClient<Channel>) -> F,
    ) -> Result<T, RPCError<TypeConfig>>
    where
        F: Future<Output = Result<tonic::Response<T>, Status>>,
    {
        let client = self.connections.control(&self.address).map_err(unreachable)?;
        #[cfg(feature = "planted-bugs")]
        let timeout = if reckon_base::planted::has(reckon_base::planted::Planted::LateAnswerIgnored)
        {
            Duration::from_millis(150)
        } else {
            timeout
        };
        // This timeout does not mean that the connection has failed: it may still be opening. Keep-alives detect a dead
        // one. Dropping it at every missed heartbeat could prevent it from ever opening.
        let outcome = tokio::time::timeout(timeout, call(client))
            .await
            .map_err(|_elapsed| unreachable("the peer did not answer in time"))?;
        outcome.map(tonic::Response::into_inner).map_err(|status| {
            if is_connection_failure(&status) {
                self.connections.drop_control(&self.address);
            }
            if let Some(epoch) = newer_epoch(&status, self.envelope.epoch) {
                self.superseded.send_replace(epoch);
            }
            rpc_error(&status)
        })
    }

    /// Sends heartbeats one after the other, each as a unary call.
    fn heartbeats<S>(&mut self, input: S) -> Answers<'_>
    where
        S: futures::Stream<Item = AppendEntriesRequest<TypeConfig>>
            + OptionalSend
            + Unpin
            + 'static,
    {
        let link = &*self;
        stream::unfold(Some(input), move |input| {
            let timeout = link.period * limits::HEARTBEAT_ANSWER_PERIODS;
            async move {
                let mut input = input?;
                let request = input.next().await?;
                link.remember_acknowledged(&request);
                if link.restraints.advance.is_muted(request.vote.leader_id.term) {
                    return Some((Err(muted()), None));
                }
                link.commits.announce(&request);
                let message = wire::append_to_wire(link.envelope(), &request);
                let sent_at = tokio::time::Instant::now();
                let answer =
                    link.call_unary(timeout, |mut client| async move {
                        client.heartbeat(message).await
                    })
                    .await
                    .and_then(|answer| {
                        // A peer without this field refuses all entries while it is full.
                        let takes_entries = answer.takes_entries.unwrap_or(!answer.full);
                        let follower = link.envelope.to_node_id;
                        link.restraints.advance.record_heartbeat_answer(follower, &answer, sent_at);
                        link.intake.set_follower(follower, answer.full, takes_entries);
                        let pressure = wire::pressure_from_wire(answer.memory_pressure());
                        link.intake.memory().set_follower(follower, pressure);
                        wire::stream_result_from_wire(answer).map_err(invalid_answer)
                    });
                let ended = !matches!(answer, Ok(Ok(_)));
                Some((answer, (!ended).then_some(input)))
            }
        })
        .boxed()
    }
}

impl NetStreamAppend<TypeConfig> for PeerLink {
    fn stream_append<S>(
        &mut self,
        input: S,
        _option: RPCOption,
    ) -> futures::future::BoxFuture<'_, Result<Answers<'_>, RPCError<TypeConfig>>>
    where
        S: futures::Stream<Item = AppendEntriesRequest<TypeConfig>>
            + OptionalSend
            + Unpin
            + 'static,
    {
        Box::pin(async move {
            match self.lane {
                Lane::Control => Ok(self.heartbeats(input)),
                Lane::Replication => self.replicate(input).await,
            }
        })
    }
}

impl NetVote<TypeConfig> for PeerLink {
    async fn vote(
        &mut self,
        request: VoteRequest<TypeConfig>,
        _option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RPCError<TypeConfig>> {
        self.ask_for_vote(&request, false).await
    }

    async fn pre_vote(
        &mut self,
        request: VoteRequest<TypeConfig>,
        _option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RPCError<TypeConfig>> {
        if self.restraints.election_pause.is_active() {
            return Err(unreachable("the last election may still succeed"));
        }
        let mut answer = self.ask_for_vote(&request, true).await?;
        // The request is sent nevertheless, because it may prove the identity of its receiver.
        answer.vote_granted &= self.restraints.abstention.has_proven_identity();
        Ok(answer)
    }
}

impl PeerLink {
    async fn ask_for_vote(
        &self,
        request: &VoteRequest<TypeConfig>,
        pre_vote: bool,
    ) -> Result<VoteResponse<TypeConfig>, RPCError<TypeConfig>> {
        self.restraints.abstention.check_candidate(request, pre_vote).map_err(unreachable)?;
        let message = wire::vote_request_to_wire(self.envelope(), request, pre_vote);
        let answer = self
            .call_unary(self.sync_timeout(), |mut client| async move { client.vote(message).await })
            .await?;
        wire::vote_response_from_wire(answer).map_err(invalid_answer)
    }
}

impl NetTransferLeader<TypeConfig> for PeerLink {
    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<TypeConfig>,
        _option: RPCOption,
    ) -> Result<TransferLeaderResponse<TypeConfig>, RPCError<TypeConfig>> {
        let message = wire::transfer_to_wire(self.envelope(), &request);
        let answer = self
            .call_unary(self.sync_timeout(), |mut client| async move {
                client.transfer_leader(message).await
            })
            .await?;
        if answer.refused.is_empty() {
            return Ok(Ok(()));
        }
        tracing::warn!(to = self.address, why = answer.refused, "the peer refused the leadership");
        let expected: Vote = *request.from_leader();
        Ok(Err(TransferLeaderError::VoteChanged { expected, actual: expected }))
    }
}

impl NetSnapshot<TypeConfig> for PeerLink {
    type SnapshotData = SnapshotData;

    /// Offers the checkpoint, and waits while the peer fetches the missing files. Errors are reported as network
    /// errors, never as storage errors, which would end the leader.
    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: SnapshotOf<TypeConfig, SnapshotData>,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        _option: RPCOption,
    ) -> Result<SnapshotResponse<TypeConfig>, StreamingError<TypeConfig>> {
        if self.restraints.advance.is_muted(vote.leader_id.term) {
            return Err(muted().into());
        }
        let checkpoint = snapshot.snapshot;
        // Keeps the files, and the log behind them, until the peer has both. A pin would keep all later files too.
        let _files = self.source.store.sealed();
        let _sending = self.source.sends.begin(checkpoint.applied.index);
        tokio::select! {
            closed = cancel => Err(StreamingError::Closed(closed)),
            () = sends::wait_until_space_is_needed(&self.source.store, &checkpoint, &self.intake) => {
                tracing::warn!(to = self.address, "the disk is short of space: a newer checkpoint is offered");
                Err(unreachable("the files of the checkpoint are replaced").into())
            }
            answer = self.offer_checkpoint(vote, &checkpoint) => Ok(SnapshotResponse::new(answer?)),
        }
    }
}

impl PeerLink {
    /// Returns the peer's vote after it has installed the checkpoint.
    async fn offer_checkpoint(
        &self,
        vote: Vote,
        checkpoint: &SnapshotData,
    ) -> Result<Vote, RPCError<TypeConfig>> {
        use v1::install_snapshot_response::Progress;
        let stalled =
            |_elapsed| unreachable("the snapshot installation of the peer makes no progress");
        let refused = |status: Status| unreachable(status.message());
        // The peer can fetch the checkpoint while `offer` lives.
        let offer = self.source.offers.offer(checkpoint).await;
        let request = v1::InstallSnapshotRequest {
            envelope: Some(self.envelope.clone()),
            vote: Some(wire::vote_to_wire(&vote)),
            checkpoint: offer.checkpoint.clone(),
            sender_address: self.source.own_address.clone(),
            checkpoint_file: offer.checkpoint_file.clone(),
            history: history::to_wire(&self.source.store, checkpoint.applied),
        };
        let channel = self.connections.open(&self.address).map_err(unreachable)?;
        let mut client = client(channel);
        let opening = client.install_snapshot(request);
        let mut answers = tokio::time::timeout(limits::FETCH_STALL_MAX, opening)
            .await
            .map_err(stalled)?
            .map_err(refused)?
            .into_inner();
        loop {
            let next = tokio::time::timeout(limits::INSTALL_STALL_MAX, answers.message());
            let Some(answer) = next.await.map_err(stalled)?.map_err(refused)? else {
                return Err(unreachable("the peer closed the stream"));
            };
            if let Some(Progress::Installed(vote)) = answer.progress {
                return wire::vote_from_wire(Some(vote)).map_err(unreachable);
            }
        }
    }
}

impl NetBackoff<TypeConfig> for PeerLink {
    fn backoff(&self) -> Option<Backoff> {
        Some(Backoff::new(std::iter::repeat(limits::PEER_RETRY_DELAY)))
    }
}

fn is_connection_failure(status: &Status) -> bool {
    matches!(
        status.code(),
        Code::Unavailable | Code::DeadlineExceeded | Code::Cancelled | Code::Unknown
    )
}

/// Returns the epoch of a peer that refused a call because it is in a newer epoch of the same store.
fn newer_epoch(status: &Status, own: u64) -> Option<u64> {
    if Reason::of(status) != Some(Reason::Fenced) {
        return None;
    }
    let info = status.get_details_error_info()?;
    let theirs = info.metadata.get("epoch")?.parse().ok()?;
    (theirs > own).then_some(theirs)
}

fn rpc_error(status: &Status) -> RPCError<TypeConfig> {
    if is_connection_failure(status) {
        unreachable(status.message())
    } else {
        RPCError::Network(NetworkError::from_string(status.message()))
    }
}

fn unreachable(why: impl Display) -> RPCError<TypeConfig> {
    RPCError::Unreachable(Unreachable::from_string(why))
}

fn muted() -> RPCError<TypeConfig> {
    unreachable("this leader cannot advance, and sends nothing so that the other voters can elect")
}

fn invalid_answer(error: InvalidMessage) -> RPCError<TypeConfig> {
    RPCError::Network(NetworkError::from_string(error))
}

#[cfg(test)]
mod tests;
