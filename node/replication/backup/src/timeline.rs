//! Finds the point for a time: reads what the [planner](plan) needs, and describes how the point differs from the state of
//! that time.

use futures::{StreamExt as _, stream};
use reckon_base::limits;

use crate::error::BackupError;
use crate::increments::{Listed, Opened};
use crate::job::Job;
use crate::manifest::{Manifest, state_of};
use crate::plan::time::{Candidate, Choice, Date, Gap, NeedsDate, plan};
use crate::repository::Folder;
use crate::restore::fetch_checkpoint;

/// All points of a folder, oldest first.
#[derive(Debug)]
pub(crate) struct Timeline<'a> {
    folder: &'a Folder,
    candidates: Vec<Candidate>,
    /// One for each candidate.
    objects: Vec<Object>,
    /// The ids of the points that are left out, because they cannot be read.
    damaged: Vec<(String, BackupError)>,
}

/// The point for a time. The fields are as in [`crate::Selection`].
#[derive(Debug)]
pub(crate) struct Found {
    pub id: String,
    pub notices: Vec<String>,
    pub is_incomplete: bool,
}

/// What a point may lack of the state at a time, for users.
#[derive(Debug)]
enum Lack {
    Events(String),
    /// Changes without events, such as the progress of subscriptions.
    Changes(String),
}

#[derive(Debug)]
enum Object {
    Backup { id: String },
    Increment(Listed),
}

impl Object {
    fn id(&self) -> &str {
        match self {
            Self::Backup { id } | Self::Increment(Listed { id, .. }) => id,
        }
    }
}

impl<'a> Timeline<'a> {
    /// `ids`: those of all backups.
    pub async fn read(folder: &'a Folder, ids: &[String]) -> Result<Self, BackupError> {
        let mut points = Vec::new();
        let mut damaged = Vec::new();
        let mut manifests = stream::iter(ids)
            .map(|id| async move { (id.clone(), folder.manifest(id).await) })
            .buffered(limits::BACKUP_PROBES_IN_FLIGHT_MAX);
        while let Some((id, manifest)) = manifests.next().await {
            match manifest {
                Ok(manifest) => points.push((of_backup(&manifest), Object::Backup { id })),
                // A prune has just removed it.
                Err(BackupError::NotFound(_)) => {}
                Err(error) => damaged.push((id, error)),
            }
        }
        let bases: Vec<_> = points.iter().map(|(it, _)| (it.lineage, it.seal)).collect();
        for listed in folder.all_increments().await? {
            if bases.iter().any(|base| base.0 == listed.lineage && base.1 < listed.seal) {
                points.push((of_increment(&listed), Object::Increment(listed)));
            }
        }
        points.sort_by_key(|(it, _)| (it.lineage, it.seal, it.first_seal.is_none(), it.first_seal));
        // Another point has the same state.
        damaged.retain(|(id, _)| {
            !points.iter().any(|(it, _)| state_of(id) == Some((it.lineage, it.seal)))
        });
        let (candidates, objects) = points.into_iter().unzip();
        Ok(Self { folder, candidates, objects, damaged })
    }

    pub async fn find(mut self, time_us: u64) -> Result<Found, BackupError> {
        let choice = self.plan(time_us).await?;
        if choice.is_none_or(|it| it.gap.is_some() || it.date.changed_us > time_us) {
            self.refuse_damage_before(choice.map_or(0, |it| it.index + 1))?;
        }
        let Some(choice) = choice else {
            let first = self.candidates.first().and_then(|it| it.date);
            let first = first.map(|it| format!(", which has the state of {}", time(it.changed_us)));
            let what = format!(
                "{} is before the first backup{}",
                time(time_us),
                first.unwrap_or_default()
            );
            return Err(BackupError::NotFound(what));
        };
        let lack = self.describe_gap(choice, time_us).await?;
        let is_incomplete = matches!(lack, Some(Lack::Events(_))) || choice.may_predate_lineage;
        let mut notices = Vec::from_iter(lack.map(|(Lack::Events(it) | Lack::Changes(it))| it));
        if choice.date.changed_us > time_us {
            let earlier = choice.index.checked_sub(1).map(|index| self.describe(index));
            let earlier = earlier.map_or_default(|it| format!("; the one before it is {it}"));
            notices.push(format!(
                "the point has no event after {}, but may have other changes up to {}, for example of subscriptions{earlier}",
                time(time_us),
                time(choice.date.changed_us)
            ));
        }
        if choice.may_predate_lineage {
            notices.push("the point may lack events that a restore or recovery gave up: it is the first one left after that".to_owned());
        }
        Ok(Found { id: self.objects[choice.index].id().to_owned(), notices, is_incomplete })
    }

    async fn plan(&mut self, time_us: u64) -> Result<Option<Choice>, BackupError> {
        loop {
            let index = match plan(&self.candidates, time_us) {
                Ok(choice) => return Ok(choice),
                Err(NeedsDate(index)) => index,
            };
            match self.manifest(index).await {
                Ok(manifest) => self.candidates[index].date = Some(date_of(&manifest)),
                Err(error @ BackupError::Damaged { .. }) => {
                    self.candidates.remove(index);
                    self.damaged.push((self.objects.remove(index).id().to_owned(), error));
                }
                Err(error) => return Err(error),
            }
        }
    }

    /// Fails if a point is left out directly before this index. It may be the right one.
    fn refuse_damage_before(&mut self, next: usize) -> Result<(), BackupError> {
        let chosen = self.objects[..next].last().map(Object::id);
        let next = self.objects.get(next).map(Object::id);
        let is_between = |id: &str| chosen < Some(id) && next.is_none_or(|next| id < next);
        match (self.damaged.drain(..).find(|(id, _)| is_between(id)), chosen) {
            (Some((_, BackupError::Damaged { object, what })), Some(chosen)) => {
                let what = format!("{what}; the last point before it is id:{chosen}");
                Err(BackupError::Damaged { object, what })
            }
            (Some((_, error)), _) => Err(error),
            (None, _) => Ok(()),
        }
    }

    async fn describe_gap(
        &self,
        choice: Choice,
        time_us: u64,
    ) -> Result<Option<Lack>, BackupError> {
        let chosen = choice.index;
        let (lack, what, next): (fn(String) -> Lack, _, _) = match choice.gap {
            None => return Ok(None),
            Some(Gap::End) => {
                return Ok(self.describe_end(choice, time_us).await?.map(Lack::Events));
            }
            Some(Gap::Lineage { next }) => {
                (Lack::Events, "may lack events, or have events that a recovery gave up,", next)
            }
            Some(Gap::Events { next })
                if may_be_until(self.first_event_us(chosen, next).await, time_us)? =>
            {
                (Lack::Events, "may lack events", next)
            }
            Some(Gap::Events { next } | Gap::Changes { next }) => {
                if choice.date.changed_us > time_us
                    || !may_be_until(self.first_change_us(chosen, next).await, time_us)?
                {
                    return Ok(None);
                }
                (Lack::Changes, "has all events, but may lack other changes", next)
            }
        };
        let is_broken = self.candidates[next].lineage == self.candidates[chosen].lineage
            && self.candidates[next].first_seal > Some(self.candidates[next - 1].seal);
        let loss = if is_broken { "; an increment before that one is missing" } else { "" };
        Ok(Some(lack(format!(
            "the point {what} from before {}: it is {}, and the next one is {}{loss}",
            time(time_us),
            self.describe(chosen),
            self.describe(next)
        ))))
    }

    async fn describe_end(
        &self,
        choice: Choice,
        time_us: u64,
    ) -> Result<Option<String>, BackupError> {
        let quiet_us = self.folder.unchanged_until(self.objects[choice.index].id()).await?;
        let known_us = choice.date.complete_us.max(quiet_us.unwrap_or(0));
        Ok((known_us < time_us).then(|| {
            format!(
                "the location knows the store only up to {}, so the point lacks any events from then until {}",
                time(known_us),
                time(time_us)
            )
        }))
    }

    fn describe(&self, index: usize) -> String {
        let Candidate { position, last_event_us, .. } = self.candidates[index];
        let id = self.objects[index].id();
        if position == 0 {
            return format!("id:{id} (no events)");
        }
        format!("id:{id} (below position {position}, last event {})", time(last_event_us))
    }

    /// No event that `next` adds to `chosen` is before this time. `None`: that is unknown.
    async fn first_event_us(&self, chosen: usize, next: usize) -> Result<Option<u64>, BackupError> {
        let position = self.candidates[chosen].position;
        let manifest = self.manifest(next).await?;
        if let Some(first) = manifest.times.first_event.filter(|it| it.position == position) {
            return Ok(Some(first.time_us));
        }
        let job = &mut Job::unobserved();
        let records = match &self.objects[next] {
            Object::Backup { .. } => fetch_checkpoint(self.folder, &manifest, job).await?.records,
            Object::Increment(listed) => {
                let mut opened = Opened::open(self.folder, listed).await?;
                opened.read_increment(job).await?.partial().records.clone()
            }
        };
        let file = records.iter().find(|file| file.positions.contains(&position));
        Ok(file.map(|file| *file.epochs_us.start()))
    }

    /// The same for changes of any kind.
    async fn first_change_us(
        &self,
        chosen: usize,
        next: usize,
    ) -> Result<Option<u64>, BackupError> {
        let Manifest { times, created_us, .. } = self.manifest(next).await?;
        let seal = self.candidates[chosen].seal;
        // Release 0.2.4 has recorded no times. The change that caused a single seal is within the interval before it.
        if times.sealed_us.is_none() && self.candidates[next].seal == seal + 1 {
            return Ok(Some(created_us));
        }
        Ok(times.first_change.filter(|it| it.after_seal <= seal).map(|it| it.time_us))
    }

    async fn manifest(&self, index: usize) -> Result<Manifest, BackupError> {
        match &self.objects[index] {
            Object::Backup { id } => self.folder.manifest(id).await,
            Object::Increment(listed) => Ok(Opened::open(self.folder, listed).await?.head.manifest),
        }
    }
}

/// Whether something may have happened until `time_us`, given its earliest time. An unusable point tells nothing.
fn may_be_until(
    earliest_us: Result<Option<u64>, BackupError>,
    time_us: u64,
) -> Result<bool, BackupError> {
    match earliest_us {
        Err(BackupError::Damaged { .. } | BackupError::Level { .. }) => Ok(true),
        read => Ok(read?.is_none_or(|earliest_us| earliest_us <= time_us)),
    }
}

fn of_backup(manifest: &Manifest) -> Candidate {
    let Manifest { seal, position, last_event_us, .. } = *manifest;
    let mut date = date_of(manifest);
    // A backup seals after its start, but only if the store has changed.
    date.complete_us = date.complete_us.max(manifest.created_us);
    let lineage = manifest.lineage();
    Candidate { lineage, seal, first_seal: None, position, last_event_us, date: Some(date) }
}

const fn of_increment(listed: &Listed) -> Candidate {
    let Listed { lineage, seal, first_seal, position, last_event_us, .. } = *listed;
    Candidate { lineage, seal, first_seal: Some(first_seal), position, last_event_us, date: None }
}

fn date_of(manifest: &Manifest) -> Date {
    let Manifest { times, created_us, last_event_us, .. } = *manifest;
    Date {
        changed_us: times.changed_us.or(times.sealed_us).unwrap_or(created_us).max(last_event_us),
        is_exact: times.changed_us.is_some(),
        complete_us: times.sealed_us.unwrap_or(last_event_us),
    }
}

pub(crate) fn time(time_us: u64) -> String {
    let time =
        i64::try_from(time_us).ok().and_then(|it| jiff::Timestamp::from_microsecond(it).ok());
    time.unwrap_or(jiff::Timestamp::MAX).to_string()
}
