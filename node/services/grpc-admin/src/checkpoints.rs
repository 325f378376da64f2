//! The exchange of sealed state between members: the installation of checkpoints, and the transfer of their files.

use std::pin::Pin;
use std::sync::Arc;

use bytes::Bytes;
use futures::{Stream, StreamExt as _, stream};
use reckon_api::{Reason, v1};
use reckon_base::limits;
use reckon_engine::storage::{FileMeta, Store, StoreError};
use reckon_log::types::Vote;
use reckon_member::node::Node;
use reckon_raft::fetcher::SourceMember;
use reckon_raft::installer::InstallError;
use reckon_raft::offers::Offers;
use reckon_raft::{Member, offers, wire};
use reckon_requests::refusals::OrStatus as _;
use tokio::sync::watch;
use tokio_util::task::AbortOnDropHandle;
use tonic::Status;

/// The progress of a snapshot installation: the number of available bytes, and at the end this member's vote.
pub type InstallAnswers =
    Pin<Box<dyn Stream<Item = Result<v1::InstallSnapshotResponse, Status>> + Send>>;
/// The contents of a file in chunks.
pub type Chunks = Pin<Box<dyn Stream<Item = Result<v1::FetchFileResponse, Status>> + Send>>;

/// Installs the checkpoint that the leader offers. If the leader ends the call, the installation stops; the files that
/// were already fetched are kept for the next offer.
pub fn install(
    member: Arc<Member>,
    offer: v1::InstallSnapshotRequest,
) -> Result<InstallAnswers, Status> {
    let vote = wire::vote_from_wire(offer.vote).or_status()?;
    let from = offer.envelope.as_ref().map_or(0, |envelope| envelope.from_node_id);
    let giver = SourceMember {
        address: offer.sender_address.clone(),
        envelope: wire::envelope(member.identity(), from),
    };
    let (tell, told) = watch::channel(0_u64);
    let installing = AbortOnDropHandle::new(tokio::spawn(async move {
        let progress = |bytes| {
            tell.send_replace(bytes);
        };
        member.installer().install(vote, offer, giver, progress).await
    }));
    let under_way = UnderWay { installing, told };
    Ok(stream::unfold(Some(under_way), |under_way| async move { under_way?.next().await }).boxed())
}

struct UnderWay {
    installing: AbortOnDropHandle<Result<Vote, InstallError>>,
    told: watch::Receiver<u64>,
}

impl UnderWay {
    /// Returns the next answer, and the state for the one after it.
    async fn next(mut self) -> Option<(Result<v1::InstallSnapshotResponse, Status>, Option<Self>)> {
        use v1::install_snapshot_response::Progress;
        let answer = |progress| Ok(v1::InstallSnapshotResponse { progress: Some(progress) });
        tokio::select! {
            Ok(()) = self.told.changed() => {
                let fetched = *self.told.borrow_and_update();
                Some((answer(Progress::FetchedBytes(fetched)), Some(self)))
            }
            ended = &mut self.installing => Some((
                match ended {
                    Ok(Ok(vote)) => answer(Progress::Installed(wire::vote_to_wire(&vote))),
                    Ok(Err(error)) => Err(install_error_status(&error)),
                    Err(panicked) => Err(Reason::Internal.plain(panicked.to_string())),
                },
                None,
            )),
        }
    }
}

fn install_error_status(error: &InstallError) -> Status {
    tracing::warn!(%error, "a checkpoint was not installed");
    let reason = if error.retryable() { Reason::NotReady } else { Reason::Internal };
    reason.plain(error.to_string())
}

/// Returns a sealed file or an offered checkpoint, from an offset on.
pub async fn fetch(member: &Member, request: v1::FetchFileRequest) -> Result<Chunks, Status> {
    if request.name == offers::FILE_NAME {
        return fetch_checkpoint(member.offers(), &request);
    }
    fetch_sealed(member, request).await
}

fn fetch_checkpoint(offers: &Offers, request: &v1::FetchFileRequest) -> Result<Chunks, Status> {
    let Some(kept) = offers.with_digest(&request.digest) else {
        return Err(
            Reason::NotReady.plain("this checkpoint is no longer offered; request a newer one")
        );
    };
    let start = usize::try_from(request.offset).unwrap_or(usize::MAX).min(kept.encoded.len());
    let chunks = stream::unfold((kept, start), |(kept, start)| async move {
        let end = kept.encoded.len().min(start + limits::FETCH_CHUNK_BYTES as usize);
        let chunk = kept.encoded.slice(start..end);
        (start < end).then(|| (Ok(v1::FetchFileResponse { chunk }), (kept, end)))
    });
    Ok(chunks.boxed())
}

/// Sends a sealed file. Refuses the call if this member has no file with this name, size and digest. If the complete
/// file is sent, its digest is checked: a damaged file is marked for replacement on this member, and the receiver
/// fetches it from another member.
async fn fetch_sealed(member: &Member, request: v1::FetchFileRequest) -> Result<Chunks, Status> {
    let digest = request.digest.as_ref().try_into().map_err(|_length| {
        Reason::InvalidArgument.status("digest must have 32 bytes", [("field", "digest")])
    })?;
    let wanted = FileMeta { name: request.name, bytes: request.bytes, digest };
    let (store, offload) = (member.store().clone(), member.offload().clone());
    let asked = wanted.clone();
    let opened = offload.run(move || store.open_for_sending(&asked)).await.map_err(internal)?;
    let Some(sent) = opened else {
        return Err(Reason::NotReady.status(
            format!(
                "this member has no {} with this digest: request a newer checkpoint",
                wanted.name
            ),
            [("file", wanted.name)],
        ));
    };
    let sent = Arc::new(sent);
    let store = member.store().clone();
    let check = (request.offset == 0).then(|| store.begin_check(sent.meta()));
    let chunks = stream::try_unfold((request.offset, check), move |(offset, mut check)| {
        let (store, sent, offload) = (store.clone(), Arc::clone(&sent), offload.clone());
        async move {
            let left = sent.meta().bytes.saturating_sub(offset);
            if left == 0 {
                return Ok(None);
            }
            let length = left.min(limits::FETCH_CHUNK_BYTES);
            let reading = Arc::clone(&sent);
            let read = offload.run(move || {
                let mut chunk = vec![0; length as usize];
                reading.read_at(offset, &mut chunk)?;
                if let Some(check) = &mut check {
                    check.add(&chunk);
                }
                Ok((Bytes::from(chunk), check))
            });
            let (chunk, check) = read.await.map_err(internal)?;
            // Check before the last chunk is sent, because the receiver does not wait for anything after it.
            if length == left && check.as_ref().is_some_and(|check| !check.is_intact()) {
                return Err(damaged(&store, sent.meta()));
            }
            Ok(Some((v1::FetchFileResponse { chunk }, (offset + length, check))))
        }
    });
    Ok(chunks.boxed())
}

/// Returns a range of a sealed file, also of a damaged one.
pub async fn read_blocks(
    node: &Node,
    request: v1::ReadBlocksRequest,
) -> Result<v1::ReadBlocksResponse, Status> {
    let v1::ReadBlocksRequest { name, offset, bytes, .. } = request;
    let maximum = limits::REBUILD_REQUEST_BYTES_MAX;
    if bytes > maximum {
        let message = format!("bytes is {bytes}, must be at most {maximum}");
        return Err(Reason::InvalidArgument.status(message, [("field", "bytes")]));
    }
    let store = node.store().clone();
    let wanted = name.clone();
    let reading = move || store.read_unchecked(&wanted, offset..offset.saturating_add(bytes));
    match node.environment().offload.run(reading).await {
        Some(chunk) => Ok(v1::ReadBlocksResponse { chunk }),
        None => {
            Err(Reason::NotReady.status(format!("this member has no {name}"), [("file", name)]))
        }
    }
}

fn damaged(store: &Store, file: &FileMeta) -> Status {
    let name = &file.name;
    tracing::error!(file = name, "a damaged file was detected while it was sent");
    store.fence(name);
    Reason::Damaged.status(format!("{name} is damaged on this member"), [("file", name)])
}

#[allow(clippy::needless_pass_by_value, reason = "handed to map_err")]
fn internal(error: StoreError) -> Status {
    Reason::Internal.plain(error.to_string())
}
