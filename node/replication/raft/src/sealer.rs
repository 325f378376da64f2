//! The sealer: writes frozen overlays to files, makes them a checkpoint, and then purges the log.
//!
//! Every member seals at the same positions, which are in the log, but at its own speed. Frozen overlays stay readable
//! in memory until their files exist, so no task waits for the sealer unless memory is full. The order makes crashes
//! harmless: first files and catalogue become durable, then the checkpoint is reported to Raft, then the log is purged.
//!
//! While the disk is short of space, no log is kept for a member that installs a checkpoint, and while it is full, none
//! for a member that lags. They need another snapshot installation then, with only the files that they still lack.
//!
//! The overlay is the part of the state that is still in memory.

use std::sync::Arc;

use openraft::async_runtime::watch::WatchReceiver as _;
use openraft::metrics::Metric;
use reckon_base::limits;
use reckon_base::metrics::StorageMetrics;
use reckon_base::offload::Offload;
use reckon_base::seals::Seals;
use reckon_engine::engine::Sealing;
use reckon_engine::storage::{Checkpoint, Store, StoreError, blocking};
use reckon_log::LogStore;
use reckon_log::types::StoredMembership;
use tokio::sync::{mpsc, watch};
use tokio::time::Instant;

use super::RaftCore;
use super::intake::{DiskLevel, Intake};
use super::pacing::Paced;
use super::sends::SnapshotSends;
use super::snapshot::{encode_membership, log_id};
use super::state_machine::SharedEngine;

/// An overlay to seal, and the membership at its last entry.
#[derive(Debug)]
pub struct Frozen {
    pub sealing: Sealing,
    pub membership: StoredMembership,
}

/// Writes frozen overlays to files.
#[derive(Debug)]
pub struct Sealer {
    pub store: Store,
    pub engine: SharedEngine,
    pub intake: Arc<Intake>,
    pub log: LogStore,
    pub sends: SnapshotSends,
    pub seals: Seals,
    pub offload: Offload,
    pub metrics: StorageMetrics,
    /// Bytes of log that are kept behind a checkpoint.
    pub retain_bytes: u64,
    /// The number of the last seal whose files are part of the state.
    pub checkpoints: watch::Sender<u64>,
    /// Reports why the node has to stop.
    pub failed: watch::Sender<Option<String>>,
}

impl Sealer {
    /// Seals overlays in order until the sender is dropped. Purges the log before the first one and after each one, as
    /// far as the checkpoint allows: the last process may have crashed before it purged.
    pub async fn run(self, raft: RaftCore, mut frozen: mpsc::UnboundedReceiver<Frozen>) {
        let mut disk_level = self.intake.disk_level();
        self.purge(&raft).await;
        loop {
            let idle_since = Instant::now();
            let next = tokio::select! {
                next = frozen.recv() => next,
                Ok(()) = disk_level.changed() => {
                    if *disk_level.borrow_and_update() > DiskLevel::Enough {
                        self.purge(&raft).await;
                    }
                    continue;
                }
            };
            let Some(next) = next else { return };
            let is_calm = idle_since.elapsed() >= limits::CALM_SEAL_INTERVAL;
            match self.seal(next, is_calm, &raft).await {
                Ok(true) => self.purge(&raft).await,
                // A snapshot installation in between has replaced the state.
                Ok(false) => {}
                Err(StoreError::Stopped) => return,
                Err(error) => {
                    tracing::error!(%error, "sealing has failed; the node must stop");
                    self.failed.send_replace(Some(format!("sealing has failed: {error}")));
                    return;
                }
            }
        }
    }

    /// Seals one overlay, with retries while the disk is full. Returns false if it is not the next one any more.
    async fn seal(
        &self,
        frozen: Frozen,
        is_calm: bool,
        raft: &RaftCore,
    ) -> Result<bool, StoreError> {
        let Frozen { sealing, membership } = frozen;
        let membership = encode_membership(&membership);
        let store = self.store.with_reserve(self.intake.options().seal_reserve_bytes());
        loop {
            if !is_next_seal(self.store.checkpoint().as_deref(), sealing.seal) {
                return Ok(false);
            }
            let (store, overlay, membership) = (store.clone(), sealing.clone(), membership.clone());
            let (intake, began) = (Arc::clone(&self.intake), Instant::now());
            let write = move || {
                let input = overlay.input(membership);
                intake.set_state_bytes(input.state.len() as u64);
                store.seal(input)
            };
            let sealed = if is_calm {
                let paced = Paced {
                    store: self.store.clone(),
                    intake: Arc::clone(&self.intake),
                    bytes: sealing.overlay.bytes(),
                    is_late: move |_: &Store| began.elapsed() >= limits::PACED_SEAL_MAX,
                };
                paced.run(&self.offload, write).await
            } else {
                self.offload.run(write).await
            };
            match sealed {
                Ok(checkpoint) => {
                    self.metrics.observe_seal(began.elapsed());
                    blocking::write(&self.engine).replace_files(self.store.sealed());
                    self.seals.sealed(&checkpoint);
                    self.checkpoints.send_replace(checkpoint.seal);
                    // This usually frees the overlay, which takes time because it has many parts.
                    self.offload.run(move || drop(sealing)).await;
                    return Ok(true);
                }
                // A snapshot installation in between has replaced the state.
                Err(StoreError::OutOfOrder { .. })
                    if !is_next_seal(self.store.checkpoint().as_deref(), sealing.seal) =>
                {
                    return Ok(false);
                }
                Err(error) if error.retryable() => {
                    tracing::warn!(%error, seal = sealing.seal, "sealing failed and is retried");
                    self.purge(raft).await;
                    tokio::time::sleep(limits::SEAL_RETRY_DELAY).await;
                }
                Err(error) => return Err(error),
            }
        }
    }

    /// Reports the checkpoint to Raft, and purges the log that neither the checkpoint nor a lagging member needs.
    async fn purge(&self, raft: &RaftCore) {
        let Some(checkpoint) = self.store.checkpoint() else { return };
        let sealed = log_id(checkpoint.applied);
        if raft.trigger().snapshot().await.is_err() {
            return;
        }
        let known = raft
            .wait(Some(limits::SNAPSHOT_KNOWN_TIMEOUT))
            .ge(Metric::Snapshot(Some(sealed)), "raft has recorded the checkpoint")
            .await;
        if known.is_err() {
            // Raft has stopped, or installs a newer checkpoint. The next seal purges the log.
            return;
        }
        let level = *self.intake.disk_level().borrow();
        // The last entry stays: an empty log would start another file.
        let retain_bytes =
            if level == DiskLevel::Full { self.retain_bytes.min(1) } else { self.retain_bytes };
        let Some(retained) = self.log.purgeable(retain_bytes) else { return };
        let upto = sealed.index().min(retained).min(self.sends.kept_from(level));
        let purged = raft.metrics().borrow_watched().purged.map(|purged| purged.index());
        if purged.is_none_or(|purged| purged < upto) {
            let _ = raft.trigger().purge_log(upto).await;
        }
    }
}

fn is_next_seal(checkpoint: Option<&Checkpoint>, seal: u64) -> bool {
    checkpoint.map_or(0, |checkpoint| checkpoint.seal) + 1 == seal
}
