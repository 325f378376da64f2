//! Applies committed entries to the engine in order, and passes frozen overlays to the sealer.
//!
//! Runs on its own thread when applying may read files or take long, because it must not delay heartbeats or votes.
//!
//! The overlay is the part of the state that is still in memory.

use std::io;
use std::sync::Arc;

use openraft::EntryPayload;
use openraft::entry::RaftEntry as _;
use openraft::storage::EntryResponder;
use reckon_engine::engine::{ApplyError, StateReader, has_scavenge, prefetch};
use reckon_engine::storage::{Store, blocking};
use reckon_log::types::{Group, GroupOutcome, LogId, StoredMembership, TypeConfig};
use tokio::sync::{mpsc, watch};

use super::sealer::Frozen;
use super::snapshot::log_position;
use super::state_machine::{Applied, SharedEngine};
use crate::history;

/// The state that applying an entry changes.
#[derive(Debug)]
pub struct Applier {
    pub engine: SharedEngine,
    pub store: Store,
    pub last_applied: Option<LogId>,
    pub membership: StoredMembership,
    pub progress: watch::Sender<Applied>,
    /// Whether the store is closed. Apart from `progress`, because idle streams wait for it.
    pub replaced: watch::Sender<bool>,
    /// Frozen overlays for the sealer, in log order. Unbounded, since apply must not wait. The intake bounds it: it
    /// counts frozen overlays as memory in use.
    pub frozen: mpsc::UnboundedSender<Frozen>,
}

impl Applier {
    /// Applies entries in order, and sends each outcome to its proposer.
    pub fn apply(&mut self, entries: Vec<EntryResponder<TypeConfig>>) -> io::Result<()> {
        for (entry, responder) in entries {
            let log_id = entry.log_id();
            self.store.record_committed(history::mark_of(&entry));
            let (outcome, next_position) = match entry.payload {
                EntryPayload::Blank => (GroupOutcome::default(), None),
                EntryPayload::Membership(membership) => {
                    self.membership = StoredMembership::new(Some(log_id), membership);
                    (GroupOutcome::default(), None)
                }
                EntryPayload::Normal(group) => {
                    let (outcome, next_position) = self.apply_group(log_id, &group)?;
                    (outcome, Some(next_position))
                }
            };
            self.last_applied = Some(log_id);
            // Readers see the new position before the writer receives its answer, so that a caller always reads its own
            // write.
            self.progress.send_modify(|applied| {
                applied.next_index = log_id.index() + 1;
                applied.next_position = next_position.unwrap_or(applied.next_position);
            });
            if let Some(responder) = responder {
                responder.send(outcome);
            }
        }
        Ok(())
    }

    fn apply_group(&self, log_id: LogId, group: &Group) -> io::Result<(GroupOutcome, u64)> {
        if has_scavenge(&group.0) {
            // It looks up as many as a thousand streams. Reads would wait for the lock as long as for the disk.
            prefetch(&group.0, &StateReader::new(Arc::clone(&self.engine)));
        }
        let mut engine = blocking::write(&self.engine);
        let outcomes = engine.apply_group(&group.0, log_position(&log_id)).map_err(|error| {
            self.set_aside(&error);
            let what = format!("the group at log index {} cannot be applied", log_id.index());
            io::Error::new(io::ErrorKind::InvalidData, format!("{what}: {error}"))
        })?;
        if let Some(sealing) = engine.take_sealing() {
            let membership = self.membership.clone();
            // The sealer ends only with the node.
            let _ = self.frozen.send(Frozen { sealing, membership });
        }
        self.report_replaced(engine.is_replaced());
        Ok((GroupOutcome(outcomes), engine.next_position()))
    }

    pub fn report_replaced(&self, is_replaced: bool) {
        if *self.replaced.borrow() != is_replaced {
            self.replaced.send_replace(is_replaced);
        }
    }

    /// Sets a damaged file aside that apply needs. The member cannot continue without it: it ends, and fetches the file
    /// at the next start. In a store of one member it stays: the start must not depend on a read replica.
    fn set_aside(&self, error: &ApplyError) {
        let Some(file) = error.damaged_file() else { return };
        if self.membership.nodes().filter(|(_, node)| !node.read_replica).count() < 2 {
            return;
        }
        match self.store.set_aside(file) {
            Ok(known) => tracing::error!(file, known, "a damaged file is set aside"),
            Err(error) => tracing::error!(file, %error, "a damaged file cannot be set aside"),
        }
    }
}
