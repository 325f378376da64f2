//! Notifies followers, watches and emitters about new records. Each of them registers an interest, and one dispatcher compares
//! every new record once with all interests. So an append costs time only for the tasks that are interested in it,
//! however many tasks follow other streams.
//!
//! A notified task reads the new events itself, and may find none: an interest covers the stream, the types and the
//! tags, but no other condition of a selector. No record is missed: the dispatcher handles a record only after it can
//! be read, so a task that registered too late for a notification finds the record when it reads.

mod dispatch;
mod pace;
mod registry;
#[cfg(test)]
mod tests;

use std::sync::Arc;

pub use dispatch::dispatch;
use parking_lot::Mutex;
use reckon_engine::engine::Recent;
use reckon_engine::event::RecordView;
use reckon_engine::filter::selector::Interest;
use registry::{Registry, Round, Waiter};

/// All registered interests. Cheap to clone; clones share the same registry.
#[derive(Debug, Clone, Default)]
pub struct Interests(Arc<Mutex<Registry>>);

impl Interests {
    /// Registers an interest. A task that registers first, then reads to the end, and only then waits, misses no
    /// record.
    pub fn register(&self, interest: Interest) -> Registered {
        let waiter = Arc::default();
        let id = self.0.lock().add(&interest, &waiter);
        Registered { interests: self.clone(), interest, id, waiter }
    }

    /// The number of registered interests.
    pub fn len(&self) -> usize {
        self.0.lock().len()
    }

    /// Whether there is no registered interest.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    fn begin_round(&self) -> Round {
        self.0.lock().begin_round()
    }

    fn find(&self, recent: &Recent, round: &mut Round) {
        let registry = self.0.lock();
        if recent.creates_stream || recent.records.iter().any(RecordView::is_system) {
            registry.find_watches(round);
        }
        for record in &recent.records {
            registry.find(record, round);
        }
    }

    /// Notifies all tasks, because the new records are not known one by one.
    pub fn notify_all(&self) {
        self.0.lock().notify_all();
    }
}

/// A registered interest. Dropping it ends the notifications.
#[derive(Debug)]
pub struct Registered {
    interests: Interests,
    interest: Interest,
    id: u64,
    waiter: Arc<Waiter>,
}

impl Registered {
    /// Waits for a notification. Returns at once if there was one since the last call returned.
    pub async fn notified(&self) {
        self.waiter.notify.notified().await;
    }
}

impl Drop for Registered {
    fn drop(&mut self) {
        self.interests.0.lock().remove(&self.interest, self.id);
    }
}
