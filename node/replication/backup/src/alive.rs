//! `alive.json`: when the store last reached its folder without an increment, and which point had its state then.

use reckon_api::v1::StandbyStatus;
use serde::{Deserialize, Serialize};

use crate::error::BackupError;
use crate::manifest::{Manifest, state_of};
use crate::owner::Lineage;
use crate::repository::Folder;
use crate::select::{Point, choose};

const ALIVE: &str = "alive.json";

#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
pub struct SignOfLife {
    /// In microseconds since 1970 UTC.
    pub time_us: u64,
    /// The store cannot continue the newest point. Otherwise it had nothing to upload.
    pub makes_backup: bool,
}

/// The contents of `alive.json`.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Alive {
    #[serde(flatten)]
    pub sign: SignOfLife,
    /// The store still had the state of the points whose ids begin with this text.
    pub unchanged_since: Option<String>,
}

impl Alive {
    pub fn confirmed_state(&self) -> Option<(Lineage, u64)> {
        state_of(self.unchanged_since.as_ref()?)
    }
}

impl Folder {
    /// The time is 0 if there is none.
    pub async fn sign_of_life(&self) -> Result<SignOfLife, BackupError> {
        Ok(self.read_alive().await?.sign)
    }

    pub async fn write_sign_of_life(&self, sign: SignOfLife) -> Result<(), BackupError> {
        self.write_alive(&Alive { sign, unchanged_since: None }).await
    }

    /// Fails if the store has had a later point than `reached`, and that cannot be restored. The sign of life reveals
    /// this, and so do increments without their backup.
    pub async fn check_end(&self, reached: &Manifest) -> Result<(), BackupError> {
        let confirmed = self.read_intact_alive().await?.confirmed_state();
        self.check_reaches(confirmed.max(self.newest_state().await?), reached).await
    }

    /// Whether the store has release 0.2.4 or older, and still writes here.
    pub async fn has_running_old_release(&self, now_us: u64) -> Result<bool, BackupError> {
        let newest = self.newest_point().await?.and_then(|it| it.manifest);
        let Some(newest) = newest.filter(|it| it.times.sealed_us.is_none()) else {
            return Ok(false);
        };
        let seen_us = newest.created_us.max(self.read_intact_alive().await?.sign.time_us);
        Ok(now_us.saturating_sub(seen_us) / 1_000 <= StandbyStatus::SOURCE_SILENCE_MS_MAX)
    }

    /// Fails unless a restore gets the lineage and seal of `known`, or a later one.
    pub(crate) async fn check_reaches(
        &self,
        known: Option<(Lineage, u64)>,
        reached: &Manifest,
    ) -> Result<(), BackupError> {
        let is_behind = |point: &Manifest, known| (point.lineage(), point.seal) < known;
        let Some(known) = known.filter(|it| is_behind(reached, *it)) else { return Ok(()) };
        // The point may have arrived since the caller's listing.
        let newest = choose(self, &Point::Latest).await?.manifest;
        if !is_behind(&newest, known) {
            return Ok(());
        }
        let what = format!(
            "its end is missing, with any events from position {} on: the store has reached seal {} in epoch {}",
            newest.position, known.1, known.0.epoch
        );
        Err(BackupError::damaged("the chain of increments", what))
    }

    /// Runs a deletion that a user has ordered. If it removes the confirmed point, that does not count as a loss.
    pub(crate) async fn delete_on_purpose<T>(
        &self,
        deletion: impl Future<Output = Result<T, BackupError>>,
    ) -> Result<T, BackupError> {
        let alive = self.read_intact_alive().await?;
        let is_lost =
            async || Ok::<_, BackupError>(self.newest_state().await? < alive.confirmed_state());
        let was_lost = is_lost().await?;
        let deleted = deletion.await?;
        if !was_lost && is_lost().await? {
            self.write_sign_of_life(alive.sign).await?;
        }
        Ok(deleted)
    }

    /// When the store last confirmed that it had the state of a point.
    pub(crate) async fn unchanged_until(&self, id: &str) -> Result<Option<u64>, BackupError> {
        let Alive { sign, unchanged_since } = self.read_intact_alive().await?;
        Ok(unchanged_since.filter(|it| id.starts_with(it)).map(|_| sign.time_us))
    }

    pub(crate) async fn read_alive(&self) -> Result<Alive, BackupError> {
        Ok(self.get_json(&self.path.clone().join(ALIVE)).await?.unwrap_or_default())
    }

    pub(crate) async fn write_alive(&self, alive: &Alive) -> Result<(), BackupError> {
        let object = serde_json::to_vec(alive).expect("it is plain data");
        self.put(&self.path.clone().join(ALIVE), object).await
    }

    async fn newest_state(&self) -> Result<Option<(Lineage, u64)>, BackupError> {
        Ok(self.newest_point().await?.map(|it| it.state))
    }

    /// A damaged file counts as none, because no point depends on it. So does a refusal, which S3 may give for a
    /// missing object.
    async fn read_intact_alive(&self) -> Result<Alive, BackupError> {
        match self.read_alive().await {
            Err(BackupError::Damaged { .. }) => Ok(Alive::default()),
            Err(error) if error.is_refusal() => Ok(Alive::default()),
            read => read,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use object_store::memory::InMemory;

    use super::*;
    use crate::Repository;
    use crate::manifest::tests::manifest;

    #[tokio::test]
    async fn sign_of_life_confirms_only_its_point() {
        let folder = Repository::of(Arc::new(InMemory::new())).folder("source");
        let sign = SignOfLife { time_us: 7, makes_backup: false };
        let unchanged_since = Some("000001-0000000004".to_owned());
        folder.write_alive(&Alive { sign, unchanged_since }).await.unwrap();
        assert_eq!(folder.sign_of_life().await.unwrap().time_us, 7);
        assert_eq!(folder.unchanged_until("000001-0000000004-3").await.unwrap(), Some(7));
        assert_eq!(folder.unchanged_until("000001-0000000003-2").await.unwrap(), None);
    }

    #[tokio::test]
    async fn confirmed_point_reveals_a_lost_end() {
        let folder = Repository::of(Arc::new(InMemory::new())).folder("c");
        let [earlier, confirmed] = [3, 4].map(|seal| manifest(seal, 1));
        folder.put_manifest(&earlier.encode().0, earlier.encode().1).await.unwrap();
        folder.check_end(&earlier).await.unwrap();
        let unchanged_since = Some(confirmed.id_prefix());
        folder.write_alive(&Alive { unchanged_since, ..Alive::default() }).await.unwrap();
        folder.check_end(&confirmed).await.unwrap();
        let error = folder.check_end(&earlier).await.unwrap_err();
        assert!(error.to_string().contains("its end is missing"), "{error}");

        let (id, object) = confirmed.encode();
        folder.put_manifest(&id, object).await.unwrap();
        folder.check_end(&earlier).await.unwrap();
        folder.delete_on_purpose(folder.delete_manifest(&id)).await.unwrap();
        folder.check_end(&earlier).await.unwrap();
    }

    #[tokio::test]
    async fn old_release_runs_until_it_is_silent() {
        let folder = Repository::of(Arc::new(InMemory::new())).folder("c");
        let later_us = 2_000 * StandbyStatus::SOURCE_SILENCE_MS_MAX;
        let runs = async |now_us| folder.has_running_old_release(now_us).await.unwrap();
        let mut point = manifest(1, 1);
        folder.put_manifest(&point.encode().0, point.encode().1).await.unwrap();
        assert!(runs(2).await);
        assert!(!runs(later_us).await);
        let sign = SignOfLife { time_us: later_us, makes_backup: false };
        folder.write_sign_of_life(sign).await.unwrap();
        assert!(runs(later_us).await);

        point.seal += 1;
        point.times.sealed_us = Some(1);
        folder.put_manifest(&point.encode().0, point.encode().1).await.unwrap();
        assert!(!runs(later_us).await);
    }
}
