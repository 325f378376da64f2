//! The ordered stream of log entries to one peer.

use std::sync::Arc;
use std::time::Duration;

use futures::stream::{self, StreamExt as _};
use openraft::OptionalSend;
use openraft::errors::RPCError;
use openraft::raft::AppendEntriesRequest;
use reckon_api::v1;
use reckon_base::{limits, task};
use reckon_log::types::TypeConfig;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::task::AbortOnDropHandle;

use super::commits::Outgoing;
use super::{Answers, PeerLink, client, invalid_answer, muted, rpc_error, unreachable};
use crate::wire::{self, StreamAppendResult};
use crate::{history, snapshot};

impl PeerLink {
    /// Replicates over an ordered stream: many requests in flight, limited in bytes, and answered in order.
    pub(super) async fn replicate<S>(
        &mut self,
        mut input: S,
    ) -> Result<Answers<'_>, RPCError<TypeConfig>>
    where
        S: futures::Stream<Item = AppendEntriesRequest<TypeConfig>>
            + OptionalSend
            + Unpin
            + 'static,
    {
        // openraft waits for its backoff before it sends the first request, so an unreachable peer is not dialled more
        // often.
        let Some(first) = input.next().await else { return Ok(stream::empty().boxed()) };
        let (advance, term) = (&*self.restraints.advance, first.vote.leader_id.term);
        if advance.is_muted(term) {
            return Err(muted());
        }
        let committed = first.leader_commit.as_ref().map(snapshot::log_position);
        let mut history = committed.map(|last| history::to_wire(&self.source.store, last));
        // When the transport changes, the stream ends after its last answer, and openraft opens the next one.
        let retired = self.connections.retirement().unwrap_or_default().cancelled_owned();
        let input = stream::iter([first]).chain(input.take_until(Box::pin(retired)));
        let mut input = Outgoing::new(input, Arc::clone(&self.commits), self.envelope.to_node_id);
        let (requests, outgoing) = mpsc::channel(limits::REPLICATION_REQUESTS_QUEUED_MAX);
        let (in_flight, in_flight_answers) = mpsc::unbounded_channel::<InFlight>();
        let budget = Arc::new(Semaphore::new(limits::REPLICATION_IN_FLIGHT_BYTES_MAX));
        let envelope = self.envelope();
        let pump = AbortOnDropHandle::new(task::spawn(async move {
            while let Some(request) = input.next().await {
                let mut message = wire::append_to_wire(envelope.clone(), &request);
                message.history = history.take().unwrap_or_default();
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
        let answers = tokio::time::timeout(self.sync_timeout(), opening)
            .await
            .map_err(|_elapsed| unreachable("the peer did not accept the stream"))?
            .map_err(|status| rpc_error(&status))?
            .into_inner();

        let state = Replication {
            answers,
            in_flight: in_flight_answers,
            answer_timeout: self.sync_timeout(),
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
    /// in flight and no answer comes in time, returns an error: a stream that hangs would otherwise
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
