//! Merges and reclaims the files of a standby, in the order in which the members of its source do.

use std::sync::Arc;

use reckon_base::task;
use reckon_engine::storage::Store;
use tokio::sync::watch;
use tokio_util::task::AbortOnDropHandle;

use super::Options;
use super::start::intake_of;
use super::upkeep::watch_disk;
use crate::compactor::Compactor;
use crate::fetcher::Rewriting;
use crate::intake::Intake;
use crate::state_machine::SharedEngine;

/// The compactor of a volume without a member.
#[derive(Debug)]
pub struct StandbyUpkeep {
    store: Store,
    /// Has the free space of the disk.
    pub intake: Arc<Intake>,
    pub rewriting: Rewriting,
    /// Tells the compactor of each new seal.
    pub checkpoints: watch::Sender<u64>,
    task: AbortOnDropHandle<()>,
}

impl StandbyUpkeep {
    /// Starts on the current runtime. `failed` receives the reason why the node has to stop.
    pub fn start(store: Store, options: &Options, failed: watch::Sender<Option<String>>) -> Self {
        // It stays empty: a standby serves no reads.
        let engine = SharedEngine::default();
        let intake = intake_of(&engine, &store, options);
        let (rewriting, checkpoints) = (Rewriting::default(), watch::Sender::new(0));
        let offload = options.environment.offload.clone();
        let watching = watch_disk(Arc::clone(&options.disk), offload.clone(), Arc::clone(&intake));
        let compactor = Compactor {
            store: store.clone(),
            engine,
            intake: Arc::clone(&intake),
            offload,
            rewriting: Arc::clone(&rewriting),
            checkpoints: checkpoints.subscribe(),
            reclaim_after: options.reclaim_after,
            metrics: options.metrics.clone(),
            failed,
        };
        let task = AbortOnDropHandle::new(task::spawn(async move {
            tokio::join!(watching, compactor.run());
        }));
        Self { store, intake, rewriting, checkpoints, task }
    }

    /// Interrupts a merge. No file changes after this has returned.
    pub async fn stop(self) {
        let _interruption = self.store.interrupt_merges();
        let _alone = self.rewriting.lock().await;
        self.task.abort();
        let _cancelled = self.task.await;
    }
}
