//! The increments of a continuous backup in a folder. Each leads from one seal to a later one, usually the next.
//!
//! ```text
//! increments/{generation}-{epoch}-{seal / 1000}/{id}
//! id:  [f{generation}-]{epoch}-{seal}-{first seal}-{position}-{time of the last event}-{digest of the head}
//! ```
//!
//! The ids alone select a position, and show whether an increment is missing.

mod format;
mod writer;

pub(crate) use format::{Files, Head, Opened};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use object_store::path::Path;
use reckon_base::limits;
pub(crate) use writer::IncrementWriter;

use crate::error::BackupError;
use crate::job::Job;
use crate::manifest::{is_id, is_increment, state_of};
use crate::owner::Lineage;
use crate::plan::chain::Chain;
use crate::repository::Folder;

const INCREMENTS: &str = "increments";
const NOT_LISTED: &str = "the increments cannot be listed";
/// The seals of one group. An object store lists a thousand objects with one request.
const GROUP_SEALS: u64 = 1_000;

/// A lineage, and the first seal of a group in it.
type Group = (Lineage, u64);

/// An increment, as far as a listing describes it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Listed {
    pub id: String,
    pub lineage: Lineage,
    pub seal: u64,
    /// It continues this seal, and each later one before its own.
    pub first_seal: u64,
    /// The point has all positions below it.
    pub position: u64,
    pub last_event_us: u64,
    pub bytes: u64,
}

impl Listed {
    /// `None`: the object is no increment.
    pub(crate) fn parse(id: String, bytes: u64) -> Option<Self> {
        let (lineage, seal) = state_of(&id).filter(|_| is_id(&id) && is_increment(&id))?;
        let mut numbers = id.rsplit('-').skip(1).map_while(|number| number.parse().ok());
        let (last_event_us, position, first_seal) =
            (numbers.next()?, numbers.next()?, numbers.next()?);
        Some(Self { id, lineage, seal, first_seal, position, last_event_us, bytes })
    }
}

impl Folder {
    /// The chain after each backup, up to the next one. `ids`: those of all backups.
    pub async fn chains_after(&self, ids: &[String]) -> Result<Vec<Chain>, BackupError> {
        let (groups, mut chains) = (self.groups().await?, Vec::new());
        for (index, id) in ids.iter().enumerate() {
            let listed = self.increments_after(&ids[index..], &groups).await?;
            chains.push(Chain::link(state_of(id).map_or(0, |state| state.1), listed, |_| true));
        }
        Ok(chains)
    }

    /// The increments between the first two of these backups, or after the only one.
    pub(crate) async fn increments_after(
        &self,
        ids: &[String],
        groups: &[Group],
    ) -> Result<Vec<Listed>, BackupError> {
        let mut states = ids.iter().map_while(|id| state_of(id));
        let Some((lineage, seal)) = states.next() else { return Ok(Vec::new()) };
        let seals = seal + 1
            ..states.next().filter(|next| next.0 == lineage).map_or(u64::MAX, |next| next.1);
        let overlaps =
            |it: &Group| it.0 == lineage && it.1 < seals.end && it.1 + GROUP_SEALS > seals.start;
        let mut listed =
            self.list_groups(groups.iter().copied().filter(overlaps).collect()).await?;
        listed.retain(|increment| seals.contains(&increment.seal));
        Ok(listed)
    }

    pub(crate) async fn newest_increment(&self) -> Result<Option<Listed>, BackupError> {
        Ok(self.first_filled(self.groups().await?.into_iter().rev()).await?.pop())
    }

    /// The increments of a seal, and the next ones up to the end of their group. `id_prefix`: that of the seal.
    pub(crate) async fn increments_from(
        &self,
        (lineage, seal): (Lineage, u64),
        id_prefix: &str,
    ) -> Result<Vec<Listed>, BackupError> {
        let offset = self.group_path((lineage, seal)).join(id_prefix);
        let mut groups = [seal, seal + 1].map(|seal| self.group_path((lineage, seal))).to_vec();
        groups.dedup();
        let listing =
            stream::iter(groups).flat_map(|it| self.objects.list_with_offset(Some(&it), &offset));
        let objects: Vec<_> =
            listing.try_collect().await.map_err(BackupError::repository(NOT_LISTED))?;
        let listed = objects
            .iter()
            .filter_map(|it| Listed::parse(it.location.filename()?.to_owned(), it.size));
        let mut listed: Vec<_> = listed.collect();
        // A file system lists in any order.
        listed.sort_unstable_by(|one, other| one.id.cmp(&other.id));
        Ok(listed)
    }

    pub(crate) async fn all_increments(&self) -> Result<Vec<Listed>, BackupError> {
        self.list_groups(self.groups().await?).await
    }

    pub(crate) async fn oldest_increment(
        &self,
        lineage: Lineage,
    ) -> Result<Option<Listed>, BackupError> {
        let groups = self.groups().await?.into_iter().filter(|group| group.0 == lineage);
        Ok(self.first_filled(groups).await?.into_iter().next())
    }

    /// The increments that follow none of these states in its lineage, in the order of their seals.
    pub(crate) async fn increments_except_after(
        &self,
        bases: &[(Lineage, u64)],
    ) -> Result<Vec<Listed>, BackupError> {
        let is_unused =
            |lineage, seal| !bases.iter().any(|base| base.0 == lineage && base.1 < seal);
        let groups = self.groups().await?.into_iter().filter(|it| is_unused(it.0, it.1));
        let mut listed = self.list_groups(groups.collect()).await?;
        listed.retain(|increment| is_unused(increment.lineage, increment.seal));
        Ok(listed)
    }

    /// Begins with the last increment, so that an interruption leaves chains that are only shorter.
    pub(crate) async fn delete_increments(
        &self,
        listed: &[Listed],
        job: &Job,
    ) -> Result<(), BackupError> {
        for batch in listed.rchunks(GROUP_SEALS as usize) {
            job.check()?;
            let paths: Vec<_> = batch.iter().rev().map(|it| Ok(self.increment_path(it))).collect();
            let mut results = self.objects.delete_stream(stream::iter(paths).boxed());
            while let Some(result) = results.next().await {
                if !matches!(result, Err(object_store::Error::NotFound { .. })) {
                    result.map_err(BackupError::repository("an increment cannot be removed"))?;
                }
            }
        }
        Ok(())
    }

    pub(crate) fn increment_path(&self, increment: &Listed) -> Path {
        self.group_path((increment.lineage, increment.seal)).join(increment.id.as_str())
    }

    /// All groups in ascending order. Those of a file system may be empty.
    pub(crate) async fn groups(&self) -> Result<Vec<Group>, BackupError> {
        let listed =
            self.objects.list_with_delimiter(Some(&self.path.clone().join(INCREMENTS))).await;
        let parse = |path: &Path| {
            let mut numbers = path.filename()?.split('-').map_while(|it| it.parse::<u64>().ok());
            let lineage = Lineage { generation: numbers.next()?, epoch: numbers.next()? };
            Some((lineage, numbers.next()?.checked_mul(GROUP_SEALS)?))
        };
        let prefixes = listed.map_err(BackupError::repository(NOT_LISTED))?.common_prefixes;
        let mut groups: Vec<_> = prefixes.iter().filter_map(parse).collect();
        groups.sort_unstable();
        Ok(groups)
    }

    /// The increments of the first of these groups that has any.
    async fn first_filled(
        &self,
        groups: impl Iterator<Item = Group>,
    ) -> Result<Vec<Listed>, BackupError> {
        for group in groups {
            let listed = self.list_groups(vec![group]).await?;
            if !listed.is_empty() {
                return Ok(listed);
            }
        }
        Ok(Vec::new())
    }

    /// The increments of these groups, in the order of their seals.
    async fn list_groups(&self, groups: Vec<Group>) -> Result<Vec<Listed>, BackupError> {
        let listing = stream::iter(groups)
            .map(|group| async move { self.names(&self.group_path(group), NOT_LISTED).await });
        let names: Vec<_> =
            listing.buffered(limits::INCREMENTS_IN_FLIGHT_MAX).try_collect().await?;
        Ok(names.into_iter().flatten().filter_map(|(id, bytes)| Listed::parse(id, bytes)).collect())
    }

    fn group_path(&self, (Lineage { generation, epoch }, seal): Group) -> Path {
        let name = format!("{generation:04}-{epoch:06}-{:07}", seal / GROUP_SEALS);
        self.path.clone().join(INCREMENTS).join(name)
    }
}
