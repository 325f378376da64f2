//! The background tasks of a member.

use std::sync::Arc;

use openraft::async_runtime::watch::WatchReceiver as _;
use reckon_base::offload::Offload;
use reckon_base::{limits, task};
use reckon_engine::engine::{Engine, StateReader};
use reckon_engine::storage::{DigestCheck, Store};
use reckon_log::LogStore;
use reckon_log::files::Disk;
use tokio::sync::watch;
use tokio::time::{Instant, timeout};

use super::{Member, Options};
use crate::compactor::Compactor;
use crate::intake::Intake;
use crate::repairer::Repairer;
use crate::state_machine::{Applied, SharedEngine};
use crate::{RaftCore, checkpointer, engine_summary};

impl Member {
    /// Starts the background tasks of a member. Each ends with the member, or reports why the node has to stop.
    pub(super) fn start_upkeep(
        &self,
        options: &Options,
        repairer: Repairer,
        failed: watch::Sender<Option<String>>,
    ) {
        let disk = Arc::clone(&options.disk);
        task::spawn(watch_disk(disk, self.offload.clone(), Arc::clone(&self.intake)));
        task::spawn(write_in_place_while_sole_voter(
            self.raft.clone(),
            self.role_changes(),
            self.log.clone(),
        ));
        task::spawn(renew_receipt(self.log.clone(), self.offload.clone(), self.applied.clone()));
        task::spawn(self.levels.clone().run(self.role_changes()));
        task::spawn(checkpointer::run(
            self.raft.clone(),
            Arc::clone(&self.engine),
            self.proposer.clone(),
            Arc::clone(&self.intake),
            self.applied.clone(),
            options.checkpointer,
        ));
        let compactor = Compactor {
            store: self.store.clone(),
            engine: Arc::clone(&self.engine),
            intake: Arc::clone(&self.intake),
            offload: self.offload.clone(),
            rewriting: Arc::clone(&repairer.fetcher.rewriting),
            checkpoints: self.checkpoints.clone(),
            reclaim_after: options.reclaim_after,
            metrics: options.metrics.clone(),
            failed: failed.clone(),
        };
        task::spawn(compactor.run());
        task::spawn(survey_removals(
            Arc::clone(&self.engine),
            self.offload.clone(),
            failed.clone(),
        ));
        task::spawn(check_digests(self.store.clone(), self.offload.clone(), failed.clone()));
        task::spawn(repairer.run(self.raft.clone(), Arc::clone(&self.engine), failed));
    }
}

/// Samples the free space of the log's disk periodically. A full disk in the middle of a write would end the node. So
/// appends are refused earlier, while votes, membership changes and entries in flight still fit.
pub(super) async fn watch_disk(disk: Arc<dyn Disk>, offload: Offload, intake: Arc<Intake>) {
    loop {
        let disk = Arc::clone(&disk);
        if let Ok(space) = offload.run(move || disk.space()).await {
            intake.set_disk(space);
        }
        tokio::time::sleep(limits::DISK_SAMPLE_INTERVAL).await;
    }
}

/// Finds out where the removed events are, so that calls need not. Ends when `closed` has no receiver any more.
async fn survey_removals(
    engine: SharedEngine,
    offload: Offload,
    closed: watch::Sender<Option<String>>,
) {
    while !closed.is_closed() {
        if engine_summary::read_briefly(&engine, Engine::needs_survey) == Some(true) {
            let reader = StateReader::new(Arc::clone(&engine));
            // Not with a low priority: it takes the lock of the engine, for which apply would then wait.
            match offload.run(move || reader.survey_removals()).await {
                Ok(false) => continue,
                Ok(true) => {}
                Err(error) => tracing::debug!(%error, "the survey of removed events is postponed"),
            }
        }
        tokio::time::sleep(limits::SURVEY_INTERVAL).await;
    }
}

/// Compares large files of older releases with their digests. Ends when `closed` has no receiver any more.
async fn check_digests(store: Store, offload: Offload, closed: watch::Sender<Option<String>>) {
    let mut unfinished: Option<DigestCheck> = None;
    let mut pause = limits::DIGEST_CHECK_PAUSE;
    while timeout(pause, closed.closed()).await.is_err() {
        pause = limits::REPAIR_LOOK_INTERVAL;
        if unfinished.is_some() || !store.digest_checks().is_empty() {
            let store = store.clone();
            let step = move || {
                let mut check = unfinished.or_else(|| store.digest_checks().begin_next())?;
                check.advance().then_some(check)
            };
            unfinished = offload.run_in_background(step).await;
            pause = limits::DIGEST_CHECK_PAUSE;
        }
    }
}

/// Writes the commit mark to the receipt, so that a restarted member knows which entries no leader may replace. Also
/// syncs the receipt. Ends when Raft stops.
async fn renew_receipt(log: LogStore, offload: Offload, mut applied: watch::Receiver<Applied>) {
    let mut synced = log.receipt_version();
    let mut synced_at = Instant::now();
    let mut was_failing = false;
    while timeout(limits::RECEIPT_SYNC_INTERVAL, applied.changed()).await.unwrap_or(Ok(())).is_ok()
    {
        let version = log.receipt_version();
        if version == synced {
            continue;
        }
        let is_sync_due = synced_at.elapsed() >= limits::RECEIPT_SYNC_INTERVAL;
        let log = log.clone();
        let renew = move || {
            log.write_receipt()?;
            if is_sync_due { log.sync_receipt() } else { Ok(()) }
        };
        let renewed = offload.run(renew).await;
        match &renewed {
            Ok(()) if is_sync_due => {
                synced = version;
                synced_at = Instant::now();
            }
            Err(error) if !was_failing => {
                tracing::warn!(%error, "the receipt of the log cannot be written");
            }
            Ok(()) | Err(_) => {}
        }
        was_failing = renewed.is_err();
        tokio::time::sleep(limits::RECEIPT_WRITE_INTERVAL).await;
    }
}

/// Lets the log block Raft's core while no other voter waits for this member.
async fn write_in_place_while_sole_voter(
    raft: RaftCore,
    mut changes: watch::Receiver<()>,
    log: LogStore,
) {
    let metrics = raft.server_metrics();
    drop(raft);
    loop {
        let is_sole = {
            let current = metrics.borrow_watched();
            current.membership_config.voter_ids().eq([current.id])
        };
        log.set_in_place_bytes_max(if is_sole { limits::WRITE_IN_PLACE_BYTES_MAX } else { 0 });
        if changes.changed().await.is_err() {
            return;
        }
    }
}

/// Reports the applied index to the log's cache: only replication still needs the entries up to there.
pub(super) async fn release_applied(log: LogStore, mut applied: watch::Receiver<Applied>) {
    while applied.changed().await.is_ok() {
        let next_index = applied.borrow_and_update().next_index;
        if let Some(index) = next_index.checked_sub(1) {
            log.set_applied(index);
        }
        tokio::time::sleep(limits::APPLIED_LOOK_INTERVAL).await;
    }
}
