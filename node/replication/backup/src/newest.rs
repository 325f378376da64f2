//! The newest point of a folder, and whether it is part of the history of a store.

use futures::try_join;
use reckon_engine::engine::{ReadError, StateReader};

use crate::error::BackupError;
use crate::increments::{Listed, Opened};
use crate::manifest::{Manifest, state_of};
use crate::owner::Lineage;
use crate::repository::Folder;

/// The backup or increment with the highest lineage and seal. It need not be restorable.
#[derive(Debug, Clone)]
pub struct NewestPoint {
    pub state: (Lineage, u64),
    pub is_increment: bool,
    /// `None`: it cannot be read.
    pub manifest: Option<Manifest>,
}

impl Folder {
    pub async fn newest_point(&self) -> Result<Option<NewestPoint>, BackupError> {
        let (ids, increment) = try_join!(self.ids(), self.newest_increment())?;
        let backup = ids.iter().filter_map(|id| Some((state_of(id)?, id))).max();
        let is_newer = |it: &Listed| backup.is_none_or(|(state, _)| (it.lineage, it.seal) >= state);
        let increment = increment.filter(is_newer);
        let (state, read) = match (&increment, backup) {
            (Some(listed), _) => {
                let opened = Opened::open(self, listed).await;
                ((listed.lineage, listed.seal), opened.map(|it| it.head.manifest))
            }
            (None, Some((state, id))) => (state, self.manifest(id).await),
            (None, None) => return Ok(None),
        };
        let manifest = match read {
            Err(error) if error.retryable() && !error.is_refusal() => return Err(error),
            // A point that is damaged, or in cold storage, must not prevent the next backup.
            read => read.ok(),
        };
        Ok(Some(NewestPoint { state, is_increment: increment.is_some(), manifest }))
    }
}

impl NewestPoint {
    /// Whether the store has other events at the positions of the point. It must have applied that seal, in the same
    /// lineage. Unlike the digests of seals, the events outlast a restart.
    pub fn contradicts(&self, store: &StateReader) -> Result<bool, ReadError> {
        let Some(point) = self.manifest.as_ref().filter(|it| it.position > 0) else {
            return Ok(false);
        };
        if store.next_position() < point.position {
            return Ok(true);
        }
        // Only a later time is proof, because the store may have removed the last events of the point.
        let last_us = store.last_time_up_to(point.position - 1)?;
        Ok(last_us.is_some_and(|last_us| last_us > point.last_event_us))
    }
}
