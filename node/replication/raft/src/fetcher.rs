//! Fetches sealed files from other members into the staging folder, and encoded checkpoints into memory. Interrupted
//! transfers are resumed. The rate is limited, so that the other members can still serve their clients.
//!
//! Members have mostly the same files, and the name of a file contains its digest. So any voter may send a file, but
//! only the member that offered the checkpoint is sure to have it.

use std::sync::Arc;

use bytes::Bytes;
use futures::future::BoxFuture;
use futures::stream::BoxStream;
use futures::{FutureExt as _, StreamExt as _, TryStreamExt as _};
use parking_lot::Mutex as SyncMutex;
use reckon_api::{Reason, v1};
use reckon_base::limits;
use reckon_base::offload::Offload;
use reckon_base::pace::Pace;
use reckon_engine::storage::{Checkpoint, FileMeta, Store, StoreError};
use reckon_log::types::StoredMembership;
use ring::digest;
use tokio::sync::{Mutex, OwnedMutexGuard};
use tonic::Status;

use super::network::{Connections, InvalidAddress, client};
use super::offers;
use super::snapshot::{UnreadableCheckpoint, decode_membership};

/// Why a file or a checkpoint could not be fetched.
#[derive(Debug, thiserror::Error)]
pub enum FetchError {
    #[error("the term of the checkpoint cannot be stored: {0}")]
    Vote(std::io::Error),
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
            Self::TooLarge(_) | Self::Unreadable(_) | Self::Vote(_) => false,
            Self::Store(error) => error.retryable(),
        }
    }

    /// Whether the other member answered that it cannot send this file. It may have others.
    pub(crate) fn is_refusal(&self) -> bool {
        matches!(self, Self::Peer(status) if Reason::of(status) == Some(Reason::NotReady))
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

impl SourceMember {
    /// The members to ask first, one for each file that is fetched at the same time: this one and the other voters.
    fn with_other_voters(&self, membership: &StoredMembership) -> Vec<Self> {
        let v1::Envelope { from_node_id: own, to_node_id: offering, .. } = self.envelope;
        let others = membership.voter_ids().filter(|id| ![own, offering].contains(id));
        let others = others.filter_map(|to_node_id| {
            let address = membership.get_node(&to_node_id)?.peer_address.clone();
            Some(Self { address, envelope: v1::Envelope { to_node_id, ..self.envelope.clone() } })
        });
        let all: Vec<_> = std::iter::once(self.clone()).chain(others).collect();
        all.into_iter().cycle().take(limits::FETCH_FILES_AT_ONCE).collect()
    }
}

/// Held by each task that replaces sealed files (merge, reclaim, installation, repair), from reading the list of files
/// until the replacement. So no task removes files that another one counts on.
pub type Rewriting = Arc<Mutex<()>>;

/// The bytes of a file, in chunks.
type Chunks = BoxStream<'static, Result<Bytes, FetchError>>;

/// What the concurrent transfers of a checkpoint's files share.
struct Transfers<'a> {
    store: Store,
    offering: &'a SourceMember,
    missing: SyncMutex<std::vec::IntoIter<FileMeta>>,
    pace: Mutex<Pace>,
    /// Counts further bytes as present.
    count: &'a (dyn Fn(u64) + Sync),
}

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
    /// Takes the turn to replace sealed files. Interrupts a merge that has it.
    pub async fn take_turn_from_merge(&self) -> OwnedMutexGuard<()> {
        let _interruption = self.store.interrupt_merges();
        Arc::clone(&self.rewriting).lock_owned().await
    }

    /// Returns when every file of the checkpoint is present or staged, and this program can read it. `progress`
    /// receives the number of bytes that are present, at least once per chunk.
    pub async fn fetch(
        &self,
        checkpoint: &Arc<Checkpoint>,
        source: &SourceMember,
        mut progress: impl FnMut(u64) + Send,
    ) -> Result<(), FetchError> {
        let (store, wanted) = (self.store.clone(), Arc::clone(checkpoint));
        self.offload.run(move || store.clear_staging_for(&wanted)).await?;
        let missing = self.store.missing_files(checkpoint);
        let catalogue_bytes = Checkpoint::catalogue_bytes(checkpoint.state_bytes());
        let lacking: u64 = missing.iter().map(|file| file.bytes).sum();
        let mut present = checkpoint.file_bytes().saturating_sub(lacking);
        progress(present);
        let count = SyncMutex::new(|bytes| {
            present += bytes;
            progress(present);
        });
        let transfers = Transfers {
            store: self.store.with_added_reserve(catalogue_bytes),
            offering: source,
            missing: SyncMutex::new(missing.into_iter()),
            pace: Mutex::new(Pace::new(self.bytes_per_second_max)),
            count: &|bytes| (count.lock())(bytes),
        };
        let membership = decode_membership(&checkpoint.membership).unwrap_or_default();
        let members = source.with_other_voters(&membership);
        let fetching = members.iter().map(|member| self.fetch_in_turn(&transfers, member));
        futures::future::try_join_all(fetching).await?;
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

    /// Fetches one missing file after the other. The offering member sends those that `preferred` does not.
    async fn fetch_in_turn<'a>(
        &self,
        transfers: &Transfers<'a>,
        mut preferred: &'a SourceMember,
    ) -> Result<(), FetchError> {
        let offering = transfers.offering;
        loop {
            let Some(file) = transfers.missing.lock().next() else { return Ok(()) };
            let mut counted = 0;
            match self.fetch_file(transfers, &file, preferred, &mut counted).await {
                Err(error) if preferred.envelope != offering.envelope => {
                    tracing::debug!(%error, from = preferred.address, "another member sends the file");
                    if !error.is_refusal() {
                        preferred = offering;
                    }
                    self.fetch_file(transfers, &file, offering, &mut counted).await?;
                }
                fetched => fetched?,
            }
        }
    }

    /// `counted`: the bytes of this file that count as present already.
    async fn fetch_file(
        &self,
        transfers: &Transfers<'_>,
        file: &FileMeta,
        source: &SourceMember,
        counted: &mut u64,
    ) -> Result<(), FetchError> {
        let mut progress = |received: u64| {
            (transfers.count)(received.saturating_sub(*counted));
            *counted = received.max(*counted);
        };
        let (store, meta) = (transfers.store.clone(), file.clone());
        let staging = self.offload.run(move || store.stage(&meta));
        let mut staged = with_heartbeats(staging, file.bytes, || progress(0)).await?;
        progress(staged.received());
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
            transfers.pace.lock().await.wait(chunk.len()).await;
            staged = self.offload.run(move || staged.write(&chunk).map(|()| staged)).await?;
            progress(staged.received());
        }
        // This checks the digest that the checkpoint names.
        let finishing = self.offload.run(move || staged.finish());
        with_heartbeats(finishing, file.bytes, || progress(0)).await?;
        progress(file.bytes);
        Ok(())
    }

    async fn open(
        &self,
        source: &SourceMember,
        request: v1::FetchFileRequest,
    ) -> Result<Chunks, FetchError> {
        let name = request.name.clone();
        let window_bytes = limits::FETCH_WINDOW_BYTES;
        let mut peer = client(self.connections.open_with_window(&source.address, window_bytes)?);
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

/// To read a large file takes minutes. Without reports, the leader would cancel the installation and begin again.
/// The reports end after the time of a slow disk, because the leader keeps files and log meanwhile.
async fn with_heartbeats<T>(
    work: impl Future<Output = T>,
    bytes: u64,
    mut report: impl FnMut(),
) -> T {
    let mut work = std::pin::pin!(work);
    let seconds_max = bytes / limits::DISK_BYTES_PER_SECOND_MIN;
    for _ in 0..seconds_max / limits::INSTALL_HEARTBEAT_INTERVAL.as_secs() {
        match tokio::time::timeout(limits::INSTALL_HEARTBEAT_INTERVAL, &mut work).await {
            Ok(result) => return result,
            Err(_elapsed) => report(),
        }
    }
    work.await
}

#[cfg(test)]
mod tests {
    use futures::stream;
    use reckon_log::types::{Membership, PeerNode};

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn long_check_reports_until_the_disk_hangs() {
        let bytes = 60 * limits::DISK_BYTES_PER_SECOND_MIN;
        for (seconds, expected) in [(1, 0), (21, 4), (600, 12)] {
            let check = tokio::time::sleep(std::time::Duration::from_secs(seconds));
            let mut reports = 0;
            with_heartbeats(check, bytes, || reports += 1).await;
            assert_eq!(reports, expected);
        }
    }

    #[test]
    fn files_come_from_other_voters_too() {
        let envelope = v1::Envelope { from_node_id: 9, to_node_id: 1, ..v1::Envelope::default() };
        let offering = SourceMember { address: "host-1".to_owned(), envelope };
        let node =
            |id| (id, PeerNode { peer_address: format!("host-{id}"), ..PeerNode::default() });
        for (voters, expected) in
            [(&[1][..], [1, 1, 1, 1]), (&[1, 2, 9], [1, 2, 1, 2]), (&[1, 2, 3], [1, 2, 3, 1])]
        {
            let nodes = std::collections::BTreeMap::from([1, 2, 3, 4, 9].map(node));
            let membership = Membership::new(vec![voters.iter().copied().collect()], nodes);
            let members =
                offering.with_other_voters(&StoredMembership::new(None, membership.unwrap()));
            let asked = members.into_iter().map(|it| (it.envelope.to_node_id, it.address));
            assert_eq!(asked.collect::<Vec<_>>(), expected.map(|id| (id, format!("host-{id}"))));
        }
    }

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
