//! The lock on the backups of a store. It allows one change at a time, from any node: a backup relies on
//! existing files, which a concurrent prune could remove.
//!
//! The lock is an object that is created only if it does not exist. Its holder rewrites it at a fixed
//! interval, so that other nodes see that the holder is active without comparing clocks. A lock that does not
//! change for a long time is taken over. Two nodes may take it over at the same moment. So each node checks
//! that it still holds the lock before each step that other nodes rely on, and a backup checks that all its
//! files exist after its manifest is written.

use std::sync::Arc;

use reckon_base::{limits, task};
use serde::{Deserialize, Serialize};
use tokio::time::Instant;
use tokio_util::task::AbortOnDropHandle;
use uuid::Uuid;

use crate::error::BackupError;
use crate::job::Job;
use crate::repository::Folder;

/// The kind of job that only adds files.
pub const BACKUP: &str = "backup";

/// The contents of the lock.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Claim {
    /// The volume of the holder. A node runs one backup job at a time, so a lock with its own volume id is
    /// left from an earlier process.
    volume_id: String,
    /// Unique for each claim.
    nonce: String,
    /// The kind of job.
    work: String,
    /// The number of renewals.
    renewals: u64,
}

/// The lock while it is held. If it is dropped without [`Lock::release`], other nodes can take it over after
/// [`limits::BACKUP_LOCK_STALE`].
#[derive(Debug)]
pub struct Lock {
    folder: Arc<Folder>,
    nonce: String,
    renewal: AbortOnDropHandle<()>,
}

impl Lock {
    /// Acquires the lock, or fails with the job of its holder. An active holder is detected by its next
    /// renewal, an inactive one after at most [`limits::BACKUP_LOCK_STALE`].
    pub async fn acquire(
        folder: &Folder,
        volume_id: &str,
        work: &str,
        job: &Job,
    ) -> Result<Self, BackupError> {
        let folder = Arc::new(folder.clone());
        let claim = Claim {
            volume_id: volume_id.to_owned(),
            nonce: Uuid::new_v4().to_string(),
            work: work.to_owned(),
            renewals: 0,
        };
        let mut seen: Option<(Claim, Instant)> = None;
        while !folder.create(&folder.lock_path(), claim.encode()).await? {
            let Some(other) = read(&folder).await? else { continue };
            let unchanged_for = match &seen {
                Some((before, since)) if *before == other => since.elapsed(),
                Some(_) => return Err(BackupError::Busy(other.work)),
                None => std::time::Duration::ZERO,
            };
            let stale_after = if work == BACKUP && other.work == BACKUP {
                limits::BACKUP_LOCK_STALE_BETWEEN_BACKUPS
            } else {
                limits::BACKUP_LOCK_STALE
            };
            if other.volume_id == volume_id || unchanged_for >= stale_after {
                tracing::warn!(
                    work = other.work,
                    "taking over a lock on backups that its holder does not renew"
                );
                remove(&folder, &other.nonce).await?;
                continue;
            }
            seen.get_or_insert((other, Instant::now()));
            job.check()?;
            tokio::time::sleep(CHECK_INTERVAL).await;
        }
        let nonce = claim.nonce.clone();
        if !folder.refuses_to_replace(&folder.lock_path(), claim.encode()).await? {
            // Several nodes may have written the lock at the same moment. The last writer holds it.
            tokio::time::sleep(limits::BACKUP_LOCK_SETTLE).await;
            let holder = read(&folder).await?.filter(|holder| holder.nonce != nonce);
            if let Some(other) = holder {
                return Err(BackupError::Busy(other.work));
            }
        }
        let renewal = task::spawn(renew(Arc::clone(&folder), claim));
        Ok(Self { folder, nonce, renewal: AbortOnDropHandle::new(renewal) })
    }

    /// Fails if another node holds the lock.
    pub async fn check(&self) -> Result<(), BackupError> {
        match read(&self.folder).await? {
            Some(claim) if claim.nonce == self.nonce => Ok(()),
            _ => Err(BackupError::LockLost),
        }
    }

    /// Releases the lock, and returns the result of its job. A lock that stays fails the job: it blocks later ones.
    pub async fn release<T>(self, result: Result<T, BackupError>) -> Result<T, BackupError> {
        let Self { folder, nonce, renewal } = self;
        drop(renewal);
        let Err(error) = remove(&folder, &nonce).await else { return result };
        tracing::warn!(%error, "the lock on backups could not be released");
        let what = "the job is complete, but its lock stays and blocks later jobs".to_owned();
        result.and(Err(BackupError::Repository { what, why: error.to_string() }))
    }
}

const CHECK_INTERVAL: std::time::Duration = std::time::Duration::from_millis(500);

impl Claim {
    fn encode(&self) -> Vec<u8> {
        serde_json::to_vec(self).expect("a claim is plain data")
    }
}

async fn read(folder: &Folder) -> Result<Option<Claim>, BackupError> {
    folder.get_json(&folder.lock_path()).await
}

/// Deletes the lock if it has this claim, and checks the result.
async fn remove(folder: &Folder, nonce: &str) -> Result<(), BackupError> {
    let path = folder.lock_path();
    for _ in 0..limits::OBJECT_DELETIONS_MAX {
        if !folder.has(&path).await? || read(folder).await?.is_none_or(|it| it.nonce != nonce) {
            return Ok(());
        }
        folder.delete(&path).await?;
    }
    Err(BackupError::not_removed(&path))
}

/// Renews a claim while it is in the lock. A failed renewal is tried again at the next interval. Operations
/// check with [`Lock::check`] whether the lock is still held.
async fn renew(folder: Arc<Folder>, mut claim: Claim) {
    loop {
        tokio::time::sleep(limits::BACKUP_LOCK_RENEWAL).await;
        claim.renewals += 1;
        let renewed = async {
            match read(&folder).await? {
                Some(now) if now.nonce == claim.nonce => {
                    folder.put(&folder.lock_path(), claim.encode()).await.map(|()| true)
                }
                _ => Ok(false),
            }
        };
        match renewed.await {
            Ok(true) => {}
            Ok(false) => return,
            Err(error) => tracing::warn!(%error, "the lock on backups could not be renewed"),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::Ordering;

    use object_store::memory::InMemory;
    use tokio::sync::watch;
    use tokio_util::sync::CancellationToken;

    use super::*;
    use crate::repository::Repository;

    fn job() -> Job {
        Job::new(CancellationToken::new(), watch::Sender::default(), u64::MAX)
    }

    fn folder() -> Folder {
        Repository::of(Arc::new(InMemory::new())).folder("c")
    }

    /// The paused clock advances to the next timer when all tasks are idle.
    #[tokio::test(start_paused = true)]
    async fn held_lock_is_refused_until_released() {
        let folder = folder();
        let held = Lock::acquire(&folder, "a", "backup", &job()).await.unwrap();
        let refused = Lock::acquire(&folder, "b", "prune", &job()).await.unwrap_err();
        assert!(matches!(&refused, BackupError::Busy(work) if work == "backup"), "{refused}");
        held.check().await.unwrap();
        held.release(Ok(())).await.unwrap();
        Lock::acquire(&folder, "b", "prune", &job()).await.unwrap().check().await.unwrap();
    }

    #[tokio::test(start_paused = true)]
    async fn stale_lock_is_taken_over() {
        let folder = folder();
        let mut dead = Lock::acquire(&folder, "a", "backup", &job()).await.unwrap();
        dead.renewal = AbortOnDropHandle::new(tokio::spawn(async {}));
        let taken = Lock::acquire(&folder, "b", "prune", &job()).await.unwrap();
        taken.check().await.unwrap();
        let lost = dead.check().await.unwrap_err();
        assert!(matches!(lost, BackupError::LockLost), "{lost}");
        // Releasing a lost lock changes nothing.
        dead.release(Ok(())).await.unwrap();
        taken.check().await.unwrap();
    }

    #[tokio::test(start_paused = true)]
    async fn only_a_backup_replaces_a_backup_early() {
        for (crashed, next, is_early) in
            [(BACKUP, BACKUP, true), (BACKUP, "prune", false), ("prune", BACKUP, false)]
        {
            let folder = folder();
            drop(Lock::acquire(&folder, "a", crashed, &job()).await.unwrap());
            let before = Instant::now();
            Lock::acquire(&folder, "b", next, &job()).await.unwrap();
            assert_eq!(before.elapsed() < limits::BACKUP_LOCK_STALE, is_early, "{crashed}, {next}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn only_one_node_locks_without_conditional_writes() {
        let repository = Repository::of(Arc::new(InMemory::new()));
        let acquire = async |volume_id: &'static str| {
            let folder = repository.folder("c");
            folder.lacks_conditions.store(true, Ordering::Relaxed);
            Lock::acquire(&folder, volume_id, "backup", &job()).await
        };
        let (one, other) = tokio::join!(acquire("a"), acquire("b"));
        assert_eq!(usize::from(one.is_ok()) + usize::from(other.is_ok()), 1, "{one:?} {other:?}");
        let held = one.or(other).unwrap();
        held.check().await.unwrap();
        acquire("d").await.unwrap_err();
    }

    #[tokio::test(start_paused = true)]
    async fn restarted_node_reacquires_its_lock_at_once() {
        let folder = folder();
        drop(Lock::acquire(&folder, "a", "backup", &job()).await.unwrap());
        let before = Instant::now();
        Lock::acquire(&folder, "a", "backup", &job()).await.unwrap();
        assert_eq!(before.elapsed(), std::time::Duration::ZERO);
    }
}
