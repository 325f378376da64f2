//! Deletes archives from the index, and objects without an archive from the object store.

use std::collections::BTreeSet;

use reckon_base::limits::{
    ARCHIVE_CALL_TIMEOUT, ARCHIVES_PAGE_MAX, DELETED_OBJECTS_REMEMBERED, SWEEP_FAILURES_MAX,
};
use reckon_engine::engine::archives::{
    Archive, ArchiveCommand, ArchiveObject, Indexed, JOURNAL_STREAM, JournalEntry, index_stream,
};
use reckon_engine::engine::{
    Command, CutOutcome, Incarnation, Outcome, Scavenge, StateReader, StreamCut, Succession,
};
use reckon_raft::Member;
use tokio::time::{Instant, timeout_at};

use super::archiver::journal;
use super::format::decode_directory;
use super::{ArchiveError, Archiver, Damage};

/// What the deletion of an archive has done to its object.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Fate {
    Deleted,
    /// It has other archives.
    Shared,
    /// Another store may read it.
    Foreign,
}

impl Archiver {
    /// Fails if the store has archives, but its URL is missing or does not lead to them.
    pub async fn check_take_over(&self, member: &Member) -> Result<(), ArchiveError> {
        let reader = member.reader();
        let uses_archives = member.offload().run(move || reader.uses_archives()).await?;
        if !uses_archives {
            return Ok(());
        }
        if member.is_replaced() {
            // Its successor may have deleted all objects, and a closed store cannot change its index.
            return self.repository().map(drop);
        }
        self.within(Instant::now() + ARCHIVE_CALL_TIMEOUT, self.check_location(member)).await
    }

    /// Makes this incarnation the only one that deletes objects. Does nothing without an archive URL.
    pub async fn take_over(&self, member: &Member, own: Incarnation) -> Result<(), ArchiveError> {
        let Ok(repository) = self.repository() else { return Ok(()) };
        let folder = repository.folder(&member.identity().cluster_id);
        let taking = async { Ok(folder.take_archives(own).await?) };
        self.within(Instant::now() + ARCHIVE_CALL_TIMEOUT, taking).await
    }

    async fn check_not_replaced(&self, member: &Member) -> Result<(), ArchiveError> {
        let folder = self.repository()?.folder(&member.identity().cluster_id);
        let own = member.engine().read().incarnation();
        if folder.has_lost_archives(own).await? { Err(ArchiveError::Replaced) } else { Ok(()) }
    }

    /// Deletes the first page of a stream's archives below a version from the index, and returns it.
    pub async fn delete(
        &self,
        member: &Member,
        stream_id: &str,
        before_version: u64,
        deadline: Instant,
    ) -> Result<Vec<Indexed<Archive>>, ArchiveError> {
        // The index can change without the object store. The sweep checks again.
        let soon = Instant::now() + deadline.saturating_duration_since(Instant::now()) / 4;
        if let Ok(Err(ArchiveError::Replaced)) =
            timeout_at(soon, self.check_not_replaced(member)).await
        {
            return Err(ArchiveError::Replaced);
        }
        let _lock = self.lock(deadline).await?;
        let (reader, stream) = (member.reader(), stream_id.to_owned());
        let mut oldest =
            member.offload().run(move || reader.archives(&stream, 0, ARCHIVES_PAGE_MAX)).await?;
        oldest.retain(|archive| archive.entry.last_version < before_version);
        let Some(scavenge) = removal_of(index_stream(stream_id), &oldest) else {
            return Ok(oldest);
        };
        let objects = oldest.iter().map(|archive| archive.entry.object.clone()).collect();
        let command = Command::Archive(ArchiveCommand::Delete { scavenge, objects });
        self.within(deadline, remove_entries(member, command)).await?;
        Ok(oldest)
    }

    /// Deletes the objects of deleted archives ahead of the sweep. Returns why some stay, for users.
    pub async fn delete_objects(
        &self,
        member: &Member,
        deleted: &[Indexed<Archive>],
        deadline: Instant,
    ) -> Vec<String> {
        let succession = member.reader().succession();
        let mut notices = BTreeSet::new();
        for object in deleted.iter().map(|it| &it.entry.object) {
            let fate = if is_inherited_or_own(object, &member.identity().cluster_id, &succession) {
                self.within(deadline, self.delete_if_unused(member, object, true)).await
            } else {
                Ok(Fate::Foreign)
            };
            let why = match &fate {
                Ok(Fate::Deleted) => continue,
                Ok(Fate::Shared) => {
                    "until the archives of other streams in the same objects are deleted".to_owned()
                }
                Ok(Fate::Foreign) => format!(
                    "in objects of the store {}, which may still read them",
                    object.cluster_id
                ),
                Err(error @ ArchiveError::Damaged { .. }) => {
                    format!("in an object that may be in use: {error}")
                }
                Err(ArchiveError::Timeout) => {
                    "until the leader has deleted their objects in the background".to_owned()
                }
                Err(error) => format!("until the leader can delete their objects: {error}"),
            };
            notices.insert(format!("archived bytes stay {why}"));
            if fate.is_err() {
                break;
            }
        }
        notices.into_iter().collect()
    }

    /// Deletes the unused objects of the journal's first page, and removes that page. An object that cannot be read or
    /// deleted gets a new entry at the end. Returns whether the next page should follow at once.
    pub async fn sweep(&self, member: &Member) -> Result<bool, ArchiveError> {
        let soon = || Instant::now() + ARCHIVE_CALL_TIMEOUT;
        let reader = member.reader();
        let entries =
            member.offload().run(move || reader.archive_journal(ARCHIVES_PAGE_MAX)).await?;
        if entries.last().is_some_and(|last| matches!(last.entry, JournalEntry::Upload(_))) {
            // After a further entry, apply refuses to commit this upload.
            let _lock = self.lock(soon()).await?;
            self.within(soon(), journal(member, JournalEntry::Sweep)).await?;
        }
        let (identity, restored_us) = (member.identity(), member.reader().restored_us());
        let succession = member.reader().succession();
        let (mut seen, mut failed, mut swept) = (BTreeSet::new(), Vec::new(), 0);
        for entry in &entries {
            if failed.len() >= SWEEP_FAILURES_MAX {
                break;
            }
            swept += 1;
            let own =
                own_object(entry, &identity.cluster_id, identity.epoch, restored_us, &succession);
            let existed = matches!(entry.entry, JournalEntry::Deletion(_));
            let Some(object) = own.filter(|object| seen.insert((object.id, existed))) else {
                continue;
            };
            match self.within(soon(), self.delete_if_unused(member, object, existed)).await {
                Ok(_) => {}
                // Without its directory the object may be in use.
                Err(error @ ArchiveError::Damaged { .. }) => {
                    tracing::warn!(%error, "a sweep skips a damaged archive object");
                }
                Err(error) => {
                    tracing::warn!(%error, %object, "an archive object is not deleted yet");
                    failed.push(object.clone());
                }
            }
        }
        let (progress, more) =
            (swept > failed.len(), swept < entries.len() || swept == ARCHIVES_PAGE_MAX);
        let scavenge = removal_of(JOURNAL_STREAM.to_owned(), &entries[..swept]);
        let Some(scavenge) = scavenge.filter(|_| progress || more) else { return Ok(false) };
        for object in failed {
            let _lock = self.lock(soon()).await?;
            self.within(soon(), journal(member, JournalEntry::Deletion(object))).await?;
        }
        self.within(soon(), remove_entries(member, Command::Scavenge(scavenge))).await?;
        Ok(progress && more)
    }

    /// `existed`: the object was verified once. If it is missing, it counts as deleted only where other archives are.
    async fn delete_if_unused(
        &self,
        member: &Member,
        object: &ArchiveObject,
        existed: bool,
    ) -> Result<Fate, ArchiveError> {
        if self.deleted.lock().contains(&object.id) {
            return Ok(Fate::Deleted);
        }
        let (folder, path) = self.locate(object)?;
        let read = || async {
            match self.read_frame(object, &object.directory).await {
                Err(ArchiveError::Damaged { damage: Damage::Missing, .. }) => Ok(None),
                result => result.map(Some),
            }
        };
        let mut directory = read().await?;
        if directory.is_none() && existed {
            if !folder.has_archives().await? {
                return Err(ArchiveError::NoLocation);
            }
            // The location may have come back after the first read.
            directory = read().await?;
        }
        let Some(directory) = directory else { return Ok(Fate::Deleted) };
        let (reader, checked) = (member.reader(), object.clone());
        if member.offload().run(move || is_used(&reader, &checked, &directory)).await? {
            return Ok(Fate::Shared);
        }
        if self.has_reopened_reader(member, object).await? {
            return Ok(Fate::Foreign);
        }
        self.check_not_replaced(member).await?;
        folder.delete(&path).await?;
        self.metrics().count_swept_object();
        let mut deleted = self.deleted.lock();
        deleted.push_front(object.id);
        deleted.truncate(DELETED_OBJECTS_REMEMBERED);
        Ok(Fate::Deleted)
    }

    /// Whether a take-over has opened a replaced store again that knows the object.
    async fn has_reopened_reader(
        &self,
        member: &Member,
        object: &ArchiveObject,
    ) -> Result<bool, ArchiveError> {
        let predecessors = member.reader().succession().predecessors;
        for reader in predecessors.iter().skip_while(|it| it.cluster_id != object.cluster_id) {
            if self
                .repository()?
                .folder(&reader.cluster_id)
                .has_taken_archives_since(reader.sealed_us)
                .await?
            {
                return Ok(true);
            }
        }
        Ok(false)
    }
}

/// The object of an entry, if this store may delete it. An upload of an earlier epoch, or of the origin of a restored
/// store, may be committed in a part of the log that this store does not have.
pub(super) fn own_object<'a>(
    indexed: &'a Indexed<JournalEntry>,
    cluster_id: &str,
    epoch: u64,
    restored_us: u64,
    succession: &Succession,
) -> Option<&'a ArchiveObject> {
    match &indexed.entry {
        JournalEntry::Upload(object) => {
            let is_decided = object.epoch == epoch && indexed.epoch_us > restored_us;
            (is_decided && object.cluster_id == cluster_id).then_some(object)
        }
        JournalEntry::Deletion(object) => {
            is_inherited_or_own(object, cluster_id, succession).then_some(object)
        }
        JournalEntry::Sweep => None,
    }
}

/// An object from before a restore is that of the origin, even if that had the same cluster id.
fn is_inherited_or_own(object: &ArchiveObject, cluster_id: &str, succession: &Succession) -> bool {
    (object.cluster_id == cluster_id || succession.has_replaced(&object.cluster_id))
        && made_us(object).is_none_or(|made_us| made_us >= succession.branched_us)
}

fn made_us(object: &ArchiveObject) -> Option<u64> {
    let (seconds, nanoseconds) = object.id.get_timestamp()?.to_unix();
    Some(seconds * 1_000_000 + u64::from(nanoseconds / 1_000))
}

fn is_used(
    reader: &StateReader,
    object: &ArchiveObject,
    directory: &[u8],
) -> Result<bool, ArchiveError> {
    let archives = decode_directory(&object.directory, directory);
    for listed in archives.map_err(|damage| ArchiveError::damaged(object, damage))? {
        let found = reader.archives(&listed.stream_id, listed.first_version, 1)?.pop();
        if found.is_some_and(|archive| archive.entry.object == *object) {
            return Ok(true);
        }
    }
    Ok(false)
}

/// The removal of the oldest entries of a system stream; `None`: there are none.
fn removal_of<T>(stream_id: String, entries: &[Indexed<T>]) -> Option<Scavenge> {
    let cut = StreamCut {
        stream_id,
        first_version: entries.first()?.version,
        before_version: entries.last()?.version + 1,
        first_epoch_us: None,
        needs_snapshot: false,
        holds: false,
    };
    Some(Scavenge { subscription_changes: None, cuts: vec![cut] })
}

async fn remove_entries(member: &Member, command: Command) -> Result<(), ArchiveError> {
    match member.proposer().propose_removal(command.encode()).await? {
        Outcome::Scavenged(cuts) if cuts == [CutOutcome::Removed] => Ok(()),
        Outcome::Scavenged(_) => Err(ArchiveError::Superseded),
        _ => Err(ArchiveError::Outcome),
    }
}
