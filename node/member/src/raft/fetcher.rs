//! Fetches sealed files from another member into the staging folder, and encoded checkpoints into memory. Interrupted
//! transfers are resumed. The rate is limited, so that the other member can still serve its clients.

use std::sync::Arc;

use bytes::Bytes;
use futures::future::BoxFuture;
use futures::stream::BoxStream;
use futures::{FutureExt as _, StreamExt as _, TryStreamExt as _};
use reckon_api::v1;
use reckon_base::limits;
use reckon_base::offload::Offload;
use reckon_base::pace::Pace;
use reckon_engine::storage::{Checkpoint, FileMeta, Store, StoreError};
use ring::digest;
use tokio::sync::Mutex;
use tonic::Status;

use super::network::{Connections, InvalidAddress, client};
use super::offers;
use super::snapshot::UnreadableCheckpoint;

/// Why a file or a checkpoint could not be fetched.
#[derive(Debug, thiserror::Error)]
pub enum FetchError {
    #[error("the other member refused or failed to send the file: {0}")]
    Peer(#[from] Box<Status>),
    #[error(transparent)]
    Address(#[from] InvalidAddress),
    #[error("the other member did not continue to send {0} in time")]
    Stalled(String),
    #[error(
        "the checkpoint of the other member has {0} bytes, the maximum is {maximum}",
        maximum = limits::CHECKPOINT_BYTES_MAX
    )]
    TooLarge(u64),
    #[error("the checkpoint received from the other member does not match its digest")]
    Digest,
    #[error(transparent)]
    Unreadable(#[from] UnreadableCheckpoint),
    #[error(transparent)]
    Store(#[from] StoreError),
}

impl FetchError {
    /// Whether a retry, perhaps with another member, can succeed. Staged files are kept.
    pub fn retryable(&self) -> bool {
        match self {
            Self::Peer(_) | Self::Address(_) | Self::Stalled(_) | Self::Digest => true,
            Self::TooLarge(_) | Self::Unreadable(_) => false,
            Self::Store(error) => error.retryable(),
        }
    }
}

/// The member that files are fetched from.
#[derive(Debug, Clone)]
pub struct SourceMember {
    /// `host:port` of its peer service.
    pub address: String,
    /// Sender and receiver: this member and that one.
    pub envelope: v1::Envelope,
}

/// Held by each task that replaces sealed files (merge, reclaim, installation, repair), from reading the list of files
/// until the replacement. So no task removes files that another one counts on.
pub type Rewriting = Arc<Mutex<()>>;

/// The bytes of a file, in chunks.
type Chunks = BoxStream<'static, Result<Bytes, FetchError>>;

/// Fetches the files of a checkpoint that this volume lacks.
#[derive(Debug, Clone)]
pub struct Fetcher {
    pub store: Store,
    pub offload: Offload,
    pub connections: Connections,
    pub bytes_per_second_max: u64,
    pub rewriting: Rewriting,
}

impl Fetcher {
    /// Returns when every file of the checkpoint is present or staged, and this program can read it. `progress`
    /// receives the number of bytes that are present, at least once per chunk.
    pub async fn fetch(
        &self,
        checkpoint: &Arc<Checkpoint>,
        source: &SourceMember,
        mut progress: impl FnMut(u64),
    ) -> Result<(), FetchError> {
        let (store, wanted) = (self.store.clone(), Arc::clone(checkpoint));
        self.offload.run(move || store.clear_staging_for(&wanted)).await?;
        let missing = self.store.missing_files(checkpoint);
        let catalogue_bytes = Checkpoint::catalogue_bytes(checkpoint.state_bytes());
        let store = self.store.with_added_reserve(catalogue_bytes);
        let lacking: u64 = missing.iter().map(|file| file.bytes).sum();
        let mut there = checkpoint.file_bytes().saturating_sub(lacking);
        let mut pace = Pace::new(self.bytes_per_second_max);
        progress(there);
        for file in missing {
            let mut received = |bytes| progress(there + bytes);
            self.fetch_file(&store, &file, source, &mut pace, &mut received).await?;
            there += file.bytes;
            progress(there);
        }
        let (store, checkpoint) = (self.store.clone(), Arc::clone(checkpoint));
        self.offload.run(move || store.check_received(&checkpoint)).await?;
        Ok(())
    }

    /// Fetches an encoded checkpoint that is too large for a message. Resumes an interrupted transfer as long as it
    /// makes progress: a new offer would be of a newer checkpoint, and start from the beginning.
    pub async fn fetch_checkpoint(
        &self,
        file: &v1::CheckpointFile,
        source: &SourceMember,
        progress: impl FnMut(u64),
    ) -> Result<Bytes, FetchError> {
        if file.bytes > limits::CHECKPOINT_BYTES_MAX {
            return Err(FetchError::TooLarge(file.bytes));
        }
        let mut pace = Pace::new(self.bytes_per_second_max);
        let open = |offset| {
            let request = v1::FetchFileRequest {
                envelope: Some(source.envelope.clone()),
                name: offers::FILE_NAME.to_owned(),
                digest: file.digest.clone(),
                bytes: file.bytes,
                offset,
            };
            self.open(source, request).boxed()
        };
        let received = gather(file.bytes, open, &mut pace, progress).await?;
        let wanted = file.digest.clone();
        let checked = self.offload.run(move || {
            let whole = digest::digest(&digest::SHA256, &received).as_ref() == wanted;
            whole.then_some(received)
        });
        checked.await.map(Bytes::from).ok_or(FetchError::Digest)
    }

    async fn fetch_file(
        &self,
        store: &Store,
        file: &FileMeta,
        source: &SourceMember,
        pace: &mut Pace,
        progress: &mut impl FnMut(u64),
    ) -> Result<(), FetchError> {
        let (store, meta) = (store.clone(), file.clone());
        let mut staged = self.offload.run(move || store.stage(&meta)).await?;
        let request = v1::FetchFileRequest {
            envelope: Some(source.envelope.clone()),
            name: file.name.clone(),
            digest: file.digest.to_vec().into(),
            bytes: file.bytes,
            offset: staged.received(),
        };
        let mut chunks = self.open(source, request).await?;
        while staged.received() < file.bytes {
            let Some(chunk) = next(&mut chunks, &file.name).await? else { break };
            pace.wait(chunk.len()).await;
            staged = self.offload.run(move || staged.write(&chunk).map(|()| staged)).await?;
            progress(staged.received());
        }
        // This checks the digest that the checkpoint names.
        self.offload.run(move || staged.finish()).await?;
        Ok(())
    }

    async fn open(
        &self,
        source: &SourceMember,
        request: v1::FetchFileRequest,
    ) -> Result<Chunks, FetchError> {
        let name = request.name.clone();
        let mut peer = client(self.connections.open(&source.address)?);
        let opened = tokio::time::timeout(limits::FETCH_STALL_MAX, peer.fetch_file(request)).await;
        let messages = opened.map_err(|_elapsed| FetchError::Stalled(name))?.map_err(Box::new)?;
        let chunks = messages.into_inner().map_ok(|message| message.chunk);
        Ok(chunks.map_err(|status| FetchError::from(Box::new(status))).boxed())
    }
}

/// The next bytes of a file.
async fn next(chunks: &mut Chunks, name: &str) -> Result<Option<Bytes>, FetchError> {
    let next = tokio::time::timeout(limits::FETCH_STALL_MAX, chunks.try_next()).await;
    next.map_err(|_elapsed| FetchError::Stalled(name.to_owned()))?
}

/// Collects an encoded checkpoint from chunks. `open` starts a transfer at an offset. After an interruption it is
/// called again, unless the last transfer brought no bytes.
async fn gather<'a>(
    bytes: u64,
    open: impl Fn(u64) -> BoxFuture<'a, Result<Chunks, FetchError>>,
    pace: &mut Pace,
    mut progress: impl FnMut(u64),
) -> Result<Vec<u8>, FetchError> {
    let mut received = Vec::with_capacity(usize::try_from(bytes).unwrap_or(0));
    while (received.len() as u64) < bytes {
        let offset = received.len() as u64;
        let went_on = async {
            let mut chunks = open(offset).await?;
            while let Some(chunk) = next(&mut chunks, offers::FILE_NAME).await? {
                pace.wait(chunk.len()).await;
                received.extend_from_slice(&chunk);
                progress(received.len() as u64);
                if received.len() as u64 >= bytes {
                    break;
                }
            }
            Ok(())
        };
        let went_on: Result<(), FetchError> = went_on.await;
        if received.len() as u64 == offset {
            went_on?;
            return Err(FetchError::Stalled(offers::FILE_NAME.to_owned()));
        }
        if let Err(error) = went_on {
            tracing::warn!(%error, bytes = received.len(), "resuming the transfer of a checkpoint");
            tokio::time::sleep(limits::PEER_RETRY_DELAY).await;
        }
    }
    Ok(received)
}

#[cfg(test)]
mod tests {
    use futures::stream;
    use parking_lot::Mutex as SyncMutex;

    use super::*;

    /// Gathers `file` from a member that interrupts each transfer after `chunks` chunks of three bytes.
    async fn gathered(
        file: &'static [u8],
        chunks: usize,
    ) -> (Result<Vec<u8>, FetchError>, Vec<u64>) {
        let offsets = SyncMutex::new(Vec::new());
        let open = |offset: u64| {
            offsets.lock().push(offset);
            let pieces = file[offset as usize..].chunks(3).take(chunks);
            let pieces = pieces.map(|piece| Ok(Bytes::from_static(piece)));
            let broken = FetchError::Stalled(offers::FILE_NAME.to_owned());
            let given: Chunks = stream::iter(pieces).chain(stream::iter([Err(broken)])).boxed();
            async move { Ok(given) }.boxed()
        };
        let gathered = gather(file.len() as u64, open, &mut Pace::new(u64::MAX), |_bytes| ()).await;
        (gathered, offsets.into_inner())
    }

    #[tokio::test(start_paused = true)]
    async fn interrupted_checkpoint_transfer_is_resumed() {
        let (received, offsets) = gathered(b"0123456789", 2).await;
        assert_eq!(received.unwrap(), b"0123456789");
        assert_eq!(offsets, [0, 6]);
    }

    #[tokio::test(start_paused = true)]
    async fn transfer_without_progress_is_given_up() {
        let (received, offsets) = gathered(b"0123456789", 0).await;
        assert!(received.unwrap_err().retryable());
        assert_eq!(offsets, [0]);
    }
}
