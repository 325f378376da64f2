//! Writes and reads the objects of archives.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use object_store::path::Path;
use reckon_backup::{BackupError, Folder, Repository};
use reckon_base::environment::Environment;
use reckon_base::limits;
use reckon_base::metrics::ArchiveMetrics;
use reckon_engine::engine::archives::{
    Archive, ArchiveCommand, ArchiveObject, ArchiveOutcome, Frame, JournalEntry,
};
use reckon_engine::engine::{Command, Outcome};
use reckon_raft::Member;
use tokio::sync::{Mutex, MutexGuard};
use tokio::time::{Instant, timeout_at};
use uuid::Uuid;

use super::{ArchiveError, Damage, Events, Packed, format, sharing};

/// The access of a node to the archives. Cheap to clone; clones share the lock.
#[derive(Debug, Clone)]
pub struct Archiver {
    environment: Arc<Environment>,
    /// `None`: the node has no archive URL.
    repository: Option<Repository>,
    metrics: ArchiveMetrics,
    writing: Arc<Mutex<()>>,
    /// The objects that this process has deleted last. The journal may name an object many times.
    pub(super) deleted: Arc<parking_lot::Mutex<VecDeque<Uuid>>>,
}

impl Archiver {
    pub fn new(
        environment: Environment,
        repository: Option<Repository>,
        metrics: ArchiveMetrics,
    ) -> Self {
        let (writing, deleted) = Default::default();
        Self { environment: Arc::new(environment), repository, metrics, writing, deleted }
    }

    /// Fails if this node has no archive URL.
    pub fn check_configured(&self) -> Result<(), ArchiveError> {
        self.repository().map(drop)
    }

    pub const fn metrics(&self) -> &ArchiveMetrics {
        &self.metrics
    }

    pub fn new_object_id(&self) -> Uuid {
        (self.environment.new_id)()
    }

    /// Excludes other changes of the journal, which would make apply refuse a commit. So a node also has only one batch
    /// in memory.
    pub async fn lock(&self, deadline: Instant) -> Result<MutexGuard<'_, ()>, ArchiveError> {
        timeout_at(deadline, self.writing.lock()).await.map_err(|_elapsed| ArchiveError::Timeout)
    }

    /// Writes an object, reads it back and checks it. Returns the version of its entry in the journal, and its archives.
    /// The caller has the [lock](Self::lock) until it has committed them.
    pub async fn upload(
        &self,
        member: &Member,
        packed: Packed,
        deadline: Instant,
    ) -> Result<(u64, Vec<Archive>), ArchiveError> {
        self.within(deadline, async {
            self.check_mounted(member).await?;
            let object = packed.object.clone();
            let upload = journal(member, JournalEntry::Upload(object.clone())).await?;
            let archives = self.write_verified(packed).await?;
            if self.repository()?.is_local() {
                sharing::check(member, &object).await?;
            }
            Ok((upload, archives))
        })
        .await
    }

    /// Fails if the archive URL is a folder without archives, although the store has some.
    pub async fn check_mounted(&self, member: &Member) -> Result<(), ArchiveError> {
        if self.repository()?.is_local() { self.check_location(member).await } else { Ok(()) }
    }

    /// Fails if the store has archives, and the location has none of them.
    pub async fn check_location(&self, member: &Member) -> Result<(), ArchiveError> {
        let repository = self.repository()?;
        if repository.folder(&member.identity().cluster_id).has_archives().await? {
            return Ok(());
        }
        let reader = member.reader();
        let finding = move || reader.archive_writers(limits::EXAMINED_STREAMS_MAX);
        let writers = member.offload().run(finding).await?;
        for cluster_id in &writers {
            if repository.folder(cluster_id).has_archives().await? {
                return Ok(());
            }
        }
        if writers.is_empty() { Ok(()) } else { Err(ArchiveError::NoLocation) }
    }

    /// Downloads and checks an archive. Returns its events from a version on.
    pub async fn download(
        &self,
        archive: &Archive,
        from_version: u64,
        deadline: Instant,
    ) -> Result<Events, ArchiveError> {
        self.within(deadline, async {
            let compressed = self.read_frame(&archive.object, &archive.frame).await?;
            let owned = archive.clone();
            let decoding = move || {
                Events::decode(&owned, &compressed).map(|events| events.starting_at(from_version))
            };
            let decoded = self.environment.offload.run(decoding).await;
            decoded.map_err(|damage| ArchiveError::damaged(&archive.object, damage))
        })
        .await
    }

    pub(super) async fn write_verified(
        &self,
        packed: Packed,
    ) -> Result<Vec<Archive>, ArchiveError> {
        let Packed { bytes, object, archives } = packed;
        let ((folder, path), size) = (self.locate(&object)?, bytes.len() as u64);
        // The object exists already if the answer to an earlier attempt was lost. The verification decides.
        folder.create(&path, bytes).await?;
        let unverified = |damage| ArchiveError::Unverified { object: object.to_string(), damage };
        let written =
            self.read(&object, 0..size).await?.ok_or_else(|| unverified(Damage::Missing))?;
        let directory = object.directory.clone();
        let verifying = move || format::verify(&written, &directory, &archives).map(|()| archives);
        self.environment.offload.run(verifying).await.map_err(unverified)
    }

    pub(super) async fn read_frame(
        &self,
        object: &ArchiveObject,
        frame: &Frame,
    ) -> Result<Bytes, ArchiveError> {
        let found = self.read(object, frame.offset..frame.offset + frame.compressed_bytes).await?;
        found.ok_or_else(|| ArchiveError::damaged(object, Damage::Missing))
    }

    pub(super) fn locate(&self, object: &ArchiveObject) -> Result<(Folder, Path), ArchiveError> {
        let folder = self.repository()?.folder(&object.cluster_id);
        let path = folder.archive_path(object.epoch, &object.id.to_string());
        Ok((folder, path))
    }

    /// Limits the time of work, because an object store can stop answering without an error. Counts failures.
    pub(super) async fn within<T>(
        &self,
        deadline: Instant,
        work: impl Future<Output = Result<T, ArchiveError>>,
    ) -> Result<T, ArchiveError> {
        let result = timeout_at(deadline, work).await.unwrap_or(Err(ArchiveError::Timeout));
        if !matches!(result, Ok(_) | Err(ArchiveError::Propose(_))) {
            self.metrics.count_failure();
        }
        result
    }

    /// `None`: the object does not exist.
    async fn read(
        &self,
        object: &ArchiveObject,
        range: Range<u64>,
    ) -> Result<Option<Bytes>, ArchiveError> {
        let (folder, path) = self.locate(object)?;
        match folder.get_range(&path, range.clone()).await {
            Ok(bytes) => Ok(Some(bytes)),
            Err(BackupError::Damaged { .. }) => Ok(None),
            // A range after the end of a truncated object is an error that no retry ends.
            Err(error) => match folder.size(&path).await {
                Some(size) if size < range.end => Ok(Some(Bytes::new())),
                _ => Err(error.into()),
            },
        }
    }

    pub(super) fn repository(&self) -> Result<&Repository, ArchiveError> {
        self.repository.as_ref().ok_or(ArchiveError::NotConfigured)
    }
}

/// Appends an entry to the journal and returns its version. Also works with a full disk, because archiving frees space.
pub(super) async fn journal(member: &Member, entry: JournalEntry) -> Result<u64, ArchiveError> {
    let command = Command::Archive(ArchiveCommand::Journal(entry)).encode();
    match member.proposer().propose_removal(command).await? {
        Outcome::Archive(ArchiveOutcome::Journalled { version }) => Ok(version),
        _ => Err(ArchiveError::Outcome),
    }
}
