//! Selects a point: a backup, and the increments after it.

use futures::future::join_all;
use reckon_base::limits;
use reckon_engine::storage::Checkpoint;

use crate::error::BackupError;
use crate::increments::{Files, Listed, Opened};
use crate::job::Job;
use crate::manifest::{Manifest, is_increment, state_of};
use crate::plan::chain::Chain;
use crate::repository::Folder;
use crate::timeline::{Found, Timeline};

/// Selects a backup or an increment. States between two of them cannot be restored.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Point {
    /// The newest one.
    Latest,
    /// The newest one with only positions below this one.
    Position(u64),
    /// The newest one without changes after this time, in microseconds since 1970 UTC.
    Time(u64),
    /// The one with this id.
    Id(String),
}

/// A selected point.
#[derive(Debug, Clone)]
pub struct Selection {
    pub id: String,
    /// Describes the state of the point. That of an increment has only its own files.
    pub manifest: Manifest,
    /// How the point differs from the requested state, for users.
    pub notices: Vec<String>,
    /// A notice says that the point may lack requested events, or revocations that the location has lost.
    pub is_incomplete: bool,
    pub(crate) backup_id: String,
    pub(crate) backup: Manifest,
    /// They lead from the backup to the point.
    pub(crate) increments: Vec<Listed>,
    /// See [`Chain::joints`].
    joints: Vec<usize>,
    /// A later backup whose manifest is damaged.
    passed_backup: Option<String>,
}

/// Like [`choose`], but also fails for a damaged manifest that a restore would pass.
pub async fn choose_intact(folder: &Folder, point: &Point) -> Result<Selection, BackupError> {
    let selection = choose(folder, point).await?;
    if let Some(id) = &selection.passed_backup {
        folder.manifest(id).await?;
    }
    Ok(selection)
}

/// Selects a point. A missing increment is an error, and so is a damaged manifest unless increments lead past it. To
/// skip them could restore an older state than requested.
pub async fn choose(folder: &Folder, point: &Point) -> Result<Selection, BackupError> {
    folder.check_owner().await?;
    if let Point::Time(time_us) = *point {
        let ids = folder.ids().await?;
        if ids.is_empty() {
            return Err(no_backups(folder).await);
        }
        let Found { id, notices, is_incomplete } =
            Timeline::read(folder, &ids).await?.find(time_us).await?;
        let selection = choose_by_ids(folder, &Point::Id(id)).await?;
        return Ok(Selection { notices, is_incomplete, ..selection });
    }
    let mut selection = choose_by_ids(folder, point).await?;
    let reached = selection.manifest.position;
    if let Point::Position(wanted) = *point
        && reached < wanted
    {
        selection.add_lack(format!(
            "no point ends at position {wanted}: this one lacks any events from position {reached} on"
        ));
    }
    Ok(selection)
}

async fn no_backups(folder: &Folder) -> BackupError {
    if let Err(tidied @ BackupError::Tidied { .. }) = folder.check_not_tidied().await {
        return BackupError::NotFound(tidied.to_string());
    }
    let store = folder.cluster_id();
    let mut what = format!("the repository has no backups of the store {store}");
    // The rights of a node may end at the folder.
    let mut others = folder.repository().cluster_ids().await.unwrap_or_default();
    others.retain(|other| other != store);
    if !others.is_empty() {
        what = format!("{what}; it has the stores {}", others.join(", "));
    }
    BackupError::NotFound(what)
}

async fn choose_by_ids(folder: &Folder, point: &Point) -> Result<Selection, BackupError> {
    if let Point::Id(id) = point
        && !is_increment(id)
    {
        return Ok(Selection::of_backup(id.clone(), folder.manifest(id).await?));
    }
    let mut ids = folder.ids().await?;
    // The newest backup that may be the right one, but has a damaged manifest.
    let mut passed = None;
    let mut lowest_position = u64::MAX;
    for index in (0..ids.len()).rev() {
        let id = ids[index].clone();
        if matches!(point, Point::Id(wanted) if state_of(&id) > state_of(wanted)) {
            continue;
        }
        let backup = match folder.manifest(&id).await {
            Err(damage @ BackupError::Damaged { .. }) if state_of(&id).is_some() => {
                ids.remove(index);
                passed.get_or_insert((id, damage));
                continue;
            }
            read => read?,
        };
        if !point.includes(backup.position) {
            lowest_position = lowest_position.min(backup.position);
            // The later backups of its lineage are too late as well.
            passed.take_if(|(id, _)| state_of(id).is_some_and(|it| it.0 == backup.lineage()));
            continue;
        }
        let listed = folder.increments_after(&ids[index..], &folder.groups().await?).await?;
        let listed_state = listed.last().map(|it| (it.lineage, it.seal));
        let reached = listed_state.or_else(|| state_of(&id));
        let passed_backup = match passed {
            Some((passed, damage)) if reached < state_of(&passed) => return Err(damage),
            passed => passed.map(|(id, _)| id),
        };
        let selection = Selection { passed_backup, ..Selection::of_backup(id, backup) };
        return selection.continue_to(folder, point, listed).await;
    }
    if let Some((_, damage)) = passed {
        return Err(damage);
    }
    Err(BackupError::NotFound(match point {
        _ if ids.is_empty() => return Err(no_backups(folder).await),
        Point::Id(id) => format!("there is no backup before the increment {id}"),
        _ => format!(
            "all backups have events after the requested point: the earliest one ends at position {lowest_position}"
        ),
    }))
}

impl Point {
    const fn includes(&self, position: u64) -> bool {
        !matches!(*self, Self::Position(end) if position > end)
    }
}

impl Selection {
    pub(crate) fn of_backup(id: String, backup: Manifest) -> Self {
        let (notices, increments, joints) = Default::default();
        Self {
            backup_id: id.clone(),
            id,
            manifest: backup.clone(),
            notices,
            is_incomplete: false,
            backup,
            increments,
            joints,
            passed_backup: None,
        }
    }

    /// Records something requested that the point may lack.
    pub fn add_lack(&mut self, notice: String) {
        self.notices.push(notice);
        self.is_incomplete = true;
    }

    /// Refuses a point that may lack something requested, unless the caller accepts that.
    pub fn check_complete(&self, accept_incomplete: bool) -> Result<(), BackupError> {
        if !self.is_incomplete || accept_incomplete {
            return Ok(());
        }
        Err(BackupError::Incomplete { id: self.id.clone(), notices: self.notices.clone() })
    }

    /// The size of the backup and the increments, in bytes.
    pub fn bytes(&self) -> u64 {
        self.backup.bytes() + self.increments.iter().map(|increment| increment.bytes).sum::<u64>()
    }

    /// Adds the increments up to the point to a selected backup.
    async fn continue_to(
        mut self,
        folder: &Folder,
        point: &Point,
        mut listed: Vec<Listed>,
    ) -> Result<Self, BackupError> {
        if let Point::Id(id) = point {
            // A backup of the same seal has the same state.
            if state_of(id) == state_of(&self.id) {
                return Ok(Self { id: id.clone(), ..self });
            }
            let wanted = listed.iter().find(|increment| increment.id == *id).map(|it| it.seal);
            let seal = wanted
                .ok_or_else(|| BackupError::NotFound(format!("there is no increment {id}")))?;
            listed.retain(|increment| increment.seal < seal || increment.id == *id);
        }
        let chain = Chain::link(self.backup.seal, listed, |it| point.includes(it.position));
        (self.increments, self.joints) = (chain.increments, chain.joints);
        let count = self.increments.len();
        if chain.is_broken {
            return Err(self.with_point_before(
                count,
                BackupError::damaged("the chain of increments", "one is missing"),
            ));
        }
        if let Some(last) = self.increments.last() {
            let opened = Opened::open(folder, last)
                .await
                .map_err(|it| self.with_point_before(count - 1, it))?;
            (self.id, self.manifest) = (last.id.clone(), opened.head.manifest);
        }
        Ok(self)
    }

    /// The same point, from the newest earlier backup that lacks no file and whose increments lead to its state.
    pub(crate) async fn through_earlier_backup(
        &self,
        folder: &Folder,
    ) -> Result<Option<Self>, BackupError> {
        let point = &self.manifest;
        let groups = folder.groups().await?;
        let mut ids = folder.ids().await?;
        ids.retain(|id| {
            *id < self.backup_id && state_of(id).is_some_and(|it| it.0 == point.lineage())
        });
        for backup_id in ids.into_iter().rev() {
            let backup = match folder.manifest(&backup_id).await {
                Err(BackupError::Damaged { .. } | BackupError::NotFound(_)) => continue,
                read => read?,
            };
            if !folder.lost_files(&backup).await?.is_empty() {
                continue;
            }
            let listed = folder.increments_after(std::slice::from_ref(&backup_id), &groups).await?;
            let Chain { increments, joints, .. } =
                Chain::link(backup.seal, listed, |increment| increment.seal <= point.seal);
            let reached = match increments.last() {
                Some(last) => Opened::open(folder, last).await?.head.manifest,
                None => backup.clone(),
            };
            // The chains of still earlier backups need the same increments.
            let is_same = reached.seal == point.seal && reached.digest == point.digest;
            let id = self.id.clone();
            return Ok(is_same.then_some(Self {
                id,
                manifest: reached,
                notices: self.notices.clone(),
                is_incomplete: self.is_incomplete,
                backup_id,
                backup,
                increments,
                joints,
                passed_backup: None,
            }));
        }
        Ok(None)
    }

    /// Fails if the chain passes from one history to another. Reads only the heads at which two writers meet.
    pub(crate) async fn check_joints(&self, folder: &Folder) -> Result<(), BackupError> {
        for &index in &self.joints {
            let earlier = match self.increments[..index].last() {
                Some(listed) => Opened::open(folder, listed).await?.head.manifest,
                None => self.backup.clone(),
            };
            let listed = &self.increments[index];
            if !Opened::open(folder, listed).await?.head.continues(earlier.seal, &earlier.digest) {
                return Err(BackupError::damaged(
                    &listed.id,
                    "it continues another history of the store",
                ));
            }
        }
        Ok(())
    }

    /// Returns the checkpoint of the point, from that of its backup.
    pub(crate) async fn add_increments(
        &self,
        folder: &Folder,
        mut checkpoint: Checkpoint,
        files: Files<'_>,
        job: &mut Job,
    ) -> Result<Checkpoint, BackupError> {
        let mut index = 0;
        // No request is in flight while a merge blocks the thread: it would time out.
        for batch in self.increments.chunks(limits::INCREMENTS_IN_FLIGHT_MAX) {
            for opened in join_all(batch.iter().map(|listed| Opened::open(folder, listed))).await {
                let adding = async { opened?.add_to(checkpoint, files, job).await };
                checkpoint = adding.await.map_err(|error| self.with_point_before(index, error))?;
                index += 1;
            }
        }
        Ok(checkpoint)
    }

    /// Adds the last point before the increment at `index` to a report of its damage.
    pub(crate) fn with_point_before(&self, index: usize, error: BackupError) -> BackupError {
        let BackupError::Damaged { object, what } = error else { return error };
        let (id, position) = match self.increments[..index].last() {
            Some(increment) => (&increment.id, increment.position),
            None => (&self.backup_id, self.backup.position),
        };
        let what = format!(
            "{what}; the last point before it is id:{id}, with all events below position {position}"
        );
        BackupError::Damaged { object, what }
    }
}
