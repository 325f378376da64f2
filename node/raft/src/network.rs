//! The peer network: sends Raft's messages to other members.
//!
//! Each peer has two connections: one for the ordered replication stream, one for votes and heartbeats. So a large
//! batch never delays the heartbeats of a leader. Each new connection resolves the name again, and a failed connection
//! is dropped: pods keep their name and change their address.
//!
//! An epoch is a generation of the store's history. A new one begins when a store continues after a lost quorum, or
//! is restored.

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
use reckon_base::environment::Dial;
use reckon_base::limits;
use reckon_engine::storage::{Identity, Store};
use reckon_log::types::{PeerNode, TypeConfig, Vote};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, watch};
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::task::AbortOnDropHandle;
use tonic::transport::{Channel, Endpoint};
use tonic::{Code, Status};
use tonic_types::StatusExt as _;

use super::advance::Advance;
use super::channels::Channels;
use super::intake::Intake;
use super::offers::Offers;
use super::sends::{self, SnapshotSends};
use super::snapshot::SnapshotData;
use super::wire::{self, InvalidMessage, StreamAppendResult};

/// An address to which no connection can be opened.
#[derive(Debug, thiserror::Error)]
#[error("{address} is not a valid address: {source}")]
pub struct InvalidAddress {
    address: String,
    source: tonic::transport::Error,
}

/// Opens connections to peers by address and closes those that failed.
#[derive(Debug, Clone)]
pub struct Connections {
    dial: Arc<dyn Dial>,
    shared: Channels,
}

impl Connections {
    /// Starts without connections.
    pub fn new(dial: Arc<dyn Dial>) -> Self {
        Self { dial, shared: Channels::default() }
    }

    /// Returns a separate connection, which is made when first used. Keep-alives detect a peer that stopped answering.
    pub fn open(&self, address: &str) -> Result<Channel, InvalidAddress> {
        self.open_with_window(address, limits::PEER_WINDOW_BYTES)
    }

    /// Like [`Connections::open`], with the number of bytes that the peer may send ahead in each call.
    pub fn open_with_window(&self, address: &str, bytes: u32) -> Result<Channel, InvalidAddress> {
        let endpoint = Endpoint::from_shared(format!("http://{address}"))
            .map_err(|source| InvalidAddress { address: address.to_owned(), source })?
            .tcp_nodelay(true)
            // h2 counts late data of cancelled calls as errors, and would end the connection after 1,024.
            .http2_max_local_error_reset_streams(None)
            .initial_stream_window_size(bytes)
            .initial_connection_window_size(reckon_api::connect::limits::WINDOW_BYTES_MAX);
        Ok(self.dial.dial(endpoint))
    }

    /// The connection for votes, heartbeats and read indexes; shared by all users of an address.
    pub fn control(&self, address: &str) -> Result<PeerClient<Channel>, InvalidAddress> {
        self.shared(address).map(client)
    }

    /// The connection that all users of an address share. It is replaced when the node's transport changes.
    pub fn shared(&self, address: &str) -> Result<Channel, InvalidAddress> {
        self.shared.get_or_open(address, || Ok((self.dial.retirement(), self.open(address)?)))
    }

    /// Drops a shared connection that failed, so that the next call resolves the name again.
    pub fn drop_control(&self, address: &str) {
        self.shared.remove(address);
    }
}

/// A client of the peer service over a connection.
pub fn client(channel: Channel) -> PeerClient<Channel> {
    PeerClient::new(channel)
        .max_decoding_message_size(limits::PEER_MESSAGE_BYTES_MAX)
        .max_encoding_message_size(limits::PEER_MESSAGE_BYTES_MAX)
}

/// Makes a client per peer for openraft.
#[derive(Debug, Clone)]
pub struct PeerNetwork {
    identity: Identity,
    connections: Connections,
    advance: Arc<Advance>,
    intake: Arc<Intake>,
    source: Arc<CheckpointSource>,
    election_timeout: Duration,
    superseded: watch::Sender<u64>,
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
        advance: Arc<Advance>,
        intake: Arc<Intake>,
        source: Arc<CheckpointSource>,
        election_timeout: Duration,
        superseded: watch::Sender<u64>,
    ) -> Self {
        Self { identity, connections, advance, intake, source, election_timeout, superseded }
    }

    fn peer(&self, target: u64, node: &PeerNode, lane: Lane) -> PeerLink {
        PeerLink {
            envelope: wire::envelope(&self.identity, target),
            address: node.peer_address.clone(),
            connections: self.connections.clone(),
            advance: Arc::clone(&self.advance),
            intake: Arc::clone(&self.intake),
            source: Arc::clone(&self.source),
            lane,
            answer_timeout: self.election_timeout,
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
    advance: Arc<Advance>,
    /// Receives the peer's reports about its free space.
    intake: Arc<Intake>,
    source: Arc<CheckpointSource>,
    lane: Lane,
    answer_timeout: Duration,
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

    /// Makes one unary call on the control connection, limited by openraft's timeout for it.
    async fn call_unary<T, F>(
        &self,
        option: &RPCOption,
        call: impl FnOnce(PeerClient<Channel>) -> F,
    ) -> Result<T, RPCError<TypeConfig>>
    where
        F: Future<Output = Result<tonic::Response<T>, Status>>,
    {
        let client = self.connections.control(&self.address).map_err(unreachable)?;
        // This timeout does not mean that the connection has failed: it may still be opening. Keep-alives detect a dead
        // one. Dropping it at every missed heartbeat could prevent it from ever opening.
        let outcome = tokio::time::timeout(option.hard_ttl(), call(client))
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
    fn heartbeats<S>(&mut self, input: S, option: RPCOption) -> Answers<'_>
    where
        S: futures::Stream<Item = AppendEntriesRequest<TypeConfig>>
            + OptionalSend
            + Unpin
            + 'static,
    {
        let link = &*self;
        stream::unfold(Some(input), move |input| {
            let option = option.clone();
            async move {
                let mut input = input?;
                let request = input.next().await?;
                link.remember_acknowledged(&request);
                if link.advance.is_muted(request.vote.leader_id.term) {
                    return Some((Err(muted()), None));
                }
                let message = wire::append_to_wire(link.envelope(), &request);
                let answer =
                    link.call_unary(&option, |mut client| async move {
                        client.heartbeat(message).await
                    })
                    .await
                    .and_then(|answer| {
                        // A peer without this field refuses all entries while it is full.
                        let takes_entries = answer.takes_entries.unwrap_or(!answer.full);
                        let follower = link.envelope.to_node_id;
                        link.advance.record_heartbeat_answer(follower, answer.offers_to_lead);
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

    /// Replicates over an ordered stream: many requests in flight, limited in bytes, and answered in order.
    async fn replicate<S>(&mut self, mut input: S) -> Result<Answers<'_>, RPCError<TypeConfig>>
    where
        S: futures::Stream<Item = AppendEntriesRequest<TypeConfig>>
            + OptionalSend
            + Unpin
            + 'static,
    {
        // openraft waits for its backoff before it sends the first request, so an unreachable peer is not dialled more
        // often.
        let Some(first) = input.next().await else { return Ok(stream::empty().boxed()) };
        let (advance, term) = (&*self.advance, first.vote.leader_id.term);
        if advance.is_muted(term) {
            return Err(muted());
        }
        // When the transport changes, the stream ends after its last answer, and openraft opens the next one.
        let retired = self.connections.dial.retirement().unwrap_or_default().cancelled_owned();
        let mut input = stream::iter([first]).chain(input.take_until(Box::pin(retired)));
        let (requests, outgoing) = mpsc::channel(limits::REPLICATION_REQUESTS_QUEUED_MAX);
        let (in_flight, in_flight_answers) = mpsc::unbounded_channel::<InFlight>();
        let budget = Arc::new(Semaphore::new(limits::REPLICATION_IN_FLIGHT_BYTES_MAX));
        let envelope = self.envelope();
        let pump = AbortOnDropHandle::new(tokio::spawn(async move {
            while let Some(request) = input.next().await {
                let message = wire::append_to_wire(envelope.clone(), &request);
                let bytes: usize = message.entries.iter().map(bytes::Bytes::len).sum();
                let share = bytes.clamp(1, limits::REPLICATION_IN_FLIGHT_BYTES_MAX) as u32;
                let Ok(permit) = Arc::clone(&budget).acquire_many_owned(share).await else {
                    return;
                };
                let under_way = InFlight { bytes: bytes as u64, _room: permit };
                if in_flight.send(under_way).is_err() || requests.send(message).await.is_err() {
                    return;
                }
            }
        }));

        let channel = self.connections.open(&self.address).map_err(unreachable)?;
        let mut client = client(channel);
        let opening = client.replicate(ReceiverStream::new(outgoing));
        let answers = tokio::time::timeout(self.answer_timeout, opening)
            .await
            .map_err(|_elapsed| unreachable("the peer did not accept the stream"))?
            .map_err(|status| rpc_error(&status))?
            .into_inner();

        let state = Replication {
            answers,
            in_flight: in_flight_answers,
            answer_timeout: self.answer_timeout,
            _pump: pump,
        };
        Ok(stream::unfold(Some(state), move |state| async move {
            let mut state = state?;
            if advance.is_muted(term) {
                return Some((Err(muted()), None));
            }
            let answer = state.next_answer().await?;
            let ended = !matches!(answer, Ok(Ok(_)));
            Some((answer, (!ended).then_some(state)))
        })
        .boxed())
    }
}

/// A request without an answer yet, with its share of the bytes in flight.
struct InFlight {
    bytes: u64,
    _room: OwnedSemaphorePermit,
}

/// The receiving half of one replication stream.
struct Replication {
    answers: tonic::Streaming<v1::ReplicateResponse>,
    in_flight: mpsc::UnboundedReceiver<InFlight>,
    answer_timeout: Duration,
    /// Sends openraft's requests. Ends with this value, when no answer is awaited any more.
    _pump: AbortOnDropHandle<()>,
}

impl Replication {
    /// Returns the next answer in order. Waits for a request first if none is in flight, without limit. If a request is
    /// in flight and no answer comes within an election timeout, returns an error: a stream that hangs would otherwise
    /// stop replication to this peer for ever.
    async fn next_answer(&mut self) -> Option<Result<StreamAppendResult, RPCError<TypeConfig>>> {
        let under_way = self.in_flight.recv().await?;
        // A large entry needs more time on a slow link. Without it the entry would be sent again and again from the
        // start.
        let carrying = Duration::from_millis(
            under_way.bytes.saturating_mul(1000) / limits::PEER_LINK_BYTES_PER_SECOND_MIN,
        );
        let limit = self.answer_timeout + carrying;
        Some(match tokio::time::timeout(limit, self.answers.message()).await {
            Err(_elapsed) => Err(unreachable("the peer did not answer the stream in time")),
            Ok(Ok(None)) => Err(unreachable("the peer closed the stream")),
            Ok(Ok(Some(answer))) => wire::stream_result_from_wire(answer).map_err(invalid_answer),
            Ok(Err(status)) => Err(rpc_error(&status)),
        })
    }
}

impl NetStreamAppend<TypeConfig> for PeerLink {
    fn stream_append<S>(
        &mut self,
        input: S,
        option: RPCOption,
    ) -> futures::future::BoxFuture<'_, Result<Answers<'_>, RPCError<TypeConfig>>>
    where
        S: futures::Stream<Item = AppendEntriesRequest<TypeConfig>>
            + OptionalSend
            + Unpin
            + 'static,
    {
        Box::pin(async move {
            match self.lane {
                Lane::Control => Ok(self.heartbeats(input, option)),
                Lane::Replication => self.replicate(input).await,
            }
        })
    }
}

impl NetVote<TypeConfig> for PeerLink {
    async fn vote(
        &mut self,
        request: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RPCError<TypeConfig>> {
        self.ask_for_vote(&request, &option, false).await
    }

    async fn pre_vote(
        &mut self,
        request: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RPCError<TypeConfig>> {
        self.ask_for_vote(&request, &option, true).await
    }
}

impl PeerLink {
    async fn ask_for_vote(
        &self,
        request: &VoteRequest<TypeConfig>,
        option: &RPCOption,
        pre_vote: bool,
    ) -> Result<VoteResponse<TypeConfig>, RPCError<TypeConfig>> {
        let message = wire::vote_request_to_wire(self.envelope(), request, pre_vote);
        let answer =
            self.call_unary(option, |mut client| async move { client.vote(message).await }).await?;
        wire::vote_response_from_wire(answer).map_err(invalid_answer)
    }
}

impl NetTransferLeader<TypeConfig> for PeerLink {
    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<TransferLeaderResponse<TypeConfig>, RPCError<TypeConfig>> {
        let message = wire::transfer_to_wire(self.envelope(), &request);
        let answer = self
            .call_unary(&option, |mut client| async move { client.transfer_leader(message).await })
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
