//! Maintains sealed files in the background: merges runs, and reclaims the space of removed events.
//!
//! Each member works at its own speed. [`Compaction`] decides on the order, so that all members end up with the
//! same files. Smaller merges run beside a large one. No other task waits for more than one file, and the compactor
//! leaves the disk space that appends and seals need. It pauses while memory is critical, except to free space on a full
//! disk.
//!
//! A run is a sealed index file. A seal writes the overlay, the part of the state in memory, to immutable files.

use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt as _;
use futures::future::BoxFuture;
use parking_lot::Mutex;
use reckon_base::limits;
use reckon_base::metrics::StorageMetrics;
use reckon_base::offload::Offload;
use reckon_engine::compaction::{Allowed, Compaction, Step, TIMES_UNTIL_ANY, Task};
use reckon_engine::storage::{FileMeta, MergePlan, Share, Store, StoreError, blocking};
use tokio::sync::watch;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::fetcher::Rewriting;
use super::intake::{DiskLevel, Intake};
use super::pacing::Paced;
use super::state_machine::SharedEngine;

/// Merges runs and reclaims space.
#[derive(Debug)]
pub struct Compactor {
    pub store: Store,
    pub engine: SharedEngine,
    pub intake: Arc<Intake>,
    pub offload: Offload,
    pub metrics: StorageMetrics,
    pub rewriting: Rewriting,
    /// Notifies of new checkpoints.
    pub checkpoints: watch::Receiver<u64>,
    /// The time after which the space of removed events is reclaimed.
    pub reclaim_after: Duration,
    /// Reports why the node has to stop.
    pub failed: watch::Sender<Option<String>>,
}

/// The time without new events after which a store is reclaimed up to its end. With new events, the seals determine the
/// time.
#[derive(Debug, Default)]
struct QuietTime {
    /// The end of the last seal.
    end: Option<u64>,
    /// The next reclaim; `None`: all removed events are reclaimed.
    next: Option<(Instant, Share)>,
}

impl QuietTime {
    /// The reclaim that is due because the store had no new event for `reclaim_after`, or for a multiple of it. Returns
    /// each only once.
    fn due(&mut self, end: Option<u64>, now: Instant, reclaim_after: Duration) -> Option<Share> {
        if self.end != end {
            (self.end, self.next) = (end, Some((now + reclaim_after, Share::Fifth)));
        }
        let (_, share) = self.next.filter(|(at, _)| now >= *at)?;
        self.next = match share {
            Share::Fifth => Some((now + reclaim_after * TIMES_UNTIL_ANY, Share::Any)),
            Share::Any => None,
        };
        Some(share)
    }
}

impl Compactor {
    /// Works after each new checkpoint. If the disk is short of space, removed events are reclaimed early, and if it is
    /// full at once. Work that had to be postponed is retried soon.
    pub async fn run(mut self) {
        let mut disk_level = self.intake.disk_level();
        let compaction = Arc::new(Mutex::new(Compaction::new(&self.store, self.reclaim_after)));
        let mut quiet = QuietTime::default();
        // Before `early_at`, space is reclaimed early only if the disk is full and the last attempt was complete.
        let (mut early_at, mut done) = (Instant::now(), true);
        let mut purge_keys_at = Instant::now() + self.reclaim_after;
        loop {
            let began = Instant::now();
            let level = *disk_level.borrow_and_update();
            let early = level > DiskLevel::Enough
                && (began >= early_at || (done && level == DiskLevel::Full));
            let end = self.store.checkpoint().map(|last| last.end_position);
            let early_share = match level {
                DiskLevel::Full => Share::Any,
                DiskLevel::Short | DiskLevel::Enough => Share::Fifth,
            };
            let due = quiet.due(end, began, self.reclaim_after);
            if let Some(share) = due.max(early.then_some(early_share)) {
                compaction.lock().reclaim_now(share);
            }
            let compacting = async {
                let done = self.compact(&compaction, level > DiskLevel::Enough).await?;
                let done = self.merge_keys(&mut purge_keys_at).await? && done;
                Ok(self.merge_traces().await? && done)
            };
            done = match compacting.await {
                Ok(done) => done,
                Err(error) if self.should_continue(&error) => false,
                Err(_) => return,
            };
            let ended = Instant::now();
            if early {
                early_at = ended + (ended - began) * limits::EARLY_RECLAIM_TIME_PART;
            }
            let mut next_run_at = ended + self.reclaim_after;
            if let Some((at, _)) = quiet.next {
                next_run_at = next_run_at.min(at);
            }
            if self.store.remove_obsolete() > 0 {
                next_run_at = next_run_at.min(ended + limits::OBSOLETE_RETRY_DELAY);
            }
            if !done {
                next_run_at = next_run_at.min(ended + limits::COMPACTION_RETRY_DELAY);
            }
            if *disk_level.borrow() > DiskLevel::Enough && ended < early_at {
                next_run_at = next_run_at.min(early_at);
            }
            tokio::select! {
                changed = self.checkpoints.changed() => if changed.is_err() { return },
                Ok(()) = disk_level.changed() => {}
                () = tokio::time::sleep_until(next_run_at) => {}
            }
        }
    }

    /// Whether to retry later; otherwise the node has to stop.
    fn should_continue(&self, error: &StoreError) -> bool {
        if let Some(file) = error.damaged_file() {
            // The work continues after the repair.
            self.store.fence(file);
            return true;
        }
        if matches!(error, StoreError::Stopped) {
            return false;
        }
        if matches!(error, StoreError::Interrupted) {
            tracing::debug!(%error, "maintenance of sealed files gives way");
            return true;
        }
        if error.retryable() {
            tracing::warn!(%error, "maintenance of sealed files is postponed");
            return true;
        }
        tracing::error!(%error, "maintenance of sealed files has failed; the node must stop");
        self.failed.send_replace(Some(format!("maintenance of sealed files has failed: {error}")));
        false
    }

    /// Merges and reclaims all files that are due. Returns false if a part has to wait. `is_short`: the disk is
    /// short of space. Then reclaims may use the space that appends reserve, and go on with other files if one does
    /// not fit.
    async fn compact(
        &self,
        compaction: &Arc<Mutex<Compaction>>,
        is_short: bool,
    ) -> Result<bool, StoreError> {
        let mut allowed = Allowed { merges: true, reclaims: true };
        let mut done = true;
        while compaction.lock().has_work(&self.store) {
            // Snapshot installations and repairs wait for one step only.
            let alone = self.rewriting.lock().await;
            if self.pauses_for_memory() {
                return Ok(false);
            }
            let (planning, store) = (Arc::clone(compaction), self.store.clone());
            let next = move || planning.lock().next_step(&store, allowed);
            match self.offload.run_in_background(next).await? {
                None => return Ok(done),
                Some(Step::Planned) => {}
                Some(Step::Merge(plan)) => {
                    allowed.merges = self.merge(compaction, plan).await?;
                    done &= allowed.merges;
                }
                Some(Step::Reclaim(task)) => {
                    let began = Instant::now();
                    let has_space = self.reclaim(compaction, &task, is_short).await?;
                    allowed.reclaims = has_space || is_short;
                    done &= has_space;
                    drop(alone);
                    self.merge_traces().await?;
                    if !is_short {
                        // A low priority leaves appends the processor, but not the disk.
                        tokio::time::sleep(began.elapsed().min(limits::RECLAIM_PAUSE_MAX)).await;
                    }
                }
                Some(Step::Reclaimed(remaining)) => {
                    blocking::write(&self.engine).replace_removals(remaining);
                }
            }
        }
        Ok(done)
    }

    /// Merges the key runs that are due. From `purge_at` on, this removes the wrappings of erased keys. Returns false if
    /// the merge has to wait.
    async fn merge_keys(&self, purge_at: &mut Instant) -> Result<bool, StoreError> {
        if self.store.sealed().key_runs.len() < 2 {
            return Ok(true);
        }
        let _alone = self.rewriting.lock().await;
        let (store, purge) = (self.store.clone(), Instant::now() >= *purge_at);
        let runs = self.offload.run_in_background(move || store.key_merge_due(purge)).await?;
        if !self.merge_runs(runs, Store::merge_key_runs).await? {
            return Ok(false);
        }
        if purge {
            *purge_at = Instant::now() + self.reclaim_after;
        }
        Ok(true)
    }

    /// Merges the trace runs that are due. Returns false if the merge has to wait.
    async fn merge_traces(&self) -> Result<bool, StoreError> {
        if self.store.trace_merge_due().is_empty() {
            return Ok(true);
        }
        let _alone = self.rewriting.lock().await;
        self.merge_runs(self.store.trace_merge_due(), Store::merge_trace_runs).await
    }

    /// Merges key runs or trace runs. Returns false if the merge has to wait.
    async fn merge_runs(
        &self,
        runs: Vec<FileMeta>,
        merge: fn(&Store, &[FileMeta]) -> Result<(), StoreError>,
    ) -> Result<bool, StoreError> {
        if runs.is_empty() {
            return Ok(true);
        }
        let bytes: u64 = runs.iter().map(|run| run.bytes).sum();
        let leave = self.intake.merge_reserve_bytes(bytes);
        if self.pauses_for_memory() || !self.has_free(bytes.saturating_add(leave)) {
            return Ok(false);
        }
        let store = self.store.with_reserve(leave);
        self.offload.run_in_background(move || merge(&store, &runs)).await?;
        self.use_new_files();
        Ok(true)
    }

    /// Executes a merge, and the smaller ones that become due meanwhile. Returns false if it has to wait for free disk
    /// space.
    async fn merge(
        &self,
        compaction: &Mutex<Compaction>,
        plan: MergePlan,
    ) -> Result<bool, StoreError> {
        let ended = CancellationToken::new();
        let merging = self.merge_alone(plan.clone()).inspect(|_| ended.cancel());
        // Neither is dropped early: its thread would go on, beside the next task that replaces files.
        tokio::join!(merging, self.merge_beside(compaction, &plan, &ended)).0
    }

    fn merge_beside<'a>(
        &'a self,
        compaction: &'a Mutex<Compaction>,
        running: &'a MergePlan,
        ended: &'a CancellationToken,
    ) -> BoxFuture<'a, ()> {
        let mut checkpoints = self.checkpoints.clone();
        Box::pin(async move {
            while !ended.is_cancelled() {
                let due = compaction.lock().merge_beside(&self.store, running);
                if let Some(plan) = due.filter(|_| !self.pauses_for_memory()) {
                    match self.merge(compaction, plan).await {
                        Ok(true) => continue,
                        Err(error) if !self.should_continue(&error) => break,
                        Ok(false) | Err(_) => {}
                    }
                }
                if !matches!(ended.run_until_cancelled(checkpoints.changed()).await, Some(Ok(()))) {
                    break;
                }
            }
        })
    }

    async fn merge_alone(&self, plan: MergePlan) -> Result<bool, StoreError> {
        let leave = self.intake.merge_reserve_bytes(plan.bytes());
        if !self.has_free(plan.bytes().saturating_add(leave)) {
            tracing::debug!(bytes = plan.bytes(), "a merge waits for free disk space");
            return Ok(false);
        }
        let (store, began) = (self.store.with_reserve(leave), Instant::now());
        let late_from = plan.seals.end() + limits::PACED_MERGE_LAG_SEALS;
        let paced = Paced {
            store: self.store.clone(),
            intake: Arc::clone(&self.intake),
            bytes: plan.bytes(),
            is_late: move |store: &Store| {
                store.are_merges_interrupted()
                    || store.checkpoint().is_some_and(|it| it.seal >= late_from)
            },
        };
        match paced.run(&self.offload, move || store.merge(&plan)).await {
            // A reclaim may free the space.
            Err(error) if error.is_temporary() => {
                tracing::warn!(%error, "a merge is postponed");
                return Ok(false);
            }
            merged => merged?,
        }
        self.metrics.observe_merge(began.elapsed());
        self.use_new_files();
        Ok(true)
    }

    /// Reclaims one file. Returns false if there is not enough free disk space.
    async fn reclaim(
        &self,
        compaction: &Mutex<Compaction>,
        task: &Task,
        is_short: bool,
    ) -> Result<bool, StoreError> {
        let reserve = if is_short {
            self.intake.options().removal_reserve_bytes()
        } else {
            self.intake.min_free_for_appends()
        };
        // A backup, or a member that fetches files, keeps the replaced ones. They must not fill the disk.
        let reserve = reserve.saturating_add(self.store.obsolete_bytes());
        let mut reclaimed = None;
        // A file without remaining events is removed, and no new one is written.
        if task.bytes() == 0 || self.has_free(task.bytes().saturating_add(reserve)) {
            let (work, store) = (task.clone(), self.store.with_reserve(reserve));
            reclaimed = match self.offload.run_in_background(move || work.execute(&store)).await {
                Ok(reclaimed) => Some(reclaimed),
                Err(error) if error.is_temporary() => None,
                // The task stays the next one.
                Err(StoreError::Interrupted) => return Err(StoreError::Interrupted),
                Err(error) => {
                    compaction.lock().finish_task(task, None);
                    return Err(error);
                }
            };
        }
        if reclaimed.is_some() || is_short {
            compaction.lock().finish_task(task, reclaimed.as_ref());
        }
        let Some(reclaimed) = reclaimed else {
            tracing::debug!(bytes = task.bytes(), "a reclaim waits for free disk space");
            return Ok(false);
        };
        if reclaimed.rewritten {
            tracing::debug!(?reclaimed, "the space of removed events is reclaimed");
            self.use_new_files();
        }
        Ok(true)
    }

    /// Whether the next step has to wait. A step that is running already is finished.
    fn pauses_for_memory(&self) -> bool {
        let is_full = *self.intake.disk_level().borrow() == DiskLevel::Full;
        self.intake.memory().pauses_background() && !is_full
    }

    fn has_free(&self, bytes: u64) -> bool {
        self.intake.disk_available().is_none_or(|available| available >= bytes)
    }

    fn use_new_files(&self) {
        blocking::write(&self.engine).replace_files(self.store.sealed());
        // The engine has released the replaced files, so they can be removed.
        self.store.remove_obsolete();
    }
}

#[cfg(test)]
mod tests;
