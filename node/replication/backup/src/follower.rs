//! Keeps the volume of a standby at the newest point of a folder. Each increment and each backup is installed in one
//! transaction, so the volume always has the state of one seal. It has no keys.

use std::sync::Arc;

use futures::future::join_all;
use futures::try_join;
use reckon_base::limits;
use reckon_engine::encryption::Keyring;
use reckon_engine::storage::{Checkpoint, Store};
use serde::{Deserialize, Serialize};
use tokio::sync::{Mutex, MutexGuard, watch};

use crate::error::BackupError;
use crate::increments::{Files, Listed, Opened};
use crate::job::{Job, Phase};
use crate::keys::{check_keys, restore_keys};
use crate::manifest::{Manifest, state_of};
use crate::owner::Lineage;
use crate::plan::chain::Chain;
use crate::repository::Folder;
use crate::restore::{check_free_space, check_state, stage_backup};
use crate::select::{Point, choose};

/// The point whose state a standby has.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Followed {
    pub id: String,
    /// Without its files.
    pub manifest: Manifest,
}

/// Fetches the points of one folder.
#[derive(Debug)]
pub struct Follower {
    pub folder: Folder,
    pub store: Store,
    /// Held by each merge or reclaim.
    pub rewriting: Arc<Mutex<()>>,
    /// Receives the seal of each installed point.
    pub installed: watch::Sender<u64>,
}

impl Followed {
    /// `None`: the volume has no point yet.
    pub fn of(store: &Store) -> Option<Self> {
        serde_json::from_str(&store.standby()?.point?).ok()
    }

    fn encode(id: &str, manifest: &Manifest) -> String {
        let manifest = Manifest { files: Vec::new(), ..manifest.clone() };
        serde_json::to_string(&Self { id: id.to_owned(), manifest }).expect("it is plain data")
    }

    const fn state(&self) -> (Lineage, u64) {
        (self.manifest.lineage(), self.manifest.seal)
    }
}

impl Follower {
    /// Adds the increments that directly follow the point of the volume, with one listing. Returns false if
    /// [`Self::catch_up`] is needed.
    pub async fn add_next(&self, job: &mut Job) -> Result<bool, BackupError> {
        let Some(own) = self.intact_point() else { return Ok(false) };
        let listed = self.folder.increments_from(own.state(), &own.manifest.id_prefix()).await?;
        match self.add_chain(&own, listed, job).await {
            Err(BackupError::Damaged { .. }) => Ok(false),
            added => added.map(|()| true),
        }
    }

    /// Reaches the newest point. Installs the newest backup where no increments lead to it, and after damage to a file
    /// of the volume. Only the latter makes the volume return to an earlier point.
    pub async fn catch_up(&self, job: &mut Job) -> Result<(), BackupError> {
        loop {
            // Before the increments, so that those up to this backup are listed.
            let Some(backup) = self.folder.ids().await?.pop() else {
                let source = self.folder.cluster_id();
                return Err(BackupError::NotFound(format!(
                    "the location has no backups of the store {source}"
                )));
            };
            if let Some(own) = self.intact_point() {
                let groups = self.folder.groups().await?;
                let listed =
                    self.folder.increments_after(std::slice::from_ref(&own.id), &groups).await?;
                let added = self.add_chain(&own, listed, job).await;
                let has_ended = matches!(added, Ok(()) | Err(BackupError::Damaged { .. }));
                if !has_ended || !self.lacks(&backup).await? {
                    return added;
                }
            }
            match self.install_backup(&backup, job).await {
                Err(damage @ BackupError::Damaged { .. }) => {
                    let earlier = self.find_detour(&backup).await?.ok_or(damage)?;
                    self.install_backup(&earlier, job).await?;
                }
                installed => installed?,
            }
        }
    }

    /// A backup that is newer than the volume, and whose increments lead past a damaged one.
    async fn find_detour(&self, damaged: &str) -> Result<Option<String>, BackupError> {
        let newest = choose(&self.folder, &Point::Latest).await?;
        let route = if newest.backup_id == damaged {
            newest.through_earlier_backup(&self.folder).await?
        } else {
            Some(newest)
        };
        let own = self.intact_point().map(|own| own.state());
        Ok(route.map(|it| it.backup_id).filter(|id| state_of(id) > own))
    }

    /// Returns the time of the source's sign of life. Fails while the source has changes that only its next backup will
    /// have, or that the location has lost.
    pub async fn check_source(&self) -> Result<u64, BackupError> {
        let (alive, generation) = try_join!(self.folder.read_alive(), self.folder.generation())?;
        let sign = alive.sign;
        if let Some(Followed { manifest: own, .. }) = Followed::of(&self.store) {
            if generation > Some(own.generation)
                || (sign.makes_backup && sign.time_us > own.created_us)
            {
                return Err(BackupError::AwaitsBackup);
            }
            self.folder.check_reaches(alive.confirmed_state(), &own).await?;
        }
        Ok(sign.time_us)
    }

    /// Fails if this node cannot unwrap a key of its point.
    pub async fn check_keys(&self, keyring: &Keyring, job: &Job) -> Result<(), BackupError> {
        let point = Followed::of(&self.store).filter(|own| own.manifest.needs_keys);
        let Some((own, checkpoint)) = point.zip(self.store.checkpoint()) else { return Ok(()) };
        check_keys(&self.folder, &own.manifest, &checkpoint.state, Some(keyring), None, job).await
    }

    /// The checkpoint of the volume with its keys, for the founding of a store. No merge may run.
    pub async fn complete(
        &self,
        own: &Followed,
        keyring: &Keyring,
        job: &Job,
    ) -> Result<Checkpoint, BackupError> {
        let mut checkpoint =
            Checkpoint::clone(&*self.store.checkpoint().ok_or(BackupError::Empty)?);
        if own.manifest.needs_keys {
            restore_keys(
                &self.folder,
                &own.manifest,
                &mut checkpoint,
                &self.store,
                Some(keyring),
                job,
            )
            .await?;
        }
        Ok(checkpoint)
    }

    /// The point of the volume, unless one of its files is damaged.
    pub fn intact_point(&self) -> Option<Followed> {
        self.store.fence_reported();
        Followed::of(&self.store).filter(|_| self.store.fenced().is_empty())
    }

    /// Whether a backup is newer than the volume, or has the same seal of another history.
    async fn lacks(&self, backup: &str) -> Result<bool, BackupError> {
        let Some(own) = self.intact_point() else { return Ok(true) };
        if state_of(backup) != Some(own.state()) || backup == own.id {
            return Ok(state_of(backup) > Some(own.state()));
        }
        match self.folder.manifest(backup).await {
            Err(BackupError::Damaged { .. }) => Ok(false),
            read => Ok(read?.digest != own.manifest.digest),
        }
    }

    async fn add_chain(
        &self,
        own: &Followed,
        listed: Vec<Listed>,
        job: &mut Job,
    ) -> Result<(), BackupError> {
        let chain = Chain::link(own.manifest.seal, listed, |_| true);
        for batch in chain.increments.chunks(limits::INCREMENTS_IN_FLIGHT_MAX) {
            let opened =
                join_all(batch.iter().map(|listed| Opened::open(&self.folder, listed))).await;
            for (listed, opened) in batch.iter().zip(opened) {
                self.add(listed, opened?, job).await?;
            }
        }
        if chain.is_broken {
            return Err(BackupError::damaged("the chain of increments", "one is missing"));
        }
        Ok(())
    }

    async fn add(
        &self,
        listed: &Listed,
        mut opened: Opened<'_>,
        job: &mut Job,
    ) -> Result<(), BackupError> {
        let (store, earlier) = (&self.store, self.store.checkpoint().ok_or(BackupError::Empty)?);
        check_free_space(store, listed.bytes)?;
        let increment = opened.receive(&earlier, Files::Stage(store), job).await?;
        check_state(&listed.id, increment.partial())?;
        store.check_received(increment.partial())?;
        let fitting = increment.clone().complete(Checkpoint::clone(&earlier));
        fitting.map_err(BackupError::checkpoint(&listed.id))?;
        let _alone =
            if increment.replaces_files(&earlier) { Some(self.take_turn().await) } else { None };
        store.add_increment(&increment, Followed::encode(&listed.id, &opened.head.manifest))?;
        self.installed.send_replace(listed.seal);
        Ok(())
    }

    async fn install_backup(&self, id: &str, job: &mut Job) -> Result<(), BackupError> {
        let manifest = self.folder.manifest(id).await?;
        // The files that both have are not fetched, so no merge may replace them.
        let _alone = self.take_turn().await;
        tracing::info!(id, position = manifest.position, "the standby fetches a backup");
        job.begin_phase(Phase::Fetching, manifest.bytes());
        let staged = stage_backup(&self.folder, &manifest, &self.store, 0, job).await;
        job.begin_phase(Phase::Preparing, 0);
        let checkpoint = staged?;
        self.store.check_received(&checkpoint)?;
        self.store.install_backup(checkpoint, Followed::encode(id, &manifest))?;
        self.installed.send_replace(manifest.seal);
        Ok(())
    }

    async fn take_turn(&self) -> MutexGuard<'_, ()> {
        let _interruption = self.store.interrupt_merges();
        self.rewriting.lock().await
    }
}
