//! The machine on which clusters run. One process at a time owns it, and removes all its clusters together.

use std::{
    fs,
    sync::{Arc, Mutex, PoisonError},
};

use anyhow::{Context, Result};

use super::{
    binaries::Binaries,
    cgroups,
    guardian::Guardian,
    journal::{Journal, namespace_folder_change},
    network::{self, CLUSTERS_MAX},
};
use crate::{
    cache::{Cache, Lock},
    processes::Processes,
    progress::Progress,
};

/// The minimum of `fs.inotify.max_user_instances`. Each kubelet and containerd watches many files, but the Linux
/// default is 128.
const INOTIFY_INSTANCES_MIN: u64 = 8192;

/// This machine, prepared for clusters. Dropping it removes all clusters, except after [`Self::leave_running`].
#[derive(Debug)]
pub struct Machine {
    pub(super) cache: Cache,
    pub(super) binaries: Binaries,
    guardian: Mutex<Option<Guardian>>,
    _lock: Lock,
}

impl Machine {
    /// Waits until no other process owns the machine, removes what an earlier run left, and makes the changes that all
    /// clusters need.
    pub async fn prepare(cache: &Cache, progress: Progress) -> Result<Arc<Self>> {
        let lock = lock(cache, progress)?;
        remove_all(cache)?;
        let binaries = Binaries::ensure(cache, progress).await?;
        let guardian = Mutex::new(Some(Guardian::start()?));
        let machine = Self { cache: cache.clone(), binaries, guardian, _lock: lock };
        fs::create_dir_all(cache.cluster(0))?;
        let journal = journal(cache);
        network::raise_setting(&journal, "fs/inotify/max_user_instances", INOTIFY_INSTANCES_MIN)?;
        if let Some(change) = namespace_folder_change()? {
            journal.make(&change, || Ok(()))?;
        }
        cgroups::make_parent(&journal)?;
        Ok(Arc::new(machine))
    }

    /// Removes all clusters or what is left of them. Returns whether there was anything to remove.
    pub fn remove_clusters(cache: &Cache, progress: Progress) -> Result<bool> {
        let _lock = lock(cache, progress)?;
        let found = Self::has_clusters(cache);
        remove_all(cache)?;
        Ok(found)
    }

    /// Whether the folder of any cluster exists.
    #[must_use]
    pub fn has_clusters(cache: &Cache) -> bool {
        (0..CLUSTERS_MAX).any(|index| cache.cluster(index).exists())
    }

    /// Keeps the clusters running after this process has ended.
    pub fn leave_running(&self) {
        if let Some(guardian) = self.take_guardian() {
            guardian.dismiss();
        }
    }

    fn take_guardian(&self) -> Option<Guardian> {
        self.guardian.lock().unwrap_or_else(PoisonError::into_inner).take()
    }
}

impl Drop for Machine {
    fn drop(&mut self) {
        let Some(guardian) = self.take_guardian() else { return };
        match remove_all(&self.cache) {
            Ok(()) => guardian.dismiss(),
            // The guardian retries after this process has released the lock.
            Err(error) => {
                Progress::start().print(format_args!("cannot remove the clusters: {error:#}"));
            }
        }
    }
}

/// The one journal of all clusters.
pub(super) fn journal(cache: &Cache) -> Journal {
    Journal::new(cache.cluster(0).join("journal"))
}

/// Kills all processes of all clusters, undoes their changes of the machine and deletes their files. The caller must
/// hold the lock.
pub(super) fn remove_all(cache: &Cache) -> Result<()> {
    for index in 0..CLUSTERS_MAX {
        Processes::of(&cache.cluster(index)).kill_all()?;
    }
    journal(cache).undo()?;
    for index in 0..CLUSTERS_MAX {
        let (folder, kept) = (cache.cluster(index), cache.last_logs(index));
        // Keep the logs: they show why a cluster failed.
        if folder.join("log").exists() {
            if kept.exists() {
                fs::remove_dir_all(&kept)?;
            }
            fs::rename(folder.join("log"), &kept)?;
        }
        if folder.exists() {
            fs::remove_dir_all(&folder)
                .with_context(|| format!("cannot delete {}", folder.display()))?;
        }
    }
    Ok(())
}

fn lock(cache: &Cache, progress: Progress) -> Result<Lock> {
    cache.lock(|| progress.print("waiting until another process releases the cluster"))
}
