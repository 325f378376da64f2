//! Reads ahead the blocks of sealed files that applying a group needs, while the group is written and replicated. So
//! apply rarely waits for a disk.
//!
//! Each lookup ahead is an additional one. So groups are read ahead only after many blocks were missing, in relation to
//! the number of commands. Groups that exceed the queue are left out.

use std::sync::Arc;

use bytes::Bytes;
use openraft::EntryPayload;
use reckon_base::offload::Offload;
use reckon_base::recent_misses::RecentMisses;
use reckon_base::{limits, task};
use reckon_engine::engine::{self, StateReader};
use reckon_engine::storage::Store;
use reckon_log::types::{Entry, Group};
use tokio::sync::mpsc;

/// Accepts groups whose blocks are to be read. Cheap to clone.
#[derive(Debug, Clone)]
pub struct Prefetcher {
    groups: mpsc::Sender<Bytes>,
    store: Store,
    misses: Arc<RecentMisses>,
}

impl Prefetcher {
    /// Starts the prefetcher on the current runtime; it ends when the last handle is dropped.
    pub fn start(store: Store, reader: StateReader, offload: Offload) -> Self {
        let (groups, waiting) = mpsc::channel(limits::PREFETCH_QUEUED_MAX);
        task::spawn(run(waiting, reader, offload));
        Self { groups, store, misses: Arc::default() }
    }

    /// Calls [`Self::offer`] for each group in `entries`.
    pub fn offer_entries(&self, entries: &[Entry]) {
        for entry in entries {
            if let EntryPayload::Normal(Group(group)) = &entry.payload {
                self.offer(group);
            }
        }
    }

    /// Queues a group to be read ahead, if that probably helps and the queue is not full.
    pub fn offer(&self, group: &Bytes) {
        let commands = u64::from(engine::commands_in(group));
        if self.misses.are_likely(self.store.disk_reads(), commands) {
            // When the queue is full, apply reads the blocks itself.
            let _ = self.groups.try_send(group.clone());
        }
    }
}

async fn run(mut groups: mpsc::Receiver<Bytes>, reader: StateReader, offload: Offload) {
    while let Some(group) = groups.recv().await {
        let reader = reader.clone();
        offload.run(move || engine::prefetch(&group, &reader)).await;
    }
}
